# SPDX-License-Identifier: Apache-2.0
"""Devices that meet only through a relay lose nothing to revocation, rotation, their own recovery
or the loss of the mailbox."""

import base64
import json
import os
import random
import shutil
import signal
import subprocess
import tarfile
from collections.abc import Callable
from pathlib import Path

from diagnosis import SECONDS, Scene, do, id_of, run_scenes
from scrape import get as get_page
from scrape import url_of
from support import ENCRYPTED, ROOT, Checks, Node, converged, main, until
from test_relayed_files import MB, get, put, stored
from test_relayed_spaces import admit, begin, relay_for, status, sync, value

LEAF = 2  # In the flags of an LMDB page.
# Each fault hits only the mailboxes, and lasts while a file of its name exists.
FAULTS = """
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
static int fails(int fd, const char *flag, int error)
{
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return access(flag, F_OK) == 0 && readlink(link, path, sizeof path - 1) > 0 &&
           strstr(path, "/mailboxes/") && (errno = error);
}
int fdatasync(int fd) { return fails(fd, PLACE "/sync", EIO) ? -1 : syscall(SYS_fdatasync, fd); }
ssize_t pwrite(int fd, const void *bytes, size_t len, off_t at)
{
    return fails(fd, PLACE "/read-only", EROFS) ? -1 : syscall(SYS_pwrite64, fd, bytes, len, at);
}
"""


def fetched(scene: Scene, node: Node, files: dict[str, bytes]) -> bool:
    return {key: get(scene, node, key) for key in files} == files


def uploader_gone(scene: Scene, checks: Checks) -> None:
    """The administrator wants no files, and the mailbox has no room for a second copy."""
    hub, a = begin(scene, quota="3MB")
    gone, one, two = (admit(scene, a, name) for name in ("gone", "one", "two"))
    do(a, "content", "want", "s", "ask")
    do(a, "access", "revoke", "s", id_of(one))
    files = {"big": put(scene, gone, "big", os.urandom(2 * MB)),
             "small": put(scene, gone, "small", os.urandom(999))}
    sync(gone)
    do(a, "sync", "--budget", "300kB")
    do(a, "access", "revoke", "s", id_of(two), "--stolen")
    sync(a)
    checks.that(fetched(scene, admit(scene, a, "late"), files), "files outlast two revocations")
    checks.that(stored(hub) < 2.4 * MB, "and are stored once", stored(hub))


def uploader_revoked(scene: Scene, checks: Checks) -> None:
    _, a = begin(scene)
    b, c = admit(scene, a, "b"), admit(scene, a, "c")
    files = {"b": put(scene, b, "b", os.urandom(200000))}
    old = id_of(b)
    sync(b)
    do(b, "key", "rotate")
    do(a, "access", "replace", "s", old, id_of(b))
    files["c"] = put(scene, c, "c", os.urandom(200000))
    sync(c)
    do(a, "access", "revoke", "s", id_of(c))
    sync(a)
    checks.that(fetched(scene, a, files), "the uploads of a replaced and a revoked key stay")
    sync(b)
    checks.that(fetched(scene, b, files), "and reach the new key")


def announced_by_a_member(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene, quota="1MB")
    b, gone, phone = (admit(scene, a, name) for name in ("b", "gone", "phone"))
    # The sizes of these chunks can make a batch exceed the free space.
    files = {"f": put(scene, gone, "f", random.Random(4).randbytes(600000))}
    sync(gone)
    hub.process.send_signal(signal.SIGSTOP)
    answer = a.run("access", "revoke", "s", id_of(phone), seconds=SECONDS)
    checks.that(answer.code == 3 and "cannot read the relay" in answer.err, "a refusal", answer)
    do(a, "access", "revoke", "s", id_of(phone), "--offline")
    hub.process.send_signal(signal.SIGCONT)
    scene.carry(a, b)
    b.run("sync", seconds=SECONDS)
    checks.that(fetched(scene, b, files), "a member reads files that it has no room to move")
    sync(a, b)
    checks.that(fetched(scene, a, files), "the administrator moves them")


