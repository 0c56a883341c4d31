#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows that nodes work where a seccomp filter refuses newer system calls, that their data moves
between page sizes, that many spaces fit in a small address space, and that the build names the
packages of other distributions. The arguments select cases."""

import errno
import os
import resource
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "e2e"))
from support import MESHNODE, ROOT, Checks, Node, Place, converged, main, until

# Runs PROGRAM with the calls of Linux 3.17, less those that containers often forbid.
FILTER = r"""
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
#define REFUSE(test, number, code) BPF_JUMP(BPF_JMP | test, number, 0, 1), \
    BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | code)
#define ONE(name) REFUSE(BPF_JEQ, SYS_##name, CODE)
int main(int argc, char **argv) {
    struct sock_filter rules[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
        REFUSE(BPF_JEQ, 435, CLONE3), REFUSE(BPF_JGT, SYS_memfd_create, CODE), ONE(renameat2),
        ONE(unshare), ONE(mlock), ONE(mincore), ONE(fallocate), ONE(sync_file_range),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)};
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) ||
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) || execv(PROGRAM, argv);
}
"""
# Makes LMDB create files with pages of PAGE bytes, and maps them at odd multiples of the real size.
PAGES = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>
long __sysconf(int name);
long sysconf(int name) {
    Dl_info caller;
    return name == _SC_PAGESIZE && dladdr(__builtin_return_address(0), &caller) &&
           strstr(caller.dli_fname, "liblmdb") ? PAGE : __sysconf(name);
}
void *mmap(void *at, size_t len, int prot, int flags, int fd, off_t from) {
    const long page = getpagesize();
    if (!at && fd >= 0 && flags == MAP_SHARED) {
        at = (void *)(page | syscall(SYS_mmap, 0L, len + page, 0, MAP_PRIVATE | MAP_ANON, -1, 0L));
        flags |= MAP_FIXED;
    }
    return (void *)syscall(SYS_mmap, at, len, prot, flags, fd, from);
}
"""
# Stores a file in each space, and reads all after a restart. Prints the pages that are mapped
# without the spaces and with them.
HUB = """
import sys, meshsync
names = [f"site{number}" for number in range(int(sys.argv[2]))]
with meshsync.open(sys.argv[1], network=False) as node:
    print(open("/proc/self/statm").read().split()[0])
    trees = [node.space(name).files("files") for name in names]
    for name, tree in zip(names, trees):
        tree.write("blob", name * 400)
    print(open("/proc/self/statm").read().split()[0])
with meshsync.open(sys.argv[1], network=False) as node:
    for name in names:
        assert node.space(name).files("files").read("blob") == name.encode() * 400
"""
DATA = os.urandom(100_000)


def compiled(path: str, source: str, *flags: str) -> str:
    subprocess.run(["cc", *flags, "-xc", "-", "-o", path], input=source, text=True, check=True)
    return path


def must(node: Node, *words: str) -> str:
    answer = node.run(*words)
    assert answer.code == 0, f"{node.program} {words}: {answer}"
    return answer.out.strip()


def fill(place: Place, node: Node) -> None:
    must(node, "space", "create", "lab")
    must(node, "collection", "lab", "notes", "--type", "register")
    must(node, "collection", "lab", "files", "--type", "register")
    must(node, "put", "lab", "notes", "key", "value")
    must(node, "put", "lab", "files", "blob", "--content", "--file", place.write("blob", DATA))


def check_data(checks: Checks, place: Place, node: Node) -> None:
    checks.equal(must(node, "get", "lab", "notes", "key"), "value", "the value is read")
    must(node, "get", "lab", "files", "blob", "--file", place.write("out", b""))
    checks.that(Path(place.path("out")).read_bytes() == DATA, "the file is read")
    must(node, "verify", "lab")


def filtered(place: Place, code: int, clone3: int) -> str:
    return compiled(place.path("filtered"), FILTER, f"-DCODE={code}", f"-DCLONE3={clone3}",
                    f'-DPROGRAM="{MESHNODE}"')


def check_filter(checks: Checks, place: Place, code: int) -> None:
    a, b, restored = nodes = [place.node(name) for name in "abc"]
    a.program = b.program = restored.program = filtered(place, code, errno.ENOSYS)
    fill(place, a)
    events, here, there = (Path(place.path(name)) for name in ("events", "1/work", "2/work"))
    config = place.write("conf", "[sink record]\ndriver = exec\nspace = lab\ncollections = notes\n"
                                 f"command = tee -a {events}\n")
    assert a.start(extra=["--config", config]), Path(a.log).read_text()
    must(b, "space", "join", must(a, "space", "invite", "lab"))
    assert b.start(peers=[a.address()]) and converged([a, b], "lab", 120)
    for node, folder in (a, here), (b, there):
        folder.mkdir(parents=True)
        must(node, "folder", "add", "lab", str(folder))
        assert converged([a, b], "lab", 120)
    (here / "sub").mkdir()
    for data in b"created", DATA:
        (here / "sub/file").write_bytes(data)
        must(a, "folder", "sync", "lab")
        assert converged([a, b], "lab", 120)
        must(b, "folder", "sync", "lab")
        checks.that((there / "sub/file").read_bytes() == data, "the folder syncs")
    must(a, "put", "lab", "notes", "last", "journaled")
    checks.that(until(lambda: events.exists() and "journaled" in events.read_text(), 120),
                "a driver runs")
    must(a, "backup", place.path("backup"), "--content")
    must(restored, "restore", place.path("backup"))
    check_data(checks, place, b)
    os.unlink(f"{b.folder}/data.mdb")
    checks.that(until(lambda: b.run("put", "lab", "notes", "lost", "1").code != 0, 120),
                "a deleted store is noticed without statx")
    a.kill()
    for node in nodes[::2]:
        check_data(checks, place, node)
        checks.equal(must(node, "get", "lab", "notes", "last"), "journaled", "the commit is kept")


