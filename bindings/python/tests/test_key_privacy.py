# SPDX-License-Identifier: Apache-2.0
"""A node that Python opens keeps its key from Git and from other users."""

import subprocess
import time

import pytest

import meshsync as ms


def test_git_sees_none_of_the_files(tmp_path):
    pytest.importorskip("numpy")
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    with ms.open(tmp_path / "node", network=False, content_path=tmp_path / "disk") as node:
        space = node.space("lab")
        space.table("t", {"n": "i8"})["a"] = {"n": 1}
        space.snapshot().freeze("t")
        space.files("f").write("model", bytes(2 << 20))
        assert subprocess.check_output(["git", "-C", tmp_path, "status", "-suall"]) == b""


@pytest.mark.parametrize("use", [ms.rotate_key, lambda path: ms.open(path, network=False).close()])
def test_an_exposed_key_becomes_private_with_a_warning(tmp_path, caplog, use):
    ms.open(tmp_path, network=False).close()
    (tmp_path / "identity.key").chmod(0o660)
    use(tmp_path)
    assert (tmp_path / "identity.key").stat().st_mode & 0o777 == 0o600
    deadline = time.monotonic() + 30
    while "had mode 0660" not in caplog.text:
        assert time.monotonic() < deadline
        time.sleep(0.01)
