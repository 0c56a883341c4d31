# SPDX-License-Identifier: Apache-2.0
"""Validates the options of open(), and lists the files that opening a new node creates."""

from __future__ import annotations

import math
import os
from collections.abc import Mapping, Sequence
from datetime import timedelta

from . import _arguments, _core
from ._errors import Invalid, NotFound, ReadOnly, WrongState
from ._user_paths import expanded

_NODE_FILES = ("addresses.txt", "data.mdb", "identity.key", "journal", "journal.encrypted",
               "lock.mdb", ".gitignore", "writer.lock")
_SWITCHES = ("create", "encrypt", "metered", "mode", "protect", "remember")
_ROUTES = ("advertise", "fallback_proxy", "no_proxy", "proxy")
_NEED_NETWORK = ("compression", "exchange", "history_ms", "keepalive_ms", "metered", "retry_ms_max",
                 "send_burst_bytes", "send_bytes_per_s", "send_day_bytes", "send_hours",
                 "send_peer_bytes_per_s", "sessions_max", "sync_bytes", "syncs_per_day")
_NEED_STORE = (*_NEED_NETWORK, "clock_ahead_ms_max", "content_bytes_max", "content_path",
               "memtable_bytes_max", "remember", "store_bytes_max", *_ROUTES)
_NEED_WRITER = (*_NEED_STORE, "busy_wait_ms")
_NEED_OWNER = (*_NEED_STORE, "create")
# A client's default for busy_wait_ms, which is long enough for a restart or a takeover.
_OWNER_WAIT_MS = 10_000
_ONLY_FOR_OPENING = ("busy_wait_ms", "cost", "create", "encrypt", "mode", "protect")
# The names that an enumerated option accepts in addition to its numbers.
_NAMED_VALUES = {"cost": {"default": 0, "low": 1, "minimal": 2},
                 "exchange": {"all": 0, "own": 1, "none": 2},
                 "log_level": {"error": 1, "warning": 2, "info": 3, "debug": 4},
                 "metered": {"off": 0, "critical": 1, "notes": 2}}


def exists(name: str) -> bool:
    """Return whether the library has an option with this name."""
    try:
        _core.options({name: ""})
    except NotFound:
        return False
    except Invalid:
        pass
    return True


def named(name: str, value: str) -> int:
    """Return the number for a named value of an option."""
    names = _NAMED_VALUES[name]
    if value not in names:
        raise Invalid(f"invalid {name}={value!r}: expected one of {', '.join(names)}")
    return names[value]


def _text(name: str, value: object) -> str:
    if name == "content_path":
        if not isinstance(value, (str, os.PathLike)) or not os.fspath(value):
            raise TypeError(f"content_path must be the path of a directory, not {value!r}")
        return os.path.realpath(expanded(_arguments.text(name, os.fspath(value))))
    if name in _ROUTES:
        parts = [value]
        if name in ("advertise", "no_proxy") and isinstance(value, (list, tuple)):
            parts = list(value)
        if not all(isinstance(part, str) and part.isprintable() for part in parts):
            raise TypeError(f"{name} must be a string of printable characters")
        return ",".join(map(str, parts))
    if isinstance(value, timedelta) and "_ms" in name:
        if value < timedelta(0):
            raise Invalid(f"{name}={value!r} is negative: pass a positive duration")
        return str(math.ceil(value / timedelta(milliseconds=1)))
    if isinstance(value, str) and name in _NAMED_VALUES and not value.isdigit():
        return str(named(name, value))
    if isinstance(value, bool) and name not in _SWITCHES:
        # Accept a bool only where its number does what the caller expects: compression=True (1)
        # compresses, and False (0) turns any other option off, except for exchange.
        if name == "exchange" or value != (name == "compression"):
            hint = {"compression": ": 4 turns it off",
                    "exchange": ": 0 (all addresses), 1 (only its own) or 2 (none)"}
            raise TypeError(f"{name} must be a number, not {value}{hint.get(name, '')}")
        _arguments.warn(f"{name}={value} is treated as {int(value)}: pass a number")
    return _arguments.text(name, str(int(value) if isinstance(value, bool) else value))


