# SPDX-License-Identifier: Apache-2.0
"""Library messages reach Python users with Python's names, not those of C or meshnode."""

import time
import warnings
from datetime import UTC, datetime, timedelta

import pytest
from old_spaces import version_1_space

import meshsync as ms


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


def test_log_messages_name_python_arguments(tmp_path, caplog):
    ms.open(tmp_path).close()
    with ms.open(tmp_path, read_only=True) as node:
        node._meter(1)  # Python itself refuses each call of which the library warns.
        deadline = time.monotonic() + 60
        while "have no effect" not in caplog.text and time.monotonic() < deadline:
            time.sleep(0.01)
    assert "with read_only=True" in caplog.text and "MESHSYNC_MODE_READ" not in caplog.text


def test_a_transaction_that_times_out_says_that_it_was_committed(tmp_path):
    with ms.open(tmp_path) as node:
        space = node.space("lab")
        hits = space.counters("hits")
        with pytest.raises(ms.Timeout, match="was committed .* not confirmed by 1 peer ") as late:
            with space.txn(peers=1, timeout=0.01) as txn:
                hits.add("a")
        assert hits["a"] == 1 and late.value.version == txn.version


def test_a_secret_passed_as_an_id_is_not_echoed(node):
    space, key = node.create_administered("fleet")
    for secret in (space.invite(), str(key)):
        for call, remedy in ((space.withdraw, "space.invitations"), (space.revoke, "space.access")):
            with pytest.raises(ms.Invalid, match=remedy) as error:
                call(secret)
            assert secret[:8] not in str(error.value)


def test_shrinking_an_open_node(node):
    with pytest.raises(ms.Locked, match=r"open: call node\.close\(\) first$"):
        ms.shrink(node.path)


def test_remedies_use_python_terms(node, space):
    old = version_1_space(node, "old")
    for call in (lambda: old.invite(uses=1), lambda: old.revoke(node.id)):
        with pytest.raises(ms.Refused, match=r"space\.upgrade\(\)"):
            call()
    table = space.table("t")
    stale = table.entry("a")
    table["a"] = 1
    with pytest.raises(ms.Conflict, match=r"table\.entry\(\)"):
        table.put("a", 2, if_seen=stale)
    for call in (lambda: space.set_policy("nope", ttl=5), lambda: space.erase("nope", "a")):
        with pytest.raises(ms.NotFound, match='there is no table "nope"'):
            call()
    with pytest.raises(ms.WrongType, match="already exists as a table of values"):
        space.counters("t")
    with ms.open(node.path, read_only=True) as reader:
        with pytest.raises(ms.ReadOnly, match="without read_only=True"):
            reader.space("lab").table("t")["a"] = 3


def test_remedies_name_python_calls(tmp_path):
    with ms.open(tmp_path) as node:
        space = node.space("lab")
        space.table("t")["a"] = 1
        with pytest.raises(ms.Error, match="force=True"):
            space.set_rules("t", {"type": "string"})
        with pytest.raises(ms.Error, match=r"space\.wait\(peers="):
            node.sync()
        node._meter(1)  # Python itself refuses each call of which the library warns.
        with pytest.raises(ms.Error, match=r"node\.add_peer\(\)"):
            node.sync(timeout=0.05)


def test_erasing_in_a_space_that_keeps_all_history(node):
    space, _ = node.create_administered("fleet")
    space.table("t")["a"] = 1
    with pytest.raises(ms.Unsupported, match="nothing can be erased.*compactable=True"):
        space.erase("t", "a")


def test_arguments_of_the_wrong_type_are_named(space):
    table, maps, sets = space.table("t"), space.maps("m"), space.sets("s")
    for call, text in ((lambda: table.put("a", 1, if_seen=5), "if_seen must be"),
                       (lambda: table.put("a", 1, ttl=datetime.now(UTC)), "ttl must be"),
                       (lambda: space.set_policy("t", history=[]), "history must be"),
                       (lambda: maps.update(a=3), "a map must be a dict"),
                       (lambda: sets["a"].add(1), "an element of a set")):
        with pytest.raises(TypeError, match=text):
            call()
    with pytest.raises(ms.Invalid, match="^history: .*can also be 'all', 'live' or 'off'"):
        space.set_policy("t", history="forever")


def test_options_accept_names_and_timedeltas(tmp_path):
    with ms.open(tmp_path, history_ms=timedelta(days=30), metered="critical", exchange="none",
                 log_level="warning") as node:
        # Reopening would raise or warn if a value differed.
        with warnings.catch_warnings(action="error"):
            assert ms.open(tmp_path, history_ms="30d", metered=1, exchange=2, log_level=2) is node
    for options, text in (({"metered": "yes"}, "off, critical, notes"),
                          ({"store_bytes_max": "10G"}, "GiB"),
                          ({"history_ms": timedelta(days=-1)}, "negative")):
        with pytest.raises(ms.Invalid, match=text):
            ms.open(tmp_path, **options)


def test_a_count_of_one_is_singular(space):
    table = space.table("t", {"x": "i4"})
    table["a"] = {}
    assert repr(table.columns()).endswith(" 1 row>")
    with pytest.raises(ValueError, match="1 missing value,"):
        table.columns()["x"]
    with pytest.raises(TypeError, match="a tuple of 1 value"):
        table["a"] = 5
