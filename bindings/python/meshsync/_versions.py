# SPDX-License-Identifier: Apache-2.0
"""Operations on the history of a space: tags, diff, undo, compaction and erasure."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from . import _arguments, _core, _schema, _times
from ._access import Access, device_of
from ._arguments import flag, warn
from ._errors import Invalid
from ._history import version_of
from ._values import from_us

_CREATE, _ALIAS, _DELETE = 0, 1, 2
_KINDS = {1: "added", 2: "changed", 3: "removed"}
_ALIASES_MAX = 8
_HOLDERS = {0: None, 1: "history", 2: "tag", 3: "peer", 4: "administrator"}


class Tag(NamedTuple):
    """A named version of the data, or an alias for one."""

    name: str
    of: str
    """The target of an alias, or "" for a tag."""
    note: str
    at: datetime
    device: str
    device_name: str
    version: str
    """Pass this to space.wait() on another node to wait for the tag and its data."""
    digest: str
    """The digest of the tagged data. All zeros for an alias."""
    clash: bool
    """Whether two nodes concurrently gave this name to different data. If so, delete the tag."""


class Difference(NamedTuple):
    """A key, set element or map field that differs between two versions."""

    kind: str
    """One of "added", "changed" and "removed"."""
    table: str
    key: Any
    """The key. A tuple identifies a set element or a map field."""
    before: Any
    after: Any


class Undone(NamedTuple):
    """The result of Space.undo(). A path is a key, a set element or a map field."""

    changes: int
    """The number of changes selected."""
    changed: int
    """The number of paths at which a value was removed or restored."""
    restored: int
    """The number of changed paths at which a value was restored."""
    left: int
    """The number of paths left unchanged because they have newer writes."""
    lost: int
    """The number of paths whose earlier value was erased or has expired."""
    added: int
    """The number of deleted counters that were restored by addition. See docs/guides/undo.md."""
    commits: int
    version: str
    """The version of the last commit, or "" if nothing was committed."""


class Compacted(NamedTuple):
    """The result of Space.compact()."""

    changes: int
    """The number of changes discarded."""
    bytes: int
    """The number of bytes in the store file that became free for new data."""
    looked_at: int
    """The number of changes examined or, in a dry run, that would be examined."""
    readable_since: datetime | None
    """The time of the oldest version that this node can read, or None if it can read all."""
    held_by: str | None
    """What blocks further compaction: "history", "tag", "peer", "administrator" or None."""
    held_since: datetime | None
    """The time of that tag, of the device's first missing change, or of the retention cutoff."""
    device: str
    """The ID of the peer or administrator that blocks compaction, or ""."""
    name: str
    """The name of the tag, table or device that blocks compaction, or ""."""


class Erased(NamedTuple):
    """The result of Space.erase(): the progress of erasure on this node."""

    values: int
    """The number of values that this node destroyed."""
    version: str
    """The version of the erasure, for space.wait(). "" if no keys were given."""
    waits_for: str | None
    """The ID of an administrator who has yet to confirm, or None if erasure is complete here."""
    name: str
    """The name of that administrator's device."""


def _version_or_none(version: str | datetime | None) -> str | None:
    return None if version is None else version_of(version)


def tags(space: _core.Space) -> list[Tag]:
    return [Tag(name, of, note, from_us((hlc >> 16) * 1000), device, device_name, version, digest,
                clash)
            for name, of, note, hlc, device, device_name, version, digest, clash
            in _core.tags(space)]


def resolve(space: _core.Space, name: str) -> Tag | None:
    """Return the tag for a name, following aliases, or None if no usable tag has that name."""
    found = {one.name: one for one in tags(space)}
    one = found.get(name)
    for _ in range(_ALIASES_MAX):
        if one is None or not one.of:
            break
        one = found.get(one.of)
    return one if one is not None and not one.of and not one.clash else None


def diff(space: _core.Space, before: str | datetime | None, after: str | datetime | None,
         table: str | None, prefix: str) -> Iterator[Difference]:
    """Yield the differences between two versions, with values not yet converted to rows."""
    found = _core.diff(space, _version_or_none(before), _version_or_none(after), table, prefix)
    while (step := _core.diff_next(space, found)) is not None:
        kind, name, key, old, new = step
        if name != _schema.TABLE:
            yield Difference(_KINDS[kind], name, key, old, new)


def _time_of(ms: int) -> datetime | None:
    return None if ms == 0 else from_us(ms * 1000)


