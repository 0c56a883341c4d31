// SPDX-License-Identifier: Apache-2.0
// The conflicts view: keys that have concurrent values.
import { use } from "./api.js";
import { h } from "./dom.js";
import { count, label } from "./format.js";
import { full, siblings } from "./values.js";
import { badge, empty, loaded, muted, pager } from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Conflict, Page} from "./shapes.js" */

const PAGE_CONFLICTS = 25;

/** @param {Page} page @param {number} lines @returns {Resource<Conflict>} */
export const useConflicts = (page, lines, skip = 0) =>
  use(`${page.path}/conflicts`, page.version, { lines, characters: 2e6, skip });

/** @param {Page} page @param {Conflict} conflict */
function conflictCard(page, conflict) {
  const { collection, key, field = [], alternatives } = conflict;
  return h("section.card", { key: JSON.stringify([collection, key, field]) },
    h("div.card-head", {},
      h("h2", {}, muted(`${label(collection)} / `),
        h("a", { href: page.link("data", { collection, key }) }, label(key)),
        field.length > 0 && ` / ${field.map(label).join(".")}`),
      badge("warn", count((alternatives ?? conflict.siblings)?.length ?? 0, "value"))),
    conflict.partial === true && muted("Removed words may be missing."),
    alternatives ? h("ul.siblings", {}, alternatives.map((value) => h("li", {}, full({ value }))))
      : siblings(page, collection, conflict));
}

/** @param {Page} page */
export function conflicts(page) {
  const skip = Number(page.params.skip) || 0;
  const list = useConflicts(page, PAGE_CONFLICTS, skip);
  return loaded(list, (lines) => [
    ...lines.map((conflict) => conflictCard(page, conflict)),
    lines.length === 0 && h("div.card", {}, empty("good", `No ${skip ? "more " : ""}conflicts`,
      "If two nodes write the same key concurrently, both values are kept and shown here.")),
    pager("conflicts", list, skip, (to) => page.link("conflicts", { skip: to })),
  ]);
}
