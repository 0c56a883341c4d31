# SPDX-License-Identifier: Apache-2.0
"""Reads a table in slices to compute its content digest and to write it as a frozen table."""

from __future__ import annotations

import contextlib
import errno
import hashlib
import json
import os
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from . import _core
from ._buffers import DTYPES, Buffers
from ._columns import PLAIN, Columns
from ._temporary import check_destination
from ._directories import sync_directory
from ._errors import Error, Invalid, NotFound, Unsupported, WrongType
from ._frozen import TEXTS, Frozen
from ._frozen_folders import FORMAT, _evict, prefix_of, staging, sweep
from ._space_base import SnapshotBase
from ._table import TableBase, _range
from ._user_paths import expanded

if TYPE_CHECKING:
    import numpy as np

_FIRST_SLICE_ROWS = 64
_SLICE_BYTES = 8 << 20  # Bounds the memory of a freeze, and keeps the cost per slice negligible.
_HEADER_BYTES = 192  # Fits the header of any .npy file, so that it can be written last.

_Slice = dict[str, Buffers]


class _IrregularError(Exception):
    """Rows without a schema gave two slices different columns."""


def _hash(value: object) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()[:32]


def _after(column: Buffers, skip: int) -> Buffers:
    """Remove the first rows of a column."""
    kind, _, present, values, offsets, items, members = column
    first = skip if offsets is None else int(offsets[skip])
    return Buffers(kind, int((~present[skip:]).sum()), present[skip:],
                   None if values is None else values[first:],
                   None if offsets is None else offsets[skip:] - first,
                   None if items is None else _after(items, first),
                   tuple(_after(member, skip) for member in members))


def _key_names(table: TableBase) -> list[str]:
    return [name for name, _ in table.key_kinds or ()] or ["key"]


def _slice_of(columns: Columns) -> _Slice:
    found = {name: columns._buffers(name) for name in columns}
    if not columns._typed_key:  # As in keys(), even if they are not UTF-8.
        found["key"] = found["key"]._replace(kind="str")
    return found


