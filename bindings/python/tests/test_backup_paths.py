# SPDX-License-Identifier: Apache-2.0
"""A backup reads a pushed path through the handles that protect a program's file locks, and
neither it nor a verification passes without a file."""

import random
import shutil
from pathlib import Path

import meshsync
import pytest


def test_a_backup_has_the_files_of_a_lost_storage(tmp_path: Path) -> None:
    data, storage = tmp_path / "data", tmp_path / "storage"
    data.mkdir()
    (data / "large").write_bytes(random.Random(1).randbytes(300_000))
    with meshsync.open(tmp_path / "node") as node:
        meshsync.push(data, to=str(storage), node=node)
        shutil.rmtree(storage)
        report = node.backup(tmp_path / "backup")
    assert (report.files, report.file_bytes, report.files_missing) == (1, 300_000, 0)


def test_a_lost_file_fails_every_verification(tmp_path: Path) -> None:
    with meshsync.open(tmp_path / "node", network=False) as node:
        space = node.space("s")
        space.table("f")["only"] = space.contents.add(random.Random(1).randbytes(3_000_000))
        assert space.contents.verify().damaged == 0
        stored = next((tmp_path / "node").rglob("*.bin"))
        stored.chmod(0o600)
        stored.write_bytes(bytes(3_000_000))
        assert space.contents.verify().damaged == 1
        with pytest.raises(meshsync.Corrupt, match="1 missing content"):
            space.contents.verify()
