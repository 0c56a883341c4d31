# SPDX-License-Identifier: Apache-2.0
"""Checks the layering of the Python package and of its C extension.

Each table below lists layers from the bottom up. A file may depend only on files in lower layers,
which also rules out cycles. In Python, every import counts, including those inside functions and
under TYPE_CHECKING. In C, a file depends on the files that define the functions and variables
that it uses.
"""

import ast
import glob
import os
import re

from source import Source

PACKAGE = "bindings/python/meshsync"
CORE = "bindings/python/core"

PACKAGE_LAYERS = (
    ("_core", "_escape"),
    ("_charts", "_messages"),
    ("_errors", "_log"),
    ("_optional", "_path_report", "_s3_settings", "_values"),
    ("_renames", "_outlook", "_s3_errors", "_times"),
    ("_arguments", "_user_paths"),
    ("_cells", "_deadline", "_secrets", "_temporary", "_directories"),
    ("_encryption", "_rotation"),
    ("_archives", "_exact_pandas"),
    ("_buffers", "_file_paths", "_local_files", "_frozen_folders", "_options", "_policy",
     "_progress"),
    ("_file_links", "_node_base", "_places", "_portable"),
    ("_space_base", "_takeover"),
    ("_parquet_ahead", "_profile", "_pydantic", "_space_relay"),
    ("_checkout_stamps", "_file_io", "_wait"),
    ("_contents", "_history", "_txn"),
    ("_checkout", "_folders", "_lineage", "_mailboxes", "_rules", "_schema", "_watch"),
    ("_columns", "_load_column"),
    ("_batches", "_key_ranges", "_load"),
    ("_lazy", "_load_arrow"),
    ("_hugging_face", "_load_frames", "_load_restore"),
    ("_load_dataset", "_load_sheet"),
    ("_load_file", "_publish_formats"),
    ("_table_load",),
    ("_branch",),
    ("_table_changes",),
    ("_table",),
    ("_create_table", "_query"),
    ("_access", "_conflicts", "_counters_sets_maps", "_file_parts", "_frozen", "_text"),
    ("_bundles", "_compaction", "_diff", "_freeze", "_tags", "_undo"),
    ("_files", "_tagged"),
    ("_dask", "_pushed_files", "_publish", "_task_forms"),
    ("_cluster", "_federated"),
    ("_rollout",),
    ("_erasure", "_space_storage"),
    ("_node", "_torch_files"),
    ("_file_batch", "_open"),
    ("_feast_search", "_file_listing", "_fs_ahead", "_fs_joining", "_fs_reader", "_old_pickles",
     "_workcopy"),
    ("_fs_versions", "_fs_writer"),
    ("__init__", "_mlflow", "feast", "fs", "openlineage", "torch"),
    ("__main__",),
)

CORE_LAYERS = (
    ("signals",),
    ("log_queue", "msgpack", "runtime"),
    ("secret",),
    ("value",),
    ("arrow",),
    ("stream",),
    ("cell", "snapshot", "txn"),
    ("table_handle",),
    ("table_key",),
    ("table_row",),
    ("read",),
    ("load_stream", "scan", "table_alter", "table_write"),
    ("load_values",),
    ("load", "query"),
    ("access", "columns", "compact", "content", "diff", "erase", "folder", "history",
     "profile", "rules", "space_relay", "space_storage", "catch_up", "local_files",
     "mailbox", "branch", "rollout", "federated", "node",
     "space", "table", "tags", "text", "undo", "watch_queue", "zero_copy"),
    ("workcopy",),
    ("module",),
)

# The definition of a function or variable with external linkage, at the left margin.
DEFINITION = re.compile(r"^(?!static\b|extern\b|typedef\b|(?:struct|enum|union) \w+;)"
                        r"\w[\w *]*?[ *](\w+)(?:\([^;{]*\)\n\{|(?:\[\w*\])*(?: =|;))", re.MULTILINE)


def stem(path):
    return os.path.basename(path).split(".")[0]


def imported_names(node):
    """Return the absolute dotted names that an import statement refers to."""
    if isinstance(node, ast.Import):
        return [alias.name for alias in node.names]
    if isinstance(node, ast.ImportFrom):
        module = ".".join(filter(None, ["meshsync" if node.level else "", node.module]))
        return [f"{module}.{alias.name}" for alias in node.names]
    return []


def package_edges(files):
    """Yield (path, line number, imported module) for a mapping from paths to Python source."""
    modules = {stem(path) for path in files}
    for path, text in files.items():
        for node in ast.walk(ast.parse(text, path)):
            for package, *rest in (name.split(".") for name in imported_names(node)):
                if package == "meshsync":
                    yield path, node.lineno, rest[0] if rest and rest[0] in modules else "__init__"


