// SPDX-License-Identifier: Apache-2.0
// The overview: whether the nodes agree, and the findings of 'meshnode doctor'.
import { use } from "./api.js";
import { useConflicts } from "./conflicts.js";
import { total } from "./counts.js";
import { h } from "./dom.js";
import { count, number, quote, size, span, visible } from "./format.js";
import { condition, isLost, linkOf, membersOf, reported, roundTrip, surveyTools } from "./mesh.js";
import { outlookCard } from "./outlook.js";
import {
  badge, card, command, empty, figures, icon, loaded, muted, sentence, table, tag,
} from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Content} from "./dom.js" */
/** @import {Connector, Diagnosis, Finding, Member, Page} from "./shapes.js" */
/** @import {Tone} from "./widgets.js" */

/** Counting a conflict means loading its values. Beyond this, the count ends with a plus sign. */
const CONFLICTS_COUNTED_MAX = 1000;

/** @param {Page} page @param {Member[]} members @param {Resource<Diagnosis>} doctor
 * @returns {[Tone, string, Content]} */
function verdict(page, members, doctor) {
  const findings = doctor.lines[0]?.findings ?? [];
  const all = members.map((member) => ({ ...condition(members[0], member), id: member.id }));
  const open = ["bad", "warn", "busy", "plain"].flatMap(
    (worst) => all.filter(({ tone }) => tone === worst));
  const text = open.slice(0, 4).map((each) => `${page.nameOf(each.id)}: ${each.text.toLowerCase()}`)
    .join(" · ") + (open.length > 4 ? ` · and ${open.length - 4} more` : "");
  const share = `${all.length - open.length} of ${all.length} nodes`;
  /** @param {Tone} tone */
  const any = (tone) => open.some((each) => each.tone === tone);
  const error = findings.find(({ severity }) => severity === "error");
  if (page.space.left) {
    return ["plain", "This node has left the space", "It keeps the data, but no longer syncs it."];
  }
  // The other nodes then look disconnected, although the network works.
  const refusal = findings.find(({ code }) => ["device-removed", "not-admitted"].includes(code));
  if (refusal) {
    return ["bad", "This node is refused", visible(refusal.summary)];
  }
  if (any("bad") || any("warn")) {
    return [any("bad") ? "bad" : "warn", `${share} in sync`, text];
  }
  if (error) {
    return ["bad", "This node needs attention", visible(error.summary)];
  }
  if (all.length === 1) {
    return ["plain", "This is the only node", ["To add another, create a ticket with ",
      command(`meshnode space invite ${quote(page.space.name)}`)]];
  }
  if (open.length > 0) {
    return any("busy") ? ["busy", "Syncing", text]
      : ["plain", `${share} known to be in sync`, text];
  }
  return doctor.loadedMs
    ? ["good", `All ${all.length} nodes are in sync`,
      "They all have the same changes, and the files that they want."]
    : ["plain", "Checking this node", "The other nodes are in sync with it."];
}

/** @param {Page} page @param {Finding} finding @param {Member} [origin] Another node. */
function findingItem(page, finding, origin) {
  const tone = finding.severity === "error" ? "bad" : "warn";
  return h("li", { key: `${finding.node} ${finding.code} ${finding.peer} ${finding.summary}` },
    h("div.line", {}, badge(tone, tone === "bad" ? "Error" : "Warning"),
      h("strong", {}, visible(finding.summary)), tag(visible(finding.code)),
      origin && muted(`on ${page.nameOf(origin.id)}, ${reported(origin)}`)),
    h("ul.evidence", {}, finding.evidence.map((line) => h("li", {}, visible(line)))),
    h("div.line", {}, muted("Next"), command(finding.next),
      muted("Runbook ", h("code", {}, finding.runbook))));
}

/** @param {Page} page @param {Member[]} members @param {Diagnosis} diagnosis */
function findingList(page, members, { findings: own, notes }) {
  // Conflicts replicate, so this node's own finding covers them.
  const remote = members.filter(({ answer }) => answer === "fresh").flatMap((member) =>
    member.findings.filter(({ code }) => code !== "conflicts")
      .map((finding) => findingItem(page, finding, member)));
  return [
    own.length > 0 ? h("ul.findings", {}, own.map((finding) => findingItem(page, finding)))
      : empty("good", "No findings", "The checks found no problem on this node."),
    ...notes.map((note) => h("p.outdated", {}, sentence(note))),
    remote.length > 0 && h("details.remote", {},
      h("summary", {}, `${count(remote.length, "finding")} on other nodes at the last survey`),
      h("ul.findings", {}, remote)),
  ];
}

