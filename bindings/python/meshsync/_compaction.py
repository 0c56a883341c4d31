# SPDX-License-Identifier: Apache-2.0
"""Compaction: discards obsolete history on this node."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import NamedTuple

from . import _arguments, _core, _times
from ._arguments import flag
from ._errors import Invalid
from ._values import from_us

_HOLDERS = {0: None, 1: "history", 2: "tag", 3: "peer", 4: "administrator"}


class Compacted(NamedTuple):
    """The result of Space.compact()."""

    changes: int
    """The number of changes discarded."""
    bytes: int
    """The number of bytes in the store file that became free for new data."""
    looked_at: int
    """The number of changes examined. A dry run gives the number that a real run would examine."""
    readable_since: datetime | None
    """The time of the oldest version that this node can read, or None if none was discarded."""
    held_by: str | None
    """What blocks further compaction: "history", "tag", "peer", "administrator" or None."""
    held_since: datetime | None
    """The time at which compaction stopped. Depending on `held_by`, this is the start of the
    retention period, the time of the tag, or the time of the first change that the device lacks.
    """
    device: str
    """The ID of the peer or administrator that blocks compaction, or ""."""
    name: str
    """The name of the tag, table or device that blocks compaction, or ""."""


def _time_of(ms: int) -> datetime | None:
    return None if ms == 0 else from_us(ms * 1000)


class CompactionMixin(_core.Space):
    """Adds compact() to Space."""

    def compact(self, *, keep: timedelta | float | str | None = None,
                dry_run: bool = False) -> Compacted:
        """Discard obsolete history on this node, so that new data can reuse its disk space.

        Tags stay readable.

        Args:
            keep: The retention period. Versions that are newer than this stay readable.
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
