#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Adds the licence of each library that auditwheel has bundled to a wheel, or fails.
usage: wheel_licenses.py WHEEL OUTPUT_FOLDER BINARY...

The binaries are the wheel's programs before auditwheel changed them. They show which system
libraries were copied, and the Debian packages of those libraries have the licences."""

import re
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

COMMON = Path("/usr/share/common-licenses")


def output(*argv):
    return subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
                          check=False).stdout


def linked_libraries(binaries):
    """The system's libraries that the binaries load, by the name of their real file."""
    paths = (Path(path).resolve() for path in re.findall(r"=> (/\S+)", output("ldd", *binaries)))
    return {path.name: path for path in paths}


def license_text(library):
    """The library's copyright file, followed by the standard licences that it only refers to."""
    # The package may list the file under /lib, which is a link to /usr/lib.
    owners = output("dpkg-query", "--search", str(library), str(library).removeprefix("/usr"))
    notice = Path("/usr/share/doc", owners.partition(":")[0], "copyright")
    if not owners or not notice.is_file():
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
    fields = ""
    for bundled in sorted(tree.glob("*.libs/*")):
        name = re.sub(r"-[0-9a-f]{8}(?=\.)", "", bundled.name)  # auditwheel adds a hash.
        if name not in libraries:
            sys.exit(f"cannot find the licence of {bundled.name}: no given binary loads {name}")
        file = f"bundled/{name.partition('.so')[0]}.txt"
        (info / "licenses" / file).write_text(license_text(libraries[name]), encoding="utf-8")
        fields += f"License-File: {file}\n"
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
