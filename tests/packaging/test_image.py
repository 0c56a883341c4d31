#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that buildah can run the image, and that its node finds a peer through DNS."""

import json
import os
import signal
import ssl
import subprocess
from pathlib import Path

from tools import DRIVERS, SECONDS, attempt, isolate, load_image, run, serve_names, support


def test(checks):
    with support.Place("image") as place:
        os.chmod(place.folder, 0o755)
        buildah = load_image(place)
        print(f"the archive has {os.path.getsize(place.path('image/meshnode.tar'))} bytes")
        config = json.loads(run(*buildah, "inspect", "node"))["OCIv1"]["config"]
        root = run(*buildah, "mount", "node").strip()
        checks.equal(list(config["Volumes"]), ["/data"], "the volume")
        drivers = [f"meshnode-{name}" for name in DRIVERS]
        checks.equal(sorted(os.listdir(root + "/usr/bin")), ["meshnode", *drivers], "the programs")
        for driver in drivers:
            done = attempt("chroot", root, f"/usr/bin/{driver}", data="{}\n")
            checks.that(done.returncode == 2, f"{driver} has its libraries", done)
        authorities = ssl.create_default_context(cafile=root + "/usr/lib/ssl/cert.pem")
        checks.that(len(authorities.get_ca_certs()) > 50, "the public certificate authorities")
        checks.that(os.path.exists(root + "/usr/share/doc/libc6/copyright"), "licences")
        checks.that(os.path.exists(root + "/usr/share/zoneinfo/Europe/Berlin"), "time zones")
        # buildah copies the resolver settings, but replaces a loopback address with a public one.
        # The address and the mount are private to the test.
        run("ip", "address", "add", "10.77.0.1/32", "dev", "lo")
        run("mount", "--bind", place.write("resolv.conf", "nameserver 10.77.0.1\n"),
            "/etc/resolv.conf")
        serve_names("10.77.0.1", {"hub.test": ["127.0.0.3"]})
        meshnode = (*buildah, "run", "--isolation", "chroot", "--network", "host", "node", "--",
                    *config["Entrypoint"])

        hub = place.node("hub")
        hub.run("space", "create", "lab")
        hub.run("collection", "lab", "notes", "--type", "register")
        hub.run("put", "lab", "notes", "greeting", "hello")
        # The hub has not listened yet, so the ticket contains no address.
        run(*meshnode, "space", "join", "-", data=hub.run("space", "invite", "lab").out)
        checks.that(hub.start(listen=("127.0.0.3:7002",)), "the hub starts")
        with subprocess.Popen([*meshnode, *config["Cmd"], "--peer", "hub.test:7002"],
                              stdin=subprocess.DEVNULL) as container:
            try:
                synced = hub.run("wait", "lab", "--peers", 1, "--timeout", SECONDS, seconds=None)
                checks.equal(synced.code, 0, f"the container finds the hub by name: {synced}")
                checks.equal(run(*meshnode, "get", "lab", "notes", "greeting").strip(), "hello",
                             "a second command reaches the node")
                for encoding in ("utf-16", "windows-1252", "shift_jis"):
                    Path(root, "rows.csv").write_text(f"id,sign\n{encoding},§\n", encoding)
                    run(*meshnode, "import", "lab", "signs", "/rows.csv", "--key", "id",
                        "--encoding", encoding)
                    checks.that("§" in run(*meshnode, "get", "lab", "signs", encoding),
                                f"an import in {encoding}")
                os.kill(json.loads(run(*meshnode, "status", "--json"))["pid"], signal.SIGTERM)
                checks.equal(container.wait(SECONDS), 0, "SIGTERM stops the node cleanly")
            finally:
                container.kill()
        keys = Path(place.folder).glob("storage/**/buildah-volumes/*/node/identity.key")
        checks.equal([key.stat().st_uid for key in keys], [65532], "the volume has the user's node")


if __name__ == "__main__":
    isolate()
    support.main(test)
