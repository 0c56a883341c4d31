#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Files travel through the packs of a storage at the cost of what is needed. Transfers resume,
damage gives errors and never wrong bytes, and pruning and erasure free the bytes."""

import random
import re
import shutil
import sys

from stepped_bucket import URL, Actor, Bucket, spare_of
from support import Place, main, until

MIB = 1 << 20
noise = random.Random(1).randbytes


def pushed(bucket, files):
    ada = bucket.machine("ada")
    for name, data in files.items():
        ada.write(f"d/{name}", data)
    ada.must("push", "d", "--to", URL)
    return ada, bucket.machine("bob"), ada.share("d", "--write")


def pull_again(member, *more):
    for name in "d", ".meshwork/d/staged":
        shutil.rmtree(member.home / name, ignore_errors=True)
    return member.run("pull", "d", "--force", *more)


def costs(checks, bucket):
    files = {f"{directory}/{i}": noise(2000 + 100000 * (i % 50 == 0))
             for directory in "abc" for i in range(100)}
    files |= {"copy": files["a/0"], "empty": b"", "inline": noise(128), "smallest": noise(129),
              "sparse": bytes(3 * MIB) + noise(999) + bytes(3 * MIB), "zeros": bytes(3 * MIB)}
    ada, bob, ticket = pushed(bucket, files)
    count, size = bucket.traffic("PUT")
    checks.that(count == 1 and size < 1.7 * MIB, "one pack, without zeros or copies", (count, size))
    checks.that(not any(files["b/1"][:32] in data for data in bucket.objects.values()), "encrypted")
    bob.must("clone", ticket, "d", "--only", "b")
    count, size = bucket.traffic("GET")
    checks.that(count <= 2 and size < 1.2 * 400000, "a directory is one range", (count, size))
    bob.must("get", "d", "files", "c/7", "--file", "one")
    checks.that((bob.home / "one").read_bytes() == files["c/7"] and bucket.traffic("GET")[1] < 9000,
                "one file on demand")
    for name in "sparse", "zeros":
        bob.must("get", "d", "files", name, "--file", name)
        checks.that((bob.home / name).read_bytes() == files[name], f"{name} on demand")
    (ada.home / "d/a").rename(ada.home / "d/z")
    ada.must("push", "d")
    checks.equal(bucket.traffic("PUT"), (0, 0), "a rename uploads nothing")
    for i in range(9):
        ada.write(f"d/b/{i}", noise(2000))
        ada.must("push", "d")
    checks.that(len(bucket.names("index/")) < 9, "indexes are merged")
    cy = bucket.machine("cy")
    cy.must("clone", ticket, "d")
    checks.that(cy.tree("d") == ada.tree("d"), "a whole clone")


def resuming(checks, bucket):
    ada, bob, ticket = pushed(bucket, {"small": "1"})
    bob.must("clone", ticket, "d")
    ada.write("d/large", noise(20 * MIB))
    push = Actor(bucket, ada, "push", "d")
    assert push.run(until="PUT packs/") and push.run(1)
    push.kill()
    ada.must("push", "d")
    checks.that(bucket.traffic("PUT")[1] < 21 * MIB, "no pack is uploaded twice")
    name = bucket.names("packs/")[0]
    hidden = bucket.objects.pop(name)
    answer = bob.run("pull", "d", "--at", "main")
    checks.that(answer.code > 0 and "large" in answer.err, "a pack is missing", answer)
    bucket.objects[name] = hidden
    bob.must("pull", "d", "--at", "main")
    checks.that(bucket.traffic("GET")[1] < 21 * MIB, "no pack is downloaded twice")
    checks.that(bob.tree("d") == ada.tree("d"), "the resumed file")


def damage(checks, bucket):
    ada, bob, ticket = pushed(bucket, {"a": noise(9000), "b": noise(300000)})
    bob.must("clone", ticket, "d")
    (pack,), (index,) = bucket.names("packs/"), bucket.names("index/")
    good, block = bucket.objects[pack], 4136
    for what, data in {"a changed byte": good[:99999] + bytes([good[99999] ^ 1]) + good[100000:],
                       "swapped blocks": good[block:2 * block] + good[:block] + good[2 * block:],
                       "a shortened pack": good[:10 * block],
                       "another object": bucket.objects[index]}.items():
        bucket.objects[pack] = data
        answer = pull_again(bob)
        checks.that(answer.code > 0 and pack in answer.err and not bob.tree("d"), what, answer)
    answer = bob.run("get", "d", "files", "a", "--file", "one", "--timeout", "2s")
    checks.that(answer.code > 0 and not bob.text("one"), "a read of a damaged file", answer)
    bucket.objects |= {pack: good, index: noise(len(bucket.objects[index])), "packs/notes": b"1"}
    checks.that(pull_again(bob).code == 0 and bob.tree("d") == ada.tree("d"), "a damaged index")
    del bucket.objects[pack]
    ada.must("push", "d")
    checks.that(pull_again(bob).code == 0 and bob.tree("d") == ada.tree("d"), "a push repairs")
    ada.must("prune", "d", "--keep", "1", "--grace", "0s", "--yes")
    checks.equal((index in bucket.objects, "packs/notes" in bucket.objects), (False, True),
                 "a prune removes only the space's own objects")


def flip(bucket, name, at):
    data = bucket.objects[name]
    bucket.objects[name] = data[:at] + bytes([data[at] ^ 1]) + data[at + 1:]


def is_sick(member):
    return "storage is damaged" in member.run("doctor").out


def reporting(checks, bucket):
    """Damage that only a job has seen reaches the owner, whose unchanged files repair it."""
    ada, job, _ = pushed(bucket, {"a": noise(300000), "b": noise(9000)})
    key = re.search(r"msk1\S+", ada.must("share", "d", "--read-key", "jobs").out)[0]
    ada.must("push", "d")
    (pack,) = bucket.names("packs/")
    flip(bucket, pack, 99999)
    checks.that(pack in job.run("clone", key, "d").err, "a job meets the damage")
    ada.must("push", "d")
    job.must("clone", key, "d")
    checks.that(job.tree("d") == ada.tree("d"), "a push without changes repairs it")
    ada.must("prune", "d", "--keep", "1", "--grace", "0s", "--yes")
    (pack,) = bucket.names("packs/")  # The damaged one has gone, with its report.

    flip(bucket, pack, 99999)
    bucket.is_read_only = True
    ada.run("tag", "d", "main", "--check")
    checks.that(ada.run("content", "verify", "d").code and is_sick(ada), "doctor knows")
    bucket.is_read_only = False
    checks.that("content verify" in ada.run("push", "d").err, "an unreported pack stops a push")
    ada.run("content", "verify", "d")
    ada.must("push", "d")
    checks.that(not is_sick(ada), "a repair ends the finding")

    bucket.archived.update(bucket.names("packs/"))
    ada.must("push", "d")
    checks.that(pull_again(ada).code == 0 and job.tree("d") == ada.tree("d"), "an archived pack")


def verifying(checks, bucket):
    ada, _, _ = pushed(bucket, {"lost": noise(300000), "spared": noise(9000)})
    ada.must("tag", "d", "v1", "--at", "main")
    (pack,) = bucket.names("packs/")
    shutil.rmtree(ada.home / "d")
    ada.write("d/new", noise(9000))
    ada.must("push", "d", "--tag", "v2", "--force")
    checks.equal(ada.must("content", "verify", "d", "--json").one()["count"], 3, "all is read")
    good = bucket.objects[pack]
    flip(bucket, pack, 99999)
    for line in "tag d v1 --check", "content verify d", "storage sync d":
        answer = ada.run(*line.split())
        checks.that(answer.code > 0 and re.search(r"files/lost, in .*v1", answer.err)
                    and "spared" not in answer.err and "v2" not in answer.err, line, answer)
    ada.must("tag", "d", "v2", "--check")
    answer = ada.run("push", "d")
    checks.that(answer.code == 0 and "files/lost" in answer.err and is_sick(ada), "a push", answer)
    ada.must("prune", "d", "--keep", "1", "--grace", "0s", "--yes")
    bucket.objects[pack] = good
    ada.must("content", "verify", "d")
    checks.that(not is_sick(ada) and not bucket.names("packs/damaged"), "a restored pack counts")

    for prefix in "log/", "keys/":
        name = bucket.names(prefix)[-1]
        flip(bucket, name, len(bucket.objects[name]) - 2)
        answer = ada.run("content", "verify", "d")
        checks.that(answer.code > 0 and name in answer.err and is_sick(ada), prefix, answer)
        ada.must("storage", "repair", "d")
        ada.must("content", "verify", "d")
    before = set(bucket.names("log/"))
    ada.must("tag", "d", "v3", "--at", "main")
    bucket.lose(set(bucket.names("log/")) - before)
    checks.that("lost changes" in ada.run("content", "verify", "d").err, "a lost envelope")


def small_objects(checks, bucket):
    """No job depends on the object `id`, and errors name damaged keys and archived objects."""
    ada, _, _ = pushed(bucket, {"a": noise(9000)})
    key = re.search(r"msk1\S+", ada.must("share", "d", "--read-key", "jobs").out)[0]
    recovery = next(ada.home.rglob("recovery-keys/*.txt")).read_text()
    jobs = (bucket.machine(f"job{i}") for i in range(99))
    good = bucket.objects["id"]
    digit = b"1" if good[-2:-1] == b"0" else b"0"
    for what, data in ("a digit", good[:-2] + digit + b"\n"), ("noise", noise(52)), ("lost", b""):
        bucket.objects["id"] = data
        if not data:
            del bucket.objects["id"]
        job = next(jobs)
        checks.that(job.run("clone", key, "d").code == 0 and job.tree("d") == ada.tree("d"), what)
        checks.that("object id is damaged" in ada.run("content", "verify", "d").err, what)
        ada.run("storage", "repair", "d")
        checks.equal(bucket.objects.get("id"), good, f"a repair after {what}")
    bucket.objects["id"] = other = good[:19] + noise(16).hex().encode() + b"\n"
    checks.that("other data" in ada.run("storage", "repair", "d").err
                and bucket.objects["id"] == other, "the marker of another space stays")
    bucket.objects["id"] = good

    for prefix in "log/", "packs/":
        bucket.archived = set(bucket.names(prefix))
        answer = next(jobs).run("clone", key, "d")
        checks.that(re.search(rf"object {prefix}\w+ is archived", answer.err), prefix, answer)
    bucket.archived = set()

    for name in bucket.names("keys/"):
        for copy in name, spare_of(name):
            flip(bucket, copy, 40)
    heir = next(jobs)
    heir.must("init")
    for answer in (next(jobs).run("clone", key, "d"),
                   heir.run("storage", "recover", "d", URL, data=recovery.encode())):
        checks.that(re.search(r"keys/\w+ is damaged.*storage repair", answer.err), "keys", answer)
    ada.must("storage", "repair", "d")
    heir.must("storage", "recover", "d", URL, data=recovery.encode())

    ada.must("tag", "d", "late", "--at", "main")
    name = max(bucket.names("log/"))
    for copy in name, spare_of(name):
        flip(bucket, copy, len(bucket.objects[name]) - 2)
    answer = heir.run("storage", "repair", "d")
    checks.that(answer.code == 5 and name in answer.err and name in bucket.objects,
                "a repair keeps the trace of changes that it lacks", answer)
    bucket.lose([name])
    heir.must("storage", "repair", "d")


def syncing(checks, bucket):
    """A plain sync repairs from the working copy, and is incomplete while a file remains lost."""
    data = noise(300000)
    ada, _, _ = pushed(bucket, {"a": data})
    flip(bucket, bucket.names("packs/")[0], 99999)
    ada.run("content", "verify", "d")
    ada.write("d/a", "an edit")
    answer = ada.run("sync")
    checks.that(answer.code > 0 and "files/a" in answer.err and "everything" not in answer.out,
                "no copy", answer)
    ada.write("d/a", data)
    ada.must("sync")
    answer = ada.run("content", "verify", "d")
    checks.that(answer.code == 0 and "none needs a repair" in answer.err, "repaired", answer)


def restored_backup(checks, bucket):
    """Checking an erasure removes the data that a backup of the bucket has brought back."""
    ada, _, _ = pushed(bucket, {"secret": noise(300000), "kept": noise(9000)})
    backup = dict(bucket.objects)
    (ada.home / "d/secret").unlink()
    ada.must("push", "d")
    ada.must("erase", "d", "files", "secret")
    bucket.objects |= backup
    ada.must("erase", "d")
    log = {*bucket.names("log/"), *bucket.names("spare/log-")}
    checks.that(bucket.size() < 99999 and not log & set(backup), "erased")
    checks.that(pull_again(ada).code == 0 and ada.tree("d").keys() == {"kept"}, "the rest stays")


def keys_and_log(checks, bucket):
    """Without its keys or its log, a storage with all packs serves no job."""
    ada, _, _ = pushed(bucket, {"a": noise(9000)})
    before = set(bucket.names("keys/"))
    key = re.search(r"msk1\S+", ada.must("share", "d", "--read-key", "jobs").out)[0]
    bucket.lose(set(bucket.names("keys/")) - before)
    for number, prefix in enumerate((None, "keys/", "log/")):
        job = bucket.machine(f"job{number}")
        bucket.archived.update(bucket.names(prefix) if prefix else ())
        answer = job.run("clone", key, "d")
        checks.that(answer.code > 0 and ("archived" if prefix else "no key") in answer.err,
                    f"{prefix}: a job names the cause", answer)
        checks.that(ada.run("content", "verify", "d").code > 0, f"{prefix}: a verification fails")
        ada.must("log", "d")
        checks.that(prefix == "log/" or is_sick(ada), f"{prefix}: doctor knows after a later read")
        if prefix:  # The push must notice this by itself.
            ada.must("push", "d")
            bucket.archived.update(bucket.names(prefix))
        ada.must("push", "d")
        job.must("clone", key, "d")
        ada.must("content", "verify", "d")
        checks.that(job.tree("d") == ada.tree("d") and not is_sick(ada), f"{prefix}: repaired")


def archived_news(checks, bucket):
    """A repair must not delete changes that a restore of the archived objects brings back."""
    ada, bob, ticket = pushed(bucket, {"a": noise(9000)})
    bob.must("clone", ticket, "d")
    ada.must("pull", "d")
    before = set(bucket.objects)
    bob.write("d/a", noise(9000))
    bob.must("push", "d")
    bucket.archived = set(bucket.names("log/")) - before
    checks.that("archived" in ada.run("storage", "repair", "d").err
                and bucket.archived <= bucket.objects.keys(), "an unread envelope stays")


def other_versions(checks, bucket):
    """A push saves what it can of earlier versions, and says what a job cannot pull."""
    ada, job, _ = pushed(bucket, files := {"old": noise(300000)})
    key = re.search(r"msk1\S+", ada.must("share", "d", "--read-key", "jobs").out)[0]
    ada.must("push", "d", "--tag", "v1")
    (pack,) = bucket.names("packs/")
    ada.write("d/old", noise(9000))
    ada.must("push", "d")
    flip(bucket, pack, 99999)
    checks.that(job.run("clone", key, "d", "--at", "v1").code > 0, "a job reports the pack")
    flip(bucket, pack, 99999)  # Only the report remains.
    checks.that("other versions" not in ada.must("push", "d").err and not is_sick(ada), "saved")
    del bucket.objects[pack]
    job.must("clone", key, "d", "--at", "v1")
    checks.that(job.tree("d") == files, "the push has copied the readable file")
    del bucket.objects[max(bucket.names("packs/"), key=lambda name: len(bucket.objects[name]))]
    for _ in range(2):
        ada.write("d/new", noise(9000))
        answer = ada.run("push", "d")
        checks.that(answer.code == 0 and "cannot be pulled" in answer.err and is_sick(ada),
                    "a lost pack", answer)
    job.write("d.mesh", ada.text("d.mesh"))
    job.env["MESHNODE_KEY"] = key
    checks.that(pull_again(job).code == 0 and job.tree("d") == ada.tree("d"), "is no obstacle")
    ada.must("tag", "d", "v1", "--delete")
    ada.must("prune", "d", "--keep", "1", "--yes")
    checks.that("cannot be" not in ada.must("push", "d").err and not is_sick(ada), "given up")


def lost_before_a_snapshot(checks, bucket):
    """A member that installs a snapshot still knows which of its versions it has delivered."""
    ada, bob, ticket = pushed(bucket, {"a": noise(9000)})
    bob.must("clone", ticket, "d")
    packs = set(bucket.names("packs/"))
    bob.write("d/b", noise(9000))
    bob.must("push", "d", "--tag", "v1")
    (lost,) = set(bucket.names("packs/")) - packs
    bob.write("d/b", noise(9000))
    bob.must("push", "d")
    bob.must("content", "clean", "d", "--replaced")
    ada.must("pull", "d", "--at", "main")
    for _ in range(4):
        ada.write("d/a", noise(9000))
        ada.must("push", "d")
    ada.must("prune", "d", "--keep", "1", "--yes")
    ada.must("space", "compact", "d")
    ada.must("storage", "compact", "d")
    del bucket.objects[lost]
    bob.must("pull", "d", "--at", "main")
    bob.write("d/c", noise(9000))
    answer = bob.run("push", "d")
    checks.that(answer.code == 0 and "cannot be pulled" in answer.err, "a new version", answer)


def other_copies(checks, bucket):
    """A push fails to check the earlier versions, and then repairs them from any working copy."""
    ada, _, _ = pushed(bucket, files := {"a": noise(9000)})
    ada.write("second/d.mesh", ada.text("d.mesh"))
    ada.must("pull", "d", cwd="second")
    (pack,) = bucket.names("packs/")
    ada.write("d/a", noise(9000))
    ada.must("push", "d")
    del bucket.objects[pack]
    bucket.is_read_only = True
    answer = ada.run("push", "d")
    checks.that(answer.code == 5 and "push again" in answer.err, "a failed repair", answer)
    bucket.is_read_only = False
    ada.must("push", "d")
    answer = ada.run("content", "verify", "d")
    checks.that(answer.code == 0 and ada.tree("second/d") == files, "repaired", answer)


def undelivered(checks, bucket):
    """Without a storage, a lost version does not hold up a new one that replaces its file."""
    ada, bob = bucket.machine("ada"), bucket.machine("bob")
    ada.write("d/a", noise(9000))
    ada.must("push", "d")
    bob.must("clone", ada.serve("d", "--write")[1], "d")
    bob.must("content", "clean", "d")
    bob.write("d/b", "1")
    lost = bob.must("push", "d", "--offline", "--detach", "--json").one()["version"]
    for member in ada, bob:
        member.write("d/a", noise(7000))
    ada.must("push", "d")
    ada.must("prune", "d", "--keep", "1", "--yes")
    answer = bob.run("push", "d", "--detach", "--timeout", "2s")
    checks.that(answer.code == 5 and f"{lost} --delete" in answer.err
                and lost not in bob.text("d.mesh"), "the new version is pinned", answer)
    bob.must("tag", "d", lost, "--delete")
    bob.must("push", "d", "--detach")


def outdated_repair(checks, bucket):
    """A repair keeps an intact envelope whose base or key is lost."""
    ada, bob, ticket = pushed(bucket, {"a": noise(9000)})
    cy = bucket.machine("cy")
    for member in bob, cy:
        member.must("clone", ticket, "d")
    ada.must("pull", "d")
    for prefix in "log/", "keys/":
        before = set(bucket.objects)
        if prefix == "keys/":  # This makes a new key.
            bob.must("access", "revoke", "d", cy.must("id", "--json").one()["id"], "--keep-tickets")
        else:
            bob.must("tag", "d", "base", "--at", "main")
        lost = set(bucket.names(prefix)) - before
        bob.write("d/a", noise(9000))
        bob.must("push", "d")
        bucket.lose(lost)
        kept = set(bucket.names("log/"))
        answer = ada.run("storage", "repair", "d")
        checks.that(answer.code == 5 and kept <= bucket.objects.keys(), f"lost {prefix}", answer)
        bob.must("storage", "sync", "d")
        ada.must("storage", "repair", "d")
        ada.must("pull", "d", "--at", "main")
        checks.that(ada.tree("d") == bob.tree("d"), "repaired")
        if prefix == "log/":
            ada.must("access", "grant", "d", bob.must("id", "--json").one()["id"], "admin")
        bob.must("pull", "d")


def revoking_unseen(checks, bucket):
    """A revocation without a sync excludes the versions that its node lacks, as in any space."""
    ada, _, ticket = pushed(bucket, files := {"a": noise(999)})
    for option in "--offline", "--stolen":
        thief = bucket.machine(option.strip("-"))
        thief.must("clone", ticket, "d")
        ada.must("pull", "d")
        thief.write("d/a", noise(999))
        thief.must("push", "d")
        ada.must("access", "revoke", "d", thief.must("id", "--json").one()["id"], option,
                 "--keep-tickets")
        ada.must("pull", "d", "--at", "main")
        checks.that(ada.tree("d") == files, option)


def revoked_upload(checks, bucket):
    """A device that the log locks out does not put back its history, which has an erased file."""
    ada, bob, ticket = pushed(bucket, {"a": noise(999)})
    ada.write("d/small", "private")
    ada.must("push", "d")
    bob.must("clone", ticket, "d")
    ada.must("pull", "d")
    ada.must("access", "revoke", "d", bob.must("id", "--json").one()["id"])
    ada.run("erase", "d", "files", "small")
    before = set(bucket.names("log/"))
    bob.write("d/b", "1")
    for words in ("storage", "repair", "d"), ("storage", "sync", "d"), ("push", "d"):
        answer = bob.run(*words)
        checks.that(answer.code == 5 and "revoked" in answer.err
                    and set(bucket.names("log/")) == before, f"{words} uploads nothing", answer)


def damaged_node(checks, bucket):
    ada, bob, data = bucket.machine("ada"), bucket.machine("bob"), noise(9000)
    ada.write("d/a", data)
    ada.must("push", "d")
    (stored,) = ada.home.rglob("*.pack")
    bad = stored.read_bytes().replace(data[:9], bytes(9))
    stored.write_bytes(bad)
    answer = bob.run("clone", ada.serve("d")[1], "d", "--timeout", "2s")
    checks.that(answer.code > 0 and "are damaged" in answer.err, "a clone names damage", answer)
    answer = pull_again(ada, "--timeout", "1s")
    checks.that(answer.code > 0 and "damaged data" in answer.err, "so does its node", answer)


def removing(checks, bucket):
    files = {"old": noise(400000), "kept": noise(200000), "secret": noise(5000)}
    ada, bob, ticket = pushed(bucket, files)
    bob.must("clone", ticket, "d")
    (ada.home / "d/old").unlink()
    ada.must("push", "d", "--tag", "v2")
    (ada.home / "d/kept").unlink()
    ada.must("push", "d")
    ada.must("prune", "d", "--keep", "1", "--yes")
    checks.that(bucket.size() > 605000, "a young pack is spared")
    pull = Actor(bucket, bucket.machine("cy"), "clone", ticket, "d", "--at", "v2")
    assert pull.run(until="GET packs/")
    ada.must("prune", "d", "--keep", "1", "--grace", "0s", "--yes")
    checks.that(205000 < bucket.size() < 209000, "a prune keeps the tagged files", bucket.size())
    checks.that(not pull.run() and pull.code == 0, "a running clone follows them", pull.errors)
    before = {name: bucket.objects[name] for name in bucket.names(("packs/", "index/"))}
    ada.run("erase", "d", "files", "secret")
    for what in "an erasure", "a late upload":
        checks.that(200000 < bucket.size() < 204000 and not before.keys() & bucket.objects.keys(),
                    what, bucket.size())
        bucket.objects |= before
        ada.must("storage", "sync", "d")
    answer = pull_again(bob, "--at", "v2", "--allow-erased")
    checks.that(bob.tree("d") == {"kept": files["kept"]}, "the neighbour survives", answer)
    bob.write("d/later", noise(9000))
    push = Actor(bucket, bob, "push", "d", "--detach")
    assert push.run(until="PUT packs/") and push.run(1)
    ada.must("storage", "sync", "d")
    checks.that(bucket.size() > 209000, "a pending erasure spares a later push")


def reinstating(checks, bucket):
    ada, bob, ticket = pushed(bucket, {"a": noise(999)})
    bob.must("clone", ticket, "d")
    cy, device = bucket.machine("cy"), bob.must("id", "--json").one()["id"]
    cy.must("clone", ticket, "d")
    ada.must("storage", "sync", "d")
    bob.write("d/b", noise(9999))
    bob.must("push", "d", "--tag", "late")
    cy.must("pull", "d", "--at", "late")
    ada.must("access", "revoke", "d", device, "--stolen")
    cy.must("prune", "d", "--keep", "1", "--grace", "0s", "--yes")
    ada.must("prune", "d", "--keep", "1", "--grace", "0s", "--yes")
    ada.must("access", "grant", "d", device, "admin")
    for member in ada, cy:
        member.must("storage", "sync", "d")
    answer = pull_again(ada, "--at", "late")
    checks.that(ada.tree("d") == bob.tree("d"), "an excluded push keeps its files", answer)


def revoking(checks, bucket):
    ada, bob, ticket = pushed(bucket, {"a": noise(9999)})
    bob.must("clone", ticket, "d")
    (old,) = bucket.names("packs/")
    ada.serve("d")  # Otherwise the revocation would wait for the push.
    ada.write("d/b", noise(9999))
    push = Actor(bucket, ada, "push", "d")
    assert push.run(until="LIST index/")  # It has chosen its key.
    ada.must("access", "revoke", "d", bob.must("id", "--json").one()["id"])
    checks.that(not push.run() and push.code == 0, "a push outlasts a revocation", push.errors)
    checks.equal(bucket.names(old[:-32]), [old], "its pack has a new key")


def any_space(checks, bucket):
    ada, bob, hub = (bucket.machine(name) for name in ("ada", "bob", "hub"))
    ada.must("space", "create", "lab")
    ada.must("collection", "lab", "files", "--type", "register")
    ada.must("storage", "add", "lab", URL)
    files = {"model": noise(3 * MIB), "small": noise(999)}
    for name, data in files.items():
        ada.write(name, data)
        ada.must("put", "lab", "files", name, "--file", name)
    ada.must("storage", "sync", "lab")
    ticket = ada.must("space", "invite", "lab").out.split()[0]
    bob.must("space", "join", ticket)
    bob.must("storage", "sync", "lab")
    for member in ada, bob:
        member.must("storage", "sync", "lab")
        bucket.requests.clear()
        member.must("storage", "sync", "lab")
        checks.that(len(bucket.requests) <= 5, "a visit without news", bucket.requests)
    bob.must("get", "lab", "files", "model", "--file", "model")
    checks.that((bob.home / "model").read_bytes() == files["model"]
                and not bucket.traffic("GET")[0], "a visit fetches what the rules want")
    hub.must("space", "join", ticket)
    hub.start("run", "--listen", "127.0.0.1:0")
    checks.that(until(lambda: sum(size for *_, size in bucket.requests) > 3 * MIB, 60),
                "so does a running node")


def test(checks):
    for case in (costs, resuming, damage, reporting, verifying, small_objects, syncing,
                 restored_backup, keys_and_log, archived_news, other_versions, other_copies,
                 lost_before_a_snapshot, undelivered, outdated_repair, damaged_node, removing,
                 reinstating, revoking, revoking_unseen, revoked_upload, any_space):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("packs") as place, Bucket(place) as bucket:
                case(checks, bucket)


if __name__ == "__main__":
    main(test)
