#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Prometheus scrapes real nodes with the shipped rules. Each fault activates its alert, a busy mesh
activates none, and every query of the dashboard returns data.

With --firing, the test waits until the lasting faults fire their alerts, which takes 16 minutes."""

import contextlib
import glob
import json
import os
import re
import subprocess
import sys
import urllib.parse
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "mk/site"))
import source_tables  # noqa: E402
from scrape import get, must, samples, start, url_of  # noqa: E402
from support import ROOT, Place, converged, main, until  # noqa: E402

RULES = Path(ROOT, "deploy/prometheus/alerts.yml")
ROWS = 777
CONFIG = """global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%s]
scrape_configs: [{job_name: meshnode, static_configs: %s}]
"""


def promtool(checks, *words, data=None):
    done = subprocess.run(["promtool", *words], input=data, capture_output=True, text=True)
    checks.that(done.returncode == 0, f"promtool {words[:2]}", done.stdout + done.stderr)


def rules(checks):
    cases = RULES.with_name("alerts_test.yml")
    promtool(checks, "test", "rules", cases)
    for rule in RULES.read_text().split("- alert: ")[1:]:
        name = rule.split()[0]
        page = Path(ROOT, re.search(r"runbook_url: .*/(docs/.*)", rule)[1]).read_text()
        checks.equal(re.findall(r"^##? (\w+)$", page, re.M),
                     [name, "Meaning", "Diagnosis", "Fix", "Check"], f"the runbook of {name}")
        checks.that(f'alertname="{name}"' in cases.read_text(), f"{name} has a rule test")


@contextlib.contextmanager
def prometheus(place):
    """Scrapes all nodes, and yields a function that runs a query."""
    targets = [{"targets": [url_of(node).removeprefix("http://")],
                "labels": {"instance": os.path.basename(node.folder)}} for node in place.nodes]
    config = place.write("prometheus.yml", CONFIG % (json.dumps(str(RULES)), json.dumps(targets)))
    log = Path(place.path("prometheus.log"))
    with log.open("w") as output:
        server = subprocess.Popen(["prometheus", "--config.file", config, "--storage.tsdb.path",
                                   place.path("tsdb"), "--web.listen-address=127.0.0.1:0"],
                                  stderr=output)
    try:
        found = until(lambda: re.search(r'"Listening on" address=(\S+)', log.read_text()), 120)
        assert found, log.read_text()
        url = "http://" + found[1]
        assert until(lambda: get(url, "/-/ready")[0] == 200, 120)

        def query(text):
            status, _, body = get(url, "/api/v1/query?query=" + urllib.parse.quote(text))
            assert status == 200, (text, body)
            return [row["metric"] for row in json.loads(body)["data"]["result"]
                    if row["value"][1] != "NaN"]
        yield query
    finally:
        server.kill()
        server.wait()


def mesh(place, *names, options=()):
    """Returns running nodes that share the space "s". The first one gets the options."""
    first, *others = nodes = [place.node(name) for name in names]
    must(first, "space", "create", "s")
    must(first, "collection", "s", "c", "--type", "register")
    start(first, *options)
    for node in others:
        must(node, "space", "join", must(first, "space", "invite", "s"))
        start(node)
        assert until(lambda node=node: samples(node)['space_synced{space="s"}'], 60)
        must(node, "wait", "s", "--peers", "1")
    return nodes


def load(node):
    must(node, "txn", "s", data="".join(
        json.dumps({"op": "put", "collection": "c", "key": str(i), "value": "v"}) + "\n"
        for i in range(ROWS)))


def add_folder(place, node, name, size):
    os.mkdir(place.path(name))
    place.write(name + "/file", os.urandom(size))
    must(node, "folder", "add", "s", place.path(name))


def clock_ahead(seconds):
    return {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
            "FAKETIME": f"+{seconds}", "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1"}


@contextlib.contextmanager
def bit_rot(node):
    """Stops a node and yields its data file for changes, which the next start does not notice."""
    node.stop()
    path = Path(node.folder, "data.mdb")
    before, data = path.stat(), bytearray(path.read_bytes())
    yield data
    assert data != path.read_bytes()
    path.write_bytes(data)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def lasting_faults(place):
    alone, dead = mesh(place, "alone", "dead")
    dead.kill()
    alone.stop()
    start(alone, "--no-remember")  # It no longer knows of a dead member.

    ahead, holding = mesh(place, "ahead", "holding")
    ahead.stop()
    must(ahead, "put", "s", "c", "k", "v", env=clock_ahead(3600))
    ahead.within = ["env", *map("=".join, clock_ahead(3700).items())]
    start(ahead, peers=[holding])

    (damaged,) = mesh(place, "damaged")
    must(damaged, "put", "s", "c", "k", "precious" * 100)
    must(damaged, "put", "s", "c", "later", "v")
    with bit_rot(damaged) as data:
        data[:] = data.replace(b"precious", b"previous")
    start(damaged)
    assert damaged.run("get", "s", "c", "k").code == 4

    _, source = mesh(place, "cramped", "source", options=["--content-bytes-max", "1048576"])
    must(source, "put", "s", "c", "big", "--content", "--file",
         place.write("big", os.urandom(3 << 20)))
    add_folder(place, source, "mounted", 10)
    must(source, "folder", "sync", "s")
    os.rename(place.path("mounted"), place.path("unmounted"))
    source.run("folder", "sync", "s", "--timeout", "1")

    driver = place.write("driver", """#!/bin/sh
        read -r hello; case $hello in *'"check"'*) exit; esac
        echo '{"reject":"1","reason":"malformed"}'; echo '{"commit":1}'; read -r ack; exit 2""")
    os.chmod(driver, 0o755)
    mesh(place, "bridge", options=["--config", place.write(
        "bridge.conf", f"[source in]\ndriver = {driver}\nspace = s\n")])

    hub = place.node("hub")
    must(hub, "init")
    subprocess.run(["tar", "-xzf", Path(ROOT, "tests/vectors/mailboxes-1.tar.gz")], cwd=hub.folder,
                   check=True)
    must(hub, "relay", "quota", "m", "64KiB")
    ticket = hub.json("relay", "create", "lost", "--quota", "1MB", "--address",
                      "unix:" + place.path("nobody")).one()["ticket"]
    start(hub)
    stranded, = mesh(place, "stranded")
    must(stranded, "storage", "add", "s", place.path("storage"))
    os.rename(place.path("storage"), place.path("storage.moved"))
    must(stranded, "relay", "add", "s", ticket)
    endpoint = url_of(hub)  # It is no S3 server.
    os.environ.update(AWS_ACCESS_KEY_ID="key", AWS_SECRET_ACCESS_KEY="secret")
    must(*mesh(place, "frozen", options=["--cold-tier", f"s3://lake/x?endpoint={endpoint}"]),
         "put", "s", "c", "file", "--content", "--file", place.path("big"))
    return {("NodeDown", "dead"), ("Isolated", "alone"), ("ClockSkew", "ahead"),
            ("ClockSkew", "holding"), ("PeerStuck", "ahead"), ("Errors", "damaged"),
            ("FilesStalled", "cramped"), ("FolderBlocked", "source"), ("MailboxFull", "hub"),
            ("ConnectorStalled", "bridge"), ("DeadLetters", "bridge"), ("RelayFailed", "stranded"),
            ("ColdTierFailing", "frozen"), ("StorageFailed", "stranded")}


def diverging_pair(place):
    """Returns two disconnected nodes. The stored digest of the first one is wrong."""
    wrong, right = mesh(place, "wrong", "right")
    load(wrong)
    must(wrong, "wait", "s", "--peers", "1")
    with bit_rot(wrong) as data:
        for row in re.finditer(re.escape(b"\4\0\1\0\0\0" + ROWS.to_bytes(8, "big")), bytes(data)):
            for i, byte in enumerate(b"\xf1\x76\xec\x05\x01"):  # The polynomial of the checksum.
                data[row.end() + i] ^= byte
    assert wrong.start(listen=(), extra=["--metrics", "0", "--no-remember"])
    return wrong, right


def split_mesh(place):
    """Returns a node of each of two pairs, which have restarted and know only their own side."""
    nodes = mesh(place, "east", "east2", "west", "west2")
    assert converged(nodes, "s", 60)
    for node in nodes:
        node.stop()
    options = ["--metrics", "0", "--no-remember", "--exchange", "none"]
    for hub, spoke in (nodes[:2], nodes[2:]):
        assert hub.start(listen=[f"unix:{hub.folder}.sock"], extra=options)
        assert spoke.start(listen=(), peers=[hub.address()], extra=options)
    return nodes[::2]


def dashboard(checks, query):
    board = json.loads(Path(ROOT, "deploy/grafana/meshsync.json").read_text())
    queries = [target["expr"] for panel in board["panels"] for target in panel.get("targets", ())]
    for variable in board["templating"]["list"][1:]:
        series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
        queries.append(f'{series} unless on ({label}) vector(1)')
    values = {"job": "meshnode", "instance": ".*", "space": "s", "__rate_interval": "1h"}
    for text in queries:
        checks.that(query(re.sub(r"\$(\w+)", lambda name: values[name[1]], text)), "has data", text)


def reference(checks, place):
    """The manual lists exactly the metrics that nodes export, and the rules use no others."""
    pages = {os.path.basename(node.folder): get(url_of(node), "/metrics")[2]
             for node in place.nodes if node.process}
    promtool(checks, "check", "metrics", data=pages["busy"])
    exported = set(re.findall(r"^# TYPE meshsync_(\w+)", "".join(pages.values()), re.M))
    listed = re.findall(r"^\| `(\w+)", Path(ROOT, "docs/reference/metrics.md").read_text(), re.M)
    listed += source_tables.statistics(Path(ROOT, "include/meshsync/stats.h"))
    checks.equal(exported ^ set(listed), set(), "the manual's metrics")
    used = re.findall(r"meshsync_(\w+?)(?:_bucket)?\b", RULES.read_text())
    checks.equal(set(used) - exported, set(), "the rules' metrics")


def test(checks):
    rules(checks)
    with Place("monitoring") as place:
        busy, steady, late = mesh(place, "busy", "steady", "late", options=["--http", "0"])
        token = busy.json("token", "create", "t", "--role", "read",
                          "--expires", "90d").one()["token"]
        late.stop()
        load(busy)
        add_folder(place, busy, "shared", 300000)
        start(late, peers=[busy])
        assert until(lambda: samples(late)['space_peers{space="s"}'], 60)
        limited, _ = mesh(place, "limited", "slow", options=["--rate", "16384"])
        wrong, right = diverging_pair(place)
        east, west = split_mesh(place)
        lasting = lasting_faults(place) | {("ReplicationSlow", "slow")}

        seen = set()

        def work():
            if ("Diverged", "wrong") not in seen and any(
                    value for name, value in samples(wrong).items() if "diverged" in name):
                load(right)  # Writes postpone the comparison that would clear the metric.
            load(steady)
            assert get(url_of(busy, "http"), "/v1/spaces",
                       Authorization="Bearer " + token)[0] == 200
            lag = sum(n for name, n in samples(limited).items() if "peer_lag_changes" in name)
            for _ in range(12 - int(lag)):
                must(limited, "put", "s", "c", "k", os.urandom(16000).hex())

        def alerts(selector):
            found = {(row["alertname"], row.get("instance") or row["space_id"])
                     for row in query(selector)}
            seen.update(found)
            return found

        def expect(wanted, selector, seconds):
            until(lambda: work() or wanted <= alerts(selector), seconds, pause=1)
            checks.equal(wanted - alerts(selector), set(), f"missing from {selector}")

        ever = "count_over_time(ALERTS[1h])"
        work()
        with prometheus(place) as query:
            split = ("Partitioned", east.json("space", "info", "s").one()["id"][:8])
            expect({("Isolated", "wrong"), split}, "ALERTS", 120)
            must(east, "peer", "add", west.address())
            must(wrong, "peer", "add", right.address())
            expect(lasting | {("Diverged", "wrong")}, ever, 120)
            checks.that(until(lambda: work() or not query(
                'ALERTS{alertname=~"Diverged|Isolated",instance=~"wrong|right"}'), 120, pause=1),
                "reconnecting and the automatic repair clear their alerts")
            checks.that(until(lambda: work() or not query('ALERTS{alertname="Partitioned"}'), 120,
                              pause=1), "one link between the sides ends a partition")
            if "--firing" in sys.argv:
                expect(lasting, 'ALERTS{alertstate="firing"}', 1100)
            # Other programs on this machine can make three of the alerts pending, but not firing.
            for which in ('alertname!~"DiskFilling|NodeDown|ReplicationSlow"',
                          'alertstate="firing"'):
                healthy = f'ALERTS{{instance=~"busy|steady|late",{which}}}'
                checks.equal(alerts(f"count_over_time({healthy}[1h])"), set(), "a healthy mesh")
            dashboard(checks, query)
        reference(checks, place)


if __name__ == "__main__":
    main(test)
