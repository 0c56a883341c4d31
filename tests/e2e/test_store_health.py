#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node stops confirming writes when its files are deleted or replaced, leaves the replacement
alone, and resumes by itself after a passing disk error."""

import os
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from diagnosis import SECONDS, Scene, run_scenes
from scrape import get, must, start, url_of
from support import Answer, Checks, Node, main, until

Scenario = Callable[[Scene, Checks], None]

# Each fault lasts while a file of its name exists. A meta page fails after it was written.
FAULTS = """
#include <errno.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>
#define FAILS(name) (access(PLACE "/" name, F_OK) == 0 && (errno = EIO))
int fdatasync(int fd) { return FAILS("sync") ? -1 : syscall(SYS_fdatasync, fd); }
ssize_t pwrite(int fd, const void *bytes, size_t len, off_t at)
{
    const ssize_t wrote = FAILS("write") ? -1 : syscall(SYS_pwrite64, fd, bytes, len, at);
    return (fcntl(fd, F_GETFL) & O_DSYNC) && FAILS("meta") ? -1 : wrote;
}
"""

# Empties the data file after all checks, just before LMDB reads its map.
TRUNCATE = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <unistd.h>
int mdb_txn_renew(void *txn)
{
    return truncate(DATA, 0) ?: ((int (*)(void *))dlsym(RTLD_NEXT, "mdb_txn_renew"))(txn);
}
"""


def put(node: Node, key: str, *options: str) -> Answer:
    return node.run("put", "s", "c", key, "v", *options)


def put_file(scene: Scene, node: Node, key: str) -> Answer:
    path = scene.place.write("file", os.urandom(100000))
    return node.run("put", "s", "c", key, "--content", "--file", path)


def has(node: Node, key: str) -> bool:
    return node.run("get", "s", "c", key).code == 0


def probes(node: Node) -> list[int]:
    return [get(url_of(node), path)[0] for path in ("/livez", "/readyz")]


def shell(scene: Scene, line: str) -> None:
    subprocess.run(line, shell=True, check=True, cwd=scene.place.folder)


def use_journal(node: Node) -> None:
    assert until(lambda: put(node, "new").code == 0 and
                 any(path.stat().st_size for path in Path(node.folder).glob("journal*")),
                 SECONDS, 0)


def files_of(folder: str) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in Path(folder).iterdir() if path.is_file()}


def replaced(line: str) -> Scenario:
    def scenario(scene: Scene, checks: Checks) -> None:
        node = scene.founder()
        put(node, "old")
        shell(scene, "cp -a a old")
        start(node)
        use_journal(node)
        node.process.send_signal(signal.SIGSTOP)  # No read may meet the file while cp empties it.
        shell(scene, line)
        node.process.send_signal(signal.SIGCONT)
        is_reachable = os.path.exists(f"{node.folder}/control.sock")
        try:
            checks.that(until(lambda: probes(node) == [503, 503], SECONDS), f"{line}: the probes")
        except OSError:  # The pause fell into a read of a page that the copy lacks.
            checks.that(node.process.wait(SECONDS) == 4 and
                        "as cp does" in Path(node.log).read_text(),
                        f"{line}: the node names the cause", Path(node.log).read_text())
        else:
            if is_reachable:
                refused = put(node, "late")
                checks.that(refused.code and "restart the node" in refused.err, line, refused)
                scene.finds(node, "restart-needed", says="replaced")
            checks.equal(node.stop(), 0, f"{line}: the node ends in order")
        now, old = files_of(node.folder), files_of(scene.place.path("old"))
        checks.that(now["data.mdb"].startswith(old["data.mdb"]) and (is_reachable or now == old),
                    f"{line}: the replacement is unchanged")
        checks.that(has(node, "old") and put(node, "next").code == 0, f"{line}: it opens")
    return scenario


def data_deleted(scene: Scene, checks: Checks) -> None:
    a, b = scene.pair()
    use_journal(a)
    checks.equal(put(b, "acknowledged", "--ack", "1").code, 0, "a healthy peer acknowledges")
    shell(scene, "rm a/data.mdb")
    checks.that(until(lambda: "restart the node" in put(a, "late").err, SECONDS), "writes stop")
    checks.that(put(b, "k", "--ack", "1", "--timeout", "2").code, "acknowledgements stop")
    must(a, "backup", scene.place.path("backup"))
    restored = scene.place.node("restored")
    must(restored, "restore", scene.place.path("backup"))
    checks.that(has(restored, "acknowledged"), "a backup saves the deleted store")


