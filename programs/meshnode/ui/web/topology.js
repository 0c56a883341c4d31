// SPDX-License-Identifier: Apache-2.0
// The topology view: the nodes of a space on a ring, and the connections between them.
import { h } from "./dom.js";
import { ago, size, visible } from "./format.js";
import {
  condition, drawnOf, isLost, linkCondition, linkOf, membersOf, reported, roundTrip, surveyTools,
} from "./mesh.js";
import { badge, card, facts, glyph, loaded, muted, table } from "./widgets.js";
/** @import {Member, Page, Peer} from "./shapes.js" */

/** With more nodes, the labels point outwards and omit the state. */
const ROOMY_NODES_MAX = 8;
const LABEL_CHARACTERS_MAX = 16;

/** Classifies the connection of two members. This node's own view overrides older answers.
 * @param {Member} self @param {Member} a @param {Member} b Not this node. */
function edgeKind(self, a, b) {
  const link = linkOf(a, b) ?? linkOf(b, a);
  if (link && isLost(self, a) !== isLost(self, b)) {
    return "lost";
  }
  const own = a === self && linkOf(a, b);
  return own ? `live.${linkCondition(own).tone}` : link && (a === self ? "lost" : "surveyed");
}

/** @param {Page} page @param {Member[]} members @param {Member} chosen */
function ring(page, members, chosen) {
  const total = members.length;
  const roomy = total <= ROOMY_NODES_MAX;
  const radius = total === 1 ? 0 : Math.max(total > 4 ? 170 : 140, total * 6);
  const places = members.map((_, index) => {
    const angle = 2 * Math.PI * (index / total - (total === 2 ? 0.5 : 0.25));
    return { angle, x: radius * Math.cos(angle), y: radius * Math.sin(angle) };
  });
  const edges = members.flatMap((a, i) => members.map((b, k) => {
    const kind = i < k && edgeKind(members[0], a, b);
    return kind && h(`line.edge.${kind}`, { key: a.id + b.id,
      opacity: !roomy && a !== chosen && b !== chosen && 0.2,
      x1: places[i].x, y1: places[i].y, x2: places[k].x, y2: places[k].y });
  }));
  const nodes = members.map((member, index) => {
    const { angle, x, y } = places[index];
    const { tone, text } = condition(members[0], member);
    const name = page.nameOf(member.id);
    // Numbered names differ at the end.
    const short = name.length > LABEL_CHARACTERS_MAX ? `${name.slice(0, 8)}…${name.slice(-7)}`
      : name;
    const top = y < -1 ? -56 : 50;
    return h(`a.node.${tone}`, { key: member.id, id: `node-${member.id}`,
      href: page.link("topology", { node: member.id }), "aria-label": `${name}: ${text}`,
      "aria-current": member === chosen, transform: `translate(${x} ${y})` },
    h("circle.halo", { r: roomy ? 31 : 18 }), h("circle.body", { r: roomy ? 25 : 14 }),
    h("g", { transform: `scale(${roomy ? 1 : 0.7}) translate(-12 -12)` }, glyph(tone)),
    roomy ? [h("text.title", { y: top, "text-anchor": "middle" }, short),
      h("text.state", { y: top + 17, "text-anchor": "middle" }, text)]
      : h("text.title", { x: x < -1 ? -24 : 24, y: 5, "text-anchor": x < -1 ? "end" : "start",
        transform: `rotate(${angle * 180 / Math.PI + (x < -1 ? 180 : 0)})` }, short));
  });
  const margin = roomy ? 85 : 175;
  const half = Math.max(radius, 130) + margin;
  const heights = places.map(({ y }) => y);
  const [low, high] = [Math.min(...heights) - margin, Math.max(...heights) + margin];
  return h(roomy ? "svg.ring" : "svg.ring.dense", { role: "group", "aria-label": "Nodes",
    viewBox: `${-half} ${low} ${2 * half} ${high - low}` }, edges, nodes);
}

/** @param {Page} page @param {Member} self @param {Member} member */
function details(page, self, member) {
  const { tone, text, detail } = condition(self, member);
  const link = linkOf(self, member);
  return card(page.nameOf(member.id), badge(tone, text), facts([
    ["State", detail],
    ["Node ID", h("code", {}, member.id)],
    ["Address", link && h("code", {}, visible(link.address))],
    ["Round trip", roundTrip(link)],
    ["Release", visible(member.release ?? "")],
    [`Connected to (${reported(member)})`, member.time_ms !== null
      && (member.peers.map(({ id }) => page.nameOf(id)).sort().join(", ") || "no node")],
    ["Survey", visible(member.reason ?? "")],
  ]));
}

/** @param {Page} page @param {Peer[]} peers */
function connections(page, peers) {
  return table("Connections",
    ["Peer", "State", "Address", "Direction", "Received", "Sent", "Last heard", "Error"],
    peers.map((peer) => {
      const open = peer.state === "live" || peer.state === "syncing";
      return [`${peer.id} ${peer.address}`,
        peer.id ? h("strong", {}, page.nameOf(peer.id)) : muted("unknown"),
        badge(peer.state === "live" ? "good" : open ? "busy" : peer.error ? "bad" : "plain",
          peer.state),
        h("code", {}, visible(peer.address)), peer.outbound ? "outbound" : "inbound",
        size(peer.bytes_in), size(peer.bytes_out),
        peer.last_heard_ms ? ago(peer.last_heard_ms) : "–",
        !open && peer.error && h("span.wrap", {}, visible(peer.error.message))];
    }), [4, 5]);
}

/** @param {Page} page */
export function topology(page) {
  const peers = page.status?.peers ?? [];
  const legend = [["live.good", "Connected now"], ["surveyed", "At the last survey"],
    ["lost", "Lost"]].map(([kind, text]) => h("li", {},
    h("svg", { width: 28, height: 8, "aria-hidden": true },
      h(`line.edge.${kind}`, { x1: 2, y1: 4, x2: 26, y2: 4 })), text));
  return loaded(page.survey, ([survey]) => {
    const members = membersOf(page, survey);
    const chosen = members.find(({ id }) => id === page.params.node) ?? members[0];
    return [
      h("div.split", {},
        card("Mesh", surveyTools(page, survey),
          h("div.canvas", {}, ring(page, drawnOf(members), chosen)),
          h("ul.legend", {}, legend)),
        details(page, members[0], chosen)),
      peers.length > 0
        && card("Connections of this node", muted("All spaces"), connections(page, peers)),
    ];
  });
}
