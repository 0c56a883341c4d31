# SPDX-License-Identifier: Apache-2.0
"""The functions that take a node's folder, and the registry of this process's open nodes."""

from __future__ import annotations

import atexit
import contextlib
import logging
import os
import threading
import time
import weakref
from collections.abc import Sequence
from typing import Any, Literal, NamedTuple

from . import _archives, _arguments, _core, _encryption, _log, _options, _secrets, _takeover
from ._arguments import DEFAULT, flag, warn
from ._errors import (
    REPAIR,
    SALVAGE,
    Corrupt,
    Error,
    Locked,
    NotFound,
    ReadOnly,
    Refused,
    WrongState,
    mark_exiting,
)
from ._files import Files
from ._node import Node, Space, Table
from ._node_base import NodeBase
from ._progress import Meter, Reporter
from ._pushed_files import is_pushed
from ._secrets import Location, Secret, SecretCommand, SecretFile, Source
from ._user_paths import expanded

_open_lock = threading.Lock()
# The key is the folder and the mode: "owner", "reader", "client" or "auto".
_open_nodes: weakref.WeakValueDictionary[tuple[str, str], Node] = weakref.WeakValueDictionary()


class _Settings(NamedTuple):
    """The checked arguments of open(). Omitted ones are None."""

    folder: str
    options: dict[str, str]
    listen: Sequence[str]
    peers: Sequence[str]
    lan: bool | None
    network: bool | None
    share: bool | Literal["containers"] | None
    source: Source

    @property
    def connects(self) -> bool:
        return bool(self.listen or self.peers or self.lan)


def _find(folder: str, *modes: str) -> Node | None:
    nodes = (_open_nodes.get((folder, mode)) for mode in modes)
    return next((node for node in nodes if node is not None and not node.closed), None)


def is_open(path: str) -> bool:
    """Return whether this process has the node in a folder open."""
    return _find(os.path.realpath(path), "owner", "reader", "client", "auto") is not None


def location_of(folder: str) -> Location | None:
    """Return the key of a folder, if this process has it."""
    nodes = (_find(folder, mode) for mode in ("owner", "auto", "client", "reader"))
    return next((node._location for node in nodes
                 if node is not None and isinstance(node._location, Location)),
                _secrets.received.get(folder))


def _with_known_key(source: Source, path: str | os.PathLike[str]) -> Source:
    for known in () if source.given else (path, location_of(source.folder)):
        if isinstance(known, Location):
            source.key, source.file = known.key or source.key, known.file or source.file
    return source


def _mode(read_only: bool, client: object, texts: dict[str, str]) -> str:
    """Combine the arguments that say how to open the folder."""
    if isinstance(client, str) and client != "auto":
        raise ValueError(f'client must be True, False or "auto", not {client!r}')
    mode = "auto" if client == "auto" else "client" if flag("client", client) else "owner"
    number = texts.pop("mode", None)
    named = None if number is None else ("owner", "reader", "client")[int(number)]
    if named == "owner" and read_only:
        warn("mode=0 has no effect with read_only=True: remove it")
    modes = {mode, named or "owner", "reader" if read_only else "owner"} - {"owner"}
    if len(modes) > 1 or (named == "owner" and mode != "owner"):
        raise ValueError("read_only, client and mode each say how to open the folder: pass only "
                         "one of them")
    return modes.pop() if modes else "owner"


