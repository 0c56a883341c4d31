# SPDX-License-Identifier: Apache-2.0
"""Reserves loopback ports for the servers that tests start."""

import random
import socket

RESERVATIONS: list[socket.socket] = []


def free_port() -> int:
    """A port that stays free while its server is down: it is below the ephemeral range, and other
    tests see that this process has reserved it."""
    for port in random.SystemRandom().sample(range(20000, 32000), 1000):
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f"\0meshsync-test-port-{port}")
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            reservation.close()
            continue
        RESERVATIONS.append(reservation)
        return port
    raise RuntimeError("no port is free")
