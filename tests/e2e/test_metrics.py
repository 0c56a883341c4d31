#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The metrics listener: its probes, formats and labels, and the lag and latency of two nodes."""

import os
import time

from scrape import get, must, samples, start, url_of
from support import Place, main, until

LATENCIES = 'replication_latency_seconds_count{space="s"}'
OPEN = "application/openmetrics-text"


def formats(checks, node):
    url = url_of(node)
    checks.that(url.startswith("http://127.0.0.1:"), "a bare port means loopback", url)
    for accept, is_open in {
            "": False, "*/*": False, OPEN: True, OPEN.upper(): True, OPEN + "x": False,
            f"{OPEN};version=1.0.0;q=0.75, text/plain;q=0.5": True, f"{OPEN}; q=0": False,
            f"{OPEN};q=0.2,text/plain": False, ";;,q=,;q=": False}.items():
        status, kind, text = get(url, "/metrics", Accept=accept)
        checks.equal((status, kind.startswith(OPEN), text.endswith("# EOF\n"),
                      "# TYPE meshsync_commits counter" in text),
                     (200, is_open, is_open, is_open), f"Accept: {accept}")
    for path in ("/", "/v1/status", "/metrics/x"):
        checks.equal(get(url, path)[0], 404, path)
    must(node, "space", "create", 'é"} 1\\n')
    checks.equal(samples(node).get('space_devices{space="é\\"} 1\\\\n"}'), 1, "a name stays text")
    must(node, "space", "leave", 'é"} 1\\n', "--erase", "--force")
    found = samples(node)
    checks.equal([name for name in found if "é" in name or '"_local' in name], [],
                 "erased and hidden spaces have no metrics")
    checks.equal(found["scrape_errors"], 0, "nothing failed")
    must(node, "space", "create", "ruled")
    must(node, "collection", "ruled", "c", "--type", "register")
    must(node, "put", "ruled", "c", "k", '{"n": -1}', "--json-value")
    done = node.run("rules", "ruled", "c", "-", "--force",
                    data='{"properties": {"n": {"minimum": 0}}}')
    checks.that(until(lambda: samples(node)['space_quarantined_rows{space="ruled"}'] == 1, 60) and
                done.code == 0, "quarantined rows are counted", done)
    must(node, "collection", "more0", "c", "--type", "register")
    must(node, "put", "more0", "c", "marker-key", "marker-value")
    checks.equal([path for path in ("/metrics", "/livez", "/readyz")
                  if "marker" in get(url, path)[2]], [], "no keys or values are shown")


def test(checks):
    with Place("metrics") as place:
        a, b = place.node("a"), place.node("b")
        must(a, "space", "create", "s")
        must(a, "collection", "s", "c", "--type", "register")
        must(a, "put", "s", "c", "old", "1")
        must(b, "space", "join", must(a, "space", "invite", "s"))
        for _ in range(20):
            must(a, "put", "s", "c", "old", os.urandom(60000).hex())
        for i in range(5):  # More spaces than are sampled at once.
            must(b, "space", "create", f"more{i}")
        config = ("--config", place.write("b.conf", "[space s]\n"))
        start(b, *config)
        checks.equal([get(url_of(b), path)[0] for path in ("/livez", "/readyz")], [200, 503],
                     "live, but not ready before the first sync")
        for address in ("nonsense", "70000", url_of(b).removeprefix("http://")):
            answer = a.run("run", "--metrics", address)
            checks.that(answer.code > 0 and "metrics" in answer.err, f"{address} fails", answer)
        start(a, "--rate", "16384", peers=[b])
        checks.that(until(lambda: samples(b)['space_admitted{space="s"}'], 60), "the sync begins")
        a.kill()
        b.stop()
        start(b, *config)
        checks.equal(get(url_of(b), "/readyz")[0], 503, "a restart does not complete it")
        start(a, peers=[b])
        checks.that(until(lambda: get(url_of(b), "/readyz")[0] == 200, 60), "ready after it")
        formats(checks, b)
        checks.equal(samples(b)[LATENCIES], 0, "a catch-up is not latency")
        checks.that(until(lambda: (must(a, "put", "s", "c", "k", "1"), samples(b)[LATENCIES])[1],
                          60), "a live change is")
        checks.equal(samples(a)[LATENCIES], 0, "a local change is not")

        must(a, "wait", "s", "--peers", "1")
        a.stop()
        checks.that(until(lambda: samples(b)['space_peers{space="s"}'] == 0, 60), "the peer goes")
        checks.equal(get(url_of(b), "/readyz")[0], 200, "still ready without peers")
        before = time.time()
        must(a, "put", "s", "c", "k", "2")
        after = time.time()
        must(a, "put", "s", "c", "k", "3")
        start(a, "--metered", "notes", "--peer-rate", "20000", peers=[b])
        link = '{space="s",peer="' + must(b, "id")[:8] + '"}'
        checks.that(until(lambda: samples(a).get("peer_lag_changes" + link) == 2, 60), "the lag")
        least, found, most = time.time() - after, samples(a), time.time() - before + 0.001
        checks.that(least <= found["peer_lag_seconds" + link] <= most, "the age of the lag")
        checks.equal([found[name] for name in ("peer_metered" + link, "metered",
                                               "rate_limit_bytes")], [1, 2, 20000], "its causes")
        checks.equal((a.stop(), b.stop()), (0, 0), "the nodes stop cleanly")
        start(b, *config)
        checks.equal(get(url_of(b), "/readyz")[0], 200, "ready after a restart without peers")


if __name__ == "__main__":
    main(test)
