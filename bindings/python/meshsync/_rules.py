# SPDX-License-Identifier: Apache-2.0
"""Rules for the values of a table, and the quarantine of the values that break them."""

from __future__ import annotations

import difflib
import json
import math
import os
import re
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from datetime import date, datetime, time
from functools import cache, cached_property, reduce
from typing import Any, NamedTuple, cast

from . import _core
from ._arguments import flag, text, warn
from ._errors import Invalid, Limit, WrongState
from ._history import converter
from ._pydantic import schema_of
from ._space_base import SnapshotBase, SpaceBase
from ._user_paths import expanded
from ._values import from_us

_FILE_BYTES_MAX = 1 << 20  # More than the largest rules take in any encoding.


class Quarantined(NamedTuple):
    """A stored value that reads skip, because it breaks the rules of its table."""

    key: Any
    """For a map or a by-column table, a tuple of the key and the field."""
    reason: str
    value: Any
    """A value that cannot be decoded is given as its stored bytes."""
    device: str
    """The id of the device that wrote the value."""
    at: datetime


def _plain(value: Any) -> Any:
    """Convert what json.dumps() rejects but programs pass, such as `df["dest"].unique()`."""
    if hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, (set, frozenset)):
        return sorted(value, key=repr)
    raise TypeError(f"rules must consist of JSON values, not {value!r}")


def _with_finite_defaults(part: Any) -> Any:
    """Drop the defaults that JSON lacks, as in the schema of `best: float = math.inf`."""
    if not isinstance(part, dict):
        return part
    return {name: _with_finite_defaults(one) for name, one in part.items()
            if name != "default" or not isinstance(one, float) or math.isfinite(one)}


def _text(rules: object) -> str:
    if isinstance(rules, type) and hasattr(rules, "__pydantic_core_schema__"):
        rules = schema_of(rules)
    if rules is None or isinstance(rules, Mapping):
        try:
            return json.dumps(_with_finite_defaults(rules or {}), ensure_ascii=False,
                              allow_nan=False, separators=(",", ":"), default=_plain)
        except (ValueError, RecursionError) as error:
            raise Invalid(f"rules must be JSON, without NaN, infinity or cycles: {error}") from None
    if isinstance(rules, os.PathLike):
        with open(expanded(rules), "rb") as file:
            data = file.read(_FILE_BYTES_MAX)
        if len(data) == _FILE_BYTES_MAX:
            raise Limit(f"{os.fspath(rules)!r} is too large: rules are limited to 65536 bytes")
        try:
            return data.decode(json.detect_encoding(data))
        except UnicodeDecodeError as error:
            raise Invalid(f"{os.fspath(rules)!r} cannot be decoded at byte {error.start}: save it "
                          "as UTF-8") from None
    if isinstance(rules, str) and "{" in rules:
        return rules
    raise TypeError("rules must be a pydantic model, a dict with a JSON Schema, JSON text, a "
                    f"pathlib.Path or None, not {rules!r}")


def _rules(snapshot: _core.Snapshot, table: str) -> dict[str, Any] | None:
    stored = _core.rules_get(snapshot, text("table", table))
    return None if stored is None else cast("dict[str, Any]", json.loads(stored))


def _names_finite(rules: Any, column: str) -> bool:
    """Return whether "x-finite" may apply to a column. The library gives the verdict."""
    def member(part: Any, name: str) -> Any:
        return part.get(name) if isinstance(part, dict) else None

    parts, seen = [(rules, True)], set()
    for part, is_row in parts:
        if not isinstance(part, dict) or (id(part), is_row) in seen:
            continue
        if part.get("x-finite") is True:
            return True
        seen.add((id(part), is_row))
        inner = [part.get("then"), part.get("else")]
        for name in ("allOf", "anyOf", "oneOf"):
            inner += part[name] if isinstance(part.get(name), list) else []
        if isinstance(part.get("$ref"), str):
            inner.append(reduce(member, part["$ref"].split("/")[1:], rules))
        parts += [(one, is_row) for one in inner]
        if is_row:
            own = member(part.get("properties"), column)
            parts.append((part.get("additionalProperties") if own is None else own, False))
            with suppress(AttributeError, re.error):
                parts += [(one, False) for pattern, one in part.get("patternProperties", {}).items()
                          if re.search(pattern, column)]
    return False


