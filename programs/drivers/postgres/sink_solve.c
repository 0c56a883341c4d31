/* SPDX-License-Identifier: Apache-2.0 */
/* Writes held rows that no row-by-row order can write. It needs no right to alter or disable a
 * constraint. Within an attempt, the chosen rows have the kind 'chosen', and rows that are deleted
 * and inserted again have a copy of the kind 'moved'. A null value is a delete. */
#include <string.h>

#include "drivers/postgres/sink.h"

/* NOLINTBEGIN(bugprone-suspicious-missing-comma): a template and its arguments form an array. */

enum {
    SOLVE_ROUNDS_MAX = 32,   /* Only chains of exclusions need more than a few. */
    SOLVE_ANALYZE_ROWS = 200 /* With more rows, plans from outdated statistics become slow. */
};

/* The ways to free unique values, from the least intrusive. */
enum solve_way {
    SOLVE_PLAIN,
    SOLVE_BLANK,
    SOLVE_STAND_IN,
    SOLVE_MOVE,
    SOLVE_MOVE_TREE,
    SOLVE_WAYS
};

/* In these templates, #0 is a table's plain name, and @1 its qualified name. */
#define SOLVE_NAMES(target) text_str(&(target)->table), text_str(&(target)->name)
#define SOLVE_CHOSEN " h.kind = 'chosen' AND h.target = #0"
#define SOLVE_GONE " h.target = #0 AND (h.kind = 'moved' OR h.kind = 'chosen' AND h.value IS NULL)"
#define SOLVE_UPSERT                                                                               \
    " ON CONFLICT (key) DO UPDATE SET value = excluded.value, version = excluded.version"
#define SOLVE_DROP "UPDATE @L h SET kind = 'held' WHERE" SOLVE_CHOSEN " AND h.key IN "
#define SOLVE_COLUMNS                                                                              \
    " FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) WHERE"       \
    " attrelid = #1::regclass AND attnum > 0 AND NOT attisdropped AND attname NOT IN ('key',"      \
    " 'value', 'version')"

/* The foreign keys from or to a table. `c` is the referring row, and `p` the row it refers to. */
enum {
    FK_CHILD,
    FK_CHILD_SQL,
    FK_PARENT,
    FK_PARENT_SQL,
    FK_JOIN,
    FK_SET,
    FK_ON_DELETE,
    FK_GUARDED,
    FK_READABLE,
    FK_PASSES_ON,
    FK_NAME
};
static const char solve_keys_sql[] =
    "SELECT CASE WHEN c.relnamespace = n.oid AND strpos(" SINK_COMMENT ", #M) > 0 THEN c.relname"
    " END, conrelid::regclass, CASE WHEN p.relnamespace = n.oid THEN p.relname END,"
    " confrelid::regclass, equal, given, confdeltype,"
    " confdeltype = 'c' AND strpos(" SINK_COMMENT ", 'meshsync sink ') > 0,"
    " has_table_privilege(c.oid, 'SELECT') AND has_table_privilege(p.oid, 'SELECT') AND"
    " NOT row_security_active(c.oid), confupdtype NOT IN ('a', 'r') AND derived, conname"
    " FROM pg_constraint JOIN pg_class c ON c.oid = conrelid JOIN pg_class p ON p.oid = confrelid"
    " JOIN pg_namespace n ON nspname = #S, LATERAL (SELECT"
    "  string_agg(format('c.%I = p.%I', a.attname, b.attname), ' AND ') equal,"
    "  string_agg(format('c.%I IS NOT NULL', a.attname), ' AND ') given,"
    "  bool_or(b.attname <> 'key') derived FROM unnest(conkey, confkey) u (x, y)"
    "  JOIN pg_attribute a ON (a.attrelid, a.attnum) = (conrelid, x)"
    "  JOIN pg_attribute b ON (b.attrelid, b.attnum) = (confrelid, y)) pairs"
    " WHERE contype = 'f' AND conparentid = 0 AND @0 = #1::regclass";

static PGresult *solve_keys_to(struct sink *sink, struct target *target)
{
    return OUT_QUERY(sink, solve_keys_sql, "confrelid", text_str(&target->name));
}

/* Returns the first table from `at` on that takes part. */
static struct target *solve_from(struct target *at)
{
    while (at != NULL && !at->solving) {
        at = at->next;
    }
    return at;
}

