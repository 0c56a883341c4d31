# SPDX-License-Identifier: Apache-2.0
"""Push and pull: exact versions of a directory or file, pinned in Git."""

from __future__ import annotations

import logging
import os
from collections.abc import Sequence
from typing import Any, cast, overload

from . import _arguments, _core, _log, _open, _secrets
from ._contents import LocalPath
from ._errors import Error, SecretError
from ._escape import escaped
from ._node import Node
from ._path_report import PathDiff, PathReport, diff_of, error_of, report_of
from ._progress import Meter, Reporter
from ._user_paths import expanded

# In the order of their bits and numbers in workcopy.h.
_FLAGS = ("force", "detach", "copy_links", "merge", "allow_erased", "dry_run", "offline", "approve",
          "no_files", "replace_unpulled", "fetch", "lines")
_PHASES = ("connecting", "reading", "recording", "sending", "fetching", "installing")
_TIMEOUT_MS_MAX = 36_525 * 86_400_000  # The library's longest duration.
_NOTED_FILES_MAX = 20  # In a traceback. The error's reports have the others.


def _path(path: LocalPath | None) -> bytes | None:
    return None if path is None else os.fsencode(os.path.expanduser(path))


def _text(name: str, value: str | None) -> bytes | None:
    if value is not None and not isinstance(value, str):  # Its repr could show a key or a ticket.
        raise TypeError(f"{name} must be a str, not {type(value).__name__}")
    return None if value is None else value.encode()


def _milliseconds(name: str, seconds: float | None) -> int:
    """The library takes 0 for its default."""
    return 0 if seconds is None else int(
        min(max(_arguments.timeout(name, seconds) * 1000, 1), _TIMEOUT_MS_MAX))


def _supply_secret(is_new: bool) -> object:
    if _secrets._credential() is None:
        raise SecretError("the node is locked: pass node=meshsync.open(folder, secret=...)")
    return _secrets.Source("")(is_new)


class _Phases:
    """Passes the library's progress to a meter, one phase after another."""

    def __init__(self, meter: Meter) -> None:
        self._meter, self._path, self._name = meter, b"", ""
        self._bytes = self._files = 0

    def __call__(self, path: bytes, phase: int, done: int, total: int, done_files: int,
                 files: int) -> None:
        if (self._path, self._name) != (path, _PHASES[phase - 1]):
            if path == self._path:  # A pull of all pins also moves on after a failure.
                self.complete()
            self._path, self._name = path, _PHASES[phase - 1]
            self._meter.begin(self._name)
        self._bytes, self._files = total, files
        self._meter.report(done, total, done_files, files, 0, "")

    def complete(self) -> None:
        """The library does not report the end of a phase. Only sending may end unfinished."""
        if (self._bytes or self._files) and self._name != "sending":
            self._meter.report(self._bytes, self._bytes, self._files, self._files, 0, "")


def _describe(error: Error, reports: list[PathReport]) -> None:
    """Attach the reports, and show the files at fault in the traceback."""
    error.reports = tuple(reports)
    failed = [report for report in reports if report.error]
    for report in failed:
        if len(failed) > 1:
            error.add_note(escaped(f"{report.path}: {report.error}"))
        for file in report.files[:_NOTED_FILES_MAX]:
            error.add_note(escaped(f"{file.change}: {file.path}"))


