# SPDX-License-Identifier: Apache-2.0
"""Random queries over times, decimals, lists and nulls give DuckDB's answer, or fail."""

import datetime as dt
import json
import os
import random
import re
import subprocess
from decimal import Decimal

import duckdb
import meshsync as ms
import pyarrow as pa
import pytest

SEED = int(os.environ.get("MESHSYNC_SEED", "1"))
QUERIES = int(os.environ.get("MESHSYNC_QUERIES", "500"))
TIMES = [dt.datetime.fromisoformat(text) for text in (
    "2024-01-31", "2024-02-29T23:59:59.999999", "2024-03-01T12:00:00.250", "1969-12-31T23:00")]
COLUMNS = {
    "n": (pa.int64(), [0, 1, -3, 7, 250, 2**40]),
    "price": (pa.decimal128(15, 2),
              [*map(Decimal, "0.1 0.2 0.3 -2.5 1234.55 99999999999.99".split())]),
    "rate": (pa.decimal128(12, 8), [*map(Decimal, "0.1 0.12345678 -1.5 0 3".split())]),
    "x": (pa.float64(), [0.1, 0.3, -2.5, 7.0, 1234.5, 0.0]),
    "day": (pa.date32(), [time.date() for time in TIMES]),
    "seen": (pa.timestamp("us"), TIMES),
    "sent": (pa.timestamp("us", "UTC"), TIMES),
    "took": (pa.duration("us"), [dt.timedelta(seconds=s) for s in (0, 1.5, -90, 86400, 1e-6)]),
    "word": (pa.string(), ["a", "A", "ab", "É", "10", "9", ""]),
    "ok": (pa.bool_(), [True, False]),
    "tags": (pa.list_(pa.int64()), [[], [9], [10], [1, None, 3], [9, 2]])}
# A letter after @ stands for an expression of that kind. DuckDB writes an integer division as //.
FORMS = {
    "i": ("n|id|2|-7|0|NULL",
          "(@i + @i)|(@i - @i)|(@i * @i)|(@i // @i)|(@i % @i)|(- @i)|abs(@i)|(@d - @d)|length(@s)|"
          "CAST(@e AS BIGINT)|CAST(@b AS BIGINT)|json_array_length(@l)|CAST(@l ->> 0 AS BIGINT)|"
          "CAST(@l ->> -1 AS BIGINT)|length(@l)|tags[1]|sign(@e)|(@i & @i)"),
    "e": ("price|rate|0.1|0.3|-2.50|1234.55|0.12345678901234567890",
          "(@e + @e)|(@e - @i)|(@e * @e)|(@i * @e)|(- @e)|abs(@e)|round(@e)|round(@e, 1)|"
          "round(@e, -2)|floor(@e)|ceil(@e)|trunc(@e)|CAST(@e AS DECIMAL(18,1))|"
          "CAST(@i AS DECIMAL(30,3))|(price % 0.25)|coalesce(@e, @i)|@e + @e * @e"),
    "f": ("x|1e-1|2.5e0",
          "(@f + @e)|(@f * @i)|(@f / @f)|round(@f, 1)|round(@f, -2)|(x % 2)|CAST(@e AS DOUBLE)|"
          "sqrt(@f)|floor(@f)|coalesce(@f, @e)|CAST(@s AS DOUBLE)"),
    "d": ("day|CAST('2024-02-29' AS DATE)",
          "(@d + 1)|(@d - 31)|CAST(@t AS DATE)|CAST(@z AS DATE)|coalesce(@d, '2024-01-31')"),
    "t": ("seen|CAST('2024-03-01 12:00:00.25' AS TIMESTAMP)",
          "(@t + @u)|(@t - @u)|(@d + @u)|CAST(@d AS TIMESTAMP)|coalesce(@t, @d)"),
    "z": ("sent", "(@z + @u)|CAST(@t AS TIMESTAMPTZ)|coalesce(@z, '2024-03-01T14:00:00+02:00')"),
    "u": ("took", "(@t - @t)|(@z - @z)|(@u + @u)|(- @u)"),
    "s": ("word|'a'|'10'",
          "(@s || @s)|(@s || @i)|(@s || @d)|upper(@s)|lower(@s)|CAST(price AS TEXT)|"
          "CAST(@t AS TEXT)|CAST(@z AS TEXT)|CAST(@b AS TEXT)|CAST(x AS TEXT)|(@s || 1 + 2)"),
    "l": ("tags", ""),
    "b": ("ok|true",
          "(@i ~ @i)|(@e ~ @e)|(@e ~ @i)|(@f ~ @e)|(@d ~ @d)|(@t ~ @d)|(@d ~ @t)|(@t ~ @t)|"
          "(@z ~ @z)|(@u ~ @u)|(@s ~ @s)|(@l ~ @l)|(@s = @i)|(@t ~ '2024-03-01T12:00:00.25')|"
          "(@d ~ '2024-02-29')|(@d ~ '2024-02-29 12:00')|(@z ~ '2024-03-01 14:00:00.25+02:00')|"
          "(price ~ '0.3')|(@b AND @b)|(@b OR @b)|(NOT @b)|(@l IS NULL)|"
          "(@e IS NOT DISTINCT FROM @e)|"
          "(@e IN (@e, @i, NULL))|(@i NOT IN (@i, @i))|(@t BETWEEN @d AND @t)|(@s LIKE 'a%')|"
          "(@e IN (SELECT @e FROM t))|(@t IN (SELECT @d FROM t))|(@b = @i IN (1, 2))|(@b IS TRUE)")}
