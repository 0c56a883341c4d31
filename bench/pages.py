#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Regenerates the performance page, its chart and the pages in bench/results from the stored
results. Generated text lies between <!-- figures: NAME --> and <!-- figures end -->."""

import argparse
import json
import math
import re
import sys
import textwrap
from pathlib import Path

import push_pull
import targets
from ml import harness
from peers import cdc_table, files_table, http_table, kafka_table
from peers import table as peers_table
from peers.table import lines_of, number
from wan import table as links_table

ROOT = Path(__file__).resolve().parents[1]
PAGE = Path("docs/reference/performance.md")
RESULTS = Path("bench/results")
CONDITIONS = RESULTS / "conditions.json"
MARKS = re.compile(r"(<!-- figures: (\w+) -->\n).*?(<!-- figures end -->)", re.DOTALL)
# The parts of bench/run.py. The performance page shows the first two groups.
GROUPS = {
    "main": ("writes", "read", "python", "local", "replicate", "memory", "instructions", "peers"),
    "large": ("rows", "random_rows", "mesh"),
    "features": ("catchup", "heal", "session", "idle", "turns", "client", "arrow", "encrypted",
                 "encrypted_files", "relay", "monitored", "sinks", "webhook", "profile",
                 "bindings", "growth", "replay", "fleet"),
    "links": ("links",),
    "push": ("push",),
}
FORMATTERS = {"files": files_table, "http": http_table, "kafka": kafka_table, "cdc": cdc_table}
PHASES = {"load": "Load", "scan": "Ordered scan", "get": "Random get", "verify": "Verify",
          "snapshot": "Sign a snapshot", "install": "Install on a new node"}
# The figures of bench_mesh: the title, the divisor, and whether the performance page shows it.
MESH = {"sessions": ("Sessions per node", 1, False),
        "hops_mean": ("Hops of a write, mean", 1, True),
        "hops_max": ("Hops of a write, maximum", 1, False),
        "reach_ms": ("Time until a write is durable everywhere, ms", 1, True),
        "change_bytes": ("Size of the change, bytes", 1, False),
        "first_copies": ("Copies per receiver, a node's first write", 1, False),
        "copies": ("Copies per receiver, later writes", 1, False),
        "redundant_bytes": ("Redundant bytes per write and receiver", 1, True),
        "idle_bytes_per_s": ("Idle traffic per node, bytes/s", 1, False),
        "memory_bytes": ("Memory per node without its store, MiB", 2**20, True),
        "memory_bytes_max": ("Memory of the largest node, MiB", 2**20, False),
        "heal_ms": ("Convergence after a partition with churn, s", 1000, True),
        "cpu_s": ("CPU time of the simulation, s", 1, False)}


def label(result):
    """The title and the baseline. A result without an entry keeps its program's labels."""
    return targets.LABELS.get(result["name"], (result["name"], result["against"]))


def spread(figures):
    low, median, high = (number(figures[key]) for key in ("min", "median", "max"))
    return median if low == high else f"{median} ({low} to {high})"


def judge(result):
    """Returns the judged figure, its target and whether it is met, or None without a target."""
    if (limit := targets.CEILINGS.get(result["name"])) is not None:
        own = result["meshsync"]["median"]
        return f"{number(own)} {result['unit']}", f"at most {limit:,}", own <= limit
    if (limit := targets.TARGETS.get(result["name"])) is not None:
        return f"a ratio of {result['ratio']:.3g}", f"{limit:.2f}", result["ratio"] >= limit
    return None


def table(results, full):
    def figure(figures):
        return spread(figures) if full else number(figures["median"])
    columns = 7 if full else 6
    rows = []
    for result in results:
        (title, baseline), verdict = label(result), judge(result)
        own = figure(result["meshsync"])
        if result["name"].startswith("catchup: time"):  # Small catch-ups are bound by latency.
            own += f"; {number(1000 * result['n'] / result['meshsync']['median'])} ms in total"
        rows.append([title, result["unit"], own, f"{baseline}: {figure(result['bare'])}",
                     f"{result['ratio']:.2f}",
                     f"{verdict[1]}: {'met' if verdict[2] else '**missed**'}" if verdict else "",
                     str(result["meshsync"]["rounds"])][:columns])
    return lines_of(["Benchmark", "Unit", "meshsync", "Baseline", "Ratio", "Target",
                     "Rounds"][:columns], rows)


def missed(results):
    return [f"- {label(result)[0]}: {verdict[0]}, where the target is {verdict[1]}."
            for result in results if (verdict := judge(result)) and not verdict[2]]