class VersionsMixin(_core.Space):
    """The tag, undo, compaction and erasure methods of Space."""

    def tag(self, name: str, *, version: str | datetime | None = None,
            note: str | None = None) -> str:
        """Give a name to a version of the data.

        A tag never changes, and space.at(name) returns the same data on every node.

        Args:
            name: The name of the tag.
            version: The version or time to tag. The default is the current data.
            note: A description to store with the tag.

        Returns:
            The version of the commit that created the tag.
        """
        return _core.tag(self, _CREATE, name, _version_or_none(version), note)

    def alias(self, name: str, of: str) -> str:
        """Point the alias `name` at the tag `of`, and return the commit's version."""
        return _core.tag(self, _ALIAS, name, of, None)

    def untag(self, name: str) -> str:
        """Delete a tag or an alias, but no data. Returns the commit's version."""
        return _core.tag(self, _DELETE, name, None, None)

    def tags(self) -> list[Tag]:
        """List the tags and aliases of the space, sorted by name."""
        return tags(self)

    def check(self, tag: str) -> str:
        """Verify that this node has the same data at a tag as the tag's creator had.

        Reads all data at the tag and returns its digest. Raises Conflict on a mismatch.
        """
        return _core.tag_check(self, tag)

    def undo(self, commit: str | None = None, *, to: str | datetime | None = None,
             device: str | Access | None = None, since: str | datetime | None = None,
             until: str | datetime | None = None, table: str | None = None, prefix: str = "",
             why: str | None = None, dry_run: bool = False,
             mass: bool = False) -> Undone:
        """Revert changes on all nodes. Newer writes are kept.

        Select the changes with `commit`, with `to`, or with any of `device`, `since` and `until`.

        Args:
            commit: Undo the commit with this version.
            to: Undo everything that this node has applied since this version.
            device: Undo only the changes of this device.
            since: Undo only changes from this time on.
            until: Undo only changes up to this time.
            table: Limit the undo to this table.
            prefix: Limit the undo to keys with this prefix.
            why: The reason, stored with the undo's commits.
            dry_run: Return the result without changing anything.
            mass: Confirm a mass delete, so that no delete guard refuses it.

        Raises:
            Refused: A delete guard refuses the undo. This also applies to a dry run.
        """
        dry_run, mass = flag("dry_run", dry_run), flag("mass", mass)
        since, until, to = (_version_or_none(version) for version in (since, until, to))
        author = None if device is None else device_of(self, device)
        return Undone(*_core.undo(
            self, (commit, to, author, since, until, table, prefix, why, dry_run), mass))

    def compact(self, *, keep: timedelta | float | str | None = None,
                dry_run: bool = False) -> Compacted:
        """Discard obsolete history on this node, so that new data can reuse its disk space.

        Tags stay readable.

        Args:
            keep: The retention period. Versions within it stay readable.
            dry_run: Discard nothing, and only report what blocks compaction.
        """
        span, dry_run = _times.duration("keep", keep), flag("dry_run", dry_run)
        keep_ms = 0 if span is None else _arguments.span("keep", span) // timedelta(milliseconds=1)
        if keep_ms < 0:
            raise Invalid(f"keep={span} is negative: pass the length of history to retain")
        changes, free, looked_at, readable_ms, held_by, held_ms, device, name = _core.compact(
            self, keep_ms, dry_run)
        holder = _HOLDERS.get(held_by, "other")
        return Compacted(changes, free, looked_at, _time_of(readable_ms), holder, _time_of(held_ms),
                         device if holder in ("peer", "administrator") else "", name)

    def erase(self, table: str | None = None, *keys: str | bytes | tuple[str | bytes, ...],
              why: str | None = None) -> Erased:
        """Delete keys and irreversibly destroy all their past values, on all nodes.

        The values also disappear from histories and tags. Without arguments, the call only reports
        whether an erasure is still waiting for an administrator.

        Args:
            table: The name of the table.
            *keys: The keys to erase. A tuple selects a field of a map.
            why: The reason, stored with the erasure.
        """
        if table is None and keys:
            raise Invalid("keys were given without a table: name the table to erase them from")
        if table is None and why is not None:
            warn("why has no effect without keys to erase")
        if table is not None and not keys:
            raise ValueError(f"no keys were given: name the keys of {table!r} to erase")
        values, version, held_by, device, name = _core.erase(self, table, keys, why)
        return Erased(values, version, device if held_by else None, name)
