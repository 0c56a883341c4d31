// SPDX-License-Identifier: Apache-2.0
// The frame of the dashboard: signing in, navigation, themes and polling.
import { POLL_MS, session, sweep, use } from "./api.js";
import { clients } from "./clients.js";
import { conflicts } from "./conflicts.js";
import { data } from "./data.js";
import { h, patch } from "./dom.js";
import { drift } from "./drift.js";
import { files } from "./files.js";
import { encode, label, query, span, time, unencode } from "./format.js";
import { lag } from "./lag.js";
import { overview } from "./overview.js";
import { sql } from "./sql.js";
import { topology } from "./topology.js";
import { versions } from "./versions.js";
import { badge, command, empty, icon, loaded, notice, select, sentence } from "./widgets.js";
/** @import {Resource} from "./api.js" */
/** @import {Content} from "./dom.js" */
/** @import {Page, Space, Status, Survey} from "./shapes.js" */
/** @import {Icon} from "./widgets.js" */

const PERIOD_MS = 30000;

/** @type {{name: Icon, title: string, about: string, show: (page: Page) => Content}[]} */
const VIEWS = [
  { name: "overview", title: "Overview", show: overview,
    about: "Whether the nodes have the same data, and what to do if not." },
  { name: "topology", title: "Topology", show: topology,
    about: "The nodes and their connections. Select a node for details." },
  { name: "lag", title: "Lag", show: lag,
    about: "Each cell counts the changes that the row's node has and the column's node lacks." },
  { name: "conflicts", title: "Conflicts", show: conflicts,
    about: "Keys that were written concurrently. To resolve one, write it again." },
  { name: "files", title: "Files", show: files, about: "File transfers and synced folders." },
  { name: "data", title: "Data", show: data, about: "This node's copy of the data, with history." },
  { name: "versions", title: "Versions", show: versions,
    about: "The versions of a pushed path, and the files that differ between them." },
  { name: "clients", title: "Clients", show: clients,
    about: "Settings with which S3 and Hugging Face clients read this space's files." },
  { name: "sql", title: "SQL", show: sql, about: "Read-only queries on this node's copy." },
  { name: "drift", title: "Drift", show: drift,
    about: "The distributions of two versions or two sites, side by side." },
];

/** Reads a setting, after storing `value` if it is given.
 * @param {"localStorage" | "sessionStorage"} storage @param {string} name @param {string} [value]
 */
function setting(storage, name, value) {
  try {
    if (value !== undefined) {
      window[storage].setItem(`meshsync.${name}`, value);
    }
    return window[storage].getItem(`meshsync.${name}`) ?? "";
  } catch {
    return value ?? ""; // The browser blocks storage, so the setting lasts until a reload.
  }
}

/** @param {string} [theme] */
function applyTheme(theme) {
  document.documentElement.dataset.theme = setting("localStorage", "theme", theme) || "System";
}

/** @param {string} token */
function signIn(token) {
  session.token = setting("sessionStorage", "token", token);
  session.refused = /[^!-~]/.test(token); // A header cannot carry such a token.
  sweep();
  session.redraw();
}

/** Parses an address of the form #/VIEW?NAME=VALUE&... */
function route() {
  const [name, rest = ""] = location.hash.slice(2).split("?");
  /** @type {Page["params"]} */
  const params = Object.fromEntries([...rest.matchAll(/(\w+)=([^&]*)/g)]
    .map(([, key, value]) => [key, unencode(value)]));
  return { view: VIEWS.find((view) => view.name === name) ?? VIEWS[0], params };
}

/** Without this, a new space or collection could replace the one that is shown by default.
 * @param {Page["params"]} defaults */
function pin(defaults) {
  const { view, params } = route();
  if (Object.keys(defaults).some((name) => params[name] === undefined)) {
    history.replaceState(null, "", `#/${view.name}${query({ ...params, ...defaults })}`);
  }
}

/** @param {Space} space @returns {Page} */
function pageOf(space) {
  const path = `spaces/${encode(space.name)}`;
  /** @type {Resource<Survey>} */
  const survey = use(`${path}/survey`);
  /** @type {Resource<Status>} */
  const status = use("status");
  const nodes = survey.lines[0]?.nodes ?? [];
  const names = new Map(nodes.map(({ id, name }) => [id, name && label(name)
    + (nodes.some((twin) => twin.name === name && twin.id !== id) ? ` ${id.slice(0, 8)}` : "")]));
  const period = Math.floor(Date.now() / PERIOD_MS);
  pin({ space: space.name });
  return {
    space, path, survey, period, pin,
    params: route().params,
    version: `${space.changes} ${space.entries} ${period}`,
    status: status.lines[0],
    nameOf: (id) => names.get(id) || id.slice(0, 8),
    link: (view, params) => `#/${view}${query({ space: space.name, ...params })}`,
  };
}

const brand = () =>
  h("div.brand", {}, h("img", { src: "ui/logo.svg", alt: "", width: 28, height: 28 }), "meshsync");

