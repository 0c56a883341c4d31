// SPDX-License-Identifier: Apache-2.0
// Compares two versions of a collection, or two published profiles, column by column.
import { use } from "./api.js";
import { h } from "./dom.js";
import { count, encode, hex, label, number, query, quote } from "./format.js";
import { describe } from "./values.js";
import { badge, card, command, empty, loaded, muted, notice, select, table } from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Collection, Drift, DriftColumn, Entry, Page, Tag} from "./shapes.js" */

const SIDES = ["Baseline", "Compared"];
const PROFILE_MAGIC = "894d5350";
/** The list of sites comes with their profiles, so its size is limited. */
const SITES_CHARACTERS = 1e8;
/** The node sends nothing until it has read all rows. */
const PROFILING_MS_MAX = 600000;

/** @param {Entry} entry */
function isProfile(entry) {
  const { data } = describe(entry);
  return typeof data !== "string" && hex(data.subarray(0, 4)).join("") === PROFILE_MAGIC;
}

/** Lists the published profiles of a collection. Of other collections, it reads only a few keys.
 * @param {Page} page @param {Collection} collection @param {string} version */
function published(page, collection, version) {
  const path = `${page.path}/collections/${encode(collection.name)}/keys`;
  const at = version || undefined;
  /** @type {Resource<Entry>} */
  const start = use(path + query({ at, limit: "3" }), collection.digest);
  return start.lines.some(isProfile) ? /** @type {Resource<Entry>} */ (
    use(path + query({ at }), collection.digest, { characters: SITES_CHARACTERS })) : start;
}

/** @param {string} name */
const escaped = (name) => name.replace(/[\\/@*]/g, "\\$&");

/** Returns the lists of one side, and the source that they select once they have loaded.
 * @param {Page} page @param {Collection[]} collections @param {Tag[]} tags @param {number} side */
function chooser(page, collections, tags, side) {
  const [nameKey, atKey, siteKey] = ["collection", "at", "site"].map((key) => key + (side + 1));
  const param = (/** @type {string} */ key) => page.params[key]?.toString();
  /** @param {Page["params"]} changes */
  const go = (changes) => {
    location.hash = page.link("drift", { ...page.params, ...changes });
  };
  const name = param(nameKey) ?? param("collection1");
  const collection = collections.find((one) => one.name === name);
  const version = param(atKey) ?? "";
  const list = collection && published(page, collection, version);
  const sites = (list?.lines ?? []).filter(isProfile)
    .flatMap(({ key }) => (typeof key === "string" && key ? [key] : []));
  const site = sites.length > 0 ? param(siteKey) ?? sites[side] ?? sites[0] : undefined;
  page.pin(site === undefined ? {} : { [siteKey]: site });
  return {
    collection,
    source: collection && (list?.loadedMs || list?.error) ? escaped(collection.name)
      + (site === undefined ? "" : `/${escaped(site) || "*"}`) + (version && `@${version}`) : "",
    lists: h(`div.card.padded.series${side}`, { role: "group", "aria-label": SIDES[side] },
      h("h2.swatch", {}, SIDES[side]),
      select("Collection", collections.map((one) => one.name), name, (value) => go({
        [nameKey]: value, [siteKey]: undefined, ...(!param("collection2") && { site2: undefined }),
      }), { id: nameKey }),
      select("Version", ["", ...tags.map((tag) => tag.name)], version,
        (value) => go({ [atKey]: value }), { id: atKey, blank: "Current data" }),
      site !== undefined && select("Profile", ["", ...sites], site,
        (value) => go({ [siteKey]: value }), { id: siteKey, blank: "All, merged" }),
      list?.more && muted(`Only the first ${count(sites.length, "profile")} are listed.`)),
  };
}

/** @param {number} share */
const percent = (share) => (share > 0 && share < 0.001 ? "<0.1%" : `${(100 * share).toFixed(1)}%`);

/** Both sides use one scale, so the lengths of their bars can be compared.
 * @param {DriftColumn} column */
