// SPDX-License-Identifier: Apache-2.0
// Uploads files into a collection. The browser streams each one from its disk.
import { ApiError, request, session } from "./api.js";
import { h } from "./dom.js";
import { count, label, query, size } from "./format.js";
import { anyVersion } from "./versions.js";
import { card, notice, sentence } from "./widgets.js";
/** @import {Collection, Page} from "./shapes.js" */

/** The latest upload into each collection.
 * @type {Map<string, {busy: boolean, text: string, error: string}>} */
const uploads = new Map();

addEventListener("beforeunload", (event) => {
  if ([...uploads.values()].some(({ busy }) => busy)) {
    event.preventDefault();
  }
});

/** @param {string} url @param {File} body @param {boolean} replaces */
async function put(url, body, replaces) {
  try {
    await request(url, { method: "PUT", body, headers: {
      "Content-Type": "application/octet-stream", ...!replaces && { "If-None-Match": "*" } } });
  } catch (error) {
    if (!(error instanceof ApiError)) { // The node does not read a large body that it refuses.
      throw new Error("the connection ended; if the token only reads, use one with the role write");
    }
    throw error.status === 412 ? new Error("the file already exists") : error;
  }
}

/** @param {string} path The collection's route. @param {HTMLFormElement} form */
async function upload(path, form) {
  const fields = new FormData(form);
  const files = /** @type {File[]} */ (fields.getAll("files"));
  const directory = String(fields.get("directory")).split("/")
    .filter((part) => part !== "" && part !== ".");
  const mine = { busy: true, text: "", error: "" };
  let done = 0;
  uploads.set(path, mine);
  try {
    if (directory.includes("..")) {
      throw new Error('the directory cannot contain ".."');
    }
    for (const file of files) {
      const key = [...directory, file.name].join("/");
      mine.text = `Uploading ${label(key)} (${size(file.size)}), ${done + 1} of ${files.length}…`;
      session.redraw();
      await put(`${path}/files/${query({ key })}`, file, fields.has("replaces"));
      done++;
    }
  } catch (error) {
    mine.error = `${label(files[done].name)}: ${sentence(/** @type {Error} */ (error).message)}`;
  }
  mine.busy = false;
  mine.text = `Uploaded ${mine.error && `${done} of `}${count(files.length, "file")}.`;
  session.redraw();
}

/** A pushed path takes no uploads, because its next push would delete them.
 * @param {Page} page @param {Collection} collection @param {string} path */
export function uploadCard(page, collection, path) {
  const { loadedMs, lines } = anyVersion(page);
  const state = uploads.get(path);
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    if (!uploads.get(path)?.busy) {
      upload(path, /** @type {HTMLFormElement} */ (event.target));
    }
  };
  return collection.type === "register" && !collection.columns && loadedMs > 0 && lines.length === 0
    && card("Upload files", null, h("form.padded.upload", { key: path, onsubmit },
      h("input", { id: "files", name: "files", type: "file", multiple: true, required: true,
        "aria-label": "Files" }),
      h("input", { id: "directory", name: "directory", placeholder: "Directory (optional)",
        "aria-label": "Directory", autocomplete: "off", autocapitalize: "off" }),
      h("label.line", {}, h("input", { id: "replaces", name: "replaces", type: "checkbox" }),
        "Replace existing files"),
      h("div.line", {},
        h("button.button", { id: "upload", "aria-disabled": state?.busy }, "Upload"),
        h("span.muted.wrap", { "aria-live": "polite" }, state?.text)),
      state?.error && notice("bad", "The upload stopped.", state.error)));
}
