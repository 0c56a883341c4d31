# SPDX-License-Identifier: Apache-2.0
"""A minimal program: opens a node, writes a value to a table and reads it back. The data persists
in the directory hello-data."""

# [hello]
import meshsync as ms

node = ms.open("hello-data")
notes = node.space("home").table("notes")
notes["greeting"] = "hello, mesh"
print(notes["greeting"])
# [hello end]
node.close()
