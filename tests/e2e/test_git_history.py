#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""In a Git work tree, Git owns the history of a pushed path. The oracle is a twin of the path,
which Git tracks itself. Arguments select cases."""

import re
import shutil
import sys

from support import Place, main
from working_copies import EMPTY, User, noise, read_tree, remove

ONE = {"a": noise(1), "sub/b": b"1", "sub/c": b"1"}
D = "p/d"


def edit(ada, tree):
    """None deletes a file."""
    for path in (D, "p/twin"):
        ada.add({name: data for name, data in tree.items() if data is not None}, path)
        for name in (name for name, data in tree.items() if data is None):
            remove(ada.home / path / name)


def push(ada, *words):
    return ada.must("push", D, "--json", *words).one()


def commit(ada, tree, *words):
    edit(ada, tree)
    version = push(ada, *words)["version"]
    ada.commit()
    return version


def git(ada, *words):
    """Runs Git, after which a pull must give the twin."""
    ada.git("-c", "core.editor=true", *words, check=False)
    return ada.pulls(read_tree(ada.home / "p/twin"), path=D)


def resolve(ada, *words):
    git(ada, *words)
    push(ada)
    ada.commit()
    ada.pulls(read_tree(ada.home / "p/twin"), "--force", path=D)


def refused(ada, says, *words, path=D, code=1):
    before = read_tree(ada.home / f"{path}.mesh")
    answer = ada.run("push", path, *words)
    ada.checks.that(answer.code == code and says in answer.err
                    and read_tree(ada.home / f"{path}.mesh") == before, f"refused: {says}", answer)


def latest(ada):
    return ada.must("status", D, "--json").one()["latest"]


def branches(ada):
    equal = ada.checks.equal
    first = commit(ada, ONE)
    git(ada, "checkout", "-b", "side")
    side = commit(ada, {"s": b"s"})
    equal(latest(ada), first, "a branch leaves main alone")
    git(ada, "checkout", "main")
    git(ada, "merge", "side")
    pushed = push(ada)
    equal((pushed["created"], pushed["latest"], ada.git("status", "-s")), (False, side, ""),
          "a push without changes moves main, and keeps the pin")
    ada.git("revert", "--no-edit", "HEAD")
    ada.add({"new": b"n"}, D)
    for words in ((), ("--detach",)):
        refused(ada, "did not come from it", *words)
    ada.add({"new": b"n"}, "p/twin")
    git(ada, "status")
    pushed = push(ada)
    equal((pushed["versions"][0]["parents"], pushed["latest"]), ([first], pushed["version"]),
          "the parent is the pin")
    ada.commit()
    commit(ada, {"x": b"1"}, "--detach")
    git(ada, "checkout", "--detach")
    commit(ada, {"x": b"2"})
    equal(latest(ada), pushed["version"], "--detach and a detached HEAD leave main alone")
    git(ada, "checkout", "main")
    ada.git("branch", "-m", "trunk")
    trunk = commit(ada, {"x": b"3"})
    equal(latest(ada), trunk, "the default branch may be renamed")

    for name, words in (("full", ()), ("single", ("--single-branch",))):
        ada.git("clone", *words, "-b", "side", "p", name, cwd=".")
        ada.must("pull", cwd=name)
        ada.add({name: b"1"}, f"{name}/d")
        ada.must("push", f"{name}/d")
        equal(latest(ada), trunk, f"a {name} clone knows the default branch")
    ada.git("remote", "set-head", "origin", "side", cwd="full")
    version = ada.must("push", "full/d", "--json").one()["version"]
    equal(latest(ada), version, "origin/HEAD overrides the recorded branch")


def stale_checkouts(ada):
    def clone(name, *words):
        ada.git("clone", *words, (ada.home / "remote").as_uri(), name, cwd=".")
        ada.must("pull", cwd=name)

    def pushes(name, moves, what, *words):
        before = latest(ada)
        pushed = ada.must("push", f"{name}/d", "--json", *words).one()
        ada.checks.equal((pushed["version"] != before, latest(ada), pushed["versions"][0]["main"]),
                         (True, pushed["version"] if moves else before, moves), what)

    commit(ada, ONE)
    ada.git("clone", "--bare", "p", "remote", cwd=".")
    ada.git("remote", "add", "origin", ada.home / "remote")
    clone("slow")
    clone("shallow", "--depth=1")
    commit(ada, {"merged": b"1"})
    ada.git("push", "origin", "main")
    for name in ("slow", "shallow"):
        pushes(name, False, f"a {name} checkout does not move main back")
    ada.add({"late": b"1"}, "slow/d")
    pushes("slow", False, "nor do its changes replace a merged one")
    ada.git("commit", "-am", "late", cwd="slow")
    pushes("slow", False, "nor does a repeat")
    pushes("shallow", True, "--force does", "--force")
    pushes("p", True, "a current checkout repairs that")

    ada.git("revert", "--no-edit", "HEAD")
    ada.git("push", "origin", "main")
    clone("job")
    pushes("job", True, "another checkout publishes a revert")
    git(ada, "status")
    for is_own in (True, False):
        ada.add({"abandoned": b"1"}, "job/d")
        pushes("job", True, "a change moves main")
        if is_own:
            ada.git("checkout", "d.mesh", cwd="job")
            ada.must("pull", cwd="job")
            pushes("job", True, "its author can take it back")
    commit(ada, {"next": b"1"})
    ada.git("push", "origin", "main")
    pushes("p", True, "an abandoned push yields to one that the remote has accepted")


def edits(ada):
    first = commit(ada, ONE)
    commit(ada, {"a": noise(2), "gone": b"1", "sub/c": b"2"})
    edit(ada, {"sub/b": None, "mine": b"m", "sub/c": None})
    ada.checks.that("kept 2 local changes" in git(ada, "checkout", "HEAD~"), "the edits stay")
    git(ada, "checkout", "-b", "other")
    edit(ada, {"a": b"mine"})
    ada.git("checkout", "main", "d.mesh")
    ada.refuses("both sides changed ('a')", path=D)
    ada.git("checkout", "-f", "main")
    remove(ada.home / "p/twin/mine")
    ada.pulls(read_tree(ada.home / "p/twin"), "--force", path=D)

    # Files that equal a version are no edits, even without a record.
    for tree in (ONE, {**ONE, "a": b"mine"}):
        remove(ada.home / "p/.meshwork")
        ada.make(tree, D)
        refused(ada, "did not come from it")
        if tree == ONE:
            git(ada, "status")
    ada.refuses("not pushed ('a')", path=D)
    ada.git("checkout", "other")
    ada.make(ONE, D)
    pushed = push(ada)
    ada.checks.equal((pushed["created"], pushed["version"]), (False, first), "equal files")


def replayed(ada):
    commit(ada, ONE)
    ada.git("branch", "side")
    for name in ("m1", "m2"):
        commit(ada, {name: noise(name)})
    git(ada, "checkout", "side")
    for name in ("s1", "s2"):
        commit(ada, {name: noise(name)})
    ada.git("checkout", "-b", "rebased")
    resolve(ada, "rebase", "main")
    resolve(ada, "rebase", "--continue")
    git(ada, "rebase", "--continue")
    ada.git("checkout", "main")
    resolve(ada, "revert", "main~1")
    resolve(ada, "cherry-pick", "-n", "side")
    edit(ada, {"stashed": noise(3)})
    push(ada)
    git(ada, "stash", "-u")
    commit(ada, {"a": None})
    resolve(ada, "stash", "pop")
    resolve(ada, "merge", "side")


def criss_cross(ada):
    commit(ada, ONE)
    ada.git("branch", "side")
    commit(ada, {"a": b"main"})
    git(ada, "checkout", "side")
    commit(ada, {"sub/b": b"side"})
    resolve(ada, "merge", "main")
    commit(ada, {"a": ONE["a"]})
    git(ada, "checkout", "main")
    resolve(ada, "merge", "side~2")
    commit(ada, {"sub/b": b"main"})
    ada.checks.equal(len(ada.git("merge-base", "--all", "main", "side").split()), 2, "two bases")
    resolve(ada, "merge", "side")


def conflicts(ada):
    commit(ada, ONE)
    git(ada, "checkout", "-b", "side")
    side = commit(ada, {"a": b"side", "s": noise(2), "sub/c": None})
    git(ada, "checkout", "main")
    ours = commit(ada, {"a": b"main", "m": noise(3)})
    before = read_tree(ada.home / D) | {"mine": b"1"}
    merged = {"a": b"side", "m": noise(3), "s": noise(2), "sub/b": b"1", "mine": b"1"}
    ada.add({"mine": b"1"}, D)
    for aborts in (True, False):
        ada.git("merge", "side", check=False)
        refused(ada, "pull to merge")
        ada.refuses("both sides changed ('a')", path=D)
        ada.pulls(merged, "--merge", "--force", path=D)
        ada.checks.that("<<<<<<<" in ada.text("p/d.mesh"), "the pin is not resolved yet")
        if aborts:
            ada.git("merge", "--abort")
            refused(ada, "did not come from it")
            ada.pulls(before, path=D)
    ada.add({"a": b"both"}, D)
    ada.pulls(merged | {"a": b"both"}, path=D)
    ada.git("add", "-A")
    ada.refuses("checkout --merge", path=D)
    ada.checks.equal(push(ada)["versions"][0]["parents"], [ours, side], "both sides are parents")
    ada.pulls(merged | {"a": b"both"}, "--force", path=D)


def partial_merge(ada):
    commit(ada, ONE)
    ada.git("branch", "side")
    ada.add({"e": EMPTY}, D)  # The other side fills it.
    commit(ada, {"m": noise(3)})
    git(ada, "checkout", "side")
    commit(ada, {"e/f": noise(4), "a": noise(2), "sub/c": b"2"})
    ada.must("pull", D, "--only", "sub/**")
    ada.git("merge", "main", check=False)
    ada.pulls({"sub/b": b"1", "sub/c": b"2"}, path=D)
    push(ada)
    ada.pulls(read_tree(ada.home / "p/twin"), "--only", "**", "--force", path=D)


def exclusions(ada):
    commit(ada, ONE)
    ada.git("rm", ".gitignore")
    ada.checks.equal(ada.git("status", "-s", "d"), "", "an earlier commit does not see the files")
    ada.git("checkout", "-b", "tracked")
    ada.git("add", "-f", "d")
    ada.git("commit", "-m", "Track the files")
    ada.git("checkout", "main")
    git(ada, "status")
    ada.checks.equal(ada.git("status", "-s"), "", "the .gitignore hides the files")
    ada.git("checkout", "tracked")
    ada.add({"new": b"1"}, D)
    ada.checks.equal(ada.git("status", "-s"), "?? d/new\n", "a branch that tracks them sees them")


def moved_in(ada):
    """What Git or DVC does to the path at an earlier commit is no edit."""
    ada.write("p/README", "1")
    ada.commit()
    ada.git("branch", "before")
    ada.git("checkout", "-b", "dvc")
    ada.write("p/.dvc/config", "")
    ada.commit()
    ada.git("checkout", "main")
    ada.make(ONE, D)
    ada.commit()
    ada.git("tag", "tracked")
    ada.git("rm", "-r", "--cached", "d")
    commit(ada, ONE)
    commit(ada, {"new": b"n"})

    def visit(name):
        ada.git("checkout", name)
        ada.git("checkout", "main")

    visit("tracked")
    refused(ada, "another commit")
    ada.checks.equal(ada.run("push", cwd="p").code, 1, "a push of all paths is refused too")
    git(ada, "status")
    edit(ada, {"mine": b"m"})
    visit("tracked")
    ada.git("reflog", "delete", "HEAD@{6}")
    ada.refuses("not pushed ('mine')", path=D)
    ada.pulls(read_tree(ada.home / "p/twin"), "--merge", path=D)
    remove(ada.home / D / "new")
    visit("before")
    ada.pulls({**ONE, "mine": b"m"}, path=D)
    remove(ada.home / "p/twin/new")
    commit(ada, {})
    visit("dvc")
    ada.checks.equal(push(ada)["created"], False, "files that equal the base may be pushed")
    visit("dvc")
    ada.add({"a": b"from DVC"}, D)
    refused(ada, "another commit")
    ada.refuses("not pushed ('a')", path=D)
    ada.pulls(read_tree(ada.home / "p/twin"), "--force", path=D)
    ada.must("git", "install", cwd="p")
    visit("tracked")
    ada.has(read_tree(ada.home / "p/twin"), "the hooks restore the files", D)


def unpinned(ada):
    """A path goes and returns with its pin, like code."""
    equal = ada.checks.equal
    ada.write("p/README", "1")
    ada.commit()
    ada.git("branch", "before")
    commit(ada, ONE, "--to", str(ada.home / "storage"))
    key = re.search(r"msk1\S+", ada.must("share", D, "--read-key", "ci").out)[0]
    job = User(ada.checks, ada.place, "job")
    job.env |= {"MESHNODE_KEY": key}
    job.git("clone", str(ada.home / "p"), "p", cwd=".")
    job.pulls(ONE, path=D)
    job.add({"stray": b"1"}, D)
    job.git("checkout", "before")
    equal([job.run("pull", *words, cwd="p").code for words in ((), (), ("--force",))], [1, 1, 0],
          "a job fails while files stay")
    equal((job.home / D).exists(), False, "a job's path is gone")

    edits = {"sub/b": b"2", "mine": b"m"}
    ada.add(edits, D)
    remove(ada.home / D / "sub/c")
    ada.git("checkout", "before")
    ada.must("pull", cwd="p")
    ada.has(edits, "only the edits stay", D)
    equal(ada.git("status", "-s"), "?? d/\n", "Git shows them")
    ada.git("checkout", "main")
    refused(ada, "another commit")
    tree = {"a": ONE["a"], **edits}
    ada.pulls(tree, path=D)
    commit(ada, {})

    ada.must("git", "install", cwd="p")
    ada.git("checkout", "before")
    equal((ada.home / D).exists(), False, "the hooks remove the path")
    ada.git("checkout", "main")
    ada.has(tree, "the hooks restore it", D)
    tree["offline"] = b"1"
    ada.add(tree, D)
    push(ada, "--offline")
    ada.commit()
    ada.git("checkout", "before")
    ada.has(tree, "an undelivered version stays", D)
    ada.git("checkout", "main")
    push(ada)

    ada.git("checkout", "-b", "untracked")
    ada.git("rm", "d.mesh", ".gitignore")
    ada.run("pull", cwd="p")
    ada.git("commit", "-m", "Stop tracking the directory")
    ada.git("checkout", "main")
    ada.git("merge", "untracked")
    ada.run("pull", cwd="p")
    ada.has(tree, "the files stay where the user removed the pin", D)
    equal(ada.git("status", "-s"), "?? d/\n", "Git shows the untracked directory")


def nested(ada):
    ada.push(ONE, path="p/sets/deep/d")
    ada.commit()
    refused(ada, "deep/d.mesh", path="p/sets", code=2)
    ada.checks.equal(ada.git("status", "-s"), "", "the refusal leaves nothing")


def environment(ada):
    commit(ada, ONE)
    second = commit(ada, {"a": b"2"})
    env = ada.env
    ada.git("checkout", "-b", "side", "main~")
    ada.git("config", "core.fsmonitor", f"touch {ada.home}/ran")
    ada.env = {**env, "PATH": "/nonexistent"}
    ada.pulls(ONE, path=D)
    answer = ada.run("push", D)
    ada.checks.that(answer.code > 0 and "needs the program git" in answer.err, "no Git", answer)
    push(ada, "--detach")
    ada.env = {**env, "GIT_DIR": "elsewhere", "GIT_INDEX_FILE": "none", "GIT_WORK_TREE": "/"}
    ada.add({"new": b"1"}, D)
    ada.checks.equal(push(ada)["latest"], second, "the variables of a hook do not mislead")
    ada.checks.that(not (ada.home / "ran").exists(), "no program of the repository has run")


def jobs(ada):
    """A pull with a read key succeeds only with exactly the pinned files."""
    commit(ada, ONE, "--to", str(ada.home / "storage"))
    key = re.search(r"msk1\S+", ada.must("share", D, "--read-key", "ci").out)[0]
    job = User(ada.checks, ada.place, "job")
    job.env |= {"MESHNODE_KEY": key}
    job.git("clone", str(ada.home / "p"), "p", cwd=".")
    job.pulls(ONE, path=D)
    remove(job.home / D / "a")
    job.pulls(ONE, path=D)
    for name in "sub/b", "extra":
        job.add({name: b"stray"}, D)
        job.refuses(name, path=D)
        job.pulls(ONE, "--force", path=D)


def planted_record(ada):
    """Without the program git, a record that came with the repository decides nothing."""
    commit(ada, ONE, "--to", str(ada.home / "storage"))
    key = re.search(r"msk1\S+", ada.must("share", D, "--read-key", "ci").out)[0]
    ada.must("pull", D, "--only", "sub")
    ada.git("add", "-f", f"{ada.home / D}/../.meshwork")
    ada.git("commit", "-m", "a record with a selection")
    job = User(ada.checks, ada.place, "job")
    job.git("clone", str(ada.home / "p"), "p", cwd=".")
    job.env |= {"MESHNODE_KEY": key, "PATH": "/nonexistent"}
    job.pulls(ONE, path=D)
    job.must("pull", D, "--only", "sub")
    shutil.copytree(job.home / "p", job.home / "cached")
    job.pulls({name: ONE[name] for name in ("sub/b", "sub/c")}, path="cached" + D[1:])

    ada.make({"victim": b"mine"}, "outside")
    ada.git("init", "linked", cwd=".")
    (ada.home / "linked/d").symlink_to(ada.home / "outside")
    ada.must("push", "linked/d", "--to", ada.home / "other")
    key = re.search(r"msk1\S+", ada.must("share", "linked/d", "--read-key", "ci").out)[0]
    ada.git("add", "-f", ".", cwd="linked")
    ada.git("commit", "-m", "a record that trusts a link", cwd="linked")
    ada.git("clone", "linked", "clone", cwd=".")
    ada.write("outside/victim", "edited")
    ada.env["PATH"] = "/nonexistent"
    ada.refuses("symbolic link", "--force", path="clone/d")
    remove(ada.home / "clone/.git")  # As when a CI system downloads an archive.
    ada.env["MESHNODE_KEY"] = key
    ada.refuses("symbolic link", "--force", path="clone/d")
    ada.has({"victim": b"edited"}, "no link was followed", "outside")


def test(checks):
    for case in (branches, edits, replayed, criss_cross, conflicts, partial_merge, exclusions,
                 moved_in, unpinned, nested, environment, jobs, planted_record, stale_checkouts):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("history") as place:
                ada = User(checks, place, case.__name__)
                ada.git("init", "-b", "main", "p", cwd=".")
                case(ada)


if __name__ == "__main__":
    main(test)
