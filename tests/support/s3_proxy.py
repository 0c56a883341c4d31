# SPDX-License-Identifier: Apache-2.0
"""A loopback proxy for one S3 server. It records requests, and a rule can inject faults:

    with Proxy(server.port) as proxy:
        proxy.rule = lambda request: error(503, "SlowDown") if request.method == "PUT" else None
        run(..., env=server.environment(proxy.endpoint))
        print(len(proxy.requests))

It also serves as an HTTP proxy. Whatever host a client names, it connects only to that server."""

import contextlib
import dataclasses
import http.client
import http.server
import select
import socket
import socketserver
import ssl
import threading
import urllib.parse
from collections.abc import Callable
from typing import Self


@dataclasses.dataclass
class Response:
    status: int  # 0 closes the connection without an answer.
    body: bytes = b""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)  # Names are in lower case.
    cut: int | None = None  # The connection closes after this many bytes of the body.


@dataclasses.dataclass
class Request:
    method: str
    target: str
    headers: dict[str, str]  # Names are in lower case.
    body: bytes
    port: int  # The server's.

    @property
    def query(self) -> dict[str, str]:
        return dict(urllib.parse.parse_qsl(self.target.partition("?")[2], keep_blank_values=True))

    def forward(self) -> Response:
        """The server's own answer, or a closed connection if it is down."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        headers = {name: value for name, value in self.headers.items() if name != "expect"}
        try:
            connection.request(self.method, self.target, self.body or None, headers)
            answer = connection.getresponse()
            return Response(answer.status, answer.read(), {
                name.lower(): value for name, value in answer.getheaders()
                if name.lower() not in ("connection", "transfer-encoding")
                and (name.lower() != "content-length" or self.method == "HEAD")})
        except (OSError, http.client.HTTPException):
            return Response(0)
        finally:
            connection.close()


Rule = Callable[[Request], Response | None]  # None forwards the request.


def error(status: int, code: str, more: str = "", **headers: str) -> Response:
    """An error document. `more` is further XML, and _ in a header's name stands for a hyphen."""
    return Response(status, f"<Error><Code>{code}</Code>{more}</Error>".encode(),
                    {name.replace("_", "-"): value for name, value in headers.items()})


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    def handle(self) -> None:
        self.server.connections.append(self.client_address)
        with contextlib.suppress(OSError):  # Tests kill clients.
            super().handle()

    def relay(self) -> None:
        length = int(self.headers.get("content-length", 0))
        target = self.path if self.path[0] == "/" else "/" + self.path.split("/", 3)[3]
        request = Request(self.command, target,
                          {name.lower(): value for name, value in self.headers.items()},
                          self.rfile.read(length), self.server.upstream)
        if len(request.body) < length:
            self.close_connection = True
            return
        self.server.requests.append(dataclasses.replace(request, body=b""))
        response = self.server.rule(request) or request.forward()
        self.close_connection = response.status == 0 or response.cut is not None
        if response.status != 0:
            self.send_response_only(response.status)
            for name, value in {"content-length": len(response.body), **response.headers}.items():
                self.send_header(name, str(value))
            self.end_headers()
            self.wfile.write(response.body[:response.cut])

    do_GET = do_PUT = do_POST = do_DELETE = do_HEAD = relay

    def do_CONNECT(self) -> None:
        self.close_connection = True
        self.server.requests.append(Request("CONNECT", self.path, {}, b"", self.server.upstream))
        with socket.create_connection(("127.0.0.1", self.server.upstream)) as upstream:
            self.wfile.write(b"HTTP/1.1 200 Connected\r\n\r\n")
            other = {self.connection: upstream, upstream: self.connection}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                other[source].sendall(data)

    def log_message(self, format: str, *args: object) -> None:
        pass


class Proxy(socketserver.ThreadingTCPServer):
    """With `certificate`, the paths of a certificate and its key, it accepts only TLS."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, upstream: int, certificate: tuple[str, str] | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True,
                                              do_handshake_on_connect=False)
        self.upstream = upstream
        self.port = self.server_address[1]
        self.endpoint = f"http{'s' if certificate else ''}://127.0.0.1:{self.port}"
        self.rule: Rule = lambda _: None
        self.requests: list[Request] = []  # Without their bodies.
        self.connections: list[object] = []

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def inject(self, *faults: Response | Rule, when: Callable[[Request], bool] = bool) -> None:
        """Applies each fault to one of the next requests for which `when` holds."""
        left, lock = list(faults), threading.Lock()

        def rule(request: Request) -> Response | None:
            with lock:
                fault = left.pop(0) if left and when(request) else None
            return fault(request) if callable(fault) else fault
        self.rule = rule
