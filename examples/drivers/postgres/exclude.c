/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which tables are excluded. A pattern follows each table that it has matched: by oid, and,
 * because a restored dump has other oids, by its latest name. Members of the space can read this
 * memory, so it consists of hashes.
 */
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>

#include "drivers/postgres/source.h"

enum { L_OID, L_NAME, L_ABOVE_OID, L_ABOVE_NAME, L_ABOVE_PARTITIONED, L_SUSPECTED };

/* Pairs each table of the database with itself and with each of its ancestors. The server keeps no
 * record of a former parent. But DETACH PARTITION updates every column, so such a table is
 * suspected to stem from each partitioned table with the same columns. */
static const char lineage_sql[] =
    "WITH RECURSIVE named AS (SELECT c.oid, nspname || '.' || relname AS name, relkind"
    "  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace"
    "  WHERE relkind IN ('r', 'p', 'f') AND relpersistence <> 't' AND c.oid >= 16384),"
    " shapes AS MATERIALIZED (SELECT c.oid, relkind, shape, updated AND NOT relispartition AS loose"
    "  FROM pg_class c JOIN pg_attribute s ON s.attrelid = c.oid AND s.attnum = -1, LATERAL (SELECT"
    "   array_agg((u.attname, u.atttypid)::text ORDER BY u.attname) AS shape,"
    "   NOT bool_or(u.xmin = s.xmin AND u.cmin = s.cmin) AS updated"
    "   FROM pg_attribute u WHERE u.attrelid = c.oid AND u.attnum > 0 AND NOT u.attisdropped) a"
    "  WHERE c.oid >= 16384 AND (relkind = 'p' OR relkind = 'r' AND NOT relispartition)),"
    " links (child, parent, weak) AS MATERIALIZED (SELECT inhrelid, inhparent, false"
    "  FROM pg_inherits UNION ALL SELECT c.oid, p.oid, true FROM shapes c JOIN shapes p"
    "  ON c.loose AND p.relkind = 'p' AND c.oid <> p.oid AND c.shape = p.shape),"
    " up (id, name, above, suspected) AS (SELECT oid, name, oid, false FROM named UNION"
    "  SELECT id, name, parent, suspected OR weak FROM up JOIN links ON child = above) "
    "SELECT id, up.name, above, a.name, a.relkind = 'p', suspected FROM up"
    " JOIN named a ON a.oid = above "
    "ORDER BY id, above";

bool pg_next_pattern(const char **list, const char *separators, struct text *pattern)
{
    const char *at = *list + strspn(*list, ", \t");
    pattern->len = 0;
    for (bool quoted = false; *at != '\0' && (quoted || strchr(separators, *at) == NULL); at++) {
        quoted = *at == '"' ? !quoted && strchr(at + 1, '"') != NULL : quoted;
        text_add(pattern, at, 1);
    }
    while (pattern->len > 0 && strchr(" \t", pattern->data[pattern->len - 1]) != NULL) {
        pattern->len--;
    }
    *list = at;
    return pattern->len > 0;
}

/* `name` has its schema, which a pattern may omit if it is "public". */
static bool exclude_fits(const char *pattern, const char *name)
{
    return fnmatch(pattern, strncmp(name, "public.", 7) == 0 ? name + 7 : name, 0) == 0 ||
           (strchr(pattern, '.') != NULL && fnmatch(pattern, name, 0) == 0);
}

/* Also reads double quotes as SQL does. */
static bool exclude_matches(const char *pattern, const char *name)
{
    static struct text unquoted;
    bool quoted = false;
    unquoted.len = 0;
    for (const char *at = strchr(pattern, '"') != NULL ? pattern : ""; *at != '\0'; at++) {
        if (*at == '"' && !(quoted && at[1] == '"')) {
            quoted = !quoted;
        } else {
            at += *at == '"';
            text_add(&unquoted, "\\", quoted);
            text_add(&unquoted, at, 1);
        }
    }
    return exclude_fits(pattern, name) || exclude_fits(text_str(&unquoted), name);
}

/* Both return a key of the memory, valid until the next call. */
static const char *exclude_key(const char *text)
{
    static char key[17];
    (void)snprintf(key, sizeof key, "%" PRIx64, pg_hash(span_of(text)));
    return key;
}

static const char *exclude_oid_key(const struct pg_source *source, const char *oid)
{
    char text[128];
    (void)snprintf(text, sizeof text, "%s/%s/%s", source->system, source->slot, oid);
    return exclude_key(text);
}

/* A suspicion does not exclude a table that is older than the pattern, or is captured already. */
static bool exclude_spares(struct pg_source *source, const json_t *before, json_t *now,
                           const char *oid)
{
    char key[24];
    (void)snprintf(key, sizeof key, "-%s", exclude_oid_key(source, oid));
    const bool spared = before == NULL || json_object_get(before, key) != NULL ||
                        json_object_get(source->known, oid) != NULL;
    if (spared) {
        (void)pg_json_set(now, key, json_true());
    }
    return spared;
}

