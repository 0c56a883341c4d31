#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that stores of every kind move between this machine and an Arm kernel with pages of 16 KiB,
in both directions, by copy and by restore. The virtual machine runs this file with --guest."""

import json
import mmap
import shutil
import struct
import sys
from pathlib import Path

import arm
from ml_site import do
from released_stores import check_all, check_store, site_of, write_all
from support import MESHNODE, Checks, Place, main

RESTORED = ("encrypted", "files")
PAGE_SIZE_OFFSET = 40  # In LMDB's first page.


def page_bytes(node: Path) -> int:
    with open(node / "data.mdb", "rb") as file:
        return int(struct.unpack_from("<I", file.read(64), PAGE_SIZE_OFFSET)[0])


def send(folder: Path) -> None:
    with site_of(MESHNODE) as site:
        site.write("expected.json", json.dumps(write_all(site)))
        for name in RESTORED:
            do(site.node(name), f"backup {name}.backup --content")
        shutil.copytree(site.folder, folder, ignore=shutil.ignore_patterns("*.sock"))


def receive(checks: Checks, folder: Path) -> None:
    expected = json.loads((folder / "expected.json").read_text())
    checks.that(page_bytes(folder / "files") != mmap.PAGESIZE, "the stores have another page size")
    with site_of(MESHNODE) as site:
        shutil.copytree(folder, site.folder, dirs_exist_ok=True)
        check_all(checks, site, expected, MESHNODE)
        for name in RESTORED:
            node = site.node(f"restored-{name}")
            do(node, f"restore {name}.backup")
            expected[name].pop("budget people", None)  # By design, a backup has no privacy budget.
            check_store(checks, node, expected[name], site.node(f"restored-{name}-peer"))


def guest(checks: Checks) -> None:
    receive(checks, Path("/stores"))
    send(Path("/out/stores"))


def host(checks: Checks) -> None:
    with Place("pages") as place:
        root = Path(place.folder)
        unused = shutil.ignore_patterns("boot", "modules", "linux-image-*", "share", "*.a")
        shutil.copytree(arm.GUEST, root, symlinks=True, ignore=unused, dirs_exist_ok=True)
        shutil.copytree(arm.SYSROOTS / "aarch64/root/usr/lib/aarch64-linux-gnu", root / "libraries",
                        symlinks=True, ignore=unused)
        for name in ("tests/e2e", "tests/platforms"):
            shutil.copytree(arm.ROOT / name, root / name)
        shutil.copy(arm.BUILD / "aarch64/meshnode", root)
        send(root / "stores")
        out = arm.boot(root, "MESHNODE=/meshnode LD_LIBRARY_PATH=/libraries "
                             "python3 /tests/platforms/test_page_sizes.py --guest")
        receive(checks, out / "stores")


if __name__ == "__main__":
    main(guest if sys.argv[1:] == ["--guest"] else host)
