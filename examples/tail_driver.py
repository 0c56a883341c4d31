#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A source that follows a growing file of JSON lines. Its position is an offset in the file."""

import json
import os
import select
import sys


def send(**line: object) -> None:
    print(json.dumps(line))


hello = json.loads(sys.stdin.readline())
offset = hello["position"] or 0
if hello["role"] != "source" or set(hello["settings"]) != {"path"} or not isinstance(offset, int):
    print("this source takes only 'path', and an offset as its position", file=sys.stderr)
    sys.exit(2)
if hello.get("check"):
    sys.exit(0)

with open(hello["settings"]["path"], "rb") as file:
    send(ready=True)
    while True:
        file.seek(offset)
        line = file.readline()
        if not line.endswith(b"\n"):  # Wait for more, and exit when the node closes the pipe.
            sys.stdout.flush()
            if select.select([0], [], [], 0.2)[0] and not os.read(0, 65536):
                break
            continue
        try:
            send(op="put", collection=hello["name"], key=f"{offset:012}", type="json",
                 value=line.decode())
        except UnicodeDecodeError as error:
            send(reject=str(offset), reason=str(error))
        offset += len(line)
        send(commit=offset)
