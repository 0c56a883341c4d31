# SPDX-License-Identifier: Apache-2.0
"""Translates the fields, metrics and filters of Feast's document retrieval."""

from __future__ import annotations

import operator
import struct
from collections.abc import Callable, Iterable
from numbers import Number
from typing import Any

from feast import FeatureView, Field
from feast.protos.feast.types.Value_pb2 import Value
from feast.type_map import feast_value_type_to_python_type

from ._errors import Invalid, WrongType

_METRICS = {"l2": "l2", "euclidean": "l2", "cosine": "cosine",
            "inner_product": "dot", "ip": "dot", "dot": "dot"}
_NUMBER_LISTS = ("float_list_val", "double_list_val", "int32_list_val", "int64_list_val")
_COMPARISONS = {"eq": operator.eq, "in": operator.eq, "ne": operator.ne, "nin": operator.ne,
                "gt": operator.gt, "gte": operator.ge, "lt": operator.lt, "lte": operator.le}


def vector_fields(view: FeatureView) -> list[Field]:
    return [field for field in view.features if field.vector_index]


def vector_field(view: FeatureView) -> Field:
    if len(fields := vector_fields(view)) != 1:
        raise Invalid(f"the feature view {view.name!r} cannot be searched: give exactly one of its "
                      "fields vector_index=True")
    return fields[0]


def require_fields(view: FeatureView, names: Iterable[str]) -> None:
    known = {field.name for field in view.schema}
    if unknown := sorted(set(names) - known):
        raise Invalid(f"the feature view {view.name!r} has no field {unknown[0]!r}: use one of "
                      f"{sorted(known)}")


def metric(name: str) -> str:
    if name.lower() not in _METRICS:
        raise Invalid(f"the distance metric {name!r} is not supported: use 'L2', 'cosine' or "
                      "'inner_product'")
    return _METRICS[name.lower()]


def embedding(feature: str, value: Value) -> list[float] | None:
    kind = value.WhichOneof("val")
    if kind is None or kind == "null_val":
        return None
    if kind not in _NUMBER_LISTS:
        raise WrongType(f"the feature {feature!r} holds a {kind}: declare it as Array(Float32), "
                        "and materialize it again")
    return list(getattr(value, kind).val)


def _operand(name: str, wanted: Any, stored: Value, held: Any) -> Any:
    if not isinstance(wanted, Number if isinstance(held, Number) else type(held)):
        raise WrongType(f"the filter compares {name!r} with {wanted!r}: pass a value of type "
                        f"{type(held).__name__}")
    # A stored 0.1 must equal 0.1, so the operand is rounded in the same way.
    is_single = stored.HasField("float_val")
    return struct.unpack("f", struct.pack("f", wanted))[0] if is_single else wanted


def predicate(view: FeatureView, condition: Any) -> Callable[[dict[str, Value]], bool]:
    """Turn a ComparisonFilter, a CompoundFilter or None into a test of a document's values."""
    if condition is None:
        return lambda _: True
    combine = any if condition.type in ("or", "in") else all
    if condition.type in ("and", "or"):
        parts = [predicate(view, part) for part in condition.filters]
        return lambda values: combine(part(values) for part in parts)
    name, compare = condition.key, _COMPARISONS[condition.type]
    require_fields(view, [name])
    operands = condition.value if condition.type in ("in", "nin") else [condition.value]
    if not isinstance(operands, (list, tuple, set)):
        raise WrongType(f"the filter {condition.type!r} on {name!r} needs a list of values")

    def test(values: dict[str, Value]) -> bool:
        stored = values.get(name, Value())
        held = feast_value_type_to_python_type(stored)
        return held is not None and combine(
            compare(held, _operand(name, wanted, stored, held)) for wanted in operands)

    return test
