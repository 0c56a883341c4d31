// SPDX-License-Identifier: Apache-2.0
// The clients view: the settings with which other tools read files through S3 or the Hub protocol.
import { quote } from "./format.js";
import { anyVersion } from "./versions.js";
import { card, command, facts, loaded, muted } from "./widgets.js";
/** @import {Page} from "./shapes.js" */

/** @param {Page} page */
export function clients(page) {
  const endpoint = new URL(".", location.href).href.slice(0, -1);
  const { name, id } = page.space;
  // Clients refuse other names, and the Hub's routes use these two.
  const space = /^[a-z0-9]+([._-][a-z0-9]+)*$/.test(name) && !/^(api|datasets)$/.test(name)
    ? name : id;
  return loaded(anyVersion(page), ([pushed]) => [
    card("Credentials", null, facts([
      ["Run this on the node's machine, and export the variables that it prints",
        command(`meshnode token create NAME --role read --space ${quote(name)} --s3`)]])),
    card("S3", muted("Read-only, in path style"), facts([
      ["Endpoint", command(`AWS_ENDPOINT_URL=${endpoint}`)],
      ["Region (any will do)", command("AWS_REGION=us-east-1")],
      ["Latest files, which can change during a copy",
        command(`s3://${space}/${pushed ? "main" : "now"}/`)],
      ["The file that names an alias's tag",
        command(`s3://${space}/.tags/${pushed ? "main" : "ALIAS"}`)],
      ["A file at a tag", command(`s3://${space}/TAG/${pushed ? "" : "COLLECTION/"}PATH`)],
      ["rclone", command("rclone config create node s3 provider=Other env_auth=true "
        + `endpoint=${endpoint} global.checksum=false`)]])),
    card("Hugging Face", muted("Read-only"), facts([
      ["Endpoint", command(`HF_ENDPOINT=${endpoint}/hf`)],
      ["Repository", command(pushed ? `snapshot_download("${space}/files")`
        : `snapshot_download("${space}/COLLECTION", revision="TAG")`)]])),
  ]);
}
