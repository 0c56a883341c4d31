# SPDX-License-Identifier: Apache-2.0
"""An example of every meshnode command and option, for test_options.py. That test fails if
`meshnode help` lists a command or option that is missing here. Command lines are split as by a
shell, and {name} stands for a value from the fixture (see `fixture` in test_options.py)."""

from dataclasses import dataclass, field, replace


@dataclass(frozen=True)
class Option:
    value: str = None  # None for a flag.
    other: str = None  # A second, different value.
    bad: str = None  # A value that is refused.
    base: str = None  # The command line to try it on, if not that of the command.
    probe: str = None  # The command that shows its effect, if not that of the command.
    needs: str = ""  # Other options without which it has no effect.
    data: str = None  # Standard input, if not that of the command.
    # The effect takes a network or a clock, and is tested in "FILE" or "FILE SEARCH-TEXT".
    shown_by: str = None
    alone: bool = False  # It cannot be combined with other options.
    useless: bool = False  # It never has an effect, and is only accepted for compatibility.


@dataclass(frozen=True)
class Command:
    base: str  # A command line that is accepted.
    options: dict = field(default_factory=dict)
    probe: str = None  # A command that shows what it changed.
    data: str = ""  # Standard input.
    hides: tuple = ()  # Pairs (a, b): b applies, but a leaves nothing on which it could show.


FLAG = Option()
TTL = Option("1h", "2h", "soon")
AT = Option("old", "{version}", "no-such-tag")
LIMIT = Option("1", "2", "none")
PREFIX = Option("k", "z")
CONTEXT = Option("{context}", "AA", "!")
SECONDS = Option("5", "6", "soon")
SPAN = Option("30d", "12h", "long")
SYNCS_FIRST = Option(shown_by="tests/e2e/test_revocation.py")
GRANTED_LABEL = Option("eu", "us", "e u", shown_by="tests/e2e/test_residency.py", alone=True)
VERSIONS = "tests/e2e/cli_branches.py"
RELAYED = "tests/e2e/test_relayed_spaces.py"
STORED = "tests/e2e/test_stored_spaces.py"
RETENTION = "tests/e2e/test_folder_retention.py"
FILES = "tests/e2e/test_files.py"
PROFILES = "bindings/python/tests/test_profile.py"
TASKS = "tests/e2e/test_federated.py"
ON_FILES = Option(shown_by=FILES)
PROGRESS = Option(shown_by=FILES + ' "-v"')
ARCHIVED = Option(shown_by="tests/e2e/test_bundle_files.py")
WITHOUT_FILES = replace(ARCHIVED, alone=True)
FETCHING = {"timeout": replace(SECONDS, shown_by=FILES), "verbose": PROGRESS}
FOLDER = {"collection": Option("a", "b", "", shown_by=FILES)}
CONTENT_PATH = Option("disk", "other", "", shown_by=FILES)
COLD = "tests/cold/test_hub.py"
COLD_TIER = Option("off", "s3://lake/x?endpoint=http://127.0.0.1:1", "lake", shown_by=COLD)
SAVING = {"at": AT, "file": Option("out", "other", "missing/out", shown_by=FILES), **FETCHING}


def writing(history, **more):
    """The options of every write; `history` shows what it wrote."""
    probe = f"history {history} --limit 1"
    return {"ack": Option("1", "2", "maybe", probe=probe),
            "timeout": replace(SECONDS, needs="--ack 1", shown_by="tests/e2e/test_mesh.py"),
            **{name: Option("a", "b", "\udcff", probe=probe)
               for name in ("why", "job", "run", "input")}, **more}


def storing(command, place, key, **more):
    """put and mset. The value is JSON and also msgpack (the integer 53)."""
    no_value = f"{command} {place}"
    return Command(f"{no_value} 5", probe=f"{key} {place}", options=writing(place, **{
        "ttl": TTL, "context": CONTEXT, "if-context": CONTEXT, "if-absent": FLAG,
        "json-value": FLAG, "type": Option("float", "int", "heap", needs="--json-value"),
        "file": Option("five", "rows.csv", "missing", base=no_value),
        "content": Option(base=no_value, needs="--file five"), "verbose": PROGRESS,
        "msgpack": Option(base=no_value, needs="--file five")}, **more))


def typed_import(data, *values, extra=""):
    return Option(*values, base=f"import s t - --format csv {extra}", probe="export s t", data=data)


def rate(shown_by):
    return Option("1MB", "2MB", "fast", shown_by=shown_by)


ENCRYPTION = "tests/e2e/test_encryption.py"


def cost(line):
    return Option("minimal", "low", "high", base=f"{line} --secret-file secret", alone=True,
                  shown_by=ENCRYPTION)


def creating(line):
    """The options of a command that creates a missing node."""
    return {"cost": cost(f"{line} -d costly --encrypt"),
            "encrypt": Option(base=f"{line} -d fresh --secret-file secret --cost minimal",
                              alone=True, shown_by=ENCRYPTION)}


def new_secret(kind, *values):
    return Option(*values, base="key protect --cost minimal --secret-file secret", alone=True,
                  shown_by=f"{ENCRYPTION} --new-secret-{kind}")


