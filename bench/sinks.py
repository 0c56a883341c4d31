# SPDX-License-Identifier: Apache-2.0
"""Measures commits and memory of a node whose sink reads nothing, against a node without a sink,
and the cost of an event against a line of `meshnode watch`. Every put is one HTTP request.

usage: bench/sinks.py [--changes N]    prints the results without storing them"""

import argparse
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from monitored import SCRIPT
from nodes import figures

ROOT = Path(__file__).resolve().parents[1]
CHANGES = 1_000_000
ROUNDS = 5
STALLED = """#!/bin/sh
read -r hello
case $hello in *'"check"'*) exit 0;; esac
exec sleep 86400
"""


def result(what, unit, count, against, own, bare):
    own, bare = figures(own), figures(bare)
    ratio = own["median"] / bare["median"]
    return {"schema": "meshsync.bench/1", "kernel": platform.release(), "cpus": os.cpu_count(),
            "bench": "sinks", "what": what, "unit": unit, "n": count, "against": against,
            "bare": bare, "meshsync": own, "ratio": round(1 / ratio if unit == "MiB" else ratio, 3)}


def memory(node):
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s*(\d+)", status)[1]) / 1024


def processor_seconds(node):
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


def stalled(place, changes):
    from harness import section
    from scrape import url_of
    os.chmod(driver := place.write("stall", STALLED), 0o755)
    nodes = [place.node("stalled"), place.node("bare")]
    nodes[0].configure(section("sink", "x", driver=driver, start="now"))
    commands = []
    for node in nodes:
        node.must("collection", "s", "c", "--type", "register")
        token = node.must("token", "create", "bench", "--role", "write").one()["token"]
        node.start(extra=["--http", "0"])
        commands.append(["wrk", "-t1", "-c16", "-d2", "-s", place.write("put.lua", SCRIPT),
                         "-H", "Authorization: Bearer " + token,
                         url_of(node, "http") + "/v1/spaces/s/collections/c/keys/"])
    rates, sizes, puts = ([], []), ([], []), [0, 0]
    while min(puts) < changes:
        for i in (0, 1, 1, 0):  # This order cancels a drift of the machine's speed.
            output = subprocess.check_output(commands[i], text=True)
            assert "Non-2xx" not in output and "Socket errors" not in output, output
            puts[i] += int(re.search(r"(\d+) requests in", output)[1])
            rates[i].append(float(re.search(r"Requests/sec:\s*(\S+)", output)[1]))
            sizes[i].append(memory(nodes[i]))
    status = nodes[0].connector("x")
    assert status["pid"] and status["lag_ms"] and not status["processed"], status
    for node in nodes:
        node.kill()
    return [result("stalled, commits", "puts/s", changes, "no sink", *rates),
            result("stalled, memory", "MiB", changes, "no sink", *([max(s)] for s in sizes))]


def events(place, count, kind, *declaration):
    from harness import section, wait
    node = place.node(kind)
    node.must("collection", "s", "c", *declaration)
    sinks = [section("sink", f"x{i}", driver="exec", command="true") for i in range(ROUNDS)]
    node.configure(*sinks).start().stop()  # Each sink now has a position before the data.
    for first in range(0, count, 10_000):
        node.must("txn", "s", data="\n".join(json.dumps(
            {"op": "put", "collection": "c", "key": str(i * 2654435761 % 2 ** 31),
             "value": "v" * 100 if kind == "text" else {"n": i, "x": i / 8, "note": "v" * 70}})
            for i in range(first, min(count, first + 10_000))))
    node.configure().start()
    own, bare = [], []
    for i, sink in enumerate(sinks):
        begin = processor_seconds(node)
        subprocess.run([node.program, "-d", node.folder, "watch", "s", "--from", "start",
                        "--limit", str(count)], stdout=subprocess.DEVNULL, check=True)
        middle = processor_seconds(node)
        node.configure(sink).must("reload")
        assert wait(lambda i=i: node.connector(f"x{i}")["processed"] == count, 0.3)
        bare.append(count / (middle - begin))
        own.append(count / (processor_seconds(node) - middle))
    node.kill()
    return result(f"events, {kind}", "events/CPU s", count, "watch", own, bare)


def measure(build, folder, changes=CHANGES):
    tempfile.tempdir = folder
    sys.path.insert(0, str(ROOT / "tests" / "connect"))
    from harness import Place, support
    support.MESHNODE = os.path.join(build, "meshnode")
    count = min(changes, 200_000)
    with Place("bench") as place:
        return [*stalled(place, changes), events(place, count, "text", "--type", "register"),
                events(place, count, "JSON", "--type", "register"),
                events(place, count, "rows", "--key", "id:i8", "--columns", "n:i8,x:f8,note:str")]


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--changes", type=int, default=CHANGES)
    for line in measure(ROOT / "build", None, parser.parse_args().changes):
        print(line["what"], line["meshsync"]["median"], line["bare"]["median"], line["ratio"])
