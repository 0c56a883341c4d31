# SPDX-License-Identifier: Apache-2.0
"""The public classes Node, Space, Snapshot and Table.

These classes create and refer to one another, so they share a module. Their other methods come from
base classes and mixins in lower layers, one module per subject.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import itertools
import os
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from datetime import datetime, timedelta
from html import escape
from typing import Any, TypeVar

from . import _access, _archives, _arguments, _core, _diff, _schema, _tags
from ._arguments import DEFAULT, flag, integer, warn
from ._branch import BranchMixin
from ._bundles import BundlesMixin
from ._cluster import ClusterMixin
from ._compaction import CompactionMixin
from ._conflicts import Contested, Written, is_dropped, read_siblings
from ._contents import Contents
from ._counters_sets_maps import CountersBase, MapsBase, SetsBase
from ._create_table import CreateTableMixin
from ._erasure import ErasureMixin, dependents, log_notes
from ._errors import (
    Exists,
    Invalid,
    MergeMissing,
    NotFound,
    ReadOnly,
    Refused,
    WrongState,
    WrongType,
)
from ._escape import escaped
from ._federated import BudgetMixin, FederatedMixin
from ._files import Files
from ._folders import FoldersMixin
from ._freeze import freeze
from ._frozen import Frozen
from ._history import converter, version_of
from ._lineage import LineageMixin
from ._mailboxes import MailboxesMixin
from ._messages import counted
from ._node_base import VIEWS, Merge, NodeBase
from ._policy import PolicyMixin
from ._profile import ProfileMixin, SnapshotProfileMixin
from ._progress import Meter, Reporter
from ._pushed_files import PushedFiles, check_own, exact, is_pushed
from ._rollout import RolloutMixin
from ._rules import RulesMixin, SnapshotRulesMixin
from ._space_storage import StorageMixin, encoded_url
from ._table import _COUNTER, _MAP, _REGISTER, _SET, ByColumnBase
from ._text import Lists, TextConflict, Texts
from ._txn import TxnMixin
from ._undo import UndoMixin
from ._user_paths import expanded
from ._values import from_us
from ._watch import Watch

_TYPES = {_REGISTER: "table", _COUNTER: "counters", _SET: "sets", _MAP: "maps"}
_CONTENTS = {_REGISTER: "a table of values", _COUNTER: "a table of counters",
             _SET: "a table of sets", _MAP: "a table of maps"}
_CUSTOM = 5  # MESHSYNC_VIEW_CUSTOM


class Ticket(str):
    """A ticket with which a device can join a space.

    The ticket is a secret: str() and print() reveal it, but repr() does not.
    """

    def __repr__(self) -> str:
        return "<meshsync ticket: print() shows its text>"

    @property
    def addresses(self) -> list[str]:
        """The addresses that the holder will dial. Without any, the holder must add a peer."""
        found: list[str] = []
        while (address := _core.ticket_address(self.strip(), len(found))) is not None:
            found.append(address)
        return found


def _ticket_bytes(ticket: str) -> bytes:
    text = str(ticket).strip()[4:]
    try:
        return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
    except ValueError:
        return b""


def _is_ticket_for(ticket: str, space_id: str) -> bool:
    """Return whether a ticket belongs to the space with this ID."""
    return bytes.fromhex(space_id) in _ticket_bytes(ticket)


def _names_storage(ticket: str) -> bool:
    """Test the flag in the first byte; see docs/internals/ticket.md."""
    return any(flags & 0x20 for flags in _ticket_bytes(ticket)[:1])


class Node(MailboxesMixin, BudgetMixin, NodeBase):
    """One replica, with its own identity, store and network connections.

    Create it with meshsync.open(). Call close() when done, or use it as a context manager.
    """

    _reopen_table: Callable[..., Table]
    """Unpickles a table. open() sets it, because this module cannot import open()."""
    _open_reader: Callable[[Any], Node]
    """Opens the replica of a Dask worker. open() sets it too."""

    def __init__(self, path: str, options: dict[str, str], supplier: object = None) -> None:
        super().__init__(path, options, supplier)
        self._spaces_open: weakref.WeakValueDictionary[str, Space] = weakref.WeakValueDictionary()

    def _space_of(self, name: str | None, how: int, ticket: str | None) -> Space:
        current_txn: ContextVar[_core.Txn | None] = ContextVar("meshsync_txn", default=None)
        space = Space(self, name, how, ticket, current_txn)
        space.node = self
        space._current_txn = current_txn
        space.name, space.id = space._name_and_id()
        # Keep one object per space, because the object tracks the current transaction.
        return self._spaces_open.setdefault(space.id, space)

    def space(self, name: str, *, create: bool = True, version: int = DEFAULT,
              require_label: str | None = None) -> Space:
        """Return the space with this name, creating it if necessary.

        A new space has this device as its administrator, and has no recovery key.

        Args:
            name: The name of the space.
            create: Pass False to raise NotFound instead of creating the space.
            version: 2 to create a strict space that can be compacted, or 3 for one that release 0.5
                can join. The default is 4, in which rows merge by cell.
            require_label: A label such as "eu". The space then sends data only to devices that were
                granted it. Raises Invalid if the space exists and does not require this label.
        """
        asked = 0 if version is DEFAULT else integer("version", version, 1, 4)
        if asked == 1:
            raise ValueError("version can only be 2, for a strict space, 3 or 4")
        creates = flag("create", create) and not self.read_only
        if creates and (asked or require_label is not None):
            with contextlib.suppress(Exists):
                _core.access_create(self, name, asked, asked == 2, require_label, False)
        space = self._space_of(name, 1 if creates else 0, None)
        if require_label is not None and space.info()["label"] != require_label:
            raise Invalid(f"space {name!r} exists and does not require the label "
                          f"{require_label!r}: create a space with another name")
        if asked and (found := space.info()["space_version"]) != asked:
            warn(f"version={asked} has no effect: space {name!r} exists and has version {found}")
        return space

    def create_administered(self, name: str, *, compactable: bool = DEFAULT, strict: bool = True,
                            require_label: str | None = None) -> tuple[Space, _access.RecoveryKey]:
        """Create a space that has a recovery key.

        Args:
            name: The name of the space.
            compactable: Allow a strict space to be compacted. By default it keeps all history
                forever.
            strict: Allow only administrators to change policies and erase values. With False, the
                space behaves like one created by space().
            require_label: See space().

        Returns:
            The space and its recovery key. The key cannot be retrieved later, and anyone who has it
                can take control of the space.
        """
        strict = flag("strict", strict)
        compacts = not strict if compactable is DEFAULT else flag("compactable", compactable)
        if not strict and not compacts:
            warn("compactable=False has no effect with strict=False: only a strict space keeps all "
                 "history")
        key = _access.RecoveryKey(
            _core.access_create(self, name, 2 if strict else 0, strict and compacts, require_label,
                                True))
        return self.space(name, create=False), key

    def recover_storage(self, name: str, url: str | os.PathLike[str], key: str, *,
                        label: str | None = None) -> Space:
        """Get a space back from its bucket or directory, and become one of its administrators.

        Args:
            name: The local name for the space.
            url: Where the storage is.
            key: The recovery key from create_administered().
            label: The label that the space requires.
        """
        _core.storage_recover(self, name, encoded_url(url), str(key), label)
        return self.space(name, create=False)

    def adopt_bundle(self, file: str | os.PathLike[str], name: str, *, trust: bool = False,
                     progress: Reporter = False) -> Space:
        """Create a space from a bundle, without a ticket, to verify and read its history.

        The space never syncs, but apply_bundle() adds later bundles to it. Anyone can make a
        bundle, so compare the space's id and digest with values from a source that you trust.

        Args:
            name: The local name for the space.
            trust: Accept the bundle's claim that values in it were erased.
            progress: True to print the progress, or a function that receives it.
        """
        flags = _archives.TRUSTED if flag("trust", trust) else 0
        with Meter(progress=progress) as meter:
            report = _archives.BundleReport(
                *_core.bundle_adopt(self, expanded(file), name, meter.options(flags)))
        _archives.warn(report.files_missing, "not in the bundle; create it with content=True")
        return self.space(name, create=False)

    def join(self, ticket: str, name: str | None = None, *, wait: float | None = None) -> Space:
        """Join a space with a ticket, and return the space.

        If this node has already joined, the existing space is returned. If peers refused the
        earlier ticket, the node tries again with this ticket.

        Args:
            ticket: A ticket from Space.invite().
            name: The local name of the space, if it should differ from the name in the ticket.
            wait: Wait up to this many seconds for the first sync. None returns immediately.

        Raises:
            Refused: This device was revoked from the space.
            Timeout: The first sync did not finish within `wait` seconds.
        """
        if wait is False:
            warn("wait=False is treated as None: pass a number of seconds, or None")
        seconds = None if wait is None or wait is False else _arguments.timeout("wait", wait)
        if (seconds is not None and not self._network and not self.read_only
                and self._joined_with(ticket) is None and not _names_storage(ticket)):
            raise Refused("wait needs the network, and this node has network=False: join without "
                          "wait, or call node.start()")
        try:
            space = self._space_of(name, 2, str(ticket))
        except Exists:
            known = self._joined_with(ticket)  # A restarted program repeats its join() call.
            if known is None:
                raise
            space = known
            if name is not None:  # Rejoin under the name that the space already has.
                with contextlib.suppress(Exists):
                    space = self._space_of(None, 2, str(ticket))
        if name is not None and name != space.name:
            warn(f"name={name!r} has no effect: this node has already joined the space as "
                 f"{space.name!r}")
        if seconds is not None:
            if (not self._network and not self.read_only and space.storage()
                    and not space.catch_up_state().caught_up):
                space.sync_storage(files=False, timeout=seconds)
            has_route = Ticket(ticket).addresses or space.storage()
            hint = "" if has_route else " (the ticket has no address)"
            space._wait_for(space._wait_synced, seconds, "first sync not finished" + hint)
        return space

    def _joined_with(self, ticket: str) -> Space | None:
        spaces = (self.space(name, create=False) for name in self.spaces())
        return next((space for space in spaces if _is_ticket_for(ticket, space.id)), None)

    def __enter__(self) -> Node:
        return self

    def __exit__(self, *args: object) -> None:
        self.close()


@functools.lru_cache  # Tables share a query view only if they have the same function.
def _missing_merge(name: str, merge: str, wanted: int) -> Merge:
    def missing(values: list[Any]) -> Any:
        raise MergeMissing(f"table {name} has {len(values)} concurrent values at one key, but "
                           f"its merge function {merge!r}, version {wanted}, is not "
                           "registered: register it with @node.merge before you open the table")
    return missing


class Space(TxnMixin, PolicyMixin, _tags.TagsMixin, UndoMixin, CompactionMixin, ErasureMixin,
            BundlesMixin, FoldersMixin, BranchMixin, RulesMixin, ProfileMixin, RolloutMixin,
            FederatedMixin, LineageMixin, StorageMixin, CreateTableMixin["Table"],
            _access.AccessMixin):
    """A replicated dataset that its member devices share. Get one from Node.space() or join()."""

    node: Node

    # Tables.

    def _must_write(self, name: str, existing: dict[str, Any] | None, kind: int,
                    merge: str | None = None) -> bool:
        """Return whether a collection must be created or given a new merge rule.

        Raises if the write is needed but not possible. `existing` holds the properties of the
        collection, or is None if the collection does not exist.
        """
        if existing is not None and existing["type"] != kind:
            raise WrongType(f"{name!r} already exists as {_CONTENTS[existing['type']]}: use "
                            f"space.{_TYPES[existing['type']]}({name!r}), or choose another name")
        if existing is not None:
            if merge is None or self._view_of(merge) == (
                    existing["view"], existing["merge"] or None, existing["merge_version"]):
                return False
            if merge == "last" and existing["view"] == VIEWS["last"]:
                return False
            if self.node.read_only:
                raise ReadOnly(f"table {name!r} has a merge rule other than {merge!r}, and a "
                               "read-only node cannot change it: omit merge")
        if self.node.read_only:
            if merge not in (None, "last"):
                warn(f"merge={merge!r} has no effect: table {name!r} does not exist, and a "
                     "read-only node cannot create it")
            return False
        txn = self._txn()
        if txn is not None and txn.has_read:
            raise WrongState(f"{name!r} cannot be created or changed now, because this transaction "
                             "has already read data: open it before the first read")
        return True

    def _view_of(self, merge: str | None) -> tuple[int, str | None, int]:
        """Convert a merge rule to the library's (view, function name, function version)."""
        if merge is None or merge in VIEWS:
            return VIEWS[merge or "last"], None, 0
        if merge not in self.node._merges:
            raise MergeMissing(f"no merge function {merge!r}: register it with @node.merge, or use "
                               f"one of {', '.join(VIEWS)}")
        return _CUSTOM, merge, self.node._merges[merge][0]

    def _ensure(self, name: str, kind: int) -> None:
        """Create a collection of counters, sets or maps if it is missing."""
        if self._must_write(name, self._collection(name), kind):
            self._create(name, kind, *self._view_of(None), True)

    def _merged_value(self, snapshot: Any, name: str, key: Any,
                      default: Any = None) -> Any:
        """Read a key with its table's merge function, for a diff or a watch."""
        merge = self._merge_of(name, self._collection(name))
        table = Table._make(self, name, snapshot, merge)
        if not table._describe()[1]:
            return table.get(key, default)
        # The key names a cell. As in its row, no merge function applies.
        values = [value for value, _, _ in table._entry(key, False)[1][1]]
        return default if not values else values if merge is list else values[-1]

    def _merge_of(self, name: str, info: dict[str, Any] | None) -> Merge | None:
        if info is None or info["view"] not in (VIEWS["all"], _CUSTOM):
            return None
        if info["view"] == VIEWS["all"]:
            return list
        merge, wanted = info["merge"], info["merge_version"]
        version, function = self.node._merges.get(merge, (0, None))
        if function is not None and version == wanted:
            return function
        return _missing_merge(name, merge, wanted)

    def table(self, name: str, schema: Mapping[str, Any] | None = None, *,
              key: Mapping[str, Any] | None = None, merge: str | None = None,
              by_column: bool = DEFAULT, widen: bool = False) -> Table:
        """Open a table, creating it if necessary.

        Args:
            name: The name of the table.
            schema: A mapping from column names to types, such as {"delay": "f4"}. With a schema,
                each value is a row. Columns are matched by name, and new ones are added.
            key: The columns of a typed key, such as {"id": "i8"}. By default, keys are strings.
            merge: How reads combine concurrent values: "last", "max", "min", "all", or the name of
                a function registered with Node.merge(). None keeps the table's rule, which is
                "last" for a new table.
            by_column: Before space version 4, store each column separately, so that nodes can
                change different columns of a row concurrently. Later spaces always allow that.
            widen: Let `schema` give existing columns wider types, such as "f8" or "str" for "i8".
                All stored values must fit exactly.

        Raises:
            WrongType: The name belongs to another collection type, or a column or the key has
                another type in the table.
            MergeMissing: `merge` names a function that is not registered.
        """
        columns = () if schema is None else _schema.columns_of(schema)
        parts = () if key is None else _schema.key_of(key)
        if shared := dict(columns).keys() & dict(parts):
            raise Invalid(f"{sorted(shared)} is in both key and schema: remove it from the schema")
        if (widen := flag("widen", widen)) and not columns:
            raise Invalid("widen=True needs a schema: give the wider types")
        view = self._view_of(merge)
        existing = self._collection(name)
        kind = self._table_class(name, existing, by_column, bool(columns))
        if kind is ByColumn and merge not in (None, "last"):
            raise Invalid(f"table {name} is stored by column, where the last writer of a column "
                          f"wins: it cannot have merge={merge!r}")
        rule = None if kind is ByColumn or existing is None and merge == "last" else merge
        writes = self._must_write(name, existing, existing["type"] if existing else _REGISTER, rule)
        txn = self._txn()
        # Columns that cannot be recorded now are recorded with the first row that uses them.
        records = bool(columns or parts) and not self.node.read_only and not (txn and txn.has_read)
        if writes and rule is not None:
            # Fail before changing the rule.
            kind._make(self, name, None, None, columns, parts, widen=widen)
            self._create(name, _REGISTER, *view, existing is None)
            existing = self._collection(name)
        function = self._merge_of(name, existing)
        try:
            table = kind._make(self, name, None, function, columns, parts,
                               records or writes and existing is None, widen)
        except Refused:  # A device that may only read can still open a table.
            if existing is None or widen:
                raise
            table = kind._make(self, name, None, function, columns, parts)
        if columns:
            table._warn_of_former_names()
        self._review_rules(table)
        return table

    def _table_class(self, name: str, existing: dict[str, Any] | None, by_column: bool,
                     has_schema: bool) -> type[Table]:
        """Return the class of a table, and check it against the `by_column` argument."""
        asked = None if by_column is DEFAULT else flag("by_column", by_column)
        if asked and (existing is None or existing["type"] == _REGISTER) and (
                self.info()["space_version"] >= 4):
            asked = None  # Every table merges by cell.
        if existing is None:
            if asked and not has_schema:
                raise Invalid(f"table {name} needs a schema to be stored by column")
            return ByColumn if asked else Table
        described, stored = (converter(self, name)._describe()
                             if existing["type"] in (_REGISTER, _MAP) else (None, False))
        if stored and described is not None and (described.names or described.key):
            if asked is False:
                warn(f"by_column=False has no effect: table {name!r} is stored by column")
            return ByColumn
        if asked and existing["clash"] and existing["type"] == _REGISTER:
            warn(f"by_column=True has no effect: another node concurrently created table {name!r} "
                 "with packed rows")
        elif asked:
            raise WrongType(f"{name!r} already exists and is not stored by column (space.tables() "
                            f"lists it as {_TYPES[existing['type']]}): choose another name")
        if described is None or not described.names:
            self._must_write(name, existing, _REGISTER)  # Raises for another collection type.
        return Table

    def drop(self, name: str, *, why: str | None = None, mass: bool = False) -> str:
        """Delete a table with its rows and columns, and return the version after that.

        Tags and earlier versions still have the table. Rows that another node writes concurrently
        survive, and the table then exists again. If Ctrl-C interrupts the call, repeat it.

        Args:
            name: The name of the table.
            why: The reason, stored with the commits.
            mass: Allow deleting more keys than the table's delete guard permits.
        """
        if self._in_txn():
            raise WrongState("drop() commits by itself: call it outside `with space.txn()`")
        table = _core.Table(self, _arguments.text("name", name), None, None, None)
        _, notes = dependents(self, name)
        version = table._drop(why, flag("mass", mass))
        log_notes(notes)
        return version

    def counters(self, name: str) -> Counters:
        """Open a collection of counters, creating it if necessary."""
        self._ensure(name, _COUNTER)
        return self._open_collection(Counters, name, None)

    def sets(self, name: str) -> Sets:
        """Open a collection of string sets, creating it if necessary."""
        self._ensure(name, _SET)
        return self._open_collection(Sets, name, None)

    def maps(self, name: str) -> Maps:
        """Open a collection of nested maps, creating it if necessary."""
        self._ensure(name, _MAP)
        return self._open_collection(Maps, name, None)

    def lists(self, name: str) -> Lists:
        """Open a collection of lists that merge concurrent edits, creating it if necessary."""
        self._ensure(name, _MAP)
        return Lists._make(self, name, None)

    def texts(self, name: str) -> Texts:
        """Open a collection of texts that merge concurrent edits, creating it if necessary."""
        self._ensure(name, _MAP)
        return Texts._make(self, name, None)

    def _open_collection(self, kind: type[_P], name: str, snapshot: Snapshot | None) -> _P:
        table = kind(self, name, snapshot, None, None)
        table.space, table._snapshot = self, snapshot
        return table

    def tables(self) -> dict[str, str]:
        """Return the name and type of each collection: "table", "counters", "sets" or "maps"."""
        return {info["name"]: _TYPES.get(info["type"], "other")
                for info in self._collections() if info["name"] != _schema.TABLE}

    # Files.

    def files(self, name: str) -> Files:
        """Open a table as a tree of files of any size, creating it if necessary.

        The table "files" of a pushed path is read-only, and shows the version "main". In a
        project, that holds for the table of each path.
        """
        if is_pushed(self, name):
            return PushedFiles(self, name)._inheritable()
        is_new = self._collection(name) is None
        self.table(name)
        return Files(self, name, None, is_new)._inheritable()

    @property
    def contents(self) -> Contents:
        """The bytes of the space's files on this node, and the rules for fetching them."""
        return Contents(self)

    # Snapshots and changes.

    def snapshot(self) -> Snapshot:
        """Return a consistent, read-only view of the current data."""
        self._version()  # Merges many heads now, so that the snapshot has a portable version.
        snapshot = self._unnamed_snapshot()
        snapshot.version, snapshot.digest = snapshot._info()
        return snapshot

    def _unnamed_snapshot(self) -> Snapshot:
        """Return a snapshot without a version and a digest, which never costs a commit."""
        snapshot = Snapshot(self)
        snapshot.space = self
        return snapshot

    def at(self, version: str | datetime) -> Snapshot:
        """Return a snapshot of a past version.

        Args:
            version: A tag, the version of a write, event or history entry, or a time such as
                "2026-07-01T12:00Z". A tag gives the same data on every node. A version or a time
                gives the data that this node had at that point.

        Raises:
            Forgotten: This node has compacted that version.
        """
        wanted = exact(self, version) if isinstance(version, str) else version
        tag = _tags.resolve(self, wanted) if isinstance(wanted, str) else None
        name = tag.name if tag is not None else version_of(wanted)
        snapshot = Snapshot(self, name)
        snapshot.space, snapshot.version, snapshot._opened_at = self, str(version), name
        snapshot.digest, snapshot.tag = ("", "") if tag is None else (tag.digest, tag.name)
        return snapshot

    def diff(self, before: str | datetime | None, after: str | datetime | None = None, *,
             table: str | None = None, prefix: Any = "") -> Iterator[_diff.Difference]:
        """Iterate over the differences between two versions, ordered by table and key.

        Args:
            before: The first version, in any form that at() accepts, or None for the current data.
            after: The second version, or None for the current data.
            table: Compare only this table.
            prefix: Compare only keys with this prefix.
        """
        return _diff.diff(self, before, after, table, prefix)

    def watch(self, *, since: str | None = None, node_events: bool = False) -> Watch:
        """Watch the writes to all tables of the space.

        Args:
            since: The cursor to resume after. See Table.watch().
            node_events: Also report events of the node, such as "peer_up" and "synced".
        """
        return Watch(self, None, None, since, flag("node_events", node_events))

    def conflicts(self) -> Iterator[Contested | TextConflict]:
        """Iterate over the keys that have unresolved concurrent values, and then the texts."""
        return itertools.chain(self._unnamed_snapshot().conflicts(), self.text_conflicts())

    def text_conflicts(self) -> list[TextConflict]:
        """Return the texts of all collections in which concurrent edits overlap."""
        return [conflict for texts in self._as_texts() for conflict in texts.conflicts()]

    def _merge_older_rows(self) -> None:
        """Merge the rows from before version 4, whose edited cells only their history shows."""
        for name in self.tables():
            if (info := self._collection(name)) and info["view"] == VIEWS["last"] and (
                    info["type"] == _REGISTER and converter(self, name)._describe()[0].names):
                self.table(name).merge_conflicts()

    def _as_texts(self) -> list[Texts]:
        return [Texts._make(self, name, None) for name in self.tables()
                if (info := self._collection(name)) and info["type"] == _MAP
                and not converter(self, name)._describe()[0].names]

    # Membership.

    def invite(self, *, expires: timedelta | datetime | str | None = None, uses: int | None = None,
               role: str | None = None, mine: bool = False) -> Ticket:
        """Create a ticket. Anyone who has the ticket can join the space.

        `uses`, `role` and `mine` require a space of version 2.

        Args:
            expires: When the ticket expires, as a duration, a time or "never". By default it
                expires after 24 hours.
            uses: The maximum number of devices that the ticket admits.
            role: The role of the admitted devices: "reader", "writer", "pusher" or "member".
            mine: Invite another device of your own. The ticket then defaults to one use within ten
                minutes.
        """
        if uses is not None:
            uses = integer("uses", uses, 1, _arguments.U64_MAX)
        mine = flag("mine", mine)
        return Ticket(_access.ticket(self, _arguments.expiry_ms(expires), uses, role, mine))

    def create_read_key(self, name: str) -> Ticket:
        """Create a secret with which any number of jobs can pull(). They do not become members."""
        return Ticket(_core.job_key(self, _arguments.text("name", name), False, False))

    def create_write_key(self, name: str) -> Ticket:
        """Create a secret with which any number of jobs can pull() and push()."""
        return Ticket(_core.job_key(self, _arguments.text("name", name), True, False))

    def revoke_read_key(self, name: str) -> None:
        """Revoke all read keys and write keys that have this name."""
        _core.job_key(self, _arguments.text("name", name), False, True)

    def leave(self, *, erase: bool = False, force: bool = False) -> None:
        """Stop syncing the space. The local data is kept unless `erase` is true.

        It first delivers unsent changes and files, and raises WrongState if this node may still
        have the only copy of some data. Without `erase`, that applies only if there are other
        members and this device may write. `force` leaves without any delivery.
        """
        self._leave(flag("erase", erase), flag("force", force))
        self.node._spaces_open.pop(self.id, None)

    def _repr_html_(self) -> str:
        """Render the tables and the peers' replication lag for a notebook."""
        def table(names: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
            lines = ["".join(f"<th>{name}</th>" for name in names)]
            lines += ["".join(f"<td>{escape(escaped(str(cell)))}</td>" for cell in row)
                      for row in rows]
            return "<table>" + "".join(f"<tr>{line}</tr>" for line in lines) + "</table>"

        def columns(info: dict[str, Any]) -> str:
            if info["type"] not in (_REGISTER, _MAP):
                return ""
            kinds = converter(self, info["name"])._describe()[0].kinds
            return ", ".join(f"{name}: {kind}" for name, kind in kinds)

        tables = [(info["name"], _TYPES.get(info["type"], "other"), info["entries"],
                   info["digest"][:12], columns(info)) for info in self._collections()
                  if info["name"] != _schema.TABLE]
        peers = [(peer["address"], peer["state"], "unknown" if peer["lag"] is None else peer["lag"])
                 for peer in self.node.peers()]
        return (f"<b>{escape(escaped(self.name))}</b>, digest {self.digest[:12]}, "
                + counted(sum(1 for _ in self._unnamed_snapshot().conflicts())
                          + len(self.text_conflicts()), "conflict")
                + table(("table", "kind", "values", "digest", "columns"), tables)
                + table(("peer", "state", "changes it lacks"), peers))


class Table(ClusterMixin):
    """A mutable mapping from keys to values, or to rows if the table has a schema.

    Get one from Space.table() to use the latest data, or from `snapshot[name]` to read a snapshot.
    A table can be pickled, and is then reopened read-only in the process that loads it.
    """

    space: Space
    _snapshot: Snapshot | None

    def __reduce__(self) -> tuple[Callable[..., Any], tuple[Any, ...]]:
        if self._snapshot is not None:
            raise TypeError("cannot pickle a table of a snapshot: use snapshot.freeze()")
        node = self.space.node
        return node._reopen_table, (node._location, (self.space.name, self.space.id), self.name,
                                    dict(self._given) or None)


class ByColumn(ByColumnBase, Table):
    """A table that stores each column of a row separately.

    Nodes that concurrently change different columns of a row do not conflict. Assigning a row
    writes only the columns that differ from the stored row.
    """


class Counters(CountersBase):
    """A mapping from keys to counters that any node can add to. A missing key reads as 0."""

    space: Space


class Sets(SetsBase):
    """A mapping from keys to sets of strings. A missing key reads as an empty set."""

    space: Space


class Maps(MapsBase):
    """A mapping from keys to nested maps, whose fields are written independently."""

    space: Space


_P = TypeVar("_P", Counters, Sets, Maps)


class Snapshot(SnapshotRulesMixin, SnapshotProfileMixin):
    """A consistent, read-only view of a space. `snapshot[name]` returns one of its collections."""

    space: Space

    def __getitem__(self, name: str) -> Any:
        info = self.space._collection(name)
        if info is None or info["type"] in (_REGISTER, _MAP):
            table = Table._make(self.space, name, self, self.space._merge_of(name, info))
            described, by_column = table._describe()
            if by_column and described.names:
                return ByColumn._make(self.space, name, self, None)
            if described.names:
                return table
            if info is not None and info["type"] == _REGISTER:
                # Rows that were written before the table got its columns are read with those.
                now = converter(self.space, name)._describe()[0]
                later = tuple(pair for pair in now.kinds if pair[0] not in now.clashes)
                return (Table._make(self.space, name, self, table._merge, later)
                        if later and now.key == described.key else table)
            if info is None and table:  # The table has been dropped since.
                return self.space._open_collection(Maps, name, self) if by_column else table
        if info is None:
            raise NotFound(f"space {self.space.name} has no table {name!r}: it has "
                           f"{', '.join(self.space.tables()) or 'none'}")
        if info["type"] == _COUNTER:
            return self.space._open_collection(Counters, name, self)
        if info["type"] == _SET:
            return self.space._open_collection(Sets, name, self)
        return self.space._open_collection(Maps, name, self)

    def conflicts(self) -> Iterator[Contested]:
        """Iterate over the keys that have unresolved concurrent values."""
        tables = functools.cache(lambda name: converter(self.space, name, self))
        for name, stored in self._conflicts():
            if isinstance(stored, tuple) and is_dropped(tables(name), stored[1]):
                continue
            key = tables(name)._unpack(stored)
            seen, siblings = read_siblings(tables(name), key)
            yield Contested(self.space, name, key,
                            [Written(value, device, from_us((hlc >> 16) * 1000))
                             for value, device, hlc in siblings], seen)

    def lists(self, name: str) -> Lists:
        """Return the lists of a collection, for reading."""
        return Lists._make(self.space, self[name].name, self)

    def texts(self, name: str) -> Texts:
        """Return the texts of a collection, for reading."""
        return Texts._make(self.space, self[name].name, self)

    def files(self, name: str) -> Files:
        """Return the files of a table, for reading."""
        if not isinstance(found := self[name], Table):
            raise WrongType(f"{name!r} cannot hold files: it is {found!r}")
        check_own(self.space, name, self.tag)
        return Files(self.space, name, self)._inheritable()

    def freeze(self, table: str, folder: str | os.PathLike[str] | None = None) -> Frozen:
        """Export a table to memory-mapped files for model training.

        Processes that freeze the same rows share the same files.

        Args:
            table: The name of a table whose values are rows.
            folder: Where to store the export. The default is "frozen" in the node's folder.
                An encrypted node requires a directory outside its folder.
        """
        if folder == "":
            warn('folder="" is treated as None, the folder of the node')
        return freeze(self, self[table], None if folder is None else os.fspath(folder))

    def __enter__(self) -> Snapshot:
        return self

    def __exit__(self, *args: object) -> None:
        self.close()
