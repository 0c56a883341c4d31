# SPDX-License-Identifier: Apache-2.0
"""Summaries and messages show no control character that another device wrote."""

import re
import os
import signal
import subprocess
import sys

import pytest

import meshsync as ms

EVIL = "evil\u200f\u202e\u2066\u2028\x9b7m\x1b[7m\x7f\r\nFORGED"
CONTROL = re.compile("[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def assert_safe(text):
    assert "evil" in text and not CONTROL.search(text), ascii(text)


@pytest.fixture
def joined(tmp_path):
    """A space whose names and values come from another device, with one conflict."""
    with ms.open(tmp_path / "other", listen="127.0.0.1:0") as other:
        there = other.space(EVIL)
        there.table(EVIL + "r", schema={EVIL: "i4"})[EVIL] = {EVIL: None}
        there.counters(EVIL + "c").add(EVIL, 1)
        there.sets(EVIL + "s")[EVIL].add(EVIL)
        there.maps(EVIL + "m")[EVIL] = {EVIL: EVIL}
        with there.txn(why=EVIL, job=EVIL):
            there.table(EVIL)[EVIL] = EVIL
        there.tag(EVIL, note=EVIL)
        with ms.open(tmp_path / "here", network=False) as here:
            here.join(there.invite()).table(EVIL)[EVIL] = EVIL + "2"
        with ms.open(tmp_path / "here") as here:
            space = here.space(EVIL)
            space.wait(there.version, timeout=20)
            yield space


def test_summaries_and_messages(joined):
    table, rows = joined.table(EVIL), joined.table(EVIL + "r")
    sets, maps = joined.sets(EVIL + "s"), joined.maps(EVIL + "m")
    with joined.snapshot() as snapshot:
        for thing in (joined, snapshot, table, rows, rows.columns(), joined.counters(EVIL + "c"),
                      sets, sets[EVIL], maps, maps[EVIL], *joined.access(), *table.history(EVIL),
                      joined.tags(), next(iter(joined.conflicts()))):
            if not isinstance(thing, ms.Access):  # Its fields do not name the space.
                assert_safe(repr(thing))
            assert_safe(str(thing))
        assert_safe(joined._repr_html_())
        for call in (lambda: snapshot["missing"], lambda: joined.counters(EVIL),
                     lambda: table[EVIL + "?"], lambda: rows.columns()[EVIL],
                     lambda: rows.update({"k": {EVIL: "text"}}),
                     lambda: rows.update({"k": {EVIL: 2**40}}),
                     lambda: rows.update({"k": {"other": 1}}), lambda: rows.update({"k": 1}),
                     lambda: joined.tag(EVIL)):
            with pytest.raises((ms.Error, TypeError, ValueError, OverflowError)) as raised:
                call()
            assert_safe(str(raised.value))
            assert_safe(repr(raised.value))
    assert table[EVIL] == EVIL + "2"
    summary = subprocess.run([sys.executable, "-m", "meshsync", joined.node.path], check=True,
                             capture_output=True).stdout.decode()
    assert "\nFORGED" not in summary
    assert_safe(summary.replace("\n", ""))


def test_the_summary_ends_quietly_in_a_closed_pipe():
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as closed:
        done = subprocess.run([sys.executable, "-m", "meshsync"], stdout=closed, timeout=60,
                              stderr=subprocess.PIPE)
    assert (done.returncode, done.stderr) == (-signal.SIGPIPE, b"")
