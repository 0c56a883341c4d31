# SPDX-License-Identifier: Apache-2.0
"""A small home router for tests. It maps ports by NAT-PMP (RFC 6886) or UPnP and can forward
connections from a mapped port. Like a real router, it rejects malformed requests. When run as a
program, it prints one line per request until its standard input ends."""

import argparse
import http.server
import re
import selectors
import socket
import struct
import sys
import threading
import time

PMP_PORT = 5351
SSDP = ("239.255.255.250", 1900)
SERVICE = "urn:schemas-upnp-org:service:WANIPConnection:1"
DEVICE = "urn:schemas-upnp-org:device:InternetGatewayDevice:1"
DESCRIPTION = f"""<?xml version="1.0"?>
<root xmlns="urn:schemas-upnp-org:device-1-0"><specVersion><major>1</major><minor>0</minor>
</specVersion><device><deviceType>{DEVICE}</deviceType><friendlyName>test</friendlyName>
<manufacturer>meshsync</manufacturer><modelName>test</modelName><UDN>uuid:1</UDN><deviceList>
<device><deviceType>urn:schemas-upnp-org:device:WANDevice:1</deviceType><UDN>uuid:2</UDN>
<serviceList><service><serviceType>urn:schemas-upnp-org:service:WANCommonInterfaceConfig:1
</serviceType><serviceId>urn:upnp-org:serviceId:WANCommonIFC1</serviceId>
<controlURL>/common</controlURL><eventSubURL>/events</eventSubURL><SCPDURL>/scpd.xml</SCPDURL>
</service></serviceList><deviceList>
<device><deviceType>urn:schemas-upnp-org:device:WANConnectionDevice:1</deviceType><UDN>uuid:3</UDN>
<serviceList><service><serviceType>{SERVICE}</serviceType>
<serviceId>urn:upnp-org:serviceId:WANIPConn1</serviceId><controlURL>/control</controlURL>
<eventSubURL>/events</eventSubURL><SCPDURL>/scpd.xml</SCPDURL></service></serviceList></device>
</deviceList></device></deviceList></device></root>"""


