/* SPDX-License-Identifier: Apache-2.0 */
/* Examines the server and the published tables for the source, and changes nothing. */
#include <inttypes.h>
#include <string.h>

#include "drivers/postgres/source.h"

#define SYNCHRONOUS_TEXT "lets the server choose this source as a synchronous standby"
#define SYNCHRONOUS_REMEDY                                                                         \
    "list only the real standbys there, by name instead of *, and give the source another "        \
    "application_name than theirs"

/* Splits the setting into names as the server does, which ignores case even between quotes. A
 * standby server never waits for its own clients. */
static const char synchronous_sql[] =
    "SELECT FROM regexp_matches(regexp_replace(current_setting('synchronous_standby_names'),"
    " '^\\s*(any|first)?\\s*\\d+\\s*\\(', '', 'i'), '\"((?:[^\"]|\"\")*)\"|([^\\s,()\"]+)', 'g') m "
    "WHERE NOT pg_is_in_recovery() AND lower(coalesce(replace(m[1], '\"\"', '\"'), m[2])"
    " COLLATE \"C\") IN ('*', lower(current_setting('application_name') COLLATE \"C\"))";

/* These two queries return findings: whether it is a problem, the subject, text and remedy. */
static const char server_findings_sql[] =
    "WITH own AS (SELECT * FROM pg_replication_slots WHERE slot_name = $1) "
    "SELECT problem, subject, words, remedy FROM (VALUES"
    " (current_setting('wal_level') <> 'logical', true, 'wal_level',"
    "  'is ' || current_setting('wal_level'),"
    "  'run ALTER SYSTEM SET wal_level = logical, and restart the server'),"
    " (NOT EXISTS (TABLE own) AND (SELECT count(*) FROM pg_replication_slots) >="
    "  current_setting('max_replication_slots')::int, true, 'max_replication_slots',"
    "  'leaves no slot for this source', 'raise it and restart the server, or drop an unused "
    "slot'),"
    " (current_setting('max_slot_wal_keep_size') = '-1', false, 'max_slot_wal_keep_size',"
    "  'is unlimited, so a stopped source can fill the server''s disk',"
    "  'set it to a size that the disk can spare'),"
    " (current_setting('idle_replication_slot_timeout', true) <> '0', false,"
    "  'idle_replication_slot_timeout', 'makes a source resync after a longer stop',"
    "  'set it above the longest outage that you expect'),"
    " ((SELECT setting::int BETWEEN 1 AND 4999 FROM pg_settings WHERE name = 'wal_sender_timeout'),"
    "  false, 'wal_sender_timeout', 'is so short that a brief pause ends the stream',"
    "  'set it to 5s or more for this role'),"
    " ((SELECT rolconnlimit = 1 AND NOT rolsuper FROM pg_roles WHERE rolname = session_user),"
    "  true, 'CONNECTION LIMIT', 'of the role leaves no connection for reading tables',"
    "  'allow at least 3 connections'),"
    " ((SELECT plugin IS DISTINCT FROM 'pgoutput' FROM own), true, $1::text,"
    "  'is a replication slot of another program', 'drop it, or rename the connector'),"
    " ((SELECT wal_status = 'lost' FROM own), false, $1::text,"
    "  'is invalidated, so the source will read all tables again', 'raise max_slot_wal_keep_size')"
    ") v (found, problem, subject, words, remedy) WHERE found "
    "UNION ALL SELECT false, slot_name::text, 'is the slot of a source that is not running, and '"
    " || 'holds WAL', 'start that source, or drop the slot with pg_drop_replication_slot()' "
    "FROM pg_replication_slots WHERE slot_name LIKE 'meshsync%' AND slot_name <> $1 AND NOT active";

/* The publication has this effect whether or not the source captures the table. */
static const char identity_findings_sql[] =
    "SELECT true, l.oid::regclass, 'refuses the application''s UPDATE and DELETE, because ' || why,"
    " 'change its key or REPLICA IDENTITY, or the publication; exclude_tables does not help' "
    "FROM pg_publication p, pg_get_publication_tables($1) t, pg_class l,"
    " LATERAL (SELECT (SELECT to_jsonb(r) FROM pg_publication_rel r WHERE prpubid = p.oid"
    "   AND prrelid = t.relid) AS listed, ARRAY(SELECT r.attnum FROM pg_attribute a"
    "  JOIN pg_attribute r ON r.attrelid = t.relid AND r.attname = a.attname"
    "  WHERE a.attrelid = l.oid AND a.attnum > 0 AND (l.relreplident = 'f' OR EXISTS (SELECT"
    "   FROM pg_index WHERE indrelid = l.oid AND indimmediate AND CASE l.relreplident"
    "   WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END"
    "   AND a.attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1])))) AS key) k,"
    " LATERAL (SELECT CASE WHEN key = '{}' THEN 'it is published without a replica identity'"
    "  WHEN listed->>'prattrs' IS NOT NULL AND (l.relreplident = 'f' OR NOT key <@ ARRAY("
    "   SELECT m[1]::int2 FROM regexp_matches(listed->>'prattrs', '\\d+', 'g') m))"
    "  THEN 'its column list does not cover its replica identity'"
    "  WHEN NOT key @> ARRAY(SELECT m[1]::int2"
    "   FROM regexp_matches(listed->>'prqual', ':varattno (\\d+)', 'g') m)"
    "  THEN 'its row filter uses columns outside its replica identity' END AS why) w "
    "WHERE pubname = $1 AND l.relkind = 'r' AND why IS NOT NULL AND l.oid = ANY (ARRAY("
    " WITH RECURSIVE tree (id) AS (SELECT t.relid UNION ALL SELECT inhrelid FROM tree"
    " JOIN pg_inherits ON inhparent = id JOIN pg_class c ON c.oid = id AND c.relkind = 'p')"
    " TABLE tree))";