def _invoke(command: str, path: LocalPath | None, node: Node | LocalPath | None, *,
            first: bytes | None = None, second: bytes | None = None, keep: int = 0,
            key: str | None = None, at: str | None = None, tag: str | None = None,
            message: str | None = None, peers: str | Sequence[str] = (),
            only: str | Sequence[str] | None = None, timeout: float | None = None,
            to: LocalPath | None = None, storage: LocalPath | None = None,
            grace: float | None = None, progress: Reporter = False,
            **flags: bool) -> tuple[object, list[PathReport]]:
    if node is not None and not isinstance(node, Node):
        folder = os.path.realpath(expanded(node))
        node = _open._find(folder, "owner", "auto", "client") or node
    path = None if path is None else expanded(os.fsdecode(path))
    texts = (_path(path), first, second, None if isinstance(node, Node) else _path(node),
             _text("key", key), _text("at", at), _text("tag", tag), _text("message", message),
             _path(to), _path(storage))
    addresses = tuple(map(os.fsencode, _arguments.texts("peers", peers)))
    patterns = () if only is None else tuple(map(os.fsencode, _arguments.texts("only", only)))
    if only is not None and not patterns:
        raise ValueError('only has no patterns: pass at least one, or "**" for all files')
    bits = sum(_arguments.flag(name, on) << _FLAGS.index(name) for name, on in flags.items())
    numbers = (keep, bits, _milliseconds("timeout", timeout), _milliseconds("grace", grace))
    _log.start()
    with Meter(None, progress) as meter:
        phases = _Phases(meter)
        failure, rows, reader = _core.workcopy(
            command, texts, addresses, patterns, numbers,
            (node._inner or node) if isinstance(node, Node) else _supply_secret,
            None if meter.callback is None else phases)
        reports = list(map(diff_of if command == "diff" else report_of, rows))
        if failure is not None:
            if isinstance(error := error_of(*failure), Error):
                _describe(error, reports)
            raise error
        phases.complete()
    return reader, reports


def open_named(name: str, node: Node | None, **options: Any) -> tuple[object, PathReport]:
    """Open the version for a name in a URL. The caller must close the reader."""
    reader, reports = _invoke("open", name, node, **options)
    return reader, reports[0]


def _call(command: str, path: LocalPath | None, node: Node | LocalPath | None,
          **options: Any) -> list[PathReport]:
    reports = _invoke(command, path, node, **options)[1]
    for report in reports:
        is_first = (report.created and not report.collection
                    and any(not version.parents for version in report.versions))
        is_urgent = (report.heads > 1 or command == "project"
                     or (command == "push" and (is_first or not report.copies)))
        for note in report.notes:
            _log.logger.log(logging.WARNING if is_urgent else logging.INFO, "%s", escaped(note))
    return reports


def create_project(directory: LocalPath | None = None, *, to: LocalPath | None = None,
                   node: Node | LocalPath | None = None,
                   timeout: float | None = None) -> PathReport:
    """Give all paths of a Git work tree one team, one ticket and one key, and write .meshproject.

    Commit that file. The first push of a path in the work tree then adds it to the project, unless
    it has its own `to`. A warning names the file with the recovery key.

    Args:
        directory: Any directory of the work tree. The default is the working directory.
        to: "s3://BUCKET/PREFIX" or a directory, which from now on holds the versions.
    """
    return _call("project", directory, node, to=to, timeout=timeout)[0]


@overload
def push(path: LocalPath, *, to: LocalPath | None = ..., tag: str | None = ...,
         message: str | None = ..., only: str | Sequence[str] | None = ..., force: bool = ...,
         detach: bool = ..., copy_links: bool = ..., approve: bool = ...,
         replace_unpulled: bool = ..., key: str | None = ..., node: Node | LocalPath | None = ...,
         peers: str | Sequence[str] = ..., offline: bool = ..., timeout: float | None = ...,
         storage: LocalPath | None = ..., progress: Reporter = ...) -> PathReport: ...
@overload
def push(path: None = ..., *, to: LocalPath | None = ..., tag: str | None = ...,
         message: str | None = ..., only: str | Sequence[str] | None = ..., force: bool = ...,
         detach: bool = ..., copy_links: bool = ..., approve: bool = ...,
         replace_unpulled: bool = ..., key: str | None = ..., node: Node | LocalPath | None = ...,
         peers: str | Sequence[str] = ..., offline: bool = ..., timeout: float | None = ...,
         storage: LocalPath | None = ..., progress: Reporter = ...) -> list[PathReport]: ...
