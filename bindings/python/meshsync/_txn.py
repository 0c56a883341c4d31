# SPDX-License-Identifier: Apache-2.0
"""Transactions as context managers, and the lineage (why, job, inputs) stored with a commit."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Coroutine, Generator, Iterable, Iterator, Mapping, Sequence
from threading import Event
from typing import Any, NamedTuple, Protocol, TypedDict, TypeVar, cast

from . import _arguments, _core, _policy
from ._arguments import U32_MAX, flag, integer, warn
from ._deadline import limit_of
from ._errors import Conflict, Error, Limit, Refused, WrongState
from ._messages import counted
from ._values import Content
from ._wait import WaitMixin

_T = TypeVar("_T")
_OUTLIVED = ("a transaction ended while a task that it started was writing in a nested one. Await "
             "the task inside the block, or start it outside")


class Input(Protocol):
    """A collection, a frozen table or a tree of files that a commit was derived from."""

    def _as_input(self) -> str: ...


def _input_name(one: Any) -> str:
    name = one._as_input() if hasattr(one, "_as_input") else one
    if not isinstance(name, (str, os.PathLike)):
        raise TypeError(f"each item of inputs must be a str, a path or a table, not "
                        f'{type(one).__name__}: name the source, as in snapshot["rows"]')
    return os.fsdecode(name)


def _input_names(inputs: Any) -> tuple[str, ...]:
    # A single table or data frame is iterable too, but its keys are not inputs.
    if (isinstance(inputs, (str, bytes)) or not isinstance(inputs, Iterable)
            or hasattr(inputs, "_as_input") or hasattr(inputs, "columns")):
        inputs = [inputs]
    return _arguments.texts("inputs", map(_input_name, inputs))


class LineageArgs(TypedDict, total=False):
    """The lineage keyword arguments of Space.txn()."""

    why: str | None
    job: str | None
    run: str | None
    inputs: Sequence[str | os.PathLike[str] | Input]
    notes: Mapping[str, str] | None


class Lineage(NamedTuple):
    """Why a transaction was made, and from which inputs."""

    why: str | None = None
    job: str | None = None
    run: str | None = None
    inputs: Sequence[str] = ()
    notes: Mapping[str, str] | None = None

    def attach(self, txn: _core.Txn) -> None:
        """Store the lineage with the transaction's commit."""
        inputs = (self.inputs,) if isinstance(self.inputs, str) else tuple(self.inputs)
        notes = tuple(text for pair in (self.notes or {}).items() for text in pair)
        _core.explain(txn, self.why, self.job, self.run, inputs, notes)


def abandon(space: WaitMixin, contents: list[Content]) -> None:
    """Give up added contents, and empty the list. If this fails, they are freed after a day."""
    references = tuple(one._data for one in contents)
    contents.clear()
    with contextlib.suppress(Error):
        if references and space.node.owner() is not None:
            _core.content_abandon(space, references)


@contextlib.contextmanager
def adding(space: WaitMixin) -> Iterator[list[Content]]:
    """Collect added contents, and abandon them if the block or its transaction fails."""
    added: list[Content] = []
    try:
        yield added
    except BaseException:
        if space._txn() is None:
            abandon(space, added)
        raise
    finally:
        # Even after an exception, a transaction may commit what the block has written.
        if (txn := cast("_Outermost | None", space._txn())) is not None:
            txn.added += added


class _Outermost(_core.Txn):
    """The library's transaction, with the state that nested blocks share."""

    peers = 0
    has_contents = False
    """Whether it refers to contents that must be made durable before the commit."""
    poisoned = False
    """Whether a nested block failed after writing. The writes of one block cannot be rolled back
    separately, so the whole transaction must then be aborted.
    """

    def __init__(self, space: WaitMixin, attempt: int) -> None:
        del space, attempt  # Already consumed by _core.Txn.__new__().
        self.nested: list[Txn] = []
        """The nested blocks that are open, oldest first."""
        self.added: list[Content] = []
        """The contents to abandon unless it commits."""


