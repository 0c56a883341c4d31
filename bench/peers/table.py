# SPDX-License-Identifier: Apache-2.0
"""What run.py measured, as the lines of docs/reference/performance.md."""

# Row of the targets, what it is, its key, whether more is better, and whether only those peers
# count that sync before they show.
ROWS = (("1b", "batches in flight, puts/s", "in_flight", True, True),
        ("5", "replicated, puts/s", "replicated", True, True),
        ("7", "put to visible, p50, ms", "seen_p50", False, True),
        ("7", "put to visible, p99, ms", "seen_p99", False, True),
        ("10", "healed, ms", "heal", False, False))


def number(value):
    if value is None:
        return ""
    return f"{value:,.0f}" if value >= 100 else f"{value:.2f}"


def title(peer):
    name, comma, rest = peer["name"].partition(",")
    return name + (f" {peer['version']}" if "version" in peer else "") + comma + rest


def lines_of(heads, rows):
    return ["| " + " | ".join(cells) + " |" for cells in (heads, ["---"] * len(heads), *rows)]


def ahead(own, peers):
    """Beside the best of those that count."""
    for row, what, key, more, synced in ROWS:
        rivals = [peer for peer in peers if key in peer and (peer["synced"] or not synced)]
        if rivals:
            best = (max if more else min)(rivals, key=lambda peer, name=key: peer[name])
            met = (own[key] > best[key]) == more
            yield [row, what, number(own[key]), f"{title(best)}: {number(best[key])}",
                   "ahead" if met else "behind"]


def healing(peer):
    if "heal" not in peer:
        return [title(peer), "", "", peer["heals"]]
    return [title(peer), number(peer["heal"]), f"{peer['kept']:,}" if "kept" in peer else "",
            peer["heals"]]


def document(found):
    options = found["options"]
    run = [peer for peer in found["peers"] if "not_run" not in peer]
    missing = [peer for peer in found["peers"] if "not_run" in peer]
    lines = ["", "### Beside peers", "",
             f"`make bench-peers`: medians of {options['rounds']} rounds, load {found['load']} in "
             "the last 15 minutes; meshsync was measured before, between and after the others. "
             "Rows 1b, 5 and 7 are held against the peers that sync before they show, row 10 "
             "against all.", ""]
    lines += lines_of(["row", "what", "meshsync", "best peer", ""], ahead(run[0], run[2:]))
    lines += ["", f"Puts per second, {options['puts']:,} in transactions of {options['batch']:,}; "
              "replicated until the other shows the last. Put to visible in ms: singly, 200 a "
              "second, with the bytes that the first node sent for each.", ""]
    keys = ("batched", "in_flight", "single", "replicated", "seen_p50", "seen_p99", "wire")
    lines += lines_of(
        ["who", "durability", "batched", "in flight", "singly", "replicated", "to nodes",
         "visible, p50", "p99", "bytes"],
        ([title(peer), peer["durability"], *(number(peer.get(key)) for key in keys[:4]),
          str(peer["nodes"]), *(number(peer.get(key)) for key in keys[4:])] for peer in run))
    lines += ["", f"{options['heal']:,} keys written on both sides of a cut, until each has what "
              "the other wrote, and for how many of them a reader is then given both values.", ""]
    lines += lines_of(["who", "ms", "both values", "what remains"], map(healing, run))
    if missing:
        lines += ["", "Not run:", ""] + [f"- {peer['name']}: {peer['not_run']}" for peer in missing]
    return lines
