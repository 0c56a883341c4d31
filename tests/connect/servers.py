# SPDX-License-Identifier: Apache-2.0
"""Real PostgreSQL, PgBouncer and Kafka servers for the tests."""

import glob
import json
import os
import pwd
import shutil
import signal
import subprocess

from harness import WAIT_SECONDS, Server, clients, free_port, installed, jars, wait


def output(argv, data=None, **options):
    done = subprocess.run([str(word) for word in argv], input=data, capture_output=True,
                          text=not isinstance(data, bytes), timeout=3 * WAIT_SECONDS, **options)
    if done.returncode != 0:
        raise RuntimeError(f"{argv[0]} failed: {done.stdout[-1000:]}{done.stderr[-2000:]}")
    return done.stdout


def unprivileged():
    """Arguments of Popen for a server that refuses to run as root."""
    if os.geteuid() != 0:
        return {}
    user = pwd.getpwnam("nobody")
    return {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}


class Postgres(Server):
    """A new cluster that trusts its superuser `postgres`. Keywords are server settings, and `hba`
    has rules that come first. The folder is the data directory."""

    END_SIGNAL = signal.SIGQUIT  # All backends exit without a checkpoint, as in a crash.
    STOP_SIGNAL = signal.SIGINT

    def __init__(self, place, hba="", **settings):
        super().__init__(place)
        self.bin = self.programs()
        self.settings = {"listen_addresses": "127.0.0.1", "port": self.port, "fsync": "off",
                         "unix_socket_directories": "", "wal_level": "logical",
                         "dynamic_shared_memory_type": "mmap", "max_replication_slots": 40,
                         "max_wal_senders": 40, **settings}
        self.options.update(unprivileged())
        self.own(self.folder)
        output([f"{self.bin}/initdb", "-D", self.folder, "-A", "trust", "-U", "postgres", "-E",
                "UTF8", "--no-locale", "--no-sync"], **self.options)
        self.write("pg_hba.conf", f"{hba}\nhost all,replication all 127.0.0.1/32 trust\n")

    def programs(self):
        found = sorted(glob.glob("/usr/lib/postgresql/*/bin/initdb")) or [shutil.which("initdb")]
        if found[-1] is None:
            raise RuntimeError("PostgreSQL is not installed; run 'make deps'")
        return os.path.dirname(found[-1])

    def own(self, path):
        """Gives a file, such as a private key, to the server's user."""
        os.chown(path, self.options.get("user", -1), self.options.get("group", -1))
        return path

    def argv(self):
        return [f"{self.bin}/postgres", "-D", self.folder,
                *(f"--{key}={value}" for key, value in self.settings.items())]

    def ready(self):
        return super().ready() and subprocess.run(
            [f"{self.bin}/pg_isready", "-q", "-d", self.conninfo()]).returncode == 0

    def conninfo(self, database="postgres", user="postgres"):
        return f"host=127.0.0.1 port={self.port} user={user} dbname={database}"

    def sql(self, text, database="postgres"):
        """Runs statements, and returns what they print, with | between columns."""
        return output([f"{self.bin}/psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-d",
                       self.conninfo(database) + " client_encoding=UTF8"], text).rstrip("\n")

    def rows(self, query, database="postgres"):
        """The rows of a query, as dictionaries."""
        return json.loads(self.sql(f"select json_agg(q) from ({query}) q", database) or "[]")

    def database(self, name):
        """Creates a database, and returns the path of a conninfo file for it."""
        self.sql(f"create database {name}")
        return self.place.write(f"{name}-{self.port}.conninfo", self.conninfo(name))


class VectorPostgres(Postgres):
    """The current PostgreSQL of conda-forge, with pgvector, which Debian 12 lacks."""

    PACKAGES = ("postgresql>=17", "pgvector>=0.8")

    def programs(self):
        if not shutil.which("micromamba"):
            print("micromamba, which installs PostgreSQL with pgvector, is not on PATH")
            raise SystemExit(77)  # The runner lists the test as skipped.

        def mamba(folder, *words, **options):
            return output(["micromamba", *words, "--root-prefix", folder], **options)

        def download(folder):
            mamba(folder, "create", "-qy", "-n", "pg", "--override-channels", "-c", "conda-forge",
                  *self.PACKAGES)
            (folder / "packages.txt").write_text(
                mamba(folder, "env", "export", "-n", "pg", "--explicit"))

        cache = installed("connect-tools/pgvector", " ".join(self.PACKAGES), download)
        # The server's user may be unable to read the checkout.
        prefix = self.place.path("pgvector")
        if not os.path.exists(prefix):
            mamba(cache, "create", "-qy", "--offline", "-p", prefix, "-f", cache / "packages.txt",
                  env={**os.environ, "HOME": self.place.folder})  # It lists prefixes there.
        return f"{prefix}/bin"


