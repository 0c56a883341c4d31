#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The HTTP API lists the versions of a pushed path and their differences, also in pages."""

from http_support import Api
from sharers import Machine
from support import Place, Shapes, main

V, D = "/v1/spaces/d/versions", "/v1/spaces/d/version-diff"


def test(checks):
    with Place("http-versions") as place:
        api, ada, ids = Api(checks, place), Machine(place, "ada"), []
        ada.env["MESHNODE_DIR"] = api.node.folder
        for number, names in enumerate(("ab", "bc", "e")):
            for name in names:
                ada.write(f"d/{name}", str(number))
            ids.insert(0, ada.must("push", "d", "--tag", f"v{number}", "--json").one()["version"])
        checks.equal([line["id"] for line in api.get(V).lines()], ids, "the versions")
        for query, wanted in (("", "+e"), ("to=v0", "+a +b"), ("to=v1", "~b +c"),
                              ("from=v0", "~b +c +e"), ("from=&to=v1", "+a +b +c"),
                              (f"from={ids[0]}&to=v0", "~b -c -e"), ("from=v2", "")):
            signs = {"added": "+", "modified": "~", "removed": "-"}
            checks.equal(" ".join(signs[line["change"]] + line["path"]
                                  for line in api.get(f"{D}?{query}").lines()), wanted, query)
        for path, shape in ((V + "?page_size=1", "path-version"),
                            (D + "?from=v0&page_size=1", "path-file")):
            token = ""
            for line in api.get(path[:-len("?page_size=1")]).lines():
                page = api.get(f"{path}&page={token}").json()
                checks.equal((page["items"], Shapes().wrong(shape, line)), ([line], ""), shape)
                token = page.get("next")
            checks.equal(token, None, "the last page")
        for path in (D + "?to=v9", D + "?from=v9", "/v1/spaces/s/version-diff?to=v0",
                     "/v1/spaces/none/versions"):
            api.expect(404, "GET", path)
        checks.equal(api.get("/v1/spaces/s/versions").lines(), [], "an ordinary space has none")


if __name__ == "__main__":
    main(test)
