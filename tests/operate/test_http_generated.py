#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Generated clients and the dashboard work through the guide's nginx recipe, under a sub-path."""

import contextlib
import copy
import os
import re
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import web_tools

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from http_support import Api, C, S, next_event, quote  # noqa: E402
from support import ROOT, Place, main, until  # noqa: E402

HERE = Path(__file__).resolve().parent
PYTHON_TOOL = "openapi-python-client==0.29.1"
NODE_TOOLS = "openapi-typescript@7.13.0 openapi-fetch@0.17.0 typescript@5.9.3"


def run(folder, *argv, **environment):
    done = subprocess.run(argv, cwd=folder, text=True, timeout=600, check=False,
                          env={**os.environ, **environment}, capture_output=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextlib.contextmanager
def nginx(place, api):
    """Yields the port of an nginx in front of the node."""
    guide = Path(ROOT, "docs/guides/http.md").read_text(encoding="utf-8")
    recipe = re.search(r"```nginx\n(.*?)```", guide, re.DOTALL)[1].replace("8701", str(api.port))
    folders = "".join(f"{name}_temp_path temporary;"
                      for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    with socket.socket() as reserved:  # Bound but not listening, so only nginx can take it.
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        port = reserved.getsockname()[1]
        place.write("nginx.conf", "daemon off; master_process off; pid nginx.pid; events {} http {"
                    f"access_log off; {folders} server {{ listen 127.0.0.1:{port};\n{recipe} }} }}")
        process = subprocess.Popen(
            [shutil.which("nginx") or "/usr/sbin/nginx", "-p", place.folder, "-c", "nginx.conf",
             "-e", "stderr"])
        try:
            assert until(Path(place.path("nginx.pid")).exists, 120)  # It listens by then.
            yield port
        finally:
            process.kill()
            process.wait()


def keys(checks, api, proxy):
    with proxy.open("GET", f"/mesh{S}/events") as stream:
        next_event(stream)
        for key in ("a//b", "a/../b", "./a/", "/a", "%2F+ ?#;&ü\n", "../" * 7 + "out", "/mesh/"):
            for path in (quote(key), quote(key).replace("%2F", "/"), "?key=" + quote(key)):
                proxy.put(f"/mesh{C}/r/keys/{path}", "v")
                checks.equal(next_event(stream)[1]["key"], key, f"{path} arrives unchanged")
    data = os.urandom(2 << 20)
    proxy.put(f"/mesh{C}/r/files/?key=%00%FF", iter([data]))
    checks.that(api.get(C + "/r/files/%00%FF").body == data, "a chunked upload")


def python_client(checks, place, *arguments):
    def install(folder):
        run(folder, sys.executable, "-m", "venv", folder)
        run(folder, folder / "bin/pip", "install", "-q", PYTHON_TOOL)
    tools = web_tools.installed("venv-openapi", PYTHON_TOOL + sys.version, install) / "bin"
    said = run(place.folder, tools / "openapi-python-client", "generate", "--path=openapi.json",
               "--meta=none", "--config", place.write("generator.yaml", "post_hooks: []"))
    checks.equal(set(re.findall(r"WARNING parsing \w+ \S*/(\S+)", said)), {"{key}", "txn"},
                 "the generator omits only the bodies that are not JSON")
    run(place.folder, tools / "python", HERE / "generated_client.py", *arguments,
        PYTHONPATH=place.folder, no_proxy="*")


def typescript_client(place, *arguments):
    modules = web_tools.installed("openapi-tools", NODE_TOOLS, lambda folder: run(
        folder, "npm", "install", "--prefix=.", "--ignore-scripts", "--no-audit", "--no-fund",
        *NODE_TOOLS.split())) / "node_modules"
    os.symlink(modules, place.path("node_modules"))
    shutil.copy(HERE / "generated_client.mts", place.folder)
    run(place.folder, modules / ".bin/openapi-typescript", "openapi.json", "-o", "api.d.ts")
    run(place.folder, modules / ".bin/tsc", "--strict", "--skipLibCheck", "--module", "nodenext",
        "generated_client.mts")
    run(place.folder, "node", "generated_client.mjs", *arguments)


def dashboard(checks, url, token):
    with web_tools.playwright().sync_playwright() as driver:
        page = web_tools.chromium(driver).new_page()
        page.set_default_timeout(120000)
        requested = []
        page.on("request", lambda request: requested.append(request.url))
        page.goto(f"{url}#token={token}")
        page.wait_for_url(lambda address: "token" not in address)
        page.goto(f"{url}/#/data?space=s&collection=r")
        page.get_by_role("link", name="a//b", exact=True).wait_for()
        checks.equal([one for one in requested if not one.startswith(url)], [],
                     "the dashboard stays under its path")


def test(checks):
    with Place("http-generated") as place:
        api = Api(checks, place)
        api.fill()
        proxy = copy.copy(api)
        with nginx(place, api) as proxy.port:
            url = f"http://127.0.0.1:{proxy.port}/mesh"
            keys(checks, api, proxy)
            place.write("openapi.json", proxy.get("/mesh/openapi.json").body)
            python_client(checks, place, url, api.admin)
            typescript_client(place, url, api.admin)
            dashboard(checks, url, api.admin)
        checks.equal(api.node.stop(), 0, "the node stops")


if __name__ == "__main__":
    main(test)
