# SPDX-License-Identifier: Apache-2.0
"""The parts of a driver in Python that do not depend on its broker: the protocol of
docs/reference/drivers.md, and the message formats of docs/guides/connectors.md, which mirror
programs/drivers/common."""

from __future__ import annotations

import base64
import ctypes
import dataclasses
import json
import os
import re
import shutil
import signal
import sys
import threading
from codecs import BOM_UTF8
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

# The driver protocol

RETRY, FATAL = 1, 2  # Exit codes: the node starts the driver again, or waits for an operator.
LETTER_BYTES = 4 << 20  # More than a dead letter holds, so the node knows of the cut.


def fail(code: int, message: str) -> NoReturn:
    """Ends the process from any thread. The node shows the message in its status."""
    print(message, file=sys.stderr, flush=True)
    os._exit(code)


def spawn(function: Callable[[], object]) -> None:
    threading.Thread(target=function, daemon=True).start()


def to_json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def write(*lines: str) -> None:
    """Blocks under back-pressure. One thread at a time may call it."""
    data = memoryview("".join(line + "\n" for line in lines).encode())
    while data:
        data = data[os.write(sys.stdout.fileno(), data):]


def finding(kind: str, subject: str, text: str, **remedy: str) -> None:
    write(to_json({"finding": kind, "subject": subject, "text": text, **remedy}))


def utf8(data: bytes) -> str | None:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return None


def to_b64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def from_b64(text: bytes | None, alphabet: bytes = b"-_") -> bytes | None:
    try:
        return None if text is None else base64.b64decode(
            text + b"=" * (-len(text) % 4), alphabet, validate=True)
    except ValueError:
        return None


def text_or_b64(data: bytes) -> object:
    text = utf8(data)
    return {"b64": to_b64(data)} if text is None else text


class Settings:
    """Each key is read once, so that the remaining ones are unknown."""

    def __init__(self, values: dict[str, str]) -> None:
        self.unused = dict(values)

    def get(self, key: str) -> str | None:
        return self.unused.pop(key, None)

    def require(self, key: str) -> str:
        return self.get(key) or fail(FATAL, f"the setting '{key}' is required")

    def choice(self, key: str, *choices: str) -> str:
        value = self.unused.pop(key, choices[0])
        if value not in choices:
            fail(FATAL, f"invalid {key} '{value}': expected {' or '.join(choices)}")
        return value

    def path(self, key: str) -> str | None:
        path = self.get(key)
        if path is not None and not (os.path.isfile(path) and os.access(path, os.R_OK)):
            fail(FATAL, f"cannot read {key} '{path}'; check the path and its permissions")
        return path

    def secret(self, key: str) -> str | None:
        path = self.path(key)
        return path and (utf8(Path(path).read_bytes().rstrip(b"\r\n"))
                         or fail(FATAL, f"{key} '{path}' is empty or not text"))

    def done(self) -> None:
        for key in self.unused:
            fail(FATAL, f"unknown setting '{key}' for the pulsar driver")


# The message formats. Values stay JSON text, so that numbers keep all their digits.

NAME_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX = 64, 478, 4 << 20  # The store's limits.
# Together, these keep a transaction below the size that the node would commit in parts.
BATCH_BYTES, OPERATION_BYTES_MAX = 256 << 10, 7 << 20
FORWARD_BYTES_MAX = 24 << 20  # An envelope may hold the largest value several times.
TYPES = ("bytes", "json", "int", "float", "msgpack", "array", "row", "counter", "set", "map")
ATTRIBUTES = ("specversion", "id", "source", "type", "subject", "time")
DECODER = json.JSONDecoder(parse_int=len, parse_float=len, parse_constant=int)  # int refuses NaN.
MEMBER = re.compile(r'\s*[{,]\s*("(?:[^"\\]|\\.)*")\s*:\s*')


class Rejected(Exception):
    """The message or event becomes a dead letter."""


@dataclasses.dataclass
class Message:
    key: bytes | None
    body: bytes | None
    headers: dict[str, str] = dataclasses.field(default_factory=dict)


def is_json(data: bytes) -> bool:
    try:
        DECODER.decode(data.decode())
    except (ValueError, RecursionError):
        return False
    return True


def members(text: str | None) -> dict[str, str]:
    """The members of a valid JSON object, each as JSON text. Other values have none."""
    found: dict[str, str] = {}
    end = 0
    while text and (match := MEMBER.match(text, end)):
        end = DECODER.raw_decode(text, match.end())[1]
        found.setdefault(json.loads(match[1]), text[match.end():end])
    return found


def string_of(text: str | None) -> str:
    """Empty for any value but a string of valid Unicode."""
    string = str(json.loads(text)) if text and text[0] == '"' else ""
    return string if string.isascii() or not re.search(r"[\ud800-\udfff]", string) else ""


