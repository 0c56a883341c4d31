#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A pull gives exactly the pushed files, loses no work, and writes nothing outside its path.

Arguments select cases. PULL_ROUNDS and PULL_SEED extend the comparison with a model."""

import os
import random
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

from support import Place, main
from working_copies import EMPTY, User, noise, read_tree, remove

ONE = {"a": noise(1), "sub/b": b"1", "sub/c": b"1"}
TWO = {"a": noise(2), "sub/b": b"2", "sub/c": b"1", "new": b"2"}


def two_versions(ada):
    ada.push(ONE, "--tag", "v1")
    ada.push(TWO, "--tag", "v2")


def shapes(ada):
    long = "/".join(["n" * 200] * 3)
    trees = [{"x": noise(1), "y/z/f": b"", "e": EMPTY, "l": ("link", "y"), long: noise(2)},
             {"x/f": noise(1), "y": ("x", b"#!"), "e": b"e", "l/z": EMPTY, "far": ("link", long)},
             {".": noise(3, 300_000)}, {".": ("x", noise(3, 300_000))},
             {"x": EMPTY, "y": ("link", "x"), "e/\udcff\n*": b"1", "l": b"y", "x.": b""}]
    texts = []
    for tree in trees:
        path = "file" if "." in tree else "directory"
        ada.push(tree, path=path)
        texts.append(ada.text(f"{path}.mesh"))
    for i in (0, 1, 0, 2, 3, 2, 4, 1, 4):
        ada.write("d.mesh", texts[i])
        ada.pulls(trees[i])
    ada.checks.equal(ada.must("status", "d", "--json").one()["files"], [], "nothing is edited")


def edits(ada):
    two_versions(ada)
    for edit in ({"a": b"mine"}, {"sub/c": ("x", b"1")}, {"extra": b""}, {"new": ("link", "a")}):
        ada.add(edit)
        ada.refuses(next(iter(edit)), "--at", "v1")
        ada.pulls(TWO, "--force")
    before = (ada.d / "new").stat()
    ada.write("d/new", "3")
    os.utime(ada.d / "new", ns=(before.st_atime_ns, before.st_mtime_ns))
    ada.refuses("'new'")
    remove(ada.d / "new")
    remove(ada.d / "a")
    ada.refuses("'a'", "--at", "v1")
    ada.checks.that("restored 2" in ada.pulls(TWO), "the same version restores deleted files")
    remove(ada.d)
    ada.pulls(ONE, "--at", "v1", "--merge")

    (ada.d / "a").chmod(0o600)
    remove(ada.d / "sub/c")
    os.link(ada.d / "sub/b", ada.d / "sub/c")
    ada.pulls({"a": TWO["a"]}, "--at", "v2", "--only", "a")
    ada.checks.equal((ada.d / "a").stat().st_mode & 0o777, 0o600, "a private file stays private")
    ada.pulls({"a": ONE["a"]}, "--at", "v1")
    ada.refuses("selects no file", "--only", "d/sub")
    ada.pulls(ONE, "--only", "**")

    remove(ada.home / ".meshwork")
    ada.refuses("'a'", "--at", "v2")
    inode = (ada.d / "a").stat().st_ino
    ada.pulls(ONE)
    ada.checks.equal((ada.d / "a").stat().st_ino, inode, "equal files are adopted")
    ada.write(".meshwork/d/record", (ada.home / ".meshwork/d/record").read_bytes()[:-1])
    ada.refuses("damaged")


def ignored(ada):
    ada.push({"sub": b"file"}, "--tag", "file")
    ada.push({"x.log": b"theirs"}, "--tag", "log")
    ada.push({"node/data.mdb": b"theirs"}, "--tag", "node")
    ada.push({"a": b"1"}, "--tag", "plain")
    ada.push({".meshignore": b"*.log\n", "sub/b": b"1"})
    own = {"x.log": b"mine", "sub/y.log": b"mine", ".git/HEAD": b"mine",
           "node/identity.key": b"mine", "node/data.mdb": b"mine"}
    ada.add(own)
    for version in ("file", "log", "node"):
        ada.refuses("in the way", "--at", version, "--force")
    for _ in range(2):
        ada.pulls({"a": b"1", **own}, "--at", "plain", "--force")


def links(ada):
    two_versions(ada)
    outside = {"b": b"2", "c": b"1"}
    ada.make(outside, "outside")
    ada.add({"sub": ("link", "../outside")})
    ada.refuses("'sub'", "--at", "v1")
    ada.pulls(ONE, "--at", "v1", "--force")
    for name in ("d", ".meshwork", ".meshwork/d", "d.mesh"):
        os.rename(ada.home / name, ada.home / "aside")
        os.symlink(ada.home / "outside", ada.home / name)
        ada.refuses("regular" if name == "d.mesh" else "link", "--at", "v2", "--force")
        remove(ada.home / name)
        os.rename(ada.home / "aside", ada.home / name)
    ada.has(outside, "no link was followed", "outside")

    os.symlink("outside", ada.home / "linked")
    ada.must("push", "linked", "--tag", "v1")
    ada.write("linked/b", "3")
    ada.must("pull", "linked", "--force")
    ada.has(outside, "a link that was pushed here is followed", "outside")


def pins(ada):
    ada.refuses("no pin")
    ada.checks.equal(os.listdir(ada.home), [], "a mistyped path leaves nothing")
    two_versions(ada)
    pin = ada.text("d.mesh")
    windows = ("\ufeff# ours\n" + pin).replace("\n", "\r\n").encode()
    ada.write("d.mesh", windows)
    remove(ada.d)
    ada.pulls(TWO)
    ada.checks.equal((ada.home / "d.mesh").read_bytes(), windows, "an equal pin is not rewritten")
    for text, says in ((pin + "endpoint: x\n", "'endpoint'"), (pin + "path: ../x\n", "'path'"),
                       (pin + "address: unix:own.sock\n", "line"), (pin + pin, "repeated"),
                       (pin.replace("pin: 1", "pin: 3"), "later release"), (pin[:-9], "line"),
                       (pin.replace("push-", "\x1b[2J"), "line"), ("", "lacks"),
                       (re.sub("hash: .*", "hash: " + "0" * 64, pin), "hash"),
                       (re.sub("push-.*", "push-" + "0" * 16, pin), "where it was pushed"),
                       (pin + "#" * 20000, "too large"), ("Vertices 3\n", "not a pin")):
        ada.write("d.mesh", text)
        ada.refuses(says, "--force")
    ada.checks.that(ada.run("push", "d").code > 0 and ada.text("d.mesh") == "Vertices 3\n",
                    "a push does not overwrite another kind of file")

    for name in ("..", ".", ".git", ".meshwork", "meshnode-data", "z/good", "z/good/inner"):
        ada.write(f"p/q/{name}.mesh", pin)
    ada.write("p/q/cube.mesh", "Vertices 3\n")
    answer = ada.run("pull", "--force", cwd="p/q")
    ada.checks.that(answer.code > 0 and answer.err.count("reserved") == 5
                    and "cube" not in answer.err and "inner" not in answer.err, "all pins", answer)
    ada.has(TWO, "one bad pin does not stop the others", "p/q/z/good")
    ada.checks.equal([name for name in read_tree(ada.home / "p")
                      if not name.endswith(".mesh") and not name.startswith("q/z/")], [], "no more")


def forged(ada):
    """Any writer can choose the keys of a tag, and can tag other files under a version's id."""
    version = ada.push(ONE)
    ada.must("put", "d", "files", "a", "--file", "d.mesh", "--content")
    ada.must("tag", "d", "main", "--delete")
    ada.must("tag", "d", version, "--delete")
    ada.must("tag", "d", version, "--at", ada.must("space", "info", "d", "--json").one()["version"])
    ada.refuses("not those", "--allow-erased", "--force")

    eve = User(ada.checks, ada.place, "eve")
    eve.make({"a": b"1"})
    _, ticket = eve.serve("d")
    eve.must("folder", "add", "d", "d", "--collection", "d", "--links", "all")
    eve.add({"out": ("link", "../escaped")})
    eve.must("folder", "sync", "d")
    eve.must("folder", "remove", "d", "d")
    for i, key in enumerate(("a", "../escaped", f"{ada.home}/escaped", "out/x", ".git/config")):
        eve.must("put", "d", "d", key, "--file", "d/a", "--content")
        eve.must("tag", "d", f"t{i}")
        answer = ada.run("clone", ticket, "copy", "--at", f"t{i}")
        ada.checks.that(answer.code > 0 and ("invalid entry" if i else "leads out") in answer.err
                        and not {"copy", "escaped"} & {*os.listdir(ada.home)}, key, answer)
        if i:
            eve.must("del", "d", "d", key)


