# SPDX-License-Identifier: Apache-2.0
"""Columns are renamed, dropped and restored, while programs with the first schema write rows."""

from typing import Any

from device import Device
from feature import Feature
from model import Fact
from shell import expect

COLUMNS = ("a", "b", "c", "d")
DROPPED = ""
SCHEMA = dict.fromkeys(("kept", *COLUMNS), "str")


class Renames(Feature):
    """The value of a fact about a column is its new name, DROPPED, or the fact that it undoes."""

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab renames --columns " + ",".join(map(":".join, SCHEMA.items())))
        self.write(founder)

    def in_effect(self, column: str, known: set[Fact]) -> list[Fact]:
        facts = [fact for fact in self.model.about(self.name, column) if fact in known]
        undone = [fact.value for fact in facts]
        return [fact for fact in facts if isinstance(fact.value, str) and fact not in undone]

    def name_of(self, column: str, known: set[Fact]) -> str:
        names = [column, *(fact.value for fact in self.in_effect(column, known))]
        return DROPPED if DROPPED in names else str(names[-1])

    def write(self, device: Device) -> None:
        key = f"k{next(self.world.numbers)}"
        row = {column: f"{key}.{column}" for column in SCHEMA
               if self.name_of(column, device.knows) != DROPPED}
        device.python(f'space.table("renames", {SCHEMA})["{key}"] = {row}')
        self.record(device, key, row)

    def act(self, device: Device) -> None:
        self.write(device)
        column = self.random.choice(COLUMNS)
        if self.is_current(device, column) and (old := self.name_of(column, device.knows)):
            new = DROPPED if self.world.chance(0.4) else f"{column}{next(self.world.numbers)}"
            change = f"--rename-column {old}={new}" if new else f"--drop-column {old}"
            version = device.cli(f"collection lab renames {change}")["version"]
            self.record(device, column, new, version)

    def undo(self, device: Device) -> None:
        if facts := [fact for column in COLUMNS if self.is_current(device, column)
                     for fact in self.in_effect(column, device.knows)]:
            fact = self.random.choice(facts)
            if self.try_undo(device, fact.version):
                self.record(device, fact.key, fact)

    def rows(self, known: set[Fact]) -> dict[str, Any]:
        return {fact.key: {name: value for column, value in fact.value.items()
                           if (name := self.name_of(column, known))}
                for fact in self.model.about(self.name)
                if fact in known and isinstance(fact.value, dict)}

    def read(self, device: Device, *tag: str) -> dict[str, Any]:
        """A row lacks the cells of the columns that were dropped when it was written."""
        return {key: {name: cell for name, cell in row.items() if cell is not None}
                for key, row in device.scan("renames", *tag).items()}

    def check(self, device: Device) -> None:
        expect("the rows", self.read(device), self.rows(device.knows))
        for name, tag in self.model.view("tags", device.knows).items():
            if all(topic != self.name for topic, _ in tag.uncertain):
                self.compare(device, name, tag.facts)

    def compare(self, device: Device, tag: str, known: set[Fact]) -> None:
        expect(f"the rows at {tag}", self.world.eventually(lambda: self.read(device, tag)),
               self.rows(known))
