#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the HTTP API with etcd's JSON gateway and nginx, and updates bench/results/http.json. A
run with --only, --seconds or --rounds is not stored."""

import argparse
import base64
import contextlib
import http.client
import json
import os
import random
import re
import signal
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

import etcd
import kit

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = {"wrk": "wrk", "etcd": "etcd-server", "nginx": "nginx-light"}
ENTRIES = kit.entries(1000, 1)
FILE_BYTES = 16 << 20
SCRIPT = """local requests, at = {}, 0
function init() %s end
function request() at = at %% #requests + 1; return requests[at] end
function done(s) print("totals", s.requests, s.bytes, s.duration,
    s.errors.connect + s.errors.read + s.errors.write + s.errors.status + s.errors.timeout) end"""


class System:
    """A server. Its requests are tuples of method, path and body."""

    headers = {}

    def connect(self):
        return contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, kit.WAIT_S))

    def call(self, *request):
        with self.connect() as client:
            client.request(*request, self.headers)
            response = client.getresponse()
            if response.status != 200:
                raise OSError(f"{self.name}: {response.status} {response.read()}")
            return response.read()

    def cpu_seconds(self):
        pids = [self.pid, *(pid for pid in os.listdir("/proc")
                            if pid.isdigit() and kit.parent(pid) == self.pid)]
        return sum(int(ticks) for pid in pids for ticks in Path(f"/proc/{pid}/stat").read_text()
                   .rsplit(")", 1)[1].split()[11:13]) / os.sysconf("SC_CLK_TCK")


class Meshnode(System):
    name = "meshsync"
    collection = "/v1/spaces/s/collections/c"
    watch = ("GET", "/v1/spaces/s/events", "")
    file = ("GET", collection + "/files/file", "")

    def __init__(self, folder, build):
        node = [build / "meshnode", "-d", folder / "node", "--json"]
        for words in ("space create s", "collection s c --type register",
                      "token create bench --role write"):
            output = subprocess.check_output([*node, *words.split()])
        self.headers = {"Authorization": "Bearer " + json.loads(output)["token"]}
        self.port = kit.free_port()
        self.pid = kit.Process([*node, "run", "--http", str(self.port)]).pid
        kit.Connection(self.port).close()
        self.call("PUT", self.file[1], (folder / "file").read_bytes())

    def get(self, key):
        return "GET", f"{self.collection}/keys/{key.decode()}", ""

    def put(self, key, value):
        return "PUT", self.get(key)[1], value.decode()


class Gateway(System):
    name = "etcd"
    watch = ("POST", "/v3/watch", '{"create_request": {"key": "AA==", "range_end": "AA=="}}')

    def __init__(self, folder):
        server, = etcd.Etcd(folder, alone=True).servers
        self.port, self.pid = server.port, server.pid

    def get(self, key):
        return "POST", "/v3/kv/range", json.dumps(
            {"key": base64.b64encode(key).decode(), "serializable": True})

    def put(self, key, value):
        return "POST", "/v3/kv/put", json.dumps(
            {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()})


class Nginx(System):
    name = "nginx"
    file = ("GET", "/file", "")

    def __init__(self, folder):
        self.port = kit.free_port()
        paths = "".join(f"{name}_temp_path temp;"
                        for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (folder / "nginx.conf").write_text(
            f"daemon off; worker_processes auto; pid nginx.pid; events {{}} http {{ {paths} "
            "access_log off; sendfile on; tcp_nopush on; "
            f"server {{ listen 127.0.0.1:{self.port}; location = /file {{ root .; }} }} }}")
        folder.chmod(0o711)  # The workers may run as another user.
        self.pid = kit.Process(
            [kit.find("nginx"), "-p", folder, "-c", "nginx.conf", "-e", "stderr"]).pid
        kit.Connection(self.port).close()


def load(system, requests, seconds, unit_bytes=None):
    """Returns the rate and the server's CPU time, per request or per unit of bytes."""
    with tempfile.NamedTemporaryFile("w") as script:
        script.write(SCRIPT % "\n".join(
            f"table.insert(requests, wrk.format('{method}', '{path}', nil, '{body}'))"
            for method, path, body in requests))
        script.flush()
        before = system.cpu_seconds()
        output = subprocess.check_output(
            ["wrk", "-t1", "-c16", f"-d{seconds}", "--timeout=30", "-s", script.name,
             *(f"-H{name}: {value}" for name, value in system.headers.items()),
             f"http://127.0.0.1:{system.port}"], text=True)
    count, size, micros, errors = map(float, output.rpartition("totals")[2].split())
    if errors:
        raise OSError(f"{system.name}: requests failed:\n{output}")
    count = size / unit_bytes if unit_bytes else count
    return {"value": count * 1e6 / micros, "cpu_us": (system.cpu_seconds() - before) * 1e6 / count}


