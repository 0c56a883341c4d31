# SPDX-License-Identifier: Apache-2.0
"""Looking back: who changed a key, when and why."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple, TypedDict, cast

from . import _core
from ._values import from_us, to_us
from ._watch import KINDS

if TYPE_CHECKING:
    from ._node import Space


_OPS = {**KINDS, 37: "erased"}
_PUT = 1


class Op(NamedTuple):
    """What a change did at a key."""

    kind: str
    """As in events: "put", "delete", "add", "reset", "set_add", "touch", "clear"; or "erased":
    a put whose value was erased since."""
    key: Any
    value: Any


class Change(NamedTuple):
    """One commit that touched a key."""

    version: str
    """space.at(change.version) shows all as it was then."""
    at: datetime
    device: str
    device_name: str
    why: str | None
    job: str | None
    run: str | None
    inputs: list[str]
    notes: dict[str, str]
    ops: list[Op]


class Said(TypedDict, total=False):
    """What space.txn() takes to say why."""

    why: str | None
    job: str | None
    run: str | None
    inputs: Sequence[str]
    notes: Mapping[str, str] | None


class Reason(NamedTuple):
    """Why a transaction is made, and from what."""

    why: str | None = None
    job: str | None = None
    run: str | None = None
    inputs: Sequence[str] = ()
    notes: Mapping[str, str] | None = None

    def give(self, txn: _core.Txn) -> None:
        """Puts it into the commit."""
        inputs = (self.inputs,) if isinstance(self.inputs, str) else tuple(self.inputs)
        notes = tuple(text for pair in (self.notes or {}).items() for text in pair)
        _core.explain(txn, self.why, self.job, self.run, inputs, notes)


def version_of(version: str | datetime) -> str:
    """The library's form of a version: a time is one, too."""
    if isinstance(version, str):
        return version
    if isinstance(version, int):  # Of seconds or milliseconds, which nobody could tell.
        raise TypeError(f"{version!r} is no version: give a text or a datetime with a time zone")
    return f"time:{max(to_us(version), 0) // 1000}"


class Past:
    """What tables of all kinds have."""

    space: Space

    def _shown(self, key: Any, value: Any) -> Any:
        """A value as events have it, like a read shows it."""
        del key
        return value

    def history(self, key: Any) -> Iterator[Change]:
        """The changes that touched a key, the newest first, also when it was deleted since. A tuple
        is an element of a set, or a field of a map."""
        found = _core.history(self.space, cast(_core.Table, self).name, key)
        while (step := _core.history_next(self.space, found)) is not None:
            version, hlc, device, name, why, job, run, inputs, notes, ops = step
            yield Change(version, from_us((hlc >> 16) * 1000), device, name, why, job, run, inputs,
                         notes, [Op(_OPS.get(kind, "other"), at,
                                    self._shown(at, value) if kind == _PUT else value)
                                 for kind, at, value in ops])
