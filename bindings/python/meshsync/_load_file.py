# SPDX-License-Identifier: Apache-2.0
"""Opens a file for the loader, and recognizes its compression and format."""

from __future__ import annotations

import codecs
import glob
import importlib
import os
import re
import zipfile
import zlib
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import PurePath
from typing import IO, Any, Literal, NamedTuple, TypedDict

from . import _arguments
from ._errors import Error, FileNotFound, Invalid
from ._load import Rows, Source, Target
from ._load_arrow import ARROW_STREAM, from_feather, from_parquet
from ._load_column import key_text
from ._load_dataset import (
    DataSet,
    DeltaVersion,
    ParquetFiles,
    check_finished,
    check_partitions,
    joined,
)
from ._load_sheet import write_csv
from ._local_files import open_local
from ._places import DELTA_LOG, Directory, is_data, is_url, place_of
from ._temporary import describe


class FileOptions(TypedDict, total=False):
    """The keyword arguments of Table.load() that describe a file."""

    format: Literal["csv", "json", "jsonl", "xlsx", "parquet", "arrow", "delta"] | None
    encoding: str | None
    separator: str | None
    decimal: Literal[".", ","] | None
    date_order: Literal["dmy", "mdy"] | None
    missing: str | Sequence[str] | None
    skip_lines: int | None
    comment: str | Sequence[str] | None
    quote: Literal["double", "none"] | None
    short_rows: bool
    all_rows: bool
    skip_headers: bool
    spreadsheet: bool
    list: str | None
    sheet: str | int | None
    version: int | None
    storage_options: Mapping[str, str] | None


class TextFile(NamedTuple):
    """A file for the C reader."""

    fd: int
    spool_key: bytes | None
    spool_size: int
    format: int
    tabs: bool
    sheet: bool
    encoding: str | None
    list_name: str | None
    separator: str
    skip_lines: int
    comments: tuple[str, ...]
    quote: str
    short_rows: bool
    all_rows: bool
    skip_headers: bool
    spreadsheet: bool
    name: str | None
    partition: str | None


class TextFiles(NamedTuple):
    """All files of a load by the C reader."""

    files: int
    open: Callable[[int], TextFile]
    """Returns a file, which stays open until the next call."""
    decimal: str
    missing: tuple[str, ...] | None
    date_order: int
    key_function: Any
    exported: bool
    creates: bool


class Files(NamedTuple):
    """Several local files."""

    folder: str
    """The folders between this one and a file may name its partition."""
    paths: list[str]


_VALUES = {"decimal", "date_order", "missing"}
_OPTIONS = {  # The options of each format. The C reader numbers the first three.
    "csv": _VALUES | {"encoding", "separator", "skip_lines", "comment", "quote", "short_rows",
                      "all_rows", "skip_headers", "spreadsheet"},
    "json": _VALUES | {"encoding", "list"}, "jsonl": _VALUES | {"encoding"},
    "xlsx": _VALUES | {"sheet", "skip_lines", "all_rows", "skip_headers"},
    "parquet": set(), "arrow": set(),
    "delta": {"version"}}
_EXTENSIONS = {"csv": "csv", "tsv": "csv", "tab": "csv", "json": "json", "jsonl": "jsonl",
               "ndjson": "jsonl"}
_ZIP = b"PK\3\4"
_SIGNATURES = {b"PAR1": "parquet", b"ARROW1": "arrow", ARROW_STREAM: "arrow", _ZIP: "xlsx",
               b"\xd0\xcf\x11\xe0": "xlsx"}
_COMPRESSIONS = {rb"\x1f\x8b": "gzip", rb"BZh\d1AY": "bz2", rb"\xfd7zXZ\0": "lzma"}
_GLOB = re.compile(r"[*?[]")
_MIXED = "some of the files are text, and some are Parquet or Arrow: load each format by itself"
_COPY_BYTES = 2**20
_OPEN_FILES_MAX = 32  # Further files are opened, and unpacked, again for each pass.
_COMMENTS_MAX, _COMMENT_BYTES_MAX = 64, 255  # The limits of reader/csv_table.h.


def choice(name: str, value: Any, choices: Sequence[Any]) -> int:
    """Return the position of an argument among its possible values."""
    if value not in choices:
        raise Invalid(f"{name} takes {' or '.join(repr(one) for one in choices if one)}, not "
                      f"{value!r}")
    return choices.index(value)


