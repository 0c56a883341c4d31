# SPDX-License-Identifier: Apache-2.0
"""The workloads, and the systems that copy the folder `data` from the source to the target."""

import base64
import hashlib
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

from wan.network import LINKS, PORT, Cost, Network, address
from wan.table import ROUTES, SPEED_LINKS

FILES_MAX, SMALL_FILE_BYTES, ROW_BYTES = 5000, 10_000, 750
SILENCE_S = 5  # The baselines reconnect after this time on a link that breaks.
SOURCE = f"{address('source')}:{PORT}"
SYNCTHING_CONFIG = """<configuration version="36">
<folder id="data" path="{folder}" rescanIntervalS="0" fsWatcherEnabled="false">
  <device id="{source}"/><device id="{target}"/>
</folder>
<device id="{source}"><address>tcp://{address}</address></device><device id="{target}"/>
<gui enabled="false"/>
<options>
  <listenAddress>tcp://0.0.0.0:{port}</listenAddress>
  <globalAnnounceEnabled>false</globalAnnounceEnabled>
  <localAnnounceEnabled>false</localAnnounceEnabled>
  <relaysEnabled>false</relaysEnabled><natEnabled>false</natEnabled>
  <stunKeepaliveStartS>0</stunKeepaliveStartS><autoUpgradeIntervalH>0</autoUpgradeIntervalH>
  <urAccepted>-1</urAccepted><crashReportingEnabled>false</crashReportingEnabled>
  <setLowPriority>false</setLowPriority><reconnectionIntervalS>5</reconnectionIntervalS>
</options>
</configuration>"""