def journal_deleted(scene: Scene, checks: Checks) -> None:
    node = scene.founder()
    start(node)
    use_journal(node)
    must(node, "put", "s", "c", "last", "v")
    shell(scene, "rm a/journal*")
    scene.finds(node, "restart-needed", says="journal")
    checks.that(put(node, "late").code, "writes stop without a journal")
    node.kill()
    checks.that(has(node, "last"), "the journal's commits were saved")


def truncated_while_read(scene: Scene, checks: Checks) -> None:
    node, shim = scene.founder(), scene.place.path("truncate.so")
    subprocess.run(["cc", "-shared", "-fPIC", f'-DDATA="{node.folder}/data.mdb"', "-o", shim,
                    scene.place.write("truncate.c", TRUNCATE)], check=True)
    done = subprocess.run(["env", f"LD_PRELOAD={shim}", "ASAN_OPTIONS=verify_asan_link_order=0",
                           node.program, "-d", node.folder, "put", "s", "c", "k", "v"],
                          capture_output=True, text=True, timeout=SECONDS, check=False)
    checks.that(done.returncode == 4 and "as cp does" in done.stderr, "no SIGBUS", done)


def part_deleted(pattern: str) -> Scenario:
    def scenario(scene: Scene, checks: Checks) -> None:
        def write(name: str) -> Answer:
            if pattern == "mailboxes":
                return node.run("relay", "create", name)
            return put_file(scene, node, name)
        node = scene.founder()
        start(node)
        assert write("first").code == 0
        shell(scene, f"rm -r a/{pattern}")
        checks.that(until(lambda: probes(node) == [503, 503], SECONDS), f"{pattern}: the probes")
        for name in ("second", "third"):
            refused = write(name)
            checks.that(refused.code and "restart the node" in refused.err, pattern, refused)
        node.stop()
        start(node)
        checks.equal(write("fourth").code, 0, f"{pattern}: a restart helps")
    return scenario


def disk_errors(scene: Scene, checks: Checks) -> None:
    node, shim = scene.founder(), scene.place.path("faults.so")
    subprocess.run(["cc", "-shared", "-fPIC", f'-DPLACE="{scene.place.folder}"', "-o", shim,
                    scene.place.write("faults.c", FAULTS)], check=True)
    node.within = ("env", f"LD_PRELOAD={shim}", "ASAN_OPTIONS=verify_asan_link_order=0")
    start(node)
    put_file(scene, node, "file")
    must(node, "relay", "create")
    kept = ["file"]
    for fault in ("sync", "write", "meta"):
        use_journal(node)
        flag = Path(scene.place.path(fault))
        flag.touch()
        if put(node, fault).code == 0:
            kept.append(fault)
        scene.finds(node, "disk-failing", says="in the store")
        checks.equal(probes(node), [200, 503], f"{fault}: the probes")
        checks.that("check the disk" in put(node, "refused").err, f"{fault}: the error")
        checks.that(put_file(scene, node, "refused").code and has(node, "new"), "only reads work")
        node.run("relay", "create", f"during-{fault}")
        flag.unlink()
        checks.that(until(lambda: probes(node) == [200, 200], SECONDS), f"{fault}: it resumes")
        kept.append(f"after {fault}")
        checks.that(until(lambda: put_file(scene, node, kept[-1]).code == 0, SECONDS), "files too")
        must(node, "relay", "create", f"after-{fault}")
    node.kill()
    checks.equal([key for key in (*kept, "refused") if has(node, key)], kept, "after a kill")
    must(node, "verify", "s")


def test(checks: Checks) -> None:
    run_scenes(checks, disk_errors, data_deleted, journal_deleted, truncated_while_read,
               *map(part_deleted, ("content", "content/*/data", "mailboxes")),
               *map(replaced, ("cp old/data.mdb copy && mv copy a/data.mdb", "cp -a old/. a",
                               "dd if=old/data.mdb of=a/data.mdb conv=notrunc status=none",
                               "mv a aside && cp -a old a", "rm -r a && cp -a old a")))


if __name__ == "__main__":
    main(test)
