#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Leaving and removing a storage deliver the data first, or refuse. `sync` and `wait` succeed
only once nothing remains."""

import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

import test_relayed_spaces as relayed
import test_stored_spaces as stored
from diagnosis import SECONDS, do, run_scenes
from sharers import Machine
from support import MESHNODE, main

KEEP = ("space", "leave", "s")
LEAVE = (*KEEP, "--erase")


def add_file(scene, node, key, size=300_000):
    data, path = os.urandom(size), Path(scene.place.path(f"{key}.in"))
    path.write_bytes(data)
    do(node, "put", "s", "c", key, "--file", str(path), "--content")
    return data


def has_file(scene, node, key, data, collection="c"):
    path = Path(scene.place.path(f"{key}.out"))
    path.unlink(missing_ok=True)
    return (node.run("get", "s", collection, key, "--file", str(path), "--timeout", 5).code == 0
            and path.read_bytes() == data)


def refuses(checks, node, words, cause):
    answer = node.run(*words)
    checks.that(answer.code == 5 and cause in answer.err and "--force" in answer.err,
                f"{words[:2]} refuses: {cause}", answer)


def job_of(scene, hub, name):
    job = scene.join(hub, name)
    do(job, "sync", seconds=SECONDS)
    return job


def leaves_to_a_peer(scene, checks):
    hub = scene.founder()
    assert hub.start()
    files = {}
    for mode in "stopped", "running", "metered":
        job = job_of(scene, hub, mode)
        assert mode == "stopped" or job.start()
        if mode == "metered":
            do(job, "meter", "notes")
        do(job, "put", "s", "c", f"row-{mode}", "1")
        files[mode] = add_file(scene, job, mode)
        do(job, *LEAVE, seconds=SECONDS)
        job.stop()
    hub.stop()
    for mode, data in files.items():
        checks.equal(hub.run("get", "s", "c", f"row-{mode}").code, 0, f"a {mode} job's row")
        checks.that(has_file(scene, hub, mode, data), f"a {mode} job's file")
    refuses(checks, hub, LEAVE, "only copy")


def leaves_offline(scene, checks):
    hub = scene.founder()
    assert hub.start()
    add_file(scene, hub, "input")
    done, unsent, lazy = (job_of(scene, hub, name) for name in ("done", "unsent", "lazy"))
    do(done, "put", "s", "c", "done", "1")
    do(done, "sync")
    do(hub, "content", "want", "s", "none")
    data = add_file(scene, lazy, "unwanted")
    do(lazy, "sync")
    hub.stop()
    do(done, *KEEP)
    do(done, *LEAVE)
    refuses(checks, lazy, LEAVE, "only copy of files")
    checks.that(has_file(scene, lazy, "unwanted", data), "the refusal keeps the file")
    do(unsent, "put", "s", "c", "unsent", "1")
    refuses(checks, unsent, LEAVE, 'changes to "c"')
    refuses(checks, lazy, KEEP, "only copy of files")
    refuses(checks, unsent, KEEP, 'changes to "c"')
    do(unsent, *KEEP, "--force")
    checks.equal(unsent.run("get", "s", "c", "unsent").code, 0, "a forced leave keeps the data")
    refuses(checks, unsent, LEAVE, "join the space again")
    do(unsent, *LEAVE, "--force")


def leaves_before_digests_are_compared(scene, checks):
    hub = scene.founder()
    assert hub.start()
    job = job_of(scene, hub, "job")
    assert job.start()
    do(job, "put", "s", "c", "k", "1", "--ack", 1, seconds=SECONDS)
    hub.process.send_signal(signal.SIGSTOP)
    time.sleep(2.5)  # The job sends its digest, which the hub does not answer.
    job.stop()
    hub.kill()
    checks.equal(job.run(*KEEP).code, 0, "an acknowledged change needs no second delivery")


def leaves_a_folder_offline(scene, checks):
    hub = scene.founder()
    assert hub.start()
    jobs = {name: job_of(scene, hub, name) for name in ("synced", "waited", "unsent")}

    def add_folder(name):
        folder = Path(scene.place.path(f"{name}.folder"))
        folder.mkdir()
        (folder / "file").write_bytes(os.urandom(300_000))
        do(jobs[name], "folder", "add", "s", str(folder), "--collection", name)
        do(jobs[name], "folder", "sync", "s")

    do(jobs["waited"], "sync", seconds=SECONDS)
    add_folder("waited")
    assert jobs["waited"].start()
    do(jobs["waited"], "folder", "sync", "s", "--peers", 1, seconds=SECONDS)
    jobs["waited"].stop()
    add_folder("synced")
    do(jobs["synced"], "sync", seconds=SECONDS)
    do(jobs["unsent"], "sync", seconds=SECONDS)
    add_folder("unsent")
    hub.stop()
    bundle = scene.place.path("unsent.bundle")
    do(jobs["unsent"], "bundle", "create", "s", bundle, "--no-content")
    do(hub, "bundle", "apply", bundle)
    assert hub.start(extra=("--rate", "16384"))
    assert jobs["unsent"].start()
    do(jobs["unsent"], "wait", "s", "--peers", 1, "--no-content", seconds=SECONDS)
    jobs["unsent"].stop()
    hub.stop()
    do(jobs["synced"], *KEEP)
    do(jobs["waited"], *KEEP)
    refuses(checks, jobs["unsent"], KEEP, "only copy of files")


def leaves_after_bundles(scene, checks):
    hub = scene.founder()
    job = scene.member(hub, "job")
    do(job, "put", "s", "c", "row", "1")
    scene.carry(job, hub)
    refuses(checks, job, KEEP, 'changes to "c"')
    folder = Path(scene.place.path("folder"))
    folder.mkdir()
    (folder / "file").write_bytes(os.urandom(300_000))
    do(job, "folder", "add", "s", str(folder))
    do(job, "folder", "sync", "s")
    do(job, "bundle", "create", "s", scene.place.path("bare"), "--no-content")
    do(hub, "bundle", "apply", scene.place.path("bare"))
    do(hub, "bundle", "create", "s", scene.place.path("reply"), "--anyway")
    do(job, "bundle", "apply", scene.place.path("reply"))
    refuses(checks, job, KEEP, "only copy of files")
    scene.carry(job, hub)
    scene.carry(hub, job)
    refuses(checks, job, LEAVE, 'changes to "c"')
    checks.equal(job.run(*KEEP).code, 0, "the reply to a bundle proves its delivery")


def leaves_and_keeps(scene, checks):
    hub = scene.founder()
    assert hub.start()
    files = {}
    for mode in "stopped", "running":
        job = job_of(scene, hub, mode)
        assert mode == "stopped" or job.start(extra=("--rate", "1MB"))
        files[mode] = add_file(scene, job, mode)
        do(job, *KEEP, seconds=SECONDS)
        job.stop()
    editor, revoked = (job_of(scene, hub, name) for name in ("editor", "revoked"))
    folder = Path(scene.place.path("edited"))
    folder.mkdir()
    files["edit"] = os.urandom(300_000)
    (folder / "edit").write_bytes(files["edit"])
    do(editor, "folder", "add", "s", str(folder), "--collection", "edits")
    do(editor, "folder", "sync", "s")
    do(editor, *KEEP, seconds=SECONDS)
    do(revoked, "put", "s", "c", "late", "1")
    do(hub, "access", "revoke", "s", do(revoked, "id")["id"], "--offline")
    revoked.run("sync", "--timeout", 3)
    hub.stop()
    do(revoked, *KEEP)
    for key, data in files.items():
        checks.that(has_file(scene, hub, key, data, "edits" if key == "edit" else "c"),
                    f"leaving delivers the file '{key}'")
    alone = scene.place.node("alone")
    do(alone, "space", "create", "s")
    do(alone, "collection", "s", "c", "--type", "register")
    add_file(scene, alone, "own")
    do(alone, *KEEP)


def leaves_alone(scene, checks):
    node = scene.founder()
    do(node, *LEAVE)  # It is empty.
    node = scene.founder()
    folder = Path(scene.place.path("folder"))
    folder.mkdir()
    (folder / "kept").write_bytes(os.urandom(300_000))
    do(node, "folder", "add", "s", str(folder))
    do(node, "folder", "sync", "s")
    do(node, *LEAVE)
    checks.equal((folder / "kept").stat().st_size, 300_000, "a folder's files need no other copy")
    node = scene.founder()
    do(node, "put", "s", "c", "k", "1")
    refuses(checks, node, LEAVE, "no other member")


def leaves_to_a_relay(scene, checks):
    _, a = relayed.begin(scene)
    job = relayed.admit(scene, a, "job")
    data = add_file(scene, job, "result")
    do(job, *LEAVE, seconds=SECONDS)
    relayed.sync(a)
    checks.that(has_file(scene, a, "result", data), "the relay has taken the file")


def leaves_to_a_storage(scene, checks):
    disk, a, job = stored.begin(scene)
    data = add_file(scene, job, "result")
    disk.rename(f"{disk}.away")
    refuses(checks, job, LEAVE, "only copy")
    Path(f"{disk}.away").rename(disk)
    do(job, *LEAVE, seconds=SECONDS)
    stored.sync(a)
    checks.that(has_file(scene, a, "result", data), "the storage has taken the file")


def removes_a_storage(scene, checks):
    disk, a, b = stored.begin(scene)
    tagged = add_file(scene, b, "file")
    do(b, "tag", "s", "first")
    current = add_file(scene, b, "file")
    stored.sync(b)
    remove = ("storage", "remove", "s")
    disk.rename(f"{disk}.away")
    refuses(checks, a, remove, "only copy")
    Path(f"{disk}.away").rename(disk)
    do(a, "content", "want", "s", "ask")
    refuses(checks, a, remove, "rules do not keep")
    do(a, "content", "want", "s", "all")
    do(a, *remove, seconds=SECONDS)
    shutil.rmtree(disk)
    checks.that(has_file(scene, a, "file", current), "the current file was downloaded")
    out = Path(scene.place.path("tagged.out"))
    do(a, "get", "s", "c", "file", "--file", str(out), "--at", "first")
    checks.that(out.read_bytes() == tagged, "the tagged file was downloaded")
    do(a, "storage", "add", "s", str(disk))
    shutil.rmtree(disk)
    do(a, *remove, "--force")


def pushed_path(scene, checks):
    ada = Machine(scene.place, "ada")
    versions = {tag: os.urandom(300_000) for tag in ("first", "second")}
    for tag, data in versions.items():
        ada.write("images/file", data)
        ada.must("push", "images", "--to", scene.place.path("disk"), "--tag", tag)
    refuses(checks, ada, ("space", "leave", "images", "--erase"), "no other member")
    ada.must("storage", "remove", "images")
    shutil.rmtree(scene.place.path("disk"))
    for tag, data in versions.items():
        shutil.rmtree(ada.home / "images")
        ada.must("pull", "images", "--at", tag)
        checks.that(ada.tree("images") == {"file": data}, f"the {tag} version was downloaded")


def last_member_leaves(scene, checks):
    ada, disk = Machine(scene.place, "last"), Path(scene.place.path("last-disk"))
    versions = {tag: os.urandom(300_000) for tag in ("first", "second")}
    for tag, data in versions.items():
        ada.write("images/file", data)
        ada.must("push", "images", "--to", str(disk), "--tag", tag)
    refused = ada.run("push", "images", "--to", "ftp://ada:hidden@127.0.0.1/images")
    checks.that(refused.code == 2 and "hidden" not in refused.err, "no password shows", refused)
    disk.rename(f"{disk}.away")
    refuses(checks, ada, ("space", "leave", "images"), "only copy")
    Path(f"{disk}.away").rename(disk)
    ada.must("space", "leave", "images")
    for tag, data in versions.items():
        shutil.rmtree(ada.home / "images")
        ada.must("pull", "images", "--at", tag)
        checks.that(ada.tree("images") == {"file": data}, f"the {tag} version stays readable")


def fails_after_leaving(scene, checks):
    _, a, b = stored.begin(scene)
    do(a, "folder", "add", "s", scene.place.path("left"))
    do(a, "folder", "sync", "s")
    do(a, "space", "leave", "s")
    device = do(b, "id")["id"]
    for words in (("folder", "sync", "s"), ("access", "revoke", "s", device),
                  ("access", "revoke", "s", device, "--stolen"),
                  ("access", "grant", "s", device, "reader")):
        answer = a.run(*words)
        checks.that(answer.code != 0 and "has left" in answer.err, f"{words} fails", answer)
    do(a, "access", "revoke", "s", device, "--offline")


def archives_a_shared_file(scene, checks):
    ada, new = Machine(scene.place, "sharer"), Machine(scene.place, "restored")
    ada.write("model", os.urandom(300_000))
    ada.serve("model")[0].stop()
    backup, bundle = scene.place.path("model.backup"), scene.place.path("model.bundle")
    data = os.urandom(300_000)
    ada.write("model", data)
    ada.must("backup", backup)
    new.must("restore", backup)
    new.must("get", "model", "model", "model", "--file", "out")
    checks.that((new.home / "out").read_bytes() == data, "a backup has the saved file")
    ada.must("bundle", "create", "model", bundle)
    ada.write("model", os.urandom(300_000))
    stale = ada.run("bundle", "create", "model", f"{bundle}.2")
    checks.that(stale.code != 0 and "has changed" in stale.err, "no bundle is stale", stale)


def replaces_during_a_backup(scene, checks):
    node = scene.founder()
    filler = scene.place.write("filler", os.urandom(3_000_000))
    do(node, "put", "s", "c", "filler", "--file", filler)
    folder = Path(scene.place.path("folder"))
    folder.mkdir()
    (folder / "file").write_bytes(os.urandom(2_000_000))
    os.utime(folder / "file", (1, 1))  # A backup first copies the recent files out of the folder.
    do(node, "folder", "add", "s", str(folder))
    assert node.start()
    do(node, "folder", "sync", "s")
    with subprocess.Popen([MESHNODE, "-d", node.folder, "backup", "-"], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as backup:
        backup.stdout.read(1)  # The store is copied, and the full pipe holds back the files.
        (folder / "file").write_bytes(os.urandom(2_000_000))
        do(node, "folder", "sync", "s")
        said = backup.communicate(timeout=SECONDS)[1].decode()
    checks.that(backup.returncode == 6 and "file (changed in its folder)" in said,
                "a backup that lacks a replaced file is incomplete", said)
    do(node, "backup", scene.place.path("whole.backup"))


def collects_during_a_backup(scene, checks):
    node = scene.founder()
    do(node, "put", "s", "c", "filler", "--file", scene.place.write("filler", os.urandom(900_000)))
    add_file(scene, node, "stored")
    assert node.start()
    with subprocess.Popen([MESHNODE, "-d", node.folder, "backup", "-"], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, bufsize=0) as backup:
        backup.stdout.read(1)
        add_file(scene, node, "stored")
        do(node, "content", "clean", "s", "--replaced")
        said = backup.communicate(timeout=SECONDS)[1].decode()
    checks.that(backup.returncode == 6 and "(replaced meanwhile)" in said,
                "a backup that lacks a collected file is incomplete", said)
    do(node, "backup", scene.place.path("whole.backup"))


def archives_without_a_directory(scene, checks):
    node, new = scene.founder(), scene.place.node("restored")
    data = add_file(scene, node, "stored")
    folder = Path(scene.place.path("folder"))
    folder.mkdir()
    for name in "ab":
        (folder / name).write_bytes(os.urandom(300_000))
        os.utime(folder / name, (1, 1))
    do(node, "folder", "add", "s", str(folder))
    do(node, "folder", "sync", "s")
    folder.rename(f"{folder}.away")
    for mode in "stopped", "running":
        assert mode == "stopped" or node.start()
        for words in ("backup",), ("bundle", "create", "s"):
            answer = node.run(*words, scene.place.path(f"{mode}.{words[0]}"))
            checks.that(answer.code == 6 and "is missing" in answer.err,
                        f"the {words[0]} of a {mode} node is incomplete", answer)
    do(new, "restore", scene.place.path("stopped.backup"))
    checks.that(has_file(scene, new, "stored", data), "the backup has the other files")


def replaces_during_a_bundle(scene, checks):
    node = scene.founder()
    do(node, "put", "s", "c", "row", "--file", scene.place.write("row", os.urandom(900_000)))
    old = add_file(scene, node, "stored")
    folder = Path(scene.place.path("folder"))
    folder.mkdir()
    (folder / "file").write_bytes(os.urandom(2_000_000))
    os.utime(folder / "file", (1, 1))
    do(node, "folder", "add", "s", str(folder))
    reader = scene.join(node, "reader")
    assert node.start()
    do(node, "folder", "sync", "s")
    with subprocess.Popen([MESHNODE, "-d", node.folder, "bundle", "create", "s", "-"],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as bundle:
        first = bundle.stdout.read(1)  # The log is read, and the full pipe holds back the files.
        (folder / "file").write_bytes(os.urandom(2_000_000))
        do(node, "folder", "sync", "s")
        add_file(scene, node, "stored")
        rest, said = bundle.communicate(timeout=SECONDS)
    checks.that(bundle.returncode == 6 and b"file (changed in its folder)" in said,
                "a bundle that lacks a replaced file is incomplete", said)
    do(node, "bundle", "create", "s", scene.place.path("whole.bundle"))
    node.stop()
    reader.run("bundle", "apply", scene.place.write("stale.bundle", first + rest))
    checks.that(has_file(scene, reader, "stored", old), "it has the file that its changes name")


def leaves_after_an_offline_push(scene, checks):
    ada, ben = Machine(scene.place, "owner"), Machine(scene.place, "clone")
    disk = Path(scene.place.path("offline-disk"))
    ada.write("d/old", "1")
    ada.must("push", "d", "--to", str(disk))
    ben.must("clone", ada.share("d", "--write"))
    ben.write("d/new", os.urandom(100_000))
    ben.must("push", "d", "--offline")
    disk.rename(f"{disk}.away")
    refuses(checks, ben, ("space", "leave", "d"), "only copy of changes")
    Path(f"{disk}.away").rename(disk)
    ben.must("space", "leave", "d")
    ada.must("pull", "d", "--at", "main")
    checks.that(ada.tree("d") == ben.tree("d"), "leaving delivers the push")


def waits_after_leaving(scene, checks):
    hub = scene.founder()
    assert hub.start()
    job = job_of(scene, hub, "job")
    assert job.start()
    version = do(job, "wait", "s", "--peers", 1, seconds=SECONDS)["version"]
    do(job, "space", "leave", "s")
    for options in (), ("--content",), ("--peers", 1):
        answer = job.run("wait", "s", *options)
        checks.that(answer.code == 5 and "has left" in answer.err, f"wait {options} fails", answer)
    do(job, "wait", "s", "--version", version)


def backs_up_a_storage(scene, checks):
    ada, disk = Machine(scene.place, "pusher"), scene.place.path("backed-up-disk")
    versions = {tag: os.urandom(100_000) for tag in ("first", "second")}
    for tag, data in versions.items():
        ada.write("d/file", data)
        ada.must("push", "d", "--to", disk, "--tag", tag)
    ada.must("backup", "whole", "--content")
    for path in disk, ada.home / "meshnode-data":
        shutil.rmtree(path)
    ada.must("restore", "whole")
    for tag, data in versions.items():
        shutil.rmtree(ada.home / "d")
        ada.must("pull", "d", "--at", tag, "--offline")
        checks.that(ada.tree("d") == {"file": data}, f"the backup has the {tag} version")


def misses_the_only_copy(scene, checks):
    ada = Machine(scene.place, "alone")
    ada.write("a/file", os.urandom(100_000))
    for line in "space create s", "folder add s a", "folder sync s", "folder remove s":
        ada.must(*line.split())
    shutil.rmtree(ada.home / "a")
    checks.equal([ada.run("content", "verify", "s").code for _ in range(2)], [4, 4], "verify")
    ada.must("folder", "add", "s", "b", "--collection", "a")
    answer = ada.run("backup", "backup")
    checks.that(answer.code == 1 and "s/a/file" in answer.err, "the backup fails", answer)


def reports_excluded_changes(scene, checks):
    hub, bundle = scene.founder(), scene.place.path("late.bundle")
    assert hub.start()
    job = job_of(scene, hub, "job")
    hub.stop()
    do(hub, "access", "revoke", "s", do(job, "id")["id"], "--offline")
    do(job, "put", "s", "c", "late", "1")
    do(job, "bundle", "create", "s", bundle)
    for attempt in "first", "repeated":
        answer = hub.run("bundle", "apply", bundle)
        checks.that(answer.code == 5 and "1 change excluded" in answer.err, attempt, answer)
    late = scene.place.node("newcomer")
    do(late, "space", "join", do(hub, "space", "invite", "s")["ticket"])
    do(hub, "bundle", "create", "s", bundle + "-all")
    first, again = (do(late, "bundle", "apply", bundle + "-all") for _ in range(2))
    rest = first["changes"] - first["excluded"]
    checks.equal((first["accepted"] + first["duplicate"], again["accepted"], again["duplicate"]),
                 (rest, 0, rest), "a member passes them on, and they do not count as applied")


def syncs_every_space(scene, checks):
    hub, other = scene.founder(), scene.place.node("other")
    do(other, "space", "create", "t")
    assert hub.start() and other.start()
    job = job_of(scene, hub, "job")
    do(job, "space", "create", "private")
    do(job, "space", "join", do(other, "space", "invite", "t")["ticket"])
    checks.equal(do(job, "sync")["more"], False, "two spaces sync with their peers")
    other.stop()
    for options in (), ("--budget", "1MB"):
        answer = job.run("sync", *options)
        checks.that(answer.code == 1 and 'space "t" was not synced' in answer.err
                    and "everything" not in answer.out, "a space without a peer fails", answer)
    do(job, "space", "leave", "t")
    do(job, "sync")


def syncs_every_file(scene, checks):
    hub = scene.founder()
    assert hub.start(extra=("--content-bytes-max", "1MiB"))
    writer, reader = job_of(scene, hub, "writer"), job_of(scene, hub, "reader")
    add_file(scene, writer, "large", 3_000_000)
    for node, what in (writer, "a peer without room"), (reader, "a file without a source"):
        answer = node.run("sync", seconds=SECONDS)
        checks.that(answer.code == 1 and 'files of "s" are not in sync' in answer.err, what, answer)


def waits_for_bytes(scene, checks):
    hub = scene.founder()
    assert hub.start()
    job = job_of(scene, hub, "job")
    data = add_file(scene, job, "large", 3_000_000)
    checks.that(do(job, "sync", "--budget", "100kB")["more"], "a budget allows a partial round")
    assert job.start(extra=("--rate", "1MB"))
    do(job, "wait", "s", "--peers", 1, seconds=SECONDS)
    job.stop()
    checks.that(has_file(scene, hub, "large", data), "the wait covers the bytes")
    do(hub, "content", "want", "s", "ask")
    assert job.start()
    add_file(scene, job, "unwanted")
    do(job, "wait", "s", "--peers", 1, "--no-content", seconds=SECONDS)
    answer = job.run("wait", "s", "--peers", 1, "--timeout", 1)
    checks.that(answer.code == 1 and "their rules" in answer.err, "a lazy peer is no copy", answer)


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, leaves_to_a_peer, leaves_offline, leaves_alone,
                                   leaves_to_a_relay, leaves_to_a_storage, removes_a_storage,
                                   pushed_path, last_member_leaves, fails_after_leaving,
                                   archives_a_shared_file, leaves_after_an_offline_push,
                                   waits_after_leaving, backs_up_a_storage, misses_the_only_copy,
                                   reports_excluded_changes,
                                   syncs_every_space, syncs_every_file,
                                   waits_for_bytes, leaves_and_keeps, leaves_a_folder_offline,
                                   replaces_during_a_backup, replaces_during_a_bundle,
                                   collects_during_a_backup, archives_without_a_directory,
                                   leaves_before_digests_are_compared, leaves_after_bundles))
