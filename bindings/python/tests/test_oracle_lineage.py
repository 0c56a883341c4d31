# SPDX-License-Identifier: Apache-2.0
"""Lineage equals NetworkX reachability on random pipelines with cycles.

Each commit writes a key of its own. The oracle's edges are the keys that a job really read, so they
depend on no reasoning about versions.
"""

import random

import networkx as nx
import pytest
from test_lineage_queries import carry, join_offline

import meshsync as ms

TABLES = "abcdefgh"


def build(rng, spaces, folder):
    """Run a pipeline. Returns a graph of its writes (table, run) and reads (run, table, input)."""
    graph, versions = nx.DiGraph(), {}
    for run in map(str, range(50)):
        space = rng.choice(spaces)
        if len(spaces) > 1 and rng.random() < 0.3:
            carry(*rng.sample(spaces, 2), folder)
        space.tag(f"before-{run}")
        choices = [tag.name for tag in space.tags()]
        if len(spaces) == 1:  # With concurrent writers, only tags are exact.
            choices += [*versions.values(), *[None] * len(choices)]
        outputs, inputs = rng.sample(TABLES, rng.choice([1, 1, 2])), []
        graph.add_nodes_from((table, run) for table in outputs)
        for table in rng.sample(TABLES, rng.choice([0, 1, 1, 2])):
            version = rng.choice(choices)
            read = (run, table, f"{table}@{version}" if version else table)
            inputs.append(f"lab/{read[2]}")
            with space.at(version) if version else space.snapshot() as seen:
                graph.add_edges_from(((table, key), read) for key in seen[table])
            graph.add_edges_from((read, (output, run)) for output in outputs)
        with space.txn(run=run, inputs=inputs):
            for table in outputs:
                space.table(table)[run] = 1
        versions[run] = next(space.table(outputs[0]).history(run)).version
    return graph, versions


def reachable(graph, starts):
    return {node for layer in nx.bfs_layers(graph, list(starts)) for node in layer}


def listed(steps):
    return sorted((step.table, step.run, step.input or "") for step in steps)


def compare(space, graph, versions):
    backwards = graph.reverse()
    for table in TABLES:
        for at in (None, "before-20", "before-40", versions["30"]):
            with space.at(at) if at else space.snapshot() as seen:
                found = reachable(backwards, ((table, key) for key in seen[table]))
            assert listed(space.upstream(table, at=at)) == sorted(
                (*write, text) for write in found if len(write) == 2
                for text in [read[2] for read in backwards[write]] or [""])
        starts = {None: [read for read in graph if len(read) == 3 and read[1] == table]}
        starts |= {versions[run]: [(table, run)] for run in space.table(table)}
        for since, start in starts.items():
            assert listed(space.downstream(table, since=since)) == sorted(
                (*write, read[2]) for read in reachable(graph, start) if len(read) == 3
                for write in graph[read])


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("writers", [1, 2])
def test_random_pipelines(space, tmp_path, seed, writers):
    for table in TABLES:
        space.table(table)
    with ms.open(tmp_path / "other", network=False) as node:
        spaces = [space, join_offline(space, node, tmp_path)]
        graph, versions = build(random.Random(seed), spaces[:writers], tmp_path)
        assert nx.find_cycle(nx.DiGraph((a[1], b[0]) for a, b in graph.edges if len(a) == 3))
        carry(*spaces, tmp_path)
        carry(*reversed(spaces), tmp_path)
        for one in spaces:
            compare(one, graph, versions)
