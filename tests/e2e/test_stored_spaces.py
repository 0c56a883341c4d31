# SPDX-License-Identifier: Apache-2.0
"""Real processes join, sync, erase and revoke through a directory, and report its state."""

import os
import shutil
import subprocess
from functools import partial
from pathlib import Path

from console_guide import run_guide
from diagnosis import SECONDS, SHAPES, do, id_of, paste, run_scenes
from marker_search import search
from outlook_file import fast_clock
from support import main, until

# Every directory named "disk" is on NFS unless SERVER is set, and the clock is LATER s ahead.
NFS = r"""
#include <stdlib.h>
#include <string.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int statfs(const char *path, struct statfs *found) {
    int result = syscall(SYS_statfs, path, found);
    if (strstr(path, "/disk") && !getenv("SERVER")) found->f_type = 0x6969;
    return result;
}
int statfs64(const char *path, struct statfs *found) { return statfs(path, found); }
int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = syscall(SYS_clock_gettime, clock, now);
    if (clock == CLOCK_REALTIME && getenv("LATER")) now->tv_sec += atoi(getenv("LATER"));
    return result;
}
"""


def begin(scene):
    a, disk = scene.founder(), Path(scene.place.path("disk"))
    do(a, "storage", "add", "s", str(disk))
    b = scene.join(a, "b")
    sync(b, a)
    return disk, a, b


def sync(*nodes):
    for node in nodes:
        do(node, "storage", "sync", "s", "--timeout", SECONDS, seconds=SECONDS)


def status(node):
    found = do(node, "storage", "status", "s")
    assert not SHAPES.wrong("storage-status", found), SHAPES.wrong("storage-status", found)
    return found


def value(node, key):
    return node.run("get", "s", "c", key, seconds=SECONDS).out.strip()


def put_file(scene, node, key):
    path = Path(scene.place.path("file"))
    path.write_text(os.urandom(200_000).hex())
    do(node, "put", "s", "c", key, "--content", "--file", str(path))
    return path.read_text()


def size(folder):
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def guide(scene, checks):
    run_guide(checks, scene.place, "storage.md", "Sync any space")


def never_together(scene, checks):
    disk, a, b = begin(scene)
    do(a, "put", "s", "c", "marker-key", "marker-value")
    checks.equal(status(a)["unsent"], 1, "a stopped node knows what it has to send")
    text = put_file(scene, a, "marker-file")
    do(b, "put", "s", "c", "marker-key", "marker-other")
    checks.equal([do(node, "sync")["more"] for node in (a, b, a)], [False] * 3, "three rounds")
    checks.that(all("marker-key" in node.run("conflicts", "s").out for node in (a, b)), "siblings")
    invited = a.run("space", "invite", "s", "--role", "reader")
    reader = scene.place.node("r")
    joined = do(reader, "space", "join", invited.out.strip())
    checks.equal((invited.err, joined.get("warning")), ("", None), "a ticket needs no address")
    checks.that("--uses" in a.run("space", "invite", "s", "--uses", "1").err, "a limited one does")
    do(reader, "content", "want", "s", "ask")
    sync(reader)
    checks.that(do(reader, "space", "caught-up", "s")["route"] == "storage", "a visit catches up")
    checks.equal(search([text[:40]], paths=[reader.folder]), {}, "no file before it is read")
    checks.that(value(reader, "marker-file") == text, "a stopped node fetches on demand")
    checks.equal(search(["marker-key", "marker-value", "marker-file", text[:40]],
                        paths=[str(disk)]), {}, "what the storage sees")
    checks.equal(do(a, "storage", "compact", "s")["envelopes"], 1, "compaction")
    checks.equal(do(a, "status")["spaces"][0]["storage"]["url"], str(disk), "status")
    checks.equal(scene.codes(a), ["conflicts"], "such a node need not run")
    checks.equal(b.run("storage", "remove", "s").code, 5, "only administrators remove it")
    assert not SHAPES.wrong("storage-remove", do(a, "storage", "remove", "s"))
    checks.that("removed" in b.run("storage", "sync", "s").err, "a visit reports the removal")
    checks.equal(b.run("storage", "status", "s").code, 1, "the others learn of the removal")


