#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the commands for contents and folders: on one node, with and without 'meshnode run', and
between two nodes."""

import json
import os
import pathlib
import random
import shutil
import signal
import subprocess

from folder_steps import sync_rest
from support import ENCRYPTED, MESHNODE, Place, Shapes, main, until
from test_cli import Case

LIMIT = 4 << 20
LARGE = random.Random(1).randbytes(LIMIT + 1)
INVALID = (2, "MESHSYNC_E_INVALID")
NOT_FOUND = (1, "MESHSYNC_E_NOT_FOUND")
TIMEOUT = (1, "MESHSYNC_E_TIMEOUT")


def directory(case, name):
    path = pathlib.Path(f"{case.node.folder}-files", name)
    path.mkdir(parents=True)
    return path


def spawn(case, *words, **streams):
    return subprocess.Popen([MESHNODE, "-d", case.node.folder, *words], **streams)


def put_and_get(case):
    checks, node, here = case.checks, case.node, directory(case, "put")
    (here / "in").write_bytes(LARGE)
    case.one("write", "put", "s", "c", "file", "--file", "in", cwd=here)
    case.one("write", "put", "s", "c", "pipe", "--file", "-", data=LARGE)
    file, pipe = (case.one("get", "get", "s", "c", key) for key in ("file", "pipe"))
    checks.equal((file["type"], file["value"]),
                 ("content", {"content": pipe["value"]["content"], "size": len(LARGE)}), "JSON")
    checks.that(node.run("get", "s", "c", "pipe").raw == LARGE, "get to a pipe")
    checks.that(node.json("get", "s", "c", "file", "--file", "-").raw == LARGE, "--file -")
    (here / "out").touch(0o640)
    for data, flags, kind in ((b"x" * LIMIT, (), "bytes"), (b"", ("--content",), "content"),
                              (b"x" + bytes(2 * LIMIT), (), "content"), (b"", (), "bytes")):
        case.one("write", "put", "s", "c", "k", "--file", "-", *flags, data=data)
        checks.equal(case.one("get", "get", "s", "c", "k")["type"], kind, f"{len(data)} bytes")
        saved = case.one("get-file", "get", "s", "c", "k", "--file", "out", cwd=here)
        checks.that(saved["size"] == len(data) and (here / "out").read_bytes() == data, "saved")
    checks.equal((here / "out").stat().st_mode & 0o777, 0o640, "a replaced file keeps its mode")
    node.run("collection", "s", "m", "--type", "map")
    case.one("write", "mset", "s", "m", "k", "a.b", "--file", here / "in")
    case.one("get-file", "mget", "s", "m", "k", "a.b", "--file", here / "out")
    case.fails(2, "MESHSYNC_E_TYPE", "mget", "s", "m", "k", "--file", here / "out")
    case.fails(*NOT_FOUND, "get", "s", "c", "nothing", "--file", here / "out")
    case.fails(*NOT_FOUND, "get", "s", "c", "file", "--file", here / "no" / "out")
    case.fails(4, "MESHSYNC_E_DISK_FULL", "get", "s", "c", "file", "--file", "/dev/full")
    checks.that((here / "out").read_bytes() == LARGE and len(os.listdir(here)) == 2,
                "a failed get changes no file")
    case.fails(*NOT_FOUND, "put", "s", "c", "k", "--file", here / "in", "--base", "no", says="'no'")
    with spawn(case, "put", "s", "typo", "k", "--file", "-", stdin=subprocess.PIPE,
               stderr=subprocess.DEVNULL) as early:
        checks.equal(early.wait(30), 1, "a wrong collection is reported before the input ends")
    with spawn(case, "put", "s", "c", "cut", "--file", "-", stdin=subprocess.PIPE) as cut:
        cut.stdin.write(LARGE * 2)
        cut.stdin.flush()
        if case.running:
            case.one("write", "put", "s", "c", "meanwhile", "--file", here / "in")
        cut.send_signal(signal.SIGINT)
        cut.wait(30)
    case.fails(*NOT_FOUND, "get", "s", "c", "cut")


def references(case):
    checks, node = case.checks, case.node
    node.run("tag", "s", "before")
    case.one("write", "put", "s", "c", "new", "--file", "-", "--content", data=LARGE[:5000])
    value = case.one("get", "get", "s", "c", "new")["value"]
    for words in (("scan", "s", "c"), ("history", "s", "c", "new"), ("diff", "s", "before")):
        checks.that(json.dumps(value) in json.dumps(node.json(*words).lines()), f"JSON of {words}")
        checks.that(f"(file, 5.0 kB, {value['content'][:16]})" in node.run(*words).out, f"{words}")
    watched = node.run("watch", "s", "--from", "start", "--collection", "m", "--limit", "1")
    checks.equal(watched.one().get("value", {}).get("size"), len(LARGE), "watch")
    for form in ("csv", "jsonl"):
        exported = node.run("export", "s", "c", "--format", form)
        checks.that("references" in exported.err, "export says that it omits the bytes", exported)
        node.run("collection", "s", form, "--type", "register")
        case.one("import", "import", "s", form, "-", "--format", form, data=exported.raw)
        checks.that(node.run("get", "s", form, "file").raw == LARGE, f"{form} keeps references")
    for wrong in (value, {**exported.lines()[0]["value"], "size": 1}, {"reference": "AAAA"},
                  {"reference": "!"}):
        case.fails(*INVALID, "import", "s", "c", "-", says="reference",
                   data=json.dumps({"key": "k", "type": "content", "value": wrong}))


def rules(case):
    def want(*words):
        return [(rule["match"], rule["want"])
                for rule in case.done("content-want", "content", "want", "s", *words)]

    want("c", "none")
    want("c", "all", "--match", "a/**")
    want("c", "none", "--match", "a/b/*")
    case.checks.equal(want("c", "ask"), [("a/b/*", "none"), ("a/**", "all"), ("", "ask")],
                      "narrow rules come first, and a rule replaces its twin")
    for wrong in (("c",), ("c", "some"), ("all", "--until", "1"), ("--match", "x"), ("", "ask"),
                  ("ask", "--max-size", "0"), ("ask", "--match", "x" * 255),
                  ("ask", "--min-size", "2MB", "--max-size", "1MB"), ("c", "ask", "--delete")):
        case.fails(*INVALID, "content", "want", "s", *wrong)
    case.fails(*NOT_FOUND, "content", "want", "s", "--delete")
    want("c", "--delete", "--match", "a/**")
    case.checks.equal(want(), [("a/b/*", "none"), ("", "ask")], "the rules are stored")
    for wide, narrow in ("d/", "d/e/**"), ("*.png", "x/y.png"), ("/p/q", "p/q/r"):
        want("c", "none", "--match", wide)
        case.checks.equal(want("c", "all", "--match", narrow)[-3:-1],
                          [(narrow, "all"), (wide, "none")], "no rule hides a later, narrower one")


def maintenance(case):
    checks = case.checks
    case.one("wait", "wait", "s", "--content")
    checks.equal(case.one("content-totals", "content", "pin", "s", "p", "c", "--prefix", "n"),
                 {"count": 1, "bytes": 5000}, "pin by prefix")
    case.one("content-totals", "content", "pin", "s", "p", "m")
    info = case.one("content-info", "content", "info", "s")
    checks.equal(info["pins"], [{"name": "p", "count": 2, "bytes": 5000 + len(LARGE)}], "pins")
    case.fails(*NOT_FOUND, "content", "pin", "s", "p", "c", "new", "--at", "before")
    case.fails(*NOT_FOUND, "content", "info", "s", "c", "new", "--at", "before")
    case.one("content-unpin", "content", "unpin", "s", "p")
    case.fails(*NOT_FOUND, "content", "unpin", "s", "p")
    checks.that(case.one("content-info-key", "content", "info", "s", "c", "file")["complete"],
                "the file is here")
    checks.equal(case.one("content-totals", "content", "clean", "s", "--replaced")["count"], 1,
                 "the replaced file is removed")
    checks.equal(case.one("content-totals", "content", "verify", "s")["count"], 2, "the rest")
    stored, = (path for path in pathlib.Path(case.node.folder + "-disk").rglob("*")
               if 0 <= path.stat().st_size - len(LARGE) <= (len(LARGE) // 50 if ENCRYPTED else 0))
    stored.chmod(0o600)
    stored.write_bytes(LARGE[::-1])
    answer = case.node.json("content", "verify", "s")
    checks.that(answer.code == 4 and "1 damaged" in answer.err, "damage is found", answer)


def folders(case):
    checks, data = case.checks, directory(case, "data")
    case.node.run("space", "create", "f")
    case.fails(*NOT_FOUND, "folder", "sync", "f", says="folder add")
    for name in ("a\033[2J", os.fsdecode(b"b\xff"), "skipped.tmp"):
        (data / name).write_bytes(LARGE[:1000])
    checks.equal(case.one("folder-add", "folder", "add", "f", ".", "--ignore", "*.tmp", cwd=data),
                 {"collection": "data", "directory": str(data.resolve())}, "a relative directory")
    checks.equal(case.one("folder-status", "folder", "sync", "f")["folders"][0]["files"], 2, "sync")
    checks.equal(case.one("folder-change", "folder", "release", "f", "a*", "./b*")["count"], 2,
                 "release")
    shown = case.node.run("folder", "status", "f", "--list", "absent").out
    checks.that("a\\u001B[2J\n" in shown and "b\\xFF\n" in shown, "names are escaped", shown)
    case.one("folder-add", "folder", "add", "f", data.parent / "new", "--receive-only")
    case.one("folder-add", "folder", "add", "f", data.parent / "new", "--reset")
    status = case.one("folder-status", "folder", "sync", "f", "--collection", "new")
    checks.equal(status["folders"][0]["receive_only"], False, "the options are reset")
    case.fails(*INVALID, "folder", "get", "f", says="--collection")
    case.one("folder-change", "folder", "get", "f", "--collection", "data")
    case.one("folder-add", "folder", "remove", "f", "../data/", cwd=data)
    checks.equal(len(os.listdir(data)), 3, "the files came back, and stay")
    answer = case.node.run("folder", "status", "f")
    checks.that("--collection data" in answer.err, "an empty folder names the files", answer)
    shutil.rmtree(data.parent / "new")
    case.fails(5, "MESHSYNC_E_STATE", "folder", "sync", "f")
    case.one("folder-add", "folder", "remove", "f", data.parent / "new")


def send(a, b):
    """Returns b's folder once it has a's changes."""
    version = a.one("folder-status", "folder", "sync", "s")["version"]
    b.one("wait", "wait", "s", "--version", version)
    return b.one("folder-status", "folder", "sync", "s")["folders"][0]


def shared_folder(a, b):
    checks, here, there = a.checks, directory(a, "data"), directory(b, "data")
    for i in range(120):
        (here / f"f{i}").write_bytes(LARGE[i:i + 300])
    a.node.run("folder", "add", "s", here)
    b.node.run("folder", "add", "s", there)
    checks.equal(send(a, b)["files"], 120, "the folder arrives")
    (here / "f0").write_text("changed")
    send(a, b)
    b.one("folder-change", "folder", "restore", "s", "f0")
    send(b, a)
    checks.equal((here / "f0").read_bytes(), LARGE[:300], "an earlier version is restored")
    for action, left in (("restore", 120), ("approve", 0)):
        for file in here.glob("f*"):
            file.unlink()
        held = sync_rest(a.node, "s")["folders"][0]
        checks.equal((held["held_deletions"], len(held["items"])), (120, 20), "held deletions")
        checks.equal(a.one("folder-change", "folder", action, "s")["count"], 120, action)
        checks.equal((send(a, b)["files"], len(list(here.glob("f*")))), (left, left), action)
    checks.that("held" in pathlib.Path(a.node.log).read_text(), "the log reports held deletions")
    checks.equal(len(a.one("status", "status")["spaces"][0]["folders"]), 1, "status")


def folder_options(a, b):
    here, there = directory(a, "options"), directory(b, "other name")
    (here / "link").symlink_to("../outside")
    (here / "file").write_bytes(LARGE[-1000:])
    (here / "file").chmod(0o604)
    (there / "local").write_text("stays here")
    options = ("--collection", "options", "--modes", "--links", "all", "--no-guard")
    a.one("folder-add", "folder", "add", "s", here, *options)
    a.one("folder-status", "folder", "sync", "s", here, "--peers", "1")
    b.one("folder-add", "folder", "add", "s", there, *options, "--receive-only")
    folder, = b.one("folder-status", "folder", "sync", "s", there)["folders"]
    a.checks.equal((os.readlink(there / "link"), (there / "file").stat().st_mode & 0o777,
                    [(item["kind"], item["path"]) for item in folder["items"]]),
                   ("../outside", 0o604, [("problem", "local")]), "the options of a folder")
    guarded = [line.split(":")[0] for line in a.node.run("collection", "list", "s").out.splitlines()
               if "guard" in line]
    a.checks.equal(guarded, ["data"], "--no-guard")


def deltas(a, b):
    def received():
        return b.one("status", "status")["spaces"][0]["contents"]["received_bytes"]

    a.one("write", "put", "s", "c", "v1", "--file", "-", "--ack", "1", data=LARGE)
    info = b.one("content-info-key", "content", "info", "s", "c", "v1")
    a.checks.equal((info["complete"], len(info["holders"])), (True, 1), "--ack covers the bytes")
    before = received()
    a.one("write", "put", "s", "c", "v2", "--file", "-", "--base", "v1", data=b"new" + LARGE)
    a.one("wait", "wait", "s", "--content", "--peers", "1")
    a.checks.that(0 < received() - before < LIMIT // 10, "--base sends a delta")
    a.checks.that(a.one("peers", "peers")["contents"][0]["sent_bytes"] > LIMIT, "peers")


def one_round(a, b):
    here, there = (pathlib.Path(f"{case.node.folder}-files", "data") for case in (a, b))
    b.node.stop()
    (here / "down").write_bytes(LARGE[5000:9000])
    a.one("folder-status", "folder", "sync", "s")
    (there / "up").write_bytes(LARGE[9000:15000])
    b.node.run("sync", "--peer", a.node.address())
    a.one("folder-status", "folder", "sync", "s", "--timeout", "10")
    a.checks.that((here / "up").exists() and (there / "down").exists(), "sync covers folders")
    b.node.start((), [a.node.address()])


def on_demand(a, b):
    checks, here, data = a.checks, directory(b, "get"), LARGE[::-1]
    get = ("get", "s", "c", "late", "--file", here / "out")
    b.done("content-want", "content", "want", "s", "ask")
    error = a.fails(*TIMEOUT, "put", "s", "c", "late", "--file", "-", "--ack", "1", "--timeout",
                    "0.5", data=data)
    b.one("wait", "wait", "s", "--version", error["version"])
    late = next(line for line in map(json.loads, a.node.run("export", "s", "c").out.splitlines())
                if line.get("key") == "late")
    copy = {"op": "put", "collection": "c", "key": "copy", "type": late["type"],
            "value": late["value"]}
    a.fails(*TIMEOUT, "txn", "s", "--ack", "1", "--timeout", "2", data=json.dumps(copy),
            says="fetched the file")
    a.one("write", "del", "s", "c", "copy", "--ack", "1")
    address = a.node.address()
    a.node.stop()
    b.fails(*TIMEOUT, *get, "--timeout", "0.3", says="no peer")
    for interrupted in (True, False):
        with spawn(b, *get, "--json", "-v", stderr=subprocess.PIPE) as waiting:
            line = next(line for line in waiting.stderr if b"no peer" in line)
            checks.equal(b.shapes.wrong("progress", json.loads(line)), "", "form of progress")
            b.one("write", "put", "s", "c", "meanwhile", "v")
            if interrupted:
                waiting.send_signal(signal.SIGINT)
            else:
                checks.equal(b.node.stop(), 0, "a waiting command does not hold up the shutdown")
            checks.equal(waiting.wait(20), -signal.SIGINT if interrupted else 3, "the wait ends")
    b.fails(3, "MESHSYNC_E_UNREACHABLE", *get, says="meshnode run")
    checks.equal(os.listdir(here), [], "no partial file remains")
    a.node.start([address], extra=("--rate", "2MB", "--burst", "200kB"))
    b.node.start((), [address])
    own, terminal = os.openpty()
    with spawn(b, *get, stderr=terminal) as fetching:
        checks.equal(fetching.wait(60), 0, "get fetches the file")
    os.close(terminal)
    shown = os.read(own, 65536)
    os.close(own)
    checks.that(all(text in shown for text in (b" of 4.2 MB", b"B/s", b" s left")), "rate", shown)
    checks.that((here / "out").read_bytes() == data, "the fetched bytes")


def as_client(a, b):
    """Without its control socket, the node is like any program that shares its directory."""
    os.unlink(os.path.join(b.node.folder, "control.sock"))
    data = LARGE[20000:30000]
    written = a.one("write", "put", "s", "c", "asked", "--content", "--file", "-", data=data)
    b.one("wait", "wait", "s", "--version", written["version"])
    a.checks.that(b.node.run("get", "s", "c", "asked").raw == data, "a client fetches")
    b.one("write", "put", "s", "c", "given", "--file", "-", "--ack", "1", data=LARGE + data)
    status = b.node.run("folder", "status", "s")
    a.checks.that(status.code == 0, "a client sees the folders", status)


def full_store(a, b):
    b.node.stop()
    b.node.start((), [a.node.address()], ("--content-bytes-max", "1MiB"))
    b.node.run("content", "clean", "s", "--cache")
    b.done("content-want", "content", "want", "s", "all")
    b.fails(4, "MESHSYNC_E_DISK_FULL", "wait", "s", "--content", says="--content-bytes-max")
    a.checks.that(until(lambda: "content_bytes_max" in pathlib.Path(b.node.log).read_text(), 10),
                  "the log says that files do not fit")


def test(checks):
    shapes = Shapes()
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores it.
    with Place("files") as place:
        def found(name, running):
            node = place.node(name)
            node.run("init", "--content-path", f"{name}-disk", cwd=place.folder)
            node.run("space", "create", "s")
            node.run("collection", "s", "c", "--type", "register")
            checks.that(not running or node.start(), "the node starts")
            return Case(checks, shapes, place, node, running)

        for case in (found("stopped", False), found("running", True)):
            for step in (put_and_get, references, rules, maintenance, folders):
                step(case)
            case.node.stop()
        a, b = found("a", True), Case(checks, shapes, place, place.node("b"), True)
        b.node.run("space", "join", a.one("space-invite", "space", "invite", "s")["ticket"])
        checks.that(b.node.start((), [a.node.address()]), "the peer starts")
        for step in (shared_folder, folder_options, deltas, one_round, on_demand, as_client,
                     full_store):
            step(a, b)
    unused = [name for name in set(shapes.shapes) - shapes.used
              if name.startswith(("folder-", "content-"))]
    checks.equal(unused, [], "every form in output_samples.txt was seen")


if __name__ == "__main__":
    main(test)