/* Returns whether the pattern matches a table, or has ever done so. */
static bool exclude_apply(struct pg_source *source, const PGresult *tables, const json_t *memory,
                          const char *pattern, json_t *by_name)
{
    const json_t *before = json_object_get(memory, exclude_key(pattern));
    json_t *now = before != NULL ? pg_json_child(source->followed, exclude_key(pattern)) : NULL;
    for (int row = 0; row < PQntuples(tables); row++) {
        const char *oid = PQgetvalue(tables, row, L_OID);
        const char *above = PQgetvalue(tables, row, L_ABOVE_NAME);
        const char *above_oid = PQgetvalue(tables, row, L_ABOVE_OID);
        const bool suspected = pg_is_true(tables, row, L_SUSPECTED);
        const bool named = exclude_matches(pattern, above);
        if (!named && json_object_get(before, exclude_key(above)) == NULL &&
            json_object_get(before, exclude_oid_key(source, above_oid)) == NULL) {
            continue;
        }
        now = now != NULL ? now : pg_json_child(source->followed, exclude_key(pattern));
        if (suspected && exclude_spares(source, before, now, oid)) {
            continue;
        }
        if (named && !suspected) {
            (void)pg_json_set(by_name, oid, json_true());
        }
        (void)pg_json_set(now, exclude_oid_key(source, oid), json_true());
        (void)pg_json_set(now, exclude_key(PQgetvalue(tables, row, L_NAME)), json_true());
        (void)pg_json_set(source->excluded, oid, json_string_nocheck(pattern));
    }
    /* The tables may be missing only until a dump is restored. */
    if (before != NULL && json_object_size(now) == 0) {
        (void)pg_json_set(source->followed, exclude_key(pattern), json_deep_copy(before));
    }
    return now != NULL;
}

/* Spaces separate patterns too, unless the text between two commas matches as a whole. */
static void exclude_list(struct pg_source *source, const PGresult *tables, const json_t *memory,
                         bool required, json_t *by_name)
{
    const char *list = required ? source->exclude_tables : source->exclude_if_present;
    struct text item = {0};
    struct text word = {0};
    while (pg_next_pattern(&list, ",", &item)) {
        const char *rest = text_str(&item);
        const bool whole = exclude_apply(source, tables, memory, rest, by_name);
        while (pg_next_pattern(&rest, " \t", &word)) {
            const bool counts =
                !whole || (word.len < item.len &&
                           json_object_get(memory, exclude_key(text_str(&word))) != NULL);
            if (counts && !exclude_apply(source, tables, memory, text_str(&word), by_name) &&
                required) {
                text_printf(&source->unmatched, "%s\"%s\"", source->unmatched.len > 0 ? ", " : "",
                            text_str(&word));
            }
        }
    }
    text_fini(&item);
    text_fini(&word);
}

void pg_exclude_load(struct pg_source *source)
{
    const bool any = *source->exclude_tables != '\0' || *source->exclude_if_present != '\0';
    PGresult *tables = any ? pg_query(source->sql, lineage_sql, NULL, NULL) : NULL;
    json_t *memory = source->followed;
    json_t *by_name = pg_json(json_object());
    source->followed = pg_json(json_object());
    (void)json_object_clear(source->excluded);
    source->unmatched.len = source->renamed.len = 0;
    exclude_list(source, tables, memory, true, by_name);
    exclude_list(source, tables, memory, false, by_name);
    for (int row = 0; row < PQntuples(tables); row++) {
        const char *oid = PQgetvalue(tables, row, L_OID);
        const char *above = PQgetvalue(tables, row, L_ABOVE_OID);
        if (pg_is_true(tables, row, L_SUSPECTED) ||
            !json_is_string(json_object_get(source->excluded, oid))) {
            continue;
        }
        if (pg_is_true(tables, row, L_ABOVE_PARTITIONED) &&
            json_object_get(source->excluded, above) == NULL) {
            (void)pg_json_set(source->excluded, above, json_false());
        }
        if (strcmp(oid, above) == 0 && json_object_get(by_name, oid) == NULL) {
            text_printf(&source->renamed, "%s%s", source->renamed.len > 0 ? ", " : "",
                        PQgetvalue(tables, row, L_NAME));
        }
    }
    json_decref(memory);
    json_decref(by_name);
    PQclear(tables);
}

static bool exclude_follow(struct pg_source *source, const char *pattern, const char *name,
                           const char *oid)
{
    if (!exclude_matches(pattern, name)) {
        return false;
    }
    json_t *tables = pg_json_child(source->followed, exclude_key(pattern));
    (void)pg_json_set(tables, exclude_oid_key(source, oid), json_true());
    source->catalog_hash = 0;
    source->changed = true;
    return true;
}

bool pg_exclude_relation(struct pg_source *source, const struct pg_message *message)
{
    const char *lists[] = {source->exclude_tables, source->exclude_if_present};
    struct text name = {0};
    struct text item = {0};
    struct text word = {0};
    char oid[16];
    (void)snprintf(oid, sizeof oid, "%" PRIu32, message->relation);
    text_printf(&name, "%s.%s", message->schema.data, message->name.data);
    bool found = json_is_string(json_object_get(source->excluded, oid));
    for (size_t i = 0; i < 2; i++) {
        while (!found && pg_next_pattern(&lists[i], ",", &item)) {
            const char *rest = text_str(&item);
            const bool whole = json_object_get(source->followed, exclude_key(rest)) != NULL;
            found = exclude_follow(source, rest, text_str(&name), oid);
            while (!found && !whole && pg_next_pattern(&rest, " \t", &word)) {
                found = exclude_follow(source, text_str(&word), text_str(&name), oid);
            }
        }
    }
    text_fini(&name);
    text_fini(&item);
    text_fini(&word);
    return found;
}
