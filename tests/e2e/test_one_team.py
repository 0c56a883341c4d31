#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A project has one team for all its paths, and each path has its own history. Arguments select
cases."""

import re
import shutil
import sys
import tarfile
from pathlib import Path

from support import Place, main
from working_copies import User, noise, read_tree

TREES = {"images": {"a": noise(1), "sub/b": b"1"}, "tables": {"a": noise(2)},
         "deep/Model.bin": {".": noise(3)}}


class Member(User):
    """Works in the checkout `p`, and counts its commands."""

    count = 0

    def does(self, *words, cwd="p"):
        self.count += 1
        return self.must(*words, cwd=cwd)

    def fails(self, says, *words, cwd="p"):
        answer = self.run(*words, cwd=cwd)
        self.checks.that(answer.code > 0 and says in answer.err, f"{words} says {says!r}", answer)

    def fill(self, trees):
        for path, tree in trees.items():
            self.make(tree, f"p/{path}")

    def has_all(self, trees, what):
        for path, tree in trees.items():
            self.has(tree, f"{what}: {path}", f"p/{path}")

    def pin(self, path):
        return dict(re.findall(r"(?m)^([\w-]+): (.*)", self.text(f"p/{path}.mesh")))

    def log(self, path):
        return self.does("log", path, "--json").lines()

    def spaces(self):
        return len(self.must("space", "list", "-d", "meshnode-data", "--json").lines())

    def colleague(self, name):
        other = Member(self.checks, self.place, name)
        other.git("clone", "-q", str(self.home / "p"), "p", cwd=".")
        return other


def found(ada, trees=TREES):
    ada.fill(trees)
    ada.does("project", "create", "--to", ada.place.path("storage"))
    ada.does("push", *trees)
    ada.commit()


def join(ada, name):
    ticket = ada.does("share", "--write").out.split()[2]
    other = ada.colleague(name)
    other.does("clone", ticket)
    return other


def job(ada, name):
    machine = ada.colleague(name)
    machine.env["MESHNODE_KEY"] = ada.does("share", "--read-key", name).out.strip()
    return machine


def team(ada):
    """DVC needs five commands to set up three paths, and one for a newcomer."""
    found(ada)
    ada.checks.equal((ada.count, ada.spaces()), (2, 1), "two commands set up one space")
    ada.checks.equal(len(list(ada.home.rglob("recovery-keys/*.txt"))), 1, "one recovery key")
    ada.checks.equal(ada.git("ls-files").split(),
                     [".gitignore", ".meshproject", "deep/.gitignore", "deep/Model.bin.mesh",
                      "images.mesh", "tables.mesh"], "Git has the pins")
    ben, ci = join(ada, "ben"), job(ada, "ci")
    ben.checks.equal(ben.count, 1, "a newcomer needs one command")
    ben.has_all(TREES, "the newcomer")
    later = {"later": {"x": noise(4)}}
    ben.fill(later)
    ben.does("push", "../later", cwd="p/deep")
    ben.does("access", "name", "images", "ben")
    ben.does("push")
    ben.commit()
    for other in ada, ci:
        other.git("pull", "-q", str(ben.home / "p"))
        other.does("pull")
        other.has_all(TREES | later, "one secret covers a member's new path")
    ci.checks.equal(ci.does("cat", "later/x").code, 0, "a job reads without a pull")
    ada.checks.equal((ada.spaces(), ben.spaces()), (1, 1), "a new path makes no space")
    ada.does("access", "revoke", "images", "ben")
    ada.does("share", "--revoke-key", "ci")
    for path in TREES | later:
        ada.add({"." if path.endswith(".bin") else "new": noise(5)}, f"p/{path}")
    ada.does("push")
    ada.commit()
    for other in ben, ci:
        other.git("pull", "-q", str(ada.home / "p"))
        ada.checks.that(other.run("pull", cwd="p").code > 0, "a revoked pull fails")
        other.has_all(TREES | later, "one revocation covers all paths")


def histories(ada):
    found(ada)
    first = {path: ada.pin(path)["version"] for path in TREES}
    for path, seed in ("images", 10), ("images", 11), ("tables", 12), ("images", 13):
        ada.add({"a": noise(seed)}, f"p/{path}")
        ada.does("push", path, *(("--tag", "v1") if seed in (11, 12) else ()))
    ada.checks.equal([[(line["tags"], line["main"]) for line in ada.log(path)] for path in TREES],
                     [[([], True), (["v1"], False), ([], False), ([], False)],
                      [(["v1"], True), ([], False)], [([], True)]], "each path has its own log")
    ada.checks.equal(ada.does("ls", "images", "--at", "v1", "--recursive").out.count("\n"), 2, "ls")
    ada.checks.equal(ada.does("cat", "images/sub/b", "--at", "v1").out, "1", "cat")
    for name in first["tables"], first["tables"][5:13], "tables:v1":
        ada.fails("has no version", "pull", "images", "--at", name)
    ada.fails("has no version", "pull", "deep/Model.bin", "--at", "v1")
    ada.fails("at most 57 bytes", "push", "images", "--tag", "v" * 58)
    # Only the copy still pins the first version.
    ada.write("p/copy.mesh", ada.git("show", "HEAD:images.mesh"))
    ada.commit()
    ada.does("prune", "images", "--keep", "0", "--grace", "0", "--yes")
    ada.checks.equal([len(ada.log(path)) for path in TREES], [3, 2, 1], "a prune takes one path")
    ci = job(ada, "ci")
    ci.does("pull", "copy")
    ci.does("pull", "tables", "--at", first["tables"])
    ci.does("pull", "images", "--at", "v1")
    ci.has_all({"copy": TREES["images"], "tables": TREES["tables"],
                "images": TREES["images"] | {"a": noise(11)}}, "the kept versions")
    # The cache has what a pull has replaced.
    ada.does("pull", "tables", "--at", first["tables"])
    shutil.rmtree(ada.place.path("storage"))
    ada.does("pull", "tables", "--at", "v1", "--offline")
    ada.has({"a": noise(12)}, "from the cache", "p/tables")


def elsewhere(ada):
    """A pin needs no .meshproject, and a machine needs no checkout."""
    found(ada)
    ticket = ada.does("share", "--write").out.split()[2]
    key = ada.does("share", "--read-key", "ci").out.strip()
    ben, ci, box = (Member(ada.checks, ada.place, name) for name in ("ben", "ci", "box"))
    for other, secret in (ben, ticket), (ci, key):
        other.git("init", "-q", "p", cwd=".")
        other.write("p/data/pics.mesh", ada.text("p/images.mesh"))
        other.does("clone", secret)
        other.has(TREES["images"], "a copied pin", "p/data/pics")
    ben.fill({"data/pics": {"c": noise(6)}, "own": {"d": noise(7)}})
    ben.does("push", "data/pics", "own")
    ben.checks.equal(("collection" in ben.pin("own"), ben.spaces()), (False, 2),
                     "a copied pin does not make a repository a project")
    ada.checks.equal(ada.log("images")[0]["id"], ben.pin("data/pics")["version"], "its push")
    for secret in ticket, key:
        box.fails("name one of them", "clone", secret, cwd=".")
    box.fails("name one of them", "clone", ticket, "unknown", cwd=".")
    box.does("clone", key, "tables", cwd=".")
    box.does("clone", ticket, "Model.bin", cwd=".")
    box.has(TREES["tables"], "a path by its name", "tables")
    box.has(TREES["deep/Model.bin"], "a nested path by its name", "Model.bin")


def separate(ada):
    ada.fill({"old": {"a": noise(8)}})
    ada.does("push", "old")
    ada.checks.that(not (ada.home / "p/.meshproject").exists(), "a push creates no project")
    ada.fails("give the PATH", "share")
    found(ada, {"images": TREES["images"]})
    ada.fill({"private": {"a": noise(9)}})
    ada.does("push", "private", "--to", ada.place.path("private"))
    (ada.home / "p/private.mesh").unlink()  # As on a branch that lacks the pin.
    ada.add({"b": b"2"}, "p/old")
    ada.does("push", "private", "old")
    ada.commit()
    ada.checks.equal([ada.pin(path)["meshsync-pin"] for path in ("old", "private", "images")],
                     ["1", "1", "2"], "only the project's pin has the new format")
    ada.does("share", "private")
    ada.fails("open all its paths", "share", "images")
    ada.fails("open all its paths", "share", "images", "--read-key", "ci")
    ada.fails("storage of its project", "push", "images", "--to", ada.place.path("other"))
    ada.does("push", "images", "--to", ada.place.path("storage"))
    ben = join(ada, "ben")
    ben.has_all({"images": TREES["images"], "old": {}, "private": {}}, "the project's ticket")
    ben.fails("clone it with a ticket", "pull", "private")


def untrusted(ada):
    found(ada, {"images": TREES["images"]})
    ada.fill({"own": {"a": noise(8)}, "new": {"a": noise(9)}})
    ada.does("push", "own", "--to", ada.place.path("own"))
    ben = ada.colleague("ben")
    ben.fill({"new": {"a": noise(9)}})
    ben.fails("clone a ticket for the project", "push", "new")
    ben.fails("has not joined", "project", "create")
    ben.checks.that(not (ben.home / "meshnode-data").exists(), "a refusal makes no node")
    file, before = ada.text("p/.meshproject"), read_tree(ada.home.parent / "own")
    project = ada.pin("images")["id"]
    shutil.rmtree(ada.home / "p/.meshwork/.meshproject")  # As in a new checkout.
    for text, says in ((file.replace(project, "0" * 32), "has not joined"),
                       (file.replace(project, ada.pin("own")["id"]), "names no project"),
                       (file + "collection: images\n", "may not set"),
                       (file + "storage: s3://b/p?endpoint=x\n", "has settings"),
                       (file.replace("project: 1", "project: 2"), "later release"),
                       ("", "lacks the field")):
        ada.write("p/.meshproject", text)
        ada.fails(says, "push", "new")
        ada.fails(says, "project", "create", "--to", ada.place.path("other"))
    ada.write("p/.meshproject", file.replace(ada.place.path("storage"), ada.place.path("other")))
    ada.does("push", "new")
    ada.checks.equal((ada.spaces(), read_tree(ada.home.parent / "own") == before,
                      (ada.home.parent / "other").exists()), (2, True, False),
                     "the file chooses neither another space nor a storage")
    pin = ada.text("p/images.mesh")
    for text, says in ((pin.replace("pin: 2", "pin: 1").replace("collection: images\n", ""),
                        "a whole project"),
                       (pin.replace("collection: images", "collection: new"), "version"),
                       (pin.replace("collection: images", "collection: a.b"), "invalid")):
        ada.write("p/forged.mesh", text)
        ada.fails(says, "pull", "forged")
    ada.fails("needs a Git work tree", "project", "create", cwd=".")


def replaced(ada):
    """A member of two projects publishes to the one that the checkout has used."""
    ada.write("blocked", "")
    ada.fails("blocked", "project", "create", "--to", ada.home / "blocked/storage")
    found(ada, {"images": TREES["images"]})
    ada.checks.equal(ada.spaces(), 1, "a repeat finishes a failed creation")
    first = ada.text("p/.meshproject")
    (ada.home / "p/.meshproject").unlink()
    ada.does("project", "create")
    ada.checks.equal(ada.spaces(), 2, "a new project does not inherit the former team")
    ada.write("p/.meshproject", first)
    ada.fill({"new": {"a": noise(9)}})
    for words in (("push", "new"), ("share", "--read-key", "ci"),
                  ("project", "create", "--to", ada.place.path("other"))):
        ada.fails("names another project", *words)
    ada.does("push", "images")
    ada.does("project", "create")
    ada.does("push", "new")
    ada.checks.equal(ada.pin("new")["id"], ada.pin("images")["id"], "the user has accepted it")


def same_name(ada):
    found(ada, {"images": TREES["images"]})
    ben = join(ada, "ben")
    for member, name in (ada, "a"), (ben, "b"):
        member.git("switch", "-qc", name)
        member.fill({"new": {name: noise(name)}})
        member.does("push", "new", "--offline")
    for member in ada, ben:
        member.does("push", "new")
        member.commit()
    ada.does("git", "install")
    ada.git("pull", "-q", "--no-rebase", "--no-edit", str(ben.home / "p"), "b")
    ada.has({"a": noise("a"), "b": noise("b")}, "two first pushes merge", "p/new")
    ben.git("switch", "-qc", "c", "main")
    for member, name in (ada, "a"), (ben, "c"):  # This time the second one knows of the first.
        member.fill({"next": {name: noise(name)}, f"only-{name}": {name: b"1"}})
        member.does("push", "next", f"only-{name}")
        member.git("add", "next.mesh", f"only-{name}.mesh")
        member.git("commit", "-m", "next")
    ada.git("pull", "-q", "--no-rebase", "--no-edit", str(ben.home / "p"), "c")
    ada.has_all({"next": {"a": noise("a"), "c": noise("c")}, "only-c": {"c": b"1"}}, "the hooks")
    # A renamed path keeps its history, and its former name gets a new one.
    ada.git("mv", "images.mesh", "photos.mesh")
    (ada.home / "p/images").rename(ada.home / "p/photos")
    ada.does("status", "photos")
    others = {path: {"x": noise(path)} for path in ("images", "a/images", "Images", "files")}
    ada.fill(others)
    ada.does("push", *others)
    ada.add({"c": b"3"}, "p/photos")
    ada.does("push", "photos")
    ada.checks.equal([len(ada.log(path)) for path in ("photos", *others)], [2, 1, 1, 1, 1],
                     "no two paths share a history")
    for name in "images.mesh", "photos.mesh":  # The space remembers the rename.
        (ada.home / "p" / name).unlink()
    shutil.rmtree(ada.home / "p/.meshwork/images")
    ada.does("push", "images")
    ada.checks.equal(len(ada.log("images")), 2, "a path continues its own history")


def served(ada):
    """Without a storage, and with nodes that are not the default ones."""
    ada.does("project", "create", "-d", "../node")
    file = ada.text("p/.meshproject")
    ada.does("project", "create")
    ada.checks.equal(ada.text("p/.meshproject"), file, "a repeat changes nothing")
    ada.commit()
    sharer, ticket = ada.serve("--write", cwd="p")
    ben = ada.colleague("ben")
    ben.checks.that("no pins" in ben.does("clone", ticket, "-d", "../node").out, "an empty project")
    for member, other, path in (ada, ben, "images"), (ben, ada, "tables"):
        member.fill({path: TREES[path]})
        member.does("push", path)
        member.commit()
        other.git("pull", "-q", str(member.home / "p"))
        other.does("pull")
        other.has(TREES[path], "through the owner's node", f"p/{path}")
        other.checks.that(not (other.home / "meshnode-data").exists(), "the project's node is used")
    ada.does("project", "create", "--to", ada.place.path("storage"))
    ada.commit()
    ci = job(ada, "ci")
    sharer.stop()
    ci.does("pull", "--storage", ada.place.path("storage"))
    ci.has_all({path: TREES[path] for path in ("images", "tables")}, "a later storage")


def kept(ada):
    """Release 0.6 pushed TREES["images"] as `images` with the tag v1, and then a file `c`. It also
    pushed TREES["tables"] as `My Tables`. The node is in the checkout."""
    with tarfile.open(Path(__file__).parents[1] / "vectors/project-1.tar.xz") as archive:
        archive.extractall(ada.home / "p")
    ada.checks.equal([line["files"] for line in ada.does("status", "--json").lines()], [[], []],
                     "the records belong to the pins")
    ada.does("pull", "images", "--at", "v1")
    ada.has(TREES["images"], "a kept tag", "p/images")
    (ada.home / "p/My Tables.mesh").unlink()
    shutil.rmtree(ada.home / "p/.meshwork/My Tables")
    ada.does("push", "My Tables")
    ada.checks.equal(len(ada.log("My Tables")), 2, "a path still gets the same collection")


def test(checks):
    for case in team, histories, elsewhere, separate, untrusted, replaced, same_name, served, kept:
        if case.__name__ in sys.argv[1:] or not sys.argv[1:]:
            with Place(f"one-team-{case.__name__}") as place:
                ada = Member(checks, place, "ada")
                ada.write(".gitconfig", "[init]\ndefaultBranch = main\n")
                ada.git("init", "-q", "p", cwd=".")
                case(ada)


if __name__ == "__main__":
    main(test)
