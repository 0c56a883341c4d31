// SPDX-License-Identifier: Apache-2.0
// Saves files and values through the browser's downloads.
import { request, session } from "./api.js";
import { h } from "./dom.js";
import { encode, label, query } from "./format.js";
import { sentence } from "./widgets.js";
/** @import {Bytes, Page} from "./shapes.js" */

/** The state of each download that is starting or has failed.
 * @type {Map<string, {busy: boolean, error: string}>} */
const downloads = new Map();

/** @param {string} name @param {string} href */
function saveLink(name, href) {
  Object.assign(document.createElement("a"), { href, download: name }).click();
}

/** Hands data to the browser as a download. @param {string} name @param {BlobPart} data */
export function save(name, data) {
  const href = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
  saveLink(name, href);
  URL.revokeObjectURL(href);
}

/** @param {Bytes} key */
export const fileName = (key) => label(key).replace(/.*\//, "");

/** A first request finds any error, and gets a link from which the browser saves the file itself.
 * @param {string} url @param {string} name */
async function fetchFile(url, name) {
  downloads.set(url, { busy: true, error: "" });
  session.redraw();
  try {
    const { headers, body } = await request(url, { headers: { "Meshsync-Link": "1" } });
    await body?.cancel();
    saveLink(name, `download/${headers.get("Meshsync-Link")}`);
    downloads.delete(url);
  } catch (error) {
    const { message } = /** @type {Error} */ (error);
    downloads.set(url, { busy: false, error: sentence(`the download failed: ${message}`) });
  }
  session.redraw();
}

/**
 * Offers a file that the node sends.
 * @param {Page} page
 * @param {{collection: string, key: Bytes, at?: string, id?: string}} file Without the version `at`
 *   or the content `id`, the key's current file.
 * @param {string} [name] Tells the button from others on the page.
 */
export function fileButton(page, { collection, key, at, id }, name) {
  const url = `${page.path}/collections/${encode(collection)}/files/${query({ key, at, id })}`;
  const { busy, error } = downloads.get(url) ?? {};
  return [
    h(name ? "button.link" : "button.button", { "aria-label": name && `Download ${name}`,
      "aria-disabled": busy, onclick: () => busy || fetchFile(url, fileName(key)) },
    busy ? "Starting…" : "Download"),
    h("span.failure", { role: "alert" }, error)];
}
