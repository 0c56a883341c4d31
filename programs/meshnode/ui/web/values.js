// SPDX-License-Identifier: Apache-2.0
// Shows stored values of every type, briefly in lists and at length on a key's page.
import { h } from "./dom.js";
import { fileButton, fileName, save } from "./download.js";
import { decode, hex, hlcTime, number, size, visible } from "./format.js";
import { isObject, stringify } from "./json.js";
import { unpack } from "./msgpack.js";
import { badge, muted, notice, scroller, sentence, tag } from "./widgets.js";
/** @import {Bytes, Entry, Page, Valued} from "./shapes.js" */

// Browsers lay out megabytes of text slowly, so longer values are shortened.
const BRIEF_CHARACTERS_MAX = 160;
const FULL_CHARACTERS_MAX = 20000;
const DUMP_BYTES_MAX = 1024;

/** @typedef {{type: string, data: string | Uint8Array<ArrayBuffer>, json?: unknown}} Described */
/** @type {WeakMap<Valued, Described>} */
const described = new WeakMap();

/** @param {Valued} item @returns {Described} */
function classify({ value, type, row, unpacked }) {
  const json = row ?? unpacked
    ?? (type === "msgpack" ? unpack(decode(/** @type {Bytes} */ (value))) : null) ?? value ?? null;
  if (type === "content" && isObject(value)) {
    return { type: "file", data: `${size(Number(value.size))}, content ID ${value.content}` };
  }
  const isEncoded = isObject(json) && Object.keys(json).join() === "b64"
    && typeof json.b64 === "string" && /^[\w-]*$/.test(json.b64) && json.b64.length % 4 !== 1;
  if (isEncoded || (type === "bytes" && /(?![\t\r\n])\p{Cc}/u.test(stringOf(json)))) {
    return { type: type ?? "bytes", data: decode(/** @type {Bytes} */ (json)) };
  }
  if (typeof json === "string") {
    return { type: type ?? "text", data: json };
  }
  const data = stringify(json);
  const scalar = json === null ? "nil" : typeof json === "boolean" ? "bool"
    : /^-?\d+$/.test(data) ? "int" : "float";
  return { type: type ?? (isObject(json) ? "json" : scalar), data, json };
}

/** @param {unknown} value */
const stringOf = (value) => (typeof value === "string" ? value : "");

/** Returns a value's type, and its text or bytes. @param {Valued} item */
export function describe(item) {
  const result = described.get(item) ?? classify(item);
  described.set(item, result);
  return result;
}

/** @param {string} text */
export const shorten = (text) =>
  visible(text.slice(0, BRIEF_CHARACTERS_MAX)) + (text.length > BRIEF_CHARACTERS_MAX ? "…" : "");

/** Shows a value on one line. @param {Valued} item */
export function brief(item) {
  const { data } = describe(item);
  if (item.error) {
    return badge("bad", visible(item.error));
  }
  return h("code.brief", {}, typeof data === "string" ? shorten(data) || muted("empty")
    : [hex(data.subarray(0, 12)).join(" "), muted(`${data.length > 12 ? " …" : ""} `,
      `(${size(data.length)})`)]);
}

/** @param {Uint8Array} bytes */
function dump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const part = bytes.subarray(at, at + 16);
    const text = String.fromCharCode(...part).replace(/[^ -~]/g, ".");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${hex(part).join(" ").padEnd(47)}  ${text}`);
  }
  return lines.join("\n");
}

/** Offers one of a key's concurrent or earlier values, if it can be a file.
 * @param {Page} page @param {{collection: string, key: Bytes}} place @param {Valued} item
 * @param {string} name Tells it from the other values. */
export function valueButton(page, { collection, key }, item, name) {
  const { type, data } = describe(item);
  if (type === "file" && isObject(item.value)) {
    return fileButton(page, { collection, key, id: String(item.value.content) }, name);
  }
  return /^(bytes|text)$/.test(type) && [h("button.link",
    { "aria-label": `Download ${name}`, onclick: () => save(fileName(key), data) }, "Download")];
}

/** Shows a value at length. @param {Valued} item */
export function full(item) {
  const { data, json } = describe(item);
  const isText = typeof data === "string";
  const limit = isText ? FULL_CHARACTERS_MAX : DUMP_BYTES_MAX;
  const isLong = data.length > limit;
  const text = !isText ? dump(data.subarray(0, limit))
    : visible(json && !isLong ? stringify(json, "\n") : data.slice(0, limit));
  return h("div.value", {},
    item.error && notice("warn", "This value does not fit the table.", sentence(item.error)),
    !(item.error && item.value === undefined)
      && scroller("Value", h(isText ? "pre" : "pre.dump", {}, text || muted("empty"))),
    isLong && h("p.muted", {},
      `The first ${number(limit)} of ${number(data.length)} ${isText ? "characters" : "bytes"}. `,
      h("button.link", { onclick: () => save("value", data) }, "Download all")));
}

/** Shows concurrent values side by side.
 * @param {Page} page @param {string} collection @param {Entry} entry */
export function siblings(page, collection, entry) {
  const all = entry.siblings ?? [];
  /** @param {Valued} item */
  const text = (item) => `${item.type} ${stringify(item.value ?? null)}`;
  const chosen = all.map(text).lastIndexOf(text(entry));
  return h("ul.siblings", {}, all.map((sibling, index) =>
    h("li", { key: sibling.actor + sibling.hlc },
      h("div.line", {}, h("strong", {}, page.nameOf(sibling.device)), tag(describe(sibling).type),
        index === chosen && badge("good", "Returned by reads")),
      h("div.line", {}, muted(hlcTime(sibling.hlc)), valueButton(page,
        { collection, key: entry.key }, sibling, `the value of ${page.nameOf(sibling.device)}`)),
      full(sibling))));
}