def recovers(role: str) -> Callable[[Scene, Checks], None]:
    def recovery(scene: Scene, checks: Checks) -> None:
        _, a = begin(scene)
        b = admit(scene, a, "b", "--role", "reader")
        do(a, "access", "grant", "s", id_of(b), "member" if role == "founder" else role)
        sync(a, b)
        node, other = (a, b) if role == "founder" else (b, a)
        writer = other if role == "reader" else node
        backup, files = scene.place.path("backup"), {}
        do(node, "backup", backup)
        for way in "restore", "repair", "rejoin":
            ticket = do(other, "space", "invite", "s", "--role", "reader", "--uses", "1")["ticket"]
            do(a, "put", "s", "c", "secret", way)
            a.run("erase", "s", "c", "secret")  # It may have to wait for the other administrator.
            sync(a, b, a)
            a.run("space", "compact", "s")
            sync(a, b)
            files[way] = put(scene, writer, way, os.urandom(100000))
            sync(writer)
            if way == "restore":
                shutil.rmtree(node.folder)
                do(node, "restore", backup)
            elif way == "repair":
                os.truncate(Path(node.folder, "data.mdb"), 10000)
                do(node, "repair")
            else:
                do(node, "space", "leave", "s", "--erase")
            if way != "restore":
                do(node, "space", "join", ticket)
            sync(node)
            checks.that(fetched(scene, node, files), f"{role}, {way}: its files return")
            do(writer, "put", "s", "c", "last", way)
            sync(node, other, node)
            checks.that(converged([a, b], "s", 0) and value(other, "last") == way
                        and fetched(scene, other, files), f"{role}, {way}: it syncs as before")
            checks.equal([status(each)["faults"] for each in (a, b)], [0, 0], "no false alarm")
    return recovery


def delete(node: Node, key: str) -> tuple[str, str]:
    """Returns the versions of the key's last write and of its deletion."""
    do(node, "del", "s", "c", key)
    lines = node.run("history", "s", "c", key, "--json").out.splitlines()
    return json.loads(lines[1])["version"], json.loads(lines[0])["version"]


def deleted_files(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene)
    gone, holder, phone = (admit(scene, a, name) for name in ("gone", "holder", "phone"))
    old = put(scene, gone, "old", os.urandom(2 * MB))
    put(scene, gone, "secret", os.urandom(MB))
    sync(gone)
    had_old, deletion = delete(gone, "old")
    delete(gone, "secret")
    tagged = put(scene, holder, "tagged", os.urandom(99999))
    do(holder, "tag", "s", "v1")
    delete(holder, "tagged")
    unsent = put(scene, holder, "unsent", os.urandom(200000))
    had_unsent, _ = delete(holder, "unsent")
    sync(gone, holder, a)
    do(a, "access", "revoke", "s", id_of(phone))
    do(a, "erase", "s", "c", "secret")
    readers = [admit(scene, a, role, "--role", role) for role in ("reader", "writer")]
    checks.that(2 * MB < stored(hub) < 2.9 * MB, "only the erased file goes", stored(hub))
    readers[0].run("content", "pin", "s", "p", "c", "unsent", "--at", had_unsent)
    sync(readers[0], holder, readers[0])
    checks.that(get(scene, readers[0], "unsent", "--at", had_unsent) == unsent,
                "a member uploads a deleted file on request")
    for node in *readers, a:
        assert node.start(listen=())
        for key, at, data in (("old", had_old, old), ("tagged", "v1", tagged),
                              ("unsent", had_unsent, unsent)):
            checks.that(get(scene, node, key, "--at", at) == data, f"{node.folder} reads {key}")
        node.stop()
    do(holder, "undo", "s", deletion)
    sync(holder)
    checks.that(get(scene, holder, "old") == old, "an undo brings the file back")


def replace_mailboxes(hub: Node, copy: str | None = None) -> None:
    hub.stop()
    shutil.rmtree(Path(hub.folder, "mailboxes"))
    if copy:
        shutil.copytree(copy, Path(hub.folder, "mailboxes"))
    assert hub.start(listen=hub.addresses)


