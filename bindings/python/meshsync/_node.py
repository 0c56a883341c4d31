# SPDX-License-Identifier: Apache-2.0
"""Nodes, spaces and snapshots."""

from __future__ import annotations

import atexit
import base64
import contextlib
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from datetime import datetime, timedelta
from html import escape
from typing import Any, TypeVar

from . import _access, _arguments, _core, _log, _options, _policy, _schema, _times, _versions
from ._arguments import DEFAULT, U32_MAX, flag, integer, warn
from ._conflicts import Contested, Written
from ._errors import (Exists, Invalid, MergeMissing, NotFound, ReadOnly, Refused, Timeout,
                      WrongState, WrongType, process_ends)
from ._escape import escaped
from ._frozen import Frozen, freeze
from ._history import Reason, version_of
from ._table import _COUNTER, _MAP, _REGISTER, _SET, ByColumn, Counters, Key, Maps, Sets, Table
from ._txn import Txn
from ._values import from_us
from ._watch import Watch

_TYPES = {_REGISTER: "table", _COUNTER: "counters", _SET: "sets", _MAP: "maps"}
_CUSTOM = 5
_VIEWS = {"last": 1, "all": 2, "max": 3, "min": 4}
_SLICE_S = 0.1
_TXN_TIMEOUT_S = 30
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
    try:
        return bytes.fromhex(space_id) in base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
    except ValueError:
        return False


def open(path: str | os.PathLike[str], *, listen: str | Sequence[str] = (),
         peers: str | Sequence[str] = (), lan: bool = DEFAULT, read_only: bool = False,
         network: bool = DEFAULT, **options: object) -> Node:
    """Opens the node in a folder, and makes it when there is none.

    `listen` and `peers` are addresses, "host:port". `lan=True` finds others on the local network.
    `read_only=True` reads beside a process that writes. `network=False` talks to nobody. Further
    options have the names of the C library's, such as store_bytes_max="10GiB".

    A folder that this process has open gives the same node. `listen`, `peers` and `lan=True` are
    added to it; a setting that contradicts it raises WrongState."""
    folder = os.path.realpath(os.path.expanduser(os.fspath(path)))
    if not os.fspath(path):
        warn('path="" is treated as the working directory: pass "." for that')
    listen, peers = _arguments.texts("listen", listen), _arguments.texts("peers", peers)
    finds = None if lan is DEFAULT else flag("lan", lan)
    online = None if network is DEFAULT else flag("network", network)
    texts = _options.checked(options)
    read_only = flag("read_only", read_only)
    if "mode" in texts and read_only and not int(texts["mode"]):
        warn("mode=0 has no effect with read_only=True: remove it")
    read_only = read_only or bool(int(texts.get("mode", 0)))
    if read_only or online is False:
        _options.check_offline(read_only, listen, peers, finds, online)
    with _open_lock:
        node = _open_nodes.get((folder, read_only))
        if node is not None and not node.closed:
            node._check_reopening(texts, finds, online, bool(listen or peers or finds))
            node._connect(listen, peers, finds)
            return node
        texts = _options.for_new_node(texts, read_only, online is not False)
        new = [] if read_only else _options.files_to_create(folder)
        _log.start()
        node = Node(folder, texts)
        node.path, node.read_only = folder, read_only
        try:
            if online is not False and not read_only:
                node.start()
            node._connect(listen, peers, finds)
        except BaseException:
            unused = not node.spaces()  # Another process may have created the node meanwhile.
            node.close()
            for made in new if unused else ():
                with contextlib.suppress(OSError):
                    (os.rmdir if made == folder else os.remove)(made)
            raise
        _open_nodes[folder, read_only] = node
    return node


