# SPDX-License-Identifier: Apache-2.0
"""Calls every public C function with a NULL pointer, a handle whose node was closed, a handle of
the wrong type, and a byte string without data. Each call must return an error that names the
mistake, and must not crash. The functions are read from the headers, so a new function is tested
automatically; its nullable arguments must be listed here. Also tests that a C++ exception does not
propagate past the callback that threw it."""

import ctypes
import glob
import json
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
import tempfile

import support

BUILD = os.environ.get("MESHSYNC_BUILD", os.path.join(support.ROOT, "build"))
INVALID, CANCELLED = -1, -12
KIND_NULL, KIND_I8, KIND_F4 = 0, 5, 11
HANDLES = ("node", "space", "txn", "snapshot", "scan", "feed", "watch", "queue",
           "history", "diff", "table", "content", "content_writer")
TASK = json.dumps({"name": "t", "size": 1, "clip": 1, "rounds": 1, "aggregators": ["a" * 64],
                   "contributors": ["a" * 64, "b" * 64]}).encode()

# What may be NULL, as the headers say.
MAY_BE_NULL = """
type_text:type type_text:out type_members:type type_members:members
bundle_create:base bundle_create:info bundle_apply:info node_close:node node_close_async:callback
queue_open:space queue_open:options queue_close:queue snapshot_close:snapshot scan_open:options
scan_close:scan space_join:name collection_create:merge_name node_listen:bound node_lan:group
node_lan:interface node_map_ports:gateway node_sync:report wait:token feed_open:options
feed_close:feed watch_start:options watch_stop:watch txn_put:condition txn_delete:condition
txn_commit:options txn_commit:token txn_commit_async:options txn_abort:txn txn_explain:lineage
bundle_adopt:options bundle_adopt:info
shrink_with:freed_bytes restore_into:options restore_into:info
shrink:freed_bytes bundle_apply_trusted:info erase:erasure erase:report
history_close:history diff_open:before diff_open:after diff_open:options diff_close:diff
tag_create_checked:version tag_create_checked:note tag_create_anyway:version tag_create_anyway:note
folder_wait:options wait_commit:token
undo:report tag_create:version tag_create:note tag_create:token tag_alias:token
tag_alias_anyway:token tag_delete:token
put:token bytes_of:text
value_string:text value_bytes:data value_json:text value_msgpack:data
space_verify_watched:progress add:token delete:token put_field:token set_add:token set_remove:token
wait_queued:token wait_peer:token wait_peer_queued:token wait_agreed:token
wait_changes:token wait_changes:peer
collection_ensure:merge_name txn_commit_queued:options transact:options transact:token
txn_resume_reads:txn txn_retry:message error_reason:error
space_create_with:plan space_create_with:key access_recover:instead
access_recover_with:instead access_recover_with:label access_replace_with:label
access_recover_flags:instead access_recover_flags:label access_replace_flags:label
space_compact:options space_compact:report
table_open:options table_close:table table_decode:snapshot table_drop:options table_drop:token
table_stream:options table_drop_column:lineage table_drop_column:token table_add_column:lineage
table_add_column:token table_rename_column:lineage table_rename_column:token conflicts_merge:options
table_make_nullable:lineage table_make_nullable:token
table_to_arrow:options table_load:options table_load:report set_interrupt:handler
bundle_create_with:base bundle_create_with:options bundle_create_with:info bundle_apply_with:options
bundle_apply_with:info node_backup_with:options node_backup_with:info restore_with:content_path
restore_with:options restore_with:info
content_add:options content_create:options content_discard:writer content_open:options
content_close:content content_save:options content_get_info:options content_fetch:options
content_wait:token content_wait:options content_verify:options content_clean:options
mailbox_create:address mailbox_create:ticket mailbox_ticket:address space_relay_add:label
mailbox_repair:rebuilt storage_add:label storage_add:options storage_sync:options
storage_recover:label
folder_add:options folder_get:pattern folder_get:count folder_release:pattern folder_release:count
folder_restore:pattern folder_restore:count folder_approve:pattern folder_approve:count
folder_publish:pattern folder_publish:count
profile_new:options profile_take:options profile_free:profile lineage_open:version
lineage_close:walk rollout_status:each rollout_report:why list_free:list text_free:text
txn_text_write:base task_open:budget task_close:task budget_set:spent task_submit:receipt
task_set_layout:json cache_expiries:key cache_select:columns
query_open:options query_close:view query_purge:view query_find:query query_nearest:query
quarantine_open:proposed profile_rows:profile branch_create:options branch_merge:options
branch_next:related cold_flush:options
workcopy_pull:path workcopy_clone:path workcopy_diff:before workcopy_diff:after
workcopy_push:path workcopy_status:path workcopy_find:name workcopy_list:name workcopy_read:name
workcopy_close:reader workcopy_locate:path workcopy_project_create:directory
workcopy_collection_log:collection workcopy_collection_diff:collection
""".split() + [f"workcopy_{name}:{parameter}" for parameter in ("options", "report")
               for name in ("push", "pull", "clone", "status", "log", "diff", "prune", "locate",
                            "space_log", "space_diff", "report_free", "open", "open_named",
                            "project_create", "collection_log", "collection_diff")]


