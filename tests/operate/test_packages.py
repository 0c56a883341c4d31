#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the contents of the Debian packages and the unit's security score, without installing
anything. The slower tests are in tests/packaging."""

import re
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "packaging"))
from tools import BUILD, ROOT, attempt, run, support  # noqa: E402

CLIENTS = {"webhook": "libcurl", "postgres": "libpq", "kafka": "librdkafka", "nats": "libnats",
           "mqtt": "libmosquitto", "pulsar": "python3", "decode": "libavro"}
UNIT = "lib/systemd/system/meshnode.service"
FILES = {
    "libmeshsync0": ["usr/lib/*/libmeshsync.so.0"],
    "libmeshsync-ml0": ["usr/lib/*/libmeshsync-ml.so.0"],
    "libmeshsync-dev": ["usr/include/meshsync/meshsync.h", "usr/lib/*/pkgconfig/meshsync.pc",
                        "usr/include/meshsync/rules.h", "usr/lib/*/pkgconfig/meshsync-ml.pc"],
    "meshnode": ["**/" + UNIT, "usr/share/man/man1/meshnode.1.gz",
                 "usr/bin/meshnode-exec", "usr/bin/meshnode-schedule",
                 "usr/share/bash-completion/completions/meshnode",
                 "usr/share/zsh/vendor-completions/_meshnode",
                 "usr/share/fish/vendor_completions.d/meshnode.fish",
                 "usr/share/meshnode/prometheus/alerts.yml", "usr/share/meshnode/grafana/*.json",
                 *(f"usr/share/doc/meshnode/docs/runbooks/{page.name}"
                   for page in (ROOT / "docs/runbooks").iterdir())],
    **{f"meshnode-{name}": [f"usr/bin/meshnode-{name}"] for name in (*CLIENTS, "s3")},
}


def test(checks):
    with support.Place("packages") as place:
        for package in run("sh", ROOT / "deploy/debian/build.sh", BUILD, place.folder).splitlines():
            run("dpkg-deb", "--raw-extract", package, place.path(Path(package).name.split("_")[0]))
        for name, patterns in FILES.items():
            for pattern in patterns:
                sizes = [path.stat().st_size for path in Path(place.path(name)).glob(pattern)]
                checks.that(any(sizes), f"{name} contains {pattern}")
        for name, client in CLIENTS.items():
            needing = [path.parts[-3] for path in Path(place.folder).glob("*/DEBIAN/control")
                       if re.search(f"Depends:.*{client}", path.read_text())]
            wanted = ["meshnode-decode", "meshnode-s3"] * (client == "libcurl")
            wanted += [f"meshnode-{name}"]
            checks.equal(sorted(needing), wanted, f"the packages that need {client}")
        root = Path(place.path("meshnode"))
        conf = "/etc/meshnode/meshnode.conf"
        checks.equal((root / "DEBIAN/conffiles").read_text().split(), [conf], "edits are kept")
        done = attempt(root / "usr/bin/meshnode", "config", "check", f"{root}{conf}")
        checks.that(done.returncode == 0, "the default configuration is valid", done.stderr)
        done = attempt("systemd-analyze", "security", "--offline=yes", "--threshold=20",
                       next(root.glob("**/" + UNIT)))
        checks.that(done.returncode == 0, "the exposure is at most 2.0", done.stdout + done.stderr)
        print(done.stdout.strip().splitlines()[-1])
        chart = (ROOT / "deploy/helm/meshnode/Chart.yaml").read_text()
        checks.equal(re.search(r"appVersion: (\S+)", chart)[1],
                     support.command(None, "version", "--json").one()["version"],
                     "the chart names the image of this release")


if __name__ == "__main__":
    support.main(test)
