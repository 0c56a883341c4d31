# SPDX-License-Identifier: Apache-2.0
"""Synced folders, which keep a local directory and a table of files the same."""

from __future__ import annotations

import builtins
import math
import os
import time
from collections.abc import Sequence
from concurrent import futures
from typing import Any, NamedTuple, cast

from . import _arguments, _core
from ._arguments import flag, text
from ._contents import Contents, LocalPath, local_path
from ._deadline import Deadline
from ._errors import Invalid, Timeout, WrongState
from ._progress import Meter, Reporter
from ._space_base import SpaceBase

# These are in the order of the enums of the library and the extension.
_STATES = ("idle", "syncing", "waiting", "unmounted", "failed")
_KINDS = ("conflict", "problem", "held", "pending", "absent", "renamed", "old")
_GET, _RELEASE, _RESTORE, _APPROVE, _PUBLISH = range(5)
_SLICE_MS = 200


class FolderStatus(NamedTuple):
    """The state of a synced folder."""

    state: str
    """"idle", "syncing", "waiting" (until the node has caught up), "unmounted" or "failed"."""
    reason: str
    files: int
    size: int
    pending_files: int
    pending_bytes: int
    absent_files: int
    conflicts: int
    held_deletions: int
    problems: int
    receive_only: bool
    work_done_bytes: int
    """The bytes that were hashed or copied locally since the node was opened."""
    work_total_bytes: int
    """The same, plus the rest of the file that is being read."""


class FolderItem(NamedTuple):
    """A path that Folder.list() reports."""

    kind: str
    path: str
    detail: str
    """The reason for a problem, or the local path of a conflict copy, renamed or old file."""
    size: int


def _report_work(meter: Meter, before: FolderStatus, now: FolderStatus) -> None:
    first = min(before.work_done_bytes, now.work_done_bytes)  # The owner may have restarted.
    meter.report(now.work_done_bytes - first, now.work_total_bytes - first, 0, 0, 0, "")


class Folder:
    """A synced folder. Get one from Space.add_folder() or Space.folders().

    A `pattern` has the wildcards of a .gitignore file, and None selects all paths. The methods that
    take one return the number of files that they affected.
    """

    def __init__(self, space: SpaceBase, table: str, directory: str) -> None:
        self._space, self.table, self.directory = space, table, directory

    def __repr__(self) -> str:
        return f"<meshsync folder {self.directory!r} of table {self.table!r}>"

    def status(self) -> FolderStatus:
        """Return the folder's state and counts."""
        status, unwatched = self._status()
        return status._replace(reason="; ".join(filter(None, (status.reason, unwatched))))

    def _status(self) -> tuple[FolderStatus, str]:
        _, _, state, *rest, unwatched = _core.folder_info(self._space, self.table, 0)
        return FolderStatus(_STATES[state], *rest), unwatched

    def list(self, kinds: str | Sequence[str] = _KINDS[:3]) -> builtins.list[FolderItem]:
        """List paths of the kinds conflict, problem, held, pending, absent, renamed or old."""
        wanted = set(_arguments.texts("kinds", kinds))
        if not wanted <= set(_KINDS):
            raise Invalid(f"invalid kinds={kinds!r}: expected some of {', '.join(_KINDS)}")
        found = _core.folder_list(self._space, self.table,
                                  sum(1 << _KINDS.index(kind) for kind in wanted))
        return [FolderItem(_KINDS[kind.bit_length() - 1], os.fsdecode(path), os.fsdecode(detail),
                           size) for kind, path, detail, size in found]

    def sync(self, *, peers: int = 0, timeout: float | None = None,
             progress: Reporter = False) -> FolderStatus:
        """Wait until local changes are committed and the known, wanted files are in the directory.

        Raises WrongState if a change is held, or a file cannot be committed or installed. `timeout`
        and `progress` work as in Files. With `peers`, also wait until that many nodes keep each
        file, and until those that have the folder have it in their directories.
        """
        peers = _arguments.integer("peers", peers, 0, _arguments.U32_MAX)
        seconds = math.inf if timeout is None else _arguments.timeout("timeout", timeout)
        started = time.monotonic()
        deadline = Deadline(self._space._idle_ms, None if timeout is None else seconds)
        store, last = Contents(self._space), None
        done, before = 0, self._status()[0]
        first = store.status().received_bytes
        with Meter(None, progress) as meter:
            while True:
                try:
                    _core.folder_sync(self._space, self.table, _SLICE_MS)
                    break
                except Timeout as late:
                    status, fetching = self._status()[0], store.status()
                    reason = status.reason or (fetching.reason if status.pending_files else "")
                    if not reason or status != last:
                        deadline.renew()
                    if not deadline.left():
                        if reason not in str(late):
                            late.args = (f"{late}: {reason}",)
                        raise
                # A folder counts only whole files, so the traffic stands in for the partial ones.
                first -= status.size if last is None else 0
                last, total = status, status.size + status.pending_bytes
                done = min(max(done, status.size, fetching.received_bytes - first), total)
                if status.work_done_bytes < status.work_total_bytes and not status.pending_files:
                    _report_work(meter, before, status)
                    continue
                meter.report(done, total, status.files, status.files + status.pending_files,
                             fetching.sources, reason)
            status = self._status()[0]
            meter.report(status.size, status.size, status.files, status.files, 0, "")
        if peers:
            left = None if timeout is None else max(started + seconds - time.monotonic(), 0)
            store._warn_of_relay()
            with Meter(left, progress) as meter:
                _core.folder_wait(self._space, self.table, peers, meter.options())
        return status

    def _command(self, command: int, pattern: str | None) -> int:
        if pattern == "":
            raise Invalid("the pattern is empty: pass None for all files")
        given = b"" if pattern is None else os.fsencode(text("pattern", pattern))
        return _core.folder_command(self._space, self.table, command, given)

    def get(self, pattern: str | None = None) -> int:
        """Request files that a rule leaves out or that were released. sync() waits for them."""
        return self._command(_GET, pattern)

    def release(self, pattern: str | None = None, *, progress: Reporter = False) -> int:
        """Remove files from the directory without deleting them from the table.

        The node first copies the files that it must keep. `progress` cannot cancel that.
        """
        with Meter(None, progress) as meter:
            if meter.callback is None:
                return self._command(_RELEASE, pattern)
            before = self._status()[0]
            with futures.ThreadPoolExecutor(1) as pool:
                call = pool.submit(self._command, _RELEASE, pattern)
                while futures.wait([call], _SLICE_MS / 1000).not_done:
                    _report_work(meter, before, self._status()[0])
            count = call.result()
            _report_work(meter, before, self._status()[0])
            return count

    def restore(self, pattern: str | None = None) -> int:
        """Cancel held deletions, bring back deleted files, or revert the file with this path."""
        return self._command(_RESTORE, pattern)

    def approve(self, pattern: str | None = None, *, publish: bool = False) -> int:
        """Commit held deletions or, with `publish`, the files that are held as possibly stale."""
        return self._command(_PUBLISH if flag("publish", publish) else _APPROVE, pattern)

    def remove(self) -> None:
        """Stop syncing. The files stay in the directory and in the table."""
        _core.folder_remove(self._space, self.table)


