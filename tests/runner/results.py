# SPDX-License-Identifier: Apache-2.0
"""The results and durations of earlier runs."""

import contextlib
import dataclasses
import enum
import hashlib
import json
import os
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

# Other files at the top, such as the redirected output of a run, are not sources.
SOURCES = (".ci", ".clang-*", "*.md", "*.py", "*.toml", "*.in", "LICENSE", "Makefile", "bench",
           "bindings", "cmake", "deploy", "docs", "examples", "include", "lib", "mk", "pkgconfig",
           "programs", "tests")
GENERATED = ("__pycache__", ".egg-info", ".hypothesis", "node_modules", ".swp", "~")
SETTINGS = ("CC", "CXX", "CFLAGS", "CPPFLAGS", "LDFLAGS", "HTTP")
# The elapsed and CPU seconds of the long jobs, which schedule the first run in a checkout.
DURATIONS = Path("tests/durations.json")
LONG_S = 4


class Status(enum.StrEnum):
    PASSED = "ok"
    SKIPPED = "skip"
    FAILED = "FAIL"
    BLOCKED = "blocked"  # A job that this one needs has failed.


FAILURES = (Status.FAILED, Status.BLOCKED)


@dataclasses.dataclass
class Result:
    status: Status
    reason: str = ""
    seconds: float = 0
    cpu_seconds: float = 0


class Duration(NamedTuple):
    seconds: float = 1
    cpu_seconds: float = 1


def fingerprint(variables: Iterable[str]) -> str:
    """A hash of the sources and of the settings that change a job's result. It covers the
    modification times, because a job may have tested an edit that was then reverted."""
    settings = sorted(item for item in os.environ.items()
                      if item[0] in SETTINGS or item[0].startswith(("MESHSYNC_", "FUZZ_")))
    digest = hashlib.sha256(repr((sorted(variables), settings)).encode())
    tops = [top for pattern in SOURCES for top in Path().glob(pattern)]
    for path in sorted(path for top in tops for path in (top, *top.rglob("*"))):
        if (path.is_file() and path != DURATIONS
                and not any(part.endswith(GENERATED) for part in path.parts)):
            digest.update(repr((str(path), path.stat().st_mtime_ns)).encode())
            digest.update(hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def saved_durations() -> dict[str, Duration]:
    saved = json.loads(DURATIONS.read_text()) if DURATIONS.exists() else {}
    return {name: Duration(*times) for name, times in saved.items()}


class History:
    """The latest result of each job of a plan. Each result is written at once, so that it
    survives an interrupted run."""

    def __init__(self, folder: Path, sources: str) -> None:
        self.path = folder / "results.jsonl"
        self.sources = sources
        self.latest: dict[str, tuple[str, Result]] = {}
        lines = {}
        for line in self.path.read_bytes().splitlines() if self.path.exists() else ():
            with contextlib.suppress(ValueError, TypeError):  # A crash can cut a line short.
                name, tested, status, *rest = json.loads(line)
                self.latest[name] = tested, Result(Status(status), *rest)
                lines[name] = line + b"\n"
        self.path.write_bytes(b"".join(lines.values()))

    def add(self, name: str, result: Result) -> None:
        self.latest[name] = self.sources, result
        with self.path.open("a") as file:
            print(json.dumps([name, self.sources, *dataclasses.astuple(result)]), file=file)

    def passed(self) -> set[str]:
        """The jobs that passed with the present sources and settings."""
        return {name for name, (tested, result) in self.latest.items()
                if tested == self.sources and result.status == Status.PASSED}

    def failed(self) -> set[str]:
        return {name for name, (_, result) in self.latest.items() if result.status in FAILURES}

    def durations(self) -> dict[str, Duration]:
        return saved_durations() | {name: Duration(result.seconds, result.cpu_seconds)
                                    for name, (_, result) in self.latest.items()
                                    if result.status == Status.PASSED}

    def save_durations(self, names: set[str]) -> None:
        lines = [f"{json.dumps(name)}: [{seconds:.0f}, {cpu_seconds:.1f}]"
                 for name, (seconds, cpu_seconds) in sorted(self.durations().items())
                 if seconds >= LONG_S and name in names]
        DURATIONS.write_text("{\n" + ",\n".join(lines) + "\n}\n")
