# SPDX-License-Identifier: Apache-2.0
"""Measures a signed webhook that works off a backlog, against wrk with one connection. Both post
the same event to the same nginx.

usage: bench/webhook.py [--events N]    prints the result without storing it"""

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from peers import kit
from sinks import ROOT, ROUNDS, result

EVENTS = 50_000
# Only the first and the last request of a round are logged, with their times.
NGINX = """daemon off; master_process off; pid nginx.pid; events {{}}
http {{ {paths} keepalive_requests 100000000; log_format time $msec;
    map $connection_requests $edge {{ 1 1; {events} 1; default 0; }} access_log off;
    server {{ listen {address}; location /wrk {{ return 204; }}
              location /own {{ access_log times time if=$edge; return 204; }} }} }}"""


def rounds(place, events):
    from harness import free_port, section, wait
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    place.write("nginx.conf", NGINX.format(address=url[7:], events=events, paths="".join(
        f"{name}_temp_path temp;" for name in "client_body proxy fastcgi uwsgi scgi".split())))
    place.adopt(subprocess.Popen([kit.find("nginx"), "-p", place.folder, "-c", "nginx.conf",
                                  "-e", "stderr"]), signal.SIGTERM)
    kit.Connection(port).close()
    secret = place.write("secret", "whsec_" + "A" * 32)
    sinks = [section("sink", f"x{i}", driver="webhook", url=url + "/own", secret_file=secret)
             for i in range(ROUNDS)]
    sample = section("sink", "sample", driver="exec", command="sh -c 'head -n 1 > event'")
    node = place.node("node")
    node.must("collection", "s", "c", "--type", "register")
    node.configure(sample, *sinks).start().stop()  # Each sink now has a position before the data.
    node.must("import", "s", "c", "-", data="\n".join(json.dumps(
        {"key": key.decode(), "value": value.decode()}) for key, value in kit.entries(events, 1)))
    node.configure(sample).start()
    assert wait(lambda: node.connector("sample")["processed"] == events)
    script = place.write("post.lua", 'wrk.method = "POST"; wrk.body = io.open("event"):read()')
    times = Path(place.path("times"))
    for i, sink in enumerate(sinks):
        node.configure(sink).must("reload")
        assert wait(lambda i=i: times.read_text().count("\n") == 2 * i + 2)
        first, last = map(float, times.read_text().split()[-2:])
        output = subprocess.check_output(["wrk", "-t1", "-c1", "-d2", "-s", script, url + "/wrk"],
                                         text=True, cwd=place.folder)
        assert "Non-2xx" not in output and "Socket errors" not in output, output
        yield (events - 1) / (last - first), float(re.search(r"Requests/sec:\s*(\S+)", output)[1])


def measure(build, folder, events=EVENTS):
    kit.install({"nginx": "nginx-light", "wrk": "wrk"}, {"nginx-light": "nginx"})
    tempfile.tempdir = folder
    sys.path.insert(0, str(ROOT / "tests" / "connect"))
    from harness import Place, support
    support.MESHNODE = os.path.join(build, "meshnode")
    with Place("bench") as place:
        own, bare = zip(*rounds(place, events), strict=True)
    return [{**result("requests", "requests/s", events, "wrk", list(own), list(bare)),
             "bench": "webhook"}]


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--events", type=int, default=EVENTS)
    line, = measure(ROOT / "build", None, parser.parse_args().events)
    print(line["meshsync"], line["bare"], line["ratio"])