class Txn:
    """A transaction, which commits all writes of its `with` or `async with` block atomically.

    A nested transaction becomes part of the outer one. If the nested block fails after writing, the
    outer transaction commits nothing.

    A task that is started inside the block takes part in the transaction until the block ends, and
    is independent afterwards.
    """

    def __init__(self, space: WaitMixin, peers: int, timeout: float | None) -> None:
        self._space = space
        self._peers = peers
        self._timeout = timeout
        self._core: _Outermost | None = None
        self._outermost = False
        self._writes_before = 0
        # Tasks and callbacks copy the context variable, and a copy cannot be reset from here. The
        # variable therefore holds a link, a list of one item, which all copies share. The item is
        # the transaction while the block is open, and then the enclosing block's link or None.
        self._link: list[Any] = [None]
        self._enclosing: list[Any] | None = None
        self._lineage = Lineage()
        self._ttl_ms: int | None = None
        self._outer_ttl_ms: int | None = None
        self._mass = False
        self._attempt = 0
        self.version: str | None = None
        """The version of the commit. None before the commit, and for a nested transaction."""

    @property
    def writes(self) -> int:
        """The number of writes in the transaction."""
        return 0 if self._core is None else self._core.writes

    def __enter__(self) -> Txn:
        if self._core is not None:
            raise WrongState("a transaction cannot be reused: call space.txn() again")
        outer = cast("_Outermost | None", self._space._txn())
        if outer is not None:
            if self._lineage != Lineage():
                raise WrongState("a nested transaction cannot have why, job, run, inputs or notes: "
                                 "pass them to the outer one")
            if self._mass:
                raise WrongState("a nested transaction does not commit by itself: pass mass=True "
                                 "to the outer one")
            if self._peers > outer.peers:
                raise WrongState("a nested transaction does not commit by itself: pass "
                                 f"peers={self._peers} to the outer one")
            self._enclosing = self._space._current_txn.get()
        self._begin(outer)
        self._space._current_txn.set(self._link)
        self._space._count_txn(1)
        return self

    def _begin(self, outer: _Outermost | None) -> None:
        core = _Outermost(self._space, self._attempt) if outer is None else outer
        before_ms = None if self._ttl_ms is None else core._ttl(self._ttl_ms)
        if outer is None:
            core.peers = self._peers
            if self._lineage != Lineage():
                self._lineage.attach(core)
        else:
            core.nested.append(self)
        self._outermost, self._writes_before = outer is None, core.writes
        self._outer_ttl_ms = None if outer is None else before_ms
        self._core = self._link[0] = core

    def _validate(self) -> None:
        """Raise any error that entering the transaction would raise, without committing."""
        self.__enter__()
        self.__exit__(GeneratorExit)

    def _leave(self, failed: bool) -> bool:
        """Leave the block. Returns true if the caller must commit."""
        core = self._core
        if core is None or self._link[0] is not core:
            return False
        self._link[0] = self._enclosing
        if self._space._current_txn.get() is self._link:
            self._space._current_txn.set(self._enclosing)
        self._space._count_txn(-1)
        if self._outermost:
            return self._end(core, failed)
        if self not in core.nested:
            if not failed:
                raise WrongState(f"nothing was committed: {_OUTLIVED}")
            return False
        core.nested.remove(self)
        core.poisoned |= failed and core.writes > self._writes_before
        if self._outer_ttl_ms is not None:
            core._ttl(self._outer_ttl_ms)
        return False

    def _end(self, core: _Outermost, failed: bool) -> bool:
        """Leave the outermost block, in which other tasks may still have nested blocks open."""
        blocks, core.nested = core.nested, []
        torn = False
        for block in blocks:
            outer = block._enclosing
            while outer is not None and isinstance(outer[0], list):
                outer = outer[0]
            if core.writes > block._writes_before:
                torn = True  # A commit could store half of that block's writes.
            else:
                block._begin(None if outer is None else outer[0])
        if failed or torn:
            core._abort()
            abandon(self._space, core.added)
        if torn and not failed:
            raise WrongState(f"nothing was committed: {_OUTLIVED}")
        return not failed

    def _write(self, core: _Outermost) -> str | None:
        if core.poisoned:
            core._abort()
            raise WrongState("nothing was committed: a nested transaction or bulk write failed "
                             "after a partial write. Retry the whole transaction")
        if self._peers and core.writes and not self._space.node._network:
            core._abort()
            raise Refused(f"nothing was committed: peers={self._peers} needs the network, and this "
                          "node has network=False")
        if core.has_contents:
            try:
                _core.content_sync(self._space)
            except BaseException:
                core._abort()
                raise
        return core._commit(self._mass)

    def _commit(self, abandoned: Event | None = None) -> None:
        core = cast(_Outermost, self._core)
        try:
            version = self._write(core)
        except BaseException:
            abandon(self._space, core.added)
            raise
        self.version = version or self._space.version
        if self._peers > 0 and version:
            self._space._wait_version(
                version, self._timeout, self._peers, False,
                "the transaction was committed on this node (do not repeat it), but is not "
                f"confirmed by {counted(self._peers, 'peer')}", abandoned, is_commit=True)

    def __exit__(self, kind: type[BaseException] | None, *args: object) -> None:
        if self._leave(kind is not None):
            self._commit()

    async def __aenter__(self) -> Txn:
        return self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, *args: object) -> None:
        if self._leave(kind is not None):
            import asyncio

            abandoned = Event()
            try:
                await asyncio.to_thread(self._commit, abandoned)
            finally:
                abandoned.set()  # Otherwise the thread of a cancelled task would keep waiting.


