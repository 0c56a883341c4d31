# SPDX-License-Identifier: Apache-2.0
"""Nodes, spaces, transactions, snapshots and conflicts."""

from __future__ import annotations

import atexit
import base64
import contextlib
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import ContextVar, Token
from datetime import datetime, timedelta
from html import escape
from typing import Any, NamedTuple, TypeVar, cast

from . import _access, _core, _log, _policy, _schema, _versions
from ._errors import (Exists, Invalid, MergeMissing, NotFound, Timeout, WrongState, WrongType,
                      process_ends)
from ._frozen import Frozen, freeze
from ._history import Reason, version_of
from ._table import _REPLACING_SEEN, ByColumn, Counters, Key, Maps, Sets, Table
from ._values import from_us, to_us
from ._watch import Watch

_REGISTER, _COUNTER, _SET, _MAP = 1, 2, 3, 4
_TYPES = {_REGISTER: "table", _COUNTER: "counters", _SET: "sets", _MAP: "maps"}
_CUSTOM = 5
_VIEWS = {"last": 1, "all": 2, "max": 3, "min": 4}
_SLICE_S = 0.1
_open_lock = threading.Lock()
_open_nodes: weakref.WeakValueDictionary[tuple[str, bool], Node] = weakref.WeakValueDictionary()

Merge = Callable[[list[Any]], Any]
_F = TypeVar("_F", bound=Merge)


class Ticket(str):
    """A ticket for a space. Its text is a secret: str() and print() show it, repr() does not."""

    def __repr__(self) -> str:
        return "<meshsync ticket: print() shows its text>"


def _names(ticket: str, space_id: str) -> bool:
    """Whether a ticket is one of a space."""
    text = str(ticket).strip()[4:]
    return bytes.fromhex(space_id) in base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def _texts(one_or_many: str | Sequence[str]) -> Sequence[str]:
    return (one_or_many,) if isinstance(one_or_many, str) else one_or_many


def open(path: str | os.PathLike[str], *, listen: str | Sequence[str] = (),
         peers: str | Sequence[str] = (), lan: bool = False, read_only: bool = False,
         network: bool = True, **options: object) -> Node:
    """Opens the node in a folder, and makes it when there is none.

    `listen` and `peers` are addresses, "host:port". `lan=True` finds others on the local network.
    `read_only=True` reads beside a process that writes. `network=False` talks to nobody. Further
    options have the names of the C library's, such as store_bytes_max="10GiB". A folder that this
    process has open gives the same node."""
    folder = os.path.realpath(os.path.expanduser(os.fspath(path)))
    texts = {name: str(int(value) if isinstance(value, bool) else value)
             for name, value in options.items()}
    if read_only:
        texts["mode"] = "1"
    with _open_lock:
        node = _open_nodes.get((folder, read_only))
        if node is None or node.closed:
            _log.start()
            node = Node(folder, texts)
            node.path, node.read_only = folder, read_only
            node._network = network and not read_only
            _open_nodes[folder, read_only] = node
            fresh = True
        else:
            fresh = False
    try:
        if fresh and node._network:
            node.start()
        for address in _texts(listen):
            node.listen(address)
        for address in _texts(peers):
            node.add_peer(address)
        if lan and fresh:
            node._lan()
    except BaseException:
        if fresh:
            node.close()
        raise
    return node


