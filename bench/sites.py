#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Moves a data set, a model and a table between two sites, beside rsync over ssh, Syncthing and
DVC. Prints one JSON line for each case. Needs root. `make bench PARTS=sites` also stores the
results; docs/reference/performance.md describes the method."""

import argparse
import contextlib
import json
import mmap
import os
import pwd
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import push_pull
import sites_data as data
import sites_table as table
from peers import kit
from wan import network

PROGRAM = Path(__file__).resolve()
sys.path.append(str(PROGRAM.with_name("peers")))
import files_network  # noqa: E402
import files_systems  # noqa: E402

LOOPBACK_BYTES = {"images": 275_000_000, "weights": 500_000_000, "table": 20_000_000}
LINK_PAYLOAD_S = 8  # On a link, the data is as large as what the link carries in this time.
# The cases on links mostly wait, so each link runs these groups side by side. On loopback, the
# processor is the limit, and each case runs alone.
LANES = (("dvc",), ("share", "push", "rsync", "syncthing"))
# The systems with targets and their baseline get more rounds on loopback, while the time lasts.
REPEATED, ROUNDS_MAX, TOTAL_S = ("share", "rsync", "push"), 5, 660
CASE_S_MAX = 300
SETTLE_S_MAX = 3


class Ssh:
    """A server on the source's host, and the command that reaches it."""

    port = 2222

    def __init__(self, folder, host):
        self.key, self.login = folder / "user", f"{pwd.getpwuid(0).pw_name}@{host.address}"
        for key in (self.key, folder / "host"):
            files_systems.output("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
        (folder / "known").write_text("source " + (folder / "host.pub").read_text())
        # Another HOME keeps the start-up files of root's shell out of the measurement.
        (folder / "sshd.conf").write_text(
            f"ListenAddress {host.address}:{self.port}\nHostKey {folder}/host\n"
            f"PidFile {folder}/sshd.pid\nAuthorizedKeysFile {self.key}.pub\nStrictModes no\n"
            "AuthenticationMethods publickey\nDisableForwarding yes\nPermitUserRC no\n"
            f"SetEnv HOME={folder}\nSubsystem sftp internal-sftp\n")
        kit.Process([*host.prefix, kit.find("sshd"), "-D", "-e", "-f", folder / "sshd.conf"])
        kit.until((folder / "sshd.pid").exists, "the start of sshd")
        self.command = (f"ssh -F none -p {self.port} -i {self.key} -oBatchMode=yes "
                        "-oIdentitiesOnly=yes -oIdentityAgent=none -oHostKeyAlias=source "
                        f"-oUserKnownHostsFile={folder}/known")


# Each system copies the directory `source` to `target`, with send() and then receive().

class Rsync(files_systems.System):
    def __init__(self, folder, hosts, compresses):
        super().__init__(folder)
        ssh = Ssh(folder, hosts[0])
        self.command = (*hosts[1].prefix, "rsync", "-az" if compresses else "-a", "-e", ssh.command,
                        f"{ssh.login}:{self.source}/", self.target)

    def send(self):
        """The receiver starts the sender."""

    def receive(self):
        files_systems.output(*self.command)


class Syncthing(files_systems.Syncthing):
    def send(self):
        """The scan is part of sync()."""

    def receive(self):
        self.sync()


class Folder(push_pull.Meshnode):
    def send(self):
        if not self.server:
            self.share("data")

    def receive(self):
        self.run(self.reader, "clone", self.ticket, "data")


class Table(push_pull.Meshnode):
    file = f"data/{data.TABLE_FILE}"

    def send(self):
        if self.server:
            self.run(self.owner, "share", self.file, "--key=id")
        else:
            self.share(self.file, "--key=id")

    def receive(self):
        self.target.mkdir(exist_ok=True)
        self.run(self.reader, "clone", self.ticket, self.file)


def start(build, link, workload, system, hosts):
    folder, compresses = Path.cwd(), link != "loopback"
    if system == "rsync":
        return Rsync(folder, hosts, compresses)
    if system == "syncthing":
        return Syncthing(folder, hosts, "always" if compresses else "metadata")
    if system == "dvc":
        return push_pull.Dvc(folder, push_pull.install(build) / "dvc", hosts, Ssh(folder, hosts[0]))
    kind = push_pull.Meshnode if system == "push" else Table if workload == "table" else Folder
    return kind(folder, f"{build}/meshnode", hosts)


def cpu_seconds():
    """Counts every other process of this PID namespace, whether it runs or has ended."""
    total = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    for pid in (int(name) for name in os.listdir("/proc") if name.isdigit() and name != "1"):
        with contextlib.suppress(OSError):
            ticks = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[13:15]
            total += kit.cpu_seconds(pid) + sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    return total


def settled_cpu_seconds():
    """Waits for the servers' background work, so that it counts for the step that caused it."""
    end, before = time.monotonic() + SETTLE_S_MAX, -1
    while abs((now := cpu_seconds()) - before) > 0.004 and time.monotonic() < end:
        before = now
        time.sleep(0.2)
    return now


def written_bytes(system):
    """Counts the commands that have ended, and a server on the receiving side."""
    total = resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock * 512
    if isinstance(system, Syncthing):
        counters = Path(f"/proc/{system.pids[1]}/io").read_text().split()
        total += int(counters[counters.index("write_bytes:") + 1])
    return total


def warm_memory(size):
    """A virtual machine returns free memory to its host. Otherwise, the system that happens to
    use that memory again would pay up to two CPU seconds for each GB."""
    mmap.mmap(-1, size, mmap.MAP_PRIVATE | mmap.MAP_POPULATE).close()


def transfer(system, shaped, staged=None):
    """Times one copy. The staged files enter the source only then, or a watcher would be early."""
    paths = data.files(staged) if staged else []
    # While they are open, the replaced files are not freed, which is not the systems' work.
    replaced = [os.open(system.source / path, os.O_PATH) for path in paths]
    files_systems.output("sync", "--file-system", ".")
    size = sum((system.source / path).stat().st_size for path in data.files(system.source))
    cpu = settled_cpu_seconds()
    warm_memory(3 * size)  # DVC writes three copies.
    with shaped():
        begin = time.monotonic()
        for path in paths:
            (staged / path).rename(system.source / path)
        system.send()
        written = written_bytes(system)
        system.receive()
        files_systems.output("sync", "--file-system", system.target)
        seconds = time.monotonic() - begin
    figures = {"s": seconds, "cpu_s": settled_cpu_seconds() - cpu,
               "written_mb": (written_bytes(system) - written) / 1e6}
    for descriptor in replaced:
        os.close(descriptor)
    return {key: round(value, 3) for key, value in figures.items()}


def verify(system, expected):
    copy = system.target
    if isinstance(system, Table):  # `clone` ends its lines as RFC 4180 does.
        (copy := Path("rows")).mkdir(exist_ok=True)
        (copy / data.TABLE_FILE).write_text((system.target / data.TABLE_FILE).read_text())
    if data.digests(copy) != expected:
        sys.exit("the copy differs from its source")


def measure(build, link, workload, name, originals):
    """Runs one case in the current directory, as the first process of new namespaces."""
    if link == "loopback":
        files_network.isolate()
        hosts, shaped = kit.LOOPBACK, contextlib.nullcontext
    else:
        shaped = network.Network(network.LINKS[link], True, CASE_S_MAX).measure
        files_network.isolate()
        hosts = network.site("source"), network.site("target")
    system = start(build, link, workload, name, hosts)
    expected = json.loads(Path(originals, "digests").read_text())
    shutil.copytree(f"{originals}/first", system.source, dirs_exist_ok=True)
    first = transfer(system, shaped)
    verify(system, expected["first"])
    update = transfer(system, shaped, Path(shutil.copytree(f"{originals}/update", "staged")))
    verify(system, expected["first"] | expected["update"])
    return {"first": first, "update": update}


def generate(folder, workload, size):
    """Returns the number of files and bytes of the first version."""
    versions = folder / "first", folder / "update"
    for version in versions:
        version.mkdir(parents=True)
    data.WORKLOADS[workload](*versions, size)
    for hours, version in zip((2, 1), versions):
        for path in data.files(version):  # A recent file would count as still being written.
            os.utime(version / path, (time.time() - 3600 * hours,) * 2)
    (folder / "digests").write_text(json.dumps({one.name: data.digests(one) for one in versions}))
    sizes = [(versions[0] / path).stat().st_size for path in data.files(versions[0])]
    return {"files": len(sizes), "bytes": sum(sizes)}


def release(folder):
    """Frees the space but keeps the inodes, because ext4 is slow to create files after deleting."""
    for path in Path(folder).rglob("*"):
        if path.is_file() and not path.is_symlink():
            os.truncate(path, 0)


def compare(given, work):
    end, sizes = time.monotonic() + TOTAL_S, {}
    versions = {"dvc": push_pull.DVC} | {name: kit.version(name) for name in ("rsync", "syncthing")}
    for link in given.links:
        for workload in given.workloads:
            size = LOOPBACK_BYTES[workload] if link == "loopback" else \
                network.LINKS[link].down_bit_s / 8 * LINK_PAYLOAD_S
            sizes[link, workload] = generate(work / link / workload, workload,
                                             int(size * given.scale))

    def run(link, systems):
        """Returns the seconds that the cases of the repeated systems took."""
        repeated_s = 0
        for workload in given.workloads:
            for system in (name for name in systems if name in given.systems):
                folder, begin = tempfile.mkdtemp(dir=work), time.monotonic()
                printed = network.isolated(
                    folder, str(PROGRAM), f"--build={given.build}", "--case", link, workload,
                    system, str(work / link / workload), limit_s=CASE_S_MAX)
                if not printed:
                    sys.exit(f"{system} failed to copy the {workload} on {link}")
                sys.stdout.write(json.dumps(
                    {"bench": "sites", "link": link, "workload": workload, "system": system,
                     "version": versions.get(system), **sizes[link, workload],
                     **json.loads(printed)}) + "\n")
                sys.stdout.flush()
                release(folder)
                repeated_s += (time.monotonic() - begin) * (system in REPEATED)
        return repeated_s

    with ThreadPoolExecutor(len(LANES) * len(given.links)) as pool:
        for lane in [pool.submit(run, link, systems) for link in given.links if link != "loopback"
                     for systems in LANES]:
            lane.result()
    for number in range(given.rounds if "loopback" in given.links else 0):
        if run("loopback", REPEATED if number else table.SYSTEMS) > end - time.monotonic():
            break


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--build", type=os.path.abspath, default=str(PROGRAM.parents[1] / "build"))
    add("--scale", type=float, default=1, help="the share of the full size, from 0.01 to 1")
    add("--rounds", type=int, default=ROUNDS_MAX, help="the most rounds on loopback")
    add("--links", nargs="+", choices=table.LINKS, default=table.LINKS)
    add("--workloads", nargs="+", choices=data.WORKLOADS, default=data.WORKLOADS)
    add("--systems", nargs="+", choices=table.SYSTEMS, default=table.SYSTEMS)
    add("--install", action="store_true", help="only install the other tools")
    add("--case", nargs=4, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.case:
        print(json.dumps(measure(given.build, *given.case)))
        return
    if not 0.01 <= given.scale <= 1 or given.rounds < 1:
        parser.error("--scale must be from 0.01 to 1, and --rounds at least 1")
    if os.geteuid() != 0 or not Path("/dev/net/tun").exists():
        parser.error("the namespaces and the emulated links need root and /dev/net/tun")
    if not Path(given.build, "meshnode").exists():
        parser.error(f"{given.build} has no meshnode; run 'make meshnode'")
    subprocess.run(["sh", PROGRAM.parents[1] / "mk/deps.sh", "sites"], check=True,
                   stdout=sys.stderr)
    if "dvc" in given.systems:
        push_pull.install(given.build)
    os.makedirs("/run/sshd", 0o755, exist_ok=True)  # Otherwise only its service creates it.
    if not given.install:
        with tempfile.TemporaryDirectory(prefix="sites-") as work:
            compare(given, Path(work))


if __name__ == "__main__":
    main()
