# SPDX-License-Identifier: Apache-2.0
"""Durations and times as text. The library reads them, so Python, C and meshnode agree."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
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
        time = from_us(_core.time_ms(value) * 1000)
    except (Invalid, OverflowError):
        if date := re.match(r"(\d{4})-(\d\d)-(\d\d)", value):
            try:
                datetime(int(date[1]), int(date[2]), int(date[3]), tzinfo=UTC)
            except ValueError:
                raise Invalid(f"{name}: the date {date[0]} does not exist: check the month and the "
                              "day") from None
        return duration(name, value)
    # "2419200" is four weeks in seconds, and also day 200 of the year 2419.
    if value.isdigit() and not -10 <= time.year - datetime.now(UTC).year <= 100:
        raise Invalid(f"{name}: {value!r} could be a date or a number of seconds: write "
                      f"'{time:%Y-%m-%d}' for the date, or '{value}s' for seconds")
    return time
