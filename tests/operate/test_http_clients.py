#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The HTTP guide works as written, schemathesis finds no fault, and TLS and the limits hold."""

import contextlib
import os
import re
import socket
import ssl
import subprocess
import sys
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from http_support import Api, C, S, aborted, next_event, status_of  # noqa: E402
from support import MESHNODE, ROOT, Place, main, until  # noqa: E402

ENVIRONMENT = {**os.environ, "no_proxy": "*",
               "PATH": f"{Path(MESHNODE).parent}:{os.environ['PATH']}"}


def run(place, *argv):
    return subprocess.run(argv, cwd=place.folder, text=True, timeout=400, check=False,
                          env={**ENVIRONMENT, "MESHNODE_DIR": place.path("guide")},
                          stdin=subprocess.DEVNULL, capture_output=True)


def guide(checks, place):
    text = Path(ROOT, "docs/guides/http.md").read_text(encoding="utf-8")
    place.write("shop.mjs", Path(ROOT, "examples/shop.mjs").read_text(encoding="utf-8"))
    with socket.socket() as reserved:  # Bound but not listening, so only the node can take it.
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        script = "".join(re.findall(r"```sh\n(.*?)```", text, re.DOTALL))
        done = run(place, "timeout", "300", "sh", "-ec", "trap 'kill $!; wait' EXIT\n" +
                   script.replace("8701", str(reserved.getsockname()[1])))
    checks.that(done.returncode == 0, "the guide runs", done.stdout + done.stderr)
    lines = iter(done.stdout.splitlines())
    for shown in re.findall(r"^# (.*)", script, re.MULTILINE):
        pattern = ".*".join(map(re.escape, shown.split("...")))
        checks.that(any(re.fullmatch(pattern, line) for line in lines), f"it prints {shown}")


def schemathesis(checks, place, api):
    venv = Path(ROOT, "build", "venv-schemathesis")
    if not (venv / "bin/st").exists():
        subprocess.run([sys.executable, "-m", "venv", venv], check=True)
        subprocess.run([venv / "bin/pip", "install", "-q", "--no-compile", "schemathesis==4.32.5"],
                       check=True)
    # Random names would give only 404. Streams and waits must end, and a wait may time out.
    place.write("schemathesis.toml", """
        [parameters]
        "path.space" = "s"
        "path.collection" = "r"
        "query.timeout" = "1ms"
        [checks.not_a_server_error]
        expected-statuses = ["2xx", "3xx", "4xx", "504"]
        [[operations]]
        include-operation-id = ["get", "download", "history", "holders"]
        parameters = { "path.key" = "k" }
        [[operations]]
        include-operation-id = "profile"
        parameters = { "query.source" = "t" }
        [[operations]]
        include-operation-id = "drift"
        parameters = { "query.from" = "t", "query.to" = "t@k" }
        [[operations]]
        include-operation-id = "diff"
        parameters = { "query.from" = "k" }""")
    done = run(place, venv / "bin/st", "run", api.url + "/openapi.json", "--seed=1", "--no-color",
               f"--header=Authorization: Bearer {api.admin}", "--exclude-operation-id=events",
               "--phases=" + os.environ.get("HTTP_PHASES", "fuzzing"),
               "--max-examples=" + os.environ.get("HTTP_EXAMPLES", "10"),
               "--suppress-health-check=all", "--request-timeout=120", "--generation-database=none",
               "--checks=not_a_server_error,status_code_conformance,content_type_conformance,"
               "response_schema_conformance,unsupported_method,ignored_auth")
    checks.that(done.returncode == 0, "schemathesis", done.stdout + done.stderr)
    print(*re.findall(r"\d+ generated.*", done.stdout))


def tls(checks, place, api):
    for name in ("first", "renewed"):
        run(place, "openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt",
            "ec_paramgen_curve:P-256", "-subj", "/CN=localhost", "-keyout", name + ".key", "-out",
            name + ".pem").check_returncode()
        certificate = f"cert_file = {place.path(name)}.pem\n"
        checks.equal(api.reload(f"{certificate}key_file = {place.path(name)}.key").code, 0, name)
        api.tls = ssl.create_default_context(cafile=place.path(name + ".pem"))
        data = os.urandom(3 << 20)
        with api.open("GET", S + "/events") as stream:
            api.put(f"{C}/r/files/{name}", data)
            checks.equal([next_event(stream) for _ in range(2)][1][1]["key"], name, "an event")
        checks.that(api.get(f"{C}/r/files/{name}").body == data, "a file over TLS")
    checks.that("key_file" in api.reload(f"{certificate}key_file = {place.path('first.key')}").err,
                "the key of another certificate is refused")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        checks.that("in use" in api.reload("", taken.getsockname()[1]).err, "so is a port in use")
    api.get(S)
    place.write(api.config, "[http]\n")
    checks.equal(api.node.run("reload").code, 0, "a reload turns the API off")
    with contextlib.suppress(ConnectionRefusedError):
        checks.that(False, "its port is closed", api.ask("GET", S))


