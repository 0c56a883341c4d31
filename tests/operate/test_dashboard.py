# SPDX-License-Identifier: Apache-2.0
"""In Chromium, the dashboard shows three real nodes correctly: their data, a partition and its end,
and every failure state. Set SCREENSHOTS to a directory to save each view in both themes."""

import base64
import filecmp
import json
import os
import random
import re
import subprocess
import sys
from pathlib import Path

import web_tools

sys.path.insert(0, str(web_tools.ROOT / "tests" / "e2e"))
import outlook_file
from proxy import Mesh
from sharers import Machine
from support import Place, converged, main, until

API = web_tools.playwright()
expect = API.expect
SECONDS = 120
HTML = "<img src=x onerror=alert(1)>"
BIG = 2 ** 63 - 1
HUGE = "0123456789" * 150_000
BLOB = random.Random(1).randbytes(300_000)
ODD_KEYS = ("..", "--help", "a/b?c=d&e#f%41+g h", HTML, "größe")
SHOTS = os.environ.get("SCREENSHOTS")
WIDE, NARROW = {"width": 1280, "height": 800}, {"width": 360, "height": 740}
# Polling ten times as often shortens every wait, and stresses the updates.
HURRY = """{ const every = setInterval; setInterval = (run, ms) => every(run, ms / 10); }"""


def do(node, *words, **more):
    answer = node.json(*words, **more)
    assert answer.code == 0, (words, answer)
    return answer.one()


def b64(data):
    return {"b64": base64.urlsafe_b64encode(data).decode().rstrip("=")}


def put_all(node, collection, pairs):
    do(node, "txn", "lab", data="".join(
        json.dumps({"op": "put", "collection": collection, "key": key, "value": value}) + "\n"
        for key, value in pairs))


class Viewer:
    """A page that shows the dashboard at `origin`."""

    def __init__(self, checks, place, page):
        self.checks, self.place, self.page, self.origin = checks, place, page, ""
        self.main = page.locator("main")
        self.requests, self.errors = [], []
        self.axe = (web_tools.node_modules() / "axe-core" / "axe.min.js").read_text()
        page.set_default_timeout(SECONDS * 1000)
        page.add_init_script(HURRY)
        page.on("request", lambda request: self.requests.append((request.method, request.url)))
        page.on("pageerror", lambda error: self.errors.append(error.stack))
        page.on("console", lambda message: "Failed to load resource" in message.text
                or message.type != "error" or self.errors.append(message.text))

    def go(self, address):
        self.page.goto(f"{self.origin}/#/{address}")

    def press(self, name, role="link"):
        """Activates a control with the keyboard, once it is enabled."""
        self.page.get_by_role(role, name=name, exact=True, disabled=False).press("Enter")

    def shows(self, *texts, within=None):
        for text in texts:
            expect(self.page.locator(within) if within else self.main).to_contain_text(text)

    def lists(self, selector, texts):
        expect(self.page.locator(selector)).to_have_text(texts)

    def polls(self, count):
        for _ in range(count):
            self.page.wait_for_event("response", lambda response: response.url.endswith("/spaces"))

    def download(self, name="Download"):
        with self.page.expect_download() as download:
            self.press(name, "button")
        return Path(download.value.path()).read_bytes()

    def inspect(self, name):
        """Checks the accessibility and the width of the page: light and wide, dark and narrow."""
        page = self.page
        self.lists(".loading", [])
        if not page.evaluate("'axe' in window"):
            page.evaluate(self.axe)
        looks = [("dark", NARROW), ("light", WIDE)]
        for theme, size in ([("dark", WIDE), ("light", NARROW)] if SHOTS else []) + looks:
            page.emulate_media(color_scheme=theme)
            page.set_viewport_size(size)
            title = f"{name}-{theme}" + ("-narrow" if size is NARROW else "")
            if SHOTS:
                page.screenshot(path=f"{SHOTS}/{title}.png", caret="initial")
            # The page must hold still during the analysis.
            self.checks.equal(page.evaluate("""async () => {
                const {session} = await import("./ui/api.js");
                const {redraw} = session;
                session.redraw = () => {};
                await new Promise(requestAnimationFrame);
                const {violations} = await axe.run({resultTypes: ["violations"], preload: false});
                session.redraw = redraw;
                return violations.map(({id, nodes}) => [id, nodes[0].html]);
            }"""), [], f"{title} is accessible")
            self.checks.that(page.evaluate("document.documentElement.scrollWidth <= innerWidth"),
                             f"{title} fits the screen")


