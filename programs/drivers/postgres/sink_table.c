/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and creates the sink's tables. Any peer chooses collection names, and a reset deletes rows.
 * So the sink writes only to tables that carry its mark, and marks only new and empty ones. */
#include <inttypes.h>
#include <search.h>
#include <string.h>

#include "drivers/postgres/sink.h"
#include "reader/utf8.h"

struct target *target_named(struct sink *sink, const char *table)
{
    struct target **at = &sink->targets;
    while (*at != NULL && strcmp(text_str(&(*at)->table), table) != 0) {
        at = &(*at)->next;
    }
    if (*at == NULL) {
        *at = calloc(1, sizeof **at);
        if (*at == NULL) {
            driver_fail(DRIVER_RETRY, "out of memory");
        }
        text_add_str(&(*at)->table, table);
        pg_add_quoted(&(*at)->name, '"', sink->schema);
        text_add_str(&(*at)->name, ".");
        pg_add_quoted(&(*at)->name, '"', table);
    }
    return *at;
}

struct target *target_of(struct sink *sink, struct span collection)
{
    struct text *name = out_cleared(&sink->statement);
    text_add_str(name, sink->prefix);
    const bool valid = scan_bytes(collection, name) && utf8_valid(name->data, name->len);
    pg_fit_name(name, SINK_NAME_BYTES_MAX);
    struct target *target = target_named(sink, valid ? text_str(name) : "");
    if (!valid) {
        target->opened = target->impossible = true;
        text_add_str(out_cleared(&target->problem), "the name of the collection is not UTF-8");
    }
    return target;
}

void target_release_all(struct sink *sink)
{
    while (sink->targets != NULL) {
        struct target *target = sink->targets;
        sink->targets = target->next;
        text_fini(&target->table);
        text_fini(&target->name);
        text_fini(&target->changes);
        text_fini(&target->problem);
        free(target);
    }
}

void target_blame(struct sink *sink, struct target *target)
{
    target->solving = false;
    text_printf(out_cleared(&target->problem), "cannot write to %s: %s", text_str(&target->name),
                out_failed_with(sink, "55P03") ? "another session holds a lock"
                                               : text_str(&sink->error));
}

/* The sink's tables. #0 is its prefix. */
#define TARGET_ALL                                                                                 \
    " FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace"                                 \
    " WHERE nspname = #S AND relkind IN ('r', 'p') AND starts_with(relname, #0)"                   \
    " AND relname !~ '^meshsync~[0-9a-f]{16}$'"                                                    \
    " AND strpos(" SINK_COMMENT ", #M) > 0 AND coalesce(substring(" SINK_COMMENT                   \
    " FROM ', table_prefix \"(.*)\"$'), #0) = #0"
/* The files that this node and former owners wrote to. Owners of other keys resync for theirs. */
#define TARGET_FILES                                                                               \
    " WHERE kind = 'files' AND key NOT IN (SELECT key FROM @L WHERE kind = 'node'"                 \
    " AND state = 'owner' AND key <> #N)"

PGresult *target_list(struct sink *sink)
{
    return OUT_QUERY(sink, "SELECT relname" TARGET_ALL, sink->prefix);
}

/* pg_partition_tree() would take locks. */
static const char target_files_sql[] =
    "WITH RECURSIVE tree (target, id, file) AS (SELECT relname::text COLLATE \"default\", c.oid, "
    "relfilenode" TARGET_ALL
    " UNION ALL SELECT target, oid, relfilenode FROM tree JOIN pg_inherits ON inhparent = id"
    "  JOIN pg_class ON oid = inhrelid AND relispartition),"
    " present AS (SELECT target, jsonb_object_agg(id, file) AS files FROM tree GROUP BY 1),"
    " noted AS (INSERT INTO @L (kind, target, key, value) SELECT 'files', target, #N, files"
    "  FROM present EXCEPT SELECT kind, target, key, value FROM @L WHERE kind = 'files'"
    "  ON CONFLICT (kind, target, key) DO UPDATE SET value = excluded.value)"
    " SELECT FROM present JOIN @L USING (target)" TARGET_FILES
    " AND NOT jsonb_contains(files, value)";

