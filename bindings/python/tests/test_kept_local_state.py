# SPDX-License-Identifier: Apache-2.0
"""Reads the local state that release 0.4 added, from a node that it wrote.

The node erased a key, made a token and got 11 concurrent writers. It then lost one journal record
and corrected another, and was killed after further commits.
"""

import json
import shutil
import subprocess
import tarfile
from pathlib import Path
from typing import Any

import meshsync as ms
import pytest

pytestmark = pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is missing")


@pytest.fixture
def kept(tmp_path: Path) -> Path:
    with tarfile.open(Path(__file__).parents[3] / "tests/vectors/local-state-1.tar.gz") as archive:
        archive.extraction_filter = lambda member, _: member
        archive.extractall(tmp_path)
    return tmp_path / "node"


def cli(folder: Path, *words: str) -> Any:
    return json.loads(subprocess.run(["meshnode", "-d", folder, "--json", *words],
                                     stdout=subprocess.PIPE, timeout=120, check=False).stdout)


@pytest.mark.parametrize("is_cut", [False, True])
def test_the_notes_on_the_journal(kept: Path, is_cut: bool) -> None:
    if is_cut:  # Only the count in writer.lock reveals this loss.
        data = (kept / "journal").read_bytes()
        (kept / "journal").write_bytes(data[:data.rindex(b"mjn1")])
    report = cli(kept, "repair")
    assert (report["lost_commits"], report["corrected_commits"]) == (1 + is_cut, 1)


@pytest.mark.parametrize("is_listed", [False, True])
def test_the_list_of_erasures(kept: Path, is_listed: bool) -> None:
    frozen = kept / "frozen" / f"e-{'0' * 32}"
    frozen.mkdir(parents=True)
    if not is_listed:
        (kept / "erasures").unlink()
    cli(kept, "erase", "s")
    assert frozen.exists() == is_listed


def test_a_token_with_a_space_id(kept: Path) -> None:
    assert not cli(kept, "token", "list").get("space_erased")
    with ms.open(kept, network=False) as node:
        ticket = node.space("named").invite()
        node.space("named").leave(erase=True, force=True)
        node.space("named")
    assert cli(kept, "token", "list")["space_erased"]
    cli(kept, "space", "join", ticket, "--as", "renamed")
    assert not cli(kept, "token", "list").get("space_erased")


def test_a_local_version(kept: Path) -> None:
    with ms.open(kept, network=False) as node:
        node.space("many").table("rows")["later"] = 1
        with node.space("many").at(kept.with_name("version").read_text()) as then:
            assert len(then["rows"]) == 12
