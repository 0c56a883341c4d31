# SPDX-License-Identifier: Apache-2.0
"""Times and durations as text. Python's datetime and GNU date are the oracles."""

import email.utils
import io
import json
import os
import random
import subprocess
from datetime import UTC, date, datetime, timedelta, timezone
from fractions import Fraction

import pytest

import meshsync as ms
from meshsync import _core

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MS = timedelta(milliseconds=1)


def forms(at):
    """Each spelling of a time, with the time truncated to that precision."""
    second = at.replace(microsecond=0)
    minute = second.replace(second=0)
    year, week, day = at.isocalendar()
    for days in (f"{at:%Y-%m-%d}", f"{at:%Y-%j}", f"{year}-W{week:02}-{day}"):
        for hyphen, colon in (("-", ":"), ("", "")):
            start = days.replace("-", hyphen)
            zone = at.isoformat()[-6:].replace(":", colon)
            clock = f"{at:%H:%M:%S}".replace(":", colon)
            yield start, datetime(at.year, at.month, at.day, tzinfo=UTC)
            yield f"{start}T{clock},{at:%f}{zone}", at
            yield f"{start}t{clock}.{at:%f}{zone}", at
            yield f"{start} {clock}", second.replace(tzinfo=UTC)
            yield f"{start}T{at:%H}{colon}{at:%M},5{zone}", minute + timedelta(seconds=30)
            yield f"{start}T{at:%H}.25{zone}", minute.replace(minute=15)
    yield f"{at:%Y-%m}", datetime(at.year, at.month, 1, tzinfo=UTC)
    yield f"{year}-W{week:02}", datetime.fromisocalendar(year, week, 1).replace(tzinfo=UTC)
    yield email.utils.format_datetime(at), second
    yield email.utils.format_datetime(at)[5:].lstrip("0"), second
    yield email.utils.format_datetime(at.astimezone(UTC), usegmt=True), second


def test_times_agree_with_python():
    rng = random.Random(1)
    for _ in range(500):
        zone = timezone(timedelta(minutes=rng.randrange(-1439, 1440)))
        days = rng.randrange(10, rng.choice((40_000, 2_900_000)))
        at = (EPOCH + timedelta(days=days, microseconds=rng.randrange(86_400 * 10**6)))
        for text, wanted in forms(at.astimezone(zone)):
            assert _core.time_ms(text) == (wanted - EPOCH) // MS, text


def test_cells_agree_with_python(space):
    rng = random.Random(4)
    first = datetime(1, 1, 3, tzinfo=UTC)
    rows = {}
    for number in range(2000):
        zone = timezone(timedelta(minutes=rng.randrange(-1439, 1440)))
        after = timedelta(days=rng.randrange(3_652_000), microseconds=rng.randrange(86_400 * 10**6))
        at = (first + after).astimezone(zone)
        rows[str(number)] = {"at": at, "day": at.date(), "clock": at.time()}
    table = space.table("t", {"at": "time", "day": "date", "clock": "time_of_day"})
    texts = [{"id": key, **{name: value.isoformat() for name, value in row.items()}}
             for key, row in rows.items()]
    table.load(io.StringIO(json.dumps(texts)), key="id")
    assert dict(table) == rows


def test_a_zone_with_leap_seconds_changes_no_time(tmp_path):
    """In such a zone, the C library's timegm() and gmtime_r() are 27 seconds off."""
    env = {**os.environ, "TZ": "right/UTC"}
    row = {"at": datetime(2026, 7, 1, tzinfo=UTC)}

    def run(*command, data=None):
        return subprocess.run(command, input=data, env=env, capture_output=True, text=True,
                              check=True).stdout

    if run("date", "-d", "2026-07-01", "+%s") == "1782864000\n":
        pytest.skip("this system has no time zones with leap seconds")
    with ms.open(tmp_path / "node", network=False) as node:
        node.space("s").table("t", {"at": "time"})["a"] = row
    meshnode = ("meshnode", "-d", str(tmp_path / "node"))
    assert "2026-07-01T00:00:00Z" in run(*meshnode, "export", "s", "t")
    run(*meshnode, "import", "s", "t", "-", "--format", "csv", "--key", "id",
        data="id,at\nb,2026-07-01T00:00:00Z\n")
    with ms.open(tmp_path / "node", network=False) as node:
        assert node.space("s").table("t")["b"] == row


def parsed(text):
    try:
        return (EPOCH + _core.time_ms(text) * MS).date()
    except ms.Invalid:
        return None


def made(make, *parts):
    try:
        return make(*parts)
    except ValueError:
        return None


def test_only_days_that_exist_are_accepted():
    for year in (*range(2020, 2048), 2100, 2400):
        for month in range(14):
            for day in (0, 1, 28, 29, 30, 31, 32):
                assert parsed(f"{year}-{month:02}-{day:02}") == made(date, year, month, day)
        for week in (0, 1, 52, 53, 54):
            for day in range(9):
                wanted = made(date.fromisocalendar, year, week, day)
                assert parsed(f"{year}W{week:02}{day}") == wanted
        assert parsed(f"{year}-366") == (made(date, year, 2, 29) and date(year, 12, 31))
        assert parsed(f"{year}-000") is None


