# SPDX-License-Identifier: Apache-2.0
"""In Chromium, the dashboard is green only if every member has the data, its counts are true, and
its downloads, uploads and client settings work. Arguments select the steps."""

import os
import random
import re
import subprocess
import sys
from pathlib import Path

import web_tools
from test_dashboard import API, NARROW, SECONDS, WIDE, Viewer, do, expect

sys.path.append(str(web_tools.ROOT / "tests" / "support"))
from s3_servers import program
from sharers import Machine
from support import MESHNODE, Place, converged, main, until


def data(seed, size=50_000):
    return random.Random(seed).randbytes(size)


def visit(view, node, role="read"):
    view.origin = do(node, "ui")["url"].split("/#")[0]
    token = do(node, "token", "create", f"page-{role}", "--role", role)["token"]
    view.page.goto(f"{view.origin}/#token={token}")
    view.page.wait_for_url(re.compile("#/overview"))


def founder(view, name, space="lab"):
    node = view.place.node(name)
    do(node, "space", "create", space)
    do(node, "collection", space, "inbox", "--type", "register")
    assert node.start(extra=["--http", "0"])
    return node


def member(view, of, name, *extra):
    node = view.place.node(name)
    do(node, "space", "join", do(of, "space", "invite", "lab")["ticket"])
    assert node.start(peers=[of.address()], extra=list(extra))
    assert until(lambda: node.json("access", "name", "lab", name).code == 0, SECONDS)
    return node


def put_file(node, key, content, space="lab"):
    do(node, "put", space, "inbox", key, "--file", "-", "--content", data=content)


def away_clone(view):
    ada, bob, eve = (Machine(view.place, name) for name in ("ada", "bob", "eve"))
    ada.write("docs/plan", "1")
    _, ticket = ada.serve("docs", "--http", "0")
    node = view.place.node("ada/meshnode-data")
    clones = [machine.start("clone", ticket, "--follow") for machine in (bob, eve)]
    visit(view, node)
    view.shows("All 3 nodes are in sync")
    clones[1].stop()
    name = eve.must("id", "--json").one()["id"][:8]
    view.lists(".verdict.plain p", [f"{name}: away"])
    view.shows("2 of 3 nodes known to be in sync", "It has received all changes")
    view.checks.that("away" not in do(node, "status")["spaces"][0], "it lacks nothing yet")
    ada.write("docs/plan", "2")
    view.lists(".verdict.warn p", [f"{name}: away and behind"])
    view.shows("2 of 3 nodes in sync", "It lacks 1 change", f"{name} is away and behind")
    view.inspect("away")
    for command in (["status"], ["doctor"], ["survey", "docs", "--cached"]):
        answer = node.run(*command)
        view.checks.that(answer.code == 0 and "away and behind by 1 change" in answer.out,
                         f"{command[0]} agrees", answer)
    view.press("Lag")
    view.lists(".matrix td.warn strong", ["1"])
    view.press("Topology")
    view.press(f"{name}: Away and behind")
    view.press("Overview")
    back = eve.start("clone", ticket, "--follow")
    view.shows("All 3 nodes are in sync")
    os.rename(eve.home / "docs", eve.home / "moved")
    ada.write("docs/plan", "3")
    view.lists(".verdict.warn p", [f"{name}: folder blocked"])
    os.rename(eve.home / "moved", eve.home / "docs")
    view.shows("All 3 nodes are in sync")
    back.stop()
    do(node, "access", "revoke", "docs", eve.must("id", "--json").one()["id"])
    view.shows("All 2 nodes are in sync")
    view.checks.that("away" not in do(node, "status")["spaces"][0], "a revoked one is not awaited")