void target_check_files(struct sink *sink)
{
    if (*sink->node == '\0' || driver_now_ms() < sink->files_due_ms) {
        return;
    }
    if (OUT_RUN(sink, target_files_sql, sink->prefix) > 0) {
        out_resync(sink, "a table was truncated or rewritten, or has lost a partition");
    }
    sink->files_due_ms = driver_now_ms() + SINK_RENEW_MS;
}

void target_reset_files(struct sink *sink)
{
    (void)OUT_RUN(sink, "DELETE FROM @L" TARGET_FILES);
    sink->files_due_ms = 0;
}

enum { TARGET_MARKED, TARGET_MARKABLE, TARGET_SHAPED };
static const char target_sql[] =
    "SELECT strpos(" SINK_COMMENT ", #M) > 0,"
    " " SINK_COMMENT " = '' AND pg_has_role(relowner, 'USAGE') AND NOT relispartition AND"
    " NOT row_security_active(c.oid), relkind IN ('r', 'p') AND"
    " ARRAY(SELECT attname || ' ' || atttypid::regtype FROM pg_attribute WHERE attrelid = c.oid"
    "  AND attnum > 0 AND NOT attisdropped AND (attname IN ('key', 'value', 'version') OR"
    "  (attnotnull AND NOT atthasdef AND attidentity = '')) ORDER BY attname)"
    " = '{key text,value jsonb,version text}' AND EXISTS (SELECT FROM pg_index JOIN pg_attribute"
    "  ON attrelid = indrelid AND attnum = indkey[0] WHERE indrelid = c.oid AND attname = 'key'"
    "  AND indisunique AND indimmediate AND indnkeyatts = 1 AND indpred IS NULL)"
    " FROM pg_class c WHERE c.oid = to_regclass(#0)";

enum target_kind target_inspect(struct sink *sink, struct target *target)
{
    const char *name = text_str(&target->name);
    enum target_kind kind = TARGET_UNUSABLE;
    out_try(sink);
    PGresult *found = OUT_QUERY(sink, target_sql, name);
    if (PQntuples(found) == 0) {
        kind = TARGET_MISSING;
    } else if (!pg_is_true(found, 0, TARGET_SHAPED)) {
        text_printf(&target->problem,
                    "%s exists, but is not a table of (key text primary key, value jsonb, "
                    "version text); rename it, or set schema or table_prefix",
                    name);
    } else if (pg_is_true(found, 0, TARGET_MARKED)) {
        kind = TARGET_OURS;
    } else if (pg_is_true(found, 0, TARGET_MARKABLE) &&
               OUT_RUN(sink, "SELECT FROM @0 LIMIT 1", name) == 0) {
        kind = TARGET_FREE;
    } else {
        text_printf(&target->problem,
                    "table %s is not this sink's; set schema or table_prefix, or give "
                    "it the comment '%s' to let the sink write to it",
                    name, text_str(&sink->mark));
    }
    PQclear(found);
    target->exit_code = kind == TARGET_UNUSABLE ? DRIVER_FATAL : 0;
    if (!out_tried(sink)) {
        target->impossible = out_failed_with(sink, "22");
        target_blame(sink, target);
        return TARGET_UNUSABLE;
    }
    return kind;
}

static int target_order(const void *left, const void *right)
{
    return strcmp(left, right);
}

bool target_is_known(struct sink *sink, struct target *target)
{
    return tfind(text_str(&target->table), &sink->seen, target_order) != NULL;
}

