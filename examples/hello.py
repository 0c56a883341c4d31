# SPDX-License-Identifier: Apache-2.0
"""The smallest useful program: open a node, put a value into a table, read it back. Run it twice:
the data is still there."""

# [hello]
import meshsync as ms

node = ms.open("hello-data")
notes = node.space("home").table("notes")
notes["greeting"] = "hello, mesh"
print(notes["greeting"])
# [hello end]
node.close()
