# SPDX-License-Identifier: Apache-2.0
"""The base class of features. Each file in features/ defines one subclass, which is found
automatically. It needs only act() and check()."""

from __future__ import annotations

import importlib
from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING, Any

from device import Device
from model import Fact
from shell import Mismatch, Reply

if TYPE_CHECKING:
    from world import World

# An erasure says this if it awaits the operator of a restored node.
SPARED = "changes that this node lacks may need the recovered files"
# Or, in a storage, the data of a tag that has arrived after this node compacted.
LATE_TAG = "the storage keeps the erased data until the next sync: this node cannot read the tag"


def remove_damaged_copies(device: Device, erasure: Reply) -> None:
    """Only the operator can tell that a damaged store is no longer needed."""
    for copy in erasure["copies"] if erasure.body else ():
        if copy["kind"] == "damaged":
            device.shell.run("sh", "-c", copy["command"])


class Feature:
    name: str  # The name of its file, and the topic of its facts.
    weight = 1  # How often it acts, relative to the others. With 0, it only checks.
    inapplicable: dict[str, str] = {}  # Events and routes that cannot concern it, with reasons.
    can_lose = True  # Whether the model knows the outcome if its unsent changes are lost.
    commits_later = False  # Its facts may wait outside the store, as in a folder or upstream.
    is_default = True  # Otherwise it runs only if it is selected.
    owns_space = False  # It creates the space.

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

    def create_space(self, founder: Device) -> None:
        """Creates "lab", if the feature owns the space."""

    def set_up(self, founder: Device) -> None:
        """Runs before the first sync."""

    def settle(self, device: Device) -> None:
        """Waits for the feature's background work during a sync, before any device is checked."""

    def after(self, step: str, device: Device) -> None:
        """Follows "backup", "restore", "repair", "leave", "leave --erase", "rejoin", "newcomer"."""

    def contend(self) -> None:
        """Lets devices that cannot reach each other write the same key."""

    def interrupt(self, device: Device) -> None:
        """Kills the device's node, or a command on the stopped device, in the middle of a write."""

    def salvage(self, device: Device, unsent: set[Fact]) -> set[Fact]:
        """Returns those of the feature's unsent facts that outlive the device's store."""
        return set()

    def inspect(self, device: Device) -> None:
        """Looks for erased values on a running device, once all erasures are complete."""

    def read_storage(self, reader: Device, is_whole: bool) -> None:
        """Reads on a stopped newcomer, or as a job. Unless the storage is whole, reads may fail."""

    def replace_packs(self) -> None:
        """Does everyday work after a storage has lost files, and checks what that must heal."""

    def race_prune(self) -> None:
        """Prunes while another device pushes or tags. All are stopped, and know everything."""

    def undo(self, device: Device) -> None:
        """Undoes one of the feature's commits."""

    def erase(self, device: Device) -> None:
        """Erases one of the feature's keys."""

    def record(self, device: Device, key: str, value: Any, version: str = "") -> Fact:
        return self.world.record(device, self.name, key, value, version)

    def view(self, device: Device, at: set[Fact] | None = None) -> dict[str, Any]:
        return self.model.view(self.name, device.knows, at)

    def is_current(self, device: Device, key: str | None = None) -> bool:
        return self.world.is_current(device, self.name, key)

    def try_undo(self, device: Device, selection: str) -> bool:
        """Returns False if the history is gone. The caller then reverts the data by writing."""
        if "--to" not in selection:  # That would also select the first attempt.
            self.world.try_killed(device, f"undo lab {selection}")
        reply = device.cli(f"undo lab {selection}", check=False)
        if reply.code != 0 and not (self.world.has_snapshots and "E_FORGOTTEN" in reply.text):
            raise Mismatch(f"the undo failed on {device}: {reply.text}")
        return reply.code == 0

    def erase_key(self, device: Device, collection: str, key: str) -> Reply:
        reply = device.cli(f"erase lab {collection} {key}", check=False)
        is_pending = (SPARED in reply.text
                      or LATE_TAG in reply.text
                      or (reply.code == 1 and reply.body and reply["held_by"]))
        if reply.code != 0 and not is_pending:
            raise Mismatch(f"the erasure failed on {device}: {reply.text}")
        remove_damaged_copies(device, reply)
        return reply

    def record_erasure(self, device: Device, key: str) -> None:
        erasure = self.record(device, key, None)
        for fact in erasure.replaces:
            fact.erased_by.add(erasure)


def discover() -> list[type[Feature]]:
    modules = [importlib.import_module(f"features.{path.stem}")
               for path in sorted(Path(__file__).with_name("features").glob("[!_]*.py"))]
    return [kind for module in modules for kind in vars(module).values()
            if isinstance(kind, type) and issubclass(kind, Feature)
            and kind.__module__ == module.__name__]


def select(names: Collection[str]) -> list[type[Feature]]:
    """The named features, or else the default ones."""
    return [kind for kind in discover() if (kind.name in names if names else kind.is_default)]
