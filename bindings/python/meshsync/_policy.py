# SPDX-License-Identifier: Apache-2.0
"""Replicated per-table policies: time to live (TTL), delete guard and history retention."""

from __future__ import annotations

import math
from datetime import datetime, timedelta
from typing import Literal, NamedTuple

from . import _arguments, _core, _times
from ._errors import Invalid

Span = timedelta | float | str
"""A TTL: a timedelta, seconds, a string such as "1h30min", or math.inf for no expiry."""
History = Span | Literal["all", "live", "off"]
"""How long past versions are retained. With "off", each node decides for itself."""

_NEVER = 2**64 - 1
_LONGEST_MS = 2**48 - 1
_HISTORIES: dict[Literal["all", "live", "off"], int] = {"all": _NEVER, "live": 1, "off": 0}


class _Parts(NamedTuple):
    ttl: timedelta | None
    """The TTL of newly written values, or None if they do not expire."""
    guard_keys: int
    """A delete of up to this many keys is always allowed. 0 disables the delete guard."""
    guard_percent: int
    """A delete of more than `guard_keys` keys can remove at most this percentage of all keys."""


class Policy(_Parts):
    """The policy of a table, as set by Space.set_policy()."""

    history: timedelta | Literal["all", "live", "off"] = "off"
    """How long past versions are retained. This attribute is not an element of the tuple."""

    def __repr__(self) -> str:
        return f"{super().__repr__()[:-1]}, history={self.history!r})"


def _seconds(name: str, value: Span) -> float:
    span = _times.duration(name, value)
    if isinstance(span, timedelta):
        return span.total_seconds()
    if not hasattr(span, "__float__"):
        hint = ": subtract the current time from it" if isinstance(span, datetime) else ""
        raise TypeError(f"{name} must be a timedelta, seconds or a duration string, not "
                        f"{value!r}{hint}")
    return span


def ttl_ms(ttl: Span) -> int:
    """Convert a TTL to the library's milliseconds."""
    seconds = _seconds("ttl", ttl)
    if isinstance(seconds, bool) or not seconds > 0:
        raise Invalid(f"invalid ttl={ttl!r}: pass a positive timedelta or number of seconds, or "
                      "math.inf for no expiry")
    return _NEVER if seconds * 1000 > _LONGEST_MS else math.ceil(seconds * 1000)


def _history_ms(history: History) -> int:
    for word, ms in _HISTORIES.items():
        if history == word:
            return ms
    try:
        seconds = _seconds("history", history)
    except Invalid as error:
        raise Invalid(f"{error}; history can also be 'all', 'live' or 'off'") from None
    if isinstance(seconds, bool) or not seconds > 0:
        raise Invalid(f"invalid history={history!r}: pass a positive timedelta or number of "
                      "seconds, 'all', 'live' or 'off'")
    return ttl_ms(seconds)


class PolicyMixin(_core.Space):
    """The policy methods of Space."""

    def policy(self, table: str) -> Policy:
        """Return the policy of a table."""
        ms, keys, percent, kept_ms = self._policy(table)
        words = [word for word, value in _HISTORIES.items() if value == kept_ms]
        policy = Policy(timedelta(milliseconds=min(ms, _LONGEST_MS)) if ms else None, keys, percent)
        policy.history = words[0] if words else timedelta(milliseconds=min(kept_ms, _LONGEST_MS))
        return policy

    def set_policy(self, table: str, *, ttl: Span | None = None,
                   guard_keys: int | None = None, guard_percent: int | None = None,
                   history: History | None = None) -> None:
        """Change the policy of a table on all nodes. Arguments that are None stay unchanged.

        Args:
            table: The name of the table.
            ttl: The TTL of values written from now on, as a timedelta or seconds. math.inf removes
                it.
            guard_keys: Refuse a commit that deletes more than this many keys and more than
                `guard_percent` of the keys, unless it uses `mass=True`. 0 disables the guard.
            guard_percent: The delete guard's percentage, from 1 to 99. The default is 50.
            history: How long nodes retain past versions before compacting them. "all" retains
                everything, "live" retains only current values, and "off" lets each node decide.
        """
        ms, keys, percent, kept_ms = self._policy(table)
        if history is not None:
            kept_ms = _history_ms(history)
        if ttl is not None:
            ms = ttl_ms(ttl) % _NEVER
        if guard_keys is not None:
            keys = _arguments.integer("guard_keys", guard_keys, 0, _NEVER)
        if guard_percent is not None:
            percent = _arguments.integer("guard_percent", guard_percent, 1, 99)
            if not keys:
                raise Invalid(f"guard_percent={percent!r} requires guard_keys of 1 or more")
        self._set_policy(table, ms, keys, percent if keys else 0, kept_ms)
