# SPDX-License-Identifier: Apache-2.0
"""A bucket in memory that counts requests, and lets a test decide whose request runs next."""

import email.utils
import http.server
import os
import re
import signal
import subprocess
import threading
import time
import urllib.parse

from sharers import Machine
from support import MESHNODE

URL = "s3://team/data"


def spare_of(name):
    return "spare/" + name.replace("/", "-")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def date_time_string(self, timestamp=None):
        return self.server.date()

    def serve(self):
        bucket, url = self.server, urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        name = query.get("prefix", url.path).partition("data/")[2]
        verb = "VERSIONS" if "versions" in query else "LIST" if "prefix" in query else self.command
        actor = bucket.actors.get(re.search(r"Credential=(\w+)", self.headers["Authorization"])[1])
        with bucket.changed:
            if len(body) < size or (actor and verb != "VERSIONS" and not actor.admit(verb, name)):
                raise ConnectionError
            code, headers, data = bucket.execute(verb, name, body, self.headers.get("Range"))
            bucket.requests.append((verb, name, len(body) + len(data)))
        self.send_response(code)
        for header in {**headers, "ETag": '"0"', "Content-Length": str(len(data))}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_DELETE = serve


class Bucket(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, place):
        super().__init__(("127.0.0.1", 0), Handler)
        self.place, self.objects, self.requests, self.actors = place, {}, [], {}
        self.ahead_s, self.dates = 0, {}
        self.is_read_only, self.archived = False, set()
        self.changed = threading.Condition()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        for actor in self.actors.values():
            actor.kill()
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        pass  # A client was killed.

    def date(self):
        return email.utils.formatdate(time.time() + self.ahead_s, usegmt=True)

    def execute(self, verb, name, body, wanted):
        if verb in ("LIST", "VERSIONS"):
            root, item, more = ("ListBucketResult", "Contents", "") if verb == "LIST" else (
                "ListVersionsResult", "Version",
                "<VersionId>null</VersionId><IsLatest>true</IsLatest>")
            items = "".join(f"<{item}><Key>data/{key}</Key><Size>{len(self.objects[key])}</Size>"
                            f"<StorageClass>{'GLACIER' if key in self.archived else 'GLACIER_IR'}"
                            f"</StorageClass>{more}</{item}>" for key in sorted(self.names(name)))
            return 200, {}, f"<{root}><IsTruncated>false</IsTruncated>{items}</{root}>".encode()
        if verb != "GET" and self.is_read_only:
            return 403, {}, b"<Error><Code>AccessDenied</Code></Error>"
        if verb == "PUT":
            self.objects[name], self.dates[name] = body, self.date()
            return 200, {}, b""
        if verb == "DELETE":
            self.objects.pop(name, None)
            return 204, {}, b""
        if name not in self.objects:
            return 404, {}, b"<Error><Code>NoSuchKey</Code></Error>"
        if name in self.archived:
            return 403, {}, b"<Error><Code>InvalidObjectState</Code></Error>"
        first, last = map(int, re.findall(r"\d+", wanted))
        data, size = self.objects[name][first:last + 1], len(self.objects[name])
        return 206, {"Content-Range": f"bytes {first}-{first + len(data) - 1}/{size}",
                     "Last-Modified": self.dates.get(name, "")}, data

    def names(self, prefix):
        return [name for name in self.objects if name.startswith(prefix)]

    def lose(self, names):
        """Deletes objects together with their spares."""
        for name in names:
            del self.objects[name]
            self.objects.pop(spare_of(name), None)

    def size(self, prefix="packs/"):
        return sum(len(self.objects[name]) for name in self.names(prefix))

    def traffic(self, verb, prefix="packs/"):
        """Returns the number and the bytes of such requests, and starts to count again."""
        sizes = [size for did, name, size in self.requests
                 if did == verb and name.startswith(prefix)]
        self.requests.clear()
        return len(sizes), sum(sizes)

    def machine(self, name):
        machine = Machine(self.place, name)
        machine.env = {key: value for key, value in machine.env.items() if key[:4] != "AWS_"} | {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.server_port}", "AWS_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": "free", "AWS_SECRET_ACCESS_KEY": "secret",
            "AWS_EC2_METADATA_DISABLED": "true"}
        return machine


class Actor:
    """A command whose requests wait until the test lets them pass."""

    def __init__(self, bucket, machine, *words):
        self.changed, self.waiting, self.passing = bucket.changed, [], None
        self.code, self.errors, self.words = None, "", words
        name = f"actor{len(bucket.actors)}"
        bucket.actors[name] = self
        self.process = subprocess.Popen(
            [MESHNODE, *words], cwd=machine.home, env=machine.env | {"AWS_ACCESS_KEY_ID": name},
            stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, start_new_session=True)
        self.watcher = threading.Thread(target=self.watch, daemon=True)
        self.watcher.start()

    def watch(self):
        self.errors = self.process.communicate()[1]
        with self.changed:
            self.code = self.process.returncode
            self.changed.notify_all()

    def admit(self, verb, name):
        request = [f"{verb} {name}"]
        self.waiting.append(request)
        self.changed.notify_all()
        self.changed.wait_for(lambda: self.passing is request or self.code is not None)
        self.passing = None
        self.changed.notify_all()
        return self.code is None

    def run(self, count=10 ** 6, until="never"):
        """Passes requests up to one that starts with `until`. False once it has ended."""
        with self.changed:
            for left in range(count, -1, -1):
                assert self.changed.wait_for(
                    lambda: self.code is not None or (self.waiting and not self.passing), 120)
                if self.code is not None or not left or self.waiting[0][0].startswith(until):
                    break
                self.passing = self.waiting.pop(0)
                self.changed.notify_all()
            return self.code is None

    def kill(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.watcher.join(60)
