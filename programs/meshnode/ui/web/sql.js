// SPDX-License-Identifier: Apache-2.0
// The query box. A query runs only on request, and stays out of the address and its history.
import { ApiError, request, session, use } from "./api.js";
import { h } from "./dom.js";
import { count, label, number, query } from "./format.js";
import { isObject, parse, stringify } from "./json.js";
import { shorten } from "./values.js";
import { card, muted, notice, select, sentence, table } from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Bytes, Page} from "./shapes.js" */

/** The page is redrawn at every poll, which a larger table would slow down. */
const ROWS_MAX = 200;

/**
 * @typedef {{columns: string[], rows: unknown[][]}} Result
 * @typedef {{owner: string, at: string, text?: string, control?: AbortController, result?: Result,
 *   warning?: string, error?: string}} Box
 */
/** @type {Box} */
let current = { owner: "", at: "" };

/** Cancels the query and discards its outcome. The box itself stays, because the page's handlers
 * refer to it until the next frame.
 * @param {Box} box @param {Partial<Box>} changes */
function reset(box, changes) {
  box.control?.abort();
  Object.assign(box,
    { control: undefined, result: undefined, warning: undefined, error: undefined }, changes);
  session.redraw();
}

/** @param {Page} page @param {Box} box @param {string} text */
async function run(page, box, text) {
  const control = new AbortController();
  let outcome;
  reset(box, { text, control });
  try {
    const response = await request(`${page.path}/sql${query({ at: box.at || undefined })}`,
      { method: "POST", body: JSON.stringify({ query: text }), signal: control.signal });
    outcome = { result: parse(await response.text()),
      warning: JSON.parse(response.headers.get("Meshsync-Warning") ?? "null") };
  } catch (error) {
    outcome = { error: control.signal.aborted ? "it was cancelled"
      : error instanceof ApiError ? error.message : "the node did not respond" };
  }
  if (box.control === control) {
    Object.assign(box, outcome, { control: undefined });
    session.redraw();
  }
}

/** @param {unknown} value */
const isNumber = (value) =>
  value !== null && typeof value !== "string" && typeof value !== "boolean" && !isObject(value);

/** @param {unknown} value */
const isBytes = (value) => isObject(value) && Object.keys(value).join() === "b64"
  && /^"([\w-]{4})*([\w-]{2,3})?"$/.test(stringify(Object.values(value)[0]));

/** @param {unknown} value */
const cell = (value) => (value === null ? h("i.muted", {}, "null") : h("code.brief", {},
  shorten(label(typeof value === "string" || isBytes(value)
    ? /** @type {Bytes} */ (value) : stringify(value)))));

/** @param {Result} result */
function resultCard({ columns, rows }) {
  const shown = rows.slice(0, ROWS_MAX);
  return card("Result",
    muted(rows.length > ROWS_MAX && `The first ${number(ROWS_MAX)} of `, count(rows.length, "row")),
    table("Rows", columns.map((name) => h("span.column", {}, label(name))),
      shown.map((row, index) => [String(index), ...row.map(cell)]),
      columns.flatMap((_, index) => (shown.some((row) => isNumber(row[index])) ? [index] : []))));
}

/** @param {Page} page */
export function sql(page) {
  const owner = `${session.token} ${page.path}`;
  if (current.owner !== owner) {
    current.control?.abort();
    current = { owner, at: "" };
  }
  const box = current;
  const [tables, tags] = ["collections", "tags"].map((list) =>
    /** @type {Resource<{name: string}>} */ (use(`${page.path}/${list}`, page.version))
      .lines.map(({ name }) => name));
  const example = tables[0] ? `SELECT * FROM "${tables[0].replaceAll('"', '""')}" LIMIT 20` : "";
  const submit = () => run(page, box, box.text ?? example);
  /** @param {Event} event */
  const oninput = (event) => {
    box.text = /** @type {HTMLTextAreaElement} */ (event.target).value;
  };
  /** @param {Event} event */
  const onkeydown = (event) => {
    const { key, ctrlKey, metaKey } = /** @type {KeyboardEvent} */ (event);
    if (key === "Enter" && (ctrlKey || metaKey)) {
      submit();
    }
  };
  return [
    h("div.card.padded", {},
      h("textarea", { id: "query", rows: 5, "aria-label": "Query", spellcheck: "false",
        autocapitalize: "off", oninput, onkeydown }, box.text ?? example),
      h("div.line", {},
        h("button.button.primary", { onclick: submit }, "Run"),
        box.control && h("button.button", { onclick: () => box.control?.abort() }, "Cancel"),
        h("span.muted.grow", { role: "status" }, box.control ? "Running…" : "Ctrl+Enter"),
        select("Version", ["", ...tags], box.at, (at) => reset(box, { at }),
          { blank: "Current" })),
      muted(`Tables: ${tables.map(label).join(", ") || "none"}`)),
    box.error && notice("bad", "The query failed.", sentence(box.error)),
    box.warning && notice("warn", "Check the result.", sentence(box.warning)),
    box.result && resultCard(box.result)];
}
