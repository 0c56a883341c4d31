# SPDX-License-Identifier: Apache-2.0
"""An owner and two clones edit, push, merge, prune and restore at random, and must agree with a
model in which a version is a dictionary. MESHSYNC_VERSION_SEEDS=FIRST:END selects the seeds."""

import os
import random
import shutil
from dataclasses import dataclass, field
from pathlib import Path

import pytest

import meshsync as ms

SEEDS = range(*map(int, os.environ.get("MESHSYNC_VERSION_SEEDS", "0:1").split(":")))
NAMES = ("a", "a.b", "a0", "val/x", "val/y", "val.z", "train/x", "train/deep/y")
FIXED = {"val/fixed": b"", "train/deep/fixed": b"f" * 200}  # So no directory becomes empty.


@dataclass
class Version:
    files: dict
    parents: set
    detached: bool
    tags: set = field(default_factory=set)


@dataclass
class Member:
    path: Path
    node: object
    files: dict = field(default_factory=dict)
    base: str = ""
    merged: set = field(default_factory=set)
    known: set = field(default_factory=set)
    backup: tuple = ()


def tree(root):
    return {str(path.relative_to(root)): path.read_bytes()
            for path in root.rglob("*") if path.is_file()}


def differences(old, new):
    return [(name, "added" if name not in old else "modified" if name in new else "removed")
            for name in sorted(old | new) if old.get(name) != new.get(name)]


def listed(report):
    return [(file.path, file.change) for file in report.files]


