# SPDX-License-Identifier: Apache-2.0
"""Real nodes forecast from their saved samples, keep them through maintenance and encryption, and
time their metered syncs with peers and relays."""

import gzip
import math
import os
import re
from pathlib import Path

import key_file
import outlook_file
from diagnosis import SECONDS, do, run_scenes
from scrape import samples
from support import ENCRYPTED, ROOT, main, until
from test_relayed_spaces import admit, begin, sync, value

GUIDE = Path(ROOT, "docs/guides/monitoring.md").read_text()
SECRET = os.urandom(32).hex()
TIMED = ["--metered", "notes", "--syncs-per-day", "24", "--sync-budget", "2MB"]


def outlook(node, *options):
    return do(node, "status", *options)["outlook"]


def file_of(node):
    return Path(node.folder, "outlook")


def logs(node, text):
    return until(lambda: text in Path(node.log).read_text(), SECONDS, 0.2)


def arrives(node, key):
    return until(lambda: value(node, key), SECONDS, 0.5)


def forecasts(scene, checks):
    a = scene.founder()
    checks.equal([outlook(a)[name] for name in ("sampled_ms", "full_ms", "backlog")],
                 [0, None, None], "no data gives no forecast")
    file_of(a).write_bytes(outlook_file.busy_week())
    found = outlook(a)
    for name, rate in ("full_ms", 2e6), ("full_recent_ms", 169e6):
        checks.that(abs(found[name] - found["free_bytes"] / rate * 60000) <= 1, name, found)
    assert a.start(extra=["--metrics", "0"])
    for line in (r"store  full in \d+ \w+ \(\d+ \w+ at the last hour's rate\), from 7 d of samples",
                 r"unusual since .+: changes_in 9100/min, weekly range 0 to 2300"):
        checks.that(all(re.search(f"\n{line}\n", text) for text in (GUIDE, a.run("status").out)),
                    line)
    metrics = samples(a)
    checks.that(math.isnan(metrics["caught_up_seconds"]) and metrics['unusual{series="changes_in"}']
                and abs(metrics['store_full_seconds{window="week"}']
                        - metrics["store_free_bytes"] / 2e6 * 60) < 1, "the metrics")
    a.stop()
    file_of(a).write_bytes(outlook_file.encode(store_growth=[-5]))
    assert a.start(extra=["--metrics", "0"])
    checks.equal((outlook(a)["full_ms"], samples(a)['store_full_seconds{window="hour"}']),
                 ("never", math.inf), "a store that shrinks")


def maintenance(scene, checks):
    a, copy = scene.founder(), scene.place.node("copy")
    kept = gzip.decompress(Path(ROOT, "tests/vectors/outlook-1.gz").read_bytes())
    file_of(a).write_bytes(kept := outlook_file.renewed(kept))
    do(a, "backup", scene.place.path("backup"))
    do(copy, "restore", scene.place.path("backup"))
    checks.equal(outlook(copy)["sampled_ms"], 0, "a backup has no samples")
    do(a, "shrink")
    file_of(copy).write_bytes(kept)
    Path(copy.folder, "data.mdb").write_bytes(b"damaged" * 9000)
    checks.that("aside" in copy.json("repair").one(), "repair")
    do(copy, "init")
    checks.that(outlook(copy)["sampled_ms"], "the samples survive it")
    secret = ["--secret-file", scene.place.write("secret", SECRET)]
    os.chmod(secret[1], 0o600)
    Path(a.folder, "outlook.new").write_bytes(kept)
    for step, options in ("encrypting", ["--cost", "minimal"]), ("a new store key", []):
        do(a, "encrypt", *secret, *options)
        key = key_file.read(Path(a.folder, "identity.key").read_bytes(), SECRET.encode())
        label = b"meshsync outlook"
        checks.that(key_file.decrypt(key_file.derive(key.store_key, label),
                                     file_of(a).read_bytes(), label) == kept, step)
    checks.that(not Path(a.folder, "outlook.new").exists(), "no plain copy remains")
    assert a.start(extra=[*secret, *TIMED])
    a.stop()
    checks.that(b"msyoutl" not in file_of(a).read_bytes(), "it is saved encrypted")
    checks.equal(outlook(a, *secret)["trends"]["store_growth"]["week"], 2e6, "the kept sample")