def old_kernel(checks: Checks, place: Place) -> None:
    check_filter(checks, place, errno.ENOSYS)


def old_container(checks: Checks, place: Place) -> None:
    check_filter(checks, place, errno.EPERM)


def no_threads(checks: Checks, place: Place) -> None:
    """Since 2.34, glibc cannot start a thread under such a filter."""
    node = place.node("a")
    node.program = filtered(place, errno.EPERM, errno.EPERM)
    checks.that(node.start() or "clone3" in Path(node.log).read_text(), "the error names clone3",
                Path(node.log).read_text())


def page_sizes(checks: Checks, place: Place) -> None:
    programs = {}
    for size in 4096, 16384:
        shim = compiled(place.path(f"{size}.so"), PAGES, "-shared", "-fPIC", f"-DPAGE={size}")
        programs[size] = place.write(f"{size}.sh",
                                     f'#!/bin/sh\nLD_PRELOAD={shim} exec "{MESHNODE}" "$@"\n')
        os.chmod(programs[size], 0o700)
    secret = place.write("secret", os.urandom(32))
    for old, new, encrypted in (16384, 4096, False), (4096, 16384, False), (16384, 4096, True):
        node, copy, restored = (place.node(f"{name}-{old}-{encrypted}") for name in "abc")
        node.program, copy.program, restored.program = programs[old], programs[new], programs[new]
        if encrypted:
            for path in map(Path, programs.values()):
                path.write_text(path.read_text().replace('"$@"', f'--secret-file {secret} "$@"'))
            os.chmod(secret, 0o600)
            must(node, "init", "--encrypt", "--cost", "minimal")
        fill(place, node)
        header = Path(node.folder, "data.mdb").read_bytes()
        checks.equal(int.from_bytes(header[40:44], sys.byteorder), old, "the page size")
        must(node, "backup", f"{node.folder}.backup", "--content")
        must(restored, "restore", f"{node.folder}.backup")
        shutil.copytree(node.folder, copy.folder)
        for moved in copy, restored:
            checks.equal(must(moved, "digest", "lab"), must(node, "digest", "lab"), "the digest")
            must(moved, "put", "lab", "notes", "more", "x" * 20000)
            check_data(checks, place, moved)
            must(moved, "shrink")
            check_data(checks, place, moved)


def many_spaces(checks: Checks, place: Place) -> None:
    """Each space gets its share of 39 bits among 1,000, after the two maps of the node itself."""
    count = int(os.environ.get("MESHSYNC_SPACES", "20"))
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    output = subprocess.check_output(
        ["prlimit", f"--as={1 << 39}", f"--nofile={files_max}", sys.executable, "-c", HUB,
         place.path("hub"), str(count)],
        env=dict(os.environ, MALLOC_ARENA_MAX="2",
                 PYTHONPATH=str(Path(MESHNODE).with_name("python"))))
    before, after = (int(pages) * resource.getpagesize() for pages in output.split())
    each = (after - before) // count
    print(f"{count} spaces take {each >> 20} MiB of address space each")
    checks.that(2 * before + 1000 * each < 1 << 39, "1,000 spaces fit")


def few_descriptors(checks: Checks, place: Place) -> None:
    node = place.node("hub")
    fill(place, node)

    def read(limits: str) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(["prlimit", f"--nofile={limits}", MESHNODE, "-d", node.folder, "get",
                               "lab", "files", "blob", "--file", place.path("out")],
                              capture_output=True, check=False)

    soft, hard = read("6:"), read("6:6")
    checks.that(soft.returncode == 0, "a soft limit is raised", soft)
    checks.that(b"raise ulimit -n" in hard.stderr, "a hard limit is named", hard)


def package_names(checks: Checks, place: Place) -> None:
    done = subprocess.run(["/bin/sh", "mk/probe.sh", "cc", "pkg-config", "jansson", "inih"],
                          cwd=ROOT, env={"PATH": place.folder}, capture_output=True, text=True,
                          check=False)
    for text in "dnf install gcc glibc-devel", " lmdb-devel", "apk add gcc musl-dev", " inih-dev\n":
        checks.that(done.returncode == 1 and text in done.stderr, text, done.stderr)
    checks.that("equivalents" not in done.stderr, "every package has its names", done.stderr)


def test(checks: Checks) -> None:
    for case in (old_kernel, old_container, no_threads, page_sizes, many_spaces, few_descriptors,
                 package_names):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("systems") as place:
                case(checks, place)


if __name__ == "__main__":
    main(test)
