# SPDX-License-Identifier: Apache-2.0
"""Files: every device ends up with the bytes of each live or tagged file, and of its siblings."""

from pathlib import Path

from device import Device
from keyed import FileRegisters
from shell import expect, word_of


class Files(FileRegisters):
    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab files --type register")
        super().set_up(founder)

    def write(self, device: Device, key: str, word: str | None) -> str:
        if word is None:
            return str(device.cli(f"del lab files {key}")["version"])
        self.shell.save("upload", word)
        return str(device.cli(f"put lab files {key} --file upload --content")["version"])

    def rename(self, device: Device, key: str, target: str) -> None:
        device.python(f'with space.txn(): files = space.table("files"); '
                      f'files["{target}"] = files["{key}"]; del files["{key}"]')
        self.record(device, target, self.view(device)[key])
        self.record(device, key, None)

    def undo(self, device: Device) -> None:
        """Undoes a deletion at once, because no device has to keep a replaced file for long."""
        if keys := [key for key, facts in self.siblings(device).items()
                    if len(facts) == 1 and self.is_current(device, key)]:
            key = self.random.choice(keys)
            self.put(device, key, None)
            self.revert(device, key)

    def check(self, device: Device) -> None:
        self.world.eventually(lambda: device.http("wait?content&timeout=0.2"))
        super().check(device)

    def read_storage(self, reader: Device, is_whole: bool) -> None:
        """Without its last envelopes, a log shows an earlier state."""
        reader.cli("storage sync lab", check=is_whole)
        for key, word in self.view(self.world.founder).items():
            self.shell.remove("download")
            if reader.cli(f"get lab files {key} --file download", check=is_whole).code == 0:
                found = word_of(Path("download").read_bytes())
                if is_whole or found not in [old.value for old in self.model.about("files", key)]:
                    expect(f"{key} from the storage", found, word)

    def read_conflicts(self, device: Device) -> dict[str, list[str]]:
        if not super().read_conflicts(device):
            return {}
        found = device.python("result = {one.key: [space.contents.open(sibling.value).read() "
                              "for sibling in one.siblings] for one in space.conflicts() "
                              'if one.table == "files"}')
        return {key: sorted(map(word_of, contents)) for key, contents in found.items()}

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        if at and not at.startswith("v"):  # Only a tag keeps the bytes of replaced files.
            return {key: self.word_in(value) for key, value in device.scan("files", at).items()}
        query = f"?at={at}" if at else ""
        return {key: word_of(device.http(f"collections/files/files/{key}{query}").body)
                for key in device.scan("files", at)}