def rows_tables(results):
    """Returns the tables of bench_rows, and its missed targets."""
    if not results:
        return {}, []
    base, count = results[0]["n"], results[-1]["n"]
    base_us = {one["what"]: one["cpu_us_each"] for one in results if one["n"] == base}
    full, short, misses = [], [], []
    for one in results:
        title = PHASES.get(one["what"], one["what"].capitalize())
        full.append([title, f"{one['n']:,}", number(one["us_each"]), number(one["cpu_us_each"]),
                     number(one["wall_ms"] / 1000), f"{one['mib']:,}", f"{one['store_mib']:,}"])
        if one["n"] != count:
            continue
        small, large = base_us[one["what"]], one["cpu_us_each"]
        growth = large / small
        short.append([title, number(small), number(large), number(growth), f"{one['mib']:,}"])
        if one["what"] in targets.ROWS_PHASES and growth > targets.ROWS_GROWTH_MAX:
            misses.append(f"- {title}, {count:,} rows: {number(growth)} times the CPU time per "
                          f"row, where the target is at most {targets.ROWS_GROWTH_MAX}.")
        if one["mib"] >= targets.ROWS_MIB_MAX:
            misses.append(f"- {title}, {count:,} rows: {one['mib']:,} MiB, where the target is "
                          f"below {targets.ROWS_MIB_MAX}.")
    return {"rows": lines_of(["Phase", "Rows", "µs per row", "CPU µs per row", "Seconds",
                              "Private memory, MiB", "Store, MiB"], full),
            "summary_rows": lines_of(["Phase", f"CPU µs per row at {base:,} rows", f"At {count:,}",
                                      "Growth", "Private memory, MiB"], short)}, misses


def growth_table(results):
    def row(one):
        small, large = one["cpu_us_each"]
        return [f"{one['workload'].capitalize()}: {one['what']}", f"{one['n']:,}", number(small),
                number(large),
                f"{large / small:.2f}" + ": **missed**" * (large > targets.GROWTH_MAX * small)]
    return lines_of(["Operation", "Items", "CPU µs per item", "At ten times the items", "Growth"],
                    map(row, results))


def mesh_tables(results):
    heads = ["Nodes", *(f"{one['nodes']:,}" + (", predicted" if one["predicted"] else "")
                        for one in results)]

    def rows(full):
        return ([title, *(number(one[key] / divisor) if key in one else "" for one in results)]
                for key, (title, divisor, shown) in MESH.items() if shown or full)
    return {"summary_mesh": lines_of(heads, rows(False)),
            "mesh": [*lines_of(heads, rows(True)), "",
                     *textwrap.wrap(f"The prediction fits {results[-1]['model']}.", 100)]}


def profile_tables(results):
    def instructions(one):
        has_budget = f"instructions: {one['name']}" in targets.CEILINGS
        return "See above" if has_budget else f"{one['instructions']:,.0f}"
    return {"profile": lines_of(
        ["Workload", "Operations", "Instructions", "Allocations", "System calls",
         "Most frequent system calls"],
        ([f"{targets.WORKLOADS.get(one['name'], one['name'])} (`{one['name']}`)", f"{one['ops']:,}",
          instructions(one), f"{one['allocations']:.3g}", f"{one['calls']:.3g}",
          ", ".join(f"{name} {count:.3g}" for name, count in one["by_name"].items() if count > 0)]
         for one in results))}


def size_lines(results):
    return {"size": [f"The stripped shared library has {one['kib']:,} KiB."
                     for one in results if one["bench"] == "size"]}


def provenance(conditions, parts):
    """Names the commit and machine of each part. Parts from different runs are listed apart."""
    runs = {}
    for part in dict.fromkeys(parts):
        text = "commit {commit}, {date}, on {machine}".format(**conditions[part]) \
            if part in conditions else "not measured"
        runs.setdefault(text, []).append(part)
    sentences = []
    for text, names in runs.items():
        loads = [conditions[name]["load"] for name in names if "load" in conditions.get(name, ())]
        sentences.append(f"Part{'s' * (len(names) > 1)} `{'`, `'.join(names)}`: {text}" +
                         (f", starting at a load of up to {max(loads)}." if loads else "."))
    return textwrap.wrap(" ".join(sentences), 100, initial_indent="> ", subsequent_indent="> ",
                         break_on_hyphens=False)


def chart(results):
    """An SVG chart with one bar per ratio, and marks for its target and its aim."""
    left, width, top, step = 290, 430, 62, 36
    bottom = top + step * len(results)
    end = math.ceil(2 * max([1.5, *(result["ratio"] for result in results)])) / 2
    ink, grey, blue, orange = "#1f2328", "#59636e", "#6ba5dc", "#f0a058"

    def at(ratio):
        return round(left + width * ratio / end)

    def text(x, y, words, anchor="start", style=f'fill="{ink}"'):
        return f'<text x="{x}" y="{y}" text-anchor="{anchor}" {style}>{words}</text>'

    def box(x, y, w, h, colour):
        return f'<rect x="{x}" y="{y}" width="{w}" height="{h}" fill="{colour}"/>'

    def ring(x, y):
        return f'<circle cx="{x}" cy="{y}" r="4" fill="#ffffff" stroke="{ink}"/>'
    small, bold = f'fill="{grey}" font-size="11"', f'fill="{ink}" font-weight="bold"'
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="760" height="{bottom + 28}" '
             'font-family="sans-serif" font-size="13">', box(0, 0, 760, bottom + 28, "#ffffff"),
             text(12, 22, "Speed relative to a baseline (1 is level, longer is faster)",
                  style=bold),
             box(left, 37, 12, 12, blue), text(left + 18, 48, "met"),
             box(left + 70, 37, 12, 12, orange), text(left + 88, 48, "missed"),
             box(left + 165, 35, 2, 16, ink), text(left + 174, 48, "target"),
             ring(left + 245, 43), text(left + 256, 48, "long-term aim")]
    for half in range(int(end * 2) + 1):
        lines += [box(at(half / 2), top, 1, bottom - top, "#8c959f" if half == 2 else "#e1e4e8"),
                  text(at(half / 2), bottom + 16, f"{half / 2:g}", "middle", small)]
    for i, result in enumerate(results):
        y, ratio = top + step * i, result["ratio"]
        (title, baseline), (target, aim) = label(result), targets.HEADLINES[result["name"]]
        lines += [text(12, y + 16, title), text(12, y + 29, f"Baseline: {baseline}", style=small),
                  text(left - 8, y + 23, f"{ratio:.2f}", "end", bold),
                  box(left, y + 9, at(ratio) - left, 18, blue if ratio >= target else orange),
                  box(at(target) - 1, y + 6, 2, 24, ink), ring(at(aim), y + 18)]
    return "\n".join([*lines, "</svg>", ""])


