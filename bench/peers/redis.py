# SPDX-License-Identifier: Apache-2.0
"""Redis, a primary and a replica, both with the log that is synced before each answer."""

import os

import kit

PROGRAM = "redis-server"
PACKAGE = "redis-server"


def command(*parts):
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part)
                                              for part in parts)


class Client(kit.Connection):
    @staticmethod
    def request(batch):
        return command(b"MSET", *(part for entry in batch for part in entry))

    def answer(self):
        line = self.line()
        if line[:1] == b"-":
            raise OSError(line.decode())
        if line[:1] == b"$" and line != b"$-1\r\n":
            return self.file.read(int(line[1:]) + 2)[:-2]
        return None if line == b"$-1\r\n" else line[1:-2]

    def ask(self, *parts):
        self.send(command(*parts))
        return self.answer()

    def has(self, key):
        return self.ask(b"GET", key) is not None


class Server(kit.Process):
    def __init__(self, folder, *options):
        self.port = kit.free_port()
        os.makedirs(folder)
        super().__init__([kit.find(PROGRAM), "--port", str(self.port), "--bind", "127.0.0.1",
                          "--dir", folder, "--save", "", "--appendonly", "yes", "--appendfsync",
                          "always", "--repl-diskless-sync-delay", "0", *options])


class Redis:
    name = "Redis"
    nodes = 2
    synced = True
    durability = "log synced at each node before it is shown; the replica is not waited for"
    heals = "does not: a replica takes no writes"

    def __init__(self, folder, alone):
        self.servers = [Server(f"{folder}/primary")]
        if not alone:
            self.servers.append(Server(f"{folder}/replica", "--replicaof", "127.0.0.1",
                                       str(self.servers[0].port)))
            reader = self.reader()
            kit.until(lambda: b"master_link_status:up" in reader.ask(b"INFO", b"replication"),
                      "the replica")
            # A new replica syncs nothing until it has rewritten its log.
            kit.until(lambda: all(state in reader.ask(b"INFO", b"persistence") for state in (
                b"aof_enabled:1", b"aof_rewrite_in_progress:0", b"aof_rewrite_scheduled:0")),
                "the replica's log")
        # The primary may hold back writes for a second after the replica has connected.
        writer, reader = self.writer(), self.reader()
        kit.until(lambda: writer.ask(b"SET", b"ready", b"") and reader.has(b"ready"), "a first put")

    def writer(self):
        return Client(self.servers[0].port)

    def reader(self):
        return Client(self.servers[-1].port)
