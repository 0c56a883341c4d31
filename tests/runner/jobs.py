# SPDX-License-Identifier: Apache-2.0
"""Jobs, and the builds and other jobs that they depend on."""

import dataclasses
import shlex
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

BUILD = "build"
BUILD_TIMEOUT_S = 35 * 60


class Target(NamedTuple):
    """A goal or file of the Makefile, in one of the flavours of mk/flags.mk or for aarch64."""

    flavour: str
    name: str


@dataclasses.dataclass
class Job:
    """A command with a unique name. It passes if it exits with 0 before its timeout."""

    name: str
    argv: Sequence[str]
    timeout_s: float = 300
    env: Mapping[str, str] = dataclasses.field(default_factory=dict)
    targets: Sequence[Target] = ()  # Built before the job starts.
    needs: Sequence[Job] = ()  # Must pass before the job starts.
    first: bool = False  # A cheap check, which starts before all others.
    shows: bool = False  # The output is a report, so print it even if the job passes.
    is_build: bool = False


def folder_of(flavour: str) -> str:
    return BUILD if flavour == "plain" else f"{BUILD}/{flavour}"


def targets(flavour: str, *names: str) -> tuple[Target, ...]:
    return tuple(Target(flavour, name) for name in names)


@dataclasses.dataclass
class Make:
    """The user's make, with the variables of the command line."""

    command: str
    processors: int
    variables: Sequence[str]

    def argv(self, *goals: str, flavour: str = "plain") -> list[str]:
        own = [] if flavour == "plain" else [f"O={folder_of(flavour)}", f"FLAVOUR={flavour}"]
        if flavour == "aarch64":
            own = [f"CROSS={flavour}"]
        compiler = ["CC=clang"] if flavour == "fuzz" else []
        return [*shlex.split(self.command), f"-j{self.processors}", "WERROR=1", *self.variables,
                *own, *compiler, *goals]


def build_name(target: Target) -> str:
    """Test programs have their own build, so that the tests of meshnode can run meanwhile."""
    is_test = "/tests/" in target.name or "/bench/" in target.name
    return f"build {target.flavour}" + (" tests" if is_test else "")


def with_needs(jobs: Iterable[Job]) -> dict[str, Job]:
    found: dict[str, Job] = {}
    for job in jobs:
        found.update(with_needs(job.needs))
        found[job.name] = job
    return found


def complete(chosen: Iterable[Job], make: Make) -> list[Job]:
    """Adds the jobs that the chosen ones need, and builds of exactly their targets. Each job in
    the result comes after all that it needs."""
    jobs = with_needs(chosen).values()
    wanted = dict.fromkeys(target for job in jobs for target in job.targets)
    builds: dict[str, Job] = {}
    for name, flavour in sorted({(build_name(target), target.flavour) for target in wanted}):
        goals = [target.name for target in wanted if build_name(target) == name]
        # Two makes must not write the same objects at once.
        earlier = builds.get(f"build {flavour}")
        builds[name] = Job(name, make.argv("-k", *goals, flavour=flavour), BUILD_TIMEOUT_S,
                           needs=[earlier] if earlier else [], is_build=True)
    return [*builds.values(),
            *(dataclasses.replace(job, needs=[*job.needs, *(builds[build_name(target)]
                                                            for target in job.targets)])
              for job in jobs)]
