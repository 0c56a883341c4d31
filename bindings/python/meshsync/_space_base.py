# SPDX-License-Identifier: Apache-2.0
"""The parts of Space and Snapshot that need no tables: name, digest, version and admission."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Any, cast

from . import _core
from ._escape import escaped
from ._node_base import NodeBase


class SpaceBase(_core.Space):
    """Base class of Space, for the modules that cannot import _node.py without a cycle."""

    node: NodeBase
    name: str
    id: str
    _current_txn: ContextVar[Any]
    """The innermost transaction block of a task or thread. See _txn.py."""

    def _txn(self) -> _core.Txn | None:
        """Return the open transaction that the caller's reads and writes belong to."""
        found = self._current_txn.get()
        while isinstance(found, list):
            found = found[0]
        return cast("_core.Txn | None", found)

    def _in_txn(self) -> bool:
        return self._txn() is not None

    @property
    def digest(self) -> str:
        """A hash of the data, equal on two nodes exactly when they have the same data."""
        return self._digest()

    @property
    def version(self) -> str:
        """The current version of the data. Another node can pass it to wait()."""
        return self._version()

    def peers(self) -> list[dict[str, Any]]:
        """Return the connected peers that sync this space.

        Each is a dict. `lag` counts the changes that the peer lacks, the first of which was written
        at `lag_since_ms`. `behind` counts those that this node lacks. `clock_offset_ms` is the
        peer's clock minus this node's. Unknown values are None. `agreement` compares the digests:
        "equal", "different", or "unknown" until 2 seconds after the last write. The other keys are
        `id` and `metered`.
        """
        found: list[dict[str, Any]] = []
        while (peer := self._peer_at(len(found))) is not None:
            found.append(peer)
        return found

    def refusal(self) -> dict[str, str] | None:
        """Return why this device is not admitted to the space, or None if it is admitted.

        The result is a dict with the keys space, direction, reason and message. The node stores
        the most recent refusal from a peer, so the reason is still known after a restart.
        """
        return self._refusal()

    def __repr__(self) -> str:
        return f"<meshsync space {self.name!r}>"


class SnapshotBase(_core.Snapshot):
    """Base class of Snapshot, for the modules that cannot import _node.py without a cycle."""

    space: SpaceBase
    digest: str
    """The digest of the data. It is "" for a past version that was not opened by a tag."""
    version: str
    tag: str | None = None
    """The name of the tag that was opened. It is "" for a past version that was not opened by a
    tag, and None for a snapshot of the current data.
    """

    _opened_at: str | None = None

    def _name(self) -> str:
        """Return the tag or version with which the same data can be opened again."""
        return self._opened_at or self._info()[0]

    @property
    def cursor(self) -> str:
        """Pass this as `since` to watch() to receive exactly the changes after the snapshot."""
        return self._cursor()

    def __repr__(self) -> str:
        what = f"digest {self.digest[:12]}" if self.digest else f"at {escaped(self.version)}"
        return f"<meshsync snapshot of {self.space.name!r}, {what}>"
