#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that Git sees none of a node's files and all of the user's, and that doctor finds a key
that Git already tracks."""

import os
import resource
import subprocess
from pathlib import Path

from support import MESHNODE, Checks, Node, Place, main, until
from test_rotation import finds

OWN = ["notes.txt", "content/post.md", "content/20240101.md", "private/diary", "folders/a",
       "frozen/peas", "mailboxes/inbox", "src/journal", "src/identity.key", "repaired/car"]


def git(top: Path, *words: str) -> str:
    return subprocess.check_output(["git", "-C", top, "-c", "user.name=test", "-c",
                                    "user.email=test@example.org", *words], text=True)


def repository(place: Place, name: str, *options: str) -> Path:
    git(Path(place.folder), "init", "-q", "-b", "main", *options, name)
    return Path(place.path(name))


def visible(top: Path) -> list[str]:
    return sorted(git(top, "ls-files", "--others", "--exclude-standard").splitlines())


def node_at(place: Place, folder: Path) -> Node:
    node = place.node(str(folder))
    node.log = place.path("log")
    return node


def must(node: Node, *words: object) -> str:
    answer = node.run(*words)
    assert answer.code == 0, (words, answer)
    return answer.out.strip()


def write(top: Path, names: list[str]) -> None:
    for name in names:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(name)


def whole_life(checks: Checks, place: Place) -> None:
    top = repository(place, "life")
    node, relay = node_at(place, top / "node"), node_at(place, top / "relay")
    write(top, ["data/a"])
    (top / "data/a").write_bytes(os.urandom(2 << 20))
    must(node, "space", "create", "s")
    assert node.start() and relay.start()
    must(node, "folder", "add", "s", top / "data")
    must(node, "folder", "sync", "s")
    must(node, "relay", "add", "s", must(relay, "relay", "create", "box"))
    assert until(lambda: list(top.glob("relay/mailboxes/*.pack")), 30)
    checks.equal(visible(top), ["data/a"], "a running node and a relay")
    node.kill()
    backup, secret = place.path("backup"), place.write("secret", os.urandom(32))
    must(node, "backup", backup)
    must(node_at(place, top / "copy"), "restore", backup, "--content-path", top / "files")
    checks.equal(visible(top), ["data/a"], "a restored node and its content path")
    must(node, "key", "rotate", "--anyway")
    (top / "node/identity.key.0123456789abcdef").touch()
    (top / "copy/data.mdb").write_bytes(b"damaged" * 4096)
    (top / "copy/.gitignore").unlink()
    must(node_at(place, top / "copy"), "repair")
    checks.equal(visible(top), ["data/a"], "a rotation and a repair")
    for words in (["space", "list"], ["key", "status"], ["shrink"], ["space", "create", "t"],
                  ["encrypt", "--cost", "minimal", "--secret-file", secret]):
        (top / "node/.gitignore").unlink()
        must(node, *words)
        checks.equal(visible(top), ["data/a"], f"a folder of an earlier release after {words}")
    write(top, ["emptied/.gitignore"])
    checks.equal(node_at(place, top / "emptied").run("restore", backup).code, 0,
                 "a leftover .gitignore does not prevent a restore")


def among_own_files(checks: Checks, place: Place) -> None:
    for name, before in (("new", b""), ("kept", b"*.o\r\n!*.key\r\n*.tmp")):
        top = repository(place, name)
        node, patterns = node_at(place, top), top / ".gitignore"
        write(top, OWN)
        if before:
            write(top, ["a.tmp"])
            patterns.write_bytes(before)
        must(node, "space", "create", "s")
        after = patterns.read_bytes()
        must(node, "collection", "s", "files", "--type", "register")
        must(node, "put", "s", "files", "a", "--content", "--file", top / "notes.txt")
        write(top, ["later.py"])
        checks.equal(visible(top), sorted([".gitignore", "later.py", *OWN]), f"{name} patterns")
        checks.that(after.startswith(before) and patterns.read_bytes() == after,
                    "the user's lines stay, and the node's are added once")


def reverted(checks: Checks, place: Place) -> None:
    """Git removes the node's lines from a .gitignore that it tracks."""
    for name, folder, text in (("top", ".", "*.o\n"), ("placeholder", "a [b]/node", ""),
                               ("linked", "node", "*.o\n")):
        top = repository(place, name)
        (top / folder).mkdir(parents=True, exist_ok=True)
        (top / folder / ".gitignore").write_text(text)
        git(top, "add", "-A")
        git(top, "commit", "-q", "-m", "Start")
        if name == "linked":
            git(top, "worktree", "add", "-q", "../link")
            top = top.parent / "link"
        must(node_at(place, top / folder), "space", "create", "s")
        git(top, "checkout", "-q", ".")
        write(top, ["mine"])
        checks.equal(visible(top), ["mine"], f"{name}: after a checkout")