class Node(_core.Node):
    """One replica with its identity, store and network. Close it, or use it in `with`."""

    path: str
    read_only: bool
    _network: bool

    def __init__(self, path: str, options: dict[str, str]) -> None:
        del path, options  # The extension has read them.
        self._spaces_open: weakref.WeakValueDictionary[str, Space] = weakref.WeakValueDictionary()
        self._merges: dict[str, tuple[int, Merge]] = {}
        self._addresses: dict[str, str] = {}

    @property
    def id(self) -> str:
        """The public key of this device, in hexadecimal."""
        return self._id()

    @property
    def addresses(self) -> list[str]:
        """Where this node listens, with the real ports."""
        return list(self._addresses.values())

    def listen(self, address: str) -> str:
        """Listens on an address, and returns it with its real port."""
        if address not in self._addresses:
            self._addresses[address] = self._listen(address)
        return self._addresses[address]

    def add_peer(self, address: str) -> None:
        """Dials a peer, and again whenever the link ends."""
        self._peer(address)

    def remove_peer(self, address: str) -> None:
        """Stops to dial a peer."""
        self._peer(address, False)

    def peers(self) -> list[dict[str, Any]]:
        """What this node knows of its peers: id, address, state, lag, behind, rtt_us, error."""
        return self._others(False)

    def members(self) -> list[dict[str, Any]]:
        """All nodes of the spaces that this node has: id, addresses, state, self, since_ms."""
        return self._others(True)

    def backup(self, file: str | os.PathLike[str]) -> None:
        """Writes a copy of the whole node, with its identity, to a new file."""
        self._backup(os.fspath(file))

    def spaces(self) -> list[str]:
        """The names of the spaces that this node has."""
        return self._spaces()

    def _space_of(self, name: str | None, how: int, ticket: str | None) -> Space:
        joined: ContextVar[_core.Txn | None] = ContextVar("meshsync_txn", default=None)
        space = Space(self, name, how, ticket, joined)
        space.node = self
        space._joined = joined
        facts = space.info()
        space.name, space.id = facts["name"], facts["id"]
        # Two objects for one space would not know each other's transactions.
        return self._spaces_open.setdefault(space.id, space)

    def space(self, name: str, *, create: bool = True, version: int = 2) -> Space:
        """The space of that name. When it is missing it is made, with this device as its
        administrator and without a recovery key. With `version=1` it is made without
        administrators, and nodes of earlier releases can join it."""
        if version not in (1, 2):
            raise ValueError(f"version is 1 or 2, not {version!r}")
        makes = create and not self.read_only
        if makes and version == 1:
            with contextlib.suppress(Exists):
                _core.access_create(self, name, 1, False)
        return self._space_of(name, 1 if makes else 0, None)

    def create_administered(self, name: str, *, compactable: bool = False,
                            strict: bool = True) -> tuple[Space, _access.RecoveryKey]:
        """Makes a space, and returns it with its recovery key, which nobody can get again: whoever
        has its text rules the space. In a `strict` one only administrators change policies and
        erase, and it keeps all history for good unless it is `compactable`. Else it is as space()
        makes it."""
        key = _access.RecoveryKey(_core.access_create(self, name, 2 if strict else 0, compactable))
        return self.space(name, create=False), key

    def join(self, ticket: str, name: str | None = None, *, wait: float | None = None) -> Space:
        """Joins a space with a ticket; one that this node has joined already is returned. With
        `wait`, returns when its data is here, and raises Timeout after so many seconds."""
        try:
            space = self._space_of(name, 2, str(ticket))
        except Exists:
            # A program that is started again joins again.
            known = [name for name in self.spaces() if _names(ticket, self.space(name).id)]
            if not known:
                raise
            space = self.space(known[0])
        if wait is not None:
            space._wait_for(space._first, wait, "no data of the space")
        return space

    def merge(self, name: str, version: int = 1) -> Callable[[_F], _F]:
        """Registers a merge function for this node: it gets the list of values that were written
        at the same time, and returns what reads show. It must depend on nothing else."""
        def register(function: _F) -> _F:
            self._merges[name] = (version, function)
            return function
        return register

    def __enter__(self) -> Node:
        return self

    def __exit__(self, *args: object) -> None:
        self.close()

    def __repr__(self) -> str:
        state = ", closed" if self.closed else ", read only" if self.read_only else ""
        return f"<meshsync node {self.path!r}{state}>"


