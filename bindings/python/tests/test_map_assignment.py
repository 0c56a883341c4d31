# SPDX-License-Identifier: Apache-2.0
"""Assigning a dict to a map writes only what differs, and leaves exactly that dict."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import meshsync as ms


@pytest.fixture
def sites(tmp_path):
    with ms.open(tmp_path / "a", network=False) as a, ms.open(tmp_path / "b", network=False) as b:
        here = a.space("lab")
        there = b.join(here.invite())
        bundles = iter(tmp_path / f"bundle{number}" for number in range(99))

        def sync():
            for source, target in (here, there), (there, here), (here, there):
                source.create_bundle(bundle := next(bundles))
                target.node.apply_bundle(bundle)

        here.maps("m")
        sync()
        yield here, there, sync


def test_edits_of_other_fields_survive(sites):
    here, there, sync = sites
    base = {"rate": 0.1, "tags": ["a"], "gone": 1, "net": {"depth": 2, "width": 8}}
    here.maps("m")["k"] = base
    sync()
    there.maps("m")["k"] = {"rate": 0.1, "tags": ["b"], "net": {"depth": 3, "width": 8}}
    here.maps("m")["k"] = {**base, "rate": 0.2}
    here.maps("m")["k"]["net"] = {"depth": 2, "width": 9}
    sync()
    for site in here, there:
        assert site.maps("m")["k"].plain() == {"rate": 0.2, "tags": ["b"],
                                               "net": {"depth": 3, "width": 9}}
        assert not list(site.conflicts())


def test_the_map_becomes_exactly_the_dict(space):
    maps = space.maps("m")
    for value in 1, 1.0, True, 0.0, -0.0, float("nan"), "1", b"1", [1], [1.0], {}, {"y": 1}, None:
        maps["k"] = {"x": value}
        assert repr(maps["k"].plain()) == repr({"x": value})
        version = space.version
        maps["k"] = {"x": value}
        maps["k"] = maps["k"]
        assert space.version == version
    with space.txn():
        maps["k"]["x"] = maps["k"]["y"] = 2
        maps["k"] = {"x": None}
    assert maps["k"].plain() == {"x": None}
    maps["k"] = {}
    assert "k" in maps and maps["k"].plain() == {}


def test_a_large_map_is_replaced_in_few_operations(space):
    maps = space.maps("m")
    maps["k"] = dict.fromkeys(map(str, range(2000)), 1)
    with space.txn() as txn:
        maps["k"] = {"x": 1}
        assert txn.writes == 3
    assert maps["k"].plain() == {"x": 1}


def test_unchanged_fields_get_the_expiry_of_the_assignment(space):
    maps = space.maps("m")
    maps["k"] = {"x": 1}
    with space.txn(ttl=86400):
        maps["k"] = {"x": 1}
    assert maps["k"].due("x") is not None
    maps["k"] = {"x": 1}
    assert maps["k"].due("x") is None


def test_fields_in_quarantine_are_replaced(sites):
    here, there, sync = sites
    there.maps("m")["k"] = {"x": "bad", "y": 1}
    here.set_rules("m", {"properties": {"x": {"type": "integer"}}})
    sync()
    assert here.quarantine("m")
    here.maps("m")["k"] = {"y": 1}
    assert not here.quarantine("m") and here.maps("m")["k"].plain() == {"y": 1}


def test_threads_never_leave_a_mixture(space):
    maps = space.maps("m")

    def assign(name):
        for _ in range(20):
            maps["k"] = {name: 1}
            with space.snapshot() as snapshot:
                assert len(snapshot["m"]["k"]) == 1

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(assign, "abc"))