def pruned_and_erased(ada):
    ada.push(ONE)
    for name in "ef":
        ada.write(f"{name}.mesh", ada.text("d.mesh"))
    ada.pulls(ONE, path="e")
    ada.push({"moved": ONE["a"]}, "--tag", "has-a")
    ada.push(TWO)
    ada.must("prune", "d", "--keep", "1", "--yes")
    ada.refuses("pruned", path="f")
    shutil.copytree(ada.home / "e", ada.home / "f")
    shutil.copytree(ada.home / ".meshwork/e", ada.home / ".meshwork/f", dirs_exist_ok=True)
    ada.pulls(TWO, "--at", "main", path="e")
    ada.must("tag", "d", "has-a", "--delete")
    ada.must("prune", "d", "--keep", "1", "--yes")
    ada.refuses("no kept version has ('a')", "--at", "main", path="f")

    ada.checks.equal(ada.run("erase", "d", "files", "a").code, 1, "'moved' has the same file")
    rest = {name: data for name, data in TWO.items() if name != "a"}
    ada.refuses("'a' was erased")
    ada.pulls(rest, "--allow-erased", "--merge")
    ada.pulls(rest, "--allow-erased", "--at", "main", path="f")
    ada.write("e/a", "edited")
    ada.refuses("not pushed", "--allow-erased", path="e")
    ada.refuses("'a' in 'e' may come from", "--allow-erased", "--merge", path="e")