class Bytes(ctypes.Structure):
    _fields_ = [("data", ctypes.c_void_p), ("len", ctypes.c_size_t)]


class Value(ctypes.Structure):
    _fields_ = [("bytes", Bytes), ("integer", ctypes.c_int64), ("real", ctypes.c_double),
                ("type", ctypes.c_int32), ("reserved", ctypes.c_int32)]


class Error(ctypes.Structure):
    _fields_ = [("status", ctypes.c_int32), ("system_errno", ctypes.c_int32),
                ("message", ctypes.c_char * 248)]


class Type(ctypes.Structure):
    _fields_ = [("shape", ctypes.c_uint32 * 4), ("kind", ctypes.c_int32),
                ("modifiers", ctypes.c_uint8 * 4)]


class Cell(ctypes.Structure):
    _fields_ = [("name", ctypes.c_char_p), ("type", Type), ("integer", ctypes.c_int64),
                ("real", ctypes.c_double), ("bytes", Bytes), ("items", ctypes.c_void_p),
                ("items_count", ctypes.c_size_t)]


class Column(ctypes.Structure):
    _fields_ = [("name", ctypes.c_char_p), ("type", Type)]


class TableOptions(ctypes.Structure):
    _fields_ = [("size", ctypes.c_size_t), ("columns", ctypes.POINTER(Column)),
                ("columns_count", ctypes.c_size_t), ("key", ctypes.POINTER(Column)),
                ("key_count", ctypes.c_size_t), ("create", ctypes.c_int32)]


class ArrowSchema(ctypes.Structure):
    _fields_ = [("format", ctypes.c_char_p), ("name", ctypes.c_char_p),
                ("metadata", ctypes.c_char_p), ("flags", ctypes.c_int64),
                ("n_children", ctypes.c_int64), ("children", ctypes.c_void_p),
                ("dictionary", ctypes.c_void_p), ("release", ctypes.c_void_p),
                ("private_data", ctypes.c_void_p)]


class EmptyStream:
    """An Arrow stream with the int64 column "id" and no rows."""

    def __init__(self):
        getter = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p)
        self.callbacks = [getter(self.get_schema), getter(self.get_next),
                          ctypes.CFUNCTYPE(ctypes.c_void_p, ctypes.c_void_p)(lambda _: None),
                          ctypes.CFUNCTYPE(None, ctypes.c_void_p)(lambda _: None)]
        pointers = [ctypes.cast(one, ctypes.c_void_p) for one in self.callbacks]
        self.struct = (ctypes.c_void_p * 5)(*pointers)
        self.column = ArrowSchema(b"l", b"id", release=pointers[3])
        self.children = ctypes.pointer(self.column)
        self.schema = ArrowSchema(b"+s", b"", n_children=1, release=pointers[3],
                                  children=ctypes.addressof(self.children))

    def get_schema(self, _, out):
        ctypes.memmove(out, ctypes.byref(self.schema), ctypes.sizeof(self.schema))
        return 0

    def get_next(self, _, out):
        ctypes.memset(out, 0, 80)  # A released ArrowArray ends the stream.
        return 0


STRUCT_RESULTS = {"meshsync_bytes": Bytes, "meshsync_value": Value, "meshsync_cell": Cell}


