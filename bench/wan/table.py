# SPDX-License-Identifier: Apache-2.0
"""Compares the results of bench/links.py with their targets, and formats them."""

from typing import Any

from peers.table import lines_of

Result = dict[str, Any]

WORKLOADS = {"large": "large file", "small": "small files", "table": "table"}
ROUTES = {"direct": 0.85, "hub": 0.7, "relay": 0.7}  # The lowest share of raw TCP's speed.
SYSTEMS = {"direct": "Direct", "hub": "Hub", "relay": "Relay", "rsync": "rsync",
           "syncthing": "Syncthing"}
SPEED_LINKS = ("ocean", "satellite", "cellular")  # The other links have a target for bytes.
OVERHEAD_MAX = 1.5


def speed(result: Result, tcp: Result) -> str:
    if "error" in tcp:
        return "no baseline"
    share = result["payload"] / result["seconds"] / (tcp["payload"] / tcp["seconds"])
    is_missed = result["link"] in SPEED_LINKS and share < ROUTES.get(result["system"], 0)
    return f"{share:.2f}" + " **missed**" * is_missed


def traffic(result: Result) -> str:
    text = f"{result['bytes'] / result['payload']:.2f}"
    if "faultless_bytes" in result:
        overhead = result["bytes"] / result["faultless_bytes"]
        text += f" ({overhead:.2f})" + " **missed**" * (overhead > OVERHEAD_MAX)
    return text


def document(results: list[Result]) -> dict[str, list[str]]:
    found = {(one["link"], one["workload"], one["system"]): one for one in results}
    links = dict.fromkeys(one["link"] for one in results)
    cases = [(link, workload) for link in links for workload in WORKLOADS
             if any((link, workload, system) in found for system in SYSTEMS)]

    def cell(link: str, workload: str, system: str, is_speed: bool) -> str:
        if not (result := found.get((link, workload, system))):
            return ""
        if "error" in result:
            return "failed" + " **missed**" * (system in ROUTES and is_speed)
        return speed(result, found[link, "large", "tcp"]) if is_speed else traffic(result)

    def table(title: str, is_speed: bool) -> list[str]:
        return lines_of([title, *SYSTEMS.values()], [
            [f"`{link}`, {WORKLOADS[workload]}",
             *(cell(link, workload, system, is_speed) for system in SYSTEMS)]
            for link, workload in cases])

    return {"links_speed": [
        *table("Share of raw TCP's speed", True), "",
        f"Targets on {', '.join(SPEED_LINKS)}: "
        + ", ".join(f"{route} {share}" for route, share in ROUTES.items()) + "."],
        "links_traffic": [*table("Bytes per byte of payload", False), "",
                          f"In parentheses: relative to a faultless link, at most {OVERHEAD_MAX}."]}
