# SPDX-License-Identifier: Apache-2.0
"""The verdicts of writes and reads equal those of jsonschema, on generated schemas and values."""

import json
import os
import random
import subprocess

import pytest
from jsonschema import Draft202012Validator

import meshsync as ms

NUMBERS = [0, 1, -1, 2, 1.0, 0.5, -0.0, 2.5, 2**53, 2**53 + 1, 2.0**53, -2**63, 2**63 - 1, 2.0**63,
           1e300]
STRINGS = ["", "a", "ab", "JFK", "JFK\n", "é", "😀😀", "12", "\u0663", "a b", "abcdefgh"]
SCALARS = [*NUMBERS, *STRINGS, True, False, None]
PATTERNS = ["^[A-Z]{3}$", "a", "^.{2}$", r"^\d+$", r"^\w*$", r"\s", "^(a|ab)$", r"\u00e9", "^$"]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]
COLUMNS = {"a": "i8", "b": "str", "c": "f8"}


def make_schema(rng, depth, refers=True, new=False):
    def child():
        return (make_schema(rng, depth - 1, refers, new) if rng.random() < 0.95
                else rng.random() < 0.5)

    makers = {"type": lambda: rng.choice([rng.choice(TYPES), rng.sample(TYPES, 4)]),
              "enum": lambda: rng.sample(SCALARS, 12), "const": lambda: rng.choice(SCALARS),
              "pattern": lambda: rng.choice(PATTERNS), "title": lambda: "t",
              "required": lambda: rng.sample("abc", rng.randrange(3)),
              **dict.fromkeys(["minLength", "maxLength", "minItems", "maxItems"],
                              lambda: rng.randrange(4)),
              **dict.fromkeys(["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"],
                              lambda: rng.choice(NUMBERS))}
    if refers:
        makers["$ref"] = lambda: "#/$defs/part"
    if depth:
        makers |= {"items": child, "anyOf": lambda: [child(), {"type": "null"}]}
    if new:
        makers |= {"uniqueItems": lambda: True, "multipleOf": lambda: rng.choice([2, 3]),
                   **dict.fromkeys(["minProperties", "maxProperties"], lambda: rng.randrange(3))}
    if new and depth:
        makers |= {"patternProperties": lambda: {"[ab]": child()},
                   "items": lambda: rng.choice([child(), {"$ref": "#"}]),
                   **dict.fromkeys(["additionalProperties", "propertyNames", "not"], child),
                   **dict.fromkeys(["anyOf", "oneOf", "allOf", "prefixItems"],
                                   lambda: [child() for _ in range(rng.randint(1, 3))])}
        if rng.random() < 0.1:
            return {"if": child(), "then": child(), "else": child()}
    schema = {name: makers[name]() for name in rng.sample(sorted(makers), rng.randrange(4))}
    if depth and rng.random() < 0.7:
        schema["properties"] = {name: child() for name in rng.sample("abc", 2)}
    return schema


def make_value(rng, depth):
    shape = rng.random() if depth else 1
    if shape < 0.45:
        return {name: make_value(rng, depth - 1) for name in rng.sample("abc", rng.randrange(4))}
    if shape < 0.6:
        return [make_value(rng, depth - 1) for _ in range(rng.randrange(3))]
    return rng.choice(SCALARS)


def make_row(rng):
    return {name: rng.choice([one for one in SCALARS if type(one) is kind or one is None])
            for name, kind in zip(COLUMNS, (int, str, float), strict=True)}


def without_nulls(value):
    """Apply the one intended difference: a null member is absent."""
    if isinstance(value, dict):
        return {name: without_nulls(one) for name, one in value.items() if one is not None}
    return [without_nulls(one) for one in value] if isinstance(value, list) else value


def accepts(table, key, value):
    try:
        table[key] = value
    except ms.Refused:
        return False
    return True


@pytest.mark.filterwarnings("ignore::meshsync.ArgumentWarning")  # Random rules suit no column.
@pytest.mark.parametrize("columns", [None, COLUMNS])
@pytest.mark.parametrize("dialect", [1, 2])
def test_verdicts(space, tmp_path, columns, dialect):
    space.set_rules("t", None)  # This creates the collection of rules.
    rng = random.Random(int(os.environ.get("MESHSYNC_SEED", "1")))
    table = space.table("t", columns)
    values = {f"{i:03}": make_row(rng) if columns else make_value(rng, 3) for i in range(100)}
    if dialect == 2:  # test_oracle_pydantic.py covers null members.
        values = without_nulls(values)
    table.update(values)
    mixed = 0
    for _ in range(200):
        schema = {**make_schema(rng, 3, new=dialect == 2), "x-dialect": dialect,
                  "$defs": {"part": make_schema(rng, 1, refers=False)}}
        oracle = Draft202012Validator(schema)
        valid = [key for key, value in values.items() if oracle.is_valid(without_nulls(value))]
        if dialect == 2:
            space.set_rules("t", schema, force=True)
        else:  # Users have such rules in their stores, but set_rules() creates none.
            subprocess.run(["meshnode", "-d", tmp_path / "node", "put", "lab", "meshsync.rules",
                            "t", "--json-value", json.dumps(schema)], check=True)
        assert not [values[key] for key in set(table) ^ set(valid)], schema
        assert sorted([bad.key for bad in space.quarantine("t")] + valid) == list(values)
        with space.txn():
            assert [key for key in values if accepts(table, key, values[key])] == valid, schema
        mixed += 0 < len(valid) < len(values)
    assert mixed > 60