def lost_mailbox(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene)
    admin, rotated, thief = (admit(scene, a, name) for name in ("admin", "rotated", "thief"))
    reader = admit(scene, a, "reader", "--role", "reader")
    do(a, "access", "grant", "s", id_of(admin), "admin")
    sync(a, admin)
    files = {"f": put(scene, rotated, "f", os.urandom(200000))}
    sync(rotated)
    do(rotated, "key", "rotate")
    for name in "box", "other":
        replace_mailboxes(hub)
        if name == "box":
            do(a, "access", "revoke", "s", id_of(thief), "--offline")
        do(a, "relay", "add", "s", do(hub, "relay", "create", name)["ticket"])
        checks.equal(a.run("sync", seconds=SECONDS).err, "", "no visits are asked for")
    sync(admin, rotated, reader, a, admin)
    for node in a, admin, reader:
        checks.that(fetched(scene, node, files), "members that missed two losses follow")
    checks.that(thief.run("sync").code == 5 and not value(thief, "f"), "the revoked one stays out")


def tickets_of_a_lost_mailbox(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene)
    unaware, back, thief = (admit(scene, a, name) for name in ("unaware", "back", "thief"))
    waiting, early = scene.join(a, "waiting"), scene.join(a, "early")
    once, ticket = (do(a, "space", "invite", "s", "--uses", uses)["ticket"] for uses in "19")
    do(a, "access", "revoke", "s", id_of(thief))
    sync(a, waiting)
    replace_mailboxes(hub)
    do(a, "put", "s", "c", "k", "v")
    for name in "replaced", "current":
        do(a, "relay", "add", "s", do(hub, "relay", "create", name)["ticket"])
        sync(a)
    sync(waiting, early, admit(scene, a, "recent"), waiting, early)
    checks.equal(value(early, "k"), "v", "a member that never knew the lost mailbox admits")
    late = admit(scene, unaware, "late")
    first, second = scene.place.node("first"), scene.place.node("second")
    for node in back, thief:
        do(node, "space", "leave", "s", "--erase")
        do(node, "space", "join", ticket)
    for node in first, second:
        do(node, "space", "join", once)
    sync(back, first, a, first, back, second, thief, a)
    checks.that("used up" in second.run("sync", seconds=SECONDS).err, "a refusal is forwarded")
    checks.equal((thief.run("sync", seconds=SECONDS).code, value(thief, "k")), (5, ""),
                 "a revoked device stays out")
    for node in waiting, early, late, first, back:
        do(node, "put", "s", "c", id_of(node), "v")
        sync(node, a)
        checks.equal((value(node, "k"), value(a, id_of(node)), status(node)["faults"]),
                     ("v", "v", 0), f"{node.folder} reads and writes")


def rolled_back(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene)
    b, thief, gone = (admit(scene, a, name) for name in ("b", "thief", "gone"))
    for node in a, b:
        do(node, "content", "want", "s", "ask")
    files = {"early": put(scene, gone, "early", os.urandom(200000))}
    sync(gone)
    copy = shutil.copytree(Path(hub.folder, "mailboxes"), scene.place.path("copy"))
    do(a, "access", "revoke", "s", id_of(thief))
    files["later"] = put(scene, b, "later", os.urandom(200000))
    sync(a, b)
    replace_mailboxes(hub, copy)
    do(thief, "put", "s", "c", "forged", "v")
    sync(thief, b)
    thief.run("sync")
    checks.that(fetched(scene, admit(scene, a, "late"), files), "all files outlast a rollback")
    checks.equal((thief.run("sync").code, value(thief, "later"), value(a, "forged")), (5, "", ""),
                 "the revoked device neither reads nor writes")


