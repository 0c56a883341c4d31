/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables of a publication, and chooses their collections, keys and column types. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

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
    F_OF_SINK
};

/* One row for each published column. The fields after those above only enter the fingerprint. They
 * reveal changes for which the server sends no rows: a rewritten table, an attached or truncated
 * partition, a table that left the publication for a while, and a renamed enum label. to_jsonb()
 * reads the fields that servers before version 15 lack. */
static const char catalog_sql[] =
    "WITH tables AS MATERIALIZED (SELECT c.oid, c.oid::regclass::text AS sql_name,"
    "  concat(nullif(n.nspname, 'public') || '.', c.relname) AS name, c.relkind,"
    "  obj_description(coalesce(pg_partition_root(c.oid), c.oid), 'pg_class') ~ $2 AS of_sink,"
    "  to_jsonb(t) AS published, i.indnkeyatts, NOT i.indimmediate AS deferred,"
    "  (i.indkey::int2[])[0:i.indnkeyatts - 1] AS key, leaves.*, md5(concat(p.oid, ' ', p.xmin,"
    "   ARRAY(SELECT r.oid FROM pg_publication_rel r WHERE r.prpubid = p.oid AND r.prrelid ="
    "    ANY (c.oid || ARRAY(SELECT pg_partition_ancestors(c.oid)::oid)) ORDER BY 1), %s)) AS "
    "membership"
    " FROM pg_publication p JOIN pg_publication_tables t USING (pubname)"
    " JOIN pg_namespace n ON n.nspname = t.schemaname"
    " JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename"
    " LEFT JOIN pg_index i ON i.indrelid = c.oid AND CASE WHEN c.relreplident = 'i'"
    "  AND c.relkind = 'r' THEN i.indisreplident ELSE i.indisprimary END,"
    " LATERAL (SELECT string_agg(DISTINCT CASE WHEN l.relkind = 'r' AND l.relpersistence = 'p'"
    "   THEN l.relreplident::text ELSE 'x' END, '') AS identities,"
    "  md5(string_agg(concat(pg_relation_filenode(l.oid), ' ', h.xmin), ',' ORDER BY l.oid)) AS "
    "files"
    "  FROM pg_class l LEFT JOIN pg_inherits h ON l.relispartition AND h.inhrelid = l.oid"
    "  WHERE l.relkind <> 'p' AND l.oid ="
    "   ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))) leaves"
    " WHERE p.pubname = $1) "
    "SELECT t.oid, sql_name, name, relkind = 'p', published->>'rowfilter', indnkeyatts, deferred,"
    " identities, attname, atttypid, array_position(key, attnum),"
    " CASE WHEN y.typnamespace = 'pg_catalog'::regnamespace THEN y.typname END, base.modifier,"
    " CASE WHEN base.is_item AND y.typdelim = ',' THEN greatest(base.dimensions, 1) ELSE 0 END,"
    " of_sink IS TRUE, attnum, files, membership,"
    " md5(ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = y.oid ORDER BY oid)::text),"
    " ARRAY(SELECT f.atttypid FROM pg_attribute f WHERE f.attrelid = y.typrelid ORDER BY f.attnum) "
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

/* Takes the next pattern of a list with commas. */
static bool next_pattern(const char **list, char pattern[256])
{
    *list += strspn(*list, ", ");
    const size_t whole = strcspn(*list, ",");
    size_t len = whole;
    while (len > 0 && (*list)[len - 1] == ' ') {
        len--;
    }
    (void)snprintf(pattern, 256, "%.*s", (int)len, *list);
    *list += whole;
    return whole > 0;
}

static bool matches(const char *list, const char *name)
{
    char pattern[256];
    while (next_pattern(&list, pattern)) {
        if (fnmatch(pattern, name, 0) == 0) {
            return true;
        }
    }
    return false;
}

/* Capturing a table that a sink of this space writes would feed that sink its own output. */
static bool is_excluded(const struct pg_source *source, const PGresult *catalog, int row)
{
    return pg_is_true(catalog, row, F_OF_SINK) ||
           matches(source->exclude_tables, PQgetvalue(catalog, row, F_NAME));
}

/* Each row names its table and column, so a fingerprint can combine these in any order. */
static uint64_t row_hash(const PGresult *catalog, int row)
{
    struct text text = {0};
    for (int i = 0; i < PQnfields(catalog); i++) {
        text_add(&text, PQgetvalue(catalog, row, i), (size_t)PQgetlength(catalog, row, i) + 1);
    }
    const uint64_t hash = pg_hash(text_span(&text));
    text_fini(&text);
    return hash;
}

