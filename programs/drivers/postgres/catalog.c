/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables of a publication, and chooses their collections, keys and column types. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/internal_collections.h"
#include "drivers/postgres/source.h"

enum { COLLECTION_BYTES_MAX = 64, DECIMAL_DIGITS_MAX = 38, LIST_LEVELS_MAX = 3 };

enum field {
    F_OID,
    F_SQL_NAME,
    F_NAME,
    F_PARTITIONED,
    F_FILTER,
    F_KEY_COUNT,
    F_DEFERRABLE,
    F_IDENTITIES,
    F_COLUMN,
    F_TYPE_OID,
    F_KEY_INDEX,
    F_BASE_TYPE,
    F_MODIFIER,
    F_DIMENSIONS,
    F_OF_SINK,
    F_NUMBER,
    F_FILES,
    F_MEMBERSHIP,
    F_LABELS,
    F_COMPOSITE,
    F_VECTOR, /* The fingerprint ends before this field. */
    F_INTERNAL,
    F_ATTRIBUTES,
    F_OMITTED,
    F_CHANGED_BY,
    F_PARTS,
    F_LISTED,
    F_ROUTE,
    F_ESTIMATE
};

/* The query has one row for each published column. Some fields only reveal changes for which the
 * server sends no rows: a rewritten table, an attached or truncated partition, a table that left
 * the publication for a while, and a renamed enum label. to_jsonb() reads the fields that servers
 * before version 15 lack, and pg_partition_tree() is avoided because it takes locks.
 *
 * All rows of a table that was created as a partition are in the stream. ATTACH PARTITION updates
 * the table's columns, so they then stem from another command than its system columns. */
static const char tables_sql[] =
    "WITH tables AS MATERIALIZED (SELECT c.oid, c.oid::regclass::text AS sql_name,"
    "  concat(nullif(n.nspname, 'public') || '.', c.relname) AS name, c.relkind,"
    "  obj_description(coalesce(pg_partition_root(c.oid), c.oid), 'pg_class') ~ $2 AS of_sink,"
    "  c.relname LIKE 'meshsync~%%' AS internal, c.xmin AS changed_by, md5(ARRAY(SELECT xmin"
    "   FROM pg_attribute WHERE attrelid = c.oid ORDER BY attnum)::text) AS attributes,"
    "  (SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum) FROM pg_attribute"
    "   WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND (attgenerated <> '' AND"
    "   current_setting('server_version_num')::int < 180000"
    "   OR NOT to_jsonb(t)->'attnames' ? attname)) AS omitted,"
    "  EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = c.oid) AS listed,"
    "  md5(ARRAY(SELECT concat((SELECT min(xmin::text) FROM pg_inherits WHERE inhrelid = id AND"
    "   c.relispartition), ' ', (SELECT min(xmin::text) FROM pg_depend WHERE objid = id AND"
    "   classid = 'pg_class'::regclass AND refclassid = 'pg_namespace'::regclass))"
    "   FROM unnest(c.oid || ARRAY(SELECT pg_partition_ancestors(c.oid)::oid)) id"
    "   WHERE NOT p.puballtables ORDER BY id)::text) AS route,"
    "  to_jsonb(t) AS published, i.indnkeyatts, NOT i.indimmediate AS deferred,"
    "  (i.indkey::int2[])[0:i.indnkeyatts - 1] AS key, leaves.*, md5(concat(p.oid, ' ', p.xmin,"
    "   ARRAY(SELECT r.oid FROM pg_publication_rel r WHERE r.prpubid = p.oid AND r.prrelid ="
    "    ANY (c.oid || ARRAY(SELECT pg_partition_ancestors(c.oid)::oid)) ORDER BY 1), %s)) AS "
    "membership"
    " FROM pg_publication p JOIN %s t USING (pubname)"
    " JOIN pg_namespace n ON n.nspname = t.schemaname"
    " JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename"
    " LEFT JOIN pg_index i ON i.indrelid = c.oid AND CASE WHEN c.relreplident = 'i'"
    "  AND c.relkind = 'r' THEN i.indisreplident ELSE i.indisprimary END,"
    " LATERAL (SELECT string_agg(DISTINCT CASE WHEN l.relkind = 'r' AND l.relpersistence = 'p'"
    "   THEN l.relreplident::text ELSE 'x' END, '') FILTER (WHERE l.relkind <> 'p') AS identities,"
    "  md5(string_agg(concat(nullif(l.relfilenode, 0), ' ', h.xmin), ',' ORDER BY l.oid)"
    "   FILTER (WHERE l.relkind <> 'p')) AS files,"
    "  sum(greatest(l.reltuples::int8, pg_stat_get_live_tuples(l.oid)))"
    "   FILTER (WHERE l.relkind <> 'p') AS estimate,"
    "  jsonb_object_agg(l.oid, ARRAY[concat(l.relfilenode, ' ', h.xmin),"
    "   CASE WHEN l.relfilenode NOT IN (0, l.oid) THEN 'other' WHEN EXISTS (SELECT"
    "    FROM pg_attribute s, pg_attribute u WHERE s.attrelid = l.oid AND s.attnum = -1"
    "    AND u.attrelid = l.oid AND NOT u.attislocal AND u.xmin = s.xmin AND u.cmin = s.cmin)"
    "   THEN 'created' WHEN l.relkind = 'r' THEN 'attached' ELSE 'other' END]) AS parts"
    "  FROM pg_class l LEFT JOIN pg_inherits h ON l.relispartition AND h.inhrelid = l.oid"
    "  WHERE l.oid = ANY (ARRAY(WITH RECURSIVE tree (id) AS (SELECT c.oid UNION ALL SELECT inhrelid"
    "   FROM tree JOIN pg_inherits ON inhparent = id AND c.relkind = 'p') TABLE tree))) leaves"
    " WHERE p.pubname = $1) ";
