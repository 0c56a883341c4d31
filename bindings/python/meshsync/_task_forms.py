# SPDX-License-Identifier: Apache-2.0
"""Flattens the inputs of federated tasks into rows with a layout, and rebuilds results from it.

The library matches the layout's fields by name. Its "form" records the Python containers, as a tree
of [kind, ...] lists. A form comes from another member, so it selects only from fixed kinds.
"""

from __future__ import annotations

import dataclasses
import itertools
import json
import math
import numbers
from collections import Counter, OrderedDict, namedtuple
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from ._errors import Invalid

_BATCH_VALUES = 1 << 20  # Bounds the memory of a conversion to float64, and the delay of Ctrl-C.
_DEPTH_MAX = 32  # The library's limit on nested names.
_DEFAULT_LABELS_MAX = 1 << 16  # A longer pandas index of 0, 1, 2... only numbers a plain vector.
_MAPPINGS: dict[str, Any] = {"Counter": Counter, "OrderedDict": OrderedDict, "dict": dict}


def _numbers(value: Any, what: str) -> Any:
    """Return a NumPy array of real numbers, or a sparse matrix of them."""
    import numpy as np

    if hasattr(value, "detach"):  # A PyTorch tensor, whose type NumPy may lack.
        value = value.detach().cpu()
        value = value.to_dense() if "sparse" in str(getattr(value, "layout", "")) else value
        value = value.double() if value.is_floating_point() else value
    elif hasattr(value, "iloc"):  # NumPy turns mixed or nullable pandas columns into objects.
        types = value.dtypes if value.ndim == 2 else [value.dtype]
        if all(one.kind in "fiub" for one in types):
            value = value.astype(np.float64)
    array = value if hasattr(value, "tocsr") else np.asarray(value)
    if array.dtype.kind == "V" and array.dtype.name == "bfloat16":
        array = array.astype(np.float32)
    has_gaps = isinstance(value, np.ma.MaskedArray) and value.mask.any()
    if array.dtype.kind not in "fiub" or has_gaps:
        raise TypeError(f"{what} must hold real numbers without missing values, but this "
                        f"{type(value).__name__} of {array.dtype} does not: convert it to "
                        "an array of floats")
    return array


def _key(key: Any) -> Any:
    """Return a label as JSON can hold it. Equal numbers give the same label."""
    if isinstance(key, (str, bool)) or key is None:
        return key
    if getattr(key, "dtype", None) == "bool":
        return bool(key)
    if isinstance(key, tuple):
        return tuple(map(_key, key))
    if isinstance(key, numbers.Real) and abs(float(key)) < 2**53:
        return int(float(key)) if float(key).is_integer() else float(key)
    return str(key)


def _is_scalar(value: Any) -> bool:
    return isinstance(value, numbers.Number) or getattr(value, "ndim", None) == 0


def _row_names(value: Any) -> Any:
    """Return the names of a named tuple or of a database driver's row, or else None."""
    if not isinstance(value, Sequence):
        return None
    names = getattr(value, "_fields", getattr(value, "__fields__", None))
    return getattr(value, "keys", lambda: None)() if names is None else names


def _is_record(value: Any) -> bool:
    return (isinstance(value, Mapping) or dataclasses.is_dataclass(value)
            or _row_names(value) is not None)


def _is_plain(value: Any) -> bool:
    """Whether a value is a number, or nested lists that spell an array."""
    if isinstance(value, (list, tuple)) and not _is_record(value):
        return set(map(type, value)) <= {int, float} or all(map(_is_plain, value))
    return isinstance(value, numbers.Number)


def _columns(value: Any) -> tuple[str, list[Any]] | None:
    """Return the kind and the column labels of a table, or None for any other value."""
    if hasattr(value, "iloc"):
        return "pandas", list(value.axes[-1])
    if getattr(getattr(value, "dtype", None), "names", None):
        return "structured", list(value.dtype.names)
    if hasattr(value, "get_column"):
        return "polars", value.columns
    if hasattr(value, "num_columns") and hasattr(value, "schema"):
        return "arrow", value.schema.names
    return None


