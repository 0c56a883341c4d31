# SPDX-License-Identifier: Apache-2.0
"""Tags that are derived from their neighbours hold what was tagged, on every route."""

import os
import random
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from test_files import MIB
from test_tag_promise import tag

import meshsync as ms


def edit(space, model, rng):
    rows, hits = space.table("rows"), space.counters("hits")
    for _ in range(rng.choice([0, 1, 3, 20])):
        key, kind = f"k{rng.randrange(400)}", rng.random()
        if kind < 0.6:
            rows[key] = model["rows"][key] = {rng.choice("ab"): rng.randrange(1000)}
        elif kind < 0.8:
            hits.add(key[:2], 1)
            model["hits"][key[:2]] = model["hits"].get(key[:2], 0) + 1
        elif model["rows"].pop(key, None):
            del rows[key]


def add_tags(space, model, tags, rng):
    for _ in range(10):
        edit(space, model, rng)
        name, version = f"t{rng.getrandbits(40)}", rng.choice([None, space.version])
        tags[name] = {table: dict(rows) for table, rows in model.items()}
        if version:
            edit(space, model, rng)
        space.tag(name, version=version)


def compare(space, tags):
    for name, tables in tags.items():
        with space.at(name) as snapshot:
            assert {table: dict(snapshot[table].items()) for table in tables} == tables
        space.check(name)


@pytest.mark.parametrize("route", ["network", "bundle"])
def test_tags_match_a_model(tmp_path, route):
    rng, tags = random.Random(route), {}
    model = {"rows": {f"k{n}": {"a": n} for n in range(300)}, "hits": {}}
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        space.table("rows").update(model["rows"])
        for visit in range(3):
            add_tags(space, model, tags, rng)
            deleted = rng.choice(list(tags))
            space.untag(deleted)
            del tags[deleted]
            space.compact(keep=0)
            add_tags(space, model, tags, rng)  # These follow the snapshot.
            compare(space, tags)
            with ms.open(tmp_path / "edge", network=route == "network") as edge:
                there = edge.space("lab") if visit else edge.join(space.invite())
                if route == "bundle":
                    space.create_bundle(tmp_path / f"bundle{visit}")
                    edge.apply_bundle(tmp_path / f"bundle{visit}")
                there.wait(space.version, timeout=90)
                compare(there, tags)


def test_tags_are_pinned_while_their_values_change(space):
    rng, tags = random.Random(2), {}
    model = {"rows": {f"k{n}": {"a": n} for n in range(400)}, "hits": {}}
    space.table("rows").update(model["rows"])
    with ThreadPoolExecutor(1) as pool:
        for _ in range(3):
            for _ in range(2):
                add_tags(space, model, tags, rng)
            compaction = pool.submit(space.compact, keep=0)
            for _ in range(20):
                edit(space, model, rng)
            compaction.result()
    compare(space, tags)


def test_a_bundle_has_a_shared_value_once(tmp_path):
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        rows = space.table("rows")
        rows["large"] = os.urandom(100_000)
        for n in range(20):
            space.tag(f"t{n}")
        rows["large"] = b""
        space.compact(keep=0)
        space.create_bundle(tmp_path / "bundle")
    assert 100_000 < (tmp_path / "bundle").stat().st_size < 200_000


def test_files_outlive_the_tags_that_first_had_them(tmp_path):
    rng, model, tags = random.Random(1), {}, {}
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub, ms.open(tmp_path / "edge") as edge:
        space = hub.space("lab")
        for n in range(18):
            for path in rng.sample("abcdefgh", 2):
                model[path] = os.urandom(9000)
                space.files("data").write(path, model[path])
            name = f"t{rng.getrandbits(40)}"
            tags[name] = dict(model)
            assert not tag(space, name)
            if n % 7 == 6:
                space.compact(keep=0)
        there = edge.join(space.invite(), wait=90)
        for name in list(tags)[::3]:
            space.untag(name)
            del tags[name]
        space.contents.clean(replaced=True)
        there.contents.wait(space.version)
        there.contents.clean(replaced=True)
        hub.close()
        for name, expected in tags.items():
            with there.at(name) as snapshot:
                files = snapshot.files("data")
                assert {path: files.read(path) for path in files} == expected