def event(system, seconds):
    """Times durable writes, one at a time, from the request until another client has the event."""
    times = []
    with system.connect() as watcher, system.connect() as writer:
        watcher.request(*system.watch, system.headers)
        stream = watcher.getresponse()
        stream.readline()
        before, end = system.cpu_seconds(), time.monotonic() + seconds
        while (start := time.monotonic()) < end:
            writer.request(*system.put(*ENTRIES[len(times) % len(ENTRIES)]), system.headers)
            next(line for line in stream if b'"value"' in line)
            times.append((time.monotonic() - start) * 1000)
            writer.getresponse().read()
    return {"value": statistics.quantiles(times, n=100, method="inclusive")[98],
            "cpu_us": (system.cpu_seconds() - before) * 1e6 / len(times)}


def measure(given, folder):
    (folder / "file").write_bytes(random.Random(1).randbytes(FILE_BYTES))
    own, gateway, nginx = Meshnode(folder, given.build), Gateway(folder), Nginx(folder)
    for system in (own, gateway):
        for entry in ENTRIES:
            system.call(*system.put(*entry))
    seconds = given.seconds or 3
    workloads = {
        "get": (gateway, lambda one: load(one, [one.get(key) for key, _ in ENTRIES], seconds)),
        "event": (gateway, lambda one: event(one, seconds)),
        "file": (nginx, lambda one: load(one, [one.file], seconds, 1e6)),
        "put": (gateway, lambda one: load(one, [one.put(*entry) for entry in ENTRIES], seconds))}
    for name, (other, run) in workloads.items():
        if re.search(given.only, name):
            rounds = [(run(own), run(other)) for _ in range(given.rounds or 3)]
            result = {system.name: {key: round(statistics.median(one[key] for one in runs), 3)
                                    for key in runs[0]}
                      for system, runs in zip((own, other), zip(*rounds, strict=True), strict=True)}
            print(f"{name}: {json.dumps(result)}", flush=True)
            yield name, result


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=ROOT / "build")
    parser.add_argument("--dir", type=os.path.abspath, help="where to create the stores")
    parser.add_argument("--seconds", type=int, help="of each measurement (default: 3)")
    parser.add_argument("--rounds", type=int, help="default: 3")
    parser.add_argument("--only", default="", help="a regular expression: get, put, event or file")
    given = parser.parse_args()
    # A background job ignores SIGINT. Its children would too, but that signal ends them.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    kit.install(PACKAGES, {"etcd-server": "etcd", "nginx-light": "nginx"})
    nginx = subprocess.check_output([kit.find("nginx"), "-v"], stderr=subprocess.STDOUT, text=True)
    found = {"conditions": {"etcd": kit.version("etcd"), "nginx": re.search(r"[\d.]+", nginx)[0],
                            "load": round(os.getloadavg()[0], 1)}}
    with tempfile.TemporaryDirectory(prefix="meshsync-http-", dir=given.dir) as folder:
        try:
            found.update(measure(given, Path(folder)))
        finally:
            kit.Process.end_all()
    if not (given.only or given.seconds or given.rounds):
        (ROOT / "bench/results/http.json").write_text(json.dumps(found, indent=1) + "\n")


if __name__ == "__main__":
    main()