def open(path: str | os.PathLike[str], *, listen: str | Sequence[str] = (),
         peers: str | Sequence[str] = (), lan: bool = DEFAULT, read_only: bool = False,
         network: bool = DEFAULT, client: bool | Literal["auto"] = False,
         share: bool | Literal["containers"] = DEFAULT, secret: Secret = None,
         secret_file: SecretFile = None, secret_command: SecretCommand = None,
         **options: object) -> Node:
    """Open the node in a folder, creating it if necessary.

    If this process already has the folder open, the same Node is returned, with `listen`, `peers`
    and `lan=True` applied to it.

    Args:
        path: The node's folder.
        listen: One or more "host:port" addresses to listen on.
        peers: One or more "host:port" addresses to connect to.
        lan: Discover peers on the local network. Off by default.
        read_only: Open for reading only, which works while another process writes.
        network: Pass False to stay offline.
        client: With True, write through the process that owns the folder. With "auto", own the
            folder if it is free; otherwise be a client, and take over if the owner goes away.
            `listen`, `lan` and the owner's options then apply while this process is the owner.
        share: Pass False to accept no clients while this process owns the folder, or
            "containers" to accept them from other network namespaces too.
        secret: The node's secret, a function that returns it, or PROMPT. The default is the key
            that this process already has, or the systemd credential meshsync.secret.
        secret_file: A file that holds the secret.
        secret_command: A shell command, or a list of arguments, that prints the secret.
        **options: Node options by name, such as store_bytes_max="10GiB", exchange="none" or
            history_ms=timedelta(days=30). With encrypt=True, a new node is encrypted, and an
            unencrypted one is refused. Its cost= is "default", "low" or "minimal".
            advertise="hub.example:7001" states a public address, and proxy="http://host:3128" an
            HTTP proxy. By default, $https_proxy is tried if a direct connection fails.

    Raises:
        Locked: Another process has the folder open for writing.
        Refused: With client=True, no process shared the folder within `busy_wait_ms` (10 s).
        SecretError: The secret is missing or wrong.
        WrongState: A setting conflicts with the folder's owner, or with the node that this process
            already has open.
    """
    folder = os.path.realpath(expanded(os.fspath(path)))
    if not os.fspath(path):
        warn('path="" is treated as the working directory: pass "." for that')
    wanted = _Settings(folder, _options.checked(options), _arguments.texts("listen", listen),
                       _arguments.texts("peers", peers),
                       None if lan is DEFAULT else flag("lan", lan),
                       None if network is DEFAULT else flag("network", network),
                       None if share is DEFAULT else
                       share if share == "containers" else flag("share", share),
                       _with_known_key(Source(folder, secret, secret_file, secret_command), path))
    mode = _mode(flag("read_only", read_only), client, wanted.options)
    if mode == "reader" or wanted.network is False:
        _options.check_offline(mode == "reader", wanted.listen, wanted.peers, wanted.lan,
                               wanted.network)
    if mode == "client" and (wanted.listen or wanted.lan):
        raise ReadOnly(f"{'listen' if wanted.listen else 'lan'} needs the network, which only the "
                       'owner of the folder uses: pass it there, or use client="auto"')
    if mode == "auto" and wanted.share is False:
        raise ValueError('client="auto" needs sharing: remove share=False')
    if mode in ("reader", "client") and wanted.share:
        warn("share=True has no effect on a node that does not own the folder: remove it")
    _encryption.check(wanted.source, wanted.options,
                      mode in ("owner", "auto") and wanted.options.get("create") != "0")
    with _open_lock:
        node = _find(folder, "owner", "auto") if mode in ("owner", "auto") else _find(folder, mode)
        if node is not None and not (mode == "owner" and node.client):
            return _reopen(node, wanted)
        node = (_open_auto(wanted) if mode == "auto" else _open_client(wanted, False)
                if mode == "client" else _open_directly(wanted, mode == "reader"))
        _open_nodes[folder, "owner" if mode == "auto" and not node.client else mode] = node
    return node


def _reopen(node: Node, wanted: _Settings) -> Node:
    owner = node._inner or node
    source = wanted.source
    if source.value is not None or (source.given and source.asks is None
                                    and (source.file, source.command) not in node._sources):
        source.open(_core.Node, {"mode": "1", "log_level": "1"}).close()  # Refuses a wrong secret.
        node._sources.add((source.file, source.command))
    if wanted.share is False and owner._shared:
        raise WrongState(f"share=False cannot be applied: this process already has {node.path} "
                         "open with share=True. Close that node first")
    node._check_reopening(wanted.options, wanted.lan, wanted.network, wanted.connects)
    node._connect(wanted.listen, wanted.peers, wanted.lan)
    if wanted.share and not node.read_only and not node.client:
        owner._share(wanted.share == "containers")
        owner._shared = True
    return node


def _new_node(source: Source, options: dict[str, str], read_only: bool) -> Node:
    _log.start()
    node = source.open(Node, options)
    node.path, node.read_only = source.folder, read_only
    node._sources.add((source.file, source.command))
    if source.key is not None:
        node._location = Location(source.folder, source.file, source.key)
    node._reopen_table, node._reopen_files = _reopen_table, _reopen_files
    node._open_reader = _open_reader
    return node


def _open_directly(wanted: _Settings, read_only: bool) -> Node:
    """Open a folder as its owner, or for reading."""
    folder = wanted.folder
    options = _options.for_new_node(wanted.options, read_only, wanted.network is not False)
    new = [] if read_only else _options.files_to_create(folder)
    node = _new_node(wanted.source, options, read_only)
    try:
        if wanted.network is not False and not read_only:
            node.start()
        node._connect(wanted.listen, wanted.peers, wanted.lan)
        if wanted.share is not False and not read_only:
            _share(node, wanted)
    except BaseException:
        unused = not node.spaces()  # Another process may have created the node meanwhile.
        node.close()
        for made in new if unused else ():
            with contextlib.suppress(OSError):
                (os.rmdir if made == folder else os.remove)(made)
        raise
    return node