def erased_under_another_name(ada):
    def listed():
        return [one["command"].split("/")[-1].strip("'")
                for one in ada.run("erase", "d", "--json").one()["copies"]]

    ada.push({"a": noise(1), "other": noise(2)})
    if subprocess.check_output(["stat", "-c", "%W", ada.d / "a"]).strip() == b"0":
        return  # The file system records no times of birth.
    (ada.d / "other").rename(ada.d / "moved")
    (ada.d / "a").rename(ada.d / "b").write_bytes(noise(1) + b"more")
    ada.write("d/new", "unrelated")
    ada.must("erase", "d", "files", "a")
    ada.checks.equal(listed(), ["b"], "a renamed and edited file is a listed copy")
    pushed = ada.run("push", "d")
    ada.checks.that(pushed.code == 5 and "may come from" in pushed.err, "it is not pushed", pushed)
    ada.refuses("'b' in 'd' may come from", "--allow-erased", "--merge")
    (ada.d / "b").unlink()
    ada.checks.equal(listed(), [], "the other files are no copies")
    ada.must("push", "d")


def restored_node(ada):
    ada.push(ONE)
    ada.must("backup", "without-files", "--no-content")
    remove(ada.home / "meshnode-data")
    ada.must("restore", "without-files")
    ada.refuses("has lost ('a')", "--only", "sub")
    ada.must("push", "d", "--detach")
    ada.must("pull", "d", "--only", "sub")
    ada.pulls(ONE, "--only", "**")