class Space(_access.Members):
    """A dataset that its members share."""

    node: Node
    name: str
    id: str
    _joined: ContextVar[_core.Txn | None]

    # Tables.

    def _ready(self, name: str, kind: int, view: int = 1, merge: str | None = None,
               version: int = 0) -> dict[str, Any] | None:
        """Makes a collection that is missing; one that is there keeps its view unless another is
        asked for."""
        there = self._collection(name)
        if there is not None and there["type"] != kind:
            raise WrongType(f"{name!r} is there already, as {_TYPES[there['type']]}: use "
                            f"space.{_TYPES[there['type']]}({name!r})")
        changes = view != 1 and there is not None and (
            (view, merge or "", version) != (there["view"], there["merge"],
                                             there["merge_version"]))
        if (there is None or changes) and not self.node.read_only:
            txn = self._joined.get()
            if txn is not None and txn.has_read:
                raise WrongState(f"{name!r} does not exist yet, and this transaction has read "
                                 "already, so it could not write there: open it before")
            self._create(name, kind, view, merge, version)
            there = self._collection(name)
        return there

    def _merge_of(self, name: str, facts: dict[str, Any] | None) -> Merge | None:
        if facts is None or facts["view"] not in (_VIEWS["all"], _CUSTOM):
            return None
        if facts["view"] == _VIEWS["all"]:
            return list
        merge, wanted = facts["merge"], facts["merge_version"]
        version, function = self.node._merges.get(merge, (0, None))
        if function is not None and version == wanted:
            return function

        def missing(values: list[Any]) -> Any:
            raise MergeMissing(f"table {name} has {len(values)} values at one key, and its merge "
                               f"function {merge!r}, version {wanted}, is not registered: do so "
                               "with @node.merge before you open the table")
        return missing

    def table(self, name: str, schema: Mapping[str, Any] | None = None, *,
              merge: str | None = None, by_column: bool = False) -> Table:
        """A table; it is made when it is missing.

        With a schema, {"column": kind}, it has rows. `merge` says what reads show where several
        places wrote at once: "last" (the default), "max", "min", "all", or a function's name.
        With `by_column=True` that is said of each column, not of whole rows: two places can change
        different columns of one row at once, and the last writer of a column wins. It costs several
        times as much; a table that was made so stays so."""
        there = self._collection(name)
        if by_column or self._is_by_column(there):
            return self._table_by_column(name, schema, merge, there)
        return self._table(name, schema, merge, None)

    def _is_by_column(self, facts: dict[str, Any] | None) -> bool:
        """Maps have a schema only when they are rows."""
        return (facts is not None and facts["type"] == _MAP
                and _schema.stored(self, facts["name"]) is not None)

    def _table_by_column(self, name: str, schema: Mapping[str, Any] | None, merge: str | None,
                         there: dict[str, Any] | None) -> Table:
        if merge not in (None, "last"):
            raise Invalid(f"table {name} is stored by column, where the last writer of a column "
                          f"wins: it cannot have merge={merge!r}")
        if there is not None and not self._is_by_column(there):
            raise WrongType(f"{name!r} is there already, as {_TYPES[there['type']]}: rows by "
                            "column need a table of their own")
        if there is None and schema is None:
            raise Invalid(f"table {name} needs a schema to be stored by column")
        # Others take it for maps until they know its schema, which therefore comes first.
        columns = _schema.agree(self, name, None if schema is None else _schema.columns_of(schema))
        self._ready(name, _MAP)
        return ByColumn._make(self, name, None, None, columns)

    def _table(self, name: str, schema: Mapping[str, Any] | None, merge: str | None,
               snapshot: Snapshot | None) -> Table:
        if merge is None or merge in _VIEWS:
            facts = self._ready(name, _REGISTER, _VIEWS.get(merge or "last", 1))
        elif merge in self.node._merges:
            facts = self._ready(name, _REGISTER, _CUSTOM, merge, self.node._merges[merge][0])
        else:
            raise MergeMissing(f"no merge function {merge!r}: register it with @node.merge, or "
                               f"take one of {', '.join(_VIEWS)}")
        columns = _schema.columns_of(schema) if schema is not None else None
        columns = (_schema.agree(self, name, columns) if snapshot is None
                   else _schema.stored(self, name, snapshot))
        return Table._make(self, name, snapshot, self._merge_of(name, facts), columns)

    def counters(self, name: str) -> Counters:
        """Counters by key."""
        self._ready(name, _COUNTER)
        return self._plain(Counters, name, None)

    def sets(self, name: str) -> Sets:
        """Sets of text by key."""
        self._ready(name, _SET)
        return self._plain(Sets, name, None)

    def maps(self, name: str) -> Maps:
        """Maps by key, with fields that are written one by one."""
        self._ready(name, _MAP)
        return self._plain(Maps, name, None)

    def _plain(self, kind: type[_P], name: str, snapshot: Snapshot | None) -> _P:
        table = kind(self, name, snapshot, None, None)
        table.space = self
        return table

    def tables(self) -> dict[str, str]:
        """Names and kinds of what the space has."""
        return {facts["name"]: _TYPES.get(facts["type"], "other")
                for facts in self._collections() if facts["name"] != _schema.TABLE}

    def policy(self, table: str) -> _policy.Policy:
        """What holds for a table, at all nodes."""
        return _policy.get(self, table)

    def set_policy(self, table: str, *, ttl: _policy.Span | None = None,
                   guard_keys: int | None = None, guard_percent: int | None = None,
                   history: _policy.History | None = None) -> None:
        """Changes what is given, for all nodes. Values that are written from now on end after
        `ttl`, a timedelta or seconds; math.inf lifts that. No node deletes more than `guard_keys`
        keys and more than `guard_percent` (50) at once, unless it says `mass=True`; 0 keys lift
        that. Nodes keep the table's earlier versions for the span `history`, and forget older ones:
        "all" keeps all, "live" none, and "off" leaves it to each node."""
        _policy.change(self, table, ttl, guard_keys, guard_percent, history)

    # Writing and reading as a whole.

    def txn(self, *, peers: int = 0, timeout: float = 30, why: str | None = None,
            job: str | None = None, run: str | None = None, inputs: Sequence[str] = (),
            notes: Mapping[str, str] | None = None, ttl: _policy.Span | None = None,
            mass: bool = False) -> Txn:
        """A transaction: `with space.txn():` makes all writes inside visible at once, everywhere.
        With `peers=k` it ends when k peers have it on disk, or raises Timeout. `why`, the `job`
        with its `run`, the `inputs` from which the data was made, and `notes` are kept with it:
        table.history(key) shows them. Values that are put inside end after `ttl`, a timedelta or
        seconds. `mass=True` says that all it deletes is meant: no guard refuses it."""
        txn = Txn(self, peers, timeout)
        txn._ttl_ms = None if ttl is None else _policy.ttl_ms(ttl)
        txn._mass = mass
        txn._reason = Reason(why, job, run, inputs, notes)
        return txn

    def _in_txn(self) -> bool:
        return self._joined.get() is not None

    def snapshot(self) -> Snapshot:
        """The state of now, which does not change while others write."""
        snapshot = Snapshot(self)
        snapshot.space = self
        snapshot.version, snapshot.digest = snapshot._info()
        return snapshot

    def at(self, version: str | datetime) -> Snapshot:
        """The data at a tag, the same at every node; or what this node held at an earlier version:
        one that a write, an event or a history names, or a time, such as "2026-07-01T12:00Z"."""
        tag = _versions.resolve(self, version) if isinstance(version, str) else None
        snapshot = Snapshot(self, tag.name if tag is not None else version_of(version))
        snapshot.space, snapshot.version = self, str(version)
        snapshot.digest, snapshot.tag = ("", "") if tag is None else (tag.digest, tag.name)
        return snapshot

    def tag(self, name: str, *, version: str | datetime | None = None,
            note: str | None = None) -> str:
        """Names the data of now, or of an earlier version, for all nodes: space.at(name) shows the
        same everywhere. A tag never changes. Returns the version from which on a node has it."""
        return _versions.tag(self, name, version, note)

    def alias(self, name: str, of: str) -> str:
        """Lets a name stand for a tag, or moves it to another one."""
        return _versions.alias(self, name, of)

    def untag(self, name: str) -> str:
        """Deletes a tag or an alias. No data goes."""
        return _versions.untag(self, name)

    def tags(self) -> list[_versions.Tag]:
        """The tags and aliases of the space, by name."""
        return _versions.tags(self)

    def check(self, tag: str) -> str:
        """Proves that this node shows at a tag exactly what its maker had, and returns the digest
        of that. Raises Conflict when it does not. It reads all data."""
        return _core.tag_check(self, tag)

    def diff(self, before: str | datetime | None, after: str | datetime | None = None, *,
             table: str | None = None, prefix: str = "") -> Iterator[_versions.Difference]:
        """What differs between two versions, in the order of tables and keys. None is now."""
        return _versions.diff(self, before, after, table, prefix)

    def undo(self, commit: str | None = None, *, to: str | datetime | None = None,
             device: str | _access.Access | None = None, since: str | datetime | None = None,
             until: str | datetime | None = None, table: str | None = None, prefix: str = "",
             why: str | None = None, dry_run: bool = False) -> _versions.Undone:
        """Takes a mistake back at all nodes: a commit, by its version; all that came here since a
        version (`to`); or what a device wrote, or anybody, in a time. Newer writes stay.
        `dry_run=True` only tells what it would do."""
        return _versions.undo(self, commit, to, device, (since, until),
                              (table, prefix, why, dry_run))

    def compact(self, *, keep: timedelta | None = None,
                dry_run: bool = False) -> _versions.Compacted:
        """Forgets changes of which nothing lives any more, at this node only, so that new data can
        use their room on disk. Versions of the last `keep` stay readable, and so do tags.
        `dry_run=True` only tells what holds."""
        return _versions.compact(self, keep, dry_run)

    def erase(self, table: str | None = None, *keys: str | bytes | tuple[str | bytes, ...],
              why: str | None = None) -> _versions.Erased:
        """Deletes keys of a table, and destroys all values that they ever had: at all nodes, also
        in histories and tags. Nothing takes that back. A tuple names a field of a map. Without
        arguments it tells whether an erasure still waits for an administrator."""
        return _versions.erase(self, table, keys, why)

    @property
    def digest(self) -> str:
        """Equal at two nodes exactly when they have the same data."""
        return self._digest()

    @property
    def version(self) -> str:
        """Names all that is here now; at another place: space.wait(version)."""
        return self._version()

    def _wait_for(self, there: Callable[[int], bool], timeout: float, late: str) -> None:
        """Asks in slices, so that Ctrl-C is answered."""
        until = time.monotonic() + timeout
        while True:
            left = until - time.monotonic()
            if there(int(max(0.0, min(_SLICE_S, left)) * 1000)):
                return
            if left <= 0:
                raise Timeout(f"{late} after {timeout:g} s: node.peers() tells who is in touch")

    def wait(self, version: str | None = None, *, timeout: float = 30, peers: int = 0,
             agreed: bool = False) -> None:
        """Returns when this node has a version, and with `peers=k` when k peers have it, too. With
        `agreed` these, at least one, must have shown the same content by digest, which they do once
        nothing was written for 2 seconds. After a Timeout the version stays valid."""
        count = max(peers, 1) if agreed else peers
        why: str | None = None

        def there(wait_ms: int) -> bool:
            nonlocal why
            why = self._wait(version, count, agreed, wait_ms)
            return why is None
        try:
            self._wait_for(there, timeout, "not there")
        except Timeout as late:
            if agreed:
                late.args = (why,)
            late.version = version
            raise

    def catch_up(self, timeout: float = 30) -> None:
        """Returns when this node is in touch with others and has all that they have."""
        def there(wait_ms: int) -> bool:
            peers = [peer for peer in self.node.peers() if peer["spaces"]]
            if peers and all(peer["state"] == "live" and not peer["behind"] for peer in peers):
                return True
            time.sleep(min(wait_ms, 20) / 1000)
            return False
        self._wait_for(there, timeout, "no peer has sent all that it has")

    def watch(self, *, since: str | None = None, node_events: bool = False) -> Watch:
        """All that is written in the space; see Table.watch()."""
        return Watch(self, None, None, since, node_events)

    def conflicts(self) -> Iterator[Contested]:
        """Where several places wrote at once, and nobody has decided yet."""
        return self.snapshot().conflicts()

    # Members.

    def invite(self, *, expires: timedelta | datetime | None = None, uses: int | None = None,
               role: str | None = None, mine: bool = False) -> Ticket:
        """A ticket. Whoever has its text may join the space. Where administrators decide, it can be
        for a number of devices (`uses`), as "reader", "writer" or "member" (`role`); or for another
        device of yours (`mine`): one, within ten minutes, unless you say something else."""
        if isinstance(expires, timedelta):
            expires_ms = int((time.time() + expires.total_seconds()) * 1000)
        else:
            expires_ms = to_us(expires) // 1000 if expires is not None else 0
        return Ticket(_access.ticket(self, expires_ms, uses, role, mine))

    def access(self) -> list[_access.Access]:
        """The devices of the space, the founder first: what each may do, and how it came in."""
        return _access.devices(self)

    def explain(self, device: str | _access.Access, action: str, table: str | None = None,
                key: Key | None = None) -> _access.Access:
        """Whether a device may "read", "write", "delete", "tag" or "invite", and why. `device` is
        its id, or one of `access()`, or the beginning of its id."""
        return _access.explain(self, device, action, table, key)

    def leave(self, *, erase: bool = False) -> None:
        """Stops to sync. The data stays at this node unless `erase` is set."""
        self._leave(erase)
        self.node._spaces_open.pop(self.id, None)

    def __repr__(self) -> str:
        return f"<meshsync space {self.name!r}>"

    def _repr_html_(self) -> str:
        """What a notebook shows: the tables, and the peers with what they lack."""
        def table(names: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
            lines = ["".join(f"<th>{name}</th>" for name in names)]
            lines += ["".join(f"<td>{escape(str(cell))}</td>" for cell in row) for row in rows]
            return "<table>" + "".join(f"<tr>{line}</tr>" for line in lines) + "</table>"

        tables = [(facts["name"], _TYPES.get(facts["type"], "other"), facts["entries"],
                   facts["digest"][:12]) for facts in self._collections()
                  if facts["name"] != _schema.TABLE]
        peers = [(peer["address"], peer["state"], "unknown" if peer["lag"] is None else peer["lag"])
                 for peer in self.node.peers()]
        return (f"<b>{escape(self.name)}</b>, digest {self.digest[:12]}, "
                f"{sum(1 for _ in self.conflicts())} conflicts"
                + table(("table", "kind", "values", "digest"), tables)
                + table(("peer", "state", "changes it lacks"), peers))


_P = TypeVar("_P", Counters, Sets, Maps)


class Txn:
    """All writes of the `with` block, whole or not at all. Within another one it joins that."""

    def __init__(self, space: Space, peers: int, timeout: float) -> None:
        self._space = space
        self._peers = peers
        self._timeout = timeout
        self._core: _core.Txn | None = None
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
        outer = self._space._joined.get()
        if outer is not None:
            if self._reason != Reason():
                raise WrongState("a transaction within another one has no reason of its own: give "
                                 "it to the outer one")
            if self._mass:
                raise WrongState("a transaction within another one is not committed by itself: "
                                 "give mass=True to the outer one")
            self._core = outer
            if self._ttl_ms is not None:
                self._outer_ttl_ms = outer._ttl(self._ttl_ms)
            return self
        self._core = _core.Txn(self._space)
        if self._ttl_ms is not None:
            self._core._ttl(self._ttl_ms)
        if self._reason != Reason():
            self._reason.give(self._core)
        self._token = self._space._joined.set(self._core)
        self._space._joining(1)
        return self

    def _leave(self) -> bool:
        """Whether there is something to end: an inner transaction leaves that to the outer one."""
        if self._outer_ttl_ms is not None:
            cast(_core.Txn, self._core)._ttl(self._outer_ttl_ms)
            self._outer_ttl_ms = None
        if self._token is None:
            return False
        self._space._joined.reset(self._token)
        self._space._joining(-1)
        self._token = None
        return True

    def _commit(self) -> None:
        version = cast(_core.Txn, self._core)._commit(self._mass)
        self.version = version or self._space.version
        if self._peers > 0 and version:
            self._space.wait(version, timeout=self._timeout, peers=self._peers)

    def __exit__(self, kind: type[BaseException] | None, *args: object) -> None:
        if self._leave():
            if kind is None:
                self._commit()
            else:
                cast(_core.Txn, self._core)._abort()

    async def __aenter__(self) -> Txn:
        return self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, *args: object) -> None:
        if self._leave():
            if kind is None:
                import asyncio

                await asyncio.to_thread(self._commit)
            else:
                cast(_core.Txn, self._core)._abort()


