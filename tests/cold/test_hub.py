#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A real meshnode keeps its files in a real bucket through faults, erasures and the loss of its
disk. usage: test_hub.py [SCENARIO...]"""

import functools
import hashlib
import importlib
import os
import shutil
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cold_kit import BUDGET_BYTES, MARKER, MIB, SECONDS, Tier, do, s3_server, s3_servers, scrape
from s3_proxy import Response, error
from support import MESHNODE, ROOT, command, main

sys.path.insert(0, os.path.join(os.environ.get("MESHSYNC_BUILD", f"{ROOT}/build"), "python"))


def settings(tier):
    checks, hub = tier.checks, tier.hub
    for url in ("lake/hub", "s3://", "s3://key:hidden@lake/hub", "s3://lake/hub?secret=hidden"):
        config = tier.place.write("conf", f"[node]\ncold_tier = {url}\n")
        for answer in (hub.run("init", "--cold-tier", url), hub.run("run", "--cold-tier", url),
                       command(None, "config", "check", config)):
            checks.that(answer.code == 2 and "hidden" not in answer.out + answer.err, url, answer)
    tier.fails(hub.run("content", "flush", "s"), "no cold tier", "a flush needs a tier")
    tier.put(hub, "earlier", 300_000)
    do(hub, "init", "--cold-tier", tier.url)
    for line in ("put s c plain value", "get s c plain", "get s c earlier", "status", "tag s t",
                 "content info s"):
        scrape.must(hub, *line.split())
    checks.equal(tier.proxy.requests, [], "commands that need no cold file leave the bucket alone")

    tier.finds(hub, "cold-no-backup")
    do(hub, "backup", tier.place.path("backup"))
    checks.that("cold-no-backup" not in tier.codes(hub), "a backup clears the finding")
    checks.equal(tier.evict()["count"], 1, "a stopped node uploads the files that it had")
    tier.proxy.requests.clear()
    tier.reads(hub, "on a stopped node")
    tier.proxy.rule = lambda _: error(403, "AccessDenied")
    tier.fails(hub.run("get", "s", "c", "earlier", "--timeout", "5"), "AccessDenied", "the cause")
    tier.proxy.rule = lambda _: None
    checks.that(tier.proxy.requests, "they came from the bucket")
    do(hub, "key", "rotate")
    tier.finds(hub, "cold-no-backup")
    tier.reads(hub, "after a key rotation")

    tier.fails(hub.run("init", "--cold-tier", "off"), "still has objects", "a tier in use stays")
    os.unlink(f"{hub.folder}/cold.url")
    tier.finds(hub, "cold-detached", says="--cold-tier")
    wrong = tier.url.replace("?", "-wrong?")
    assert hub.start(extra=["--config", tier.place.write("conf", f"[node]\ncold_tier = {wrong}\n")])
    tier.finds(hub, "cold-failing")
    tier.fails(hub.run("init", "--cold-tier", tier.url), "stop it first", "a running node refuses")
    hub.stop()
    do(hub, "init", "--cold-tier", tier.url)
    tier.reads(hub, "once the URL is corrected")
    shutil.rmtree(f"{hub.folder}/content")
    checks.that("no index of the objects" in hub.run("init", "--cold-tier", "off").err,
                "a node that cannot tell whether the tier is empty says so")


def hand_over(tier):
    """Also checks what the bucket shows to others, and what the node does to their objects."""
    checks, hub, server = tier.checks, tier.hub, tier.server
    edge = tier.member(hub, "edge")
    do(edge, "content", "want", "s", "ask", "--until", "1")
    tier.put(edge, "large", 3 * BUDGET_BYTES)
    for number in range(20):
        tier.put(edge, f"small-{number}", 200 + 1000 * number)
    tier.start()
    assert edge.start(peers=[hub.address()])
    tier.eventually(lambda: tier.cold()["count"] == 21, "the hub uploads all files")
    tier.evict()
    wait = "wait", "s", "--peers", "1", "--content"
    checks.equal((edge.run(*wait, "--timeout", "2").code,
                  do(edge, "content", "info", "s")["handover"]), (1, 21),
                 "the tier is no copy while only the hub has its key")
    tier.back_up()
    do(edge, *wait, seconds=SECONDS)
    tier.eventually(lambda: do(edge, "content", "info", "s")["handover"] == 0, "it confirms them")
    cold, objects = tier.evict(), tier.objects()
    checks.equal((cold["objects"], cold["object_bytes"]), (len(objects), sum(objects.values())),
                 "the status agrees with the listing")
    checks.equal([key for key in objects if MARKER in server.get(key)], [], "no plaintext")
    do(edge, "content", "clean", "s", "--cache")
    tier.reads(edge, "through the hub")
    checks.that(tier.metric("cold_downloaded_bytes_total") >= 3 * BUDGET_BYTES, "from the bucket")

    foreign = {key: os.urandom(100) for key in (
        tier.prefix + "notes", min(objects) + ".copy", os.path.dirname(min(objects)) + "/readme")}
    for key, data in foreign.items():
        server.put(key, data)
    hub.kill()
    tier.start()
    do(hub, "content", "verify", "s")
    do(hub, "content", "clean", "s", "--replaced")
    hub.stop()
    tier.proxy.rule = lambda request: request.method == "DELETE" and error(403, "Locked") or None
    tier.fails(hub.run("space", "leave", "s", "--erase", "--force"),
               "keeps trying", "a refused deletion")
    tier.finds(hub, "cold-erased-space")
    tier.fails(hub.run("space", "leave", "s", "--erase", "--force"),
               "of an erased space", "a second attempt")
    checks.that("of an erased space" in hub.run("backup", tier.place.path("backup")).err,
                "a backup lacks the pending deletion, and says so")
    tier.fails(hub.run("init", "--cold-tier", "off"), "of an erased space", "the tier stays")
    tier.proxy.rule = lambda _: None
    tier.start()
    tier.eventually(lambda: "cold-erased-space" not in tier.codes(hub), "the node deletes them")
    hub.stop()
    checks.equal({key: server.get(key) for key in server.list(tier.prefix)}, foreign,
                 "only the foreign objects stay")
    do(hub, "init", "--cold-tier", "off")
    checks.that(not os.path.exists(f"{hub.folder}/cold.url"), "an empty tier can be removed")


def bundles(tier):
    hub, path = tier.hub, tier.place.path
    edge = tier.member(hub, "edge")
    tier.put(hub, "cold", 5000)
    do(hub, "init", "--cold-tier", tier.url)
    tier.evict()
    tier.checks.equal(do(hub, "bundle", "create", "s", path("all"))["files"], 1, "the tier's file")
    tier.put(edge, "late", 5000)
    do(edge, "bundle", "create", "s", path("bare"), "--no-content")
    do(hub, "bundle", "apply", path("bare"))
    tier.fails(hub.run("bundle", "create", "s", path("next")), "s/c/late", "a file is on its way")


def tags(tier):
    """A file that is only in the bucket is no reason for a warning."""
    hub = tier.hub
    tier.start()
    tier.put(hub, "file", 100_000)
    tier.evict()
    copy = hub.run("export", "s", "c").out.replace('"file"', '"copy"')
    do(hub, "import", "s", "c", tier.place.write("copy.jsonl", copy.encode()))
    tier.checks.equal(hub.run("tag", "s", "copied").err, "", "a tag directly after a copy")
    hub.stop()
    tier.checks.equal(hub.run("tag", "s", "stopped").err, "", "a tag on a stopped node")


def slow_hand_over(tier):
    """The bucket answers later than the hub lets a peer wait."""
    hub = tier.hub
    edge = tier.member(hub, "edge")
    tier.put(edge, "file", 100_000)
    tier.back_up()
    tier.start()
    assert edge.start(peers=[hub.address()])
    tier.eventually(lambda: tier.cold()["count"] == 1, "the hub uploads the file")
    time.sleep(5.5)  # Until then, the upload itself shows that the object exists.
    tier.proxy.requests.clear()
    tier.proxy.rule = lambda _: time.sleep(3)
    do(edge, "content", "want", "s", "ask", "--until", "1")
    tier.eventually(lambda: tier.proxy.requests, "the hub looks for the object")
    tier.eventually(lambda: do(edge, "content", "info", "s")["handover"] == 0, "and confirms it")


def through_a_relay(tier):
    """The edge is never connected to the hub, and its file exceeds the hub's budget."""
    hub, relay = tier.hub, tier.place.node("relay")
    edge = tier.member(hub, "edge")
    assert relay.start()
    ticket = relay.run("relay", "create", "s", "--address", relay.address()).out.strip()
    do(hub, "relay", "add", "s", ticket)
    do(hub, "sync")
    tier.carry(hub, edge)
    tier.put(edge, "large", 2 * BUDGET_BYTES)
    tier.put(edge, "small", 100_000)
    do(edge, "sync")
    tier.start()
    tier.eventually(lambda: tier.cold()["count"] == 2, "the hub uploads both files")
    hub.stop()
    tier.put(edge, "later", 2 * BUDGET_BYTES)
    do(edge, "sync")
    synced = do(hub, "sync", "--timeout", SECONDS)
    tier.checks.equal((synced["more"], tier.cold()["count"]), (False, 3), "one sync suffices")
    relay.stop()
    tier.evict()
    tier.reads(hub, "from a relay")