def _fields(layout: dict[str, Any]) -> Iterator[tuple[list[str], list[int]]]:
    for field in layout["fields"]:
        path = [field] if isinstance(field, str) else field
        yield (path[:-1], path[-1]) if isinstance(path[-1], list) else (path, [])


class _Row:
    """Collects the fields and the values of one structure."""

    def __init__(self, value: Any, task: dict[str, Any]) -> None:
        self.task = task
        self.fields: list[Any] = []
        self.values: list[Any] = []
        self.form = self.walk(value, [])
        self.size = sum(part.size for part in self.values)

    def complete(self, counts: Any, path: list[str]) -> list[tuple[Any, Any]]:
        """A Counter's keys and their order come from the data, and a missing key means zero."""
        declared = {name[-1] for name, _ in _fields(self.task.get("layout", {"fields": []}))
                    if name[:-1] == path}
        missing = dict.fromkeys(declared - {str(_key(key)) for key in counts}, 0)
        return sorted({**counts, **missing}.items(), key=lambda item: str(item[0]))

    def children(self, value: Any, path: list[str]) -> tuple[str, Any] | None:
        if isinstance(value, Counter):
            return "Counter", self.complete(value, path)
        if isinstance(value, Mapping):
            return "OrderedDict" if isinstance(value, OrderedDict) else "dict", value.items()
        if dataclasses.is_dataclass(value):
            return "record", [(f.name, getattr(value, f.name)) for f in dataclasses.fields(value)]
        if _is_record(value):
            names = list(_row_names(value))
            if sum(name == f"_{at}" for at, name in enumerate(names)) > 1:
                raise Invalid("this named tuple has lost some names, as in itertuples(), so its "
                              "values cannot be matched: submit the table itself, or dicts")
            return "record", zip(names, value, strict=True)
        if isinstance(value, (list, tuple)) and not _is_plain(value):
            return "list" if isinstance(value, list) else "tuple", enumerate(value)
        if hasattr(value, "iloc"):
            return "pandas" if value.ndim == 1 else "frame", value.items()
        table = _columns(value)
        return ("dict", [(name, value[name]) for name in table[1]]) if table else None

    def walk(self, value: Any, path: list[str]) -> list[Any]:
        if len(path) > _DEPTH_MAX:
            raise Invalid(f"rows is nested more than {_DEPTH_MAX} deep: flatten it")
        value = _labelled(value)
        found = None if isinstance(value, (int, float)) else self.children(value, path)
        if found:
            items = [(_key(key), item) for key, item in found[1]]
            return [found[0], [key for key, _ in items],
                    [self.walk(item, [*path, str(key)]) for key, item in items]]
        array = _numbers(value, repr(".".join(path)))
        array = array.toarray() if hasattr(array, "tocsr") else array
        self.fields.append([*path, array.shape] if array.shape else path)
        self.values.append(array.reshape(-1))
        if hasattr(value, "detach"):
            return ["torch", str(value.dtype).removeprefix("torch.")]
        if isinstance(value, numbers.Number) and hasattr(value, "dtype"):
            return ["scalar", array.dtype.name]
        return [] if _is_plain(value) else ["numpy", array.dtype.name]


def _labelled(value: Any) -> Any:
    """Convert an xarray with coordinates to pandas, which keeps its labels."""
    if hasattr(type(value), "coords") and hasattr(value, "to_series") and value.indexes:
        return value.to_pandas() if value.ndim <= 2 else value.to_series()
    return value


