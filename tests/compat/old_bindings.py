#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs a release's Go or Rust tests and its guide's program, unchanged, on the current shared
library: with the current binding, or with the release's own. The flags and build folders are those
of tests/bindings, so that no dependency is compiled again.
usage: old_bindings.py RELEASE go|rust current|released"""

import json
import shutil
import sys
import tempfile
from pathlib import Path

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/bindings")
import test_go  # noqa: E402
import test_rust  # noqa: E402
from toolchains import OUT, ROOT, RUST, go, run  # noqa: E402

PROJECT = """[package]
name = "{name}"
edition = "2024"
[workspace]
[dependencies]
meshsync = {{ path = "{binding}" }}
meshsync-sys = {{ path = "{binding}/sys" }}
rmp-serde = "1"
serde = {{ version = "1", features = ["derive"] }}
serde_json = "1"
[[bin]]
name = "{name}"
path = "{released}/examples/guide.rs"
[[test]]
name = "api"
path = "{released}/tests/api/main.rs"
"""


def build_go(released: Path, binding: Path, folder: Path) -> tuple[list[str], str]:
    """The command of the tests, and the guide's program."""
    sources = [*released.glob("*_test.go"), released / "examples/guide/main.go"]
    replaced = {str(path): "" for path in binding.glob("*_test.go")}
    replaced |= {str(binding / path.relative_to(released)): str(path) for path in sources}
    (folder / "overlay.json").write_text(json.dumps({"Replace": replaced}))
    flags = ("-C", binding, "-race", "-buildvcs=false", "-overlay", folder / "overlay.json")
    go("test", *flags, "-vet=off", "-c", "-o", folder / "tests", ".")
    go("build", *flags, "-o", folder / "guide", "./examples/guide")
    return [f"{folder}/tests"], f"{folder}/guide"


def build_rust(released: Path, binding: Path, folder: Path) -> tuple[list[str], str]:
    name = folder.name.replace(".", "-")
    (folder / "Cargo.toml").write_text(
        PROJECT.format(name=name, binding=binding, released=released))
    shutil.copy(RUST / "Cargo.lock", folder)
    built = run("cargo", "test", "-q", "--test=api", "--no-run",
                "--message-format=json-render-diagnostics", cwd=folder)
    programs = {one["target"]["name"]: one["executable"]
                for one in map(json.loads, built.splitlines()) if one.get("executable")}
    return [programs["api"], "--test-threads=1"], programs[name]


def main(release: str, language: str, name: str) -> None:
    build, wanted = {"go": (build_go, test_go.GUIDE_OUTPUT),
                     "rust": (build_rust, test_rust.GUIDE_OUTPUT)}[language]
    released = Path(releases.source_tree(release), "bindings", language).resolve()
    binding = {"current": ROOT / "bindings" / language, "released": released}[name]
    folder = OUT / f"{language}-{release}-on-{name}"
    folder.mkdir(parents=True, exist_ok=True)
    tests, guide = build(released, binding, folder)
    print(f"the {name} binding:", run(*tests, cwd=released).strip().splitlines()[-1])
    with tempfile.TemporaryDirectory(prefix="meshsync-guide-") as temporary:
        output = run(guide, cwd=Path(temporary))
    assert output == wanted, output


if __name__ == "__main__":
    main(*sys.argv[1:])
