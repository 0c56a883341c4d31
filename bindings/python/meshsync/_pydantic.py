# SPDX-License-Identifier: Apache-2.0
"""Makes rules of a pydantic model, with the constraints that its JSON Schema omits."""

from __future__ import annotations

import importlib
import re
from typing import Any

_BOUNDS = {"ge": "minimum", "gt": "exclusiveMinimum", "le": "maximum", "lt": "exclusiveMaximum"}


def _decimal(field: dict[str, Any]) -> dict[str, Any]:
    kind = {"type": ["number", "string"], "format": "decimal"}
    schema: dict[str, Any] = {
        keyword: float(field[name]) for name, keyword in
        {**_BOUNDS, "multiple_of": "multipleOf"}.items() if field.get(name) is not None}
    places, digits = field.get("decimal_places"), field.get("max_digits")
    limits = {} if places is None else {"multipleOf": 10.0**-places}
    if digits is not None:
        size = 10.0**(digits - (places or 0))
        limits |= {"exclusiveMinimum": -size, "exclusiveMaximum": size}
    return {**kind, **schema, "x-finite": True, "allOf": [{**kind, **limits}]}


def schema_of(model: type) -> dict[str, Any]:
    """Return the rules for a pydantic model or dataclass."""
    base = importlib.import_module("pydantic.json_schema").GenerateJsonSchema
    jsonable = importlib.import_module("pydantic_core").to_jsonable_python

    def generate(self: Any, field: dict[str, Any]) -> dict[str, Any]:
        kind = field["type"].replace("-", "_")
        if kind == "decimal":
            return _decimal(field)
        schema: dict[str, Any] = getattr(base, f"{kind}_schema")(self, field)
        if kind == "float":
            if not field.get("allow_inf_nan", self._config.allow_inf_nan):
                schema["x-finite"] = True
        elif kind == "function_after":
            # After a validator or on a union, pydantic applies allow_inf_nan with this function.
            if getattr(field["function"]["function"], "__name__", "") == "forbid_inf_nan_check":
                schema["x-finite"] = True
        elif kind == "dict":
            if "patternProperties" in schema:
                schema["additionalProperties"] = False
            if field.get("keys_schema", {}).get("type") == "int":
                schema["propertyNames"] = {"pattern": "^[-+]?[0-9]+$"}
        elif kind == "url":
            if schemes := field.get("allowed_schemes"):
                schema["pattern"] = f"(?i)^({'|'.join(map(re.escape, schemes))}):"
        else:
            schema |= {keyword: jsonable(field[name]) for name, keyword in _BOUNDS.items()
                       if field.get(name) is not None}
        return schema

    kinds = ("decimal", "float", "function_after", "dict", "url", "date", "datetime", "time",
             "timedelta")
    generator = type("Generator", (base,), {f"{kind}_schema": generate for kind in kinds})
    adapter = importlib.import_module("pydantic").TypeAdapter(model)
    return {"x-finite": False, **adapter.json_schema(schema_generator=generator)}