def functions():
    """Name, type and parameters (type, name) of each function that the headers declare."""
    for path in sorted(glob.glob(os.path.join(support.ROOT, "include", "meshsync", "*.h"))):
        if path.endswith("sim.h"):
            continue  # Another library, for tests.
        with open(path, encoding="utf-8") as file:
            text = re.sub(r"/\*.*?\*/|^#[^\n]*$", "", file.read(), flags=re.S | re.M)
        for found in re.finditer(r"MESHSYNC_API\s+(?:MESHSYNC_NODISCARD\s+)?([\w\s*]+?)\s*"
                                 r"\bmeshsync_(\w+)\(([^;]*?)\);", text):
            parameters = []
            for one in re.sub(r"\s+", " ", found[3]).split(","):
                parts = re.match(r"\s*(.*?[\s*])(\w+)(\[\w+\])?$", one)
                if parts is not None:
                    parameters.append((parts[1].strip() + ("*" if parts[3] else ""), parts[2]))
            yield found[2], found[1], parameters


def is_pointer(kind):
    return kind.endswith("*") or kind.endswith("_fn")


def handle_of(kind):
    """"space" of "const meshsync_space *", or None."""
    found = re.fullmatch(r"(?:const )?meshsync_(\w+) \*", kind)
    return found[1] if found is not None and found[1] in HANDLES else None


