# SPDX-License-Identifier: Apache-2.0
"""Named versions of a space, and what differs between two."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _arguments, _access, _core, _schema
from ._errors import Invalid
from ._history import version_of
from ._values import from_us

if TYPE_CHECKING:
    from ._node import Space

_CREATE, _ALIAS, _DELETE = 0, 1, 2
_KINDS = {1: "added", 2: "changed", 3: "removed"}
_ALIASES_MAX = 8
_HOLDERS = {0: None, 1: "history", 2: "tag", 3: "peer", 4: "administrator"}


class Tag(NamedTuple):
    """A named version, or an alias of one."""

    name: str
    of: str
    """What an alias stands for; "" for a tag."""
    note: str
    at: datetime
    device: str
    device_name: str
    version: str
    """space.wait(tag.version) returns when another node has the tag, and all that it needs."""
    digest: str
    """Equal where the data is. Zeros for an alias."""
    clash: bool
    """Two nodes made it at the same time, of different data: delete it."""


class Difference(NamedTuple):
    """A place that differs between two versions."""

    kind: str
    """"added", "changed" or "removed"."""
    table: str
    key: Any
    """A tuple is an element of a set, or a field of a map."""
    before: Any
    after: Any


class Undone(NamedTuple):
    """What an undo did, or would do. A key, an element and a field are a place each."""

    changes: int
    """Changes that were selected."""
    changed: int
    """Places where something was taken away or brought back."""
    restored: int
    """Of these: where something came back."""
    left: int
    """Places that stay as they are, because newer writes stand there."""
    lost: int
    """Places where something cannot come back."""
    added: int
    """Counters that had been removed, and got their numbers back: docs/guides/undo.md."""
    commits: int
    version: str
    """What the last of the commits made; "" without one."""


class Compacted(NamedTuple):
    """What compacting a space did, and what it left."""

    changes: int
    """Changes that were forgotten."""
    bytes: int
    """Bytes of the store's file that are free for new data now."""
    looked_at: int
    """Changes that were looked at, or in a dry run would be."""
    readable_since: datetime | None
    """From when on versions can be read here; None: all can."""
    held_by: str | None
    """What keeps more from being forgotten: "history", "tag", "peer" or "administrator"; None:
    nothing does."""
    held_since: datetime | None
    """When the tag was made, the device's first missing change, or the history's beginning."""
    device: str
    """The peer or administrator; "" when none holds."""
    name: str
    """The tag, or the device's name."""


class Erased(NamedTuple):
    """How far erasing has come at this node."""

    values: int
    """Values that this node destroyed."""
    version: str
    """Names the erasure, for `space.wait()`; "" when no key was given."""
    waits_for: str | None
    """The administrator's device whose confirmation is missing; None: all is carried out here."""
    name: str
    """That device's name."""


def erase(space: Space, table: str | None, keys: tuple[Any, ...], why: str | None) -> Erased:
    if table is not None and not keys:
        raise ValueError(f"name the keys of {table!r} whose values are to be erased")
    values, version, held_by, device, name = _core.erase(space, table, keys, why)
    return Erased(values, version, device if held_by else None, name)


def tags(space: Space) -> list[Tag]:
    return [Tag(name, of, note, from_us((hlc >> 16) * 1000), device, device_name, version, digest,
                clash)
            for name, of, note, hlc, device, device_name, version, digest, clash
            in _core.tags(space)]


def tag(space: Space, name: str, version: str | datetime | None, note: str | None) -> str:
    return _core.tag(space, _CREATE, name, None if version is None else version_of(version), note)


def alias(space: Space, name: str, of: str) -> str:
    return _core.tag(space, _ALIAS, name, of, None)


def untag(space: Space, name: str) -> str:
    return _core.tag(space, _DELETE, name, None, None)


def resolve(space: Space, name: str) -> Tag | None:
    """The tag of a name, or of an alias; None when there is none: the name may be of another
    form."""
    found = {one.name: one for one in tags(space)}
    one = found.get(name)
    for _ in range(_ALIASES_MAX):
        if one is None or not one.of:
            break
        one = found.get(one.of)
    return one if one is not None and not one.of and not one.clash else None


def diff(space: Space, before: str | datetime | None, after: str | datetime | None,
         table: str | None, prefix: str) -> Iterator[Difference]:
    found = _core.diff(space, None if before is None else version_of(before),
                       None if after is None else version_of(after), table, prefix)
    now = space.snapshot()
    shown: dict[str, Any] = {}
    while (step := _core.diff_next(space, found)) is not None:
        kind, name, key, old, new = step
        if name == _schema.TABLE:
            continue
        if name not in shown:
            shown[name] = now[name]._shown
        yield Difference(_KINDS[kind], name, key, None if old is None else shown[name](key, old),
                         None if new is None else shown[name](key, new))


def undo(space: Space, commit: str | None, to: str | datetime | None,
         device: str | _access.Access | None, times: tuple[str | datetime | None, ...],
         only: tuple[str | None, str, str | None, bool], mass: bool = False) -> Undone:
    since, until = (None if time is None else version_of(time) for time in times)
    return Undone(*_core.undo(space, (
        commit, None if to is None else version_of(to),
        None if device is None else _access.device_of(space, device), since, until, *only), mass))


def _time_of(ms: int) -> datetime | None:
    return None if ms == 0 else from_us(ms * 1000)


def compact(space: Space, keep: timedelta | float | None, dry_run: bool) -> Compacted:
    keep_ms = 0 if keep is None else _arguments.span("keep", keep) // timedelta(milliseconds=1)
    if keep_ms < 0:
        raise Invalid(f"keep is {keep}: it is how much history stays, and cannot be negative")
    changes, free, looked_at, readable_ms, held_by, held_ms, device, name = _core.compact(
        space, keep_ms, dry_run)
    holder = _HOLDERS.get(held_by, "other")
    return Compacted(changes, free, looked_at, _time_of(readable_ms), holder, _time_of(held_ms),
                     device if holder in ("peer", "administrator") else "", name)