def unwritable(checks: Checks, place: Place) -> None:
    top = repository(place, "unwritable")
    node, patterns = node_at(place, top / "node"), top / "node/.gitignore"
    must(node, "init")
    patterns.write_text("mine\n")
    done = subprocess.run([MESHNODE, "-d", node.folder, "id"], capture_output=True, check=False,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (60, 60)))
    checks.equal((done.returncode, patterns.read_text()), (0, "mine\n"), "a write that fails")
    patterns.rename(top / "other")
    patterns.symlink_to("../other")
    must(node, "space", "create", "s")
    checks.equal(patterns.read_text(), "mine\n", "a link is not followed")
    checks.that("may stage" in node.run("doctor").out, "doctor notes the missing patterns")
    without = node.run("doctor", env={**os.environ, "PATH": "/nonexistent"})
    checks.that("cannot tell" in without.out, "doctor notes that it lacks git", without)
    (top / ".git/index").write_bytes(b"DIRC\0\0\0\x09" + bytes(24))
    checks.that("cannot tell" in node.run("doctor").out, "doctor notes an unknown index")


def tracked(checks: Checks, place: Place, top: Path, *convert: str) -> None:
    node = node_at(place, top / "it's a/node")

    def findings() -> list[dict[str, str]]:
        report = node.json("doctor").one()
        checks.that("git" not in str(report["notes"]), "no note", report)
        return [found for found in report["findings"] if found["code"] == "key-in-git"]

    write(top, [*(f"a/{n}" for n in range(150)), "b" * 200, "identity.key", "it's a/identity.key"])
    must(node, "init")
    git(top, "add", "-A")
    checks.equal(findings(), [], f"{top.name}: other files of that name")
    git(top, "add", "-Af")
    write(top, ["c"])
    git(top, "add", "-N", "c")  # This entry has extended flags.
    git(top, "update-index", *convert)
    found = findings()
    if checks.that(len(found) == 1 and "key rotate" in str(found), f"{top.name}: tracked", found):
        git(top, "rm", "-qf", "--cached", "it's a/node/identity.key")
        checks.that("node's store" in str(findings()), f"{top.name}: only the store is tracked")
        git(top, "add", "-Af")
        subprocess.run(["sh", "-c", found[0]["next"]], check=True, capture_output=True)
        checks.equal(findings(), [], f"{top.name}: the printed command untracks the key")
        checks.equal(git(top, "ls-files", "it's a"), "it's a/identity.key\n", "and only the node")
        must(node, "space", "create", "s")


def test(checks: Checks) -> None:
    with Place("git") as place:
        for name in [name for name in os.environ if name.startswith(("GIT_", "XDG_"))]:
            del os.environ[name]
        os.environ.update(HOME=place.folder, GIT_CONFIG_NOSYSTEM="1")
        whole_life(checks, place)
        among_own_files(checks, place)
        reverted(checks, place)
        unwritable(checks, place)
        tracked(checks, place, repository(place, "plain"))
        tracked(checks, place, repository(place, "sha256", "--object-format=sha256"),
                "--split-index", "--index-version", "4")
        top = repository(place, "outer")
        git(top, "commit", "-q", "--allow-empty", "-m", "Start")
        git(top, "worktree", "add", "-q", "../worktree")
        git(top, "-c", "protocol.file.allow=always", "submodule", "-q", "add", str(top), "module")
        tracked(checks, place, top.parent / "worktree")
        tracked(checks, place, top / "module")
        git(top / "module", "add", "-Af")
        git(top / "module", "config", "core.fsmonitor", f"touch {top}/ran")
        node = node_at(place, top / "module/it's a/node")
        assert node.start()
        checks.that(finds(node, "key-in-git"), "a running node reports its key")
        checks.that(not (top / "ran").exists(), "doctor runs no program of a repository")


if __name__ == "__main__":
    main(test)
