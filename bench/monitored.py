# SPDX-License-Identifier: Apache-2.0
"""Measures replication between two meshnode processes with metrics and audit, against without.
Every put is one HTTP request, so it is also one change and one audit record."""

import os
import platform
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from nodes import figures

ROUNDS = 9
ROUND_SECONDS = 2
SCRIPT = """local n = 0
function request()
    n = n + 1
    return wrk.format("PUT", wrk.path .. string.format("%016x", n * 2654435761 % 2^32), nil,
                      string.rep("v", 100))
end"""


def one_round(build, monitored):
    """Returns puts per second on two new nodes, until all are durable on both."""
    from scrape import must, samples, url_of
    from support import Place, until
    with Place("bench") as place:
        first, second = nodes = place.node("first"), place.node("second")
        for node in nodes:
            node.program = os.path.join(build, "meshnode")
        metrics = ["--metrics", "0"] if monitored else ["--audit", "off"]
        must(first, "space", "create", "s")
        must(first, "collection", "s", "c", "--type", "register")
        token = first.json("token", "create", "bench", "--role", "write").one()["token"]
        assert first.start(extra=["--http", "0", *metrics])
        must(second, "space", "join", must(first, "space", "invite", "s"))
        must(second, "sync")
        assert second.start(extra=metrics)
        assert until(lambda: any(peer["state"] == "live" for peer in second.json("peers").lines()),
                     30)
        begin = time.monotonic()
        with subprocess.Popen(
                ["wrk", "-t1", "-c16", f"-d{ROUND_SECONDS}", "-s", place.write("put.lua", SCRIPT),
                 "-H", "Authorization: Bearer " + token,
                 url_of(first, "http") + "/v1/spaces/s/collections/c/keys/"],
                stdout=subprocess.PIPE, text=True) as client:
            time.sleep(ROUND_SECONDS / 2)
            scraped = [samples(node) for node in nodes if monitored]
            output = client.communicate()[0]
        must(first, "wait", "s", "--peers", "1")
        seconds = time.monotonic() - begin
        assert "Non-2xx" not in output and "Socket errors" not in output, output
        puts = int(re.search(r"(\d+) requests in", output)[1])
        records = sum(record["command"] == "put" for record in first.json("audit", "log").lines())
        assert records >= puts if monitored else records == 0, (records, puts)
        assert not monitored or scraped[1]['replication_latency_seconds_count{space="s"}'] > 0
        return puts / seconds


def measure(build, folder):
    tempfile.tempdir = folder
    sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests" / "e2e"))
    rates = {True: [], False: []}
    for i in range(2 * ROUNDS):
        monitored = i % 4 in (1, 2)  # This order cancels a drift of the machine's speed.
        rates[monitored].append(one_round(build, monitored))
    own, bare = figures(rates[True]), figures(rates[False])
    return [{"schema": "meshsync.bench/1", "kernel": platform.release(), "cpus": os.cpu_count(),
             "bench": "monitored", "what": "replication", "unit": "puts/s", "n": 16,
             "against": "no metrics or audit", "bare": bare, "meshsync": own,
             "ratio": round(own["median"] / bare["median"], 3)}]