class PgBouncer(Server):
    """A transaction pooler for all databases of a server. Keywords are its settings, and `users`
    maps names to passwords."""

    def __init__(self, server, users=(("postgres", ""),), **settings):
        super().__init__(server.place)
        self.bin = server.bin
        self.options.update(unprivileged())
        logins = "".join(f'"{name}" "{password}"\n' for name, password in dict(users).items())
        settings = {"listen_addr": "127.0.0.1", "listen_port": self.port, "unix_socket_dir": "",
                    "pool_mode": "transaction", "default_pool_size": 2, "server_round_robin": 1,
                    "server_login_retry": 1, "auth_type": "trust", "admin_users": "postgres",
                    "auth_file": self.write("users", logins), **settings}
        self.config = self.write("pgbouncer.ini", (
            f"[databases]\n* = host=127.0.0.1 port={server.port}\n[pgbouncer]\n"
            + "".join(f"{key} = {value}\n" for key, value in settings.items())))

    def argv(self):
        return [shutil.which("pgbouncer") or "/usr/sbin/pgbouncer", self.config]

    conninfo, sql, rows = Postgres.conninfo, Postgres.sql, Postgres.rows


class Kafka(Server):
    """One broker. `listeners` names further protocols, such as SASL_SSL, whose addresses are then
    in self.addresses. `settings` are broker properties."""

    def __init__(self, place, settings=(), listeners=()):
        super().__init__(place)
        self.java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
                     "-Xms128m", "-Xmx512m", f"-Djava.io.tmpdir={self.folder}", "-cp", jars(
                         "kafka", "<dependencies><dependency><groupId>org.apache.kafka</groupId>"
                         "<artifactId>kafka_2.13</artifactId><version>4.1.2</version>"
                         "</dependency></dependencies>")]
        self.addresses = {"PLAINTEXT": self.address,
                          **{name: f"127.0.0.1:{free_port()}" for name in listeners}}
        advertised = ",".join(f"{name}://{address}" for name, address in self.addresses.items())
        controller = f"127.0.0.1:{free_port()}"
        properties = {
            "process.roles": "broker,controller", "node.id": 1, "log.dirs": "data",
            "listeners": f"{advertised},CONTROLLER://{controller}",
            "advertised.listeners": advertised, "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map":
                "CONTROLLER:PLAINTEXT," + ",".join(f"{name}:{name}" for name in self.addresses),
            "controller.quorum.voters": f"1@{controller}", "group.initial.rebalance.delay.ms": 0,
            "offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 1,
            "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1,
            "transaction.state.log.num.partitions": 1, "log.cleaner.dedupe.buffer.size": 2 << 20,
            **dict(settings)}
        self.config = self.write("server.properties",
                                 "".join(f"{key}={value}\n" for key, value in properties.items()))
        shutil.copytree(installed("connect-tools/kafka/libs/empty", "yes", self.format) / "data",
                        f"{self.folder}/data")

    def format(self, folder):
        """Creates an empty data directory. It is kept, which saves each test a start of Java."""
        shutil.rmtree(folder / "data", ignore_errors=True)
        output([*self.java, "kafka.tools.StorageTool", "format", "-t", "bWVzaHN5bmMtdGVzdGluZw",
                "-c", self.config], cwd=folder)

    def argv(self):
        return [*self.java, "kafka.Kafka", self.config]

    def ready(self):
        return super().ready() and b"broker 1 at" in subprocess.run(
            ["kcat", "-b", self.address, "-L"], capture_output=True).stdout

    def kcat(self, *words, data=""):
        """What kcat prints: bytes if `data` is bytes, otherwise text."""
        return output(["kcat", "-b", self.address, *words], data)

    def admin(self):
        clients()
        from confluent_kafka.admin import AdminClient
        return AdminClient({"bootstrap.servers": self.address, "log_level": 0})

    def topic(self, name, partitions=1, config=()):
        admin = self.admin()
        from confluent_kafka.admin import NewTopic
        admin.create_topics([NewTopic(name, partitions, 1, config=dict(config))])[name].result()

        def served():  # The controller answers before the broker has the partitions.
            argv = ["kcat", "-b", self.address, "-C", "-t", name, "-eq",
                    "-X", "fetch.wait.max.ms=10"]
            return subprocess.run(argv, capture_output=True, timeout=WAIT_SECONDS).returncode == 0
        if not wait(served):
            raise RuntimeError(f"Kafka does not serve the new topic {name}")
        return name

    def messages(self, topic):
        """The whole topic, as kcat's objects with partition, offset, key, payload and headers."""
        text = self.kcat("-C", "-t", topic, "-eqJ", "-X", "fetch.wait.max.ms=10")
        return [json.loads(line) for line in text.split("\n") if line]
