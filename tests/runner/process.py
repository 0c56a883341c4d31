# SPDX-License-Identifier: Apache-2.0
"""Runs one job in its own process group and temporary directory."""

import os
import subprocess
import tempfile
import time
from pathlib import Path
from select import select

from .jobs import Job
from .pidfds import pidfd_open
from .results import Result, Status

SKIPPED_CODE = 77  # The exit code of a test that cannot run here. Its last line says why.
# Cleans up after a job once its input closes, which also happens if the runner is killed.
WATCHDOG = 'read -r _; kill -s KILL -- "-$1"; rm -rf "$2" || { sleep 1; rm -rf "$2"; }'
# Removed from the environment, so that a make started here does not act as a sub-make.
MAKE_VARIABLES = ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "MAKEOVERRIDES", "GNUMAKEFLAGS")


class Process:
    def __init__(self, job: Job, log_path: Path) -> None:
        self.job = job
        self.begun = time.monotonic()
        # Keep this path short: the paths of Unix sockets inside it must fit in 107 bytes.
        self.folder = tempfile.mkdtemp(prefix="msy-")
        os.chmod(self.folder, 0o711)  # Some tests run commands as another user.
        inherited = {key: value for key, value in os.environ.items() if key not in MAKE_VARIABLES}
        try:
            with log_path.open("wb") as log:
                self.child = subprocess.Popen(
                    job.argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                    env={**inherited, **job.env, "TMPDIR": self.folder,
                         "MESHNODE_CACHE_SIZE": "0",  # Only a test with its own home has a cache.
                         "XDG_STATE_HOME": self.folder},  # A first push writes its key there.
                    start_new_session=True)
        except OSError:
            os.rmdir(self.folder)
            raise
        self.descriptor = pidfd_open(self.child.pid)
        self.watchdog = subprocess.Popen(
            ["sh", "-c", WATCHDOG, "sh", str(self.child.pid), self.folder], stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)

    def fileno(self) -> int:
        """For select(): the descriptor becomes readable when the job exits."""
        return self.descriptor

    def has_exited(self) -> bool:
        return bool(select([self], [], [], 0)[0])

    def is_over(self) -> bool:
        return self.has_exited() or time.monotonic() - self.begun > self.job.timeout_s

    def end(self) -> Result:
        """Ends the job and all its children, even after success, and removes its directory."""
        exited = self.has_exited()
        self.watchdog.communicate()
        _, wait_status, usage = os.wait4(self.child.pid, 0)
        code = self.child.returncode = os.waitstatus_to_exitcode(wait_status)
        os.close(self.descriptor)
        status, reason = Status.FAILED, ""
        if not exited:
            reason = f"timed out after {self.job.timeout_s:.0f} s"
        elif code in (0, SKIPPED_CODE):
            status = Status.SKIPPED if code else Status.PASSED
        else:
            reason = f"signal {-code}" if code < 0 else f"exit code {code}"
        return Result(status, reason, round(time.monotonic() - self.begun, 2),
                      round(usage.ru_utime + usage.ru_stime, 2))