static void target_claim(struct sink *sink, struct target *target, bool seen)
{
    const char *name = text_str(&target->name);
    const enum target_kind kind = target_inspect(sink, target);
    if (kind == TARGET_OURS || kind == TARGET_UNUSABLE) {
        return;
    }
    if (seen) { /* Creating it again would silently leave it with only the later rows. */
        out_resync(sink, "a table was dropped or renamed");
    }
    struct text text = {0};
    out_try(sink);
    if (kind == TARGET_MISSING) {
        /* The default name of the index could be that of another collection. */
        text_printf(&text, "%016" PRIx64, pg_hash(span_of(name)) ^ (uint64_t)driver_now_ms());
        (void)OUT_RUN(sink,
                      "CREATE TABLE @0 (key text CONSTRAINT \"key~@1\" PRIMARY KEY, value jsonb, "
                      "version text)",
                      name, text_str(&text));
    }
    if (kind == TARGET_MISSING && sink->driver->many_spaces) {
        (void)OUT_RUN(sink,
                      "ALTER TABLE @0 ADD space text GENERATED ALWAYS AS (" SINK_SPACE
                      ") STORED; CREATE INDEX \"space~@1\" ON @0 (" SINK_SPACE ")",
                      name, text_str(&text));
    }
    OUT_ADD(sink, out_cleared(&text), *sink->prefix != '\0' ? "@M, table_prefix \"@0\"" : "@M",
            sink->prefix);
    /* Another sink may have found the table free too. */
    if (OUT_RUN(sink,
                "LOCK @0 IN SHARE UPDATE EXCLUSIVE MODE; SELECT FROM pg_class c "
                "WHERE c.oid = #0::regclass AND " SINK_COMMENT " = ''",
                name) > 0) {
        (void)OUT_RUN(sink, "COMMENT ON TABLE @0 IS #1", name, text_str(&text));
    }
    /* A table that was dropped while the sink was stopped needs a resync too. */
    if (OUT_RUN(sink,
                "INSERT INTO @L SELECT 'unswept', target, #N FROM @L WHERE kind = 'adopted'"
                " AND target = #0 ON CONFLICT DO NOTHING",
                text_str(&target->table)) > 0) {
        sink->holds = sink->held_fresh = true;
    }
    text_fini(&text);
    if (!out_tried(sink)) {
        target_blame(sink, target);
        target->exit_code = DRIVER_RETRY;
    }
    if (out_failed_with(sink, "42501")) {
        text_printf(&target->problem, "; run GRANT CREATE ON SCHEMA \"%s\" TO \"%s\"", sink->schema,
                    PQuser(sink->sql));
    }
}

/* Returns whether the table has the mark. Its constraints then stay fixed until the commit. */
static bool target_lock(struct sink *sink, struct target *target)
{
    out_try(sink);
    PGresult *found = OUT_QUERY(
        sink,
        "LOCK @0 IN ROW EXCLUSIVE MODE; SELECT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = "
        "#0::regclass AND tgfoid = '\"RI_FKey_cascade_del\"'::regproc) OR relkind = 'p' FROM "
        "pg_class c WHERE c.oid = #0::regclass AND strpos(" SINK_COMMENT ", #M) > 0",
        text_str(&target->name));
    const bool marked = PQntuples(found) > 0;
    target->cascades = marked && pg_is_true(found, 0, 0);
    PQclear(found);
    if (!out_tried(sink) && !out_failed_with(sink, "42P01 3F000")) {
        target_blame(sink, target);
    }
    return marked;
}

bool target_open(struct sink *sink, struct target *target)
{
    if (target->opened) {
        return target->problem.len == 0;
    }
    const char *table = text_str(&target->table);
    const bool seen = target_is_known(sink, target);
    target->opened = true;
    if (seen && target_lock(sink, target)) {
        return true;
    }
    while (target->problem.len == 0) { /* It repeats only if another session changed the table. */
        target_claim(sink, target, seen);
        if (target->problem.len == 0 && adopt_table(sink, target)) {
            pg_run(sink->sql, "COMMIT");
            driver_fail(DRIVER_RETRY, "connecting again, because %s has rows of an earlier sink",
                        text_str(&target->name));
        }
        if (target->problem.len == 0 && target_lock(sink, target)) {
            sink->files_due_ms = 0;
            char *copy = seen ? NULL : strdup(table);
            if (!seen && (copy == NULL || tsearch(copy, &sink->seen, target_order) == NULL)) {
                driver_fail(DRIVER_RETRY, "out of memory");
            }
            return true;
        }
    }
    return false;
}
