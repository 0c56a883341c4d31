/* SPDX-License-Identifier: Apache-2.0 */
/* Declares, lists and drops tables. */
#include "tables/declare.h"

#include <stdlib.h>
#include <string.h>

#include "ml/dependents.h"
#include "ml/rules.h"
#include "print.h"
#include "reader/type_name.h"
#include "tables/tables.h"

struct declared {
    char *text; /* Holds the names. */
    meshsync_column *columns;
    size_t count;
};

bool declare_given(const struct cli_context *ctx)
{
    return cli_given(&ctx->args, CLI_OPT_COLUMNS) || cli_given(&ctx->args, CLI_OPT_TYPED_KEY) ||
           cli_given(&ctx->args, CLI_OPT_BY_COLUMN);
}

/* Returns the end of NAME:TYPE, and finds the colon before the type. A name may have colons, and a
 * type may have commas, colons and quoted names within brackets. */
static char *declare_split(char *at, char **colon)
{
    bool quoted = false;
    at += strcspn(at, ",:");
    for (int depth = 0; *at != '\0' && (*at != ',' || depth > 0); at++) {
        if (quoted) {
            quoted = *at != '"';
            at += *at == '\\' && at[1] != '\0';
        } else {
            quoted = *at == '"' && depth > 0;
            depth += (*at == '[' || *at == '(') - (*at == ']' || *at == ')');
            *colon = *at == ':' && depth <= 0 ? at : *colon;
        }
    }
    return at;
}

/* Parses NAME:TYPE,... Release *out in any case. */
static int declare_parse(struct cli_context *ctx, enum cli_option option, struct declared *out)
{
    const char *given = cli_text(&ctx->args, option);
    if (given == NULL) {
        return CLI_EXIT_DONE;
    }
    out->text = strdup(given);
    out->columns = calloc(strlen(given) / 2 + 1, sizeof *out->columns);
    if (out->text == NULL || out->columns == NULL) {
        return no_memory(ctx);
    }
    for (char *at = out->text; at != NULL;) {
        meshsync_error error;
        at += strspn(at, " ");
        char *colon = NULL;
        char *end = declare_split(at, &colon);
        char *next = *end == ',' ? end + 1 : NULL;
        *end = '\0';
        if (colon == NULL || colon == at) {
            return cli_usage(ctx, "--%s takes NAME:TYPE,..., as in id:i8, not '%.64s'",
                             cli_option_name(option), at);
        }
        *colon = '\0';
        meshsync_column *column = &out->columns[out->count++];
        column->name = at;
        if (meshsync_type_parse(colon + 1 + strspn(colon + 1, " "), &column->type, &error) !=
            MESHSYNC_OK) {
            return cli_error(ctx, error.status, &error);
        }
        at = next;
    }
    return CLI_EXIT_DONE;
}

static void declare_warn_of_former(struct cli_context *ctx, const char *name,
                                   const struct declared *declared)
{
    struct tables tables = {.space = ctx->space};
    for (size_t i = 0; i < declared->count; i++) {
        const meshsync_column_name *found =
            tables_name(&tables, name, meshsync_bytes_of(declared->columns[i].name));
        if (found != NULL && (found->current == NULL || strcmp(found->current, found->name) != 0)) {
            cli_warn(
                ctx,
                "column '%s' was %s, so declaring it adds nothing; --add-column reuses the name",
                found->name, found->current == NULL ? "dropped" : "renamed");
        }
    }
    tables_close(&tables);
}

bool declare_by_column(const struct cli_context *ctx, meshsync_space *space)
{
    meshsync_space_info info = {.size = sizeof info};
    return cli_given(&ctx->args, CLI_OPT_BY_COLUMN) &&
           (meshsync_space_get_info(space, &info, NULL) != MESHSYNC_OK || info.space_version < 4);
}

