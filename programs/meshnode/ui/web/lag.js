// SPDX-License-Identifier: Apache-2.0
// The lag matrix: for each pair of connected nodes, the changes that one has and the other lacks.
import { h } from "./dom.js";
import { number, quote } from "./format.js";
import { drawnOf, isLost, linkOf, membersOf, reported, surveyTools } from "./mesh.js";
import { badge, card, command, empty, loaded, scroller } from "./widgets.js";
/** @import {Member, Page} from "./shapes.js" */

/** With more nodes, the remarks of the cells become tooltips. */
const ROOMY_NODES_MAX = 6;

/** @param {Member} self @param {Member} from @param {Member} to */
function cell(self, from, to) {
  /** @param {string} tone @param {string} text @param {string} remark */
  const show = (tone, text, remark) =>
    h(`td.${tone}`, { key: to.id, title: remark }, h("strong", {}, text), h("small", {}, remark));
  if (from === to) {
    return h("td.same", { key: to.id });
  }
  if (isLost(self, from) || isLost(self, to)) {
    const lacks = from === self ? to.lacks : undefined;
    return show(!from.away && !to.away ? "bad" : lacks ? "warn" : "plain",
      lacks === undefined ? "?" : number(lacks), "no contact");
  }
  // Both ends report on a connection. The more recent report counts.
  const source = from !== self && (to === self || (to.time_ms ?? 0) > (from.time_ms ?? 0))
    ? to : from;
  const link = linkOf(source, source === from ? to : from);
  if (!link) {
    return source.time_ms === null || source.truncated ? show("plain", "?", "not reported")
      : show("plain", "–", "not connected");
  }
  const changes = source === from ? link.lag : link.behind;
  if (link.digests === "differ") {
    return show("bad", "Diverged", reported(source));
  }
  return changes === null ? show("plain", "?", "not reported")
    : show(changes > 0 ? "warn" : "good", number(changes), reported(source));
}

/** @param {Page} page */
export function lag(page) {
  return loaded(page.survey, ([survey]) => {
    const members = drawnOf(membersOf(page, survey));
    if (members.length === 1) {
      return h("div.card", {}, empty("lag", "No other nodes", "Invite one to compare with:",
        command(`meshnode space invite ${quote(page.space.name)}`)));
    }
    /** @param {Member} member @param {string} scope */
    const head = (member, scope) => h("th", { key: member.id, scope },
      h("span", {}, page.nameOf(member.id)), member === members[0] && h("small", {}, "this node"));
    const density = members.length > ROOMY_NODES_MAX ? ".dense" : "";
    return card("Changes not yet replicated", surveyTools(page, survey),
      scroller("Lag matrix", h(`table.matrix${density}`, { "aria-label": "Lag matrix" },
        h("thead", {}, h("tr", {}, h("td.muted", {}, h("small", {}, "from ↓ to →")),
          members.map((member) => head(member, "col")))),
        h("tbody", {}, members.map((from) => h("tr", { key: from.id }, head(from, "row"),
          members.map((to) => cell(members[0], from, to))))))),
      h("ul.legend", {}, [badge("good", "Up to date"), badge("warn", "Behind"),
        badge("bad", "No contact, or diverged"), badge("plain", "Not connected, or unknown"),
      ].map((item) => h("li", {}, item))));
  });
}
