# SPDX-License-Identifier: Apache-2.0
"""Cases for the decoding of messages, whose bytes come from Confluent's serializers and from
Debezium. test_formats.py runs them with a small registry and a recording, and soak_formats.py with
the real programs."""

import base64
import datetime
import http.server
import json
import ssl
import subprocess
import sys
import threading
import urllib.parse
import uuid
from decimal import Decimal

from harness import MESHNODE, WAIT_SECONDS, clients, section, tail, wait

clients("confluent-kafka[avro,json]>=2.6,<3")
from confluent_kafka import schema_registry  # noqa: E402
from confluent_kafka.schema_registry.avro import AvroSerializer  # noqa: E402
from confluent_kafka.schema_registry.json_schema import JSONSerializer  # noqa: E402
from confluent_kafka.serialization import SerializationContext  # noqa: E402


class Registry(http.server.ThreadingHTTPServer):
    """The routes that serializers and readers use. `outage` is the status of every answer."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path = urllib.parse.unquote(self.path.split("?")[0])
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, answer = self.server.answer(path, body, self.headers["Authorization"])
            self.send_response(status)
            self.send_header("Content-Length", str(len(json.dumps(answer))))
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

        do_POST = do_GET

        def log_message(self, *_):
            pass

    def __init__(self, certificate=None):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.url = f"http{'s' * bool(certificate)}://127.0.0.1:{self.server_port}"
        self.pages, self.outage, self.login, self.lock = {}, None, None, threading.Lock()
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            context.load_verify_locations(certificate[0])
            context.verify_mode = ssl.CERT_REQUIRED
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def answer(self, path, body, login):
        if self.outage or login != self.login:
            return self.outage or 401, {"error_code": self.outage or 401, "message": "no"}
        with self.lock:
            if body:
                page = {**json.loads(body), "id": len(self.pages) + 1, "version": 1}
                path += "/1"
                self.pages[path] = self.pages[f"/schemas/ids/{page['id']}"] = page
        if path in self.pages:
            return 200, self.pages[path]
        return 404, {"error_code": 40403, "message": "not found"}


def serializer(url, schema, references=(), kind="AVRO"):
    """A function that frames a value. Its schema is version 1 of the subject in `.subject`."""
    client = schema_registry.SchemaRegistryClient({"url": url, "timeout": WAIT_SECONDS})
    schema = {"type": schema} if isinstance(schema, str) else schema
    schema = schema_registry.Schema(json.dumps(schema), kind, [
        schema_registry.SchemaReference(name, other.subject, 1) for name, other in references])
    inner = (AvroSerializer if kind == "AVRO" else JSONSerializer)(
        schema_registry_client=client, schema_str=schema,
        conf={"subject.name.strategy": lambda *_: frame.subject})

    def frame(value):
        return inner(value, SerializationContext("topic", "value"))
    frame.subject = uuid.uuid4().hex
    return frame


def record(title, **fields):
    return {"type": "record", "name": title,
            "fields": [{"name": name, "type": kind} for name, kind in fields.items()]}


def logical(name, kind="long", /, **more):
    return {"type": kind, "logicalType": name, **more}


def b64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def exact(text):
    return json.loads(text, parse_float=Decimal)


def run_decoder(messages, settings, unordered=False, **hello):
    """Gives meshnode-decode one transaction of (key, body), as a broker's driver does."""
    def coded(part):
        return {"b64": b64(part)} if isinstance(part, bytes) else (
            json.dumps(part) if isinstance(part, dict) else part)
    lines = [{"protocol": 1, "role": "source", "name": "in", "space": "00",
              "settings": {"collection": "c", **settings}, **hello},
             *({"message": coded(body), "key": coded(key), "id": str(i), "unordered": unordered}
               for i, (key, body) in enumerate(messages)), {"commit": 1}]
    return subprocess.run([MESHNODE + "-decode"], capture_output=True, encoding="utf-8",
                          timeout=WAIT_SECONDS, input="\n".join([*map(json.dumps, lines), ""]))


def output(messages, unordered=False, **settings):
    done = run_decoder(messages, settings, unordered)
    if done.returncode != 0:
        raise RuntimeError(f"the decoder exited with {done.returncode}: {done.stderr}")
    return done.stdout


def decode(messages, **settings):
    """(key, value) for each operation, and "rejected" for each dead letter."""
    return ["rejected" if "reject" in line else (line["key"], line.get("value"))
            for line in map(exact, output(messages, **settings).split("\n")[:-2])]


def stored(node, collection):
    lines = node.json("scan", "s", collection).out.split("\n")[:-1]
    return {line["key"]: line["value"] for line in map(exact, lines)}


