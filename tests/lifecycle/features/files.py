# SPDX-License-Identifier: Apache-2.0
"""Files: every device ends up with the bytes of each live or tagged file."""

from device import Device
from feature import Keyed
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

    def undo(self, device: Device) -> None:
        """Undoes a deletion at once, because no device has to keep a replaced file for long."""
        if keys := [key for key in self.free_keys(device) if key in self.view(device)]:
            key = self.random.choice(keys)
            self.put(device, key, None)
            self.revert(device, key)

    def check(self, device: Device) -> None:
        self.world.eventually(lambda: device.http("wait?content&timeout=0.2"))
        super().check(device)

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        query = f"?at={at}" if at else ""
        return {key: word_of(device.http(f"collections/files/files/{key}{query}").body)
                for key in device.scan("files", at)}
