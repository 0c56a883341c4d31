#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Rust binding passes its tests and linters, rejects misuse at compile time, and runs the
guide's program in a project that depends on it by git URL.

With --from-source, only that project is tested, without an installed C library.
With --more-crates, only the round trips run, with more values and with the crates time and jiff."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from toolchains import COMMAND_SECONDS_MAX, OUT, ROOT, RUST, environment, repository, run

GUIDE_OUTPUT = """(7, Image { label: Some("cat"), embedding: [0.5, 1.0] })
weights
runs grew by 1
"""
REJECTED = ROOT / "tests/bindings/rejected.rs"


def check_remedies() -> None:
    """The crate recognizes the library's remedies by their text."""
    sources = (path.read_text("utf-8") for path in ROOT.glob("lib/**/*.[ch]")
               if path.name != "remedies.c")
    library = re.sub(r'"\s+"', "", "".join(sources))
    fragments = re.findall(r'^    \(\s*"(.*?)",', (RUST / "src/remedies.rs").read_text(), re.M)
    gone = [fragment for fragment in fragments if fragment not in library]
    assert fragments and not gone, gone


def check_crates() -> None:
    release = run("pkg-config", "--modversion", "meshsync").strip()
    assert f'\nversion = "{release}"' in (RUST / "Cargo.toml").read_text(), "update Cargo.toml"
    sources = set(re.findall(r'source = "(.*)"', (RUST / "Cargo.lock").read_text()))
    assert sources == {"registry+https://github.com/rust-lang/crates.io-index"}, sources
    run("cargo", "fmt", "--all", "--check", cwd=RUST)
    run("cargo", "clippy", "-q", "--locked", "--workspace", "--all-targets", "--", "-Dwarnings",
        cwd=RUST)
    built = run("cargo", "test", "-q", "--locked", "--test=api", "--no-run",
                "--message-format=json-render-diagnostics", cwd=RUST)
    program, = filter(None, (json.loads(line).get("executable") for line in built.splitlines()))
    tests = (program, "--test-threads=1")
    print(run(*tests))
    print(run("valgrind", "-q", "--fair-sched=yes", "--error-exitcode=99", *tests, "lifetimes::"))


def dependency(folder: Path, url: str) -> str:
    """Debian 12's cargo cannot use git dependencies, so the guide has its users name a clone."""
    if shutil.which("cargo") != "/usr/bin/cargo" or not Path("/usr/share/doc/cargo-web").exists():
        return f'git = "{url}"'
    print("cargo-web cannot fetch from git, so the project depends on a clone by its path")
    run("git", "clone", "-q", url, folder.with_name("clone"))
    return 'path = "../clone/bindings/rust"'


def check_project(folder: Path, url: str, **variables: str) -> None:
    (folder / "src").mkdir(parents=True)
    (folder / "Cargo.toml").write_text(
        f'[package]\nname = "outside"\nedition = "2021"\n[dependencies]\n'
        f'meshsync = {{ {dependency(folder, url)} }}\n'
        f'serde = {{ version = "1", features = ["derive"] }}\n')
    shutil.copy(RUST / "Cargo.lock", folder)  # The same versions need not be compiled again.
    shutil.copy(RUST / "examples/guide.rs", folder / "src/main.rs")
    for _ in range(2):
        output = run("cargo", "run", "-q", cwd=folder, **variables)
        assert output == GUIDE_OUTPUT, output


def check_rejected(folder: Path) -> None:
    shutil.copy(REJECTED, folder / "src/main.rs")
    done = subprocess.run(["cargo", "build", "--color=never", "--message-format=short"], cwd=folder,
                          env=environment(), capture_output=True, text=True,
                          timeout=COMMAND_SECONDS_MAX)
    found = set(re.findall(r"^src/main.rs:(\d+):\d+: error\[?(\w*)", done.stderr, re.MULTILINE))
    wanted = {(str(number), code) for number, line in enumerate(REJECTED.read_text().split("\n"), 1)
              for code in re.findall(r"// (E\d+)$", line)}
    assert wanted and found == wanted, f"{found ^ wanted}\n{done.stderr}"


def main(folder: Path) -> None:
    origin, project = folder / folder.name, folder / "project"
    try:
        if "--from-source" in sys.argv:
            check_project(project, repository(origin, "."), MESHSYNC_ML_NO_PKG_CONFIG="1",
                          LD_LIBRARY_PATH="", CARGO_TARGET_DIR=str(folder / "target"))
        elif "--more-crates" in sys.argv:
            print(run("cargo", "test", "-q", "--locked", "--test=api", "--", "round_trip::",
                      "structs::", "omitted::", cwd=RUST, RUSTFLAGS="--cfg more_crates",
                      CARGO_TARGET_DIR=str(OUT / "rust-more-crates")))
        else:
            check_remedies()
            check_crates()
            check_project(project, repository(origin, "bindings/rust"))
            check_rejected(project)
    finally:  # Cargo keeps a clone for each URL.
        home = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"))
        for clone in home.glob(f"git/*/{origin.name}-*"):
            shutil.rmtree(clone)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="meshsync-rust-") as temporary:
        main(Path(temporary))
