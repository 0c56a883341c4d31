# SPDX-License-Identifier: Apache-2.0
"""Formats the results of cdc.py as a table for bench/results/services.md."""

from .table import lines_of, number

WORKLOADS = (("snapshot", "Initial snapshot, rows/s", "at least", 0.5),
             ("catch-up", "Catch-up, transactions/s", "at least", 0.5),
             ("median", "Latency in ms, median", "", 0),
             ("p99", "Latency in ms, p99", "at most", 2),
             ("max", "Latency in ms, maximum", "", 0))


def rows(found):
    for name, title, bound, target in WORKLOADS:
        row = [title, number(found["meshsync"][name])]
        for peer in ("default", "synced"):
            ratio = found["meshsync"][name] / found[peer][name]
            missed = bound and (ratio > target if bound == "at most" else ratio < target)
            row += [number(found[peer][name]), number(ratio) + (": **missed**" if missed else "")]
        yield [*row, f"{bound} {target}" if bound else ""]


def document(found):
    """The lines of the table, by the name of its marks in the manual."""
    heads = ["Workload", "Connector", "Subscriber", "Ratio", "Synced subscriber", "Ratio", "Target"]
    return {"cdc": [*lines_of(heads, rows(found)), "",
                    "The scale is {scale}, and the backlog has {transactions:,} transactions. The "
                    "load average was {load}.".format(**found["conditions"])]}