static const char columns_sql[] =
    "SELECT t.oid, sql_name, name, relkind = 'p', published->>'rowfilter', indnkeyatts, deferred,"
    " identities, attname, atttypid, array_position(key, attnum),"
    " CASE WHEN y.typnamespace = 'pg_catalog'::regnamespace THEN y.typname END, base.modifier,"
    " CASE WHEN base.is_item AND y.typdelim = ',' THEN greatest(base.dimensions, 1) ELSE 0 END,"
    " of_sink IS TRUE, attnum, files, membership,"
    " md5(ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = y.oid ORDER BY oid)::text),"
    " ARRAY(SELECT f.atttypid FROM pg_attribute f WHERE f.attrelid = y.typrelid ORDER BY f.attnum),"
    " (SELECT y.typname FROM pg_proc WHERE oid = y.typoutput AND probin ~ '(^|/)vector$'),"
    " internal, attributes, omitted, changed_by,"
    " CASE WHEN row_number() OVER (PARTITION BY t.oid ORDER BY attnum) = 1 THEN parts END,"
    " listed, CASE WHEN NOT listed THEN route END, estimate "
    "FROM tables t LEFT JOIN pg_attribute a ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped"
    " AND (attgenerated = '' OR current_setting('server_version_num')::int >= 180000)"
    " AND coalesce(published->'attnames' ? attname, true) "
    "LEFT JOIN LATERAL (WITH RECURSIVE walk (step, oid, modifier, dimensions, is_item) AS ("
    "  SELECT 0, atttypid, atttypmod, attndims::int, false UNION ALL"
    "  SELECT step + 1, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END,"
    "   greatest(modifier, typtypmod), CASE WHEN is_item THEN dimensions"
    "   ELSE greatest(dimensions, typndims) END, is_item OR typtype <> 'd'"
    "  FROM walk JOIN pg_type USING (oid)"
    "  WHERE typtype = 'd' OR (typoutput = 'array_out'::regproc AND NOT is_item))"
    " SELECT * FROM walk ORDER BY step DESC LIMIT 1) base ON true "
    "LEFT JOIN pg_type y ON y.oid = base.oid ORDER BY t.oid, attnum";

