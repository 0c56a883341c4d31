# SPDX-License-Identifier: Apache-2.0
"""Durations and times as text. The library reads them, so Python, C and meshnode agree."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import TypeVar

from . import _core
from ._errors import Invalid
from ._values import from_us

_T = TypeVar("_T")


def duration(name: str, value: _T | str) -> _T | timedelta:
    """Converts a text such as "1h30min" or "P30D", and leaves any other value as it is."""
    if not isinstance(value, str):
        return value
    try:
        return timedelta(milliseconds=_core.duration_ms(value))
    except Invalid as error:
        raise Invalid(f"{name}: {error}") from None


def deadline(name: str, value: _T | str) -> _T | timedelta | datetime:
    """The same for an argument that takes a time or a duration."""
    if not isinstance(value, str):
        return value
    try:
        return from_us(_core.time_ms(value) * 1000)
    except (Invalid, OverflowError):
        return duration(name, value)
