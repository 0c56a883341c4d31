// SPDX-License-Identifier: Apache-2.0
// The clients view: the commands with which other tools read files through S3 or the Hub protocol.
import { use } from "./api.js";
import { useCounts } from "./counts.js";
import { h } from "./dom.js";
import { quote } from "./format.js";
import { choosePath } from "./versions.js";
import { card, command, facts, loaded, muted, notice, select } from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Page, Pushed, Tag} from "./shapes.js" */

/** Writes a name as one part of an S3 key. @param {string} name */
const keyPart = (name) => name.replace(/@(?=2F|2E|40)/g, "@40").replaceAll("/", "@2F")
  .replace(/^\.(?=$|\.$|tags$)/, "@2E");

/** A command runs in any directory, so it names that of the node.
 * @param {Page} page @param {string} words */
function meshnode(page, words) {
  const dir = page.survey.lines[0]?.dir;
  return `meshnode -d ${typeof dir === "string" ? quote(dir) : "DIRECTORY"} ${words}`;
}

/** @param {Page} page @param {string | undefined} tag @param {string} [collection] Absent for a
 * pushed path.
 * @param {string} [ofProject] The collection of a project's path. */
function settings(page, tag, collection, ofProject) {
  const endpoint = new URL(".", location.href).href.slice(0, -1);
  const { name, id } = page.space;
  // Clients refuse other names, and the Hub's routes use these two.
  const space = /^[a-z0-9]+([._-][a-z0-9]+)*$/.test(name) && !/^(api|datasets)$/.test(name)
    ? name : id;
  const bucket = ofProject ? `${space}.${ofProject}` : space;
  const path = [bucket, ...[tag ?? "now", collection ?? []].flat().map(keyPart)].join("/");
  const copy = path.replace(/[^\w.]+/g, "-");
  const repository = `${space}/${collection ?? ofProject ?? "files"}`;
  const token = `token create client-$(date +%s%N) --role read --space=${quote(name)} --s3`;
  return [
    card("Credentials", null, facts([
      ["Run this on the node's machine. To use another machine, copy AWS_ACCESS_KEY_ID, "
        + "AWS_SECRET_ACCESS_KEY and HF_TOKEN to it.",
      command(`export AWS_REGION=us-east-1 $(${meshnode(page, token)})`)]])),
    card("S3", muted("Read-only, in path style"), facts([
      ["Endpoint", command(`export AWS_ENDPOINT_URL=${quote(endpoint)}`)],
      ["Set up rclone", command("rclone config create node s3 provider=Other env_auth=true "
        + `endpoint=${quote(endpoint)}`)],
      ["Copy with rclone", command(`rclone copy ${quote(`node:${path}`)} ${copy}`)],
      ["Address for other clients", command(`s3://${path}/`)]])),
    card("Hugging Face", muted("Read-only"), !tag
      ? h("p.padded", {}, "These clients read only tags.")
      : !/^\w+([.-]\w+)*$/.test(collection ?? "files")
        ? h("p.padded", {}, "These clients refuse the name of this collection. Use S3.")
        : facts([
          ["Endpoint", command(`export HF_ENDPOINT=${quote(`${endpoint}/hf`)}`)],
          ["Copy with hf",
            command(`hf download ${repository} --revision=${quote(tag)} --local-dir ${copy}`)],
          ["In Python", command("from huggingface_hub import snapshot_download; "
            + `snapshot_download("${repository}", revision=${JSON.stringify(tag)})`)]])),
  ];
}

/** Offers a choice that the address keeps, and returns the list and the chosen option.
 * @param {Page} page @param {string} name @param {string[]} options */
function choice(page, name, options) {
  const parameter = name.toLowerCase();
  const chosen = options.find((option) => option === page.params[parameter]) ?? options.at(0);
  return { chosen, list: chosen !== undefined && select(name, options, chosen, (value) => {
    location.hash = page.link("clients", { ...page.params, [parameter]: value });
  }) };
}

/** @param {Page} page @param {Pushed[]} versions */
function ofPushedPath(page, versions) {
  const { path, paths, own } = choosePath(page, "clients", versions);
  const { chosen, list } = choice(page, "Version", own
    .sort((a, b) => Number(b.main) - Number(a.main)).map(({ id, tags }) => tags[0] ?? id));
  return [h("div.card.padded", {}, h("div.pairs", {}, paths, list)),
    ...settings(page, chosen, undefined, path)];
}

/** An alias can move during a copy, so only tags are offered.
 * @param {Page} page @param {Tag[]} tags */
function ofCollection(page, tags) {
  const version = choice(page, "Version", tags.filter(({ of, clash }) => !of && !clash)
    .sort((a, b) => Number(BigInt(b.hlc) - BigInt(a.hlc))).map(({ name }) => name));
  return loaded(useCounts(page, version.chosen), (counts) => {
    const collection = choice(page, "Collection",
      counts.filter(({ internal, keys }) => !internal && keys > 0)
        .sort((a, b) => b.files - a.files).map(({ name }) => name));
    return [
      !version.chosen && notice("warn", "This space has no tag, so files can change during a copy.",
        ["To get a fixed version, run ",
          command(meshnode(page, `tag -- ${quote(page.space.name)} v1`))]),
      (version.list || collection.list)
        && h("div.card.padded", {}, h("div.pairs", {}, version.list, collection.list)),
      ...collection.chosen === undefined
        ? [notice("plain", "There are no files to read.", version.chosen && "Create a newer tag.")]
        : settings(page, version.chosen, collection.chosen),
    ];
  });
}

/** @param {Page} page */
export function clients(page) {
  /** @type {Resource<Pushed>} */
  const versions = use(`${page.path}/versions`, page.version);
  /** @type {Resource<Tag>} */
  const tags = use(`${page.path}/tags`, page.version);
  return loaded(page.survey, () => loaded(versions, (pushed) => (pushed.length > 0
    ? ofPushedPath(page, pushed) : loaded(tags, (all) => ofCollection(page, all)))));
}
