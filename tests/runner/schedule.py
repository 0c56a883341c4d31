# SPDX-License-Identifier: Apache-2.0
"""Runs jobs in parallel, each as soon as the jobs that it needs have passed."""

import math
import signal
import time
from collections.abc import Mapping, Sequence
from select import select

from .jobs import Job
from .load import Load
from .process import Process
from .report import Report
from .results import Duration, History, Result, Status

# Most tests also wait for timers and disks.
SLOTS_PER_PROCESSOR = 2
# A job that computes for less than this share of its time takes half a slot.
IDLE_SHARE = 0.25
# While the jobs in the slots leave this much of a processor idle, short jobs fill the gap. They are
# short so that the load falls again soon if the others resume their work.
GAP_PROCESSORS = 0.5
FILLER_S_MAX = 10
POLL_S = 0.25


def in_order(jobs: Sequence[Job], durations: Mapping[str, Duration]) -> list[Job]:
    """Cheap checks first, then prerequisites, then the longest jobs. Each of the given jobs must
    come after all that it needs."""
    after: dict[str, float] = {}  # The longest chain of jobs that waits for each prerequisite.
    chain: dict[str, float] = {}
    for job in reversed(jobs):
        chain[job.name] = durations.get(job.name, Duration()).seconds + after.get(job.name, 0)
        for need in job.needs:
            after[need.name] = max(after.get(need.name, 0), chain[job.name])
    return sorted(jobs, key=lambda job: (not job.first, job.name not in after, -chain[job.name]))


def slots_of(job: Job, durations: Mapping[str, Duration]) -> float:
    seconds, cpu_seconds = durations.get(job.name, Duration())
    return 0.5 if cpu_seconds < IDLE_SHARE * seconds else 1


class Scheduler:
    def __init__(self, report: Report, history: History, processors: int,
                 fail_fast: bool = False) -> None:
        self.report = report
        self.history = history
        self.processors = processors
        self.load = Load()
        self.slots = SLOTS_PER_PROCESSOR * processors
        self.fail_fast = fail_fast
        self.stopped = ""  # The reason to end early.
        self.done: dict[str, Result] = {}
        self.waiting: list[Job] = []
        self.running: list[Process] = []
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) != signal.SIG_IGN:  # As under nohup.
                signal.signal(number, self.interrupt)

    def interrupt(self, *_: object) -> None:
        self.stopped = "interrupted"

    def record(self, job: Job, result: Result) -> None:
        if result.status == Status.SKIPPED and not result.reason:
            result.reason = self.report.last_line(job)
        self.done[job.name] = result
        self.history.add(job.name, result)
        self.report.add(job, result)
        if self.fail_fast and result.status == Status.FAILED:
            self.stopped = "stopped at the first failure"
        if result.status != Status.PASSED:
            inherited = Status.SKIPPED if result.status == Status.SKIPPED else Status.BLOCKED
            for other in list(self.waiting):
                if any(need.name == job.name for need in other.needs) and other in self.waiting:
                    self.waiting.remove(other)
                    self.record(other, Result(inherited, result.reason))

    def start(self, job: Job) -> None:
        self.waiting.remove(job)
        try:
            self.running.append(Process(job, self.report.log_path(job)))
        except OSError as error:
            self.record(job, Result(Status.FAILED, f"cannot be started: {error}"))

    def is_ready(self, job: Job) -> bool:
        return job.name not in self.done and all(need.name in self.done for need in job.needs)

    def taken(self, durations: Mapping[str, Duration]) -> float:
        return sum(slots_of(process.job, durations) for process in self.running)

    def start_ready(self, durations: Mapping[str, Duration]) -> None:
        for job in list(self.waiting):
            if self.stopped or self.taken(durations) >= self.slots:
                return
            if self.is_ready(job):
                self.start(job)

    def fill_gap(self, durations: Mapping[str, Duration]) -> None:
        """Starts the shortest job beyond the slots, if a processor was idle."""
        busy = self.load.take_sample()
        if (self.stopped or busy > self.processors - GAP_PROCESSORS
                or not self.slots <= self.taken(durations) < self.slots + self.processors):
            return
        job = next(filter(self.is_ready, reversed(self.waiting)), None)
        if job and durations.get(job.name, Duration()).seconds <= FILLER_S_MAX:
            self.start(job)

    def run(self, jobs: Sequence[Job], deadline: float = math.inf) -> int:
        """Runs the result of jobs.complete(). Returns the number of jobs left without a result."""
        durations = self.history.durations()
        self.done, self.waiting = {}, in_order(jobs, durations)
        try:
            while (self.waiting or self.running) and not self.stopped:
                self.fill_gap(durations)
                self.start_ready(durations)
                select(self.running, [], [], POLL_S if self.running else 0)
                for process in [process for process in self.running if process.is_over()]:
                    self.running.remove(process)
                    self.record(process.job, process.end())
                self.report.progress((process.job for process in self.running), len(self.waiting))
                if time.monotonic() > deadline:
                    self.stopped = "stopped at the time limit"
        finally:
            while self.running:
                self.running.pop().end()
        return len(jobs) - len(self.done)
