# SPDX-License-Identifier: Apache-2.0
"""Shared code for the tests of the PostgreSQL driver: a database with a node, or with a bare driver
whose engine is the test."""

import contextlib
import json
import os
import subprocess
from pathlib import Path

from harness import MESHNODE, WAIT_SECONDS, section, tail, wait

DRIVER = os.path.join(os.path.dirname(MESHNODE), "meshnode-postgres")


class Database:
    def __init__(self, server, name, setup="", options=""):
        self.server, self.name, self.node = server, name, None
        server.sql(f"create database {name} template template0 strategy file_copy {options}")
        self.login("postgres")
        self.sql(setup)

    def login(self, user, more=""):
        self.conninfo = self.server.place.write(f"{self.name}.conninfo",
                                                f"{self.server.conninfo(self.name, user)} {more}")

    def sql(self, text):
        return self.server.sql(text, self.name)

    @contextlib.contextmanager
    def transaction(self, text):
        """Runs statements, and commits them after the block. Yields the server's process id."""
        with subprocess.Popen([f"{self.server.bin}/psql", "-XqAt", self.server.conninfo(self.name)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as psql:
            print(f"begin; {text}; select pg_backend_pid();", file=psql.stdin, flush=True)
            yield int(psql.stdout.readline())
            psql.communicate("commit;")

    def slot(self, expression="slot_name"):
        return self.sql(f"select {expression} from pg_replication_slots "
                        "where database = current_database() and slot_name like 'meshsync%' "
                        "and not temporary")

    def run(self, role, **settings):
        """Starts the node with the connector "pg", or restarts it with other settings."""
        self.node = self.node or self.server.place.node(self.name)
        return self.node.configure(section(role, "pg", settings, driver="postgres",
                                           conninfo_file=self.conninfo)).restart()

    def capture(self, **settings):
        return self.run("source", **{"publication": "p", **settings})

    def halt(self):
        self.node.stop()
        wait(lambda: self.slot("active") != "t")

    def log(self):
        return Path(self.node.log).read_text(errors="replace")

    def expect(self, checks, read, wanted, what):
        """Waits until read() returns `wanted`, and ends the case if it does not."""
        if not wait(lambda: read() == wanted):
            raise AssertionError(f"{what}: got {read()!r:.3000}, wanted {wanted!r:.3000}\n"
                                 + (tail(self.node.log, 6) if self.node else ""))
        checks.that(True, what)

    def holds(self, checks, collection, wanted, what):
        self.expect(checks, lambda: self.node.values(collection), wanted, what)

    def mirrors(self, checks, what, collection="t", query=None):
        """The collection must come to equal a query with the key `id`."""
        rows = self.server.rows(query or f"select * from {collection}", self.name)
        self.holds(checks, collection, {str(row.pop("id")): row for row in rows}, what)

    def reports(self, checks, words):
        self.expect(checks, lambda: words in (self.node.connector("pg").get("error") or ""), True,
                    f"the connector reports: {words}")

    def warns(self, checks, words, wanted=True):
        self.expect(checks, lambda: words in str(self.node.connector("pg").get("warnings")), wanted,
                    f"the warning: {words}")

    def hello(self, position=None, role="source", check=False, **settings):
        settings = {**({"publication": "p"} if role == "source" else {}), **settings}
        return json.dumps({"protocol": 1, "role": role, "name": "pg", "space": "ab" * 32,
                           "position": position, "check": check,
                           "settings": {"conninfo_file": self.conninfo, **settings}}) + "\n"

    def once(self, *position, events=(), **settings):
        """Runs a driver whose input ends after the events."""
        data = self.hello(*position, **settings) + "".join(json.dumps(e) + "\n" for e in events)
        return subprocess.run([DRIVER], input=data, text=True, capture_output=True,
                              timeout=WAIT_SECONDS)

    def refuses(self, checks, code, words, **settings):
        done = self.once(**settings)
        checks.that(done.returncode == code and words in done.stderr, f"refused: {words}", done)
        return done


class Driver:
    """A running source driver."""

    def __init__(self, database, position=None):
        self.database = database
        self.process = database.server.place.adopt(subprocess.Popen(
            ["timeout", str(3 * WAIT_SECONDS), DRIVER], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, text=True, bufsize=1))
        self.process.stdin.write(database.hello(position))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.communicate()
        wait(lambda: self.database.slot("active") != "t")

    def transaction(self, empty=False):
        """The keys of the next transaction, and its position or the reason for a resync."""
        keys = []
        for line in map(json.loads, self.process.stdout):
            keys += [line["key"]] if "op" in line else []
            if "resync" in line or ("commit" in line and (keys or empty)):
                return keys, line.get("commit") or line["resync"]
        raise AssertionError("the driver ended")

    def ack(self, position):
        self.process.stdin.write(json.dumps({"ack": position}) + "\n")