def core_edges(files):
    """Yield (path, line number, used file) for a mapping from paths to C source."""
    code = {path: Source(path, text).code for path, text in files.items()}
    owners = {name: stem(path) for path, lines in code.items()
              for name in DEFINITION.findall("\n".join(lines))}
    for path, lines in code.items():
        for number, line in enumerate(lines, 1):
            # Struct tags and members have their own namespaces.
            for name in re.findall(r"\w+", re.sub(r"(\bstruct |\benum |\.|->)\w+", "", line)):
                if name in owners:
                    yield path, number, owners[name]


def route(graph, start, goal):
    """Return the shortest chain of dependencies from start to goal, or None."""
    routes = [[start]]
    seen = {start}
    for chain in routes:
        if chain[-1] == goal:
            return chain
        unseen = sorted(graph.get(chain[-1], set()) - seen)
        seen.update(unseen)
        routes += [[*chain, name] for name in unseen]
    return None


def violations(files, find_edges, layers):
    """Yield a complaint for each file without a layer and each dependency that is not downward."""
    level = {name: index for index, names in enumerate(layers) for name in names}
    for path in files:
        if stem(path) not in level:
            yield f"{path}:1: layer: the file has no layer: add it to tests/tidy/bindings.py"
    for name in sorted(level.keys() - {stem(path) for path in files}):
        yield f"tests/tidy/bindings.py:1: layer: {name} does not exist: remove it from the layers"
    first_use = {}
    graph = {}
    for path, number, target in sorted(find_edges(files)):
        if target != stem(path):
            first_use.setdefault((path, target), number)
            graph.setdefault(stem(path), set()).add(target)
    for (path, target), number in first_use.items():
        name = stem(path)
        if name in level and target in level and level[target] >= level[name]:
            yield f"{path}:{number}: layer: {name} uses {target}, which is not in a lower layer"
            if cycle := route(graph, target, name):
                yield f"{path}:{number}: cycle: {' -> '.join([name, *cycle])}"


def read_files(pattern):
    files = {}
    for path in sorted(glob.glob(pattern)):
        with open(path, encoding="utf-8") as file:
            files[path] = file.read()
    return files


def complaints():
    """Yield the layering violations in the tree. The working directory must be its root."""
    package = read_files(f"{PACKAGE}/*.py") | read_files(f"{PACKAGE}/*.pyi")
    yield from violations(package, package_edges, PACKAGE_LAYERS)
    yield from violations(read_files(f"{CORE}/*.c"), core_edges, CORE_LAYERS)


# Self-test. Each case is (description, changed files, expected kinds of complaint).

CANARY_LAYERS = (("low",), ("left", "right"), ("top",))
GOOD_PACKAGE = {"low.py": "import os\n", "left.py": "from . import low\n", "right.py": "",
                "top.py": "from .left import x\n"}
PACKAGE_CANARIES = (
    ("downward imports", {}, set()),
    ("an upward import", {"low.py": "from .right import x\n"}, {"layer"}),
    ("an absolute upward import", {"low.py": "import meshsync.right\n"}, {"layer"}),
    ("an import within a layer", {"right.py": "from meshsync import left\n"}, {"layer"}),
    ("a cycle through a function", {"low.py": "def f():\n    from . import top\n"},
     {"layer", "cycle"}),
    ("a cycle under TYPE_CHECKING", {"low.py": "if TYPE_CHECKING:\n    from .left import X\n"},
     {"layer", "cycle"}),
    ("a module without a layer", {"new.py": ""}, {"layer"}),
)
GOOD_CORE = {"low.c": "int low(void)\n{\n    return it->top; /* top() */\n}\n",
             "left.c": "int left(int a,\n         int b)\n{\n    return low();\n}\n",
             "right.c": "struct state right;\n",
             "top.c": "int top(void)\n{\n    return left(1, 2);\n}\n"}
CORE_CANARIES = (
    ("downward calls", {}, set()),
    ("an upward use of a variable", {"low.c": "static void *p = &right;\n"}, {"layer"}),
    ("a call cycle", {"low.c": "int low(void)\n{\n    return top();\n}\n"}, {"layer", "cycle"}),
    ("a cycle through a function pointer",
     {"low.c": "int low(void)\n{\n    return run(left);\n}\n"}, {"layer", "cycle"}),
)


def canary_problems():
    """Yield a message for each sample that the check wrongly accepts or rejects."""
    for good, find_edges, canaries in ((GOOD_PACKAGE, package_edges, PACKAGE_CANARIES),
                                       (GOOD_CORE, core_edges, CORE_CANARIES)):
        for description, changed, expected in canaries:
            found = {line.split(": ")[1]
                     for line in violations(good | changed, find_edges, CANARY_LAYERS)}
            if found != expected:
                yield (f"tests/tidy/bindings.py: {description}: expected complaints "
                       f"{sorted(expected)}, got {sorted(found)}")