class Scene(Viewer):
    """Three nodes behind a proxy, and a page that shows the first."""

    def __init__(self, checks, place, mesh, page):
        super().__init__(checks, place, page)
        self.mesh = mesh
        self.nodes = {name: place.node(name) for name in ("amber", "birch", "cedar")}
        self.amber, self.birch, self.cedar = self.nodes.values()
        self.fronts = {name: mesh.add(name) for name in self.nodes}
        # A link whose dialer the proxy fails to identify could not be cut, so it is refused.
        mesh.only = {frozenset((a, b)) for a in self.nodes for b in self.nodes}
        self.start("amber", "--http", "0", "--config", place.write("amber.conf", "[node]\n"))
        self.url = do(self.amber, "ui")["url"]
        self.origin = self.url.split("/#")[0]

    def start(self, name, *extra):
        node, socket = self.nodes[name], self.place.path(name + ".sock")
        assert node.start(["unix:" + socket], extra=["--exchange", "none", *extra])
        self.mesh.processes[name] = node.process.pid
        self.mesh.hide(name, socket)
        for other, front in self.fronts.items():
            if other < name:
                do(node, "peer", "add", front)


def empty_states(scene):
    scene.page.goto(scene.origin)
    scene.shows("Sign in", "meshnode ui")
    scene.page.goto(scene.url)
    scene.shows("No spaces yet")
    assert "token" not in scene.page.url
    do(scene.amber, "space", "create", "lab")
    scene.shows("This is the only node")
    for view, text in (("Topology", "This node"), ("Lag", "No other nodes"),
                       ("Conflicts", "No conflicts"), ("Files", "No files"),
                       ("Versions", "No versions"),
                       ("Drift", "Choose two sides"), ("Data", "No collections")):
        scene.press(view)
        scene.shows(text)
    scene.inspect("empty")
    scene.go("data?space=missing")
    scene.shows("No such space")


def healthy_mesh(scene):
    for name, kind in (("notes", "register"), ("many", "register"), ("large", "register"),
                       ("visits", "counter"), ("tags", "set"), ("people", "map")):
        do(scene.amber, "collection", "lab", name, "--type", kind)
    ticket = do(scene.amber, "space", "invite", "lab")["ticket"]
    for name in ("birch", "cedar"):
        do(scene.nodes[name], "space", "join", ticket)
        scene.start(name)
    assert until(lambda: all(do(node, "space", "info", "lab")["members"] == 3
                             for node in scene.nodes.values()), SECONDS)
    for name, node in scene.nodes.items():
        do(node, "access", "name", "lab", name)
    assert until(lambda: all(len(do(node, "survey", "lab", "--cached")["nodes"][0]["peers"]) == 2
                             for node in scene.nodes.values()), SECONDS)
    scene.go("overview")
    scene.shows("birch", "cedar", "All 3 nodes are in sync", "No findings")
    scene.inspect("overview")


def only_a_click_writes(scene):
    before = do(scene.amber, "digest", "lab")
    for view in ("Data", "Files", "Conflicts", "Overview", "Topology", "Lag"):
        scene.press(view)
        scene.polls(1)
    assert do(scene.amber, "digest", "lab") == before
    scene.lists(".matrix td strong", ["0", "0", "0", "?", "0", "?"])
    scene.press("Survey the mesh", "button")
    scene.lists(".matrix td strong", [re.compile(r"\d")] * 6)
    scene.inspect("lag")
    scene.press("Topology")
    expect(scene.page.locator(".ring .edge:not(.lost)")).to_have_count(3)
    scene.press("birch: In sync")
    scene.shows(do(scene.birch, "id")["id"], "amber, cedar")
    scene.inspect("topology")


def lag_has_a_direction(scene):
    do(scene.birch, "meter", "notes")
    for number in range(3):
        do(scene.amber, "put", "lab", "notes", "plan", f"draft {number}", "--why", HTML)
    scene.press("Lag")
    scene.lists(".matrix tr:nth-child(1) td:nth-child(3) strong", [re.compile("[3-9]")])
    do(scene.birch, "meter", "off")
    assert converged(scene.nodes.values(), "lab", SECONDS)


