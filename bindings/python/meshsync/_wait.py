# SPDX-License-Identifier: Apache-2.0
"""Waiting for replication: for a version to arrive, for peers to confirm it, or to catch up."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import UTC, datetime
from threading import Event
from typing import Any, NamedTuple, cast

from . import _core
from ._arguments import U32_MAX, flag, integer
from ._deadline import Deadline, limit_of
from ._errors import Timeout
from ._space_relay import RelayMixin

_SLICE_S = 0.1
_RELAY_READY = ("live", "paused")
_CAUSES = (None, "joined", "rejoined", "restored", "repaired")
_ROUTES = (None, "peer", "relay", "bundle", "alone", "assumed", "storage")


class CatchUp(NamedTuple):
    """Whether a node has caught up since it joined a space, was restored or was repaired.

    Attributes:
        caught_up: False while other members may have changes that this node has lost or never got.
        has_data: True after the first sync, even with an outdated source.
        cause: "joined", "rejoined", "restored" or "repaired", even after catching up.
        route: How the node caught up: "peer", "relay", "storage", "bundle", "alone" or "assumed".
        since: The time of the cause.
        message: The cause and the remedy, unless the node has caught up.
    """

    caught_up: bool
    has_data: bool
    cause: str | None
    route: str | None
    since: datetime | None
    message: str | None


class WaitMixin(RelayMixin):
    """Adds wait() and catch_up() to Space."""

    def _wait_for(self, ready: Callable[[int], bool], timeout: float | Deadline,
                  failure: str) -> None:
        """Call `ready` until it returns true. Each call waits briefly, so that Ctrl-C works."""
        deadline = timeout if isinstance(timeout, Deadline) else Deadline(self._idle_ms, timeout)
        while True:
            left = deadline.left()
            if ready(int(min(_SLICE_S, left) * 1000)):
                return
            if left <= 0:
                refusal = self.refusal()
                why = "check the connections with node.peers()"
                if refusal is not None and refusal["reason"] != "not-synced":
                    why = refusal["message"]
                elif (relay := self.relay()) is not None and relay.problem is not None:
                    why = relay.problem
                elif (storage := cast(Any, self).storage()) and storage.problem is not None:
                    why = storage.problem
                elif (state := self.catch_up_state()).has_data and state.message:
                    why += f"; {state.message}"
                elif (peers := self.node.peers()) and not any(peer["spaces"] for peer in peers):
                    why += "".join(f"; {peer['address']}: {peer['error']}"
                                   for peer in peers[:4] if peer["error"])
                raise Timeout(f"{failure} after {deadline}: {why}")

    def wait(self, version: str | None = None, *, timeout: float | None = None, peers: int = 0,
             agreed: bool = False, content: bool = True) -> None:
        """Wait until this node, and optionally some peers, have a version.

        Args:
            version: The version to wait for. The default is this node's current version.
            timeout: The maximum time to wait, in seconds. By default, the wait ends after 30
                seconds without progress.
            peers: The number of peers that must also have the version. As many other nodes must
                keep each of its files that this node keeps.
            agreed: Also require those peers to report the same digest as this node. This waits for
                at least one peer, even with `peers=0`. Peers compare digests after 2 seconds
                without writes.
            content: False omits the bytes of files, which may then exist only on this node. Use it
                if the peers fetch files only on demand.

        Raises:
            WrongState: This node has left the space.
            Timeout: The time ran out. The version stays valid, so the wait can be repeated.
        """
        timeout = limit_of(timeout)
        peers, agreed = integer("peers", peers, 0, U32_MAX), flag("agreed", agreed)
        if not flag("content", content) and agreed:
            raise ValueError("agreed also waits for files: omit content=False")
        self._wait_version(version, timeout, peers, agreed, "version not reached", content=content)

    def _wait_version(self, version: str | None, timeout: float | None, peers: int, agreed: bool,
                      failure: str, abandoned: Event | None = None, *,
                      is_commit: bool = False, content: bool = True) -> None:
        count = max(peers, 1) if agreed else peers
        # Each slice would otherwise wait for a later version, and begin with its first file.
        awaited = version or (self._version() if count and timeout != 0 else None)
        deadline = Deadline(self._idle_ms, timeout, count)
        why: str | None = None

        def ready(wait_ms: int) -> bool:
            nonlocal why
            why = self._wait(awaited, count, agreed, wait_ms, is_commit, content)
            return why is None or (abandoned is not None and abandoned.is_set())
        try:
            self._wait_for(ready, timeout or deadline, failure)
        except Timeout as late:
            if agreed:
                late.args = (why,)
            elif why is not None and why.startswith('space "'):  # The core knows what is missing.
                late.args = (f"{failure} after {deadline}: {why}",)
            late.version = version
            raise

    def catch_up_state(self) -> CatchUp:
        """Return whether this node has caught up since it joined, was restored or was repaired."""
        caught_up, has_data, cause, route, since_ms, message = _core.catch_up(self, False)
        since = datetime.fromtimestamp(since_ms / 1000, UTC) if since_ms else None
        return CatchUp(bool(caught_up), bool(has_data), _CAUSES[cause], _ROUTES[route], since,
                       message or None)

    def assume_caught_up(self) -> None:
        """Declare that this node has caught up, because the other members are gone forever."""
        _core.catch_up(self, True)

    def catch_up(self, timeout: float | None = None) -> None:
        """Wait until this node is connected to peers and has received all their changes.

        If the space has a relay and no peer is connected, this is wait_relay(). A storage is read
        first. Either way, catch_up_state() must agree. `timeout` works as in wait().
        """
        timeout = limit_of(timeout)
        relayed, deadline = self.relay() is not None, Deadline(self._idle_ms, timeout)
        stored = cast(Any, self)._read_storage(timeout)

        def ready(wait_ms: int) -> bool:
            peers = [peer for peer in self.node.peers() if peer["spaces"]]
            synced = bool(peers or stored) and all(peer["state"] == "live" and not peer["behind"]
                                                   for peer in peers)
            if relayed and not peers and (relay := self.relay()) and relay.state in _RELAY_READY:
                self._wait_relay(deadline)
                synced = True
            if synced and self.catch_up_state().caught_up:
                return True
            time.sleep(min(wait_ms, 20) / 1000)
            return False
        self._wait_for(ready, timeout or deadline, "not caught up with peers")
