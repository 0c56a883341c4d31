# SPDX-License-Identifier: Apache-2.0
"""Argument validation.

If an argument would cause a wrong result, the call raises an exception before it changes anything.
If an argument merely has no effect, the call issues an ArgumentWarning.
"""

from __future__ import annotations

import math
import numbers
import operator
import re
import sys
import time
import warnings
from collections.abc import Iterable
from datetime import datetime, timedelta
from types import FrameType
from typing import Any

from . import _core, _times
from ._errors import Invalid
from ._escape import escaped
from ._values import to_us

U32_MAX = 2**32 - 1
U64_MAX = 2**64 - 1
# warn() skips the stack frames of these packages to find the user's code.
_LIBRARIES = ("meshsync", "fsspec", "feast", "contextlib")
_FRAME_CONSTRUCTORS = {("pandas.core.frame", "__init__"): "pandas",
                       ("polars._utils.construction.dataframe", "dict_to_pydf"): "polars"}


class ArgumentWarning(UserWarning):
    """An argument had no effect, or was converted from the wrong type. The call still ran."""


class ConversionWarning(UserWarning):
    """Never issued, because a load keeps the types of its input. Filters may still name it."""


class _Default:
    def __repr__(self) -> str:
        return "..."


DEFAULT: Any = _Default()
"""The default of a parameter for which omitting the argument differs from passing any value."""


def warn(message: str, category: type[Warning] = ArgumentWarning) -> None:
    """Issue a warning, attributed to the user's line that called the package."""
    frame: FrameType | None = sys._getframe()
    level = 1
    while frame is not None and frame.f_globals.get("__name__", "").partition(".")[0] in _LIBRARIES:
        frame, level = frame.f_back, level + 1
    warnings.warn(escaped(message), category, stacklevel=level)


def frame_library() -> str | None:
    """Return "pandas" or "polars" if its DataFrame constructor called the calling function."""
    caller = sys._getframe(1).f_back
    return caller and _FRAME_CONSTRUCTORS.get((caller.f_globals.get("__name__", ""),
                                               caller.f_code.co_name))


def flag(name: str, value: Any) -> bool:
    """Validate a boolean. Rejects values such as "false" and ["a"], which Python treats as true."""
    if value is True or value is False:
        return value
    if isinstance(value, numbers.Integral) or getattr(value, "dtype", None) == "bool":
        if value in (0, 1):
            return bool(value)
    elif value and not (isinstance(value, str) and value.lower() in ("true", "yes", "on", "1")):
        raise TypeError(f"{name} must be True or False, not {value!r}")
    warn(f"{name}={value!r} is treated as {bool(value)}: pass True or False")
    return bool(value)


def integer(name: str, value: Any, low: float, high: float = math.inf) -> int:
    """Validate an integer and its range. In C, an out-of-range value would wrap around."""
    converted = isinstance(value, bool) or (isinstance(value, float) and value.is_integer())
    try:
        number = int(value) if converted else operator.index(value)
    except TypeError:
        raise TypeError(f"{name} must be an integer, not {value!r}") from None
    if not low <= number <= high:
        allowed = f"{low} or more" if high == math.inf else f"from {low} to {high}"
        raise Invalid(f"{name}={value!r} is out of range: it must be {allowed}")
    if converted:
        warn(f"{name}={value!r} is treated as {number}: pass an integer")
    return number


def size(name: str, value: Any, low: int, high: int) -> int:
    """Validate a number of bytes, or a string such as "2MB"."""
    if isinstance(value, str):
        # Like int(), accept the digits of any script.
        plain = re.sub(r"\d", lambda digit: str(int(digit[0])), value.upper())
        found = _core.size_bytes(plain) if plain.isprintable() else None
        if found is None:
            raise Invalid(f"{name} must be a whole number of bytes such as '40kB' or '50GiB', up "
                          f"to '1024TiB', not {value!r}")
        value = found
    return integer(name, value, low, high)


def timeout(name: str, value: Any) -> float:
    """Validate a timeout and return it in seconds."""
    value = _times.duration(name, value)
    if isinstance(value, timedelta):
        value = value.total_seconds()
    if not isinstance(value, numbers.Real):
        raise TypeError(f"{name} must be a number of seconds, not {value!r}")
    seconds = float(value)
    if math.isnan(seconds):
        raise Invalid(f"{name}={value!r} is not a number of seconds: use math.inf to wait forever")
    if seconds < 0 or isinstance(value, bool):
        seconds = max(seconds, 0.0)
        warn(f"{name}={value!r} is treated as {seconds:g} s: pass a number of seconds, or math.inf "
             "to wait forever")
    return seconds


def span(name: str, value: Any) -> timedelta:
    """Convert a timedelta, a number of seconds or a string such as "1h30min" to a timedelta."""
    value = _times.duration(name, value)
    if isinstance(value, timedelta):
        return value
    if isinstance(value, bool) or not isinstance(value, numbers.Real):
        raise TypeError(f"{name} must be a timedelta, seconds or a duration string, not {value!r}")
    try:
        return timedelta(seconds=float(value))
    except (OverflowError, ValueError):
        raise Invalid(f"{name}={value!r} is out of range: pass fewer seconds") from None


def expiry_ms(expires: timedelta | datetime | str | None) -> int:
    """Return the expiry time of a ticket as the C library takes it."""
    if expires is None:
        return 0  # The library's default.
    if isinstance(expires, str) and expires == "never":
        return U64_MAX  # MESHSYNC_EXPIRES_NEVER
    expires = _times.deadline("expires", expires)
    now_ms = time.time() * 1000
    at_ms = int(now_ms + expires / timedelta(milliseconds=1) if isinstance(expires, timedelta)
                else to_us(expires) // 1000)
    if not isinstance(expires, (timedelta, datetime)):  # Read as microseconds since 1970.
        remedy = "pass a timedelta, a datetime with a time zone, or 'never'"
        if not now_ms < at_ms <= U64_MAX:
            raise TypeError(f"expires={expires!r} is not a time in the future: {remedy}")
        warn(f"expires={expires!r} is treated as microseconds since 1970: {remedy}")
        return at_ms
    if at_ms <= now_ms:
        raise Invalid(f"expires={expires!r} is in the past, so the ticket would admit nobody: pass "
                      "a later time")
    return at_ms


def text(name: str, value: Any) -> str:
    """Validate a string. The library would truncate it at a null character."""
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a str, not {value!r}")
    if "\0" in value:
        raise Invalid(f"{name} contains a null character: remove it from {value!r}")
    return value


def texts(name: str, value: str | Iterable[str]) -> tuple[str, ...]:
    """Validate one string or an iterable of strings, and return a tuple."""
    if isinstance(value, (str, bytes)) or not isinstance(value, Iterable):
        return (text(name, value),)
    return tuple(text(f"each item of {name}", item) for item in value)


def items(name: str, value: Iterable[Any]) -> list[Any]:
    """Convert an iterable to a list. Rejects a string, which would be split into characters."""
    if isinstance(value, bytes) or (isinstance(value, str) and len(value) != 1):
        raise TypeError(f"{name} must be a list, not a single string: pass [{value!r}]")
    if isinstance(value, str):
        warn(f"{name} should be a list, not a single string: pass [{value!r}]")
    return list(value)