def checked(options: Mapping[str, object]) -> dict[str, str]:
    """Convert options to the strings that the library parses. Raises for a bad name or value."""
    texts = {name: _text(name, value) for name, value in options.items()
             if value is not None or name not in _ROUTES}
    _core.options(texts)
    return texts


def _differing(wanted: Mapping[str, str], have: Mapping[str, str]) -> list[str]:
    """Return the options whose parsed values differ, so that "1KiB" equals 1024."""
    return [name for name, text in wanted.items()
            if _core.options({**have, name: text}) != _core.options(dict(have))
            or (name in ("content_path", *_ROUTES) and text != have.get(name))]


def for_new_node(texts: Mapping[str, str], read_only: bool, network: bool) -> dict[str, str]:
    """Warn about options that cannot take effect, and return the options to open the node with."""
    needs = _NEED_WRITER if read_only else () if network else _NEED_NETWORK
    idle = [name for name in _differing(texts, {})
            if name in needs or (read_only and name == "create" and int(texts[name]))]
    for name in idle:
        _arguments.warn(f"{name} has no effect with "
                        f"{'read_only=True' if read_only else 'network=False'}: remove it")
    if read_only:
        return {**{name: text for name, text in texts.items() if name not in idle}, "mode": "1"}
    return dict(texts)  # Node.start() may still turn the network on.


def for_client(texts: Mapping[str, str], takes_over: bool) -> dict[str, str]:
    """Warn about options that only an owner can apply, and return those to open a client with."""
    for name in () if takes_over else _differing(texts, {}):
        if name in _NEED_OWNER:
            _arguments.warn(f"{name} has no effect with client=True: pass it in the process that "
                            "owns the folder")
    kept = {name: text for name, text in texts.items() if name not in _NEED_OWNER}
    return {"busy_wait_ms": str(_OWNER_WAIT_MS), **kept, "mode": "2"}


def check_open_node(texts: Mapping[str, str], have: Mapping[str, str], path: str, read_only: bool,
                    network: bool) -> None:
    """Check options against an open node, whose options cannot change.

    A different value raises WrongState. An option that has no effect in the node's mode causes a
    warning, as it does for a new node.
    """
    idle = _NEED_WRITER if read_only else () if network else _NEED_NETWORK
    for name in _differing(texts, have):
        waits = name == "busy_wait_ms" and have.get("mode") == "2"  # A client keeps using it.
        if name in _ONLY_FOR_OPENING and not waits:
            continue
        shown = "..." if name in ("fallback_proxy", "proxy") else texts[name]  # Hides a password.
        message = (f"{name}={shown} cannot be applied: this process already has {path} open "
                   "with another value. Close that node first")
        if waits or name not in idle:
            raise WrongState(message)
        _arguments.warn(message)


def check_offline(read_only: bool, listen: Sequence[str], peers: Sequence[str], lan: bool | None,
                  network: bool | None) -> None:
    """Check the network arguments of a node that will not use the network."""
    setting = "read_only=True" if read_only else "network=False"
    if listen or lan:
        raise WrongState(f"{'listen' if listen else 'lan'} needs the network, which a node with "
                         f"{setting} does not use: remove one of the two arguments")
    if peers and read_only:
        raise ReadOnly("a node with read_only=True dials no peers: pass them in the process that "
                       "writes")
    if peers or network:
        _arguments.warn(f"{'peers' if peers else 'network=True'} has no effect with {setting}: "
                        "remove it")


def files_to_create(folder: str) -> list[str]:
    """Return the paths that opening a new node creates, in the order in which to remove them."""
    if os.path.lexists(os.path.join(folder, "data.mdb")):
        return []
    paths = [*(os.path.join(folder, name) for name in _NODE_FILES), folder]
    return [path for path in paths if not os.path.lexists(path)]