static PGresult *catalog_read(struct pg_source *source, uint64_t *fingerprint)
{
    struct text text = {0};
    char mark[64];
    (void)snprintf(mark, sizeof mark, PG_SINK_MARK, "[^ ]+", source->driver->space);
    text_printf(
        &text, catalog_sql,
        PQserverVersion(source->sql) < 150000
            ? "''"
            : "ARRAY(SELECT oid FROM pg_publication_namespace WHERE pnpubid = p.oid ORDER BY 1)");
    PGresult *result = pg_query(source->sql, text_str(&text), source->publication, mark);
    text.len = source->excluded.len = 0;
    text_printf(&text, "%s\n%s\n%s\n", source->prefix, source->text_columns, source->float_columns);
    *fingerprint = pg_hash(text_span(&text));
    for (int row = 0; row < PQntuples(result); row++) {
        if (is_excluded(source, result, row)) {
            const uint32_t oid = (uint32_t)strtoul(PQgetvalue(result, row, F_OID), NULL, 10);
            text_add(&source->excluded, &oid, sizeof oid);
        } else {
            *fingerprint ^= row_hash(result, row);
        }
    }
    text_fini(&text);
    return result;
}

bool pg_catalog_changed(struct pg_source *source)
{
    uint64_t fingerprint = 0;
    PQclear(catalog_read(source, &fingerprint));
    return fingerprint != source->fingerprint;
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
    return matches(list, name);
}

/* This is no failure, because dropping a column must not stop the source. */
static void warn_unmatched(const struct pg_source *source, const char *setting, const char *list)
{
    char pattern[256];
    while (next_pattern(&list, pattern)) {
        int row = 0;
        while (row < PQntuples(source->catalog) && !is_listed(source, row, pattern)) {
            row++;
        }
        if (row == PQntuples(source->catalog)) {
            driver_log("%s: \"%s\" matches no published column; write TABLE.COLUMN", setting,
                       pattern);
        }
    }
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

static void choose_type(const struct pg_source *source, int row, struct pg_column *column)
{
    const bool is_key = number(source, row, F_KEY_INDEX) > 0;
    const char *base = field(source, row, F_BASE_TYPE);
    const char *type = "str";
    char decimal[24];
    column->dimensions = (int)number(source, row, F_DIMENSIONS);
    if (is_listed(source, row, source->text_columns) || column->dimensions > LIST_LEVELS_MAX ||
        (is_key && (column->dimensions > 0 || strcmp(base, "jsonb") == 0))) {
        column->dimensions = 0;
        base = "text";
    } else if (strcmp(base, "numeric") == 0) {
        if (!is_key && is_listed(source, row, source->float_columns)) {
            base = "float8";
        } else if (decimal_type(number(source, row, F_MODIFIER), decimal)) {
            type = decimal;
            column->form = PG_DECIMAL;
        }
    }
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        if (strcmp(base, types[i].base) == 0) {
            type = types[i].type;
            column->form = types[i].form;
        }
    }
    (void)snprintf(column->type, sizeof column->type, "%.*s%s%.*s", 5 * column->dimensions,
                   "list[list[list[", type, column->dimensions, "]]]");
}