def cut_off(scene):
    """The failure detector needs some seconds, which the tests of the data browser fill."""
    scene.mesh.forbid([frozenset(("cedar", name)) for name in ("amber", "birch")])
    do(scene.amber, "put", "lab", "notes", "plan", "Train on Monday")
    do(scene.cedar, "put", "lab", "notes", "plan", "Train on Friday")
    for node, kind, verb in ((scene.amber, "set", "add"), (scene.cedar, "register", "put")):
        do(node, "collection", "lab", "twice", "--type", kind)
        do(node, verb, "lab", "twice", kind, "kept")


def values(scene):
    amber = scene.amber
    put_all(amber, "notes", [*((key, "of " + key) for key in ODD_KEYS), ("int", BIG),
                             (b64(b"\xff\0"), b64(b"\xfe\0ab")), ("rtl\u202e", 1.0),
                             ("json", {"id": -BIG, "__proto__": ['"\\', {}], "b64": None})])
    cases = [*((key, "of " + key) for key in ODD_KEYS), ("int", str(BIG)),
             ("\\xff\\x00", "fe 00 61 62"), ("rtl\\u202E", "1.0"),
             ("json", f'"id": {-BIG}, "__proto__": [ "\\"\\\\", {{}} ], "b64": null')]
    for key, text in cases:
        scene.go("data?collection=notes")
        scene.press(key)
        scene.shows(text, within=".padded pre")
        scene.shows("put", within=".history")
        assert scene.page.locator("main img").count() == 0
    do(amber, "del", "lab", "notes", "json", "--why", HTML)
    scene.shows("No current value", HTML)
    scene.lists(".history .tag", ["del", "put"])
    scene.go("data?collection=notes&key=plan")
    scene.lists(".history .brief", ["Train on Monday", "draft 2", "draft 1", "draft 0"])
    scene.inspect("history")


def message_pack(scene):
    packed = bytes.fromhex(f"81 a26964 92 cf{BIG:x} cb3fe0000000000000")
    do(scene.amber, "put", "lab", "notes", "packed", "--msgpack", "--file", "-", data=packed)
    scene.go("data?collection=notes")
    scene.shows(f'{{"id": [{BIG}, 0.5]}}')
    scene.press("packed")
    assert scene.download() == packed
    cases = {"95c0c2c37fe0": "[null, false, true, 127, -32]", "cf" + "ff" * 8: str(2 ** 64 - 1),
             "d380" + "00" * 7: str(-2 ** 63), "93d0ffd1ff00cd0100": "[-1, -256, 256]",
             "92ca3f800000cb7ff8" + "00" * 6: "[1.0, NaN]", "de0001d90161dc0000": '{"a": []}',
             "df0000000101c401ff": '{"1": {"hex": "ff"}}', "d5ff0102": '{"ext": -1, "hex": "0102"}',
             "c7010509": '{"ext": 5, "hex": "09"}',
             **dict.fromkeys(("", "c1", "a261", "a1ff", "0000", "ddffffffff", "91" * 99 + "00",
                              "820100a13100"))}
    scene.checks.equal(scene.page.evaluate("""async (cases) => {
        const {unpack} = await import("./ui/msgpack.js");
        const {stringify} = await import("./ui/json.js");
        return cases.map((bytes) => stringify(unpack(new Uint8Array(bytes))));
    }""", [list(bytes.fromhex(case)) for case in cases]), list(cases.values()), "MessagePack")


