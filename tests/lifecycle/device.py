# SPDX-License-Identifier: Apache-2.0
"""A device: one real node behind its three public interfaces, and the model's record of it."""

import contextlib
import glob
import http.client
import importlib
import json
import os
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any

from model import Fact
from shell import Mismatch, Reply, Shell, expect

SECRET = "msk_" + "lifecycle0" * 4 + "abc"  # The operator's API token, and the secret of stores.
INCOMPLETE = 6  # The exit code for an archive that is usable, while a folder waits for its user.
DISK_BYTES = 96 << 20
LINK_IDLE_S = 3  # The node closes an idle connection much later than this.
# A command that commits makes about this many of each system call.
KILL_POINTS = {"pwrite64": 20, "fdatasync": 7, "fsync": 6, "unlinkat": 5}


class Device:
    def __init__(self, shell: Shell, name: str, role: str) -> None:
        self.shell, self.name, self.role = shell, name, role
        self.id = ""
        self.disk = f"{name}/disk"
        self.home = f"{self.disk}/node"
        self.config = f"{name}/conf"
        self.log = Path(name, "log")
        self.address, self.http_address = shell.reserve_address(), shell.reserve_address()
        self.process: subprocess.Popen[bytes] | None = None
        self._reader: Any = None
        self._link = http.client.HTTPConnection(self.http_address, timeout=3 * shell.patience_s)
        self._link_expiry = 0.0
        self.encrypted = False
        self.ahead_s = 0  # The error of its clock, for the processes that start from now on.

        self.knows: set[Fact] = set()  # It certainly has these. After a sync, it has no others.
        self.lost: set[Fact] = set()  # It had these before its store was replaced.
        self.exposed = False  # It has been online since the last sync.
        self.recovering = False  # It is new, restored, repaired or rejoining, and has not synced.
        self.inviter: Device | None = None  # Set until it has been admitted.
        self.old_id = ""  # Set from a key rotation until the old key is revoked.
        self.backup: tuple[set[Fact], bool] | None = None  # `knows` and `encrypted` at that time.

        shell.mkdir(self.disk)
        if shell.can_mount:
            shell.run("mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES},mode=700", name, self.disk)
            shell.callback(subprocess.run, ["umount", "--lazy", self.disk])
        shell.append(self.config, f"[http]\nlisten = {self.http_address}\ntoken_file = ../secret\n")
        shell.callback(self._end)

    def __repr__(self) -> str:
        return self.name

    @property
    def writes(self) -> bool:
        return self.role != "reader"

    @property
    def manages(self) -> bool:
        """Whether it may also tag, invite and erase."""
        return self.role in ("member", "admin")

    def _argv(self, line: str) -> list[str]:
        # The commands for pushed paths read the store themselves, even beside a running node.
        opens = not self.process or line.startswith(("push ", "pull ", "log "))
        unlock = ["--secret-file", "secret"] if self.encrypted and opens else []
        return [*self._clock(), "meshnode", "-d", self.home, "--json", *shlex.split(line), *unlock]

    def _clock(self) -> list[str]:
        """Files keep their true times, so that a directory has a clock of its own."""
        if not self.ahead_s:
            return []
        [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        return ["env", f"LD_PRELOAD={library}", f"FAKETIME={self.ahead_s:+}", "NO_FAKE_STAT=1",
                "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0"]

    def cli(self, line: str, stdin: str = "", check: bool = True) -> Reply:
        return self.shell.run(*self._argv(line), stdin=stdin, check=check)

    def bundle(self, arguments: str) -> None:
        """Creates a bundle. The features check later that folders settle and files arrive."""
        line = f"bundle create lab {arguments}"
        reply = self.cli(line, check=False)
        # A change may have arrived without the bytes of its file.
        if "FILE_UNREADABLE" in reply.text and self.cli("content info lab")["missing"]:
            self.cli(f"{line} --anyway")
        # A device that has not heard of the requester, or of its ticket, cannot answer it.
        elif reply.code == 5 and re.search("not a known member;|ticket is unknown;", reply.text):
            self.bundle(arguments.replace("--since request", ""))
        elif reply.code not in (0, INCOMPLETE):
            raise Mismatch(f"the bundle of {self} failed: {reply.text}")

    def cli_killed(self, line: str, random: Random, stdin: str = "", check: bool = True) -> bool:
        """Kills a command at a random system call. Returns True if it has succeeded before."""
        call = random.choice([*KILL_POINTS])
        count = random.randint(1, KILL_POINTS[call])
        return self.shell.run("strace", "-f", "-o", "/dev/null", f"--trace={call}",
                              f"--inject={call}:signal=KILL:when={count}", *self._argv(line),
                              stdin=stdin, check=check, may_die=True).code == 0

    def cli_paused(self, line: str, at: int, meanwhile: Callable[[], None]) -> tuple[Reply, bool]:
        """Suspends a command at a thread's nth fdatasync(). Also returns whether it got there."""
        trace, output, errors = (Path(self.name, name) for name in ("trace", "stdout", "stderr"))
        argv = ["strace", "-f", "-o", str(trace), "--trace=fdatasync",
                f"--inject=fdatasync:signal=STOP:when={at}", *self._argv(line)]
        self.shell.note(f"setsid {shlex.join(argv)} & paused=$!; sleep 1")
        trace.write_text("")
        with output.open("w") as out, errors.open("w") as err:
            process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=out, stderr=err,
                                       start_new_session=True)

        def send(how: signal.Signals) -> bool:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, how)
            return process.poll() is not None

        try:
            self.shell.until(lambda: expect(f"{line} has paused or ended", process.poll()
                                            is not None or "stopped by" in trace.read_text(), True))
            has_paused = process.poll() is None
            meanwhile()
            self.shell.note("while kill -CONT -$paused; do sleep 0.1; done")  # Each thread pauses.
            self.shell.until(lambda: expect(f"{line} has ended", send(signal.SIGCONT), True))
        finally:
            if process.poll() is None:
                send(signal.SIGKILL)
                process.wait()
        return Reply(process.returncode, output.read_bytes(), errors.read_text()), has_paused

    def python(self, statements: str, **names: Any) -> Any:
        """Runs statements on `space` with the Python package, and returns their `result`."""
        options = "client=True" if self.process else "network=False"
        options += ', secret_file="secret"' if self.encrypted else ""
        program = (f'import meshsync\nwith meshsync.open("{self.home}", {options}) as node:\n'
                   f'    space = node.space("lab")\n    {statements}')
        self.shell.note(f"python3 -c {shlex.quote(program)}")
        exec(program, names)
        return names.get("result")

    def reader(self) -> Any:
        """A read-only Python node. It keeps its query views until the device stops."""
        self._reader = self._reader or importlib.import_module("meshsync").open(
            self.home, read_only=True, secret_file="secret" if self.encrypted else None)
        return self._reader

    def _disconnect(self) -> None:
        self._link.close()
        if self._reader:
            self._reader.close()
        self._reader = None

    def http(self, path: str, method: str = "GET", body: str | None = None, token: str = SECRET,
             check: bool = True) -> Reply:
        """Sends a request about the space. The transcript omits reads."""
        self._require_alive()
        path = f"/v1/spaces/lab/{path}"
        if method != "GET":
            self.shell.note(shlex.join(["curl", "--oauth2-bearer", token, "-X", method,
                                        *(["--json", body] if body else []),
                                        self.http_address + path]))
        if time.monotonic() > self._link_expiry:
            self._link.close()
        self._link_expiry = time.monotonic() + LINK_IDLE_S
        self._link.request(method, path, body, {"Authorization": f"Bearer {token}",
                                                "Content-Type": "application/json"})
        response = self._link.getresponse()
        reply = Reply(response.status, response.read())
        if check and reply.code != 200:
            raise Mismatch(f"{self}: {method} {path}: {reply.code} {reply.text}")
        return reply

    def scan(self, collection: str, at: str = "") -> dict[str, Any]:
        reply = self.http(f"collections/{collection}/keys" + (f"?at={at}" if at else ""))
        return {row["key"]: row["value"] for row in reply.rows}

    def members(self, collection: str, key: str) -> set[str]:
        reply = self.http(f"collections/{collection}/keys/{key}", check=False)
        return set() if reply.code == 404 else {row["element"] for row in reply.rows}

    def commit(self, op: str, collection: str, key: str, value: str | None = None) -> str:
        """Commits one operation, without a new process if the node runs. Returns the version."""
        if not self.process:
            return str(self.cli(f"{op} lab {collection} {key} {value or ''}")["version"])
        line = {"op": op, "collection": collection, "key": key}
        line |= {"value": value} if value else {}
        return str(self.http("txn", "POST", json.dumps([line]))["version"])

    def start(self, options: str = "") -> None:
        argv = self._argv(f"run --config {self.config} --no-remember --exchange none {options}")
        self.shell.note(f"{shlex.join(argv)} & {self}=$!; sleep 1")
        output = Path(self.name, "output")
        with output.open("w") as out, self.log.open("a") as log:
            self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=out, stderr=log)

        def is_ready() -> None:
            self._require_alive()
            expect(f"{self} is ready", '"ready"' in output.read_text(), True)

        self.shell.until(is_ready)

    def _require_alive(self) -> None:
        if self.process and self.process.poll() is not None:
            raise ChildProcessError(f"{self} has ended with status {self.process.returncode}")

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self._disconnect()
        if self.process:
            self.shell.note(f"kill -{how.name[3:]} ${self}; wait ${self}")
            self.process.send_signal(how)
            status = self.process.wait(3 * self.shell.patience_s)
            self.process = None
            expect(f"the exit status of {self}", status, 0 if how == signal.SIGTERM else -how)

    def _end(self) -> None:
        self._disconnect()
        if self.process:
            self.process.kill()
            self.process.wait()
