# SPDX-License-Identifier: Apache-2.0
"""Shared code for the tests of meshnode-s3. MESHSYNC_S3_SERVER selects Minio or SeaweedFS."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import subprocess
import sys
import threading
import time
import traceback
import urllib.parse
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / name) for name in ("e2e", "support")]

import s3_servers  # noqa: E402
import support  # noqa: E402
from s3_proxy import Proxy  # noqa: E402

CLIENT = Path(support.MESHNODE).with_name("s3-client")
SERVER = getattr(s3_servers, os.environ.get("MESHSYNC_S3_SERVER", "Minio"))
WAIT_SECONDS = s3_servers.WAIT_SECONDS
MIB = 1 << 20
STATUS = {0: "OK", -1: "INVALID", -2: "NOT_FOUND", -3: "EXISTS", -6: "CONFLICT", -10: "BUSY",
          -11: "TIMEOUT", -12: "CANCELLED", -101: "IO", -109: "RESOURCE", -203: "REFUSED"}
NUMBERS = itertools.count()


def noise(size, seed=1):
    return random.Random(seed).randbytes(size)


def children(pid):
    """The ids of the meshnode-s3 processes that a process has started."""
    found = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            name, _, rest = path.read_text().rpartition(") ")
            if name.endswith("(meshnode-s3") and rest.split()[1] == str(pid) and rest[0] != "Z":
                found.append(int(path.parent.name))
    return found


def ended(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "Z"
    except OSError:
        return True


class Gate:
    """A rule for the proxy that holds requests until it is opened."""

    def __init__(self):
        self.arrivals, self.opened = threading.Semaphore(0), threading.Event()

    def __call__(self, _):
        self.arrivals.release()
        self.opened.wait()

    def wait(self, count=1):
        for _ in range(count):
            if not self.arrivals.acquire(timeout=WAIT_SECONDS):
                raise TimeoutError("the request did not arrive")


class Failure(Exception):
    def __init__(self, status, message):
        super().__init__(f"{status}: {message}")
        self.status, self.message = status, message


class Client:
    """A process of tests/s3/client.c. Any thread may call it, and an error raises Failure."""

    def __init__(self, case, url, environment, program=CLIENT):
        self.case, self.futures = case, {}
        self.log = case.folder / f"log-{next(NUMBERS)}"
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen([program, url], env=environment, text=True, stderr=log,
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        threading.Thread(target=self.receive, daemon=True).start()

    def receive(self):
        for line in self.process.stdout:
            number, status, *words = map(urllib.parse.unquote, line.rstrip("\n").split("\t"))
            future = self.futures.pop(int(number))
            if status == "0":
                future.set_result(words)
            else:
                future.set_exception(Failure(STATUS.get(int(status), status), words[0]))
        for future in self.futures.values():
            future.set_exception(Failure("ENDED", self.log.read_text()))

    def start(self, *words):
        number = next(NUMBERS)
        future = self.futures[number] = concurrent.futures.Future()
        line = "\t".join(urllib.parse.quote(str(word)) for word in (number, *words))
        os.write(self.process.stdin.fileno(), f"{line}\n".encode())
        return future

    def call(self, *words):
        return self.start(*words).result(WAIT_SECONDS)

    def put(self, name, data, command="put"):
        self.call(command, name, self.case.file(data))

    def read(self, *words):
        path = self.case.file(b"")
        self.call(*words, path)
        return path.read_bytes()

    def get(self, name, offset=0, length=MIB):
        return self.read("get", name, offset, length)

    def list(self, prefix="", *more):
        words = self.call("list", prefix, *more)
        return sorted(zip(words[::2], map(int, words[1::2])))

    def counters(self):
        return dict(zip(("requests", "retries", "throttled"), map(int, self.call("counters"))))

    def close(self):
        """Fails if either program printed anything, such as a secret or a sanitizer's report."""
        if self.process.poll() is None:
            self.call("cancel")
            self.process.stdin.close()
            self.case.checks.equal(self.process.wait(WAIT_SECONDS), 0, "the client's exit code")
        self.case.checks.equal(self.log.read_text(), "", "the client's standard error")


class Case(contextlib.ExitStack):
    """A prefix, a folder and a fault proxy for one test case."""

    def __init__(self, checks, place, server, name):
        super().__init__()
        self.checks, self.place, self.server, self.name = checks, place, server, name
        self.folder = Path(place.path(name))
        self.folder.mkdir()
        self.proxy = self.enter_context(Proxy(server.port))

    def file(self, data):
        path = self.folder / str(next(NUMBERS))
        path.write_bytes(data if isinstance(data, bytes) else data.encode())
        return path

    def key(self, name=""):
        return f"{self.name}/{name}"

    def environment(self, **more):
        """Sends requests through the fault proxy. A value of None removes a variable."""
        variables = {**{name: value for name, value in os.environ.items()
                        if not name.startswith("AWS_") and not name.lower().endswith("_proxy")},
                     "HOME": self.folder, **self.server.environment(self.proxy.endpoint), **more}
        return {name: str(value) for name, value in variables.items() if value is not None}

    def client(self, query="", url=None, program=CLIENT, **variables):
        client = Client(self, (url or self.server.url(self.name)) + query,
                        self.environment(**variables), program)
        self.callback(client.close)
        return client

    def gate(self):
        gate = Gate()
        self.callback(gate.opened.set)
        return gate

    def equal(self, got, wanted, what):
        self.checks.that(got == wanted, f"{self.name}: {what}",
                         f"got {got!r:.300}, wanted {wanted!r:.300}")

    def fails(self, status, text, function, *arguments):
        try:
            got = f"the result {function(*arguments)!r:.100}"
        except Failure as failure:
            got = str(failure)
        self.checks.that(got.startswith(f"{status}: ") and text in got
                         and s3_servers.SECRET_KEY not in got,
                         f"{self.name}: {status} with '{text}'", got)


def run(checks, cases, last=()):
    """Runs the cases at once on one server, and then each of `last`, which may kill the server.
    Words on the command line select cases."""
    def one(function):
        if not any(word in function.__name__ for word in sys.argv[1:] or [""]):
            return
        begin = time.monotonic()
        try:
            with Case(checks, place, server, function.__name__) as case:
                function(case)
        except Exception:
            checks.that(False, function.__name__, traceback.format_exc())
        print(f"{function.__name__}: {time.monotonic() - begin:.1f} s", flush=True)

    with support.Place("s3") as place, SERVER() as server:
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(one, cases))
        for function in last:
            one(function)