/* The rows of pg_publication_tables of versions 16 to 18, where that view locks every table. */
static const char published_sql[] =
    "(SELECT pubname, nspname AS schemaname, c.relname AS tablename,"
    "  ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0"
    "   AND NOT attisdropped AND coalesce(attnum = ANY (r.prattrs::int2[]),"
    "   attgenerated::text IN ('', to_jsonb(p)->>'pubgencols')) ORDER BY attnum) AS attnames,"
    "  pg_get_expr(r.prqual, r.prrelid) AS rowfilter"
    " FROM pg_publication p CROSS JOIN pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace"
    " LEFT JOIN pg_publication_rel r ON r.prpubid = p.oid AND r.prrelid = c.oid AND"
    "  (p.oid, n.oid) NOT IN (SELECT pnpubid, pnnspid FROM pg_publication_namespace)"
    " WHERE pubname = $1 AND c.relkind IN ('r', 'p', 'f') AND c.oid >= 16384 AND (SELECT CASE"
    "  WHEN pubviaroot THEN bool_and(a.oid = c.oid)"
    "  ELSE c.relkind <> 'p' AND bool_or(a.oid = c.oid OR NOT puballtables) END FROM pg_class a"
    "  WHERE a.oid = ANY (c.oid || ARRAY(SELECT pg_partition_ancestors(c.oid)::oid))"
    "  AND a.relkind <> 'f' AND a.relpersistence = 'p' AND (puballtables"
    "   OR (p.oid, a.oid) IN (SELECT prpubid, prrelid FROM pg_publication_rel)"
    "   OR (p.oid, a.relnamespace) IN (SELECT pnpubid, pnnspid FROM pg_publication_namespace)))"
    " OFFSET 0)";

static const struct {
    const char *base, *type;
    enum pg_form form;
} types[] = {{"bool", "bool", PG_BOOL},           {"int2", "i2", PG_INTEGER},
             {"int4", "i4", PG_INTEGER},          {"int8", "i8", PG_INTEGER},
             {"oid", "i8", PG_INTEGER},           {"float4", "f4", PG_FLOAT},
             {"float8", "f8", PG_FLOAT},          {"bytea", "bytes", PG_BYTES},
             {"json", "json", PG_JSON},           {"jsonb", "json", PG_JSON},
             {"date", "date", PG_DATE},           {"time", "time_of_day", PG_TEXT},
             {"timestamp", "time", PG_TIMESTAMP}, {"timestamptz", "time", PG_TIMESTAMP}};

bool pg_list_matches(const char *list, const char *name)
{
    struct text pattern = {0};
    bool found = false;
    while (!found && pg_next_pattern(&list, ",", &pattern)) {
        found = fnmatch(text_str(&pattern), name, 0) == 0;
    }
    text_fini(&pattern);
    return found;
}

/* Hashes the fields before `end`, except those in the mask. Each row names its table and column, so
 * a fingerprint can combine these in any order. */
static uint64_t row_hash(const PGresult *catalog, int row, enum field end, unsigned except)
{
    struct text text = {0};
    for (int i = 0; i < (int)end; i++) {
        if ((except >> i & 1) == 0) {
            text_add(&text, PQgetvalue(catalog, row, i), (size_t)PQgetlength(catalog, row, i) + 1);
        }
    }
    const uint64_t hash = pg_hash(text_span(&text));
    text_fini(&text);
    return hash;
}

static uint64_t settings_hash(const struct pg_source *source)
{
    struct text text = {0};
    text_printf(&text, "%s\n%s\n%s\n%s", source->prefix, source->text_columns,
                source->float_columns, source->json_columns);
    const uint64_t hash = pg_hash(text_span(&text));
    text_fini(&text);
    return hash;
}

/* Returns NULL if a table is locked or was dropped meanwhile. */
static PGresult *catalog_read(struct pg_source *source)
{
    struct text text = {0};
    const int version = PQserverVersion(source->sql) / 10000;
    char mark[64];
    const char *const values[] = {source->publication, mark};
    (void)snprintf(mark, sizeof mark, PG_SINK_MARK, "[^ ]+", source->driver->space);
    text_printf(
        &text, tables_sql,
        version < 15
            ? "''"
            : "ARRAY(SELECT oid FROM pg_publication_namespace WHERE pnpubid = p.oid ORDER BY 1)",
        version >= 16 && version <= 18 ? published_sql : "pg_publication_tables");
    text_add_str(&text, columns_sql);
    PGresult *result = PQexecParams(source->sql, text_str(&text), 2, NULL, values, NULL, NULL, 0);
    text_fini(&text);
    /* A table that is dropped during the query causes an internal error where it is opened. */
    const char *function = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
    if (pg_state_is(result, "55P03") || (pg_state_is(result, "XX000") && function != NULL &&
                                         strcmp(function, "relation_open") == 0)) {
        PQclear(result);
        return NULL;
    }
    return pg_check(source->sql, result);
}