def full_peer(view):
    hub = founder(view, "hub")
    small = member(view, hub, "small", "--content-bytes-max", "1MiB")
    cache = member(view, hub, "cache")
    do(cache, "content", "want", "lab", "ask")
    put_file(hub, "fits", data(1))
    visit(view, hub)
    view.shows("All 3 nodes are in sync")  # A node does not lack what it does not want.
    put_file(hub, "model", data(2, 3_000_000))
    view.lists(".verdict.warn p", ["small: no room for files"])
    view.shows("It lacks 1 file", "(small) has no room for files", "peer-full")
    view.inspect("no-room")
    view.checks.that("and it has no room" in hub.run("status").out, "status agrees")
    view.press("Files")
    view.shows("No room for 1 file")
    view.press("Overview")
    small.stop()
    view.shows("small: stopped", within=".verdict.warn")
    assert small.start(peers=[hub.address()], extra=["--content-bytes-max", "1MiB", "--http", "0"])
    visit(view, small)
    view.shows("small: no room for files", within=".verdict.warn")
    do(hub, "del", "lab", "inbox", "model")
    view.lists("table[aria-label=Nodes] tr:first-child .badge", ["This node"])


def older_and_concurrent_files(view):
    left = founder(view, "left")
    do(left, "access", "name", "lab", "left")
    do(left, "collection", "lab", "rows", "--columns", "n:i8")
    do(left, "collection", "lab", "people", "--type", "map")
    right = member(view, left, "right")
    assert converged([left, right], "lab", SECONDS)
    right.stop()
    older = [data(1), b"small", b""]
    for content in older:
        put_file(left, "a/model", content)
    for seed, node in enumerate((left, right), 2):
        put_file(node, "a/model", data(seed))
        do(node, "put", "lab", "inbox", "note", f"text {seed}")
        do(node, "mset", "lab", "people", "ada", "photo", "--file", "-", "--content",
           data=data(seed + 2))
        for key in ("shared", f"own {seed}"):
            do(node, "put", "lab", "rows", key, f'{{"n": {seed}}}')
    assert right.start(peers=[left.address()])
    visit(view, left)
    view.shows("All 2 nodes are in sync", "Keys and rows6", "Conflicts4")
    view.press("Conflicts")
    view.inspect("file-conflicts")

    def downloads(within):
        found = []
        for button in view.page.locator(within).get_by_role("button", name="Download").all():
            with view.page.expect_download() as download:
                button.click()
            found.append((download.value.suggested_filename,
                          Path(download.value.path()).read_bytes()))
        return sorted(found)

    for key, values in (("model", [data(2), data(3)]), ("note", [b"text 2", b"text 3"]),
                        ("ada", [data(4), data(5)])):
        view.checks.that(downloads(f".card:has(h2:has-text('{key}'))")
                         == sorted((key, value) for value in values), f"both sides of {key}")
    view.go("data?collection=rows")
    view.shows("table · 3 rows", within=".collections")
    view.shows("table · 3 rows", within=".pager")
    view.go("data?collection=inbox&key=a/model")
    expect(view.page.locator(".history > li")).to_have_count(5)
    view.inspect("file-history")
    view.checks.that(downloads(".history") == sorted(
        ("model", value) for value in (*older, data(2), data(3))), "each version of a file")
    status = view.page.evaluate("""async (id) => (await import("./ui/api.js"))
        .request(`spaces/lab/collections/inbox/files/note?id=${id}`).catch(({status}) => status)""",
                                do(left, "get", "lab", "inbox", "a/model")["value"]["content"])
    view.checks.equal(status, 404, "an id selects only among the files of its key")


