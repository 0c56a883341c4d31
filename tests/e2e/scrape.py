# SPDX-License-Identifier: Apache-2.0
"""Starts nodes with a metrics listener, and reads it."""

import http.client
import urllib.parse


def get(url, path, **headers):
    """Returns the status, media type and text of a response."""
    link = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=60)
    try:
        link.request("GET", path, headers=headers)
        response = link.getresponse()
        return response.status, response.getheader("Content-Type"), response.read().decode()
    finally:
        link.close()


def url_of(node, listener="metrics"):
    return next(line[listener] for line in node.said if listener in line)


def start(node, *extra, peers=()):
    assert node.start(peers=[peer.address() for peer in peers], extra=["--metrics", "0", *extra])


def must(node, *words, **more):
    answer = node.run(*words, **more)
    assert answer.code == 0, (words, answer)
    return answer.out.strip()


def samples(node):
    """Maps each series, without the prefix of its name, to its value."""
    lines = get(url_of(node), "/metrics")[2].split("\n")
    pairs = [line.rsplit(" ", 1) for line in lines if line.startswith("meshsync_")]
    assert len(dict(pairs)) == len(pairs), "a series is repeated"
    return {name.removeprefix("meshsync_"): float(value) for name, value in pairs}