SETTINGS = "tests/e2e/test_settings.py"
LAN = "tests/e2e/test_lan.py"
NETWORKS = "tests/e2e/test_networks.py"
PORTS = "tests/e2e/test_port_mapping.py"
CLI = "tests/e2e/test_cli.py"
RULES = "tests/e2e/cli_rules.py"
AUDIT = "tests/e2e/test_audit.py"
EXPORT = "tests/e2e/test_audit_export.py"
PUT_LINE = '{"op":"put","collection":"r","key":"k1","value":"x"}\n'
CSV = "import s r - --format csv"

COMMANDS = {
    "demo": Command("demo", {"keep": Option(shown_by=CLI),
                             "ui": Option(shown_by="tests/e2e/test_ui.py")}),
    "ui": Command("ui"),
    "init": Command("init", {"anyway": Option(base="init -d lost"), "content-path": CONTENT_PATH,
                             "cold-tier": COLD_TIER,
                             **creating("init")}),
    "key status": Command("key status"),
    "key protect": Command("key protect", {
        "cost": cost("key protect"), "new-secret-file": new_secret("file", "secret", "five", "no"),
        "new-secret-command": new_secret("command", "cat secret", "true", "false")}),
    "key unprotect": Command("key unprotect"),
    "encrypt": Command("encrypt", {"cost": cost("encrypt")}),
    "id": Command("id"),
    "status": Command("status"),
    "version": Command("version"),
    "config check": Command("config check conf"),
    "reload": Command("reload"),
    "completion": Command("completion bash"),
    "run": Command("run", {
        "config": Option("conf", "other", "five", shown_by="tests/e2e/test_config.py"),
        "log-level": Option("info", "debug", "loud", shown_by="tests/e2e/test_config.py"),
        "http": Option("0", "127.0.0.2:0", "nowhere", shown_by="tests/operate/test_dashboard.py"),
        "metrics": Option("0", "127.0.0.2:0", "nowhere",
                          shown_by="tests/operate/test_monitoring.py"),
        "listen": Option("127.0.0.1:0", "unix:socket", "nowhere", shown_by="tests/e2e/support.py"),
        "peer": Option("unix:a", "unix:b", "nowhere", shown_by="tests/e2e/support.py"),
        "lan": Option("lo", "127.0.0.1", "no-such-interface", shown_by=LAN),
        "lan-group": Option("239.1.2.3:4567", "239.1.2.4:4567", "nowhere", needs="--lan lo",
                            shown_by=LAN),
        "advertise": Option("127.0.0.1:1", "127.0.0.1:2", "nowhere", shown_by=NETWORKS),
        "proxy": Option("127.0.0.1:1", "none", "socks5://a:1", shown_by=NETWORKS),
        "no-proxy": Option("a.test", "b.test", shown_by=NETWORKS),
        "sessions-max": Option("1", "2", "2049", shown_by=NETWORKS),
        "map-ports": Option(shown_by=PORTS),
        "router": Option("127.0.0.1", "127.0.0.2", "nowhere", needs="--map-ports", shown_by=PORTS),
        "exchange": Option("own", "none", "some", shown_by=LAN),
        "no-remember": Option(shown_by=LAN),
        "shares": Option(shown_by="tests/e2e/test_share_lasting.py"),
        "no-create": Option(shown_by="tests/e2e/test_start.py"),
        "content-path": CONTENT_PATH,
        "encrypt": Option(shown_by=ENCRYPTION), "convert": Option(shown_by=ENCRYPTION + " convert"),
        "cost": Option("minimal", "low", "high", shown_by=ENCRYPTION),
        "rotate-key": Option("00" * 8, "11" * 8, "me", shown_by="tests/e2e/test_rotation.py"),
        "old-secret-file": Option("secret", "five", "", shown_by=ENCRYPTION + " old_secret_file"),
        "decrypted-max": Option("2MB", "3MB", "1", shown_by=ENCRYPTION),
        "memtable-max": Option("2MB", "3MB", "1", shown_by=CLI),
        "store-bytes-max": Option("100GiB", "1GiB", "1", shown_by=SETTINGS),
        "store-map-bytes": Option("100GiB", "200GiB", "1", shown_by=SETTINGS),
        "memory-bytes-max": Option("1GiB", "2GiB", "1", shown_by=SETTINGS),
        "readers-max": Option("512", "256", "1", shown_by=SETTINGS),
        "snapshot-ms-max": Option("1h", "2h", "0", shown_by=SETTINGS),
        "busy-wait-ms": Option("1s", "2s", "soon", shown_by=SETTINGS),
        "keepalive-ms": Option("5s", "9s", "1", shown_by=SETTINGS),
        "retry-ms-max": Option("5s", "9s", "1", shown_by=SETTINGS),
        "clock-ahead-ms-max": Option("5s", "9s", "0", shown_by=SETTINGS),
        "compression": Option("1", "4", "9", shown_by=SETTINGS),
        "name": Option("hub", "edge", "x" * 300, shown_by=SETTINGS),
        "audit": Option("off", "on", "maybe", shown_by="tests/e2e/test_small_devices.py"),
        "audit-max": Option("2MB", "3MB", "1", shown_by=AUDIT + " audit_max"),
        "content-bytes-max": Option("2MB", "3MB", "1", shown_by=FILES),
        "cold-tier": COLD_TIER,
        "rate": rate(CLI), "day-bytes": rate(CLI),
        "peer-rate": rate("tests/e2e/test_options.py"),
        "burst": replace(rate("tests/e2e/test_options.py"), needs="--rate 1MB"),
        "hours": Option("22-6", "1-2", "night", shown_by=CLI),
        "syncs-per-day": Option("24", "48", "3", needs="--metered notes",
                                shown_by="tests/e2e/test_outlook.py"),
        "sync-budget": replace(rate("tests/e2e/test_outlook.py"),
                               needs="--metered notes --syncs-per-day 24"),
        "metered": Option("notes", "critical", "much", shown_by="tests/e2e/test_compact.py"),
        "history": replace(SPAN, shown_by="tests/e2e/test_compact.py"),
        "verbose": Option(shown_by=PORTS + ' "-v"')}),
    "peers": Command("peers"),
    "nodes": Command("nodes"),
    "space create": Command("space create new", probe="space compact new --dry-run", options={
        **creating("space create new"),
        "version": Option("2", "101", "1"), "compactable": Option(needs="--version 2"),
        "require-label": Option("eu", "us", "e u")}),
    "space list": Command("space list"),
    "space info": Command("space info s"),
    "space join": Command("space join {ticket}", {"as": Option("a", "b", ""),
                                                  **creating("space join {ticket}")}),
    "space caught-up": Command("space caught-up s", {
        "assume": Option(shown_by="tests/connect/test_lifecycle.py"),
        "timeout": replace(SECONDS, shown_by="tests/connect/test_lifecycle.py")}),
    "space resync": Command("space resync s", {
        "anyway": Option(base="space resync s {guest}", shown_by="tests/e2e/test_resync.py",
                         alone=True),
        "timeout": replace(SECONDS, shown_by="tests/e2e/test_resync.py")}),
    "space leave": Command("space leave s", {
        "erase": Option(base="space leave s --force"),
        "force": Option(shown_by="tests/e2e/test_only_copy.py")}, "space list"),
    "space compact": Command("space compact v1", {
        "keep": SPAN, "dry-run": FLAG,
        "force": Option(shown_by="tests/sim/test_signers.c MESHSYNC_COMPACT_FORCE"),
        "drop-previous": Option(
            alone=True, shown_by="tests/unit/replica/test_install_previous_copy.c DROP_PREVIOUS")},
        hides=(("keep", "dry-run"),)),
    "space upgrade": Command("space upgrade v1", {
        "dry-run": FLAG, "version": Option("3", "2", "9"),
        "anyway": Option(shown_by="tests/sim/test_upgrade.c UPGRADE_ANYWAY")},
        hides=(("dry-run", "version"),)),
    "space invite": Command("space invite s", probe="space invite s --list", options={
        "expires": Option("never", "60", "soon"), "role": Option("reader", "writer", "king"),
        "uses": Option("3", "4", "many"), "mine": FLAG, "list": FLAG,
        "withdraw": Option("{invite}", "yy", "zz"), "offline": SYNCS_FIRST}),
    "access explain": Command("access explain s {guest} read"),
    "access grant": Command("access grant s {guest} admin", {
        "level": Option("3", "4", "1"), "offline": SYNCS_FIRST,
        "label": replace(GRANTED_LABEL, base="access grant eu " + "ab" * 32 + " admin")}),
    "access revoke": Command("access revoke s {guest}", probe="space invite s --list", options={
        "with-invited": FLAG, "withdraw-tickets": FLAG, "dry-run": FLAG,
        "offline": SYNCS_FIRST, "keep-tickets": SYNCS_FIRST,
        "stolen": Option(shown_by="tests/e2e/test_signers.py")}),
    "access replace": Command("access replace s {guest} " + "ab" * 32, {
        "withdraw-tickets": FLAG, "offline": SYNCS_FIRST, "keep-tickets": SYNCS_FIRST,
        "label": replace(GRANTED_LABEL, base="access replace eu {guest} " + "ab" * 32)},
        "space invite s --list"),
    "access recover": Command("access recover s {guest}", {
        "withdraw-tickets": FLAG, "offline": SYNCS_FIRST, "keep-tickets": SYNCS_FIRST,
        "label": replace(GRANTED_LABEL, base="access recover eu", data="{eu_key}")},
        "space invite s --list", "{key}"),
    "access name": Command("access name s office"),
    "access log": Command("access log s"),
    "access": Command("access s"),
    "collection list": Command("collection list s"),
    "collection": Command("collection s r --type register", {
        "type": Option("map", "set", "heap", base="collection s new"),
        **{name: replace(option, base="collection s new --priority bulk") for name, option in {
            "columns": Option("a:f4[2,2]", "b:str", "a:f3"),
            "key": Option("id:i8", "id:str", "id:json")}.items()},
        "by-column": Option(base="collection s new", shown_by="tests/e2e/test_typed_rows.py",
                            alone=True),
        "widen": Option(base="collection s t", needs="--columns a:f8"),
        **{name: replace(option, base="collection s t", probe="collection list s")
           for name, option in {"drop-column": Option("a", "b", "c"),
                                "rename-column": Option("a=c", "b=d", "a"),
                                "add-column": Option("c:i8", "d:str", "a:i4")}.items()},
        "nullable": Option("a", "b", "c", base="collection s t", probe="log s --limit 1"),
        "drop": Option(base="collection s r"), "mass": Option(base="collection s gm --drop"),
        **{name: replace(option, base="collection s r") for name, option in {
            "view": Option("max", "min", "up"), "priority": Option("bulk", "critical", "low"),
            "fields": Option("a:f4", "b:str", "a,a"), "guard": Option("7", "8", "0"),
            "ttl": TTL, "history": SPAN}.items()}}),
    "meter": Command("meter off"),
    "sync": Command("sync --timeout 0", {
        "budget": rate("tests/e2e/test_compact.py"),
        "timeout": Option("0", "0.001", "soon", base="sync", shown_by=CLI),
        "peer": Option("unix:a", "unix:b", "nowhere", shown_by=CLI)}),
    "peer add": Command("peer add unix:a"),
    "peer remove": Command("peer remove unix:a"),
    "put": storing("put", "s r k1", "get",
                   base=Option("x", "y", "missing", base="put s r k1", needs="--file five",
                               alone=True, shown_by=FILES),
                   update=Option(base="put s t k '{{\"a\":2}}'", probe="get s t k")),
    "mset": storing("mset", "s m k f", "mget"),
    "list": Command("list s m list --insert 0 5", probe="list s m list", options=writing(
        "s m list", insert=Option("0", "end", "top", base="list s m list 5"),
        remove=Option("0", "1", "top", base="list s m list", alone=True),
        mass=Option(base="list s gl k --remove 0", alone=True),
        at=replace(AT, base="list s m list", alone=True), **{"json-value": FLAG},
        # The history of an insert shows a random position, and that of a removal does not.
        **{name: replace(writing("s m list")[name], base="list s m list --remove 0", alone=True)
           for name in ("why", "job", "run", "input")})),
    "text": Command("text s m text --file -", probe="text s m text", data="\u00e9", options=writing(
        "s m text", file=Option("five", "rows.csv", "missing", base="text s m text", alone=True),
        base=AT, encoding=Option("latin1", "cp1250", "runes"),
        mass=Option(base="text s gt k --file -", alone=True),
        at=replace(AT, base="text s m text", alone=True))),
    "get": Command("get s r a", {**SAVING, "at": replace(AT, base="get s r k1")}),
    "del": Command("del s r k1", probe="get s r k1", options=writing("s r k1", **{
        "context": CONTEXT, "if-context": CONTEXT, "mass": Option(base="del s gs k")})),
    "scan": Command("scan s r", {"prefix": PREFIX, "from": Option("k2", "k1"), "limit": LIMIT,
                                 "reverse": FLAG, "at": AT}),
    "incr": Command("incr s c k", writing("s c k")),
    "add": Command("add s e k z", writing("s e k")),
    "remove": Command("remove s e k x", writing("s e k", mass=Option(base="remove s gs k x y z"))),
    "members": Command("members s e k", {"at": AT}),
    "mget": Command("mget s m k g", {**SAVING, "at": replace(AT, base="mget s m k")}),
    "mdel": Command("mdel s m k f", writing("s m k", mass=Option(base="mdel s gm k f"))),
    "txn": Command("txn s", probe="get s r k1", data=PUT_LINE, options=writing(
        "s r k1", ttl=TTL,
        encoding=Option("latin1", "cp1250", "runes", data=PUT_LINE.replace("x", "\u00e9")),
        mass=Option(data='{"op":"del","collection":"gs","key":"k"}'))),
    "import": Command(CSV, probe="export s r", data="key,value\nk1,x\n", options=writing(
        "s r k1", **{
            "ttl": TTL, "verbose": FLAG,
            "key": Option("id", "n", "missing", data="id,n\nn1,x\n"),
            "format": Option("csv", "json", "xml", base="import s r -"),
            "encoding": Option("latin1", "cp1250", "runes", data="key,value\nk1,\u00e9\n"),
            "separator": Option(":", ";", "::", data="key:value\nk1:x\n"),
            "decimal": Option(",", ".", "!", data="key;value;type\nk1;1,234;float\n"),
            "skip-lines": Option("2", "1", "some", data="key,value\nk2,x\nkey,value\nk1,x\n"),
            "comment": Option("#", "%", data="key,value\n#k2,x\n%k3,x\nk1,x\n"),
            "quote": Option("none", "double", "single", data='key,value\nk1,"x"\n'),
            "short-rows": Option(data="key,value\nk1\n"),
            "all-rows": Option(data="# c\nkey,value\n#k,1\n"),
            "skip-headers": Option(data="key,value\nk1,x\nkey,value\n"),
            "spreadsheet": Option(data='key,value\nk1,"=""007"""\n'),
            "replace": Option(data="key,value\nk1,x\nk1,y\n"),
            "list": Option("a", "b", "c", base="import s r - --format json --key id",
                           data='{"a":[{"id":"n1","x":1}],"b":[{"id":"n2","x":1}]}'),
            "infer-types": Option(data="key,n\nn1,1\n"),
            "update": Option(base="import s new - --format csv --key key", alone=True,
                             shown_by="tests/e2e/test_import_tables.py"),  # Names the default.
            "mirror": typed_import("key,a,b\nl,2,\n"),
            "add-columns": typed_import("key,c\nl,2\n"),
            "rewrite": Option(shown_by="tests/e2e/test_import_tables.py"),
            "skip-missing-keys": typed_import("key,a\n,2\nl,3\n"),
            "duplicates": typed_import("key,a\nl,2\nl,3\n", "first", "last", "all"),
            "missing": typed_import("key,c,d\nl,?,-\n", "?", "-", extra="--add-columns"),
            "date-order": typed_import("key,b\nl,01/02/2024\n", "dmy", "mdy", "ymd"),
            "mass": replace(typed_import("key,a,b\n"), needs="--mirror")})),
    "export": Command("export s r --format csv", {
        "format": Option("csv", "jsonl", "xml", base="export s r"), "spreadsheet": FLAG, "at": AT,
        "separator": Option(";", "tab", "::"), "decimal": Option(",", ".", "!")}),
    "sql": Command("sql s 'SELECT *, 1.5 FROM r' --format csv", {
        "format": Option("csv", "jsonl", "xml", base="sql s 'SELECT *, 1.5 FROM r'"), "at": AT,
        "params": Option("[1]", "[2]", "[", base="sql s 'SELECT *, 1.5, ? FROM r' --format csv"),
        "spreadsheet": FLAG, "separator": Option(";", "tab", "::"),
        "decimal": Option(",", ".", "!"),
        "timeout": Option("50", "60", "soon", shown_by="tests/e2e/test_sql.py timeout="),
        "spaces": Option("s", "nothing*", "", base="sql 'SELECT *, 1.5 FROM r' --format csv"),
        "row-by-row": Option(shown_by="tests/e2e/test_sql_readers.py"),
        "memory": Option("20MB", "30MB", "much", shown_by="tests/e2e/test_sql.py")}),
    "watch": Command("watch s --from start --limit 1", {
        "from": Option("start", "AA", "!", base="watch s --limit 1 --timeout 0"),
        "limit": replace(LIMIT, base="watch s --from start --timeout 0"),
        "collection": Option("c", "e", ""), "timeout": replace(SECONDS, shown_by=CLI)}),
    "conflicts": Command("conflicts s", {"at": AT}),
    "rules": Command("rules s r -", probe="rules s r", data='{"title": "\u00e9"}', options={
        "force": Option(data='{"maximum": 0}', alone=True),
        "encoding": Option("latin1", "cp1250", "runes"),
        "at": replace(AT, base="rules s r", shown_by=RULES, alone=True)}),
    "quarantine": Command("quarantine s r", {"at": replace(AT, shown_by=RULES),
                                             "limit": replace(LIMIT, shown_by=RULES)}),
    "history": Command("history s r k1", {"limit": LIMIT}),
    "diff": Command("diff s old", {"collection": Option("r", "c", "missing"), "prefix": PREFIX}),
    "profile": Command("profile s r", {
        "at": AT, "columns": Option("value", "other", "missing", shown_by=PROFILES),
        "publish": Option("s/p/a", "s/p/b", "s/p", probe="scan s p")}),
    "drift": Command("drift s/r s/r", {
        "columns": Option("value", "other", "missing", shown_by=PROFILES),
        "embeddings": Option("value", "other", shown_by="bindings/python/tests/test_drift.py",
                             base="drift versions/v versions/v", alone=True),
        "strict": Option(shown_by="bindings/python/tests/test_drift.py"),
        "threshold": Option("0.2", "0.3", "2")}),
    "task": Command("task s"),
    "task ledger": Command("task ledger s"),
    "task create": Command("task create s task.json"),
    "task aggregate": Command("task aggregate s {task}", {
        "once": Option(shown_by=TASKS), "timeout": replace(SECONDS, shown_by=TASKS)}),
    "task submit": Command("task submit s {task} row.npy", {
        "round": Option("1", "2", "0", shown_by=TASKS), "timeout": replace(SECONDS, shown_by=TASKS),
        "weight": Option("1", "2", "0.5", shown_by=TASKS),
        "budget": Option("a", "b", "", shown_by=TASKS)}),
    "task result": Command("task result s {task} 1", {"timeout": replace(SECONDS, shown_by=TASKS)}),
    "budget": Command("budget a", {
        "epsilon": Option("1", "2", "0", needs="--delta 1e-6"),
        "delta": Option("1e-6", "1e-7", "1", needs="--epsilon 3"),
        "spent": Option("1", "2", "-1", needs="--epsilon 3 --delta 1e-6")}),
    "lineage": Command("lineage s r", {
        "at": AT, "since": AT, "downstream": FLAG,
        "upstream": Option(shown_by="tests/e2e/cli_history.py")}, hides=(
            ("since", "downstream"), ("downstream", "since"))),
    "branch": Command("branch s r copy", probe="export s copy", options={
        "from": AT, "delete": Option(base="branch versions b", probe="branch versions"),
        "mass": Option(base="branch versions b --delete", shown_by=VERSIONS, alone=True)}),
    "merge": Command("merge versions b", {
        "prefer": Option("branch", "target", "both", shown_by=VERSIONS), "dry-run": FLAG,
        "why": Option("a", "b", "\udcff", probe="history versions r k"),
        "conflicts": Option(shown_by="tests/e2e/test_column_changes.py", alone=True),
        "mass": Option(shown_by=VERSIONS)}),
    "rollout": Command("rollout versions prod new", {
        "percent": Option("10", "20", "101"), "max-failures": Option("2", "3", "0"),
        "devices": Option("*", "{self}", "nobody", shown_by=VERSIONS),
        **{name: Option(base="rollout versions prod")
           for name in ("abort", "begin", "healthy", "failed")},
        "worker": Option("a", "b", base="rollout versions prod", needs="--begin",
                         shown_by=VERSIONS, alone=True),
        "why": Option("a", "b", base="rollout versions prod", needs="--failed",
                      probe="rollout versions prod")}),
    "tag": Command("tag s new", probe="tag s", options={
        "as": Option("old", "older", "missing"), "note": Option("a", "b", "\udcff"),
        "at": replace(AT, probe="get s r k1 --at new"),
        "anyway": Option(shown_by="tests/e2e/test_folder_results.py"),
        "collection": Option("a", "b", shown_by="tests/e2e/test_project_commands.py", alone=True),
        "delete": Option(base="tag s old"), "check": Option(base="tag s old")}),
    "undo": Command("undo s --to old", {
        "to": replace(AT, base="undo s"), "by": Option("{guest}", "{self}", "nobody"),
        "since": Option("{middle}", "2099-01-01", "soon"),
        "until": Option("{middle}", "2099-01-01", "soon"),
        "collection": Option("r", "c", "missing"), "prefix": PREFIX, "dry-run": FLAG,
        "why": Option("a", "b", "\udcff", probe="history s r k1 --limit 1"),
        "load": Option("{load}", "0" * 32, "nothing", base="undo s"),
        "mass": Option(base="undo s {guarded}")}),
    "erase": Command("erase v1 m k", probe="history v1 m k --limit 1", options={
        "hex": Option(base="erase v1 m 6b"),
        "if-present": Option(shown_by="tests/e2e/test_erase.py"),
        "only-here": Option(shown_by="tests/e2e/test_erase.py"),
        "dismiss": Option(base="erase v1", alone=True, shown_by="tests/e2e/test_erase.py"),
        "field": Option("f", "g", "a..b"), "why": Option("a", "b", "\udcff")}),
    "folder add": Command("folder add s data", {
        **FOLDER, "ignore": Option("a", "b", "", shown_by=FILES), "modes": ON_FILES,
        "links": Option("all", "inside", "some", shown_by=FILES), "receive-only": ON_FILES,
        "no-guard": ON_FILES,
        "work-dir": Option("a", "b", shown_by="tests/e2e/test_folder_layout.py"),
        "guard-bytes": Option("1MB", "none", "0", shown_by="tests/e2e/test_folder_deletions.py"),
        "reset": ON_FILES}),
    "folder remove": Command("folder remove s", FOLDER),
    "folder status": Command("folder status s", {
        **FOLDER, "list": Option("old", "held", "new", shown_by=FILES)}),
    "folder sync": Command("folder sync s", {
        **FOLDER, **FETCHING, "peers": Option("1", "2", "many", shown_by=FILES)}),
    "folder get": Command("folder get s", {**FOLDER, **FETCHING}),
    "folder release": Command("folder release s", {**FOLDER, "verbose": PROGRESS}),
    "folder restore": Command("folder restore s", {**FOLDER, **FETCHING}),
    "folder approve": Command("folder approve s", {
        **FOLDER, "publish": Option(shown_by="tests/e2e/test_folder_stale.py")}),
    "content want": Command("content want s r ask", {
        "match": Option("a", "b", ""), "min-size": Option("1kB", "2kB", "small"),
        "max-size": Option("1MB", "2MB", "0"), "until": Option("2", "3", "0"),
        "delete": Option(base="content want s r", alone=True, shown_by=FILES)}),
    "content info": Command("content info s r new", {"at": replace(AT, shown_by=FILES)}),
    "content pin": Command("content pin s p r", {
        **FETCHING, "prefix": replace(PREFIX, shown_by=FILES), "at": replace(AT, shown_by=FILES)}),
    "content unpin": Command("content unpin s p"),
    "content verify": Command("content verify s", {"verbose": PROGRESS}),
    "content clean": Command("content clean s", {"cache": ON_FILES, "replaced": ON_FILES,
                                                 "old": Option(shown_by=RETENTION)}),
    "content flush": Command("content flush s", FETCHING),
    "wait": Command("wait s", {
        "content": ON_FILES, "verbose": PROGRESS,
        "no-content": Option(shown_by="tests/e2e/test_only_copy.py", alone=True),
        "version": Option("{foreign}", "{version}", "!", base="wait s --timeout 0"),
        "peers": Option("1", "2", "many", shown_by="tests/e2e/test_mesh.py"),
        "relay": Option(shown_by=RELAYED),
        "storage": Option(shown_by="tests/e2e/test_stored_spaces.py"),
        "agreed": Option(shown_by="tests/e2e/test_compact.py"),
        "timeout": replace(SECONDS, shown_by="tests/e2e/test_mesh.py")}),
    "doctor": Command("doctor s", {
        "mesh": FLAG,
        "timeout": replace(SECONDS, needs="--mesh", shown_by="tests/operate/test_diagnosis.py")}),
    "survey": Command("survey s", {
        "cached": Option(shown_by="tests/e2e/test_doctor.py"),
        "timeout": replace(SECONDS, shown_by="tests/operate/test_diagnosis.py")}),
    "digest": Command("digest s"),
    "verify": Command("verify s"),
    "backup": Command("backup out", {
        "content": Option(shown_by="tests/cold/test_hub.py"), "no-content": WITHOUT_FILES,
        "anyway": ARCHIVED, "plaintext": Option(shown_by="tests/s3/test_backup.py"),
        "verbose": PROGRESS}),
    "bundle create": Command("bundle create s out", {
        "compress": Option(shown_by="tests/e2e/test_compressed_envelopes.py"),
        "encrypt": FLAG, "plaintext": Option(shown_by="tests/e2e/test_encrypted_bundles.py"),
        "since": Option("request", "five", "five"), "content": ARCHIVED,
        "no-content": WITHOUT_FILES, "anyway": ARCHIVED, "verbose": PROGRESS}),
    "bundle request": Command("bundle request s out"),
    "bundle apply": Command("bundle apply request", {
        "trust": Option(shown_by="tests/e2e/test_erase.py"), "verbose": PROGRESS}),
    "restore": Command("restore five", {"content-path": CONTENT_PATH, "verbose": PROGRESS}),
    "connector list": Command("connector list"),
    "connector check": Command("connector check", {
        "config": Option("conf", "other", "five", shown_by="tests/connect/test_ownership.py")}),
    "connector skip": Command("connector skip c"),
    "connector restart": Command("connector restart c"),
    "connector resync": Command("connector resync c"),
    "connector dead-letters": Command("connector dead-letters c"),
    "connector retry": Command("connector retry c"),
    "connector discard": Command("connector discard c"),
    "relay create": Command("relay create n --address unix:a", probe="relay list", options={
        "quota": Option("1MB", "2MB", "much"),
        "address": Option("unix:a", "unix:b", "nowhere", base="relay create n",
                          shown_by="tests/e2e/test_mailboxes.py")}),
    "relay ticket": Command("relay ticket m --address unix:a", {
        "address": Option("unix:a", "unix:b", "nowhere", base="relay ticket m",
                          shown_by="tests/e2e/test_mailboxes.py")}),
    "relay add": Command("relay add s {mailbox}", {"label": Option(
        "eu", "us", "e u", base="relay add eu {mailbox}", shown_by=RELAYED, alone=True)}),
    "relay remove": Command("relay remove relayed"),
    "relay status": Command("relay status relayed"),
    "storage add": Command("storage add s absent/disk", {"verbose": PROGRESS, "label": Option(
        "eu", "us", "e u", base="storage add eu disk", shown_by=STORED, alone=True)}),
    "storage recover": Command("storage recover s absent", {"label": Option(
        "eu", "us", "e u", shown_by=STORED, alone=True)}, data="{key}"),
    "storage sync": Command("storage sync s", {
        "verbose": PROGRESS, "timeout": replace(SECONDS, shown_by=STORED)}),
    "storage compact": Command("storage compact s", {"verbose": PROGRESS}),
    "storage repair": Command("storage repair s", {"verbose": PROGRESS}),
    "storage status": Command("storage status s"),
    "storage locate": Command("storage locate s absent"),
    "storage confirm": Command("storage confirm s {guest}"),
    "storage remove": Command("storage remove s", {
        "force": Option(shown_by="tests/e2e/test_only_copy.py")}),
    "relay list": Command("relay list"),
    "relay quota": Command("relay quota m 1MB"),
    "relay delete": Command("relay delete m"),
    "token create": Command("token create t --role read", {
        "role": Option("read", "write", "king", base="token create t", shown_by=AUDIT),
        "s3": Option(shown_by="tests/e2e/gateway_support.py"),
        "space": Option("s", "v1", "missing", shown_by=AUDIT),
        "expires": replace(SPAN, shown_by=AUDIT)}),
    "token list": Command("token list"),
    "token enable": Command("token enable t"),
    "token revoke": Command("token revoke t"),
    "audit log": Command("audit log", {
        name: replace(option, shown_by=AUDIT) for name, option in {
            "since": SPAN, "until": SPAN, "kind": Option("write", "admin", "all"), "limit": LIMIT,
            **dict.fromkeys(("who", "command", "space", "collection", "prefix"), PREFIX)}.items()}),
    "audit export": Command("audit export s out", {
        "label": replace(GRANTED_LABEL, base="audit export eu out --label eu"),
        "since": Option("request", "five", "five"), "content": Option(shown_by=EXPORT),
        "anyway": ARCHIVED, "verbose": PROGRESS}),
    "audit verify": Command("audit verify request", {
        name: replace(option, shown_by=EXPORT) for name, option in {
            "space": Option("0" * 32, "1" * 32, "s"), "digest": Option("0" * 64, "1" * 64, "0"),
            "into": Option("new", "other"), "changes": FLAG, "allow-gaps": FLAG}.items()}),
    **{name: Command(f"{name} --anyway", {"anyway": Option(shown_by="tests/e2e/test_rotation.py")})
       for name in ("key rotate", "key discard")},
    "shrink": Command("shrink"),
    "migrate": Command("migrate 0.5"),
    "repair": Command("repair"),
}


