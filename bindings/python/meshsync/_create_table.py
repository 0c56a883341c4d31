# SPDX-License-Identifier: Apache-2.0
"""Space.create_table(): makes a table that keeps the names, types and values of its source."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal, Unpack, cast

from . import _arguments, _schema
from ._errors import Exists, NotFound, Reason, WrongState
from ._policy import Span
from ._table import ByColumnBase, TableBase
from ._table_load import LoadArgs, Progress, own_key


class CreateTableMixin[T]:
    """Adds create_table() to Space."""

    def create_table(self, name: str, data: Any, key: str | Sequence[str] | None = None, *,
                     schema: Mapping[str, Any] | None = None, by_column: bool = False,
                     duplicates: Literal["error", "first", "last"] = "error",
                     missing_keys: Literal["error", "skip"] = "error", progress: Progress = False,
                     ttl: Span | None = None, generate_keys: bool = False,
                     **options: Unpack[LoadArgs]) -> T:
        """Create a table whose to_arrow() returns the names, types and values of `data`.

        This is Table.load() into a table that must be new, and it also records the columns of data
        without rows. The rows come back in key order.

        Args:
            name: The name of the new table.
            data: Anything that Table.load() reads.
            key: The column or columns that identify a row. The default is the named index of a
                pandas frame, the key of a published table, or else the column "key".
            schema: Other types for some columns, as in Space.table(), such as {"zip": "str"}.
            by_column: As in Space.table().
            duplicates: As in Table.load().
            missing_keys: As in Table.load().
            progress: As in Table.load().
            ttl: As in Table.load().
            generate_keys: For data without a key, add a column "key" that keeps the rows' order.
            **options: The lineage and the options for files, as in Table.load().

        Raises:
            Exists: The name belongs to a table that has rows or columns.
            WrongType: The table could not return a column unchanged. The message names it.
        """
        space = cast(Any, self)
        if callable(key) or isinstance(key, Mapping):
            raise TypeError("key takes the names of columns: add a computed key to the data, and "
                            "choose its type with schema=")
        by_column = _arguments.flag("by_column", by_column)
        if space._collection(_arguments.text("name", name)) is not None:
            found = space.table(name)
            if found or found.columns_kinds or found.key_kinds:
                raise Exists(f"table {name} already exists: add rows with "
                             f"space.table({name!r}).load(data), or space.drop({name!r}) first")
        kinds = {} if schema is None else dict(_schema.columns_of(schema))
        key = own_key(data) if key is None and generate_keys is False else key
        names = () if key is None else _arguments.texts("key", key)
        typed = tuple((one, kinds.pop(one)) for one in names if one in kinds)
        if 0 < len(typed) < len(names):
            raise TypeError(f"schema has only a part of the key {names}: give all its types")
        table = (ByColumnBase if by_column else TableBase)._make(
            space, name, None, None, tuple(kinds.items()), typed)
        try:
            table._load(data, key, options, duplicates=duplicates, missing_keys=missing_keys,
                        add_columns=True, progress=progress, ttl=ttl, generate_keys=generate_keys,
                        records=True)
        except NotFound as error:
            if not space._in_txn() or error.reason != Reason.NO_TABLE:
                raise
            raise WrongState("create_table() commits by itself for a new name: call it outside "
                             "`with space.txn()`") from None
        return cast(T, space.table(name))