def setbacks(scene, checks):
    disk, a, b = begin(scene)
    moved = disk.rename(scene.place.path("moved"))
    do(a, "put", "s", "c", "k", "v")
    checks.equal(a.run("storage", "sync", "s").code, 3, "an unmounted disk")
    checks.that(a.run("sync", "--timeout", "1").code != 0 and not disk.exists(), "and for a round")
    checks.that("not synced" in a.run("space", "invite", "s").err, "a ticket that cannot work yet")
    scene.finds(a, "storage-failed", says=str(disk))
    for node in a, b:
        do(node, "storage", "locate", "s", str(moved))
    before = set(moved.glob("log/*"))
    sync(a)
    for path in set(moved.glob("log/*")) - before:
        path.write_bytes(path.read_bytes()[:-9])
    checks.equal(b.run("storage", "sync", "s").code, 4, "a damaged envelope")
    do(a, "storage", "repair", "s")
    sync(b)
    checks.equal(value(b, "k"), "v", "a repair")
    scene.healthy(a, b)


def erasure(scene, checks):
    disk, a, b = begin(scene)
    put_file(scene, a, "gone")
    sync(a, b)
    assert size(disk) > 200_000
    moved = disk.rename(scene.place.path("moved"))
    answer = a.run("erase", "s", "c", "gone")
    checks.that(answer.code != 0 and "storage" in answer.err, "no success without it", answer)
    moved.rename(disk)
    checks.equal(a.run("erase", "s").code, 1, "nor while a writer is silent")
    scene.finds(a, "storage-erasure", exits=(1,))
    sync(b)
    answer = a.run("erase", "s")
    checks.that(answer.code == 0 and "backups" in answer.err, "the owner's part", answer)
    checks.that(size(disk) < 100_000, "the file has left the storage")
    scene.healthy(a)
    do(a, "access", "grant", "s", id_of(b), "reader")
    sync(a, b)
    checks.equal(b.run("erase", "s").code, 0, "a reader learns that the files are gone")