def name_of(source: Any) -> str:
    """Return the name of a path or an open file, or "" if it has none."""
    if is_url(source) and {"@", "?"} & set(source):  # It may hold a credential.
        return ""
    name = source if isinstance(source, (str, os.PathLike)) else getattr(source, "name", "")
    return os.fsdecode(name) if isinstance(name, (str, bytes, os.PathLike)) else ""


def _printable(path: str) -> str:
    return os.fsencode(path).decode(errors="backslashreplace")


def _head(file: IO[bytes], size: int) -> bytes:
    file.seek(0)
    head = file.read(size)
    file.seek(0)
    return head


def _copy(file: Any, target: Target) -> IO[bytes]:
    copy = target.spool()
    while chunk := file.read(_COPY_BYTES):
        copy.write(chunk.encode() if isinstance(chunk, str) else chunk)
    copy.seek(0)
    return copy


def _open(source: Any, target: Target) -> IO[bytes]:
    """Return the uncompressed contents as a regular file, which can be read several times."""
    if isinstance(source, (str, os.PathLike)):
        file: IO[bytes] = target.cleanup.enter_context(open_local(os.path.expanduser(source)))
        file = file if os.path.isfile(f"/proc/self/fd/{file.fileno()}") else _copy(file, target)
    else:
        file = _copy(source, target)
    for signature, module in _COMPRESSIONS.items():
        if re.match(signature, _head(file, 8)):
            library = importlib.import_module(module)
            try:
                with library.open(file) as unpacked:
                    return _copy(unpacked, target)
            except (EOFError, zlib.error, getattr(library, "LZMAError", EOFError)) as error:
                raise Invalid(f"the compressed file is damaged or incomplete: {error}") from None
    return file


def _unzip(file: IO[bytes], name: str, target: Target) -> tuple[IO[bytes], str]:
    """Return the only file in a ZIP archive, with its name. Workbooks and other files stay."""
    if _head(file, 4) != _ZIP:
        return file, name
    try:
        archive = zipfile.ZipFile(file)
        names = [one for one in archive.namelist()
                 if not one.endswith(("/", ".DS_Store")) and not one.startswith("__MACOSX/")]
        if "[Content_Types].xml" in names or "content.xml" in names:
            return file, name
        if len(names) == 1:
            with archive.open(names[0]) as unpacked:
                return _open(unpacked, target), names[0]
    except (zipfile.BadZipFile, zlib.error, EOFError) as error:
        raise Invalid(f"the workbook or ZIP archive is damaged or incomplete: {error}") from None
    except RuntimeError as error:  # It is encrypted, or Python lacks its compression.
        raise Invalid(f"the ZIP archive cannot be read: {error}; unpack it first") from None
    raise Invalid(f"the ZIP archive holds {len(names)} files: unpack it first, or pass "
                  "zipfile.ZipFile(path).open(name)")


def _format(head: bytes, extension: str) -> str:
    for signature, found in _SIGNATURES.items():
        if head.startswith(signature):
            return found
    if extension in _EXTENSIONS:
        return _EXTENSIONS[extension]
    text = head.translate(None, b"\0\xef\xbb\xbf\xfe\xff").lstrip()
    if re.match(rb"\[\s*[{\]]", text):
        return "json"
    if not re.match(rb'\{\s*"', text):
        return "csv"
    first, _, rest = text.partition(b"\n")
    whole = first.rstrip().endswith(b"}")
    return "jsonl" if whole and (rest.strip() or not re.search(rb"\[\s*\{", first)) else "json"


def _workbook(file: IO[bytes], sheet: str | int | None, target: Target) -> IO[bytes]:
    names = zipfile.ZipFile(file).namelist() if _head(file, 4) == _ZIP else []
    text = target.spool()
    file.seek(0)
    write_csv(file, "xl/workbook.xml" in names, sheet, (*target.key, "key")[0], text)
    text.flush()
    return text


def _encoding(name: str | None) -> str | None:
    """Translate the names of encodings that Python has and iconv lacks."""
    try:
        known = None if name is None else codecs.lookup(_arguments.text("encoding", name)).name
    except LookupError:
        return name
    if known in (None, "utf-8", "utf-8-sig"):
        return None
    return re.sub(r"-(?=[lb]e$|roman)", "", str(known)).replace("_", "-").replace("macroman", "mac")


