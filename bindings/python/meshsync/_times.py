# SPDX-License-Identifier: Apache-2.0
"""Parses durations and times with the library, so that Python, C and meshnode share one syntax."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

from . import _core
from ._errors import Invalid
from ._values import from_us


def duration[T](name: str, value: T | str) -> T | timedelta:
    """Parse a string such as "1h30min" or "P30D". Any other type is returned unchanged."""
    if not isinstance(value, str):
        return value
    try:
        return timedelta(milliseconds=_core.duration_ms(value))
    except Invalid as error:
        raise Invalid(f"{name}: {error}") from None


def deadline[T](name: str, value: T | str) -> T | timedelta | datetime:
    """Parse a string as a time or else as a duration. Any other type is returned unchanged."""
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