static bool could_be_synchronous(struct pg_source *source)
{
    PGresult *result = pg_query(source->sql, synchronous_sql, NULL, NULL);
    const bool found = PQntuples(result) > 0;
    PQclear(result);
    return found;
}

void pg_refuse_synchronous(struct pg_source *source)
{
    if (could_be_synchronous(source)) {
        driver_fail(DRIVER_RETRY,
                    "synchronous_standby_names " SYNCHRONOUS_TEXT "; " SYNCHRONOUS_REMEDY);
    }
}

static void inspect_query(struct pg_source *source, const char *sql, const char *parameter)
{
    PGresult *result = pg_query(source->sql, sql, parameter, NULL);
    for (int row = 0; row < PQntuples(result); row++) {
        driver_finding(source->driver, pg_is_true(result, row, 0) ? DRIVER_PROBLEM : DRIVER_WARNING,
                       PQgetvalue(result, row, 1), PQgetvalue(result, row, 3), "%s",
                       PQgetvalue(result, row, 2));
    }
    PQclear(result);
}

void pg_inspect_server(struct pg_source *source)
{
    PGresult *running =
        pg_query(source->sql, "SELECT FROM pg_replication_slots WHERE active AND slot_name = $1",
                 source->slot, NULL);
    if (PQstatus(source->stream) != CONNECTION_OK) { /* The source may have the last WAL sender. */
        driver_finding(source->driver, PQntuples(running) > 0 ? DRIVER_WARNING : DRIVER_PROBLEM,
                       "replication connection",
                       "connect without a pooler, as a role with REPLICATION, and leave one of "
                       "max_wal_senders free",
                       "%s", pg_error(source->stream, NULL));
    }
    PQclear(running);
    if (could_be_synchronous(source)) {
        driver_finding(source->driver, DRIVER_PROBLEM, "synchronous_standby_names",
                       SYNCHRONOUS_REMEDY, SYNCHRONOUS_TEXT);
    }
    inspect_query(source, server_findings_sql, source->slot);
}

/* The remedy follows the last semicolon. */
static void inspect_trouble(struct pg_source *source, enum driver_finding kind, const char *subject,
                            const char *trouble)
{
    const char *end = strrchr(trouble, ';');
    driver_finding(source->driver, kind, subject,
                   end != NULL ? end + strspn(end, "; ") : "run the check again", "%.*s",
                   (int)(end != NULL ? (size_t)(end - trouble) : strlen(trouble)), trouble);
}

void pg_inspect_tables(struct pg_source *source)
{
    struct driver *driver = source->driver;
    if (source->unmatched.len > 0) {
        driver_finding(driver, DRIVER_PROBLEM, "exclude_tables", PG_UNMATCHED_REMEDY, PG_UNMATCHED,
                       text_str(&source->unmatched));
    }
    if (source->orphans.len > 0) {
        driver_finding(driver, DRIVER_WARNING, "publication", PG_ORPHANS_REMEDY, PG_ORPHANS,
                       text_str(&source->orphans));
    }
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        const char *name = at->table.name;
        if (at->status == PG_EXCLUDED) {
            driver_finding(driver, DRIVER_EXCLUDE, name, NULL, "%s", text_str(&at->trouble));
        } else if (at->status == PG_UNFIT) {
            inspect_trouble(source, DRIVER_PROBLEM, name, text_str(&at->trouble));
        } else if (!pg_refresh_open(source, source->sql, at)) {
            inspect_trouble(source, at->progress.refused ? DRIVER_PROBLEM : DRIVER_UNKNOWN, name,
                            at->progress.failure);
        } else {
            const bool filtered = strcmp(at->filter, "true") != 0;
            driver_finding(driver, DRIVER_COPY, text_str(&at->collection), NULL,
                           "from %s, which has about %" PRId64 " rows: %s%s%s", name, at->estimate,
                           text_str(&at->select_list), filtered ? " where " : "",
                           filtered ? at->filter : "");
        }
        if (at->status >= PG_STALE && *at->omitted != '\0') {
            driver_finding(driver, DRIVER_EXCLUDE, name, NULL,
                           "has columns that are not published: %s", at->omitted);
        }
    }
    driver_flush(driver);
    inspect_query(source, identity_findings_sql, source->publication);
}