static const char *field(const struct pg_source *source, int row, enum field which)
{
    return PQgetvalue(source->catalog, row, (int)which);
}

static int64_t number(const struct pg_source *source, int row, enum field which)
{
    return strtoll(field(source, row, which), NULL, 10);
}

static bool is_listed(const struct pg_source *source, int row, const char *list)
{
    char name[1024];
    (void)snprintf(name, sizeof name, "%s.%s", field(source, row, F_NAME),
                   field(source, row, F_COLUMN));
    return pg_list_matches(list, name);
}

/* This is no failure, because dropping a column must not stop the source. */
static void warn_unmatched(const struct pg_source *source, const char *setting, const char *list)
{
    struct text item = {0};
    while (pg_next_pattern(&list, ",", &item)) {
        const char *pattern = text_str(&item);
        int row = 0;
        while (row < PQntuples(source->catalog) && !is_listed(source, row, pattern)) {
            row++;
        }
        if (row == PQntuples(source->catalog) && source->driver->inspect) {
            driver_finding(source->driver, DRIVER_WARNING, setting, "write TABLE.COLUMN",
                           "\"%s\" matches no published column", pattern);
        } else if (row == PQntuples(source->catalog)) {
            driver_log("%s: \"%s\" matches no published column; write TABLE.COLUMN", setting,
                       pattern);
        }
    }
    text_fini(&item);
}

/* Returns false if no decimal holds all values. The scale has 11 bits, and may be negative. */
static bool decimal_type(int64_t modifier, char type[24])
{
    const int precision = (int)((modifier - 4) / 65536);
    const int scale = (int)(((modifier - 4) & 0x7ff) ^ 1024) - 1024;
    const int digits = scale < 0 ? precision - scale : scale > precision ? scale : precision;
    return modifier >= 4 && digits <= DECIMAL_DIGITS_MAX &&
           snprintf(type, 24, "decimal(%d,%d)", digits, scale < 0 ? 0 : scale) > 0;
}

static int list_levels(const char *type)
{
    int levels = 0;
    for (; levels < LIST_LEVELS_MAX && strncmp(type, "list[", 5) == 0; type += 5) {
        levels++;
    }
    return levels;
}

/* Returns PG_TEXT if the column holds no vectors, or if they stay text. */
static enum pg_form vector_type(const struct pg_source *source, int row, char type[24])
{
    const char *name = field(source, row, F_VECTOR);
    const char *item = strcmp(name, "halfvec") == 0 ? "f2" : "f4";
    const bool sparse = strcmp(name, "sparsevec") == 0;
    const int size = (int)number(source, row, F_MODIFIER);
    const bool sized = size > 0 && size <= PG_VECTOR_ITEMS_MAX;
    const bool in_array = number(source, row, F_DIMENSIONS) > 0;
    if (*name == '\0' || (sparse && in_array) || (!sized && (sparse || in_array))) {
        return PG_TEXT;
    }
    (void)(sized ? snprintf(type, 24, "%s[%d]", item, size) : snprintf(type, 24, "list[%s]", item));
    return sparse ? PG_SPARSE_VECTOR : PG_VECTOR;
}

/* The server does not enforce declared dimensions, so they count only while there are no values. */
static void choose_dimensions(struct pg_column *column, const char *captured, long depths)
{
    if (list_levels(captured) > 0) {
        column->dimensions = list_levels(captured);
        depths = (depths >> column->dimensions & 1) != 0 ? 0 : depths;
    }
    if (depths != 0) {
        column->dimensions = (depths & (depths - 1)) == 0 ? __builtin_ctzl((unsigned long)depths)
                                                          : PG_DIMENSIONS_MAX;
    }
    column->any_depth = column->dimensions > LIST_LEVELS_MAX || strcmp(captured, "json") == 0;
    column->dimensions = column->any_depth ? PG_DIMENSIONS_MAX : column->dimensions;
}

