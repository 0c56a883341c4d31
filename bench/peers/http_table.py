# SPDX-License-Identifier: Apache-2.0
"""Formats the results of http_api.py as a table for bench/results/services.md."""

from .table import lines_of, number

# The workload, its title, the baseline, and the target ratio.
ROWS = (("get", "GET, requests/s", "etcd", 3), ("put", "Durable PUT, requests/s", "etcd", 1),
        ("event", "From PUT to event, p99 in ms", "etcd", 1),
        ("file", "File download, MB/s", "nginx", 0.5))


def rows(found):
    for name, title, baseline, target in ROWS:
        own, other = found[name]["meshsync"], found[name][baseline]
        ratio = own["value"] / other["value"]
        bound = "at most" if name == "event" else "at least"
        met = ratio <= target if name == "event" else ratio >= target
        yield [title, number(own["value"]), f"{baseline}: {number(other['value'])}", number(ratio),
               f"{bound} {target}: {'met' if met else '**missed**'}",
               f"{own['cpu_us']:,.0f} / {other['cpu_us']:,.0f}"]


def document(found):
    """The lines of the table, by the name of its marks in the manual."""
    heads = ["Workload", "meshsync", "Baseline", "Ratio", "Target",
             "CPU in µs, meshsync / baseline"]
    return {"http": [*lines_of(heads, rows(found)), "",
                     "The versions are etcd {etcd} and nginx {nginx}. The load average before the "
                     "run was {load}.".format(**found["conditions"])]}