def bytes_of(text: str | None) -> bytes | None:
    """Decodes a JSON string or {"b64":...}."""
    if text and text[0] == '"':
        return b"" if text == '""' else string_of(text).encode() or None
    inner = members(text) if text and "b64" in text else {}
    coded = inner["b64"] if [*inner] == ["b64"] else ""
    return from_b64(bytes_of(coded)) if coded.startswith('"') else None


def is_writable(name: str) -> bool:
    return (0 < len(name.encode()) <= NAME_BYTES_MAX and "\0" not in name
            and not name.lower().startswith("meshsync."))


def typed_value(text: str, kind: str | None) -> dict[str, str]:
    if kind == "content":
        raise Rejected("the value refers to a file, whose bytes no broker carries")
    if kind not in (None, *TYPES):
        raise Rejected("the value has an unknown type")
    return {"value": re.sub("[\r\n]", " ", text), **({"type": to_json(kind)} if kind else {})}


def body_value(body: bytes, kind: str) -> dict[str, str]:
    if len(body) > VALUE_BYTES_MAX:
        raise Rejected("the value exceeds the store's limit of 4 MiB")
    text = utf8(body)
    # Escapes can make bytes six times as long.
    if kind == "msgpack" or (kind == "bytes" and (text is None or len(body) > BATCH_BYTES)):
        return typed_value(to_json({"b64": to_b64(body)}), None if kind == "bytes" else kind)
    if text is None and kind in ("text", "json"):
        raise Rejected("the body is not UTF-8")
    if text is None or (kind not in ("bytes", "text") and not is_json(body)):
        raise Rejected("the body is not valid JSON")
    return typed_value(to_json(text) if kind in ("bytes", "text", "json") else text,
                       None if kind in ("text", "scalar") else kind)


def expiry(text: str | None) -> dict[str, str]:
    if text is not None and not (re.fullmatch("-?[0-9]{1,19}", text) and abs(int(text)) < 1 << 63):
        raise Rejected("the expiry time is not a whole number")
    return {} if text is None else {"due_ms": str(int(text))}


def media_kind(media_type: str, body: bytes) -> str:
    name = re.split("[; ]", media_type.lower())[0]
    if name.endswith(("/json", "+json")) or (not name and is_json(body)):
        return "json"
    return "text" if name.startswith("text/") and utf8(body) is not None else "bytes"


def operation(name: str, collection: str | None, key: bytes) -> dict[str, str]:
    if collection is None:
        raise Rejected("the message is not an event of a meshsync sink; set 'collection' to "
                       "store it")
    # The node checks the exact limit, because a typed key can be shorter than its text.
    if len(key) > 4 * KEY_BYTES_MAX:
        raise Rejected("the key exceeds the store's limit of 478 bytes")
    return {"op": f'"{name}"', "collection": to_json(collection), "key": to_json(text_or_b64(key))}


def start_decoder(hello: dict[str, Any], settings: Settings) -> bool:
    """Returns True in a new process whose output meshnode-decode reads, if the settings need it."""
    keys = [key for key in settings.unused if re.fullmatch(
        "registry_.*|envelope|key_field|key_format|unavailable_value", key)]
    if not [settings.get(key) for key in keys]:
        return False
    program = (shutil.which("meshnode-decode", path=Path(__file__).resolve().parent)
               or shutil.which("meshnode-decode")
               or fail(FATAL, "install meshnode-decode beside the driver, or in PATH"))
    parent, (reader, writer) = os.getpid(), os.pipe()
    if os.fork():
        os.dup2(reader, 0)
        os.execl(program, program)
    if ctypes.CDLL(None).prctl(1, signal.SIGKILL) or os.getppid() != parent:  # PR_SET_PDEATHSIG
        os._exit(RETRY)
    os.dup2(writer, 1)
    os.close(reader)
    write(to_json(hello))
    settings.unused.setdefault("format", "raw")
    return True


class Format:
    def __init__(self, settings: Settings) -> None:
        self.raw = settings.choice("format", "cloudevents", "raw") == "raw"
        if not self.raw and "value" in settings.unused:
            fail(FATAL, "'value' applies only to format = raw; set that, or remove it")
        self.value = settings.choice("value", "bytes", "text", "json")


