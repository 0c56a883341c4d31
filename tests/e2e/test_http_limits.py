#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every route of the API, of S3 and of the Hub answers at and beyond each limit of size. The routes
and their parameters come from /openapi.json, so a new route is tested without a change here."""

import http.client
import json
import os
import urllib.parse
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from gateway_support import Gateway, escape
from http_support import Api, C, Reply, S, quote, status_of
from support import Checks, Place, main

MIB = 1 << 20
HEADERS_MAX = 16 << 10
# The limits of names, versions, keys, notes, paths and listed names.
TEXT_LIMITS = (64, 252, 480, 1024, 4096, 4608)
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
EXISTING = {"space": "s", "collection": "r", "key": "k", "name": "k", "connector": "k"}
HUB_ROUTES = ("api/datasets/{0}/{1}", "api/datasets/{0}/{1}/revision/{2}",
              "api/datasets/{0}/{1}/tree/{2}/{3}", "api/datasets/{0}/{1}/refs",
              "api/datasets/{0}/{1}/auth-check", "datasets/{0}/{1}/resolve/{2}/{3}")
PATHS_INFO = "/hf/api/datasets/s/r/paths-info/k"
S3_PARAMETERS = ("prefix", "delimiter", "max-keys", "encoding-type", "marker", "start-after",
                 "continuation-token", "response-content-type", "response-content-disposition")


def texts() -> Iterator[str]:
    """The wide characters show whether a message cuts a name within a character."""
    for limit in TEXT_LIMITS:
        yield from ("x" * limit, "x" * (limit + 1))
    yield from ("9" * 25, "\u56fe" * 22, "\u56fe" * 1400, "x/" * 2400, "x" * (HEADERS_MAX - 900))


def message_of(reply: Reply) -> str:
    if reply.headers["Content-Type"] == "application/xml":
        return ElementTree.fromstring(reply.body).findtext("Message") or ""
    error = json.loads(reply.body.decode())["error"]
    return error if isinstance(error, str) else error["message"]


def answers(checks: Checks, what: str, ask: Callable[[], Reply], *allowed: int) -> None:
    """The node answers, and explains a refusal. Status 500 would blame the node for the input."""
    try:
        reply = ask()
        good = reply.status in allowed if allowed else reply.status != 500
        checks.that(good and (reply.status < 400 or message_of(reply) != ""), what, reply)
    except (OSError, ValueError, http.client.HTTPException, ElementTree.ParseError) as error:
        checks.that(False, what, repr(error))


def routes(api: Api) -> Iterator[tuple[str, str, dict[str, Any]]]:
    for path, methods in api.get("/openapi.json").json()["paths"].items():
        for method, route in methods.items():
            yield method.upper(), path, route


def api_texts(api: Api) -> None:
    def ask(method: str, target: str, body: bytes | None, headers: dict[str, str]) -> Reply:
        response = api.open(method, target, body, headers)
        if "event-stream" in response.headers["Content-Type"]:
            response.length = 0  # It would never end.
            response.chunked = False
        return Reply(response)

    for method, path, route in routes(api):
        body = b"1" if "requestBody" in route else None
        for parameter in route.get("parameters", ()):
            name, where = parameter["name"], parameter["in"]
            for text in texts():
                target = path.format(**EXISTING | ({name: quote(text)} if where == "path" else {}))
                target += f"?{name}={quote(text)}" if where == "query" else ""
                headers = {name: quote(text)} if where == "header" else {}
                answers(api.checks, f"{method} {path}: {name} is {len(text)} of {text[:2]}",
                        partial(ask, method, target, body, headers))


def body_limit(path: str, route: dict[str, Any]) -> int | None:
    if "requestBody" not in route:
        return 0
    return None if "/files/" in path else 4 * MIB if "{key}" in path else 16 * MIB


def bodies(api: Api, method: str, target: str, limit: int) -> None:
    """A body of unknown length is counted as it arrives, and any other is refused by its header."""
    what = f"{method} {target} with a body"
    refusal = 413 if limit > 0 else 400
    if limit > 0:
        answers(api.checks, f"{what} at its limit", partial(api.ask, method, target, b"1" * limit))
    for body in b"1" * (limit + 1), iter([b"1" * limit, b"1"]):
        answers(api.checks, f"{what} beyond it", partial(api.ask, method, target, body), refusal)
    with api.send(f"{method} {target}", f"Content-Length: {1 << 62}\r\n\r\n") as sock:
        api.checks.equal(status_of(sock), refusal, f"{what} that is only announced")


def headers(api: Api, method: str, target: str) -> None:
    answers(api.checks, f"{method} {target} with long headers",
            partial(api.ask, method, target, None, {"X-Long": "x" * HEADERS_MAX}), 431)
    query = "&".join(f"p{number}=1" for number in range(49))
    answers(api.checks, f"{method} {target} with 49 parameters",
            partial(api.ask, method, f"{target}?{query}"), 400)


def api_sizes(api: Api) -> None:
    for method, path, route in routes(api):
        target, limit = path.format(**EXISTING), body_limit(path, route)
        headers(api, method, target)
        if limit is not None:
            bodies(api, method, target, limit)
    for size in 4 * MIB, 16 * MIB + 1:
        data = os.urandom(size)
        api.put(f"{C}/r/files/large", data)
        api.checks.that(api.get(f"{C}/r/files/large").body == data, "a file has no limit")


def with_each(parts: tuple[str, ...], text: str) -> Iterator[tuple[str, ...]]:
    for index in range(len(parts)):
        yield (*parts[:index], text, *parts[index + 1:])


def gateway_texts(checks: Checks, client: Gateway) -> None:
    for text in texts():
        what = f"{len(text)} of {text[:2]}"
        for parts in with_each(("s", "r", "k", "k"), text):
            for route in HUB_ROUTES:
                answers(checks, f"{route} with {what}",
                        partial(client.hub, route.format(*map(escape, parts))))
            answers(checks, f"an object with {what}",
                    partial(client.s3, "/{0}/{2}/{1}/{3}".format(*parts)))
        for name in "recursive", "limit", "cursor":
            answers(checks, f"a tree whose {name} is {what}",
                    partial(client.hub, f"api/datasets/s/r/tree/k?{name}={escape(text)}"))
        for name in S3_PARAMETERS:
            for path, query in ("/s", {}), ("/s", {"list-type": 2}), ("/s/k/r/k", {}):
                answers(checks, f"{path} whose {name} is {what}",
                        partial(client.s3, path, query | {name: text}))
        for name in "Range", "If-Match", "If-None-Match", "If-Range", "If-Unmodified-Since":
            given = {name: escape(text)}
            answers(checks, f"{name} of {what}", partial(client.s3, "/s/k/r/k", (), given))
            answers(checks, f"{name} of {what} at the Hub",
                    partial(client.hub, "datasets/s/r/resolve/k/k", "GET", given))


def hub_sizes(api: Api, client: Gateway) -> None:
    def ask(paths: list[str]) -> Reply:
        form = urllib.parse.urlencode({"paths": paths}, doseq=True)
        return api.ask("POST", PATHS_INFO, form, FORM, token=client.keys["token"])

    names = ["\u56fe" * 48 + f"{number}.jpg" for number in range(9999)]
    found = ask([*names, "k"])
    api.checks.that(found.status == 200 and [item["path"] for item in found.json()] == ["k"],
                    "10,000 paths in a form of over 4 MiB are answered", found)
    answers(api.checks, "one more is refused", partial(ask, [*names, "k", "k"]), 400)
    for text in texts():
        answers(api.checks, f"a path of {len(text)} in the form", partial(ask, [text]), 200)
    bodies(api, "POST", PATHS_INFO, 16 * MIB)
    headers(api, "POST", PATHS_INFO)
    for route in HUB_ROUTES:
        target = "/hf/" + route.format("s", "r", "k", "")
        bodies(api, "GET", target, 0)
        headers(api, "GET", target)


def s3_sizes(api: Api, client: Gateway) -> None:
    for path in "/", "/s", "/s/k/r/k":
        target, signed = client.sign("GET", path)
        for size in 1, 16 * MIB + 1:
            answers(api.checks, f"{path} with a body of {size}",
                    partial(api.ask, "GET", target, b"1" * size, signed, token=""), 400)
        answers(api.checks, f"{path} with long headers",
                partial(client.s3, path, (), {"X-Long": "x" * HEADERS_MAX}), 431)
        answers(api.checks, f"{path} with 49 parameters",
                partial(client.s3, path, {f"x-amz-{number}": 1 for number in range(49)}), 400)


def longest_names(api: Api, client: Gateway) -> None:
    """A page ends with the longest name, which the address of the next page must carry."""
    folder = "/".join(["\u56fe" * 80] * 16)
    names = [f"{folder}/{letter * 230}" for letter in "ab"]
    root = os.open(api.place.folder, os.O_RDONLY)
    for part in ["deep", *folder.split("/")]:  # The whole path is too long for one system call.
        os.mkdir(part, dir_fd=root)
        parent, root = root, os.open(part, os.O_RDONLY, dir_fd=root)
        os.close(parent)
    for name in names:
        os.close(os.open(os.path.basename(name), os.O_CREAT | os.O_WRONLY, dir_fd=root))
    os.close(root)
    for words in ("folder", "add", "s", api.place.path("deep")), ("folder", "sync", "s"):
        api.checks.equal(api.node.run(*words).code, 0, " ".join(words))
    api.put(S + "/tags/deep")
    listed = client.tree("api/datasets/s/deep/tree/deep?recursive=1&limit=1")
    api.checks.equal([item["path"] for item in listed if item["type"] == "file"], names,
                     "the Hub lists them in pages")
    api.checks.equal([key for key, _ in client.list("s", "deep/deep/", count=1)],
                     [f"deep/deep/{name}" for name in names], "and so does S3")
    for name in names:
        answers(api.checks, "the Hub serves one",
                partial(client.hub, f"datasets/s/deep/resolve/deep/{escape(name)}"), 200)
        answers(api.checks, "S3 serves one", partial(client.s3, f"/s/deep/deep/{name}"), 200)


def test(checks: Checks) -> None:
    with Place("http_limits") as place:
        api = Api(checks, place)
        api.fill()
        client = Gateway.of(api.node)
        hub_sizes(api, client)
        s3_sizes(api, client)
        gateway_texts(checks, client)
        longest_names(api, client)
        api_sizes(api)
        api_texts(api)
        api.get("/v1/status")
        checks.equal(api.node.stop(), 0, "the node has survived, and stops cleanly")


if __name__ == "__main__":
    main(test)
