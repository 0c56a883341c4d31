#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the randomized tests in rounds with new seeds: simulated meshes, property tests, fault
injection, kills of the real binary, connectors, the Python model and the fuzzers. A soak of two
hours or more first runs in full everything that a campaign only samples. It stops when the time is
up or on a signal, and exits with 1 if anything failed. Add any seed that finds a bug to its test as
a fixed case. The jobs of tests/extended.py, and the packaging and Spark tests, run once before the
clock starts."""

import argparse
import math
import os
import shutil
import sys
import time

import plan
from runner import command
from runner.jobs import complete
from runner.report import Report
from runner.results import History, Status
from runner.schedule import Scheduler

# The test sizes of a full round, which takes about half an hour on two cores. They shrink if less
# than ROUND_SECONDS is left.
ROUND_SECONDS = 600
ROUND = {"swarm": 60, "kills": 100, "seconds": 14, "deep_seconds": 60, "fuzz_seconds": 30,
         "lifecycle": 60}
ROUND_SEEDS = 1000000  # More seeds than any round uses.
# The exhaustive stage runs before the rounds and takes about an hour and a half.
PROOFS_HOURS_MIN = 2


class SoakReport(Report):
    """Copies the logs of failed jobs, because the next round would overwrite them."""

    round = 0

    def add(self, job, result):
        super().add(job, result)
        if result.status == Status.FAILED:
            path = self.log_path(job)
            kept = shutil.copyfile(path, path.with_name(f"failed-round-{self.round}-{path.name}"))
            self.say(f"kept: {kept}")


def exhaustive(make):
    return [*plan.proofs(),
            *(job for name in ("valgrind", "asan", "tsan", "coverage", "lint")
              for job in plan.PLANS[name].jobs(make))]


def round_stages(share):
    """The stages of a round, with the core first in case the soak is cut short. share is the
    round's size as a fraction of a full round."""
    def more(name):
        return max(2, int(ROUND[name] * share))

    def randomized(programs, seconds):
        return plan.tests("plain", programs, 1800, label="soak", **plan.SOAK_ROUND,
                          MESHSYNC_SECONDS=more(seconds))

    connectors = plan.stems("tests/connect/soak_*.py") + plan.stems("tests/connect/test_*.py")
    return [[*plan.swarm(more("swarm") // 2, 3600), *plan.kills(MESHSYNC_KILLS=more("kills")),
             *randomized(plan.DEEP, "deep_seconds"),
             *randomized(plan.without((*plan.STRIDED, *plan.TRIES), plan.DEEP), "seconds"),
             *plan.encrypted_tests(plan.ENCRYPTED)],
            [plan.lifecycle(more("lifecycle")),
             plan.lifecycle(more("lifecycle"), "--storage", name="lifecycle storage"),
             plan.lifecycle(more("lifecycle"), "--feature=versions", name="lifecycle versions"),
             plan.lifecycle(more("lifecycle"), "--storage", "--feature=versions",
                            name="lifecycle only copy"),
             *plan.connectors(connectors, MESHSYNC_PROFILE="long"),
             *plan.stored_month("directory", 20), *plan.stored_month("bucket", 20),
             *plan.s3("SeaweedFS", "seaweedfs"), plan.cold_hub("SeaweedFS"),
             *plan.python_tests(MESHSYNC_RANDOM=1, MESHSYNC_EXAMPLES=100, MESHSYNC_WRITERS=1000),
             *plan.scripts("e2e", ["test_sql_random", "test_sql_readers"], MESHSYNC_RANDOM=1),
             *plan.scripts("e2e", ["test_git_twin"], timeout_s=3600, MESHSYNC_GIT_STEPS=300),
             *plan.e2e_encrypted(plan.E2E_ENCRYPTED),
             *plan.python_tests("encrypted", MESHSYNC_RANDOM=1, MESHSYNC_ENCRYPTED=1)],
            plan.fuzz(more("fuzz_seconds")) if shutil.which("clang") else []]


def soak(scheduler, make, args):
    def run(jobs, deadline=math.inf):
        chosen = command.named(jobs, args.only or [""])
        scheduler.run(complete(chosen, make), deadline)

    report = scheduler.report
    run(plan.extended(make))
    run(plan.packaging(make))
    run(plan.portability(make))
    run(plan.clusters(make))
    begin = time.monotonic()
    end = begin + (args.hours * 3600 or math.inf)
    if args.hours == 0 or args.hours >= PROOFS_HOURS_MIN:
        run(exhaustive(make), end)
    while not scheduler.stopped and (report.round == 0 or time.monotonic() < end):
        seed = os.environ["MESHSYNC_SEED"] = str(args.seed + report.round * ROUND_SEEDS)
        report.round += 1
        report.say(f"round {report.round}, with MESHSYNC_SEED={seed}, "
                   f"after {(time.monotonic() - begin) / 3600:.2f} hours")
        for jobs in round_stages(min(1, max(end - time.monotonic(), 1) / ROUND_SECONDS)):
            run(jobs)
        if any(job.is_build for job in report.jobs[Status.FAILED]):
            scheduler.stopped = "stopped, because a build has failed"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hours", type=float, default=0, help="0 runs until interrupted")
    parser.add_argument("--seed", type=int, default=int(time.time()) * 1000)
    args, make = command.parse(parser)

    os.chdir(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    os.environ["MESHSYNC_SEED"] = str(args.seed)
    for text in args.only or ():
        if not any(command.named(jobs, [text]) for jobs in round_stages(1)):
            parser.error(f"no job of a round has '{text}' in its name")
    logs = command.open_logs("soak")
    report = SoakReport(logs)
    scheduler = Scheduler(report, History(logs, ""), make.processors, args.fail_fast)
    soak(scheduler, make, args)
    report.say(f"{report.round} rounds, {scheduler.stopped or 'complete'}")
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())
