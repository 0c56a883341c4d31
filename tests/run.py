#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs one of the plans in tests/plan.py. Prints one line per job with its duration, keeps each
job's output in build/logs, shows the last lines of failed jobs, and ends with 'N passed, N
failed'."""

import argparse
import concurrent.futures
import os
import re
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import plan  # noqa: E402  (in this directory)

TAIL_LINES = 40
REPEATED_FAILURES, REPEATED_LINES = 5, 12
SKIPPED, SKIPPED_CODE = "skipped", 77  # Exit code of a test that cannot run on this machine.
FIGURES_LINES = 80
CASE_PASSED = "[       OK ]"
DIAGNOSTIC = re.compile(r"^\S.*: (?:error|fatal error|warning):|undefined reference"
                        r"|multiple definition|\*\*\*")
SANITIZER = re.compile(r"(?:WARNING|ERROR): \w+Sanitizer")
# Removed from the environment, so that a make started here does not act as a sub-make.
MAKE_VARIABLES = ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "MAKEOVERRIDES", "GNUMAKEFLAGS")


class Report:
    """Counts and prints job results. Thread-safe."""

    def __init__(self, log_dir):
        self.log_dir = log_dir
        self.passed = 0
        self.skipped = 0
        self.failed = []
        self.lock = threading.Lock()
        self.groups = []
        self.stopping = threading.Event()  # Set to skip the jobs that have not started.

    def log_path(self, name):
        return os.path.join(self.log_dir, re.sub(r"[^A-Za-z0-9_.+-]", "-", name) + ".log")

    def add(self, job, problem, seconds, cpu_seconds=0.0):
        name = job.name
        row = f"{name:<54} {seconds:8.1f} s {cpu_seconds:7.1f} s CPU"
        with self.lock:
            if problem == SKIPPED:
                self.skipped += 1
                print(f"skip  {row}", flush=True)
                self.quote(tail(self.log_path(name)))
                return
            if problem is None:
                self.passed += 1
                print(f"ok    {row}", flush=True)
                self.quote(figures(self.log_path(name)) if job.shows else [])
                return
            self.failed.append(name)
            print(f"FAIL  {row}  {problem}", flush=True)
            self.quote(tail(self.log_path(name)))

    @staticmethod
    def quote(lines):
        """Prints lines indented, so that none is mistaken for the run's summary line."""
        for line in lines:
            print("    | " + line[:300], flush=True)

    def finish(self):
        for name, seconds in self.groups:
            print(f"group {name:<54} {seconds:8.1f} s")
        for name in self.failed[:REPEATED_FAILURES]:  # A CI service may keep only the log's end.
            print(f"output of {name}:")
            self.quote(tail(self.log_path(name))[:REPEATED_LINES])
        if self.failed:
            print("failed: " + ", ".join(self.failed))
        if self.skipped:
            print(f"skipped because they cannot run on this machine: {self.skipped}")
        # Scripts parse this last line.
        print(f"{self.passed} passed, {len(self.failed)} failed", flush=True)
        return 1 if self.failed else 0


def tail(path):
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            lines = file.read().splitlines()
    except OSError:
        return []
    if os.path.basename(path).startswith("build-"):
        # The build continues after an error, so its diagnostics are more useful than its tail.
        lines = [line for line in lines if DIAGNOSTIC.search(line)] or lines
    # The useful part of a sanitizer report is its beginning.
    for at, line in enumerate(lines):
        if SANITIZER.search(line):
            return lines[at:at + TAIL_LINES]
    # Cases that passed must not push an early failure out of view.
    lines = [line for line, after in zip(lines, [*lines[1:], ""], strict=False)
             if not line.startswith(CASE_PASSED) and not after.startswith(CASE_PASSED)]
    earlier = [line for line in lines[:-TAIL_LINES] if line.startswith("FAILED")]
    return earlier[:REPEATED_FAILURES] + lines[-TAIL_LINES:]


def figures(path):
    """The output of a job that passed, without cmocka's progress lines."""
    with open(path, encoding="utf-8", errors="replace") as file:
        lines = [line.rstrip() for line in file]
    return [line for line in lines if line and not line.startswith("[")][-FIGURES_LINES:]