def _share(node: Node, wanted: _Settings) -> None:
    try:
        node._share(wanted.share == "containers")
        node._shared = True
    except Error as error:
        if wanted.share:
            raise
        logging.getLogger("meshsync").warning("other processes cannot be clients: %s", error)


def _open_client(wanted: _Settings, takes_over: bool) -> Node:
    node = _new_node(wanted.source, _options.for_client(wanted.options, takes_over), False)
    try:
        _core.Node.start(node)
        node._network = wanted.network is not False
        node._follow_owner(True if wanted.network is None and wanted.connects else wanted.network)
        if takes_over:
            node._options = {**wanted.options, **node._options}
            node._deferred = ([], [], False)
        node._connect(wanted.listen, wanted.peers, wanted.lan)
    except BaseException:
        node.close()
        raise
    return node


def _open_auto(wanted: _Settings) -> Node:
    """Open a folder as its owner or as a client. The owner may start or end at any moment."""
    wait_ms = _core.busy_wait_ms(_options.for_client(wanted.options, True))
    until = time.monotonic() + wait_ms / 1000
    at_once = wanted._replace(options={**wanted.options, "busy_wait_ms": "0"})
    while True:
        try:
            return _open_directly(at_once, False)
        except Locked as locked:
            try:
                # The probe does not wait, because the owner may end without ever sharing.
                wanted.source.open(_core.Node, {"mode": "2", "log_level": "1"}).close()
                if wanted.source.asks and _encryption.protection(wanted.folder).protected:
                    wanted.source(False)  # Ask now, and not in the middle of a takeover.
                node = _open_client(wanted, True)
                break
            except (Refused, NotFound) as error:
                if time.monotonic() >= until:
                    locked.args = error.args if isinstance(error, Refused) else locked.args
                    raise locked from None
        time.sleep(0.02)

    def take_over(client: NodeBase) -> NodeBase:
        assert client._deferred is not None
        listen, peers, lan = client._deferred
        network = wanted.network is not False or client._network
        # A folder that has been deleted must not come back as a new node.
        owner = _open_directly(_Settings(wanted.folder, {**at_once.options, "create": "0"}, listen,
                                         peers, lan, network, True, wanted.source), False)
        client._network = network
        return owner
    _takeover.watch(node, take_over)
    return node


def _pickled_space(node: Node, space: str | tuple[str, str]) -> Space:
    """Find a space by its name and ID. Earlier releases pickled only the name."""
    if isinstance(space, str):
        return node.space(space, create=False)
    for name in sorted(node.spaces(), key=lambda name: name != space[0]):
        if (found := node.space(name, create=False)).id == space[1]:
            return found
    raise NotFound(f"the space {space[0]!r} of this pickle is no longer on the node: join it "
                   "again, or open the table in another space")


def _open_reader(path: str | Location) -> Node:
    """Open a node read-only, because another process may be writing."""
    return open(path, read_only=True)


def _reopen_table(path: str | Location, space: str | tuple[str, str], name: str,
                  *args: Any) -> Table:
    """Unpickle a table."""
    return _pickled_space(_open_reader(path), space).table(name, *args)


def _reopen_files(path: str | Location, name: str | tuple[str, str], table: str,
                  version: str | None) -> Files:
    """Unpickle files. Fetching needs the owner, and without one the stored files can be read."""
    node = _find(os.fspath(path), "owner", "auto", "client")
    if node is None:
        try:
            source = _with_known_key(Source(os.fspath(path)), path)
            source.open(_core.Node, {"mode": "2", "log_level": "1"}).close()  # This does not wait.
            node = open(path, client=True)
        except Refused:
            node = open(path, read_only=True)
    space = _pickled_space(node, name)
    if version is None and is_pushed(space, table):
        return space.files(table)
    return Files(space, table, None if version is None else space.at(version))._inheritable()


def _warn_of_restored(source: Source, was_relay: bool) -> None:
    """Name the state that a restore leaves for the caller to resume."""
    warn = logging.getLogger("meshsync").warning
    has_storage = False
    options = {"mode": "1", "log_level": "1"}
    with contextlib.suppress(Error), _new_node(source, options, True) as node:
        if _core.access_has_tokens(node):
            warn("the API tokens are suspended; 'meshnode token list' lists them, and "
                 "'meshnode token enable NAME' resumes each")
        has_storage = any(node.space(name).storage() for name in node.spaces())
    if _core.maintain("known_peers", source.folder, source) == 0 and not has_storage:
        warn("the restored node knows no peer; unless peers dial it, open it with peers= or "
             "lan=True")
    if was_relay:
        warn("the node was a relay, and a backup has no mailboxes; run 'meshnode relay create "
             "NAME' for each, and have an administrator of its space add the ticket")
    if os.path.exists(os.path.join(source.folder, "folders")):
        warn("the synced folders are paused; add each again to resume it")


