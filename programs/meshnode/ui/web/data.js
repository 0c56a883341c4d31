// SPDX-License-Identifier: Apache-2.0
// The data browser: the collections of a space, and their keys page by page.
import { use } from "./api.js";
import { useCounts } from "./counts.js";
import { h } from "./dom.js";
import { count, encode, label, query, quote, span } from "./format.js";
import { isObject, stringify } from "./json.js";
import { keyPage } from "./key.js";
import { uploadCard } from "./upload.js";
import { brief, describe, shorten } from "./values.js";
import {
  badge, card, command, empty, loaded, muted, notice, sentence, step, table, tag,
} from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Bytes, Collection, Entry, Page} from "./shapes.js" */

const PAGE_ROWS = 50;
/** A page of large values has fewer rows. */
const PAGE_CHARACTERS = 2e6;

/** @param {Collection} collection */
const kind = (collection) => (collection.columns ? "table" : collection.type);

/** @param {Page} page @param {Collection} collection */
function extent(page, { name, type, columns }) {
  const { lines, error } = useCounts(page);
  const counts = !error?.status && lines.find((line) => line.name === name);
  return counts && count(counts.keys, columns ? "row"
    : type === "register" && counts.files > 0 && counts.files === counts.keys ? "file" : "key");
}

/** @param {Page} page @param {Collection} collection @param {Entry[]} entries */
function keyTable(page, collection, entries) {
  const { name, columns, key: keyColumns } = collection;
  const hasValues = entries.some((entry) => "value" in entry);
  /** @param {Entry} entry */
  const cells = (entry) => {
    const row = entry.row ?? entry.value;
    if (!columns) {
      return "value" in entry ? [brief(entry), tag(describe(entry).type)] : [];
    }
    return columns.map((column, index) => {
      if (entry.error || !isObject(row)) {
        return index === 0 && brief(entry);
      }
      const cell = row[column.name] ?? null;
      return cell === null ? h("i.muted", {}, "null")
        : h("code.brief", {}, shorten(typeof cell === "string" ? cell : stringify(cell)));
    });
  };
  /** @param {{name: string, type: string}} column */
  const head = (column) => h("span.column", {}, label(column.name), " ", tag(column.type));
  return table("Keys",
    [keyColumns?.map(head) ?? "Key", ...columns?.map(head) ?? (hasValues ? ["Value", "Type"] : [])],
    entries.map((entry) => [encode(entry.key), h("div.line.tight", {},
      h("a.key", { id: `key-${encode(entry.key)}`,
        href: page.link("data", { ...page.params, collection: name, key: entry.key }) },
      label(entry.key)),
      entry.conflict && badge("warn", "Conflict")), ...cells(entry)]),
    columns?.flatMap(({ type }, index) => (/^[iuf]\d$|^decimal/.test(type) ? [index + 1] : [])));
}

/** Pages start at a key rather than a position, so writes elsewhere do not shift them.
 * @param {Page} page @param {Collection} collection @param {string} path @param {string} version */
function keyList(page, collection, path, version) {
  const { prefix, after, before } = page.params;
  const from = before ?? after;
  const backward = before !== undefined;
  /** @type {Resource<Entry>} */
  const list = use(`${path}/keys${query(
    { prefix, from, limit: String(PAGE_ROWS + 2), reverse: backward ? "true" : undefined })}`,
  version, { characters: PAGE_CHARACTERS });
  const found = list.lines.filter(({ key }) => from === undefined || encode(key) !== encode(from));
  const more = list.more || found.length > PAGE_ROWS;
  const rows = backward ? found.slice(0, PAGE_ROWS).reverse() : found.slice(0, PAGE_ROWS);
  const hasPrevious = backward ? more : from !== undefined;
  /** @param {Record<string, Bytes | undefined>} params */
  const link = (params) => page.link("data", { collection: collection.name, prefix, ...params });
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    const form = new FormData(/** @type {HTMLFormElement} */ (event.target));
    location.hash = link({ prefix: String(form.get("prefix")) || undefined });
  };
  return card(label(collection.name),
    h("form", { role: "search", onsubmit },
      h("input", { id: "prefix", name: "prefix", type: "search", placeholder: "Key prefix",
        "aria-label": "Key prefix", autocomplete: "off", autocapitalize: "off",
        value: typeof prefix === "string" ? prefix : "" }),
      h("button.button", { id: "filter" }, "Filter")),
    collection.clash && notice("warn", "Conflicting definitions.", sentence(collection.clash)),
    collection.clashes && notice("warn", "Conflicting column types:",
      collection.clashes.map(label).join(", ")),
    h("div.pager.sticky", {},
      muted([kind(collection), extent(page, collection),
        collection.ttl_ms && `TTL ${span(collection.ttl_ms)}`].filter(Boolean).join(" · ")),
      step("first", "First", (hasPrevious || (backward && !rows[0])) && link({})),
      step("previous", "Previous", hasPrevious && !!rows[0] && link({ before: rows[0].key })),
      step("next", "Next", (backward || more) && link({ after: rows.at(-1)?.key }))),
    loaded(list, () => (rows.length > 0 ? keyTable(page, collection, rows)
      : from !== undefined ? empty("data", "No more keys", "Go back to the first page.")
        : prefix === undefined ? empty("data", "No keys", "This collection is empty.")
          : empty("data", "No matching keys", `No key starts with ${label(prefix)}.`,
            h("a", { href: link({ key: prefix }) }, "Show its history, in case it was deleted")))));
}

/** @param {Page} page */
export function data(page) {
  /** @type {Resource<Collection>} */
  const list = use(`${page.path}/collections`, page.version);
  return loaded(list, (lines) => {
    const all = [...lines].sort((a, b) => a.name.localeCompare(b.name));
    if (all.length === 0) {
      return h("div.card", {}, empty("data", "No collections", "Create one to store data:",
        command(`meshnode collection ${quote(page.space.name)} notes --type register`)));
    }
    const { collection: name = all[0].name, key } = page.params;
    page.pin({ collection: name });
    const current = lines.find((collection) => collection.name === name);
    const path = `${page.path}/collections/${encode(name)}`;
    const version = `${current?.digest} ${page.period}`;
    return h("div.browser", {},
      h("nav.card.collections", { "aria-label": "Collections" }, all.map((collection) =>
        h("a", { key: collection.name, href: page.link("data", { collection: collection.name }),
          "aria-current": collection === current },
        h("strong", {}, label(collection.name)),
        muted([kind(collection), extent(page, collection)].filter(Boolean).join(" · "))))),
      !current ? h("div.card", {}, empty("data", "No such collection",
        `This space has no collection named ${label(name)}.`))
        : key === undefined
          ? h("div.stack", { key: "keys" }, keyList(page, current, path, version),
            uploadCard(page, current, path))
          : keyPage(page, current, key, path, version));
  });
}
