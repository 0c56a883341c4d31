# SPDX-License-Identifier: Apache-2.0
"""A synced folder on every device. Concurrent edits become conflict copies. A directory that
outlived its node's store, or that a newcomer copied long ago, keeps its unsent work, never brings
back a deleted file and never displaces a newer one."""

import contextlib
import shlex
import time
from pathlib import Path
from typing import Any

from device import Device
from keyed import FileRegisters
from model import Fact
from shell import Mismatch, expect, word_of


def key_of(name: str) -> str:
    return name.partition(" (conflict ")[0]


class Folders(FileRegisters):
    weight = 4
    commits_later = True

    def set_up(self, founder: Device) -> None:
        self.added: set[Device] = set()
        self.inherited: dict[Device, dict[str, str]] = {}  # The files that a new store has found.
        self.unsent: set[Fact] = set()  # Only such a directory has these.
        self.exclusive: set[Fact] = set()  # No write may be concurrent with these.
        self.add(founder)
        super().set_up(founder)
        self.shell.run("sh", "-c", f"mkdir old-copy && cp -p {founder}/folders/* old-copy")

    def add(self, device: Device) -> None:
        self.shell.mkdir(f"{device}/folders")
        device.cli(f"folder add lab {device}/folders")
        self.added.add(device)

    def after(self, step: str, device: Device) -> None:
        if step == "newcomer" and self.world.chance(0.7):
            self.shell.run("cp", "-a", "old-copy", f"{device}/folders")
        elif step == "restore":
            self.add(device)
        elif step == "leave --erase":
            self.added.remove(device)
        if step in ("newcomer", "restore", "repair", "leave --erase"):
            self.inherited[device] = self.read(device)
        if step in ("restore", "repair") and device.writes:  # New work needs no approval.
            time.sleep(0.02)  # The clock of modification times lags by up to one tick.
            self.put(device, f"new-{next(self.world.numbers)}", self.world.word())

    def salvage(self, device: Device, unsent: set[Fact]) -> set[Fact]:
        """Unsent files stay, unsent edits become conflicts, and unsent deletions are lost."""
        kept = unsent & {fact for facts in self.siblings(device).values() for fact in facts}
        for fact in kept:
            fact.replaces = set()
        self.unsent |= kept
        return kept

    def is_certain(self, device: Device, key: str) -> bool:
        """Commits and installations are certain to have happened only after a sync."""
        return super().is_certain(device, key) and not device.recovering and all(
            fact.synced if fact in device.knows else fact not in self.exclusive
            for fact in self.model.about(self.name, key))

    def can_erase(self, device: Device, key: str) -> bool:
        """A concurrent edit is held. Who has it depends on when its node has committed it."""
        return super().can_erase(device, key) and all(
            fact in device.knows for one in self.related(key)
            for fact in self.model.about(self.name, one) if fact.value)

    def record_erasure(self, device: Device, key: str) -> None:
        super().record_erasure(device, key)
        self.exclusive.add(self.model.facts[-1])

    def path_of(self, device: Device, fact: Fact) -> str:
        """The node decides when it commits a file, and hence which sibling wins."""
        names = [name for name, word in self.read(device).items()
                 if (key_of(name), word) == (fact.key, fact.value)]
        expect(f"the number of files on {device} with {fact.value}", len(names), 1)
        return f"{device}/folders/{names[0]}"

    def change(self, device: Device, key: str) -> None:
        facts = self.siblings(device).get(key, [])
        if len(facts) > 1 and self.world.chance(0.6):
            self.resolve(device, *self.random.sample(facts, 2))
        else:
            super().change(device, key)
        if not device.process and self.world.chance(0.5):
            try:
                device.cli_killed("folder sync lab --collection folders", self.random)
            except Mismatch as failure:  # A visit may have brought changes without their bytes.
                if not device.exposed or "run 'meshnode storage sync'" not in str(failure):
                    raise

    def resolve(self, device: Device, loser: Fact, other: Fact) -> None:
        """Edits, overwrites or deletes one version of a file, and keeps the others. Moving a copy
        over the original writes it again, which the model cannot tell from keeping it."""
        path, word = self.path_of(device, loser), None
        moves = self.is_current(device, loser.key) and self.world.chance(0.4)
        if not moves and device.process and self.world.chance(0.4):
            self.shell.save(path, word := self.world.word())
        elif moves and key_of(path) == path:
            self.shell.move(self.path_of(device, other), path)
        else:
            self.shell.remove(path)
        fact = self.record(device, loser.key, word)
        fact.replaces = {loser}
        if moves:
            self.exclusive.add(fact)

    def rename(self, device: Device, key: str, target: str) -> None:
        fact = self.random.choice(self.siblings(device)[key])
        self.shell.move(self.path_of(device, fact), f"{device}/folders/{target}")
        self.record(device, target, fact.value)
        self.record(device, key, None).replaces = {fact}

    def write(self, device: Device, key: str, word: str | None) -> str:
        for name in self.read(device):
            if key_of(name) == key != name:
                self.shell.remove(f"{device}/folders/{name}")
        if word is None:
            self.shell.remove(f"{device}/folders/{key}")
        else:
            self.shell.save(f"{device}/folders/{key}", word)
        return ""

    def undo(self, device: Device) -> None:
        """Undoes a new file, which some directories may have installed by then."""
        key, word = f"stray-{next(self.world.numbers)}", self.world.word()
        self.shell.save("upload", word)
        version = device.cli(f"put lab folders {key} --file upload")["version"]
        self.record(device, key, word)
        if not self.try_undo(device, version):
            device.cli(f"del lab folders {key}")
        self.record(device, key, None)

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        words = {}
        for path in sorted(Path(device.name, "folders").glob("[!.]*")):
            with contextlib.suppress(FileNotFoundError):
                words[path.name] = word_of(path.read_bytes())
        return words

    def status(self, device: Device) -> Any:
        [status] = device.http("folders?collection=folders")["folders"]
        return status

    def settle(self, device: Device) -> None:
        if device not in self.added:
            self.add(device)

    def check(self, device: Device) -> None:
        def attempt() -> None:
            for stale in self.world.group:
                if stale in self.inherited:
                    self.decide_held_files(stale)
            self.compare(device)

        self.world.eventually(attempt)
        self.inherited.pop(device, None)
        self.unsent -= device.knows
        self.check_histories(device)

    def decide_held_files(self, device: Device) -> None:
        """The user deletes or approves the files that the model allows the node to hold. Any other
        held file stays, and fails the comparison."""
        device.cli("folder sync lab --collection folders --timeout 0.3", check=False)
        status = self.status(device)
        held = {item["path"] for item in status["items"] if item["detail"].startswith("held")}
        for name, word in self.read(device).items() & self.inherited[device].items():
            if name not in held or status["pending_files"]:
                continue
            facts = {fact for fact in self.model.about(self.name, key_of(name))
                     if fact.value == word}
            if facts & self.unsent:
                device.cli(f"folder approve lab {shlex.quote(name)} --collection folders --publish")
            elif facts and self.may_hold(device, name, facts):
                self.shell.remove(f"{device}/folders/{name}")

    def may_hold(self, device: Device, name: str, facts: set[Fact]) -> bool:
        """A path that was deleted may be held. A replaced file may only if its history is gone."""
        live, key = self.siblings(device), key_of(name)
        if versions := facts.intersection(live.get(key, ())):  # A copy may have become the winner.
            return name != key and self.read(device).get(key) == versions.pop().value
        return name not in live or self.world.has_snapshots

    def compare(self, device: Device) -> None:
        status, files, live = self.status(device), self.read(device), self.siblings(device)
        expect(f"the directory, with {status}",
               sorted((key_of(name), word) for name, word in files.items()),
               sorted((key, fact.value) for key, facts in live.items() for fact in facts))
        expect(f"the winners, with {status}",
               {key: self.word_in(value) for key, value in device.scan(self.name).items()},
               {key: files.get(key) for key in live})
        self.check_siblings(device)
        expect(f"the state of {status}",
               (status["state"], {(item["kind"], item["path"]) for item in status["items"]}),
               ("idle", {("conflict", key) for key, facts in live.items() if len(facts) > 1}))
