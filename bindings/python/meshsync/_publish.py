# SPDX-License-Identifier: Apache-2.0
"""Table.publish(): checks and identifies the rows at a tag, records the copy, and writes it."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from ._columns import Columns
from ._errors import Conflict, Invalid, ReadOnly, Refused, WrongType
from ._freeze import RowDigest
from ._optional import require_release
from ._places import Directory, Place
from ._portable import exact_field, lacks_vectors, portable_field
from ._publish_formats import FORMATS, Publication
from ._tagged import Tagged, key_at

_RECORDS = "meshsync.publications"
_PYARROW_OLDEST = "18"  # The oldest release whose casts were checked for every column type.
_URL_BYTES_MAX = 1024  # The limit of an S3 key, and of lib/ml/dependents/published.c.
_STEPS_MAX = 256  # Every reader of the file parses its record.


class Published(NamedTuple):
    """The result of Table.publish()."""

    url: str
    """The URL, or the absolute path of the directory."""
    tag: str
    """The name of the tag, also if an alias was given."""
    digest: str
    """The digest of the rows. For all columns, it equals that of the frozen table."""
    rows: int
    version: int | None
    """The version of the Delta table, or None for Parquet."""
    written: bool
    """False if the URL already had exactly this publication."""


def _hash(*values: object) -> str:
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()[:32]


def _check_label(space: Any, label: str | None) -> None:
    required = space.info()["label"] or None
    if required is not None and label != required:
        raise Refused(f"space {space.name} requires the label {required!r}: pass "
                      f"label={required!r} to state that the destination qualifies")
    if required is None and label is not None:
        raise Invalid(f"space {space.name} requires no label: check that it is the right space, "
                      "and leave label out")


def _converted(pyarrow: Any, batch: Columns, schema: Any, exact: bool) -> Any:
    """Return a batch with the published types, or name a value that they would change."""
    def cast(array: Any, field: Any) -> Any:
        try:
            return array if array.type == field.type else array.cast(field.type)
        except pyarrow.ArrowInvalid:
            return None

    arrays = []
    for array, field in zip(pyarrow.table(batch if exact else batch._plain()).columns, schema,
                            strict=True):
        arrays.append(cast(array, field))
        if arrays[-1] is None:
            row = next(at for at in range(len(array)) if cast(array.take([at]), field) is None)
            raise WrongType(
                f"row {key_at(batch, row)!r}, column {field.name!r}: the {batch.kind(field.name)} "
                f"value does not fit {field.type} exactly, as Spark and Delta need: round it, "
                "store it as an integer, or omit the column with columns=")
    return pyarrow.Table.from_arrays(arrays, schema=schema)


def _exact_schema(pyarrow: Any, source: Tagged, positions: dict[str, int]) -> Any:
    own = pyarrow.table(source.sample).schema
    fixed = {field.name for field in own if "fixed_size_list" in str(field.type)}
    for rows in map(pyarrow.table, source.batches() if fixed else ()):
        fixed = {name for name in fixed if not any(map(lacks_vectors, rows[name].chunks))}
    return pyarrow.schema((exact_field(one, source.sample.kind(one.name), positions.get(one.name),
                                       one.name in fixed) for one in own), own.metadata)


def _without_secrets(name: str | None) -> str | None:
    """Remove the user and the query from a URL that a job declared as its input."""
    if not name or "://" not in name:
        return name
    scheme, _, rest = name.partition("://")
    if re.search(r"(?s)[?#;].*@", rest):  # Either side of the @ could be a part of a secret.
        return f"{scheme}://"
    return f"{scheme}://{re.split('[?#;]', rest)[0].rpartition('@')[2]}"


def _last_erasure(source: Tagged) -> str:
    with source.table.space._unnamed_snapshot() as now:
        return str(now._erased())


def _digest(source: Tagged) -> str:
    digest = RowDigest()
    for batch in source.batches():
        digest.add(batch)
    return digest.digest


def _describe(source: Tagged, digest: RowDigest) -> dict[str, Any]:
    table, sample = source.table, source.sample
    steps = table.space.upstream(table.name, at=source.tag.name)
    # The order of the columns is not part of the identity, because it may differ between nodes.
    identity = {"space": table.space.id, "table": table.name, "tag": source.tag.name,
                "tag_digest": source.tag.digest, "digest": digest.digest}
    return {"format": 1, "id": _hash(identity), **identity, "rows": digest.rows,
            "key": sample.key_names, "label": table.space.info()["label"] or None,
            "lineage": [{"table": step.table, "input": _without_secrets(step.input),
                         "job": step.job, "run": step.run, "version": step.version}
                        for step in steps[:_STEPS_MAX]],
            "lineage_complete": len(steps) <= _STEPS_MAX and steps.compacted is None}


def _remember(source: Tagged, place: Place, format: str, record: dict[str, Any]) -> None:
    """Store the URL in the space, where lineage queries and erasures find it."""
    table, space = source.table, source.table.space
    device = space.node.id if isinstance(place, Directory) else ""
    key = f"{table.name}/{_hash(place.url, device)}"
    value = f"{place.url}\n{device}\n{record['id']}\n"
    try:
        records = space.table(_RECORDS)
        if records.get(key) != value:
            with space.txn(job="publish", why=f"published to {place.url}", inputs=[table],
                           notes={"url": place.url, "format": format, "digest": record["digest"]}):
                records[key] = value
    except (ReadOnly, Refused) as error:
        remedy = ('open the node with client="auto"' if space.node.read_only else
                  "publish on a device that may write")
        raise type(error)("publish() records the copy in the space, so that erasures can list it, "
                          f"but cannot write: {remedy}") from error


def publish(source: Tagged, place: Place, format: str, label: str | None,
            replace: bool) -> Published:
    """Publish the rows of `source`. They are read twice, so that a bad value writes nothing."""
    pyarrow = require_release("pyarrow", "publish()", _PYARROW_OLDEST)
    table, sample = source.table, source.sample
    _check_label(table.space, label)
    if not place.url.isprintable() or len(place.url.encode()) > _URL_BYTES_MAX:
        raise Invalid(f"the URL has a control character or more than {_URL_BYTES_MAX} bytes: "
                      "choose another")
    target = FORMATS[format](place, replace)
    target.check_columns(sample.keys())
    positions = {name: at for at, (name, _) in enumerate(table.key_kinds or ())}
    schema = pyarrow.schema(portable_field(name, sample.kind(name), positions.get(name))
                            for name in sample)
    if exact := format == "parquet" and table._is_exact():
        schema = _exact_schema(pyarrow, source, positions)

    def read(digest: RowDigest) -> Iterator[Any]:
        for batch in source.batches():
            digest.add(batch)
            yield _converted(pyarrow, batch, schema, exact)
        source.check_tag()

    def read_again() -> Iterator[Any]:
        again = RowDigest()
        yield from read(again)
        if again.digest != first.digest:
            raise Conflict(f"rows of table {table.name} were erased while it was being published: "
                           "publish it again")

    first, erasure = RowDigest(), _last_erasure(source)
    for _ in read(first):
        pass
    record = _describe(source, first)
    written = not target.has(record)
    _remember(source, place, format, record)  # First, so that no kill leaves an unknown copy.
    if written:
        with place.writing(), place.explained():
            written = not target.has(record) and target.write(
                Publication(record, schema, read_again))
        # An erasure's command may have deleted the record before the file appeared.
        _remember(source, place, format, record)
        if _last_erasure(source) != erasure and _digest(source) != first.digest:
            raise Conflict(f"{place.url} holds rows of table {table.name} that were erased while "
                           "it was being published: delete the copy, and publish it again")
    return Published(place.url, source.tag.name, first.digest, first.rows, target.version, written)