def _text_file(file: IO[bytes], found: str, tabs: bool, options: FileOptions) -> TextFile:
    sheet = found == "xlsx"
    separator = options.get("separator")
    separator = "," if sheet else "\t" if separator in ("tab", "\\t") else separator
    if separator is not None and (len(_arguments.text("separator", separator).encode()) != 1 or
                                  separator in '"\r\n'):
        raise Invalid(f"separator takes one ASCII character, not {separator!r}")
    comment, skip = options.get("comment"), options.get("skip_lines")
    comments = () if comment is None else tuple(_arguments.texts("comment", comment))
    if len(comments) > _COMMENTS_MAX or not all(
            0 < len(one.encode()) <= _COMMENT_BYTES_MAX and not {"\r", "\n"} & set(one)
            for one in comments):
        raise Invalid(f"comment takes up to {_COMMENTS_MAX} starts of lines, such as '#', of 1 to "
                      f"{_COMMENT_BYTES_MAX} bytes")
    choice("quote", options.get("quote"), (None, "double", "none"))
    return TextFile(
        *describe(file), 0 if sheet else list(_OPTIONS).index(found), tabs, sheet,
        _encoding(options.get("encoding")), options.get("list"), separator or "",
        -1 if skip is None else _arguments.integer("skip_lines", skip, 0, 2**63 - 1), comments,
        "double" if sheet else options.get("quote") or "",
        sheet or _arguments.flag("short_rows", options.get("short_rows", False)),
        _arguments.flag("all_rows", options.get("all_rows", False)),
        _arguments.flag("skip_headers", options.get("skip_headers", False)),
        _arguments.flag("spreadsheet", options.get("spreadsheet", False)), None, None)


def _text_files(count: int, open_file: Callable[[int], TextFile], options: FileOptions,
                target: Target) -> Source:
    def key(row: dict[str, Any]) -> tuple[Any, ...]:
        parts = target.key_parts(row)
        return parts if target.key_kinds or parts[0] is None else (key_text(parts[0]),)

    missing = options.get("missing")
    choice("decimal", options.get("decimal"), (None, ".", ","))
    files = TextFiles(
        count, open_file, options.get("decimal") or "",
        None if missing is None else tuple(_arguments.texts("missing", missing)),
        choice("date_order", options.get("date_order"), (None, "dmy", "mdy")),
        None if target.function is None else key,
        target.default_key and open_file(0).format != 0, target.creates)
    return Source(lambda: files)


def _check_options(options: FileOptions, found: str) -> None:
    for name, value in options.items():
        if name != "format" and name not in _OPTIONS[found] and value is not None and (
                value is not False):
            raise Invalid(f"{name} does not apply to the format {found}: leave it out")


def _extension(name: str) -> str:
    return re.sub(r"\.(gz|bz2|xz)$", "", name.lower()).rpartition(".")[2]


def _matches(pattern: str) -> Files:
    """Return the files of a glob. Unlike a list, it may catch a data set that is not complete."""
    folder = os.path.abspath(os.path.dirname(_GLOB.split(pattern)[0]))
    paths = sorted(map(os.path.abspath, filter(os.path.isfile, glob.glob(pattern, recursive=True))))
    parents = {one for path in paths for one in PurePath(os.path.relpath(path, folder)).parents}
    check_finished(Directory(folder), [
        f"{parent / name}{'/' if os.path.isdir(folder / parent / name) else ''}"
        for parent in sorted(parents) for name in os.listdir(folder / parent)
        if not is_data(f"{name}/")])
    return Files(folder, paths)


def _text_folder(path: str, asked: str | None) -> Files | None:
    """Return the files of a folder that holds only CSV or JSON files."""
    place = Directory(path)
    if asked in ("parquet", "delta") or DELTA_LOG in place.names():
        return None
    tree = place.tree()
    names = list(filter(is_data, tree))
    if not names or not (asked or all(_extension(name) in _EXTENSIONS for name in names)):
        return None
    check_finished(place, tree)
    for name in sorted(set(tree) - set(names)):
        if os.path.basename(name).startswith("_") and _extension(name) == _extension(names[0]):
            raise Invalid(f"{name} may hold rows, or be a marker as its name suggests: pass a list "
                          "or a glob of the files to load")
    return Files(place.url, [os.path.join(place.url, name) for name in names])


def files_of(source: Any, options: FileOptions) -> Files | None:
    """Return the files of a glob, a list or a folder of text, or None for another source."""
    is_list = isinstance(source, (list, tuple))
    given = source if is_list else [source]
    if not given or not all(isinstance(one, (str, os.PathLike)) for one in given):
        return None
    parts: list[Files] = []
    for one in given:
        path = os.path.expanduser(one)
        if not is_url(one) and _GLOB.search(path) and not os.path.lexists(path):
            found = _matches(path)
        elif is_list:
            path = os.path.abspath(path)
            found = Files(os.path.dirname(path), [path] if os.path.isfile(path) else [])
        elif os.path.isdir(path) and (text := _text_folder(path, options.get("format"))):
            found = text
        else:
            return None
        if not found.paths:
            raise FileNotFound(f"no local file matches {name_of(one)!r}: check the path")
        parts.append(found)
    paths = list(dict.fromkeys(path for part in parts for path in part.paths))
    # Spark leaves empty parts and markers, which have no format.
    return Files(os.path.commonpath([part.folder for part in parts]),
                 list(filter(os.path.getsize, paths)) or paths)


