/* SPDX-License-Identifier: Apache-2.0 */
/* Lists tables and columns in information_schema, which is filled when a query names it. The
 * commands of other databases, such as DESCRIBE, become queries of it. */
#include <string.h>

#include <meshsync/erase.h>

#include "reader/type_name.h"
#include "sql/sql.h"

static const char catalog_tables[] = "SELECT table_name AS name FROM information_schema.tables";
static const char catalog_all[] =
    "SELECT table_name, column_name, data_type, stored_type FROM information_schema.columns";
static const char catalog_describe[] =
    "SELECT column_name, data_type AS column_type, is_nullable AS \"null\", "
    "iif(key_position, 'PRI', NULL) AS key, stored_type FROM information_schema.columns";
static const char catalog_table_info[] =
    "SELECT ordinal_position - 1 AS cid, column_name AS name, data_type AS type, "
    "is_nullable = 'NO' AS \"notnull\", NULL AS dflt_value, key_position AS pk "
    "FROM information_schema.columns";

static bool catalog_name(struct sql_token token, char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    const int quotes = token.kind == SQL_TOKEN_QUOTED;
    const char *at = token.start + quotes;
    size_t len = 0;
    for (; at < token.end - quotes && len < MESHSYNC_NAME_BYTES_MAX; at++) {
        name[len++] = *at;
        at += quotes && *at == token.end[-1];
    }
    name[len] = '\0';
    return (quotes || token.kind == SQL_TOKEN_WORD) && len > 0 && at == token.end - quotes;
}

/* In a pattern, ? stands for the name of a table. */
static bool catalog_matches(struct sql_query *query, const char *pattern)
{
    struct sql_token given = sql_token(query->text);
    for (struct sql_token wanted = sql_token(pattern); wanted.kind != SQL_TOKEN_END;
         wanted = sql_token(wanted.end), given = sql_token(given.end)) {
        const int len = (int)(wanted.end - wanted.start);
        if (*wanted.start == '?' ? !catalog_name(given, query->described)
                                 : given.end - given.start != len ||
                                       sqlite3_strnicmp(given.start, wanted.start, len) != 0) {
            return false;
        }
    }
    return (sql_token_is(given, ";") ? sql_token(given.end) : given).kind == SQL_TOKEN_END;
}

void sql_catalog_translate(struct sql_query *query)
{
    static const char *const commands[][2] = {
        {"show tables", catalog_tables},
        {"show all tables", catalog_tables},
        {".tables", catalog_tables},
        {"\\dt", catalog_tables},
        {"\\d", catalog_tables},
        {"pragma table_list", catalog_tables},
        {"pragma show_tables", catalog_tables},
        {"select name from sqlite_master where type = 'table'", catalog_tables},
        {"select name from sqlite_master where type = 'table' order by name", catalog_tables},
        {"select name from sqlite_schema where type = 'table'", catalog_tables},
        {"select name from sqlite_schema where type = 'table' order by name", catalog_tables},
        {".schema", catalog_all},
        {"describe", catalog_all},
        {"describe ?", catalog_describe},
        {"describe table ?", catalog_describe},
        {"desc ?", catalog_describe},
        {"show columns from ?", catalog_describe},
        {".schema ?", catalog_describe},
        {"\\d ?", catalog_describe},
        {"select name from pragma_table_info(?)",
         "SELECT column_name AS name FROM information_schema.columns"},
        {"pragma table_info(?)", catalog_table_info},
        {"select * from pragma_table_info(?)", catalog_table_info}};
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (catalog_matches(query, commands[i][0])) {
            query->text = commands[i][1];
            return;
        }
        query->described[0] = '\0';
    }
}

/* Takes the formats of sqlite3_mprintf(). */
static bool catalog_execute(struct sql_query *query, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    char *text = sqlite3_vmprintf(format, arguments);
    va_end(arguments);
    query->declaring = true;
    const int code = text != NULL ? sqlite3_exec(query->db, text, NULL, NULL, NULL) : SQLITE_NOMEM;
    query->declaring = false;
    sqlite3_free(text);
    return code == SQLITE_OK || sql_fail(query, MESHSYNC_E_UNSUPPORTED,
                                         "cannot list the tables: %s", sqlite3_errmsg(query->db));
}

static bool catalog_add_columns(struct sql_query *query, const char *name, bool exact)
{
    const bool thorough = query->thorough;
    query->thorough = true; /* Any row may have undeclared members. */
    struct sql_table *table = sql_table_new(query, name, exact);
    query->thorough = thorough;
    if (table == NULL) {
        return false;
    }
    bool good = table->declared;
    for (int i = 0; good && i < table->count && !sql_is_hidden(table, i); i++) {
        const struct sql_column *column = &table->columns[i];
        const bool any = column->class == SQL_ANY;
        const bool key = i < table->key_count || i == table->space_column;
        char *type = type_name_copy(&column->type);
        good = type == NULL
                   ? sql_no_memory(query)
                   : catalog_execute(query,
                                     "INSERT INTO information_schema.columns VALUES ('main', %Q, "
                                     "%Q, %d, %Q, %Q, %Q, %d)",
                                     table->name, column->label, i + 1,
                                     any ? "ANY" : sql_classes[column->class].affinity,
                                     key ? "NO" : "YES", any ? NULL : type, key ? i + 1 : 0);
        free(type);
    }
    sql_table_free(table);
    return good;
}