int declare_table(struct cli_context *ctx, const char *name, int32_t type, bool write)
{
    const bool by_column = declare_by_column(ctx, ctx->space);
    if (type == MESHSYNC_COUNTER || type == MESHSYNC_SET) {
        return cli_fail(ctx, MESHSYNC_E_TYPE, "a counter or a set cannot have columns or a key");
    }
    if (by_column && type == MESHSYNC_REGISTER) {
        return cli_fail(ctx, MESHSYNC_E_TYPE,
                        "a register stores whole rows: omit --by-column, or create a new table");
    }
    struct declared columns = {.count = 0};
    struct declared key = {.count = 0};
    int code = declare_parse(ctx, CLI_OPT_COLUMNS, &columns);
    code = code == CLI_EXIT_DONE ? declare_parse(ctx, CLI_OPT_TYPED_KEY, &key) : code;
    if (code == CLI_EXIT_DONE) {
        const meshsync_table_options options = {.size = sizeof options,
                                                .columns = columns.columns,
                                                .columns_count = columns.count,
                                                .key = key.columns,
                                                .key_count = key.count,
                                                .create = write,
                                                .by_column = by_column || type == MESHSYNC_MAP,
                                                .missing_ok = !write,
                                                .widen = cli_given(&ctx->args, CLI_OPT_WIDEN)};
        meshsync_table *table = NULL;
        meshsync_error error = {.status = MESHSYNC_OK};
        meshsync_status status = meshsync_table_open(ctx->space, name, &options, &table, &error);
        meshsync_table_close(table);
        code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    }
    if (code == CLI_EXIT_DONE && write) {
        declare_warn_of_former(ctx, name, &columns);
    }
    free(columns.text);
    free(columns.columns);
    free(key.text);
    free(key.columns);
    return code;
}

int declare_drop(struct cli_context *ctx, const char *name)
{
    const meshsync_drop_options options = {.size = sizeof options,
                                           .mass = cli_given(&ctx->args, CLI_OPT_MASS)};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_token token = {.len = 0};
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    struct dependents left;
    dependents_find(ctx, name, &left);
    meshsync_status status = meshsync_table_drop(ctx->space, name, &options, &token, &error);
    if (status == MESHSYNC_OK) {
        dependents_warn(&left);
    }
    json_decref(left.list);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    meshsync_token_format(&token, version);
    return print_result(ctx, "version", version, "dropped at version");
}

bool declare_alters(const struct cli_context *ctx)
{
    return cli_given(&ctx->args, CLI_OPT_DROP_COLUMN) ||
           cli_given(&ctx->args, CLI_OPT_RENAME_COLUMN) ||
           cli_given(&ctx->args, CLI_OPT_NEW_COLUMN) || cli_given(&ctx->args, CLI_OPT_NULLABLE);
}

void declare_warn_of_drop(struct cli_context *ctx, const char *column)
{
    cli_warn(ctx,
             "dropping column '%s' erases nothing: its values stay in the rows, where tags, an "
             "undo and earlier releases can read them",
             column);
}

static uint64_t declare_quarantined(const struct cli_context *ctx, const char *name)
{
    meshsync_rules_status rules = {.size = sizeof rules};
    return meshsync_rules_get_status(ctx->space, name, 1, &rules, NULL) == MESHSYNC_OK
               ? rules.quarantined
               : 0;
}

/* `old` is NULL to add the column. Its name is NULL to drop `old` or to make it nullable. */
static int declare_change(struct cli_context *ctx, const char *name, const char *old,
                          meshsync_column column)
{
    struct tables tables = {.space = ctx->space};
    meshsync_table *table = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_token *token = &ctx->version;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const bool nullable = cli_given(&ctx->args, CLI_OPT_NULLABLE);
    const bool reuses =
        column.name != NULL && tables_name(&tables, name, meshsync_bytes_of(column.name)) != NULL;
    const uint64_t hidden = reuses ? declare_quarantined(ctx, name) : 0;
    tables_close(&tables);
    meshsync_status status = meshsync_table_open(ctx->space, name, NULL, &table, &error);
    if (status == MESHSYNC_OK) {
        status = old == NULL ? meshsync_table_add_column(table, &column, NULL, token, &error)
                 : nullable  ? meshsync_table_make_nullable(table, old, NULL, token, &error)
                 : column.name == NULL
                     ? meshsync_table_drop_column(table, old, NULL, token, &error)
                     : meshsync_table_rename_column(table, old, column.name, NULL, token, &error);
    }
    meshsync_table_close(table);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (column.name == NULL && !nullable) {
        declare_warn_of_drop(ctx, old);
    } else if (reuses && declare_quarantined(ctx, name) > hidden) {
        cli_warn(
            ctx,
            "the rules now apply to the new column '%s', and hide rows: see 'meshnode quarantine'",
            column.name);
    }
    rules_warn(ctx, name);
    meshsync_token_format(token, version);
    return print_result(ctx, "version", version, "changed at version");
}

