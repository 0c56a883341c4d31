# SPDX-License-Identifier: Apache-2.0
"""The rows of a large commit are stored once, and survive each rewrite of the log or store."""

import shutil
import subprocess
import tarfile
import time
from pathlib import Path

import pytest

import meshsync as ms

ROWS = 1500
VECTORS = Path(__file__).parents[3] / "tests" / "vectors"
pytestmark = pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is missing")


def rows(word, keys=range(ROWS)):
    return {f"{key:05}": {"text": f"<{word}-{key}>" + "x" * (key % 150)} for key in keys}


def load(space, values):
    return space.table("t").load([{"id": key, **row} for key, row in values.items()], key="id")


def write(folder, values):
    with ms.open(folder, network=False) as node:
        load(node.space("lab"), values)


def copies(folder, text):
    ms.shrink(folder)
    return sum(path.read_bytes().count(text) for path in folder.rglob("*") if path.is_file())


def check(folder, values):
    """Reads before a writer can repair anything."""
    with ms.open(folder, read_only=True) as node:
        assert dict(node.space("lab").table("t").items()) == values
    subprocess.run(["meshnode", "-d", folder, "verify", "lab"], check=True, timeout=120)


def kept(place, name, vector="formats-0.6.tar.xz"):
    """Unpacks a node. tests/compat/kept_formats.py describes those of the default vector."""
    with tarfile.open(VECTORS / vector) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(place / "kept")
    return place / "kept" / name


def test_old_rows_at_rest_shrink_only_on_request(tmp_path):
    folder, values = kept(tmp_path, "copied"), rows("old", range(17000))  # Two transactions.
    new = rows("new", range(17000, 17000 + ROWS))
    write(folder, new)
    assert (copies(folder, b"<old-"), copies(folder, b"<new-")) == (2 * len(values), ROWS)
    check(folder, values | new)
    ms.migrate(folder, "0.5")
    assert (copies(folder, b"<old-"), copies(folder, b"<new-")) == (len(values), ROWS)
    check(folder, values | new)


def test_a_store_of_0_3_at_rest_gets_new_rows_once(tmp_path):
    folder = kept(tmp_path, "store", "tables-altered-0.3.tar.gz")
    with ms.open(folder, network=False) as node:
        node.space("lab").drop("t")
    write(folder, rows("new"))
    assert copies(folder, b"<new-") == ROWS
    check(folder, rows("new"))


def test_the_kept_store_and_backup_of_0_6_at_rest(tmp_path):
    folder = kept(tmp_path, "current")
    ms.restore(folder.parent / "current.backup", tmp_path / "restored")
    for one in (folder, tmp_path / "restored"):
        check(one, rows("old"))
        write(one, rows("new", range(900)))
        check(one, rows("old") | rows("new", range(900)))


@pytest.mark.parametrize("replaced", [900, 1400])
def test_a_migration_at_rest_finds_trimmed_rows(tmp_path, replaced):
    folder = kept(tmp_path, f"trimmed-{replaced}")
    values = rows("old") | rows("new", range(replaced))
    del values["00007"], values["01450"]
    check(folder, values)
    before = copies(folder, b"<new-")
    ms.migrate(folder, "0.5")
    assert copies(folder, b"<new-") == before - (replaced - 1)
    check(folder, values)


def test_a_migration_at_rest_finds_concurrent_rows(tmp_path):
    folder = kept(tmp_path, "concurrent")
    with ms.open(folder, read_only=True) as node:
        values = dict(node.space("lab").table("t").items())
    assert values in (rows("one"), rows("two"))
    assert (copies(folder, b"<one-"), copies(folder, b"<two-")) == (2 * ROWS, 2 * ROWS)
    ms.migrate(folder, "0.5")
    assert (copies(folder, b"<one-"), copies(folder, b"<two-")) == (ROWS, ROWS)
    check(folder, values)


def test_refused_migrations(tmp_path):
    with pytest.raises(ms.NotFound):
        ms.migrate(tmp_path, "0.4")
    with ms.open(tmp_path, network=False), pytest.raises(ms.Locked):
        ms.migrate(tmp_path, "0.4")
    with ms.open(tmp_path, read_only=True), pytest.raises(ms.Locked):
        ms.migrate(tmp_path, "0.5")
    for release in ("0.4-rollback", "0.3", "0.2", ""):
        with pytest.raises(ValueError, match="restore the backup from before the upgrade"):
            ms.migrate(tmp_path, release)


@pytest.mark.parametrize("replaced", [900, 1400])  # Offsets in the record, and in the leaves.
def test_trimming_and_erasure_move_rows(tmp_path, replaced):
    values = rows("old") | rows("new", range(replaced))
    write(tmp_path, rows("old"))
    write(tmp_path, rows("new", range(replaced)))
    with ms.open(tmp_path, network=False) as node:
        node.space("lab").compact()
    check(tmp_path, values)
    assert copies(tmp_path, b"<old-7>") == 0
    with ms.open(tmp_path, network=False) as node:
        node.space("lab").tag("before")
        node.space("lab").erase("t", "00007", "01450")
        del values["00007"], values["01450"]
        assert dict(node.space("lab").at("before")["t"].items()) == values
    check(tmp_path, values)
    assert copies(tmp_path, b"<new-7>") + copies(tmp_path, b"<old-1450>") == 0
    ms.migrate(tmp_path, "0.5")
    check(tmp_path, values)