def _is_parquet(path: str) -> bool:
    with open_local(path) as file:
        return _SIGNATURES.get(file.read(4)) == "parquet"


def open_data_set(source: Any, files: Files | None, options: FileOptions) -> DataSet | None:
    """Open a folder or a URL, or several Parquet files. Returns None for any other source."""
    if files is not None:
        folder, paths = files
        choice("format", options.get("format"), (None, *_OPTIONS))
        if options.get("format") not in (None, "parquet") or not all(map(_is_parquet, paths)):
            return None
        _check_options(options, "parquet")
        return ParquetFiles(Directory(folder), [os.path.relpath(path, folder) for path in paths])
    if not isinstance(source, (str, os.PathLike)) and not callable(getattr(source, "read", None)):
        return None
    asked = options.get("format")
    choice("format", asked, (None, *_OPTIONS))
    is_folder = isinstance(source, (str, os.PathLike)) and os.path.isdir(os.path.expanduser(source))
    if not (is_url(source) or is_folder and asked in (None, "parquet", "delta")):
        if asked == "delta":
            raise Invalid("a Delta table is a folder, and this is none: check the path")
        return None
    if asked not in (None, "parquet", "delta"):
        raise Invalid(f"a URL can hold only Parquet or Delta: download the {asked} file first")
    place = place_of(source, options.get("storage_options"))
    has_log = place.stamp("") is None and DELTA_LOG in place.names()
    if has_log and asked == "parquet":
        raise Invalid("this is a Delta table, whose Parquet files also hold deleted rows: leave "
                      "format out")
    found = asked or ("delta" if has_log else "parquet")
    _check_options({**options, "storage_options": None}, found)
    if found == "parquet":
        return ParquetFiles(place)
    version = options.get("version")
    return DeltaVersion(place, None if version is None else
                        _arguments.integer("version", version, 0))


def _read(source: Any, options: FileOptions, target: Target) -> Source | TextFile:
    file, name = _unzip(_open(source, target), name_of(source), target)
    extension = _extension(name)
    found = options.get("format") or _format(_head(file, _COPY_BYTES), extension)
    _check_options(options, found)
    if found in ("parquet", "arrow"):
        return (from_parquet if found == "parquet" else from_feather)(file, target)
    if found == "xlsx":
        file = _workbook(file, options.get("sheet"), target)
    return _text_file(file, found, extension in ("tsv", "tab"), options)


def from_file(source: Any, options: FileOptions, target: Target) -> Source:
    """Read a path or an open file."""
    found = _read(source, options, target)
    if isinstance(found, Source):
        return found
    return _text_files(1, lambda _: found, options, target)


def from_files(files: Files, options: FileOptions, target: Target) -> Source:
    """Read several text files, or several Arrow files, as one input."""
    kept: dict[int, TextFile] = {}
    last = target.cleanup.enter_context(ExitStack())
    names = [os.path.relpath(path, files.folder) for path in files.paths]
    check_partitions(names)

    def read(at: int, cleanup: ExitStack) -> Source | TextFile:
        own = replace(target, cleanup=cleanup, records=False, function=None,
                      key=() if target.function else target.key)
        try:
            return _read(files.paths[at], options, own)
        except Error as error:
            error.args = (f"{files.paths[at]}: {error.args[0]}",)
            raise

    def open_text(at: int) -> TextFile:
        if at in kept:
            return kept[at]
        last.close()
        found = read(at, target.cleanup if at < _OPEN_FILES_MAX else last)
        if not isinstance(found, TextFile):
            raise Invalid(_MIXED)
        found = found._replace(name=_printable(files.paths[at]), partition=_printable(names[at]))
        return kept.setdefault(at, found) if at < _OPEN_FILES_MAX else found

    def arrow_rows(at: int) -> Rows:
        last.close()
        found = read(at, last)
        if isinstance(found, TextFile) or found.rows is None:
            raise Invalid(_MIXED)
        return found.rows

    if isinstance(read(0, last), TextFile):
        return _text_files(len(names), open_text, options, target)
    return joined(names, arrow_rows, target)