class Written(NamedTuple):
    """One of several values that were written at the same time."""

    value: Any
    device: str
    at: datetime


class Contested:
    """A key at which several places wrote without knowing of each other."""

    def __init__(self, space: Space, table: str, key: Key, written: list[Written],
                 seen: bytes) -> None:
        self._space = space
        self._seen = seen
        self.table = table
        self.key = key
        self.siblings = written

    @property
    def values(self) -> list[Any]:
        """The values, the last writer's at the end."""
        return [one.value for one in self.siblings]

    def resolve(self, value: Any) -> None:
        """Replaces the values that are listed here. One that came since stays, as a conflict."""
        facts = self._space._collection(self.table)
        columns = _schema.stored(self._space, self.table)
        plain = _core.Table(self._space, self.table, None, None,
                            columns if facts is not None and facts["type"] == _REGISTER else None)
        plain._put(self.key, _schema.cell(columns, self.key, to_us, value), _REPLACING_SEEN,
                   self._seen)

    def __repr__(self) -> str:
        return f"<meshsync conflict at {self.table}[{self.key!r}]: {self.values!r}>"


class Snapshot(_core.Snapshot):
    """A state that does not change. `snapshot["table"]` reads it."""

    space: Space
    digest: str
    """As that of the space; at a tag that of the tag, and "" at any other earlier version."""
    version: str
    tag: str | None = None
    """The name of the tag that is shown, "" at another earlier version, None now."""

    def __getitem__(self, name: str) -> Any:
        facts = self.space._collection(name)
        if facts is None:
            raise NotFound(f"space {self.space.name} has no table {name!r}: it has "
                           f"{', '.join(self.space.tables()) or 'none'}")
        if facts["type"] == _REGISTER:
            return self.space._table(name, None, None, self)
        if self.space._is_by_column(facts):
            return ByColumn._make(self.space, name, self, None,
                                  _schema.stored(self.space, name, self))
        if facts["type"] == _COUNTER:
            return self.space._plain(Counters, name, self)
        if facts["type"] == _SET:
            return self.space._plain(Sets, name, self)
        return self.space._plain(Maps, name, self)

    def conflicts(self) -> Iterator[Contested]:
        """Where several places wrote at once, and nobody has decided yet."""
        for name, key in list(self._conflicts()):
            _, seen, siblings, _ = self._entry(name, key)
            columns = _schema.stored(self.space, name)
            rows = _core.Table(self.space, name, self, list, columns).get(key, [])
            written = [Written(_schema.cell(columns, key, from_us, value), device,
                               from_us((hlc >> 16) * 1000))
                       for value, (_, device, hlc) in zip(rows, siblings)]
            yield Contested(self.space, name, key, written, seen)

    @property
    def cursor(self) -> str:
        """watch(since=snapshot.cursor) tells exactly what this snapshot does not show yet."""
        return self._cursor()

    def freeze(self, table: str, folder: str | os.PathLike[str] | None = None) -> Frozen:
        """The rows of a table as files for training, in the node's folder or another one. All
        processes that freeze the same rows share them."""
        return freeze(self, table, None if folder is None else os.fspath(folder))

    def __enter__(self) -> Snapshot:
        return self

    def __exit__(self, *args: object) -> None:
        self.close()

    def __repr__(self) -> str:
        what = f"digest {self.digest[:12]}" if self.digest else f"at {self.version}"
        return f"<meshsync snapshot of {self.space.name!r}, {what}>"


def _close_all() -> None:
    """At the end of the process: peers hear a goodbye, and the log is complete."""
    process_ends()
    for node in list(_open_nodes.values()):
        with contextlib.suppress(BufferError):
            node.close()
    _log.drain()


def _after_fork() -> None:
    global _open_lock
    _core.forked()
    _log.after_fork()
    _open_lock = threading.Lock()
    _open_nodes.clear()


atexit.register(_close_all)
os.register_at_fork(after_in_child=_after_fork)
