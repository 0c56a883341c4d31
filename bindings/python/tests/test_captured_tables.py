# SPDX-License-Identifier: Apache-2.0
"""A table that is captured as the PostgreSQL guide describes can be read, frozen and trained on."""

import importlib
import io
import re
from decimal import Decimal
from pathlib import Path

import pytest

import meshsync as ms

pd = pytest.importorskip("pandas")
ROOT = Path(__file__).resolve().parents[3]
ROWS = """insert into orders select i, '2026-07-01 12:00+02', nullif(i % 5, 0), i / 4.0,
          i % 5 * 1.5 from generate_series({}, {}) i;"""


@pytest.fixture(scope="module")
def captured():
    """The space and its CSV export. Half of the rows are from the snapshot."""
    guide = (ROOT / "docs/guides/postgresql.md").read_text()
    sql, ini = (re.search(f"```{kind}\n(.*?)```", guide, re.S)[1] for kind in ("sql", "ini"))
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(ROOT / "tests/connect")
        harness, servers = map(importlib.import_module, ("harness", "servers"))
    with harness.Place("captured") as place:
        server = servers.Postgres(place).start()
        server.sql(sql + "alter table orders add weight numeric;" + ROWS.format(1, 50))
        place.write("orders.conninfo", server.conninfo(user="mesh"))
        node = place.node("node", "shop").configure(ini + "float_columns = orders.weight\n").start()
        assert harness.wait(lambda: node.values("orders", "shop"))
        server.sql("update orders set placed = '9999-12-31' where id = 2;"
                   "update orders set placed = null, total = null where id = 3;"
                   + ROWS.format(51, 100))
        assert harness.wait(lambda: "100" in node.values("orders", "shop"))
        node.stop()
        exported = node.run("export", "shop", "orders", "--format", "csv").out
        with ms.open(node.folder, network=False) as opened:
            yield opened.space("shop"), exported


def test_data_frame_has_the_types_of_the_database(captured):
    frame = captured[0].table("orders").to_pandas().reset_index()
    assert frame["id"].tolist() == list(range(1, 101))
    assert [frame[name].dtype.kind for name in ("id", "placed", "items", "weight")] == list("iMif")
    assert frame[["placed", "items", "total"]].isna().sum().tolist() == [1, 20, 1]
    assert (frame["total"][0], frame["total"][98]) == (Decimal("0.25"), Decimal("24.75"))
    assert frame["placed"][0] == frame["placed"][99] < frame["placed"][1]
    assert frame["placed"][0].hour == 10


def test_export_has_the_key_and_all_columns(captured):
    frame = pd.read_csv(io.StringIO(captured[1]))
    assert list(frame) == ["id", "placed", "items", "total", "weight"]
    assert (frame["id"].sum(), frame["weight"].sum()) == (5050, 300)


def test_undo_of_captured_rows_warns(captured):
    space = captured[0]
    commit = next(iter(space.table("orders").history(100))).version
    with pytest.warns(ms.ArgumentWarning, match='"orders".*connector resync source/orders'):
        assert space.undo(commit, dry_run=True).changed >= 50  # The source may batch updates.


def test_model_trains_on_a_frozen_tag(captured):
    torch = pytest.importorskip("torch")
    from meshsync.torch import Batches

    captured[0].tag("v1")
    frozen = captured[0].at("v1").freeze("orders")
    slope = torch.zeros(1, requires_grad=True)
    optimizer = torch.optim.SGD([slope], lr=0.05)
    for batch, present in Batches(frozen, batch=10, seed=0, mask=True):
        optimizer.zero_grad()
        (slope * batch["items"] - batch["weight"])[present["items"]].square().mean().backward()
        optimizer.step()
    assert slope.item() == pytest.approx(1.5, abs=0.01)
