# SPDX-License-Identifier: Apache-2.0
"""Compaction: discards obsolete history on this node."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import NamedTuple

from . import _arguments, _core, _times
from ._arguments import flag
from ._errors import Invalid
from ._values import from_us

_HOLDERS = {0: None, 1: "history", 2: "tag", 3: "peer", 4: "administrator", 5: "signer",
            6: "old_release", 7: "unreconciled", 8: "stubs", 9: "stolen"}
_GRANT = 'space.grant(device, "signer"), after space.upgrade(version=3)'
_SYNC = f"compact again after that device has synced, or name an always-on signer with {_GRANT}"
_REMEDIES = {
    "history": "pass a shorter `keep`, or shorten the table's history with space.set_policy()",
    "tag": "delete the tag",
    "peer": "sync that device, or wait until the snapshot is the smaller download",
    "administrator": _SYNC,
    "signer": _SYNC,
    "old_release": "update meshsync on that device, and compact again",
    "unreconciled": f"compact on a reconciled signer, or name one with {_GRANT}; failing that, "
                    "call space.compact(force=True) on a signer",
    "stubs": f"have an administrator name this node as a signer with {_GRANT}",
    "stolen": "call space.leave(erase=True), and join again with a new ticket",
}


class _Report(NamedTuple):
    changes: int
    """The number of changes discarded."""
    bytes: int
    """The number of bytes in the store file that became free for new data."""
    looked_at: int
    """The number of changes examined. A dry run gives the number that a real run would examine."""
    readable_since: datetime | None
    """The time of the oldest version that this node can read, or None if none was discarded."""
    held_by: str | None
    """What blocks further compaction, or None: "history", "tag", "peer", "administrator",
    "signer", "old_release", "unreconciled", "stubs" or "stolen". See docs/guides/compaction.md.
    """
    held_since: datetime | None
    """The time at which compaction stopped. Depending on `held_by`, this is the start of the
    retention period, the time of the tag, or the time of the first change that the device lacks.
    """
    device: str
    """The ID of the device that blocks compaction, or ""."""
    name: str
    """The name of the tag, table or device that blocks compaction, or ""."""


class Compacted(_Report):
    """The result of Space.compact().

    It unpacks into the eight fields from `changes` to `name`.
    """

    permanent_bytes: int = 0
    """The size of the rows that no compaction removes, such as epochs and access records."""

    @property
    def remedy(self) -> str:
        """What to do about `held_by`, or "" if nothing blocks compaction."""
        return _REMEDIES.get(self.held_by or "", "")


def _time_of(ms: int) -> datetime | None:
    return None if ms == 0 else from_us(ms * 1000)


class CompactionMixin(_core.Space):
    """Adds compact() to Space."""

    def compact(self, *, keep: timedelta | float | str | None = None,
                dry_run: bool = False, force: bool = False,
                drop_previous: bool = False) -> Compacted:
        """Discard obsolete history on this node, so that new data can reuse its disk space.

        Tags stay readable.

        Args:
            keep: The retention period. Versions that are newer than this stay readable.
            dry_run: Discard nothing, and only report what blocks compaction.
            force: Sign a snapshot although this node is unreconciled. All other nodes then replace
                their data with this node's, so values may vanish or reappear.
            drop_previous: Only delete the version "previous-copy", which this node keeps after a
                snapshot has replaced data here.
        """
        span, dry_run = _times.duration("keep", keep), flag("dry_run", dry_run)
        keep_ms = 0 if span is None else _arguments.span("keep", span) // timedelta(milliseconds=1)
        if keep_ms < 0:
            raise Invalid(f"keep={span} is negative: pass the length of history to retain")
        changes, free, looked_at, readable_ms, held_by, held_ms, device, name, permanent = (
            _core.compact(self, keep_ms, dry_run, flag("force", force),
                          flag("drop_previous", drop_previous)))
        holder = _HOLDERS.get(held_by, "other")
        result = Compacted(changes, free, looked_at, _time_of(readable_ms), holder,
                           _time_of(held_ms), device if device.strip("0") else "", name)
        result.permanent_bytes = permanent
        return result
