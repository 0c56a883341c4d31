#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The supervisor configures, starts, retries and stops drivers, keeps their dead letters within
bounds, and reports all of it to the operator. The drivers here are shell scripts."""

import glob
import json
import os
import re
import urllib.error
import urllib.request
from pathlib import Path

from harness import SOAK, Place, concurrently, main, section, support, wait

# isort: split
from diagnosis import SHAPES, Scene
from scrape import samples, url_of

READY = """echo '{ "ready": true }'\n"""
IDLE = READY + "exec cat 3>&1 >/dev/null\n"
# Logs each event, and rejects it unless a file says otherwise.
RECEIVER = READY + r"""while read -r line; do
    case $line in *'"flush"'*) continue; esac
    id=${line#'{"id":"'}; id=${id%%'"'*}
    printf '%s\n' "$line" >>"$0.events"
    if [ -e "$0.accept" ]; then echo "{\"ack\":\"$id\"}"
    else echo "{\"reject\":\"$id\",\"reason\":\"unwanted\"}"; fi
done
"""
PUT = {"op": "put", "collection": "c", "key": "k", "value": "v"}


def script(place, name, body, check="exit 0"):
    os.chmod(place.write(name + ".sh", f"""#!/bin/sh
read -r hello
case $hello in *'"check":true'*) {check}; esac
printf '%s\\n' "$hello" >>"$0.hello"
{body}"""), 0o755)
    return f"./{name}.sh"


def scripted(place, role, name, body=IDLE, **keys):
    return section(role, name, driver=script(place, name, body), **keys)


def replaying(place, name, lines, **keys):
    """A source that sends these lines as one transaction."""
    place.write(name + ".sh.lines", "".join(json.dumps(x) + "\n" for x in [*lines, {"commit": 1}]))
    return scripted(place, "source", name,
                    """case $hello in *'"position":null'*) cat "$0.lines"; esac\n""" + IDLE, **keys)


def rejects(count, raw="x"):
    return [{"reject": str(i), "reason": "malformed", "raw": raw} for i in range(count)]


def logged(place, name):
    path = Path(place.path(name))
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def gone(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return True


def configuration(checks, place):
    good = f"driver = {script(place, 'good', '')}\nspace = s\n"
    place.write("plain", "text")
    picky = script(place, "picky", "", "echo first >&2; printf 'no such key' >&2; exit 2")
    for text, message in {
        "[sink a]\nspace = s": ":1: [sink a] has no driver",
        "[source a]\ndriver = x": "has no space",
        "[sink]": "[sink NAME]",
        f"[sink a/b]\n{good}": "invalid connector name",
        f"[sink a]\n{good}[sink a]": ":4: this section is also on line 1",
        f"[sink a]\n{good}start = later": ":4: start takes snapshot or now",
        f"[sink a]\n{good}events = alarm, all": "not 'all'",
        f"[sink a]\n{good}collections =\nprefix = p": ":4: the list is empty",
        f"[sink a]\n{good}collections = meshsync.connectors": "own collections",
        f"[sink a]\n{good}secret_file = hunter2": ":4: cannot read secret_file: No such file",
        f"[sink a]\n{good}url = a\nURL = b": "already has a value",
        f"[source a]\n{good}nodes = berlin": "not a node id",
        f"[source a]\n{good}nodes =": "the list is empty",
        f"[source a]\n{good}batch = 0": "whole number from 1",
        f"[source a]\n{good}retry_min = 5": "takes a duration",
        f"[source a]\n{good}retry_min = 2s\nretry_max = 1s": "exceeds",
        section("sink", "a", driver="absent"): "meshnode-absent is neither",
        section("sink", "a", driver="./plain"): "make it executable",
        section("sink", "a", driver=picky): ":1: [sink a]: no such key",
        "".join(f"[sink a{i}]\n{good}" for i in range(65)): "at most 64",
    }.items():
        answer = support.command(None, "config", "check", place.write("check.conf", text))
        checks.that(answer.code == 2 and message in answer.err and "hunter2" not in answer.err,
                    message, answer)
    os.symlink("good.sh", place.path("meshnode-mine"))
    place.write("check.conf", f"[sink a]\n{good}bridge = yes\ncollections =\n  x\n  y\n"
                "[source a]\ndriver = mine\nspace = s\n")
    answer = support.command(None, "config", "check", "check.conf", cwd=place.folder,
                             env={"PATH": place.folder})
    checks.that(answer.code == 0, "a relative file, a shared name and a driver in PATH", answer)


def processes(checks, place):
    node = place.node("processes")
    node.within = ["sh", "-c", 'exec 7</dev/null; exec "$@"', "sh"]
    stubborn = f"""trap '' TERM; sleep 600 & echo $! >>"$0.children"\n{READY}wait"""
    passive = scripted(place, "source", "passive", READY + "exec sleep 600", Hosts="a, b",
                       **{"kafka.Odd-Key": "1", "key-file": "passive.sh"})
    node.configure(passive, scripted(place, "sink", "stubborn", stubborn)).start()
    pid = node.wait_state("passive", "running")["pid"]
    checks.equal(logged(place, "passive.sh.hello")[0]["settings"],
                 {"hosts": "a, b", "kafka.Odd-Key": "1", "key_file": place.path("passive.sh")},
                 "the driver's settings")
    checks.that(wait(lambda: sorted(os.listdir(f"/proc/{pid}/fd")) == list("012")), "descriptors")
    masks = re.findall(r"Sig(?:Blk|Ign):\s(\w+)", Path(f"/proc/{pid}/status").read_text())
    checks.equal([int(mask, 16) & 0x7FFFFFFF for mask in masks], [0, 0], "default signals")
    pids = [node.wait_state("stubborn", "running")["pid"], *logged(place, "stubborn.sh.children")]
    checks.equal(node.stop(), 0, "a driver that ignores SIGTERM cannot hold up the node")
    checks.that(wait(lambda: all(map(gone, pids))), "its whole group ends")
    checks.equal(node.connector("passive")["state"], "stopped", "a stopped node lists connectors")
    checks.equal(node.run("connector", "restart", "passive").code, 3, "but cannot restart them")
    pid = node.configure(passive).start().wait_state("passive", "running")["pid"]
    node.kill()
    checks.that(wait(lambda: gone(pid)), "a driver dies with its node")


def failures(checks, place):
    node = place.node("failures")
    node.must("collection", "s", "c", "--type", "register")
    node.must("put", "s", "c", "k", "v")
    once = {"retry_min": "1h", "retry_max": None}
    node.configure(
        scripted(place, "source", "flaky", "exit 1", retry_min="100ms", retry_max="400ms"),
        scripted(place, "source", "fatal", r"""[ -e "$0.fixed" ] ||
            { printf 'bad \033\377 login\n\n' >&2; exit 2; }; """ + IDLE),
        scripted(place, "source", "chatty", "seq 100000 >&2; exit 1", **once),
        scripted(place, "source", "crash", "sleep 600 & kill -9 $$", **once),
        scripted(place, "source", "torn", f"""echo '{json.dumps({**PUT, "key": "torn"})}'
            printf '{{"commit":1'; exit 3""", **once),
        scripted(place, "source", "mute", "exec sleep 600 >&-", **once),
        scripted(place, "source", "endless", "exec cat /dev/zero"),
        scripted(place, "sink", "hung", stall_timeout="200ms", **once)).start()
    for name, state, error in (
            ("fatal", "failed", r"bad \u001B\xFF login"), ("chatty", "retrying", "100000"),
            ("crash", "retrying", "signal 9"), ("torn", "retrying", "code 3"),
            ("mute", "retrying", "closed its standard output"), ("endless", "failed", "32 MiB"),
            ("hung", "retrying", "did not answer")):
        line = node.wait_state(name, state)
        checks.that(error in line["error"] and not SHAPES.wrong("connector-list", line), name, line)
    assert wait(lambda: node.connector("flaky")["restarts"] >= 4)
    log = Path(node.log).read_text()
    pauses = [int(ms) for ms in re.findall(r"flaky: retrying in (\d+) ms", log)]
    checks.that(all(0.75 * ms <= pauses[i] <= ms for i, ms in enumerate((100, 200, 400, 400))),
                "the back-off doubles up to its limit", pauses)
    checks.that(node.connector("flaky")["lag_ms"] >= sum(pauses[:2]), "lag spans the attempts")
    checks.that(200 < log.count("source/chatty") < 1000, "the log is rate-limited")
    checks.equal(node.values("c"), {"k": "v"}, "a torn line commits nothing")
    checks.equal(len(logged(place, "fatal.sh.hello")), 1, "exit code 2 is not retried")
    place.write("fatal.sh.fixed", "")
    node.must("connector", "restart", "fatal")
    checks.equal(node.wait_state("fatal", "running")["error"], None, "a restart clears the failure")
    node.must("connector", "restart", "crash")
    checks.that(wait(lambda: node.connector("crash")["restarts"] == 2), "and skips the back-off")
    checks.equal(node.stop(), 0, "the node stops during a back-off")


def reloading(checks, place):
    node, driver = place.node("reloading"), script(place, "idle", IDLE)
    place.write("secret", b"\0one")
    kept = [section("source", "twin", driver=driver),
            section("sink", "twin", driver=driver, secret_file="secret", start="now")]

    def pids(*names):
        return [node.wait_state(name, "running")["pid"] for name in names]

    node.configure(*kept, *(section("source", n, driver=driver) for n in ("edit", "old"))).start()
    before = pids("source/twin", "sink/twin", "edit", "old")
    checks.that("sink/twin" in node.run("connector", "restart", "twin").err, "an ambiguous name")
    checks.equal(node.run("connector", "restart", "none").code, 1, "an unknown name")
    checks.equal(node.must("reload").one()["applied"], [], "nothing changed")
    checks.equal(node.configure(section("sink", "x", driver="absent")).run("reload").code, 2, "bad")
    checks.equal(pids("source/twin", "sink/twin", "edit", "old"), before, "nothing restarted")
    place.write("secret", b"\0two")
    node.configure(*(section("source", n, driver=driver, a=1) for n in ("edit", "new")), *kept)
    checks.equal(node.must("reload").one()["applied"],
                 ["source/edit", "source/new", "sink/twin", "source/old"], "the changes are named")
    checks.equal([*map(gone, before)], [False, True, True, True], "only their drivers ended")
    pids("sink/twin", "edit", "new")
    checks.equal(node.stop(), 0, "stop")


def spaces(checks, place):
    founder, node = place.node("founder"), place.node("spaces", None)
    node.configure(replaying(place, "patient", [PUT]),
                   scripted(place, "sink", "follower", start="now")).start()

    def waits(reason):
        for name in ("patient", "follower"):
            checks.that(wait(lambda n=name: reason in str(node.connector(n)["error"])), reason)

    waits("there is no space 's'")
    Scene(checks, place).finds(node, "connector-stalled", says="no space")
    node.join(founder)
    waits("not admitted")
    founder.start(peers=[node.listen])
    assert wait(lambda: founder.values("c"))
    pid = node.connector("patient")["pid"]
    node.must("space", "leave", "s")
    waits("has left")
    checks.that(gone(pid), "leaving ends the driver")
    node.must("connector", "resync", "patient")
    node.restart().join(founder).wait_state("patient", "running")
    checks.equal(logged(place, "patient.sh.hello")[-1]["position"], None, "resync survives a crash")
    node.wait_state("follower", "running")
    node.must("space", "leave", "s", "--erase", "--force")
    waits("there is no space")
    node.join(founder).wait_state("follower", "running")  # Its cursor is from the erased copy.
    node.must("space", "leave", "s", "--erase", "--force")
    waits("there is no space")
    node.must("space", "create", "s")
    checks.that(wait(lambda: node.values("c")), "a new space of that name starts over")
    node.wait_state("follower", "running")
    node.must("space", "leave", "s", "--erase", "--force")
    node.join(founder).restart()
    waits("is now another space")
    node.must("connector", "resync", "follower")
    node.wait_state("follower", "running")
    checks.equal(node.stop(), 0, "stop")


def runs_of_rejections(checks, place):
    node = place.node("runs")
    node.configure(replaying(place, "poisoned", [*rejects(120), PUT]),
                   replaying(place, "garbage", rejects(100)),
                   replaying(place, "strict", [*rejects(5), {**PUT, "key": "late"}],
                             max_rejections=3, owns="c")).start()
    checks.that(wait(lambda: "k" in node.values("c")), "malformed messages do not stop a source")
    checks.equal(node.wait_state("poisoned", "running")["dead_letters"], 120, "all are kept")
    checks.that("100 rejections" in node.wait_state("garbage", "rejecting")["error"], "reported")
    node.must("connector", "discard", "garbage")
    checks.equal(node.wait_state("garbage", "running")["error"], None, "until they are discarded")
    checks.equal(node.wait_state("strict", "failed")["dead_letters"], 3, "max_rejections")
    node.must("connector", "restart", "strict")
    checks.that(wait(lambda: "late" in node.values("c")), "a restart gets past them")
    checks.equal([x["id"] for x in node.dead_letters("strict")], list("01234"), "each once")
    node.configure().must("reload")
    checks.equal(node.stop(), 0, "stop")
    checks.equal(node.must("connector", "discard", "source/poisoned").one()["discarded"], 120,
                 "a removed connector's letters, on a stopped node")
    if os.environ.get("MESHSYNC_FLAVOUR", "plain") == "plain":  # Sanitizers must load first.
        clock = {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
                 "FAKETIME": "+400d", "FAKETIME_DONT_FAKE_MONOTONIC": "1",
                 "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1"}
        node.within = ["env", *map("=".join, clock.items())]
        node.start().stop()
        checks.equal(len(node.must("connector", "dead-letters").lines()), 5, "letters never expire")


def bounded_letters(checks, place):
    """One transaction has more rejections than fit, and passes once the operator makes room."""
    node = place.node("bounded")
    for name, count, raw in [("large", 100, "\1" * 70000)] + SOAK * [("many", 10100, "x")]:
        node.configure(replaying(place, name, [*rejects(count, raw), {**PUT, "key": name}],
                                 owns="c")).start()
        for share in (0.1, 0.3, 0.5):
            assert wait(lambda n=name, k=count * share: node.connector(n)["dead_letters"] > k)
            node.restart()
        checks.that("are full" in node.wait_state(name, "waiting")["error"], "the source stops")
        letters = node.dead_letters(name)
        checks.that(len(letters) > count / 2, "at the limit", len(letters))
        checks.equal(sorted(int(x["id"]) for x in letters), [*range(len(letters))], "none is lost")
        checks.that(all((x["message"], x["truncated"]) == (raw, False) for x in letters),
                    "each message is kept whole")
        checks.equal(node.connector(name)["dead_letters"], len(letters), "the count")
        seen = {x["id"] for x in letters}
        while wait(lambda n=name: n in node.values("c") or
                   node.connector(n)["state"] == "waiting") and name not in node.values("c"):
            seen |= {x["id"] for x in node.dead_letters(name)}
            node.must("connector", "discard", name)
        seen |= {x["id"] for x in node.dead_letters(name)}
        checks.equal(len(seen), count, "the rest follows")
        checks.equal(node.stop(), 0, "stop")


def operating(checks, place):
    node, scene = place.node("operating"), Scene(checks, place)
    node.must("space", "create", "other")
    node.must("collection", "s", "c", "--type", "register")
    node.configure(scripted(place, "sink", "out", RECEIVER, start="now"),
                   scripted(place, "source", "broken", "echo private-host >&2; exit 2"))
    peer = place.node("peer", None).join(node)
    node.start(extra=["--http", "0", "--metrics", "0"]).wait_state("out", "running")
    peer.start()
    tokens = {space: node.must("token", "create", space, "--role", "admin", "--space",
                               space).one()["token"] for space in ("s", "other")}

    def http(method, path, space="s"):
        request = urllib.request.Request(
            f"{url_of(node, 'http')}/v1/spaces/{space}/connectors{path}", method=method,
            headers={"Authorization": "Bearer " + tokens[space]})
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as got:
                return [json.loads(line) for line in got]
        except urllib.error.HTTPError as error:
            return error.code

    node.must("txn", "s", data=json.dumps({**PUT, "key": {"b64": "_wA"}}))
    scene.finds(node, "dead-letters")
    scene.finds(node, "connector-failed", says="private-host")
    assert wait(lambda: peer.values("c"))
    scene.finds(peer, "connector-failed", "--mesh", "--timeout", "60")
    checks.that("private-host" not in peer.must("survey", "s", "--cached").out, "errors stay local")
    checks.that("connector-failed" not in scene.codes(node, "other"), "findings of one space")
    checks.that("sink/out (out.sh, space s): running" in node.run("status").out, "status")
    status = node.must("status").one()
    checks.equal((SHAPES.wrong("status", status), len(status["connectors"])), ("", 2), "as JSON")
    metrics = samples(node)
    checks.equal([metrics[f'connector_{metric}{{space="s",name="{name}"}}']
                  for metric in ("failed", "dead_letters")
                  for name in ("sink/out", "source/broken")], [0, 1, 1, 0], "metrics")

    checks.equal([line["name"] for line in http("GET", "")], ["out", "broken"], "the list")
    (letter,) = http("GET", "/sink%2Fout/dead-letters")
    checks.equal(SHAPES.wrong("connector-dead-letters", letter), "", "a letter")
    checks.equal(http("GET", "", "other"), [], "another space has no connectors")
    for method, path in (("GET", "dead-letters"), ("DELETE", "dead-letters"), ("POST", "resync")):
        checks.equal(http(method, "/sink%2Fout/" + path, "other"), 404, "and reaches none")
    checks.equal([http("POST", ""), http("PUT", "/new")], [405, 404], "HTTP defines none")

    checks.equal(http("POST", "/out/retry"), [{"connector": "sink/out"}], "retry")
    checks.that(wait(lambda: (now := node.dead_letters("out")) != [letter] and len(now) == 1),
                "a failed retry leaves one letter")
    place.write("out.sh.accept", "")
    node.must("connector", "retry", "out")
    checks.that(wait(lambda: node.connector("out")["dead_letters"] == 0), "a good one leaves none")
    checks.equal([(event["data"]["op"], event["data"]["current"]["value"])
                  for event in logged(place, "out.sh.events")],
                 [("put", "v"), ("retry", "v"), ("retry", "v")], "the events")
    checks.equal(SHAPES.wrong("connector-discard", *http("DELETE", "/out/dead-letters")), "", "del")
    checks.that(wait(lambda: [line["detail"] for line in node.must(
        "audit", "log", "--kind", "admin", "--command", "connector retry").lines()] == ["out"] * 2),
        "both requests are audited")
    checks.equal(node.stop(), 0, "stop")


def most_connectors(checks, place):
    node, driver = place.node("most"), script(place, "one_of_many", IDLE)
    node.within = ["sh", "-c", 'ulimit -n 1024; exec "$@"', "sh"]
    node.configure(*(section(role, f"n{i}", driver=driver) + more for i in range(32)
                     for role, more in (("source", ""), ("sink", "start = now\n")))).start()
    checks.that(wait(lambda: [line["state"] for line in node.must("connector", "list").lines()]
                     == ["running"] * 64), "64 connectors run within the usual descriptor limit")
    checks.equal(node.stop(), 0, "stop")


def guide(checks, place):
    text = Path(support.ROOT, "docs/guides/connectors.md").read_text()
    config = re.search(r"```ini\n(.*?)```", text, re.S)[1]
    node = place.node("guide", "shop").configure(config.replace("1min", "1s")).start()
    checks.that(wait(lambda: logged(place, "events.jsonl")), "the guide's pipeline runs")
    checks.equal(node.stop(), 0, "stop")


def test(checks):
    with Place("engine") as place:
        concurrently(checks, (configuration, processes, failures, reloading, spaces, guide,
                              runs_of_rejections, bounded_letters, operating, most_connectors),
                     place)


if __name__ == "__main__":
    main(test)