static const char *solve_cell(const PGresult *result, int column)
{
    return result != NULL ? PQgetvalue(result, 0, column) : "";
}

/* ---- Row by row ---- */

/* Writes each row that succeeds alone, and stores the errors of the others. */
static void solve_singly(struct sink *sink, struct target *target)
{
    struct text guards = {0};
    struct text body = {0};
    PGresult *keys = solve_keys_to(sink, target);
    for (int i = 0; i < PQntuples(keys); i++) {
        if (pg_is_true(keys, i, FK_GUARDED)) {
            OUT_ADD(sink, &guards,
                    "IF EXISTS (SELECT FROM @0 p JOIN @1 c ON @2 WHERE p.key = held.key) THEN RAISE"
                    " foreign_key_violation USING MESSAGE = format('foreign key %I would delete "
                    "rows of %s that are still in the space', #3, #1); END IF;",
                    text_str(&target->name), PQgetvalue(keys, i, FK_CHILD_SQL),
                    PQgetvalue(keys, i, FK_JOIN), PQgetvalue(keys, i, FK_NAME));
        }
    }
    OUT_ADD(sink, &body,
            "DECLARE held record; BEGIN FOR held IN SELECT ctid, * FROM @L WHERE kind = 'held' AND"
            " target = #0 ORDER BY since LOOP BEGIN"
            " IF held.value IS NULL THEN @2 DELETE FROM @1 t WHERE t.key = held.key;"
            " ELSE INSERT INTO @1 AS t (key, value, version) VALUES (held.key, held.value,"
            " held.version)" SOLVE_UPSERT "; END IF; DELETE FROM @L WHERE ctid = held.ctid;"
            " EXCEPTION WHEN data_exception OR integrity_constraint_violation OR"
            " program_limit_exceeded OR plpgsql_error OR assert_failure THEN"
            " UPDATE @L SET state = SQLSTATE, reason = left(SQLERRM, 500) WHERE ctid = held.ctid"
            " AND reason IS DISTINCT FROM left(SQLERRM, 500); END; END LOOP; END",
            SOLVE_NAMES(target), text_str(&guards));
    out_try(sink);
    (void)OUT_RUN(sink, "DO #0", text_str(&body));
    if (!out_tried(sink)) {
        target_blame(sink, target);
    }
    PQclear(keys);
    text_fini(&guards);
    text_fini(&body);
}

/* ---- Choosing the rows that satisfy the constraints together ---- */

/* Subqueries for a table's final state: the chosen rows, and the rows that stay as they are. */
struct solve_view {
    struct text fresh, kept;
};

static void solve_view(struct sink *sink, const char *table, const char *name,
                       struct solve_view *view)
{
    view->fresh.len = view->kept.len = 0;
    if (!target_named(sink, table)->solving) {
        OUT_ADD(sink, &view->fresh, "(TABLE @0 LIMIT 0)", name);
        text_add_str(&view->kept, name);
        return;
    }
    PGresult *columns = OUT_QUERY(
        sink,
        "SELECT string_agg(format(', (%s)::%s AS %I', pg_get_expr(adbin, adrelid), format_type("
        "atttypid, atttypmod), attname), '') FILTER (WHERE attgenerated <> ''), string_agg(format("
        "', t.%I', attname), '') FILTER (WHERE attgenerated = '')" SOLVE_COLUMNS,
        table, name);
    /* OFFSET keeps the expressions away from the rows of other tables. */
    OUT_ADD(sink, &view->fresh,
            "(SELECT *@2 FROM (SELECT h.key, h.value, h.version@3 FROM @L h LEFT JOIN @1 t ON t.key"
            " = h.key WHERE" SOLVE_CHOSEN " AND h.value IS NOT NULL OFFSET 0) t)",
            table, name, solve_cell(columns, 0), solve_cell(columns, 1));
    OUT_ADD(sink, &view->kept,
            "(SELECT * FROM @1 t WHERE NOT EXISTS (SELECT FROM @L h WHERE" SOLVE_CHOSEN
            " AND h.key = t.key))",
            table, name);
    PQclear(columns);
}

