#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that buildah can run the image, and that its node finds a peer through DNS."""

import json
import os
import subprocess

from tools import SECONDS, isolate, load_image, run, serve_names, support


def test(checks):
    with support.Place("image") as place:
        os.chmod(place.folder, 0o755)
        buildah = load_image(place)
        print(f"the archive has {os.path.getsize(place.path('image/meshnode.tar'))} bytes")
        config = json.loads(run(*buildah, "inspect", "node"))["OCIv1"]["config"]
        root = run(*buildah, "mount", "node").strip()
        checks.equal(list(config["Volumes"]), ["/data"], "the volume")
        checks.equal(os.listdir(root + "/usr/bin"), ["meshnode"], "the only program")
        checks.that(os.path.exists(root + "/usr/share/doc/libc6/copyright"), "licences")
        # A new volume is a copy of the image's directory, with its owner.
        run("cp", "-a", root + "/data", place.path("volume"))
        # buildah copies the resolver settings. This mount is private to the test.
        run("mount", "--bind", place.write("resolv.conf", "nameserver 127.0.0.2\n"),
            "/etc/resolv.conf")
        serve_names("127.0.0.2", {"hub.test": ["127.0.0.3"]})
        meshnode = (*buildah, "run", "--isolation", "chroot", "--volume",
                    place.path("volume") + ":/data", "node", "--", *config["Entrypoint"])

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
                os.kill(json.loads(run(*meshnode, "status", "--json"))["pid"], 15)
                checks.equal(container.wait(SECONDS), 0, "SIGTERM stops the node cleanly")
            finally:
                container.kill()
        checks.equal(os.stat(place.path("volume/node/identity.key")).st_uid, 65532, "the user")


if __name__ == "__main__":
    isolate()
    support.main(test)
