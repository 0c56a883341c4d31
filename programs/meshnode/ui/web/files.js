// SPDX-License-Identifier: Apache-2.0
// The file transfers view: what this node and its peers still lack, and the synced folders.
import { use } from "./api.js";
import { total } from "./counts.js";
import { h } from "./dom.js";
import { count, encode, label, number, query, quote, size, span } from "./format.js";
import {
  badge, card, command, empty, figures, loaded, muted, notice, progress, sentence, table, tag,
} from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Cold, Contents, Folder, Page} from "./shapes.js" */

/** The list of pending files has no paging, so a long one is not requested. */
const PENDING_READ_MAX = 2000;
const PENDING_SHOWN_MAX = 20;

/** The node reports only what is missing, so progress counts from the most that the page saw. */
let transfer = { path: "", bytes: 0 };

/** @param {Page} page @param {Contents} contents */
function incoming(page, { missing, missing_bytes: left, bytes_per_s: rate, reason, sources }) {
  const continues = missing > 0 && transfer.path === page.path;
  transfer = { path: page.path, bytes: Math.max(left, continues ? transfer.bytes : 0) };
  return missing > 0 && card("Incoming",
    reason ? badge("warn", "Waiting") : badge("busy", `Fetching from ${count(sources, "peer")}`),
    h("div.padded", {}, reason && notice("warn", "Files are not arriving.", sentence(reason)),
      progress("Incoming files", transfer.bytes - left, left),
      muted(`${size(left)} of ${count(missing, "file")} left`,
        !reason && rate > 0 && ` · ${size(rate)}/s · about ${span(1000 * left / rate)}`)));
}

/** @param {Cold} cold */
function coldCard({ state, reason, count: stored, bytes, pending_bytes: pending, damaged }) {
  return card("Cold tier", badge(reason ? "warn" : "good", state[0].toUpperCase() + state.slice(1)),
    h("div.padded", {}, reason && notice("warn", "The bucket cannot be used.", sentence(reason)),
      damaged > 0 && notice("bad", "Objects are damaged or missing.",
        `This affects ${count(damaged, "file")}.`),
      muted(`${size(bytes)} of ${count(stored, "file")} in the bucket`,
        pending > 0 && ` · ${size(pending)} to upload`)));
}

/** @param {Folder} folder */
function folderBadge({ state, items, pending_files, conflicts, problems, held_deletions }) {
  if (!["idle", "syncing", "waiting"].includes(state)) {
    return badge("bad", state[0].toUpperCase() + state.slice(1));
  }
  if (conflicts + problems + held_deletions > 0) {
    return badge("warn", "Needs attention");
  }
  return state === "waiting" || items.some(({ kind }) => kind === "pending")
    ? badge("warn", "Waiting")
    : state === "syncing" || pending_files > 0 ? badge("busy", "Syncing")
      : badge("good", "Up to date");
}

/** Adds the files in transfer, which the node lists by itself only if they are stuck.
 * @param {Page} page @param {Folder} folder */
function folderFiles(page, { collection, directory, items, pending_files: pending }) {
  if (!pending || pending > PENDING_READ_MAX || items.some(({ kind }) => kind === "pending")) {
    return items;
  }
  /** @type {Resource<{folders: Folder[]}>} */
  const list = use(`${page.path}/folders${query({ collection, list: "pending" })}`);
  const same = list.lines[0]?.folders.find((each) => encode(each.directory) === encode(directory));
  return [...items, ...same?.items.slice(0, PENDING_SHOWN_MAX) ?? []];
}

/** @param {Page} page @param {Folder} folder */
function folderItem(page, folder) {
  const { collection } = folder;
  const items = folderFiles(page, folder);
  const totals = [count(folder.files, "file"), size(folder.bytes),
    folder.pending_files && `${number(folder.pending_files)} pending`,
    folder.absent_files && `${number(folder.absent_files)} left out`,
    folder.conflicts && count(folder.conflicts, "conflict"),
    folder.problems && count(folder.problems, "problem"),
    folder.held_deletions && count(folder.held_deletions, "held deletion")];
  return h("li", { key: encode(folder.directory) },
    h("div.line", {},
      h("a.name", { href: page.link("data", { collection }) }, label(collection)),
      h("code.muted.grow", {}, label(folder.directory)), folder.receive_only && tag("receive only"),
      folderBadge(folder)),
    progress(label(collection), folder.bytes, folder.pending_bytes),
    muted(totals.filter(Boolean).join(" · ")), folder.reason && h("p", {}, sentence(folder.reason)),
    items.length > 0 && table(`Files of ${label(collection)}`, ["File", "State", "Detail", "Size"],
      items.map((item) => [item.kind + encode(item.path), h("code.wrap", {}, label(item.path)),
        tag(item.kind), item.detail && h("span.wrap", {}, label(item.detail)), size(item.bytes)]),
      [3]));
}

/** @param {Page} page */
function peerCard(page) {
  const rows = (page.status?.peers ?? []).flatMap(({ id, lag, contents = [] }) => contents
    .filter(({ space }) => space === page.space.name)
    .map((each) => ({ ...each, lag, id: id ?? "", name: page.nameOf(id ?? "") })))
    .sort((a, b) => a.name.localeCompare(b.name));
  return rows.length > 0 && card("Peers", muted("Since each connected"), table("Peers",
    ["Peer", "State", "Wants", "Still needs", "Sent to it", "Received from it"],
    rows.map((row) => [row.id, h("strong", {}, row.name),
      row.no_room ? badge("warn", `No room for ${count(row.missing, "file")}`)
        : row.folder_blocked ? badge("warn", "Folder blocked")
          : row.missing > 0 ? badge("busy", `Lacks ${count(row.missing, "file")}`)
            : row.lag === 0 ? badge("good", "Up to date") : badge("busy", "Syncing"),
      row.wants_all ? "all files" : "some files",
      size(row.missing_bytes), size(row.sent_bytes), size(row.received_bytes)]), [3, 4, 5]));
}

/** @param {Page} page */
export function files(page) {
  /** @type {Resource<Contents>} */
  const totals = use(`${page.path}/content`);
  /** @type {Resource<{folders: Folder[]}>} */
  const list = use(`${page.path}/folders`);
  const hasFolders = list.error ? list.error.status !== 404 : list.lines[0]?.folders.length > 0;
  const [all, bytes] = [total(page, "files"), total(page, "file_bytes")];
  return loaded(totals, ([contents]) => {
    if (all === 0 && contents.missing + contents.stored_bytes === 0 && !hasFolders) {
      return h("div.card", {}, empty("files", "No files on this node", "To sync a directory, run:",
        command(`meshnode folder add ${quote(page.space.name)} DIRECTORY`)));
    }
    return [
      figures([
        ["Files", all === undefined ? "–" : number(all), [bytes !== undefined && `${size(bytes)}; `,
          `the store here holds ${size(contents.stored_bytes)}`]],
        ["To fetch", size(contents.missing_bytes), count(contents.missing, "file")],
        ["Received", size(contents.received_bytes), "since the node started"],
        ["Sent", size(contents.sent_bytes), "since the node started"],
      ]),
      incoming(page, contents),
      contents.cold && coldCard(contents.cold),
      hasFolders && card("Folders", null, loaded(list, ([{ folders }]) =>
        h("ul.folders", {}, folders.map((folder) => folderItem(page, folder))))),
      peerCard(page),
    ];
  });
}
