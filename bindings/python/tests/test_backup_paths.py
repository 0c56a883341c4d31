# SPDX-License-Identifier: Apache-2.0
"""A backup reads a pushed path through the handles that protect a program's file locks."""

import random
import shutil
from pathlib import Path

import meshsync


def test_a_backup_has_the_files_of_a_lost_storage(tmp_path: Path) -> None:
    data, storage = tmp_path / "data", tmp_path / "storage"
    data.mkdir()
    (data / "large").write_bytes(random.Random(1).randbytes(300_000))
    with meshsync.open(tmp_path / "node") as node:
        meshsync.push(data, to=str(storage), node=node)
        shutil.rmtree(storage)
        report = node.backup(tmp_path / "backup")
    assert (report.files, report.file_bytes, report.files_missing) == (1, 300_000, 0)
