// SPDX-License-Identifier: Apache-2.0
// The versions view: the versions of a pushed path, and the files that differ between two of them.
import { use } from "./api.js";
import { h } from "./dom.js";
import { fileButton } from "./download.js";
import { encode, label, number, query, size, time } from "./format.js";
import {
  badge, card, command, empty, loaded, muted, notice, pager, select, table, tag,
} from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Bytes, FileChange, Page, Pushed} from "./shapes.js" */

const PUSHED_COLLECTION = "files";
const VERSIONS_SHOWN = 8;
const FILES_SHOWN = 100;
/** The node reads both listings before it answers, and each may have a million files. */
const COMPARING_MS_MAX = 120000;

/** @param {Page} page @param {Page["params"]} params */
const linkWith = (page, params) => page.link("versions", { ...page.params, ...params });

/** @param {Pushed} version */
const titleOf = ({ id, tags }) => (tags.length > 0 ? `${id} (${tags.join(", ")})` : id);

/** @param {Page} page @param {Resource<Pushed>} list @param {string} current */
function versionCard(page, list, current) {
  const skip = Number(page.params.older) || 0;
  const lines = list.lines.slice(skip, skip + VERSIONS_SHOWN);
  return card("History", muted(`${number(list.lines.length)} kept, newest first`),
    table("Versions", ["Version", "Names", "Message", "Pushed", "Files", "Size"],
      lines.map((version) => [version.id,
        h("a", { "aria-current": version.id === current && "true",
          href: linkWith(page, { to: version.id, from: undefined, skip: undefined }) },
        h("code", {}, version.id === current ? h("strong", {}, version.id) : version.id)),
        h("div.line", {},
          version.main ? badge("good", "main") : version.head && badge("warn", "head"),
          version.detached && badge("plain", "detached"),
          version.tags.map((name) => tag(label(name)))),
        version.message && h("span.wrap", {}, label(version.message)),
        [h("div", {}, time(version.time_ms)), muted(`by ${label(version.author)}`)],
        number(version.files), size(version.bytes)]), [4, 5]),
    pager("versions", { ...list, lines, more: skip + lines.length < list.lines.length }, skip,
      (older) => linkWith(page, { older })));
}

/** @param {Page} page @param {string} from @param {string} to @param {string} [collection] */
function changedFiles(page, from, to, collection) {
  const skip = Number(page.params.skip) || 0;
  /** @type {Resource<FileChange>} */
  const list = use(`${page.path}/version-diff${query({ from, to, collection })}`,
    page.space.changes, { lines: FILES_SHOWN, skip, waitMs: COMPARING_MS_MAX });
  /** @param {Bytes} key @param {string} at @param {number} bytes */
  const file = (key, at, bytes) => h("div.line.end", {}, size(bytes),
    fileButton(page, { collection: collection ?? PUSHED_COLLECTION, key, at },
      `${label(key)} of ${at}`));
  return loaded(list, (lines) => [
    lines.length === 0
      ? empty("good", `No ${skip ? "more " : ""}differences`, !skip && "The files are the same.")
      : table("Changed files", ["File", "Change", "Before", "After"],
        lines.map(({ path, change, bytes_before: before, bytes }) => [encode(path),
          h("code.wrap", {}, label(path)), tag(change),
          change !== "added" && file(path, from, before),
          change !== "removed" && file(path, to, bytes)]), [2, 3]),
    pager("files", list, skip, (next) => linkWith(page, { from, to, skip: next })),
  ]);
}

/** @param {Page} page @param {Pushed[]} all @param {string} to */
function differenceCard(page, all, to) {
  const titles = new Map(all.map((version) => [version.id, titleOf(version)]));
  const parents = all.find(({ id }) => id === to)?.parents ?? [];
  const from = String(page.params.from ?? parents.find((id) => titles.has(id)) ?? "");
  /** @param {"from" | "to"} side */
  const choose = (side) => (/** @type {string} */ title) => {
    location.hash = linkWith(page, { from, to, [side]: title.split(" ")[0], skip: undefined });
  };
  return card("Differences", null,
    h("div.padded", {},
      h("div.pairs", {},
        select("From", [...titles.values(), ""], titles.get(from) ?? from, choose("from"),
          { blank: "Nothing: list all files" }),
        select("To", [...titles.values()], titles.get(to), choose("to"))),
      !from && page.params.from === undefined && parents.length > 0
        && muted("The previous version was pruned, so all files are listed.")),
    changedFiles(page, from, to, all[0].collection));
}

/** Has a line only if the space is that of a pushed path.
 * @param {Page} page @returns {Resource<Pushed>} */
export const anyVersion = (page) => use(`${page.path}/versions`, page.period, { lines: 1 });

/** Offers the paths of a project, and returns that list and the versions of the chosen one.
 * @param {Page} page @param {string} view @param {Pushed[]} all */
export function choosePath(page, view, all) {
  const paths = [...new Set(all.flatMap(({ collection }) => collection ?? []))];
  const path = paths.find((name) => name === page.params.path) ?? paths.at(0);
  return { path, own: all.filter(({ collection }) => collection === path),
    paths: path !== undefined && select("Path", paths, path, (name) => {
      location.hash = page.link(view, { path: name });
    }) };
}

/** @param {Page} page */
export function versions(page) {
  /** @type {Resource<Pushed>} */
  const list = use(`${page.path}/versions`, page.version);
  return loaded(list, (all) => {
    if (all.length === 0) {
      return h("div.card", {}, empty("versions", "No versions",
        "Choose the space of a pushed path. To record a directory or file, run:",
        command("meshnode push PATH")));
    }
    const { paths, own } = choosePath(page, "versions", all);
    const heads = own.filter(({ head }) => head);
    const to = String(page.params.to ?? (heads[0] ?? own[0]).id);
    return [
      paths && h("div.card.padded", {}, h("div.pairs", {}, paths)),
      heads.length > 1 && notice("warn", `${heads.length} versions were pushed independently.`,
        ["To combine them, run ", command("meshnode pull PATH --at main --merge"), " and push."]),
      versionCard(page, { ...list, lines: own }, to), differenceCard(page, own, to),
    ];
  });
}