static void choose_type(const struct pg_source *source, const struct pg_capture *capture,
                        struct pg_column *column, long depths)
{
    const int row = (int)(column - source->columns);
    const bool is_key = number(source, row, F_KEY_INDEX) > 0;
    const char *base = field(source, row, F_BASE_TYPE);
    const char *captured = pg_captured_type(source, capture, column);
    const char *type = "str";
    char sized[24];
    captured = captured != NULL ? captured : "";
    const bool vectors_are_text = strstr(captured, "str") != NULL;
    column->dimensions = (int)number(source, row, F_DIMENSIONS);
    if (is_listed(source, row, source->text_columns) ||
        (column->dimensions > LIST_LEVELS_MAX && strcmp(captured, "str") == 0) ||
        (is_key && (column->dimensions > 0 || strcmp(base, "jsonb") == 0))) {
        column->dimensions = 0;
        base = "text";
    } else if (strcmp(base, "numeric") == 0) {
        if (!is_key && is_listed(source, row, source->float_columns)) {
            base = "float8";
        } else if (decimal_type(number(source, row, F_MODIFIER), sized)) {
            type = sized;
            column->form = PG_DECIMAL;
        }
    } else if (!is_key && !vectors_are_text) {
        column->form = vector_type(source, row, sized);
        type = column->form != PG_TEXT ? sized : type;
    }
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        if (strcmp(base, types[i].base) == 0) {
            type = types[i].type;
            column->form = types[i].form;
        }
    }
    if (column->dimensions > 0) {
        choose_dimensions(column, is_listed(source, row, source->json_columns) ? "json" : captured,
                          depths);
    }
    const int levels = column->any_depth ? 0 : column->dimensions;
    (void)snprintf(column->type, sizeof column->type, "%.*s%s%.*s", 5 * levels, "list[list[list[",
                   column->any_depth ? "json" : type, levels, "]]]");
}

/* Returns a column's name in its collection, valid until the next call. */
static const char *member_name(const struct pg_column *column)
{
    static struct text name;
    name.len = 0;
    (void)scan_string((struct span){column->member.data, column->member.len}, &name);
    return text_str(&name);
}

const char *pg_captured_type(const struct pg_source *source, const struct pg_capture *capture,
                             const struct pg_column *column)
{
    const json_t *columns = json_object_get(source->types, capture->collection.data);
    return json_string_value(json_object_get(columns, member_name(column)));
}

void pg_capture_type(struct pg_source *source, const struct pg_capture *capture,
                     struct pg_column *column, long depths)
{
    if (depths != 0) {
        choose_type(source, capture, column, depths);
        (void)pg_json_set(pg_json_child(source->settled, capture->id), column->name, json_true());
    }
    (void)pg_json_set(pg_json_child(source->types, capture->collection.data), member_name(column),
                      json_string(column->type));
}

bool pg_has_new_types(const struct pg_source *source, const struct pg_capture *capture)
{
    for (size_t i = 0; i < capture->table.count; i++) {
        const struct pg_column *column = &capture->table.columns[i];
        if (column->form >= PG_VECTOR || column->any_depth ||
            (column->dimensions > 0 &&
             column->dimensions != number(source, capture->row + (int)i, F_DIMENSIONS))) {
            return true;
        }
    }
    return false;
}

uint64_t pg_layout_add(uint64_t layout, struct span name, uint32_t type)
{
    const uint64_t parts[] = {layout, pg_hash(name), type};
    return pg_hash((struct span){(const char *)parts, sizeof parts});
}

