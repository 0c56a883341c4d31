// SPDX-License-Identifier: Apache-2.0
// The page of one key in the data browser: its current value and its history.
import { use } from "./api.js";
import { h } from "./dom.js";
import { fileButton, fileName, save } from "./download.js";
import { count, encode, hlcTime, label, query, time, visible } from "./format.js";
import { stringify } from "./json.js";
import { brief, describe, full, siblings, valueButton } from "./values.js";
import { badge, card, empty, loaded, muted, pager, tag } from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Content} from "./dom.js" */
/** @import {Bytes, Change, Collection, Entry, Op, Page} from "./shapes.js" */

const PAGE_CHANGES = 20;
const PAGE_ELEMENTS = 200;
const INLINE_CHARACTERS_MAX = 26;
const CHANGE_OPS_MAX = 100;

/** @param {Page} page @param {Collection} collection @param {Entry} entry */
function downloadButton(page, collection, entry) {
  const { type, data } = describe(entry);
  // The page reformats these types, so their exact bytes come from the node.
  return collection.type !== "map" && !collection.columns && /^(file|json|msgpack)$/.test(type)
    ? fileButton(page, { collection: collection.name, key: entry.key })
    : h("button.button", { onclick: () => save(fileName(entry.key), data) }, "Download");
}

/** @param {Op} op @param {Content} button */
function opLine(op, button) {
  const head = [tag(op.op), op.field && h("code", {}, op.field.map(label).join("."),
    "value" in op && muted(" =")),
    op.delta !== undefined && h("code", {}, `${Number(op.delta) < 0 ? "" : "+"}${op.delta}`)];
  if (!("value" in op || op.error)) {
    return h("div.line", {}, head);
  }
  const { data } = describe(op);
  const fits = typeof data === "string" && data.length <= INLINE_CHARACTERS_MAX;
  return fits ? h("div.line", {}, head, brief(op), button)
    : h("div", {}, h("details", {}, h("summary.line.tight", {}, head, brief(op)), full(op)),
      h("div.line", {}, button));
}

/** @param {Page} page @param {{collection: string, key: Bytes}} place @param {Change} change */
function changeItem(page, place, change) {
  const { job, run, inputs, notes, ops } = change;
  const lineage = Object.entries({ job, run, inputs, notes }).filter(([, value]) => value);
  const author = change.device_name ? label(change.device_name) : page.nameOf(change.device);
  return h("li", { key: change.version },
    h("div.line", {}, h("strong", {}, author), muted(hlcTime(change.hlc)),
      change.excluded && badge("bad", "Excluded: its author was not authorized")),
    change.why && h("p", {}, h("q", {}, visible(change.why))),
    ops.slice(0, CHANGE_OPS_MAX).map((op) =>
      opLine(op, valueButton(page, place, op, `the version of ${hlcTime(change.hlc)}`))),
    ops.length > CHANGE_OPS_MAX && muted(count(ops.length - CHANGE_OPS_MAX, "more operation")),
    lineage.length > 0 && h("p.muted", {},
      visible(lineage.map(([name, value]) => `${name} ${stringify(value)}`).join(" · "))));
}

/** @param {Page} page @param {Collection} collection @param {Entry} entry */
function currentValue(page, collection, entry) {
  const writer = entry.siblings?.[0];
  return entry.conflict ? siblings(page, collection.name, entry) : h("div.padded", {},
    h("div.line", {}, entry.conflicts === undefined && tag(describe(entry).type),
      writer && muted(`Written by ${page.nameOf(writer.device)}, ${hlcTime(writer.hlc)}`),
      !!entry.due_ms && badge("plain", `Expires ${time(entry.due_ms)}`),
      !!entry.conflicts && h("a", { href: page.link("conflicts") },
        badge("warn", count(entry.conflicts, "conflicting field")))),
    full(entry));
}

/**
 * @param {Page} page
 * @param {Collection} collection
 * @param {Bytes} key
 * @param {string} path The collection's route.
 * @param {string} version
 */
export function keyPage(page, collection, key, path, version) {
  const [skip, older] = [page.params.skip, page.params.older].map((text) => Number(text) || 0);
  /** @param {Record<string, Bytes | undefined>} params */
  const link = (params) => page.link("data", { ...page.params, ...params });
  /** Browsers remove the segments "." and ".." from a path, so the key goes in the query.
   * @param {string} route @param {string} [limit] */
  const url = (route, limit) => `${path}/${route}/${query({ key, limit })}`;
  /** @type {Resource<Entry & {element?: Bytes}>} */
  const value = use(url("keys"), version, { lines: PAGE_ELEMENTS, skip });
  /** @type {Resource<Change>} */
  const history = use(url("history", String(older + PAGE_CHANGES + 1)), version,
    { lines: PAGE_CHANGES, characters: 2e6, skip: older });
  // With conflicting definitions, a key's type can differ from that of its collection.
  const isSet = value.lines.every((line) => "element" in line);
  const entry = !isSet && value.error?.status !== 404 && value.lines[0];
  const noHistory = empty("plain", "No history", "This node retains no changes to this key.");
  return h("div.stack", { key: `${path} ${encode(key)}` },
    h("a.back", { href: link({ key: undefined, skip: undefined, older: undefined }),
      "data-focus": true }, `← Keys of ${label(collection.name)}`),
    card(label(key), entry && downloadButton(page, collection, entry),
      value.error?.status === 404
        ? empty("plain", "No current value", "The key was deleted, has expired or never existed.")
        : loaded(value, (lines) => (entry ? currentValue(page, collection, entry)
          : lines.length === 0 ? empty("plain", "No elements", "This set is empty.")
            : h("ul.elements", { "aria-label": "Elements" }, lines.map(({ element = "" }) =>
              h("li", { key: encode(element) }, h("code", {}, label(element))))))),
      pager("elements", value, skip, (to) => link({ skip: to }))),
    card("History", muted("Newest first"),
      history.error?.status === 404 ? noHistory : loaded(history, (lines) => (lines.length === 0
        ? noHistory : h("ol.history", {}, lines.map((change) =>
          changeItem(page, { collection: collection.name, key }, change))))),
      pager("history", history, older, (to) => link({ older: to }))));
}
