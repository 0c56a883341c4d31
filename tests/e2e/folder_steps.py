# SPDX-License-Identifier: Apache-2.0
"""A sync for the tests in which a folder holds changes, or has files that it cannot commit."""

from typing import Any

import support


def sync_rest(node: support.Node, *words: object, **more: Any) -> Any:
    """Syncs all that can be synced, and returns the result. The exit code must agree with it."""
    answer = node.run("--json", "folder", "sync", *words, **more)
    assert answer.code == 0 or "FOLDER_INCOMPLETE" in answer.err, answer
    status = answer.one()
    folders = status["folders"]
    if any(folder["held_deletions"] or folder["reason"] for folder in folders):
        assert answer.code == 1, answer
    elif not any(folder["problems"] for folder in folders):
        assert answer.code == 0, answer
    return status
