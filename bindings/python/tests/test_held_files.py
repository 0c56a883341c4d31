# SPDX-License-Identifier: Apache-2.0
"""A folder reports the files that it holds, and publishes them only on request."""

from pathlib import Path

import meshsync as ms
import pytest


@pytest.mark.parametrize("client", [False, True])
def test_only_publishing_commits_a_held_file(space: ms.Space, tmp_path: Path, client: bool) -> None:
    directory = tmp_path / "data"
    folder = space.add_folder(directory)
    (directory / "x").write_text("1")
    folder.sync()
    folder.remove()
    space.erase("data", "x")
    with ms.open(space.node.path, client=True) as other:
        folder = (other.space("lab") if client else space).add_folder(directory)
        with pytest.raises(ms.WrongState, match="publish=True"):
            folder.sync()
        assert folder.status().problems == 1
        assert folder.approve() == 0
        assert folder.approve(publish=True) == 0, "an erased file must be named"
        assert folder.approve("x", publish=True) == 1
        status = folder.sync()
        assert (status.files, status.problems, status.reason) == (1, 0, "")