struct solve_rules {
    struct text drops; /* Zero-terminated statements that drop rows which break a constraint. */
    /* Queries for pairs of table and key: if the first row is dropped, so is the second. Without
     * them, a chain of rows would take one round for each row. */
    struct text links;
};

static void solve_key_rules(struct sink *sink, struct target *target, struct solve_view *own,
                            struct solve_rules *rules)
{
    struct solve_view other = {.fresh = {0}};
    PGresult *keys = OUT_QUERY(sink, solve_keys_sql, "conrelid", text_str(&target->name));
    for (int i = 0; i < PQntuples(keys); i++) {
        if (pg_is_true(keys, i, FK_READABLE)) {
            solve_view(sink, PQgetvalue(keys, i, FK_PARENT), PQgetvalue(keys, i, FK_PARENT_SQL),
                       &other);
            OUT_ADD(sink, &rules->drops,
                    SOLVE_DROP "(SELECT c.key FROM @2 c WHERE @3 AND NOT EXISTS (SELECT FROM @5 p"
                               " WHERE @4) AND NOT EXISTS (SELECT FROM @6 p WHERE @4))",
                    SOLVE_NAMES(target), text_str(&own->fresh), PQgetvalue(keys, i, FK_SET),
                    PQgetvalue(keys, i, FK_JOIN), text_str(&other.fresh), text_str(&other.kept));
            if (target_named(sink, PQgetvalue(keys, i, FK_PARENT))->solving) {
                OUT_ADD(sink, &rules->links,
                        " UNION ALL SELECT #2, min(p.key), #0, c.key FROM @1 c JOIN @3 p ON @4"
                        " WHERE NOT EXISTS (SELECT FROM @5 p WHERE @4) GROUP BY c.key"
                        " HAVING count(*) = 1",
                        text_str(&target->table), text_str(&own->fresh),
                        PQgetvalue(keys, i, FK_PARENT), text_str(&other.fresh),
                        PQgetvalue(keys, i, FK_JOIN), PQgetvalue(keys, i, FK_PARENT_SQL));
            }
            text_add(&rules->drops, "", 1);
        }
    }
    PQclear(keys);
    keys = solve_keys_to(sink, target);
    for (int i = 0; i < PQntuples(keys); i++) {
        if (pg_is_true(keys, i, FK_GUARDED) ||
            (pg_is_true(keys, i, FK_READABLE) && !pg_is_true(keys, i, FK_PASSES_ON) &&
             strpbrk(PQgetvalue(keys, i, FK_ON_DELETE), "ar") != NULL)) {
            solve_view(sink, PQgetvalue(keys, i, FK_CHILD), PQgetvalue(keys, i, FK_CHILD_SQL),
                       &other);
            OUT_ADD(sink, &rules->drops,
                    SOLVE_DROP "(SELECT p.key FROM @1 p JOIN @2 c ON @3 WHERE NOT EXISTS"
                               " (SELECT FROM @4 p WHERE @3))",
                    SOLVE_NAMES(target), text_str(&other.kept), PQgetvalue(keys, i, FK_JOIN),
                    text_str(&own->fresh));
            if (target_named(sink, PQgetvalue(keys, i, FK_CHILD))->solving) {
                OUT_ADD(sink, &rules->links,
                        " UNION ALL SELECT #2, c.key, #0, p.key FROM @L h JOIN @1 p ON p.key ="
                        " h.key JOIN @3 c ON @4 WHERE" SOLVE_CHOSEN
                        " AND NOT EXISTS (SELECT FROM @5 p WHERE @4)",
                        SOLVE_NAMES(target), PQgetvalue(keys, i, FK_CHILD),
                        PQgetvalue(keys, i, FK_CHILD_SQL), PQgetvalue(keys, i, FK_JOIN),
                        text_str(&own->fresh));
            }
            text_add(&rules->drops, "", 1);
        }
    }
    PQclear(keys);
    text_fini(&other.fresh);
    text_fini(&other.kept);
}

