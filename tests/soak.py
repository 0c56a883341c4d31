#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the randomized tests in rounds with new seeds: simulated meshes, property tests, fault
injection, kills of the real binary, connectors, the Python model and the fuzzers. A soak of two
hours or more first runs in full everything that a campaign only samples. It stops when the time is
up or on a signal, and exits with 1 if anything failed. Add any seed that finds a bug to its test as
a fixed case. The packaging tests run once, before the clock starts."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import plan  # noqa: E402  (in this directory)
import run  # noqa: E402

# The test sizes of a full round, which takes about half an hour on two cores. They shrink if less
# than ROUND_SECONDS is left.
ROUND_SECONDS = 600
ROUND = {"swarm": 60, "kills": 100, "seconds": 14, "deep_seconds": 60, "fuzz_seconds": 30}
ROUND_SEEDS = 1000000  # More seeds than any round uses.
FOREVER = 10 ** 9  # Seconds.
# The exhaustive stages run before the rounds and take about an hour and a half.
PROOFS_HOURS_MIN = 2
PROOFS = (plan.Stage("exhaustive tests", plan.proofs), plan.VALGRIND_TESTS, plan.BUILD_ASAN,
          plan.ASAN_TESTS, plan.BUILD_TSAN, plan.TSAN_TESTS, *plan.COVERAGE,
          plan.Stage("lint", plan.lint(1)))


class SoakReport(run.Report):
    """Copies the logs of failed jobs, because the next round would overwrite them."""

    def __init__(self, log_dir):
        super().__init__(log_dir)
        self.round = 0
        self.kept = []

    def add(self, job, problem, seconds, cpu_seconds=0.0):
        if self.stopping.is_set():
            return  # The job was interrupted, so its result means nothing.
        super().add(job, problem, seconds, cpu_seconds)
        if problem not in (None, run.SKIPPED):
            path = self.log_path(job.name)
            kept = os.path.join(self.log_dir, f"failed-round-{self.round}-"
                                + os.path.basename(path))
            shutil.copyfile(path, kept)
            self.kept.append(kept)

    def stop(self, *_):
        self.stopping.set()
        run.end_all()


def round_stages(seed, share):
    """Yields the stages of a round. share is its size as a fraction of a full round."""
    def more(name):
        return max(2, int(ROUND[name] * share))

    def randomized(programs, seconds):
        return plan.tests("plain", programs, 1800, label="soak", **plan.SOAK_ROUND,
                          MESHSYNC_SECONDS=more(seconds))

    others = tuple(name for name in (*plan.STRIDED, *plan.TRIES) if name not in plan.DEEP)

    def fuzzers(context):
        os.environ["FUZZ_SECONDS"] = str(more("fuzz_seconds"))
        return plan.fuzz(context) if shutil.which("clang") else []

    os.environ["MESHSYNC_SEED"] = str(seed)
    yield plan.Stage("randomized tests", plan.together(
        plan.connectors("plain", ("soak_*", "test_*"), MESHSYNC_PROFILE="long"),
        plan.swarm(more("swarm") // 2, 3600), lambda _: [plan.kills(MESHSYNC_KILLS=more("kills"))],
        plan.encrypted_tests(plan.ENCRYPTED),
        randomized(plan.DEEP, "deep_seconds"), randomized(others, "seconds"),
        plan.python("python-check", 1800, MESHSYNC_RANDOM=1, MESHSYNC_EXAMPLES=100)))
    yield plan.Stage("encrypted nodes", plan.together(
        plan.e2e_encrypted(plan.E2E_ENCRYPTED),
        plan.python("python-check", 1800, MESHSYNC_RANDOM=1, MESHSYNC_ENCRYPTED=1)))
    yield plan.Stage("fuzzers", fuzzers)


def soak(report, context, scratch, hours, seed):
    for stage in plan.PACKAGING:
        if not report.stopping.is_set():
            run.run_stage(stage, context, report, scratch, time.monotonic() + FOREVER)
    begin = time.monotonic()
    end = begin + (hours * 3600 if hours > 0 else FOREVER)
    for stage in PROOFS if hours == 0 or hours >= PROOFS_HOURS_MIN else ():
        if not report.stopping.is_set():
            run.run_stage(stage, context, report, scratch, end)
    while not report.stopping.is_set():
        left = end - time.monotonic()
        if report.round > 0 and left <= 0:
            break
        report.round += 1
        passed, failed = report.passed, len(report.failed)
        for stage in round_stages(seed, min(1, max(left, 1) / ROUND_SECONDS)):
            if not report.stopping.is_set():
                run.run_stage(stage, context, report, scratch, time.monotonic() + FOREVER)
        print(f"round {report.round}, seeds from {seed}: {report.passed - passed} passed, "
              f"{len(report.failed) - failed} failed; "
              f"{(time.monotonic() - begin) / 3600:.2f} hours so far", flush=True)
        seed += ROUND_SEEDS


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hours", type=float, default=0, help="0 runs until interrupted")
    parser.add_argument("--seed", type=int, default=int(time.time()) * 1000)
    parser.add_argument("--make", default="make")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 2)
    parser.add_argument("variables", nargs="*", help="VAR=VALUE, passed to every make")
    args = parser.parse_args()

    os.chdir(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    log_dir = os.path.join("build", "logs", "soak")
    os.makedirs(log_dir, exist_ok=True)
    report = SoakReport(log_dir)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, report.stop)
    variables = [word for word in args.variables if not word.startswith("HOURS=")]
    context = plan.Context(make=args.make, jobs=args.jobs, variables=variables, only="")
    os.environ["MESHSYNC_SEED"] = str(args.seed)
    scratch = tempfile.mkdtemp(prefix="msy-")
    try:
        builds = [plan.BUILD_PLAIN]
        if shutil.which("clang"):
            builds.append(plan.BUILD_FUZZ)
        for stage in builds:
            run.run_stage(stage, context, report, scratch, time.monotonic() + FOREVER)
        if not report.failed:
            soak(report, context, scratch, args.hours, args.seed)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    for path in report.kept:
        print(f"kept: {path}")
    print(f"{report.round} rounds" + (", interrupted" if report.stopping.is_set() else ""))
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())
