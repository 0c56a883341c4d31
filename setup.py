# SPDX-License-Identifier: Apache-2.0
"""Builds the Python package with the project's own makefiles; see docs/tutorial/python.md."""

import glob
import os
import re
import shutil
import subprocess
import sys

from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext

ROOT = os.path.dirname(os.path.abspath(__file__))
STRIP = os.environ.get("STRIP", "strip")
NEEDED = ("gcc make pkg-config python3-dev libuv1-dev liblmdb-dev libmsgpack-dev libsodium-dev "
          "libzstd-dev libjansson-dev libpcre2-dev libinih-dev libmicrohttpd-dev libsqlite3-dev")

# A portable wheel has the S3 client and the drivers that link no library. Others are found in PATH.
PORTABLE_DRIVERS = ("exec", "schedule", "pulsar", "s3")


class Make(build_ext):
    """Builds the extension, meshnode and its drivers by running make."""

    def build_extension(self, ext):
        out = os.environ.get("MESHSYNC_BUILD")  # `make wheel` has already built them.
        drivers = PORTABLE_DRIVERS if out else ("*",)
        if out is None:
            out = os.path.abspath(os.path.join(self.build_temp, "make"))
            argv = ["make", f"-j{os.cpu_count() or 1}", f"O={out}", f"PYTHON={sys.executable}",
                    "WERROR=0", "python", "drivers", f"{out}/linked/meshnode"]
            try:
                subprocess.run(argv, cwd=ROOT, check=True)
            except (OSError, subprocess.CalledProcessError):
                remedy = subprocess.run(["/bin/sh", "mk/packages.sh", *NEEDED.split()], cwd=ROOT,
                                        capture_output=True, text=True, check=False).stdout
                sys.exit("pymeshsync: building the C library failed. Install its dependencies:\n"
                         + remedy)
        target = self.get_ext_fullpath(ext.name)
        folder = os.path.dirname(target)
        os.makedirs(folder, exist_ok=True)
        shutil.copy(os.path.join(out, "python", "meshsync", "_core.abi3.so"), target)
        shutil.copy(os.path.join(out, "linked", "meshnode"), folder)
        subprocess.run([STRIP, target, os.path.join(folder, "meshnode")], check=False)
        for name in drivers:
            for driver in glob.glob(f"meshnode-{name}", root_dir=out):
                copy = shutil.copy(os.path.join(out, driver), folder)
                if driver != "meshnode-pulsar":  # A script.
                    subprocess.run([STRIP, copy], check=False)


with open(os.path.join(ROOT, "include", "meshsync", "export.h"), encoding="utf-8") as header:
    VERSION = re.search(r'VERSION_STRING "(.+)"', header.read()).group(1)

setup(version=VERSION, packages=["meshsync"], package_dir={"": "bindings/python"},
      package_data={"meshsync": ["py.typed", "*.pyi"]}, cmdclass={"build_ext": Make},
      ext_modules=[Extension("meshsync._core", sources=[], py_limited_api=True)],
      options={"bdist_wheel": {"py_limited_api": "cp311"}})
