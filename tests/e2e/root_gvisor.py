#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests nodes under gVisor's runsc. Its volumes report the type 9p, its locks are invisible to the
host, and Debian 12's release has no open file description locks."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from support import MESHNODE, ROOT, Checks, Node, Place, main, until

BUILD = os.path.dirname(MESHNODE)
sys.path.insert(0, f"{BUILD}/python")
import meshsync  # noqa: E402

SECONDS = 120


@contextlib.contextmanager
def sandbox(place: Place, *argv: str) -> Iterator[list[str]]:
    """Yields the command that runs a program with only loopback, and place/volume at /volume."""
    bundle = Path(tempfile.mkdtemp(dir=place.folder))
    (bundle / "root").mkdir()
    shared = {"/usr", "/bin", "/lib", "/lib64", "/etc", sys.prefix, sys.base_prefix, ROOT, BUILD}
    binds = [*((path, path, "ro") for path in sorted(shared) if os.path.exists(path)),
             (place.path("volume"), "/volume", "rw")]
    (bundle / "config.json").write_text(json.dumps({
        "ociVersion": "1.0.0", "root": {"path": str(bundle / "root")},
        "mounts": [{"source": os.path.realpath(source), "destination": at, "type": "bind",
                    "options": ["rbind", mode]} for source, at, mode in binds],
        "process": {"args": argv, "cwd": "/volume",
                    "env": [f"MESHNODE={MESHNODE}", "PATH=/usr/bin:/bin", "TMPDIR=/volume"]},
        "linux": {"namespaces": [{"type": kind}
                                 for kind in ("pid", "network", "ipc", "uts", "mount")]}}))
    runsc = ["runsc", "--root", str(bundle / "state"), "--network=none", "--ignore-cgroups"]
    try:
        yield [*runsc, "run", "--bundle", str(bundle), bundle.name]
    finally:
        subprocess.run([*runsc, "delete", "--force", bundle.name], capture_output=True, check=False)


def run_inside(place: Place, *argv: str) -> tuple[int, str]:
    with sandbox(place, *argv) as command:
        done = subprocess.run(command, input="", stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=SECONDS, check=False)
    return done.returncode, done.stdout


def must(node: Node, *words: object) -> str:
    answer = node.run(*words)
    assert answer.code == 0, (words, answer)
    return answer.out.strip()


def refusal(folder: str, mode: int) -> str:
    """Opens the folder in the library, because meshsync.open() would return an open node again."""
    try:
        meshsync._core.Node(folder, {"mode": str(mode), "busy_wait_ms": "0"}).close()
    except meshsync.Locked as error:
        return str(error)
    return ""


def files_of(folder: str) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in Path(folder).iterdir() if path.is_file()}


def sync_folders(checks: Checks, a: Node, b: Node, what: str) -> None:
    wanted = files_of("here")
    must(b, "wait", "s", "--version", a.json("folder", "sync", "s").one()["version"])
    must(b, "folder", "sync", "s")
    checks.that(files_of("there") == wanted == files_of("here"), what)


def first_start(checks: Checks) -> None:
    a, b = Node("/volume/a"), Node("/volume/b")
    with meshsync.open(a.folder, network=False) as node:
        node.space("s").table("rows")["k"] = "first"
        files_of(a.folder)  # Closing these files would release the process's POSIX locks.
        checks.that(f"(id {os.getpid()})" in refusal(a.folder, 0), "a second writer in a process")
        checks.that("another node is running" in a.run("run").err, "a writer in another process")
    assert a.start()
    must(b, "space", "join", must(a, "space", "invite", "s"))
    assert b.start()
    with meshsync.open(a.folder, client=True) as client:
        space = client.space("s")
        with space.snapshot() as old:
            for number in range(8):
                space.table("rows")["k"] = value = str(number) * 100_000
                checks.that(space.table("rows")["k"] == value, "a client reads its write")
            checks.equal(old["rows"]["k"], "first", "a snapshot outlasts later commits")
        space.table("rows")["k"] = "last"
    os.mkdir("here")
    for name, size in (("small", 10), ("gone", 10), ("large", 3 << 20)):
        Path("here", name).write_bytes(os.urandom(size))
    must(a, "folder", "add", "s", "here", "--collection", "data")
    must(b, "folder", "add", "s", "there", "--collection", "data")
    sync_folders(checks, a, b, "a folder syncs")
    checks.equal(must(b, "get", "s", "rows", "k"), "last", "rows sync")
    checks.equal([a.stop(), b.stop()], [0, 0], "the daemons stop")
    checks.equal(list(Path().glob("**/writer.lease")), [], "no lease remains")
    checks.equal(Path(a.log).read_text(), "", "nothing is logged")
    with meshsync.open(a.folder, read_only=True):
        checks.that("open for reading" in a.run("shrink").err, "a reader prevents a shrink")
    must(a, "shrink")


