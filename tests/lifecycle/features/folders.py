# SPDX-License-Identifier: Apache-2.0
"""A synced folder on every device. A directory that outlived its node's store, or that a newcomer
copied long ago, never brings back a deleted file and never displaces a newer one."""

import contextlib
import time
from pathlib import Path
from typing import Any

from device import Device
from feature import Keyed
from shell import expect, file_of, word_of


def size_of(value: Any) -> int:
    return int(value["size"]) if isinstance(value, dict) else len(value)


class Folders(Keyed):
    weight = 4

    def set_up(self, founder: Device) -> None:
        self.added: set[Device] = set()
        self.stale: set[Device] = set()  # These may hold back old files.
        self.add(founder)
        for key in self.keys[:3]:
            self.put(founder, key, self.world.word())
        self.shell.run("sh", "-c", f"mkdir old-copy && cp -p {founder}/folders/* old-copy")

    def add(self, device: Device) -> None:
        self.shell.run("mkdir", "-p", f"{device}/folders")
        device.cli(f"folder add lab {device}/folders")
        self.added.add(device)

    def after(self, step: str, device: Device) -> None:
        if step == "newcomer" and self.world.chance(0.7):
            self.shell.run("cp", "-a", "old-copy", f"{device}/folders")
        elif step == "restore":
            self.add(device)
        elif step == "leave --erase":
            self.added.remove(device)
        if step in ("restore", "repair") and device.writes:  # New work needs no approval.
            time.sleep(0.02)  # The clock of modification times lags by up to one tick.
            self.put(device, f"new-{next(self.world.numbers)}", self.world.word())
        if step != "backup":
            self.stale.add(device)

    def free_keys(self, device: Device) -> list[str]:
        """Commits and installations are certain to have happened only after a sync."""
        return [key for key in super().free_keys(device) if not device.recovering
                and all(fact.synced for fact in self.model.about(self.name, key))]

    def write(self, device: Device, key: str, word: str | None) -> str:
        if word is None:
            self.shell.remove(f"{device}/folders/{key}")
        else:
            self.shell.save(f"{device}/folders/{key}", word)
        return ""

    def undo(self, device: Device) -> None:
        """Undoes a new file, which some directories may have installed by then."""
        key = f"stray-{next(self.world.numbers)}"
        version = device.cli(f"put lab folders {key} mistake")["version"]
        if not self.try_undo(device, version):
            device.cli(f"del lab folders {key}")
        self.record(device, key, None)

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        words = {}
        for path in sorted(Path(device.name, "folders").glob("[!.]*")):
            with contextlib.suppress(FileNotFoundError):
                words[path.name] = word_of(path.read_bytes())
        return words

    def settle(self, device: Device) -> None:
        if device not in self.added:
            self.add(device)

    def check(self, device: Device) -> None:
        self.world.eventually(lambda: self.compare(device))
        self.stale.discard(device)

    def compare(self, device: Device) -> None:
        expected = self.view(device)
        if device in self.stale:
            device.cli("folder sync lab --timeout 1", check=False)
        sizes = {row["key"]: "conflict" if row["conflict"] else size_of(row["value"])
                 for row in device.http("collections/folders/keys").rows}
        expect("the sizes in the collection", sizes,
               {key: len(file_of(word)) for key, word in expected.items()})
        [status] = (one for one in device.http("folders")["folders"]
                    if one["collection"] == self.name)
        if device in self.stale:  # The user deletes the old files that the node reports.
            listed = {item["path"] for item in status["items"]}
            for key, word in self.read(device).items():
                if key in listed and word != expected.get(key) and not status["pending_files"]:
                    self.write(device, key, None)
        expect(f"the directory, with {status}", self.read(device), expected)
        expect(f"the state of {status}", (status["state"], status["items"]), ("idle", []))