def collection_kinds(scene):
    amber = scene.amber
    for delta in (BIG - 20, *[1] * 20):
        do(amber, "incr", "lab", "visits", "home", delta)
    scene.go("data?collection=visits&key=home")
    scene.shows(str(BIG))
    scene.press("Next")
    scene.lists(".history code", [f"+{BIG - 20}"])
    do(amber, "add", "lab", "tags", "all", *(f"e{number:03}" for number in range(202)))
    scene.go("data?collection=tags")
    scene.press("all")
    scene.press("Next")
    scene.lists(".elements li", ["e200", "e201"])
    do(amber, "mset", "lab", "people", "ada", "home.city", "London")
    scene.go("data?collection=people")
    scene.press("ada")
    scene.shows('"home": { "city": "London" }', "home.city")
    for name, *layout in (("cells", "--type", "map"), ("images",)):
        do(amber, "collection", "lab", name, "--key", "site:str,id:i8", "--columns",
           "label:str,hash:u8,embedding:f4[2]", *layout)
        do(amber, "put", "lab", name, "oslo/10", '{"label":"dog"}')
        do(amber, "put", "lab", name, "oslo/9",
           json.dumps({"label": "cat", "hash": 2 ** 64 - 1, "embedding": [0.5, 1.5]}))
        scene.go("data?collection=" + name)
        scene.lists("td", ["oslo/9", "cat", str(2 ** 64 - 1), "[0.5, 1.5]",
                           "oslo/10", "dog", "null", "null"])
        scene.press("oslo/9")
        scene.shows(f'"hash": {2 ** 64 - 1}', within=".padded pre")
    scene.page.go_back()
    scene.shows("oslo/10")
    scene.inspect("table")
    scene.go("data?collection=images&prefix=oslo/nine")
    scene.shows("could not be loaded", "Invalid key")
    do(amber, "collection", "lab", "..", "--type", "register")
    scene.go("data?collection=..")
    scene.shows("A browser cannot address")


def paging(scene):
    keys = [f"k{number:03}" for number in range(110)]
    put_all(scene.amber, "many", [(key, 0) for key in keys])
    scene.go("data?collection=many")
    scene.lists("a.key", keys[:50])
    scene.press("Next")
    scene.lists("a.key", keys[50:100])
    scene.page.keyboard.press("Enter")
    scene.lists("a.key", keys[100:])
    scene.press("Previous")
    scene.lists("a.key", keys[50:100])
    for key in "abcd":
        put_all(scene.amber, "large", [(key, HUGE)])
    scene.go("data?collection=large")
    scene.lists("a.key", list("abc"))
    scene.press("Next")
    scene.press("d")
    scene.shows("of 1,500,000 characters")
    assert len(scene.main.text_content()) < 50_000
    assert scene.download() == HUGE.encode()


def updates_keep_the_place(scene):
    page = scene.page
    scene.go("data?collection=many")
    field, link = page.get_by_label("Key prefix"), page.get_by_role("link", name="k040")
    expect(link).to_be_visible()
    field.fill("k10")
    link.focus()
    top = link.bounding_box()["y"]
    put_all(scene.amber, "many", [("k000a", "inserted"), ("k040", "changed")])
    scene.shows("inserted", "changed")
    expect(link).to_be_focused()
    assert page.evaluate("scrollY") > 0 and abs(link.bounding_box()["y"] - top) < 2
    expect(field).to_have_value("k10")
    page.keyboard.press("Enter")
    scene.shows("History")
    page.keyboard.press("Enter")  # The focus has moved to the link that leads back.
    expect(link).to_be_focused()
    expect(link).to_be_in_viewport()
    field.fill("k10")
    field.press("Enter")
    scene.lists("a.key", [f"k10{digit}" for digit in range(10)])
    expect(field).to_be_focused()


def partition_and_healing(scene):
    scene.go("overview")
    scene.shows("2 of 3 nodes in sync", "cedar: unreachable", "node-unreachable")
    scene.inspect("partition-overview")
    scene.press("Lag")
    scene.lists(".matrix td.bad small", ["no contact"] * 4)
    scene.press("Topology")
    expect(scene.page.locator(".ring .lost")).to_have_count(2)
    scene.inspect("partition-topology")
    scene.press("cedar: Unreachable and behind")
    scene.mesh.heal()
    for name in ("amber", "birch"):  # Skips the wait for the next attempt.
        scene.cedar.run("peer", "remove", scene.fronts[name])
        do(scene.cedar, "peer", "add", scene.fronts[name])
    expect(scene.page.get_by_role("link", name="cedar: In sync")).to_be_focused()
    expect(scene.page.locator(".ring .lost")).to_have_count(0)
    scene.press("Overview")
    scene.shows("All 3 nodes are in sync")
    scene.press("Compare values")
    scene.shows("Train on Monday", within=".siblings li:has-text('amber')")
    scene.shows("Train on Friday", within=".siblings li:has-text('cedar')")
    scene.shows(do(scene.amber, "get", "lab", "notes", "plan")["value"],
                within=".siblings li:has-text('Returned by reads')")
    scene.inspect("conflicts")
    do(scene.amber, "put", "lab", "notes", "plan", "Train on Tuesday")
    scene.shows("No conflicts")
    scene.go("data?collection=twice")
    scene.shows("Conflicting definitions")
    scene.press("register")
    scene.lists(".padded pre", ["kept"])


