# SPDX-License-Identifier: Apache-2.0
"""Real NATS, Mosquitto and Pulsar servers, with clients that share no code with the C drivers.

All have the same methods. create(name) makes a stream or topic, and source(name) and sink(name)
return the settings for it. publish(name, messages) and read(name) use (key, body, headers)."""

import asyncio
import base64
import contextlib
import getpass
import hmac
import http.client
import json
import os
import queue
import shutil
import subprocess
import uuid

from harness import WAIT_SECONDS, Server, clients, free_port, jars, wait

PASSWORD = 'pass "word\\ é'


def program(name):
    return shutil.which(name) or f"/usr/sbin/{name}"


class Nats(Server):
    driver = "nats"
    too_large = "x" * 110_000

    def __init__(self, place, config=""):
        super().__init__(place)
        self.url = f"nats://{self.address}"
        self.config = self.write("nats.conf", f"max_payload: 100000\n{config}")
        self.login = {}
        clients("nats-py>=2.9,<3")

    def argv(self):
        return [program("nats-server"), "-a", "127.0.0.1", "-p", self.port, "-js", "-sd", ".", "-c",
                self.config]

    def call(self, action):
        """The result of action(JetStream context)."""
        import nats

        async def run():
            connection = await nats.connect(self.url, connect_timeout=WAIT_SECONDS, **self.login)
            try:
                return await action(connection.jetstream(timeout=WAIT_SECONDS))
            finally:
                await connection.close()
        return asyncio.run(run())

    def create(self, name, **limits):
        self.call(lambda js: js.add_stream(name=name, subjects=[f"{name}.>"], **limits))

    def source(self, name):
        return {"driver": "nats", "url": self.url, "stream": name, "subject": f"{name}.>",
                "strip_prefix": "true"}

    def sink(self, name):
        return {"driver": "nats", "url": self.url, "subject": name}

    def publish(self, name, messages):
        self.call(lambda js: asyncio.gather(*(
            js.publish(f"{name}.{key}", body or b"", headers=headers or None)
            for key, body, headers in messages)))

    def read(self, name):
        async def read(js):
            count = (await js.stream_info(name)).state.messages
            stream = await js.subscribe(f"{name}.>", stream=name, ordered_consumer=True)
            return [await stream.next_msg(WAIT_SECONDS) for _ in range(count)]
        return [(message.subject[len(name) + 1:], message.data, message.headers)
                for message in self.call(read)]


class Mosquitto(Server):
    driver = "mqtt"
    too_large = "x" * 110_000

    def __init__(self, place, config="allow_anonymous true"):
        super().__init__(place)
        self.url = f"mqtt://{self.address}"
        self.config = self.write("mosquitto.conf", (
            f"user {getpass.getuser()}\npersistence true\nmax_packet_size 100000\n"
            f"set_tcp_nodelay true\nlistener {self.port} 127.0.0.1\n{config}\n"))
        clients("paho-mqtt>=2,<3")

    def argv(self):
        return [program("mosquitto"), "-c", self.config]

    def kill(self):
        """Mosquitto confirms messages before it saves them, so no client survives its crash
        without loss. On SIGTERM it drops its connections at once, and saves."""
        self.stop()

    @contextlib.contextmanager
    def client(self):
        from paho.mqtt import client as mqtt
        client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5)
        properties = mqtt.Properties(mqtt.PacketTypes.CONNECT)
        properties.ReceiveMaximum = 65535
        client.connect("127.0.0.1", self.port, properties=properties)
        client.loop_start()
        try:
            wait(client.is_connected, 0.01)
            yield client
        finally:
            client.disconnect()
            client.loop_stop()

    def create(self, name):
        """A topic needs no creation."""

    def source(self, name):
        return {"driver": "mqtt", "url": self.url, "topic": f"{name}/#", "strip_prefix": "true"}

    def sink(self, name):
        return {"driver": "mqtt", "url": self.url, "topic": name}

    def publish(self, name, messages, retain=False):
        from paho.mqtt import client as mqtt
        with self.client() as client:
            for key, body, headers in messages:
                properties = mqtt.Properties(mqtt.PacketTypes.PUBLISH) if headers else None
                for header in headers.items():
                    properties.UserProperty = header
                last = client.publish(f"{name}/{key}", body, 1, retain, properties)
            last.wait_for_publish(WAIT_SECONDS)

    def read(self, name):
        """Only the retained messages."""
        end, arrived, messages = uuid.uuid4().hex, queue.SimpleQueue(), []
        with self.client() as client:
            client.on_message = lambda _, __, message: arrived.put(message)
            client.subscribe([(f"{name}/#", 1), (end, 1)])
            client.publish(end, b"", 1)
            while (message := arrived.get(timeout=WAIT_SECONDS)).topic != end:
                messages.append((message.topic[len(name) + 1:], message.payload,
                                 dict(getattr(message.properties, "UserProperty", ()))))
        return messages

    @staticmethod
    def password_file(place):
        path = place.path("mosquitto.passwords")
        subprocess.run(["mosquitto_passwd", "-b", "-c", path, "ann", PASSWORD], check=True)
        return path