def kill_group(process):
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


# The running processes, for end_all().
RUNNING = set()
RUNNING_LOCK = threading.Lock()


def end_all():
    with RUNNING_LOCK:
        for process in RUNNING:
            kill_group(process)


def wait_for(process, seconds):
    """Waits for a process and returns (exit code, CPU seconds). The code is None on a timeout."""
    descriptor = os.pidfd_open(process.pid)
    ended = bool(select.select([descriptor], [], [], seconds)[0])
    os.close(descriptor)
    # Kill the group even after success, so that no child process outlives its test.
    kill_group(process)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    return process.returncode if ended else None, usage.ru_utime + usage.ru_stime


def run_job(job, report, scratch, deadline):
    """Runs a job in its own process group and temporary directory, and reports the result."""
    if report.stopping.is_set():
        return
    begun = time.monotonic()
    seconds_left = min(job.timeout_s, deadline - begun)
    if seconds_left <= 1:
        report.add(job, "not run: the plan's time limit was reached", 0)
        return
    folder = tempfile.mkdtemp(prefix="t", dir=scratch)
    for path in (scratch, folder):  # Some tests run commands as another user.
        os.chmod(path, 0o711)
    environment = {key: value for key, value in os.environ.items() if key not in MAKE_VARIABLES}
    environment.update(job.env)
    environment["TMPDIR"] = folder
    problem, cpu_seconds = None, 0.0
    with open(report.log_path(job.name), "wb") as log:
        try:
            process = subprocess.Popen(job.argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       env=environment, start_new_session=True)
        except OSError as error:
            log.write(f"{job.argv[0]}: {error}\n".encode())
            process = None
            problem = "cannot be started"
        if process is not None:
            with RUNNING_LOCK:
                RUNNING.add(process)
            code, cpu_seconds = wait_for(process, seconds_left)
            with RUNNING_LOCK:
                RUNNING.discard(process)
            if code is None:
                problem = f"timed out after {seconds_left:.0f} s"
            elif code == SKIPPED_CODE:
                problem = SKIPPED
            elif code != 0:
                problem = f"signal {-code}" if code < 0 else f"exit code {code}"
    shutil.rmtree(folder, ignore_errors=True)
    report.add(job, problem, time.monotonic() - begun, cpu_seconds)


def run_stage(stage, context, report, scratch, deadline):
    jobs = [job for job in stage.jobs(context) if context.wanted(job.name)]
    begun = time.monotonic()
    # Many tests mostly wait for timers and disks, so each processor gets two jobs.
    with concurrent.futures.ThreadPoolExecutor(max_workers=2 * max(1, context.jobs)) as pool:
        list(pool.map(lambda job: run_job(job, report, scratch, deadline), jobs))
    report.groups.append((stage.name, time.monotonic() - begun))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("plan", choices=sorted(plan.PLANS))
    parser.add_argument("variables", nargs="*", help="VAR=VALUE, passed to every make")
    parser.add_argument("--make", default="make")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 2)
    parser.add_argument("--only", default="", help="run only jobs whose name contains this text")
    args = parser.parse_args()

    os.chdir(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    if stale := plan.stale_names():
        sys.exit("tests/plan.py lists tests that do not exist: " + ", ".join(stale))
    log_dir = os.path.join("build", "logs", args.plan)
    os.makedirs(log_dir, exist_ok=True)
    report = Report(log_dir)
    context = plan.Context(make=args.make, jobs=args.jobs, variables=args.variables,
                           only=args.only)
    chosen = plan.PLANS[args.plan]
    seed = os.environ.setdefault("MESHSYNC_SEED", str(plan.SEED))
    print(f"randomized tests begin with MESHSYNC_SEED={seed}", flush=True)
    deadline = time.monotonic() + chosen.minutes_max * 60
    # Keep this path short: the paths of Unix sockets inside it must fit in 107 bytes.
    scratch = tempfile.mkdtemp(prefix="msy-")
    try:
        for stage in chosen.stages:
            run_stage(stage, context, report, scratch, deadline)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())