def damage(scene, checks):
    a, good = scene.founder(), outlook_file.encode(tokens=5, store_growth=[1])
    for bad in (b"", good[:-1], good + b"\0", good[:99] + b"\1" + good[100:],
                outlook_file.encode(tokens=5, store_growth=[math.inf])):
        file_of(a).write_bytes(bad)
        checks.equal(outlook(a)["sampled_ms"], 0, "an invalid file counts as empty")
    Path(a.folder, "outlook.new").mkdir()
    assert a.start(extra=TIMED)
    checks.that(logs(a, "outlook is damaged") and logs(a, "cannot write"), "both faults are logged")
    checks.equal(outlook(a)["syncs_available"], 0, "damage creates no token")


def with_a_peer(scene, checks):
    a = scene.founder()
    do(a, "put", "s", "c", "first", "v")
    b = scene.join(a, "b")
    assert "meshnode run " + " ".join(TIMED) in GUIDE
    assert a.start() and b.start(peers=[a.address()], extra=[*TIMED, "-v"])
    checks.that(arrives(b, "first") and logs(b, "timed sync: received"), "a new device syncs")
    b.kill()
    do(a, "put", "s", "c", "second", "v")
    config = scene.place.write("b.conf",
                               "[node]\nmetered = notes\nsyncs_per_day = 24\nsync_budget = 2MB\n")
    assert b.start(peers=[a.address()], extra=["--config", config])
    checks.that(until(lambda: outlook(b)["caught_up_ms"] == "never", SECONDS, 0.5), "changes wait")
    checks.that("timed  0 syncs started, 0 saved up" in b.run("status").out, "a kill gains nothing")
    sync(b)
    checks.equal(value(b, "second"), "v", "a manual sync needs no token")


def backlog_of(scene, count):
    a = scene.founder()
    assert a.start()
    b = scene.join(a, "b")
    sync(b)
    for key in range(count):
        do(b, "put", "s", "c", str(key), os.urandom(20000).hex())
    return a, b


def budget(scene, checks):
    a, b = backlog_of(scene, 6)
    assert b.start(peers=[a.address()], extra=[*TIMED[:-1], "30kB", "-v"])
    checks.that(logs(b, "more remains") and arrives(a, "0") and not value(a, "5"), "the budget")


def manual_during_timed(scene, checks):
    a, b = backlog_of(scene, 40)
    assert b.start(peers=[a.address()], extra=[*TIMED, "--rate", "20kB", "-v"]) and arrives(a, "0")
    answer = b.run("sync", "--timeout", "5")
    checks.that(answer.code == 1 and "with 1 peer; more changes remain" in answer.out,
                "a manual sync runs at once, and fails at its timeout", answer)
    checks.that(logs(b, "replaced by a manual sync"), "and ends the timed one")


def unusual(scene, checks):
    a = scene.founder()
    file_of(a).write_bytes(outlook_file.encode(changes_in=[50, 60] * 150))
    a.within = ["env", *map("=".join, outlook_file.fast_clock().items())]
    assert a.start()
    a.within = []
    checks.that(logs(a, "changes_in 0/min, weekly range 50 to 60"), "a silent source is logged")
    a.stop()
    checks.equal(outlook(a)["trends"]["changes_in"]["unusual"]["low"], 50, "and remembered")


def catching_up(scene, checks):
    a, b = backlog_of(scene, 20)
    assert b.start(peers=[a.address()], extra=["--rate", "20kB"])
    checks.that(until(lambda: "caught up in" in b.run("status").out, SECONDS, 0.5), "a forecast")


def with_a_relay(scene, checks):
    hub, a = begin(scene)
    b, c = admit(scene, a, "b"), admit(scene, a, "c")
    do(a, "put", "s", "c", "k", "v")
    assert a.start(listen=(), extra=[*TIMED, "-v"]) and logs(a, "timed sync: received")
    a.stop()
    assert b.start(listen=(), extra=TIMED)
    checks.that(arrives(b, "k"), "a node without a backlog of its own asks the relay")
    hub.stop()
    assert c.start(listen=(), extra=TIMED)
    checks.that(logs(c, "timed sync failed"), "an unreachable relay is logged")
    checks.equal(outlook(c)["syncs_available"], 1, "and costs no token")


def test(checks):
    run_scenes(checks, with_a_peer, budget, catching_up, with_a_relay, damage, manual_during_timed,
               *(() if ENCRYPTED else (forecasts, maintenance, unusual)))


if __name__ == "__main__":
    main(test)
