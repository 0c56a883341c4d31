# SPDX-License-Identifier: Apache-2.0
"""An erasure in a cold tier leaves no version behind, an unreadable or locked object stops only
itself, and no command takes an s3:// URL for a path. The bucket is a stand-in with versioning."""

import contextlib
import os
import sys

from s3_kit import WAIT_SECONDS, noise, s3_servers, support
from s3_providers import Amazon
from s3_proxy import Proxy, error


class Hub(contextlib.ExitStack):
    """Has the files a, b and c only in the bucket, each in an object of its own."""

    def __init__(self, checks):
        super().__init__()
        self.checks, self.bucket, self.fault = checks, Amazon(), lambda _: None
        self.place = self.enter_context(support.Place("objects"))
        self.proxy = self.enter_context(Proxy(0))
        self.proxy.rule = lambda request: self.fault(request) or self.bucket(request)
        os.environ.update(s3_servers.Minio().environment(self.proxy.endpoint), AWS_MAX_ATTEMPTS="1")
        self.node, self.objects = self.place.node("hub"), {}
        for line in ("space create s", "collection s c --type register",
                     "init --cold-tier s3://lake/hub"):
            self.does(line)
        for key in "abc":
            self.add(key)
        self.does("content clean s --cache")

    def run(self, line):
        return support.command(self.node.folder, *line.split(), seconds=WAIT_SECONDS,
                               cwd=self.place.path(""))

    def does(self, line):
        answer = self.run(line)
        self.checks.that(answer.code == 0, line, answer)

    def fails(self, line, *texts):
        answer = self.run(line)
        self.checks.that(answer.code > 0 and all(one in answer.err for one in texts), line, answer)

    def put(self, key):
        """Without the URL, the command begins no upload that its exit would cut off."""
        url = f"{self.node.folder}/cold.url"
        self.place.write("in", noise(100_000, key))
        os.rename(url, url + ".hidden")
        self.does(f"put s c {key} --content --file in")
        os.rename(url + ".hidden", url)

    def add(self, key):
        before = self.bucket.kept()
        self.put(key)
        self.does("content flush s")
        self.objects[key], = (name for name in self.bucket.kept() - before
                              if len(self.bucket.current(name)) > 100_000)

    def reads(self, key):
        answer = self.run(f"get s c {key}")
        self.checks.that(answer.raw == noise(100_000, key), f"reads {key}", answer.err)

    def keeps(self, keys):
        self.checks.equal("".join(key for key, name in self.objects.items()
                                  if name in self.bucket.kept()), keys, "the files with versions")

    def rejects(self, method, key, response):
        """Returns the name that messages must have."""
        name = self.objects[key]
        self.fault = lambda r: response if r.method == method and name in r.target else None
        return name.rpartition("/")[2]

    def restore(self, option=""):
        self.does(f"backup saved {option}")
        self.node = self.place.node("restored")
        self.does("restore saved")
        self.does("init --cold-tier s3://lake/hub")


def delete_markers(hub):
    for key in "ab":
        hub.bucket.store(hub.objects[key], None)
    hub.does("erase s c a")
    hub.keeps("bc")  # The operator can still recover b.
    hub.fault = lambda r: error(403, "AccessDenied") if "versions" in r.query else None
    hub.fails("space leave s --erase --force", "s3:ListBucketVersions")
    name = hub.rejects("DELETE", "c", error(403, "ObjectLocked"))
    assert hub.node.start()
    support.until(lambda: hub.objects["b"] not in hub.bucket.kept(), WAIT_SECONDS)
    hub.keeps("c")
    hub.checks.that("cold" in hub.run("doctor").out, f"doctor warns while {name} remains")
    hub.fault = lambda _: None
    support.until(lambda: not hub.bucket.kept(), WAIT_SECONDS)
    hub.checks.equal(hub.bucket.kept(), set(), "the remains of an erased space")


def unknown_versions(hub):
    hub.bucket.store(hub.objects["a"], None)
    hub.fails("backup saved", "damaged or missing")
    hub.restore("--anyway")
    hub.does("erase s c a")
    hub.keeps("bc")


def unreadable(hub):
    for status, code, text in ((403, "AccessDenied", "s3:GetObject"), (500, "InternalError", "500"),
                               (403, "InvalidObjectState", "archived")):
        name = hub.rejects("GET", "a", error(status, code))
        hub.fails("get s c a", name, text)
    assert hub.node.start()
    hub.fails("get s c a", name, "archived")
    hub.reads("b")
    hub.fails("content verify s", name, "archived")
    hub.add("d")
    hub.does("erase s c b")
    hub.checks.that(name in hub.run("doctor").out, "doctor names the object", hub.run("doctor"))
    hub.does("erase s c a")
    hub.keeps("cd")


def archived_after_restore(hub):
    name = hub.rejects("GET", "b", error(403, "InvalidObjectState"))
    hub.restore()
    hub.reads("a")
    hub.reads("c")
    hub.add("d")
    hub.fails("erase s c b", name, "archived")
    hub.fault = lambda _: None
    hub.does("content flush s")
    hub.keeps("acd")


def shared_object(hub):
    before = hub.bucket.kept()
    for key in "xy":
        hub.put(key)
    hub.does("content flush s")
    hub.does("content clean s --cache")
    hub.objects["x"], = (name for name in hub.bucket.kept() - before
                         if len(hub.bucket.current(name)) > 200_000)
    name = hub.rejects("GET", "x", error(403, "InvalidObjectState"))
    hub.fails("backup whole --content", name, "archived")
    hub.fails("erase s c x", name, "archived")
    hub.fails("erase s c a", name, "archived")  # The earlier erasure is still pending.
    hub.keeps("bcx")
    hub.fault = lambda _: None
    hub.does("content flush s")
    hub.keeps("bc")
    hub.reads("y")


def archived_key(hub):
    def archived(request):
        is_old = request.method == "GET" and hub.bucket.current(key) is old
        return error(403, "InvalidObjectState") if is_old and key in request.target else None

    key = min(hub.bucket.kept(), key=len)  # Markers and data have longer names.
    old, hub.fault = hub.bucket.current(key), archived
    hub.reads("a")
    hub.add("d")
    hub.checks.that(hub.bucket.current(key) is not old, "the key is written again")


def urls(hub):
    os.makedirs(hub.place.path("s3:/lake/x"))
    hub.place.write("conf", b"[node]\ncontent_path = s3://lake/x\n")
    for line in ("init --content-path s3://lake/x", "get s c a --file s3://lake/x/y",
                 "folder add s s3://lake/x", "import s c s3://lake/x/y.csv", "push s3://lake/x",
                 "backup S3://lake/x/y", "backup s3:/lake/x/y", "config check conf"):
        hub.fails(line, "local path")
    hub.does("put s c s3://lake/key s3://lake/value")
    hub.checks.equal(os.listdir(hub.place.path("s3:/lake/x")), [], "local files")


def test(checks):
    for case in (delete_markers, unknown_versions, unreadable, archived_after_restore, archived_key,
                 shared_object, urls):
        if any(word in case.__name__ for word in sys.argv[1:] or [""]):
            with Hub(checks) as hub:
                case(hub)


if __name__ == "__main__":
    support.main(test)
