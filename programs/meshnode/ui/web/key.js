// SPDX-License-Identifier: Apache-2.0
// The page of one key in the data browser: its current value and its history.
import { request, session, use } from "./api.js";
import { h } from "./dom.js";
import { count, encode, hlcTime, label, query, time, visible } from "./format.js";
import { stringify } from "./json.js";
import { brief, describe, full, save, saveLink, siblings } from "./values.js";
import { badge, card, empty, loaded, muted, pager, sentence, tag } from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Bytes, Change, Collection, Entry, Op, Page} from "./shapes.js" */

const PAGE_CHANGES = 20;
const PAGE_ELEMENTS = 200;
const INLINE_CHARACTERS_MAX = 26;
const CHANGE_OPS_MAX = 100;

/** The latest download of a file. */
let download = { url: "", busy: false, error: "" };

/** A first request finds any error, and gets a link from which the browser saves the file itself.
 * @param {string} url @param {string} name */
async function fetchFile(url, name) {
  const mine = { url, busy: true, error: "" };
  download = mine;
  session.redraw();
  try {
    const { headers, body } = await request(url, { headers: { "Meshsync-Link": "1" } });
    await body?.cancel();
    saveLink(name, `download/${headers.get("Meshsync-Link")}`);
  } catch (error) {
    mine.error = sentence(`the download failed: ${/** @type {Error} */ (error).message}`);
  }
  mine.busy = false;
  session.redraw();
}

/** @param {Collection} collection @param {Entry} entry @param {string} url */
function downloadButton(collection, entry, url) {
  const name = label(entry.key).replace(/.*\//, "");
  const { type, data } = describe(entry);
  // The page reformats these types, so their exact bytes come from the node.
  if (collection.type === "map" || collection.columns || !/^(file|json|msgpack)$/.test(type)) {
    return h("button.button", { onclick: () => save(name, data) }, "Download");
  }
  const { busy, error } = download.url === url ? download : { busy: false, error: "" };
  return [h("span.failure", { role: "alert" }, error),
    h("button.button", { "aria-disabled": busy, onclick: () => busy || fetchFile(url, name) },
      busy ? "Starting…" : "Download")];
}

/** @param {Op} op */
function opLine(op) {
  const head = [tag(op.op), op.field && h("code", {}, op.field.map(label).join("."),
    "value" in op && muted(" =")),
    op.delta !== undefined && h("code", {}, `${Number(op.delta) < 0 ? "" : "+"}${op.delta}`)];
  if (!("value" in op || op.error)) {
    return h("div.line", {}, head);
  }
  const { data } = describe(op);
  const fits = typeof data === "string" && data.length <= INLINE_CHARACTERS_MAX;
  return fits ? h("div.line", {}, head, brief(op))
    : h("details", {}, h("summary.line.tight", {}, head, brief(op)), full(op));
}

/** @param {Page} page @param {Change} change */
function changeItem(page, change) {
  const { job, run, inputs, notes, ops } = change;
  const lineage = Object.entries({ job, run, inputs, notes }).filter(([, value]) => value);
  const author = change.device_name ? label(change.device_name) : page.nameOf(change.device);
  return h("li", { key: change.version },
    h("div.line", {}, h("strong", {}, author), muted(hlcTime(change.hlc)),
      change.excluded && badge("bad", "Excluded: its author was not authorized")),
    change.why && h("p", {}, h("q", {}, visible(change.why))),
    ops.slice(0, CHANGE_OPS_MAX).map(opLine),
    ops.length > CHANGE_OPS_MAX && muted(count(ops.length - CHANGE_OPS_MAX, "more operation")),
    lineage.length > 0 && h("p.muted", {},
      visible(lineage.map(([name, value]) => `${name} ${stringify(value)}`).join(" · "))));
}

/** @param {Page} page @param {Entry} entry */
function currentValue(page, entry) {
  const writer = entry.siblings?.[0];
  return entry.conflict ? siblings(page, entry) : h("div.padded", {},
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
    card(label(key), entry && downloadButton(collection, entry, url("files")),
      value.error?.status === 404
        ? empty("plain", "No current value", "The key was deleted, has expired or never existed.")
        : loaded(value, (lines) => (entry ? currentValue(page, entry)
          : lines.length === 0 ? empty("plain", "No elements", "This set is empty.")
            : h("ul.elements", { "aria-label": "Elements" }, lines.map(({ element = "" }) =>
              h("li", { key: encode(element) }, h("code", {}, label(element))))))),
      pager("elements", value, skip, (to) => link({ skip: to }))),
    card("History", muted("Newest first"),
      history.error?.status === 404 ? noHistory : loaded(history, (lines) => (lines.length === 0
        ? noHistory : h("ol.history", {}, lines.map((change) => changeItem(page, change))))),
      pager("history", history, older, (to) => link({ older: to }))));
}