class World:
    def __init__(self, root, node, seed):
        self.root, self.rng = root, random.Random(seed)
        self.versions, self.pruned = {}, set()
        self.owner = Member(root / "owner", node)
        self.write(self.owner, FIXED | {name: self.content() for name in NAMES})
        first = ms.push(self.owner.path, node=node)
        self.record(self.owner, first, Version(self.owner.files, set(), False))
        self.space = node.space(first.space)
        self.clones = [Member(root / name, root / f"{name}-node", self.owner.files, first.version,
                              known={first.version}) for name in ("one", "two")]
        for clone in self.clones:
            ms.clone(self.space.invite(role="member"), clone.path, node=clone.node)

    def content(self):
        return self.rng.randbytes(self.rng.choice((1, 128, 129, 129, 3000)))

    def write(self, member, files):
        for name, change in differences(member.files, files):
            (member.path / name).parent.mkdir(parents=True, exist_ok=True)
            if change == "removed":
                (member.path / name).unlink()
            else:
                (member.path / name).write_bytes(files[name])
        member.files = files

    def record(self, member, report, version):
        assert report.created and set(report.versions[0].parents) == version.parents
        self.versions[report.version] = version
        member.known.add(report.version)
        member.base, member.merged = report.version, set()

    def past(self, ids):
        found = set(ids)
        for name in reversed(self.versions):
            if name in found:
                found |= self.versions[name].parents
        return found

    def heads(self, member):
        line = {name for name in member.known if not self.versions[name].detached}
        return line - {parent for name in line for parent in self.versions[name].parents}

    def kept(self, member):
        return [name for name in self.versions if name in member.known - self.pruned]

    def connect(self, member):
        """Only a push waits until the owner has a clone's versions, so this waits for it."""
        if member.known - self.owner.known:
            with ms.open(member.node) as node:
                space = node.space(node.spaces()[0])
                space.wait(peers=1, timeout=60)
                self.space.contents.wait(timeout=60)
            self.owner.known |= member.known
        member.known |= self.owner.known

    def edit(self, member):
        name = self.rng.choice(NAMES)
        old = self.rng.choice(list(self.versions.values())).files.get(self.rng.choice(NAMES))
        files = member.files | {name: self.rng.choice((self.content(), self.content(), old, None))}
        self.write(member, {name: data for name, data in files.items() if data is not None})

    def push(self, member):
        if self.rng.random() < 0.85:
            self.edit(member)
        mode = self.rng.choice(("", "", "", "", "force", "detach"))
        offline = member is self.owner or self.rng.random() < 0.6
        if not offline:
            self.connect(member)
        has_base = member.base in self.kept(member)
        only = "val" if has_base and self.rng.random() < 0.25 else None
        tag = f"t{self.rng.getrandbits(32)}" if not offline and self.rng.random() < 0.3 else None
        options = {"node": member.node, "offline": offline, "only": only, "tag": tag,
                   "force": mode == "force", "detach": mode == "detach"}
        heads, sources = self.heads(member), ({member.base} | member.merged) & member.known
        if not mode and not heads <= self.past(sources):
            with pytest.raises(ms.Conflict) as refused:
                ms.push(member.path, **options)
            assert {version.id for version in refused.value.reports[0].versions} == heads
            return
        old = self.versions[member.base].files
        files = {name: data for is_new, side in enumerate((old, member.files))
                 for name, data in side.items() if is_new == (not only or name.startswith("val/"))}
        report = ms.push(member.path, **options)
        if has_base and files == old and (mode == "detach" or heads == {member.base}):
            assert not report.created
        else:
            parents = sources if mode == "detach" else sources | heads
            self.record(member, report, Version(files, parents, mode == "detach"))
            assert report.added + report.modified + report.removed == len(differences(old, files))
        self.versions[member.base].tags |= {tag} - {None}
        assert (report.pinned, report.copies) == (member.base, int(not offline))
        if not offline:
            self.owner.known |= member.known

    def pull(self, member):
        self.connect(member)
        name = self.rng.choice(self.kept(member)[-self.rng.choice((1, 1, 99)):])
        at = self.rng.choice([name, name[:14], *sorted(self.versions[name].tags)])
        ms.pull(member.path, at=at, force=True, node=member.node)
        member.files, member.base, member.merged = self.versions[name].files, name, set()

    def merge(self, member):
        self.connect(member)
        others = self.heads(member) - {member.base}
        common = self.past({member.base}) & self.past(others)
        nearest = common - {parent for name in common for parent in self.versions[name].parents}
        if (len(others) != 1 or len(nearest) != 1 or member.merged or others == nearest
                or (nearest | {member.base}) & self.pruned):
            return self.pull(member)
        (ancestor,), (head,) = nearest, others
        old, theirs = self.versions[ancestor].files, self.versions[head].files
        taken = {name: theirs.get(name) for name, _ in differences(old, theirs)}
        clashes = [name for name in taken
                   if member.files.get(name) not in (old.get(name), taken[name])]
        if clashes:
            with pytest.raises(ms.Conflict) as refused:
                ms.pull(member.path, at="main", merge=True, node=member.node)
            assert listed(refused.value.reports[0]) == [(name, "conflict") for name in clashes]
            assert tree(member.path) == member.files
        ms.pull(member.path, at="main", merge=True, force=bool(clashes), node=member.node)
        member.files = {name: data for name, data in (member.files | taken).items()
                        if data is not None}
        member.base, member.merged = head, {member.base} - nearest
        return self.push(member)

    def prune(self, member):
        for clone in [*self.clones, member]:
            self.connect(clone)
        keep, heads = self.rng.randrange(3), self.heads(member)
        old = {name for name in self.kept(member)[::-1][keep:]
               if not self.versions[name].detached and not self.versions[name].tags}
        old -= heads | {member.base}
        gone = {one.id for one in ms.prune(member.path, keep=keep, node=member.node).versions}
        tips = heads | {member.base}
        assert gone <= old and len(old - gone) <= len(tips) * (len(tips) - 1)
        self.pruned |= gone
        for clone in self.clones:
            clone.backup = ()
            self.log(clone)

    def restore(self, member):
        if member is self.owner:
            return
        if not member.backup:
            member.backup = self.root / f"backup{self.rng.getrandbits(32)}", set(member.known)
            with ms.open(member.node, network=False) as node:
                node.backup(member.backup[0], content=True)
            return
        self.connect(member)
        shutil.rmtree(member.node)
        ms.restore(member.backup[0], member.node)
        member.known = set(member.backup[1])

    def log(self, member):
        self.connect(member)
        heads = self.heads(member)
        assert [(one.id, set(one.tags), one.is_head, one.is_main, one.is_detached)
                for one in ms.log(member.path, node=member.node).versions] == [
            (name, self.versions[name].tags, name in heads, heads == {name},
             self.versions[name].detached) for name in reversed(self.kept(member))]
        pair = self.rng.choices(self.kept(member), k=2)
        assert listed(ms.diff(member.path, *pair, node=member.node, offline=True)) == differences(
            *(self.versions[name].files for name in pair))

    def check(self, member):
        report = ms.status(member.path, node=member.node)
        assert tree(member.path) == member.files
        assert (report.version, report.heads) == (member.base, len(self.heads(member)))
        assert listed(report) == differences(self.versions[member.base].files, member.files)


@pytest.mark.parametrize("seed", SEEDS)
def test_members_agree_with_the_model(tmp_path, seed):
    with ms.open(tmp_path / "node", listen="127.0.0.1:0") as node:
        world = World(tmp_path, node, seed)
        steps = [world.push] * 9 + [world.merge] * 5 + [world.restore] * 3
        steps += [world.edit, world.pull, world.log, world.prune]
        for step in world.rng.sample(steps * 2, 2 * len(steps)):
            member = world.rng.choice([world.owner, *world.clones])
            print(step.__name__, member.path.name)
            step(member)
            world.check(member)
        for member in world.clones:
            world.log(member)
        for name, version in world.versions.items():
            if name in world.pruned:
                with pytest.raises(ms.Error, match="pruned"):
                    ms.pull(world.owner.path, at=name, force=True, node=node)
            else:
                shutil.rmtree(world.owner.path)
                ms.pull(world.owner.path, at=name, force=True, node=node)
                assert tree(world.owner.path) == version.files
