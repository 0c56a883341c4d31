// SPDX-License-Identifier: Apache-2.0
// Updates a value and follows changes over HTTP. docs/guides/http.md sets SHOP and TOKEN.
const { SHOP, TOKEN } = process.env;

async function api(path, options = {}) {
  const headers = { Authorization: `Bearer ${TOKEN}`, ...options.headers };
  const response = await fetch(SHOP + path, { ...options, headers });
  if (response.ok) return response;
  const { error } = await response.json();
  throw Object.assign(new Error(error.message), { status: response.status });
}

// Changes a value, and starts again if another client changed it first.
async function update(key, change) {
  const path = `/collections/stock/keys/${encodeURIComponent(key)}`;
  for (;;) {
    const read = await api(path);
    const body = JSON.stringify(change((await read.json()).value));
    const headers = { "Content-Type": "application/json", "If-Match": read.headers.get("ETag") };
    try {
      return await (await api(path, { method: "PUT", headers, body })).json();
    } catch (error) {
      if (error.status !== 412) throw error;
    }
  }
}

// Yields each change once, and reconnects after a failure or a restart of the node.
async function* events(query) {
  for (let id = ""; ; await new Promise((resume) => setTimeout(resume, 1000))) {
    const abort = new AbortController();
    try {
      const options = { headers: { "Last-Event-ID": id }, signal: abort.signal };
      const reader = (await api(`/events?${query}`, options)).body.getReader();
      const decoder = new TextDecoder();
      for (let rest = "", part; !(part = await reader.read()).done; ) {
        const blocks = (rest + decoder.decode(part.value, { stream: true })).split("\n\n");
        rest = blocks.pop();
        for (const block of blocks) {
          id = block.match(/^id: (.*)/m)?.[1] ?? id;
          const data = block.match(/^data: (.*)/m);
          if (data) yield JSON.parse(data[1]);
        }
      }
    } catch (error) {
      if (error.status < 500) throw error;
    } finally {
      abort.abort();
    }
  }
}

await Promise.all([update("apples", (n) => n - 1), update("apples", (n) => n - 1)]);
for await (const event of events("collection=stock&from=start")) {
  console.log(event.op, event.key, event.value);
  if (event.value === 10) break;
}
