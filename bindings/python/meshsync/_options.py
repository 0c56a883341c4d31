# SPDX-License-Identifier: Apache-2.0
"""The arguments of open(): which of them apply to which node, and what opening creates."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence

from . import _arguments, _core
from ._errors import Invalid, NotFound, ReadOnly, WrongState

_NODE_FILES = ("addresses.txt", "data.mdb", "identity.key", "journal", "lock.mdb", "writer.lock")
_SWITCHES = ("create", "metered", "mode", "remember")
_NEED_NETWORK = ("compression", "exchange", "history_ms", "keepalive_ms", "metered", "retry_ms_max",
                 "send_burst_bytes", "send_bytes_per_s", "send_day_bytes", "send_hours",
                 "send_peer_bytes_per_s")
_NEED_WRITER = (*_NEED_NETWORK, "busy_wait_ms", "clock_ahead_ms_max", "remember", "store_bytes_max")
_ONLY_FOR_OPENING = ("busy_wait_ms", "create", "mode")
# No data, limit or promise depends on these.
_TUNING = ("compression", "keepalive_ms", "log_level", "readers_max", "retry_ms_max")


def exists(name: str) -> bool:
    """Whether the library has an option of this name."""
    try:
        _core.options({name: ""})
    except NotFound:
        return False
    except Invalid:
        pass
    return True


def _text(name: str, value: object) -> str:
    if isinstance(value, bool) and name not in _SWITCHES:
        # compression=0 and exchange=0 mean "on"; elsewhere 0 is "off" and 1 is a quantity.
        if name == "exchange" or value != (name == "compression"):
            hint = {"compression": ": 4 turns it off",
                    "exchange": ": 0 (all addresses), 1 (only its own) or 2 (none)"}
            raise TypeError(f"{name} must be a number, not {value}{hint.get(name, '')}")
        _arguments.warn(f"{name}={value} is treated as {int(value)}: pass a number")
    return _arguments.text(name, str(int(value) if isinstance(value, bool) else value))


def checked(options: Mapping[str, object]) -> dict[str, str]:
    """The options as the library reads them. Raises for an unknown name or an invalid value."""
    texts = {name: _text(name, value) for name, value in options.items()}
    _core.options(texts)
    return texts


def _differing(wanted: Mapping[str, str], have: Mapping[str, str]) -> list[str]:
    """Compares what the library makes of the options, so that "1KiB" equals 1024."""
    return [name for name, text in wanted.items()
            if _core.options({**have, name: text}) != _core.options(dict(have))]


def for_new_node(texts: Mapping[str, str], read_only: bool, network: bool) -> dict[str, str]:
    """Warns about the options that cannot take effect, and returns those to open the node with."""
    needs = _NEED_WRITER if read_only else () if network else _NEED_NETWORK
    idle = [name for name in _differing(texts, {})
            if name in needs or (read_only and name == "create" and int(texts[name]))]
    for name in idle:
        _arguments.warn(f"{name} has no effect with "
                        f"{'read_only=True' if read_only else 'network=False'}: remove it")
    if read_only:
        return {**{name: text for name, text in texts.items() if name not in idle}, "mode": "1"}
    return dict(texts)  # Node.start() may yet turn the network on.


def check_open_node(texts: Mapping[str, str], have: Mapping[str, str], path: str, read_only: bool,
                    network: bool) -> None:
    """Options are fixed while a node is open: refuses a different value, if it matters."""
    idle = _NEED_WRITER if read_only else () if network else _NEED_NETWORK
    for name in _differing(texts, have):
        if name in _ONLY_FOR_OPENING:
            continue
        message = (f"{name}={texts[name]} cannot be applied: this process already has {path} open "
                   "with another value. Close that node first")
        if name not in _TUNING and name not in idle:
            raise WrongState(message)
        _arguments.warn(message)


def check_offline(read_only: bool, listen: Sequence[str], peers: Sequence[str], lan: bool | None,
                  network: bool | None) -> None:
    """Checks the network arguments of a node that will not use the network."""
    setting = "read_only=True" if read_only else "network=False"
    if listen or lan:
        raise WrongState(f"{'listen' if listen else 'lan'} needs the network, which a node with "
                         f"{setting} does not use: remove one of the two arguments")
    if peers and read_only:
        raise ReadOnly("a node with read_only=True dials no peers: give them to the process that "
                       "writes")
    if peers or network:
        _arguments.warn(f"{'peers' if peers else 'network=True'} has no effect with {setting}: "
                        "remove it")


def files_to_create(folder: str) -> list[str]:
    """What opening adds when the folder has no node yet, in the order in which to remove it."""
    if os.path.lexists(os.path.join(folder, "data.mdb")):
        return []
    paths = [*(os.path.join(folder, name) for name in _NODE_FILES), folder]
    return [path for path in paths if not os.path.lexists(path)]
