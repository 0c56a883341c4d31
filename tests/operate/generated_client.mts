// SPDX-License-Identifier: Apache-2.0
// Uses the types that openapi-typescript generates. The arguments are a URL and a token.
import createClient from "openapi-fetch";
import type { paths } from "./api.js";

declare const process: { argv: string[] };
const [baseUrl, token] = process.argv.slice(2);
const client = createClient<paths, "application/json">(
  { baseUrl, headers: { Authorization: `Bearer ${token}`, Accept: "application/json" } });

function same(got: unknown, wanted: unknown) {
  if (JSON.stringify(got) !== JSON.stringify(wanted)) throw new Error(JSON.stringify(got));
}

const KEYS = "/v1/spaces/{space}/collections/{collection}/keys";
const path = { space: "s", collection: "r" };
const keys = ["ts/a//b", "ts/b c", "ts/ü?#%"];
for (const key of keys) {
  await client.PUT(`${KEYS}/{key}`, { params: { path: { ...path, key } }, body: { n: 1 } });
}

const found = [];
const query: { prefix: string, limit: number, page?: string } = { prefix: "ts/", limit: 2 };
do {
  const { data, error } = await client.GET(KEYS, { params: { path, query } });
  if (error) throw new Error(error.error.message);
  found.push(...data.items.map((row) => [row.key, row.value]));
  query.page = data.next;
} while (query.page);
same(found, keys.map((key) => [key, { n: 1 }]));

const increment = () => client.POST("/v1/spaces/{space}/txn", {
  params: { path, header: { "Idempotency-Key": "ts" } },
  body: [{ op: "incr", collection: "c", key: "ts" }],
});
await Promise.all([increment(), increment()]);
const read = (collection: string) =>
  client.GET(`${KEYS}/{key}`, { params: { path: { ...path, collection, key: "ts" } } });
const { data } = await read("c");
same(data && "value" in data && data.value, 1);
same((await read("r")).error?.error.name, "MESHSYNC_E_NOT_FOUND");
same((await client.GET("/v1/spaces")).data?.items.map((space) => space.name), ["s"]);