def settle(node, collection, key):
    if not wait(lambda: key in node.values(collection)):
        raise RuntimeError(f"{collection} lacks {key}:\n{tail(node.log)}")
    return stored(node, collection)


def avro_values_are_exact(checks, place, url, capture):
    moment = datetime.datetime(1969, 12, 31, 23, 59, 59, 999000, datetime.UTC)
    name = uuid.UUID(int=7 ** 45)
    numbers = [Decimal(f"{sign * (256 ** power + step)}e-4")
               for sign in (1, -1) for power in range(16) for step in (-1, 0, 1)]
    cases = [  # The type, the value, and its stored form if that differs.
        ("long", -2 ** 63), ("int", 2 ** 31 - 1), ("boolean", True), ("null", None),
        ("string", '\0"\n😀'), ("string", ""), ("bytes", b"\xff\xfe", "__4"), ("bytes", b"", ""),
        ("double", 5e-324, Decimal("5e-324")), ("float", 0.1, Decimal("0.10000000149011612")),
        ("double", float("nan"), "NaN"), ("float", float("-inf"), "-Infinity"),
        ({"type": "enum", "name": "E", "symbols": ["A", "B"]}, "B"), ("shop.E", "A"),
        ({"type": "array", "items": ["null", "long", "string"]}, [None, 2 ** 53 + 1, "x"]),
        ({"type": "map", "values": {"type": "array", "items": "E"}}, {"a\0b": ["A"], "": []}),
        (record("other.E", next=["null", "E"]), {"next": {"next": None}}),
        ({"type": "array", "items": logical("decimal", "bytes", precision=50, scale=4)}, numbers),
        (logical("decimal", "fixed", name="D", size=8, precision=9, scale=2), Decimal("-0.05")),
        (["null", "D"], Decimal("1.50")), (logical("uuid", "string"), name, str(name)),
        (logical("uuid", "fixed", name="U", size=16), name.bytes, str(name)),
        (logical("date", "int"), datetime.date.min, "0001-01-01"),
        (logical("time-millis", "int"), moment.time(), "23:59:59.999"),
        (logical("timestamp-millis"), moment, "1969-12-31T23:59:59.999Z"),
        (logical("timestamp-millis"), 2 ** 63 - 1, "+292278994-08-17T07:12:55.807Z"),
        (logical("timestamp-nanos"), -2 ** 63, "1677-09-21T00:12:43.145224192Z"),
        (logical("local-timestamp-micros"), 1, "1970-01-01T00:00:00.000001"), (logical("own"), 3)]
    frame = serializer(url, record("shop.All", **{f"f{i}": c[0] for i, c in enumerate(cases)}))
    body = frame({f"f{i}": case[1] for i, case in enumerate(cases)})
    broken = [body + b"\0", b"\0\x7f\0\0\0", b"\0\xff\0\0\0", *(body[:n] for n in range(len(body)))]
    *letters, (_, row) = decode([("k", data) for data in (*broken, body)], registry_url=url)
    for i, case in enumerate(cases):
        checks.equal(row[f"f{i}"], case[-1], str(case[0]))
    checks.equal(letters, ["rejected"] * len(broken), "damaged messages")


def avro_is_bounded(checks, place, url, capture):
    text = serializer(url, "string")("")[:5]
    nulls = serializer(url, {"type": "array", "items": "null"})([])[:5]
    chain = serializer(url, record("L", next=["null", "L"]))({"next": None})[:5]
    huge = b"\xfe" + b"\xff" * 8 + b"\1"
    bodies = [text + b"\1", text + b"\3", text + huge, text + b"\2\xff", nulls + huge,
              chain + b"\2" * 100000 + b"\0", chain + b"\4", chain + b"\1"]
    checks.equal(decode([("k", body) for body in bodies], registry_url=url),
                 ["rejected"] * len(bodies), "impossible lengths, depths and branches")


def keys_versions_and_references(checks, place, url, capture):
    money = serializer(url, record("lib.Money", cents="long"))
    money({"cents": 0})
    item = serializer(url, record("lib.Item", price="lib.Money"), [("lib.Money", money)])
    item({"price": {"cents": 0}})
    old = serializer(url, record("Order", n="int"))
    new = serializer(url, record("Order", n="long", item="lib.Item"), [("lib.Item", item)])
    plain = serializer(url, {"$schema": "http://json-schema.org/draft-07/schema#", "title": "date",
                             "type": "object"}, kind="JSON")
    key = serializer(url, record("Key", region="string", id="long"))({"region": "a/b", "id": 7})
    order = {"n": 2, "item": {"price": {"cents": 5}}}
    checks.equal(decode([
        (key, old({"n": 1})), ("text", new(order)), (serializer(url, "long")(-3), old({"n": 3})),
        (serializer(url, "bytes")(b"abc"), serializer(url, "string")("é")), (key, None),
        (plain({"id": "x/y"}), plain({"n": 2 ** 63 + 1})), (None, {"unframed": True})],
        registry_url=url), [
        ("a\\/b/7", {"n": 1}), ("text", order), ("-3", {"n": 3}), ("YWJj", '"é"'),
        ("a\\/b/7", None), ("x/y", {"n": 2 ** 63 + 1}), ("6", {"unframed": True})], "operations")