static void load_column(struct pg_source *source, struct pg_capture *capture, int row)
{
    struct pg_table *table = &capture->table;
    struct pg_column *column = &source->columns[row];
    const int64_t key_index = number(source, row, F_KEY_INDEX);
    column->name = field(source, row, F_COLUMN);
    column->type_oid = (uint32_t)number(source, row, F_TYPE_OID);
    if (key_index > 0 && key_index <= PG_KEY_COLUMNS_MAX) {
        table->key[key_index - 1] = table->count;
        table->key_count++;
        column->in_key = number(source, row, F_KEY_COUNT) <= PG_TYPED_KEY_MAX;
    }
    text_add_str(&capture->select_list, table->count++ == 0 ? "" : ", ");
    pg_add_quoted(&capture->select_list, '"', column->name);
    capture->fingerprint ^= row_hash(source->catalog, row, F_VECTOR, 0);
    capture->shape ^= row_hash(source->catalog, row, F_VECTOR, 1U << F_FILES | 1U << F_IDENTITIES);
    capture->layout = pg_layout_add(capture->layout, span_of(column->name), column->type_oid);
}

/* Only a key column may be named "key". Any other gets underscores until its name is unique. */
static void name_column(const struct pg_table *table, struct pg_column *column)
{
    struct text name = {0};
    text_add_str(&name, column->name);
    for (bool taken = !column->in_key && span_is(text_span(&name), "key"); taken;) {
        text_add_str(&name, "_");
        taken = false;
        for (size_t i = 0; i < table->count; i++) {
            taken = taken || span_is(span_of(table->columns[i].name), text_str(&name));
        }
    }
    text_add_quoted(&column->member, text_span(&name));
    text_fini(&name);
}

static void name_collection(const struct pg_source *source, struct pg_capture *capture)
{
    struct text *name = &capture->collection;
    text_add_quoted(&capture->table.collection, text_span(name));
    if (msy_collection_is_reserved(name->data) || strcmp(name->data, "_local") == 0) {
        text_printf(&capture->trouble,
                    "the collection name of table %s is reserved; set collection_prefix",
                    capture->table.name);
    }
    for (struct pg_capture *other = source->tables; other < capture && capture->trouble.len == 0;
         other++) {
        if (strcmp(text_str(&other->table.collection), text_str(&capture->table.collection)) == 0) {
            text_printf(&capture->trouble, "tables %s and %s would share a collection; rename one",
                        other->table.name, capture->table.name);
        }
    }
    capture->misnamed = capture->trouble.len > 0;
}

static const char *table_problem(const struct pg_source *source, const struct pg_table *table,
                                 int row)
{
    const char *identities = field(source, row, F_IDENTITIES);
    if (json_is_false(json_object_get(source->excluded, field(source, row, F_OID)))) {
        return "has a partition in exclude_tables, whose rows the server sends as the table's own; "
               "publish it without publish_via_partition_root";
    }
    if (number(source, row, F_KEY_COUNT) == 0) {
        return "has no primary key; add one";
    }
    if (number(source, row, F_KEY_COUNT) != (int64_t)table->key_count) {
        return "has a key column that is generated or not in the column list; publish its whole "
               "key";
    }
    if (strchr(identities, 'x') != NULL) {
        return "has an unlogged or foreign partition; detach the partition";
    }
    if (table->deferrable && strpbrk(identities, "din") != NULL) {
        return "has a deferrable key; set REPLICA IDENTITY FULL on it and its partitions";
    }
    if (strpbrk(identities, pg_is_true(source->catalog, row, F_PARTITIONED) ? "in" : "n") != NULL) {
        return "does not log its key; set REPLICA IDENTITY DEFAULT on it and its partitions";
    }
    return NULL;
}

