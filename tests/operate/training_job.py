#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of training_job.md, apart from the ports. The oracle is
the same job without an interruption. Run it with a Python that has torch and tensorboard."""

import contextlib
import filecmp
import os
import random
import re
import shutil
import socket
import sqlite3
import sys
import time
from pathlib import Path

from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

sys.path.insert(0, str(Path(__file__).parents[1] / "e2e"))
from guide_shell import COMMAND, SECONDS, STEP, Shell  # noqa: E402
from support import MESHNODE, ROOT, Checks, Place, main, until  # noqa: E402

FILES = ["model.pt", "optimizer.pt"]


def with_free_ports(guide: str) -> str:
    with contextlib.ExitStack() as probes:
        ports = {port: probes.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                 for port in (":7201", ":7202")}
    return re.sub("|".join(ports), lambda found: f":{ports[found[0]]}", guide)


def checkpoints(run: Path) -> dict[str, list[str]]:
    """Lists the checkpoints until two listings agree, because a listing is not atomic."""
    previous = None
    while True:
        with contextlib.suppress(FileNotFoundError):
            found = {path.name: sorted(os.listdir(path)) for path in run.glob("step-*")}
            if found == previous:
                return found
            previous = found


def newest(run: Path) -> str:
    found = checkpoints(run)
    assert found and found[max(found)] == FILES, f"the newest checkpoint is unusable: {found}"
    return max(found)


def losses(path: Path) -> list[tuple[int, float]]:
    with contextlib.closing(sqlite3.connect(path)) as log:
        assert log.execute("pragma integrity_check").fetchall() == [("ok",)], path
        return log.execute("select step, loss from losses order by step").fetchall()


def check_tag(checks: Checks, place: Place, saved: str) -> None:
    """`saved` names a checkpoint that existed before the tag."""
    top, node = Path(place.folder), place.node("spare/node")
    for row in node.json("export", "lab", "run", "--at", "midway").lines():
        if Path(row["key"]).suffix:
            target = top / "tagged" / row["key"]
            target.parent.mkdir(parents=True, exist_ok=True)
            answer = node.run("get", "lab", "run", row["key"], "--at", "midway", "--file", target)
            checks.that(answer.code == 0, f"{row['key']} is readable at the tag", answer)
    checks.that(newest(top / "tagged") >= saved, "the tag has a current checkpoint")
    truth, logged = losses(top / "gpu/run/log.sqlite"), losses(top / "midway.sqlite")
    checks.that(len(logged) >= int(saved.removeprefix("step-")) and logged == truth[:len(logged)],
                "the tagged database is current, and is a state that existed", (saved, len(logged)))
    [events] = (top / "tagged/events").iterdir()
    checks.that((top / "gpu/run/events" / events.name).read_bytes().startswith(events.read_bytes()),
                "the tagged events are a prefix")
    scalars = [(one.step, one.value)
               for one in EventAccumulator(str(events), {"scalars": 0}).Reload().Scalars("loss")]
    checks.that(scalars and scalars == truth[:len(scalars)], "TensorBoard reads the tagged events")


def check_last_checkpoint(checks: Checks, shell: Shell, top: Path, steps: int) -> None:
    """It may be a later one of the killed job, which was installed after the job had resumed."""
    last = newest(top / "spare/run")
    ahead = int(last.removeprefix("step-")) - steps
    checks.that(ahead >= 0, "the resumed job's progress is saved", last)
    if ahead > 0:
        shell.expect(f"python train_resumable.py uninterrupted {ahead}", "...weights...")
    checks.that(filecmp.cmp(top / "spare/run" / last / "model.pt",
                            top / "uninterrupted" / last / "model.pt", shallow=False),
                "the last checkpoint has the weights of its step", last)


def run_guide(checks: Checks, place: Place, shell: Shell) -> None:
    top = Path(place.folder)
    chance = random.Random(os.environ.get("MESHSYNC_SEED", "1"))
    guide = with_free_ports(Path(ROOT, "tests/operate/training_job.md").read_text())
    saved = result = ""
    for mark, block in STEP.findall(guide):
        if mark == "tag":
            saved = newest(top / "gpu/run")
        elif mark == "at a random moment":
            first = newest(top / "spare/run")
            checks.that(until(lambda first=first: newest(top / "spare/run") > first, SECONDS),
                        "the second machine advances over the slow link")
            end = time.monotonic() + chance.uniform(0, 4)
            until(lambda end=end: newest(top / "spare/run") and time.monotonic() > end, SECONDS)
        elif mark == "after the comparison":
            steps = int(result.split()[1].rstrip(":"))
            shell.expect(f"python train_resumable.py uninterrupted {steps}", f"...{result}...")
            checks.equal(losses(top / "spare/run/log.sqlite")[-300:],
                         losses(top / "uninterrupted/log.sqlite")[-300:], "the resumed log")
            check_last_checkpoint(checks, shell, top, steps)
            check_tag(checks, place, saved)
        for line, expected in COMMAND.findall(block):
            shell.expect(line, expected, mark)
            if mark == "tag":
                checks.that("warning" not in shell.output, f"{line} does not warn", shell.output)
        if mark == "resume":
            [result] = re.findall(r"step \d+: weights \w+", shell.output)
    checks.that("Traceback" not in (top / "job.log").read_text(), "syncing does not harm the job")
    checks.that(not (top / "spare/run/.env").exists(), "the secret stays on its machine")


def test(checks: Checks) -> None:
    programs = f"{os.path.dirname(MESHNODE)}:{os.path.dirname(sys.executable)}"
    with Place("training-job") as place, contextlib.closing(Shell(place, programs)) as shell:
        shutil.copy(Path(ROOT, "examples/train_resumable.py"), place.folder)
        try:
            run_guide(checks, place, shell)
        except AssertionError:
            for log in Path(place.folder).glob("*.log"):
                print(f"{log.name}:\n{log.read_text()[-2000:]}")
            print(place.node("spare/node").run("folder", "status", "lab").out)
            raise


if __name__ == "__main__":
    main(test)