def file_transfer(scene):
    """Only cedar has the file, and it is stopped when amber begins to want it."""
    for node in (scene.amber, scene.birch):
        do(node, "content", "want", "lab", "none")
    os.mkdir(scene.place.path("source"))
    scene.place.write("source/model.bin", BLOB)
    do(scene.cedar, "folder", "add", "lab", scene.place.path("source"), "--collection", "models")
    assert until(lambda: scene.amber.json("get", "lab", "models", "model.bin").code == 0, SECONDS)
    scene.cedar.stop()
    do(scene.amber, "content", "want", "lab", "all")
    do(scene.amber, "folder", "add", "lab", scene.place.path("copy"), "--collection", "models")
    scene.press("Files")
    scene.shows("Files are not arriving", "300.0 kB of 1 file left", "1 pending")
    expect(scene.page.get_by_role("progressbar", name="models")).to_have_attribute("value", "0")
    scene.inspect("files-waiting")
    scene.start("cedar")
    scene.shows("Up to date", within=".folders")
    scene.press("models")
    scene.press("model.bin")
    assert scene.download() == BLOB


def keyboard_and_theme(scene):
    page = scene.page
    scene.go("overview")
    page.get_by_label("Theme").select_option("Dark")
    page.reload()
    scene.shows("Agreement")
    expect(page.locator("html")).to_have_css("color-scheme", "dark")
    order = []
    for _ in range(8):
        page.keyboard.press("Tab")
        order.append(page.evaluate("document.activeElement.textContent"))
    assert order == ["Skip to content", "lab", "Overview", "Topology", "Lag", "Conflicts", "Files",
                     "Data"], order
    scene.press("Skip to content", "button")
    expect(page.locator("h1")).to_be_focused()
    page.get_by_label("Theme").select_option("System")


def versions(scene):
    ada, bob = Machine(scene.place, "ada"), Machine(scene.place, "bob")
    node = scene.place.node("ada/meshnode-data")
    scene.amber.stop()  # A node without a proxy takes over the page's address.
    assert node.start(extra=["--http", scene.origin.removeprefix("http://")])
    scene.page.goto(do(node, "ui")["url"])
    scene.shows("No spaces yet")
    names = [f"train/{number:03}.png" for number in range(101)]
    ids = "table[aria-label=Versions] a"

    def push(machine, name, *words):
        machine.write(f"photos/{name}", "new")
        return machine.run("push", "photos", "--json", *words).one().get("version")

    def differ(*rows):
        for column in (0, 1):
            scene.lists(f"table[aria-label='Changed files'] td:nth-child({column + 1})",
                        [row[column] for row in rows])

    for name in names:
        ada.write(f"photos/{name}", name)
    pushed = [push(ada, names[0], "--tag", "v1", "-m", HTML)]
    scene.go("versions?space=photos")
    scene.shows(HTML, "v1", "main")
    differ(*((name, "added") for name in names[:100]))
    (ada.home / "photos" / names[1]).unlink()
    ada.write(f"photos/{HTML}", "x")
    pushed.append(push(ada, names[2], "-m", "Fix two labels"))
    differ((HTML, "added"), (names[1], "removed"), (names[2], "modified"))
    scene.page.get_by_label("To", exact=True).select_option(f"{pushed[0]} (v1)")
    scene.shows("No differences")
    scene.page.get_by_label("From", exact=True).select_option(pushed[1])
    differ((HTML, "removed"), (names[1], "added"), (names[2], "modified"))
    scene.press(pushed[0])
    scene.press("Next")
    differ((names[100], "added"))

    bob.must("clone", ada.share("photos", "--write"))
    push(bob, "bob", "--offline")
    pushed.append(push(ada, "ada"))
    bob.must("sync")
    scene.shows("2 versions were pushed independently")
    scene.press(pushed[1])
    scene.shows("removed")
    scene.inspect("versions")
    newer = [push(ada, f"more-{number}", "--force") for number in range(5)]
    scene.shows("9 kept")
    scene.press("Next")
    scene.lists(ids, pushed[:1])
    scene.press("First")
    ada.must("prune", "photos", "--keep", "1", "--yes")
    scene.lists(ids, [newer[-1], pushed[0]])
    scene.shows("could not be loaded", "pruned")
    scene.press(newer[-1])
    scene.shows("The previous version was pruned", "more-0")


