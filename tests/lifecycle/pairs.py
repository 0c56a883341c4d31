# SPDX-License-Identifier: Apache-2.0
"""Reports which pairs of features, events and routes the passing sequences have covered."""

from collections import Counter

from events import EVENTS, INAPPLICABLE
from feature import select
from links import CONDITIONS, GOOD

# The hard cases, which must occur on every route.
CASES = [*(f"siblings in {name}" for name in ("tables", "cells", "files", "folders")),
         "merged cells", "equal cells", "undone cell",
         "rename in files", "rename in folders", "lost changes", "erased history", "old reference"]
LINKS = [condition.name for condition in CONDITIONS if condition is not GOOD]


def report(counts: Counter[tuple[str, str]], can_mount: bool, only: list[str],
           routes: list[str]) -> bool:
    """Prints the number of seeds for each pair. Returns whether no possible pair is missing."""
    features = [feature.name for feature in select(only)]
    reasons = {(feature.name, other): reason
               for feature in select(only) for other, reason in feature.inapplicable.items()}
    reasons |= INAPPLICABLE | {(link, "bundles"): "bundles need no link" for link in LINKS}
    if "storage" in routes:
        reasons |= {(link, "storage"): "no devices connect" for link in LINKS}
        reasons |= {(name, "lost mailbox"): "there is no relay" for name in features}
    applicable = []
    for rows, columns in ((features, [*EVENTS]),
                          ([*features, *EVENTS, *CASES, *LINKS], routes)):
        print("\n" + " " * 19, *columns, sep="  ")
        for row in rows:
            cells = (f"{'-' if (row, column) in reasons else counts[row, column]:>{len(column)}}"
                     for column in columns)
            print(row.ljust(19), *cells, sep="  ")
            applicable += [(row, column) for column in columns if (row, column) not in reasons]
    print()
    for pair, reason in reasons.items():
        print(f"inapplicable: {' x '.join(pair)}: {reason}")
    missing = [pair for pair in applicable if not counts[pair]]
    if missing:
        print("not covered:", ", ".join(map(" x ".join, missing)))
    if not can_mount:
        print("a full disk is not covered, because this user cannot mount a tmpfs in a namespace")
    print(f"{len(applicable) - len(missing)} of {len(applicable)} applicable pairs covered")
    return all("full disk" in pair and not can_mount for pair in missing)
