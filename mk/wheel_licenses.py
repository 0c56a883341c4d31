#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Adds the licence of each library that auditwheel has bundled to a wheel, or fails.
usage: wheel_licenses.py WHEEL OUTPUT_FOLDER BINARY...

The binaries are the wheel's programs before auditwheel changed them. They show which system
libraries were copied, and the Debian packages of those libraries have the licences.
MESHSYNC_SYSROOT is a folder of mk/manylinux.sh, if the libraries came from there."""

import json
import os
import re
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path
from urllib.parse import quote

COMMON = Path("/usr/share/common-licenses")
SYSTEM = Path(os.environ.get("MESHSYNC_SYSROOT") or "/").resolve()
IS_CROSS = SYSTEM != Path("/")
DPKG = ("dpkg-query", f"--admindir={SYSTEM}/var/lib/dpkg")


def output(*argv):
    return subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
                          check=False).stdout


def linked_libraries(binaries):
    """The system's libraries that the binaries load, by the name of their real file."""
    if IS_CROSS:
        return {path.name: path for path in SYSTEM.glob("usr/lib/*/*.so*")}
    paths = (Path(path).resolve() for path in re.findall(r"=> (/\S+)", output("ldd", *binaries)))
    return {path.name: path for path in paths}


def debian_package(library):
    path = f"/{library.relative_to(SYSTEM)}"
    # The package may list the file under /lib, which is a link to /usr/lib.
    return output(*DPKG, "--search", path, path.removeprefix("/usr")).partition(":")[0]


def conda_package(library):
    """The record of the package that has replaced Debian's library, or None."""
    paths = SYSTEM.parent.glob("conda/conda-meta/*.json") if IS_CROSS else ()
    records = (json.loads(path.read_bytes()) for path in paths)
    return next((one for one in records if f"lib/{library.name}" in one["files"]), None)


def component(library):
    """The library's entry in a CycloneDX bill of materials."""
    if record := conda_package(library):
        kind, name, version = "conda", record["name"], record["version"]
    else:
        kind, name = "deb/debian", debian_package(library)
        version = output(*DPKG, "--show", "--showformat=${Version}", name)
    return {"type": "library", "name": name, "version": version,
            "purl": f"pkg:{kind}/{name}@{quote(version)}"}


def license_text(library):
    """The library's copyright file, followed by the standard licences that it only refers to."""
    if conda_package(library):
        notice = SYSTEM / "usr/share/licenses" / library.name.partition(".so")[0]
        return notice.read_text(encoding="utf-8")
    package = debian_package(library)
    notice = SYSTEM / "usr/share/doc" / package / "copyright"
    if not package or not notice.is_file():
        sys.exit(f"cannot find the licence of {library}: build the wheel with the library of a "
                 "Debian package that has its file in /usr/share/doc")
    text = notice.read_text(encoding="utf-8")
    for name in sorted(set(re.findall(rf"{COMMON}/([\w.+-]*\w)", text))):
        text += f"\n\n{COMMON / name}:\n\n{(COMMON / name).read_text(encoding='utf-8')}"
    return text


def add_licenses(tree, binaries):
    info, = tree.glob("*.dist-info")
    libraries = linked_libraries(binaries)
    (info / "licenses" / "bundled").mkdir(parents=True)
    fields, used = "", []
    for bundled in sorted(tree.glob("*.libs/*")):
        name = re.sub(r"-[0-9a-f]{8}(?=\.)", "", bundled.name)  # auditwheel adds a hash.
        if name not in libraries:
            sys.exit(f"cannot find the licence of {bundled.name}: no given binary loads {name}")
        file = f"bundled/{name.partition('.so')[0]}.txt"
        (info / "licenses" / file).write_text(license_text(libraries[name]), encoding="utf-8")
        fields += f"License-File: {file}\n"
        used.append(libraries[name])
    if IS_CROSS:  # auditwheel lists only the libraries of this machine's packages.
        (info / "sboms").mkdir(exist_ok=True)
        (info / "sboms" / "bundled.cdx.json").write_text(json.dumps(
            {"bomFormat": "CycloneDX", "specVersion": "1.4", "version": 1,
             "components": [*map(component, used)]}))
    metadata = (info / "METADATA").read_text(encoding="utf-8")
    own = "License-File: LICENSE\n"
    if own not in metadata:
        sys.exit("the wheel lacks the project's own licence: build it with setuptools 77 or later")
    (info / "METADATA").write_text(metadata.replace(own, own + fields, 1), encoding="utf-8")


def main(wheel, folder, *binaries):
    tool = [sys.executable, "-m", "wheel"]
    with tempfile.TemporaryDirectory() as unpacked:
        subprocess.run([*tool, "unpack", "-d", unpacked, wheel], check=True,
                       stdout=subprocess.DEVNULL)
        tree, = Path(unpacked).iterdir()
        # Some versions of the tool drop the file modes, and meshnode must stay executable.
        with zipfile.ZipFile(wheel) as archive:
            for member in archive.infolist():
                if member.external_attr >> 16 & 0o100:
                    (tree / member.filename).chmod(0o755)
        add_licenses(tree, binaries)
        subprocess.run([*tool, "pack", "-d", folder, tree], check=True, stdout=subprocess.DEVNULL)


if __name__ == "__main__":
    main(*sys.argv[1:])