class FoldersMixin(SpaceBase):
    """Adds synced folders to Space."""

    def _owned(self) -> SpaceBase:
        """Return this space in the owner, which is a second node after a takeover."""
        inner: Any = self.node._inner
        return self if inner is None else cast(SpaceBase, inner.space(self.name, create=False))

    def add_folder(self, directory: LocalPath, table: str | None = None, *,
                   ignore: str | Sequence[str] = (), all_links: bool | None = None,
                   all_modes: bool | None = None, receive_only: bool | None = None,
                   guard: bool | None = None, guard_bytes: int | str | None = None,
                   work_dir: LocalPath | None = None, reset: bool = False) -> Folder:
        """Keep a directory in sync with a table, in the background, whenever the node is open.

        Both are created if necessary. Repeating the call changes only the options that it gives.
        The process that owns the node does the syncing, which continues after a client has ended.

        Args:
            directory: The local directory.
            table: The name of the table. The default is the name of the directory.
            ignore: Patterns of paths not to sync, in addition to the .meshignore file.
            all_links: Also create symbolic links that point outside the directory.
            all_modes: Sync all nine permission bits, instead of only the execute bit.
            receive_only: Commit no local changes.
            guard: Pass False to give the table no delete guard, and to hold no deletions by size.
            guard_bytes: Hold deletions while the net loss exceeds this size, such as "5GB".
            work_dir: Keep staged and old files there, so that `.meshsync` is only a file.
            reset: Reset the options that are not given, including the ignore patterns.
        """
        if self._in_txn():
            raise WrongState("a folder commits by itself: add it outside `with space.txn()`")
        path, space = local_path(directory), self._owned()
        name = os.path.basename(path) if table is None else text("table", table)
        switches = (None if all_links is None else flag("all_links", all_links),
                    None if all_modes is None else flag("all_modes", all_modes),
                    None if receive_only is None else flag("receive_only", receive_only),
                    None if guard is None else not flag("guard", guard))
        # The bits of meshsync_folder_reset.
        given = sum(2 << i for i, switch in enumerate(switches) if switch is not None)
        links, modes, receives, unguarded = map(bool, switches)
        _core.folder_add(space, name, os.fsencode(path),
                         os.fsencode("\n".join(_arguments.texts("ignore", ignore))),
                         links, modes, receives, unguarded, 31 if flag("reset", reset) else given,
                         0 if guard_bytes is None else
                         _arguments.size("guard_bytes", guard_bytes, 1, 1 << 50),
                         b"" if work_dir is None else os.fsencode(local_path(work_dir)))
        return Folder(space, *_core.folder_info(space, name, 0)[:2])

    def folders(self) -> dict[str, Folder]:
        """Return this node's synced folders by the names of their tables."""
        found: list[Folder] = []
        space = self._owned()
        while info := _core.folder_info(space, None, len(found)):
            found.append(Folder(space, *info[:2]))
        return {folder.table: folder for folder in found}
