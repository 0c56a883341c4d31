#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a node that a release has created takes a secret, encryption and tokens after an
upgrade. With --keep, the release instead writes each kind of store into tests/vectors.
usage: stores_with_release.py RELEASE [--keep]"""

import json
import os
import sys
import tarfile

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from released_stores import VECTORS, do, site_of, write_all  # noqa: E402
from support import MESHNODE, Checks, main  # noqa: E402


def keep(release: str) -> None:
    with site_of(releases.meshnode(release)) as site:
        expected = write_all(site)
        with tarfile.open(VECTORS / f"released-{release}.tar.xz", "w:xz") as archive:
            for name in expected:
                archive.add(name)
    stores = (f'"{name}": {{\n' + ",\n".join(f' "{line}": {json.dumps(answer)}'
                                             for line, answer in answers.items()) + "}"
              for name, answers in expected.items())
    (VECTORS / f"released-{release}.json").write_text("{" + ",\n".join(stores) + "}\n")


def test(checks: Checks) -> None:
    with site_of(releases.meshnode(sys.argv[1])) as site:
        node = site.node("node")
        # The name of the space in which later releases keep their tokens was free in 0.1 and 0.2.
        space = "_local" if sys.argv[1] in ("0.1", "0.2") else "lab"
        for line in ("space create {}", "collection {} r --type register", "put {} r k old"):
            do(node, line.format(space))
        node.program = MESHNODE
        for line in ("token create t --role read",
                     "key protect --new-secret-file meshsync.secret --cost minimal",
                     "key unprotect", "encrypt --cost minimal"):
            do(node, line)
            checks.equal(do(node, f"get {space} r k"), "old", f"the value after '{line}'")
        checks.equal([one["name"] for one in node.json("token", "list").lines()], ["t"], "tokens")
        checks.that("nothing to repair" in do(node, "repair"), "all spaces verify")


if __name__ == "__main__":
    if sys.argv[2:] == ["--keep"]:
        keep(sys.argv[1])
    else:
        main(test)