def borrowed(name, words):
    """Options that share and clone pass on to the code of another command."""
    return {word: Option(option.value, option.other, needs=option.needs if name == "run" else "",
                         shown_by=option.shown_by or f"tests/e2e/option_table.py {word}")
            for word in words.split() for option in [COMMANDS[name].options[word]]}


SHARING = "tests/e2e/test_share.py"
HOSTING = borrowed("run", "listen advertise peer lan lan-group map-ports router proxy no-proxy "
                          "exchange no-remember rate peer-rate burst day-bytes hours encrypt cost "
                          "verbose")
PUSHED = "tests/e2e/test_version_commands.py"
PUSHED_FLAG = Option(shown_by=PUSHED, alone=True)
PUSHED_NAME = Option("a", "b", shown_by=PUSHED, alone=True)
STORED = "tests/e2e/test_push_to.py"
STORED_URL = replace(PUSHED_NAME, shown_by=STORED)
REMOTE = {**borrowed("run", "peer proxy verbose"), "offline": PUSHED_FLAG, "storage": STORED_URL,
          "timeout": replace(SECONDS, shown_by=PUSHED)}
SELECTION = {"at": PUSHED_NAME, "only": PUSHED_NAME, "allow-erased": PUSHED_FLAG,
             "no-files": PUSHED_FLAG, "storage": STORED_URL}
