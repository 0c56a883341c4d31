# SPDX-License-Identifier: Apache-2.0
"""The base classes of the features whose keys devices write concurrently."""

import time
from collections.abc import Iterable
from typing import Any

from device import Device
from feature import Feature
from model import Fact
from shell import Mismatch, expect, word_of, word_of_size


class Keyed(Feature):
    """A feature that maps keys to words, in the collection with its name."""

    weight = 2
    keys: tuple[str, ...] = ("k1", "k2", "k3", "k4")
    has_contended = False

    def write(self, device: Device, key: str, word: str | None) -> str:
        """Writes or deletes a key. Returns the version of the commit, or "" if it is unknown."""
        raise NotImplementedError

    def read(self, device: Device, at: str = "") -> dict[str, Any]:
        """Reads the winners of all keys, now or at a tag."""
        raise NotImplementedError

    def record(self, device: Device, key: str, value: Any, version: str = "") -> Fact:
        """A write replaces only the values that its device has."""
        fact = super().record(device, key, value, version)
        fact.may_replace = fact.replaces & self.world.on_their_way(device)
        fact.replaces &= device.knows
        return fact

    def siblings(self, device: Device) -> dict[str, list[Fact]]:
        return self.model.siblings(self.name, device.knows)

    def is_certain(self, device: Device, key: str) -> bool:
        """Whether the model knows which of the key's values the device has."""
        return self.world.on_their_way(device).isdisjoint(self.model.about(self.name, key))

    def certain_keys(self, device: Device) -> list[str]:
        return [key for key in sorted({*self.keys, *self.view(device)})
                if self.is_certain(device, key)]

    def can_act(self, device: Device) -> bool:
        return device.writes and bool(self.certain_keys(device))

    def let_time_pass(self, device: Device, key: str) -> None:
        if not self.is_current(device, key):
            time.sleep(0.002)  # Timestamps count milliseconds, and the next write must be latest.

    def put(self, device: Device, key: str, word: str | None) -> None:
        self.let_time_pass(device, key)
        self.record(device, key, word, self.write(device, key, word))

    def act(self, device: Device) -> None:
        self.change(device, self.random.choice(self.certain_keys(device)))

    def change(self, device: Device, key: str) -> None:
        deletes = key in self.view(device) and self.world.chance(0.3)
        self.put(device, key, None if deletes else self.world.word())

    def contend(self) -> None:
        key, devices = self.random.choice(self.keys), self.world.devices
        for device in self.random.sample(devices, len(devices)):
            if device.writes and self.is_certain(device, key):
                self.world.say(f"{self.name}: {device} contends for {key}")
                if self.has_contended:
                    self.change(device, key)
                else:  # Every sequence begins with siblings.
                    self.put(device, key, self.world.word())
        self.has_contended = True

    def check(self, device: Device) -> None:
        expect("the values", self.read(device), self.view(device))

    def before_last(self, key: str) -> list[Fact]:
        earlier = self.model.about(self.name, key)[:-1]
        return self.model.siblings(self.name, set(earlier)).get(key, [])

    def can_revert(self, device: Device, key: str) -> bool:
        """One write must be able to take the place of the undo."""
        history = self.model.about(self.name, key)
        return (bool(history and history[-1].version) and self.is_current(device, key)
                and history[-1].replaces.issuperset(history[:-1])
                and len(self.before_last(key)) < 2)

    def revert(self, device: Device, key: str) -> None:
        word = next((fact.value for fact in self.before_last(key)), None)
        if not self.try_undo(device, self.model.about(self.name, key)[-1].version):
            self.write(device, key, word)
        self.record(device, key, word)

    def undo(self, device: Device) -> None:
        if keys := [key for key in self.keys if self.can_revert(device, key)]:
            self.revert(device, self.random.choice(keys))