def node_down(scene):
    scene.amber.kill()
    scene.shows("The node is not responding", "Not updating", "Last known state")
    scene.inspect("node-down")
    scene.start("amber", "--http", scene.origin.removeprefix("http://"))
    scene.lists("[role=status]", ["Live"])


def tokens(scene):
    page = scene.page
    do(scene.amber, "space", "create", "other")
    page.get_by_label("Space", exact=True).select_option("other")
    scene.shows("This is the only node")
    brief = do(scene.amber, "token", "create", "brief", "--role", "read", "--expires", "1s")
    # The link is opened just before a frame is drawn, so the hashchange event comes second.
    page.evaluate("""async (token) => {
        const {session} = await import("./ui/api.js");
        await new Promise(requestAnimationFrame);
        requestAnimationFrame(() => { location.hash = `#token=${token}`; });
        session.redraw();
    }""", brief["token"])
    scene.shows("The token has expired")
    scene.inspect("expired")
    scene.go("data?space=lab&collection=notes&key=plan")
    scoped = do(scene.amber, "token", "create", "scoped", "--role", "read", "--space", "lab")
    page.get_by_label("Link or token").fill(scoped["token"])
    page.keyboard.press("Enter")
    scene.shows("Train on Tuesday")
    scene.lists("#Space option", ["lab"])
    scene.press("Overview")
    scene.shows("Agreement", "birch")
    scene.press("Sign out", "button")
    page.reload()
    scene.shows("Sign in")


def revoked(scene):
    do(scene.birch, "space", "create", "lent")
    do(scene.amber, "space", "join", do(scene.birch, "space", "invite", "lent")["ticket"])
    scene.go("overview?space=lent")
    scene.shows("All 2 nodes are in sync")
    do(scene.birch, "access", "revoke", "lent", do(scene.amber, "id")["id"])
    scene.shows("This node is refused", "was removed", within=".verdict")
    scene.go("overview?space=lab")
    scene.shows("Agreement", "cedar")
    scene.lists(".loading", [])


def connectors(scene):
    os.chmod(scene.place.write("driver", f"""#!/bin/sh
        read -r hello
        case $hello in *'"check"'*) exit;; *'"sink"'*) echo '{HTML}' >&2; exit 2; esac
        echo '{{"reject":"1","reason":"malformed"}}'; echo '{{"commit":1}}'
        while read -r ack; do :; done"""), 0o755)
    do(scene.amber, "space", "create", "shop")
    scene.place.write("amber.conf", "".join(f"[{title}]\ndriver = ./driver\nspace = shop\n"
                                            for title in ("source orders", "sink retrain")))
    do(scene.amber, "reload")
    scene.go("overview?space=shop")
    scene.lists("table[aria-label=Connectors] .badge", ["Failed", "Running", "1"])
    scene.shows("This node needs attention", "sink/retrain has failed", HTML)
    scene.inspect("connectors")
    scene.go("overview?space=lab")
    scene.lists("table[aria-label=Connectors]", [])


def outlook(scene):
    node = scene.place.node("van")
    do(node, "space", "create", "fleet")
    Path(node.folder, "outlook").write_bytes(outlook_file.busy_week())
    assert node.start(extra=["--http", "0", "--metered", "notes", "--syncs-per-day", "24"])
    scene.go("overview?space=lab")
    scene.shows("Outlook", "BacklogNone with connected peers")
    own = scene.page
    scene.page = own.context.browser.new_page(viewport=WIDE)
    scene.page.goto(do(node, "ui")["url"])
    scene.shows("free, full in", "at the last hour's rate", "Unknown without a peer",
                "0 started, 0 saved up", "Store growth169.0 MB/min2.0 MB/min", "9,100/min",
                "weekly range 0 to 2,300", within="main")
    scene.lists("table[aria-label=Activity] .badge", ["Unusual"])
    scene.inspect("outlook")
    scene.page.close()
    scene.page = own
    node.stop()


