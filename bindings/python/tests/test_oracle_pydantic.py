# SPDX-License-Identifier: Apache-2.0
"""The verdicts of writes and reads equal those of pydantic, on generated models and rows."""

import enum
import os
import random
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from math import inf, nan
from typing import Annotated, Any, Literal
from uuid import UUID

import pydantic
import pytest
from pydantic import BaseModel, Field
from pydantic_core import to_jsonable_python

import meshsync as ms


class Leaf(BaseModel, extra="forbid"):
    kind: Literal["leaf"] = "leaf"
    size: int | None


class Tree(BaseModel):
    children: list[Annotated[Tree | Leaf, Field(discriminator="kind")]]
    kind: Literal["tree"]


def tree(leaf, depth=6):
    return {"children": [tree(leaf, depth - 1)], "kind": "tree"} if depth else leaf


def field(kind, **limits):
    return Annotated[kind, Field(**limits)]


NOON = datetime(2025, 1, 1, 12, tzinfo=UTC)
# A type, its column type, and values that need no coercion. The first value is valid.
FIELDS = [
    (field(int, gt=0, multiple_of=3), "i8", [3, 0, 4, 2**62 + 2]),
    (field(float, le=1, multiple_of=0.1), "f8", [0.3, 0.35, 1.1, -0.7]),
    (field(int | float, ge=0), "json", [1.5, 2, -1, "x"]), (Any, "json", [1, "x", [None]]),
    (field(str, pattern=r"^\w+\d$", max_length=7), "str", ["é1", "a1\n", "हिन्दी\u0663", "a 1"]),
    (field(str, pattern=r"^[\w.-]+$"), "str", ["a-b.c", "a b"]),
    (Literal["a", 2], "json", ["a", 2, "b"]), (bool, "bool", [True, False]),
    (enum.Enum("Colour", {"red": "r"}), "str", ["r", "red"]),
    (set[str], "list[str]", [["a", "b"], [], ["a", None]]), (bytes, "bytes", [b"\xff", b""]),
    (UUID, "str", [str(UUID(int=7)), UUID(int=7).hex, "7"]),
    (pydantic.HttpUrl, "str", ["https://example.org/a?b", "example", "http://"]),
    (date, "str", ["2024-02-29", "2025-02-29", "soon"]), (time, "str", ["12:30:00Z", "25:00"]),
    (datetime, "str", ["2025-01-01T12:00:00+02:00", "2025-01-01T12:00", "2025-13-01T00:00:00"]),
    (timedelta, "duration", [timedelta(400, 1.5), timedelta(-1)]),
    (Tree, "json", [tree({"kind": "leaf", "size": None}), tree({"kind": "leaf"}),
                    tree({"size": 1}), tree({"kind": "leaf", "size": 1, "more": None})])]
# The JSON Schema of these omits a constraint, so they need the class.
CLASS_FIELDS = [
    (float, "f8", [1.5, nan, inf]), (pydantic.FiniteFloat, "f8", [1.5, nan, -inf]),
    (field(float, ge=0), "f8", [0.0, nan, inf]),
    (list[pydantic.FiniteFloat], "f4[2]", [[1.0, 2.0], [1.0, nan]]),
    (field(date, gt=date(2025, 1, 1)), "date", [date(2025, 1, 2), date(2025, 1, 1)]),
    (field(datetime, le=NOON), "time", [NOON, NOON + timedelta(0, 1)]),
    (field(timedelta, lt=timedelta(400)), "duration", [timedelta(399), timedelta(400)]),
    (pydantic.HttpUrl, "str", ["http://example.org", "ftp://example.org"]),
    (field(Decimal, ge=0, max_digits=4, decimal_places=2), "str",
     ["19.99", "-1", "1.999", "100.5", "x"])]


def make_field(rng, fields, depth):
    shape = rng.randrange(8) if depth else 8
    if shape == 0:
        model, _, rows = make_model(rng, fields, depth - 1)
        return model, None, rows
    if shape > 3:
        return rng.choice(fields)
    kind, _, values = make_field(rng, fields, depth - 1)
    return [(list[kind], None, [[values[0], one] for one in [*values, None]]),
            (dict[str, kind], None, [{"k": one} for one in [*values, None]]),
            (tuple[kind, str], None, [*([one, "s"] for one in values), values[:1]])][shape - 1]


def make_model(rng, fields, depth):
    members, columns, values = {}, {}, {}
    for name in "abc":
        alias = rng.choice([name, name + " 2"])
        kind, columns[alias], values[alias] = make_field(rng, fields, depth)
        default = rng.choice([{}, {"default": None}, {"default_factory": list}])
        members[name] = rng.choice([kind, kind | None]), Field(alias=alias, **default)
    good = {name: some[0] for name, some in values.items()}
    rows = [good, {**good, "extra": 1}]
    for name, some in values.items():
        rows += [{**good, name: one} for one in [*some[1:], None]]
        rows.append({other: good[other] for other in good if other != name})
    config = rng.choice([{}, {"extra": "forbid"}, {"allow_inf_nan": False}])
    return pydantic.create_model("Row", __config__=config, **members), columns, rows


def is_valid(model, row, typed):
    if typed:  # An empty cell is null if it is required, and otherwise absent.
        row = {**{one.alias: None for one in model.model_fields.values() if one.is_required()},
               **{name: one for name, one in row.items() if one is not None}}
    with suppress(pydantic.ValidationError):
        return bool(model.model_validate(row))
    return False


@pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
@pytest.mark.parametrize("typed", [False, True])
@pytest.mark.parametrize("as_class", [False, True])
def test_verdicts(space, typed, as_class):
    rng = random.Random(int(os.environ.get("MESHSYNC_SEED", "1")))
    fields = [(kind, column, values if typed or column not in ("date", "duration")
               else to_jsonable_python(values))
              for kind, column, values in FIELDS + CLASS_FIELDS * as_class]
    for number in range(25):
        model, columns, rows = make_model(rng, fields, 0 if typed else 2)
        table = space.table(f"t{number}", {**columns, "extra": int} if typed else None)
        rows = {str(i): row for i, row in enumerate(rows)}
        table.update(rows)
        space.set_rules(table.name, model if as_class else model.model_json_schema(), force=True)
        reasons = {bad.key: bad.reason for bad in space.quarantine(table.name)}
        with space.txn():
            for key, row in rows.items():
                written = False
                with suppress(ms.Refused):
                    table[key] = row
                    written = True
                assert written == (key not in reasons) == is_valid(model, row, typed), (
                    f"{reasons.get(key)}: {row}: {space.rules(table.name)}")


@pytest.mark.parametrize("kind", [float, float | None, int | float])
@pytest.mark.parametrize("validator", [pydantic.AfterValidator, pydantic.BeforeValidator,
                                       pydantic.PlainValidator])
def test_finite_after_a_validator(space, kind, validator):
    checked = Annotated[kind, validator(lambda x: x)]
    space.set_rules("t", pydantic.create_model(
        "Model", x=(Annotated[checked, Field(allow_inf_nan=False)], 0), y=(checked, 0)))
    space.table("t")["good"] = {"x": 1.5, "y": inf}
    for x in (nan, inf, -inf):
        with pytest.raises(ms.Refused, match="not finite"):
            space.table("t")["bad"] = {"x": x}