class Registers(Keyed):
    """The product shows the siblings and the history of each key, and can erase both."""

    def word_in(self, value: Any) -> str:
        """The word in a value of the JSON output."""
        raise NotImplementedError

    def read_conflicts(self, device: Device) -> dict[str, list[str]]:
        return {row["key"]: sorted(self.word_in(sibling["value"]) for sibling in row["siblings"])
                for row in device.http("conflicts").rows if row["collection"] == self.name}

    def check(self, device: Device) -> None:
        super().check(device)
        self.check_siblings(device)
        self.check_histories(device)

    def check_siblings(self, device: Device) -> None:
        conflicts = self.read_conflicts(device)
        optional = {old for fact in device.knows for old in fact.may_replace}
        for key, facts in self.siblings(device).items():
            found = conflicts.get(key, [facts[-1].value])
            expect(f"the siblings of {key}", set(found),
                   {fact.value for fact in facts if fact not in optional or fact.value in found})
            if len(set(facts) - optional) > 1:
                self.world.cover(f"siblings in {self.name}")

    def check_histories(self, device: Device) -> None:
        """Neither the history nor an earlier version shows an erased value."""
        erased = [fact for fact in self.model.about(self.name)
                  if fact.value and fact.erased_by & device.knows]
        for fact in erased:
            self.world.cover("erased history")
            reply = device.http(f"collections/{self.name}/history/{fact.key}", check=False)
            if reply.code == 404:  # Compaction has discarded the history.
                continue
            found = [self.word_in(op["value"]) for change in reply.rows
                     if not change.get("excluded") for op in change["ops"] if "value" in op]
            if fact.value in found:
                raise Mismatch(f"the history of {fact.key} shows the erased {fact.value}")
            if fact.version and fact.value == self.read_past(device, fact.version).get(fact.key):
                raise Mismatch(f"version {fact.version} shows the erased {fact.value}")

    def read_past(self, device: Device, version: str) -> dict[str, str]:
        try:
            return self.read(device, version)
        except Mismatch as failure:
            if "E_FORGOTTEN" not in str(failure):
                raise
            return {}

    def related(self, key: str) -> list[str]:
        """The keys that must be erased together, because a value has moved between them."""
        facts, keys = self.model.about(self.name), [key]
        for one in keys:
            words = {fact.value for fact in facts if fact.key == one and fact.value}
            keys += sorted({fact.key for fact in facts if fact.value in words}.difference(keys))
        return keys

    def can_erase(self, device: Device, key: str) -> bool:
        """Concurrent writes survive, so none may have copied one of the values."""
        facts = [fact for one in self.related(key) for fact in self.model.about(self.name, one)]
        words = {fact.value for fact in facts if fact.value and fact in device.knows}
        return (bool(words) and all(self.is_certain(device, fact.key) for fact in facts)
                and not any(fact.value in words for fact in facts if fact not in device.knows))

    def erase(self, device: Device) -> None:
        if keys := [key for key in self.keys if self.can_erase(device, key)]:
            self.erase_keys(device, self.related(self.random.choice(keys)))

    def erase_keys(self, device: Device, keys: list[str]) -> None:
        rows = " ".join(sorted(keys))
        if not device.process:
            self.world.try_killed(device, f"erase lab {self.name} {rows}")
        self.erase_key(device, self.name, rows)
        for key in keys:
            self.record_erasure(device, key)


class FileRegisters(Registers):
    """The values are files, which users also rename, and whose references programs keep."""

    def set_up(self, founder: Device) -> None:
        self.references: dict[str, Any] = {}
        for key in (*self.keys[:3], "draft"):
            self.put(founder, key, self.world.word())

    def word_in(self, value: Any) -> str:
        return word_of_size(value["size"]) if isinstance(value, dict) else word_of(value.encode())

    def rename(self, device: Device, key: str, target: str) -> None:
        raise NotImplementedError

    def move(self, device: Device, key: str) -> None:
        self.rename(device, key, f"moved-{next(self.world.numbers)}")
        self.world.cover(f"rename in {self.name}")

    def contend(self) -> None:
        if not self.has_contended:  # Every sequence also begins with a rename.
            self.move(self.world.founder, "draft")
        super().contend()

    def change(self, device: Device, key: str) -> None:
        facts = self.siblings(device).get(key, [])
        if facts and not any(fact.erased_by for fact in facts) and self.world.chance(0.25):
            self.move(device, key)
        else:
            super().change(device, key)

    def erase_keys(self, device: Device, keys: list[str]) -> None:
        values = device.python(f'result = [op.value for key in {keys} for change in '
                               f'space.table("{self.name}").history(key) for op in change.ops]')
        self.keep_references(values)
        super().erase_keys(device, keys)

    def keep_references(self, values: Iterable[Any]) -> None:
        self.references |= {word_of_size(v.size): v for v in values if hasattr(v, "size")}

    def check_histories(self, device: Device) -> None:
        super().check_histories(device)
        self.keep_references(device.reader().space("lab").table(self.name).values())

    def inspect(self, device: Device) -> None:
        for word in self.references.keys() & self.model.destroyed():
            found = device.python("result = space.contents.info(old)", old=self.references[word])
            expect(f"the bytes on {device} behind an old reference to the erased {word}",
                   (found.local_bytes, found.complete), (0, False))
            self.world.cover("old reference")