class Guest:
    """A program with one node, and one handle of each kind."""

    def __init__(self, lib, folder):
        self.lib = lib
        self.error = Error()
        self.kept = []  # What calls point to.
        self.text = ctypes.create_string_buffer(b"k")
        kind = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_void_p)
        self.callback = kind(lambda *_: 0)
        self.folder = folder
        options = ctypes.create_string_buffer(4096)
        lib.meshsync_options_init(options, ctypes.c_size_t(160))
        path = folder.encode()
        for key, value in ((b"path", path), (b"store_map_bytes", b"64MiB")):
            self.done("options_set", options, key, value, ctypes.byref(self.error))
        self.node = self.make("node_open", options)
        self.space = self.make("space_create", self.node, b"home")
        for at, name in enumerate((b"register", b"counter", b"set", b"map")):
            self.done("collection_create", self.space, name, at + 1, 1, None, 0,
                      ctypes.byref(self.error))
        for byte in (b"\xaa", b"\xbb"):  # The task's devices must be writers.
            device = ctypes.create_string_buffer(byte * 32)
            grant = struct.pack("NPQ", 24, ctypes.addressof(device), 7)
            self.done("access_grant", self.space, grant, ctypes.byref(self.error))
        self.task_id = ctypes.create_string_buffer(65)
        self.done("task_create", self.space, TASK, self.task_id, ctypes.byref(self.error))
        self.stream = EmptyStream()
        key, column = (ctypes.pointer(Column(name, Type(kind=KIND_I8))) for name in (b"id", b"n"))
        rows = TableOptions(TableOptions.create.offset + 4, column, 1, key, 1, 1)
        lib.meshsync_table_close(self.make("table_open", self.space, b"rows", ctypes.byref(rows)))
        self.watch = self.make("watch_start", self.space, None, self.callback, None)

    def done(self, name, *arguments):
        status = getattr(self.lib, "meshsync_" + name)(*arguments)
        assert status == 0, f"{name}: {status} {self.words()}"

    def make(self, name, *arguments):
        made = ctypes.c_void_p()
        self.done(name, *arguments, ctypes.byref(made), ctypes.byref(self.error))
        return made

    def words(self):
        return self.error.message.decode("utf-8", "replace")

    def handle(self, kind):
        """A fresh one of what a call may end; the same otherwise."""
        if kind in ("node", "space", "watch"):
            return getattr(self, kind)
        if kind == "txn":
            return self.make("txn_begin", self.space)
        if kind == "snapshot":
            return self.make("snapshot_open", self.space)
        if kind == "scan":
            return self.make("scan_open", self.make("snapshot_open", self.space), b"register", None)
        if kind == "feed":
            return self.make("feed_open", self.space, None)
        if kind == "history":
            return self.make("history_open", self.space, b"register", self.path())
        if kind == "diff":
            return self.make("diff_open", self.space, None, None, None)
        if kind == "table":
            return self.make("table_open", self.space, b"rows", None)
        if kind == "content_writer":
            return self.make("content_create", self.space, None)
        if kind == "content":
            reference = ctypes.create_string_buffer(512)
            self.done("content_finish", self.handle("content_writer"), reference, None)
            return self.make("content_open", self.space, reference, None)
        return self.make("queue_open", self.node, self.space, None)

    def path(self):
        part = Bytes(ctypes.addressof(self.text), 1)
        path = Bytes(ctypes.addressof(part), 1)  # A struct of the same form.
        self.kept += [part, path]
        return ctypes.byref(path)

    def good(self, function, kind, name):
        """An argument that the function takes, as far as it goes."""
        if handle_of(kind) is not None:
            return self.handle(handle_of(kind))
        if kind.endswith("meshsync_profile *"):
            return self.make("profile_new", None)
        if kind.endswith("meshsync_lineage_walk *"):
            return self.make("lineage_open", self.space, b"register", 1, None)
        if kind == "meshsync_query_view *":
            return self.make("query_open", self.space, b"register", None)
        if kind == "const meshsync_search *":
            self.kept.append(one := ctypes.c_double(1))
            return struct.pack("NPPN", 32, ctypes.addressof(self.text), ctypes.addressof(one), 1)
        if (function, name) == ("cache_expiries", "key"):
            return None
        if (function, name) == ("text_next_conflict", "text"):
            return ctypes.pointer(ctypes.c_void_p())
        if (function, name) == ("cache_select", "columns"):
            return (ctypes.c_char_p * 1)(b"n")
        if kind.endswith("meshsync_task *"):
            return self.make("task_open", self.space, self.task_id, None)
        if (function, name) == ("task_open", "id"):
            return self.task_id
        if kind in ("meshsync_list_range", "meshsync_list"):
            return Bytes(None, 0)  # Structs of the same form.
        if name == "error":
            return ctypes.byref(self.error)
        if kind == "meshsync_bytes":
            return Bytes(ctypes.addressof(self.text), 1)
        if kind.endswith("_fn"):
            return self.callback
        if kind == "const meshsync_path *":
            return self.path()
        if kind == "struct ArrowArrayStream *" and function == "table_load":
            return self.stream.struct
        if kind == "const meshsync_type *":
            return ctypes.pointer(Type(kind=KIND_I8))
        if kind == "const meshsync_cell *":
            return ctypes.pointer(Cell(b"n", Type(kind=KIND_I8), 1))
        if kind == "const meshsync_sibling *":
            return ctypes.create_string_buffer(8192)
        if kind == "double":
            return ctypes.c_double(1e-6 if name == "delta" else 1)
        if kind == "meshsync_trial_state":
            return ctypes.c_int(0)
        if kind == "const char *":
            types = {"txn_add": b"counter", "txn_touch": b"map", "txn_set_add": b"set",
                     "txn_set_remove": b"set", "add": b"counter", "put_field": b"map",
                     "set_add": b"set", "set_remove": b"set"}
            return ctypes.c_char_p(types.get(function, b"register"))
        if is_pointer(kind):
            room = ctypes.create_string_buffer(8192)
            ctypes.c_size_t.from_buffer(room).value = 8
            self.kept.append(room)
            return room
        return ctypes.c_int64(1)

    def call(self, name, result, arguments):
        """The status, or a word for what functions without one return when they refuse."""
        function = getattr(self.lib, "meshsync_" + name)
        self.error.status = 0
        self.error.message = b""
        if result == "void":
            function.restype = None
        elif result.startswith("const char"):
            function.restype = ctypes.c_char_p
        elif is_pointer(result):
            function.restype = ctypes.c_void_p
        elif result in STRUCT_RESULTS:
            function.restype = STRUCT_RESULTS[result]
        else:
            function.restype = ctypes.c_int
        shown = ", ".join("NULL" if one is None else ".." for one in arguments)
        print(f"  {name}({shown})", flush=True)
        return function(*arguments)


def refused(checks, guest, function, at, mistake, wanted, word):
    """A call with a mistake at one parameter, with room for words and without."""
    name, result, parameters = function
    for room in (True, False):
        arguments = [guest.good(name, *one) for one in parameters]
        arguments[at] = mistake
        if not room:
            arguments[-1] = None
        got = guest.call(name, result, arguments)
        what = f"{name}: {parameters[at][1]}: {word}"
        if name == "type_format":
            checks.equal(got, b"invalid" if at == 0 else b"", what)
        elif result != "meshsync_status":
            checks.that(got in (None, -1, b""), what, got)
        else:
            checks.that(got == wanted, what, f"{got} {guest.words()}")
        if parameters[-1][1] != "error":
            return
        if room:
            checks.that(guest.error.status == wanted and word in guest.words(),
                        what + ", in words", guest.words())