/* Returns PG_STALE for a table that can be captured, and otherwise describes its trouble. */
static enum pg_status table_admit(struct pg_source *source, struct pg_capture *capture)
{
    struct pg_table *table = &capture->table;
    const char *pattern = json_string_value(json_object_get(source->excluded, capture->id));
    const char *doubted = json_string_value(json_object_get(source->doubted, capture->id));
    if (pattern != NULL) {
        if (json_object_get(source->known, capture->id) != NULL) {
            text_printf(&source->exposed, "%s%s", source->exposed.len > 0 ? ", " : "", table->name);
        }
        text_printf(&capture->trouble, "is excluded by \"%s\"", pattern);
        return PG_EXCLUDED;
    }
    /* Capturing a table that a sink of this space writes would feed that sink its own output. */
    if (pg_is_true(source->catalog, capture->row, F_OF_SINK) ||
        pg_is_true(source->catalog, capture->row, F_INTERNAL)) {
        text_add_str(&capture->trouble, "belongs to a sink");
        return PG_EXCLUDED;
    }
    source->fingerprint ^= capture->fingerprint;
    if (doubted != NULL) {
        text_printf(&capture->trouble,
                    "table %s is not copied, because %s may have been detached from an excluded "
                    "table; list it in exclude_tables or allow_tables",
                    table->name, doubted);
        return PG_UNFIT;
    }
    const char *problem = table_problem(source, table, capture->row);
    if (problem != NULL) {
        text_printf(&capture->trouble, "table %s %s, or list \"%s\" in exclude_tables", table->name,
                    problem, field(source, capture->row, F_NAME));
        return PG_UNFIT;
    }
    name_collection(source, capture);
    /* The pattern may have been meant for this table, and a copy cannot be recalled. */
    if (!capture->misnamed && source->unmatched.len > 0 &&
        json_object_get(source->types, capture->collection.data) == NULL) {
        text_printf(&capture->trouble,
                    "table %s is not copied while " PG_UNMATCHED "; " PG_UNMATCHED_REMEDY,
                    table->name, text_str(&source->unmatched));
    }
    for (size_t i = 0; i < table->count; i++) {
        name_column(table, &table->columns[i]);
        choose_type(source, capture, &table->columns[i], 0);
    }
    return capture->trouble.len > 0 ? PG_UNFIT : PG_STALE;
}

/* Returns the first row of the next table. */
static int load_table(struct pg_source *source, int first)
{
    struct pg_capture *capture = &source->tables[source->count++];
    const char *filter = field(source, first, F_FILTER);
    const uint32_t oid = (uint32_t)number(source, first, F_OID);
    int row = first;
    *capture = (struct pg_capture){
        .table = {.oid = oid,
                  .name = field(source, first, F_SQL_NAME),
                  .deferrable = pg_is_true(source->catalog, first, F_DEFERRABLE),
                  .columns = &source->columns[first]},
        .row = first,
        .id = field(source, first, F_OID),
        .plain_name = field(source, first, F_NAME),
        .filter = *filter != '\0' ? filter : "true",
        .attributes = field(source, first, F_ATTRIBUTES),
        .route = field(source, first, F_ROUTE),
        .listed = pg_is_true(source->catalog, first, F_LISTED),
        .omitted = field(source, first, F_OMITTED),
        .partitioned = pg_is_true(source->catalog, first, F_PARTITIONED),
        .changed_by = (uint32_t)number(source, first, F_CHANGED_BY),
        .estimate = number(source, first, F_ESTIMATE),
        .shape = settings_hash(source),
        .parts = pg_json(json_loads(field(source, first, F_PARTS), 0, NULL))};
    for (; row < PQntuples(source->catalog) && number(source, row, F_OID) == oid; row++) {
        load_column(source, capture, row);
    }
    text_printf(&capture->collection, "%s%s", source->prefix, capture->plain_name);
    pg_fit_name(&capture->collection, COLLECTION_BYTES_MAX);
    capture->status = table_admit(source, capture);
    return row;
}

/* Returns the end of a message about a failure that stops all tables. */
static const char *stale_collections(struct pg_source *source)
{
    static struct text text;
    pg_orphans_list(source, NULL, &source->orphans);
    if (source->orphans.len > 0) {
        text_printf(&text, "; stale until then: %s", text_str(&source->orphans));
    }
    return text_str(&text);
}

static void check_publication(struct pg_source *source)
{
    PGresult *result = pg_query(source->sql,
                                "SELECT pubinsert AND pubupdate AND pubdelete AND pubtruncate "
                                "FROM pg_publication WHERE pubname = $1",
                                source->publication, NULL);
    if (PQntuples(result) == 0) {
        driver_fail(
            DRIVER_RETRY,
            "publication \"%s\" does not exist; run CREATE PUBLICATION in database \"%s\"%s",
            source->publication, PQdb(source->sql), stale_collections(source));
    }
    if (!pg_is_true(result, 0, 0)) {
        driver_fail(DRIVER_FATAL,
                    "publication \"%s\" omits operations, so its changes would disagree with a "
                    "snapshot; set publish = 'insert, update, delete, truncate', and restart the "
                    "connector%s",
                    source->publication, stale_collections(source));
    }
    PQclear(result);
}