def fault(response, cause, tier):
    checks, hub = tier.checks, tier.hub
    tier.start()
    tier.put(hub, "before", 100_000)
    tier.evict()
    tier.proxy.rule = lambda _: response
    tier.put(hub, "during", 100_000)
    tier.finds(hub, "cold-failing", says=cause)
    do(hub, "put", "s", "c", "plain", "commits continue")
    checks.equal(scrape.get(scrape.url_of(hub), "/readyz")[0], 200, "the node stays ready")
    checks.equal([tier.metric(f"cold_{name}") for name in ("up", "pending_files", "damaged_files")],
                 [0, 1, 0], "the metrics")
    checks.equal(tier.metric("cold_throttled_total") > 0, response.status == 503, "throttling")
    tier.fails(hub.run("content", "flush", "s", "--timeout", "0.3"), cause, "a flush says why")
    tier.fails(hub.run("get", "s", "c", "before", "--timeout", "0.3"), "cold tier", "and a read")
    tier.fails(hub.run("content", "clean", "s", "--cache"), cause, "and a clean")
    tier.reads(hub, "that await their upload", ["during"])
    tier.proxy.rule = lambda _: None
    checks.equal(tier.evict()["count"], 2, "the node recovers by itself")
    tier.reads(hub, "after the fault")
    tier.eventually(lambda: tier.metric("cold_up") == 1, "the metric recovers")
    log = Path(hub.log).read_text()
    checks.that(cause in log and s3_servers.SECRET_KEY not in log, "the log has the cause", log)