def call_with(guest, function, given):
    """Calls a function with the given arguments, by name, and valid ones for the rest."""
    name, result, parameters = function
    return guest.call(name, result, [given[one] if one in given else guest.good(name, kind, one)
                                     for kind, one in parameters])


def try_null_in_cell(checks, guest, function, parameter):
    """A cell's constructor cannot fail, so the cell must be harmless or be refused when used."""
    cell = call_with(guest, function, {parameter: None, "kind": KIND_F4})
    what = f"{function[0]}: {parameter}: NULL"
    status = guest.call("cell_json", "meshsync_status",
                        [ctypes.byref(cell), ctypes.create_string_buffer(64),
                         ctypes.byref(ctypes.c_size_t(64)), ctypes.byref(guest.error)])
    if parameter == "name":
        checks.equal((status, cell.name), (0, None), what + " gives a cell without a name")
    elif parameter == "text":
        checks.equal((status, cell.type.kind), (0, KIND_NULL), what + " gives a missing value")
    else:
        checks.that(status == INVALID and "malformed" in guest.words(), what, guest.words())


def try_tables(checks, guest, listed):
    """Passes a closed table and a table as another handle, and NULL where tables allow it."""
    closed = guest.handle("table")
    guest.lib.meshsync_table_close(closed)
    for function in listed:
        for at, (kind, _) in enumerate(function[2]):
            if handle_of(kind) == "table":
                refused(checks, guest, function, at, closed, CANCELLED, "this table was closed")
            elif handle_of(kind) is not None and function[0].startswith("table_"):
                refused(checks, guest, function, at, guest.handle("table"), INVALID, "got a table")
    by_name = {function[0]: function for function in listed}
    for name, nulls in (("table_open", ["options"]), ("table_decode", ["snapshot"]),
                        ("table_to_arrow", ["options"]), ("table_load", ["options", "report"]),
                        ("table_drop", ["options", "token"])):
        status = call_with(guest, by_name[name], dict.fromkeys(nulls))
        checks.that(status == 0, f"{name} accepts NULL for {nulls}", guest.words())


def try_null(checks, guest, function):
    name, result, parameters = function
    for at, (kind, parameter) in enumerate(parameters):
        if f"{name}:{parameter}" in MAY_BE_NULL:
            if result == "void" or result in STRUCT_RESULTS:
                call_with(guest, function, {parameter: None})
        elif result == "meshsync_cell":
            if is_pointer(kind):
                try_null_in_cell(checks, guest, function, parameter)
        elif kind == "meshsync_bytes":
            refused(checks, guest, function, at, Bytes(None, 5), INVALID, "no data")
        elif is_pointer(kind) and parameter not in ("error", "user"):
            refused(checks, guest, function, at, None, INVALID, "NULL")


def try_closed(checks, guest, late, function):
    """late: handles whose node was closed."""
    for at, (kind, _) in enumerate(function[2]):
        handle = handle_of(kind)
        if handle is not None:
            word = "this node was closed" if handle == "node" else "the node of this"
            refused(checks, guest, function, at, late[handle], CANCELLED, word)
            other = guest.handle("queue" if handle == "feed" else "feed")
            refused(checks, guest, function, at, other, INVALID, "handle, got a")


