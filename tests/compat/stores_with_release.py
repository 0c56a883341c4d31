#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a rollback: a release opens each kind of store that the current meshnode writes, and syncs
it with a current peer. With --keep, the release writes the stores instead, into tests/vectors.
usage: stores_with_release.py RELEASE [--keep]"""

import json
import os
import sys
import tarfile
from typing import Any

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from released_stores import VECTORS, check_all, site_of, write_all  # noqa: E402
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


def keys_in(value: Any) -> set[str]:
    if isinstance(value, dict):
        return set(value) | keys_in(list(value.values()))
    return set().union(*map(keys_in, value)) if isinstance(value, list) else set()


def test(checks: Checks) -> None:
    release = sys.argv[1]
    program = releases.meshnode(release)
    known = keys_in(json.loads((VECTORS / f"released-{release}.json").read_bytes()))
    with site_of(MESHNODE) as site:
        # The release cannot print the JSON keys that were added after it.
        expected = json.loads(json.dumps(write_all(site)),
                              object_hook=lambda one: {key: one[key] for key in known & set(one)})
        for name in expected:
            if "killed" not in name and release == "0.3":  # A migration would replay the journal.
                answer = site.node(name).run("migrate", release)
                checks.that(answer.code == 0, f"the migration of {name}", answer)
        # Release 0.3 does not hide the bases of merges.
        for name in ("plain", "encrypted") if release == "0.3" else ():
            listed = expected[name]["collection list lab"]
            listed.append({"name": "meshsync.branches", "type": "map"})
            listed.sort(key=lambda one: one["name"])
        site.program = program
        check_all(checks, site, expected, MESHNODE)


if __name__ == "__main__":
    if sys.argv[2:] == ["--keep"]:
        keep(sys.argv[1])
    else:
        main(test)
