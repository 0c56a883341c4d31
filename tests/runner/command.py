# SPDX-License-Identifier: Apache-2.0
"""The command line of tests/run.py, and the part of it that tests/soak.py shares."""

import argparse
import fcntl
import os
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from .jobs import BUILD, Job, Make, complete, with_needs
from .report import Report
from .results import DURATIONS, History, Status, fingerprint
from .schedule import Scheduler


class Plan(NamedTuple):
    minutes_max: float
    jobs: Callable[[Make], Sequence[Job]]


def parse(parser: argparse.ArgumentParser) -> tuple[argparse.Namespace, Make]:
    """Adds the shared arguments, and parses the command line."""
    parser.add_argument("variables", nargs="*", default=[], metavar="VAR=VALUE",
                        help="passed to every make")
    parser.add_argument("--only", action="append", metavar="TEXT",
                        help="run the jobs whose names contain this text; may be repeated")
    parser.add_argument("--fail-fast", action="store_true", help="stop at the first failure")
    parser.add_argument("--make", default="make", help="the make command")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), metavar="N",
                        help="the number of processors to use")
    args = parser.parse_intermixed_args()
    if args.jobs < 1:
        parser.error("--jobs must be at least 1")
    for word in args.variables:
        if "=" not in word:
            parser.error(f"'{word}' is not VAR=VALUE; each job name needs its own --only")
        if word.startswith(("O=", "FLAVOUR=")) and word not in (f"O={BUILD}", "FLAVOUR=plain"):
            parser.error(f"the checks choose their own flavours and build in {BUILD}/; omit {word}")
    return args, Make(args.make, args.jobs, args.variables)


def open_logs(name: str) -> Path:
    """Returns the folder of a plan's logs, and excludes other runs until this process exits."""
    folder = Path(BUILD, "logs", name)
    folder.mkdir(parents=True, exist_ok=True)
    try:
        fcntl.flock(os.open(folder.parent, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"another run is using {BUILD}/; wait for it, or use a second checkout")
    return folder


def named(jobs: Sequence[Job], texts: Sequence[str]) -> list[Job]:
    return [job for job in with_needs(jobs).values() if any(text in job.name for text in texts)]


def matching(plans: Mapping[str, Plan], name: str, texts: Sequence[str], make: Make) -> list[Job]:
    """The jobs of a plan whose names contain one of the texts. Each text must match a job."""
    jobs = plans[name].jobs(make)
    for text in texts:
        if not named(jobs, [text]):
            others = ", ".join(other for other in plans if named(plans[other].jobs(make), [text]))
            sys.exit(f"no job of '{name}' has '{text}' in its name; "
                     + (f"these plans have one: {others}" if others else "--list shows the names"))
    return named(jobs, texts)


def options(description: str, plans: Mapping[str, Plan]) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("plan", choices=sorted(plans))
    again = parser.add_mutually_exclusive_group()
    again.add_argument("--resume", action="store_true",
                       help="omit the jobs that have passed with the same sources and settings")
    again.add_argument("--failed", action="store_true",
                       help="run the jobs whose latest result is a failure")
    parser.add_argument("--list", action="store_true", help="print the names, and run nothing")
    parser.add_argument("--save-durations", action="store_true",
                        help=f"copy the recorded durations to {DURATIONS}, and run nothing")
    return parser


def main(description: str, plans: Mapping[str, Plan]) -> int:
    args, make = parse(options(description, plans))
    chosen = matching(plans, args.plan, args.only or [""], make)
    if args.list:
        print("\n".join(job.name for job in chosen))
        return 0
    logs = open_logs(args.plan)
    history, report = History(logs, fingerprint(make.variables)), Report(logs)
    if args.save_durations:
        history.save_durations({job.name for plan in plans.values()
                                for job in complete(plan.jobs(make), make)})
        return 0

    every = jobs = complete(chosen, make)
    if args.failed:
        if not history.latest:
            sys.exit(f"'{args.plan}' has not run in this checkout; run it without --failed")
        failed = history.failed()
        jobs = complete([job for job in chosen if job.name in failed], make)
    elif args.resume:
        passed = history.passed()
        jobs = complete([job for job in chosen if job.name not in passed], make)
        names = {job.name for job in jobs}
        report.jobs[Status.PASSED] += [job for job in every if job.name not in names]
        report.say(f"{len(every) - len(jobs)} jobs have passed with these sources and settings")
    report.say(f"running {len(jobs)} of {len(every)} jobs, "
               f"with MESHSYNC_SEED={os.environ.get('MESHSYNC_SEED')}")

    scheduler = Scheduler(report, history, make.processors, args.fail_fast)
    left = scheduler.run(jobs, time.monotonic() + plans[args.plan].minutes_max * 60)
    code = report.finish()
    if left:  # Last, so that the totals are not mistaken for those of a complete run.
        report.say(f"{scheduler.stopped}, with {left} jobs left; --resume runs them")
    return 1 if left else code
