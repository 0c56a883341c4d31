/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the versions in tables that were written without this ledger: under another sink name, or
 * by release 0.3. A node that lacks them would revert rows, and delete rows that are not gone. */
#include <string.h>

#include "drivers/postgres/sink.h"

/* In these templates, #0 is the table's plain name, and #1 its qualified name. */
#define ADOPT_RECORD " WHERE kind = 'adopted' AND target = #0"
/* It changes each time that the table is given to a sink. */
#define ADOPT_STAMP                                                                                \
    "(SELECT xmin::text FROM pg_description WHERE objoid = to_regclass(#1) AND objsubid = 0"       \
    " AND classoid = 'pg_class'::regclass)"

/* The schema's ledgers, and whether they are of the same space. */
static const char adopt_ledgers_sql[] =
    "SELECT c.oid::regclass, right(" SINK_COMMENT ", 16) = right(#M, 16) FROM pg_class c"
    " JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = #S AND relkind = 'r'"
    " AND relname ~ '^meshsync~[0-9a-f]{16}$' AND has_table_privilege(c.oid, 'SELECT')";

/* The versions of the latest rows. Reading only the last pages avoids the stall timeout. */
static const char adopt_rows_sql[] =
    "SELECT DISTINCT version FROM (SELECT version FROM @1 WHERE version ~ '^[-_A-Za-z0-9]+$' AND"
    " ctid >= (SELECT format('(%s,0)', greatest(pg_relation_size(#1) / 8192 - 50000, 0))::tid)"
    " ORDER BY age(xmin)::int8 & 4294967295, ctid DESC LIMIT 256) latest";

static void adopt_add_words(struct text *words, PGresult *found)
{
    for (int row = 0; row < PQntuples(found); row++) {
        text_printf(words, " %s", PQgetvalue(found, row, 0));
    }
    PQclear(found);
}

static void adopt_find(struct sink *sink, const char *table, const char *name, struct text *words)
{
    bool recorded = false;
    PGresult *ledgers = OUT_QUERY(sink, adopt_ledgers_sql);
    for (int row = 0; row < PQntuples(ledgers); row++) {
        const char *ledger = PQgetvalue(ledgers, row, 0);
        if (OUT_RUN(sink, "SELECT FROM @1" ADOPT_RECORD, table, ledger) > 0) {
            recorded = true;
            adopt_add_words(words, OUT_QUERY(sink,
                                             "SELECT version FROM @0 WHERE kind = 'node' AND #1"
                                             " AND #0::regclass <> #L::regclass",
                                             ledger, PQgetvalue(ledgers, row, 1)));
        }
    }
    PQclear(ledgers);
    if (!recorded) {
        adopt_add_words(words, OUT_QUERY(sink, adopt_rows_sql, table, name));
        /* Deletes, and the rows of a reset, leave no version. */
        text_add_str(words, words->len > 0 && !sink->temporary ? " ?" : "");
    }
}

bool adopt_table(struct sink *sink, struct target *target)
{
    const char *table = text_str(&target->table);
    const char *name = text_str(&target->name);
    struct text words = {0};
    if ((sink->temporary && sink->trusts_node) || *sink->node == '\0' ||
        OUT_RUN(sink, "SELECT FROM @L" ADOPT_RECORD " AND state = " ADOPT_STAMP, table, name) > 0) {
        return false;
    }
    out_try(sink);
    if (OUT_RUN(sink, "SET LOCAL lock_timeout = " SINK_LOCK_TIMEOUT "; SELECT FROM @0 LIMIT 1",
                name) > 0) {
        adopt_find(sink, table, name, &words);
    }
    const bool read = sink->state[0] == '\0';
    if (!read) {
        target_blame(sink, target);
    }
    out_abandon(sink); /* That releases the locks. */
    (void)out_tried(sink);
    if (read) {
        (void)OUT_RUN(
            sink,
            "INSERT INTO @L AS l (kind, target, key, subject, state) VALUES ('adopted', #0, '',"
            " nullif(#2, ''), " ADOPT_STAMP ") ON CONFLICT (kind, target, key) DO UPDATE SET"
            " state = excluded.state, subject = coalesce(excluded.subject, l.subject)",
            table, name, strchr(text_str(&words), '?') != NULL ? "?" : "");
    }
    const bool found = read && words.len > 0;
    if (found) {
        (void)OUT_RUN(sink,
                      "INSERT INTO @L AS l (kind, target, key, value, version) VALUES ('node', '',"
                      " 'earlier', '[[],\"\"]', #0) ON CONFLICT (kind, target, key) DO UPDATE SET"
                      " version = (SELECT string_agg(DISTINCT word, ' ') FROM"
                      " unnest(string_to_array(l.version || excluded.version, ' ')) word)",
                      text_str(&words));
    }
    text_fini(&words);
    return found;
}

void adopt_tables(struct sink *sink)
{
    PGresult *tables = target_list(sink);
    for (int row = 0; row < PQntuples(tables); row++) {
        (void)adopt_table(sink, target_named(sink, PQgetvalue(tables, row, 0)));
        target_release_all(sink);
    }
    PQclear(tables);
}

/* Asks about the cursor's next versions. Returns false if there are none. */
static bool adopt_ask(struct sink *sink)
{
    struct text *out = &sink->driver->out;
    struct span line;
    PGresult *found = OUT_QUERY(sink, "FETCH 1000 FROM versions");
    const int count = PQntuples(found);
    for (int row = 0; row < count; row++) {
        text_add_str(out, row == 0 ? "{\"unproven\":[" : ",");
        text_add_quoted(out, span_of(PQgetvalue(found, row, 0)));
    }
    PQclear(found);
    if (count == 0) {
        return false;
    }
    text_add_str(out, "]}\n");
    if (!driver_read_line(sink->driver, &line) || scan_member(line, "unproven").data == NULL) {
        driver_fail(DRIVER_RETRY, "the node did not say which rows are gone");
    }
    text_add_json(out_cleared(&sink->scratch), scan_member(line, "unproven"));
    (void)OUT_RUN(sink, "INSERT INTO @L SELECT 'unproven', '', json_array_elements_text(#0)",
                  text_str(&sink->scratch));
    return true;
}

int64_t adopt_find_unproven(struct sink *sink, const char *table, const char *rows, bool whole)
{
    if (*sink->node == '\0' || sink->trusts_node ||
        (!sink->temporary &&
         OUT_RUN(sink, "SELECT FROM @L" ADOPT_RECORD " AND subject = '?'", table) == 0)) {
        return 0;
    }
    (void)OUT_RUN(sink,
                  "DECLARE versions CURSOR FOR SELECT DISTINCT version @0"
                  " AND version ~ '^[-_A-Za-z0-9]+$' AND length(version) < 1000",
                  rows);
    while (adopt_ask(sink)) {
    }
    PGresult *found =
        OUT_QUERY(sink, "CLOSE versions; SELECT count(*) @0 AND" ADOPT_UNPROVEN, rows);
    const int64_t count = found != NULL ? strtoll(PQgetvalue(found, 0, 0), NULL, 10) : 0;
    PQclear(found);
    if (count == 0 && whole) {
        (void)OUT_RUN(sink, "UPDATE @L SET subject = NULL" ADOPT_RECORD, table);
    }
    return count;
}
