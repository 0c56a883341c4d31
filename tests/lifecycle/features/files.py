# SPDX-License-Identifier: Apache-2.0
"""Files: every device ends up with the bytes of each live or tagged file."""

from device import Device
from feature import Keyed
from model import Fact
from shell import word_of


class Files(Keyed):
    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab files --type register")
        self.put(founder, self.keys[0], self.world.word())

    def write(self, device: Device, key: str, word: str | None) -> str:
        if word is None:
            return str(device.cli(f"del lab files {key}")["version"])
        self.shell.save("upload", word)
        return str(device.cli(f"put lab files {key} --file upload --content")["version"])

    def can_undo(self, history: list[Fact]) -> bool:
        """No device has to keep the bytes of a replaced file, so only creations are undone."""
        is_new = len(history) == 1 or history[-2].value is None
        return super().can_undo(history) and is_new

    def check(self, device: Device) -> None:
        self.world.eventually(lambda: device.http("wait?content&timeout=0.2"))
        super().check(device)

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        query = f"?at={at}" if at else ""
        return {key: word_of(device.http(f"collections/files/files/{key}{query}").body)
                for key in device.scan("files", at)}