def uploads(view):
    page, node = view.page, founder(view, "desk")
    visit(view, node, "write")
    # Tiny files are stored in their references, and equal ones only once.
    contents = [*(data(seed, 20) for seed in range(8)), b"", data(1), data(1), data(2)]
    paths = [view.place.write(f"file-{n:02}", content) for n, content in enumerate(contents)]

    def upload(*chosen):
        page.get_by_label("Files", exact=True).set_input_files(chosen)
        view.press("Upload", "button")

    def keys():
        return [line["key"] for line in node.json("scan", "lab", "inbox").lines()]

    view.press("Data")
    upload(paths[1], paths[5])
    view.shows("Uploaded 2 files.")
    view.press("Files")
    view.lists(".figures .card:first-child .figure", ["2"])
    view.press("Data")
    upload(*paths)
    view.shows("Uploaded 10 of 12 files.", "file-01: The file already exists",
               "file-05: The file already exists", "register · 12 files")
    view.inspect("upload")
    view.checks.equal(keys(), [Path(path).name for path in paths], "the other files are stored")
    view.press("Files")
    view.lists(".figures .card:first-child .figure", ["12"])
    view.press("Data")

    expect(page.get_by_label("Directory")).to_be_visible()
    node.stop()
    upload(paths[0])
    view.shows("The node did not respond", "continues", within=".upload")
    view.press("Cancel", "button")
    view.shows("It was cancelled", "Uploaded 0 of 1 file.", within=".upload")
    page.get_by_label("Directory").fill("later")
    upload(*paths[9:])
    view.shows("The node did not respond", "1 of 3", within=".upload")
    expect(page.get_by_role("progressbar", name="Upload")).to_have_attribute("value", "0")
    view.checks.that("token" not in page.inner_text(".upload"), "the token is not blamed")
    view.inspect("upload-waiting")
    os.remove(paths[10])
    assert node.start(extra=["--http", view.origin.removeprefix("http://")])
    view.shows("Uploaded 2 of 3 files.", "file-10: The browser cannot read the file")
    view.checks.equal(keys()[12:], ["later/file-09", "later/file-11"], "the upload continues")

    def lose_the_answer(route):
        route.fetch(post_data=b"once")
        route.abort()

    def repeat(route):
        route.fulfill(response=route.fetch(post_data=route.request.post_data_buffer or (
            b"once" if "idempotency-key" in route.request.headers else None)))

    page.route("**/files/*once", repeat)
    page.route("**/files/*once", lose_the_answer, times=1)
    upload(view.place.write("once", b"once"))
    view.shows("Uploaded 1 file.")


def paste(view, name, *titles):
    """Runs the page's commands unchanged, in a new directory. Returns its machine."""
    def install(folder):
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        subprocess.run([folder / "bin/pip", "install", "-q", "huggingface_hub"], check=True)

    hub = web_tools.installed("venv-hub", "huggingface_hub" + sys.version, install) / "bin"
    machine = Machine(view.place, name)
    env = {key: value for key, value in machine.env.items() if not key.startswith(("AWS_", "HF_"))}
    env |= {"AWS_EC2_METADATA_DISABLED": "true", "HF_HUB_DISABLE_TELEMETRY": "1",
            "HF_HUB_DISABLE_UPDATE_CHECK": "1",
            "PATH": f"{hub}:{program('rclone', 'rclone').parent}:{Path(MESHNODE).parent}:"
                    + os.environ["PATH"]}
    lines = [view.page.locator(f".facts > div:has-text('{title}') .command").all_text_contents()
             for title in ("Run this", "Endpoint", *titles)]
    if titles == ("In Python",):
        lines[-1] = [f"python <<'END'\n{lines[-1][0]}\nEND"]
    done = subprocess.run(["sh", "-ec", "\n".join(line for part in lines for line in part)],
                          cwd=machine.home, env=env, capture_output=True, text=True,
                          timeout=SECONDS, check=False)
    assert done.returncode == 0, (lines, done.stderr)
    return machine


def copies(view, name, directory, wanted):
    for title in ("rclone", "Copy with hf"):
        tree = paste(view, f"{name} {title}", title).tree(directory)
        view.checks.that({path: content for path, content in tree.items() if ".cache" not in path}
                         == wanted, f"{title}: {name}", list(tree))


def pushed_path(view):
    lab = Machine(view.place, "lab's")
    names = [f"measurements/2026-10-01-station-north-sensor-{n}-calibrated-and-checked.csv"
             for n in range(2)]
    for seed, tag in enumerate((["--tag", "v1"], [])):
        for name in names:
            lab.write(f"photos/{name}", data(f"{name} {seed}"))
        lab.must("push", "photos", *tag)
    newer, older = (line["id"] for line in lab.must("log", "photos", "--json").lines())
    node = view.place.node("lab's/meshnode-data")
    assert node.start(extra=["--http", "0"])
    visit(view, node)
    view.press("Versions")
    for seed, version in enumerate((older, newer)):
        view.checks.that(view.download(f"Download {names[0]} of {version}")
                         == data(f"{names[0]} {seed}"), "a file of each version")
    view.inspect("version-files")
    view.press("Clients")
    view.shows(f"s3://photos/{newer}/")
    view.inspect("clients-pushed")
    copies(view, "latest", f"photos-{newer}", lab.tree("photos"))
    view.page.get_by_label("Version", exact=True).select_option("v1")
    view.shows("s3://photos/v1/")
    cached = paste(view, "python", "In Python").home.rglob(Path(names[0]).name)
    view.checks.that([path.read_bytes() for path in cached] == [data(f"{names[0]} 0")], "Python")


