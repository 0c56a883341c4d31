# SPDX-License-Identifier: Apache-2.0
"""Installs the tools that check the dashboard under build/, on first use."""

import fcntl
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
UI = ROOT / "programs" / "meshnode" / "ui"


def installed(name, wanted, install):
    """Returns build/NAME, after calling install(folder) if it is new or `wanted` has changed."""
    folder = ROOT / "build" / name
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / "installed", "a+", encoding="utf-8") as record:
        fcntl.flock(record, fcntl.LOCK_EX)  # Two tests may start at once.
        record.seek(0)
        if record.read() != wanted:
            record.truncate(0)
            install(folder)
            record.write(wanted)
    return folder


def node_modules():
    def install(folder):
        for name in ("package.json", "package-lock.json"):
            shutil.copy(UI / name, folder)
        subprocess.run(["npm", "ci", "--loglevel=error", "--ignore-scripts", "--no-audit",
                        "--no-fund", "--no-update-notifier"], cwd=folder, check=True)
    return installed("web-tools", (UI / "package-lock.json").read_text(), install) / "node_modules"


def playwright():
    """Returns the module playwright.sync_api."""
    requirement = "playwright>=1.48,<2"

    def install(folder):
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        subprocess.run([folder / "bin" / "pip", "install", "-q", "--no-compile",
                        "--disable-pip-version-check", requirement], check=True)
    folder = installed("venv-browser", requirement + sys.version, install)
    sys.path.insert(0, f"{folder}/lib/python3.{sys.version_info.minor}/site-packages")
    from playwright import sync_api
    return sync_api


def chromium(driver):
    """Starts the installed Chromium, which can then reach nothing but 127.0.0.1."""
    program = shutil.which("chromium")
    if program is None:
        raise RuntimeError("chromium is not in PATH; run 'make deps'")
    return driver.chromium.launch(executable_path=program, args=[
        "--disable-background-networking", "--disable-component-update", "--disable-gpu",
        "--disable-quic", "--no-proxy-server",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"])