def erasure(tier):
    checks, hub = tier.checks, tier.hub
    for key, size in (("kept", 5000), ("first", 200_000), ("second", 300_000)):
        tier.put(hub, key, size)
    tier.start()
    tier.evict()
    before = tier.objects()
    checks.equal(len(before), 1, "the files share an object")
    tier.proxy.rule = lambda request: (
        error(403, "AccessDenied") if request.method in ("DELETE", "POST") else None)
    tier.fails(hub.run("erase", "s", "c", "first"), "AccessDenied", "no false success")
    tier.finds(hub, "cold-erasure-pending", exits=())
    checks.equal(tier.metric("cold_erasure_pending"), 1, "the metric")
    hub.kill()
    tier.proxy.rule = lambda _: None
    tier.start()
    tier.eventually(lambda: not before.keys() & tier.objects(), "the node retries after a crash")
    hub.stop()
    do(hub, "erase", "s", "c", "second")
    checks.that(sum(tier.objects().values()) < 100_000, "a stopped node erases", tier.objects())
    tier.reads(hub, "that shared the object", ["kept"])


def damage(tier):
    checks, hub, server = tier.checks, tier.hub, tier.server
    peer = tier.member(hub, "peer")
    tier.start()
    homes = {}
    for key in ("altered", "missing", "intact"):
        tier.put(hub, key, MIB // 2)
        do(hub, "content", "flush", "s")
        homes[key] = max(tier.objects().keys() - homes.values(), key=tier.objects().get)
    do(peer, "sync", "--peer", hub.address())
    do(peer, "wait", "s", "--content")
    tier.evict()
    data = bytearray(server.get(homes["altered"]))
    data[len(data) // 2] ^= 1
    server.put(homes["altered"], bytes(data))
    server.delete(homes["missing"])
    tier.fails(hub.run("content", "verify", "s"), "found 2 damaged", "verify finds both")
    tier.finds(hub, "cold-damaged", says="2")
    checks.equal(tier.metric("cold_damaged_files"), 2, "the metric")
    checks.that(hub.run("get", "s", "c", "altered", "--timeout", "0.3").code > 0, "no wrong bytes")
    tier.reads(hub, "in other objects", ["intact"])
    assert peer.start(peers=[hub.address()])
    tier.eventually(lambda: (tier.cold()["count"], tier.cold()["damaged"]) == (3, 0), "it heals")
    peer.stop()
    tier.evict()
    do(hub, "content", "verify", "s")
    tier.reads(hub, "after healing")


def lost_disk(tier):
    checks, hub, place = tier.checks, tier.hub, tier.place
    peer = tier.member(hub, "peer")
    do(peer, "content", "want", "s", "none")
    tier.start()
    tier.put(hub, "older", MIB)
    tier.evict()
    do(hub, "backup", place.path("backup"))
    tier.put(hub, "newer", MIB)
    tier.evict()
    do(hub, "backup", place.path("full"), "--content")
    do(peer, "sync", "--peer", hub.address())
    hub.kill()
    shutil.rmtree(hub.folder)

    copy = place.node("copy")
    tier.proxy.requests.clear()
    do(copy, "restore", place.path("full"))
    tier.reads(copy, "in a backup with --content")
    checks.equal(tier.proxy.requests, [], "a restored node does not attach the tier by itself")

    checks.that(tier.url in hub.run("restore", place.path("backup")).err, "restore has the URL")
    tier.finds(hub, "cold-detached", says="--cold-tier")
    for words in (("erase", "s"), ("space", "leave", "s", "--erase", "--force")):
        tier.fails(hub.run(*words), "init --cold-tier URL", "an erasure needs the URL")
    wrong = tier.url.replace("?", "-wrong?")
    checks.that(tier.url in hub.run("init", "--cold-tier", wrong).err, "so does init")
    for line in ("erase s", "space leave s --erase --force", "content verify s"):
        tier.fails(hub.run(*line.split()), "init --cold-tier off", f"{line} at a wrong URL")
    do(hub, "init", "--cold-tier", tier.url)
    tier.reads(hub, "that the backup refers to", ["older"])
    tier.start()
    tier.finds(hub, "cold-unreferenced", says="1", exits=(0, 1))
    do(hub, "content", "clean", "s", "--cache")
    assert peer.start(peers=[hub.address()])
    tier.eventually(lambda: tier.codes(hub) == [], "the peer brings the reference")
    tier.reads(hub, "after the disk was lost")


def rehearsal(tier):
    """A restored node and a copied folder use the URL of a hub that is still running."""
    checks, hub, place, server = tier.checks, tier.hub, tier.place, tier.server
    restored, copied = place.node("restored"), place.node("copied")
    do(hub, "init", "--cold-tier", tier.url)
    tier.put(hub, "older", 100_000)
    tier.evict()
    do(hub, "backup", place.path("backup"))
    shutil.copytree(hub.folder, copied.folder, dirs_exist_ok=True)
    tier.start()
    tier.put(hub, "newer", 100_000)
    tier.evict()
    before = tier.objects()
    markers = [key for key in server.list(tier.prefix + "keys/") if len(Path(key).name) > 32]
    do(restored, "restore", place.path("backup"))
    do(restored, "init", "--cold-tier", tier.url)
    tier.proxy.rule = lambda request: None if request.method == "GET" else error(403, "ReadOnly")
    do(restored, "content", "verify", "s")
    tier.proxy.rule = lambda _: None
    for copy in (restored, copied):
        do(copy, "content", "verify", "s")
        tier.reads(copy, "in a rehearsal", ["older"])
        for line in ("content clean s --replaced", "erase s c older"):
            tier.fails(copy.run(*line.split()), "another copy of this node", line)
    tier.fails(copied.run("space", "leave", "s", "--erase", "--force"),
               "another copy of this node", "leaving")
    checks.equal(tier.objects(), before, "the copies change no object")
    tier.reads(hub, "after the rehearsal")
    do(hub, "erase", "s", "c", "newer")

    # An unreadable marker is like one from another machine: only its age counts.
    hub.kill()
    for key in markers:
        server.put(key, b"elsewhere")
    tier.fails(restored.run("erase", "s"), "another copy of this node", "a recent marker")
    for key in markers:
        server.put(f"{key[:-12]}{int(key[-12:], 16) - 20 * 60:012x}", b"elsewhere")
        server.delete(key)
    do(restored, "space", "leave", "s", "--erase", "--force")
    checks.equal(server.list(tier.prefix), {}, "the copy takes over once the marker has expired")


def disk_cache(tier):
    meshsync = importlib.import_module("meshsync")
    hub = tier.hub
    do(hub, "init", "--cold-tier", tier.url)
    for key in ("stopped", "client"):
        tier.put(hub, key, 2 * MIB)
    tier.evict()
    for _ in range(2):
        tier.reads(hub, "on a stopped node", ["stopped"])
    assert hub.start()
    with meshsync.open(hub.folder, client=True) as node:
        node.space("s").files("c").read("client")
    hub.stop()
    tier.proxy.rule = lambda _: error(403, "AccessDenied")
    tier.reads(hub, "that the disk has cached")


def beyond_the_budget(tier):
    meshsync = importlib.import_module("meshsync")
    os.mkdir(tier.place.path("files"))
    files = {str(n): tier.random.randbytes(3 * MIB if n % 20 == 9 else 150_000) for n in range(40)}
    for name, data in files.items():
        tier.place.write(f"files/{name}", data)
    tier.start()
    with meshsync.open(tier.hub.folder, client=True) as node:
        table = node.space("s").files("data")
        table.add(tier.place.path("files"))
        tier.checks.equal([name for name in files if table.read(name) != files[name]], [],
                          "one call adds three times the budget")


def old_backup(tier):
    """The backup is older than the peer, and than two of the hub's epochs."""
    hub = tier.hub
    do(hub, "backup", tier.place.path("backup"))
    tier.start()
    peer = tier.join(hub, "peer")
    assert peer.start(peers=[hub.address()])
    do(peer, "wait", "s", "--peers", "1")
    hub.kill()
    peer.stop()
    shutil.rmtree(hub.folder)
    do(hub, "restore", tier.place.path("backup"))
    tier.start()
    assert peer.start(peers=[hub.address()])
    tier.eventually(lambda: do(hub, "space", "info", "s")["members"] == 2, "the hub catches up")
    answer = hub.run("wait", "s", "--peers", "1", "--agreed", "--timeout", "20")
    tier.checks.equal(answer.code, 0, "and agrees with its peer")


def folder(tier):
    checks, hub, place = tier.checks, tier.hub, tier.place
    data = tier.random.randbytes(2 * MIB)
    os.mkdir(place.path("folder"))
    for name, content in (("large", data), ("small", data[:5000])):
        place.write(f"folder/{name}", content)
    tier.start()
    do(hub, "folder", "add", "s", place.path("folder"), "--collection", "files")
    do(hub, "folder", "sync", "s")
    tier.evict()
    do(hub, "tag", "s", "t")
    place.write("folder/large", b"overwritten")
    do(hub, "folder", "sync", "s")
    checks.that(hub.run("get", "s", "files", "large", "--at", "t").raw == data, "a tag keeps it")
    do(hub, "folder", "remove", "s", place.path("folder"))
    shutil.rmtree(place.path("folder"))
    checks.equal(hub.run("content", "verify", "s").code, 0, "deleting the folder damages nothing")


def python(tier):
    checks, hub = tier.checks, tier.hub
    meshsync = importlib.import_module("meshsync")
    tier.start()
    tier.put(hub, "file", MIB)
    with meshsync.open(hub.folder, client=True) as node:
        space = node.space("s")
        space.contents.flush()
        status = space.contents.cold_status()
        checks.equal((status.state, status.files, status.size, status.object_bytes),
                     ("ready", 1, MIB, sum(tier.objects().values())), "a client's status")
        space.contents.clean(cache=True)
        checks.equal(hashlib.sha256(space.files("c").read("file")).hexdigest(), tier.hashes["file"],
                     "a client reads through the owner")
    hub.stop()
    with meshsync.open(hub.folder, network=False) as node:
        space = node.space("s")
        checks.equal(space.contents.cold_status().state, "detached", "an owner has no tier")
        for call in (space.contents.flush, lambda: space.files("c").read("file"),
                     lambda: space.erase("c", "file")):
            try:
                message = f"it returned {call()!r:.50}"
            except meshsync.Error as failure:
                message = str(failure)
            checks.that("cold tier" in message and "meshnode run" in message, "it says so", message)


SCENARIOS = {
    "rehearsal": rehearsal,
    "disk_cache": disk_cache,
    "bundles": bundles,
    "beyond_the_budget": beyond_the_budget,
    "outage": functools.partial(fault, Response(0), "127.0.0.1"),
    "throttling": functools.partial(fault, error(503, "SlowDown"), "SlowDown"),
    "expiry": functools.partial(fault, error(400, "ExpiredToken"), "ExpiredToken"),
    **{run.__name__: run for run in (settings, hand_over, erasure, damage, lost_disk, old_backup,
                                     folder, python, through_a_relay, slow_hand_over, tags)}}


def test(checks):
    def run(name):
        with Tier.open(checks, server, name) as tier:
            try:
                SCENARIOS[name](tier)
            except Exception:
                log = Path(tier.hub.log)
                checks.that(False, name, traceback.format_exc() + (
                    log.read_text()[-2000:] if log.exists() else ""))

    assert os.path.exists(MESHNODE + "-s3"), "run 'make drivers'"
    with s3_server() as server, ThreadPoolExecutor(len(SCENARIOS)) as pool:  # They mostly wait.
        list(pool.map(run, sys.argv[1:] or SCENARIOS))


if __name__ == "__main__":
    main(test)
