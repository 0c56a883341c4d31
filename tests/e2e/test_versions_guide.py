#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs docs/guides/versions.md in a real Git repository, with daily updates between its sections.
After every meshnode command, a model says which bytes must be on the disk. Groups of 20
simultaneous jobs pull the commits of the month.

The arguments `directory JOBS` and `bucket JOBS` run the month through a storage instead."""

import os
import random
import re
import shlex
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sharers import Machine
from support import MESHNODE, ROOT, Place, command, main

sys.path.append(str(Path(ROOT, "tests/support")))
from s3_servers import Minio  # noqa: E402

JOBS = int(sys.argv[2]) if sys.argv[2:] else 20
DAYS_AFTER = {"Go back": 8, "Work on a Git branch": 4, "Resolve a conflict": 8}
OTHER_PATHS = {"model/weights.txt": "0.5\n" * 2000, "scores/accuracy.txt": "0.93\n"}
BUILD_IMAGES = """import os, pathlib, random
for part, count in (("train", 24), ("val", 6)):
    os.makedirs(f"images/{part}")
    for i in range(count):  # Each build changes a third of the images.
        data = random.Random(f"{part}{i}" if i % 3 else None).randbytes(i * i * 300)
        pathlib.Path(f"images/{part}/{i}.jpg").write_bytes(data)
pathlib.Path("images/labels.csv").write_text("path,label\\n")
pathlib.Path("images/show.sh").touch(0o755)
os.symlink("train/5.jpg", "images/sample.jpg")
os.mkdir("images/unsorted")
"""


class Served:
    """How the versions travel: through the owner's running node."""

    env = ()

    def adapt(self, line):
        """Returns the command to run for a line of the guide."""
        return line

    def invite(self, owner, words):
        """Runs the first `share`, and returns the ticket."""
        return owner.serve(*words, cwd="repo")[1]


class Stored:
    """Each member's command ends before the next begins, so no two are ever online together."""

    def __init__(self, url, env=()):
        self.url, self.env = url, env

    def adapt(self, line):
        return line.replace("project create", f"project create --to {self.url}").replace(
            "prune images", "prune images --grace 0")

    def invite(self, owner, words):
        return owner.must("share", *words, cwd="repo").out.split()[2]


def files(machine):
    root = machine.home / "repo/images"
    return {str(path.relative_to(root)): os.readlink(path) if path.is_symlink() else
            "directory" if path.is_dir() else (path.read_bytes(), path.stat().st_mode & 0o100)
            for path in root.rglob("*") if not path.is_dir() or not any(path.iterdir())}


def ids(pin):
    return re.findall(r"push-[0-9a-f]{16}", pin or "")


def value(words, option):
    return words[words.index(option) + 1] if option in words else None


def merged(base, ours, theirs):
    return {name: side[name] for name in {*ours, *theirs}
            for side in [ours if theirs.get(name) == base.get(name) else theirs] if name in side}


def shell(machine, line, cwd="repo"):
    return command(None, "-c", line, program="bash", cwd=machine.home / cwd, env=machine.env,
                   seconds=180)


