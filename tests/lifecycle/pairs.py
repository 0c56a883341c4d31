# SPDX-License-Identifier: Apache-2.0
"""Reports which pairs of features, events and routes the passing sequences have covered."""

from collections import Counter

from feature import select
from features.versions import RACES
from links import CONDITIONS, GOOD
from objects import KINDS
from sequence import EVENTS, why_inapplicable
from storage_events import HARMS

# The hard cases, which must occur on every route.
CASES = [*(f"siblings in {name}" for name in ("tables", "cells", "files", "folders")),
         "merged cells", "equal cells", "undone cell",
         "rename in files", "rename in folders", "lost changes", "erased history", "old reference"]
# Those of single events.
CASES_OF = {"racing prune": RACES,
            "damaged storage": [*(f"{harm} object" for harm in HARMS),
                                *(f"damaged {kind}" for kind in KINDS), "reported damage"]}
LINKS = [condition.name for condition in CONDITIONS if condition is not GOOD]


def report(counts: Counter[tuple[str, str]], can_mount: bool, only: list[str],
           only_events: list[str], routes: list[str]) -> bool:
    """Prints the number of seeds for each pair. Returns whether no possible pair is missing."""
    features = [feature.name for feature in select(only)]
    why = {(event, route): why_inapplicable(event, route, features)
           for event in only_events or EVENTS for route in routes}
    events = list(dict.fromkeys(event for (event, _), reason in why.items() if not reason))
    cases = [*(() if only or only_events else CASES),
             *(case for event in events for case in CASES_OF.get(event, ())),
             *["healed by a push"] * ("damaged storage" in events and "versions" in features)]
    reasons = {(feature.name, other): reason
               for feature in select(only) for other, reason in feature.inapplicable.items()}
    reasons |= {pair: reason for pair, reason in why.items() if reason and pair[0] in events}
    reasons |= {(link, "bundles"): "bundles need no link" for link in LINKS}
    links = [] if "storage" in routes else LINKS
    applicable = []
    for rows, columns in ((features, events), ([*features, *events, *cases, *links], routes)):
        print("\n" + " " * 26, *columns, sep="  ")
        for row in rows:
            cells = (f"{'-' if (row, column) in reasons else counts[row, column]:>{len(column)}}"
                     for column in columns)
            print(row.ljust(26), *cells, sep="  ")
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
