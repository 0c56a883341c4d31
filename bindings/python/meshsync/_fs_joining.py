# SPDX-License-Identifier: Apache-2.0
"""Lets a file system that a library has made from a URL join the transaction of its caller."""

from __future__ import annotations

import os
from contextvars import ContextVar
from typing import Any

from fsspec.spec import AbstractFileSystem

# Unlike a thread's id, the context follows a call into the event loop and the threads of zarr.
_started: ContextVar[tuple[Any, ...]] = ContextVar("meshsync_transactions", default=())


def note_change(transaction: Any) -> None:
    """Record in the caller's context that a transaction has started or ended."""
    others = (one for one in _started.get() if one is not transaction)
    _started.set(tuple(one for one in (*others, transaction) if one.process is not None))


class JoinsTransactions(AbstractFileSystem):
    """Replaces the two attributes through which fsspec finds the transaction of a file system."""

    _has_own = False

    def _real_folder(self) -> str:
        raise NotImplementedError

    def _joined(self) -> Any:
        for one in () if self._has_own else _started.get():
            if one.process == os.getpid() and one.folder == self._real_folder():
                return one
        return None

    @property
    def _intrans(self) -> bool:
        return self._has_own or self._joined() is not None

    @_intrans.setter
    def _intrans(self, is_open: bool) -> None:
        self._has_own = is_open

    @property
    def transaction(self) -> Any:
        """The transaction that the caller has open on this node, or else a new one."""
        return self._joined() or super().transaction