def drift(scene):
    amber, rng = scene.amber, random.Random(1)

    def choose(side, name, option):
        scene.page.get_by_role("group", name=side).get_by_label(name).select_option(label=option)

    do(amber, "space", "create", "ml")
    do(amber, "collection", "ml", "trips/eu", "--columns", "km:f8,minutes:f8,kind:str")
    for tag, site, minutes, every in (("v1", "oslo", 40, 4), ("v2", r"paris\@\*", 55, 2)):
        do(amber, "import", "ml", "trips/eu", "-", "--format", "csv", data="key,km,minutes,kind\n"
           + "".join(f"{n},{rng.gauss(20, 4)},{rng.gauss(minutes, 9)},"
                     f"{'van' if n % every else HTML}\n" for n in range(4000)))
        do(amber, "tag", "ml", tag)
        do(amber, "profile", "ml", "trips/eu", "--publish", f"ml/sites/{site}")
    kinds = "table[aria-label='Distribution of kind'] "
    scene.go("drift?space=ml")
    choose("Baseline", "Collection", "trips/eu")
    choose("Baseline", "Version", "v1")
    choose("Compared", "Version", "v2")
    scene.shows("Drift in 2 of 3 columns", "4,000 and 4,000 rows")
    scene.shows("The distance 0.250 exceeds the threshold 0.1", "is within the threshold 0.1")
    scene.lists(".distributions .badge", ["Drift", "Drift", "Stable"])
    scene.lists(kinds + "td", ["van", "75.0%", "50.0%", HTML, "25.0%", "50.0%"])
    scene.inspect("drift")
    widths = [bar.bounding_box()["width"] for bar in scene.page.locator(kinds + "rect").all()]
    scene.checks.equal([round(3 * width / widths[0], 1) for width in widths], [3, 2, 1, 2],
                       "the bars of both sides have one scale")

    scene.go("drift?space=ml")
    choose("Baseline", "Collection", "sites")
    scene.lists("#site2 option", ["All, merged", "oslo", "paris@*"])
    scene.lists(kinds + ".share", ["75.0%", "50.0%", "25.0%", "50.0%"])
    choose("Baseline", "Profile", "All, merged")
    scene.page.reload()
    scene.shows("8,000 and 4,000 rows")
    choose("Baseline", "Profile", "oslo")
    do(amber, "profile", "ml", "trips/eu", "--publish", "ml/sites/oslo")
    scene.shows("Drift in 0 of 3 columns")
    do(amber, "collection", "ml", "empty", "--columns", "km:str")
    choose("Compared", "Collection", "empty")
    scene.shows("4,000 and 0 rows", "number and absent")
    scene.go("drift?space=ml&collection1=sites&at1=deleted")
    scene.shows("could not be loaded", "no tag")


def sql(scene):
    def run(text):
        scene.page.get_by_label("Query").fill(text)
        scene.polls(1)
        scene.page.get_by_label("Query").press("Control+Enter")
    do(scene.amber, "space", "create", "market")
    do(scene.amber, "import", "market", "items", "-", "--format", "csv", "--key", "id",
       "--infer-types", data=f"id,name,price\n1,tea,3.5\n{BIG},{HTML},\n")
    do(scene.amber, "tag", "market", "v1")
    scene.go("sql?space=market")
    scene.shows("Tables: items")
    scene.press("Run", "button")
    scene.lists("tbody td", ["1", "tea", "3.5", str(BIG), HTML, "null"])
    scene.inspect("sql")
    run("SELECT id = 1, json_object('a', json_array(1)), x'ff' FROM items WHERE id = 1")
    scene.lists("tbody td", ["true", '{"a": [1]}', "\\xff"])
    run('SELECT "prize" FROM items')
    scene.shows("No such column")
    scene.lists("tbody td", [])
    do(scene.amber, "del", "market", "items", "1")
    # All three events arrive before the page is redrawn.
    scene.page.get_by_label("Version").evaluate("""(version, text) => {
        const box = document.getElementById("query");
        version.value = "v1";
        version.dispatchEvent(new Event("change"));
        box.value = text;
        box.dispatchEvent(new Event("input"));
        box.dispatchEvent(new KeyboardEvent("keydown", {key: "Enter", ctrlKey: true}));
    }""", "SELECT name FROM items WHERE price > 3")
    scene.shows("tea")
    run("SELECT name FROM items WHERE name > 5")
    scene.shows("text with a number")
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
    run(endless + "SELECT max(i) FROM n")
    scene.press("Cancel", "button")
    scene.shows("cancelled")
    run(endless + "SELECT i FROM n LIMIT 201")
    scene.shows("The first 200 of 201 rows")


