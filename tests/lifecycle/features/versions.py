# SPDX-License-Identifier: Apache-2.0
"""Push and pull: every pin gives the pushed bytes on every device, and concurrent pushes merge."""

import dataclasses
from pathlib import Path

from device import Device
from feature import Feature
from shell import expect, word_of

PULLED_MAX = 3  # A check pulls this many of the latest versions, and the first one.


@dataclasses.dataclass
class Version:
    edits: set[tuple[int, str, str | None]]  # Its own and its ancestors': order, file and word.
    id: str
    pin: str

    def files(self) -> dict[str, str]:
        latest = {name: word for _, name, word in sorted(self.edits)}
        return {name: word for name, word in latest.items() if word}


class Versions(Feature):
    owns_space = True
    weight = 4

    def create_space(self, founder: Device) -> None:
        self.push(founder, [], ["labels", "val/a", "val/b", "val/c"])

    def can_act(self, device: Device) -> bool:
        return device.manages and not device.recovering

    def versions(self, device: Device) -> list[Version]:
        return [version for key, version in self.view(device).items() if key.startswith("push")]

    def heads(self, device: Device) -> list[Version]:
        return [fact.value for fact in self.model.siblings(self.name, device.knows)["head"]]

    def expected(self, version: Version) -> dict[str, str]:
        erased = self.model.destroyed()
        return {name: word for name, word in version.files().items() if word not in erased}

    def compare(self, path: str, version: Version) -> None:
        found = {str(file.relative_to(path)): word_of(file.read_bytes())
                 for file in Path(path).rglob("*") if file.is_file()}
        expect(f"the files of {version.id} in {path}", found, self.expected(version))

    def pull(self, device: Device, path: str, options: str = "") -> None:
        erased = "--allow-erased" if self.model.destroyed() else ""
        device.cli(f"pull {path} --offline {erased} {options}")

    def check_out(self, device: Device, path: str, version: Version, options: str = "") -> None:
        """Replaces the pin, as Git does, and follows it."""
        self.shell.remove(f"{path}.mesh")
        self.shell.append(f"{path}.mesh", version.pin)
        self.pull(device, path, options)
        self.compare(path, version)

    def push(self, device: Device, parents: list[Version], names: list[str],
             detach: bool = False, killed: bool = False) -> None:
        """Writes the named files, deletes one, and pushes."""
        path, number = f"{device}/lab", next(self.world.numbers)
        version = Version({edit for parent in parents for edit in parent.edits}, "", "")
        for name in [name for name in self.expected(version) if name.startswith("new")][:-1][:1]:
            self.shell.remove(f"{path}/{name}")
            version.edits.add((number, name, None))
        self.shell.mkdir(f"{path}/val")
        for name in names:
            word = self.world.word()
            self.shell.save(f"{path}/{name}", word)
            version.edits.add((number, name, word))
        line = f"push {path} --offline {'--detach' if detach else ''}"
        if killed:
            device.cli_killed(line, self.world.kills)
        version.id = device.cli(line)["version"]
        version.pin = Path(f"{path}.mesh").read_text()
        self.record(device, f"push {number:05}", version)
        if not detach:
            self.record(device, "head", version).replaces &= device.knows

    def act(self, device: Device, killed: bool = False) -> None:
        path, heads = f"{device}/lab", self.heads(device)
        is_current = self.is_current(device, "head")
        # The model cannot tell whether a head that is on its way would refuse the push.
        is_certain = not self.world.on_their_way(device) & set(self.model.about(self.name, "head"))
        detach = not is_certain or (len(heads) > 1 and not is_current)
        self.check_out(device, path, heads[0], "--force")  # Its base may be a lost version.
        if len(heads) > 1 and not detach:
            refusal = device.cli(f"pull {path} --offline --at main", check=False)
            expect("a pull of several heads fails", "E_CONFLICT" in refusal.text, True)
            self.pull(device, path, "--at main --merge")
        names = [f"new{next(self.world.numbers)}", *(["labels"] if is_current else [])]
        self.push(device, heads[:1] if detach else heads, names, detach, killed)

    def contend(self) -> None:
        for device in sorted(filter(self.can_act, self.world.devices), key=lambda d: d.exposed)[:2]:
            self.act(device)

    def interrupt(self, device: Device) -> None:
        if self.can_act(device):
            device.stop()
            self.act(device, killed=True)

    def undo(self, device: Device) -> None:
        """Neither a write beside the pushes nor its undo changes a version."""
        self.try_undo(device, device.commit("put", "files", "labels", "stray"))

    def erase(self, device: Device) -> None:
        """All devices sync, because a concurrent push would keep a copy."""
        self.world.sync(self.world.devices)
        for name, word in sorted(self.expected(self.versions(device)[0]).items())[2:3]:
            self.record(device, name, word)
            self.erase_key(device, "files", name)
            self.record_erasure(device, name)
            self.world.sync(self.world.devices)

    def check(self, device: Device) -> None:
        self.world.eventually(lambda: device.http("wait?content&timeout=0.2"))
        path, versions = f"{device}/job", self.versions(device)
        for version in versions[:1] + versions[1:][-PULLED_MAX:]:
            self.check_out(device, path, version)
        expect("the versions, and which of them are heads",
               {row["id"]: row["head"] for row in device.cli(f"log {path} --offline").rows},
               {version.id: version in self.heads(device) for version in versions})
