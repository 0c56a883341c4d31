# SPDX-License-Identifier: Apache-2.0
"""Typed rows, written through all three interfaces. Online devices also race for one row."""

import itertools
import json
from typing import Any

from device import Device
from keyed import Registers
from model import Fact
from shell import expect


def row_of(word: str) -> dict[str, Any]:
    number = int(word.split("-")[1])
    return {"word": word, "point": [number, number % 7]}


class Tables(Registers):
    weight = 3

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab tables --columns word:str,point:list[f4]")
        for key in self.keys[:2]:
            self.put(founder, key, self.world.word())

    def act(self, device: Device) -> None:
        if self.world.chance(0.3):
            self.put(device, self.random.choice(self.keys), self.world.word())
        else:
            super().act(device)

    def record(self, device: Device, key: str, value: Any, version: str = "") -> Fact:
        """An undone deletion brings back the old cells, which a concurrent write overwrites."""
        history = self.model.about(self.name, key)
        fact = super().record(device, key, value, version)
        seen = {old.value for old in fact.replaces | fact.may_replace if old.value}
        fact.may_replace |= {new for old, new in itertools.pairwise(history)
                             if old.value is None and new.value in seen and value}
        return fact

    def write(self, device: Device, key: str, word: str | None) -> str:
        interface = ("python", "http", "cli")[len(self.model.facts) % 3]
        if word is None:
            return str(device.cli(f"del lab tables {key}")["version"])
        row = json.dumps(row_of(word))
        if interface == "python":
            return str(device.python(f'with space.txn() as txn: space.table("tables")["{key}"] = '
                                     f"{row}\n    result = txn.version"))
        if interface == "http" and device.process:
            return str(device.http(f"collections/tables/keys/{key}", "PUT", row)["version"])
        return str(device.cli(f"put lab tables {key} '{row}'")["version"])

    def word_in(self, value: Any) -> str:
        """A write sets both cells, so a row never mixes those of two writes."""
        expect("the cells of a row", value, row_of(value["word"]))
        return str(value["word"])

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        if len(self.model.facts) % 2:  # SQL must agree with the model, as a scan must.
            reply = device.http("sql" + (f"?at={at}" if at else ""), "POST", "SELECT * FROM tables")
            return {key: self.word_in({"word": word, "point": point})
                    for key, word, point in reply["rows"]}
        return {key: self.word_in(row) for key, row in device.scan("tables", at).items()}