def faults(checks, place):
    api = Api(checks, place, "small")
    api.node.stop()
    api.start("[node]\ncontent_bytes_max = 16MiB")
    api.fill()
    data = os.urandom(6 << 20)
    api.put(C + "/r/files/damaged", data)
    api.expect(507, "PUT", C + "/r/files/large", (os.urandom(1 << 20) for _ in range(100)))
    api.expect(404, "GET", C + "/r/files/large")
    stored, = (path for path in Path(api.get(S + "/content").json()["directory"]).rglob("*")
               if path.is_file() and path.stat().st_size == len(data))
    stored.chmod(0o600)
    with stored.open("r+b") as file:
        file.seek(5 << 20)
        file.write(bytes(100))
    part = aborted(api.open("GET", C + "/r/files/damaged?timeout=1ms"))
    checks.that(part and data.startswith(part), "a download is aborted before a damaged byte")
    checks.equal(api.node.stop(), 0, "the node stops")


def memory(api):
    status = Path(f"/proc/{api.node.process.pid}/status").read_text(encoding="ascii")
    return int(re.search(r"RssAnon:\s*(\d+)", status)[1]) * 1024


def limits(checks, api):
    with contextlib.ExitStack() as stack:
        def stream():
            with contextlib.ExitStack() as attempt:
                status = status_of(attempt.enter_context(api.send(f"GET {S}/events", "\r\n")))
                return status == 200 and stack.push(attempt.pop_all())
        checks.that(all(until(stream, 60) for _ in range(192)), "192 streams")
        api.expect(503, "GET", S + "/events")
        api.expect(503, "PUT", C + "/r/files/x", "x")
        api.get(C + "/r/keys")
        statuses = [status_of(stack.enter_context(api.send(f"GET {S}", "\r\n"))) for _ in range(70)]
        checks.equal((statuses[0], statuses[-1]), (200, 503), "more than 256 connections")
        burst = [stack.enter_context(api.send(f"GET {S}", "")) for _ in range(80)]
        for sock in reversed(burst):
            sock.sendall(b"\r\n")
        checks.that({status_of(sock) for sock in burst} <= {200, 503}, "a burst gets answers")
    checks.that(until(lambda: api.ask("GET", C + "/r/files/k").status == 200, 60),
                "clients that leave free their slots")


def test(checks):
    with Place("http") as place:
        # These connections age while the other parts run.
        slow = Api(checks, place, "slow")
        slow.fill()
        for i in range(64):
            slow.put(f"{C}/r/keys/{i}", b"\1" * (128 << 10))  # 48 MiB as JSON.
        checks.equal([row["value"] for row in slow.get(C + "/r/keys?limit=24").lines()].count(
            "\1" * (128 << 10)), 24, "a list that is too large to collect")
        data = os.urandom(8 << 20)
        slow.put(C + "/r/files/slow", data)
        slow.node.stop()
        # AddressSanitizer keeps freed memory, which would look like a backlog.
        with mock.patch.dict(os.environ, ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") +
                             ":quarantine_size_mb=1:detect_stack_use_after_return=0"):
            slow.start()
        before = memory(slow)
        stalled = slow.open("GET", S + "/events?from=start")
        quiet = slow.open("GET", S + "/events")
        download = slow.open("GET", C + "/r/files/slow")
        upload = slow.send(f"PUT {C}/r/files/paused", "Content-Length: 2\r\n\r\na")
        used = slow.send(f"HEAD {S}", "\r\n")
        waiting = slow.send(f"GET {S}/wait?peers=1&timeout=12", "\r\n")
        idle = slow.connect()
        token = slow.token("short", "read", "--expires", "12s")
        expiring = slow.open("GET", S + "/events", token=token)

        guide(checks, place)
        checks.that(memory(slow) - before < 24 << 20, "a stalled reader adds no backlog")
        api = Api(checks, place)
        api.fill()
        limits(checks, api)
        schemathesis(checks, place, api)
        tls(checks, place, api)
        faults(checks, place)

        with stalled, quiet, waiting, idle, download, upload, used:
            checks.equal(idle.recv(1), b"", "an idle connection is closed")
            checks.equal(status_of(waiting), 504, "a long wait is not idle")
            checks.that(aborted(expiring) is not None, "a stream ends when its token expires")
            slow.put(C + "/r/keys/late", "v")
            checks.equal([next_event(quiet) for _ in range(2)][1][1]["key"], "late",
                         "a quiet stream")
            checks.equal((status_of(used), used.recv(1)), (200, b""), "idle after a request")
            checks.that(download.read() == data, "a download outlasts the idle limit")
            upload.sendall(b"b")
            checks.equal(status_of(upload), 200, "and so does an upload")
        checks.equal((api.node.stop(), slow.node.stop()), (0, 0), "the nodes stop cleanly")


if __name__ == "__main__":
    main(test)
