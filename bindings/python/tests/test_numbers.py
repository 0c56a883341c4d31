# SPDX-License-Identifier: Apache-2.0
"""Numbers given as limits, durations, increments and dates are read correctly or rejected."""

import logging
import math
from datetime import timedelta

import pytest

import meshsync as ms
from meshsync import _log

pytestmark = pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")


@pytest.mark.parametrize("limit", [-2, -2**70])
def test_a_negative_limit_is_refused(space, limit):
    table = space.table("t")
    table.update(a=1, b=2)
    for scan in (table.keys, table.values, table.items):
        with pytest.raises(ms.Invalid, match="0 or more"):
            scan(limit=limit)
        assert len(scan()) == len(scan(limit=None)) == 2


def test_keep_takes_seconds(space):
    table = space.table("t")
    for value in range(3):
        table["k"] = value
    assert space.compact(keep=60).held_by == "history"
    for keep, error in ((True, TypeError), ([1], TypeError), (math.nan, ms.Invalid),
                        (-1, ms.Invalid)):
        with pytest.raises(error, match="keep"):
            space.compact(keep=keep)


def test_a_counter_takes_whole_numbers(space):
    counters = space.counters("c")
    with pytest.warns(ms.ArgumentWarning, match="treated as 2"):
        counters.add("k", 2.0)
    counters.add("k", True)
    for number in (1.5, "1", None):
        with pytest.raises(TypeError, match="must be an integer"):
            counters.add("k", number)
    assert counters["k"] == 3


def test_doubtful_dates_are_refused(space):
    for text, says in (("2099-02-29", "does not exist"), ("2419200", "'2419200s' for seconds")):
        with pytest.raises(ms.Invalid, match=says):
            space.invite(expires=text)
    assert not space.invitations()


def test_correct_calls_log_no_argument_warning(tmp_path, caplog):
    with caplog.at_level(logging.WARNING, "meshsync"):
        _log.drain()
        caplog.clear()
        with ms.open(tmp_path / "n", network=False) as node:
            space = node.space("s")
            table, counters = space.table("t", merge="max"), space.counters("c")
            with space.txn():
                table.put("k", 1, ttl=60)
                counters.add("k")
            with space.txn(ttl=math.inf):
                table["n"] = None
                counters.add("k")
            space.invite(expires=timedelta(hours=1))
            table.watch().close()
        with ms.open(tmp_path / "n", read_only=True) as node:
            assert node.space("s").counters("c")["k"] == 2
        _log.drain()
    assert [line for line in caplog.messages if line.startswith("api:")] == []
