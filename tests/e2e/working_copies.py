# SPDX-License-Identifier: Apache-2.0
"""Describes, builds and compares working copies, for the tests of `meshnode pull`.

A tree maps each path to bytes, to ("x", bytes) for an executable, to ("link", target), or to EMPTY
for an empty directory. A single file has the path "."."""

import os
import random
import shutil
import subprocess

from sharers import Machine

EMPTY = ("directory", None)


def noise(seed, size=5000):
    return random.Random(seed).randbytes(size)


def remove(path):
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def read_tree(path, name="."):
    if path.is_symlink():
        return {name: ("link", os.readlink(path))}
    if path.is_file():
        data = path.read_bytes()
        return {name: ("x", data) if path.stat().st_mode & 0o100 else data}
    tree = {}
    for child in path.iterdir() if path.exists() else ():
        tree |= read_tree(child, os.path.normpath(f"{name}/{child.name}"))
    return tree if tree or name == "." else {name: EMPTY}


class User(Machine):
    """Works on the path `d`, unless another is named."""

    def __init__(self, checks, place, name):
        super().__init__(place, name)
        self.checks, self.d = checks, self.home / "d"
        self.env = {key: value for key, value in self.env.items() if not key.startswith("GIT_")}

    def add(self, tree, path="d"):
        for name, entry in tree.items():
            file = self.home / path / name
            kind, data = ("file", entry) if isinstance(entry, bytes) else entry
            file.parent.mkdir(parents=True, exist_ok=True)
            remove(file)
            if kind == "link":
                file.symlink_to(data)
            elif entry == EMPTY:
                file.mkdir()
            else:
                file.write_bytes(data)
                file.chmod(0o755 if kind == "x" else 0o644)

    def make(self, tree, path="d"):
        remove(self.home / path)
        self.add(tree, path)

    def push(self, tree, *words, path="d"):
        self.make(tree, path)
        return self.must("push", path, "--json", *words).one()["version"]

    def has(self, tree, what, path="d"):
        found = read_tree(self.home / path)
        wrong = {name: repr((found.get(name), tree.get(name)))[:99] for name in {*found, *tree}
                 if found.get(name) != tree.get(name)}
        return self.checks.equal(wrong, {}, what)

    def pulls(self, tree, *words, path="d"):
        answer = self.must("pull", path, *words)
        self.has(tree, f"{self.home.name}: pull {words}", path)
        return answer.out + answer.err

    def refuses(self, says, *words, path="d"):
        """The pull must explain itself, and change neither the path nor its pin."""
        files = self.home / path, self.home / f"{path}.mesh"
        before = list(map(read_tree, files))
        answer = self.run("pull", path, *words)
        self.checks.that(answer.code > 0 and says in answer.err and "\x1b" not in answer.err
                         and list(map(read_tree, files)) == before,
                         f"{self.home.name}: pull {words} is refused with {says!r}", answer)

    def git(self, *words, cwd="p", check=True):
        return subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com",
                               *words], cwd=self.home / cwd, env=self.env, check=check,
                              capture_output=True, text=True, timeout=60).stdout

    def commit(self):
        self.git("add", "-A")
        self.git("commit", "-m", "data")