def figures(root):
    """Returns the lines of each generated block by name, and the chart."""
    conditions = json.loads((root / CONDITIONS).read_text())
    stored = {part: list(map(json.loads, path.read_text().splitlines()))
              for parts in GROUPS.values() for part in parts
              if (path := root / RESULTS / f"{part}.json").exists()}
    named = {(name := f"{one['bench']}: {one['what']}"): {**one, "name": name, "part": part}
             for part, results in stored.items() for one in results if "ratio" in one}

    def select(names):
        return [named[name] for name in names if name in named]

    def of_group(group):
        return [one for one in named.values() if one["part"] in GROUPS[group]]
    blocks, misses = rows_tables(stored.get("rows"))
    for part, formatter in (("mesh", mesh_tables), ("profile", profile_tables),
                            ("memory", size_lines), ("peers", peers_table.document),
                            ("links", links_table.document), ("push", push_pull.document)):
        blocks |= formatter(stored[part]) if part in stored else {}
    for name in {"rows", "mesh", "profile", "peers_rates", "links_speed", "push"} & set(blocks):
        blocks[name] += ["", *provenance(conditions, [name.split("_")[0]])]
    for part, formatter in (("growth", growth_table), ("replay", growth_table),
                            ("random_rows", lambda results: rows_tables(results)[0]["rows"])):
        if part in stored:
            blocks[part] = [*formatter(stored[part]), "", *provenance(conditions, [part])]
    if unknown := set(named) - set(targets.LABELS):
        print(f"bench/targets.py has no table for {', '.join(sorted(unknown))}", file=sys.stderr)
    for name, names in targets.TABLES.items():
        if results := select(names):
            blocks[name] = [*table(results, True), "",
                            *provenance(conditions, (one["part"] for one in results))]
    blocks |= {name: table(select(names), False) for name, names in targets.SUMMARIES.items()}
    for name, formatter in FORMATTERS.items():
        blocks |= formatter.document(json.loads((root / RESULTS / f"{name}.json").read_text()))
    none = ["Every measured result meets its target."]
    blocks |= harness.document() | {
        "conditions": provenance(conditions, GROUPS["main"] + GROUPS["large"]),
        "missed": missed(of_group("main")) + misses or none}
    return blocks, chart(select(targets.HEADLINES))


def missed_by_page(texts, blocks):
    """Lists the rows that miss their target in the generated tables of each page."""
    rows = []
    for path, text in texts.items():
        titles = [line.split("|")[1].strip() for match in MARKS.finditer(text)
                  for line in blocks.get(match[2], ()) if line[:1] == "|" and "missed" in line]
        if titles and path.name != PAGE.name:
            rows.append([f"[{text.splitlines()[0][2:]}]({path.name})", "; ".join(titles)])
    return lines_of(["Page", "Results that miss their target"], rows)


def render(root):
    """Returns the new text of each generated file."""
    blocks, picture = figures(root)
    texts = {path: path.read_text(encoding="utf-8")
             for path in (root / PAGE, *sorted((root / RESULTS).glob("*.md")))}
    blocks["missed_by_page"] = missed_by_page(texts, blocks)
    marked = {match[2] for text in texts.values() for match in MARKS.finditer(text)}
    if unplaced := set(blocks) - marked:
        sys.exit(f"no page has marks for these tables: {', '.join(sorted(unplaced))}")

    def replace(match):
        return match[1] + "\n".join([*blocks.get(match[2], ["Not measured."]), match[3]])
    return {root / PAGE.with_suffix(".svg"): picture,
            **{path: MARKS.sub(replace, text) for path, text in texts.items()}}


def write(root):
    for path, text in render(root).items():
        path.write_text(text, encoding="utf-8")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only list the outdated files")
    if not parser.parse_args().check:
        write(ROOT)
        return
    for path, text in render(ROOT).items():
        if path.read_text(encoding="utf-8") != text:
            print(f"{path.relative_to(ROOT)}: differs from the stored results: run bench/pages.py")


if __name__ == "__main__":
    main()