def write_data(workload: str, size: int) -> int:
    """Returns the number of random bytes in the data, which no compression can reduce."""
    Path("data").mkdir()
    if workload == "table":
        count, each = max(1, size // ROW_BYTES), ROW_BYTES
        with open("data/rows.csv", "wb") as file:
            file.write(b"id,value\n")
            for row in range(count):
                file.write(b"%d,x%s\n" % (row, base64.b64encode(os.urandom(each))))
    else:
        count = max(1, min(FILES_MAX, size // SMALL_FILE_BYTES)) if workload == "small" else 1
        each = size // count
        for number in range(count):
            path = Path(f"data/{number // 100}/{number}.bin")
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(os.urandom(each))
    for path in Path("data").rglob("*"):
        os.utime(path, (1e9, 1e9))  # A recent file would count as still being written.
    return count * each


def digests(folder: str) -> dict[Path, list[bytes]]:
    """The hash of each file, or the sorted hashes of a table's rows without their line ends."""
    found = {}
    for path in (*Path(folder).glob("*/*.bin"), *Path(folder).glob("*.csv")):
        with path.open("rb") as file:
            parts = map(bytes.rstrip, file) if path.suffix == ".csv" else [file.read()]
            found[path.relative_to(folder)] = sorted(hashlib.sha256(p).digest() for p in parts)
    return found


def silence_s(network: Network) -> int:
    return SILENCE_S if network.link.drops or network.link.roams else int(network.limit_s)


def raw_tcp(network: Network, size: int) -> Cost:
    program = sys.executable, "-S", str(Path(__file__).with_name("raw_tcp.py")), *SOURCE.split(":")
    network.start("source", "ready", *program)
    with network.measure() as cost:
        seconds = network.run("target", *program, str(size), str(silence_s(network)))
    return Cost(float(seconds), cost.bytes)  # Without the start of Python.


def rsync(network: Network, workload: str) -> Cost:
    Path("rsyncd.conf").write_text("use chroot = no\nuid = 0\nreverse lookup = no\n"
                                   f"log file = source.log\n[data]\npath = {Path.cwd()}/data\n")
    network.start("source", "listening", "rsync", "--daemon", "--no-detach", f"--port={PORT}",
                  "--config=rsyncd.conf")

    def attempt() -> bool:
        try:
            network.run("target", "rsync", "-az" if workload == "table" else "-a", "--partial",
                        f"--timeout={silence_s(network)}", f"rsync://{SOURCE}/data/", "copy")
        except subprocess.CalledProcessError as error:
            if error.returncode not in (10, 12, 30):  # The errors of a lost connection.
                raise
            return False
        return True

    with network.measure() as cost:
        network.until(attempt)
    return cost


def syncthing(network: Network) -> Cost:
    folders, ids = {"source": "data", "target": "copy"}, {}
    missing = [Path("copy", *path.parts[1:]) for path in Path("data").rglob("*.*")]
    for host in folders:
        network.run(host, "syncthing", "generate", f"--home={host}", "--no-default-folder",
                    "--skip-port-probing")
        ids[host] = re.findall('<device id="([^"]+)', Path(host, "config.xml").read_text())[0]

    def start(host: str, ready: str) -> None:
        Path(folders[host], ".stfolder").mkdir(parents=True)
        Path(host, "config.xml").write_text(SYNCTHING_CONFIG.format(
            folder=Path(folders[host]).resolve(), address=SOURCE, port=PORT, **ids))
        network.start(host, ready, "syncthing", "serve", f"--home={host}", "--no-browser",
                      "--no-restart", "--no-upgrade")

    def is_complete() -> bool:
        while missing and missing[-1].exists():
            missing.pop()
        return not missing

    start("source", "Completed initial scan")
    with network.measure():  # Its start includes a hashing benchmark, which does not count.
        start("target", "Ready to synchronize")
    with network.measure() as cost:
        network.until(is_complete)
    return cost


class Meshsync:
    """Shares the data, and puts it on the route."""

    def __init__(self, network: Network, program: str, workload: str, route: str) -> None:
        self.network, self.program, self.is_table = network, program, workload == "table"
        space = "rows" if self.is_table else "data"
        wait = f"wait {space} --timeout {int(network.limit_s)}"
        self._start("source")
        self._cli("source", "share data/rows.csv --key id" if self.is_table else "share data")
        if route == "hub":
            self._cli("middle", "space join " + self._cli("source", f"space invite {space}"))
            self._cli("middle", f"content want {space} ask")
            self._start("middle")
            self._cli("source", f"{wait} --peers 1")
        elif route == "relay":
            self._start("middle")
            mailbox = self._cli("middle", f"relay create {space} --quota 4GiB "
                                          f"--address {address('middle')}:{PORT}")
            self._cli("source", f"relay add {space} {mailbox}")
        self.ticket = self._cli("middle" if route == "hub" else "source", f"space invite {space}")
        if route != "direct":
            self._cli("source", f"{wait} --relay" if route == "relay" else f"{wait} --peers 1")

    def _cli(self, host: str, line: str) -> str:
        return self.network.run(host, self.program, "-d", host, *line.split())

    def _start(self, host: str) -> None:
        self.network.start(host, "ready", self.program, "-d", host, "run", "--listen",
                           f"0.0.0.0:{PORT}")

    def clone(self, folder: str, faultless: bool = False) -> Cost:
        Path(folder).mkdir()
        with self.network.measure(faultless) as cost:
            self.network.run("target", self.program, "-d", f"{folder}-node", "clone", self.ticket,
                             f"{folder}/rows.csv" if self.is_table else folder)
        return cost


def measure(program: str, link: str, workload: str, system: str, seconds: float) -> dict[str, Any]:
    """Runs one case in the current directory."""
    network = Network(LINKS[link], system not in ("hub", "relay"), max(180, 6 * seconds))
    size = int(network.link.down_bit_s * seconds / 8)
    result: dict[str, Any] = {"payload": size if system == "tcp" else write_data(workload, size)}
    try:
        if system in ROUTES:
            nodes = Meshsync(network, program, workload, system)
            cost = nodes.clone("copy")
            if link not in SPEED_LINKS:
                result["faultless_bytes"] = nodes.clone("second", faultless=True).bytes
        elif system == "tcp":
            cost = raw_tcp(network, size)
        else:
            cost = rsync(network, workload) if system == "rsync" else syncthing(network)
    except (TimeoutError, subprocess.TimeoutExpired):
        return result | {"error": f"not finished after {network.limit_s:.0f} s"}
    except subprocess.CalledProcessError as error:
        return result | {"error": f"exit {error.returncode}: {error.stderr.strip()[-300:]}"}
    if digests("data") != digests("copy"):
        return result | {"error": "the copy differs"}
    return result | {"seconds": round(cost.seconds, 2), "bytes": cost.bytes,
                     "load": round(os.getloadavg()[0], 1)}