CHOICES = "CASE WHEN @b THEN @ ELSE @ END|coalesce(@, @)|nullif(@, @)|(SELECT max(@) FROM t)"
QUERY_FORMS = [
    "SELECT @, @ FROM t ORDER BY id", "SELECT id FROM t WHERE @b ORDER BY id",
    "SELECT id FROM t ORDER BY coalesce(@, NULL), id",
    "SELECT @ AS v, id FROM t ORDER BY v DESC, 2 LIMIT 9", "SELECT min(@), max(@), count(@) FROM t",
    "SELECT sum(@e), sum(DISTINCT @e), avg(@e), sum(@i) FROM t WHERE @b",
    "SELECT @, count(*), sum(@e) AS s FROM t GROUP BY 1 ORDER BY s, 1",
    "SELECT DISTINCT @ FROM t ORDER BY 1", "SELECT @ FROM t UNION SELECT @ FROM t ORDER BY 1",
    "SELECT @e FROM t EXCEPT SELECT @i FROM t ORDER BY 1",
    "SELECT @t FROM t INTERSECT SELECT @d FROM t ORDER BY 1",
    "SELECT lag(@) OVER w, sum(@e) OVER w FROM t "
    "WINDOW w AS (ORDER BY coalesce(@, NULL), id) ORDER BY id",
    "SELECT a.id, b.id, a.tags = b.tags FROM t a, t b WHERE a.id < 6 ORDER BY 1, 2",
    "WITH w AS (SELECT id, @ AS v FROM t) SELECT count(*) FROM w a JOIN w b USING (v)",
    "SELECT w.* FROM (SELECT @ AS v, @ AS u FROM t) w WHERE v < u ORDER BY 1, 2"]
REFUSALS = re.compile(rb"is JSON here|x ->> 0|add parentheses|by zero|has no value|overflow|38 d|"
                      rb"as an? (number|integer|date|decimal)|only its case|whether to round")
TIME_TEXT = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z?")


def expand(chance, form, kind, depth):
    """Braces enclose each decimal, and each integer that meets one."""
    def part(found):
        own = found[1] or kind
        leaves, forms = (re.split(r"(?<!\|)\|(?!\|)", text) for text in FORMS[own])
        if depth == 0 or chance.random() < 0.3:
            text = chance.choice(leaves)
        else:
            general = chance.random() < 0.25 or forms == [""]
            inner = chance.choice(CHOICES.split("|") if general else forms)
            text = expand(chance, inner, own, depth - 1)
        return f"{{{text}}}" if own == "e" or (own == "i" and "@e" in form) else text
    return re.sub(r"@([a-z]?)", part, form.replace("~", chance.choice(["=", "<", ">=", "<>"])))


