# SPDX-License-Identifier: Apache-2.0
"""A node with its HTTP API, and clients for it."""

import contextlib
import http.client
import json
import socket
import urllib.parse

from support import COMMAND_SECONDS

S = "/v1/spaces/s"
C = S + "/collections"
JSON = {"Content-Type": "application/json"}


def quote(key):
    return urllib.parse.quote(key, safe="")


class Reply:
    def __init__(self, response):
        with response:
            self.status, self.headers = response.status, response.headers
            self.body = response.read()

    def json(self):
        return json.loads(self.body)

    def lines(self):
        return [json.loads(line) for line in self.body.splitlines()]

    def __repr__(self):
        return f"{self.status} {self.body[:300]!r}"


class Api:
    def __init__(self, checks, place, name="a", ticket=None, peers=()):
        self.checks, self.place, self.node = checks, place, place.node(name)
        self.config = name + ".conf"
        self.tls = None
        self.node.run("space", *(("join", ticket) if ticket else ("create", "s")))
        self.admin = self.token("admin", "admin")
        self.start(peers=peers)

    def configure(self, text, listen="0"):
        return self.place.write(self.config, f"[http]\nlisten = {listen}\n{text}\n")

    def start(self, text="", peers=()):
        assert self.node.start(peers=peers, extra=("--config", self.configure(text)))
        self.url = next(said["http"] for said in self.node.said if "http" in said)
        self.port = int(self.url.rpartition(":")[2])

    def reload(self, text, listen="0"):
        self.configure(text, listen)
        return self.node.run("reload")

    def token(self, name, role, *options):
        return self.node.json("token", "create", name, "--role", role, *options).one()["token"]

    def connect(self):
        sock = socket.create_connection(("127.0.0.1", self.port), COMMAND_SECONDS)
        return self.tls.wrap_socket(sock, server_hostname="localhost") if self.tls else sock

    def open(self, method, path, body=None, headers=None, token=None):
        """Returns the response once its headers have arrived. The token "" sends none."""
        client = http.client.HTTPConnection("127.0.0.1", self.port)
        with self.connect() as client.sock:
            token = self.admin if token is None else token
            client.request(method, path, body, {
                **({"Authorization": f"Bearer {token}"} if token else {}), **(headers or {})})
            return client.getresponse()

    def ask(self, *request, **more):
        return Reply(self.open(*request, **more))

    def expect(self, status, method, path, *request, **more):
        reply = self.ask(method, path, *request, **more)
        explained = status < 400 or b'"message":' in reply.body
        self.checks.that(reply.status == status and explained,
                         f"{method} {path[:100]} {str(request)[:100]} gives {status}", reply)
        return reply

    def get(self, path):
        return self.expect(200, "GET", path)

    def put(self, path, *request):
        return self.expect(200, "PUT", path, *request)

    def txn(self, status, *lines):
        return self.expect(status, "POST", S + "/txn", "\n".join(map(json.dumps, lines)))

    def send(self, line, rest, token=None):
        """Returns a socket that has sent a request with exactly these further headers and body."""
        sock = self.connect()
        with contextlib.suppress(ConnectionError):
            sock.sendall(f"{line} HTTP/1.1\r\nHost: localhost\r\n"
                         f"Authorization: Bearer {token or self.admin}\r\n{rest}".encode())
        return sock

    def fill(self):
        """Creates a collection of each type, with the key k."""
        for name, kind in {"r": "register", "m": "map", "c": "counter", "e": "set"}.items():
            self.put(f"{C}/{name}?type={kind}")
        self.put(f"{C}/t?key=site:str,day:i8&columns=x:f8,label:str")
        self.put(f"{C}/r/files/k", bytes(range(256)))
        self.txn(200, {"op": "incr", "collection": "c", "key": "k", "delta": 5},
                 {"op": "add", "collection": "e", "key": "k", "value": "x"},
                 {"op": "mset", "collection": "m", "key": "k", "field": ["a", "b"], "value": 1})
        self.put(S + "/tags/k")

    def changes(self):
        return self.get(S + "/digest").json()["changes"]


def status_of(sock):
    """Reads the next response's headers from a socket, and returns its status."""
    with sock.makefile("rb", 0) as file:
        status = int(file.readline().removeprefix(b"HTTP/1.1 ")[:3])
        while file.readline().strip():
            pass
        return status


def next_event(response):
    """Returns the id and the data of the next block of an event stream that has an id."""
    fields = {}
    while (line := response.readline()) != b"\n" or "id" not in fields:
        assert line, "the stream has ended"
        name, _, value = line.decode().rstrip("\n").partition(": ")
        fields[name] = value
    return fields["id"], json.loads(fields.get("data", "null"))


def aborted(response):
    """Reads the rest. Returns it if the response lacks its proper end, and otherwise None."""
    with response:
        try:
            response.read()
        except http.client.IncompleteRead as short:
            return short.partial
    return None