/* Of two chosen rows with one value, an existing row wins, because it may be part of a swap. */
static void solve_unique_rules(struct sink *sink, struct target *target, struct solve_view *own,
                               struct solve_rules *rules)
{
    PGresult *indexes = OUT_QUERY(
        sink,
        "SELECT string_agg(pg_get_indexdef(indexrelid, i, false), ', '),"
        " min(coalesce(pg_get_expr(indpred, indrelid), 'true')), string_agg('x' || i, ', ')"
        " FROM pg_index, generate_series(1, indnkeyatts) i WHERE indrelid = #1::regclass"
        " AND indisunique AND NOT indisprimary GROUP BY indexrelid",
        SOLVE_NAMES(target));
    for (int i = 0; i < PQntuples(indexes); i++) {
        OUT_ADD(sink, &rules->links,
                " UNION ALL SELECT #0, a.key, #0, b.key FROM (SELECT key, @2 FROM @1 WHERE @3)"
                " a (key, @4) JOIN (SELECT key, @2 FROM @5 f WHERE @3) b (key, @4) USING (@4)",
                SOLVE_NAMES(target), PQgetvalue(indexes, i, 0), PQgetvalue(indexes, i, 1),
                PQgetvalue(indexes, i, 2), text_str(&own->fresh));
        OUT_ADD(sink, &rules->drops,
                SOLVE_DROP "(SELECT key FROM @4 f WHERE @3 AND (@2) IN (SELECT @2 FROM @5 k WHERE"
                           " @3) UNION SELECT key FROM (SELECT key, row_number() OVER (PARTITION BY"
                           " @2 ORDER BY NOT EXISTS (SELECT FROM @1 t WHERE t.key = f.key), key) n"
                           " FROM @4 f WHERE @3 AND (@2) IS NOT NULL) ranked WHERE n > 1)",
                SOLVE_NAMES(target), PQgetvalue(indexes, i, 0), PQgetvalue(indexes, i, 1),
                text_str(&own->fresh), text_str(&own->kept));
        text_add(&rules->drops, "", 1);
    }
    PQclear(indexes);
}

static void solve_exclusion_rules(struct sink *sink, struct target *target, struct solve_view *own,
                                  struct solve_rules *rules)
{
    PGresult *found = OUT_QUERY(
        sink,
        "SELECT string_agg(pg_get_indexdef(conindid, i::int, false) || ' AS x' || i, ', '),"
        " min(coalesce(pg_get_expr(indpred, indrelid), 'true')), string_agg(format("
        "'a.x%s OPERATOR(%s.%s) b.x%1$s', i, oprnamespace::regnamespace, oprname), ' AND ')"
        " FROM pg_constraint JOIN pg_index ON indexrelid = conindid, unnest(conexclop) WITH"
        " ORDINALITY u (op, i) JOIN pg_operator o ON o.oid = op WHERE conrelid = #1::regclass"
        " GROUP BY conindid",
        SOLVE_NAMES(target));
    for (int i = 0; i < PQntuples(found); i++) {
        OUT_ADD(sink, &rules->drops,
                SOLVE_DROP
                "(WITH a AS (SELECT key, NOT EXISTS (SELECT FROM @1 t WHERE t.key = f.key) n, @2"
                " FROM @5 f WHERE @3) SELECT key FROM a JOIN (SELECT @2 FROM @6 k WHERE @3) b ON @4"
                " UNION SELECT a.key FROM a JOIN a b ON @4 AND (a.n, a.key) > (b.n, b.key))",
                SOLVE_NAMES(target), PQgetvalue(found, i, 0), PQgetvalue(found, i, 1),
                PQgetvalue(found, i, 2), text_str(&own->fresh), text_str(&own->kept));
        text_add(&rules->drops, "", 1);
    }
    PQclear(found);
}

/* The links are a JSON object, in which each step of the recursion is one search. */
static const char solve_links_sql[] =
    "SELECT coalesce(jsonb_object_agg(id, later), '{}') FROM (SELECT a || chr(1) || b id,"
    " jsonb_agg(c || chr(1) || d) later FROM (SELECT '' a, '' b, '' c, '' d WHERE false@0) l"
    " GROUP BY 1) links";
static const char solve_follow_sql[] =
    "WITH RECURSIVE lost (id) AS (SELECT target || chr(1) || key FROM @L WHERE kind = 'held' UNION"
    " SELECT jsonb_array_elements_text($1::jsonb->id) FROM lost) UPDATE @L SET kind = 'held'"
    " WHERE kind = 'chosen' AND (SELECT jsonb_object_agg(id, 0) FROM lost) ?"
    " (target || chr(1) || key)";