def test_a_snapshot_and_a_backup_at_rest_hold_each_row_once(tmp_path):
    values = rows("old") | rows("new", range(900))
    with ms.open(tmp_path / "one", listen="127.0.0.1:0") as one, ms.open(tmp_path / "two") as two:
        here = one.space("lab")
        load(here, rows("old"))
        load(here, rows("new", range(900)))
        here.compact()
        two.join(here.invite(), wait=60).wait(here.version, timeout=60)
        # The node is at rest once it has deleted the downloaded snapshot in the background.
        deadline = time.monotonic() + 60
        while True:
            two.backup(tmp_path / "backup")
            ms.restore(tmp_path / "backup", tmp_path / "three")
            if copies(tmp_path / "three", b"<new-") == 900 or time.monotonic() > deadline:
                break
            (tmp_path / "backup").unlink()
            shutil.rmtree(tmp_path / "three")
    check(tmp_path / "three", values)
    check(tmp_path / "two", values)


def test_concurrent_rows_in_bundles(tmp_path, exchange):
    with ms.open(tmp_path / "one", network=False) as one:
        with ms.open(tmp_path / "two", network=False) as two:
            here = one.space("lab")
            there = two.join(here.invite())
            exchange(here, there)
            load(here, rows("one"))
            load(there, rows("two"))
            exchange(here, there)
            values = dict(there.table("t").items())
    assert values in (rows("one"), rows("two"))
    check(tmp_path / "one", values)
    for word in (b"<one-", b"<two-"):
        assert copies(tmp_path / "one", word) == ROWS


def damage(folder, text):
    with open(folder / "data.mdb", "r+b") as file:
        file.seek(file.read().index(text))
        file.write(b"<bad")


def test_the_error_for_a_damaged_row_names_the_remedy(tmp_path):
    write(tmp_path, rows("old"))
    with ms.open(tmp_path, network=False) as node:
        space = node.space("lab")
        table = space.table("t")
        damage(tmp_path, b"<old-7>")
        for read in (lambda: table["00007"], lambda: list(table.items()), table.columns,
                     lambda: list(table.history("00007")), lambda: load(space, rows("new", [7]))):
            with pytest.raises(ms.Corrupt, match="`meshnode verify SPACE` while .* a peer"):
                read()
        answer = subprocess.run(["meshnode", "-d", tmp_path, "get", "lab", "t", "00007"],
                                capture_output=True, text=True, timeout=120, check=False)
        assert "run 'meshnode verify SPACE' while" in answer.stderr


def test_a_history_notices_damage_to_a_change_that_it_has_indexed(tmp_path):
    write(tmp_path, rows("old"))
    with ms.open(tmp_path, network=False) as node:
        table = node.space("lab").table("t")
        assert all(len(list(table.history(key))) == 1 for key in rows("old", range(50)))
        damage(tmp_path, b"<old-7>")
        assert len(list(table.history("00008"))) == 1
        with pytest.raises(ms.Corrupt):
            list(table.history("00007"))


def test_a_peer_repairs_a_row_that_was_damaged_at_rest(tmp_path):
    folder = tmp_path / "two"
    with ms.open(tmp_path / "one", listen="127.0.0.1:0") as one:
        here = one.space("lab")
        load(here, rows("old"))
        with ms.open(folder) as two:
            two.join(here.invite(), wait=60).wait(here.version, timeout=60)
        with ms.open(folder, network=False) as two:
            table = two.space("lab").table("t")
            damage(folder, b"<old-7>")
            assert table["00008"] == rows("old")["00008"]
            with pytest.raises(ms.Corrupt):
                table["00007"]
        with pytest.raises(ms.Corrupt, match="incomplete"):
            ms.migrate(folder, "0.5")
        with ms.open(folder, peers=one.addresses) as two:
            for _ in range(1200):
                try:
                    two.space("lab").table("t")["00007"]
                    break
                except ms.Corrupt:
                    time.sleep(0.05)
    check(folder, rows("old"))


def test_rows_out_of_key_order_are_copied_for_scans(tmp_path):
    scattered = [key * 7919 % ROWS for key in range(ROWS)]
    write(tmp_path, rows("old", scattered))  # load() sorts them.
    values = rows("new", [ROWS + key for key in scattered])
    with ms.open(tmp_path, network=False) as node:
        node.space("lab").table("t").update(values)
    for _ in range(2):
        assert (copies(tmp_path, b"<old-"), copies(tmp_path, b"<new-")) == (ROWS, 2 * ROWS)
        check(tmp_path, rows("old") | values)
        ms.migrate(tmp_path, "0.4")