/** @param {Page} page @param {Member[]} members */
function memberTable(page, members) {
  return table("Nodes", ["Node", "State", "Detail", "Address", "Round trip", "Release"],
    members.map((member) => {
      const { tone, text, detail } = condition(members[0], member);
      const link = linkOf(members[0], member);
      return [member.id,
        h("a.name", { href: page.link("topology", { node: member.id }) }, page.nameOf(member.id)),
        badge(tone, text), muted(detail), h("code", {}, visible(link?.address ?? "")),
        roundTrip(link), visible(member.release ?? "")];
    }), [4, 5]);
}

/** @type {Record<string, Tone>} */
const CONNECTOR_TONES = {
  running: "good", starting: "busy", waiting: "warn", retrying: "warn", rejecting: "bad",
  failed: "bad",
};

/** @param {Page} page @param {Connector[]} connectors */
function connectorTable(page, connectors) {
  return table("Connectors",
    ["Name", "Role", "Driver", "State", "Processed", "Lag", "Dead letters"],
    connectors.map(({ name, role, driver, state, owner, processed, lag_ms, dead_letters }) => [
      `${role}/${name}`, h("strong", {}, name), role, h("code", {}, visible(driver)),
      badge(CONNECTOR_TONES[state] ?? "plain",
        state[0].toUpperCase() + state.slice(1) + (owner ? ` for ${page.nameOf(owner)}` : "")),
      number(processed), lag_ms >= 1000 ? span(lag_ms) : "–",
      dead_letters > 0 ? badge("warn", number(dead_letters)) : "0",
    ]), [4, 5, 6]);
}

/** @param {Page} page */
export function overview(page) {
  /** @type {Resource<Diagnosis>} */
  const doctor = use(`${page.path}/doctor`);
  /** @type {Resource<Connector>} */
  const connectors = use(`${page.path}/connectors`);
  const conflicts = useConflicts(page, CONFLICTS_COUNTED_MAX);
  const keys = total(page, "keys");
  const stats = page.status?.stats;
  const members = page.survey.lines[0] ? membersOf(page, page.survey.lines[0]) : [];
  const summary = loaded(page.survey, ([survey]) => {
    const [tone, title, text] = verdict(page, members, doctor);
    const reachable = members.filter((member) => !isLost(members[0], member));
    return [
      h(`div.verdict.${tone}`, { key: "verdict" }, h("span.disc", {}, icon(tone)),
        h("div", {}, page.survey.error && muted("Last known state"),
          h("h2", { "aria-live": "polite" }, title), h("p", {}, text))),
      figures([
        ["Nodes reachable", `${reachable.length} of ${members.length}`,
          count(members[0].peers.length, "direct connection")],
        ["Keys and rows", keys === undefined ? "–" : number(keys),
          `from ${count(page.space.changes, "change")}`],
        ["Conflicts",
          conflicts.loadedMs ? number(conflicts.lines.length) + (conflicts.more ? "+" : "") : "–",
          conflicts.lines.length > 0 ? h("a", { href: page.link("conflicts") }, "Compare values")
            : "keys with several values"],
        ["Store", stats ? size(stats.store_used_bytes) : "–", "all spaces, without files"],
      ]),
      card("Agreement", surveyTools(page, survey), memberTable(page, members)),
    ];
  });
  const findings = card("Doctor", null,
    loaded(doctor, ([own]) => findingList(page, members, own)));
  // In a large mesh, the list of nodes would push the findings out of sight.
  summary.splice(members.length > 6 ? -1 : summary.length, 0,
    ...(connectors.lines.length > 0
      ? [card("Connectors", null, loaded(connectors, (all) => connectorTable(page, all)))] : []),
    findings);
  return page.status?.outlook ? [...summary, outlookCard(page.status.outlook)] : summary;
}
