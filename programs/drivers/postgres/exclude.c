/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which tables are excluded. A pattern follows each table that it has matched: by oid, and,
 * because a restored dump has other oids, by its latest name. Members of the space can read this
 * memory, so it has hashes in place of names.
 */
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>

#include "drivers/postgres/source.h"

enum { L_OID, L_NAME, L_ABOVE_OID, L_ABOVE_NAME, L_ABOVE_PARTITIONED };

/* Pairs each table of the database with itself and with each of its ancestors. The work tables of
 * pg_repack count as children of the table whose rows they hold. */
static const char lineage_sql[] =
    "WITH RECURSIVE named AS (SELECT c.oid, nspname || '.' || relname AS name, relkind"
    "  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace"
    "  WHERE relkind IN ('r', 'p', 'f') AND relpersistence <> 't' AND c.oid >= 16384),"
    " link (below, parent) AS (SELECT inhrelid, inhparent FROM pg_inherits UNION ALL"
    "  SELECT w.oid, t.oid FROM named w JOIN named t"
    "  ON t.oid::text = substring(w.name FROM '^repack[.](?:log|table)_([0-9]+)$')),"
    " up (id, name, above) AS (SELECT oid, name, oid FROM named UNION"
    "  SELECT id, name, parent FROM up JOIN link ON below = above) "
    "SELECT id, up.name, above, a.name, a.relkind = 'p' FROM up JOIN named a ON a.oid = above "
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
        const bool named = exclude_matches(pattern, above);
        if (!named && json_object_get(before, exclude_key(above)) == NULL &&
            json_object_get(before, exclude_oid_key(source, above_oid)) == NULL) {
            continue;
        }
        now = now != NULL ? now : pg_json_child(source->followed, exclude_key(pattern));
        if (named) {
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

/* ---- Tables of unknown origin ----
 * A table can join and leave an excluded parent between two checks, and neither the catalog nor the
 * stream names a former parent. But leaving updates each inherited column in pg_attribute. A column
 * that is unchanged since the table's creation, or since the last check, thus clears the table,
 * unless the other columns are those of an excluded table. */

enum {
    O_OID,
    O_NAME,
    O_PARENT_KIND,
    O_CHILD,
    O_ANY_ORIGINAL,
    O_ALL_ORIGINAL,
    O_AT_ONCE,
    O_STAMPS,
    O_COLUMNS,
    O_SHAPE
};

/* CREATE TABLE writes the system columns, and stores the defaults one command later. */
static const char origin_sql[] =
    "SELECT c.oid, nspname || '.' || relname,"
    " CASE WHEN relkind = 'p' THEN 'partitions' WHEN relhassubclass THEN 'heirs' END,"
    " c.oid IN (SELECT inhrelid FROM pg_inherits), a.*"
    " FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace"
    " JOIN pg_attribute s ON s.attrelid = c.oid AND s.attnum = -1, LATERAL (SELECT"
    "  bool_or(original), bool_and(original), bool_and(u.xmin = s.xmin),"
    "  jsonb_object_agg(u.xmin::text, 1),"
    "  jsonb_object_agg(hash, CASE WHEN NOT original THEN u.xmin::text END),"
    "  jsonb_agg(hash ORDER BY hash) FROM pg_attribute u,"
    "  LATERAL (SELECT left(md5(u.attname), 8) AS hash, u.xmin = s.xmin AND"
    "   u.cmin::text::int8 - s.cmin::text::int8 IN (0, 1) AS original) o"
    "  WHERE u.attrelid = c.oid AND u.attnum > 0 AND NOT u.attisdropped HAVING count(*) > 0) a"
    " WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384";

/* Whether the columns that were updated since `last` include all those of one of the shapes. */
static bool origin_fits(const PGresult *origins, int row, const json_t *last, json_t *shapes)
{
    json_t *columns = pg_json(json_loads(PQgetvalue(origins, row, O_COLUMNS), 0, NULL));
    bool fits = false;
    for (void *at = json_object_iter(shapes); at != NULL && !fits;
         at = json_object_iter_next(shapes, at)) {
        const json_t *shape = json_object_iter_value(at);
        fits = true;
        for (size_t i = 0; fits && i < json_array_size(shape); i++) {
            const char *name = json_string_value(json_array_get(shape, i));
            const char *stamp = json_string_value(json_object_get(columns, name));
            fits = stamp != NULL && json_object_get(last, stamp) == NULL;
        }
    }
    json_decref(columns);
    return fits;
}

/* `last` has the columns' stamps at the last check, and "child" if the table had a parent then.
 * `shapes` has the columns of each excluded table. */
static bool origin_is_clear(const struct pg_source *source, const PGresult *origins, int row,
                            const json_t *last, json_t *stamps, json_t *shapes)
{
    const json_t *kinds = json_object_get(source->followed, "parents");
    const char *oid = PQgetvalue(origins, row, O_OID);
    const bool seen =
        last != NULL || json_object_get(source->known, oid) != NULL ||
        (source->count > 0 && pg_catalog_find(source, (uint32_t)strtoul(oid, NULL, 10)) != NULL);
    const bool child = pg_is_true(origins, row, O_CHILD);
    /* Routine maintenance attaches and detaches partitions, which updates all their columns. */
    if (child || json_object_get(last, "child") != NULL) {
        return (child && pg_is_true(origins, row, O_AT_ONCE)) ||
               !origin_fits(origins, row, last, json_object_get(source->followed, "shapes"));
    }
    if (origin_fits(origins, row, last, shapes)) {
        return false;
    }
    /* Unlike a partition, an inheritance child can have columns of its own. */
    const bool strict = !seen && json_object_get(kinds, "heirs") != NULL;
    for (void *at = json_object_iter(stamps); at != NULL; at = json_object_iter_next(stamps, at)) {
        if (json_object_get(last, json_object_iter_key(at)) != NULL) {
            return true;
        }
    }
    return pg_is_true(origins, row, strict ? O_ALL_ORIGINAL : O_ANY_ORIGINAL) ||
           (seen && json_object_size(kinds) == 0);
}

static json_t *origin_recall(struct pg_source *source, const json_t *memory, const char *key)
{
    json_t *now = pg_json_child(source->followed, key);
    json_t *earlier = json_object_get(memory, key);
    return pg_json(earlier == NULL || json_object_update(now, earlier) == 0 ? now : NULL);
}

/* Returns the shapes of the excluded tables. Remembers those of parents, which may be dropped. */
static json_t *origin_shapes(struct pg_source *source, const PGresult *origins,
                             const json_t *memory)
{
    json_t *kinds = origin_recall(source, memory, "parents");
    json_t *of_parents = origin_recall(source, memory, "shapes");
    json_t *shapes = pg_json(json_copy(of_parents));
    for (int row = 0; row < PQntuples(origins); row++) {
        if (!json_is_string(json_object_get(source->excluded, PQgetvalue(origins, row, O_OID)))) {
            continue;
        }
        const char *text = PQgetvalue(origins, row, O_SHAPE);
        json_t *shape = pg_json_set(shapes, exclude_key(text), json_loads(text, 0, NULL));
        if (PQgetisnull(origins, row, O_PARENT_KIND) == 0) {
            (void)pg_json_set(kinds, PQgetvalue(origins, row, O_PARENT_KIND), json_true());
            (void)pg_json_set(of_parents, exclude_key(text), json_incref(shape));
        }
    }
    return shapes;
}

/* Returns the oids of the tables in allow_tables, and of those below them. */
static json_t *origin_allowed(const struct pg_source *source, const PGresult *tables)
{
    json_t *allowed = pg_json(json_object());
    struct text pattern = {0};
    for (const char *list = source->allow_tables; pg_next_pattern(&list, ", \t", &pattern);) {
        for (int row = 0; row < PQntuples(tables); row++) {
            if (exclude_matches(text_str(&pattern), PQgetvalue(tables, row, L_ABOVE_NAME))) {
                (void)pg_json_set(allowed, PQgetvalue(tables, row, L_OID), json_true());
            }
        }
    }
    text_fini(&pattern);
    return allowed;
}

/* Extends the doubt to the tables below, and then to those that may publish their rows. */
static void origin_spread(struct pg_source *source, const PGresult *tables)
{
    json_t *held = pg_json_child(source->followed, "doubted");
    for (int row = 0; row < PQntuples(tables); row++) {
        const char *oid = PQgetvalue(tables, row, L_OID);
        json_t *cause = json_object_get(source->doubted, PQgetvalue(tables, row, L_ABOVE_OID));
        if (cause != NULL) {
            (void)pg_json_set(source->doubted, oid, json_incref(cause));
            (void)pg_json_set(held, exclude_oid_key(source, oid), json_true());
            (void)pg_json_set(held, exclude_key(PQgetvalue(tables, row, L_NAME)), json_true());
        }
    }
    for (int row = 0; row < PQntuples(tables); row++) {
        json_t *cause = json_object_get(source->doubted, PQgetvalue(tables, row, L_OID));
        if (cause != NULL && pg_is_true(tables, row, L_ABOVE_PARTITIONED)) {
            (void)pg_json_set(source->doubted, PQgetvalue(tables, row, L_ABOVE_OID),
                              json_incref(cause));
        }
    }
}

/* The first check of a database clears its tables, because they are older than the exclusions. */
static void origin_load(struct pg_source *source, const PGresult *tables, const json_t *memory)
{
    PGresult *origins = pg_query(source->sql, origin_sql, NULL, NULL);
    const json_t *held = json_object_get(memory, "doubted");
    const json_t *before = json_object_get(memory, exclude_oid_key(source, "cleared"));
    json_t *cleared = pg_json_child(source->followed, exclude_oid_key(source, "cleared"));
    json_t *allowed = origin_allowed(source, tables);
    json_t *shapes = origin_shapes(source, origins, memory);
    for (int row = 0; row < PQntuples(origins); row++) {
        const char *oid = PQgetvalue(origins, row, O_OID);
        const char *name = PQgetvalue(origins, row, O_NAME);
        json_t *stamps = pg_json(json_loads(PQgetvalue(origins, row, O_STAMPS), 0, NULL));
        const bool decided = json_object_get(allowed, oid) != NULL ||
                             json_is_string(json_object_get(source->excluded, oid));
        const bool doubted =
            json_object_get(held, exclude_key(name)) != NULL ||
            json_object_get(held, exclude_oid_key(source, oid)) != NULL ||
            (before != NULL &&
             !origin_is_clear(source, origins, row, json_object_get(before, oid), stamps, shapes));
        if (doubted && !decided) {
            (void)pg_json_set(source->doubted, oid, json_string_nocheck(name));
        } else if (pg_is_true(origins, row, O_CHILD)) {
            (void)pg_json_set(stamps, "child", json_true());
            (void)pg_json_set(cleared, oid, json_incref(stamps));
        } else if (!pg_is_true(origins, row, O_ALL_ORIGINAL)) {
            (void)pg_json_set(cleared, oid, json_incref(stamps));
        }
        json_decref(stamps);
    }
    origin_spread(source, tables);
    json_decref(allowed);
    json_decref(shapes);
    PQclear(origins);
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
        if (!json_is_string(json_object_get(source->excluded, oid))) {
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
    (void)json_object_clear(source->doubted);
    if (any) {
        origin_load(source, tables, memory);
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
