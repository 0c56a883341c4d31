# SPDX-License-Identifier: Apache-2.0
"""Staged roll-outs: some devices try a new tag before an alias moves to it."""

from __future__ import annotations

import contextlib
import numbers
import threading
import weakref
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, cast

from . import _core
from ._arguments import flag, integer, text, texts, warn
from ._errors import Invalid, Timeout, WrongState
from ._log import warn_unless_caught_up
from ._space_base import SpaceBase

_WAITING, _STARTED, _HEALTHY, _FAILED = range(4)


class Trial(NamedTuple):
    """A device that a roll-out selects, and its report."""

    device: str
    name: str
    state: str
    """One of "waiting", "started", "healthy" and "failed"."""
    why: str


class Rollout(NamedTuple):
    """The result of Space.rollout(): a roll-out as this node knows it."""

    state: str
    """One of "none", "active", "rolled back", "aborted", "ended" and "invalid"."""
    tag: str
    """The new tag, or "" if there is no valid plan."""
    stable: str
    """The tag to which the alias points."""
    current: str
    """The tag that this device should use."""
    percent: float
    max_failures: int
    healthy: int
    failed: int
    devices: list[Trial]


def _percent(value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, numbers.Real):
        raise TypeError(f"percent must be a number, not {value!r}")
    if not 0 < float(value) <= 100:
        raise Invalid(f"percent must be from 0.01 to 100, not {value!r}; to stop, pass abort=True")
    return float(value)


