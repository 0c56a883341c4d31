#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs docs/guides/cold-tier.md, and kills the hub and the bucket's server during uploads that
MESHSYNC_SEED selects. The Python that runs this test needs Dask."""

import contextlib
import os
import random
import shlex
import shutil
import signal
import sys
import threading
from pathlib import Path

from cold_kit import BUDGET_BYTES, Proxy, Response, s3_server, s3_servers
from guide_shell import COMMAND, STEP, Shell
from support import MESHNODE, ROOT, Place, main

UPLOADS = 40  # The fewest objects into which the guide's files fit.
KILLS = 8


class Killer:
    """A rule for the proxy. A kill comes before or after the server has stored the object."""

    def __init__(self, place, server):
        seed = int(os.environ.get("MESHSYNC_SEED", "1"))
        chance = random.Random(seed)
        victims = [self.kill_hub, server.restart] * (KILLS // 2)
        self.plan = {upload: (victim, chance.random() < 0.5) for upload, victim in zip(
            chance.sample(range(UPLOADS), KILLS), victims, strict=True)}
        self.pid_file = Path(place.path("hub.pid"))
        self.uploads = 0
        self.lock = threading.Lock()
        print(f"seed {seed}: kills at the uploads {sorted(self.plan)}")

    def supervised(self, line):
        """Restarts the guide's hub after each SIGKILL, as a service manager would."""
        return (f"while {line} echo $! >pid; mv pid hub.pid; wait $!; "
                "[ $? = 137 -a -e hub.pid ]; do :; done & supervisor=$!")

    def kill_hub(self):
        with contextlib.suppress(ProcessLookupError):  # Two uploads of one process may be chosen.
            os.kill(int(self.pid_file.read_text()), signal.SIGKILL)

    def __call__(self, request):
        if request.method != "PUT":
            return None
        with self.lock:
            victim, is_stored = self.plan.pop(self.uploads, (None, False))
            self.uploads += 1
            if is_stored:
                request.forward()
            if victim:
                victim()
        return Response(0) if victim else None


def test(checks):
    guide = Path(ROOT, "docs/guides/cold-tier.md").read_text()
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(s3_server("lake"))
        proxy = stack.enter_context(Proxy(server.port))
        place = stack.enter_context(Place("cold-guide"))
        shell = stack.enter_context(contextlib.closing(Shell(
            place, f"{os.path.dirname(MESHNODE)}:{os.path.dirname(sys.executable)}")))
        proxy.rule = killer = Killer(place, server)
        guide = guide.replace("http://127.0.0.1:9000", proxy.endpoint).replace(
            "127.0.0.1:7001", f"127.0.0.1:{s3_servers.free_port()}")
        variables = {**server.environment(proxy.endpoint), "PYTHONPATH": os.path.join(
            os.environ.get("MESHSYNC_BUILD", f"{ROOT}/build"), "python")}
        shell.expect(shlex.join(["export", *map("=".join, variables.items())]))
        for mark, block in STEP.findall(guide):
            if mark == "the hub is lost":
                checks.equal(killer.plan, {}, "every kill has happened")
                stored = sum(path.lstat().st_blocks * 512
                             for path in Path(place.path("hub/content")).rglob("*"))
                checks.that(stored < 2 * BUDGET_BYTES, "the files are not on the disk", stored)
                shell.expect("pid=$(cat hub.pid); rm hub.pid; kill -KILL $pid; wait $supervisor")
                shutil.rmtree(place.path("hub"))
            elif mark == "the hub is stopped":
                shell.expect("kill $hub; wait $hub")
            for line, expected in COMMAND.findall(block):
                if line.startswith("meshnode -d hub run"):
                    line = killer.supervised(line)
                elif line.startswith("meshnode -d new-hub run"):
                    line += " hub=$!"
                shell.expect(line, expected, mark)
                checks.passed += 1
        checks.equal(server.list("hub/"), {}, "the bucket is empty in the end")
        shell.expect("for name in $(ls frames | grep -vx east-1); do meshnode -d lab get lab "
                     "frames $name | cmp - frames/$name && echo same; done | uniq -c", "39 same")


if __name__ == "__main__":
    main(test)