class Pulsar(Server):
    """A standalone cluster. It admits anonymous clients, but checks any credentials it is given.
    Its ledgers are small, so that it can discard messages soon."""

    driver = "pulsar"
    too_large = "x" * 1_100_000
    ARTIFACT = "<groupId>org.apache.pulsar</groupId><version>4.2.4</version>"

    def __init__(self, place):
        super().__init__(place)
        self.bin = clients("pulsar-client>=3.13,<4")
        self.jars = jars("pulsar", (
            f"<dependencyManagement><dependencies><dependency>{self.ARTIFACT}"
            "<artifactId>pulsar</artifactId><type>pom</type><scope>import</scope></dependency>"
            f"</dependencies></dependencyManagement><dependencies><dependency>{self.ARTIFACT}"
            "<artifactId>pulsar-broker</artifactId><exclusions><exclusion><groupId>*</groupId>"
            "<artifactId>jetcd-core-shaded</artifactId></exclusion></exclusions></dependency>"
            "</dependencies>"))
        self.url = f"pulsar://{self.address}"
        self.web_port, self.tls_port, self.bookie_port = free_port(), free_port(), free_port()
        self.cert, self.key = place.certificate("pulsar")
        self.secret = os.urandom(32)
        self.options["env"] = {**os.environ, "OTEL_SDK_DISABLED": "true"}
        provider = "org.apache.pulsar.broker.authentication.AuthenticationProvider"
        digest = subprocess.check_output(["openssl", "passwd", "-apr1", "secret"], text=True)
        self.config = self.write("standalone.conf", "\n".join(f"""
            clusterName=standalone bindAddress=127.0.0.1 advertisedAddress=127.0.0.1
            brokerServicePort={self.port} brokerServicePortTls={self.tls_port}
            webServicePort={self.web_port} listeningInterface=lo allowLoopback=true
            managedLedgerDefaultEnsembleSize=1 managedLedgerDefaultWriteQuorum=1
            managedLedgerDefaultAckQuorum=1 managedLedgerMaxEntriesPerLedger=50
            managedLedgerMinLedgerRolloverTimeMinutes=0 managedLedgerDefaultMarkDeleteRateLimit=0
            maxMessageSize=1000000 diskUsageThreshold=0.999 diskUsageWarnThreshold=0.999
            brokerDeleteInactiveTopicsEnabled=false tlsCertificateFilePath={self.cert}
            tlsKeyFilePath={self.key} tlsTrustCertsFilePath={self.cert}
            authenticationEnabled=true anonymousUserRole=anonymous
            authenticationProviders={provider}Token,{provider}Tls,{provider}Basic
            basicAuthConf={self.write("passwords", "ann:" + digest)}
            tokenSecretKey=data:;base64,{base64.b64encode(self.secret).decode()}""".split()))

    def argv(self):
        return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx1g",
                f"-Djava.io.tmpdir={self.folder}",
                *(f"--add-opens=java.base/{package}=ALL-UNNAMED"
                  for package in ("java.io", "java.nio", "sun.nio.ch", "sun.net")),
                "-cp", self.jars, "org.apache.pulsar.PulsarStandaloneStarter", "-c", self.config,
                "--bookkeeper-port", self.bookie_port, "-nfw", "-nss"]

    def ready(self):
        with contextlib.suppress(OSError):
            return self.admin("GET", "") is not None
        return False

    def admin(self, method, path, body=None):
        """A request about the topics of the default namespace."""
        with contextlib.closing(http.client.HTTPConnection(
                "127.0.0.1", self.web_port, timeout=WAIT_SECONDS)) as connection:
            connection.request(method, f"/admin/v2/persistent/public/default/{path}",
                               body and json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            if response.status >= 300:
                raise OSError(f"{method} {path}: {response.status} {response.read()[:300]}")
            return json.loads(response.read() or "null")

    def token(self):
        def coded(data):
            return base64.urlsafe_b64encode(data).rstrip(b"=")
        text = coded(b'{"alg":"HS256"}') + b"." + coded(b'{"sub":"ann"}')
        return (text + b"." + coded(hmac.digest(self.secret, text, "sha256"))).decode()

    def client(self):
        import pulsar
        return contextlib.closing(pulsar.Client(
            self.url, operation_timeout_seconds=WAIT_SECONDS,
            logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)))

    def create(self, name, partitions=0, retain=True):
        self.admin("PUT", f"{name}/partitions" if partitions else name, partitions or None)
        if retain:
            self.admin("PUT", f"{name}/subscription/retain")

    def source(self, name):
        return {"driver": "pulsar", "url": self.url, "topic": name}

    sink = source

    def publish(self, name, messages, **options):
        results = queue.SimpleQueue()
        with self.client() as client:
            producer = client.create_producer(name, send_timeout_millis=0, block_if_queue_full=True,
                                              **options)
            for key, body, headers in messages:
                producer.send_async(body, lambda result, _: results.put(result.name), headers, key)
            producer.flush()
            if (found := {results.get(timeout=WAIT_SECONDS) for _ in messages}) != {"Ok"}:
                raise RuntimeError(f"cannot publish: {found}")

    def read(self, name):
        import pulsar
        messages = []
        with self.client() as client:
            for topic in client.get_topic_partitions(name):
                reader = client.create_reader(topic, pulsar.MessageId.earliest)
                while reader.has_message_available():
                    message = reader.read_next(WAIT_SECONDS * 1000)
                    body = None if message.has_null_value() else message.data()
                    messages.append((message.partition_key(), body, message.properties()))
        return messages
