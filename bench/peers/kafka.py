#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the Kafka connectors with kcat piped to or from meshnode, and updates
bench/results/kafka.json. A run with --messages or --rounds is not stored."""

import argparse
import importlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PARTITIONS = 4


def cpu_seconds(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK")


class Workloads:
    """Each measurement includes the start of its programs. CPU time excludes the broker."""

    def __init__(self, harness, place, kafka, count):
        self.harness, self.place, self.kafka, self.count = harness, place, kafka, count
        self.input = self.topic()
        kafka.kcat("-P", "-t", self.input, "-K=", data="".join(
            f'{i:09}={{"id":"{i:09}","n":{i},"text":"{uuid.uuid4().hex * 2}"}}\n'
            for i in range(count)))

    def topic(self):
        return self.kafka.topic(uuid.uuid4().hex[:8], PARTITIONS)

    def node(self):
        node = self.place.node(uuid.uuid4().hex[:8])
        node.must("collection", "s", "c", "--type", "register")
        return node

    def section(self, role, topic, **more):
        return self.harness.section(role, "k", driver="kafka", brokers=self.kafka.address,
                                    topic=topic, **more)

    def result(self, begin, cpu):
        return {"value": self.count / (time.monotonic() - begin), "cpu_us": cpu / self.count * 1e6}

    def piped(self, first, second):
        begin, cpu = time.monotonic(), sum(os.times()[2:4])
        with subprocess.Popen(first, stdout=subprocess.PIPE) as writer:
            subprocess.run(second, stdin=writer.stdout, stdout=subprocess.DEVNULL, check=True)
        return self.result(begin, sum(os.times()[2:4]) - cpu)

    def connected(self, node):
        begin = time.monotonic()
        node.start()
        if not self.harness.wait(lambda: node.connector("k")["processed"] >= self.count):
            raise RuntimeError(f"the connector did not finish: {node.connector('k')}")
        result = self.result(begin, cpu_seconds(node.process.pid)
                             + cpu_seconds(node.connector("k")["pid"]))
        node.stop()
        return result

    def round(self):
        kcat = ["kcat", "-b", self.kafka.address, "-t"]
        own, other, outputs = self.node(), self.node(), (self.topic(), self.topic())
        meshnode = [other.program, "-d", other.folder]
        own.configure(self.section("source", self.input, format="raw", value="json",
                                   collection="c"))
        # The sink stores its position now, so that the import becomes its backlog.
        other.configure(self.section("sink", outputs[0], start="now")).start()
        other.wait_state("k", "running")
        other.stop()
        found = {"in": {"meshsync": self.connected(own), "kcat": self.piped(
            [*kcat, self.input, "-Cq", "-c", str(self.count)],
            [*meshnode, "import", "s", "c", "-", "--format", "jsonl", "--key", "id"])}}
        found["out"] = {"meshsync": self.connected(other), "kcat": self.piped(
            [*meshnode, "watch", "s", "--from", "start", "--limit", str(self.count)],
            [*kcat, outputs[1], "-P"])}
        admin = self.kafka.admin()
        for node, topic in zip((own, other), outputs, strict=True):
            ends = self.kafka.kcat("-Q", *(f"-t{topic}:{i}:-1" for i in range(PARTITIONS)))
            counts = {sum(int(line.split()[-1]) for line in ends.splitlines()),
                      node.must("export", "s", "c").raw.count(b"\n")}
            if counts != {self.count}:
                raise RuntimeError(f"expected {self.count} messages and keys, not {counts}")
            admin.delete_topics([topic])[topic].result()
            shutil.rmtree(node.folder)
        print(json.dumps(found), flush=True)
        return found


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=ROOT / "build")
    parser.add_argument("--dir", type=os.path.abspath, help="where to create the stores")
    parser.add_argument("--messages", type=int, help="default: 500000")
    parser.add_argument("--rounds", type=int, help="default: 3")
    given = parser.parse_args()
    os.environ["MESHNODE"] = str(given.build / "meshnode")
    tempfile.tempdir = given.dir
    sys.path.insert(0, str(ROOT / "tests/connect"))
    harness, servers = map(importlib.import_module, ("harness", "servers"))
    count = given.messages or 500_000
    found = {"conditions": {"messages": count, "load": round(os.getloadavg()[0], 1)}}
    with harness.Place("kafka") as place:
        kafka = servers.Kafka(place, {"log.segment.delete.delay.ms": 0}).start()
        workloads = Workloads(harness, place, kafka, count)
        rounds = [workloads.round() for _ in range(given.rounds or 3)]
    for name, systems in rounds[0].items():
        found[name] = {system: {key: round(statistics.median(r[name][system][key] for r in rounds),
                                           2) for key in keys} for system, keys in systems.items()}
    if not (given.messages or given.rounds):
        (ROOT / "bench/results/kafka.json").write_text(json.dumps(found, indent=1) + "\n")


if __name__ == "__main__":
    main()