/* If this fails, all rows stay chosen. The server still enforces the constraints. */
static void solve_prune(struct sink *sink)
{
    struct solve_view view = {.fresh = {0}};
    struct solve_rules rules = {.drops = {0}};
    for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
        solve_view(sink, SOLVE_NAMES(at), &view);
        solve_key_rules(sink, at, &view, &rules);
    }
    const size_t keys_len = rules.drops.len;
    for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
        solve_view(sink, SOLVE_NAMES(at), &view);
        solve_unique_rules(sink, at, &view, &rules);
        solve_exclusion_rules(sink, at, &view, &rules);
    }
    out_try(sink);
    PGresult *found = OUT_QUERY(sink, solve_links_sql, text_str(&rules.links));
    const char *const links = solve_cell(found, 0);
    int64_t dropped = 1;
    for (int round = 0; dropped > 0 && round < SOLVE_ROUNDS_MAX; round++) {
        (void)out_count(out_query(sink, OUT_WORDS(solve_follow_sql), 1, &links));
        dropped = 0;
        /* Foreign keys settle first, so that an orphan cannot win a unique value. */
        for (size_t at = 0; at < (dropped > 0 ? keys_len : rules.drops.len);
             at += strlen(rules.drops.data + at) + 1) {
            dropped += OUT_RUN(sink, "@0", rules.drops.data + at);
        }
    }
    (void)out_tried(sink);
    PQclear(found);
    text_fini(&rules.drops);
    text_fini(&rules.links);
    text_fini(&view.fresh);
    text_fini(&view.kept);
}

/* ---- Freeing unique values ---- */

/* Gives passing values to the changed members that a unique index or an exclusion depends on. */
static void solve_vacate(struct sink *sink, struct target *target, enum solve_way way)
{
    static const char stand_in[] =
        "CASE WHEN jsonb_typeof(v) = 'number' THEN to_jsonb(v::numeric + 1000000000)"
        " WHEN v::text ~ '^\"[-0-9a-f]{36}\"$' THEN to_jsonb(md5(t.key)::uuid)"
        " WHEN jsonb_typeof(v) = 'string' THEN to_jsonb(left(md5(t.key), 8) || (t.value->>k)) END";
    PGresult *keys = solve_keys_to(sink, target);
    for (int i = 0; i < PQntuples(keys); i++) {
        if (pg_is_true(keys, i, FK_PASSES_ON)) { /* Other rows would keep the passing values. */
            out_abandon(sink);
        }
    }
    PQclear(keys);
    (void)OUT_RUN(
        sink,
        "WITH i AS (SELECT string_agg(pg_get_indexdef(indexrelid), '') def FROM pg_index WHERE"
        " indrelid = #1::regclass AND (indisunique OR indisexclusion)), used AS MATERIALIZED"
        " (SELECT concat(def, (SELECT string_agg(pg_get_expr(adbin, adrelid), '')" SOLVE_COLUMNS
        " AND strpos(def, attname) > 0)) def FROM i)"
        " UPDATE @1 t SET value = CASE jsonb_typeof(t.value) WHEN 'object' THEN (SELECT"
        " jsonb_object_agg(k, CASE WHEN v = h.value->k OR strpos(used.def, quote_literal(k)) = 0"
        " THEN v ELSE @2 END) FROM jsonb_each(t.value) m (k, v)) END FROM @L h, used"
        " WHERE" SOLVE_CHOSEN " AND h.key = t.key AND h.value <> t.value",
        SOLVE_NAMES(target), way == SOLVE_BLANK ? "NULL" : stand_in);
}

/* The copy has the whole row as text, so columns that the sink does not write keep their values. */
static void solve_copy(struct sink *sink, struct target *target)
{
    (void)OUT_RUN(sink,
                  "INSERT INTO @L (kind, target, key, value, version, subject) SELECT 'moved', #0,"
                  " h.key, h.value, h.version, (t.*)::text FROM @L h JOIN @1 t ON t.key = h.key"
                  " WHERE" SOLVE_CHOSEN " AND h.value IS NOT NULL",
                  SOLVE_NAMES(target));
}