@pytest.mark.parametrize("size", [9000, 2 * MIB])
def test_each_tag_names_an_unchanged_file_that_was_lost(tmp_path, size):
    with ms.open(tmp_path / "node", network=False) as node:
        space = node.space("lab")
        space.files("data").write("old", os.urandom(size))
        assert not tag(space, "v1") and not tag(space, "v2")
        (path,) = Path(space.contents.status().directory, "data").iterdir()
        path.chmod(0o600)
        with open(path, "r+b") as file:
            os.pwrite(file.fileno(), b"damage", 1000)
        if size < MIB:  # Only a read reveals damage in a pack.
            space.contents.verify()
    with ms.open(tmp_path / "node", network=False) as node:
        assert all("data/old" in tag(node.space("lab"), name) for name in ("v3", "v4"))


@pytest.mark.parametrize("route", ["bundle", "relay"])
def test_requested_tags_share_their_values(tmp_path, route):
    """The founder discards a value that ten tags of an offline member have."""
    large, sent = os.urandom(100_000), 0
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        with ms.open(tmp_path / "a") as a, ms.open(tmp_path / "b") as b:
            here = a.space("lab")
            here.add_relay(hub.create_mailbox("lab", quota=10 ** 8))
            here.table("t")["k"] = large
            b.join(here.invite(), wait=60).wait_relay(60)
            here.wait_relay(60)
        with (ms.open(tmp_path / "a", network=False) as a,
              ms.open(tmp_path / "b", network=False) as b):
            here, there = a.space("lab"), b.space("lab")
            for n in range(10):
                here.table("t")["k"] = there.table("t")["n"] = n
                there.tag(f"t{n}")
            version = there.version
            here.compact()
            for n in range(4 if route == "bundle" else 0):
                here.request_bundle(tmp_path / f"request{n}")
                there.create_bundle(tmp_path / f"answer{n}", since=tmp_path / f"request{n}")
                a.apply_bundle(tmp_path / f"answer{n}")
                sent += (tmp_path / f"answer{n}").stat().st_size
        for name in "bababa" if route == "relay" else "":
            before = hub.mailboxes()[0].stored_bytes
            with ms.open(tmp_path / name, metered=True) as node:
                for _ in range(2):
                    try:
                        node.sync()
                    except ms.Timeout as error:  # The other node has yet to answer a request.
                        assert error.reason is ms.Reason.SYNC_INCOMPLETE
            sent += max(0, hub.mailboxes()[0].stored_bytes - before)
        with ms.open(tmp_path / "a") as a, ms.open(tmp_path / "b", network=route == "relay"):
            a.space("lab").wait(version, timeout=90)
            for n in range(10):
                with a.space("lab").at(f"t{n}") as tagged:
                    assert dict(tagged["t"]) == {"k": large, "n": n}
    assert sent < 6 * len(large)


def test_tags_omit_the_later_openings_of_another_node(tmp_path):
    """The cut of each tag has gaps, which lie among many epochs."""
    rng, tags, seen = random.Random(2), {}, {}
    with ms.open(tmp_path / "tagger", network=False) as tagger:
        space = tagger.space("lab")
        for n in range(70):
            with ms.open(tmp_path / "writer", network=False) as writer:
                there = writer.space("lab") if n else writer.join(space.invite())
                if n % 9 == 0 or n == 69:
                    space.table("rows")["own"] = seen["own"] = n
                    space.tag(f"t{n}")
                    tags[f"t{n}"] = {"rows": dict(seen)}
                    space.create_bundle(tmp_path / f"out{n}")
                    writer.apply_bundle(tmp_path / f"out{n}")
                there.table("rows")[f"k{n}"] = n
                if rng.random() < 0.1:
                    there.create_bundle(tmp_path / f"in{n}")
                    tagger.apply_bundle(tmp_path / f"in{n}")
                    seen.update({f"k{k}": k for k in range(n + 1)})
                if n == 69:
                    compare(there, tags)
        compare(space, tags)
