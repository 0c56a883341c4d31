# SPDX-License-Identifier: Apache-2.0
"""The results of Node.outlook() and Node.sync()."""

from __future__ import annotations

import math
from datetime import datetime
from typing import Any, NamedTuple

from ._values import from_us

_UNKNOWN = 2**64 - 1
_NEVER = _UNKNOWN - 1


class SyncReport(NamedTuple):
    """What one sync transferred, with how many peers and relays, and whether more remains."""

    in_bytes: int
    out_bytes: int
    peers: int
    more: bool


class Unusual(NamedTuple):
    """A `value` that left the range of the past week, `low` to `high`, at the time `since`."""

    since: datetime
    value: float
    low: float
    high: float


class Trend(NamedTuple):
    """The means of one series, and its unusual value in the last 6 hours. Rates are per minute."""

    week: float | None
    hour: float | None
    unusual: Unusual | None


class Outlook(NamedTuple):
    """A node's forecasts. Durations are in seconds. None means unknown, and math.inf never.

    Attributes:
        sampled: How much of the last week the samples cover.
        free_bytes: How much the store can still grow.
        file_free_bytes: The room for files in the fullest space.
        full_in: Time until either is used up, at the last week's rate.
        full_in_recent: The same at the last hour's rate.
        backlog: Number of changes to send and to receive.
        caught_up_in: Time until the backlog is empty.
        timed_syncs: Rounds that `syncs_per_day` has started since the node was opened.
        syncs_available: Rounds saved up for bursts.
        trends: changes_local, changes_in, bytes_in, bytes_out, store_growth, backlog, file_growth.
    """

    sampled: float
    free_bytes: int
    file_free_bytes: int | None
    full_in: float | None
    full_in_recent: float | None
    backlog: int | None
    caught_up_in: float | None
    timed_syncs: int
    syncs_available: int | None
    trends: dict[str, Trend]


def _seconds(ms: int) -> float | None:
    return None if ms == _UNKNOWN else math.inf if ms == _NEVER else ms / 1000


def _trend(week: float, hour: float, since_ms: int, *numbers: float) -> Trend:
    return Trend(None if math.isnan(week) else week, None if math.isnan(hour) else hour,
                 Unusual(from_us(since_ms * 1000), *numbers) if since_ms else None)


def outlook_of(fields: tuple[Any, ...]) -> Outlook:
    """Convert the members of a meshsync_outlook."""
    sampled, free, files, full, recent, backlog, caught_up, syncs, available, trends = fields
    return Outlook(sampled / 1000, free, None if files == _UNKNOWN else files,
                   _seconds(full), _seconds(recent),
                   None if backlog == _UNKNOWN else backlog, _seconds(caught_up), syncs,
                   None if available == _UNKNOWN else available,
                   {name: _trend(*rest) for name, *rest in trends})