static void load_column(struct pg_source *source, struct pg_table *table, int row)
{
    struct pg_column *column = &source->columns[row];
    const int64_t key_index = number(source, row, F_KEY_INDEX);
    column->name = field(source, row, F_COLUMN);
    column->type_oid = (uint32_t)number(source, row, F_TYPE_OID);
    if (key_index > 0 && key_index <= PG_KEY_COLUMNS_MAX) {
        table->key[key_index - 1] = table->count;
        table->key_count++;
        column->in_key = number(source, row, F_KEY_COUNT) <= PG_TYPED_KEY_MAX;
    }
    choose_type(source, row, column);
    text_add_str(&table->select, table->count++ == 0 ? "SELECT " : ", ");
    pg_add_quoted(&table->select, '"', column->name);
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

static void name_collection(const struct pg_source *source, struct pg_table *table, int row)
{
    struct text name = {0};
    text_printf(&name, "%s%s", source->prefix, field(source, row, F_NAME));
    pg_fit_name(&name, COLLECTION_BYTES_MAX);
    if (strncmp(text_str(&name), "meshsync.", 9) == 0 || strcmp(name.data, "_local") == 0) {
        driver_fail(DRIVER_FATAL,
                    "the collection name of table %s is reserved; set collection_prefix",
                    table->name);
    }
    text_add_quoted(&table->collection, text_span(&name));
    text_fini(&name);
    for (struct pg_table *other = source->tables; other < table; other++) {
        if (strcmp(text_str(&other->collection), text_str(&table->collection)) == 0) {
            driver_fail(DRIVER_FATAL, "tables %s and %s would share a collection; rename one",
                        other->name, table->name);
        }
    }
}

static const char *table_problem(const struct pg_source *source, const struct pg_table *table,
                                 int row)
{
    const char *identities = field(source, row, F_IDENTITIES);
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

/* Returns the first row of the next table. */
static int load_table(struct pg_source *source, int first)
{
    struct pg_table *table = &source->tables[source->count++];
    int row = first;
    table->oid = (uint32_t)number(source, first, F_OID);
    table->name = field(source, first, F_SQL_NAME);
    table->deferrable = pg_is_true(source->catalog, first, F_DEFERRABLE);
    table->stale = true;
    table->columns = &source->columns[first];
    for (; row < PQntuples(source->catalog) && number(source, row, F_OID) == table->oid; row++) {
        load_column(source, table, row);
        table->fingerprint ^= row_hash(source->catalog, row);
    }
    const char *problem = table_problem(source, table, first);
    if (problem != NULL) {
        /* The next step of a migration often removes the cause. */
        driver_fail(DRIVER_RETRY, "table %s %s, or list \"%s\" in exclude_tables", table->name,
                    problem, field(source, first, F_NAME));
    }
    for (size_t i = 0; i < table->count; i++) {
        name_column(table, &table->columns[i]);
    }
    name_collection(source, table, first);
    const char *filter = field(source, first, F_FILTER);
    text_printf(&table->select, " FROM %s%s WHERE %s",
                pg_is_true(source->catalog, first, F_PARTITIONED) ? "" : "ONLY ", table->name,
                *filter != '\0' ? filter : "true");
    return row;
}

static void check_publication(struct pg_source *source)
{
    PGresult *result = pg_query(source->sql,
                                "SELECT pubinsert AND pubupdate AND pubdelete AND pubtruncate "
                                "FROM pg_publication WHERE pubname = $1",
                                source->publication, NULL);
    if (PQntuples(result) == 0) {
        driver_fail(DRIVER_RETRY,
                    "publication \"%s\" does not exist; run CREATE PUBLICATION in database \"%s\"",
                    source->publication, PQdb(source->sql));
    }
    if (!pg_is_true(result, 0, 0)) {
        driver_fail(DRIVER_FATAL,
                    "publication \"%s\" omits operations, so its changes would disagree with a "
                    "snapshot; set publish = 'insert, update, delete, truncate'",
                    source->publication);
    }
    PQclear(result);
}

static void table_fini(struct pg_table *table)
{
    for (size_t i = 0; i < table->count; i++) {
        text_fini(&table->columns[i].member);
    }
    text_fini(&table->collection);
    text_fini(&table->select);
}

void pg_catalog_load(struct pg_source *source)
{
    struct pg_table *old_tables = source->tables;
    struct pg_column *old_columns = source->columns;
    const size_t old_count = source->count;
    PQclear(source->catalog);
    source->count = 0;
    source->catalog = catalog_read(source, &source->fingerprint);
    check_publication(source);
    const int rows = PQntuples(source->catalog);
    source->tables = calloc((size_t)rows + 1, sizeof *source->tables);
    source->columns = calloc((size_t)rows + 1, sizeof *source->columns);
    if (source->tables == NULL || source->columns == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    for (int row = 0; row < rows;) {
        row = is_excluded(source, source->catalog, row) ? row + 1 : load_table(source, row);
    }
    for (size_t i = 0; i < old_count; i++) {
        struct pg_table *table = pg_catalog_find(source, old_tables[i].oid);
        if (table != NULL && table->fingerprint == old_tables[i].fingerprint) {
            table->stale = old_tables[i].stale;
        }
        table_fini(&old_tables[i]);
    }
    free(old_tables);
    free(old_columns);
    warn_unmatched(source, "text_columns", source->text_columns);
    warn_unmatched(source, "float_columns", source->float_columns);
}

/* A table starts with its oid, so this compares tables too. */
static int oid_order(const void *left, const void *right)
{
    const uint32_t a = *(const uint32_t *)left;
    const uint32_t b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

bool pg_catalog_excludes(const struct pg_source *source, uint32_t oid)
{
    const size_t count = source->excluded.len / sizeof oid;
    return count > 0 && bsearch(&oid, source->excluded.data, count, sizeof oid, oid_order) != NULL;
}

struct pg_table *pg_catalog_find(const struct pg_source *source, uint32_t oid)
{
    return bsearch(&oid, source->tables, source->count, sizeof *source->tables, oid_order);
}