def in_git(ada):
    path = "p/data/my [d] "
    ada.git("init", "-b", "main", "p", cwd=".")
    ada.push(ONE, path=path)
    ada.commit()
    ada.checks.equal(ada.git("ls-files").splitlines(), ["data/.gitignore", "data/my [d] .mesh"],
                     "Git sees only the pin")
    ada.git("rm", "data/.gitignore")
    ada.commit()
    ada.git("checkout", "-b", "side")
    ada.push({**ONE, "side": b"s"}, "--detach", path=path)
    ada.commit()
    ada.git("checkout", "main")
    ada.pulls(ONE, path=path)
    ada.push(TWO, path=path)
    ada.commit()
    ada.git("worktree", "add", "../w", "main~1")
    ada.must("pull", cwd="w")
    ada.has(ONE, "a worktree has its own version", "w" + path[1:])
    ada.checks.equal(ada.git("status", "-s", cwd="w"), "", "the worktree is clean")
    ada.git("add", "-f", "data/.meshwork", cwd="w")
    ada.refuses("Git tracks", path="w" + path[1:])

    ada.git("-c", "merge.conflictStyle=diff3", "merge", "side", check=False)
    merged = {**TWO, "side": b"s"}
    ada.pulls(merged, "--merge", path=path)
    ada.must("push", path)
    ada.commit()
    renamed = {"renamed": TWO["a"], "again": ("x", TWO["a"])}
    ada.push(renamed, "--tag", "renamed", path=path)

    server, ticket = ada.serve(path)
    ben = User(ada.checks, ada.place, "ben")
    ben.git("clone", "-c", "core.autocrlf=true", ada.home / "p", "p", cwd=".")
    ben.refuses("ticket", path=path)
    ben.must("clone", ticket, cwd="p")
    ben.has(merged, "a clone follows the pin that Git has brought", path)
    ada.checks.equal(ben.git("status", "-s"), "", "it leaves the repository clean")
    server.stop()
    ben.must("content", "clean", path, "--cache")
    os.rename(ben.home / "p", ben.home / "q")
    ben.pulls(renamed, "--at", "renamed", "--offline", path="q" + path[1:])


def markers_outside_git(ada):
    ada.push(ONE)
    first = ada.text("d.mesh")
    ada.push({**ONE, "side": b"s"}, "--detach")
    theirs = ada.text("d.mesh")
    ada.write("d.mesh", first)
    ada.pulls(ONE)
    ada.push(TWO)
    ada.write("d.mesh", f"<<<<<<<\n{ada.text('d.mesh')}=======\n{theirs}>>>>>>>\n")
    ada.refuses("Git conflict")
    ada.pulls({**TWO, "side": b"s"}, "--merge")
    ada.must("push", "d")
    ada.write("d.mesh", first)
    ada.checks.that("newer" in ada.pulls(ONE), "a pull mentions the newer version")


def selected_merge(ada):
    first = ada.push(ONE)
    ada.push({**ONE, "new": b"n"})
    ada.pulls(ONE, "--at", first)
    ada.push({**ONE, "a": noise(7)}, "--detach")
    ada.pulls({"sub/b": b"1"}, "--only", "sub/b")
    ada.refuses("not selected", "--at", "main", "--merge")
    ada.pulls({**ONE, "a": noise(7), "new": b"n"}, "--at", "main", "--merge", "--only", "**")


def partial_push(ada):
    """A partial copy adds and replaces files, and keeps those that it never had."""
    def holds(tree):
        ada.write("whole.mesh", ada.text("d.mesh"))
        ada.pulls(tree, path="whole")

    first = ada.push(ONE)
    ada.pulls({}, "--no-files")
    ada.checks.that("no changes" in ada.must("push", "d").out, "an empty copy deletes nothing")
    remove(ada.d)
    ada.pulls({})
    ada.checks.that(ada.d.is_dir(), "the pull creates the directory")
    mine = {"sub/new": noise(3), "a": noise(4)}
    ada.add(mine)
    ada.checks.equal([(file["change"], file["path"])
                      for file in ada.must("status", "d", "--json").one()["files"]],
                     [("modified", "a"), ("added", "sub/new")], "status lists only the edits")
    ada.refuses("not pushed")
    ada.checks.that("a would replace" in ada.run("push", "d").err, "an unseen file is guarded")
    ada.checks.that("a would replace" in ada.run("push", "d", "--approve").err,
                    "the approval of ignored files is a separate one")
    ada.must("push", "d", "--replace-unpulled")
    holds({**ONE, **mine})
    for data in (b"first", b"next"):  # The copy may edit what it has pushed.
        mine["next"] = data
        ada.add({"next": data})
        ada.must("status", "d")
        ada.must("push", "d")
    remove(ada.d / "a")
    ada.checks.that("partial copy" in ada.must("push", "d").err, "a deletion needs a selection")

    ada.pulls({"sub/b": b"1"}, "--at", first, "--only", "sub/b")
    ada.add({"a": noise(5), "late": b"late"})
    ada.refuses("both sides changed ('a')", "--at", "main", "--merge")
    remove(ada.d / "a")
    ada.pulls({"sub/b": b"1", "late": b"late"}, "--at", "main", "--merge")
    remove(ada.d / "sub/b")
    ada.must("push", "d")
    holds({"sub/c": b"1", "late": b"late", **mine})

    ada.add({".meshignore": b"/a\n"})
    ada.checks.equal(ada.must("push", "d", "--json").one()["removed"], 1, "an ignored file goes")
    ada.add({"sub": b"a file in place of a directory"})
    ada.checks.that("both a file and a directory" in ada.run("push", "d").err, "a clash of kinds")
    ada.refuses("either", "--no-files", "--only", "a")
    ada.push({".": b"1"}, path="f")
    ada.refuses("single file", "--no-files", path="f")