COMMANDS["push"] = Command("push absent", {
    **REMOTE, **borrowed("run", "encrypt cost"), "to": STORED_URL,
    **dict.fromkeys(("tag", "message", "only"), PUSHED_NAME),
    **dict.fromkeys(("force", "detach", "copy-links", "approve"), PUSHED_FLAG),
    "replace-unpulled": replace(PUSHED_FLAG, shown_by="tests/e2e/test_pull.py")})
COMMANDS["project create"] = Command("project create absent", {
    **borrowed("run", "encrypt cost verbose"), "to": STORED_URL, "timeout": REMOTE["timeout"]})
COMMANDS["pull"] = Command("pull absent", {
    **REMOTE, **SELECTION, "force": PUSHED_FLAG, "merge": PUSHED_FLAG,
    "fetch": replace(PUSHED_NAME, shown_by="tests/e2e/test_cache.py")})
COMMANDS["log"] = Command("log absent", REMOTE)
READING = {**REMOTE, "at": replace(PUSHED_NAME, shown_by="tests/e2e/test_read_versions.py")}
COMMANDS["ls"] = Command("ls ./absent", {
    **READING, "recursive": replace(PUSHED_FLAG, shown_by=READING["at"].shown_by)})
COMMANDS["cat"] = Command("cat ./absent", READING)
COMMANDS["prune"] = Command("prune absent --keep 1", {
    **REMOTE, "keep": Option("1", "2", "all", base="prune absent", shown_by=PUSHED),
    "grace": replace(SECONDS, shown_by=STORED), "yes": PUSHED_FLAG, "dry-run": PUSHED_FLAG})