function signInPage() {
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    const form = /** @type {HTMLFormElement} */ (event.target);
    signIn(String(new FormData(form).get("token")).trim().replace(/^.*#token=/, ""));
  };
  document.title = "Sign in · meshsync";
  return [h("main.gate", {}, brand(), h("form.card.padded", { onsubmit },
    h("h1", {}, "Sign in"),
    session.refused && notice("bad", "The token has expired or is not valid.", null),
    h("p", {}, "On the node's machine, run ", command("meshnode ui"),
      " and open the link that it prints, or paste it here."),
    h("label", { for: "token" }, "Link or token"),
    h("input", { id: "token", name: "token", type: "password", required: true,
      autocomplete: "off" }),
    h("button.button.primary", {}, "Sign in")))];
}

/** @param {Space[]} spaces @param {Page | undefined} page */
function sidebar(spaces, page) {
  const { view, params } = route();
  return h("header.side", {},
    h("button.skip.button", { onclick: () => document.querySelector("h1")?.focus() },
      "Skip to content"),
    brand(),
    spaces.length > 0 && select("Space", spaces.map(({ name }) => name), params.space, (space) => {
      location.hash = `#/${view.name}${query({ space })}`;
    }),
    h("nav", { "aria-label": "Views" }, VIEWS.map(({ name, title }) =>
      h("a", { href: `#/${name}${query({ space: page?.space.name })}`,
        "aria-current": name === view.name && "page" }, icon(name), title))));
}

/** @param {Page | undefined} page */
function footer(page) {
  const self = page?.survey.lines[0]?.nodes[0];
  return h("footer.side", {},
    page && self && h("p.grow", {}, h("strong", {}, page.nameOf(self.id)), h("small", {},
      `meshnode ${self.release}`, page.status && ` · up ${span(page.status.up_ms)}`)),
    select("Theme", ["System", "Light", "Dark"], document.documentElement.dataset.theme,
      applyTheme),
    h("button.link", { onclick: () => signIn("") }, "Sign out"));
}

/** @param {Resource<Space>} spaces @param {Page | undefined} page */
function content(spaces, page) {
  if (!page) {
    return !spaces.error && loaded(spaces, (lines) => h("div.card", {}, lines.length > 0
      ? empty("plain", "No such space", "It is not on this node, or the token does not cover it.")
      : empty("data", "No spaces yet", "Create a space, or join one with a ticket:",
        command("meshnode space create NAME"), command("meshnode space join TICKET"))));
  }
  try {
    return route().view.show(page);
  } catch (error) {
    reportError(error);
    return notice("bad", "This view could not be shown.", `${error}. Reload the page.`);
  }
}

function dashboard() {
  /** @type {Resource<Space>} */
  const spaces = use("spaces");
  const { view, params } = route();
  const { lines, error, loadedMs } = spaces;
  const space = lines.find(({ name }) => name === (params.space ?? name));
  const page = space && pageOf(space);
  document.title = [view.title, space && label(space.name), "meshsync"].filter(Boolean).join(" · ");
  return [sidebar(lines, page), h("main", {},
    h("div.heading", {},
      h("h1", { tabindex: -1 }, view.title),
      h("div", { role: "status" }, error ? badge("bad", "Not updating")
        : loadedMs ? badge("good", "Live") : badge("plain", "Connecting")),
      h("p.muted", {}, view.about)),
    error && notice("bad", error.status ? sentence(error.message) : "The node is not responding.", [
      loadedMs > 0 && `This is its state on ${time(loadedMs)}. `,
      "The page keeps trying. To find the cause, run ", command("meshnode doctor")]),
    h(error ? "div.stack.stale" : "div.stack", { key: `${view.name} ${space?.name}` },
      content(spaces, page))),
  footer(page)];
}

/** Returns the first visible row of a table whose start is scrolled out of view. */
function anchorRow() {
  const above = (/** @type {Element | null} */ row) => (row?.getBoundingClientRect().top ?? 0) < 0;
  return [...document.querySelectorAll("tbody tr")]
    .find((row) => !above(row) && above(row.previousElementSibling));
}

/** The id of the link to the key that the user has just left, until its list is back. */
let returnTo = "";

function draw() {
  // A frame can precede the hashchange event, and pin() would then overwrite the token.
  if (location.hash.startsWith("#token=")) {
    signIn(location.hash.slice("#token=".length));
    history.replaceState(null, "", "#/overview"); // Bookmarks must not contain the token.
  }
  const focused = document.activeElement;
  const row = anchorRow();
  const rowTop = row?.getBoundingClientRect().top ?? 0;
  patch(document.body, session.token && !session.refused ? dashboard() : signInPage());
  sweep();
  // Browsers do not compensate for rows that appear inside a box that scrolls sideways.
  const shift = row?.isConnected ? row.getBoundingClientRect().top - rowTop : 0;
  if (shift !== 0) {
    scrollBy(0, shift);
  }
  if (focused && !focused.isConnected) {
    // The focused element is gone. Keep the keyboard close to where it was.
    const heir = document.getElementById(focused.id) ?? document.querySelector("[data-focus]")
      ?? document.querySelector("h1[tabindex], #token");
    /** @type {HTMLElement | null} */ (heir)?.focus({ preventScroll: true });
  }
  if (returnTo && !document.querySelector(".loading")) {
    if (document.activeElement?.matches("h1, body")) {
      document.getElementById(returnTo)?.focus();
    }
    returnTo = "";
  }
}

let scheduled = 0;
session.redraw = () => {
  scheduled ||= requestAnimationFrame(() => {
    scheduled = 0;
    draw();
  });
};

let place = { view: "", key: "" };
function navigate() {
  const { view, params } = route();
  const before = place;
  place = { view: view.name, key: params.key === undefined ? "" : `key-${encode(params.key)}` };
  returnTo = before.key;
  draw();
  if (place.view !== before.view || place.key !== before.key) {
    scrollTo(0, 0);
  }
}

function poll() {
  if (!document.hidden) {
    session.tick++;
    session.redraw();
  }
}

session.token = setting("sessionStorage", "token");
applyTheme();
addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", poll);
setInterval(poll, POLL_MS);
navigate();
