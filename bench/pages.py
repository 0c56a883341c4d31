#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Regenerates the performance page, its chart, the README's figures and the pages in
bench/results from the stored results. Generated text lies between <!-- figures: NAME --> and
<!-- figures end -->."""

import argparse
import json
import re
import sys
import textwrap
from pathlib import Path

import push_pull
import sites_table
import targets
from ml import harness
from peers import cdc_table, files_table, http_table, kafka_table
from peers import table as peers_table
from peers.table import held, lines_of, number
from wan import table as links_table

ROOT = Path(__file__).resolve().parents[1]
PAGE = Path("docs/reference/performance.md")
README = Path("README.md")
RESULTS = Path("bench/results")
CONDITIONS = RESULTS / "conditions.json"
MARKS = re.compile(r"(<!-- figures: (\w+) -->\n).*?(<!-- figures end -->)", re.DOTALL)
# The parts of bench/run.py. The performance page shows the first three groups.
GROUPS = {
    "data": ("sites", "sql", "epoch", "start"),
    "main": ("writes", "read", "python", "local", "replicate", "memory", "instructions", "peers"),
    "large": ("rows", "random_rows", "mesh"),
    "features": ("catchup", "heal", "session", "idle", "turns", "client", "arrow", "encrypted",
                 "encrypted_files", "relay", "monitored", "sinks", "webhook", "profile",
                 "bindings", "growth", "replay", "fleet"),
    "links": ("links",),
    "push": ("push",),
}
NOT_MEASURED = "Not yet measured."
ROUTES = {"share": "Live `share` and `clone`", "push": "`push` and `pull`",
          "loopback": "direct on loopback", "ocean": "direct across an ocean"}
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
    """Returns the judged figure, its limit and whether it is within it, or None without a limit."""
    name, ratio = result["name"], result["ratio"]
    if (limit := targets.CEILINGS.get(name)) is not None:
        own = result["meshsync"]["median"]
        return f"{number(own)} {result['unit']}", f"at most {limit:,}", own <= limit
    if name in targets.TIMES:
        limit, times = targets.TIMES[name][0], slowdown(result)
        return f"{times:.3g} times the baseline's time", f"at most {limit}", times <= limit
    if (limit := (targets.TARGETS | targets.FLOORS).get(name)) is not None:
        return f"a ratio of {ratio:.3g}", f"{limit:.2f}", ratio >= limit
    return None


def slowdown(result):
    return result["meshsync"]["median"] / result["bare"]["median"]


def target_cell(result):
    if not (verdict := judge(result)):
        return ""
    if result["name"] in targets.FLOORS:
        return f"floor {verdict[1]}: {held(verdict[2])}"
    return f"{verdict[1]}: {'met' if verdict[2] else '**missed**'}"


def times_table(results):
    """Results with one title share a row. Its target is a multiple of the first baseline's time."""
    rows = {}
    for result in results:
        rows.setdefault(label(result)[0], []).append(result)
    return lines_of(
        ["Benchmark", "Unit", "meshsync", "Baseline", "Times as long", "Target", "Aim"],
        ([title, first["unit"], number(first["meshsync"]["median"]),
          ", ".join(f"{label(one)[1]}: {number(one['bare']['median'])}" for one in (first, *more)),
          f"{slowdown(first):.2f}", target_cell(first), str(targets.TIMES[first["name"]][1])]
         for title, (first, *more) in rows.items()))


def table(results, full):
    def figure(figures):
        return spread(figures) if full else number(figures["median"])
    columns = 7 if full else 6
    rows = []
    for result in results:
        title, baseline = label(result)
        own = figure(result["meshsync"])
        if result["name"].startswith("catchup: time"):  # Small catch-ups are bound by latency.
            own += f"; {number(1000 * result['n'] / result['meshsync']['median'])} ms in total"
        rows.append([title, result["unit"], own, f"{baseline}: {figure(result['bare'])}",
                     f"{result['ratio']:.2f}", target_cell(result),
                     str(result["meshsync"]["rounds"])][:columns])
    return lines_of(["Benchmark", "Unit", "meshsync", "Baseline", "Ratio", "Target",
                     "Rounds"][:columns], rows)


