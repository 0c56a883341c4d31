# SPDX-License-Identifier: Apache-2.0
"""The base classes of features. Each file in features/ defines one subclass, which is found
automatically. It needs only act() and check()."""

from __future__ import annotations

import importlib
from pathlib import Path
from typing import TYPE_CHECKING, Any

from device import Device
from model import Fact
from shell import Mismatch, Reply, expect

if TYPE_CHECKING:
    from world import World

# An erasure says this if it awaits the operator of a restored node.
SPARED = "changes that this node lacks may need the recovered files"


class Feature:
    name: str  # The name of its file, and the topic of its facts.
    weight = 1  # How often it acts, relative to the others. With 0, it only checks.
    inapplicable: dict[str, str] = {}  # Events and routes that cannot concern it, with reasons.

    def __init_subclass__(cls) -> None:
        cls.name = cls.__module__.rpartition(".")[2]

    def __init__(self, world: World) -> None:
        self.world, self.shell, self.model = world, world.shell, world.model
        self.random = world.random

    def act(self, device: Device) -> None:
        """Does one random operation on a running or stopped device, and records it."""
        raise NotImplementedError

    def check(self, device: Device) -> None:
        """Compares a running device with the model, after a sync. It makes no random choice."""
        raise NotImplementedError

    def can_act(self, device: Device) -> bool:
        return device.writes

    def has_state(self, device: Device) -> bool:
        return bool(self.view(device))

    def set_up(self, founder: Device) -> None:
        """Runs before the first sync."""

    def settle(self, device: Device) -> None:
        """Waits for the feature's background work during a sync, before any device is checked."""

    def after(self, step: str, device: Device) -> None:
        """Follows "backup", "restore", "repair", "leave", "leave --erase", "rejoin", "newcomer"."""

    def undo(self, device: Device) -> None:
        """Undoes one of the feature's commits."""

    def erase(self, device: Device) -> None:
        """Erases one of the feature's keys."""

    def record(self, device: Device, key: str, value: Any, version: str = "") -> Fact:
        return self.world.record(device, self.name, key, value, version)

    def view(self, device: Device) -> dict[str, Any]:
        return self.model.view(self.name, device.knows)

    def is_current(self, device: Device, key: str | None = None) -> bool:
        return self.world.is_current(device, self.name, key)

    def try_undo(self, device: Device, selection: str) -> bool:
        """Returns False if the history is gone. The caller then reverts the data by writing."""
        reply = device.cli(f"undo lab {selection}", check=False)
        if reply.code != 0 and not (self.world.has_snapshots and "E_FORGOTTEN" in reply.text):
            raise Mismatch(f"the undo failed on {device}: {reply.text}")
        return reply.code == 0

    def erase_key(self, device: Device, collection: str, key: str) -> Reply:
        reply = device.cli(f"erase lab {collection} {key}", check=False)
        is_pending = SPARED in reply.text or (reply.code == 1 and reply.body and reply["held_by"])
        if reply.code != 0 and not is_pending:
            raise Mismatch(f"the erasure failed on {device}: {reply.text}")
        return reply

    def record_erasure(self, device: Device, key: str) -> None:
        earlier = self.model.about(self.name, key)
        erasure = self.record(device, key, None)
        for fact in earlier:
            fact.erased_by = fact.erased_by or erasure


class Keyed(Feature):
    """A feature that maps keys to words, in the collection with its name."""

    weight = 2
    keys = ("k1", "k2", "k3", "k4")

    def write(self, device: Device, key: str, word: str | None) -> str:
        """Writes or deletes a key. Returns the version of the commit, or "" if it is unknown."""
        raise NotImplementedError

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        """Reads all keys, now or at a tag."""
        raise NotImplementedError

    def free_keys(self, device: Device) -> list[str]:
        return [key for key in self.keys if self.is_current(device, key)]

    def can_act(self, device: Device) -> bool:
        return device.writes and bool(self.free_keys(device))

    def put(self, device: Device, key: str, word: str | None) -> None:
        self.record(device, key, word, self.write(device, key, word))

    def act(self, device: Device) -> None:
        key = self.random.choice(self.free_keys(device))
        deletes = key in self.view(device) and self.world.chance(0.35)
        self.put(device, key, None if deletes else self.world.word())

    def check(self, device: Device) -> None:
        expect("the values", self.read(device), self.view(device))

    def can_revert(self, key: str) -> bool:
        history = self.model.about(self.name, key)
        return bool(history and history[-1].version) and not any(f.concurrent for f in history)

    def revert(self, device: Device, key: str) -> None:
        *earlier, last = self.model.about(self.name, key)
        word = earlier[-1].value if earlier else None
        if not self.try_undo(device, last.version):
            self.write(device, key, word)
        self.record(device, key, word)

    def undo(self, device: Device) -> None:
        if keys := list(filter(self.can_revert, self.free_keys(device))):
            self.revert(device, self.random.choice(keys))

    def erase(self, device: Device) -> None:
        if keys := [key for key in self.free_keys(device) if self.model.about(self.name, key)]:
            key = self.random.choice(keys)
            self.erase_key(device, self.name, key)
            self.record_erasure(device, key)


def discover() -> list[type[Feature]]:
    modules = [importlib.import_module(f"features.{path.stem}")
               for path in sorted(Path(__file__).with_name("features").glob("*.py"))]
    return [kind for module in modules for kind in vars(module).values()
            if isinstance(kind, type) and issubclass(kind, Feature)
            and kind.__module__ == module.__name__]
