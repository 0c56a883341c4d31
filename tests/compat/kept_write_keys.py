#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a kept storage to which two jobs have pushed at once, and a third with a key that was then
revoked. With --keep, this build writes it into tests/vectors instead.
usage: kept_write_keys.py [--keep]"""

import shutil
import sys
import tarfile
from pathlib import Path

import releases

sys.path.append(f"{releases.ROOT}/tests/e2e")
from sharers import Machine
from support import Checks, Place, main

KEPT = Path(releases.ROOT, "tests/vectors/write-keys-1.txz")
JOBS = "first", "left", "right", "revoked"


def result_of(name: str) -> bytes:
    return name.encode() * 300


def job_of(place: Place, name: str, kept: Path, key: str) -> Machine:
    job = Machine(place, name)
    job.env["MESHNODE_KEY"] = (kept / key).read_text()
    shutil.copy(kept / "d.mesh", job.home)
    return job


def push(job: Machine, storage: Path) -> None:
    job.write("d/result", result_of(job.home.name))
    job.must("push", "d", "--detach", "--tag", job.home.name, "--storage", str(storage))


def keep(_: Checks) -> None:
    with Place("keys") as place:
        ada, kept = Machine(place, "ada"), Path(place.path("kept"))
        disk, twin = kept / "disk", Path(place.path("twin"))
        kept.mkdir()
        ada.write("d/result", "none")
        ada.must("push", "d", "--to", str(disk))
        shutil.copy(ada.home / "d.mesh", kept)
        for name in "ci", "old":
            (kept / name).write_text(ada.must("share", "d", "--write-key", name).out)
        push(job_of(place, "first", kept, "ci"), disk)
        shutil.copytree(disk, twin)  # Neither job sees the other, so both continue the first.
        push(job_of(place, "left", kept, "ci"), disk)
        push(job_of(place, "right", kept, "ci"), twin)
        shutil.copytree(twin, disk, dirs_exist_ok=True)
        push(job_of(place, "revoked", kept, "old"), disk)
        ada.must("share", "d", "--revoke-key", "old")
        with tarfile.open(KEPT, "w:xz") as archive:
            archive.add(kept, "kept")


def test(checks: Checks) -> None:
    with Place("keys") as place, tarfile.open(KEPT) as archive:
        archive.extractall(place.path("copy"), filter="data")
        kept = Path(place.path("copy"), "kept")
        disk = kept / "disk"
        push(job_of(place, "new", kept, "ci"), disk)
        reader = job_of(place, "reader", kept, "ci")
        for name in *JOBS, "new":
            reader.must("pull", "d", "--at", name, "--storage", str(disk))
            checks.equal(reader.tree("d"), {"result": result_of(name)}, f"the version {name}")
        late = job_of(place, "late", kept, "old")
        late.write("d/result", "late")
        answer = late.run("push", "d", "--detach", "--storage", str(disk))
        checks.that(answer.code > 0 and "revoked" in answer.err, "the old key is refused", answer)


if __name__ == "__main__":
    main(keep if sys.argv[1:] == ["--keep"] else test)