function histogram({ name, bins, counts }) {
  const shares = bins.map((bin) => bin.counts.map((part, side) => part / (counts[side] || 1)));
  const most = Math.max(...shares.flat()) || 1;
  return table(`Distribution of ${label(name)}`, ["Value", ...SIDES], bins.map((bin, index) => [
    String(index), label(bin.label), ...shares[index].map((share, side) =>
      h(`div.share.series${side}`, { title: count(bin.counts[side], "row") },
        h("span.number", {}, percent(share)),
        h("svg", { "aria-hidden": true },
          h("rect", { width: `${100 * share / most}%`, height: "100%", rx: 2 }))))]));
}

/** @param {DriftColumn} column */
function columnCard(column) {
  const { name, drifted, note, reason, types, distance, margin, null_shares: nulls } = column;
  const summary = [
    [...new Set(types.map((type) => type ?? "absent"))].join(" and "),
    distance !== null && `distance ${Number(distance).toFixed(3)}`,
    margin !== null && `margin ${Number(margin).toFixed(3)}`,
    nulls.some((share) => Number(share) > 0)
      && `null in ${nulls.map((share) => (share === null ? "–" : percent(share))).join(" and ")}`];
  const verdict = (note || "stable").toLowerCase().replace(/^./, (first) => first.toUpperCase());
  return card(label(name), badge(drifted ? "bad" : note ? "plain" : "good", verdict),
    h("p.legend", {}, label(`${reason[0].toUpperCase()}${reason.slice(1)}.`)),
    column.bins.length > 0 && histogram(column),
    h("p.legend", {}, summary.filter(Boolean).join(" · ")));
}

/** @param {Drift} found */
function report({ columns, rows, threshold, passed, unjudged }) {
  const drifted = columns.filter((column) => column.drifted);
  const unsure = Number(unjudged);
  return [
    notice(passed ? "good" : "warn",
      !passed && drifted.length === 0 ? "The report cannot rule out drift."
        : `Drift in ${drifted.length} of ${count(columns.length, "column")}.`,
      [unsure > 0 && `${count(unsure, "column")} could not be judged. `,
        `The sides have ${number(rows[0])} and ${number(rows[1])} rows. A column drifts if its `,
        `distance exceeds both its margin and ${Number(threshold)}, or if the share of its `,
        "nulls, its outliers or a single value changes markedly."]),
    h("div.pairs.distributions", {},
      [...drifted, ...columns.filter((column) => !column.drifted)].map(columnCard))];
}

/** @param {Page} page @param {Collection[]} collections @param {Tag[]} tags */
function comparison(page, collections, tags) {
  const newest = [...tags].sort((a, b) => Number(BigInt(b.hlc) - BigInt(a.hlc)));
  const sides = [0, 1].map((side) => chooser(page, collections, newest, side));
  const [from, to] = sides.map(({ source }) => source);
  const version = [...sides.map((side) => side.collection?.digest), newest[0]?.hlc, page.period];
  const lists = h("div.pairs", {}, sides.map((side) => side.lists));
  if (sides.some((side) => !side.collection) || (from && from === to)) {
    return [lists, h("div.card", {}, empty("drift", "Choose two sides",
      "Compare two versions of a collection, or two profiles that sites have published:",
      command(`meshnode profile SPACE COLLECTION --publish ${
        quote(`${escaped(page.space.name)}/profiles/SITE`)}`)))];
  }
  /** @type {Resource<Drift>} */
  const result = from && to
    ? use(`${page.path}/drift${query({ from, to })}`, version.join(), { waitMs: PROFILING_MS_MAX })
    : { lines: [], more: false, loadedMs: 0 };
  return [lists, ...loaded(result, ([found]) => report(found))];
}

/** @param {Page} page */
export function drift(page) {
  /** @type {Resource<Collection>} */
  const collections = use(`${page.path}/collections`, page.version);
  /** @type {Resource<Tag>} */
  const tags = use(`${page.path}/tags`, page.version);
  return loaded(collections, (all) => loaded(tags, (lines) => comparison(page,
    all.filter(({ type }) => type === "register" || type === "map")
      .sort((a, b) => a.name.localeCompare(b.name)), lines)));
}
