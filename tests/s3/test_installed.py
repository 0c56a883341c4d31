# SPDX-License-Identifier: Apache-2.0
"""The README's commands install every program on a fresh Debian, and both installed copies of
meshnode push to and pull from a real S3 server. An installation that would lack a program fails.

The commands run in a copy of the tree that has the objects of the build. Stand-ins for dpkg-query
and apt-get start with no package, and pkg-config finds only what they have installed since.
usage: test_installed.py [MAKE [VARIABLE=VALUE...]], with the variables of the build"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from s3_kit import noise, s3_servers, support

ROOT = Path(support.ROOT)
BUILD = Path(support.MESHNODE).resolve().parent
PROGRAMS = {"meshnode", *(f"meshnode-{folder.name}" for folder in ROOT.glob("programs/drivers/*")
                          if folder.name != "common")}
COMMAND_SECONDS_MAX = 1500  # Enough to compile everything, if the build is out of date.
STAND_INS = {
    "dpkg-query": 'for name; do :; done; grep -qxe "$name" "$PACKAGES" && printf installed',
    "apt-get": 'printf "%s\\n" "$@" >>"$PACKAGES"',
    "sudo": 'exec "$@"',
    "ldconfig": "",
    "python3": 'exec {python} "$@"',
    "make": 'exec {make} PACKAGES_STATUS="$PACKAGES" "$@"',
    "pkg-config": """
        if [ "$1" = --exists ]; then
            file=$({pkg_config} --path "$2") || exit
            grep -qxe "$(sed -n "s|[:,].* $file\\$||p" "$OWNERS")" "$PACKAGES" || exit
        fi
        exec {pkg_config} "$@"
    """}


class Machine:
    """A fresh Debian with a copy of the tree."""

    def __init__(self, folder: Path) -> None:
        self.tree, self.prefix = folder / "tree", folder / "usr"
        self.packages = folder / "packages"
        self.packages.touch()
        self.copy_tree()
        owners = folder / "owners"
        owners.write_bytes(subprocess.check_output(["dpkg-query", "-S", "*.pc"]))
        make, *variables = sys.argv[1:] or ["make"]
        real = {"make": shlex.join([shutil.which(make) or make, *variables, "O=build"]),
                "pkg_config": shutil.which("pkg-config"),
                "python": shlex.quote(os.path.realpath(sys.executable))}
        (folder / "tools").mkdir()
        for name, text in STAND_INS.items():
            (folder / "tools" / name).write_text("#!/bin/sh\n" + text.format(**real) + "\n")
            (folder / "tools" / name).chmod(0o755)
        compilers = Path(shutil.which("gcc") or "gcc").parent
        self.variables = {**os.environ, "PATH": f"{folder}/tools:{compilers}:{os.defpath}",
                          "MAKEFLAGS": "", "PACKAGES": str(self.packages), "OWNERS": str(owners),
                          "PIP_REQUIRE_VIRTUALENV": "1"}
        for name in ("MESHSYNC_BUILD", "PYTHONPATH", "DRIVERS"):
            self.variables.pop(name, None)

    def copy_tree(self) -> None:
        """The copies keep their times, so that make compiles nothing again."""
        (self.tree / "build/obj").mkdir(parents=True)
        sources = [path for path in ROOT.glob("[!.]*") if path.name not in ("build", "tests")]
        stamps = [BUILD / name for name in ("flags", "hot-sections", "http-setting", "members")]
        objects = [BUILD / "obj" / name for name in ("lib", "programs", "bindings")]
        for paths, target in ((sources, "."), (stamps, "build"), (objects, "build/obj")):
            subprocess.run(["cp", "-a", *paths, self.tree / target], check=True)

    def run(self, script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["sh", "-ec", script.replace("=/usr", f"={self.prefix}")],
                              cwd=self.tree, env=self.variables, text=True, check=False,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=COMMAND_SECONDS_MAX)


def programs_in(folder: Path) -> set[str]:
    return {path.name for path in folder.glob("meshnode*")}


def readme_commands() -> list[str]:
    """The first block of the README, without the command that runs the tests."""
    block = re.findall(r"(?m)(?:^    .*\n)+", (ROOT / "README.md").read_text(encoding="utf-8"))[0]
    return [line for line in block.splitlines() if "make check" not in line]


def push_and_pull(checks: support.Checks, folder: Path, first: Path, second: Path) -> None:
    """Each of the two programs gets what the other has pushed."""
    with s3_servers.Minio() as server:
        def meshnode(program: Path, *words: str) -> str:
            home = folder / ("first" if program == first else "second")
            home.mkdir(exist_ok=True)
            variables = {"PATH": str(program.parent), "HOME": str(home), **server.environment()}
            return subprocess.check_output([program, *words], cwd=home, env=variables, text=True,
                                           timeout=s3_servers.WAIT_SECONDS)

        (folder / "first/images").mkdir(parents=True)
        (folder / "first/images/a").write_bytes(noise(300_000, 1))
        meshnode(first, "push", "images", "--to", server.url("images"))
        checks.that(sum(server.list("images/").values()) > 300_000, "the bucket has the data")
        ticket = re.findall(r"\bmst\d\S+", meshnode(first, "share", "images", "--write"))[0]
        meshnode(second, "clone", ticket)
        checks.that((folder / "second/images/a").read_bytes() == noise(300_000, 1), "the clone")
        (folder / "second/images/b").write_bytes(noise(300_000, 2))
        meshnode(second, "push", "images")
        meshnode(first, "pull", "images", "--at", "main")
        checks.that((folder / "first/images/b").read_bytes() == noise(300_000, 2), "the pull")


def missing_library(checks: support.Checks, machine: Machine) -> None:
    shutil.rmtree(machine.prefix)
    machine.packages.write_text(machine.packages.read_text().replace("libexpat1-dev\n", ""))
    for command in ("make install PREFIX=/usr", ".venv/bin/pip install .", "make deb"):
        done = machine.run(command)
        checks.that(done.returncode != 0 and not machine.prefix.exists()
                    and all(words in done.stdout for words in (
                        "cannot build meshnode-s3", "libexpat1-dev", "DRIVERS=")),
                    f"'{command}' fails without a library, and names the remedies", done.stdout)
    done = machine.run("make install PREFIX=/usr DRIVERS=s4")
    checks.that(done.returncode != 0 and "s4" in done.stdout, "an unknown driver", done.stdout)
    done = machine.run("make install PREFIX=/usr DRIVERS='exec kafka'")
    checks.that(programs_in(machine.prefix / "bin")
                == {"meshnode", "meshnode-exec", "meshnode-kafka"}, "chosen drivers", done.stdout)


def test(checks: support.Checks) -> None:
    with support.Place("installed") as place:
        machine = Machine(Path(place.folder))
        demo, install, *python = readme_commands()
        files = []
        for script in (demo, install, "\n".join(python)):
            done = machine.run(script)
            assert done.returncode == 0, f"{script}\n{done.stdout[-4000:]}"
            files.append(set(machine.tree.glob("build/**/*")))
        checks.equal(files[1] - files[0], set(), "under sudo, the build gets no file of root's")
        # The stand-ins cannot hide the certificates, so the test looks for the package's name.
        checks.that("ca-certificates" in machine.packages.read_text().split(), "HTTPS works")
        package, = machine.tree.glob(".venv/lib/*/site-packages/meshsync")
        checks.equal(programs_in(machine.prefix / "bin"), PROGRAMS, "the programs of make install")
        checks.equal(programs_in(package), PROGRAMS, "the programs of pip install")
        aside = (machine.tree / "build").rename(machine.tree / "aside")
        push_and_pull(checks, Path(place.folder), machine.prefix / "bin/meshnode",
                      machine.tree / ".venv/bin/meshnode")
        aside.rename(machine.tree / "build")
        missing_library(checks, machine)


if __name__ == "__main__":
    if not shutil.which("dpkg-query"):
        print("the README's commands are for Debian")
        sys.exit(77)
    support.main(test)
