# SPDX-License-Identifier: Apache-2.0
"""What holds for a table at all nodes: when its values end, how many may be deleted at once, and
how much history is kept."""

from __future__ import annotations

import math
from datetime import timedelta
from typing import Literal, NamedTuple

from . import _arguments, _core, _times
from ._errors import Invalid

Span = timedelta | float | str
"""A time to live: a timedelta, seconds, or a text such as "1h30min"; math.inf for none."""
History = Span | Literal["all", "live", "off"]
"""How long earlier versions are kept; "off": each node decides."""

_NEVER = 2**64 - 1
_LONGEST_MS = 2**48 - 1
_HISTORIES: dict[Literal["all", "live", "off"], int] = {"all": _NEVER, "live": 1, "off": 0}


class _Parts(NamedTuple):
    ttl: timedelta | None
    """Values that are written end after so long."""
    guard_keys: int
    """So many keys may be deleted at once; 0: there is no guard."""
    guard_percent: int
    """And more, as long as they are at most so many of a hundred."""


class Policy(_Parts):
    """What space.set_policy() has said of a table."""

    history: timedelta | Literal["all", "live", "off"] = "off"
    """Earlier versions are kept for so long. It is no element of the tuple."""


def ttl_ms(ttl: Span) -> int:
    """The library's form of a time to live."""
    span = _times.duration("ttl", ttl)
    seconds = span.total_seconds() if isinstance(span, timedelta) else span
    if isinstance(seconds, bool) or not seconds > 0:
        raise Invalid(f"ttl={ttl!r}: a time to live is a timedelta or seconds, more than 0, or "
                      "math.inf for none")
    return _NEVER if seconds * 1000 > _LONGEST_MS else math.ceil(seconds * 1000)


def _history_ms(history: History) -> int:
    for word, ms in _HISTORIES.items():
        if history == word:
            return ms
    span = _times.duration("history (or 'all', 'live', 'off')", history)
    seconds = span.total_seconds() if isinstance(span, timedelta) else span
    if isinstance(seconds, bool) or not seconds > 0:
        raise Invalid(f"history={history!r}: it is a timedelta or seconds, more than 0, or "
                      "'all', 'live' or 'off'")
    return ttl_ms(seconds)


def get(space: _core.Space, table: str) -> Policy:
    """The policy of a table."""
    ms, keys, percent, kept_ms = space._policy(table)
    words = [word for word, its in _HISTORIES.items() if its == kept_ms]
    policy = Policy(timedelta(milliseconds=min(ms, _LONGEST_MS)) if ms else None, keys, percent)
    policy.history = words[0] if words else timedelta(milliseconds=min(kept_ms, _LONGEST_MS))
    return policy


def change(space: _core.Space, table: str, ttl: Span | None, keys: int | None,
           percent: int | None, history: History | None) -> None:
    """Changes the parts of a policy that are not None."""
    ms, old_keys, old_percent, kept_ms = space._policy(table)
    if history is not None:
        kept_ms = _history_ms(history)
    if ttl is not None:
        ms = ttl_ms(ttl) % _NEVER
    keys = old_keys if keys is None else _arguments.integer("guard_keys", keys, 0, _NEVER)
    if percent is not None:
        percent = _arguments.integer("guard_percent", percent, 1, 99)
    if percent is not None and not keys:
        raise Invalid(f"guard_percent={percent!r}: it is 1 to 99, and goes with guard_keys")
    space._set_policy(table, ms, keys, (percent or old_percent) if keys else 0, kept_ms)
