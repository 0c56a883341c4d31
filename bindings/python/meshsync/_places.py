# SPDX-License-Identifier: Apache-2.0
"""The place of a data set: a local directory, or a prefix in an S3 bucket."""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import random
import re
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

from ._directories import sync_directory
from ._errors import Busy, Invalid
from ._local_files import open_local
from ._optional import require
from ._s3_errors import explained, is_denied, no_bucket
from ._s3_settings import URL_SETTINGS, s3_settings

Url = str | os.PathLike[str]

DELTA_LOG = "_delta_log"
_SCHEME = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*)://")
_STAGED = re.compile(r"\.meshsync-[0-9a-f]{32}\.tmp")  # Dask reads even hidden *.parquet files.
_CLAIM = re.compile(r"\.meshsync-(?P<id>[0-9a-f]{32})-[0-9a-f]{32}\.(?P<mode>create|replace)")
_CLAIM_SECONDS = 60  # How long a publisher waits for another to complete its upload.


def is_data(path: str) -> bool:
    """Return false for markers, checksums and work folders, as Spark does."""
    *folders, name = path.split("/")
    return not name.startswith((".", "_")) and all(
        "=" in folder or not folder.startswith((".", "_")) for folder in folders)


class Place(ABC):
    """Files are named relative to the place, and "" names the place itself."""

    url: str
    """The name in lineage and messages. It never contains a credential."""

    @abstractmethod
    def names(self) -> list[str]:
        """List the files and folders directly inside. A missing place has none."""

    @abstractmethod
    def tree(self) -> list[str]:
        """List the files at any depth. A hidden folder may stand for its contents, as "name/"."""

    @abstractmethod
    def above(self, name: str) -> str | None:
        """Return the URL of a file or folder with this name in any folder around the place."""

    @abstractmethod
    def stamp(self, name: str) -> tuple[int, ...] | None:
        """Return a file's size and numbers that change with its contents, or None for no file."""

    @abstractmethod
    def open(self, name: str) -> AbstractContextManager[Any]:
        """Open a file for reading."""

    @abstractmethod
    def create(self, name: str) -> AbstractContextManager[Any]:
        """Write a file, which appears in one step, and only if the block succeeds."""

    @abstractmethod
    def delete(self, name: str) -> None:
        """Delete a file."""

    @abstractmethod
    def for_deltalake(self) -> tuple[str, dict[str, str] | None]:
        """Return the URI and the storage options."""

    def explained(self) -> AbstractContextManager[None]:
        """Explain the storage errors of a library that was given for_deltalake()."""
        return contextlib.nullcontext()

    def writing(self) -> AbstractContextManager[None]:
        """Prepare for create(), and keep other publishers out if the storage can."""
        return contextlib.nullcontext()

    def finishing(self, publication: str, replace: bool) -> AbstractContextManager[None]:
        """Keep other publishers out while a file is completed, if writing() does not."""
        return contextlib.nullcontext()

    def sync(self, name: str) -> None:
        """Make a file that another library wrote survive a power failure."""
        return None


