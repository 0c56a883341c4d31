# SPDX-License-Identifier: Apache-2.0
"""Push and pull: every pin gives the pushed bytes on every device, and concurrent pushes merge.
With a storage, jobs pull from there alone, and prunes race with pushes and tags."""

import dataclasses
import os
from pathlib import Path

from device import Device
from feature import Feature
from shell import Mismatch, Reply, expect, word_of

PULLED_MAX = 3  # A check pulls this many of the latest versions, and the first one.
RACES = ("prune beside a push", "prune beside a tag", "prune after an offline tag")


@dataclasses.dataclass
class Version:
    edits: set[tuple[int, str, str | None]]  # Its own and its ancestors': order, file and word.
    id: str
    pin: str
    is_detached: bool = False

    def files(self) -> dict[str, str]:
        latest = {name: word for _, name, word in sorted(self.edits)}
        return {name: word for name, word in latest.items() if word}


class Versions(Feature):
    is_default = False
    owns_space = True
    weight = 4

    def create_space(self, founder: Device) -> None:
        self.push(founder, [], ["labels", "val/a", "val/b", "val/c"])
        [file] = Path(os.environ["XDG_STATE_HOME"]).rglob("*.txt")
        self.world.recovery_key = file.read_text()
        self.shell.remove(str(file))
        self.read_key = ""

    def can_act(self, device: Device) -> bool:
        return device.manages and not device.recovering

    def versions(self, device: Device) -> list[Version]:
        return [version for key, version in self.view(device).items() if key.startswith("push")]

    def tags(self, device: Device) -> dict[str, Version]:
        return {key: version for key, version in self.view(device).items() if key.startswith("tag")}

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

    def edit(self, device: Device, parents: list[Version], names: list[str]) -> Version:
        """Writes the named files, and deletes one."""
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
        return version

    def push(self, device: Device, parents: list[Version], names: list[str],
             detach: bool = False, killed: bool = False) -> None:
        version = self.edit(device, parents, names)
        line = f"push {device}/lab --offline {'--detach' if detach else ''}"
        if killed:
            device.cli_killed(line, self.world.kills)
        self.record_push(device, version, device.cli(line), detach)

    def record_push(self, device: Device, version: Version, reply: Reply, detach: bool) -> None:
        version.id, version.is_detached = reply["version"], detach
        version.pin = Path(f"{device}/lab.mesh").read_text()
        self.record(device, f"push {max(version.edits)[0]:05}", version)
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
        if any(fact.value is None for fact in self.model.about(self.name) if "push" in fact.key):
            self.check_out(device, path, versions[0], "--force")  # Its base may be pruned.
        is_heir = device is self.world.founder and device.recovering
        for version in versions if is_heir else versions[:1] + versions[1:][-PULLED_MAX:]:
            self.check_out(device, path, version)
        for name, version in list(self.tags(device).items())[-PULLED_MAX:]:
            self.pull(device, path, f"--at {name}")
            self.compare(path, version)
        expect("the versions, and which of them are heads",
               {row["id"]: row["head"] for row in device.cli(f"log {path} --offline").rows},
               {version.id: version in self.heads(device) for version in versions})

    def run_job(self, version: Version, must_succeed: bool = True, options: str = "") -> None:
        """A new machine has the pin and a read key. If its pull fails, it gets no file."""
        self.shell.run("rm", "-rf", "job")
        self.shell.mkdir("job")
        self.shell.append("job/lab.mesh", version.pin)
        erased = ["--allow-erased"] if self.model.destroyed() else []
        reply = self.shell.run("env", f"MESHNODE_KEY={self.read_key}", "meshnode", "pull",
                               "job/lab", *erased, *options.split(), check=must_succeed)
        if reply.code == 0:
            self.compare("job/lab", version)
        else:
            expect("the files of a failed job", [*Path("job/lab").rglob("*")], [])

    def after(self, step: str, device: Device) -> None:
        if step == "jobs" and not self.read_key:
            self.read_key = device.cli(f"share {device}/lab --read-key jobs")["key"]

    def read_storage(self, reader: Device, is_whole: bool) -> None:
        versions = self.versions(self.world.founder)
        for version in versions[:1] + versions[1:][-1:]:
            self.run_job(version, is_whole)

    def replace_packs(self) -> None:
        """Even a push without a change uploads the files of its version again."""
        founder = self.world.founder
        head = self.heads(founder)[0]
        self.check_out(founder, f"{founder}/lab", head, "--force")
        founder.cli(f"push {founder}/lab --detach")
        self.run_job(head)
        self.world.cover("healed by a push")

    def race_prune(self) -> None:
        world = self.world
        pruner, other = self.random.sample([d for d in world.devices if d.manages], 2)
        for race in self.random.sample(RACES, len(RACES)):
            for _ in range(2):  # This merges the heads, and leaves a version to prune.
                self.act(pruner)
            for device in pruner, other:
                device.cli("storage sync lab")
            other.knows |= pruner.knows
            self.prune(pruner, other, race)
            for device in other, pruner:
                device.cli("storage sync lab")
            pruner.knows = other.knows | pruner.knows
            for name, version in list(self.tags(pruner).items())[-2:]:
                self.run_job(version, options=f"--at {name}")
        self.run_job(self.heads(pruner)[0])

    def prune(self, pruner: Device, other: Device, race: str) -> None:
        """The other device needs files of the version before the head, which the prune takes."""
        world, path = self.world, f"{other}/lab"
        world.say(f"{race}: {pruner} and {other}")
        old, head = self.versions(pruner)[-2:]
        spared = [head, *self.tags(pruner).values()]
        pruned = [key for key, version in self.view(pruner).items()
                  if key.startswith("push") and not version.is_detached and version not in spared]
        self.check_out(other, path, old, "--force")
        tag = f"tag{next(world.numbers)}"
        prune = pruner, f"prune {pruner}/lab --keep 1 --yes --grace 0s"
        if race == "prune beside a tag":
            tagged, line = old, f"tag {path} {tag} --at {old.id}"
        else:
            tagged = self.edit(other, [old], [f"new{next(world.numbers)}"])
            line = f"push {path} --detach --tag {tag}"
        if race == "prune after an offline tag":
            reply, has_raced = other.cli(f"{line} --offline"), True
            pruner.cli(prune[1])
            other.cli(f"push {path} --detach")
        else:
            (pruning, reply), has_raced = self.overlap(prune, (other, line))
            expect(f"the exit code of the prune, {pruning.text}", pruning.code, 0)
        # Only the order of their requests decides whether the prune has come first.
        if reply.code != 0 and (tagged is not old or tag in other.cli(f"tag {path}").text):
            raise Mismatch(f"{line} failed: {reply.text}")
        if tagged is not old:
            self.record_push(other, tagged, reply, detach=True)
        if has_raced:
            world.cover(race)
        if reply.code == 0:
            self.record(other, tag, tagged)
        else:  # The refused command may have renewed the version.
            other.cli("storage sync lab")
            pruner.cli(prune[1])
        for key in pruned:
            if reply.code != 0 or self.view(pruner)[key] is not tagged:
                self.record(pruner, key, None)

    def overlap(self, *commands: tuple[Device, str]) -> tuple[list[Reply], bool]:
        """Runs one of two commands while the other is suspended at one of its first commits."""
        first = self.random.randrange(2)
        (paused, line), (device, other) = commands[first], commands[1 - first]
        replies: list[Reply] = []
        reply, has_paused = paused.cli_paused(
            line, self.random.randint(3, 4), lambda: replies.append(device.cli(other, check=False)))
        replies.insert(first, reply)
        return replies, has_paused