def three_heads(ada):
    ada.push(ONE)
    _, ticket = ada.serve("d", "--write")
    ben, eve, new = (User(ada.checks, ada.place, name) for name in ("ben", "eve", "new"))
    own = {user: {user.home.name: noise(user.home.name)} for user in (ben, eve, ada)}
    for user, files in own.items():
        if user is not ada:
            user.must("clone", ticket)
        user.push(ONE | files, "--offline")
    ada.checks.equal(eve.run("push", "d").code, 1, "the push is delivered, and reports the heads")
    ben.refuses("3 latest", "--at", "main")
    ada.checks.that("choose one, with --at" in new.run("clone", ticket).err, "a clone must choose")
    merged = ONE | own[ada] | own[ben] | own[eve]
    ben.pulls(merged, "--at", "main", "--merge")
    ben.must("push", "d")
    eve.pulls(merged, "--at", "main")


def is_below(name, directory):
    return name.startswith(directory + "/")


def mutated(rng, tree, count):
    for _ in range(count):
        name = "/".join(rng.choices(["a", "a.b", "c", "e"], k=rng.choice([1, 2, 2, 3])))
        name = rng.choice([name, rng.choice(sorted({*tree, name} - {"kept"}))])
        tree = {other: entry for other, entry in tree.items()
                if other != name and not is_below(other, name) and not is_below(name, other)}
        if entry := rng.choice([None, b"1", ("x", b"1"), ("link", "a"), noise(rng.randrange(3))]):
            tree[name] = entry
    return tree


def model(ada):
    """Merges of unpushed and of pushed changes agree with a three-way merge of dictionaries."""
    rng = random.Random(os.environ.get("PULL_SEED", "1"))
    base = mutated(rng, {"kept": b""}, 12)
    base_id = ada.push(base)
    for turn in range(int(os.environ.get("PULL_ROUNDS", "8"))):
        ours, theirs = mutated(rng, base, 2), mutated(rng, base, 2) | {"kept": b"%d" % turn}
        ada.push(theirs)
        ada.pulls(base, "--at", base_id)
        ada.make(ours)
        if turn % 2:
            ada.must("push", "d", "--detach")
        sides = {name: (base.get(name), ours.get(name), theirs.get(name))
                 for name in {*base, *ours, *theirs}}
        base = {name: entry for name, (old, own, other) in sides.items()
                if (entry := own if other == old else other) is not None}
        words = ["--at", "main", "--merge"]
        if any(len(set(three)) == 3 for three in sides.values()):
            ada.refuses("both sides", *words)
            words.append("--force")
        if any(is_below(name, other) for name in base for other in base):
            ada.refuses("a file on one side", *words)
            base, words = theirs, ["--at", "main", "--force"]
        ada.pulls(base, *words)
        base_id = ada.must("push", "d", "--json").one()["version"]


def kept(ada):
    """Release 0.5 pushed ONE and TWO, and pulled `--at v1 --only sub`. Then sub/c was edited."""
    with tarfile.open(Path(__file__).parents[1] / "vectors/working-copy-1.tar.xz") as archive:
        archive.extractall(ada.home)
    ada.refuses("('sub/c')")
    ada.pulls({"sub/b": b"2", "sub/c": b"edited"}, "--at", "v2", "--merge")
    ada.pulls(TWO, "--force", "--only", "**")


def test(checks):
    for case in (shapes, edits, ignored, links, pins, forged, pruned_and_erased,
                 erased_under_another_name, in_git, markers_outside_git, restored_node,
                 selected_merge, partial_push, three_heads, model, kept):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("pull") as place:
                case(User(checks, place, case.__name__))


if __name__ == "__main__":
    main(test)
