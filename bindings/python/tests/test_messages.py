# SPDX-License-Identifier: Apache-2.0
"""Library messages reach Python users with Python's names, not those of C or meshnode."""

import time
from datetime import timedelta
from pathlib import Path

import pytest

import meshsync as ms
from meshsync import _core, _messages


@pytest.mark.parametrize("fragment", _messages.REPLACEMENTS)
def test_each_replaced_fragment_occurs_in_the_library(fragment):
    found = fragment.encode() in Path(_core.__file__).read_bytes()
    assert found, "the library's message has changed: update _messages.py"


def test_errors_name_python_arguments(space):
    table = space.table("t")
    table.update({str(i): i for i in range(10)})
    space.set_policy("t", guard_keys=1)
    with pytest.raises(ms.Refused, match=r"pass mass=True to space\.txn\(\)"):
        table.clear()
    with pytest.raises(ms.Invalid, match=r"space\.undo\(to=\.\.\.\)"):
        space.undo("2026-07-01T12:00Z")
    with pytest.raises(ms.Invalid, match="key was given without a table"):
        space.explain(space.node.id, "read", key="k")
    with pytest.raises(ms.Invalid, match="keyword argument"), space.txn(notes={"why": "x"}):
        pass


def test_log_messages_name_python_arguments(space, caplog):
    with pytest.warns(ms.ArgumentWarning):
        space.invite(expires=timedelta(hours=-1))
    deadline = time.monotonic() + 10
    while "admits nobody" not in caplog.text and time.monotonic() < deadline:
        time.sleep(0.01)
    assert "expires is in the past" in caplog.text and "milliseconds" not in caplog.text
