#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A prune spares what Git pins, Git revisions name versions, and `git install` keeps existing
hooks. test_git_twin.py checks the merges and the pulls. Arguments select cases."""

import re
import subprocess
import sys

from support import Place, main
from working_copies import User, noise, read_tree


def git(ada, *words, cwd="p"):
    return subprocess.run(["git", *words], cwd=ada.home / cwd, env=ada.env, check=False,
                          capture_output=True, text=True, timeout=60)


def says(ada, text, *words, code=0):
    answer = ada.run(*words, cwd="p")
    ada.checks.that(answer.code == code and text in answer.out + answer.err,
                    f"{words} exits with {code}, and says {text!r}", answer)
    return answer.out


def record(ada, text, *words, path="p/d"):
    version = ada.push({"a": text.encode()}, *words, path=path)
    ada.commit()
    return version


def add_remote(ada):
    ada.git("init", "--bare", "-b", "main", "remote", cwd=".")
    ada.git("remote", "add", "origin", ada.home / "remote")


def pruned(ada):
    add_remote(ada)
    gone, kept = [record(ada, "old")], [record(ada, "tagged")]
    ada.git("tag", "-a", "-m", "release", "release")
    gone.append(record(ada, "between"))
    kept.append(record(ada, "merge base"))
    ada.git("branch", "side")
    kept.append(record(ada, "main"))
    for name in ("side", "deleted", "remote", "detached"):
        ada.git("switch", "-C", name, "side")
        ada.must("pull", "p/d")
        (gone if name == "deleted" else kept).append(record(ada, name))
    ada.git("switch", "side")
    ada.must("pull", "p/d")
    kept += [record(ada, "needed for a rebase"), record(ada, "tip")]
    (ada.home / "p/sub").mkdir()
    ada.git("mv", "d.mesh", "sub/renamed.mesh")
    ada.git("commit", "-m", "rename")
    ada.git("switch", "main")
    ada.must("pull", "p/d")
    ada.git("push", ada.home / "remote", "remote")  # No ref here learns of it.
    ada.git("worktree", "add", "--detach", "../q", "detached")
    ada.git("branch", "-D", "deleted", "remote", "detached")
    ada.git("reflog", "expire", "--expire=now", "--all")
    ada.git("gc", "--prune=now")
    ada.must("pull", "q/d")
    for step in (("stash",), ("stash",), ("add", "d.mesh"), ("status",)):
        kept.append(ada.push({"a": noise(len(kept))}, path="q/d"))
        ada.git(*step, cwd="q")
        ada.must("pull", "q/d")

    def doomed(*words):
        answer = ada.must("prune", "p/d", "--keep", "0", "--json", *words)
        return sorted(version["id"] for version in answer.one()["versions"])

    (ada.home / "remote").rename(ada.home / "away")
    says(ada, "--offline", "prune", "d", "--keep", "0", "--yes", code=3)
    ada.checks.equal(doomed("--dry-run", "--offline"), sorted([*gone, kept[4]]), "the last fetch")
    (ada.home / "away").rename(ada.home / "remote")
    path, ada.env["PATH"] = ada.env["PATH"], "/absent"
    answer = ada.run("prune", "p/d", "--keep", "0", "--yes")
    ada.checks.that(answer.code > 0 and "nothing was pruned" in answer.err, "without git", answer)
    ada.env["PATH"] = path
    ada.write("plain/d.mesh", ada.text("p/d.mesh"))
    outside = ada.must("prune", "plain/d", "--keep", "0", "--dry-run").out
    ada.checks.that(gone[0] in outside and kept[3] not in outside, "outside Git, branches stay")
    refs = ada.git("for-each-ref")
    ada.checks.equal(doomed("--yes"), sorted(gone), "only unpinned versions go")
    ada.checks.equal(ada.git("for-each-ref"), refs, "a prune changes no ref")
    ada.pulls({"a": b"tagged"}, "--at", "release", path="p/d")


def revisions(ada):
    ada.git("commit", "--allow-empty", "-m", "no data")
    ada.git("tag", "empty")
    record(ada, "one", "--tag", "both", path="p/sub/d")
    ada.git("tag", "v1.2")
    ada.git("tag", "twice")
    second = record(ada, "two", "--tag", "same", path="p/sub/d")
    for words in (("tag", "both"), ("tag", "same"), ("branch", "twice")):
        ada.git(*words)
    for name, text in (("v1.2", b"one"), ("same", b"two"), ("HEAD~1", b"one"), ("main", b"two"),
                       ("tags/twice", b"one"), ("tags/both", b"two")):
        ada.pulls({"a": text}, "--at", name, path="p/sub/d")
    for name, text in (("both", second), ("twice", "heads/"), ("empty", "has no pin"),
                       ("absent", "no version"), ("--all", "no version")):
        ada.refuses(text, f"--at={name}", path="p/sub/d")
    says(ada, "modified  a", "diff", "sub/d", "v1.2", "HEAD", code=1)
    says(ada, second, "diff", "sub/d", "both", code=2)
    ada.push({"a": b"three"}, path="p/sub/d")
    ada.pulls({"a": b"two"}, "--at", "heads/main", path="p/sub/d")
    ada.pulls({"a": b"three"}, "--at", "main", path="p/sub/d")
    ada.git("switch", "-c", "side")
    record(ada, "four", path="p/sub/d")
    ada.git("branch", "-f", "main")  # As when a server merges a pull request.
    ada.refuses("Git revision", "--at", "main", path="p/sub/d")
    ada.env["PATH"] = "/absent"
    ada.pulls({"a": b"one"}, "--at", "both", path="p/sub/d")


def differences(ada):
    rows = b"".join(b"row %d\n" % i for i in range(500))
    before = {"t/rows.csv": rows, "old/1": noise(1), "old/2": noise(1), "gone": b"x\n", "e": b"",
              "image": b"\0" + noise(2)}
    after = {"t/rows.csv": rows.replace(b"row 7\n", b"seven\n"), "new/1": noise(1), "f": b"",
             "new/2": noise(1), "new/3": b"three\n", "image": b"\0" + noise(3)}
    ada.push(before, "--to", ada.home / "storage", path="p/d")
    ada.commit()
    ada.make(after, "p/d")
    edits = says(ada, "-row 7\n+seven\n", "diff", "d", "--lines", code=1)
    ada.must("push", "p/d")
    ada.commit()
    ada.checks.equal(says(ada, "", "diff", "d", "HEAD~", "HEAD", "--lines", code=1), edits,
                     "a version has the same lines as its files")
    listed = says(ada, "", "diff", "d", "HEAD~", code=1)
    ada.checks.equal(listed.splitlines(), [
        "removed   e", "added     f", "removed   gone", "modified  image",
        "renamed   old/1 -> new/1", "renamed   old/2 -> new/2", "added     new/3",
        "modified  t/rows.csv"], "renames")
    ada.checks.that(all(text in edits for text in ("+++ b/new/3", "--- a/gone", "Binary files")),
                    "the patch", edits)
    lines = ada.run("diff", "p/d", "HEAD~", "--json", "--lines").lines()
    ada.checks.equal([(line["change"], line.get("renamed_from"), line.get("renamed_to"))
                      for line in lines[:-1] if line["path"].endswith("/1")],
                     [("added", "old/1", None), ("removed", None, "new/1")], "JSON keeps both ends")
    ada.checks.equal(listed + lines[-1]["patch"], edits, "JSON has the patch")
    ada.must("git", "install", cwd="p")
    patch = ada.git("diff", "HEAD", "HEAD~")
    ada.checks.that(listed in ada.git("diff", "HEAD~"), "git diff lists the files", patch)
    ada.write("patch", patch)
    ada.git("apply", "../patch")
    ada.pulls(before, path="p/d")


def existing_hooks(ada):
    add_remote(ada)
    record(ada, "one")
    ada.git("tag", "one")
    record(ada, "two")
    for setting in (None, ".hooks", str(ada.home / "hooks")):
        hooks = ada.home / "p" / (setting or ".git/hooks")
        if setting is not None:
            ada.git("config", "core.hooksPath", setting)
        ada.add({"pre-push": ("x", b'#!/bin/sh -e\n{ basename "$0"; cat; } >>../seen\n'),
                 "post-checkout": ("x", f"#!{sys.executable}\nimport sys\n"
                                        "print(sys.argv[3], file=open('../seen', 'a'))\n".encode()),
                 "post-rewrite": ("link", "dispatch"),
                 "dispatch": ("x", b'#!/bin/sh\n"$0.d/job"\n'),
                 "post-rewrite.d/job": ("x", b"#!/bin/sh\nwc -l >../rewritten\n"),
                 "post-merge": b"#!/bin/sh\necho disabled >>../seen\n"}, hooks)
        ada.write("p/.git/info/attributes", "*.bin binary")
        files = hooks, ada.home / "p/.git/info", ada.home / "p/.git/config"
        before = list(map(read_tree, files))
        ada.must("git", "install", cwd="p")
        installed = list(map(read_tree, files))
        ada.must("git", "install", cwd="p/d")
        ada.checks.equal(list(map(read_tree, files)), installed, "a repeat changes nothing")
        ada.write("seen", "")
        ada.git("switch", "--detach", "one")
        ada.has({"a": b"one"}, f"the data follows with hooks in {setting}", "p/d")
        ada.git("merge", "main")
        ada.has({"a": b"two"}, "and follows a merge", "p/d")
        ada.git("push", "origin", f"HEAD:refs/heads/b{len(setting or '')}")
        ada.checks.that(ada.text("seen").startswith("1\npre-push\nHEAD ")
                        and ada.text("seen").count("\n") == 3, "the old hooks", ada.text("seen"))
        ada.write("rewritten", "")
        ada.git("commit", "--amend", "-m", "amended")
        ada.checks.equal(ada.text("rewritten"), "1\n", "a link keeps its name and its neighbours")
        ada.must("git", "uninstall", cwd="p")
        ada.checks.equal(list(map(read_tree, files)), before, "uninstall restores everything")


def shared_hooks(ada):
    record(ada, "one")
    record(ada, "two")
    ada.git("config", "--global", "core.hooksPath", "~/hooks")
    ada.git("clone", "p", "q", cwd=".")
    ada.must("git", "install", cwd="p")
    ada.git("switch", "--detach", "HEAD~", cwd="q")
    ada.has({}, "another repository is not affected", "q/d")
    ada.must("git", "install", cwd="q")
    ada.must("git", "uninstall", cwd="p")
    ada.git("switch", "main", cwd="q")
    ada.has({"a": b"two"}, "nor by an uninstall", "q/d")
    ada.add({"a": b"edited"}, "q/d")
    done = git(ada, "switch", "--detach", "HEAD~", cwd="q")
    ada.checks.that(done.returncode != 0, "a checkout fails with its pull", done.stderr)
    ada.git("switch", "main", cwd="q")
    for one in done, git(ada, "switch", "--detach", "HEAD~", cwd="q"):
        ada.checks.equal(one.stderr.count("have not followed"), 1, "each checkout says so once")
    ada.has({"a": b"edited"}, "the edit stays", "q/d")
    ada.git("switch", "main", cwd="q")
    ada.make({"b": b"new"}, "q/d")
    ada.git("switch", "-c", "side", cwd="q")
    ada.has({"b": b"new"}, "a hook restores no deleted file", "q/d")
    ben = User(ada.checks, ada.place, "ben")
    ben.git("clone", ada.home / "p", "p", cwd=".")
    ben.must("git", "install", cwd="p")
    done = git(ben, "switch", "-q", "--detach", "HEAD~")
    ada.checks.equal((done.returncode, done.stderr), (0, ""), "a path without access is skipped")


def undelivered(ada):
    def pushes(text, what, *words):
        done = git(ada, "push", "origin", *words or ("main",))
        ada.checks.that(text in done.stderr and (done.returncode == 0) == (text == ""), what, done)

    add_remote(ada)
    ada.must("git", "install", cwd="p")
    record(ada, "kept here", path="p/served")
    pushes("", "the others pull from a keeper")
    old = record(ada, "one", "--to", ada.home / "storage")
    record(ada, "two", "--offline")
    pushes("only on this machine", "an offline version stops the push")
    ada.must("push", "p/d")
    pushes("", "a delivered one does not")
    ada.git("worktree", "add", "-b", "side", "../q")
    ada.push({"a": b"three"}, "--offline", path="q/d")
    ada.git("commit", "-am", "three", cwd="q")
    pushes("only on this machine", "nor does it matter which worktree made it", "side")
    ada.must("push", "q/d")
    pushes("", "the branch", "side")
    pushes("", "a deletion", ":side")
    ada.git("switch", "-c", "deep")
    record(ada, "one", "--to", ada.home / "other", path="p/sub/e")
    record(ada, "two", "--offline", path="p/sub/e")
    pushes("of sub/e is only", "a pin in a subdirectory", "deep")
    ada.git("switch", "main")
    ada.git("branch", "-D", "deep")
    ada.must("prune", "p/d", "--keep", "0", "--yes")
    ada.git("restore", "--staged", "--source=HEAD~", "d.mesh")
    ada.git("commit", "-m", "back")
    pushes(f"{old} of d was pruned", "a pruned version stops the push")


def main_follows(ada):
    def publishes(tree, what, *words, code=0):
        done = git(ada, "push", "origin", *words or ("main",))
        ada.checks.that(done.returncode == code and "note:" not in done.stderr, what, done)
        reader.must("pull", "d", "--at", "main")
        reader.has(tree, what, "d")

    add_remote(ada)
    record(ada, "one", "--to", ada.home / "storage")
    key = re.search(r"msk1\S+", ada.must("share", "p/d", "--read-key", "ci").out)[0]
    reader = User(ada.checks, ada.place, "reader")
    reader.env["MESHNODE_KEY"] = key
    reader.write("d.mesh", ada.text("p/d.mesh"))
    ada.must("git", "install", cwd="p")
    ada.git("push", "origin", "main", "main:side")
    ada.git("switch", "-c", "side")
    record(ada, "two")
    publishes({"a": b"one"}, "another branch leaves main alone", "side")
    ada.git("switch", "main")
    ada.git("merge", "side")
    publishes({"a": b"two"}, "main follows a merge")
    ada.git("revert", "--no-edit", "HEAD")
    publishes({"a": b"one"}, "and a revert")
    ada.git("switch", "side")
    record(ada, "three")
    publishes({"a": b"one"}, "but not a rejected push", "side:main", code=1)
    ada.checks.equal(len(ada.must("log", "p/d", "--json").lines()), 3, "no version is created")


def merged_by_peers(ada):
    """A clone that has none of the new bytes merges through the owner, or else keeps a conflict."""
    ben = User(ada.checks, ada.place, "ben")
    tree = {"a": noise(1), "b": noise(2)}
    ada.push(tree, path="p/d")
    ada.commit()
    server, ticket = ada.serve("p/d", "--write")
    ben.git("clone", ada.home / "p", "p", cwd=".")
    ben.must("clone", ticket, cwd="p")
    ben.must("git", "install", cwd="p")
    for seed in (3, 5):
        ada.add({"a": noise(seed)}, "p/d")
        ben.add({"b": noise(seed + 1)}, "p/d")
        for user in (ada, ben):
            user.must("push", "p/d")
            user.commit()
        if seed == 5:
            server.stop()
        done = git(ben, "-c", "user.name=test", "-c", "user.email=test@example.com", "pull",
                   "--no-rebase", "--no-edit")
        ada.checks.equal((done.returncode, "<<<<<<<" in ben.text("p/d.mesh")),
                         (0, False) if seed == 3 else (1, True), f"the merge: {done.stderr}")
        if seed == 3:
            ada.git("pull", ben.home / "p")
            ada.pulls({"a": noise(3), "b": noise(4)}, path="p/d")
            ben.has({"a": noise(3), "b": noise(4)}, "the files follow the merge", "p/d")


def models(ada):
    """Other programs' files end in .mesh too."""
    lines = [f"vertex {i}\n" for i in range(9)]
    ada.write("p/cube.mesh", "".join(lines))
    ada.commit()
    ada.git("branch", "side")
    for branch, at in (("side", 0), ("main", 8)):
        ada.git("switch", branch)
        ada.write("p/cube.mesh", "".join(lines).replace(lines[at], "moved\n"))
        ada.commit()
    plain = [line for line in ada.git("diff", "side").splitlines() if not line.startswith("index")]
    ada.must("git", "install", cwd="p")
    ada.checks.equal(ada.git("diff", "side").splitlines(), plain, "the diff is Git's")
    ada.git("merge", "--no-edit", "side")
    ada.checks.equal(ada.text("p/cube.mesh").count("moved"), 2, "the merge is Git's")
    ada.checks.equal(sorted(file.name for file in (ada.home / "p").iterdir()),
                     [".git", "cube.mesh"], "nothing is left beside it")


def test(checks):
    for case in (pruned, revisions, differences, existing_hooks, shared_hooks, undelivered,
                 main_follows, merged_by_peers, models):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("git-hooks") as place:
                ada = User(checks, place, case.__name__)
                ada.git("init", "-b", "main", "p", cwd=".")
                case(ada)


if __name__ == "__main__":
    main(test)
