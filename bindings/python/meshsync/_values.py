# SPDX-License-Identifier: Apache-2.0
"""Encodes and decodes the values that the C extension does not handle: datetimes, arrays, JSON.

Datetimes and arrays are stored as msgpack extension types, which any node can store and forward.
"""

from __future__ import annotations

import json
import struct
from datetime import datetime, timedelta, UTC
from typing import Any, NamedTuple

from . import _core
from ._errors import Error

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_TIME = -1  # msgpack's standard timestamp extension.
_CONTENT = 3
_ARRAY = 5
# Element types, indexed by the first byte of an encoded array (meshsync/array.h).
ARRAY_DTYPES = ("", "?", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8", "f2", "f4", "f8")
_BFLOAT16 = 13
# First byte of the legacy array encoding, the msgpack array [dtype, shape, bytes].
_PACKED = b"\x93"
_NOT_AN_ARRAY = (ValueError, TypeError, IndexError, struct.error, Error)


class Extension(NamedTuple):
    """The raw bytes of a value whose type this release does not know."""

    code: int | str
    data: bytes


class Content:
    """A reference to bytes of any size. This is the value that a table holds for a file.

    Read the bytes with `space.contents.open()`. Assigning a Content to another key of its space
    copies the file without moving any bytes.
    """

    __slots__ = ("_data", "_path", "_space", "id", "kind", "mode", "mtime_ns", "size")
    id: str
    """A hash that depends only on the bytes."""
    size: int
    kind: str
    """"file", "link" (the bytes are its target) or "directory" (an empty one)."""
    mode: int | None
    mtime_ns: int | None

    def __init__(self, data: bytes, space: str = "") -> None:
        self._data = data
        self._space = space  # The ID of the space that it came from, if that is known.
        self.id, self.size, kind, mode, mtime_ns, self._path = _core.content_describe(data)
        self.kind = ("file", "file", "directory", "link")[kind]
        self.mode = None if mode < 0 else mode
        self.mtime_ns = None if mtime_ns == -2**63 else mtime_ns

    def __reduce__(self) -> tuple[type[Content], tuple[bytes]]:
        return Content, (self._data,)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Content) and self._data == other._data

    def __hash__(self) -> int:
        return hash(self._data)

    def __repr__(self) -> str:
        return f"<meshsync content {self.id[:12]}, {self.size} bytes>"


def to_us(value: Any) -> int:
    """Convert a time to microseconds since 1970, UTC."""
    if isinstance(value, int):
        return value
    if isinstance(value, datetime):
        if value.tzinfo is None:
            raise ValueError(f"{value!r} has no time zone: use datetime.now(timezone.utc), or "
                             "value.astimezone() for local time")
        return (value - _EPOCH) // timedelta(microseconds=1)
    if type(value).__module__ == "numpy" and hasattr(value, "astype"):
        return int(value.astype("datetime64[us]").astype("int64"))
    raise TypeError(f"{value!r} is not a time: pass a datetime with a time zone")


def from_us(us: int) -> datetime:
    """Convert microseconds since 1970 to a datetime in UTC."""
    return _EPOCH + timedelta(microseconds=us)


def _time_bytes(value: datetime) -> bytes:
    seconds, us = divmod(to_us(value), 1_000_000)
    if us == 0 and 0 <= seconds < 1 << 32:
        return struct.pack(">I", seconds)
    if 0 <= seconds < 1 << 34:
        return struct.pack(">Q", us * 1000 << 34 | seconds)
    return struct.pack(">Iq", us * 1000, seconds)


