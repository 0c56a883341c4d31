# SPDX-License-Identifier: Apache-2.0
"""A push, a pull and a sync wait while the bucket throttles, until a signal or a deadline ends the
wait. The cases count requests; test_client.py shows how long their pauses last."""

import concurrent.futures
import contextlib
import signal
import threading
from collections.abc import Callable

from s3_kit import WAIT_SECONDS, noise, s3_servers, support
from s3_providers import Amazon
from s3_proxy import Proxy, Request, Response, error
from sharers import Machine

BRIEF = 6  # Other failures end a request after this many attempts.
PATIENT = 18  # Two minutes of throttling take at least this many.


class Team(contextlib.ExitStack):
    """The owner has pushed a directory. The first request that `throttle` selects is throttled."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self.bucket, self.arrived = Amazon(), threading.Event()
        self.method, self.part, self.target, self.limit, self.count = "", "", "", 0, 0
        self.lock = threading.Lock()
        place = self.enter_context(support.Place(f"throttling-{name}"))
        proxy = self.enter_context(Proxy(0))
        proxy.rule = self.answer
        self.owner, self.job = Machine(place, "owner"), Machine(place, "job")
        for machine in self.owner, self.job:
            machine.env = {key: text for key, text in machine.env.items() if key[:4] != "AWS_"}
            machine.env |= s3_servers.Minio().environment(proxy.endpoint)
        self.owner.write("data/a", noise(200_000))
        self.owner.must("push", "data", "--to", "s3://lake/data")

    def throttle(self, method: str, part: str, limit: int = 1000) -> None:
        self.method, self.part, self.limit = method, part, limit

    def answer(self, request: Request) -> Response:
        with self.lock:
            if request.method == self.method and self.part in request.target:
                self.target = self.target or request.target
            if request.target != self.target or self.count == self.limit:
                return self.bucket(request)
            self.count += 1
            self.arrived.set()
            return error(503, "SlowDown") if self.count % 2 else Response(429)


def push(team: Team) -> bool:
    team.owner.write("data/b", noise(200_000, 2))
    team.throttle("PUT", "/packs/", BRIEF)
    team.owner.must("push", "data")
    return team.count == BRIEF


def pull(team: Team) -> bool:
    ticket = team.owner.share("data")
    team.throttle("GET", "/packs/", BRIEF)
    team.job.must("clone", ticket, "data")
    return team.count == BRIEF and team.job.tree("data") == team.owner.tree("data")


def sync(team: Team) -> bool:
    team.throttle("GET", "prefix=", BRIEF)
    team.owner.must("storage", "sync", "data")
    return team.count == BRIEF


def deadline(team: Team) -> bool:
    team.throttle("GET", "prefix=")
    return team.owner.run("storage", "sync", "data", "--timeout", "1").code > 0 and (
        team.count < PATIENT)


def interrupt(team: Team) -> bool:
    team.throttle("GET", "prefix=")
    process = team.owner.start("pull", "data").process
    assert team.arrived.wait(WAIT_SECONDS)
    process.send_signal(signal.SIGTERM)
    return process.wait(WAIT_SECONDS) != 0 and team.count < PATIENT


def test(checks: support.Checks) -> None:
    def run(case: Callable[[Team], bool]) -> None:
        with Team(case.__name__) as team:
            checks.that(case(team), case.__name__, f"{team.count} throttled requests")

    with concurrent.futures.ThreadPoolExecutor(5) as pool:  # They mostly wait.
        list(pool.map(run, (push, pull, sync, deadline, interrupt)))


if __name__ == "__main__":
    support.main(test)
