# SPDX-License-Identifier: Apache-2.0
"""'meshnode sql' agrees with DuckDB on statistics and NaN, and fails where it would not."""

import json
import random
import subprocess

import duckdb
import pytest
from test_load_keys import meshnode

QUANTILES = ["median(@)", "quantile_cont(@, 0.9)", "quantile_disc(@, 0.25)", "quantile(@, 1)"]
SPREADS = ["stddev(@)", "stddev_samp(@)", "stddev_pop(@)", "variance(@)", "var_samp(@)",
           "var_pop(@)", "corr(@, sin(id))", "covar_pop(@, sin(id))", "covar_samp(sin(id), @)"]


@pytest.fixture(scope="module")
def check(tmp_path_factory):
    db = duckdb.connect(config={"autoinstall_known_extensions": False})
    folder, chance = tmp_path_factory.mktemp("sql"), random.Random(1)
    file, node = folder / "t.csv", folder / "node"
    file.write_text("id,g,x,loss,started,ended\n" + "".join(
        f"{i},{chance.randrange(7)},{'' if i % 9 == 0 else 1e30 if i == 5 else chance.random()},"
        f"{'nan' if i in (3, 40) else '' if i == 7 else chance.random()},"
        f"2026-07-01T10:{i:02}:00,2026-07-{2 + i % 9:02}T13:00:00\n" for i in range(60)))
    meshnode(node, "space", "create", "s")
    meshnode(node, "import", "s", "t", file, "--key", "id", "--infer-types")
    db.read_csv(str(file)).create("t")

    def compare(query, theirs=None, mistake=None):
        answer = meshnode(node, "sql", "s", query, "--json")
        rows = [[float(v) if v == "NaN" else v for v in row]
                for row in json.loads(answer.stdout)["rows"]]
        assert not answer.stderr, query
        assert rows == [[pytest.approx(v, rel=1e-9, nan_ok=True) if isinstance(v, float) else v
                         for v in row] for row in db.execute(theirs or query).fetchall()], query
        if not mistake:
            return ""
        with pytest.raises(subprocess.CalledProcessError) as refusal:
            meshnode(node, "sql", "s", mistake)
        return refusal.value.stderr.decode()
    with db:
        yield compare


@pytest.mark.parametrize("column", ["x", "g", "loss"])
def test_aggregates(check, column):
    others = ["min(@)", "max(@)", "sum(@)", "avg(@)", "count(@)"] if column == "loss" else SPREADS
    calls = [call.replace("@", column) for call in QUANTILES + others]
    for rest in ("", "WHERE id < 0", "WHERE id = 1", "GROUP BY g ORDER BY g"):
        check(f"SELECT {', '.join(calls)} FROM t {rest}")
    for frame in ("PARTITION BY g", "ORDER BY id", "ORDER BY id ROWS 3 PRECEDING",
                  "ORDER BY id ROWS BETWEEN 2 FOLLOWING AND 5 FOLLOWING",
                  "ORDER BY id ROWS BETWEEN 4 PRECEDING AND 2 PRECEDING",
                  "ORDER BY g RANGE BETWEEN 1 PRECEDING AND 1 FOLLOWING",
                  "ORDER BY id ROWS 4 PRECEDING EXCLUDE CURRENT ROW"):
        check(f"SELECT {' OVER w, '.join(calls)} OVER w FROM t WINDOW w AS ({frame}) ORDER BY id")


@pytest.mark.parametrize("query", [
    "SELECT id, loss FROM t ORDER BY loss DESC NULLS LAST, id",
    "SELECT loss < 0.3, loss > 0.3, loss = 'NaN', loss IS NULL, isnan(loss), isinf(loss) FROM t",
    "SELECT -loss, 1 - loss * x, abs(loss), round(loss, 2), exp(loss), coalesce(loss, 0), "
    "CAST(loss AS DOUBLE), loss - lag(loss) OVER (ORDER BY id) FROM t ORDER BY id",
    "SELECT round(avg(loss), 3), max(loss) - min(loss) FROM t GROUP BY g % 4 ORDER BY g % 4",
    "SELECT avg(loss), stddev(loss) FROM t WHERE isfinite(loss)",
    "SELECT id FROM t WHERE loss = (SELECT min(loss) FROM t)",
    "SELECT count(*), count(DISTINCT loss) FROM t a JOIN t b USING (loss)",
    "SELECT round(id, -1), x % 0.25, CAST(CAST(ended AS DATE) + 1 AS TEXT) FROM t WHERE id <> 5",
    "SELECT round(CAST((id - 30) * 0.1 + 1234.05 AS DOUBLE), 1), "
    "round(CAST(id * -0.005 AS DOUBLE), 2) FROM t",
    "SELECT printf('%.2f', x), printf('%.17g %e %G', loss, x, x), printf('%.0f%%', id / 2.0), "
    "printf('%+08.3f|%-7.1f|', -x, x), printf('%,d %05d %x %o', id * -99991, id - 30, id, id), "
    "printf('%s', x > 0.5), printf('%4s|%-4s|', 'Ä', 'é'), printf('%s', CAST(x AS TEXT) || NULL), "
    "hex(id * 77), hex(nullif('é', CASE WHEN id > 9 THEN 'é' END)) FROM t ORDER BY id",
    "SELECT concat('a', id, NULL, x > 0.5, 1.50, started), concat(NULL), concat_ws(NULL, id), "
    "concat_ws(', ', NULL, '', g, nullif(g, 3), id / 4.0) FROM t ORDER BY id",
    "SELECT string_agg(id, '; '), string_agg(started), string_agg(x > 0.5, '') FROM t",
    "SELECT string_agg(g, '-') OVER (ORDER BY id ROWS 2 PRECEDING) FROM t ORDER BY id",
    "SHOW TABLES",
    "SELECT table_schema, table_name, column_name, ordinal_position "
    "FROM information_schema.columns ORDER BY 4"])
def test_same_answer(check, query):
    check(query)


@pytest.mark.parametrize(("function", "forms"), [
    ("unixepoch(x)", ("avg(unixepoch(ended) - unixepoch(started))", "avg(epoch(ended - started))",
                      "avg(ended) - avg(started)")),
    ("'+1 day'", ("date(ended, '+1 day')", "(ended::DATE + 1)::TEXT", "ended + 1")),
    ("'+7 days'", ("date(ended, '+7 days')", "(ended::DATE + 7)::TEXT", "date(ended, '+1 week')")),
    ("comes first", ("strftime('%m-%d', ended)", *["strftime(ended, '%m-%d')"] * 2)),
    ("without quotes", ("id < 2.4", "id < 2.4", "id < '2.4'")),
    ("AS REAL", (*["CAST('0.' || id AS DOUBLE) = g"] * 2, "('0.' || id) = g")),
    ("trunc(x)", ("CAST(trunc(id / 4.0) AS INT)", "id // 4", "CAST(id / 4.0 AS INT)"))])
def test_remedies(check, function, forms):
    assert function in check(*(f"SELECT {form} FROM t" for form in forms))
