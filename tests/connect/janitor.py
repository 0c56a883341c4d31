# SPDX-License-Identifier: Apache-2.0
"""Cleans up after a test, even one that was killed. The test sends a pidfd and a signal number for
each process that it starts. When the socket closes, they get their signals and the folder goes."""

import contextlib
import os
import select
import shutil
import signal
import socket
import sys

sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from runner.pidfds import pidfd_send_signal  # noqa: E402


def ended(process, seconds):
    waiting = select.poll()
    waiting.register(process, select.POLLIN)
    return bool(waiting.poll(seconds * 1000))


def main():
    test, processes = socket.socket(fileno=0), {}
    while (message := socket.recv_fds(test, 1, 1))[0]:
        processes[message[1][0]] = message[0][0]
        for process in [process for process in processes if ended(process, 0)]:
            del processes[process]
            os.close(process)
    for process, number in reversed(processes.items()):
        with contextlib.suppress(ProcessLookupError):
            pidfd_send_signal(process, number)
            if not ended(process, 10):
                pidfd_send_signal(process, signal.SIGKILL)
    shutil.rmtree(sys.argv[1], ignore_errors=True)


if __name__ == "__main__":
    main()
