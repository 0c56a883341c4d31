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

/** @param {Member} from @param {Member} to */
export const linkOf = (from, to) => from.peers.find((peer) => peer.id === to.id);

/** Returns true if this node has lost contact with a member.
 * @param {Member} self @param {Member} member */
export const isLost = (self, member) => member !== self && member.state !== "alive"
  && (member.state !== "unknown" || !linkOf(self, member));

/** This node, and then by name the others that are not away.
 * @param {Page} page @param {Survey} survey */
export const membersOf = (page, { nodes: [self, ...others] }) => [self, ...others.filter(
  ({ away }) => !away).sort(
  (a, b) => page.nameOf(a.id).localeCompare(page.nameOf(b.id), "en", { numeric: true }))];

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

/** Says how a member stands in relation to this node.
 * @param {Member} self @param {Member} member */
export function condition(self, member) {
  const link = linkOf(self, member);
  if (member === self) {
    return is("good", "This node");
  }
  if (isLost(self, member)) {
    return {
      suspect: is("warn", "Not responding", "Other nodes are probing it"),
      dead: is("bad", "Unreachable", "Down, or behind a partition"),
      left: is("warn", "Stopped", "It shut down in an orderly way"),
    }[member.state] ?? is("warn", "Offline", "No recent contact");
  }
  if (link) {
    return linkCondition(link);
  }
  if (self.peers.length === 0) {
    return is("warn", "Disconnected", "This node syncs the space with no peer");
  }
  return member.agrees === null ? is("plain", "Not compared", "No direct connection; run a survey")
    : member.agrees ? is("good", "In sync", "At the last survey")
      : is("warn", "Different data", "At the last survey");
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