def erasure_beside_an_offline_tag(scene, checks, compacts=False):
    disk, a, b = begin(scene)
    do(b, "content", "want", "s", "ask")
    old = put_file(scene, a, "k")
    put_file(scene, a, "gone")
    sync(a, b)
    do(b, "tag", "s", "v1")
    do(a, "put", "s", "c", "k", "replaced")
    if compacts:
        do(a, "space", "compact", "s")
    a.run("erase", "s", "c", "gone")
    checks.equal(size(disk) // 400_000, 1 + compacts, "only without history, the erased file waits")
    sync(b, a, b, a)  # Node a may have to ask for the tag's values first.
    do(a, "erase", "s")
    checks.equal(size(disk) // 400_000, 1, "the erased file has left the storage")
    answer = b.run("get", "s", "c", "k", "--at", "v1", seconds=SECONDS)
    checks.that(answer.out.strip() == old, "a replaced file has not", answer.err)


def erasure_after_compaction(scene, checks):
    erasure_beside_an_offline_tag(scene, checks, compacts=True)


def restored_backup(scene, checks):
    disk, a, b = begin(scene)
    do(b, "content", "want", "s", "ask")
    texts = {"early": put_file(scene, a, "early")}
    sync(a)
    put_file(scene, a, "gone")
    sync(a, b)
    backup = shutil.copytree(disk, Path(scene.place.path("backup")))
    a.run("erase", "s", "c", "gone")
    sync(b)
    do(a, "erase", "s")
    texts["late"] = put_file(scene, a, "late")
    sync(a, b)
    do(b, "tag", "s", "v1")
    for key in texts:
        do(a, "put", "s", "c", key, "replaced")
    do(a, "space", "compact", "s")
    shutil.copytree(backup, disk, dirs_exist_ok=True)
    do(a, "erase", "s")
    checks.equal(size(disk) // 400_000, 2, "a check removes the erased file again")
    sync(b)
    for key, text in texts.items():
        answer = b.run("get", "s", "c", key, "--at", "v1", seconds=SECONDS)
        checks.that(answer.out.strip() == text, f"an offline tag keeps the {key} file", answer.err)
    shutil.rmtree(disk)
    shutil.copytree(backup, disk)
    checks.equal(a.run("erase", "s").code, 1, "after a rollback, the writers must sync again")
    for node in b, a, b:  # Node a asks for the tag's values.
        node.run("storage", "sync", "s", seconds=SECONDS)
    do(a, "erase", "s")
    checks.that(not {path.name for path in backup.glob("packs/*")}
                <= {path.name for path in disk.glob("packs/*")}, "and the file goes again")
    answer = b.run("get", "s", "c", "early", "--at", "v1", seconds=SECONDS)
    checks.that(answer.out.strip() == texts["early"], "but not the tagged one", answer.err)


def tag_beside_a_compaction(a, b):
    """Leaves the data of the tag v1 only on b."""
    do(a, "space", "compact", "s")
    do(b, "tag", "s", "v1")
    do(a, "storage", "compact", "s")


def erasure_before_the_data_of_a_tag(scene, checks):
    disk, a, b = begin(scene)
    old = put_file(scene, a, "k")
    put_file(scene, a, "gone")
    sync(a, b)
    do(a, "put", "s", "c", "k", "replaced")
    tag_beside_a_compaction(a, b)
    new = put_file(scene, b, "new")
    sync(b)
    answer = a.run("erase", "s", "c", "gone")
    checks.that(answer.code != 0 and 'cannot read the tag "v1"' in answer.err, "the cause", answer)
    sync(a)
    moved = disk.rename(scene.place.path("moved"))
    checks.that(value(a, "new") == new, "files arrive while the erasure waits")
    moved.rename(disk)
    checks.that(a.run("erase", "s").code != 0, "no success before the tag's creator has synced")
    checks.equal(size(disk) // 400_000, 3, "nor is a file deleted")
    sync(b, a, b)
    do(a, "erase", "s")
    checks.equal(size(disk) // 400_000, 2, "then the erased file has left the storage")
    answer = a.run("get", "s", "c", "k", "--at", "v1", seconds=SECONDS)
    checks.that(answer.out.strip() == old, "the tag's file has not", answer.err)


def tag_of_a_revoked_creator(scene, checks):
    _, a, b = begin(scene)
    for key in "k", "gone":
        do(a, "put", "s", "c", key, "old")
    sync(a, b)
    do(a, "put", "s", "c", "k", "replaced")
    do(a, "space", "compact", "s")
    do(b, "tag", "s", "v1")
    sync(b)
    do(a, "access", "revoke", "s", id_of(b))
    checks.equal(do(a, "sync")["more"], False, "the log has the tag's data")
    checks.equal(a.run("get", "s", "c", "k", "--at", "v1").out.strip(), "old", "it is readable")
    checks.equal(a.run("erase", "s", "c", "gone").code, 0, "an erasure can search it")
    scene.healthy(a)


def erasure_beside_a_lost_tag(scene, checks):
    _, a, b = begin(scene)
    for key in "k", "gone":
        do(a, "put", "s", "c", key, "old")
    sync(a, b)
    do(a, "put", "s", "c", "k", "replaced")
    tag_beside_a_compaction(a, b)
    sync(b, a)
    do(a, "access", "revoke", "s", id_of(b))
    answer = a.run("sync")
    checks.that(answer.code != 0 and '"v1"' in answer.err, "a sync names the tag", answer)
    scene.finds(a, "storage-failed", says="v1")
    answer = a.run("erase", "s", "c", "gone")
    checks.that(answer.code != 0 and '"v1"' in answer.err and "delete the tag" in answer.err,
                "the cause and the remedy", answer)
    do(a, "tag", "s", "v1", "--delete")
    checks.equal(a.json("erase", "s").one()["searched_all"], False, "the tag was never searched")
    checks.equal(a.run("erase", "s", "--dismiss").code, 0, "the remedy works")


def tag_of_a_swept_file(scene, checks, tries=10):
    disk, a, b = begin(scene)
    do(b, "content", "want", "s", "ask")
    old = put_file(scene, a, "k")
    version = do(a, "put", "s", "c", "other", "v")["version"]
    sync(a, b)
    do(a, "put", "s", "c", "k", "replaced")
    put_file(scene, a, "gone")
    sync(a, b)
    do(a, "space", "compact", "s")
    a.run("erase", "s", "c", "gone")
    sync(b, a, b)
    stored = size(disk) // 400_000
    answer = b.run("tag", "s", "old", "--at", version, seconds=SECONDS)
    if stored == 1 and tries > 1:  # Node b still had the history, and was first to sweep.
        kept = b.run("get", "s", "c", "k", "--at", "old", seconds=SECONDS)
        checks.that(kept.out.strip() == old, "only the replaced file has stayed", kept.err)
        run_scenes(checks, lambda *again: tag_of_a_swept_file(*again, tries - 1))
        return
    checks.equal(stored, 0, "a replaced file has left with the erased one")
    checks.that(answer.code == 5 and "history" in answer.err, "no tag can promise it", answer)


def lost_packs(scene, checks):
    def roll_back():
        shutil.rmtree(disk)
        shutil.copytree(backup, disk)

    def truncate():
        for pack in disk.glob("packs/*"):
            os.truncate(pack, 5000)

    def delete():
        shutil.rmtree(disk / "packs")

    disk, a, b = begin(scene)
    do(b, "content", "want", "s", "ask")
    backup = shutil.copytree(disk, scene.place.path("backup"))
    for key, (lose, verb) in zip("wxyz", [(roll_back, "sync"), (delete, "sync"), (truncate, "sync"),
                                          (delete, "repair")], strict=True):
        text = put_file(scene, a, key)
        sync(a, b)
        lose()
        for _ in range(2):
            answer = b.run("storage", "sync", "s", seconds=SECONDS)
            checks.that(answer.code > 0 and f"c/{key}" in answer.err, "a loss fails it", answer)
        do(a, "storage", verb, "s")
        checks.equal(b.run("storage", "sync", "s", seconds=SECONDS).err, "", "until it is repaired")
        checks.that(value(b, key) == text, f"{verb} uploads again after {lose.__name__}")

    put_file(scene, a, "k")
    version = do(a, "put", "s", "c", "other", "v")["version"]
    sync(a)
    do(a, "put", "s", "c", "k", "replaced")
    delete()
    sync(a, b)
    answer = b.run("tag", "s", "old", "--at", version, seconds=SECONDS)
    checks.that("may be missing" in answer.err and "c/k" in answer.err, "a tag warns", answer)

    disk = disk.with_name("pushed")
    do(a, "push", scene.place.path("file"), "--to", disk)
    for verb in "sync", "repair":
        delete()
        do(a, "storage", verb, "file")
        checks.that(size(disk) > 400_000, f"{verb} uploads from the working copy")
    delete()
    with open(scene.place.path("file"), "a") as file:
        file.write("an edit")
    answer = a.run("storage", "sync", "file")
    checks.that(answer.code > 0 and "or push" in answer.err and not disk.joinpath("packs").exists(),
                "but no edit", answer)


def wanted_files(scene, checks):
    disk, a, b = begin(scene)
    text = put_file(scene, a, "k")
    sync(a)
    shutil.rmtree(disk / "packs")
    do(b, "put", "s", "c", "own", "v")
    for words in ("storage", "sync", "s"), ("sync",):
        answer = b.run(*words, seconds=SECONDS)
        checks.that(answer.code == 1 and "files" in answer.err, f"{words} lacks a file", answer)
    do(b, "wait", "s", "--storage")
    sync(a, b)
    checks.equal((value(a, "own"), value(b, "k")), ("v", text), "everything else was exchanged")


def tags_after_acknowledging(scene, checks):
    def tag_and_replace(key):
        do(b, "tag", "s", key)
        do(a, "put", "s", "c", key, "--content", "--file", scene.place.write("new", key * 99))
        do(a, "space", "compact", "s")

    disk, a, b = begin(scene)
    silent = scene.join(a, "silent")
    sync(silent)
    do(b, "content", "want", "s", "ask")
    texts = {"pending": put_file(scene, a, "pending")}
    put_file(scene, a, "gone")
    sync(a)
    a.run("erase", "s", "c", "gone")
    sync(b)
    tag_and_replace("pending")
    do(a, "access", "revoke", "s", id_of(silent))
    do(a, "erase", "s")
    checks.equal(size(disk) // 400_000, 1, "the last search spares a file that was replaced later")
    texts["complete"] = put_file(scene, a, "complete")
    sync(b, a, b, a, b)  # The first tag's values are requested and sent.
    tag_and_replace("complete")
    do(a, "storage", "compact", "s")
    sync(scene.join(a, "newcomer"))
    do(a, "erase", "s")
    checks.equal(size(disk) // 400_000, 2, "only the erased file has left the storage")
    for key, text in texts.items():
        answer = b.run("get", "s", "c", key, "--at", key, seconds=SECONDS)
        checks.that(answer.out.strip() == text, f"a tag while the erasure is {key}", answer.err)


def mount(scene, node, mounts=True):
    """Returns the environment of the node's later commands."""
    shim = scene.place.path("nfs.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", shim, scene.place.write("nfs.c", NFS)],
                   check=True)
    env = dict(os.environ, LD_PRELOAD=shim, ASAN_OPTIONS="verify_asan_link_order=0")
    env |= {} if mounts else {"SERVER": "1"}
    node.run = partial(node.run, env=env)
    return env


def pruning_on_the_nfs_server(scene, checks):
    a, path, disk = scene.place.node("a"), scene.place.path("f"), Path(scene.place.path("disk"))
    env = mount(scene, a)
    for _ in range(2):
        Path(path).write_bytes(os.urandom(400_000))
        do(a, "push", path, "--to", disk)
    env["SERVER"] = "1"
    prune = "prune", path, "--keep", "1", "--grace", "0s", "--yes"
    answer = a.run(*prune)
    checks.that("15 min" in answer.err and size(disk) // 400_000 == 2, "a prune waits", answer)
    Path(path).write_bytes(os.urandom(400_000))
    do(a, "push", path)
    env["LATER"] = "901"
    do(a, *prune)
    checks.equal(size(disk) // 400_000, 2, "the next frees those files, but not newer ones")


def erasure_on_the_nfs_server(scene, checks):
    erasure_on_nfs(scene, checks, mounts=False)


def erasure_on_nfs(scene, checks, mounts=True):
    disk, a, b = begin(scene)
    env = mount(scene, a, mounts)
    mount(scene, b, not mounts)
    put_file(scene, a, "gone")
    sync(a)
    before = set(disk.glob("log/*"))
    text = put_file(scene, b, "k")
    sync(b)
    unlisted = {path: path.read_bytes() for path in set(disk.glob("log/*")) - before}
    for path in unlisted:
        path.unlink()
    answer = a.run("erase", "s", "c", "gone")
    checks.that(answer.code != 0 and "15 min" in answer.err, "the erasure waits", answer)
    sync(a)
    for path, data in unlisted.items():
        path.write_bytes(data)
    env["LATER"] = "901"
    do(a, "content", "want", "s", "ask")
    a.run("erase", "s")
    checks.that(size(disk) < 500_000, "the erased file leaves the storage later")
    checks.that(value(a, "k") == text, "an upload that was listed late survives")


def recovery(scene, checks, label=None):
    a, new, disk = scene.place.node("a"), scene.place.node("new"), scene.place.path("disk")
    labels = ["--label", label] if label else []
    terms = ["--require-label", label] if label else []
    key, other = (do(a, "space", "create", name, *terms)["recovery_key"] for name in "st")
    do(a, "collection", "s", "c", "--type", "register")
    text = put_file(scene, a, "k")
    do(a, "storage", "add", "s", disk, *labels)
    do(a, "put", "s", "c", "gone", "v")
    do(a, "erase", "s", "c", "gone")
    do(a, "space", "compact", "s")
    do(a, "storage", "compact", "s")
    recover = "storage", "recover", "s", shutil.move(disk, scene.place.path("moved")), *labels
    do(new, "init")
    checks.equal(new.run(*recover, data=other).code, 5, "another space's key")
    for _ in range(2):
        do(new, *recover, data=key)
    checks.that(value(new, "k") == text, "the storage and the recovery key suffice")
    do(new, "access", "recover", "s", id_of(a), *labels, data=key)
    do(new, "put", "s", "c", "later", "v")
    sync(new)
    do(a, "storage", "locate", "s", recover[3])
    checks.equal((a.run("storage", "sync", "s").code, value(a, "later")), (5, ""), "the lost one")
    third = scene.place.node("third")
    do(third, "init")
    do(third, *recover, data=key)
    checks.equal(value(third, "later"), "v", "the recovery key also gets later storage keys")


def labelled_recovery(scene, checks):
    recovery(scene, checks, "eu")


def encrypted(scene, checks):
    _, a, b = begin(scene)
    secret = scene.place.write("secret", os.urandom(32).hex())
    os.chmod(secret, 0o600)
    for node in a, b:
        node.run = partial(node.run, "--secret-file", secret)
        do(node, "encrypt", "--cost", "minimal")
    text = put_file(scene, a, "k")
    sync(a, b)
    checks.that(value(b, "k") == text, "encrypted nodes exchange a file")
    checks.equal(search([text[:40], scene.place.path("disk")], paths=[a.folder, b.folder]), {},
                 "and keep neither the file nor the storage's rows in the clear")


def revocation(scene, checks):
    disk, a, b = begin(scene)
    do(b, "put", "s", "c", "last", "kept")
    sync(b)
    revoke = "access", "revoke", "s", id_of(b)
    checks.that("be withdrawn" in a.run(*revoke, "--dry-run").err, "open tickets are named")
    answer = a.run(*revoke)
    checks.that(f"credentials for {disk}" in answer.err and "is withdrawn" in answer.err,
                "the owner's part", answer)
    checks.equal(value(a, "last"), "kept", "revoking visits first")
    do(a, "put", "s", "c", "k", "secret")
    sync(a)
    checks.equal((b.run("storage", "sync", "s").code, value(b, "k")), (5, ""), "no new data")


def late_guest(scene, checks):
    disk, a, b = begin(scene)
    timely, guest = (scene.join(a, name, "--expires", "1h") for name in ("timely", "guest"))
    sync(timely)
    earlier = set((disk / "keys").iterdir())
    sync(guest)
    for path in set((disk / "keys").iterdir()) - earlier:  # It looks like a backdated join.
        os.utime(path, (path.stat().st_mtime + 2 * 3600,) * 2)
    later = os.environ | fast_clock() | {"FAKETIME": "+2h", "DONT_FAKE_MONOTONIC": "1"}
    del later["NO_FAKE_STAT"]  # The directory's clock moves too.
    for node in a, b, timely:
        node.run = partial(node.run, env=later)
    do(b, "put", "s", "c", "k", "v")
    do(b, "wait", "s", "--storage")
    sync(timely, a)
    checks.equal(value(timely, "k"), "v", "a guest reached the storage in time")
    guest.run = partial(guest.run, env=later)
    checks.equal((guest.run("storage", "sync", "s").code, value(guest, "k")), (5, ""),
                 "a late one gets no keys")
    checks.equal(status(a)["unconfirmed"], [id_of(guest)], "a late guest is named")
    scene.finds(a, "storage-guest")
    do(a, "storage", "confirm", "s", id_of(guest))
    sync(guest)
    checks.equal(value(guest, "k"), "v", "a confirmed guest reads on")


def configured(scene, checks):
    def start(node, keys):
        Path(scene.place.path("conf")).write_text(f"[space s]\nstorage = disk\n{keys}")
        assert node.start(extra=["--config", scene.place.path("conf")])

    a, b = scene.founder(), scene.place.node("b")
    start(a, "")
    ticket = do(a, "space", "invite", "s", "--expires", "never")["ticket"]
    Path(scene.place.path("ticket")).write_text(ticket)
    do(a, "put", "s", "c", "k", "v")
    assert until(lambda: status(a)["unsent"] == 0, SECONDS, 0.2)
    a.stop()
    shutil.move(scene.place.path("disk"), scene.place.path("mount"))
    start(b, "ticket_file = ticket\nstorage_location = mount\n")
    checks.that(until(lambda: value(b, "k") == "v", SECONDS, 0.2), "running nodes visit")
    scene.healthy(b)
    done = paste(f"cd {scene.place.folder} && mv mount disk && "
                 f"meshnode -d {b.folder} storage locate s disk")
    checks.that(done.returncode == 0, "a relative path is that of the shell", done)
    do(a, "storage", "remove", "s")
    start(a, "")
    checks.equal(a.run("storage", "status", "s").code, 1, "the file never undoes a removal")


def live_share(scene, checks):
    a, b, folder = scene.place.node("a"), scene.place.node("b"), Path(scene.place.folder)
    (folder / "s").mkdir()
    (folder / "s/x").write_text("x" * 999)
    assert a.start()
    do(a, "share", folder / "s", "--write")
    do(a, "storage", "add", "s", folder / "disk")
    clone = "clone", do(a, "share", folder / "s", "--write")["ticket"], folder / "copy", "--anyway"
    a.stop()
    (folder / "mount").symlink_to("disk")
    do(b, *clone, "--storage", folder / "mount", seconds=SECONDS)
    (folder / "copy/y").write_text((folder / "copy/x").read_text() + "y")
    do(b, *clone, seconds=SECONDS)
    sync(a)
    checks.equal((folder / "s/y").read_text(), "x" * 999 + "y", "a clone and its edit")


def labelled(scene, checks):
    a, disk = scene.founder("--require-label", "eu"), scene.place.path("disk")
    checks.that(a.run("storage", "add", "s", disk).code and not os.path.exists(disk), "no label")
    do(a, "storage", "add", "s", disk, "--label", "eu")


def test(checks):
    run_scenes(checks, guide, never_together, setbacks, erasure, revocation, late_guest, configured,
               live_share, labelled, erasure_beside_an_offline_tag, erasure_on_nfs, recovery,
               erasure_after_compaction, labelled_recovery, encrypted, tags_after_acknowledging,
               erasure_on_the_nfs_server, pruning_on_the_nfs_server, lost_packs, wanted_files,
               tag_of_a_swept_file, erasure_before_the_data_of_a_tag, erasure_beside_a_lost_tag,
               tag_of_a_revoked_creator, restored_backup)


if __name__ == "__main__":
    main(test)
