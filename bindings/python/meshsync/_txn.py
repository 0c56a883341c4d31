# SPDX-License-Identifier: Apache-2.0
"""Transactions as `with` blocks."""

from __future__ import annotations

from contextvars import Token
from typing import TYPE_CHECKING, cast

from . import _core
from ._errors import Refused, WrongState
from ._history import Reason

if TYPE_CHECKING:
    from ._node import Space


class _Outermost(_core.Txn):
    """The library's transaction, with what the blocks that join it need to know."""

    peers = 0
    spoiled = False
    """An inner block failed after it had written. Its writes cannot be removed one by one."""


class Txn:
    """All writes of the `with` block, whole or not at all. Within another one it joins that: if it
    then fails after a write, the outer one commits nothing."""

    def __init__(self, space: Space, peers: int, timeout: float) -> None:
        self._space = space
        self._peers = peers
        self._timeout = timeout
        self._core: _Outermost | None = None
        self._writes_before = 0
        self._token: Token[_core.Txn | None] | None = None
        self._reason = Reason()
        self._ttl_ms: int | None = None
        self._outer_ttl_ms: int | None = None
        self._mass = False
        self.version: str | None = None
        """What the commit made; None before, and within an outer transaction."""

    @property
    def writes(self) -> int:
        """How many writes it has."""
        return 0 if self._core is None else self._core.writes

    def __enter__(self) -> Txn:
        if self._core is not None:
            raise WrongState("a transaction is used once: take another space.txn()")
        outer = cast("_Outermost | None", self._space._joined.get())
        if outer is not None:
            if self._reason != Reason():
                raise WrongState("a transaction within another one has no reason of its own: give "
                                 "it to the outer one")
            if self._mass:
                raise WrongState("a transaction within another one is not committed by itself: "
                                 "give mass=True to the outer one")
            if self._peers > outer.peers:
                raise WrongState("a transaction within another one is not committed by itself: "
                                 f"give peers={self._peers} to the outer one")
            self._core, self._writes_before = outer, outer.writes
            if self._ttl_ms is not None:
                self._outer_ttl_ms = outer._ttl(self._ttl_ms)
            return self
        self._core = _Outermost(self._space)
        self._core.peers = self._peers
        if self._ttl_ms is not None:
            self._core._ttl(self._ttl_ms)
        if self._reason != Reason():
            self._reason.give(self._core)
        self._token = self._space._joined.set(self._core)
        self._space._joining(1)
        return self

    def _rehearse(self) -> None:
        """Raises what entering the transaction would raise, and commits nothing."""
        self.__enter__()
        self.__exit__(GeneratorExit)

    def _leave(self, failed: bool) -> bool:
        """Whether there is something to end: an inner transaction leaves that to the outer one."""
        if self._outer_ttl_ms is not None:
            cast(_core.Txn, self._core)._ttl(self._outer_ttl_ms)
            self._outer_ttl_ms = None
        if self._token is None:
            if failed and self._core is not None and self.writes > self._writes_before:
                self._core.spoiled = True
            return False
        self._space._joined.reset(self._token)
        self._space._joining(-1)
        self._token = None
        return True

    def _commit(self) -> None:
        core = cast(_Outermost, self._core)
        if core.spoiled:
            core._abort()
            raise WrongState("nothing was committed: an inner transaction or bulk write failed "
                             "after writing a part. Retry the whole transaction")
        if self._peers and core.writes and not self._space.node._network:
            core._abort()
            raise Refused(f"nothing was committed: peers={self._peers} needs the network, and this "
                          "node has network=False")
        version = core._commit(self._mass)
        self.version = version or self._space.version
        if self._peers > 0 and version:
            self._space.wait(version, timeout=self._timeout, peers=self._peers)

    def __exit__(self, kind: type[BaseException] | None, *args: object) -> None:
        if self._leave(kind is not None):
            if kind is None:
                self._commit()
            else:
                cast(_core.Txn, self._core)._abort()

    async def __aenter__(self) -> Txn:
        return self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, *args: object) -> None:
        if self._leave(kind is not None):
            if kind is None:
                import asyncio

                await asyncio.to_thread(self._commit)
            else:
                cast(_core.Txn, self._core)._abort()