def missed(results):
    return [f"- {label(result)[0]}: {verdict[0]}, where the "
            f"{'floor' if result['name'] in targets.FLOORS else 'target'} is {verdict[1]}."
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
            if part in conditions else "not yet measured"
        runs.setdefault(text, []).append(part)
    sentences = []
    for text, names in runs.items():
        loads = [conditions[name]["load"] for name in names if "load" in conditions.get(name, ())]
        sentences.append(f"Part{'s' * (len(names) > 1)} `{'`, `'.join(names)}`: {text}" +
                         (f", starting at a load of up to {max(loads)}." if loads else "."))
    return textwrap.wrap(" ".join(sentences), 100, initial_indent="> ", subsequent_indent="> ",
                         break_on_hyphens=False)


def comparison(sites, named, files):
    """The README's table. A row has its figures by system, of which meshsync's is the first."""
    def row(task, page, route, unit, found):
        best = (max if unit.endswith("/s") else min)(found.values(), default=None)
        cells = [(f"**{number(value)}**" if value == best else number(value), name)
                 for name, value in found.items()]
        return [f"[{task}]({page})", route, unit, cells[0][0] if cells else NOT_MEASURED[:-1],
                ", ".join(f"{name}: {text}" for text, name in cells[1:])]

    def copy(task, link, workload, step, own):
        found = sites.medians(link, workload, step) if (link, workload) in sites.runs else {}
        size = f" ({sites.size(link, workload)})" if found else ""
        return row(task + size, f"{PAGE}#between-two-sites", f"{ROUTES[own]}, {ROUTES[link]}",
                   "Seconds",
                   {sites_table.SYSTEMS[system]: seconds for system, seconds in found.items()
                    if system == own or system not in sites_table.OWN})

    def pair(task, anchor, route, unit, *names):
        results = [named[name] for name in names if name in named]
        own = {"meshsync": results[0]["meshsync"]["median"]} if results else {}
        return row(task, f"{PAGE}#{anchor}", route, unit,
                   own | {label(one)[1]: one["bare"]["median"] for one in results})
    return lines_of(["Task", "Route", "Unit", "meshsync", "Other tools"], [
        copy("Update 1% of the images", "loopback", "images", "update", "push"),
        copy("Update 1% of a model", "ocean", "weights", "update", "push"),
        copy("Copy a folder of images", "ocean", "images", "first", "push"),
        copy("Copy a folder of images", "loopback", "images", "first", "share"),
        copy("Copy a model", "loopback", "weights", "first", "share"),
        copy("Copy a table", "loopback", "table", "first", "share"),
        row("Sync an edit of 0.1% of a JSONL file", f"{RESULTS}/files.md#bytes-sent-for-an-edit",
            f"Synced folder, {ROUTES['loopback']}", "MB sent",
            {name: files["jsonl"][system]["mb"] for name, system in (
                ("meshsync", "meshsync"), ("`rsync -z`", files_table.RSYNC_Z),
                ("Syncthing", "Syncthing"))}),
        pair("Filter a table with SQL", "sql", "`meshnode sql`, local node", "CPU ms",
             "sql: filter", "sql: filter, DuckDB"),
        pair("Read a shuffled PyTorch epoch", "a-pytorch-epoch", "Python, local node", "Images/s",
             "epoch: shuffled epoch"),
        pair("Replicate a sustained load of keys", "keys-and-values",
             f"C library, {ROUTES['loopback']}", "Writes/s", "writes: replicated-sustained")])


def new_version(results):
    """The README's headline, from the results of push_pull.py."""
    found = {one["what"]: one for one in results}
    if "update" not in found:
        return [NOT_MEASURED]
    return textwrap.wrap(
        "When ten images of 20,000 change, pushing and pulling the new version over a direct link "
        f"takes {number(found['update']['meshsync'])} CPU seconds. DVC takes "
        f"{number(found['update']['baseline'])}, with a local directory as its remote "
        f"([method]({RESULTS}/push.md)).", 100, break_on_hyphens=False)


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
                            ("links", links_table.document), ("push", push_pull.document),
                            ("sites", sites_table.document)):
        blocks |= formatter(stored[part]) if part in stored else {}
    for name in set(blocks) & {"rows", "mesh", "profile", "peers_rates", "links_speed", "push"}:
        blocks[name] += ["", *provenance(conditions, [name.split("_")[0]])]
    for part, formatter in (("growth", growth_table), ("replay", growth_table),
                            ("random_rows", lambda results: rows_tables(results)[0]["rows"])):
        if part in stored:
            blocks[part] = [*formatter(stored[part]), "", *provenance(conditions, [part])]
    if unknown := set(named) - set(targets.LABELS):
        print(f"bench/targets.py has no table for {', '.join(sorted(unknown))}", file=sys.stderr)
    for name, names in targets.TABLES.items():
        results = select(names)
        if results and name in GROUPS["data"]:  # The performance page lists their conditions.
            blocks[name] = table(results, False) if name == "epoch" else times_table(results)
        elif results:
            blocks[name] = [*table(results, True), "",
                            *provenance(conditions, (one["part"] for one in results))]
    blocks |= {name: table(select(names), False) for name, names in targets.SUMMARIES.items()}
    others = {name: json.loads((root / RESULTS / f"{name}.json").read_text())
              for name in FORMATTERS}
    for name, formatter in FORMATTERS.items():
        blocks |= formatter.document(others[name])
    sites = stored.get("sites", [])
    misses = sites_table.missed(sites) + missed(of_group("data") + of_group("main")) + misses
    blocks |= harness.document() | {
        "conditions": provenance(conditions, GROUPS["data"] + GROUPS["main"] + GROUPS["large"]),
        "missed": misses or ["Every measured result on this page meets its target or its floor."],
        "new_version": new_version(stored.get("push", [])),
        "comparison": comparison(sites_table.Results(sites), named, others["files"])}
    return blocks, sites_table.chart(sites)


def missed_by_page(texts, blocks):
    """Lists the rows that miss their target in the generated tables of each page."""
    rows = []
    for path, text in texts.items():
        titles = [line.split("|")[1].strip() for match in MARKS.finditer(text)
                  for line in blocks.get(match[2], ()) if re.match(r"\|.*(missed|regressed)", line)]
        if titles and path.name != PAGE.name:
            rows.append([f"[{text.splitlines()[0][2:]}]({path.name})", "; ".join(titles)])
    return lines_of(["Page", "Results that miss their target or their floor"], rows)


def render(root):
    """Returns the new text of each generated file."""
    blocks, picture = figures(root)
    texts = {path: path.read_text(encoding="utf-8")
             for path in (root / PAGE, root / README, *sorted((root / RESULTS).glob("*.md")))}
    blocks["missed_by_page"] = missed_by_page(texts, blocks)
    marked = {match[2] for text in texts.values() for match in MARKS.finditer(text)}
    if unplaced := set(blocks) - marked:
        sys.exit(f"no page has marks for these tables: {', '.join(sorted(unplaced))}")

    def replace(match):
        return match[1] + "\n".join([*blocks.get(match[2], [NOT_MEASURED]), match[3]])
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
