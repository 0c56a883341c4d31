# SPDX-License-Identifier: Apache-2.0
"""Writes a worksheet as CSV, so that the file reader finds its header and infers its types."""

from __future__ import annotations

import importlib.util
import re
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from datetime import date, datetime, time, timedelta
from itertools import islice
from typing import IO, Any

from ._errors import Invalid
from ._optional import require

_HEAD_ROWS = 100  # How many rows of each sheet are searched for the name of the key.


def _choose(heads: Mapping[str, Iterable[Sequence[Any]]], sheet: str | int | None, key: str) -> str:
    """Return the given sheet, or else the only one that has the key column or any data."""
    names = list(heads)
    if sheet in names or (isinstance(sheet, int) and 0 <= sheet < len(names)):
        return names[sheet] if isinstance(sheet, int) else str(sheet)
    if sheet is not None:
        raise Invalid(f"the workbook has no sheet {sheet!r}: its sheets are {names}")
    words = {name: {str(value).strip().lower() for row in islice(rows, _HEAD_ROWS) for value in row
                    if value not in (None, "")} for name, rows in heads.items()}
    found = ([name for name in names if key.lower() in words[name]] or
             [name for name in names if words[name]] or names[:1])
    if len(found) > 1:
        raise Invalid(f"the workbook has several sheets, {found}: choose one with sheet=")
    return found[0]


def _openpyxl_rows(file: IO[bytes], sheet: str | int | None, key: str) -> Iterator[Sequence[Any]]:
    openpyxl = require("openpyxl", "an xlsx file")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # They concern styles and other parts that are not read.
        books = [openpyxl.load_workbook(file, read_only=True, data_only=results)
                 for results in (True, False)]
    with closing(books[0]), closing(books[1]):
        for one in (*books[0].worksheets, *books[1].worksheets):
            one.reset_dimensions()  # Some programs record a wrong size.
        name = _choose({one.title: one.values for one in books[0].worksheets}, sheet, key)
        formulas = enumerate(books[1][name].rows)
        for number, row in enumerate(books[0][name].rows):
            # An empty cell that the file lists may be a formula that was never calculated.
            if any(cell.value is None and cell.data_type == "n" and hasattr(cell, "row")
                   for cell in row):
                for cell, source in zip(row, next(r for at, r in formulas if at == number)):
                    if cell.value is None and cell.data_type == "n" and source.data_type == "f":
                        raise Invalid(f"cell {source.coordinate} has a formula but no result: "
                                      "open the workbook in a spreadsheet program and save it")
            yield [f"{cell.value:0{len(cell.number_format)}}" if type(cell.value) is int and
                   re.fullmatch("00+", cell.number_format or "") else cell.value for cell in row]


def _calamine_rows(file: IO[bytes], sheet: str | int | None, key: str) -> Iterator[Sequence[Any]]:
    book = require("python_calamine", "this workbook").CalamineWorkbook.from_filelike(file)
    heads = {name: book.get_sheet_by_name(name).to_python(nrows=_HEAD_ROWS)
             for name in book.sheet_names}
    chosen = book.get_sheet_by_name(_choose(heads, sheet, key))
    yield from chosen.to_python(skip_empty_area=False)


def _field(value: Any) -> str:
    if value is None or value == "":
        return ""
    if isinstance(value, str):
        return '"' + value.replace('"', '""') + '"'
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e15:
        return str(int(value))
    if isinstance(value, datetime):
        return str(value.date()) if value.time() == time() else value.isoformat(" ")
    if isinstance(value, timedelta):
        return f"{'-' if value.days < 0 else ''}PT{abs(value).total_seconds():.6f}S"
    return value.isoformat() if isinstance(value, (date, time)) else str(value)


def write_csv(file: IO[bytes], xlsx: bool, sheet: str | int | None, key: str,
              out: IO[bytes]) -> None:
    """Write one record for each row. Only text is quoted, and rows may omit their last fields."""
    installed = importlib.util.find_spec
    # Only openpyxl shows number formats, and formulas that lack a result.
    openpyxl = xlsx and (installed("openpyxl") or not installed("python_calamine"))
    for row in (_openpyxl_rows if openpyxl else _calamine_rows)(file, sheet, key):
        out.write(",".join(map(_field, row)).encode() + b"\n")