def has_key(page: bytes, key: bytes) -> bool:
    """Searches the rows of an LMDB leaf. The unused part of any page may hold old keys."""
    end = int.from_bytes(page[12:14], "little") if page[10] == LEAF else 0
    return any(page.startswith(key, row + 8) for row in memoryview(page).cast("H")[8:end // 2])


def damaged_index(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene)
    b, gone = admit(scene, a, "b"), admit(scene, a, "gone")
    files = {"f": put(scene, gone, "f", os.urandom(4 * MB))}
    sync(gone)
    hub.stop()
    checks.that("nothing to repair" in hub.run("repair").out, "a sound index stays")
    index = Path(hub.folder, "mailboxes/data.mdb")
    box = base64.urlsafe_b64decode(do(hub, "relay", "ticket", "box")["ticket"][4:] + "==")[36:52]
    rows = b"D" + box + bytes.fromhex(id_of(b)), b"M" + box, b"Nbox"
    for key in () if ENCRYPTED else rows:  # An encrypted index shows no rows.
        first, *rest = index.read_bytes().split(key)
        index.write_bytes(key.join([first, *(bytes([r[0] ^ 1]) + r[1:] for r in rest)]))
        answer = hub.run("repair")
        checks.that(answer.code == 0 and "rebuilt" in answer.err, f"row {key[:1]!r}", answer)
    assert hub.start(listen=hub.addresses)
    sync(a, b)
    checks.that(fetched(scene, b, files), "the other rows survive")
    hub.stop()
    data = index.read_bytes()
    pages = (data[at:at + 4096] for at in range(0, len(data), 4096))
    index.write_bytes(b"".join(bytes(4096) if has_key(page, b"M" + box) else page
                               for page in pages))
    do(hub, "repair")
    checks.that(do(hub, "relay", "list")["blobs"] > 0, "and so do the other pages")
    index.write_bytes(os.urandom(index.stat().st_size))
    do(hub, "repair")
    assert hub.start(listen=hub.addresses)
    do(b, "put", "s", "c", "k", "v")
    sync(a, b, a)
    checks.equal(value(a, "k"), "v", "the mailbox outlasts the whole index")
    checks.that(fetched(scene, a, files), "and the members fill it again")


def damaged_pages(encrypts: bool) -> Callable[[Scene, Checks], None]:
    def pages(scene: Scene, checks: Checks) -> None:
        hub, a = begin(scene)
        gone, thief = admit(scene, a, "gone"), admit(scene, a, "thief")
        folder = Path(hub.folder, "mailboxes")
        if encrypts and not ENCRYPTED:
            hub.stop()
            secret = scene.place.write("meshsync.secret", os.urandom(32).hex())
            os.chmod(secret, 0o600)
            hub.program = scene.place.write("unlocked", "#!/bin/sh\nCREDENTIALS_DIRECTORY="
                                            f"'{scene.place.folder}' exec '{hub.program}' \"$@\"")
            os.chmod(hub.program, 0o700)
            do(hub, "encrypt", "--cost", "minimal")
            checks.that(not (folder / "roster").exists(), "no readable roster remains")
            assert hub.start(listen=hub.addresses)
        do(a, "access", "revoke", "s", id_of(thief))
        sync(a)
        files = {"f": put(scene, gone, "f", os.urandom(MB))}
        sync(gone)
        hub.stop()
        before, index = do(hub, "relay", "list"), folder / "data.mdb"
        copy, data = shutil.copytree(folder, scene.place.path("copy")), index.read_bytes()
        kept = "name", "quota_bytes", "devices", "administrators", "ticket_open"
        for at in reversed(range(0, len(data.rstrip(b"\0")), 4096)):
            shutil.rmtree(folder)
            shutil.copytree(copy, folder)
            skip = at + 16 if at > 0 else 0  # With its header, the noise gets parsed.
            index.write_bytes(data[:skip] + random.Random(at).randbytes(at + 4096 - skip)
                              + data[at + 4096:])
            do(hub, "repair")
            after = do(hub, "relay", "list")
            checks.equal([after[key] for key in kept], [before[key] for key in kept], f"at {at}")
        assert hub.start(listen=hub.addresses)
        checks.equal(thief.run("sync", seconds=SECONDS).code, 5, "a revoked device stays out")
        sync(a)
        checks.that(fetched(scene, a, files), "the first page costs no envelope and no file")
    return pages


def erased_blobs_return(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene)
    put(scene, a, "secret", os.urandom(999))
    sync(a)
    hub.stop()
    copy = shutil.copytree(Path(hub.folder, "mailboxes"), scene.place.path("copy"))
    assert do(hub, "relay", "list")["blobs"] > 0 and hub.start(listen=hub.addresses)
    do(a, "erase", "s", "c", "secret")
    sync(a, a)
    replace_mailboxes(hub, copy)
    sync(a)
    checks.equal(do(hub, "relay", "list")["blobs"], 0, "the administrator drops them again")


def reinstated_erasure(scene: Scene, checks: Checks) -> None:
    """The erasure finishes after a later one, while the administrator keeps running."""
    hub, a = begin(scene)
    b = admit(scene, a, "b")
    for key in "first", "second":
        put(scene, a, key, os.urandom(MB))
    sync(a, b)
    b.run("erase", "s", "c", "first")
    do(a, "access", "revoke", "s", id_of(b))
    scene.carry(b, a, code=5)  # The erasure is excluded.
    assert a.start()
    do(a, "erase", "s", "c", "second")
    checks.that(until(lambda: MB < stored(hub) < 2 * MB, SECONDS), "the excluded erasure waits")
    do(a, "wait", "s", "--relay")
    do(a, "access", "grant", "s", id_of(b), "member")
    checks.that(until(lambda: do(hub, "relay", "list")["blobs"] == 0, SECONDS),
                "a reinstated erasure reaches the mailbox")


def disk_errors(scene: Scene, checks: Checks) -> None:
    hub, a = begin(scene)
    b, shim = admit(scene, a, "b"), scene.place.path("faults.so")
    subprocess.run(["cc", "-shared", "-fPIC", f'-DPLACE="{scene.place.folder}"', "-o", shim,
                    scene.place.write("faults.c", FAULTS)], check=True)
    hub.stop()
    hub.within = ("env", f"LD_PRELOAD={shim}", "ASAN_OPTIONS=verify_asan_link_order=0")
    assert hub.start(listen=hub.addresses, extra=["--metrics", "0"])
    for fault in "sync", "read-only":
        files = {fault: put(scene, a, fault, os.urandom(99999))}
        flag = Path(scene.place.write(fault, ""))
        checks.that(a.run("wait", "s", "--relay", "--timeout", "1").code, "nothing is confirmed")
        checks.that(hub.run("relay", "create", fault).code, "nor is a new mailbox")
        checks.equal(get_page(url_of(hub), "/readyz")[0], 503, f"{fault}: the relay is not ready")
        report = hub.run("doctor", "--json", seconds=SECONDS).out
        checks.that("disk-failing" in report or "restart-needed" in report, "doctor", report)
        flag.unlink()
        checks.that(until(lambda: get_page(url_of(hub), "/readyz")[0] == 200, SECONDS),
                    f"{fault}: it resumes without traffic")
        sync(a, b)
        checks.that(fetched(scene, b, files), f"{fault}: the upload arrives")


def kept_roster(scene: Scene, checks: Checks) -> None:
    hub, _ = relay_for(scene)
    hub.stop()
    sample = Path(ROOT, "tests/vectors/roster-1.bin").read_bytes()
    for roster in sample[:-1], sample[:9], sample:
        Path(hub.folder, "mailboxes/roster").write_bytes(roster)
        Path(hub.folder, "mailboxes/data.mdb").write_bytes(bytes(8192))
        do(hub, "repair")
        checks.equal("kept" in hub.run("relay", "list").out, roster == sample and not ENCRYPTED,
                     "only a whole roster with the node's key is used")


def kept_sample(scene: Scene, checks: Checks) -> None:
    """The mailbox has replaced a lost one, and has its only file under an earlier secret."""
    with tarfile.open(Path(ROOT, "tests/vectors/relayed-files-2.tar.gz")) as archive:
        archive.extractall(scene.place.folder)
    hub, a = scene.place.node("hub"), scene.place.node("a")
    assert hub.start()
    do(a, "relay", "add", "s", do(hub, "relay", "ticket", "box")["ticket"])
    do(a, "content", "want", "s", "all")
    sync(a)
    checks.equal(get(scene, a, "f"), b"kept" * 999, "the stored earlier secret opens the file")


SCENES = (kept_sample, kept_roster, tickets_of_a_lost_mailbox, disk_errors, erased_blobs_return,
          reinstated_erasure, *map(damaged_pages, (False, True)),
          uploader_gone, uploader_revoked, announced_by_a_member, deleted_files, lost_mailbox,
          rolled_back, damaged_index, *map(recovers, ("reader", "writer", "admin", "founder")))

if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, *SCENES))