def project(view):
    lab = Machine(view.place, "lab")
    subprocess.run(["git", "init", "-q", lab.home / "p"], check=True)
    lab.must("project", "create", cwd="p")
    for path in ("images", "model"):
        lab.write(f"p/{path}/a", data(path))
        version = lab.must("push", path, "--tag", "v1", "--json", cwd="p").one()["version"]
    node = view.place.node("lab/meshnode-data")
    assert node.start(extra=["--http", "0"])
    visit(view, node)
    view.press("Versions")
    view.page.get_by_label("Path", exact=True).select_option("model")
    view.shows(version, "1 kept")
    view.checks.that(view.download(f"Download a of {version}") == data("model"), "the path's file")
    view.press("Clients")
    view.page.get_by_label("Path", exact=True).select_option("model")
    view.shows("s3://p.model/v1/")
    copies(view, "project", "p.model-v1", {"a": data("model")})


def clients_of_a_collection(view):
    node = founder(view, "office", "My Lab")
    put_file(node, "a/b c", data(1), "My Lab")
    visit(view, node)
    view.press("Clients")
    view.shows("has no tag", "/now/inbox/")
    space = do(node, "space", "info", "My Lab")["id"]
    view.checks.that(paste(view, "now", "rclone").tree(f"{space}-now-inbox") == {"a/b c": data(1)},
                     "rclone copies the current files")
    subprocess.run(view.page.inner_text(".notice .command"), shell=True, check=True, cwd="/",
                   env={"PATH": str(Path(MESHNODE).parent)}, capture_output=True)
    view.shows("/v1/inbox/")
    do(node, "tag", "My Lab", "team/v2")
    do(node, "tag", "My Lab", "best", "--as", "v1")
    put_file(node, "a/b c", data(2), "My Lab")
    view.lists("#Version option", ["team/v2", "v1"])
    view.shows("/team@2Fv2/inbox/")
    copies(view, "tag", f"{space}-team-2Fv2-inbox", {"a/b c": data(1)})


def long_names(view):
    node, stem = founder(view, "phone"), "measurement-station-north-" * 4
    names = sorted(name for n in "12" for name in (f"{stem}{n}{stem}.csv", f"{stem}{stem}{n}"))
    for name in names:
        put_file(node, name, b"same")
    visit(view, node)
    view.press("Data")
    view.lists("a.key", names)
    view.inspect("long-names")
    view.page.set_viewport_size(NARROW)
    keys = view.page.locator("a.key").all()
    view.checks.equal(len({key.screenshot() for key in keys}), len(names), "the rows differ")
    view.checks.that(all(key.evaluate("""(key) => key.scrollWidth <= key.clientWidth
        && key.getBoundingClientRect().right <= innerWidth""") for key in keys), "and are whole")
    view.page.set_viewport_size(WIDE)


STEPS = (away_clone, full_peer, older_and_concurrent_files, uploads, pushed_path, project,
         clients_of_a_collection, long_names)


def test(checks):
    expect.set_options(timeout=SECONDS * 1000)
    with API.sync_playwright() as driver:
        browser = web_tools.chromium(driver)
        for step in (each for each in STEPS if each.__name__ in (sys.argv[1:] or [each.__name__])):
            with Place(step.__name__) as place, browser.new_page(viewport=WIDE) as page:
                view = Viewer(checks, place, page)
                step(view)
                checks.equal(view.errors, [], f"{step.__name__} causes no error in the page")


if __name__ == "__main__":
    main(test)