def _time_of(data: bytes) -> datetime:
    if len(data) == 4:
        return from_us(int.from_bytes(data, "big") * 1_000_000)
    if len(data) == 8:
        number = int.from_bytes(data, "big")
        return from_us((number & (1 << 34) - 1) * 1_000_000 + (number >> 34) // 1000)
    nanoseconds, seconds = struct.unpack(">Iq", data)
    return from_us(seconds * 1_000_000 + nanoseconds // 1000)


def _array_bytes(array: Any, dtype: int) -> bytes:
    head = struct.pack(f"<BB{array.ndim}Q", dtype, array.ndim, *array.shape)
    elements: bytes = array.astype(array.dtype.newbyteorder("<"), copy=False).tobytes()
    return head + elements


def _array_of(data: bytes) -> Any:
    """Decode an array. Raises one of _NOT_AN_ARRAY if the data is malformed."""
    import numpy as np

    if data[:1] == _PACKED:
        text, shape, content = _core.unpack(data)
        return np.frombuffer(content, dtype=np.dtype(text).newbyteorder("<")).reshape(shape)
    dtype, dims = data[:2]
    shape = struct.unpack_from(f"<{dims}Q", data, 2)
    start = 2 + 8 * dims
    if dtype == _BFLOAT16:  # numpy lacks bfloat16, which is the upper half of a float32.
        halves = np.frombuffer(data, dtype="<u2", offset=start).astype("u4")
        return (halves << 16).view("f4").reshape(shape)
    elements = data[start:]  # The copy is aligned.
    return np.frombuffer(elements, np.dtype(ARRAY_DTYPES[dtype]).newbyteorder("<")).reshape(shape)


def encode(value: Any) -> tuple[int | None, Any]:
    """Return (extension type, bytes), or (None, an equivalent value that the extension handles)."""
    if isinstance(value, Content):
        return _CONTENT, value._data
    if isinstance(value, datetime):
        if value != value:
            raise ValueError("NaT cannot be stored: pass None")
        if getattr(value, "nanosecond", 0):
            raise ValueError(f"{value!r} has nanoseconds, which a stored datetime lacks: round it, "
                             "or use a column of type time_ns")
        return _TIME, _time_bytes(value)
    if isinstance(value, (bytearray, memoryview)):
        return None, bytes(value)
    known = None
    if hasattr(value, "detach"):  # A torch tensor, on any device.
        value = value.detach().cpu()
        if str(value.dtype) == "torch.bfloat16":
            import torch

            value, known = value.view(torch.int16), _BFLOAT16
    if hasattr(value, "__array__") and hasattr(value, "dtype"):
        import numpy as np

        if type(value) is not np.ndarray and (
                isinstance(value, np.ma.MaskedArray) and np.any(value.mask)
                or not isinstance(value.dtype, np.dtype)
                and hasattr(value, "isna") and value.isna().any()):
            raise ValueError("an array with masked or missing elements cannot be stored: fill "
                             "them, or store the mask as a second array")
        array = np.asarray(value)
        if array.ndim == 0 and array.dtype.kind in "biuf" and known is None:
            return None, array.item()
        name = array.dtype.str.lstrip("<>|=").replace("b1", "?")
        if known is None and name not in ARRAY_DTYPES:
            raise TypeError(f"arrays of {array.dtype} cannot be stored: convert to a bool, int, "
                            "uint or float dtype with array.astype() or array.view()")
        return _ARRAY, _array_bytes(array, known or ARRAY_DTYPES.index(name))
    raise TypeError(f"{type(value).__name__} cannot be stored: use None, bool, int, float, str, "
                    "bytes, datetime, arrays, lists, or dicts with str keys")


def decode(code: int | str, data: bytes) -> Any:
    """Decode a msgpack extension type, or a "content", "json", "row" or "opaque" value."""
    if code == "content":
        return Content(data)
    if code == "json":
        return json.loads(data)
    if code == _TIME and len(data) in (4, 8, 12):
        return _time_of(data)
    if code == _ARRAY:
        try:
            return _array_of(data)
        except _NOT_AN_ARRAY:
            return Extension(_ARRAY, data)  # Another program gave this type another format.
    if code == "row":  # A row read without its schema. Element 0 is the schema version.
        return _core.unpack(data)[1:]
    return Extension(code, data)