/* Also moves the rows of the sink's tables that refer to rows that are moved or deleted. */
static int64_t solve_copy_children(struct sink *sink, struct target *target)
{
    int64_t count = 0;
    PGresult *keys = solve_keys_to(sink, target);
    for (int i = 0; i < PQntuples(keys); i++) {
        if (PQgetisnull(keys, i, FK_CHILD) == 0) {
            struct target *child = target_named(sink, PQgetvalue(keys, i, FK_CHILD));
            const int64_t added = OUT_RUN(
                sink,
                "INSERT INTO @L (kind, target, key, value, version, subject) SELECT 'moved', #2,"
                " c.key, c.value, c.version, (c.*)::text FROM @L h JOIN @1 p ON p.key = h.key"
                " JOIN @3 c ON @4 WHERE" SOLVE_GONE " AND NOT EXISTS (SELECT FROM @L WHERE kind ="
                " 'chosen' AND target = #2 AND key = c.key) ON CONFLICT DO NOTHING",
                SOLVE_NAMES(target), SOLVE_NAMES(child), PQgetvalue(keys, i, FK_JOIN));
            child->solving = child->solving || added > 0;
            count += added;
        }
    }
    PQclear(keys);
    return count;
}

/* Abandons the attempt if a referential action would change a row that has to stay. */
static void solve_guard(struct sink *sink, struct target *target, enum solve_way way)
{
    struct solve_view view = {.fresh = {0}};
    PGresult *keys = solve_keys_to(sink, target);
    for (int i = 0; i < PQntuples(keys); i++) {
        const char *child = PQgetvalue(keys, i, FK_CHILD);
        const bool guarded = pg_is_true(keys, i, FK_GUARDED);
        if (strpbrk(PQgetvalue(keys, i, FK_ON_DELETE), "ar") != NULL ||
            (way == SOLVE_MOVE_TREE && *child != '\0') || (way < SOLVE_MOVE && !guarded)) {
            continue;
        }
        solve_view(sink, child, PQgetvalue(keys, i, FK_CHILD_SQL), &view);
        if (OUT_RUN(
                sink,
                pg_is_true(keys, i, FK_READABLE)
                    ? "WITH p AS (SELECT t.* FROM @L h JOIN @1 t ON t.key = h.key WHERE" SOLVE_GONE
                      " @2) SELECT FROM p JOIN @4 c ON @3 UNION SELECT FROM p JOIN @5 c ON @3"
                    : "SELECT FROM @L h WHERE" SOLVE_GONE " @2 LIMIT 1",
                SOLVE_NAMES(target), guarded ? "" : "AND h.kind = 'moved'",
                PQgetvalue(keys, i, FK_JOIN), text_str(&view.kept), text_str(&view.fresh)) > 0) {
            out_abandon(sink);
        }
    }
    PQclear(keys);
    text_fini(&view.fresh);
    text_fini(&view.kept);
}

/* ---- Writing ---- */

/* The server checks foreign keys at the end of a statement, so one statement writes all tables.
 * It checks unique indexes for each row, so a table's inserts wait for its deletes. */
static void solve_write(struct sink *sink, bool inserts)
{
    struct text sql = {0};
    int count = 0;
    for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
        char number[16];
        (void)snprintf(number, sizeof number, "%d", count++);
        OUT_ADD(sink, &sql,
                ", d@2 AS (DELETE FROM @1 t USING @L h WHERE" SOLVE_GONE
                " AND t.key = h.key RETURNING 1)",
                SOLVE_NAMES(at), number);
        if (!inserts) {
            continue;
        }
        PGresult *others = OUT_QUERY(sink,
                                     "SELECT string_agg(format(', %I', attname), ''), "
                                     "string_agg(format(', (subject::%s).%I',"
                                     " #1, attname), '')" SOLVE_COLUMNS " AND attgenerated = ''",
                                     SOLVE_NAMES(at));
        OUT_ADD(sink, &sql,
                ", m@2 AS (INSERT INTO @1 (key, value, version@3) OVERRIDING SYSTEM VALUE SELECT"
                " key, value, version@4 FROM @L WHERE kind = 'moved' AND target = #0 AND"
                " (SELECT count(*) FROM d@2) >= 0), i@2 AS (INSERT INTO @1 (key, value, version)"
                " SELECT key, value, version FROM @L h WHERE" SOLVE_CHOSEN " AND value IS NOT NULL"
                " AND (SELECT count(*) FROM d@2) >= 0 AND key IN (SELECT key FROM @L h "
                "WHERE" SOLVE_CHOSEN
                " EXCEPT SELECT key FROM @L WHERE kind = 'moved' AND target = #0)" SOLVE_UPSERT ")",
                SOLVE_NAMES(at), number, solve_cell(others, 0), solve_cell(others, 1));
        PQclear(others);
    }
    (void)OUT_RUN(sink, "WITH nothing AS (SELECT)@0 SELECT", text_str(&sql));
    text_fini(&sql);
}

