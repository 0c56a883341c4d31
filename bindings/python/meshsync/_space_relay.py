# SPDX-License-Identifier: Apache-2.0
"""Syncing a space through a mailbox on an untrusted relay."""

from __future__ import annotations

import math
from datetime import datetime
from typing import NamedTuple

from . import _core
from ._deadline import Deadline, limit_of
from ._errors import Timeout
from ._space_base import SpaceBase
from ._values import from_us

_SLICE_S = 5  # Closing the node waits for the current slice.
_STATES = ("stopped", "paused", "connecting", "live", "waiting", "unreachable", "full", "failed")


class Relay(NamedTuple):
    """The result of Space.relay(): the space's relay, as this node last saw it."""

    address: str
    """The relay's address."""
    id: str
    """The relay's node ID."""
    state: str
    """One of stopped, paused, connecting, live, waiting, unreachable, full and failed."""
    problem: str | None
    """Why the last exchange failed."""
    unsent: int
    """The number of this node's changes that the mailbox lacks."""
    stored_bytes: int
    """The size of the mailbox's contents."""
    quota_bytes: int | None
    """The limit on that size, or None before the first contact."""
    synced: datetime | None
    """The end of the last complete exchange."""
    faults: int
    """How often the relay has lost, altered or repeated envelopes."""
    fault: str | None
    """What the last fault was."""
    unsent_files: int
    """The number of files here that the mailbox is not known to have."""
    missing_files: int
    """The number of files that this node wants and has not fetched."""


class RelayMixin(SpaceBase):
    """Adds the methods for relays to Space."""

    def add_relay(self, ticket: str, *, label: str | None = None) -> None:
        """Sync the space through a mailbox, in place of any earlier one. Administrators only.

        Args:
            ticket: The mailbox ticket from the relay's operator.
            label: The label that the space requires, which states that the relay meets it.
        """
        if not isinstance(ticket, str):
            raise TypeError(f"ticket must be a str, not {type(ticket).__name__}")
        _core.relay_set(self, ticket, label)

    def remove_relay(self) -> None:
        """Stop using the space's relay, on all nodes. Administrators only."""
        _core.relay_set(self, None, None)

    def relay(self) -> Relay | None:
        """Describe the space's relay without contacting it. Return None if there is none."""
        found = _core.relay_get(self)
        if found is None:
            return None
        address, node, state, problem, unsent, stored, quota, synced_ms, faults, fault = found[:-2]
        return Relay(address, node, _STATES[state], problem.decode(errors="replace") or None,
                     unsent, stored, quota or None,
                     from_us(synced_ms * 1000) if synced_ms else None, faults, fault or None,
                     *found[-2:])

    def wait_relay(self, timeout: float | None = None) -> None:
        """Wait until this node has read the mailbox, and the relay has stored all its data.

        The device can then go offline. On a metered node, the call transfers the data.

        Raises:
            NotFound: The space has no relay.
            Timeout: That took more than `timeout` seconds or, by default, made no progress for 30
                seconds. The message gives the cause.
        """
        self._wait_relay(Deadline(self._idle_ms, limit_of(timeout)))

    def _wait_relay(self, deadline: Deadline) -> None:
        while True:
            left = deadline.left()
            seconds = _SLICE_S if left > 2 * _SLICE_S else left
            try:
                return _core.relay_wait(self, math.ceil(seconds * 1000))
            except Timeout:
                if not deadline.left():
                    raise