class Decoder(Format):
    """Converts messages into operations. An empty operation means that there is nothing to do."""

    def __init__(self, settings: Settings, space: str, forwards: bool = False) -> None:
        super().__init__(settings)
        self.forwards, self.unordered = forwards, False
        self.space = space
        self.collection, listed = settings.get("collection"), settings.get("collections")
        self.collections = [] if listed is None else [name.strip() for name in listed.split(",")]
        self.filter_logged = False
        if self.raw and (self.collection is None or self.collections):
            fail(FATAL, "a raw source writes to one collection: set 'collection', and omit "
                 "'collections'")
        if self.collection is None and not self.collections:
            fail(FATAL, "set 'collections' to the collections that a meshsync sink may write, or "
                 "'collection' for the events of other producers")
        self.keep_all = settings.choice("keep", "latest", "all") == "all"
        if self.keep_all and self.collections:
            fail(FATAL, "keep = all does not apply to 'collections'; remove one of them")
        for name in (self.collection, *self.collections):
            if name is not None and not is_writable(name):
                fail(FATAL, f"invalid collection '{name}': use 1 to 64 bytes that do not start "
                     "with 'meshsync.'")

    def decode(self, name: str, message: Message, time: int = 0) -> str | None:
        """The line for the node. `name` and `time` identify the message upstream."""
        try:
            parts = self.dispatch(name, message)
            if 0 < time < 10 ** 18 and ("archive" in parts or "message" in parts):
                parts["archive"] = str(time)
            line = "".join(f'"{key}":{value},' for key, value in parts.items())
            if len(line.encode()) > (FORWARD_BYTES_MAX if self.forwards else OPERATION_BYTES_MAX):
                raise Rejected("the value exceeds 7 MiB as JSON")
        except (Rejected, UnicodeError, RecursionError) as problem:
            raw = {} if message.body is None else {"raw": text_or_b64(message.body[:LETTER_BYTES])}
            return to_json({"reject": name, "reason": str(problem), **raw})
        return f'{{{line}"id":{to_json(name)}}}' if line else None

    def dispatch(self, name: str, message: Message) -> dict[str, str]:
        key, body = message.key, message.body
        headers: dict[str, str] = {}
        for header, value in message.headers.items():
            short, prefixed = re.subn("^ce[-_]", "", header.lower())
            short = "content-type" if short == "datacontenttype" else short
            if prefixed or short not in headers:
                headers[short] = value
        structured = headers.get("content-type", "").lower().startswith("application/cloudevents")
        if "specversion" in headers and not structured:
            return self.plain(name, Message(key, body, headers))
        if body is not None and not self.raw:
            return self.event(name, key, body.removeprefix(BOM_UTF8))
        if body and self.space.encode() in body and is_json(body):
            event = members(body.decode())
            if (string_of(event.get("source")) == self.space
                    and string_of(event.get("type")).lower().startswith("meshsync.")):
                return {}
        return self.plain(name, Message(key, body))

    def plain(self, name: str, message: Message) -> dict[str, str]:
        """A raw message, or a CloudEvent in binary mode."""
        key, body, headers = message.key, message.body, message.headers
        kind, subject = headers.get("valuetype"), headers.get("subject", "").encode()
        if headers.get("source") == self.space:
            return {}
        empty = body is None and kind is None
        # Another producer's event needs no data, and is then no delete.
        foreign = not self.raw and headers.get("type", "").lower()[:9] not in ("", "meshsync.")
        if self.forwards:
            content = None if empty and not foreign else text_or_b64(body or b"")
            return {"message": to_json(content), "key": to_json(text_or_b64(key or subject)),
                    "unordered": to_json(self.unordered)}
        if empty and not self.keep_all and not foreign:
            if key is None and not subject:
                raise Rejected("the message has neither a key nor a body")
            return operation("del", self.collection, subject if key is None else key)
        if key is None or kind is None:
            unique = f"{headers.get('source', '')}/{headers['id']}" if headers.get("id") else name
            key = key or subject or unique.encode()
        if self.keep_all and key != name.encode():
            key += b"/" + name.encode()
        put, body = operation("put", self.collection, key), body or b""
        if self.keep_all or key == name.encode():
            put["archive"] = "true"  # A broker's addresses can start again.
        if empty:
            return put | body_value(b"null", "json")
        due = None if kind is None else headers.get("duems")
        if kind is None:
            kind = self.value if self.raw else media_kind(headers.get("content-type", ""), body)
        body = body.removeprefix(BOM_UTF8) if kind == "json" else body
        return put | body_value(body, kind) | expiry(due)

    def event(self, name: str, key: bytes | None, body: bytes) -> dict[str, str]:
        """A CloudEvent in structured mode."""
        hint = "for plain messages, set format = raw"
        if not is_json(body):
            raise Rejected(f"the body is not valid JSON in UTF-8; {hint}")
        event = members(body.decode())
        headers = {attribute: string_of(event.get(attribute)) for attribute in ATTRIBUTES}
        if not all(headers[attribute] for attribute in ATTRIBUTES[:4]):
            raise Rejected(f"a CloudEvent needs specversion, id, source and type; {hint}")
        for attribute in ("subject", "datacontenttype"):
            if event.get(attribute) not in (None, "null", '""') and not string_of(event[attribute]):
                raise Rejected("the subject or the content type is not a valid string")
        if headers["source"] == self.space:
            return {}
        data, coded = event.get("data", "null"), event.get("data_base64", "null")
        if headers["type"].lower().startswith("meshsync."):
            return self.change(members(data))
        if coded != "null":
            content = from_b64(re.sub("[\r\n=]", "", string_of(coded)).encode(), b"+/")
            if content is None or not (string_of(coded) or coded == '""'):
                raise Rejected("data_base64 is not base64")
            media_type = string_of(event.get("datacontenttype")) or "application/octet-stream"
        elif data[0] == '"':
            content, media_type = bytes_of(data), "text/plain"
            if content is None:
                raise Rejected("the data is not valid Unicode")
        else:
            content, media_type = data.encode(), "application/json"
        return self.plain(name, Message(key, content, headers | {"content-type": media_type}))

    def change(self, data: dict[str, str]) -> dict[str, str]:
        """An event of a meshsync sink. Only `current` is applied, so a repeat changes nothing."""
        if "current" not in data and "op" in data and ("key" not in data or "continued" in data):
            return {}
        collection, key = string_of(data.get("collection")), bytes_of(data.get("key"))
        if not is_writable(collection):
            raise Rejected("data.collection is not a collection that a source may write")
        if collection not in (self.collection, *self.collections) and "*" not in self.collections:
            if not self.collections:
                raise Rejected("the event is for another collection; list the wanted ones in "
                               "'collections'")
            if not self.filter_logged:
                self.filter_logged = True
                print(f"skipping events outside 'collections', such as those for {collection!r}",
                      file=sys.stderr)
            return {}
        if key is None:
            raise Rejected("data.key is neither a string nor bytes")
        if "current" not in data:
            raise Rejected("the sender omitted the value, which exceeds 4 MiB as JSON"
                           if "too_large" in data else "data.current is missing")
        if data["current"] == "null":
            return operation("del", collection, key)
        put, current = operation("put", collection, key), members(data["current"])
        if "value" not in current:
            raise Rejected("data.current has no value")
        kind = string_of(current["type"]) if "type" in current else None
        if current.get("fields") == "null":
            raise Rejected("the sender omitted the map's exact fields, which exceed 4 MiB as JSON")
        value = current.get("fields", current["value"])
        return put | typed_value(value, kind) | expiry(current.get("due_ms"))


