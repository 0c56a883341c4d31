# SPDX-License-Identifier: Apache-2.0
"""Runs docs/guides/gateway.md with the real model and rclone. The laptop has the packages of this
interpreter, except meshsync."""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests/e2e"), str(ROOT / "tests/support")]

from s3_servers import free_port, program  # noqa: E402
from sharers import Machine, first_line  # noqa: E402
from support import MESHNODE, Place, main, until  # noqa: E402

SECONDS = 300
HUB_SECONDS = min(int(os.environ.get("HF_HUB_ETAG_TIMEOUT", "10")), 300)
QUIET = {"HF_HUB_DISABLE_TELEMETRY": "1", "AWS_EC2_METADATA_DISABLED": "true",
         "DISABLE_SAFETENSORS_CONVERSION": "1", "OMP_NUM_THREADS": "1",
         "HF_HUB_ETAG_TIMEOUT": str(HUB_SECONDS)}
CHECK = """
import importlib.util, torch
assert importlib.util.find_spec("meshsync") is None
texts = ["A cat sleeps.", "The kitten is asleep.", "Interest rates rose."]
found = torch.cat([model(**tokenizer(text, return_tensors="pt"))[0].mean(1) for text in texts])
_, similar, unrelated = torch.cosine_similarity(found[:1], found)
assert similar > 0.6 > 0.3 > unrelated
"""


def run(machine, *words):
    """Returns the output. A pipe would stay open as long as a mount."""
    log = machine.home / "output"
    with open(log, "wb") as output:
        done = subprocess.run(words, cwd=machine.home, env=machine.env, stdout=output,
                              stderr=output, timeout=SECONDS, check=False)
    assert done.returncode == 0, (words, log.read_text()[-3000:])
    return log.read_text()


def require_hub(model):
    import huggingface_hub as hub
    try:
        hub.get_hf_file_metadata(hub.hf_hub_url(model, "config.json"), timeout=HUB_SECONDS)
    except OSError as error:
        print(f"the Hugging Face hub is unreachable here: {error!r}")
        raise SystemExit(77) from error  # The runner lists the test as skipped.


def follow(checks, page, machines):
    lab, office, laptop = machines.values()
    ticket = ""
    for who, line, code in re.findall(r"^(\w+)\$ ([^\n]*)|```python\n(.*?)```", page, re.M | re.S):
        line, _, remark = line.replace("TICKET", ticket).partition("   # ")
        if code:
            checks.equal(office.must("content", "info", "minilm", "--json").one()["count"], 0,
                         "the office starts without the files")
            run(laptop, os.path.realpath(sys.executable), "-c", code + CHECK)
        elif remark and who == "lab":
            ticket = first_line(lab.start(*line.split()[1:])).split()[2]
        elif remark:
            office.start(*line.split()[1:])
            assert until(lambda: office.run("ui").code == 0, SECONDS)
            shutil.copy(office.home / "credentials", laptop.home)
        elif line.startswith("export "):
            words = run(laptop, "sh", "-c", line.replace("export", "echo")).split()
            laptop.env |= dict(word.split("=") for word in words)
        elif "mounted" in line and not os.access("/dev/fuse", os.W_OK):
            print(f"skipped without FUSE: {line}")
        else:
            run(machines[who], "sh", "-c", line)
    wanted = {name: data for name, data in lab.tree("minilm").items() if ".cache" not in name}
    checks.that(laptop.tree("copy") == wanted, "rclone copies the version")
    laptop.write("copy/config.json", bytes(len(wanted["config.json"])))
    run(laptop, "sh", "-c", "! rclone check node:minilm/v1 copy")
    run(laptop, "rclone", "sync", "--checksum", "node:minilm/v1", "copy")
    checks.that(laptop.tree("copy") == wanted, "--checksum replaces a file of the same size")
    run(laptop, "rclone", "check", "node:minilm/v1", "copy")
    checks.that(laptop.tree("latest") == wanted, "rclone copies the tag of main")
    run(laptop, "sh", "-c", "! rclone cat --retries 1 node:minilm/.tags/v2")
    link = run(laptop, "sh", "-c", re.search("`(rclone link .*)`", page)[1]).split()[-1]
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(link) as response:
        checks.equal(response.read(), wanted["config.json"], "the link works")
    run(laptop, "sh", "-c", "! rclone sync --retries 1 node:minilm/v2 copy")
    checks.that(laptop.tree("copy") == wanted, "an unknown version deletes nothing")


def test(checks):
    page = (ROOT / "docs/guides/gateway.md").read_text()
    page = page.replace("0.0.0.0:7001", "127.0.0.1:0").replace("8701", str(free_port()))
    os.environ.update(QUIET)
    require_hub(re.search(r"hf download (\S+)", page)[1])
    with Place("gateway-guide") as place:
        machines = {name: Machine(place, name) for name in ("lab", "office", "laptop")}
        lab, office, laptop = machines.values()
        lab.env |= {name: text for name, text in os.environ.items() if "_proxy" in name.lower()}
        lab.env["PATH"] = office.env["PATH"] = (
            f"{Path(MESHNODE).parent}:{Path(sys.executable).parent}:{os.defpath}")
        packages = laptop.home / "packages"
        packages.mkdir()
        for path in Path(sysconfig.get_path("purelib")).iterdir():
            if not path.name.startswith("meshsync"):
                (packages / path.name).symlink_to(path)
        laptop.env = {**QUIET, "HOME": str(laptop.home), "PYTHONPATH": str(packages),
                      "PATH": f"{program('rclone', 'rclone').parent}:{os.defpath}"}
        try:
            follow(checks, page, machines)
        finally:
            if os.path.ismount(laptop.home / "mounted"):
                run(laptop, "fusermount3", "-uz", "mounted")


if __name__ == "__main__":
    main(test)
