#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The commands for pushed paths choose the right node and space, pass on their options, and print
what the reference says. Live shares and ordinary spaces keep their meaning beside them."""

import json
import mmap
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from sharers import Machine
from support import MESHNODE, Place, Shapes, main, until

EVIL = "evil\x1b[2J\n"


def changes(answer):
    return {line["path"]: line["change"] for line in answer.lines()}


def fails(checks, answer, code, says):
    checks.that(answer.code == code and says in answer.err, f"exit {code} with {says!r}", answer)


def reports(checks, place):
    ada, shapes = Machine(place, "reports"), Shapes()

    def report(*words):
        line = ada.must(*words, "--json").one()
        checks.equal(shapes.wrong("path-report", line), "", f"the form of {words}")
        return line

    ada.write("d/a", "1")
    ada.write("d/b", "1")
    first = report("push", "d", "--tag", "v1", "--message", EVIL)
    checks.equal((first["created"], first["added"], first["copies"]), (True, 2, 0), "a first push")
    checks.equal(report("push", "d")["created"], False, "nothing has changed")
    odd = f"d/{EVIL}\udcff"
    ada.write(odd, "1")
    ada.write("d/a", "22")
    checks.equal(ada.must("status", "d", "--json").one()["files"][0],
                 {"path": "a", "change": "modified", "bytes_before": 1, "bytes": 2}, "status")
    for word, code in (("status", 0), ("diff", 1), ("log", 0), ("pull", 1)):
        answer = ada.run(word, "d")
        text = answer.out + answer.err
        checks.that(answer.code == code and "evil" in text and "\x1b" not in text
                    and "2J\n" not in text, f"{word} escapes names and messages", answer)
    checks.equal(len(ada.run("pull", "d", "--json").error()["files"]), 2, "the files at fault")
    second = report("push", "d", "--only", "a")
    checks.equal(changes(ada.run("diff", "d", "v1", "main", "--json")), {"a": "modified"}, "diff")
    checks.equal(ada.run("diff", "d", "v1", "--only", "b").code, 0, "an equal selection")
    checks.equal(ada.run("diff", "d", "v9").code, 2, "an error is no difference")
    checks.equal([(line["id"], line["main"], line["message"])
                  for line in ada.must("log", "d", "--json").lines()],
                 [(second["version"], True, ""), (first["version"], False, EVIL)], "log")
    report("pull", "d", "--at", "v1", "--force")
    checks.equal(ada.tree("d"), {"a": b"1", "b": b"1"}, "--force discards")
    ada.write("outside", "x")
    (ada.home / "d/link").symlink_to("../outside")
    fails(checks, ada.run("push", "d", "--detach"), 2, "--copy-links")
    checks.equal(report("push", "d", "--detach", "--copy-links")["latest"], second["version"],
                 "--detach leaves main alone")
    fails(checks, ada.run("status", "other"), 2, "push")
    checks.that("push" in [line["command"] for line in ada.must("audit", "log", "--json").lines()],
                "a push is audited")


def pruning(checks, place):
    ada = Machine(place, "pruning")
    for text in "123":
        ada.write("model.bin", text)
        ada.must("push", "model.bin")

    def left():
        return len(ada.must("log", "model.bin", "--json").lines())

    def answered(text):
        master, terminal = os.openpty()
        os.write(master, text)
        done = subprocess.run([MESHNODE, "prune", "model.bin", "--keep", "2"], cwd=ada.home,
                              env=ada.env, stdin=terminal, stdout=terminal, stderr=terminal,
                              timeout=60, check=False)
        os.close(master)
        os.close(terminal)
        return done.returncode, left()

    fails(checks, ada.run("prune", "model.bin"), 2, "--keep")
    fails(checks, ada.run("prune", "model.bin", "--keep", "1"), 5, "--yes")
    checks.that("would prune 2" in ada.must("prune", "model.bin", "--keep", "1", "--dry-run").out,
                "a dry run")
    checks.equal([answered(b"\n"), answered(b"y\n")], [(5, 3), (0, 2)], "prune asks")
    ada.must("prune", "model.bin", "--keep", "2")  # There is nothing to ask about.


def older_commands(checks, place):
    """Two projects on one node have a path of the same name."""
    ada = Machine(place, "older")
    for project in ("p", "q"):
        ada.write(f"{project}/images/secret", project * 9000)
        ada.write(f"{project}/images/kept", project)
        ada.must("push", "images", cwd=project)
    node = str(ada.home.resolve() / "meshnode-data")
    checks.equal(ada.must("id", "--json", cwd="q").one()["path"], node, "the node beside a record")
    checks.equal([ada.must("get", "images", "files", "kept", "--file", "-", cwd=project).out
                  for project in "pq"], ["p", "q"], "each project means its own path")
    ada.must("tag", "q/images", "prod", "--as", "main")
    checks.equal([ada.must("log", "images", "--json", cwd=project).one()["tags"]
                  for project in "pq"], [[], ["prod"]], "tag")
    ada.must("erase", "images", "files", "secret", cwd="q")
    checks.that(ada.run("pull", cwd="q").code > 0, "an erased file is missed")
    ada.must("pull", "--allow-erased")
    checks.equal([sorted(ada.tree(f"{project}/images")) for project in "pq"],
                 [["kept", "secret"], ["kept"]], "erase")
    ada.move_recovery_keys()
    ada.must("doctor", "images", cwd="p")
    ada.must("backup", "../backup", "--content", cwd="p")
    os.rename(node, ada.home / "lost")
    ada.must("restore", "../backup", cwd="p")
    shutil.rmtree(ada.home / "p/images")
    ada.must("pull", cwd="p")
    checks.equal(ada.text("p/images/secret"), "p" * 9000, "restore")
    checks.equal(list(ada.home.glob("?/meshnode-data")), [], "no node is inside a project")

    ada.write("p/lab/a", "1")
    ada.must("-d", "../second", "space", "create", "lab", cwd="p")
    ada.must("-d", "../second", "tag", "lab", "v1", cwd="p")
    ada.must("-d", "../second", "push", "lab", "--tag", "v1", cwd="p")
    ada.write("p/lab/a", "2")
    checks.equal([ada.run("-d", "../second", "diff", name, "v1", cwd="p").code
                  for name in ("lab", "lab.mesh")], [0, 1], "an ordinary space keeps its name")
    fails(checks, ada.run("id", cwd="p"), 2, "-d DIR")
    ada.must("access", "lab", cwd="p")
    fails(checks, ada.run("-d", "../second", "access", "images", cwd="p"), 1, "clone it")


def sharing(checks, place):
    ada, ben, eve = (Machine(place, name) for name in ("ada", "ben", "eve"))
    for machine in (ben, eve):
        (machine.home / "p").mkdir()
    for name, text in (("a", "1"), ("val/b", "1"), (".meshignore", "notes\n")):
        ada.write(f"p/data/d/{name}", text)
    fails(checks, ada.run("share", "data/d", "--read-key", "ci", cwd="p"), 1, "push")
    ada.must("push", "data/d", "--tag", "v1", cwd="p")
    pushed = ada.tree("p/data/d")
    ada.write("p/data/d/.meshignore", "")
    server, ticket = ada.serve("data/d", cwd="p")
    ben.must(*ada.must("share", "data/d", "--write", cwd="p").out.split()[1:], cwd="p")
    checks.equal(ben.tree("p/data/d"), pushed, "the printed command gets no unpushed edit")
    checks.equal(sorted(os.listdir(ben.home)), ["meshnode-data", "p"], "the node is at home")
    fails(checks, ben.run("share", "p/data/d", "--listen", "127.0.0.1:0"), 5, "may not")
    fails(checks, eve.run("clone", ticket, "--follow"), 2, "live")
    eve.must("clone", "-", "--only", "val/**", data=ticket, cwd="p")
    checks.equal(eve.tree("p/d"), {"val/b": b"1", ".meshignore": b"notes\n"}, "a selection")
    eve.write("p/d/val/b", "2")
    checks.equal(eve.run("push", "p/d").code, 5, "a reader cannot push")
    ada.must("access", "grant", "p/data/d", eve.must("id", "--json").one()["id"], "pusher")
    eve.must("push", "p/d", "--detach")

    key = ada.must("share", "p/data/d", "--read-key", "ci", "--json").one()["key"]
    eve.must("clone", key, "by-key")
    checks.equal(eve.tree("by-key"), pushed, "a clone with a read key")

    ben.write("p/data/d/notes", "private")
    ada.must("push", "p/data/d")
    ben.must("pull", "p/data/d", "--at", "main", "--merge")
    checks.equal([ben.must("push", "p/data/d", "--json", *more).one()["added"]
                  for more in ((), ("--approve",))], [0, 1], "approval")

    server.stop()
    checks.equal(["not-running" in machine.run("doctor", cwd="p/data").out
                  for machine in (ada, ben)], [True, False], "only the sharer's node has to run")
    ada.must("share", "p/data/d", "--revoke-key", "ci")
    ben.write("p/data/d/a", "2")
    pin = ben.text("p/data/d.mesh")
    checks.equal(ben.run("push", "p/data/d", "--timeout", "0.2").code, 3, "nobody holds the push")
    waiting = ben.start("push", "p/data/d", "--timeout", "60", "-v", "--json")
    text = until(Path(waiting.log).read_text, 60)
    checks.equal(Shapes().wrong("progress", json.loads(text.splitlines()[0])), "", "progress")
    checks.that(waiting.stop() in (-signal.SIGTERM, 3), "a signal ends the wait")
    checks.equal(ben.text("p/data/d.mesh"), pin, "the pin waits too")
    ben.must("log", "p/data/d", "--offline")
    ada.start("run", "--shares", cwd="p/data")
    until(lambda: ada.run("peers").code == 0, 60)
    checks.equal(ben.must("push", "p/data/d", "--json").one()["copies"], 1, "the push resumes")
    checks.equal(eve.run("clone", key, "revoked").code, 5, "the key is revoked")


def adding(checks, place):
    """A clone without files adds one, also after somebody else has pushed."""
    ada, ben = Machine(place, "ada"), Machine(place, "ben")
    large = os.urandom(300_000)
    ada.write("d/large", large)
    ada.must("push", "d")
    ben.must("clone", ada.serve("d", "--write")[1], "--no-files")
    ben.write("d/mine", os.urandom(100_000))
    ada.write("d/theirs", os.urandom(100_000))
    ada.must("push", "d")
    wanted = ada.tree("d") | ben.tree("d")
    fails(checks, ben.run("push", "d"), 1, "--merge")
    ben.must("pull", "d", "--at", "main", "--merge")
    ben.must("push", "d")
    checks.equal(list(ben.tree("d")), ["mine"], "the merge keeps the selection")
    checks.that(not any(large[:64] in file.read_bytes() for file in ben.home.rglob("*")
                        if file.is_file()), "the other files were never downloaded")
    ada.must("pull", "d", "--at", "main")
    checks.that(ada.tree("d") == wanted and len(wanted) == 3, "the version has all files")


def relayed(checks, place):
    """The owner is offline, except for each command."""
    ada, ben, relay = Machine(place, "ada"), Machine(place, "ben"), place.node("relay")
    assert relay.start()
    ada.write("d/a", os.urandom(50_000))
    ada.must("push", "d")
    server, ticket = ada.serve("d", "--write", "--relay",
                               relay.json("relay", "create", "m").one()["ticket"])
    ben.must("clone", ticket)
    key = ada.must("share", "d", "--read-key", "ci").out.strip()
    ada.must("wait", "d", "--relay")
    server.stop()
    ben.write("d/b", os.urandom(50_000))
    ben.must("push", "d")
    ada.must("pull", "d", "--at", "main")
    checks.that(ada.tree("d") == ben.tree("d"), "a push through the relay")
    ben.must("clone", key, "before")
    ada.must("share", "d", "--revoke-key", "ci")
    checks.that(ben.run("clone", key, "after", "--timeout", "2").code > 0, "the relay knows")


def through_a_hub(checks, place):
    ada, job, hub = Machine(place, "ada"), Machine(place, "job"), place.node("hub")
    ada.write("d/a", os.urandom(50_000))
    ada.must("push", "d")
    assert hub.start()
    server, ticket = ada.serve("d", "--write", "--peer", hub.address())
    key = ada.must("share", "d", "--read-key", "ci").out.strip()
    ada.must("share", "d", "--read-key", "late")
    hub.run("space", "join", ticket)
    ada.must("wait", "d", "--peers", "1", "--content")
    server.stop()
    job.must("clone", key, "--peer", hub.address())
    revoked = ada.run("share", "d", "--revoke-key", "ci")
    answer = job.run("clone", key, "again", "--peer", hub.address())
    checks.that((revoked.code, answer.code) == (0, 5) or revoked.code == 3,
                "a revocation reaches the hub, or fails", (revoked, answer))
    hub.stop()
    checks.equal(ada.run("share", "d", "--revoke-key", "late").code, 3, "as it does without a hub")
    checks.equal(ada.run("pull", "d", "--at", "main").code, 3, "the hub may have a later version")


def at_once(checks, place):
    """Commands on one node, which does not exist yet, wait for each other."""
    ada = Machine(place, "busy")
    for name in "abcd":
        ada.write(f"p/{name}/file", os.urandom(200_000))
    pushes = [ada.start("push", name, cwd="p") for name in "abcd"]
    until(lambda: ada.text("p/a.mesh"), 60, 0.005)
    ada.serve("a", cwd="p")
    for push in pushes:
        code, text = push.process.wait(60), Path(push.log).read_text()
        checks.that(code == 0 and "warning" not in text, "a simultaneous push", text)


def live_share(checks, place):
    ada, ben = Machine(place, "live"), Machine(place, "copy")
    ada.write("p/pushed", "1")
    ada.must("push", "pushed", cwd="p")
    ada.write("p/live/a", "1")
    _, ticket = ada.serve("live", cwd="p")
    checks.that((ada.home / "p/meshnode-data").exists(), "a live share keeps its default node")
    ada.must("access", "pushed", cwd="p")
    ada.must("tag", "live", "v1", cwd="p")
    ada.write("p/live/a", "22")
    ada.must("folder", "sync", "live", cwd="p")
    checks.equal(ada.run("push", "live", cwd="p").code, 5, "a watched folder cannot be pushed")
    fails(checks, ben.run("clone", ticket, "--only", "a"), 2, "--at")
    ben.must("clone", ticket, "old", "--at", "v1")
    ben.must("clone", ticket, "now")
    checks.equal((ben.tree("old"), ben.tree("now")), ({"a": b"1"}, {"a": b"22"}), "both copies")
    ben.write("old/a", "3")
    checks.equal(ben.run("push", "old").code, 5, "the copy of a tag cannot be pushed")
    ben.write("now.mesh", ben.text("old.mesh"))
    checks.equal((ben.run("pull", "now", "--force").code, ben.tree("now")), (5, {"a": b"22"}),
                 "a watched folder is not rolled back")


def encrypted(checks, place):
    ada, ben = Machine(place, "locked"), Machine(place, "locked-too")
    secret = ("--secret-file", place.write("secret", os.urandom(16).hex()))
    os.chmod(secret[1], 0o600)
    new = (*secret, "--encrypt", "--cost", "minimal")
    ada.write("p/d/a", os.urandom(50_000))
    ada.must("push", "d", *new, cwd="p")
    fails(checks, ada.run("log", "d", cwd="p"), 5, "--secret-file")
    _, ticket = ada.serve("d", *secret, cwd="p")
    ada.must("access", "d", *secret, cwd="p")
    ada.must("diff", "d", "main", *secret, cwd="p")
    ben.write("p/code", "")
    ben.must("clone", ticket, *new, cwd="p")
    ben.must("clone", ticket, "again", *secret, cwd="p")
    checks.equal(ben.tree("p/again"), ada.tree("p/d"), "between encrypted nodes")
    fails(checks, ben.run("log", "p/d"), 5, "--secret-file")


def memory_mapped(checks, place):
    """Only the first write to a mapped page changes the file's times."""
    ada = Machine(place, "mapped")
    ada.write("d/x", "0" * 100_000)
    ada.must("push", "d", "--tag", "zero")
    for text, reader in (b"A", "push"), (b"B", "status"):
        with open(ada.home / "d/x", "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
            mapped[:1] = b"A"  # Both readers find the bytes of the last version.
            time.sleep(0.05)  # The hash of a newer file is not remembered anyway.
            ada.must(reader, "d")
            mapped[:1] = text.lower()
        checks.equal(ada.run("pull", "d", "--at", "zero").code, 1, f"{reader}: the write is kept")
        checks.equal(ada.tree("d")["x"][:1], text.lower(), f"{reader}: its bytes are there")
    ada.must("push", "d")
    shutil.rmtree(ada.home / "d")
    ada.must("pull", "d", "--force")
    checks.equal(ada.tree("d")["x"][:1], b"b", "the next push has the last write")


def test(checks):
    for case in (reports, pruning, older_commands, sharing, adding, relayed, through_a_hub,
                 at_once, live_share, encrypted, memory_mapped):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("versions") as place:
                case(checks, place)


if __name__ == "__main__":
    main(test)
