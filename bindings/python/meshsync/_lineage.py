# SPDX-License-Identifier: Apache-2.0
"""Lineage queries: what a table was made from, and what was made from it."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from . import _core
from ._arguments import text
from ._escape import escaped
from ._history import version_or_none
from ._space_base import SpaceBase
from ._values import from_us

_UPSTREAM, _DOWNSTREAM = 1, 2
_INDENT_LEVELS_MAX = 32


@dataclass(frozen=True)
class LineageStep:
    """Says that a table was written from one input, by one or more commits with equal lineage.

    Steps of different queries are equal if they describe the same commits, at any depth.
    """

    at: datetime
    """The time of the last commit."""
    depth: int = field(compare=False)
    table: str
    input: str | None
    """The input, without "space/" if it is in this space. None if the commits declared none."""
    source: str | None
    """The input's table, if it is in this space."""
    unknown_version: bool
    """True if the input's version could not be used, so all earlier writes count."""
    commits: int
    first: str
    """The version of the first commit. Pass it to downstream() as `since`."""
    version: str
    """The version of the last commit."""
    device: str
    device_name: str = field(compare=False)
    why: str | None
    job: str | None
    run: str | None
    notes: dict[str, str] = field(compare=False)

    def __str__(self) -> str:
        facts = [self.job and f"job {self.job}", self.run and f"run {self.run}",
                 f"{self.commits:,} commits" if self.commits > 1 else "",
                 f"by {self.device_name or self.device[:8]}"]
        return escaped(f"{self.table} <- {self.input or '(no inputs)'}"
                       + (" (unknown version)   " if self.unknown_version else "   ")
                       + ", ".join(filter(None, facts)) + (f": {self.why}" if self.why else ""))


class LineageSteps(list[LineageStep]):
    """The result of a lineage query, depth first. It prints as a tree."""

    compacted: datetime | None = None
    """If not None, compaction may have discarded commits before this time."""

    def __repr__(self) -> str:
        lines = ["  " * min(step.depth, _INDENT_LEVELS_MAX) + str(step) for step in self]
        return "\n".join(lines or ["no commits found"]) + (
            "" if self.compacted is None else
            f"\nsteps may be missing: history was compacted up to {self.compacted:%FT%TZ}")


class LineageMixin(SpaceBase):
    """Adds upstream() and downstream() to Space."""

    def _follow(self, table: str, direction: int, version: str | None) -> LineageSteps:
        found, before_ms = _core.lineage(self, text("table", table), direction, version)
        steps = LineageSteps(LineageStep(from_us(ms * 1000), *rest) for ms, *rest in found)
        steps.compacted = from_us(before_ms * 1000) if before_ms else None
        return steps

    def upstream(self, table: str, *, at: str | datetime | None = None) -> LineageSteps:
        """Return what a table was made from, by following the `inputs` of its commits.

        Args:
            table: The name of a collection of any type.
            at: Start at the commits up to this tag, version or time, instead of at all.
        """
        return self._follow(table, _UPSTREAM, version_or_none(at))

    def downstream(self, table: str, *, since: str | datetime | None = None) -> LineageSteps:
        """Return what was made from a table, directly or indirectly.

        Args:
            table: The name of a collection, or an external input such as a file's URI.
            since: Start at the commits that read this tag, version or time, or a later state.
        """
        return self._follow(table, _DOWNSTREAM, version_or_none(since))
