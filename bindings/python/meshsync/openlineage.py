# SPDX-License-Identifier: Apache-2.0
"""Events of OpenLineage: which job read and wrote which tables, with digests as their versions."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any

from openlineage.client import OpenLineageClient
from openlineage.client.event_v2 import InputDataset, Job, OutputDataset, Run, RunEvent, RunState
from openlineage.client.facet_v2 import dataset_version_dataset, schema_dataset
from openlineage.client.uuid import generate_new_uuid

from . import _core
from ._arguments import text, warn
from ._errors import Invalid, NotFound
from ._frozen import Frozen, _name_of
from ._node import Space
from ._table import Table

PRODUCER = f"urn:meshsync:python:{_core.version}"


def digest(of: Frozen | Table) -> str:
    """Names the rows that a table has now, or in its snapshot: what freeze() would name them."""
    if isinstance(of, Frozen):
        return of.digest
    if of._snapshot is None:
        with of.space.snapshot() as now:
            return digest(now[of.name])
    content = of._snapshot._collection(of.name)
    if content is None:
        raise NotFound(f"the snapshot has no table {of.name}")
    return _name_of(of.name, content, of.columns_kinds).rsplit("-", 1)[1]


def facets(of: Frozen | Table) -> dict[str, Any]:
    """Version and columns of a table, for a dataset in an event of your own."""
    found: dict[str, Any] = {"version": dataset_version_dataset.DatasetVersionDatasetFacet(
        datasetVersion=digest(of), producer=PRODUCER)}
    columns: Mapping[str, str] = (
        {name: of.kind(name) for name in of if name != "key"} if isinstance(of, Frozen)
        else dict(of.columns_kinds or ()))
    if columns:
        found["schema"] = schema_dataset.SchemaDatasetFacet(producer=PRODUCER, fields=[
            schema_dataset.SchemaDatasetFacetFields(name=name, type=kind)
            for name, kind in columns.items()])
    return found


def _datasets(name: str, given: Iterable[Frozen | Table], space: Space) -> list[Frozen | Table]:
    if isinstance(given, (str, Frozen, Table)):
        raise TypeError(f"{name} must be a list of tables: pass [{given!r}]")
    found = list(given)
    for one in found:
        if isinstance(one, Table) and one.space.id != space.id:
            raise Invalid(f"{name} has table {one.name!r} of space {one.space.name!r}, which the "
                          f"event would attribute to {space.name!r}: use facets() in an event of "
                          "your own")
    return found


def emit(space: Space, job: str, inputs: Iterable[Frozen | Table] = (),
         outputs: Iterable[Frozen | Table] = (), *, state: str = "COMPLETE",
         run: str | None = None, client: OpenLineageClient | None = None) -> str:
    """Sends an event, and returns the id of the run, to be given as `run` with its next event.

    `state` is START, RUNNING, COMPLETE, ABORT, FAIL or OTHER. Tables are of this space, and named
    as in its addresses, "meshsync://space" and "table". Without a `client`, OpenLineage's own
    configuration says where events go."""
    if state not in RunState.__members__:
        raise Invalid(f"no state {state!r}: it is one of {', '.join(RunState.__members__)}")
    inputs, outputs = _datasets("inputs", inputs, space), _datasets("outputs", outputs, space)
    text("job", job)
    if run is not None and not text("run", run):
        warn('run="" is treated as None, a new run')
    run = run or str(generate_new_uuid())
    place = f"meshsync://{space.name}"

    def name(of: Frozen | Table) -> str:
        return of.table if isinstance(of, Frozen) else of.name

    event = RunEvent(
        eventTime=datetime.now(UTC).isoformat(), producer=PRODUCER, eventType=RunState[state],
        run=Run(runId=run), job=Job(namespace=place, name=job),
        inputs=[InputDataset(namespace=place, name=name(of), facets=facets(of)) for of in inputs],
        outputs=[OutputDataset(namespace=place, name=name(of), facets=facets(of))
                 for of in outputs])
    if client is not None:
        client.emit(event)
        return run
    client = OpenLineageClient()
    try:
        client.emit(event)
    finally:
        client.close()
    return run
