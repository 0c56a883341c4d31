# SPDX-License-Identifier: Apache-2.0
"""The content store of a space on this node: rules, pins, waiting, status and maintenance."""

from __future__ import annotations

import contextlib
import difflib
import itertools
import os
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any, BinaryIO, Literal, NamedTuple, cast

from . import _core
from ._arguments import U32_MAX, U64_MAX, flag, integer, size, text, warn
from ._errors import Busy, Invalid, ReadOnly, Refused
from ._file_io import DROP_CACHE, DROP_OLD, DROP_REPLACED, HOLDERS, Reader
from ._progress import Meter, Reporter
from ._space_base import SpaceBase
from ._user_paths import expanded
from ._values import Content

Want = Literal["all", "ask", "none"]
LocalPath = str | os.PathLike[str]
_WANTS: tuple[Want, ...] = ("all", "ask", "none")
ColdState = Literal["none", "detached", "starting", "ready", "failing"]
_COLD_STATES: tuple[ColdState, ...] = ("none", "detached", "starting", "ready", "failing")
_HOLDINGS = {1: "part", 2: "retained", 3: "cached"}
# How far prefetching runs ahead of a reader. An abandoned loop wastes at most this much.
_AHEAD_FILES_MAX = 4096
_AHEAD_BYTES_MAX = 1 << 30


class Rule(NamedTuple):
    """Says which files a node fetches and keeps. See Contents.want() for the members."""

    want: Want
    table: str | None = None
    match: str | None = None
    bytes_min: int = 0
    bytes_max: int | None = None
    until: int = 0


class Pin(NamedTuple):
    """A named set of contents that a node keeps whatever its rules say."""

    name: str
    files: int
    size: int


class Availability(NamedTuple):
    """Where the bytes of a content are."""

    local_bytes: int
    complete: bool
    holders: dict[str, str] | None
    """"retained", "cached" or "part" for each connected device that has it, if they were asked."""


class ContentStatus(NamedTuple):
    """The contents of a space on this node. Those of up to 128 bytes are not counted."""

    files: int
    stored_bytes: int
    bytes_max: int
    missing_files: int
    missing_bytes: int
    handover_files: int
    """The number of contents that are kept only until peers retain them."""
    received_bytes: int
    sent_bytes: int
    bytes_per_s: int
    sources: int
    reason: str
    """Why the missing contents are not arriving, or ""."""
    directory: str


class ColdStatus(NamedTuple):
    """The cold tier of a space on this node."""

    state: ColdState
    """It is "detached" if the space has used a tier, but the node's owner has not attached it."""
    reason: str
    """Why the tier is failing or detached, or ""."""
    files: int
    size: int
    pending_files: int
    pending_bytes: int
    damaged_files: int
    unreferenced_files: int
    """The number of contents in the tier to which this node has seen no reference."""
    objects: int
    object_bytes: int
    erasure_pending: bool


class ContentPeer(NamedTuple):
    """What a connected peer has reported about its contents, and the traffic of its session."""

    device: str
    reported: bool
    wants_all: bool
    missing_files: int
    missing_bytes: int
    received_bytes: int
    sent_bytes: int
    lacks_room: bool
    """Whether it has no room for the missing files."""
    folder_blocked: bool
    """Whether one of its folders has stopped, holds back deletions, or cannot sync some paths."""


class ContentReport(NamedTuple):
    """The contents that verify() checked or clean() removed."""

    files: int
    size: int
    damaged: int


def local_path(path: LocalPath) -> str:
    if not os.fspath(path):
        raise Invalid('the local path is empty: pass "." for the working directory')
    return os.path.abspath(expanded(os.fsdecode(path)))


def checked(name: str, content: Content) -> Content:
    if not isinstance(content, Content):
        raise TypeError(f"{name} must be a Content, such as files.info(path).content, not "
                        f"{type(content).__name__}")
    return content


