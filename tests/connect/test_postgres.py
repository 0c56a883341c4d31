# SPDX-License-Identifier: Apache-2.0
"""The PostgreSQL driver works in both directions against a real server."""

import os

import postgres_sink_cases
import postgres_source_cases
from harness import Place, concurrently, main
from servers import Postgres


def test(checks):
    os.environ["PGSSLMODE"] = "disable"  # One case asks for TLS; the others save the handshakes.
    with Place("postgres") as place:
        certificate, key = place.certificate("server")
        server = Postgres(place, "hostssl all guarded 127.0.0.1/32 scram-sha-256\n"
                          "host all guarded 127.0.0.1/32 reject", ssl="on", autovacuum="off",
                          ssl_cert_file=certificate, ssl_key_file=key)
        server.own(key)
        concurrently(checks, postgres_source_cases.CASES + postgres_sink_cases.CASES,
                     server.start(), workers=8)


if __name__ == "__main__":
    main(test)
