// SPDX-License-Identifier: Apache-2.0
// Uploads files into a collection. The browser streams each one from its disk.
import { ApiError, POLL_MS, request, send, session } from "./api.js";
import { h } from "./dom.js";
import { count, hex, label, query, size } from "./format.js";
import { anyVersion } from "./versions.js";
import { card, notice, progress, sentence } from "./widgets.js";
/** @import {Collection, Page} from "./shapes.js" */

/** A file is given up after its connection has ended this often while the node responds. */
const BREAKS_MAX = 3;
const FAILURES_SHOWN_MAX = 100;

/**
 * @typedef {object} Upload
 * @property {AbortController} [control] Present while it runs.
 * @property {string} text
 * @property {number} done The bytes of the files that were handled, with or without success.
 * @property {number} sent The bytes that were sent of the current file.
 * @property {number} total
 * @property {string} waiting Why the node cannot take the current file, or "".
 * @property {string[]} failures
 * @property {string} stopped Why the other files were not tried, or "".
 */
/** The latest upload into each collection. @type {Map<string, Upload>} */
const uploads = new Map();

addEventListener("beforeunload", (event) => {
  if ([...uploads.values()].some(({ control }) => control)) {
    event.preventDefault();
  }
});

/** Finds out why a connection ended, since a browser hides an answer that precedes the end of the
 * body. Returns undefined if there is no lasting cause.
 * @param {string} url @param {File} file @param {AbortSignal} signal */
async function causeOfBreak(url, file, signal) {
  if (!await file.slice(0, 1).arrayBuffer().catch(() => null)) {
    return new ApiError(400, "the browser cannot read the file; choose it again");
  }
  /** No key meets both conditions, so this writes nothing. @type {ApiError | undefined} */
  const error = await request(url,
    { method: "PUT", signal, headers: { "If-Match": "*", "If-None-Match": "*" } })
    .then(() => undefined, (refusal) => refusal);
  return error?.status === 412 ? undefined : error;
}

/** Stores one file, and waits for the node while it is down.
 * @param {Upload} mine @param {string} url @param {File} file @param {boolean} replaces
 * @param {AbortSignal} signal @returns {Promise<ApiError | undefined>} */
async function put(mine, url, file, replaces, signal) {
  // Without the key, a retry could find the file of its own first attempt.
  const headers = { "Content-Type": "application/octet-stream",
    "Idempotency-Key": hex(crypto.getRandomValues(new Uint8Array(16))).join(""),
    ...!replaces && { "If-None-Match": "*" } };
  /** @param {number} sent */
  const onprogress = (sent) => {
    mine.sent = sent;
    session.redraw();
  };
  for (let breaks = 0; breaks < BREAKS_MAX && !signal.aborted;) {
    /** @type {ApiError | undefined} */
    const failure = await send(url, file, headers, onprogress, signal).catch((thrown) => thrown);
    const error = failure?.status === 0 ? await causeOfBreak(url, file, signal) : failure;
    if (!failure || (error && ![0, 502, 503, 504].includes(error.status))) {
      return error?.status === 412 ? new ApiError(412, "the file already exists") : error;
    }
    breaks += error ? 0 : 1;
    mine.waiting = error?.message ?? "";
    onprogress(0);
    await new Promise((resume) => setTimeout(resume, signal.aborted ? 0 : POLL_MS));
  }
  return new ApiError(0, "the connection keeps ending; a proxy may limit the size of uploads");
}

/** @param {string} path The collection's route. @param {HTMLFormElement} form */
async function upload(path, form) {
  const fields = new FormData(form);
  const files = /** @type {File[]} */ (fields.getAll("files"));
  const directory = String(fields.get("directory")).split("/")
    .filter((part) => part !== "" && part !== ".");
  const control = new AbortController();
  /** @type {Upload} */
  const mine = { control, text: "", done: 0, sent: 0, waiting: "", failures: [],
    total: files.reduce((sum, file) => sum + file.size, 0),
    stopped: directory.includes("..") ? 'the directory cannot contain ".."' : "" };
  let stored = 0;
  uploads.set(path, mine);
  for (let index = 0; index < files.length && !mine.stopped; index++) {
    const file = files[index];
    const key = [...directory, file.name].join("/");
    mine.text = `Uploading ${label(key)} (${size(file.size)}), ${index + 1} of ${files.length}…`;
    session.redraw();
    const error = await put(mine, `${path}/files/${query({ key })}`, file, fields.has("replaces"),
      control.signal);
    Object.assign(mine, { done: mine.done + file.size, sent: 0, waiting: "" });
    if (!error) {
      stored++;
    } else if (control.signal.aborted) {
      mine.stopped = "it was cancelled";
    } else if (error.status === 401 || error.status === 403) {
      mine.stopped = error.message;
    } else {
      mine.failures.push(`${label(file.name)}: ${sentence(error.message)}`);
    }
  }
  mine.control = undefined;
  mine.text = `Uploaded ${stored < files.length ? `${stored} of ` : ""}`
    + `${count(files.length, "file")}.`;
  session.redraw();
}

/** @param {Upload} state */
const report = ({ control, done, sent, total, waiting, failures, stopped }) => [
  control && progress("Upload", done + sent, total - done - sent),
  waiting && sent === 0 && notice("warn", sentence(waiting), "The upload continues when it can."),
  stopped && notice("bad", "The upload stopped.", sentence(stopped)),
  failures.length > 0 && notice("bad", `${count(failures.length, "file")} not uploaded.`,
    failures.slice(0, FAILURES_SHOWN_MAX).map((text) => h("small", {}, text))),
];

/** A pushed path takes no uploads, because its next push would delete them.
 * @param {Page} page @param {Collection} collection @param {string} path */
export function uploadCard(page, collection, path) {
  const { loadedMs, lines } = anyVersion(page);
  const state = uploads.get(path);
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    if (!uploads.get(path)?.control) {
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
        h("button.button", { id: "upload", "aria-disabled": !!state?.control }, "Upload"),
        state?.control
          && h("button.button", { key: "cancel", type: "button",
            onclick: () => state.control?.abort() }, "Cancel"),
        h("span.muted.wrap", { "aria-live": "polite" }, state?.text)),
      state && report(state)));
}
