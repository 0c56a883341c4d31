#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows that features stay correct through the events of a device's life, over every route. Each
seed drives real nodes through a random sequence, and compares them with a plain model."""

import argparse
import contextlib
import dataclasses
import logging
import multiprocessing
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
import warnings
import zlib
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path

import faults
import pairs
from feature import discover
from links import CONDITIONS, GOOD
from routes import in_turn
from sequence import EVENTS, play, why_inapplicable
from shell import Mismatch, Shell
from world import World

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from s3_servers import Minio  # noqa: E402

LOG_LINES = 8  # Of each node, after a failure.


@dataclasses.dataclass
class Outcome:
    text: str
    covered: set[tuple[str, str]] | None  # None after a failure.


def describe(error: Exception) -> str:
    """The end of each node's log and the failure, as shell comments."""
    lines = [f"{log}: {line}" for log in sorted(Path().glob("*/log"))
             for line in log.read_text(errors="replace").splitlines()[-LOG_LINES:]]
    if not isinstance(error, Mismatch):
        lines += "".join(traceback.format_exception(error)).splitlines()
    return "".join(f"\n# {line}" for line in lines)


@contextlib.contextmanager
def open_shell(args: argparse.Namespace) -> Iterator[Shell]:
    os.environ["PATH"] = f"{args.build}:{os.defpath}"
    sys.path.insert(0, str(args.build / "python"))
    logging.disable()
    warnings.simplefilter("ignore")
    with Shell(args.patience, args.in_namespace) as shell:
        folder = shell.enter_context(tempfile.TemporaryDirectory(prefix="lifecycle-"))
        shell.callback(os.chdir, os.getcwd())
        os.chdir(folder)
        os.environ["XDG_STATE_HOME"] = f"{folder}/state"  # A first push writes its key there.
        yield shell


def run_fault(name: str, args: argparse.Namespace) -> bool:
    with open_shell(args) as shell:
        is_noticed = faults.is_noticed(shell, name)
    print(f"{'ok' if is_noticed else 'FAILED to notice the'} fault: {name}", flush=True)
    return is_noticed


def run_seed(seed: int, args: argparse.Namespace) -> Outcome:
    routes = in_turn(args.storage)
    route, begin = routes[seed % len(routes)], time.monotonic()
    used_s = sum(os.times()[:4])
    link = GOOD if args.storage else CONDITIONS[(seed - 1) // len(routes) % len(CONDITIONS)]
    with open_shell(args) as shell:
        world = World(shell, seed, route, args.features, link)
        try:
            play(world, args.events, args.in_order)
        except Exception as error:
            if args.keep:
                world.route.save()
                subprocess.run(["cp", "-a", ".", args.keep / str(seed)])
            replay = shlex.join(["python3", sys.argv[0], f"--build={args.build}", f"--seed={seed}",
                                 *["--storage"] * args.storage, *["--in-order"] * args.in_order,
                                 *(f"--feature={name}" for name in args.features),
                                 *(f"--event={name}" for name in args.events)])
            return Outcome("\n".join([f"# The commands of seed {seed}:", *shell.transcript,
                                      describe(error), f"FAILED seed {seed} ({route}): {error}",
                                      f"replay: {replay}"]), None)
    steps = [line for line in shell.transcript if line.startswith("\n#")]
    summary = (f"ok seed {seed} ({route}, {link.name}): {len(steps)} steps with checksum "
               f"{zlib.crc32(''.join(steps).encode()):08x}, {time.monotonic() - begin:.0f} s, "
               f"{sum(os.times()[:4]) - used_s:.0f} s of CPU")
    return Outcome("\n".join([*(shell.transcript if args.verbose else ()), summary]), world.covered)


def enter_namespace() -> None:
    """Restarts the test in a private mount namespace, if it can mount small disks there."""
    unshare = ["unshare", "-m" if os.geteuid() == 0 else "-rm"]
    with tempfile.TemporaryDirectory() as folder:
        probe = [*unshare, "mount", "-t", "tmpfs", "probe", folder]
        if not shutil.which("unshare") or subprocess.run(probe, capture_output=True).returncode:
            return
    os.execvp("unshare", [*unshare, sys.executable, *sys.argv, "--in-namespace"])


def parse_arguments() -> argparse.Namespace:
    def absolute(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--build", type=absolute, default=os.environ.get("MESHSYNC_BUILD", "build"),
        help="the folder with the meshnode and python/ to test")
    add("--seed", type=int, default=os.environ.get("MESHSYNC_SEED", "1"), help="the first seed")
    add("--seeds", type=int, default=1, help="the number of consecutive seeds")
    add("--jobs", type=int, default=4, help="the number of seeds that run at once")
    add("--patience", type=float, default=120, help="the seconds after which a wait fails")
    add("--all-pairs", action="store_true", help="fail unless every applicable pair is covered")
    add("--feature", dest="features", action="append", default=[],
        choices=[kind.name for kind in discover()], help="use only this feature; may be repeated")
    add("--event", dest="events", action="append", default=[], choices=EVENTS,
        help="use only this event; may be repeated")
    add("--in-order", action="store_true", help="play each --event once, in the given order")
    add("--storage", action="store_true", help="sync only through a directory or MinIO")
    add("--faults", action="store_true", help="instead, show that the checks notice faults")
    add("--keep", type=absolute, help="copy the nodes of failing seeds into this folder")
    add("--verbose", action="store_true", help="print the commands of passing seeds too")
    add("--in-namespace", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not all((args.build / name).exists() for name in ("meshnode-s3", "python/meshsync")):
        parser.error(f"{args.build} is incomplete; run 'make meshnode drivers python'")
    if args.seeds < 1 or args.jobs < 1:
        parser.error("--seeds and --jobs must be at least 1")
    for event in args.events if args.in_order else ():
        for route in in_turn(args.storage):
            if reason := why_inapplicable(event, route, args.features):
                parser.error(f"cannot play '{event}': {reason}")
    return args


def main() -> int:
    args = parse_arguments()
    if not args.in_namespace:
        enter_namespace()
    if args.faults:
        return int(False in [run_fault(name, args) for name in faults.FAULTS
                             if not args.features or name.rpartition(" ")[2] in args.features])
    if args.keep:
        args.keep.mkdir(parents=True, exist_ok=True)
    counts: Counter[tuple[str, str]] = Counter()
    failed = []
    # The runner schedules a job by its CPU time, which would omit the children of a fork server.
    spawning = multiprocessing.get_context("spawn")
    with Minio() as server, ProcessPoolExecutor(min(args.jobs, args.seeds), spawning) as pool:
        os.environ.update(server.environment())  # For the cold tiers and storages.
        seeds = {pool.submit(run_seed, seed, args): seed
                 for seed in range(args.seed, args.seed + args.seeds)}
        try:
            for future in as_completed(seeds):
                outcome = future.result()
                print(outcome.text, flush=True)
                counts.update(outcome.covered)
                if outcome.covered is None:
                    failed.append(seeds[future])
        finally:
            pool.shutdown(cancel_futures=True)
    is_complete = bool(counts) and pairs.report(counts, args.in_namespace, args.features,
                                                args.events, in_turn(args.storage))
    print(f"{args.seeds - len(failed)} of {args.seeds} seeds passed"
          + (f"; failed: {sorted(failed)}" if failed else ""))
    return 1 if failed or (args.all_pairs and not is_complete) else 0


if __name__ == "__main__":
    sys.exit(main())
