# SPDX-License-Identifier: Apache-2.0
"""Follows a page as a reader would, in one shell and one Python interpreter."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

WAIT_SECONDS = 180  # Only a failing example waits this long.
# A command that may keep running. The reader would start it in a terminal of its own.
SERVER = re.compile(r"(meshnode (?:-d \S+ )?(?:run|share|demo --ui)\b[^#&]*)")
SERVING = re.compile(r"^ready|The data is served|#token=", re.MULTILINE)
# The secrets that a reader copies from the output, by the names of their placeholders.
SECRETS = {"TICKET": r"\bmst\d[\w-]+", "KEY": r"\bmsk\d[\w-]+", "RECOVERY": r"\bmsr\d[\w-]+"}
SHELL = r"""
set -o pipefail
on() { mkdir -p "$TOP/$1" && cd "$TOP/$1" && HOME=$PWD; }
stop() { for job in $(jobs -pr); do kill "$job"; done; wait; }
while read -r step; do
    source "$step" </dev/null >"$step.out" 2>"$step.err"
    echo $?
done
"""
PYTHON = """
import contextlib, sys, traceback
scope = {"__name__": "__main__"}
for step in map(str.strip, sys.stdin):
    with open(step + ".out", "w") as out, open(step + ".err", "w") as err, open(step) as code:
        try:
            with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
                exec(code.read(), scope)
            status = 0
        except Exception:
            traceback.print_exc(file=err)
            status = 1
    print(status, flush=True)
"""


class Step:
    """A piece of code, and the files that receive its output."""

    def __init__(self, path: Path) -> None:
        self.path, self.code = path, 0

    def read(self, suffix: str) -> str:
        return self.path.with_suffix(suffix).read_text(errors="replace")

    def __str__(self) -> str:
        return (f"{self.read('')}\nexit {self.code}\n{self.read('.out')[-1000:]}"
                f"{self.read('.err')[-2000:]}")


class Session(contextlib.ExitStack):
    def __init__(self, folder: Path, variables: dict[str, str]) -> None:
        super().__init__()
        self.folder, self.home, self.steps = folder, folder / "home", 0
        self.home.mkdir()
        self.variables = {**variables, "HOME": str(self.home), "TOP": str(folder)}
        self.interpreters: dict[str, subprocess.Popen[str]] = {}
        self.has_servers = False

    def start(self, language: str) -> subprocess.Popen[str]:
        argv = ["bash", "-c", SHELL] if language == "sh" else [sys.executable, "-c", PYTHON]
        process = self.enter_context(subprocess.Popen(
            argv, cwd=self.home, env=self.variables, text=True, bufsize=1, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, start_new_session=True))
        self.callback(os.killpg, process.pid, signal.SIGKILL)
        return process

    def run(self, language: str, code: str) -> Step:
        if language not in self.interpreters:
            self.interpreters[language] = self.start(language)
        process = self.interpreters[language]
        assert process.stdin and process.stdout
        self.steps += 1
        step = Step(self.folder / f"step-{self.steps}")
        step.path.write_text(code)
        print(step.path, file=process.stdin)
        step.code = int(process.stdout.readline() or -1)
        return step

    def command(self, text: str) -> Step:
        """Runs a shell command until it ends or serves, and keeps the secrets that it prints."""
        server = SERVER.match(text)
        step = self.serve(server[1]) if server else self.run("sh", text)
        for name, pattern in SECRETS.items():
            if secret := re.search(pattern, step.read(".out") + step.read(".err")):
                self.run("sh", f"{name}={shlex.quote(secret[0])}")
        return step

    def serve(self, text: str) -> Step:
        step = self.run("sh", f"{text} &")
        deadline = time.monotonic() + WAIT_SECONDS
        while not SERVING.search(step.read(".out") + step.read(".err")):
            if self.run("sh", "kill -0 $!").code != 0:
                step.code = self.run("sh", "wait $!").code
                return step
            if time.monotonic() > deadline:
                step.code = -1
                return step
            time.sleep(0.05)
        self.has_servers = True
        return step