class Month:
    def __init__(self, checks, place, transport):
        self.checks, self.place, self.transport = checks, place, transport
        self.random = random.Random(1)
        self.trees = {}  # By version, oldest first.
        self.names, self.detached, self.pruned = {}, set(), set()
        self.base = {"ada": {}, "ben": {}}  # The files of the last push or pull.
        self.absent = {"ada": {}, "ben": {}}  # The files that a partial copy has not pulled.
        self.values = {}  # For the guide's placeholders.
        self.origin = place.path("origin")
        self.people = {name: self.machine(name) for name in self.base}
        for name, machine in self.people.items():
            machine.write("new.jpg", self.random.randbytes(300_000))
            self.must(machine, f"git init --bare {self.origin} && git clone {self.origin} repo",
                      ".")
            if name == "ada":
                machine.write("repo/build_images.py", BUILD_IMAGES)
                self.must(machine, "git add . && git commit -m Start && git push && "
                                   "python3 build_images.py")
                machine.write("repo/model/weights.txt", OTHER_PATHS["model/weights.txt"])

    def machine(self, name):
        machine = Machine(self.place, name)
        machine.env = {key: text for key, text in machine.env.items()
                       if not key.startswith(("GIT_", "XDG_"))}
        machine.env.update(self.transport.env)
        machine.env.update(PATH=f"{os.path.dirname(MESHNODE)}:{os.environ['PATH']}",
                           GIT_CONFIG_NOSYSTEM="1")
        machine.write(".gitconfig", f"[user]\nname={name}\nemail={name}@example.com\n"
                                    "[init]\ndefaultBranch=main\n[maintenance]\nauto=false\n")
        return machine

    def must(self, machine, line, cwd="repo"):
        answer = shell(machine, line, cwd)
        assert answer.code == 0, (line, answer)
        return answer.out

    def same(self, machine, wanted, what):
        got = files(machine)
        self.checks.equal(sorted(name for name in {*got, *wanted}
                                 if got.get(name) != wanted.get(name)), [], f"{what}: wrong files")

    def others(self, machine, what):
        pinned = {name: text for name, text in OTHER_PATHS.items()
                  if machine.text(f"repo/{os.path.dirname(name)}.mesh")}
        self.checks.equal({name: machine.text(f"repo/{name}") for name in pinned}, pinned,
                          f"{what}: the other paths")

    def pushed(self, who, words, tree):
        version, = ids(self.people[who].text("repo/images.mesh"))
        tree = self.absent[who] | tree
        self.checks.equal(self.trees.setdefault(version, tree), tree, f"{words} pins the files")
        self.base[who] = tree
        if self.must(self.people[who], "git branch --show-current") != "main\n":
            self.detached.add(version)
        else:
            self.names["main"] = version
        if "--tag" in words:
            self.names[value(words, "--tag")] = version

    def pulled(self, who, words, mine, pinned):
        """Returns the files that a pull must give."""
        at = value(words, "--at")
        version = self.names[at] if at else pinned[-1]
        theirs = self.trees[version]
        if len(pinned) > 1:
            common, = ids(self.must(self.people[who], "git show :1:images.mesh"))
            theirs = merged(self.trees[common], self.trees[pinned[0]], theirs)
        else:
            self.checks.equal(ids(self.people[who].text("repo/images.mesh")), [version], "the pin")
        result = merged(self.base[who], self.absent[who] | mine, theirs)
        self.base[who] = theirs
        prefix = (value(words, "--only") or "").removesuffix("**")
        self.absent[who] = {name: item for name, item in theirs.items()
                            if "--no-files" in words or not name.startswith(prefix)}
        return {name: item for name, item in result.items() if name not in self.absent[who]}

    def step(self, who, line, shown=""):
        code = int(line.partition("# exits with ")[2] or 0)
        line = re.sub(r"\b(TICKET|KEY)\b", lambda word: self.values[word[0]], line)
        line = self.transport.adapt(line)
        if who == "job":
            self.jobs(line, code)
            return
        machine, words = self.people[who], shlex.split(line, comments=True)
        if words[1] == "share" and "TICKET" not in self.values:
            self.values["TICKET"] = self.transport.invite(machine, words[2:])
            return
        wanted, pin = files(machine), machine.text("repo/images.mesh")
        answer = shell(machine, line)
        assert answer.code == code, (who, line, answer.code, answer.out, answer.err)
        if words[0] != "meshnode":
            return
        if shown:
            self.checks.equal(answer.out, shown, line)
        if words[1] != "access":
            said = answer.out + answer.err
            self.checks.that(not re.search(r"warning|\bspace\b|collection", said),
                             f"{line} speaks of paths and versions", answer)
        if code == 0 and words[1] == "push" and "scores" not in words:
            self.pushed(who, words, wanted)
            self.checks.equal(machine.must("status", "repo/images", "--json").one()["latest"],
                              self.names["main"], f"main after {line}")
        elif code == 0 and words[1] in ("pull", "clone"):
            wanted = self.pulled(who, words, wanted, ids(pin))
            if "images" not in words:
                self.others(machine, line)
        else:
            self.checks.equal(machine.text("repo/images.mesh"), pin, f"{line} keeps the pin")
        self.same(machine, wanted, line)
        if "--read-key" in words:
            self.values["KEY"] = answer.out.removesuffix("\n")
        elif words[1] == "prune":
            self.checks.that(re.search(r"freed \S+ [kM]B", answer.out), "prune frees", answer.out)
            # The last revision is where that branch has forked.
            pinned = ids(self.must(self.people["ada"], "git grep version: "
                                   "$(git rev-parse --all) origin/cleanup~ -- images.mesh"))
            self.pruned = (set(list(self.trees)[:-int(value(words, "--keep"))]) - self.detached
                           - set(self.names.values()) - set(pinned))

    def days(self, count):
        for day in range(count):
            who, other = ("ada", "ben") if day % 2 else ("ben", "ada")
            for _ in range(3):
                self.people[who].write(f"repo/images/train/{self.random.randrange(10, 40)}.jpg",
                                       self.random.randbytes(self.random.randrange(100_000)))
            self.step(who, "meshnode push images")
            self.step(who, "git commit -am Update && git push")
            self.step(other, "git pull")
            self.step(other, "meshnode pull")

    def jobs(self, line, code):
        """Runs jobs at once, on the first and the last commits of all branches."""
        ada = self.people["ada"]
        commits = self.must(ada, "git rev-list --all --topo-order -- images.mesh").split()
        commits = ((commits[-3:] + commits) * JOBS)[:JOBS]
        jobs = [self.machine(f"job-{i}") for i in range(JOBS)]
        for job, commit in zip(jobs, commits, strict=True):
            self.must(job, f"git clone -ns --template= {self.origin} repo && "
                           f"git -C repo checkout {commit}", ".")
        members = len(ada.must("access", "images", "--json", cwd="repo").lines())
        with ThreadPoolExecutor(JOBS) as pool:
            answers = list(pool.map(lambda job: shell(job, line), jobs))
        for job, answer in zip(jobs, answers, strict=True):
            version, = ids(job.text("repo/images.mesh"))
            if version in self.pruned:
                self.checks.that(answer.code > 0 and "pruned" in answer.err, "an old pin", answer)
            else:
                self.checks.that(answer.code == code, f"a job exits with {code}", answer)
            self.same(job, {} if answer.code else self.trees[version], "a job")
            if code == 0:
                self.others(job, "a job")
            self.checks.equal((self.must(job, "git status --porcelain"),
                               list(job.home.rglob("identity.key"))), ("", []), "a job's traces")
            shutil.rmtree(job.home)
        after = len(ada.must("access", "images", "--json", cwd="repo").lines())
        self.checks.that(0 < members == after, "jobs do not become members", (members, after))

    def run(self):
        text = Path(ROOT, "docs/guides/versions.md").read_text(encoding="utf-8")
        for section in text.split("\n## ")[1:]:
            title = section.partition("\n")[0]
            blocks = "".join(re.findall(r"```console\n(.*?)```", section, re.DOTALL))
            for step in re.findall(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", blocks, re.MULTILINE):
                self.step(*step)
            self.days(DAYS_AFTER.get(title, 0))
            if title in ("Resolve a conflict", "Free disk space"):
                self.step("job", "MESHNODE_KEY=KEY meshnode pull")
        ada = self.people["ada"]
        kept = [version for version in reversed(self.trees) if version not in self.pruned]
        self.checks.that(len(self.trees) >= 30 and len(kept) == 7, "a month of versions", kept)
        self.checks.equal([line["id"] for line in ada.must("log", "repo/images", "--json").lines()],
                          kept, "the log")
        for version in kept:
            ada.must("pull", "repo/images", "--at", version)
            self.same(ada, self.trees[version], "a kept version")
        self.checks.equal(set(self.must(ada, "git log --all --name-only --format=").split())
                          - {".gitignore"}, {"build_images.py", ".meshproject", "images.mesh",
                                             "model.mesh", "scores.mesh"}, "Git has no data")


def test(checks):
    with Place("month") as place:
        if "bucket" in sys.argv:
            with Minio() as server:
                Month(checks, place, Stored(server.url("images"), server.environment())).run()
        else:
            Month(checks, place,
                  Stored(place.path("disk")) if "directory" in sys.argv else Served()).run()


if __name__ == "__main__":
    main(test)