class _Trials:
    """What an open node remembers about the trials of one alias, beyond the stored report."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.blocks = 0  # The open `with` blocks that share the stored trial.
        self.started = ""  # The tag of that trial.
        self.loaded = ""  # The tag that the latest block got.
        self.postponed = ""  # A tag whose files did not arrive. The next block skips it.
        self.succeeded = False  # True if one of the blocks has ended normally.


_TRIALS: weakref.WeakKeyDictionary[object, dict[tuple[str, str], _Trials]] = (
    weakref.WeakKeyDictionary())


def _timed_out(error: BaseException | None) -> bool:
    """Look through the causes too, because model loaders wrap the errors of a file."""
    seen = set()
    while error is not None and not isinstance(error, Timeout) and id(error) not in seen:
        seen.add(id(error))
        error = error.__cause__
    return isinstance(error, Timeout)


def _result_of(error: BaseException) -> int:
    """Ctrl-C, a cancelled task, a clean exit and a slow peer say nothing about the version."""
    if isinstance(error, SystemExit):
        return _FAILED if error.code else _WAITING
    return _FAILED if isinstance(error, Exception) and not _timed_out(error) else _WAITING


class RolloutMixin(SpaceBase):
    """The roll-out methods of Space."""

    def _outside_txn(self) -> None:
        if self._in_txn():
            raise WrongState("a roll-out commits by itself: use it outside `with space.txn()`")

    def _trials(self, alias: str) -> _Trials:
        return _TRIALS.setdefault(self.node, {}).setdefault((self.id, alias), _Trials())

    def rollout(self, alias: str, tag: str | None = None, *, percent: float | None = None,
                devices: str | Iterable[str] = (), max_failures: int | None = None,
                abort: bool = False) -> Rollout:
        """Start, widen or abort a roll-out, and return its state. To finish it, move the alias.

        Args:
            alias: The alias of the stable tag. Without other arguments, the call only reads.
            tag: The new tag. Giving the same tag again adds devices, and keeps omitted settings.
            percent: Each device's chance of being selected.
            devices: Further devices, as names, patterns such as "van-*", or IDs.
            max_failures: All devices fall back once this many have failed. The default is 1.
            abort: Return all devices to the stable tag.
        """
        alias, abort = text("alias", alias), flag("abort", abort)
        patterns = texts("devices", devices)
        share = 0.0 if percent is None else _percent(percent)
        limit = 0 if max_failures is None else integer("max_failures", max_failures, 1, 2**32 - 1)
        if tag is None and (share or patterns or limit):
            raise Invalid("percent, devices and max_failures need the tag to roll out")
        if tag is not None and abort:
            raise Invalid("tag and abort contradict each other: pass only one")
        if tag is not None or abort:
            self._outside_txn()
            warn_unless_caught_up(self)
            _core.rollout_set(self, alias, None if abort else text("tag", tag), share, patterns,
                              limit)
        if tag is not None and (failure := _core.rollout_check(self, tag)):
            warn(failure)
        found: list[tuple[str, str, str, str]] = []
        plan = _core.rollout_status(self, alias, found)
        if tag is not None and not found:
            warn("percent selects none of the present devices: raise it, or pass devices")
        trials = [Trial(*one) for one in found]
        counts = Counter(one.state for one in trials)
        return Rollout(*plan, counts["healthy"], counts["failed"], trials)

    def _record_trial(self, alias: str, state: int, why: str = "") -> tuple[str, bool, bool]:
        self._outside_txn()
        reason = why.replace("\0", "\\0").encode(errors="backslashreplace")
        return _core.rollout_trial(self, text("alias", alias), state, reason)

    def trial(self, alias: str) -> contextlib.AbstractContextManager[Any]:
        """Open a snapshot of this device's tag for a `with` block, and report how the block ends.

        If a roll-out gives this device the new tag, a normal end reports it as healthy. An
        exception reports a failure and propagates, and the next trial gets the stable tag. So does
        the trial after a crash. All threads and processes of a device share one trial.

        A meshsync.Timeout, as for a file that has not arrived, is not a failure. The next trial
        gets the stable tag, and the one after it tries the new tag again.
        """
        return self._trial(text("alias", alias))

    def _begin_block(self, alias: str, trials: _Trials) -> tuple[str, bool]:
        """Return the tag to load, and whether the block is part of a stored trial."""
        self._outside_txn()
        if trials.blocks or trials.postponed:
            plan = self.rollout(alias)
            postponed, trials.postponed = trials.postponed, ""
            if plan.current == postponed:
                return plan.stable, False
            if trials.blocks:  # Beginning again would count the open trial as a crash.
                return (plan.current, True) if plan.current == trials.started else (
                    plan.stable, False)
        trials.started, _, is_new = self._record_trial(alias, _STARTED)
        trials.succeeded = False
        return trials.started, is_new

    @contextlib.contextmanager
    def _trial(self, alias: str) -> Iterator[Any]:
        trials, result, why = self._trials(alias), _HEALTHY, ""
        with trials.lock:
            tag, recorded = self._begin_block(alias, trials)
            trials.loaded = tag
            trials.blocks += recorded
        try:
            with cast(Any, self).at(tag) as snapshot:
                yield snapshot
        except BaseException as error:
            result = _result_of(error)
            why = f"{type(error).__name__}: {error}".removesuffix(": ")
            if _timed_out(error):
                trials.postponed = tag
            raise
        finally:
            with trials.lock:
                trials.blocks -= recorded
                trials.succeeded |= recorded and result == _HEALTHY
                if result == _WAITING and trials.succeeded:
                    result, why = _HEALTHY, ""
                if recorded and (result == _FAILED or not trials.blocks):
                    self._record_trial(alias, result, why)

    def report(self, alias: str, healthy: bool, *, why: str = "") -> bool:
        """Report on the new tag after trial(), for example when its error rate rises.

        Returns False if this process is not trying a new tag. A read-only node also gets False,
        because it tells no peer, but it falls back after a failure.
        """
        state = _HEALTHY if flag("healthy", healthy) else _FAILED
        why, loaded = text("why", why), self._trials(text("alias", alias)).loaded
        self._outside_txn()
        if loaded and loaded != self.rollout(alias).tag:  # Only other workers have the new tag.
            return False
        return self._record_trial(alias, state, why)[1]
