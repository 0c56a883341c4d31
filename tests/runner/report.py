# SPDX-License-Identifier: Apache-2.0
"""Prints one line for each job, the relevant output of failed jobs, and the totals."""

import re
import time
from collections.abc import Iterable
from pathlib import Path

from .jobs import Job
from .results import Result, Status

TAIL_LINES = 40
REPEATED_FAILURES, REPEATED_LINES = 5, 12
QUIET_S = 15  # After this long without output, the running jobs are listed.
CASE_PASSED = "[       OK ]"
# How cmocka and the scripts report a skipped case, and how pytest reports their number.
CASE_SKIPPED = re.compile(r"^(?:SKIP|skipped): |^\[  SKIPPED \] (\d+) test|passed, (\d+) skipped")
DIAGNOSTIC = re.compile(r"^\S.*: (?:error|fatal error|warning):|undefined reference"
                        r"|multiple definition|\*\*\*|^meshsync: |^    On Debian")
SANITIZER = re.compile(r"(?:WARNING|ERROR): \w+Sanitizer")


def excerpt(job: Job, lines: list[str]) -> list[str]:
    """The lines of a failed job's output that most likely show the cause."""
    if job.is_build and (diagnostics := [line for line in lines if DIAGNOSTIC.search(line)]):
        return diagnostics[:TAIL_LINES]
    # The useful part of a sanitizer report is its beginning.
    for at, line in enumerate(lines):
        if SANITIZER.search(line):
            return lines[at:at + TAIL_LINES]
    # Cases that passed must not push an early failure out of view.
    lines = [line for line, after in zip(lines, [*lines[1:], ""], strict=False)
             if not line.startswith(CASE_PASSED) and not after.startswith(CASE_PASSED)]
    earlier = [line for line in lines[:-TAIL_LINES] if line.startswith("FAILED")]
    return earlier[:REPEATED_FAILURES] + lines[-TAIL_LINES:]


def gist(lines: list[str]) -> list[str]:
    """The few lines of an excerpt that are repeated at the end: those from its first failure on."""
    first = next((at for at, line in enumerate(lines) if line.startswith("FAILED")), 0)
    return lines[first:first + REPEATED_LINES]


def skipped_cases(lines: Iterable[str]) -> int:
    return sum(int(match[1] or match[2] or 1) for match in map(CASE_SKIPPED.search, lines) if match)


class Report:
    def __init__(self, log_dir: Path) -> None:
        self.log_dir = log_dir
        self.jobs: dict[Status, list[Job]] = {status: [] for status in Status}
        self.cases_skipped = 0
        self.cpu_seconds = 0.0
        self.begun = self.printed = time.monotonic()

    def log_path(self, job: Job) -> Path:
        return self.log_dir / (re.sub(r"[^A-Za-z0-9_.+-]", "-", job.name) + ".log")

    def output(self, job: Job) -> list[str]:
        try:
            return self.log_path(job).read_text("utf-8", "replace").rstrip().splitlines()
        except FileNotFoundError:
            return []

    def last_line(self, job: Job) -> str:
        return " ".join("".join(self.output(job)[-1:]).split())

    def say(self, line: str) -> None:
        print(line, flush=True)
        self.printed = time.monotonic()

    def quote(self, lines: Iterable[str]) -> None:
        """Prints lines indented, so that none is mistaken for the run's summary line."""
        for line in lines:
            self.say("    | " + line[:300])

    def add(self, job: Job, result: Result) -> None:
        self.jobs[result.status].append(job)
        self.cpu_seconds += result.cpu_seconds
        if result.status == Status.BLOCKED:
            return  # Hundreds of these lines would hide the failure that caused them.
        note = result.reason
        if result.status == Status.PASSED and (cases := skipped_cases(self.output(job))):
            self.cases_skipped += cases
            note = f"skipped cases: {cases}"
        self.say(f"{result.status:<5} {job.name:<50} {result.seconds:6.1f} s "
                 f"{result.cpu_seconds:6.1f} s CPU  {note}".rstrip())
        if result.status == Status.FAILED or job.shows:
            self.quote(excerpt(job, self.output(job)))

    def progress(self, running: Iterable[Job], waiting: int) -> None:
        if time.monotonic() - self.printed >= QUIET_S:
            names = (f"{job.name} ({self.last_line(job)[:60]})" if job.is_build else job.name
                     for job in running)
            self.say(f"...   running: {', '.join(names)}; waiting: {waiting}")

    def counts(self) -> tuple[int, int]:
        """The numbers of passed and failed jobs."""
        return (len(self.jobs[Status.PASSED]),
                len(self.jobs[Status.FAILED]) + len(self.jobs[Status.BLOCKED]))

    def finish(self) -> int:
        """Prints the totals, and returns the exit code."""
        failures, skips = self.jobs[Status.FAILED], self.jobs[Status.SKIPPED]
        for job in failures[:REPEATED_FAILURES]:  # A CI service may keep only the log's end.
            self.say(f"from {self.log_path(job)}:")
            self.quote(gist(excerpt(job, self.output(job))))
        for title, jobs in (("skipped", skips), ("failed", failures)):
            if jobs:
                self.say(f"{title}: " + ", ".join(job.name for job in jobs))
        if blocked := len(self.jobs[Status.BLOCKED]):
            self.say(f"not run, because a job that they need has failed: {blocked}")
        self.say(f"{time.monotonic() - self.begun:.0f} s, {self.cpu_seconds:.0f} s CPU; "
                 f"the output of each job is in {self.log_dir}")
        # .ci/run parses these lines.
        self.say(f"{len(skips)} skipped, and {self.cases_skipped} cases in jobs that passed")
        passed, failed = self.counts()
        self.say(f"{passed} passed, {failed} failed")
        return 1 if failed else 0