THROWS = r"""
#include <cstdio>
#include <poll.h>
#include <stdexcept>
#include <meshsync/loop.h>
#include <meshsync/meshsync.h>
static void on_event(void *, meshsync_node *, const meshsync_event *event)
{
    if (event->type == MESHSYNC_EVENT_PUT) {
        throw std::runtime_error("thrown by a callback");
    }
}
static int32_t merge(void *, const meshsync_sibling *, uint32_t, meshsync_merge_out *)
{
    throw std::runtime_error("thrown by a merge function");
}
int main(int argc, char **)
{
    meshsync_error e{};
    meshsync_options o;
    meshsync_node *n;
    meshsync_space *s;
    meshsync_watch *w;
    meshsync_options_init(&o, sizeof o);
    o.path = "throws";
    meshsync_value v = meshsync_value_int(1);
    meshsync_bytes k = meshsync_bytes_of("k");
    meshsync_path path = {&k, 1};
    meshsync_snapshot *snapshot;
    meshsync_entry entry;
    if (meshsync_node_open(&o, &n, &e) || meshsync_space_create(n, "s", &s, &e) ||
        meshsync_merge_register(n, "m", 1, merge, nullptr, &e) ||
        meshsync_collection_create(s, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_CUSTOM, "m", 1, &e) ||
        meshsync_node_start_external(n, &e) ||
        meshsync_watch_start(s, nullptr, on_event, nullptr, &w, &e) ||
        meshsync_snapshot_open(s, &snapshot, &e)) {
        return std::puts(e.message), 2;
    }
    /* Two writers that saw nothing of each other: else there is nothing to merge. */
    (void)!meshsync_get(snapshot, "c", &path, &entry, &e);
    meshsync_condition nothing{};
    nothing.kind = MESHSYNC_WITH_CONTEXT;
    nothing.context = entry.context;
    for (int i = 0; i < 2; i++) {
        meshsync_txn *t;
        if (meshsync_txn_begin(s, &t, &e) || meshsync_txn_put(t, "c", &path, &v, &nothing, &e) ||
            meshsync_txn_commit(t, nullptr, nullptr, &e)) {
            return std::puts(e.message), 2;
        }
    }
    meshsync_snapshot_close(snapshot);
    if (meshsync_snapshot_open(s, &snapshot, &e)) {
        return std::puts(e.message), 2;
    }
    try {
        for (int i = 0; i < 100 && argc == 1; i++) {
            pollfd p{meshsync_node_fd(n), POLLIN, 0};
            poll(&p, 1, 50);
            (void)meshsync_node_process(n);
        }
        return meshsync_get(snapshot, "c", &path, &entry, &e) ? 3 : 4;
    } catch (const std::exception &) {
        return 5; /* It came through C code, with a lock or a flag left behind. */
    }
}
"""


def try_throwing(checks, folder):
    """An exception that leaves a callback ends the program there, and C++ says what it was."""
    compiler = shutil.which(os.environ.get("CXX", "c++"))
    if compiler is None:
        print("SKIP: no compiler for C++")
        return
    source = os.path.join(folder, "throws.cc")
    with open(source, "w", encoding="utf-8") as file:
        file.write(THROWS)
    made = os.path.join(folder, "throws")
    subprocess.run([compiler, "-std=c++17", "-I", os.path.join(support.ROOT, "include"), source,
                    "-o", made, "-L", BUILD, "-lmeshsync", f"-Wl,-rpath,{BUILD}"], check=True)
    for arguments, word in (([], "thrown by a callback"), (["merge"], "by a merge function")):
        shutil.rmtree(os.path.join(folder, "throws.d"), ignore_errors=True)
        os.mkdir(os.path.join(folder, "throws.d"))
        ran = subprocess.run([made, *arguments], cwd=os.path.join(folder, "throws.d"), check=False,
                             stderr=subprocess.PIPE, text=True, timeout=60)
        checks.equal(ran.returncode, -signal.SIGABRT, "std::terminate ends it")
        checks.that(word in ran.stderr, "and says what was thrown", ran.stderr)


def program():
    checks = support.Checks()
    ctypes.CDLL(os.path.join(BUILD, "libmeshsync.so"))
    lib = ctypes.CDLL(os.path.join(BUILD, "libmeshsync-ml.so"))  # It also finds the core's names.
    listed = list(functions())
    checks.that(len(listed) > 70, "the headers list the functions", len(listed))
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        guest = Guest(lib, os.path.join(folder, "a"))
        for function in listed:
            try_null(checks, guest, function)
        late = {kind: guest.handle(kind) for kind in HANDLES}
        guest.done("node_close", guest.node)
        # Its memory is used again: a handle must not lead there.
        guest = Guest(lib, os.path.join(folder, "b"))
        for function in listed:
            try_closed(checks, guest, late, function)
        try_tables(checks, guest, listed)
        guest.done("node_close", guest.node)
        try_throwing(checks, folder)
    return checks.end()


def main():
    """In a process of its own, so that a crash says where."""
    ran = subprocess.run([sys.executable, __file__, "program"], stdout=subprocess.PIPE, text=True,
                         check=False, timeout=300)
    lines = ran.stdout.splitlines()
    print("\n".join(line for line in lines if not line.startswith("  ")))
    if ran.returncode not in (0, 1):
        at = lines[-1] if lines else "the beginning"
        print(f"FAILED: ended with {ran.returncode} at {at}\n0 passed, 1 failed")
        return 1
    return ran.returncode


if __name__ == "__main__":
    sys.exit(program() if sys.argv[1:] == ["program"] else main())