class Directory(Place):
    """A local directory."""

    def __init__(self, path: str) -> None:
        self.url = os.path.abspath(os.path.expanduser(path))

    def _path(self, name: str) -> Path:
        return Path(self.url, name)

    def names(self) -> list[str]:
        try:
            return sorted(os.listdir(self.url))
        except FileNotFoundError:
            return []

    def tree(self) -> list[str]:
        def fail(error: OSError) -> None:
            raise error

        found: list[str] = []
        for parent, folders, names in os.walk(self.url, onerror=fail, followlinks=True):
            hidden = [name for name in folders if not is_data(f"{name}/")]
            folders[:] = sorted(set(folders).difference(hidden))
            inside = os.path.relpath(parent, self.url)
            found += [f"{inside}/{name}".removeprefix("./")
                      for name in sorted([*names, *(f"{name}/" for name in hidden)])]
        return found

    def above(self, name: str) -> str | None:
        paths = (str(parent / name) for parent in Path(os.path.realpath(self.url)).parents)
        return next(filter(os.path.exists, paths), None)

    def stamp(self, name: str) -> tuple[int, ...] | None:
        if not self._path(name).is_file():
            return None
        found = self._path(name).stat()
        return found.st_size, found.st_mtime_ns, found.st_ino

    def open(self, name: str) -> AbstractContextManager[Any]:
        return open_local(self._path(name))

    @contextmanager
    def create(self, name: str) -> Iterator[Any]:
        staged = self._path(f".meshsync-{uuid.uuid4().hex}.tmp")
        try:
            with open(staged, "xb") as file:
                yield file
                file.flush()
                os.fsync(file.fileno())
            staged.replace(self._path(name))
        finally:
            staged.unlink(missing_ok=True)
        sync_directory(self.url)

    def delete(self, name: str) -> None:
        self._path(name).unlink(missing_ok=True)

    def for_deltalake(self) -> tuple[str, dict[str, str] | None]:
        return Path(self.url).as_uri(), None

    @contextmanager
    def writing(self) -> Iterator[None]:
        created = [path for path in (self._path(""), *self._path("").parents) if not path.exists()]
        os.makedirs(self.url, exist_ok=True)
        for path in created:
            sync_directory(str(path.parent))
        fd = os.open(self.url, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            for name in filter(_STAGED.fullmatch, self.names()):  # Their writers were killed.
                self.delete(name)
            yield
        finally:
            fcntl.flock(fd, fcntl.LOCK_UN)  # A forked child may share the descriptor.
            os.close(fd)

    def sync(self, name: str) -> None:
        with open(self._path(name), "rb") as file:
            os.fsync(file.fileno())
        for folder in Path(name).parents:
            sync_directory(str(self._path(str(folder))))


class Bucket(Place):
    """The objects below a prefix. As in the AWS command line, the prefix is not percent-encoded."""

    def __init__(self, root: str, options: Mapping[str, str] | None) -> None:
        root, mark, query = root.partition("?")
        pairs = [pair.partition("=") for pair in query.split("&") if mark]
        self._query = {name: unquote(text) for name, _, text in pairs
                       if text and name in URL_SETTINGS}
        self._root = root.rstrip("/")
        bucket, *folders = self._root.split("/")
        if (not re.fullmatch(r"[\w.-]+", bucket) or len(self._query) != len(pairs)
                or {"", ".", ".."} & set(folders)):
            # The message omits the URL, which may hold a key or a signature.
            raise Invalid("an S3 URL has the form s3://bucket/prefix, with no empty folder, and no "
                          "query but endpoint=, region= and profile=: pass credentials as AWS "
                          "variables or in storage_options")
        self.url = f"s3://{self._root}"
        self._options = options
        self._connect()
        self._may_complete = False  # Whether the server may still complete an upload.

    def _connect(self) -> None:
        self._settings = s3_settings(self._options, self._query)
        self._module = require("pyarrow.fs", "an s3:// URL")
        self._system = self._module.S3FileSystem(**self._settings.for_pyarrow())

    def _path(self, name: str) -> str:
        return f"{self._root}/{name}" if name else self._root

    def explained(self) -> AbstractContextManager[None]:
        if time.time() >= self._settings.renew_at:  # Every request is made in this context.
            self._connect()
        return explained(self.url, self._settings)

    def _exists(self, path: str) -> bool | None:
        """Look outside the prefix. Returns None if the credentials do not allow that."""
        with self.explained():
            try:
                return bool(self._system.get_file_info(path).type != self._module.FileType.NotFound)
            except OSError as error:
                if not is_denied(error):
                    raise
                return None

    def _list(self, recursive: bool) -> dict[str, Any]:
        selector = self._module.FileSelector(self._root, allow_not_found=True, recursive=recursive)
        with self.explained():
            found = self._system.get_file_info(selector)
        if not found and self._exists(self._root.partition("/")[0]) is False:
            raise no_bucket(self.url, self._settings)
        return {info.path[len(self._root) + 1:]: info for info in found}

    def names(self) -> list[str]:
        return sorted(self._list(False))

    def tree(self) -> list[str]:
        return sorted(name for name, info in self._list(True).items() if info.is_file)

    def above(self, name: str) -> str | None:
        paths = (f"{parent}/{name}" for parent in Path(self._root).parents[:-1])
        return next((f"s3://{path}" for path in paths if self._exists(path)), None)

    def stamp(self, name: str) -> tuple[int, ...] | None:
        with self.explained():
            info = self._system.get_file_info(self._path(name))
        return (info.size, info.mtime_ns) if info.is_file else None

    @contextmanager
    def open(self, name: str) -> Iterator[Any]:
        with self.explained(), self._system.open_input_file(self._path(name)) as file:
            yield file

    @contextmanager
    def create(self, name: str) -> Iterator[Any]:
        with self.explained():
            stream = self._system.open_output_stream(self._path(name), compression=None)
            # pyarrow cannot abort an upload, and completes it when the stream is freed. A failed
            # stream must therefore never be freed, not even at exit. Copying a staged object
            # instead would limit a table to 5 GB.
            ctypes.pythonapi.Py_IncRef(ctypes.py_object(stream))
            yield stream
            self._may_complete = True
            stream.close()
            self._may_complete = False
            ctypes.pythonapi.Py_DecRef(ctypes.py_object(stream))

    def delete(self, name: str) -> None:
        with self.explained():
            self._system.delete_file(self._path(name))

    def _put(self, name: str, data: bytes) -> None:
        with self.explained(), self._system.open_output_stream(self._path(name)) as stream:
            stream.write(data)

    def _release(self, claim: str) -> None:
        with contextlib.suppress(OSError):  # A claim that remains is like that of a killed process.
            try:
                self.delete(claim)
            except OSError:  # The credentials may lack the right to delete.
                self._put(claim, b"released")

    def _overdue(self, claim: str) -> list[re.Match[str]] | None:
        """Return the other claims, or None if one is recent. Only the server's clock is used."""
        times = {name: info.mtime_ns / 1e9 for name, info in self._list(False).items()
                 if _CLAIM.fullmatch(name) and info.size == 0}
        now = times.pop(claim, None)
        if now is None or any(now - then < _CLAIM_SECONDS for then in times.values()):
            return None
        return list(filter(None, map(_CLAIM.fullmatch, times)))

    @contextmanager
    def finishing(self, publication: str, replace: bool) -> Iterator[None]:
        # pyarrow has no conditional write. Of two that write a claim and then list, one sees both.
        mode, deadline = "replace" if replace else "create", time.monotonic() + 2 * _CLAIM_SECONDS
        while time.monotonic() < deadline:
            claim = f".meshsync-{publication}-{uuid.uuid4().hex}.{mode}"
            try:
                self._put(claim, b"")
                if (overdue := self._overdue(claim)) is not None:
                    # An overdue upload can complete at any time, so both orders must be harmless.
                    for other in overdue:
                        if other["id"] != publication and "create" in (mode, other["mode"]):
                            raise Busy(
                                f"a publisher of other rows has not finished at {self.url}, and "
                                "could overwrite these: wait for it, or if it has ended, delete "
                                f"{self.url}/{other[0]}")
                    yield
                    for other in overdue:  # The file now keeps out all that may not replace it.
                        if other["mode"] == "replace":
                            self._release(other[0])
                    return
            finally:
                if not self._may_complete:
                    self._release(claim)
            time.sleep(random.SystemRandom().uniform(0, _CLAIM_SECONDS / 60))
        raise Busy(f"other publishers keep writing to {self.url}: publish again later")

    def for_deltalake(self) -> tuple[str, dict[str, str] | None]:
        return f"s3://{quote(self._root)}", self._settings.for_deltalake()


def is_url(source: object) -> bool:
    """Return whether a source is a URL. A path that exists is a path, unless it has s3://."""
    return isinstance(source, str) and bool(_SCHEME.match(source)) and (
        source.lower().startswith("s3://") or not os.path.exists(source))


def place_of(url: Url, options: Mapping[str, str] | None) -> Place:
    """Return the place for a path, a file:// URL or an s3:// URL."""
    path = os.fsdecode(url)
    if is_url(url):
        scheme, _, rest = path.partition("://")
        if scheme.lower() == "s3":
            return Bucket(rest, options)
        if scheme.lower() != "file" or not rest.startswith("/"):
            raise Invalid(f"this {scheme}:// URL is not supported: pass a path, file:///path or "
                          "s3://bucket/prefix")
        path = unquote(rest)
    elif re.match(r"s3:/", path) and not os.path.exists(path):
        raise Invalid("the path starts with s3:/, which is what pathlib makes of a URL: pass "
                      "s3://bucket/prefix as a str")
    if not path:
        raise Invalid('the URL is empty: pass "." for the working directory')
    if options is not None:
        raise Invalid("storage_options applies only to an s3:// URL: leave it out")
    return Directory(path)
