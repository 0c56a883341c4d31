# SPDX-License-Identifier: Apache-2.0
"""Builds the programs that the pages of a release quote in C, C++, Go and Rust against the current
libraries, and runs them. Each function exits with the output of a command that fails."""

import shutil
import subprocess
import sys
from pathlib import Path

from released_examples_pages import Block

sys.path.append(str(Path(__file__).resolve().parents[1] / "bindings"))

from toolchains import BUILD, ROOT, RUST, go_root, repository, run  # noqa: E402

# The guide "Embedding" quotes a test of the library's internals, so its functions get this caller.
EMBEDDING = """
#include <assert.h>
#include <poll.h>
#include <meshsync/loop.h>
#include <meshsync/meshsync.h>
#include <unistd.h>
#include <uv.h>
%s
static meshsync_node *opened(const char *folder)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    assert(meshsync_node_open(&options, &node, NULL) == MESHSYNC_OK);
    return node;
}

int main(void)
{
    meshsync_node *node = NULL;
    meshsync_node *polled = opened("polled");
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    alarm(120); /* poll_once() waits for the other node to connect. */
    assert(meshsync_node_start_external(polled, NULL) == MESHSYNC_OK);
    assert(meshsync_node_listen(polled, "127.0.0.1:0", address, NULL) == MESHSYNC_OK);
    assert(own_thread("thread", address, &node, NULL) == MESHSYNC_OK);
    poll_once(polled);
    meshsync_node_close(polled);
    meshsync_node_close(node);
    struct app app = {uv_default_loop(), opened("loop")};
    assert(app_start(&app, NULL) == MESHSYNC_OK);
    app_stop(&app);
    assert(uv_run(app.loop, UV_RUN_DEFAULT) == 0 && app.node == NULL);
}
"""
CMAKE = "cmake_minimum_required(VERSION 3.16)\nproject(app C)\nadd_executable(app hello.c)\n"
GO_FRAGMENT = """package main
import ("context"; meshsync "meshsync.invalid/meshsync.git/bindings/go")
func main() {
ctx := context.Background()
%s
if _ = report; err != nil { panic(err) }
}
"""
RUST_FRAGMENT = """#![allow(unused_variables)]
fn main() -> Result<(), Box<dyn std::error::Error>> {
%s
Ok(())
}
"""
GUIDE_OUTPUT = "weights\nruns grew by 1\n"


def install(prefix: Path) -> dict[str, str]:
    """Installs the built libraries without writing to the build, and returns how to find them."""
    run("make", "-s", "install-ml", f"O={BUILD.relative_to(ROOT)}", f"PREFIX={prefix}",
        f"GENERATED={prefix.parent}", "LDCONFIG=", "-o", "lib", "-o", "ml", MAKEFLAGS="")
    return {"PKG_CONFIG_PATH": f"{prefix}/lib/pkgconfig", "LD_LIBRARY_PATH": f"{prefix}/lib",
            "CMAKE_PREFIX_PATH": str(prefix)}


def c(tree: Path, blocks: list[Block], folder: Path, variables: dict[str, str]) -> None:
    def build(compiler: str, source: Path) -> Path:
        package = "meshsync-sim" if source.stem == "simulated" else "meshsync"
        flags = run("pkg-config", "--cflags", "--libs", package, "libuv", **variables).split()
        run(*compiler.split(), "-Werror=implicit-function-declaration", source, "-o",
            folder / source.stem, *flags)
        return folder / source.stem

    embedded = [block for block in blocks if block.page == "embedding"]
    for block in blocks:
        if block.language == "c" and block not in embedded:
            assert (tree / block.mark.split()[1]).parent == tree / "examples", block
    for source in tree.glob("examples/*.c"):
        build("cc", source)
    run(sys.executable, tree / "tests/e2e/test_examples.py", MESHSYNC_EXAMPLES=str(folder),
        **variables)
    (folder / "embedding.c").write_text(EMBEDDING % "".join(block.text for block in embedded))
    run(build("cc", folder / "embedding.c"), cwd=folder, **variables)
    flags = run("pkg-config", "--cflags", "--libs", "meshsync", **variables).split()
    run("c++", "-std=c++17", tree / "examples/notes.cpp", "-o", folder / "notes", *flags)
    notes = run(folder / "notes", cwd=folder, **variables)
    assert notes.startswith("todo/1: water the plants\ntodo/2: feed the cat\n17 done\n"), notes

    linking, = (block for block in blocks if block.language == "cmake")
    (folder / "CMakeLists.txt").write_text(CMAKE + linking.text)
    shutil.copy(tree / "examples/hello.c", folder)
    run("sh", "-ec", "cmake -B out . && cmake --build out", cwd=folder, MAKEFLAGS="", **variables)
    assert run(folder / "out/app", cwd=folder, **variables) == "hello, mesh\n"


def run_both(folder: Path, source: Path, texts: tuple[str, str], *argv: str | Path,
             **variables: str) -> None:
    """Runs a guide's program, and then its fragment that pushes and pulls a directory."""
    (folder / "images/val").mkdir(parents=True)
    (folder / "images/val/0.jpg").write_text("image")
    source.write_text(texts[0])
    output = run(*argv, cwd=folder, **variables)
    assert output.endswith(GUIDE_OUTPUT) and "cat" in output, output
    source.write_text(texts[1])
    run(*argv, cwd=folder, **variables)
    tags = subprocess.check_output([BUILD / "meshnode", "log", "images"], cwd=folder, text=True)
    assert "v1" in tags, tags


def go(blocks: list[Block], folder: Path) -> None:
    commands, program, fragment = (block.text for block in blocks)
    url = repository(folder / "origin", "bindings/go")
    project = folder / "project"
    project.mkdir()
    variables = {"GIT_CONFIG_GLOBAL": str(folder / "gitconfig"), "GOPROXY": "off",
                 "GOMODCACHE": str(folder / "modules"), "GOFLAGS": "-modcacherw"}
    run("sh", "-ec", 'PATH="$0:$PATH"; go mod init outside\n'
        + commands.replace("file:///path/to/meshsync", url), go_root() / "bin", cwd=project,
        **variables)
    # The binding's own test has compiled the standard library with -race.
    run_both(project, project / "main.go", (program, GO_FRAGMENT % fragment),
             go_root() / "bin/go", "run", "-race", "-buildvcs=false", ".", **variables)


def rust(blocks: list[Block], folder: Path) -> None:
    program, fragment = (block.text for block in blocks)
    (folder / "src").mkdir()
    (folder / "Cargo.toml").write_text(
        f'[package]\nname = "released"\nedition = "2021"\n[dependencies]\n'
        f'meshsync = {{ path = "{RUST}" }}\nserde = {{ version = "1", features = ["derive"] }}\n')
    shutil.copy(RUST / "Cargo.lock", folder)  # The same versions need not be compiled again.
    run_both(folder, folder / "src/main.rs", (program, RUST_FRAGMENT % fragment),
             "cargo", "run", "-q")
