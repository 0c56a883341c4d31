# SPDX-License-Identifier: Apache-2.0
"""Shared code for the packaging tests: running tools, private namespaces and a name server."""

import os
import signal
import socket
import struct
import subprocess
import sys
import threading
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("MESHSYNC_BUILD", ROOT / "build"))
DOWNLOADS = BUILD / "packaging"
# Those in C.
DRIVERS = ("decode", "exec", "kafka", "mqtt", "nats", "postgres", "s3", "schedule", "webhook")
SECONDS = 90  # The bound on each wait for a condition.

sys.path[:0] = [str(ROOT / "tests" / name) for name in ("e2e", "platforms")]
import arm  # noqa: E402, F401
import network_namespaces  # noqa: E402
import support  # noqa: E402, F401


def attempt(*argv, data="", **more):
    return subprocess.run([str(word) for word in argv], input=data, capture_output=True, text=True,
                          errors="replace", timeout=1800, check=False, **more)


def run(*argv, **more):
    """Returns the output of a command that must succeed."""
    done = attempt(*argv, **more)
    if done.returncode != 0:
        raise RuntimeError(f"{done.args}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def need_root():
    if os.geteuid() != 0:
        print("this test needs root, to run programs as the users of the package and the image")
        sys.exit(1 if os.environ.get("CI") else 77)


def isolate():
    """Continues with a private network, mounts and processes, which all end with the test. The
    fixed ports of a deployment are free there, and nothing outside can be reached."""
    need_root()
    if not network_namespaces.inside():
        os.execvp("unshare", ["unshare", "--net", "--pid", "--mount-proc", "--kill-child",
                              sys.executable, *sys.argv, network_namespaces.WITHIN])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Process 1 would ignore it.
    run("ip", "link", "set", "lo", "up")


def serve_names(address, names):
    """Answers DNS queries on a thread. `names` maps names to IPv4 addresses, and may change."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))

    def serve():
        while True:
            query, client = server.recvfrom(512)
            labels, at = [], 12
            while query[at]:
                labels.append(query[at + 1:at + 1 + query[at]].decode())
                at += 1 + query[at]
            known = list(names.get(".".join(labels), ()))
            found = known if query[at + 1:at + 3] == b"\0\1" else []
            header = struct.pack(">5H", 0x8580 if known else 0x8583, 1, len(found), 0, 0)
            records = (struct.pack(">3HIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(one)
                       for one in found)
            server.sendto(query[:2] + header + query[12:at + 5] + b"".join(records), client)

    threading.Thread(target=serve, daemon=True).start()


def load_image(place):
    """Builds the image and imports it."""
    return import_image(place, run("sh", ROOT / "deploy/image/build.sh", BUILD, place.path("image"),
                                   *DRIVERS).strip())


def import_image(place, archive):
    """Returns the buildah command for a private storage, which holds the container "node"."""
    buildah = ("buildah", "--storage-driver", "vfs", "--root", place.path("storage"),
               "--runroot", place.path("run"))
    run(*buildah, "from", "--name", "node", f"oci-archive:{archive}")
    return buildah
