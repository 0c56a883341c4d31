# SPDX-License-Identifier: Apache-2.0
"""The methods of Table that hand a tagged version to a cluster."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from typing import Any, Literal

from . import _arguments
from ._dask import Replica, to_dask
from ._deadline import limit_of
from ._load_file import choice
from ._places import Url, place_of
from ._publish import Published, publish
from ._publish_formats import FORMATS
from ._query import QueryMixin
from ._table import _BATCH_ROWS_MAX, _names
from ._tagged import tagged


class ClusterMixin(QueryMixin):
    """Adds publish() and to_dask() to Table."""

    def publish(self, url: Url, format: Literal["parquet", "delta"] = "parquet", *,
                tag: str | None = None, columns: Iterable[str] | None = None,
                label: str | None = None, replace: bool = False,
                storage_options: Mapping[str, str] | None = None) -> Published:
        """Write the table at a tag as Parquet or Delta, for Spark, Dask and other programs.

        The copy appears completely or not at all, and a repeat writes nothing. The space records
        the URL, so downstream() and erase() list it.

        Args:
            url: A directory, or s3://bucket/prefix. It must hold nothing else.
            format: "parquet" needs pyarrow, and "delta" also needs deltalake.
            tag: A tag or an alias. Omit it for a table from space.at(tag).
            columns: The columns to publish besides the key. The default is all.
            label: The label that the space requires. It states that the destination qualifies.
            replace: Replace other published rows. A Delta table accepts a new version of the same
                table without this.
            storage_options: Values that take precedence over the AWS variables of the same names,
                such as AWS_ENDPOINT_URL and AWS_PROFILE.

        Raises:
            WrongType: The format cannot hold a value exactly. The message names its row and column.
            Exists: The URL holds other files, or published rows that need replace=True.
            Busy: Another publisher has not finished, and could overwrite the copy.
            Refused: The label is missing, this device may not write the record, or the S3 server
                is unreachable or denies access.
            FileNotFoundError: The bucket does not exist.
        """
        choice("format", format, tuple(FORMATS))
        replace, place = _arguments.flag("replace", replace), place_of(url, storage_options)
        with tagged(self, tag, _names("columns", columns), "publish()") as source:
            return publish(source, place, format, label, replace)

    def to_dask(self, columns: Iterable[str] | None = None, *, tag: str | None = None,
                replica: Replica | None = None, rows: int | None = None,
                timeout: float | None = None) -> Any:
        """Return the table at a tag as a Dask DataFrame that workers read from their own replicas.

        The call reads the selected columns once, to divide and hash the rows. A worker whose rows
        differ raises Conflict. The key is in the first columns, and all dtypes are Arrow types.

        Args:
            columns: The columns to read besides the key. The default is all.
            tag: A tag or an alias. Omit it for a table from space.at(tag).
            replica: The folder of each worker's node, or a function that runs on the worker and
                returns its folder or its open Node. The default is the folder of this node.
            rows: The number of rows in each partition. By default, a partition has about 64 MiB.
            timeout: How long a worker waits for the tag, as in Space.wait().
        """
        if not (replica is None or callable(replica) or isinstance(replica, (str, os.PathLike))):
            raise TypeError(f"replica must be a folder or a function, not {replica!r}")
        rows = None if rows is None else _arguments.integer("rows", rows, 1, _BATCH_ROWS_MAX)
        timeout = limit_of(timeout)
        with tagged(self, tag, _names("columns", columns), "to_dask()") as source:
            return to_dask(source, replica, rows, timeout)
