# SPDX-License-Identifier: Apache-2.0
"""Uses the client that openapi-python-client generates. The arguments are a URL and a token."""

import importlib
import io
import sys

from meshnode_client import AuthenticatedClient, models
from meshnode_client.api.default import download, events, get, put, scan, sql, txn, upload
from meshnode_client.types import UNSET, File

client = AuthenticatedClient(sys.argv[1], sys.argv[2], raise_on_unexpected_status=True)

rows = {"py/a//b": 1, "py/b c": {"x": [1.5, None]}, "py/ü?#%": "text"}
for key, value in rows.items():
    written = put.sync("s", "r", key, client=client, body=value)
    assert get.sync("s", "r", key, client=client).value == value
assert "py/ü" in events.sync("s", client=client, from_=written.version, limit=1)

found, token = [], UNSET
while token or not found:
    page = scan.sync("s", "r", client=client, prefix="py/", page_size=2, page=token)
    found, token = found + [(row.key, row.value) for row in page.items], page.next_
assert found == list(rows.items()), found

increment = models.Operation.from_dict({"op": "incr", "collection": "c", "key": "py"})
for _ in range(2):
    assert txn.sync("s", client=client, body=[increment], idempotency_key="py").ops == 1
assert get.sync("s", "c", "py", client=client).value == 1
assert get.sync("s", "e", "k", client=client).items[0].element == "x"
assert get.sync("s", "m", "k", client=client).value == {"a": {"b": 1}}
assert get.sync("s", "r", "none", client=client).error.name == "MESHSYNC_E_NOT_FOUND"

query = models.SqlBody(query="SELECT value FROM c WHERE key = ?", params=["py"])
assert sql.sync("s", client=client, body=query).rows == [[1]]

upload.sync("s", "r", "py.bin", client=client, body=File(io.BytesIO(b"\0\xff")))
assert download.sync("s", "r", "py.bin", client=client).payload.read() == b"\0\xff"

for names, arguments, options in (
        ("spaces status peers nodes doctor", (), {}), ("diff", ("s",), {"from_": "k"}),
        ("space collections conflicts tags devices connectors digest content", ("s",), {}),
        ("versions version_diff", ("s",), {}),
        ("quarantine scan", ("s", "r"), {}), ("history holders", ("s", "r", "k"), {})):
    for name in names.split():
        route = importlib.import_module(f"meshnode_client.api.default.{name}")
        reply = route.sync_detailed(*arguments, client=client, **options)
        assert reply.status_code == 200 and reply.parsed is not None, (name, reply)