def _flatten(value: Any, task: dict[str, Any]) -> tuple[dict[str, Any] | None, Any]:
    """Return the layout of one batch, and its vector or matrix. The forms that release 0.3 read as
    arrays are positional, so they still mix with arrays."""
    import numpy as np

    value = _labelled(value)
    if table := _columns(value):
        kind, keys = table[0], list(map(_key, table[1]))
        fields: list[Any] = list(map(str, keys))
        if kind == "pandas":
            array = _numbers(value if value.size else np.zeros(value.shape), "rows")
            if len(keys) > _DEFAULT_LABELS_MAX and keys == list(range(len(keys))):
                return None, array
        else:
            value = value.reshape(-1) if kind == "structured" else value
            parts = [_numbers(value[key], repr(key)) for key in keys]
            fields = [[key, part.shape[1:]] if part.ndim > 1 else key
                      for key, part in zip(keys, parts, strict=True)]
            array = np.hstack([part.reshape(len(part), math.prod(part.shape[1:]))
                               for part in parts])
        return {"fields": fields, "form": [kind, None if keys == fields else keys, None],
                "positional": kind != "structured"}, array
    if _is_record(value) or _is_layers(value, task):
        row = _Row(value, task)
        flat = isinstance(value, Sequence) and all(map(_is_scalar, value))
        return ({"fields": row.fields, "form": row.form, "positional": flat},
                np.concatenate([np.zeros(0), *row.values]))
    return None, _numbers(value, "rows")


def _is_layers(value: Any, task: dict[str, Any]) -> bool:
    """Whether a list holds the parts of one row, and not several rows or batches."""
    if not isinstance(value, (list, tuple)) or _is_plain(value) or all(map(_is_scalar, value)):
        return False
    if "size" not in task:
        return True
    first = value[0]
    if _is_record(first) or isinstance(first, (list, tuple)):
        # A short first row is a mistake, unless all items make up one row.
        return bool(_Row(first, task).size < task["size"] == _Row(value, task).size)
    if _is_scalar(first):
        return True
    shape = getattr(first, "shape", None)
    if shape is None or _columns(first):
        return False
    return tuple(shape[-1:]) != (task["size"],) and math.prod(shape) <= task["size"]


def layout_of(example: Any) -> dict[str, Any]:
    """Return the layout that a task declares. It holds none of the example's values."""
    named = _is_record(example) or _columns(_labelled(example)) or _is_layers(example, {})
    layout = _flatten(example, {})[0] if named else None
    if layout is None:
        raise TypeError("like must be a mapping, a list of arrays or a table, not "
                        f"{type(example).__name__}: use size= for plain vectors")
    return {"fields": layout["fields"], "form": layout["form"]}


def _split(rows: Any, task: dict[str, Any]) -> Iterator[Any]:
    """Yield the batches in `rows`, however they are grouped."""
    if rows is None or isinstance(rows, (str, bytes)):
        raise TypeError(f"rows must hold numbers, not {type(rows).__name__}: give a vector, a "
                        "matrix, a table or a mapping of arrays")
    listed = isinstance(rows, Sequence) and len(rows) > 0
    if (hasattr(rows, "__array__") or hasattr(rows, "tocsr") or not isinstance(rows, Iterable)
            or _is_record(rows) or _columns(rows) or _is_layers(rows, task)
            or (listed and _is_scalar(first := next(iter(rows))) and not _columns(first))):
        yield rows
    else:
        for batch in rows:
            empty = isinstance(batch, Sequence) and not batch  # A row without values.
            yield from [batch] if empty else _split(batch, task)