static bool solve_by(struct sink *sink, enum solve_way way)
{
    out_try(sink);
    (void)OUT_RUN(sink, "SET CONSTRAINTS ALL DEFERRED");
    for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
        const bool clashes = way != SOLVE_PLAIN && OUT_RUN(sink,
                                                           "SELECT FROM @L h WHERE" SOLVE_CHOSEN
                                                           " AND state IN ('23505', '23P01') "
                                                           "LIMIT 1",
                                                           SOLVE_NAMES(at)) > 0;
        if (way == SOLVE_MOVE_TREE || (way == SOLVE_MOVE && clashes)) {
            solve_copy(sink, at);
        } else if (clashes) {
            solve_vacate(sink, at, way);
        }
    }
    for (int64_t added = way == SOLVE_MOVE_TREE; added > 0;) { /* No row is added twice. */
        added = 0;
        for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
            added += solve_copy_children(sink, at);
        }
    }
    for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
        solve_guard(sink, at, way);
    }
    if (way == SOLVE_MOVE_TREE) {
        solve_write(sink, false); /* Cascades run before the rows return. */
    }
    solve_write(sink, true);
    (void)OUT_RUN(
        sink, "SET CONSTRAINTS ALL IMMEDIATE; DELETE FROM @L WHERE kind IN ('chosen', 'moved')");
    return out_tried(sink);
}

/* Tries the held rows that meet a condition, of one table or else of all. */
static bool solve_together(struct sink *sink, const struct target *only, const char *condition,
                           bool thorough)
{
    int64_t count = 0;
    bool done = false;
    pg_run(sink->sql, "SAVEPOINT together");
    for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
        if (only == NULL || at == only) {
            count += OUT_RUN(sink,
                             "UPDATE @L SET kind = 'chosen' WHERE kind = 'held' AND target = "
                             "#0 AND @1",
                             text_str(&at->table), condition);
        }
    }
    if (count > SOLVE_ANALYZE_ROWS) {
        /* Autovacuum gives way only after deadlock_timeout. */
        (void)OUT_RUN(sink, "SET LOCAL lock_timeout = 0; ANALYZE @L (kind, target, key, value);"
                            "SET LOCAL lock_timeout = " SINK_LOCK_TIMEOUT);
    }
    if (count > 0 && thorough) {
        solve_prune(sink);
        count = OUT_RUN(sink, "SELECT FROM @L WHERE kind = 'chosen' LIMIT 1");
    }
    for (int way = 0; count > 0 && !done && way < (thorough ? SOLVE_WAYS : 1); way++) {
        done = solve_by(sink, (enum solve_way)way);
    }
    pg_run(sink->sql, done ? "RELEASE together" : "ROLLBACK TO together; RELEASE together");
    return done || count == 0;
}

bool solve_held(struct sink *sink)
{
    static const char all[] = "SELECT FROM @L WHERE kind = 'held'";
    static const char conflicts[] = "state IN ('23503', '23505', '23P01', '23001')";
    if (solve_together(sink, NULL, "true", false)) {
        return false;
    }
    const int64_t before = OUT_RUN(sink, all);
    for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
        solve_singly(sink, at);
    }
    /* Tables may need different ways, and pruning does not know triggers. */
    if (!solve_together(sink, NULL, conflicts, true)) {
        for (struct target *at = solve_from(sink->targets); at != NULL; at = solve_from(at->next)) {
            (void)solve_together(sink, at, conflicts, true);
        }
    }
    (void)solve_together(sink, NULL, "state LIKE 'P0%'", false); /* For deferred triggers. */
    return OUT_RUN(sink, all) < before;
}

/* NOLINTEND(bugprone-suspicious-missing-comma) */