@pytest.mark.parametrize("zone", ["UTC0", "IST-5:30", "NST3:30"])
def test_times_agree_with_gnu_date(zone):
    rng = random.Random(2)
    times = "".join(f"@{rng.randrange(10**6, 2**33)}.{rng.randrange(10**9):09}\n"
                    for _ in range(50))

    def run(option, lines, tz):
        return subprocess.run(["date", "-f", "-", option], input=lines, capture_output=True,
                              env={"PATH": os.defpath, "TZ": tz}, text=True, check=True).stdout

    for option in ("-Ins", "-Iseconds", "-Iminutes", "-Ihours", "-Idate", "-R", "--rfc-3339=ns",
                   "--rfc-3339=seconds", "--rfc-3339=date"):
        texts = run(option, times, zone)
        wanted = [int(line) for line in run("+%s%3N", texts, "UTC0").split()]
        assert [_core.time_ms(text) for text in texts.splitlines()] == wanted != [], option


@pytest.mark.parametrize("text", [
    "", "2026", "202607", "1798326645", "1969-12-31", "2026-0701", "202607-01", "2026-07T12:00",
    "2026-W27T12", "2026-07-01T25", "2026-07-01T24:00:01", "2026-07-01T12:60", "2026-07-01T1230:05",
    "2026-07-01T12:30,", "2026-07-01T12:30+24", "2026-07-01T12:30 CET",
    "Thu, 01 Jul 2026 12:00 GMT", "01 Jul 26 12:00 GMT", "01 Jly 2026", "01/07/2026"])
def test_bad_times_are_refused(text):
    with pytest.raises(ms.Invalid, match="2026-07-01T12:00Z"):
        _core.time_ms(text)


def test_durations_agree_with_exact_arithmetic():
    units = (("y", "Y", 31_557_600_000), ("w", "W", 604_800_000), ("d", "D", 86_400_000),
             ("h", "H", 3_600_000), ("min", "M", 60_000), ("s", "S", 1000))
    rng = random.Random(3)
    for _ in range(2000):
        parts = [[str(rng.randrange(90)), *unit] for unit in units if rng.random() < 0.4]
        if not parts:
            continue
        parts[-1][0] += rng.choice(("", f".{rng.randrange(10**rng.randrange(1, 25))}"))
        wanted = int(sum(Fraction(number) * unit_ms for number, _, _, unit_ms in parts))
        days, clock = ("".join(number + letter for number, _, letter, unit_ms in parts
                               if (unit_ms < 86_400_000) == after_t) for after_t in (False, True))
        iso = f"P{days}T{clock}".rstrip("T")
        for text in (iso, iso.replace(".", ","), "".join(part[0] + part[1] for part in parts),
                     " ".join(part[0] + part[1] for part in parts)):
            assert _core.duration_ms(text) == wanted, text
    for text, wanted in (("1h30m", 5_400_000), ("5m30s", 330_000), ("1s250ms", 1250),
                         ("P0Y0M1DT0H0M0S", 86_400_000), ("100y", 3_155_760_000_000)):
        assert _core.duration_ms(text) == wanted, text


@pytest.mark.parametrize("text,why", [
    ("5m", "minutes as min"), ("1y5m", "ambiguous"), ("5m2d", "ambiguous"), ("P1M", "P30D"),
    ("30", "no unit"), ("100y1s", "100 years"), ("9" * 40 + "s", "100 years"),
    *((text, "not a duration") for text in (
        "", "P", "PT", "P1DT", "P1H", "PT1D", "1,500s", "30min1h", "1h1h", "1h30", "-1h", "1 5h",
        " 1h", "PT1H ", "PT.5H", ".h", "1H", "1e3s"))])
def test_bad_durations_are_refused_with_the_reason(text, why):
    with pytest.raises(ms.Invalid, match=why):
        _core.duration_ms(text)


def test_arguments_take_text(space, tmp_path):
    table = space.table("t")
    table.put("k", 1, ttl="1h30min")
    assert abs(table.due("k") - datetime.now(UTC) - timedelta(minutes=90)) < timedelta(minutes=5)
    space.set_policy("t", ttl="PT1H30M", history="P30D")
    assert space.policy("t").ttl == timedelta(minutes=90)
    assert space.policy("t").history == timedelta(days=30)
    assert repr(space.policy("t")).endswith(", history=datetime.timedelta(days=30))")
    assert space.compact(keep="1d12h", dry_run=True).changes == 0
    space.invite(expires="Wed, 01 Jan 2200 01:00:00 +0100")
    space.invite(expires="P1D")
    soon, late = sorted(invitation.expires for invitation in space.invitations())
    assert late == datetime(2200, 1, 1, tzinfo=UTC)
    assert abs(soon - datetime.now(UTC) - timedelta(days=1)) < timedelta(minutes=5)
    space.wait(timeout="1min30s")
    with pytest.raises(ms.Invalid, match="ttl: .*ambiguous"):
        table.put("k", 2, ttl="5m")
    assert table["k"] == 1
    ms.open(tmp_path / "other", network=False, snapshot_ms_max="1h30min").close()
    with pytest.raises(ms.Invalid, match="snapshot_ms_max"):
        ms.open(tmp_path / "other", network=False, snapshot_ms_max="P2D")


def test_a_time_before_the_space_is_refused(space):
    space.table("t")["k"] = 1
    seconds = f"time:{int(datetime.now(UTC).timestamp())}"
    for early, hint in ((seconds, "not seconds"), (datetime(2016, 7, 1, tzinfo=UTC), "year")):
        for call in (space.at, lambda at: list(space.diff(at)), lambda at: space.undo(to=at),
                     lambda at: list(space.diff(None, at)), lambda at: space.tag("v", version=at)):
            with pytest.raises(ms.Invalid, match=f"before the space was created at 2.*{hint}"):
                call(early)
    assert space.table("t")["k"] == 1 and not list(space.tags())
