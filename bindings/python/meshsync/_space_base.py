# SPDX-License-Identifier: Apache-2.0
"""The parts of Space and Snapshot that need no tables: identity, versions and waiting for sync."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextvars import ContextVar

from . import _arguments, _core
from ._arguments import U32_MAX, flag, integer
from ._errors import Timeout
from ._escape import escaped
from ._node_base import NodeBase

_SLICE_S = 0.1


class SpaceBase(_core.Space):
    """Base class of Space, through which lower layers use a space."""

    node: NodeBase
    name: str
    id: str
    _current_txn: ContextVar[_core.Txn | None]

    def _in_txn(self) -> bool:
        return self._current_txn.get() is not None

    @property
    def digest(self) -> str:
        """A hash of the data, equal on two nodes exactly when they have the same data."""
        return self._digest()

    @property
    def version(self) -> str:
        """The current version of the data. Another node can pass it to wait()."""
        return self._version()

    def refusal(self) -> dict[str, str] | None:
        """Return why this device is not admitted to the space, or None if it is admitted.

        The result is a dict with the keys space, direction, reason and message. The last reason
        that a peer gave survives a restart.
        """
        return self._refusal()

    def _wait_for(self, ready: Callable[[int], bool], timeout: float, failure: str) -> None:
        """Call `ready` with short timeouts until it returns true, so that Ctrl-C is handled."""
        until = time.monotonic() + timeout
        while True:
            left = until - time.monotonic()
            if ready(int(max(0.0, min(_SLICE_S, left)) * 1000)):
                return
            if left <= 0:
                refusal = self.refusal()
                why = "check the connections with node.peers()"
                if refusal is not None and refusal["reason"] != "not-synced":
                    why = refusal["message"]
                raise Timeout(f"{failure} after {timeout:g} s: {why}")

    def wait(self, version: str | None = None, *, timeout: float = 30, peers: int = 0,
             agreed: bool = False) -> None:
        """Wait until this node, and optionally some peers, have a version.

        Args:
            version: The version to wait for. The default is this node's current version.
            timeout: The maximum time to wait, in seconds.
            peers: The number of peers that must also have the version.
            agreed: Also require those peers, and at least one, to report the same digest. Peers
                compare digests after 2 seconds without writes.

        Raises:
            Timeout: The time ran out. The version stays valid, so the wait can be repeated.
        """
        timeout = _arguments.timeout("timeout", timeout)
        peers, agreed = integer("peers", peers, 0, U32_MAX), flag("agreed", agreed)
        self._wait_version(version, timeout, peers, agreed, "version not reached")

    def _wait_version(self, version: str | None, timeout: float, peers: int, agreed: bool,
                      failure: str) -> None:
        count = max(peers, 1) if agreed else peers
        why: str | None = None

        def ready(wait_ms: int) -> bool:
            nonlocal why
            why = self._wait(version, count, agreed, wait_ms)
            return why is None
        try:
            self._wait_for(ready, timeout, failure)
        except Timeout as late:
            if agreed:
                late.args = (why,)
            late.version = version
            raise

    def catch_up(self, timeout: float = 30) -> None:
        """Wait until this node is connected to peers and has received all their changes.

        Raises Timeout after `timeout` seconds.
        """
        timeout = _arguments.timeout("timeout", timeout)

        def ready(wait_ms: int) -> bool:
            peers = [peer for peer in self.node.peers() if peer["spaces"]]
            if peers and all(peer["state"] == "live" and not peer["behind"] for peer in peers):
                return True
            time.sleep(min(wait_ms, 20) / 1000)
            return False
        self._wait_for(ready, timeout, "not caught up with peers")

    def __repr__(self) -> str:
        return f"<meshsync space {self.name!r}>"


class SnapshotBase(_core.Snapshot):
    """Base class of Snapshot, through which lower layers use a snapshot."""

    space: SpaceBase
    digest: str
    """The digest of the space, or of the tag that was opened. "" for any other past version."""
    version: str
    tag: str | None = None
    """The name of the tag, "" for any other past version, or None for a snapshot of the present."""

    @property
    def cursor(self) -> str:
        """Pass this as `since` to watch() to receive exactly the changes after the snapshot."""
        return self._cursor()

    def __repr__(self) -> str:
        what = f"digest {self.digest[:12]}" if self.digest else f"at {escaped(self.version)}"
        return f"<meshsync snapshot of {self.space.name!r}, {what}>"
