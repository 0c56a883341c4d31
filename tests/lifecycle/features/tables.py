# SPDX-License-Identifier: Apache-2.0
"""Typed rows, written through all three interfaces. Online devices also race for one row."""

import json
from typing import Any

from device import Device
from keyed import Registers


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

    def write(self, device: Device, key: str, word: str | None) -> str:
        number = int(word.split("-")[1]) if word else 0
        row = json.dumps({"word": word, "point": [number, number % 7]})
        interface = ("python", "http", "cli")[len(self.model.facts) % 3]
        if word is None:
            return str(device.cli(f"del lab tables {key}")["version"])
        if interface == "python":
            return str(device.python(f'with space.txn() as txn: space.table("tables")["{key}"] = '
                                     f"{row}\n    result = txn.version"))
        if interface == "http" and device.process:
            return str(device.http(f"collections/tables/keys/{key}", "PUT", row)["version"])
        return str(device.cli(f"put lab tables {key} '{row}'")["version"])

    def word_in(self, value: Any) -> str:
        return str(value["word"])

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        if len(self.model.facts) % 2:  # SQL must agree with the model, as a scan must.
            reply = device.http("sql" + (f"?at={at}" if at else ""), "POST", "SELECT * FROM tables")
            return {row[0]: row[1] for row in reply["rows"]}
        return {key: row["word"] for key, row in device.scan("tables", at).items()}