class Router:
    """What it was asked, and what it maps: outside port to (host, port, end)."""

    def __init__(self, outside, lease=None, say=None):
        self.outside = outside
        self.lease = lease  # Seconds that it grants at most.
        self.mapped = {}
        self.requests = []
        self.taken = set()  # Outside ports that lead elsewhere,
        self.taken_code = 718  # and how UPnP says so; 729: by another means than UPnP.
        self.refuses = False  # NAT-PMP says its address, and maps nothing.
        self.permanent_only = False
        self.say = say
        self.lock = threading.Lock()
        self.sockets = []
        self.carry = False

    def note(self, *words):
        with self.lock:
            self.requests.append(words)
        if self.say:
            self.say(" ".join(str(word) for word in words))

    def give(self, outside, host, port, seconds):
        with self.lock:
            self.mapped[outside] = (host, port, time.monotonic() + seconds)
        if self.carry:
            threading.Thread(target=self.carry_port, args=(outside,), daemon=True).start()

    # NAT-PMP

    def serve_pmp(self, host, silent=False):
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        sock.bind((host, PMP_PORT))
        self.sockets.append(sock)
        if not silent:
            threading.Thread(target=self.pmp, args=(sock,), daemon=True).start()

    def pmp(self, sock):
        while True:
            try:
                data, sender = sock.recvfrom(100)
            except OSError:
                return
            answer = self.pmp_answer(data, sender[0])
            if answer:
                sock.sendto(answer, sender)

    def pmp_answer(self, data, host):
        epoch = int(time.monotonic())
        if data == b"\0\0":
            self.note("pmp", "address")
            return struct.pack("!BBHI4s", 0, 128, 0, epoch, socket.inet_aton(self.outside))
        if len(data) != 12 or data[:4] != b"\0\2\0\0":
            self.note("pmp", "malformed", data.hex())
            return None
        inside, wanted, seconds = struct.unpack("!HHI", data[4:])
        if self.refuses:
            self.note("pmp", "refuse", inside)
            return struct.pack("!BBHIHHI", 0, 130, 2, epoch, inside, 0, 0)
        self.note("pmp", "map" if seconds else "unmap", inside)
        with self.lock:
            gone = [port for port, (at, there, _) in self.mapped.items()
                    if (at, there) == (host, inside)]
            for port in gone if not seconds else []:
                del self.mapped[port]
        if not seconds:
            return struct.pack("!BBHIHHI", 0, 130, 0, epoch, inside, 0, 0)
        outside = gone[0] if gone else wanted
        while outside in self.taken:
            outside += 1
        granted = min(seconds, self.lease or seconds)
        self.give(outside, host, inside, granted)
        return struct.pack("!BBHIHHI", 0, 130, 0, epoch, inside, outside, granted)

    # UPnP

    def serve_upnp(self, host, found_at=None):
        """Its description is at the returned address; found_at: whose network can ask for it."""
        router = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def log_message(self, *_):  # pylint: disable=arguments-differ
                pass

            def answer(self, code, body):
                self.send_response(code)
                self.send_header("Content-Type", "text/xml")
                self.send_header("Content-Length", str(len(body)))
                self.send_header("Connection", "close")
                self.end_headers()
                self.wfile.write(body.encode())
                self.close_connection = True

            def do_GET(self):  # pylint: disable=invalid-name
                self.answer(200 if self.path == "/root.xml" else 404,
                            DESCRIPTION if self.path == "/root.xml" else "")

            def do_POST(self):  # pylint: disable=invalid-name
                body = self.rfile.read(int(self.headers["Content-Length"])).decode()
                action = self.headers["SOAPAction"].strip('"').split("#")[-1]
                self.answer(*router.upnp_answer(action, body, self.client_address[0]))

        server = http.server.ThreadingHTTPServer((host, 0), Handler)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.sockets.append(server.socket)
        url = f"http://{host}:{server.server_port}/root.xml"
        if found_at:
            sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind(SSDP)
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP,
                            socket.inet_aton(SSDP[0]) + socket.inet_aton(found_at))
            self.sockets.append(sock)
            threading.Thread(target=self.ssdp, args=(sock, url), daemon=True).start()
        return url

    def ssdp(self, sock, url):
        while True:
            try:
                data, sender = sock.recvfrom(2000)
            except OSError:
                return
            wanted = re.search(rb"(?im)^ST: *(\S+)", data)
            if data.startswith(b"M-SEARCH") and wanted and wanted.group(1).decode() == DEVICE:
                self.note("upnp", "search")
                sock.sendto((f"HTTP/1.1 200 OK\r\nCACHE-CONTROL: max-age=100\r\nST: {DEVICE}\r\n"
                             f"USN: uuid:1::{DEVICE}\r\nEXT:\r\nSERVER: test\r\n"
                             f"LOCATION: {url}\r\n\r\n").encode(), sender)

    @staticmethod
    def soap(action, fields):
        inner = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        return ('<?xml version="1.0"?><s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/'
                'envelope/" s:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/"><s:Body>'
                f'<u:{action}Response xmlns:u="{SERVICE}">{inner}</u:{action}Response>'
                "</s:Body></s:Envelope>")

    @staticmethod
    def fault(code):
        return 500, ('<?xml version="1.0"?><s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/'
                     'envelope/"><s:Body><s:Fault><faultcode>s:Client</faultcode><faultstring>'
                     'UPnPError</faultstring><detail><UPnPError xmlns="urn:schemas-upnp-org:'
                     f'control-1-0"><errorCode>{code}</errorCode><errorDescription>no'
                     "</errorDescription></UPnPError></detail></s:Fault></s:Body></s:Envelope>")

    def upnp_answer(self, action, body, host):
        fields = dict(re.findall(r"<(New\w+)>([^<]*)</", body))
        outside = int(fields.get("NewExternalPort") or 0)
        if action == "GetExternalIPAddress":
            return 200, self.soap(action, {"NewExternalIPAddress": self.outside})
        if action == "GetStatusInfo":
            return 200, self.soap(action, {"NewConnectionStatus": "Connected", "NewUptime": 9,
                                           "NewLastConnectionError": "ERROR_NONE"})
        if action == "DeletePortMapping":
            self.note("upnp", "unmap", outside)
            with self.lock:
                known = self.mapped.pop(outside, None)
            return (200, self.soap(action, {})) if known else self.fault(714)
        if action != "AddPortMapping" or fields.get("NewProtocol") != "TCP":
            return self.fault(401)
        inside, seconds = int(fields["NewInternalPort"]), int(fields["NewLeaseDuration"])
        self.note("upnp", "map", inside, outside, seconds)
        if fields["NewInternalClient"] != host:
            return self.fault(606)
        if outside in self.taken:
            return self.fault(self.taken_code)
        if seconds and self.permanent_only:
            return self.fault(725)
        self.give(outside, host, inside, seconds or 1e9)
        return 200, self.soap(action, {})

    # What comes from outside

    def carry_port(self, outside):
        """Takes links at a mapped port and carries them to where it leads."""
        listener = socket.socket()
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind((self.outside, outside))
        except OSError:
            return  # It is carried already.
        listener.listen()
        while True:
            link, _ = listener.accept()
            with self.lock:
                there = self.mapped.get(outside)
            if there is None:
                link.close()
                continue
            self.note("carried", outside)
            threading.Thread(target=join, args=(link, there[:2]), daemon=True).start()

    def close(self):
        for sock in self.sockets:
            sock.close()


def join(link, there):
    """Two links as one, until either ends."""
    try:
        other = socket.create_connection(there, 5)
    except OSError:
        link.close()
        return
    other.settimeout(None)
    with selectors.DefaultSelector() as ready:
        ready.register(link, selectors.EVENT_READ, other)
        ready.register(other, selectors.EVENT_READ, link)
        while True:
            for key, _ in ready.select():
                try:
                    data = key.fileobj.recv(65536)
                    key.data.sendall(data)
                except OSError:
                    data = b""
                if not data:
                    link.close()
                    other.close()
                    return


def main():
    options = argparse.ArgumentParser()
    options.add_argument("--inside", required=True, help="its address on the side of the nodes")
    options.add_argument("--outside", required=True, help="and on the other")
    options.add_argument("--way", choices=("pmp", "upnp", "refusal"), required=True,
                         help="refusal: NAT-PMP answers and maps nothing, UPnP does")
    options.add_argument("--lead", nargs=2, metavar=("PORT", "HOST:PORT"),
                         help="carry what comes to this port inside to an address outside")
    given = options.parse_args()
    router = Router(given.outside, say=lambda words: print(words, flush=True))
    router.carry = True
    router.refuses = given.way == "refusal"
    if given.way != "upnp":
        router.serve_pmp(given.inside)
    if given.way != "pmp":
        router.serve_upnp(given.inside, found_at=given.inside)
    if given.lead:
        host, port = given.lead[1].rsplit(":", 1)
        listener = socket.create_server((given.inside, int(given.lead[0])))

        def lead():
            while True:
                link, _ = listener.accept()
                threading.Thread(target=join, args=(link, (host, int(port))), daemon=True).start()
        threading.Thread(target=lead, daemon=True).start()
    print("ready", flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()
