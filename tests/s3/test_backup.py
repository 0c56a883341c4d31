# SPDX-License-Identifier: Apache-2.0
"""Backups go to a real S3 server and come back. One that is interrupted leaves no object, and none
replaces an earlier one. An unprotected node needs --plaintext."""

import dataclasses
import os
import signal
import subprocess
import threading

import s3_kit
from s3_kit import MIB, WAIT_SECONDS, children, ended, noise, support
from s3_proxy import error

DATA = noise(17 * MIB)  # More than one part.


class Source:
    """A node with one large file."""

    def __init__(self, case, *options):
        self.case = case
        self.node = case.place.node(f"{case.name}/source")
        self.variables = {"AWS_MAX_ATTEMPTS": 2}
        for words in (("init", *options), ("space", "create", "s"),
                      ("collection", "s", "c", "--type", "register"),
                      ("put", "s", "c", "k", "--file", case.file(DATA))):
            case.equal(self.run(*words, *options[-2:]).code, 0, words[0])

    def run(self, *words, folder=None):
        return support.command(folder or self.node.folder, "--json", *words, seconds=WAIT_SECONDS,
                               cwd=self.case.folder, env=self.case.environment(**self.variables))

    def url(self, name):
        return self.case.server.url(self.case.key(name))

    def backup(self, name):
        return self.run("backup", self.url(name), "--content", "--plaintext")

    def held(self, name):
        """A backup whose second part waits at the returned gate, and the ids of its children.
        The first part is stored by then, because one that lands after an abort can outlive it."""
        gate, stored = self.case.gate(), threading.Event()
        unused = [gate]

        def rule(request):
            if request.query.get("partNumber") == "1":
                response = request.forward()
                stored.set()
                return response
            return unused.pop()(request) if unused and "partNumber" in request.query else None
        self.case.proxy.rule = rule
        process = subprocess.Popen(
            [support.MESHNODE, "-d", self.node.folder, "backup", self.url(name), "--content",
             "--plaintext"], env=self.case.environment(**self.variables), stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL)
        self.case.callback(process.kill)
        gate.wait()
        assert stored.wait(WAIT_SECONDS)
        return process, gate, children(process.pid)

    def restores(self, name, *options):
        folder, copy = self.case.folder / f"restored-{name}", self.case.folder / f"{name}.copy"
        answer = self.run("restore", self.url(name), *options, folder=folder)
        self.run("get", "s", "c", "k", "--file", copy, *options, folder=folder)
        self.case.checks.that(copy.exists() and copy.read_bytes() == DATA, name, answer)

    def refuses(self, answer, text):
        self.case.checks.that(answer.code > 0 and answer.out == "" and text in answer.err
                              and answer.err.count('"error"') == 1
                              and s3_kit.s3_servers.SECRET_KEY not in answer.err, text, answer)

    def left_nothing(self, name):
        key, server = self.case.key(name), self.case.server
        self.case.equal((server.list(key), server.uploads(key)), ({}, 0), f"the remains of {name}")


def round_trips(case):
    source = Source(case)
    source.refuses(source.run("backup", source.url("x")), "--plaintext")
    source.refuses(source.run("backup", source.url(""), "--plaintext"), "names no object")
    case.equal("has no effect" in source.run("backup", "/dev/null", "--plaintext").err, True,
               "a warning without a bucket")
    source.refuses(source.run("bundle", "create", "s", source.url("x")), "only 'backup'")
    source.refuses(source.run("backup", f"s3://id:{s3_kit.s3_servers.SECRET_KEY}@bucket/x",
                              "--plaintext"), "credentials")
    case.equal(case.proxy.requests, [], "a refused backup sends nothing")
    for name in ("direct", "running"):
        report = source.backup(name).one()
        stored = case.server.get(case.key(name))
        case.equal((report.get("file"), report.get("bytes")), (source.url(name), len(stored)), name)
        source.refuses(source.backup(name), "another name")
        case.equal(case.server.get(case.key(name)), stored, "the earlier backup")
        case.proxy.inject(*[lambda r: dataclasses.replace(r.forward(), cut=MIB // 2)] * 4)
        source.restores(name)
        for method in ("PUT", "POST"):  # A part fails, or the completion does.
            case.proxy.rule = lambda request, method=method: (
                error(403, "AccessDenied")
                if request.method == method and "uploadId" in request.query else None)
            source.refuses(source.backup("denied"), "s3:PutObject")
            source.left_nothing("denied")
        case.proxy.inject()
        if name == "direct":
            case.equal(source.node.start(), True, "the node starts, without credentials")

    target = case.folder / "target"
    source.refuses(source.run("restore", source.url("absent"), folder=target), "has no object")
    case.proxy.rule = lambda r: error(500, "InternalError") if "if-match" in r.headers else None
    source.refuses(source.run("restore", source.url("direct"), folder=target), "InternalError")
    case.equal(list(target.glob("*")), [], "a failed restore leaves nothing")


def encrypted(case):
    secret = "--secret-file", case.file(os.urandom(32))
    secret[1].chmod(0o600)
    source = Source(case, "--encrypt", "--cost", "minimal", *secret)
    case.equal(source.run("backup", source.url("x"), "--content", *secret).code, 0, "the backup")
    case.equal(DATA[MIB:MIB + 32] in case.server.get(case.key("x")), False, "only ciphertext")
    source.restores("x", *secret)
    source.refuses(source.run("backup", source.url("locked")), "secret")
    source.left_nothing("locked")


def incomplete(case):
    source, work = Source(case), case.folder / "work"
    work.mkdir()
    (work / "open").write_bytes(b"old" * 100)
    source.run("folder", "add", "s", work)
    case.equal(source.run("folder", "sync", "s").code, 0, "the first version")
    with open(work / "open", "r+b", buffering=0) as file:
        file.write(b"new")
        case.equal(source.backup("x").code, 6, "a file is being rewritten")
    source.restores("x")


def kills(case):
    source = Source(case)
    process, gate, pids = source.held("parent")
    process.kill()
    process.wait()
    case.equal(support.until(lambda: all(map(ended, pids)), WAIT_SECONDS), True, "children end")
    source.left_nothing("parent")

    process, gate, pids = source.held("group")
    for pid in (*pids, process.pid):
        os.kill(pid, signal.SIGTERM)
    process.wait()
    case.equal(support.until(lambda: all(map(ended, pids)), WAIT_SECONDS), True, "after SIGTERM")
    source.left_nothing("group")

    process, gate, pids = source.held("child")
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    case.equal(process.wait(WAIT_SECONDS), 0, "a backup survives the loss of its children")

    process, gate, _ = source.held("server")
    case.server.kill()
    gate.opened.set()
    case.equal((process.communicate()[0], process.returncode), (b"", 4), "a lost server")
    case.server.start()
    case.equal(case.server.list(case.key("server")), {}, "it leaves no object")
    case.equal(source.backup("server").code, 0, "the name is still free")
    source.restores("child")


def test(checks):
    s3_kit.run(checks, [round_trips, encrypted, incomplete], [kills])


if __name__ == "__main__":
    support.main(test)
