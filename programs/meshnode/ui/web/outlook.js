// SPDX-License-Identifier: Apache-2.0
// The overview's card with this node's forecasts and unusual activity.
import { h } from "./dom.js";
import { ago, count, number, size, span } from "./format.js";
import { badge, card, facts, muted, table } from "./widgets.js";
/** @import {Forecast, Outlook} from "./shapes.js" */

const YEAR_MS = 365.25 * 86400e3;

/** @param {number} value */
const amount = (value) =>
  number(value < 100 ? Number(Number(value).toPrecision(2)) : Math.round(value));
/** @param {number} value */
const bytes = (value) => (value < 0 ? "-" : "") + size(Math.abs(value));

/** @type {[string, string, (value: number) => string, string][]} */
const SERIES = [
  ["changes_local", "Local changes", amount, "/min"],
  ["changes_in", "Incoming changes", amount, "/min"],
  ["bytes_in", "Received", bytes, "/min"],
  ["bytes_out", "Sent", bytes, "/min"],
  ["store_growth", "Store growth", bytes, "/min"],
  ["file_growth", "File growth", bytes, "/min"],
  ["backlog", "Backlog", amount, ""],
];

/** @param {Forecast} ms */
const when = (ms) => (ms === null ? "unknown" : ms === "never" ? "never" : ms === 0 ? "now"
  : `in ${ms >= 2 * YEAR_MS ? `${Math.floor(ms / YEAR_MS)} years` : span(ms + 999)}`);

/** @param {Outlook} outlook */
function storeText({ full_ms, full_recent_ms, free_bytes, file_free_bytes }) {
  const files = file_free_bytes === null ? "" : ` (${size(file_free_bytes)} for files)`;
  const recent = full_recent_ms ? ` (${when(full_recent_ms)} at the last hour's rate)` : "";
  return `${size(free_bytes)} free${files}` + (full_ms === null ? ""
    : full_ms === "never" && typeof full_recent_ms !== "number" ? ", not filling up"
      : `, full ${when(full_ms)}${recent}`);
}

/** @param {Outlook} outlook */
function backlogText({ backlog, caught_up_ms: left }) {
  return backlog === null ? "Unknown without a peer" : backlog === 0 ? "None with connected peers"
    : count(backlog, "change")
      + (left === null ? "" : left === "never" ? ", not decreasing" : `, caught up ${when(left)}`);
}

/** @param {Outlook} outlook */
export function outlookCard(outlook) {
  /** @type {[string, string][]} */
  const items = [["Store", storeText(outlook)], ["Backlog", backlogText(outlook)]];
  if (outlook.syncs_available !== null) {
    items.push(["Timed syncs",
      `${number(outlook.timed_syncs)} started, ${number(outlook.syncs_available)} saved up`]);
  }
  const sampled = outlook.sampled_ms > 0;
  return card("Outlook",
    muted(sampled ? `All spaces, from ${span(outlook.sampled_ms)} of samples`
      : "Forecasts begin after 5 minutes"),
    facts(items),
    sampled && table("Activity", ["Activity", "Last hour", "Last week", "Last 6 hours"],
      SERIES.map(([name, title, format, unit]) => {
        /** The parser wraps floats to keep their text. @param {number} value */
        const show = (value) => format(Number(value));
        const { hour, week, unusual } = outlook.trends[name];
        return [name, title,
          ...[hour, week].map((mean) => (mean === null ? "–" : show(mean) + unit)),
          unusual ? h("div.line", {}, badge("warn", "Unusual"),
            muted(`${show(unusual.value)}${unit} ${ago(unusual.since_ms)}, `,
              `weekly range ${show(unusual.low)} to ${show(unusual.high)}`)) : "–"];
      }), [1, 2]));
}