def push(path: LocalPath | None = None, *, to: LocalPath | None = None, tag: str | None = None,
         message: str | None = None,
         only: str | Sequence[str] | None = None, force: bool = False, detach: bool = False,
         copy_links: bool = False, approve: bool = False, replace_unpulled: bool = False,
         key: str | None = None, node: Node | LocalPath | None = None,
         peers: str | Sequence[str] = (), offline: bool = False, timeout: float | None = None,
         storage: LocalPath | None = None,
         progress: Reporter = False) -> PathReport | list[PathReport]:
    """Record exactly what is in a directory or file, and write its pin PATH.mesh.

    A warning is logged if only this machine holds the version. Repeating an interrupted call
    completes it. The last six arguments mean the same in the other functions.

    Args:
        path: The directory or file, or its pin. Without it, all pinned paths that are here are
            pushed, and the result is a list.
        to: "s3://BUCKET/PREFIX" or a directory, which from now on holds the versions.
        tag: A permanent name for the version.
        message: A description of the version.
        only: Record only the changes of the files that match these patterns.
        force: Replace versions that others have pushed meanwhile, or a pin that is not pulled.
        detach: Leave "main" alone. Outside Git, also accept any base.
        copy_links: Record the targets of links that lead out of the path.
        approve: Include Git LFS pointers, and files that a pulled .meshignore has stopped ignoring.
        replace_unpulled: Replace files that a partial copy has not pulled.
        key: A write key, which needs no node. The default is $MESHNODE_KEY.
        node: An open node, or its folder. The default is $MESHNODE_DIR, the node that the path last
            used, an existing ./meshnode-data, or ~/meshnode-data.
        peers: Addresses to dial besides the known ones.
        offline: Neither contact nor wait for other machines.
        timeout: The longest wait without progress. The default is 30 seconds.
        storage: Where this machine finds the path's storage, if that has moved.
        progress: True to print the progress, or a function that receives each Progress.

    Raises:
        Conflict: In Git, the pin has changed: first call pull(path). Elsewhere, somebody has pushed
            meanwhile: first call pull(path, at="main", merge=True).
        Timeout: This is a clone, and no other machine holds the version yet. The pin is unchanged.
    """
    reports = _call("push", path, node, tag=tag, message=message, only=only, force=force,
                    detach=detach, copy_links=copy_links, approve=approve,
                    replace_unpulled=replace_unpulled, peers=peers, to=to, storage=storage,
                    key=key, offline=offline, timeout=timeout, progress=progress)
    return reports if path is None else reports[0]


@overload
def pull(path: LocalPath, *, at: str | None = ..., only: str | Sequence[str] | None = ...,
         force: bool = ..., merge: bool = ..., allow_erased: bool = ..., key: str | None = ...,
         node: Node | LocalPath | None = ..., peers: str | Sequence[str] = ..., offline: bool = ...,
         timeout: float | None = ..., storage: LocalPath | None = ...,
         no_files: bool = ..., fetch: bool = ..., progress: Reporter = ...) -> PathReport: ...
@overload
def pull(path: None = ..., *, at: str | None = ..., only: str | Sequence[str] | None = ...,
         force: bool = ..., merge: bool = ..., allow_erased: bool = ..., key: str | None = ...,
         node: Node | LocalPath | None = ..., peers: str | Sequence[str] = ..., offline: bool = ...,
         timeout: float | None = ..., storage: LocalPath | None = ...,
         no_files: bool = ..., fetch: bool = ..., progress: Reporter = ...) -> list[PathReport]: ...
def pull(path: LocalPath | None = None, *, at: str | None = None,
         only: str | Sequence[str] | None = None, force: bool = False, merge: bool = False,
         allow_erased: bool = False, key: str | None = None, node: Node | LocalPath | None = None,
         peers: str | Sequence[str] = (), offline: bool = False, timeout: float | None = None,
         storage: LocalPath | None = None, no_files: bool = False, fetch: bool = False,
         progress: Reporter = False) -> PathReport | list[PathReport]:
    """Make a path equal to its pinned version.

    Args:
        path: The path or its pin. Without it, all pins of the Git work tree are pulled, or outside
            one those in and below the working directory, and the result is a list.
        at: The version to get and to pin: an id, a tag, or "main" for the latest.
        only: Get only the files that match these patterns. Later pulls do so too, until "**".
        no_files: Get no files, now and in later pulls. A push then adds the files that you create.
        fetch: Only download the version into the cache, and change neither files nor pin.
        force: Discard local changes.
        merge: Keep local changes, and merge by file. In Git, that is the default.
        allow_erased: Accept that erased files are missing.
        key: A read key or a write key, which needs no node. The default is $MESHNODE_KEY.

    Raises:
        Conflict: Unpushed work would be lost. The error's `reports` list the files.
        Timeout: No reachable machine has the version.
    """
    reports = _call("pull", path, node, at=at, only=only, force=force, merge=merge,
                    allow_erased=allow_erased, key=key, peers=peers, offline=offline,
                    storage=storage, no_files=no_files, fetch=fetch, timeout=timeout,
                    progress=progress)
    return reports if path is None else reports[0]


