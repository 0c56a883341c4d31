# SPDX-License-Identifier: Apache-2.0
"""Minimal clients for a node's S3 and Hub endpoints."""

import hashlib
import hmac
import http.client
import os
import time
import urllib.parse
import xml.etree.ElementTree as ElementTree

from http_support import Reply

SECONDS = 180


def escape(text, safe="/"):
    return urllib.parse.quote(os.fsencode(str(text)), safe=safe)


def error_of(reply):
    return reply.status, reply.status >= 400 and ElementTree.fromstring(reply.body).findtext("Code")


class Gateway:
    def __init__(self, url, keys):
        self.url, self.host, self.keys = url, url.partition("//")[2], keys

    @classmethod
    def of(cls, node, name="client-", *options):
        """A client of a running node, with a new token."""
        keys = node.json("token", "create", name, "--role", "read", "--s3", *options).one()
        return cls([said["http"] for said in node.said if "http" in said][-1], keys)

    def sign(self, method, path, query=(), expires=None, age=0):
        """Returns the target and the headers. With `expires`, the target is presigned."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - age))
        scope, algorithm = f"{now[:8]}/us-east-1/s3/aws4_request", "AWS4-HMAC-SHA256"
        credential = f"{self.keys['access_key_id']}/{scope}"
        query, headers = dict(query), {"host": self.host}
        if expires:
            query |= {"X-Amz-Algorithm": algorithm, "X-Amz-Credential": credential,
                      "X-Amz-Date": now, "X-Amz-Expires": expires, "X-Amz-SignedHeaders": "host"}
        else:
            headers |= {"x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
        query = "&".join(f"{name}={escape(value, '')}" for name, value in sorted(query.items()))
        canonical = "\n".join([method, escape(path), query, *map(":".join, headers.items()), "",
                               ";".join(headers), "UNSIGNED-PAYLOAD"])
        text = f"{algorithm}\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
        key = f"AWS4{self.keys['secret_access_key']}".encode()
        for part in [*scope.split("/"), text]:
            key = hmac.digest(key, part.encode(), "sha256")
        if expires:
            return f"{escape(path)}?{query}&X-Amz-Signature={key.hex()}", headers
        return f"{escape(path)}?{query}", {**headers, "authorization": (
            f"{algorithm} Credential={credential}, SignedHeaders={';'.join(headers)}, "
            f"Signature={key.hex()}")}

    def open(self, target, headers=(), method="GET"):
        client = http.client.HTTPConnection(self.host, timeout=SECONDS)
        client.request(method, target, headers={**dict(headers), "Connection": "close"})
        return client.getresponse()

    def s3(self, path, query=(), headers=(), method="GET", **signing):
        target, signed = self.sign(method, path, query, **signing)
        return Reply(self.open(target, signed | dict(headers), method))

    def hub(self, path, method="GET", headers=()):
        """Also checks that huggingface_hub would raise any refusal, and not use its cache."""
        reply = Reply(self.open("/hf/" + path, {"Authorization": f"Bearer {self.keys['token']}",
                                                **dict(headers)}, method))
        is_api = path.startswith("api/")
        if reply.status >= 400 and reply.status != 501 and (
                "/revision/" in path or "/tree/" in path if is_api else method == "HEAD"):
            assert reply.headers["X-Error-Code"] in ("RevisionNotFound", "EntryNotFound"), path
            assert reply.status < 500 or not is_api, path
        return reply

    def pages(self, bucket, prefix, delimiter="", after="", count=1000, version=2):
        """Yields lists of keys with their sizes. A common prefix has the size None."""
        def name(item, tag):
            return urllib.parse.unquote_plus(item.findtext("{*}" + tag), errors="surrogateescape")

        query = {"prefix": prefix, "delimiter": delimiter, "max-keys": count,
                 "encoding-type": "url"}
        query |= {"list-type": 2, "start-after": after} if version == 2 else {"marker": after}
        while True:
            reply = self.s3(f"/{bucket}", query)
            assert reply.status == 200, (query, reply)
            page = ElementTree.fromstring(reply.body)
            items = [(name(item, "Key"), int(item.findtext("{*}Size")))
                     for item in page.iterfind("{*}Contents")]
            items += [(name(item, "Prefix"), None) for item in page.iterfind("{*}CommonPrefixes")]
            assert len(items) <= count
            yield sorted(items, key=lambda item: os.fsencode(item[0])) if delimiter else items
            if page.findtext("{*}IsTruncated") == "false":
                return
            query |= ({"continuation-token": name(page, "NextContinuationToken")} if version == 2
                      else {"marker": name(page, "NextMarker")})

    def list(self, *given, **named):
        return [item for page in self.pages(*given, **named) for item in page]

    def tree(self, path):
        """Yields the entries of all pages of a repository's tree."""
        while path:
            reply = self.hub(path)
            assert reply.status == 200, (path, reply)
            yield from reply.json()
            path = reply.headers.get("Link", "").removeprefix(f"<{self.url}/hf/").split(">")[0]
