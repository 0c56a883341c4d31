# SPDX-License-Identifier: Apache-2.0
"""C options, Python, flags, the configuration file and drivers agree on sizes and durations."""

import json
import shutil
import subprocess
from datetime import timedelta
from pathlib import Path

import pytest

import meshsync as ms
from meshsync import _arguments, _core

VECTORS = json.loads((Path(__file__).parents[3] / "tests/vectors/quantities.json").read_text())
SIZES: dict[str, int | None] = VECTORS["sizes"]
DURATIONS: dict[str, int | None] = VECTORS["durations"]


def run(*argv: str | Path, data: str = "") -> subprocess.CompletedProcess[str]:
    # A wheel has its drivers in the package's folder.
    program = shutil.which(argv[0]) or Path(ms.__file__).with_name(str(argv[0]))
    return subprocess.run([program, *argv[1:]], input=data, capture_output=True, text=True,
                          timeout=60, check=False)


@pytest.mark.parametrize("name,cases", [("content_bytes_max", SIZES),
                                        ("history_ms", {**DURATIONS, "0": 0})])
def test_c_options(name: str, cases: dict[str, int | None]) -> None:
    for text, value in cases.items():
        if value is None:
            with pytest.raises(ms.Invalid, match=f'{name}: "'):
                _core.options({name: text})
        else:
            assert _core.options({name: text}) == _core.options({name: str(value)}), text


def test_python_sizes(node: ms.Node) -> None:
    node.create_mailbox("m", address="unix:a")
    for text, value in {**SIZES, "\uff15GB": 5 * 10**9, "5GB\0": None}.items():
        if value is None:
            with pytest.raises(ms.Invalid, match="50GiB"):
                node.set_mailbox_quota("m", text)
        else:
            node.set_mailbox_quota("m", text)
            assert node.mailboxes()[0].quota_bytes == value, text


def test_content_rules(space: ms.Space) -> None:
    space.contents.want("none", bytes_min="1KiB", bytes_max="50GB")
    space.contents.want("ask", bytes_min=1024, bytes_max="50000MB")
    rule, = space.contents.rules()
    assert (rule.want, rule.bytes_min, rule.bytes_max) == ("ask", 1024, 50 * 10**9)


def test_python_durations() -> None:
    for text, value in {**DURATIONS, "0": 0}.items():
        if value is None:
            with pytest.raises(ms.Invalid, match="1h30min"):
                _arguments.span("ttl", text)
        else:
            assert _arguments.span("ttl", text) == timedelta(milliseconds=value), text


@pytest.mark.parametrize("key,unit,cases", [("content-bytes-max", "", SIZES),
                                            ("history", "ms", DURATIONS)])
def test_flags_and_configuration(tmp_path: Path, key: str, unit: str,
                                 cases: dict[str, int | None]) -> None:
    """A flag may be repeated only with the same value, which shows how a text was read."""
    def accepted(*texts: str) -> bool:
        return "--no-create was given" in run(
            "meshnode", "-d", tmp_path / "none", "run", "--no-create",
            *(f"--{key}={text}" for text in texts)).stderr

    assert not accepted(f"2000000{unit}", f"2000001{unit}")
    file = tmp_path / "node.conf"
    for text, value in cases.items():
        assert accepted(text, f"{value}{unit}") if value else not accepted(text), text
        file.write_text(f'[node]\n{key} = "{text}"\n')
        assert run("meshnode", "config", "check", file).returncode == (0 if value else 2), text


def test_drivers() -> None:
    """An offset must be less than its interval, which shows how a text was read."""
    def check(every: str, offset: str) -> subprocess.CompletedProcess[str]:
        hello = {"protocol": 1, "role": "source", "name": "s", "check": True,
                 "settings": {"every": every, "offset": offset}}
        return run("meshnode-schedule", data=json.dumps(hello) + "\n")

    assert check("1ms", "0").returncode == 0
    # Only drivers round, as they did in release 0.3.
    for text, value in {**DURATIONS, "0.3333333333h": 1_200_000, "1.0005s0.5ms": 1001}.items():
        if value is None:
            assert "durations look like" in check(text, "0").stderr, text
        else:
            assert check(text, f"{value - 1}ms").returncode == 0, text
            assert "less than every" in check(text, f"{value}ms").stderr, text


def test_a_bare_zero_is_not_a_time(node: ms.Node) -> None:
    assert "that long ago" in run("meshnode", "-d", node.path, "audit", "log", "--since=0").stderr


def test_a_rate_that_could_mean_bits_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ms.Invalid, match="could mean bits"):
        ms.open(tmp_path / "node", send_bytes_per_s="10Mb")
    file = tmp_path / "node.conf"
    for key in ("rate", "peer-rate"):
        for text, refused in (("10MB", False), ("10Mb", True), ("64kb", True)):
            file.write_text(f"[node]\n{key} = {text}\n")
            done = run("meshnode", "config", "check", file)
            assert (done.returncode != 0) == ("could mean bits" in done.stderr) == refused, text