class Encoder(Format):
    many_spaces = False  # Keys are then sent as SPACE/KEY.

    def encode(self, line: str) -> Message | None:
        """The message for an event, or None if there is nothing to send. May raise Rejected."""
        event = members(line)
        if not self.raw:
            return Message(bytes_of(event.get("subject", event["type"])), line.encode(),
                           {"content-type": "application/cloudevents+json"})
        data = members(event["data"])
        if "too_large" in data:
            raise Rejected("the value exceeds 4 MiB as JSON")
        if "current" not in data:
            return None
        key = bytes_of(data["key"])
        if self.many_spaces:
            key = (bytes_of(data["space"]) or b"") + b"/" + (key or b"")
        message = Message(key, None, {
            f"ce_{name}": string_of(event[name]) for name in ATTRIBUTES if name in event})
        if current := members(data["current"]):
            message.body, kind, media_type = self.body(current)
            message.headers |= {"ce_valuetype": kind, "content-type": media_type}
            if "due_ms" in current:
                message.headers["ce_duems"] = current["due_ms"].strip('"')
        return message

    def body(self, current: dict[str, str]) -> tuple[bytes, str, str]:
        """The body, the type from which a source restores the value, and the media type."""
        value = current["value"]
        body = bytes_of(value)
        kind = string_of(current.get("type")) or (
            "text" if value[0] == '"' and self.value != "json" else
            "scalar" if value[0] not in "{[" else "json" if body is None else "bytes")
        if body is None or kind in ("scalar", "float", "map"):
            body = value.encode()
        if kind == "msgpack":
            if self.value == "bytes":
                return body, kind, "application/msgpack"
            if "unpacked" not in current:
                raise Rejected("JSON cannot express this MessagePack value; set value = bytes")
            body, kind = current["unpacked"].encode(), "json"
        elif kind in ("bytes", "opaque"):
            if self.value == "text" and utf8(body) is None:
                raise Rejected("the value's bytes are not UTF-8; set value = bytes")
            if self.value != "json":
                return body, kind, "application/octet-stream"
            if not is_json(body):
                raise Rejected("the value's bytes are not JSON; set value = bytes")
        return body, kind, "text/plain; charset=utf-8" if kind == "text" else "application/json"