int declare_alter(struct cli_context *ctx, const char *name)
{
    const char *dropped = cli_text(&ctx->args, CLI_OPT_DROP_COLUMN);
    const char *nullable = cli_text(&ctx->args, CLI_OPT_NULLABLE);
    const char *renamed = cli_text(&ctx->args, CLI_OPT_RENAME_COLUMN);
    const char *equals = renamed != NULL ? strrchr(renamed, '=') : NULL;
    struct declared added = {.count = 0};
    int code = declare_parse(ctx, CLI_OPT_NEW_COLUMN, &added);
    if (dropped != NULL || nullable != NULL) {
        code = declare_change(ctx, name, dropped != NULL ? dropped : nullable,
                              (meshsync_column){.name = NULL});
    } else if (renamed != NULL && (equals == NULL || equals[1] == '\0')) {
        code = cli_usage(ctx, "--rename-column takes OLD=NEW, not '%.64s'", renamed);
    } else if (renamed != NULL) {
        char *old = strndup(renamed, (size_t)(equals - renamed));
        code = old != NULL ? declare_change(ctx, name, old, (meshsync_column){.name = equals + 1})
                           : no_memory(ctx);
        free(old);
    } else if (code == CLI_EXIT_DONE) {
        code = added.count == 1 ? declare_change(ctx, name, NULL, added.columns[0])
                                : cli_usage(ctx, "--add-column takes one NAME:TYPE");
    }
    free(added.text);
    free(added.columns);
    return code;
}

/* Shows columns. Each name that appears twice is added to `clashes`. */
static bool declare_list(struct cli_context *ctx, const char *label, const meshsync_column *columns,
                         size_t count, json_t *line, json_t *clashes)
{
    json_t *array = json_array();
    json_t *seen = json_object();
    bool good = true;
    for (size_t i = 0; i < count && good; i++) {
        char *type = type_name_copy(&columns[i].type);
        const char *name = columns[i].name;
        const json_t *before = json_object_get(seen, name);
        good = (!json_is_false(before) || json_array_append_new(clashes, json_string(name)) == 0) &&
               json_put(seen, name, json_boolean(before != NULL)) &&
               json_array_append_new(array, json_pack("{ssss}", "name", name, "type", type)) == 0;
        if (good && line == NULL) {
            io_printf(&ctx->io, "%s%s%s", i == 0 ? "; " : ",", i == 0 ? label : "",
                      i == 0 ? " " : "");
            print_bytes(ctx, meshsync_bytes_of(name));
            io_text(&ctx->io, ":");
            print_bytes(ctx, meshsync_bytes_of(type));
        }
        free(type);
    }
    good = good && (line == NULL || count == 0 || json_object_set(line, label, array) == 0);
    json_decref(array);
    json_decref(seen);
    return good;
}

int declare_show(struct cli_context *ctx, const char *name, json_t *line)
{
    struct tables tables = {.space = ctx->space};
    meshsync_table_info info = {.size = sizeof info};
    const struct open_table *table = tables_find(&tables, name);
    int code = CLI_EXIT_DONE;
    if (table == NULL || (table->typed && tables_inspect(&tables, table, &info) != MESHSYNC_OK)) {
        code = cli_error(ctx, tables.error.status, &tables.error);
    }
    json_t *clashes = json_array();
    bool good = declare_list(ctx, "key", info.key, info.key_count, line, clashes) &&
                declare_list(ctx, "columns", info.columns, info.columns_count, line, clashes) &&
                (info.key_clashes == 0 || json_array_append_new(clashes, json_string("key")) == 0);
    if (line != NULL && json_array_size(clashes) > 0) {
        good = good && json_object_set(line, "clashes", clashes) == 0;
    }
    for (size_t i = 0; line == NULL && i < json_array_size(clashes); i++) {
        io_text(&ctx->io, i == 0 ? "; clashing types of " : ",");
        print_bytes(ctx, meshsync_bytes_of(json_string_value(json_array_get(clashes, i))));
    }
    json_decref(clashes);
    tables_close(&tables);
    return good || code != CLI_EXIT_DONE ? code : no_memory(ctx);
}
