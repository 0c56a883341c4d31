# SPDX-License-Identifier: Apache-2.0
"""A table that is stored by column: concurrent writes to different cells of a row all apply, and a
written cell outlives the concurrent deletion of its row. A key of the model is "row.column"."""

from typing import Any

from device import Device
from keyed import Registers


class Columns(Registers):
    keys = ("r1.a", "r1.b", "r2.a", "r2.b")

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab columns --columns a:str,b:str --type map")
        for key in self.keys[:3]:
            self.put(founder, key, self.world.word())

    def related(self, key: str) -> list[str]:
        return [cell for cell in self.keys if cell[:2] == key[:2]]

    def change(self, device: Device, key: str) -> None:
        cells = [cell for cell in self.related(key) if self.is_certain(device, cell)]
        if cells == self.related(key) and key in self.view(device) and self.world.chance(0.25):
            device.cli(f"del lab columns {key[:2]}")
            for cell in cells:
                self.record(device, cell, None)
        else:
            self.put(device, self.random.choice([key, *cells]), self.world.word())

    def write(self, device: Device, key: str, word: str | None) -> str:
        row, column = key.split(".")
        return str(device.cli(f"""put lab columns {row} '{{"{column}":"{word}"}}' --update"""
                              if word else f"mdel lab columns {row} {column}")["version"])

    def word_in(self, value: Any) -> str:
        return str(value)

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        return {f"{key}.{column}": word for key, row in device.scan("columns", at).items()
                for column, word in row.items() if word is not None}
