# SPDX-License-Identifier: Apache-2.0
"""Builds programs in each language against the library in a build folder, for the tests of the
bindings and for bench/bindings/rates.py."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("MESHSYNC_BUILD", ROOT / "build")).resolve()
OUT = BUILD / "bindings"
GO = ROOT / "bindings/go"
RUST = ROOT / "bindings/rust"
COMMAND_SECONDS_MAX = 1500


def environment() -> dict[str, str]:
    """Make pkg-config and the loader find the library, as they would after an installation."""
    version = (BUILD / "libmeshsync.so").resolve(strict=True).name.partition(".so.")[2]
    OUT.mkdir(exist_ok=True)
    ml = (ROOT / "pkgconfig/meshsync-ml.pc.in").read_text().split("Libs: -L${libdir} ")[1]
    for name, more in (("meshsync", ""), ("meshsync-ml", ml.partition("\n")[0] + " ")):
        draft = OUT / f"{name}.{os.getpid()}"  # Other jobs may be reading the file.
        draft.write_text(f"Name: {name}\nDescription: In the build folder\nVersion: {version}\n"
                         f"Cflags: -I{ROOT}/include\nLibs: -L{BUILD} {more}-lmeshsync\n")
        draft.replace(OUT / f"{name}.pc")
    return {**os.environ, "PKG_CONFIG_PATH": str(OUT), "LD_LIBRARY_PATH": str(BUILD),
            "PYTHONPATH": str(BUILD / "python"), "MESHNODE": str(BUILD / "meshnode"),
            "CARGO_TARGET_DIR": str(OUT / "rust"), "CARGO_INCREMENTAL": "0",
            "CARGO_PROFILE_DEV_DEBUG": "false"}


def run(*argv: str | Path, cwd: Path = ROOT, **variables: str) -> str:
    """Return the output of a command, or exit with it if the command fails."""
    done = subprocess.run(argv, cwd=cwd, env=environment() | variables, text=True,
                          stdout=subprocess.PIPE, timeout=COMMAND_SECONDS_MAX)
    if done.returncode != 0:
        raise SystemExit(f"{done.stdout}\n{' '.join(map(str, argv))}: exit {done.returncode}")
    return done.stdout


def repository(folder: Path, *paths: str) -> str:
    """Commit these paths of the working tree to a new repository, and return its URL."""
    git = ("git", f"--git-dir={folder}", f"--work-tree={ROOT}", "-c", "user.name=test",
           "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false")
    run("git", "init", "-q", "--bare", "-b", "main", folder)
    run(*git, "add", *paths)
    run(*git, "commit", "-q", "-m", "Working tree")
    return folder.as_uri()


def c_program(name: str) -> Path:
    source = {"member": "tests/bindings/member.c", "rates": "bench/bindings/rates.c"}[name]
    run("cc", "-std=gnu11", "-O2", "-Wall", "-Wextra", "-Werror", source, "-o", OUT / name,
        *run("pkg-config", "--cflags", "--libs", "meshsync-ml").split())
    return OUT / name


def go_root() -> Path:
    return Path(run("go", "env", "GOROOT").strip())


def go(*arguments: str | Path) -> str:
    # Go caches the output of pkg-config, which may name a build folder that is gone.
    return run(go_root() / "bin/go", *arguments, cwd=GO, LIBRARY_PATH=str(BUILD))


def go_program(name: str) -> Path:
    program, race = OUT / f"go-{name}", "false" if name == "rates" else "true"
    go("build", f"-race={race}", "-buildvcs=false", "-o", program, f"./internal/{name}")
    return program


def rust_program(name: str) -> Path:
    profile, folder = ("release", "release") if name == "rates" else ("dev", "debug")
    run("cargo", "build", "-q", "--locked", "--profile", profile, "--example", name, cwd=RUST)
    return OUT / "rust" / folder / "examples" / name


# Each function builds the program "member" (see test_languages.py) or "rates" (see rates.py).
LANGUAGES: dict[str, Callable[[str], Path]] = {
    "C": c_program, "Go": go_program, "Rust": rust_program}


class Program:
    """A running program that answers each line of its input with one line."""

    def __init__(self, *argv: str | Path) -> None:
        self.process = subprocess.Popen(argv, env=environment(), encoding="utf-8", bufsize=1,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def ask(self, request: str) -> str:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(request + "\n")
        if not (answer := self.process.stdout.readline()):
            raise SystemExit(f"{self.process.args!r} did not answer {request.split()[0]}")
        return str(answer).rstrip("\n")

    def close(self) -> None:
        try:
            self.process.communicate(timeout=120)
        finally:
            self.process.kill()
        if self.process.returncode != 0:
            raise SystemExit(f"{self.process.args!r}: exit {self.process.returncode}")
