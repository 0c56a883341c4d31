#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The Go binding passes gofmt, go vet and its tests under the race detector, and runs the guide's
program in a project that depends on it by git URL.

With --slow, this runs staticcheck, which it must compile, and the fuzzer instead."""

import re
import shutil
import sys
import tempfile
from pathlib import Path

from toolchains import GO, ROOT, go, go_root, repository, run

GUIDE_OUTPUT = "7 {cat [0.5 1]}\nweights\nruns grew by 1\n"


def check_module() -> None:
    unformatted = run(go_root() / "bin/gofmt", "-d", GO)
    assert not unformatted, unformatted
    # Using -race throughout compiles the standard library only once.
    print(go("test", "-race", "-vet=all", "-count=1", "./..."))


def check_project(folder: Path, url: str) -> None:
    """Run the guide's commands, without the network and the user's git configuration."""
    folder.mkdir()
    shutil.copy(GO / "examples/guide/main.go", folder)
    commands, = re.findall(r"```sh\n(.*?)```", (ROOT / "docs/guides/go.md").read_text(), re.DOTALL)
    variables = {"GIT_CONFIG_GLOBAL": str(folder / "gitconfig"), "GOPROXY": "off",
                 "GOMODCACHE": str(folder.parent / "modules"), "GOFLAGS": "-modcacherw"}
    run("sh", "-ec", 'PATH="$0:$PATH"; go mod init outside\n'
        + commands.replace("file:///path/to/meshsync", url) + "go build -race -buildvcs=false",
        go_root() / "bin", cwd=folder, **variables)
    for _ in range(2):
        output = run(folder / "outside", cwd=folder)
        assert output == GUIDE_OUTPUT, output


def check_slowly() -> None:
    # Each release of staticcheck supports two releases of Go.
    release = "v0.6.1" if go("env", "GOVERSION") < "go1.25" else "v0.7.0"
    go("run", f"honnef.co/go/tools/cmd/staticcheck@{release}", "./...")
    print(go("test", "-run=^$", "-fuzz=Msgpack", "-fuzztime=200000x", "."))


if __name__ == "__main__":
    if "--slow" in sys.argv:
        check_slowly()
    else:
        check_module()
        with tempfile.TemporaryDirectory(prefix="meshsync-go-") as temporary:
            origin = repository(Path(temporary, "origin"), "bindings/go")
            check_project(Path(temporary, "project"), origin)