def second_start(checks: Checks) -> None:
    """Another sandbox has other inode numbers. It ends without stopping its nodes."""
    a, b = Node("/volume/a"), Node("/volume/b")
    Path("here/small").write_text("edited")
    Path("here/gone").unlink()
    assert a.start() and b.start(peers=[a.address()])
    sync_folders(checks, a, b, "an edit and a deletion sync")
    must(a, "put", "s", "rows", "k", "durable")
    Path("running").touch()
    sys.stdin.read()


def beside_the_host(checks: Checks, place: Place, a: Node) -> None:
    def inside(script: str) -> tuple[int, str]:
        return run_inside(place, "/bin/sh", "-ec", script.replace("meshnode", MESHNODE))

    assert a.start()
    _, output = inside("meshnode -d a run || meshnode -d a get s rows k")
    checks.that(output.count("outside this gVisor") == 2, "a node on the host is noticed", output)
    a.kill()
    Path(a.folder, "writer.lease").touch()  # The remedy, without its wait.
    os.utime(Path(a.folder, "writer.lease"), (0, 0))
    code, output = inside("meshnode -d a backup saved; meshnode -d c restore saved;"
                          "meshnode -d c migrate 0.5; meshnode -d c put s rows k v")
    checks.that(code == 0, "the remedy, and maintenance in a sandbox", output)
    must(place.node("volume/d"), "restore", place.path("volume/saved"))
    must(a, "shrink")
    code, output = inside("meshnode -d d put s rows k v; meshnode -d a put s rows k v")
    checks.that(code == 0, "nodes that the host has closed", output)


def test(checks: Checks) -> None:
    with Place("gvisor") as place:
        os.mkdir(place.path("volume"))
        code, output = run_inside(place, "/bin/true")
        if code != 0:
            print(f"SKIP: runsc cannot start a sandbox here: {output}")
            sys.exit(77)
        itself, a = [sys.executable, os.path.abspath(__file__)], place.node("volume/a")
        code, output = run_inside(place, *itself, "first")
        if not checks.that(code == 0, "the first sandbox", output):
            return
        with sandbox(place, *itself, "second") as command:
            second = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                      stderr=subprocess.STDOUT, text=True)
            until(lambda: os.path.exists(place.path("volume/running")) or second.poll(), SECONDS)
            for mode in (0, 1):
                checks.that("gVisor sandbox" in refusal(a.folder, mode), "the host is refused")
            if second.poll() is None:
                code, output = run_inside(place, MESHNODE, "-d", "a", "run")
                checks.that(code != 0 and "gVisor sandbox" in output, "so is a sandbox", output)
            output = second.communicate("", SECONDS)[0]
            checks.that(second.returncode == 0, "the second sandbox", output)
        code, output = run_inside(place, MESHNODE, "-d", "a", "put", "s", "rows", "other", "v")
        checks.that(code == 0, "the lease of a killed node expires", output)
        checks.equal(must(a, "get", "s", "rows", "k"), "durable", "the host reads the store")
        must(a, "verify", "s")
        beside_the_host(checks, place, a)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        main({"first": first_start, "second": second_start}[sys.argv[1]])
    if os.geteuid() != 0 or shutil.which("runsc") is None:
        print("SKIP: this needs root and runsc")
        sys.exit(77)
    main(test)
