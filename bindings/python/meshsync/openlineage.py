# SPDX-License-Identifier: Apache-2.0
"""Emits OpenLineage events about the tables that a job read and wrote, versioned by digest."""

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
from ._node import Space, Table

PRODUCER = f"urn:meshsync:python:{_core.version}"


def digest(of: Frozen | Table) -> str:
    """Return the digest of a table's rows, as Snapshot.freeze() would compute it."""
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
    """Return the version and schema facets of a table, for use in a custom event."""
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
    """Send a run event.

    Datasets get the namespace "meshsync://space" and the name of their table.

    Args:
        space: The space that the tables belong to.
        job: The name of the job.
        inputs: The tables that the job read.
        outputs: The tables that the job wrote.
        state: "START", "RUNNING", "COMPLETE", "ABORT", "FAIL" or "OTHER".
        run: The ID of an existing run, or None to start a new run.
        client: The client to send with. The default follows OpenLineage's own configuration.

    Returns:
        The run ID. Pass it as `run` with the run's next event.
    """
    if state not in RunState.__members__:
        raise Invalid(f"invalid state {state!r}: expected one of {', '.join(RunState.__members__)}")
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
