// SPDX-License-Identifier: Apache-2.0
// The numbers of keys and files, which several views show.
import { use } from "./api.js";
import { query } from "./format.js";
/** @import {Resource} from "./api.js" */
/** @import {Counts, Page} from "./shapes.js" */

/** The node reads every key before it answers. */
const COUNTING_MS_MAX = 120000;

/** @param {Page} page @param {string} [at] A tag. @returns {Resource<Counts>} */
export const useCounts = (page, at) =>
  use(`${page.path}/counts${query({ at })}`, page.version, { waitMs: COUNTING_MS_MAX });

/** Sums a count over the user's collections. Returns undefined while it is unknown.
 * @param {Page} page @param {"keys" | "files" | "file_bytes"} name */
export function total(page, name) {
  const { lines, loadedMs, error } = useCounts(page);
  return !loadedMs || error?.status ? undefined
    : lines.reduce((sum, line) => sum + (line.internal ? 0 : Number(line[name])), 0);
}
