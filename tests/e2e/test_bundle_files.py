#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests files in bundles and backups through meshnode: defaults, pipes, lost files, places that
would publish a backup, synced folders after a restore, and the kept files of
tests/vectors/archives-1.tar.gz, which are never written again."""

import hashlib
import pathlib
import subprocess

from support import MESHNODE, Place, Shapes, main, until

KEPT = pathlib.Path(__file__).resolve().parent.parent / "vectors" / "archives-1.tar.gz"
LARGE = hashlib.shake_128(b"large").digest(2_500_000)


def must(node, *words, **more):
    answer = node.run(*words, **more)
    assert answer.code == 0, (words, answer)
    return answer


def read(node, key):
    return node.run("get", "s", "f", key, "--file", "-").raw


def tree(directory):
    return {path.name: path.read_bytes() for path in directory.iterdir() if path.is_file()}


def bundles(checks, place, a, b):
    made = must(a, "bundle", "create", "s", "-", "--no-content")
    checks.that("warning" not in made.err, "leaving files out is a choice", made)
    done = must(b, "bundle", "apply", "-", data=made.raw)
    checks.that("3 files still missing" in done.err, "the recipient says what it lacks", done)
    request = must(b, "bundle", "request", "s", "-").raw
    for running in (False, True):
        assert not running or a.start()
        made = must(a, "bundle", "create", "s", "-", "--since", "-", "-v", data=request)
        checks.that("3 files included" in made.err and "writing " in made.err, "progress", made)
    cut = b.run("bundle", "apply", "-", data=made.raw[:1000])
    checks.that(cut.code != 0 and "truncated" in cut.err, "a broken pipe is noticed", cut)
    report = must(b, "--json", "bundle", "apply", "-", data=made.raw).one()
    checks.equal((report["files"], report["files_missing"]), (3, 0), "all have arrived")
    checks.equal(Shapes().wrong("bundle-apply", report), "", "the form of the report")
    checks.that(read(b, "large") == LARGE, "the bytes")
    report = must(a, "--json", "bundle", "create", "s", place.path("next"), "--since", "-",
                  "--content", data=made.raw).one()
    checks.equal(report.get("files", 0), 0, "a piped bundle with files serves as a base")


def backups(checks, place, a, b, work):
    full = must(a, "backup", "-")
    plain = must(a, "backup", "-", "--no-content")
    checks.that("warning" not in full.err + plain.err, "neither kind needs a warning", plain)
    alone, again, copy = place.node("alone"), place.node("again"), work.with_name("copy")
    must(alone, "restore", "-", "--content-path", place.path("disk"), data=full.raw)
    checks.that(any(work.with_name("disk").rglob("*.bin")), "the files are on the other disk")
    must(alone, "folder", "add", "s", str(copy), "--collection", "f")
    must(alone, "folder", "sync", "s")
    checks.that(tree(copy) == tree(work), "a folder comes back from the backup alone")

    # The directory moves on after the backup, first with its node and then without it.
    assert b.start(peers=(a.address(),))
    (work / "edited").write_bytes(b"second" * 100)
    (work / "deleted").unlink()
    must(a, "folder", "sync", "s", "--peers", "1")
    a.stop()
    (work / "unsynced").write_bytes(b"new" * 100)
    expected = tree(work)
    (work / "large").unlink()
    done = must(again, "restore", "-", data=plain.raw)
    checks.that("3 files not in the backup" in done.err, "a restore says what it lacks", done)
    status = again.run("folder", "status", "s")
    checks.that("folders are paused" in done.err and str(work) in status.out
                and "was restored" in status.out, "and which folders it had", status)
    again.run("folder", "add", "s", str(work))
    assert again.start(peers=(b.address(),))
    checks.that(until(lambda: tree(work) == expected and read(b, "unsynced"), 30, 0.2),
                "the folder loses and revives nothing", sorted(tree(work)))
    checks.that({name: read(b, name) for name in expected} == expected, "nor does its peer")


def lost_files(checks, place):
    """The second round finds the damage recorded, in a space that has another member."""
    node, work = place.node("loser"), pathlib.Path(place.path("unmounted"))
    must(node, "space", "create", "s")
    must(node, "access", "grant", "s", place.node("absent").json("init").one()["id"], "reader")
    must(node, "collection", "s", "f", "--type", "register")
    must(node, "put", "s", "f", "only", "--content", "--file", "-", data=LARGE)
    must(node, "put", "s", "f", "intact", "--content", "--file", "-", data=LARGE[:1000])
    stored = next(pathlib.Path(node.folder).rglob("*.bin"))
    stored.chmod(0o600)
    stored.write_bytes(LARGE[::-1])

    def refuses(name):
        for words in (("backup",), ("bundle", "create", "s")):
            answer = node.run(*words, place.path("partial"))
            checks.that(answer.code == 1 and name in answer.err and
                        not pathlib.Path(place.path("partial")).exists(), f"{words} fails", answer)

    refuses("s/f/only")
    node.run("content", "verify", "s")
    refuses("s/f/only")
    rest = place.node("rest")
    must(rest, "restore", "-", data=must(node, "backup", "-", "--anyway").raw)
    checks.that(read(rest, "intact") == LARGE[:1000], "--anyway saves the rest")
    must(node, "del", "s", "f", "only")
    checks.equal(node.run("backup", "-").code, 0, "a deleted file is not missed")
    work.mkdir()
    (work / "in-place").write_bytes(LARGE[:50_000])
    must(node, "folder", "add", "s", str(work), "--collection", "g")
    must(node, "folder", "sync", "s")
    work.rename(work.with_name("elsewhere"))
    for words in (("backup",), ("bundle", "create", "s")):
        answer = node.run(*words, place.path(f"incomplete.{words[0]}"))
        checks.that(answer.code == 6 and "s/g/in-place" in answer.err, f"{words} lacks it", answer)


def places(checks, place, a, work):
    """The node that is backed up need not be the one that publishes the directory."""
    other, pushed = place.node("other"), pathlib.Path(place.path("pushed"))
    (pushed / "deep").mkdir(parents=True)
    (pushed / ".meshignore").write_text("*.private\n")
    must(other, "push", str(pushed))
    link = work.with_name("link")
    link.symlink_to(work)
    for node in (a, other):
        for file in (work / "x", link / "x", pushed / "deep" / "x"):
            answer = node.run("backup", str(file))
            checks.that(answer.code == 5 and "would publish" in answer.err and not file.exists(),
                        f"{file} is refused", answer)
    with open(pushed / "redirected", "wb") as out:
        done = subprocess.run([MESHNODE, "-d", a.folder, "backup", "-"], stdout=out,
                              stderr=subprocess.PIPE, check=False)
    checks.equal((done.returncode, (pushed / "redirected").read_bytes()), (5, b""), "a redirection")
    checks.equal(a.run("backup", str(pushed / "deep" / "x.private")).code, 0, "an ignored file")
    (pushed / "deep" / ".meshignore").write_text("nested\n")
    checks.equal(a.run("backup", str(pushed / "deep" / "nested")).code, 0, "by a subdirectory")
    own = pathlib.Path(place.path("own"))
    own.mkdir()
    (own / ".meshignore").write_text("*.private\n")
    must(other, "folder", "add", "pushed", str(own), "--ignore", "*.own", "--ignore", "!x.private")
    for state in "stopped", "running":
        assert state == "stopped" or other.start()
        checks.equal([other.run("backup", str(own / name)).code
                      for name in (f"{state}.own", f"{state}.private", "x.private", "x")],
                     [0, 0, 5, 5], f"the own patterns of a {state} node's folder")
    other.stop()


def kept(checks, place):
    subprocess.run(["tar", "-xzf", KEPT, "-C", place.folder], check=True)
    text = b"".join(b"%d\n" % (i // 50) for i in range(100000))
    for name in ("default", "content"):
        node = place.node("kept-" + name)
        must(node, "restore", place.path(name + ".backup"))
        checks.that("videos/**" in must(node, "content", "want", "s").out, "the kept rules")
    checks.that(read(node, "text") == text, "the kept backup")
    must(node, "bundle", "apply", place.path("change.bundle"))
    must(node, "bundle", "apply", place.path("delta.bundle"))
    checks.that(read(node, "text") == text + b"more", "the kept delta")
    report = node.json("bundle", "create", "s", place.path("answer"), "--content", "--since",
                       place.path("request.bundle")).one()
    checks.equal((report["changes"], report["files"]), (0, 1), "the kept request")


def test(checks):
    with Place("bundle-files") as place:
        a, b, work = place.node("a"), place.node("b"), pathlib.Path(place.path("work"))
        work.mkdir()
        for name, data in (("large", LARGE), ("edited", b"first" * 100), ("deleted", b"x" * 500)):
            (work / name).write_bytes(data)
        must(a, "space", "create", "s")
        must(b, "space", "join", "-", data=must(a, "space", "invite", "s").out)
        must(a, "folder", "add", "s", str(work), "--collection", "f")
        must(a, "folder", "sync", "s")
        bundles(checks, place, a, b)
        places(checks, place, a, work)
        backups(checks, place, a, b, work)
        lost_files(checks, place)
        kept(checks, place)


if __name__ == "__main__":
    main(test)
