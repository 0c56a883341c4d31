# SPDX-License-Identifier: Apache-2.0
"""Emits OpenLineage events about the tables that a job read and wrote, versioned by digest."""

from __future__ import annotations

import uuid
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any

from openlineage.client import OpenLineageClient
from openlineage.client.event_v2 import InputDataset, Job, OutputDataset, Run, RunEvent, RunState
from openlineage.client.facet_v2 import dataset_version_dataset, schema_dataset
from openlineage.client.uuid import generate_new_uuid

from . import _core
from ._arguments import text, warn
from ._errors import Invalid
from ._freeze import content_digest
from ._frozen import Frozen
from ._node import Space, Table

PRODUCER = f"urn:meshsync:python:{_core.version}"


def digest(of: Frozen | Table) -> str:
    """Return the digest of a table's rows, which is the same live, at a tag and frozen."""
    return content_digest(of)


def facets(of: Frozen | Table) -> dict[str, Any]:
    """Return the version and schema facets of a table, for use in a custom event."""
    if not isinstance(of, Frozen) and of._snapshot is None:
        with of.space.snapshot() as now:  # Both facets must describe the same state.
            return facets(now[of.name])
    found: dict[str, Any] = {"version": dataset_version_dataset.DatasetVersionDatasetFacet(
        datasetVersion=digest(of), producer=PRODUCER)}
    columns = ([(name, of.kind(name)) for name in of if name != "key"] if isinstance(of, Frozen)
               else [*(of.key_kinds or ()), *(of.columns_kinds or ())])
    if columns:
        found["schema"] = schema_dataset.SchemaDatasetFacet(producer=PRODUCER, fields=[
            schema_dataset.SchemaDatasetFacetFields(name=name, type=kind)
            for name, kind in columns])
    return found


def _datasets(name: str, given: Iterable[Frozen | Table], space: Space) -> list[dict[str, Any]]:
    """Return the arguments with which to construct the dataset of each table."""
    if isinstance(given, (str, Frozen, Table)):
        example = f"space.table({given!r})" if isinstance(given, str) else repr(given)
        raise TypeError(f"{name} must be a list of tables: pass [{example}]")
    found = []
    for one in given:
        if isinstance(one, Frozen):
            home, table = one.space or space.name, one.table
        elif isinstance(one, Table):
            home, table = one.space.name, one.name
        else:
            raise TypeError(f"each item of {name} must be a table or a frozen table, not {one!r}")
        found.append({"namespace": f"meshsync://{home}", "name": table, "facets": facets(one)})
    return found


def emit(space: Space, job: str, inputs: Iterable[Frozen | Table] = (),
         outputs: Iterable[Frozen | Table] = (), *, state: str = "COMPLETE",
         run: str | None = None, client: OpenLineageClient | None = None) -> str:
    """Send a run event.

    Datasets get the name of their table, and the namespace "meshsync://space" of its own space.

    Args:
        space: The space that gives the job its namespace.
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
    read, written = _datasets("inputs", inputs, space), _datasets("outputs", outputs, space)
    text("job", job)
    if run is not None and not text("run", run):
        warn('run="" is treated as None, a new run')
    run = run or str(generate_new_uuid())
    try:
        uuid.UUID(run)
    except ValueError:
        raise Invalid(f"run={run!r} is not a UUID, which OpenLineage requires: pass the result of "
                      "the run's first emit()") from None
    event = RunEvent(
        eventTime=datetime.now(UTC).isoformat(), producer=PRODUCER, eventType=RunState[state],
        run=Run(runId=run), job=Job(namespace=f"meshsync://{space.name}", name=job),
        inputs=[InputDataset(**one) for one in read],
        outputs=[OutputDataset(**one) for one in written])
    if client is not None:
        client.emit(event)
        return run
    client = OpenLineageClient()
    try:
        client.emit(event)
    finally:
        client.close()
    return run