static void table_fini(struct pg_capture *capture)
{
    for (size_t i = 0; i < capture->table.count; i++) {
        text_fini(&capture->table.columns[i].member);
    }
    text_fini(&capture->table.collection);
    text_fini(&capture->collection);
    text_fini(&capture->select_list);
    text_fini(&capture->trouble);
    json_decref(capture->parts);
}

/* A table that is not captured misses changes, so it does not stay known. */
static void catalog_compare(struct pg_source *source)
{
    json_t *before = source->known;
    source->known = pg_json(json_object());
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        json_t *entry = json_object_get(before, at->id);
        if (at->status == PG_STALE && entry != NULL) {
            (void)pg_json_set(source->known, at->id, json_incref(entry));
            pg_known_compare(source, at);
        }
    }
    source->lost_table =
        source->lost_table || json_object_size(source->known) < json_object_size(before);
    json_decref(before);
    source->changed = true;
}

static void catalog_load(struct pg_source *source, PGresult *catalog)
{
    struct pg_capture *old_tables = source->tables;
    struct pg_column *old_columns = source->columns;
    const size_t old_count = source->count;
    bool disturbed = false;
    PQclear(source->catalog);
    source->count = 0;
    source->catalog = catalog;
    source->fingerprint = settings_hash(source);
    const int rows = PQntuples(source->catalog);
    source->tables = calloc((size_t)rows + 1, sizeof *source->tables);
    source->columns = calloc((size_t)rows + 1, sizeof *source->columns);
    if (source->tables == NULL || source->columns == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    for (int row = 0; row < rows;) {
        row = load_table(source, row);
    }
    catalog_compare(source);
    pg_orphans_find(source);
    for (size_t i = 0; i < old_count; i++) {
        struct pg_capture *old = &old_tables[i];
        struct pg_capture *now = pg_catalog_find(source, old->table.oid);
        disturbed =
            disturbed || (old->progress.reading && (now == NULL || now->status != old->status ||
                                                    now->fingerprint != old->fingerprint));
        if (now != NULL) {
            now->progress = old->progress;
            now->progress.failures += old->progress.reading && now->fingerprint != old->fingerprint;
        }
        table_fini(old);
    }
    if (disturbed) {
        pg_refresh_cancel(source);
    }
    if (old_tables == NULL) {
        warn_unmatched(source, "text_columns", source->text_columns);
        warn_unmatched(source, "float_columns", source->float_columns);
        warn_unmatched(source, "json_columns", source->json_columns);
    }
    free(old_tables);
    free(old_columns);
}

bool pg_catalog_check(struct pg_source *source)
{
    /* With one snapshot, no rename falls between the tables and their exclusions. */
    pg_snapshot_begin(source->sql, &source->snapshot);
    check_publication(source);
    PGresult *catalog = catalog_read(source);
    if (catalog != NULL) {
        pg_exclude_load(source);
    }
    pg_run(source->sql, "ROLLBACK");
    if (catalog == NULL) {
        return false;
    }
    uint64_t hash = pg_json_hash(source->followed);
    for (int row = 0; row < PQntuples(catalog); row++) {
        hash ^= row_hash(catalog, row, F_ESTIMATE, 0);
    }
    if (hash == source->catalog_hash) {
        PQclear(catalog);
    } else {
        source->catalog_hash = hash;
        catalog_load(source, catalog);
    }
    return true;
}

/* A table starts with its oid, so this compares tables too. */
static int oid_order(const void *left, const void *right)
{
    const uint32_t a = *(const uint32_t *)left;
    const uint32_t b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

struct pg_capture *pg_catalog_find(const struct pg_source *source, uint32_t oid)
{
    return bsearch(&oid, source->tables, source->count, sizeof *source->tables, oid_order);
}