class Node(_core.Node):
    """One replica with its identity, store and network. Close it, or use it in `with`."""

    path: str
    read_only: bool

    def __init__(self, path: str, options: dict[str, str]) -> None:
        del path  # The extension has read it.
        self._options = options
        self._network = False
        self._finds_on_lan = False
        self._spaces_open: weakref.WeakValueDictionary[str, Space] = weakref.WeakValueDictionary()
        self._merges: dict[str, tuple[int, Merge]] = {}
        self._addresses: dict[str, str] = {}

    def _check_reopening(self, options: dict[str, str], lan: bool | None, network: bool | None,
                         connects: bool) -> None:
        """Refuses arguments of open() that contradict this node. None: not given."""
        def is_open(how: str) -> str:
            return f"this process already has {self.path} open with {how}. Close that node first"

        if not self.read_only:
            if network is not None and network != self._network:
                raise WrongState(f"network={network} cannot be applied: "
                                 + is_open(f"network={self._network}"))
            if network is None and not self._network and connects:
                raise WrongState("listen, peers and lan need the network: "
                                 + is_open("network=False"))
            if lan is False and self._finds_on_lan:
                raise WrongState(f"lan=False cannot be applied: {is_open('lan=True')}")
        _options.check_open_node(options, self._options, self.path, self.read_only, self._network)
        if network is None and not self._network and not self.read_only:
            warn(f"the node stays offline: {is_open('network=False')}, or pass network=False")

    def _connect(self, listen: Sequence[str], peers: Sequence[str], lan: bool | None) -> None:
        """Dials last, so that no peer is contacted when an address cannot be bound."""
        for address in listen:
            self.listen(address)
        if lan and not self._finds_on_lan:
            self._lan()
            self._finds_on_lan = True
        known = {peer["address"] for peer in self.peers()} if len(peers) > 1 else set()
        with contextlib.ExitStack() as undo:
            for address in dict.fromkeys(peers):
                self._peer(address)
                if address not in known:
                    undo.callback(self.remove_peer, address)
            undo.pop_all()

    def start(self) -> None:
        """Turns on the network of a node that was opened with `network=False`."""
        super().start()
        self._network = True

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
        if not self._network:
            warn("add_peer() has no effect while the network is off: call node.start()")

    def remove_peer(self, address: str) -> None:
        """Stops to dial a peer."""
        self._peer(address, False)

    def peers(self) -> list[dict[str, Any]]:
        """What this node knows of its peers: id, address, state, lag, behind, rtt_us, error, and
        refusals, a list of dicts with space, direction, reason and message."""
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

    def space(self, name: str, *, create: bool = True, version: int = DEFAULT) -> Space:
        """The space of that name. When it is missing it is made, with this device as its
        administrator and without a recovery key. With `version=1` it is made without
        administrators, and nodes of release 0.1 can join it."""
        if version is not DEFAULT:
            if version not in (1, 2):
                raise ValueError(f"version is 1 or 2, not {version!r}")
            version = integer("version", version, 1, 2)
        makes = flag("create", create) and not self.read_only
        if makes and version == 1:
            with contextlib.suppress(Exists):
                _core.access_create(self, name, 1, False)
        space = self._space_of(name, 1 if makes else 0, None)
        if version is not DEFAULT and version != (found := space.info()["space_version"]):
            warn(f"version={version} has no effect: space {name!r} exists and has version {found}. "
                 + ("space.upgrade() raises it" if found == 1 else "Use another name"))
        return space

    def create_administered(self, name: str, *, compactable: bool = DEFAULT,
                            strict: bool = True) -> tuple[Space, _access.RecoveryKey]:
        """Makes a space, and returns it with its recovery key, which nobody can get again: whoever
        has its text rules the space. In a `strict` one only administrators change policies and
        erase, and it keeps all history for good unless it is `compactable`. Else it is as space()
        makes it."""
        strict = flag("strict", strict)
        compacts = not strict if compactable is DEFAULT else flag("compactable", compactable)
        if not strict and not compacts:
            warn("compactable=False has no effect with strict=False: only a strict space keeps all "
                 "history")
        key = _access.RecoveryKey(
            _core.access_create(self, name, 2 if strict else 0, strict and compacts))
        return self.space(name, create=False), key

    def join(self, ticket: str, name: str | None = None, *, wait: float | None = None) -> Space:
        """Joins a space with a ticket; one that this node has joined already is returned. A new
        ticket replaces one that was refused, and raises Refused if this device was removed. With
        `wait`, returns when its data is here, and raises Timeout after so many seconds."""
        if wait is False:
            warn("wait=False is treated as None: pass a number of seconds, or None")
        seconds = None if wait is None or wait is False else _arguments.timeout("wait", wait)
        if (seconds is not None and not self._network and not self.read_only
                and self._joined_with(ticket) is None):
            raise Refused("wait needs the network, and this node has network=False: join without "
                          "wait, or call node.start()")
        try:
            space = self._space_of(name, 2, str(ticket))
        except Exists:
            known = self._joined_with(ticket)  # A program that is started again joins again.
            if known is None:
                raise
            space = known
            if name is not None:  # Joining again keeps the name that its data has.
                with contextlib.suppress(Exists):
                    space = self._space_of(None, 2, str(ticket))
        if name is not None and name != space.name:
            warn(f"name={name!r} has no effect: this node has already joined the space as "
                 f"{space.name!r}")
        if seconds is not None:
            space._wait_for(space._first, seconds, "no data of the space")
        return space

    def _joined_with(self, ticket: str) -> Space | None:
        spaces = (self.space(name, create=False) for name in self.spaces())
        return next((space for space in spaces if _names(ticket, space.id)), None)

    def merge(self, name: str, version: int = 1) -> Callable[[_F], _F]:
        """Registers a merge function for this node: it gets the list of values that were written
        at the same time, and returns what reads show. It must depend on nothing else."""
        if _arguments.text("name", name) in _VIEWS:
            raise Invalid(f"merge={name!r} selects a built-in rule, so a function of that name "
                          "would never run: choose another name")
        version = integer("version", version, 0, U32_MAX)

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

    def _must_write(self, name: str, there: dict[str, Any] | None, kind: int,
                    merge: str | None = None) -> bool:
        """Whether a collection must be created or given another merge rule. Raises if it cannot."""
        if there is not None and there["type"] != kind:
            raise WrongType(f"{name!r} is there already, as {_TYPES[there['type']]}: use "
                            f"space.{_TYPES[there['type']]}({name!r})")
        if there is not None:
            if merge is None or self._view_of(merge) == (
                    there["view"], there["merge"] or None, there["merge_version"]):
                return False
            if merge == "last":
                if there["view"] == _VIEWS["last"]:
                    return False
                raise Invalid(f"table {name!r} has another merge rule, and merge='last' does not "
                              "reset it: omit merge, or use `meshnode collection --view lww`")
            if self.node.read_only:
                raise ReadOnly(f"table {name!r} has another merge rule than {merge!r}, and a "
                               "read-only node cannot change it: omit merge")
        if self.node.read_only:
            if merge not in (None, "last"):
                warn(f"merge={merge!r} has no effect: table {name!r} does not exist, and a "
                     "read-only node cannot create it")
            return False
        txn = self._joined.get()
        if txn is not None and txn.has_read:
            raise WrongState(f"{name!r} does not exist yet, and this transaction has read "
                             "already, so it could not write there: open it before")
        return True

    def _view_of(self, merge: str | None) -> tuple[int, str | None, int]:
        """A merge rule as the library has it: view, name of the function, its version."""
        if merge is None or merge in _VIEWS:
            return _VIEWS[merge or "last"], None, 0
        if merge not in self.node._merges:
            raise MergeMissing(f"no merge function {merge!r}: register it with @node.merge, or "
                               f"take one of {', '.join(_VIEWS)}")
        return _CUSTOM, merge, self.node._merges[merge][0]

    def _ready(self, name: str, kind: int, merge: str | None = None) -> dict[str, Any] | None:
        """Makes a collection that is missing; one that is there keeps its view unless another is
        asked for."""
        view = self._view_of(merge)
        there = self._collection(name)
        if not self._must_write(name, there, kind, merge):
            return there
        self._create(name, kind, *view)
        return self._collection(name)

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
              merge: str | None = None, by_column: bool = DEFAULT) -> Table:
        """A table; it is made when it is missing.

        With a schema, {"column": kind}, it has rows. `merge` says what reads show where several
        places wrote at once: "last" (the default), "max", "min", "all", or a function's name.
        With `by_column=True` that is said of each column, not of whole rows: two places can change
        different columns of one row at once, and the last writer of a column wins. It costs several
        times as much; a table that was made so stays so."""
        there = self._collection(name)
        wanted = None if schema is None else _schema.columns_of(schema)
        asked = None if by_column is DEFAULT else flag("by_column", by_column)
        if asked or self._is_by_column(there):
            if asked is False:
                warn(f"by_column=False has no effect: table {name!r} is stored by column")
            return self._table_by_column(name, wanted, merge, there)
        return self._table(name, wanted, merge, None)

    def _is_by_column(self, facts: dict[str, Any] | None) -> bool:
        """Maps have a schema only when they are rows."""
        return (facts is not None and facts["type"] == _MAP
                and _schema.stored(self, facts["name"]) is not None)

    def _table_by_column(self, name: str, wanted: _schema.Columns | None, merge: str | None,
                         there: dict[str, Any] | None) -> Table:
        if merge not in (None, "last"):
            raise Invalid(f"table {name} is stored by column, where the last writer of a column "
                          f"wins: it cannot have merge={merge!r}")
        if there is not None and not self._is_by_column(there):
            raise WrongType(f"{name!r} is there already, as {_TYPES[there['type']]}: rows by "
                            "column need a table of their own")
        if there is None and wanted is None:
            raise Invalid(f"table {name} needs a schema to be stored by column")
        self._must_write(name, there, _MAP)
        # Others take it for maps until they know its schema, which therefore comes first.
        columns = _schema.agree(self, name, wanted)
        self._ready(name, _MAP)
        return ByColumn._make(self, name, None, None, columns)

    def _table(self, name: str, wanted: _schema.Columns | None, merge: str | None,
               snapshot: Snapshot | None) -> Table:
        if wanted is not None and self._collection(name) is not None and merge is not None:
            _schema.extends(name, _schema.stored(self, name), wanted)  # Before the rule changes.
        facts = self._ready(name, _REGISTER, merge)
        columns = (_schema.agree(self, name, wanted) if snapshot is None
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

    def txn(self, *, peers: int = 0, timeout: float = _TXN_TIMEOUT_S, why: str | None = None,
            job: str | None = None, run: str | None = None, inputs: Sequence[str] = (),
            notes: Mapping[str, str] | None = None, ttl: _policy.Span | None = None,
            mass: bool = False) -> Txn:
        """A transaction: `with space.txn():` makes all writes inside visible at once, everywhere.
        With `peers=k` it ends when k peers have it on disk, or raises Timeout. `why`, the `job`
        with its `run`, the `inputs` from which the data was made, and `notes` are kept with it:
        table.history(key) shows them. Values that are put inside end after `ttl`, a timedelta or
        seconds. `mass=True` says that all it deletes is meant: no guard refuses it."""
        peers = integer("peers", peers, 0, U32_MAX)
        if peers:
            timeout = _arguments.timeout("timeout", timeout)
        elif timeout != _TXN_TIMEOUT_S:
            warn("timeout has no effect without peers: it limits only the wait for them")
        txn = Txn(self, peers, timeout)
        txn._ttl_ms = None if ttl is None else _policy.ttl_ms(ttl)
        txn._mass = flag("mass", mass)
        for pair in (notes or {}).items():
            _arguments.texts("notes", pair)
        txn._reason = Reason(why, job, run, _arguments.texts("inputs", inputs), notes or None)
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
             why: str | None = None, dry_run: bool = False,
             mass: bool = False) -> _versions.Undone:
        """Takes a mistake back at all nodes: a commit, by its version; all that came here since a
        version (`to`); or what a device wrote, or anybody, in a time. Newer writes stay.
        `dry_run=True` only tells what it would do. A delete guard raises Refused, also in a dry
        run, unless `mass=True`."""
        return _versions.undo(self, commit, to, device, (since, until),
                              (table, prefix, why, flag("dry_run", dry_run)), flag("mass", mass))

    def compact(self, *, keep: timedelta | float | str | None = None,
                dry_run: bool = False) -> _versions.Compacted:
        """Forgets changes of which nothing lives any more, at this node only, so that new data can
        use their room on disk. Versions of the last `keep` stay readable, and so do tags.
        `dry_run=True` only tells what holds."""
        return _versions.compact(self, _times.duration("keep", keep), flag("dry_run", dry_run))

    def erase(self, table: str | None = None, *keys: str | bytes | tuple[str | bytes, ...],
              why: str | None = None) -> _versions.Erased:
        """Deletes keys of a table, and destroys all values that they ever had: at all nodes, also
        in histories and tags. Nothing takes that back. A tuple names a field of a map. Without
        arguments it tells whether an erasure still waits for an administrator."""
        if table is None and keys:
            raise Invalid("keys were given without a table: name the table to erase them from")
        if table is None and why is not None:
            warn("why has no effect without keys to erase")
        return _versions.erase(self, table, keys, why)

    @property
    def digest(self) -> str:
        """Equal at two nodes exactly when they have the same data."""
        return self._digest()

    @property
    def version(self) -> str:
        """Names all that is here now; at another place: space.wait(version)."""
        return self._version()

    def refusal(self) -> dict[str, str] | None:
        """Why this device is not admitted to the space (space, direction, reason, message), or
        None if it is. The last reason that a peer gave survives a restart."""
        return self._refusal()

    def _wait_for(self, there: Callable[[int], bool], timeout: float, late: str) -> None:
        """Asks in slices, so that Ctrl-C is answered."""
        until = time.monotonic() + timeout
        while True:
            left = until - time.monotonic()
            if there(int(max(0.0, min(_SLICE_S, left)) * 1000)):
                return
            if left <= 0:
                refusal = self.refusal()
                why = "node.peers() tells who is in touch"
                if refusal is not None and refusal["reason"] != "not-synced":
                    why = refusal["message"]
                raise Timeout(f"{late} after {timeout:g} s: {why}")

    def wait(self, version: str | None = None, *, timeout: float = 30, peers: int = 0,
             agreed: bool = False) -> None:
        """Returns when this node has a version, and with `peers=k` when k peers have it, too. With
        `agreed` these, at least one, must have shown the same content by digest, which they do once
        nothing was written for 2 seconds. After a Timeout the version stays valid."""
        timeout = _arguments.timeout("timeout", timeout)
        peers, agreed = integer("peers", peers, 0, U32_MAX), flag("agreed", agreed)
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
        timeout = _arguments.timeout("timeout", timeout)

        def there(wait_ms: int) -> bool:
            peers = [peer for peer in self.node.peers() if peer["spaces"]]
            if peers and all(peer["state"] == "live" and not peer["behind"] for peer in peers):
                return True
            time.sleep(min(wait_ms, 20) / 1000)
            return False
        self._wait_for(there, timeout, "no peer has sent all that it has")

    def watch(self, *, since: str | None = None, node_events: bool = False) -> Watch:
        """All that is written in the space; see Table.watch()."""
        return Watch(self, None, None, since, flag("node_events", node_events))

    def conflicts(self) -> Iterator[Contested]:
        """Where several places wrote at once, and nobody has decided yet."""
        return self.snapshot().conflicts()

    # Members.

    def invite(self, *, expires: timedelta | datetime | str | None = None, uses: int | None = None,
               role: str | None = None, mine: bool = False) -> Ticket:
        """A ticket. Whoever has its text may join the space. Where administrators decide, it can be
        for a number of devices (`uses`), as "reader", "writer" or "member" (`role`); or for another
        device of yours (`mine`): one, within ten minutes, unless you say something else."""
        if uses is not None:
            uses = integer("uses", uses, 1, _arguments.U64_MAX)
        mine = flag("mine", mine)
        return Ticket(_access.ticket(self, _arguments.expiry_ms(expires), uses, role, mine))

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
        self._leave(flag("erase", erase))
        self.node._spaces_open.pop(self.id, None)

    def __repr__(self) -> str:
        return f"<meshsync space {self.name!r}>"

    def _repr_html_(self) -> str:
        """What a notebook shows: the tables, and the peers with what they lack."""
        def table(names: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
            lines = ["".join(f"<th>{name}</th>" for name in names)]
            lines += ["".join(f"<td>{escape(escaped(str(cell)))}</td>" for cell in row)
                      for row in rows]
            return "<table>" + "".join(f"<tr>{line}</tr>" for line in lines) + "</table>"

        tables = [(facts["name"], _TYPES.get(facts["type"], "other"), facts["entries"],
                   facts["digest"][:12]) for facts in self._collections()
                  if facts["name"] != _schema.TABLE]
        peers = [(peer["address"], peer["state"], "unknown" if peer["lag"] is None else peer["lag"])
                 for peer in self.node.peers()]
        return (f"<b>{escape(escaped(self.name))}</b>, digest {self.digest[:12]}, "
                f"{sum(1 for _ in self.conflicts())} conflicts"
                + table(("table", "kind", "values", "digest"), tables)
                + table(("peer", "state", "changes it lacks"), peers))


_P = TypeVar("_P", Counters, Sets, Maps)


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
        if folder == "":
            warn('folder="" is treated as None, the folder of the node')
        return freeze(self, table, None if folder is None else os.fspath(folder))

    def __enter__(self) -> Snapshot:
        return self

    def __exit__(self, *args: object) -> None:
        self.close()

    def __repr__(self) -> str:
        what = f"digest {self.digest[:12]}" if self.digest else f"at {escaped(self.version)}"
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