def to_avro(schema, seen):
    """Translates a schema of Kafka Connect in the way of Confluent's AvroConverter."""
    kind, name = schema["type"], schema.get("name", "")
    if kind == "struct":
        result = name if name in seen else {"connect.name": name, **record(name, **{
            field["field"]: to_avro(field, seen) for field in schema["fields"]})}
        seen.add(name)
    elif kind == "array":
        result = {"type": kind, "items": to_avro(schema["items"], seen)}
    else:
        result = {"type": {"int32": "int", "int64": "long"}.get(kind, kind), "connect.name": name,
                  "connect.parameters": schema.get("parameters", {})}
    return ["null", result] if schema["optional"] else result


def to_datum(schema, value):
    if value is not None and schema["type"] == "struct":
        return {f["field"]: to_datum(f, value[f["field"]]) for f in schema["fields"]}
    convert = {"bytes": base64.b64decode, "double": float}.get(schema["type"])
    return convert(value) if convert and value is not None else value


def rows_of(capture):
    return {row["region"].replace("/", "\\/") + f"/{row['id']}":
            {**row, "photo": row["photo"] and b64(bytes.fromhex(row["photo"][2:]))}
            for row in exact(capture["rows"])}


def check_copy(checks, node, name, capture):
    """A broker may split a change of the key between batches, which makes that row a letter."""
    found, rows = settle(node, name, "end/0"), rows_of(capture)
    if letters := node.dead_letters(name):
        checks.equal([letter["key"] for letter in letters], ["large/20"], "dead letters")
        del rows["large/20"]
    checks.equal(found, rows, "the copy of Debezium's table")


def debezium_reproduces_the_table(checks, place, url, capture):
    frames = {}

    def avro(event):
        if (text := str(event["schema"])) not in frames:
            frames[text] = serializer(url, to_avro(event["schema"], set()))
        return frames[text](to_datum(event["schema"], event["payload"]))

    def each(convert):
        return [[part and convert(json.loads(part)) for part in pair] for pair in events]

    events, rows = capture["events"], rows_of(capture)
    streams = {"json": events, "table": events, "avro": each(avro), "late": events[-9:],
               "bare": each(lambda event: event["payload"]), "again": events[:-1] + events[-6:]}
    player = place.write("player", f"#!{sys.executable}\nimport json, sys\n"
                         "hello = json.loads(input())\nif not hello.get('check'):\n"
                         "    print(end=open(hello['settings']['path']).read(), flush=True)\n"
                         "    sys.stdin.read()\n")
    subprocess.run(["chmod", "+x", player], check=True)
    node = place.node("debezium")
    node.must("collection", "s", "table", "--key", "region:str,id:i8", "--columns",
              "price:decimal(30,4),free:decimal(38,21),day:date,at:time,clock:time_of_day,ratio:f8,"
              "note:str,photo:bytes,doc:json,tags:json,words:list[str],counts:list[i8],"
              "ids:list[str]")
    node.configure(*(section("source", name, driver=player, collection=name, path=place.write(
        f"{name}.lines", output(stream, envelope="debezium", collection=name, registry_url=url)))
        for name, stream in streams.items())).start()
    found = {name: settle(node, name, "end/0") for name in streams}
    for name in ("json", "avro", "again"):
        checks.equal(found[name], rows, name)
    for name in ("table", "bare"):
        for column in ("note", "words", "counts", "ids", "photo" if name == "table" else "id"):
            checks.equal(found[name]["large/20"][column], rows["large/20"][column], column)
    checks.equal(set(rows) - set(found["table"]), {"far/1", "far/2"}, "the table has no infinity")
    checks.equal([found["table"]["eu/1"][name] for name in ("price", "at")],
                 [str(rows["eu/1"]["price"]), "1969-12-31T23:59:59.999999Z"], "typed cells")
    checks.equal(list(found["late"]), ["end/0"], "no row is stored without its unchanged values")
    checks.equal(node.dead_letters("late")[-1]["key"], "large/20", "a move without its row")
    checks.equal({name: len(node.dead_letters(name)) for name in streams},
                 {**dict.fromkeys(streams, 0), "table": 2, "late": 4}, "dead letters")


CASES = [avro_values_are_exact, avro_is_bounded, keys_versions_and_references,
         debezium_reproduces_the_table]
