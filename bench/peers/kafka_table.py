# SPDX-License-Identifier: Apache-2.0
"""Formats the results of kafka.py as a table for bench/results/services.md."""

from .table import lines_of, number

TARGET = 0.7


def rows(found):
    for name in ("in", "out"):
        own, other = found[name]["meshsync"], found[name]["kcat"]
        ratio = own["value"] / other["value"]
        yield [f"Kafka {name}, messages/s", number(own["value"]), number(other["value"]),
               number(ratio), f"at least {TARGET}: {'met' if ratio >= TARGET else '**missed**'}",
               f"{own['cpu_us']:.1f} / {other['cpu_us']:.1f}"]


def document(found):
    """The lines of the table, by the name of its marks in the manual."""
    heads = ["Workload", "Connector", "kcat", "Ratio", "Target", "CPU in µs, connector / kcat"]
    return {"kafka": [*lines_of(heads, rows(found)), "",
                      "Each round moves {messages:,} messages. The load average before the run was "
                      "{load}.".format(**found["conditions"])]}
