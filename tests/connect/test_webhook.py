#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The webhook driver's requests satisfy the reference libraries of CloudEvents and Standard
Webhooks, and each kind of response has its documented effect."""

import base64
import email.utils
import http.server
import json
import os
import ssl
import subprocess
import threading
import time

from harness import MESHNODE, WAIT_SECONDS, Place, clients, concurrently, main, section, wait

clients()
from cloudevents.http import from_dict, from_http  # noqa: E402
from marker_search import search  # noqa: E402
from standardwebhooks import Webhook, WebhookVerificationError  # noqa: E402

OLD, NEW = ("whsec_" + base64.b64encode(bytes(range(190, 190 + n))).decode() for n in (24, 64))


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.requests.append((dict(self.headers), body))
        self.server.times.append(time.time())
        status, headers = self.server.answer(body)
        text = b"" if status == 204 else b"because \xff\n" * 100
        self.send_response(status)
        for name, value in {"Content-Length": len(text), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


class Receiver(http.server.ThreadingHTTPServer):
    def __init__(self, answer=lambda _: (204, {}), tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer, self.requests, self.times = answer, [], []
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}/hook"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()


def drive(events=({"id": "e"},), check=False, env=None, **settings):
    """Runs the driver alone. Returns its exit code, its answers and its messages."""
    hello = {"protocol": 1, "role": "sink", "name": "hook", "space": "0" * 32, "position": None,
             "check": check, "settings": {key: str(value) for key, value in settings.items()}}
    lines = [hello] if check else [hello, *events, {"flush": True}]
    done = subprocess.run([f"{MESHNODE}-webhook"], capture_output=True, text=True, env=env,
                          input="".join(json.dumps(x, separators=(",", ":")) + "\n" for x in lines),
                          timeout=WAIT_SECONDS)
    return done.returncode, [json.loads(x) for x in done.stdout.splitlines()[1:]], done.stderr


def new_node(place, name):
    node = place.node(name)
    node.must("collection", "s", "c", "--type", "register")
    return node


def verifies(secret, headers, body):
    try:
        return bool(Webhook(secret).verify(body, headers))
    except WebhookVerificationError:
        return False


def signatures_and_rotation(checks, place):
    receiver = Receiver()
    node = new_node(place, "signed").configure(section(
        "sink", "hook", driver="webhook", url=receiver.url, secret_file=place.write("secret", OLD),
        headers_file=place.write("headers", "# Gateway\r\nAuthorization: Bearer a:b \r\n"))).start()
    for number, secrets in enumerate([[OLD], [NEW, OLD], [NEW.rstrip("=")]]):
        place.write("secret", "\n".join(secrets) + "\n")
        node.must("reload")
        node.must("put", "s", "c", f"k{number}", "grüß")
        wait(lambda n=number: any(b"c/k%d" % n in body for _, body in receiver.requests))
        headers, body = receiver.requests[-1]
        checks.equal([verifies(secret, headers, body) for secret in (OLD, NEW)],
                     [number < 2, number > 0], "exactly the secrets in the file verify")
        event = from_http(headers, body)
        checks.equal((event["id"], event["type"], event["subject"], event.data["current"]),
                     (headers["webhook-id"], "meshsync.put", f"c/k{number}", {"value": "grüß"}),
                     "the body is a CloudEvent")
        checks.equal(headers["Authorization"], "Bearer a:b", "extra headers are sent")
    secrets = [OLD[6:], base64.b64decode(OLD[6:]), "Bearer a:b"]
    checks.equal(set(search([*secrets, "sink/hook"], [node.folder])), {"sink/hook"},
                 "no secret is stored, so none is replicated")


def poison_in_batch(checks, place):
    receiver = Receiver(lambda body: (422 if b"c/k13" in body else 200, {}))
    node = new_node(place, "batch").configure(section(
        "sink", "hook", driver="webhook", url=receiver.url, batch=20,
        secret_file=place.write("batch-secret", OLD))).start()
    keys = [f"k{i:02}" for i in range(50)]
    node.must("txn", "s", data="".join(
        json.dumps({"op": "put", "collection": "c", "key": k, "value": 1}) + "\n" for k in keys))
    wait(lambda: node.connector("hook")["processed"] == 49)
    checks.equal([from_dict(event).data["key"] for _, body in receiver.requests
                  if b"c/k13" not in body for event in json.loads(body)],
                 keys[:13] + keys[14:], "the other events arrive once, in order")
    checks.equal([(x["key"], x["reason"][:17]) for x in node.dead_letters("hook")],
                 [("k13", "HTTP 422: because")], "one poison event gives one dead letter")
    checks.equal(max(len(json.loads(body)) for _, body in receiver.requests), 20, "batch size")
    checks.equal(len({headers["webhook-id"] for headers, _ in receiver.requests}),
                 len(receiver.requests), "different batches have different ids")
    checks.that(all(verifies(OLD, *request) and "cloudevents-batch" in request[0]["Content-Type"]
                    for request in receiver.requests), "batches are signed and typed")


def skip_in_batch(checks, place):
    receiver = Receiver(lambda body: (500 if b"c/k3" in body else 200, {}))
    script = place.write("later.sh", "if grep -q c/k3; then exit 75; fi\n")
    node = new_node(place, "skip").configure(
        section("sink", "hook", driver="webhook", url=receiver.url, batch=5),
        section("sink", "run", driver="exec", command=f"/bin/sh {script}")).start()
    node.must("txn", "s", data="".join(
        json.dumps({"op": "put", "collection": "c", "key": f"k{i}", "value": 1}) + "\n"
        for i in range(8)))
    for name in ("hook", "run"):
        wait(lambda n=name: node.json("connector", "skip", n).code == 0)
        checks.equal([x["key"] for x in wait(lambda n=name: node.dead_letters(n))], ["k3"],
                     f"{name} skips the event that fails by itself")
    wait(lambda: node.connector("hook")["processed"] == 7)
    checks.equal([[event["data"]["key"] for event in json.loads(body)]
                  for _, body in receiver.requests if b"c/k3" not in body],
                 [["k0"], ["k1"], ["k2"], ["k4", "k5", "k6", "k7"]], "batches resume after it")


def retry_after(checks, place):
    script = iter([lambda: (429, {"Retry-After": 1}),
                   lambda: (503, {"Retry-After": email.utils.formatdate(time.time() + 2,
                                                                        usegmt=True)}),
                   lambda: (500, {"Retry-After": "soon"}), lambda: (200, {})])
    receiver = Receiver(lambda _: next(script)())
    node = new_node(place, "retry").configure(
        section("sink", "hook", driver="webhook", url=receiver.url)).start()
    node.must("put", "s", "c", "k", "v")
    checks.that(wait(lambda: node.connector("hook")["processed"] == 1), "the event is delivered")
    times = receiver.times
    checks.that(min(times[1] - times[0], times[2] - times[1]) > 0.9, "no retry is early", times)
    checks.equal(len({headers["webhook-id"] for headers, _ in receiver.requests}), 1, "one id")
    checks.that("webhook-signature" not in receiver.requests[0][0], "no secret, no signature")


def responses(checks, place):
    other = Receiver()
    receiver = Receiver(lambda body: (json.loads(body)["status"], {"Location": other.url}))
    for statuses, wanted in (((200, 202), (0, ["ack"])), ((400, 413, 422), (0, ["reject"])),
                             ((410,), (2, [])), ((307, 401, 404, 429, 500), (1, []))):
        for status in statuses:
            code, lines, _ = drive([{"id": "e", "status": status}], url=receiver.url,
                                   env={**os.environ, "http_proxy": other.url, "no_proxy": ""})
            checks.equal((code, [next(iter(line)) for line in lines]), wanted, f"status {status}")
    events = [{"id": f"e{i}", "status": status} for i, status in enumerate([200] * 5 + [500])]
    checks.equal(drive(events, url=receiver.url)[1][-1], {"ack": "e4"}, "a failure loses no ack")
    checks.equal(other.requests, [], "neither a redirect nor a proxy gets a loopback request")
    silent = Receiver(lambda _: threading.Event().wait())
    code, _, text = drive(url_file=place.write("url", silent.url + "/hidden"), timeout="100ms")
    checks.that(code == 1 and "time" in text.lower() and "hidden" not in text, "a timeout", text)
    drive([{"id": f"e{i}", "data": "x" * size} for i, size in enumerate([400000] * 3 + [5 << 20])],
          url=other.url, batch=9, headers_file=place.write("type", "content-type: text/json"))
    checks.equal([(len(json.loads(body)), headers["content-type"], "Content-Type" in headers)
                  for headers, body in other.requests],
                 [(count, "text/json", False) for count in (2, 1, 1)], "large events end a batch")


def private_ca(checks, place):
    server, client = place.certificate("server"), place.certificate("client")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=client[0])
    tls.load_cert_chain(*server)
    tls.verify_mode = ssl.CERT_REQUIRED
    url = Receiver(tls=tls).url
    own = {"cert_file": client[0], "key_file": client[1]}
    checks.equal(drive(url=url, ca_file=server[0], **own), (0, [{"ack": "e"}], ""), "mutual TLS")
    checks.equal(drive(url=url, ca_file=server[0])[:2], (1, []), "no client certificate")
    for wrong in ({"url": url}, {"url": url, "ca_file": client[0]},
                  {"url": url.replace("127.0.0.1", "localhost"), "ca_file": server[0]}):
        code, _, text = drive(**wrong, **own)
        checks.that(code == 1 and "ca_file" in text, f"{wrong} is not trusted", text)


def settings(checks, place):
    """A check only parses, so nothing is contacted."""
    receiver = Receiver()
    url = receiver.url
    cases = [({}, "url"), ({"url": url[7:]}, "malformed"), ({"url": "ftp" + url[4:]}, "https"),
             ({"url": url.replace(".1:", ".1.invalid:")}, "https"),
             ({"url": url.replace("//", "//me:hidden@")}, "credentials"),
             ({"url": url, "batch": 0}, "batch"), ({"url": url, "timeout": 0}, "timeout"),
             ({"url": url, "secret": "hidden"}, "secret"),
             ({"url": url, "ca_file": place.write("ca", "x")}, "https")]
    for key, texts in (("secret_file", ["hidden", "# none", f"{OLD}\n" * 3, OLD + "!hidden",
                                        OLD + "éé"]),
                       ("headers_file", ["hidden", "A: \x01hidden", "Webhook-Id: hidden"])):
        cases += [({"url": url, key: place.write(f"{key}{i}", text)}, key)
                  for i, text in enumerate(texts)]
    for given, word in cases:
        code, _, text = drive(check=True, **given)
        checks.that(code == 2 and word in text and "hidden" not in text, f"{given} fails", text)
    checks.equal((drive(check=True, url=url), receiver.requests), ((0, [], ""), []), "a good check")


def test(checks):
    with Place("webhook") as place:
        concurrently(checks, [signatures_and_rotation, poison_in_batch, retry_after, responses,
                              skip_in_batch, private_ca, settings], place)


if __name__ == "__main__":
    main(test)