static bool catalog_list(struct sql_query *query, const char *name, bool columns, bool earlier)
{
    bool used = true;
    return (!earlier || sql_table_is_used(query, name, &used)) &&
           (!used || (columns ? catalog_add_columns(query, name, true)
                              : catalog_execute(query,
                                                "INSERT INTO information_schema.tables "
                                                "VALUES ('main', %Q, 'BASE TABLE')",
                                                name)));
}

/* An earlier version has no list, so this merges the current and the dropped collections. */
static bool catalog_fill(struct sql_query *query, bool columns)
{
    struct reading *reading = &query->reading;
    const bool earlier = cli_text(&reading->ctx->args, CLI_OPT_AT) != NULL;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_erasable old = {.size = sizeof old};
    meshsync_status olds = earlier ? MESHSYNC_OK : MESHSYNC_E_END;
    bool good = true;
    for (uint32_t i = 0; good && sql_alive(query); i++) {
        const meshsync_status status =
            meshsync_collection_at(reading->space, i, &info, &reading->error);
        const bool last = status == MESHSYNC_E_END;
        good = last || sql_check(query, status);
        while (good && olds == MESHSYNC_OK && (last || strcmp(old.name, info.name) < 0)) {
            good = sql_alive(query) &&
                   (old.dropped == 0 || catalog_list(query, old.name, columns, true));
            olds = meshsync_erasable_next(reading->space, &old, &reading->error);
            good = good && (olds == MESHSYNC_E_END || sql_check(query, olds));
        }
        if (last) {
            return good;
        }
        good = good && catalog_list(query, info.name, columns, earlier);
    }
    return false;
}

/* Lists each name of the matching spaces once. */
static bool catalog_fill_spaces(struct sql_query *query, bool columns)
{
    meshsync_collection_info info = {.size = sizeof info};
    json_t *listed = json_object();
    bool good = true;
    for (uint32_t i = 0; good && i < query->spaces_count; i++) {
        meshsync_status status = MESHSYNC_OK;
        for (uint32_t k = 0;
             good && (status = meshsync_collection_at(query->spaces[i].space, k, &info,
                                                      &query->reading.error)) == MESHSYNC_OK;
             k++) {
            good = json_object_get(listed, info.name) != NULL ||
                   ((json_put(listed, info.name, json_true()) || sql_no_memory(query)) &&
                    catalog_list(query, info.name, columns, false));
        }
        good = good && sql_alive(query) && (status == MESHSYNC_E_END || sql_check(query, status));
    }
    json_decref(listed);
    return good;
}

bool sql_is_catalog(const char *name)
{
    return sqlite3_stricmp(name, "information_schema.tables") == 0 ||
           sqlite3_stricmp(name, "information_schema.columns") == 0;
}

/* SQLite would read the list in place of a collection with the same name. */
static bool catalog_is_unambiguous(struct sql_query *query, const char *name)
{
    meshsync_collection_info info = {.size = sizeof info};
    if (meshsync_collection_find(query->reading.space, name, &info, NULL) != MESHSYNC_OK) {
        return true;
    }
    for (struct sql_token token = sql_token(query->text); token.kind != SQL_TOKEN_END;
         token = sql_token(token.end)) {
        if (!sql_token_is(token, ".") && catalog_name(sql_token(token.end), info.name) &&
            sqlite3_stricmp(info.name, name) == 0 && *sql_token(token.end).start != '\'') {
            return sql_fail(query, MESHSYNC_E_INVALID,
                            "the name %s is ambiguous; read information_schema in a separate query",
                            name);
        }
    }
    return true;
}

bool sql_catalog_add(struct sql_query *query, const char *name)
{
    const bool columns = sqlite3_stricmp(name, "information_schema.columns") == 0;
    const bool attached = sqlite3_limit(query->db, SQLITE_LIMIT_ATTACHED, 1) > 0;
    return catalog_is_unambiguous(query, columns ? "columns" : "tables") &&
           (attached || catalog_execute(query, "ATTACH ':memory:' AS information_schema")) &&
           catalog_execute(query,
                           "CREATE TABLE information_schema.%s(table_schema, table_name, %s)",
                           columns ? "columns" : "tables",
                           columns ? "column_name, ordinal_position INTEGER, data_type, "
                                     "is_nullable, stored_type, key_position INTEGER"
                                   : "table_type") &&
           (query->described[0] != '\0' ? catalog_add_columns(query, query->described, false)
            : query->pattern != NULL    ? catalog_fill_spaces(query, columns)
                                        : catalog_fill(query, columns));
}
