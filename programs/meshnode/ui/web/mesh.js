// SPDX-License-Identifier: Apache-2.0
// Interprets a survey for the overview, the topology and the lag matrix.
import { read, session } from "./api.js";
import { h } from "./dom.js";
import { ago, count } from "./format.js";
import { muted, sentence } from "./widgets.js";
/** @import {Link, Member, Page, Survey} from "./shapes.js" */
/** @import {Tone} from "./widgets.js" */
/** @typedef {{tone: Tone, text: string, detail: string}} Condition */

/** Longer than the 10 s between a node's answers, and shorter than the timeout of a request. */
const SURVEY_SECONDS = 12;
/** A share can have thousands of past clones, which would make a diagram unreadable. */
const DRAWN_MAX = 16;

/** @param {Member} from @param {Member} to */
export const linkOf = (from, to) => from.peers.find((peer) => peer.id === to.id);

/** Returns true if this node has lost contact with a member.
 * @param {Member} self @param {Member} member */
export const isLost = (self, member) => member !== self && member.state !== "alive"
  && (member.state !== "unknown" || !linkOf(self, member));

/** This node, the members that should be online, and those that are away, each by name.
 * @param {Page} page @param {Survey} survey */
export const membersOf = (page, { nodes: [self, ...others] }) => [self, ...others
  .filter(({ departed }) => !departed).sort((a, b) => Number(!!a.away) - Number(!!b.away)
    || page.nameOf(a.id).localeCompare(page.nameOf(b.id), "en", { numeric: true }))];

/** Returns the members that a diagram shows. @param {Member[]} members */
export const drawnOf = (members) => members.filter(({ away }, index) => !away || index < DRAWN_MAX);

/** @param {Tone} tone @param {string} text @returns {Condition} */
const is = (tone, text, detail = "") => ({ tone, text, detail });

/** @param {Link} link */
export function linkCondition(link) {
  if (link.state === "refused") {
    return is("bad", "Refused", "One of the nodes refuses to sync");
  }
  if (link.digests === "differ") {
    return is("bad", "Diverged", "Same changes, but different data");
  }
  if (link.lag !== 0 || link.behind > 0) {
    return is("busy", "Syncing", [link.lag && `${count(link.lag, "change")} to send`,
      link.behind && `${count(link.behind, "change")} to receive`].filter(Boolean).join(", "));
  }
  return is("good", "In sync",
    link.digests === "agree" ? "Digests agree" : "Same changes; digests not yet compared");
}

/** Returns undefined if the member has all files that it wants. @param {Member} member */
function fileCondition({ missing_files: missing, no_room, folder_blocked }) {
  if (folder_blocked && !no_room) {
    return is("warn", "Folder blocked", "Its directory is incomplete; run meshnode doctor there");
  }
  if (missing === null) {
    return is("plain", "Files not compared", "It has not reported which files it lacks");
  }
  return no_room ? is("warn", "No room for files", `It lacks ${count(missing, "file")}`)
    : missing > 0 ? is("busy", "Fetching files", `It lacks ${count(missing, "file")}`) : undefined;
}

/** @param {Member} member */
function absence({ away, state, lacks }) {
  const behind = lacks ? `It lacks ${count(lacks, "change")}` : "";
  if (away) {
    return behind ? is("warn", "Away and behind", behind) : is("plain", "Away",
      lacks === 0 ? "It has received all changes" : "It may lack changes");
  }
  const { tone, text, detail } = {
    suspect: is("warn", "Not responding", "Other nodes are probing it"),
    dead: is("bad", "Unreachable", "Down, or behind a partition"),
    left: is("warn", "Stopped", "It shut down in an orderly way"),
  }[state] ?? is("warn", "Offline", "No recent contact");
  return behind ? is(tone, `${text} and behind`, `${detail}. ${behind}`) : is(tone, text, detail);
}

/** Says how a member stands in relation to this node.
 * @param {Member} self @param {Member} member @returns {Condition} */
export function condition(self, member) {
  const link = linkOf(self, member);
  const files = fileCondition(member);
  if (member === self) {
    return files ?? is("good", "This node");
  }
  if (isLost(self, member)) {
    return absence(member);
  }
  if (link) {
    const changes = linkCondition(link);
    const isWorse = changes.tone === "good" || (changes.tone === "busy" && files?.tone === "warn");
    return (isWorse && files) || changes;
  }
  if (self.peers.length === 0) {
    return is("warn", "Disconnected", "This node syncs the space with no peer");
  }
  if (member.agrees === null) {
    return is("plain", "Not compared", "No direct connection; run a survey");
  }
  const { tone, text } = !member.agrees ? is("warn", "Different data")
    : member.findings.some(({ code }) => code === "folder-blocked") ? is("warn", "Folder blocked")
      : files ?? is("good", "In sync");
  return is(tone, text, "At the last survey");
}

/** @param {Member} member */
export const reported = (member) =>
  (member.answer === "self" ? "live" : member.time_ms ? ago(member.time_ms) : "no answer");

/** @param {Link | undefined} link */
export const roundTrip = (link) => (link?.rtt_us ? `${(link.rtt_us / 1000).toFixed(1)} ms` : "");

let asking = { path: "", busy: false, error: "" };

/** A survey adds to the replicated log, so only a click starts one. @param {string} path */
async function ask(path) {
  const mine = { path, busy: true, error: "" };
  asking = mine;
  session.redraw();
  try {
    const { lines } = await read(`${path}/survey?timeout=${SURVEY_SECONDS}`, { method: "POST" });
    mine.error = /** @type {Survey} */ (lines[0]).not_asked ?? "";
  } catch (error) {
    mine.error = /** @type {Error} */ (error).message;
  }
  mine.busy = false;
  session.tick++;
  session.redraw();
}

/** @param {Page} page @param {Survey} survey */
export function surveyTools(page, survey) {
  const { busy, error } = asking.path === page.path ? asking : { busy: false, error: "" };
  return [
    h("span.failure", { role: "alert" }, error && sentence(`no survey: ${error}`)),
    muted(survey.asked_ms ? `Surveyed ${ago(survey.asked_ms)}` : "Not surveyed yet"),
    h("button.button.primary", { "aria-disabled": busy, onclick: () => busy || ask(page.path) },
      busy ? "Surveying…" : "Survey the mesh"),
  ];
}