COMMANDS["git install"] = Command("git install")
COMMANDS["git uninstall"] = Command("git uninstall")
COMMANDS["git hook"] = Command("git hook absent")
EDITS = "tests/e2e/test_share_edits.py"
SENDING_EDITS = {"prefer": Option("file", "table", "table", shown_by=EDITS),
                 "mass": Option(shown_by=EDITS)}
# Both command lines fail at their path, before they start a node.
COMMANDS["share"] = Command("share absent", {
    **borrowed("folder add", "work-dir"),
    **HOSTING, **borrowed("import", "key format encoding separator decimal skip-lines comment "
                                    "quote short-rows list duplicates skip-missing-keys missing "
                                    "date-order spreadsheet all-rows skip-headers"),
    **borrowed("run", "http"), "read-key": PUSHED_NAME,
    "write-key": replace(PUSHED_NAME, shown_by="tests/e2e/test_write_keys.py"),
    "revoke-key": PUSHED_NAME,
    "write": Option(shown_by=SHARING), "overwrite": Option(shown_by=SHARING), **SENDING_EDITS,
    "expires": replace(SPAN, shown_by=SHARING),
    "copy-links": Option(shown_by="tests/e2e/test_share_results.py"),
    "relay": Option("a", "b", shown_by="tests/e2e/test_share_hosts.py")})
COMMANDS["clone"] = Command("clone {ticket} .", {
    **borrowed("folder add", "work-dir"),
    **HOSTING, "follow": Option(shown_by=SHARING), "timeout": replace(SECONDS, shown_by=SHARING),
    "current": Option(shown_by=RETENTION), **SENDING_EDITS, "all-rows": Option(shown_by=EDITS),
    "anyway": Option(shown_by="tests/e2e/test_share_results.py"),
    **{word: replace(option, base="clone {ticket} copy --at a --timeout 0")
       for word, option in SELECTION.items()},
    "links": Option("all", "inside", "some", shown_by=SHARING)})
