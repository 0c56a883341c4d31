# SPDX-License-Identifier: Apache-2.0
"""Builds the Python package with the project's own makefiles; see docs/tutorial/python.md."""

import contextlib
import functools
import os
import re
import shutil
import subprocess
import sys

from setuptools import Command, Extension, setup
from setuptools.command.build_ext import build_ext

ROOT = os.path.dirname(os.path.abspath(__file__))
STRIP = os.environ.get("STRIP", "strip")
PREBUILT = os.environ.get("MESHSYNC_BUILD")  # The output folder of `make python-programs`.
# make itself names the libraries that are missing.
TOOLS = ("gcc", "make", "pkg-config")

# A portable wheel has the S3 client and the drivers that link no library. Others are found in PATH.
PORTABLE_DRIVERS = ("exec", "schedule", "pulsar", "s3")


def install(source, target):
    """Copies a file that make has built. A binary loses its symbols."""
    os.makedirs(os.path.dirname(target), exist_ok=True)
    with contextlib.suppress(FileNotFoundError):
        os.unlink(target)  # The program may be running.
    shutil.copy(source, target)
    with open(target, "rb") as file:
        is_binary = file.read(4) == b"\x7fELF"
    if is_binary:
        subprocess.run([STRIP, target], check=False)


def make(*words, **options):
    """Runs make in build/, so that it reuses what 'make demo' has compiled."""
    argv = ["make", "O=build", f"PYTHON={sys.executable}", "WERROR=0", *words]
    try:
        return subprocess.run(argv, cwd=ROOT, check=True, text=True, **options).stdout
    except (OSError, subprocess.CalledProcessError):
        remedy = subprocess.run(["/bin/sh", "mk/packages.sh", *TOOLS], cwd=ROOT,
                                capture_output=True, text=True, check=False).stdout
        sys.exit("pymeshsync: the build failed. Install the packages that are named above, and "
                 f"these tools:\n{remedy}")


class Make(build_ext):
    """Builds the extension, meshnode and its drivers by running make."""

    @functools.cached_property
    def output(self):
        """The folder in which make has built everything."""
        if PREBUILT:
            return PREBUILT
        make(f"-j{os.cpu_count() or 1}", "require-drivers", "python-programs")
        return os.path.join(ROOT, "build")

    def files(self):
        """The built files of the package, relative to the output folder."""
        drivers = ([f"meshnode-{name}" for name in PORTABLE_DRIVERS] if PREBUILT
                   else make("-s", "driver-list", stdout=subprocess.PIPE).split())
        return ["python/meshsync/_core.abi3.so", "meshnode", "pip/libmeshnode-http.so",
                "pip/build-id", *map(os.path.basename, drivers)]

    def build_extension(self, ext):
        folder = os.path.dirname(self.get_ext_fullpath(ext.name))
        for file in self.files():
            install(os.path.join(self.output, file), os.path.join(folder, os.path.basename(file)))

    # An editable installation has the built files among the sources.

    def copy_extensions_to_source(self):
        for built, source in self.get_output_mapping().items():
            install(built, source)

    def get_output_mapping(self):
        names = map(os.path.basename, self.files()) if self.inplace else ()
        return {os.path.join(self.build_lib, "meshsync", name):
                os.path.join("bindings", "python", "meshsync", name) for name in names}


class Launcher(Command):
    """Provides the `meshnode` command. The standard build_scripts accepts only text."""

    user_options = []

    def initialize_options(self):
        self.build_dir = None

    def finalize_options(self):
        self.set_undefined_options("build", ("build_scripts", "build_dir"))

    def get_source_files(self):
        return self.distribution.scripts

    def run(self):
        install(os.path.join(self.get_finalized_command("build_ext").output, "pip/meshnode"),
                os.path.join(self.build_dir, "meshnode"))


with open(os.path.join(ROOT, "include", "meshsync", "export.h"), encoding="utf-8") as header:
    VERSION = re.search(r'VERSION_STRING "(.+)"', header.read()).group(1)

setup(version=VERSION, packages=["meshsync"], package_dir={"": "bindings/python"},
      package_data={"meshsync": ["py.typed", "*.pyi"]}, scripts=["bindings/python/launcher.c"],
      cmdclass={"build_ext": Make, "build_scripts": Launcher},
      ext_modules=[Extension("meshsync._core", sources=[], py_limited_api=True)],
      options={"bdist_wheel": {"py_limited_api": "cp314"}})