def restore(file: str | os.PathLike[str], folder: str | os.PathLike[str], *,
            content_path: str | os.PathLike[str] | None = None,
            progress: Reporter = False, secret: Secret = None, secret_file: SecretFile = None,
            secret_command: SecretCommand = None) -> _archives.BackupReport:
    """Restore a node from a backup file into an empty or missing folder.

    Logs a warning if API tokens are suspended, folders are paused, a relay's mailboxes are lost, or
    the restored node knows no peer. Backups made by releases 0.1 and 0.2 never contain peer
    addresses. A protected node needs the secret that it had then, as in open().

    Args:
        content_path: A new directory for the node's files, if they belong on another disk.
        progress: True to print the progress, or a function that receives it.
    """
    source = Source(expanded(folder), secret, secret_file, secret_command)
    with Meter(progress=progress) as meter:
        counts, was_relay = _core.restore(
            _archives.backup_path(file, "restore"), expanded(folder),
            None if content_path is None else expanded(content_path), meter.options(), source)
    report = _archives.BackupReport(*counts)
    _encryption.check(source, {}, False)
    _archives.warn(report.files_omitted + report.files_missing,
                   "not in the backup; the node fetches those that it wants from its peers")
    _warn_of_restored(source, was_relay)
    return report


def migrate(folder: str | os.PathLike[str], release: str, *, secret: Secret = None,
            secret_file: SecretFile = None, secret_command: SecretCommand = None) -> None:
    """Shrink the data that a node stored in the format of release 0.3 or earlier.

    Args:
        release: "0.4", "0.5" or "0.6", which all do the same.

    Raises:
        ValueError: The release is another one. To return to an earlier release, restore the
            backup from before the upgrade.
        Locked: The node is open in this or another process.
    """
    path = expanded(folder)
    _maintain("migrate", path, Source(path, secret, secret_file, secret_command), release)


def shrink(folder: str | os.PathLike[str], *, secret: Secret = None, secret_file: SecretFile = None,
           secret_command: SecretCommand = None) -> int:
    """Return the free space in a node's store file to the file system.

    Returns:
        The number of bytes freed.

    Raises:
        Locked: The node is open in this or another process.
    """
    path = expanded(folder)
    return _maintain("shrink", path, Source(path, secret, secret_file, secret_command))


def salvage(folder: str | os.PathLike[str], *, secret: Secret = None,
            secret_file: SecretFile = None, secret_command: SecretCommand = None) -> int:
    """Keep the commits before the damage in a closed node's journal, and drop the later ones.

    Returns:
        The number of commits lost since the last call. Peers return the changes that they have.

    Raises:
        Locked: The node is open for writing in this or another process.
        Corrupt: The store cannot be salvaged. `meshnode repair` moves it aside.
    """
    path = expanded(folder)
    try:
        return _maintain("salvage", path, Source(path, secret, secret_file, secret_command))
    except Corrupt as error:
        error.args = (str(error).replace(SALVAGE, REPAIR),)
        raise


def _maintain(action: str, path: str, source: Source, release: str = "") -> int:
    try:
        return _core.maintain(action, path, source, 0, release)
    except Locked as error:  # The usual remedy for this error, read_only=True, does not apply.
        remedy = "call node.close()" if is_open(path) else "close it in the other process"
        error.args = (f"cannot {action} {path} while its node is open: {remedy} first",)
        raise
    finally:
        _log.drain()


def _close_all() -> None:
    """At exit, close all nodes so that peers are notified, and flush the log."""
    mark_exiting()
    for node in list(_open_nodes.values()):
        with contextlib.suppress(BufferError):
            node.close()
    _log.drain()


def _after_fork() -> None:
    global _open_lock
    _core.forked()
    _log.after_fork()
    _open_lock = threading.Lock()
    for node in _open_nodes.values():
        if isinstance(node._location, Location):
            _secrets.received[node.path] = node._location
    _open_nodes.clear()


atexit.register(_close_all)
atexit.register(_core.stream_keep, None)  # This runs first: nobody will read unfinished streams.
os.register_at_fork(after_in_child=_after_fork)