def transfers(scene):
    """Uploads need the role write, and replace a file only on request."""
    page, node = scene.page, scene.place.node("desk")
    do(node, "space", "create", "lab")
    do(node, "collection", "lab", "inbox", "--type", "register")
    tokens = {role: do(node, "token", "create", role, "--role", role)["token"]
              for role in ("read", "write")}
    assert node.start(extra=["--http", "0"])
    scene.origin = do(node, "ui")["url"].split("/#")[0]

    def upload(*paths):
        page.get_by_label("Files", exact=True).set_input_files(paths)
        scene.press("Upload", "button")

    def stored(key):
        do(node, "get", "lab", "inbox", key, "--file", scene.place.path("got"))
        return Path(scene.place.path("got")).read_bytes()

    odd, large = scene.place.write(HTML + " %41+é", BLOB), scene.place.write("large", BLOB)
    os.truncate(large, 260_000_000)
    for role, outcome in (("read", "use one with the role write"), ("write", "Uploaded 2 files")):
        page.goto(f"{scene.origin}/#token={tokens[role]}")
        page.wait_for_url(re.compile("#/overview"))
        scene.press("Data")
        page.get_by_label("Directory").fill("new")
        upload(large, odd)
        scene.shows(outcome)
    Path(odd).write_bytes(b"")
    upload(odd)
    scene.shows("already exists")
    assert stored("new/" + Path(odd).name) == BLOB
    page.get_by_label("Replace existing files").check()
    upload(odd)
    scene.shows("Uploaded 1 file.")
    assert stored("new/" + Path(odd).name) == b""
    scene.press("new/large")
    with page.expect_download() as download:
        scene.press("Download", "button")
    assert filecmp.cmp(download.value.path(), large, shallow=False)
    assert download.value.url.startswith(scene.origin + "/download/")  # Not from memory.
    scene.press("Clients")
    scene.shows(f"AWS_ENDPOINT_URL={scene.origin}", "s3://lab/now/inbox/", "has no tag")
    scene.inspect("clients")


def link_with_tls(scene):
    node, cert, key = scene.place.node("tls"), scene.place.path("cert"), scene.place.path("key")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj",
                    "/CN=localhost", "-out", cert, "-keyout", key], check=True, capture_output=True)
    config = f"[http]\nlisten = 0\ncert_file = {cert}\nkey_file = {key}\nhosts = localhost\n"
    assert node.start(extra=["--config", scene.place.write("tls.conf", config)])
    url = next(said["http"] for said in node.said if "http" in said)
    assert do(node, "ui")["url"].startswith(f"https://localhost:{url.split(':')[2]}/#token=")


STEPS = (empty_states, healthy_mesh, only_a_click_writes, lag_has_a_direction, cut_off, values,
         message_pack, collection_kinds, paging, updates_keep_the_place, partition_and_healing,
         file_transfer, keyboard_and_theme, drift, sql,
         connectors, outlook, revoked, node_down, tokens,
         link_with_tls, versions)


def test(checks):
    expect.set_options(timeout=SECONDS * 1000)
    with Place("dashboard") as place, API.sync_playwright() as driver:
        mesh = Mesh()
        scene = Scene(checks, place, mesh, web_tools.chromium(driver).new_page(viewport=WIDE))
        for step in STEPS:
            step(scene)
            checks.equal(scene.errors, [], f"{step.__name__} causes no error in the page")
        checks.equal([url for _, url in scene.requests if not url.startswith(scene.origin + "/")],
                     [], "no request goes to another server")
        checks.equal([method for method, url in scene.requests
                      if method != "GET" and "/sql" not in url], ["POST"],
                     "only the one survey is not a read")
        transfers(scene)
        checks.equal(scene.errors, [], "transfers cause no error in the page")
        mesh.end()


if __name__ == "__main__":
    main(test)
