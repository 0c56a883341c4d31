# SPDX-License-Identifier: Apache-2.0
"""The part of Node that needs no Space: identity, networking, backup and merge functions."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from . import _archives, _arguments, _core, _options
from ._arguments import U32_MAX, integer, warn
from ._deadline import STALL_S, WHILE_MOVING
from ._errors import Error, Invalid, WrongState
from ._outlook import Outlook, SyncReport, outlook_of
from ._progress import Meter, Reporter
from ._secrets import Location
from ._user_paths import expanded

Merge = Callable[[list[Any]], Any]
_F = TypeVar("_F", bound=Merge)
# The built-in merge rules, with their values in the library's enum meshsync_view.
VIEWS = {"last": 1, "all": 2, "max": 3, "min": 4}


def _expanded(address: str) -> str:
    """Expand "~" in the path of a Unix socket."""
    if isinstance(address, str) and address.startswith("unix:~"):
        return "unix:" + expanded(address.removeprefix("unix:"))
    return address


class NodeBase(_core.Node):
    """Base class of Node, for the modules that cannot import _node.py without a cycle."""

    path: str
    read_only: bool
    _reopen_files: Callable[..., Any]
    """Unpickles files. open() sets it, because this module cannot import open()."""

    def __init__(self, path: str, options: dict[str, str], supplier: object = None) -> None:
        del supplier  # Already consumed by _core.Node.__new__().
        self._location: str | Location = path  # What a worker process passes to open().
        self._sources: set[object] = set()  # Files and commands that have unlocked this node.
        self._options = options
        self._network = False
        self._lan_enabled = False
        self._merges: dict[str, tuple[int, Merge]] = {}
        self._view_limits: dict[tuple[str, str], int] = {}  # By space id and table.
        self._addresses: dict[str, str] = {}
        self._shared = False
        # A client="auto" node applies these when it takes over: listen, peers and lan.
        self._deferred: tuple[list[str], list[str], bool] | None = None
        self._inner: NodeBase | None = None  # The owner that such a node has then opened.
        self._closing = threading.RLock()

    @property
    def client(self) -> bool:
        """Whether this node sends its writes to another node, which owns the folder."""
        return self._options.get("mode") == "2" and self._inner is None

    def owner(self) -> dict[str, Any] | None:
        """Describe the process that has the folder open for writing, or return None.

        The keys are pid, program, shared and network. A read-only node learns only the first two.
        """
        return self._owner()

    def check(self) -> None:
        """Check that the node can still store data, as for a liveness probe. A full disk passes.

        Raises:
            WrongState: The node must be closed and opened again, as after its files were replaced.
            ReadOnly: The node is read-only, so it cannot tell.
            Error: The disk is failing. The node resumes when the disk works again.
        """
        self._check_health()

    def close(self) -> None:
        """Close the node. If it owns the folder, its clients wait for the next owner.

        An owner with its network on first gives uploads to a storage up to 20 seconds, and logs a
        warning if changes remain.
        """
        with self._closing:
            try:
                with contextlib.suppress(Error):  # Closing logs it, but cannot be interrupted.
                    _core.storage_drain(self)
            finally:
                super().close()
                self._location = os.fspath(self._location)  # Wipes the key.
                if self._inner is not None and self.closed:
                    self._inner.close()

    def _follow_owner(self, network: bool | None) -> None:
        """Adopt the owner's network setting, which decides where a client's writes go."""
        owner = self._owner()
        if owner is None or not owner["shared"]:
            return
        if network is not None and network != owner["network"]:
            raise WrongState(f"network={network} cannot be applied: process {owner['pid']} "
                             f"({owner['program']}) owns {self.path} with "
                             f"network={owner['network']}. Omit network, or end that process first")
        self._network = owner["network"]

    def _check_reopening(self, options: dict[str, str], lan: bool | None, network: bool | None,
                         connects: bool) -> None:
        """Reject open() arguments that conflict with this open node. Omitted ones are None."""
        def is_open(how: str) -> str:
            return f"this process already has {self.path} open with {how}. Close that node first"

        if self.client:
            self._follow_owner(True if network is None and connects else network)
            if lan is False and self._deferred is not None and self._deferred[2]:
                raise WrongState(f"lan=False cannot be applied: {is_open('lan=True')}")
            _options.check_open_node(options, self._options, self.path, self._deferred is None,
                                     self._network)
            return
        if self._inner is not None:
            self._inner._check_reopening(options, lan, network, connects)
            return
        if not self.read_only:
            if network is not None and network != self._network:
                raise WrongState(f"network={network} cannot be applied: "
                                 + is_open(f"network={self._network}"))
            if network is None and not self._network and connects:
                raise WrongState("listen, peers and lan need the network: "
                                 + is_open("network=False"))
            if lan is False and self._lan_enabled:
                raise WrongState(f"lan=False cannot be applied: {is_open('lan=True')}")
        _options.check_open_node(options, self._options, self.path, self.read_only, self._network)
        if network is None and not self._network and not self.read_only:
            warn(f"the node stays offline: {is_open('network=False')}, or pass network=False")

    def _connect(self, listen: Sequence[str], peers: Sequence[str], lan: bool | None) -> None:
        """Listen, then dial, so that no peer is contacted if an address cannot be bound."""
        if self._inner is not None:
            self._inner._connect(listen, peers, lan)
            return
        if self._deferred is not None:
            self._deferred = ([*dict.fromkeys((*self._deferred[0], *listen))],
                              [*dict.fromkeys((*self._deferred[1], *peers))],
                              self._deferred[2] or bool(lan))
            listen, lan = (), None
        for address in listen:
            self.listen(address)
        if lan and not self._lan_enabled:
            self._lan()
            self._lan_enabled = True
        known = {peer["address"] for peer in self.peers()} if len(peers) > 1 else set()
        with contextlib.ExitStack() as undo:
            for address in dict.fromkeys(map(_expanded, peers)):
                self._peer(address)
                if address not in known:
                    undo.callback(self.remove_peer, address)
            undo.pop_all()

    def start(self) -> None:
        """Start networking on a node that was opened with `network=False`."""
        if self.client:
            self._follow_owner(True)
        elif self._inner is not None:
            self._inner.start()
        else:
            super().start()
        self._network = True

    @property
    def id(self) -> str:
        """The public key of this device, in hexadecimal."""
        return self._id()

    @property
    def addresses(self) -> list[str]:
        """The addresses that this node listens on, with the ports actually bound."""
        return list((self._inner or self)._addresses.values())

    def listen(self, address: str) -> str:
        """Listen on a "host:port" address, and return it with the port actually bound."""
        if self._inner is not None:
            return self._inner.listen(address)
        address = _expanded(address)
        if address not in self._addresses:
            self._addresses[address] = self._listen(address)
        return self._addresses[address]

    def add_peer(self, address: str) -> None:
        """Connect to a peer at "host:port", and reconnect whenever the connection ends."""
        self._peer(_expanded(address))
        if not self._network:
            warn("add_peer() has no effect while the network is off: call node.start()")

    def remove_peer(self, address: str) -> None:
        """Stop dialing a peer."""
        self._peer(_expanded(address), False)

    def meter(self, mode: str) -> None:
        """Change the option `metered` of the open node to "off", "critical" or "notes"."""
        number = _options.named("metered", _arguments.text("mode", mode))
        if self.read_only:
            raise WrongState("a read-only node does not sync: open it without read_only=True")
        self._meter(number)
        if not self.client:
            (self._inner or self)._options["metered"] = str(number)

    def sync(self, *, budget: int | str | None = None, timeout: float | None = None) -> SyncReport:
        """Sync a metered node once with its peers and relays. The call cannot be interrupted.

        Args:
            budget: The limit for each direction, at least 1 kB, in bytes or such as "2MB".
            timeout: When to stop, in seconds. By default, after 30 seconds without progress.

        Raises:
            Timeout: Nobody was reached, or something remains although there is no budget.
        """
        limit = 0 if budget is None else _arguments.size("budget", budget, 1000, 1 << 40)
        if timeout is None:
            return SyncReport(*self._sync(limit, WHILE_MOVING + int(STALL_S * 1000)))
        seconds = _arguments.timeout("timeout", timeout)
        if seconds > 86400:
            raise Invalid(f"timeout={timeout!r} is too long: a sync takes at most one day")
        return SyncReport(*self._sync(limit, int(max(seconds, 0) * 1000)))

    def outlook(self) -> Outlook:
        """Forecast when the store is full and the backlog is empty, and report unusual activity."""
        return outlook_of(self._outlook())

    def peers(self) -> list[dict[str, Any]]:
        """Return the status of each peer as a dict.

        The keys are id, address, state, lag, behind, rtt_us, spaces, error and refusals. `refusals`
        is a list of dicts with the keys space, direction, reason and message.
        """
        return self._others(False)

    def members(self) -> list[dict[str, Any]]:
        """Return a dict for each known node in any of this node's spaces.

        The keys are id, addresses, state, self, since_ms and reason.
        """
        return self._others(True)

    def backup(self, file: str | os.PathLike[str], *, content: bool | None = None,
               anyway: bool = False, progress: Reporter = False) -> _archives.BackupReport:
        """Write a backup of the whole node, with its identity key and its files, to a new file.

        Args:
            content: False leaves out the bytes of files. True also downloads those of a storage
                or a cold tier.
            anyway: Leave out files that are damaged or gone, instead of raising NotFound. Also
                accept that a file of a synced folder is being rewritten. Otherwise the output is
                written and usable, but the call raises WrongState, which names the file.
            progress: True to print the progress, or a function that receives it.
        """
        flags = _archives.content_flags(content, anyway)
        with Meter(progress=progress) as meter:
            report = _archives.BackupReport(
                *_core.backup(self, _archives.backup_path(file, "backup"), meter.options(flags)))
        _archives.warn_left_out(report)
        return report

    def apply_bundle(self, file: str | os.PathLike[str], *, trust: bool = False,
                     progress: Reporter = False) -> _archives.BundleReport:
        """Verify and apply the changes and files of a bundle. The node must have joined its space.

        Raises NotFound if some changes need an earlier bundle. Apply that, and then this one again.

        Args:
            trust: Accept the bundle's claim that values in it were erased.
            progress: True to print the progress, or a function that receives it.
        """
        flags = _archives.TRUSTED if _arguments.flag("trust", trust) else 0
        with Meter(progress=progress) as meter:
            report = _archives.BundleReport(
                *_core.bundle_apply(self, expanded(file), meter.options(flags)))
        _archives.warn(report.files_omitted, "skipped, which this node does not reference or want")
        _archives.warn(report.files_missing, "still missing; call request_bundle() here, and "
                       "answer it with create_bundle(since=...)")
        return report

    def spaces(self) -> list[str]:
        """Return the names of this node's spaces."""
        return self._spaces()

    def merge(self, name: str, version: int = 1) -> Callable[[_F], _F]:
        """Return a decorator that registers a merge function on this node.

        The function receives the list of concurrent values of a key, and returns the value that
        reads should see. Its result must depend only on that list.

        Args:
            name: The name to pass as `merge` to Space.table().
            version: The version of the function. It must match the version stored with the table.
        """
        if _arguments.text("name", name) in VIEWS:
            raise Invalid(f"merge={name!r} selects a built-in rule, so a function of that name "
                          "would never run: choose another name")
        version = integer("version", version, 0, U32_MAX)

        def register(function: _F) -> _F:
            self._merges[name] = (version, function)
            return function
        return register

    def __repr__(self) -> str:
        state = (", closed" if self.closed else ", read only" if self.read_only
                 else ", client" if self.client else "")
        return f"<meshsync node {self.path!r}{state}>"
