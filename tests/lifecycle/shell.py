# SPDX-License-Identifier: Apache-2.0
"""Runs commands and edits files in the current directory, and keeps a transcript of both."""

import contextlib
import dataclasses
import functools
import json
import shlex
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")


class Mismatch(Exception):
    """The product does not do what the model expects."""


def expect(subject: str, found: object, expected: object) -> None:
    if found != expected:
        raise Mismatch(f"{subject}: found {found!r:.900}, expected {expected!r:.900}")


def file_of(word: str) -> bytes:
    """The content that a word such as "value-7-x" stands for. Its size identifies it too."""
    number = int(word.split("-")[1])
    return f"{word}\n".encode() * (20 + number + (9000 if number % 8 == 0 else 0))


def word_of(content: bytes) -> str:
    word = content.partition(b"\n")[0].decode(errors="replace")
    with contextlib.suppress(ValueError, IndexError):
        if content == file_of(word):
            return word
    return f"{len(content)} damaged bytes"


@functools.cache
def word_of_size(size: int) -> str:
    words = (f"value-{number}-x" for number in range(1000))
    return next((word for word in words if len(file_of(word)) == size), f"{size} unknown bytes")


@dataclasses.dataclass(frozen=True)
class Reply:
    """The exit code of a command or the status of a request, with its output."""

    code: int
    body: bytes
    errors: str = ""

    @property
    def rows(self) -> list[Any]:
        return [json.loads(line) for line in self.body.splitlines()]

    @property
    def text(self) -> str:
        return (self.body.decode(errors="replace") + self.errors).strip()

    def __getitem__(self, key: str) -> Any:
        return self.rows[-1][key]


class Shell(contextlib.ExitStack):
    """Leaving the context releases the processes, ports and mounts of a sequence."""

    def __init__(self, patience_s: float, can_mount: bool) -> None:
        super().__init__()
        self.patience_s = patience_s
        self.is_patient = True  # Otherwise the first mismatch ends a wait.
        self.can_mount = can_mount
        self.transcript: list[str] = []

    def note(self, line: str) -> None:
        self.transcript.append(line)

    def run(self, *argv: str, stdin: str = "", check: bool = True, may_die: bool = False) -> Reply:
        line = (f"printf %s {shlex.quote(stdin)} | " if stdin else "") + shlex.join(argv)
        self.note(line)
        done = subprocess.run(argv, input=stdin.encode(), capture_output=True,
                              timeout=3 * self.patience_s)
        reply = Reply(done.returncode, done.stdout, done.stderr.decode(errors="replace"))
        if may_die and reply.code == -signal.SIGKILL:
            check = False
        elif reply.code < 0:
            raise ChildProcessError(f"{line}: died of signal {-reply.code}: {reply.errors}")
        if reply.code != 0:
            self.transcript[-1] += f"  # exit {reply.code}"
            if check:
                raise Mismatch(f"{line}: {reply.text}")
        return reply

    def append(self, path: str, text: str) -> None:
        self.note(f"printf %s {shlex.quote(text)} >> {path}")
        with open(path, "a") as file:
            file.write(text)

    def save(self, path: str, word: str) -> None:
        content = file_of(word)
        self.note(f"yes {word} | head -c {len(content)} > {shlex.quote(path)}")
        Path(path).write_bytes(content)

    def remove(self, path: str) -> None:
        self.note(f"rm -f {shlex.quote(path)}")
        Path(path).unlink(missing_ok=True)

    def mkdir(self, path: str) -> None:
        self.note(f"mkdir -p {path}")
        Path(path).mkdir(parents=True, exist_ok=True)

    def move(self, path: str, target: str) -> None:
        self.note(shlex.join(["mv", path, target]))
        Path(path).rename(target)

    def reserve_address(self) -> str:
        """The port stays bound, so that no other test gets it while its node is stopped."""
        holder = self.enter_context(socket.socket())
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return f"127.0.0.1:{holder.getsockname()[1]}"

    def until(self, attempt: Callable[[], T], between: Callable[[], None] = lambda: None) -> T:
        """Repeats an attempt until it matches the model. The transcript omits most repetitions."""
        end, pause_s = time.monotonic() + self.patience_s, 0.01
        failures = 0
        while True:
            is_last, length = time.monotonic() > end, len(self.transcript)
            try:
                if failures:
                    between()
                return attempt()
            except Mismatch:
                if is_last or not self.is_patient:
                    raise
            failures += 1
            if failures > 3:
                del self.transcript[length:]
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, 0.5)
