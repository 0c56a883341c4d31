# SPDX-License-Identifier: Apache-2.0
"""Tests public addresses, proxies and tickets without an address. All traffic stays on loopback."""

from __future__ import annotations

import base64
import socket
import time
from collections.abc import Callable
from pathlib import Path

import pytest

import meshsync as ms

# Linux refuses a TCP connection to a multicast address without sending a packet.
UNROUTABLE = "224.0.0.1:443"


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_tickets_follow_the_public_addresses(tmp_path: Path) -> None:
    public = ["hub.test:443", "[2001:db8::1]:7001"]
    with ms.open(tmp_path, advertise=public) as node:
        own = node.listen("127.0.0.1:0")
        assert node.space("s").invite().addresses == [*public, own]
    with ms.open(tmp_path) as node:
        assert node.space("s").invite().addresses == [*public, own]
        own = node.listen("127.0.0.1:0")
        assert node.space("s").invite().addresses == [own]


def test_a_saved_public_address_is_read(tmp_path: Path) -> None:
    ms.open(tmp_path).close()
    (tmp_path / "addresses.txt").write_text("listen [::1]:1\nlisten [::1]:2\npublic [::1]:2\n")
    with ms.open(tmp_path, network=False) as node:
        assert node.space("s").invite().addresses == ["[::1]:2", "[::1]:1"]


def test_a_ticket_without_an_address(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with ms.open(tmp_path / "a") as host, ms.open(tmp_path / "b") as guest:
        ticket = host.space("s").invite()
        assert ticket.addresses == []
        eventually(lambda: "no address, because" in caplog.text)
        with pytest.raises(ms.Timeout, match="has no address"):
            guest.join(ticket, wait=0.1)


@pytest.mark.parametrize("from_environment", [False, True])
def test_the_proxy_is_asked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch,
                            from_environment: bool) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        url = f"http://a%40b:s3cret@:%3F%3F>>>~@127.0.0.1:{server.getsockname()[1]}/"
        monkeypatch.setenv("https_proxy", url if from_environment else "ignored://")
        monkeypatch.setenv("no_proxy", "other.test")
        with ms.open(tmp_path, peers=UNROUTABLE, proxy=None if from_environment else url) as node:
            with server.accept()[0] as client, client.makefile() as request:
                basic = base64.b64encode(b"a@b:s3cret@:??>>>~").decode()
                assert [request.readline().strip() for _ in range(4)] == [
                    f"CONNECT {UNROUTABLE} HTTP/1.1", f"Host: {UNROUTABLE}",
                    f"Proxy-Authorization: Basic {basic}", ""]
                client.sendall(b"HTTP/1.1 403 Forbidden\r\n\r\n")
            eventually(lambda: "answers 403" in str(node.peers()))
            with pytest.raises(ms.WrongState, match=r"proxy=\.\.\. cannot"):
                ms.open(tmp_path, proxy=url[:-1])


def test_waits_name_a_full_hub(tmp_path: Path) -> None:
    def says_full(wait: Callable[[], object]) -> bool:
        with pytest.raises(ms.Timeout) as caught:
            wait()
        return "the peer is full" in str(caught.value)

    with (ms.open(tmp_path / "hub", listen="127.0.0.1:0", sessions_max=1) as hub,
          ms.open(tmp_path / "first") as first,
          ms.open(tmp_path / "late", metered="notes") as late):
        ticket = hub.space("s").invite()
        first.join(ticket, wait=60)
        eventually(lambda: says_full(lambda: late.join(ticket, wait=0.05)))
        eventually(lambda: says_full(lambda: late.sync(timeout=0.05)))


@pytest.mark.parametrize("name, value", [
    *(("advertise", value) for value in ("hub", "hub:0", "0.0.0.0:1", "[::]:1", "unix:/a",
                                         "http://hub:1", "a:1,b:1,c:1,d:1,e:1", "h" * 300 + ":1")),
    *(("proxy", value) for value in ("https://a:s3cret@p:1", "http://a:s3cret", "http://",
                                     "http://p/proxy.pac", "s3cret" * 400 + "@p:1"))])
def test_bad_values(tmp_path: Path, name: str, value: str) -> None:
    with pytest.raises(ms.Invalid, match=name) as caught:
        ms.open(tmp_path, **{name: value})
    assert "s3cret" not in str(caught.value)
