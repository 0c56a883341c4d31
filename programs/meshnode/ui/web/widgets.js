// SPDX-License-Identifier: Apache-2.0
// The building blocks that the views share.
import { h } from "./dom.js";
import { label, visible } from "./format.js";
/** @import {Content, Tree} from "./dom.js" */
/** @import {Resource} from "./api.js" */
/** @typedef {"good" | "busy" | "warn" | "bad" | "plain"} Tone */

const RING = "M12 3a9 9 0 1 0 0 18a9 9 0 0 0 0-18";
const ICONS = {
  overview: "M4 4h6v9H4zM14 4h6v4h-6zM14 12h6v8h-6zM4 17h6v3H4z",
  topology: "M9.5 3h5v5h-5zM3 16h5v5H3zM16 16h5v5h-5zM10.5 8 6 16M13.5 8 18 16M8 18.5h8",
  lag: "M4 4h16v16H4zM4 9.3h16M4 14.7h16M9.3 4v16M14.7 4v16",
  conflicts: "M12 21v-8L5 5M12 13l7-8M5 10V5h5M19 10V5h-5",
  files: "M3 5h6l2 3h10v11H3z",
  data: "M4 6a8 3 0 1 0 16 0A8 3 0 1 0 4 6v12a8 3 0 0 0 16 0V6M4 12a8 3 0 0 0 16 0",
  versions: "M12 3 3 8l9 5 9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  clients: "M5 5h14v10H5zM2 19h20",
  sql: "M3 4h18v16H3zM7 9l3 3-3 3M13 15h4",
  drift: "M3 20h18M6 20v-6M10 20V5M14 20V9M18 20v-4",
  good: `${RING}M8 12l3 3 5-6`,
  busy: "M4 11a8 8 0 0 1 15-3M20 4v4h-4M20 13a8 8 0 0 1-15 3M4 20v-4h4",
  warn: "M12 3 2 20h20zM12 10v4M12 17v.1",
  bad: `${RING}M9 9l6 6M15 9l-6 6`,
  plain: `${RING}M8 12h8`,
};
/** @typedef {keyof typeof ICONS} Icon */

/** @param {Icon} name */
export const glyph = (name) => h("path.glyph", { d: ICONS[name] });

/** @param {Icon} name */
export const icon = (name) =>
  h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": true }, glyph(name));

/** @param {Tone} tone @param {string} text */
export const badge = (tone, text) => h(`span.badge.${tone}`, {}, icon(tone), text);

/** @param {string} text */
export const tag = (text) => h("span.tag", {}, text);

/** @param {Content[]} content */
export const muted = (...content) => h("span.muted", {}, ...content);

/** @param {string} text */
export const command = (text) => h("code.command", {}, visible(text));

/** @param {string} name @param {number} done @param {number} left */
export const progress = (name, done, left) =>
  h("progress", { "aria-label": name, value: left > 0 ? done / (done + left) : 1 });

/** Turns one of the node's messages into a sentence. @param {string} text */
export const sentence = (text) =>
  visible(text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : "."));

/** @param {string} title @param {Content} tools @param {Content[]} content */
export const card = (title, tools, ...content) => h("section.card", { key: title },
  h("div.card-head", {}, h("h2", {}, title), h("div.tools", {}, tools)), ...content);

/** @param {Icon} name @param {string} title @param {Content} text @param {Content[]} more */
export const empty = (name, title, text, ...more) => h("div.empty", {},
  h(`span.disc.${name === "good" ? name : "plain"}`, {}, icon(name)),
  h("strong", {}, title), h("p", {}, text), ...more);

/** @param {Tone} tone @param {string} title @param {Content} text */
export const notice = (tone, title, text) =>
  h(`div.notice.${tone}`, { role: tone === "bad" && "alert" },
    icon(tone), h("p", {}, h("strong", {}, title), " ", text));

/** @param {[string, string, Content][]} items The name, value and remark of each figure. */
export const figures = (items) => h("dl.figures", {}, items.map(([name, value, remark]) =>
  h("div.card", {}, h("dt", {}, name), h("dd.figure", {}, value), h("dd.muted", {}, remark))));

/** @param {[string, Content][]} items Items without content are left out. */
export const facts = (items) => h("dl.facts", {}, items.map(([name, value]) =>
  value && h("div", { key: name }, h("dt", {}, name), h("dd", {}, value))));

/** A labelled list. `blank` is the text of the option "".
 * @param {string} name @param {string[]} options @param {unknown} current
 * @param {(value: string) => void} choose */
export const select = (name, options, current, choose, { id = name, blank = "" } = {}) =>
  h("div.field", { key: name },
    h("label", { for: id }, name),
    h("select", { id,
      onchange: (event) => choose(/** @type {HTMLSelectElement} */ (event.target).value) },
    !options.some((value) => value === current)
      && h("option", { selected: true, disabled: true }, "Choose…"),
    options.map((value) => h("option", { key: value, value, selected: value === current },
      value ? label(value) : blank))));

/** A box that the keyboard can scroll. @param {string} name @param {Content} content */
export const scroller = (name, content) =>
  h("div.scroller", { tabindex: 0, role: "group", "aria-label": name }, content);

/**
 * @param {string} name
 * @param {Content[]} heads
 * @param {[string, ...Content[]][]} rows Each row's identity, and then its cells.
 * @param {number[]} numeric The columns to align on the right.
 */
export function table(name, heads, rows, numeric = []) {
  /** @param {string} kind @param {Content[]} cells */
  const line = (kind, cells) => cells.map((cell, index) =>
    h(numeric.includes(index) ? `${kind}.number` : kind, {}, cell));
  return scroller(name, h("table", { "aria-label": name },
    h("thead", {}, h("tr", {}, line("th", heads))),
    h("tbody", {}, rows.map(([key, ...cells]) => h("tr", { key }, line("td", cells))))));
}

/** A link that looks like a button. Its id lets it keep the focus from page to page.
 * @param {string} id @param {string} text @param {string | false} href */
export const step = (id, text, href) => h("a.button",
  { id, key: id, href, role: "link", "aria-disabled": !href, tabindex: !href && -1 }, text);

/**
 * Pages through a list by position.
 * @param {string} id
 * @param {Resource<unknown>} list
 * @param {number} skip The position of its first line.
 * @param {(skip: string) => string} link
 */
export function pager(id, list, skip, link) {
  const end = skip + list.lines.length;
  return (skip > 0 || list.more) && h("div.pager", {},
    muted(end > skip && `${skip + 1} to ${end}`),
    step(`${id}-first`, "First", skip > 0 && link("0")),
    step(`${id}-next`, "Next", list.more && link(String(end))));
}

/**
 * Shows a response, or else its error or that it is loading. Without a connection, the last
 * response stays.
 * @template T
 * @param {Resource<T>} resource
 * @param {(lines: T[]) => Content} show
 * @returns {Tree[]}
 */
export function loaded({ lines, loadedMs, error }, show) {
  const usable = loadedMs > 0 && (!error || error.status === 0 || error.status > 500);
  return [
    error && (usable ? h("p.outdated", {}, `This could not be updated: ${error.message}.`)
      : notice("bad", "This could not be loaded.", sentence(error.message))),
    usable ? show(lines) : !error && h("p.loading", {}, "Loading…"),
  ].flat().flatMap((tree) => (tree && typeof tree === "object" ? [tree] : []));
}