def clone(ticket: str, path: LocalPath | None = None, *, at: str | None = None,
          only: str | Sequence[str] | None = None, allow_erased: bool = False,
          node: Node | LocalPath | None = None, peers: str | Sequence[str] = (),
          timeout: float | None = None, storage: LocalPath | None = None,
          no_files: bool = False, progress: Reporter = False) -> PathReport:
    """Join a pushed path, and pull "main" or `at`. By default, the path keeps its name.

    With a project's ticket and no path, all its pins are pulled, and the first report is returned.
    """
    return _call("clone", path, node, first=_text("ticket", ticket), at=at, only=only,
                 allow_erased=allow_erased, peers=peers, timeout=timeout, storage=storage,
                 no_files=no_files, progress=progress)[0]


@overload
def status(path: LocalPath, *, node: Node | LocalPath | None = ...,
           progress: Reporter = ...) -> PathReport: ...
@overload
def status(path: None = ..., *, node: Node | LocalPath | None = ...,
           progress: Reporter = ...) -> list[PathReport]: ...
def status(path: LocalPath | None = None, *, node: Node | LocalPath | None = None,
           progress: Reporter = False) -> PathReport | list[PathReport]:
    """List, in `files`, the changes since the last push or pull. No peer is contacted.

    Without a path, the result is a list for all pins, as in pull().
    """
    reports = _call("status", path, node, progress=progress)
    return reports if path is None else reports[0]


def log(path: LocalPath, *, key: str | None = None, node: Node | LocalPath | None = None,
        peers: str | Sequence[str] = (), offline: bool = False,
        timeout: float | None = None, storage: LocalPath | None = None) -> PathReport:
    """List, in `versions`, the versions of a pushed path, newest first."""
    return _call("log", path, node, key=key, peers=peers, offline=offline, timeout=timeout,
                 storage=storage)[0]


def diff(path: LocalPath, before: str | None = None, after: str | None = None, *,
         only: str | Sequence[str] | None = None, lines: bool = False, key: str | None = None,
         node: Node | LocalPath | None = None, peers: str | Sequence[str] = (),
         offline: bool = False, timeout: float | None = None,
         storage: LocalPath | None = None, progress: Reporter = False) -> PathDiff:
    """List, in `files`, the differences between two versions or Git revisions of a pushed path.

    `before` defaults to the version of the last push or pull, and `after` to the local files.
    `lines` compares the lines of text files too, in `patch`. It needs the program git.
    """
    reports = _call("diff", path, node, first=_text("before", before), second=_text("after", after),
                    only=only, lines=lines, key=key, peers=peers, offline=offline, timeout=timeout,
                    storage=storage, progress=progress)
    return cast(PathDiff, reports[0])


def prune(path: LocalPath, *, keep: int, dry_run: bool = False, grace: float | None = None,
          node: Node | LocalPath | None = None, peers: str | Sequence[str] = (),
          offline: bool = False, timeout: float | None = None,
          storage: LocalPath | None = None) -> PathReport:
    """Delete old versions for all members, and list them in `versions`. Their pins stop working.

    The newest `keep` versions stay, as do tagged and detached ones, the heads, the path's own, and
    those that Git's branches and tags pin.
    With `dry_run`, nothing is deleted. A storage keeps the uploads of the last `grace` seconds, by
    default a week, until a later prune.
    """
    return _call("prune", path, node, keep=_arguments.integer("keep", keep, 0, _arguments.U64_MAX),
                 dry_run=dry_run, peers=peers, offline=offline, timeout=timeout, grace=grace,
                 storage=storage)[0]
