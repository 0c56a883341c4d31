# SPDX-License-Identifier: Apache-2.0
"""'meshnode ui' and 'demo --ui' print working links, and the binary serves the dashboard's files.
tests/operate/test_dashboard.py tests the page itself."""

import http.client
import json
import os
import signal
import subprocess
import time
import urllib.parse
from pathlib import Path

from http_support import Api, C
from support import COMMAND_SECONDS, MESHNODE, ROOT, Place, Shapes, main


def link_and_files(checks, place):
    api = Api(checks, place)
    begin = int(time.time())
    link = api.node.json("ui").one()
    checks.equal(Shapes().wrong("ui", link), "", "the shape")
    checks.that(begin <= link["expires_ms"] / 1000 - 12 * 3600 + 1 <= time.time() + 1, "12 hours")
    url, token = link["url"].split("/#token=")
    checks.equal(url, api.url, "the address")
    api.expect(200, "GET", "/v1/status", token=token)
    api.expect(403, "PUT", C + "/r/keys/k", "v", token=token)
    second = api.node.run("ui").out.strip().removeprefix(api.url + "/#token=")
    api.node.run("token", "revoke", link["name"])
    api.expect(401, "GET", "/v1/status", token=token)
    api.expect(200, "GET", "/v1/status", token=second)
    for file in Path(ROOT, "programs/meshnode/ui/web").glob("[a-z]*[a-z]"):
        reply = api.ask("GET", "/" if file.name == "index.html" else "/ui/" + file.name, token="")
        checks.that(reply.body == file.read_bytes() and
                    "default-src 'self'" in reply.headers["Content-Security-Policy"], file.name)


def without_http(checks, place):
    node = place.node("plain")
    node.run("init")
    checks.equal(node.run("ui").code, 3, "no running node")
    assert node.start()
    answer = node.run("ui")
    checks.that(answer.code == 3 and "--http" in answer.err, "no HTTP API", answer)
    checks.equal(node.json("token", "list").lines(), [], "a failure creates no token")


def demo(checks, place):
    with subprocess.Popen([MESHNODE, "demo", "--ui", "--json"], stdout=subprocess.PIPE,
                          env={**os.environ, "TMPDIR": place.folder}) as process:
        try:
            url = urllib.parse.urlsplit(json.loads(process.stdout.readline())["url"])
            client = http.client.HTTPConnection(url.netloc, timeout=COMMAND_SECONDS)
            client.request("GET", "/v1/spaces/world/survey",
                           headers={"Authorization": url.fragment.replace("token=", "Bearer ")})
            names = sorted(node["name"] for node in json.load(client.getresponse())["nodes"])
            checks.equal(names, ["amber", "birch", "cedar"], "the demo's link shows its nodes")
            running = [place.node(str(path.parent)).json("id").one()["running"]
                       for path in Path(place.folder).glob("meshnode-demo-*/*/data.mdb")]
            checks.equal(running, [True] * 3, "they keep running")
        finally:
            process.send_signal(signal.SIGINT)
        checks.equal(process.wait(COMMAND_SECONDS), 0, "Ctrl-C ends the demo")
    checks.equal(list(Path(place.folder).glob("meshnode-demo-*")), [], "the demo cleans up")


def test(checks):
    with Place("ui") as place:
        for step in (link_and_files, without_http, demo):
            step(checks, place)


if __name__ == "__main__":
    main(test)