def _slices(table: TableBase) -> Iterator[_Slice]:
    """Read all rows. Each read starts at the last key of the previous one, and drops that row."""
    start, limit, skip = None, _FIRST_SLICE_ROWS, 0
    while True:
        columns = table._columns(_range(table, None, start, None, False, limit + skip), None, PLAIN)
        found = {name: _after(column, skip) for name, column in _slice_of(columns).items()}
        if columns.rows > skip or not skip:
            yield found
        if columns.rows < limit + skip:
            return
        key = tuple(found[name].objects([-1])[0] for name in columns.key_names)
        start, skip = key if len(key) > 1 else key[0], 1
        size = sum(column.nbytes for column in found.values())
        limit = max(1, min(8 * limit, limit * _SLICE_BYTES // size))


def _with_all_columns(table: TableBase) -> TableBase:
    """Open a table whose rows have undeclared columns with the types that fit all rows."""
    seen: dict[str, set[str]] = {}
    keys = _key_names(table)
    for part in _slices(table):
        for name, column in part.items():
            kinds = seen.setdefault(name, set())
            if column.missing < len(column.present):
                kinds.add(column.kind)
    columns = tuple(
        (name, kinds.pop() if len(kinds) == 1 else table.columns(names=[name]).kind(name))
        for name, kinds in seen.items() if name not in keys)
    return type(table)._make(table.space, table.name, table._snapshot, table._merge, columns)


class _Export:
    """Hashes the slices of a table, and writes them to a folder if there is one."""

    def __init__(self, keys: list[str], slices: Iterable[_Slice], folder: str | None) -> None:
        self._folder = folder
        self._keys = keys
        self._files: dict[str, tuple[np.dtype[Any], tuple[int, ...]]] = {}
        self._hashes: dict[str, dict[str, Any]] = {}
        self._rows: Counter[str] = Counter()  # These count by the stem of the file names.
        self._missing: Counter[str] = Counter()
        self._ends: Counter[str] = Counter()
        self.kinds: dict[str, str] = {}
        for part in slices:
            self._add(part)

    def _in_matrix(self, name: str) -> bool:
        return self.kinds[name] in DTYPES and name not in self._keys

    def _add(self, part: _Slice) -> None:
        import numpy as np

        kinds = {name: column.kind for name, column in part.items()}
        self.kinds = self.kinds or kinds
        if kinds != self.kinds:
            raise _IrregularError
        matrices: dict[str, list[Any]] = {}
        for at, name in enumerate(self.kinds):
            self._add_column(name, str(at), part[name])
            if self._folder is not None and self._in_matrix(name):
                matrices.setdefault(kinds[name], []).append(part[name].values)
        for kind, columns in matrices.items():  # One row-major file per type makes batches fast.
            self._append(kind, np.stack(columns, axis=1))

    def _add_column(self, name: str, stem: str, column: Buffers) -> None:
        import numpy as np

        def feed(what: str, data: Any) -> None:
            # Each array has its own hash, so that the digest does not depend on the slices.
            hashes = self._hashes.setdefault(name, {})
            place = stem.partition(".")[2] if ".member" in stem else stem.count(".")
            hashes.setdefault(f"{place} {what}", hashlib.sha256()).update(data)

        kind, missing, present, values, offsets, items, members = column
        feed("present", present.tobytes())
        if missing and not self._missing[stem]:
            self._append(f"{stem}.present", np.ones(self._rows[stem], bool))
        self._missing[stem] += missing
        self._rows[stem] += len(present)
        if self._missing[stem]:
            self._append(f"{stem}.present", present)
        if offsets is not None:
            skip = f"{stem}.ends" in self._files
            self._append(f"{stem}.ends", offsets[skip:] + self._ends[stem])
            self._ends[stem] += int(offsets[-1])
        if kind == "json":  # The order of members and the white space do not count.
            feed("json", "".join(json.dumps(one, sort_keys=True, default=repr) + "\n"
                                 for one in column.objects()).encode())
        elif offsets is not None:
            feed("lengths", np.diff(offsets).tobytes())
        if items is not None:
            self._add_column(name, f"{stem}.items", items)
        for at, member in enumerate(members):
            self._add_column(name, f"{stem}.member{at}", member)
        if values is None:
            return
        if values.dtype.kind == "f":  # NaN has many representations.
            values = np.where(np.isnan(values), values.dtype.type("nan"), values)
        if kind != "json":
            feed("values", values.tobytes())
        if "." in stem or not self._in_matrix(name):
            self._append(f"{stem}.bytes" if kind in TEXTS else f"{stem}.values", values)

    def _append(self, name: str, values: np.ndarray[Any, Any]) -> None:
        if self._folder is not None:
            before = self._files[name][1][0] if name in self._files else 0
            with open(f"{self._folder}/{name}.npy", "ab") as file:
                file.write(b"" if name in self._files else bytes(_HEADER_BYTES))
                file.write(values.tobytes())
            self._files[name] = values.dtype, (before + len(values), *values.shape[1:])

    @property
    def digest(self) -> str:
        """The hash of the names, types and values of the columns, in whatever order."""
        return _hash([self._keys, sorted(map(self._column_hashes, self.kinds))])

    def _column_hashes(self, name: str) -> list[Any]:
        return [name, self.kinds[name],
                sorted([of, one.hexdigest()] for of, one in self._hashes[name].items())]

    def finish(self, meta: dict[str, Any]) -> None:
        """Complete the files and make them durable."""
        for name, (dtype, shape) in self._files.items():
            text = repr({"descr": dtype.str, "fortran_order": False, "shape": shape})
            start = b"\x93NUMPY\x01\x00" + (_HEADER_BYTES - 10).to_bytes(2, "little")
            self._overwrite(f"{name}.npy", (start + text.encode()).ljust(_HEADER_BYTES - 1) + b"\n")
        places: Counter[str] = Counter()
        columns = {}
        for at, (name, kind) in enumerate(self.kinds.items()):
            place = places[kind] if self._in_matrix(name) else -1
            columns[name] = kind, place, self._missing[str(at)]
            places[kind] += place >= 0
        meta = {"format": FORMAT, **meta, "digest": self.digest, "rows": self._rows["0"],
                "key": self._keys, "columns": columns}
        self._overwrite("meta.json", json.dumps(meta, indent=1).encode())

    def _overwrite(self, name: str, start: bytes) -> None:
        with open(f"{self._folder}/{name}", "r+b") as file:
            file.write(start)
            file.flush()
            os.fsync(file.fileno())


class RowDigest(_Export):
    """The digest of a frozen table, for rows that are read elsewhere in batches of any size."""

    def __init__(self) -> None:
        super().__init__([], (), None)

    def add(self, batch: Columns) -> None:
        """Hash further rows, which have the same columns."""
        self._keys = list(batch.key_names)
        self._add(_slice_of(batch))

    @property
    def rows(self) -> int:
        """The number of rows so far."""
        return self._rows["0"]

    def column_digests(self) -> dict[str, str]:
        """Return the hash of the type and the values of each column."""
        return {name: _hash(self._column_hashes(name)) for name in self.kinds}


def _export(table: TableBase, folder: str | None) -> _Export:
    return _Export(_key_names(table), _slices(table), folder)


def _live_state(snapshot: SnapshotBase, table: TableBase) -> str | None:
    """Return what identifies a table's values and rules, which only a current snapshot knows."""
    if snapshot.tag is None:
        with contextlib.suppress(Unsupported):  # The snapshot has expired and was resumed.
            state, rules = snapshot._collection(table.name), _core.rules_get(snapshot, table.name)
            return state if state is None or rules is None else f"{state} {_hash(rules)}"
    return None


def _source(snapshot: SnapshotBase, table: TableBase) -> str | None:
    """Return a cheap hash of all that determines a table's rows, or None if there is none."""
    space: Any = snapshot.space
    if table._merge is not None:  # A function of the program decides between concurrent values.
        return None
    state = [_live_state(snapshot, table)]
    if state[0] is None:  # An erasure or a revocation also changes past versions.
        if snapshot.tag is None:
            return None
        state = [snapshot.digest or snapshot.cursor, snapshot._erased()]
        with contextlib.suppress(Unsupported):
            state += [repr(space.decisions()), repr(space.invitations())]
    if (described := table._describe()[0]).renames:  # A name may now belong to another column.
        state += map(described.stored_name, described.names)
    view = (space._collection(table.name) or {}).get("view")
    return _hash([space.id, table.name, table.columns_kinds, table.key_kinds, view, state])


def _old_digests(snapshot: SnapshotBase, table: TableBase) -> list[str]:
    """Return the digests that release 0.2 gave to these rows, live or at a tag."""
    if snapshot.tag is None:
        states = list(filter(None, [_live_state(snapshot, table)]))
        if states and " " not in states[0]:  # No value is hidden.
            states.append(snapshot.digest + snapshot._erased())
    else:
        states = [(snapshot.digest or hashlib.sha256(snapshot.cursor.encode()).hexdigest())
                  + snapshot._erased()]
    return [_hash([state, table.columns_kinds]) for state in states]


def _known(base: str, table: str, source: str | None) -> Frozen | None:
    """Find the folder that an earlier freeze of the same source gave."""
    if source is not None and os.path.isdir(base):
        prefix = prefix_of(table)
        for name in os.listdir(base):
            if name.startswith(prefix) and os.path.exists(f"{base}/{name}/sources/{source}"):
                with contextlib.suppress(NotFound):  # It has just been deleted.
                    return Frozen(f"{base}/{name}")
    return None


def _write(snapshot: SnapshotBase, table: TableBase, base: str) -> Frozen:
    with staging(base) as folder:
        sweep(base)
        export = _export(table, folder)
        if not set(export.kinds) - set(_key_names(table)) and not table.key_kinds:
            raise _no_columns(table)
        plain = f"{base}/{prefix_of(table.name)}-{export.digest}"
        path = plain
        while True:
            try:
                found = Frozen(path)
            except NotFound:
                export.finish({"table": table.name, "space": snapshot.space.name,
                               "space_digest": snapshot.digest, "version": snapshot.version})
                sync_directory(folder)
                try:
                    os.rename(folder, path)
                except OSError as error:  # Another process may have been faster.
                    if error.errno not in (errno.ENOTEMPTY, errno.EEXIST) or (
                            not os.path.exists(f"{path}/meta.json") and os.path.exists(path)):
                        raise
                sync_directory(base)
                continue
            if list(found) == list(export.kinds) or path != plain:
                return found
            # The order of the columns is that of the matrices, so these files cannot be shared.
            path = f"{plain}-{_hash(list(export.kinds))[:8]}"


def _no_columns(table: Any) -> Invalid:
    return Invalid(f"{table.name} has no columns: only a table with a schema or with rows that are "
                   "objects can be frozen")


def _default_folder(snapshot: SnapshotBase) -> str:
    return os.path.join(snapshot.space.node.path, "frozen")


def freeze(snapshot: SnapshotBase, table: TableBase, folder: str | None) -> Frozen:
    """Export a table that was opened from `snapshot`, or reuse an existing export."""
    if not isinstance(table, TableBase):
        raise _no_columns(table)
    check_destination(snapshot.space.node.path, folder, "freeze()")
    base = os.path.abspath(expanded(folder)) if folder else _default_folder(snapshot)
    source, old = _source(snapshot, table), _old_digests(snapshot, table)
    try:
        frozen = _known(base, table.name, source) or _write(snapshot, table, base)
    except _IrregularError:
        frozen = _write(snapshot, _with_all_columns(table), base)
    except WrongType as error:
        if table.columns_kinds:
            raise
        raise Invalid(f"{error}; only a table with a schema or with uniform rows can be frozen"
                      ) from None
    frozen.space, frozen.version = snapshot.space.name, snapshot.version
    frozen._input = table._as_input()
    frozen._old_digests = old
    with contextlib.suppress(OSError):  # The folder may belong to another user.
        os.utime(frozen.path)
        for part in ("sources", "sources/spaces"):
            with contextlib.suppress(FileExistsError):
                os.mkdir(f"{frozen.path}/{part}")
        # The node finds the tables of an erasure by this mark (lib/runtime/node/derived_copies.c).
        open(f"{frozen.path}/sources/spaces/{snapshot.space.id}", "a").close()
        for name in filter(None, [source, old and f"0.2-{old[0]}"]):
            open(f"{frozen.path}/sources/{name}", "a").close()
    if base == _default_folder(snapshot) and _misses_erasure(snapshot, table.name, frozen):
        _evict(frozen.path)
    return frozen


def _misses_erasure(snapshot: SnapshotBase, table: str, frozen: Frozen) -> bool:
    """Return whether rows of a frozen table were erased after its snapshot was opened."""
    space: Any = snapshot.space
    with space.snapshot() as now:
        if now._erased() == snapshot._erased():
            return False
    with contextlib.suppress(Error), space.at(snapshot.tag or snapshot.version) as again:
        return content_digest(again[table]) != frozen.digest
    return True


def _canonical(value: Any) -> str:
    if isinstance(value, Mapping):
        return "{" + ",".join(sorted(map(_canonical, value.items()))) + "}"
    if isinstance(value, (set, frozenset)):
        return "<" + ",".join(sorted(map(repr, value))) + ">"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(map(_canonical, value)) + "]"
    if hasattr(value, "tobytes"):  # The repr() of an array omits elements.
        return f"{value.dtype}{value.shape}{value.tobytes().hex()}"
    return repr(value)


def content_digest(of: Frozen | TableBase) -> str:
    """Return the digest that freeze() gives to a table's rows.

    A table that cannot be frozen, because it holds plain values or numpy is not installed, gets a
    digest of its keys and values instead.
    """
    if isinstance(of, Frozen):
        return of.digest
    space: Any = of.space
    given: Any = of._snapshot
    with space.snapshot() if given is None else contextlib.nullcontext(given) as snapshot:
        table = snapshot[of.name]
        try:
            if isinstance(table, TableBase):
                known = _known(_default_folder(snapshot), table.name, _source(snapshot, table))
                return (known or _export(table, None)).digest
        except _IrregularError:
            return _export(_with_all_columns(table), None).digest
        except ImportError:
            pass
        except WrongType:
            if table.columns_kinds:
                raise
        total = hashlib.sha256()
        for pair in table.items():
            total.update(_canonical(pair).encode())
        return total.hexdigest()[:32]