class TxnMixin(WaitMixin):
    """Adds txn() and transact() to Space."""

    def txn(self, *, peers: int = 0, timeout: float | None = None, why: str | None = None,
            job: str | None = None, run: str | None = None,
            inputs: Sequence[str | os.PathLike[str] | Input] = (),
            notes: Mapping[str, str] | None = None, ttl: _policy.Span | None = None,
            mass: bool = False, checked: bool = True) -> Txn:
        """Return a transaction. All writes in `with space.txn():` appear atomically on every node.

        If the block reads and writes, and a change from this node or a peer has touched what it
        read, it raises Conflict and writes nothing. transact() retries in that case.

        `why`, `job`, `run`, `inputs` and `notes` are stored with the commit, and Table.history()
        returns them.

        Args:
            peers: After committing, wait until this many peers have the commit and its files.
            timeout: How long to wait for `peers`, as in wait(). After this time, Timeout is
                raised. The transaction stays committed, so do not repeat it.
            why: The reason for the commit.
            job: The job that made the commit.
            run: The run of that job.
            inputs: The sources from which the data was derived: URIs, or tables of a snapshot.
                upstream() and downstream() follow them.
            notes: Further metadata, as a mapping of strings.
            ttl: How long until the written values expire, as a timedelta or seconds.
            mass: Allow deleting more keys than a table's delete guard permits. See set_policy().
            checked: Always in effect.
        """
        peers = integer("peers", peers, 0, U32_MAX)
        if peers:
            timeout = limit_of(timeout)
        elif timeout is not None:
            warn("timeout has no effect without peers: it limits only the wait for them")
        txn = Txn(self, peers, timeout)
        txn._ttl_ms = None if ttl is None else _policy.ttl_ms(ttl)
        txn._mass = flag("mass", mass)
        if not flag("checked", checked):
            warn("checked=False has no effect: to read without a check, use space.snapshot()")
        for pair in (notes or {}).items():
            _arguments.texts("notes", pair)
        txn._lineage = Lineage(why, job, run, _input_names(inputs), notes or None)
        return txn

    def transact(self, function: Callable[[], _T], *, peers: int = 0,
                 timeout: float | None = None, why: str | None = None, job: str | None = None,
                 run: str | None = None, inputs: Sequence[str | os.PathLike[str] | Input] = (),
                 notes: Mapping[str, str] | None = None, ttl: _policy.Span | None = None,
                 mass: bool = False) -> _T:
        """Call `function()` in a transaction, commit, and return the function's result.

        If a change from this node or a peer has touched what the function read, the function is
        called again, so it should change nothing outside the transaction. Within another
        transaction, it is called once, as part of that one. The other arguments are those of txn().

        Raises:
            Conflict: The condition of a write failed, or 1,000 attempts lost to other commits.
        """
        if not callable(function):
            raise TypeError(f"function must be callable, not {type(function).__name__}")
        inputs, attempt = _input_names(inputs), 1
        while True:
            txn = self.txn(peers=peers, timeout=timeout, why=why, job=job, run=run, inputs=inputs,
                           notes=notes, ttl=ttl, mass=mass)
            txn._attempt, returned = attempt, False
            try:
                with txn:
                    result = function()
                    if isinstance(result, (Coroutine, Generator)):
                        result.close()
                        raise TypeError("a coroutine or generator would run after the commit: pass "
                                        "a plain function, or use space.txn()")
                    returned = True
                return result
            except Conflict as error:
                if not returned or not (attempt := _core.Txn._retry(attempt, error.reason)):
                    raise

    @contextlib.contextmanager
    def _reading_to_write(self, exempt: bool = True) -> Iterator[None]:
        """Exempt the block's reads from the check of the current transaction, if there is one.

        This is for a call that only writes as far as its caller can tell.
        """
        txn = self._txn() if exempt else None
        if txn is not None:
            txn._pause_reads(True)
        try:
            yield
        finally:
            if txn is not None:
                with contextlib.suppress(Error):  # The transaction may have ended.
                    txn._pause_reads(False)

    def _bulk(self, write: Callable[[Any], object], items: Iterable[Any]) -> None:
        """Call `write` for each item, using as few transactions as the size limits allow."""
        if self._in_txn():
            for item in items:
                write(item)
            return
        txn = self.txn().__enter__()
        try:
            for item in items:
                try:
                    write(item)
                except Limit:
                    if txn.writes == 0:
                        raise
                    txn.__exit__(None, None, None)
                    txn = self.txn().__enter__()
                    write(item)
        except BaseException as error:
            txn.__exit__(type(error), error, None)
            raise
        txn.__exit__(None, None, None)