def narrowed(db, marked):
    """DuckDB drops places if two types together exceed 38 digits, even if their values do not.
    This gives each operand the narrowest type that holds it exactly, so that none are dropped."""
    def narrow(found):
        values = [Decimal(value) for value, in db.execute(f"SELECT {found[1]} FROM t").fetchall()
                  if value is not None]
        scale = max((-value.as_tuple().exponent for value in values), default=0)
        whole = max((len(str(abs(int(value)))) for value in values), default=1)
        # A product keeps all places, but overflows in a narrow type.
        factor = "*" in found.string[found.start() - 2] + found.string[found.end():][1:2]
        return f"CAST({found[1]} AS DECIMAL({38 if factor else whole + scale},{scale}))"
    while "{" in marked:
        marked = re.sub(r"\{([^{}]*)\}", narrow, marked)
    return marked


def differences(ours, theirs):
    return [(a, b) for mine, other in zip(ours, theirs, strict=False)
            for a, b in zip(mine, other, strict=True) if not agrees(a, b)] + (
        [f"{len(ours)} and {len(theirs)} rows"] if len(ours) != len(theirs) else [])


def agrees(ours, theirs):
    if ours is None or theirs is None:
        return ours is theirs
    if isinstance(theirs, dt.datetime):
        return bool(TIME_TEXT.fullmatch(ours)) and dt.datetime.fromisoformat(ours) == theirs
    if isinstance(theirs, dt.timedelta):
        seconds = Decimal(ours.replace("PT", "").removesuffix("S"))
        return seconds * 10**6 == theirs // dt.timedelta(microseconds=1)
    if isinstance(theirs, float):
        return float(ours) == pytest.approx(theirs, rel=1e-12)
    if isinstance(theirs, bool):
        return ours is theirs
    return ours == (str(theirs) if isinstance(theirs, dt.date) else theirs)


def test_random_queries(tmp_path):
    chance = random.Random(SEED)
    rows = pa.table({"id": range(24), **{
        name: pa.array([chance.choice([*values, None]) for _ in range(24)], kind)
        for name, (kind, values) in COLUMNS.items()}})
    with ms.open(tmp_path, network=False) as node:
        node.space("s").create_table("t", rows, key="id")
    compared, wrong = 0, []
    with duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1}) as db:
        db.execute("SET TimeZone = 'UTC'")
        db.from_arrow(rows).create("t")
        for _ in range(QUERIES):
            marked = expand(chance, chance.choice(QUERY_FORMS), chance.choice(list(FORMS)), 3)
            query = re.sub("[{}]", "", marked)
            done = subprocess.run(
                ["meshnode", "-d", tmp_path, "sql", "s", query.replace("//", "/"), "--json"],
                capture_output=True, check=False, timeout=60)
            if done.returncode != 0:
                if done.returncode != 2 or not REFUSALS.search(done.stderr):
                    wrong.append(f"{query}: {done.stderr}")
                continue
            assert not done.stderr, query
            try:
                table = db.execute(query).fetchall()
            except duckdb.Error:
                continue  # Its decimals and constants overflow sooner, and it lacks some forms.
            compared += 1
            ours = json.loads(done.stdout, parse_float=Decimal)["rows"]
            found = differences(ours, table)
            try:
                found = found and differences(ours, db.execute(narrowed(db, marked)).fetchall())
            except duckdb.Error as error:
                found.insert(0, error)
            if found:
                wrong.append(f"{query}: {found[:2]}")
    print(f"seed {SEED}: {compared} of {QUERIES} compared", *sorted(wrong, key=len), sep="\n")
    assert not wrong
    assert compared > QUERIES / 2