def batches(rows: Any, task: dict[str, Any]) -> Iterator[tuple[str | None, Any]]:
    """Convert an input to float64 matrices, each with its layout. `task` is the definition."""
    import numpy as np

    size = int(task["size"])
    step = max(1, _BATCH_VALUES // size)
    for number, batch in enumerate(_split(rows, task)):
        layout, array = _flatten(batch, task)
        text = json.dumps(layout, separators=(",", ":")) if layout else None
        if layout and array.shape[-1] != size:
            if "layout" in task or number > 0:
                yield text, b""  # The library names the field that differs.
            raise Invalid(f"the {len(layout['fields'])} fields of this {type(batch).__name__} "
                          f"hold {array.shape[-1]} values, but the task's size is {size}: "
                          "submit the names and shapes that the task was created for")
        if array.ndim not in (1, 2) or array.shape[-1] != size:
            raise Invalid(f"rows has the shape {array.shape}, but the task needs ({size},) or "
                          f"(n, {size}): give the arrays of one row in a list or a dict")
        is_sparse = hasattr(array, "tocsr")
        matrix = array.reshape(-1, size)
        matrix = matrix.tocsr() if is_sparse else matrix
        for at in range(0, max(matrix.shape[0], 1), step):  # An empty table still has names.
            part = matrix[at:at + step]
            yield text, np.require(part.toarray() if is_sparse else part, np.float64, ["C", "A"])


def _leaf(form: list[Any], array: Any, typed: bool) -> Any:
    import numpy as np

    if not form:
        return array.tolist()
    dtype = form[1] if typed else "float64"
    if "float" not in dtype:
        low, high = (0, 1) if dtype == "bool" else (np.iinfo(dtype).min, np.iinfo(dtype).max)
        whole = np.asarray(np.clip(np.rint(array), float(low), float(high)))
        # A scalar is a model's step counter, which is meant to be rounded.
        if array.ndim and np.linalg.norm(whole - array) > 0.1 * np.linalg.norm(array):
            dtype = "float64"
        else:
            array = whole.astype(dtype)
    if form[0] == "torch":
        with suppress(ImportError):
            import torch
            return torch.from_numpy(array).to(vars(torch)[dtype])
    array = array.astype(dtype) if dtype in ("float16", "float32") else array
    return array[()] if form[0] == "scalar" else array


def _container(kind: str, items: dict[Any, Any]) -> Any:
    """Build a container, or a dict if its package is not installed."""
    import numpy as np

    if kind in ("list", "tuple"):
        return list(items.values()) if kind == "list" else tuple(items.values())
    if kind == "record":
        make: Any = namedtuple
        with suppress(ValueError):  # A name such as "count(*)" needs a dict.
            return make("Record", list(items))(*items.values())
    if kind == "structured":
        return np.array(tuple(items.values()),
                        [(key, "f8", np.shape(item)) for key, item in items.items()])
    with suppress(ImportError):
        if kind in ("pandas", "frame"):
            import pandas
            return pandas.Series(items) if kind == "pandas" else pandas.DataFrame(items)
        if kind == "polars":
            import polars
            return polars.DataFrame({key: [item] for key, item in items.items()})
        if kind == "arrow":
            import pyarrow
            return pyarrow.table({key: [item] for key, item in items.items()})
    return _MAPPINGS.get(kind, dict)(items)


def _label(key: Any) -> Any:
    return tuple(map(_label, key)) if isinstance(key, list) else key


def _has_floats(form: list[Any]) -> bool:
    if len(form) == 3:
        return any(map(_has_floats, form[2] or ()))
    return bool(form) and form[0] != "scalar" and "float" in form[1]


def rebuild(layout: dict[str, Any], vector: Any, *, typed: bool) -> Any:
    """Return a copy of a vector in the form of a layout. With `typed`, arrays get their dtypes,
    unless all hold integers: those are counts and not a model's buffers, so rounding would harm."""
    fields = list(_fields(layout))
    ends = itertools.accumulate(math.prod(shape) for _, shape in fields)
    arrays = {".".join(path): vector[end - math.prod(shape):end].reshape(shape).copy()
              for (path, shape), end in zip(fields, ends, strict=True)}
    left = iter(arrays.values())

    def build(form: list[Any]) -> Any:
        if len(form) < 3:
            return _leaf(form, next(left), typed)
        keys = list(arrays) if form[1] is None else form[1]
        return _container(form[0], {_label(key): build(child) for key, child
                                    in zip(keys, form[2] or [[]] * len(keys), strict=True)})

    # Another language or a later release may have written the form. The names still hold.
    with suppress(TypeError, ValueError, LookupError, RuntimeError, StopIteration):
        if isinstance(layout.get("form"), list):
            typed = typed and _has_floats(layout["form"])
            built = build(layout["form"])
            if next(left, None) is None:
                return built
    nested: dict[str, Any] = {}
    for (path, _), array in zip(fields, arrays.values(), strict=True):
        parent = nested
        for name in path[:-1]:
            parent = parent.setdefault(name, {})
        parent[path[-1]] = array if array.ndim else float(array)
    return nested