def _quarantine(table: _core.Table) -> list[Quarantined]:
    return [Quarantined(table._unpack(key), reason, value, device, from_us((hlc >> 16) * 1000))
            for key, reason, value, device, hlc in _core.quarantine(table)]


class RulesMixin(SpaceBase):
    """The methods of Space for rules."""

    @cached_property
    def _rules_warned(self) -> set[tuple[str, str]]:
        return set()

    @cached_property
    def _rules_reviewed(self) -> dict[str, object]:
        return {}

    @cached_property
    def _rules_counted(self) -> dict[str, tuple[int, bytes]]:
        return {}

    def _review_rules(self, table: _core.Table) -> None:
        """Warn once of each rule that fits no column. A peer may have changed either."""
        rules = self._collection("meshsync.rules")
        if rules is None or (own := self._collection(table.name)) is None:
            return
        state = rules["digest"], own["entries"].bit_length(), table._describe()[0].kinds
        if self._rules_reviewed.get(table.name) != state:
            self._rules_reviewed[table.name] = state
            found = _core.rules_status(self, table.name, False)
            for line in found[2].splitlines() if found else ():
                if (table.name, line) not in self._rules_warned:
                    self._rules_warned.add((table.name, line))
                    warn(f"rules of {table.name!r}: {line}")

    def _forbids_nan(self, table: str) -> Callable[[str], bool]:
        @cache
        def rules() -> Any:
            with suppress(json.JSONDecodeError, RecursionError, Limit):  # These have no effect.
                return self.rules(table)
            return None
        return lambda column: _names_finite(rules(), column)

    def rules_status(self) -> dict[str, dict[str, Any]]:
        """Return {"quarantined": rows, "warnings": [text]} for each table that has rules.

        The warnings name rules that fit no column. Only a changed table is counted again.
        """
        status = {}
        for name in (one["name"] for one in self._collections()):
            known = self._rules_counted.get(name, (0, b""))
            if found := _core.rules_status(self, name, True, *known):
                self._rules_counted[name] = found[:2]
                status[name] = {"quarantined": found[0], "warnings": found[2].splitlines()}
        return status

    def set_rules(self, table: str,
                  rules: Mapping[str, Any] | str | os.PathLike[str] | type | None, *,
                  force: bool = False) -> None:
        """Set the rules for a table's values, on all nodes. The table need not exist yet.

        A local write that breaks them raises Refused. Such a value from another node is stored,
        but hidden from reads; see quarantine().

        Args:
            table: The name of a table or of a collection of maps.
            rules: A JSON Schema, as a dict, as text or as the Path of a file, or a pydantic model
                class. None removes the rules.
            force: Set the rules even if they hide existing values.

        Raises:
            Invalid: The schema is malformed or has an unsupported keyword.
            Refused: The rules would hide existing values, or this device may not write.
        """
        if self._in_txn():
            raise WrongState("set_rules() commits by itself: call it outside `with space.txn()`")
        warnings = _core.rules_set(self, text("table", table), _text(rules), flag("force", force),
                                   isinstance(rules, type))
        for line in warnings.splitlines():
            warn(line)
            self._rules_warned.add((table, line))
        # Rules may precede their table, so only a near miss is suspect.
        if table not in (names := [one["name"] for one in self._collections()]):
            for meant in difflib.get_close_matches(table, names, 1, 0.75):
                warn(f"there is no table {table!r} for the rules yet; did you mean {meant!r}?")

    def rules(self, table: str) -> dict[str, Any] | None:
        """Return the rules of a table, or None if it has none."""
        with closing(_core.Snapshot(self)) as snapshot:
            return _rules(snapshot, table)

    def quarantine(self, table: str) -> list[Quarantined]:
        """Return the values that the table's rules hide, in key order. This reads all rows.

        Of several concurrent bad values of one key, only the latest is listed.
        """
        return _quarantine(converter(self, table))


class SnapshotRulesMixin(SnapshotBase):
    """The methods of Snapshot for rules."""

    def rules(self, table: str) -> dict[str, Any] | None:
        """Return the rules that the table had in this version, or None if it had none."""
        return _rules(self, table)

    def quarantine(self, table: str) -> list[Quarantined]:
        """Return the values that the rules of this version hide."""
        return _quarantine(converter(self.space, table, self))
