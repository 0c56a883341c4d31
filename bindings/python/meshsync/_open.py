# SPDX-License-Identifier: Apache-2.0
"""The functions that take a node's folder, and the registry of this process's open nodes."""

from __future__ import annotations

import atexit
import contextlib
import logging
import os
import threading
import weakref
from collections.abc import Sequence
from typing import Any

from . import _arguments, _core, _log, _options
from ._arguments import DEFAULT, flag, warn
from ._errors import Locked, mark_exiting
from ._node import Node, Table

_open_lock = threading.Lock()
_open_nodes: weakref.WeakValueDictionary[tuple[str, bool], Node] = weakref.WeakValueDictionary()


def is_open(path: str) -> bool:
    """Return whether this process has the node in a folder open."""
    nodes = (_open_nodes.get((os.path.realpath(path), read_only)) for read_only in (False, True))
    return any(node is not None and not node.closed for node in nodes)


def open(path: str | os.PathLike[str], *, listen: str | Sequence[str] = (),
         peers: str | Sequence[str] = (), lan: bool = DEFAULT, read_only: bool = False,
         network: bool = DEFAULT, **options: object) -> Node:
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
        **options: Node options by name, such as store_bytes_max="10GiB", exchange="none" or
            history_ms=timedelta(days=30).

    Raises:
        Locked: Another process has the folder open for writing.
        WrongState: A setting conflicts with the node that this process already has open.
    """
    folder = os.path.realpath(os.path.expanduser(os.fspath(path)))
    if not os.fspath(path):
        warn('path="" is treated as the working directory: pass "." for that')
    listen, peers = _arguments.texts("listen", listen), _arguments.texts("peers", peers)
    discovers = None if lan is DEFAULT else flag("lan", lan)
    online = None if network is DEFAULT else flag("network", network)
    texts = _options.checked(options)
    read_only = flag("read_only", read_only)
    if "mode" in texts and read_only and not int(texts["mode"]):
        warn("mode=0 has no effect with read_only=True: remove it")
    read_only = read_only or bool(int(texts.get("mode", 0)))
    if read_only or online is False:
        _options.check_offline(read_only, listen, peers, discovers, online)
    with _open_lock:
        node = _open_nodes.get((folder, read_only))
        if node is not None and not node.closed:
            node._check_reopening(texts, discovers, online, bool(listen or peers or discovers))
            node._connect(listen, peers, discovers)
            return node
        texts = _options.for_new_node(texts, read_only, online is not False)
        new = [] if read_only else _options.files_to_create(folder)
        _log.start()
        node = Node(folder, texts)
        node.path, node.read_only = folder, read_only
        node._reopen_table = _reopen_table
        try:
            if online is not False and not read_only:
                node.start()
            node._connect(listen, peers, discovers)
        except BaseException:
            unused = not node.spaces()  # Another process may have created the node meanwhile.
            node.close()
            for made in new if unused else ():
                with contextlib.suppress(OSError):
                    (os.rmdir if made == folder else os.remove)(made)
            raise
        _open_nodes[folder, read_only] = node
    return node


def _reopen_table(path: str, space: str, name: str, *args: Any) -> Table:
    """Unpickle a table. The node is opened read-only, because another process may be writing."""
    return open(path, read_only=True).space(space).table(name, *args)


def restore(file: str | os.PathLike[str], folder: str | os.PathLike[str]) -> None:
    """Restore a node from a backup file into an empty or missing folder.

    Logs a warning if the restored node knows no peer. Backups made by releases 0.1 and 0.2 never
    contain peer addresses.
    """
    _core.restore(os.fspath(file), os.path.expanduser(folder))
    if _core.known_peers(os.path.expanduser(folder)) == 0:
        logging.getLogger("meshsync").warning(
            "the restored node knows no peer; unless peers dial it, open it with peers= or "
            "lan=True")


def shrink(folder: str | os.PathLike[str]) -> int:
    """Return the free space in a node's store file to the file system.

    Returns:
        The number of bytes freed.

    Raises:
        Locked: The node is open in this or another process.
    """
    path = os.path.expanduser(folder)
    try:
        return _core.shrink(path)
    except Locked as error:  # The usual remedy for this error, read_only=True, does not apply.
        remedy = "call node.close()" if is_open(path) else "close it in the other process"
        error.args = (f"cannot shrink {path} while its node is open: {remedy} first",)
        raise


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
    _open_nodes.clear()


atexit.register(_close_all)
os.register_at_fork(after_in_child=_after_fork)