def _references(contents: Iterable[Content]) -> tuple[bytes, ...]:
    return tuple(checked("each item of contents", one)._data for one in contents)


def _encoded(rule: Rule) -> tuple[Any, ...]:
    if not isinstance(rule, Rule):
        raise TypeError(f"a rule must be a meshsync.Rule, not {rule!r}")
    if rule.want not in _WANTS:
        raise Invalid(f"invalid want={rule.want!r}: expected all, ask or none")
    return (_WANTS.index(rule.want), "" if rule.table is None else text("table", rule.table),
            b"" if rule.match is None else os.fsencode(text("match", rule.match)),
            size("bytes_min", rule.bytes_min, 0, U64_MAX),
            0 if rule.bytes_max is None else size("bytes_max", rule.bytes_max, 1, U64_MAX),
            integer("until", rule.until, 0, U32_MAX))


def _covers(wide: Rule, narrow: Rule) -> bool:
    """Return true if `wide` certainly matches every file that `narrow` matches."""
    return (wide.table in (None, narrow.table) and wide.match in (None, narrow.match)
            and wide.bytes_min <= narrow.bytes_min
            and (wide.bytes_max or U64_MAX) >= (narrow.bytes_max or U64_MAX))


def prefetched[T](space: SpaceBase, items: Iterable[T],
                  content_of: Callable[[T], Content | None]) -> Iterator[T]:
    """Yield items, while the contents of the following ones are fetched in the background."""
    rest = iter(items)
    ahead: deque[tuple[T, int]] = deque()
    size = 0
    # Prefetching is only a hint. If it fails, reading either works or reports the cause.
    with contextlib.suppress(Busy, ReadOnly, Refused):
        while not space.node.read_only and space.node.owner() is not None:
            cache = Contents(space).status().bytes_max
            contents = []
            for item in rest:
                content = content_of(item)
                if content is not None and not 0 < cache < 4 * content.size:
                    contents.append(content)
                ahead.append((item, 0 if content is None else content.size))
                size += ahead[-1][1]
                if size > min(cache // 8, _AHEAD_BYTES_MAX) or len(ahead) >= _AHEAD_FILES_MAX:
                    break
            if not ahead:
                return
            Contents(space).prefetch(contents)
            for _ in range(-(-len(ahead) // 4)):
                item, item_size = ahead.popleft()
                size -= item_size
                yield item
    yield from (item for item, _ in ahead)
    yield from rest


class Contents:
    """The bytes of a space's files on this node. Get it as `space.contents`.

    `timeout` and `progress` work as in Files.
    """

    def __init__(self, space: SpaceBase) -> None:
        self._space = space

    def __repr__(self) -> str:
        return f"<meshsync contents of {self._space.name!r}>"

    # Single contents.

    def add(self, source: LocalPath | bytes | Iterable[bytes], *, base: Content | None = None,
            progress: Reporter = False) -> Content:
        """Store a local file, bytes or a stream of bytes. Commit the result within a day."""
        base = None if base is None else checked("base", base)
        with Meter(None, progress) as meter:
            if isinstance(source, (str, os.PathLike)):
                return Content(_core.content_add(self._space, os.fsencode(local_path(source)),
                                                 meter.options(0, base)), self._space.id)
            pieces = [source] if isinstance(source, (bytes, bytearray, memoryview)) else source
            return Content(_core.content_store(self._space, pieces, meter.options(0, base)),
                           self._space.id)

    def abandon(self, contents: Iterable[Content]) -> None:
        """Give up results of add() that will not be committed, so that their room can be reused."""
        _core.content_abandon(self._space, _references(contents))

    def open(self, content: Content, *, timeout: float | None = None,
             progress: Reporter = False) -> BinaryIO:
        """Open a content for reading. `timeout` applies to each read."""
        return cast(BinaryIO, Reader(self._space, checked("content", content),
                                     Meter(timeout, progress)))

    def save(self, content: Content, target: LocalPath, *, timeout: float | None = None,
             progress: Reporter = False) -> None:
        """Fetch a content, and atomically create or replace a local file with it."""
        with Meter(timeout, progress) as meter:
            _core.content_save(self._space, checked("content", content)._data,
                               os.fsencode(local_path(target)), meter.options())

    def info(self, content: Content, *, holders: bool = False) -> Availability:
        """Return how much of a content is here and, with `holders`, which peers have it."""
        holders = flag("holders", holders)
        local, complete, found = _core.content_info(self._space, checked("content", content)._data,
                                                    Meter().options(HOLDERS if holders else 0))
        return Availability(local, complete, {device: _HOLDINGS[holding]
                                              for device, holding in found} if holders else None)

    # Fetching.

    def fetch(self, contents: Iterable[Content], *, timeout: float | None = None,
              progress: Reporter = False) -> None:
        """Fetch contents ahead of all background transfers, and wait for them."""
        with Meter(timeout, progress) as meter:
            _core.content_fetch(self._space, _references(contents), meter.options())

    def prefetch(self, contents: Iterable[Content]) -> None:
        """Fetch contents into the cache in the background, in the given order."""
        if references := _references(contents):
            _core.content_prefetch(self._space, references)

    def cancel_prefetch(self) -> None:
        """Cancel the prefetches of all processes that have not begun."""
        _core.content_prefetch(self._space, ())

    def wait(self, version: str | None = None, *, peers: int = 0, timeout: float | None = None,
             progress: Reporter = False) -> None:
        """Wait until this node has a version, and all files that its rules and pins want.

        With `peers`, also wait until that many other nodes keep each live or tagged file under the
        rule "all". Nodes behind a hub count. Caches, relays and bundles do not.
        """
        if integer("peers", peers, 0, U32_MAX):
            self._warn_of_relay()
        with Meter(timeout, progress) as meter:
            _core.content_wait(self._space, version, integer("peers", peers, 0, U32_MAX),
                               meter.options())

    def _warn_of_relay(self) -> None:
        if cast(Any, self._space).relay() is not None and not self._space.peers():
            warn("no peer is connected, and a relay cannot confirm that another node keeps a file: "
                 "connect to that node or to a hub")
        elif cast(Any, self._space).storage() is not None and not self._space.peers():
            warn("no peer is connected, and the storage is no peer: space.sync_storage() waits "
                 "until the storage has every file")

    # Rules and pins.

    def want(self, want: Want, table: str | None = None, *, match: str | None = None,
             bytes_min: int | str = 0, bytes_max: int | str | None = None, until: int = 0) -> None:
        """Set a rule of this node. It is stored, and is not replicated.

        The rule replaces one that has the same conditions. Otherwise it goes last, but before any
        more general rule that would hide it.

        Args:
            want: "all" to fetch files at once and keep them, "ask" to fetch and cache them when
                they are read, or "none" never to fetch them.
            table: Match only the files of this table.
            match: Match only paths that fit this .gitignore pattern, such as "*.jpg" or "train/".
            bytes_min: Match only files of at least this size, in bytes or as in "50MB".
            bytes_max: Match only files of at most this size.
            until: With "ask" or "none", remove this node's copy once `until` peers retain one.
        """
        if integer("until", until, 0, U32_MAX):
            self._warn_of_relay()
        rule = Rule(want, table, match, size("bytes_min", bytes_min, 0, U64_MAX),
                    None if bytes_max is None else size("bytes_max", bytes_max, 1, U64_MAX), until)
        _encoded(rule)
        rules = self.rules()
        at = next((at for at, one in enumerate(rules) if _covers(one, rule)), len(rules))
        self.set_rules([*rules[:at], rule, *(one for one in rules[at:] if one[1:5] != rule[1:5])])

    def rules(self) -> list[Rule]:
        """Return this node's rules. The first match applies, and the default is "all"."""
        return [Rule(_WANTS[want], table or None, os.fsdecode(match) or None, low, high or None,
                     until)
                for want, table, match, low, high, until in self._all(_core.content_rule_at)]

    def set_rules(self, rules: Iterable[Rule]) -> None:
        """Replace all of this node's rules."""
        rules, known = list(rules), {None, *(rule.table for rule in self.rules())}
        encoded = tuple(map(_encoded, rules))
        # A rule may precede its table, so only a near miss is suspect.
        names = [one["name"] for one in self._space._collections()]
        for table in {rule.table for rule in rules}.difference(known, names):
            for meant in difflib.get_close_matches(table or "", names, 1, 0.8):
                warn(f"there is no table {table!r} for the rule yet; did you mean {meant!r}?")
        _core.content_set_rules(self._space, encoded)

    def pin(self, name: str, contents: Iterable[Content]) -> None:
        """Add contents to a pin. They are fetched in the background, and kept until unpin()."""
        _core.content_pin(self._space, text("name", name), _references(contents))

    def unpin(self, name: LocalPath | Pin) -> None:
        """Remove a pin. `name` may be the result of checkout(), whose directory is then deleted."""
        name = text("name", name.name if isinstance(name, Pin) else os.fspath(name))
        parent, last = os.path.split(name.rstrip("/"))
        if parent and os.path.realpath(parent) == os.path.realpath(
                os.path.join(self.status().directory, "checkouts")):
            name = last
        _core.content_unpin(self._space, name)

    def pins(self) -> list[Pin]:
        """Return the pins in order of name, including those of checkouts."""
        found: list[Pin] = []
        while pin := _core.content_pin_next(self._space, found[-1].name if found else ""):
            found.append(Pin(*pin))
        return found

    # Status and maintenance.

    def _all(self, item_at: Callable[[SpaceBase, int], Any]) -> Iterator[Any]:
        return itertools.takewhile(bool, (item_at(self._space, at) for at in itertools.count()))

    def status(self) -> ContentStatus:
        """Return what is stored and missing, and how many bytes have been transferred."""
        return ContentStatus(*_core.content_status(self._space))

    def cold_status(self) -> ColdStatus:
        """Return the state of the node's cold tier, without contacting it."""
        state, *rest = _core.cold_status(self._space)
        return ColdStatus(_COLD_STATES[state], *rest)

    def flush(self, *, timeout: float | None = None, progress: Reporter = False) -> None:
        """Wait until the cold tier has each complete file that this node keeps, and no erased one.

        Only `meshnode run --cold-tier` attaches a tier, so open that node with client=True.
        """
        with Meter(timeout, progress) as meter:
            _core.cold_flush(self._space, meter.options())

    def peers(self) -> list[ContentPeer]:
        """Return what each connected peer lacks."""
        return [ContentPeer(*peer) for peer in self._all(_core.content_peer_at)]

    def verify(self, *, progress: Reporter = False) -> ContentReport:
        """Check all stored contents against their hashes. Damaged ones are fetched again.

        Raises Corrupt if a wanted file is absent, and no member, storage or tier could supply it.
        """
        with Meter(None, progress) as meter:
            return ContentReport(*_core.content_check(self._space, False, meter.options()))

    def clean(self, *, cache: bool = False, replaced: bool = False,
              old: bool = False) -> ContentReport:
        """Run garbage collection now.

        Args:
            cache: Also remove all cached contents.
            replaced: Also remove replaced contents that no tag, pin or history policy retains.
            old: Also remove this node's copies of the deleted and overwritten files of folders.
        """
        flags = DROP_CACHE * flag("cache", cache) | DROP_REPLACED * flag("replaced", replaced)
        flags |= DROP_OLD * flag("old", old)
        return ContentReport(*_core.content_check(self._space, True, Meter().options(flags)))
