/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a table the columns of its file without rewriting rows, so concurrent edits survive. */
#include <string.h>

#include "import_export/mirror.h"
#include "tables/declare.h"

static const meshsync_column *reshape_find(const meshsync_column *columns, size_t count,
                                           const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(columns[i].name, name) == 0) {
            return &columns[i];
        }
    }
    return NULL;
}

/* A column without values has no type, and fits any. A file also cannot show that its whole numbers
 * are floats. */
static bool reshape_fits(const meshsync_type *file, const meshsync_type *stored)
{
    meshsync_type wide = *file;
    wide.kind = file->kind == MESHSYNC_KIND_I8 ? MESHSYNC_KIND_F8 : file->kind;
    return (file->kind == 0 && file->lists == 0) || memcmp(file, stored, sizeof wide) == 0 ||
           memcmp(&wide, stored, sizeof wide) == 0;
}

/* Widens the stored columns where the file needs it. Returns E_TYPE if that is not possible. */
static meshsync_status reshape_widen(const struct mirror *mirror, meshsync_space *space,
                                     const char *name, bool writes, meshsync_error *error)
{
    const meshsync_table_info *stored = mirror->stored;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < stored->columns_count - stored->untyped_count && status == MESHSYNC_OK;
         i++) {
        const meshsync_column *column =
            reshape_find(mirror->columns, mirror->count, stored->columns[i].name);
        const meshsync_table_options options = {.size = sizeof options,
                                                .columns = column,
                                                .columns_count = 1,
                                                .create = writes,
                                                .widen = 1};
        meshsync_table *table = NULL;
        if (column != NULL && !reshape_fits(&column->type, &stored->columns[i].type)) {
            status = meshsync_table_open(space, name, &options, &table, error);
            meshsync_table_close(table);
        }
    }
    return status;
}

/* Returns E_END if no other device may write, or may have joined to do so. */
static meshsync_status reshape_find_writer(const struct cli_context *ctx, meshsync_error *error)
{
    meshsync_access access = {.size = sizeof access};
    meshsync_invite invite = {.size = sizeof invite};
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = meshsync_node_id(ctx->node, self);
    while (status == MESHSYNC_OK &&
           (status = meshsync_access_next(ctx->space, &access, error)) == MESHSYNC_OK) {
        if ((access.rights & MESHSYNC_ACTION_WRITE) != 0 &&
            memcmp(access.device, self, sizeof self) != 0) {
            return MESHSYNC_OK;
        }
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    while (status == MESHSYNC_OK &&
           (invite.open == 0 || (invite.rights & MESHSYNC_ACTION_WRITE) == 0)) {
        status = meshsync_invite_next(ctx->space, &invite, error);
    }
    return status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK : status; /* Any member may write. */
}

/* A condition on text is false, so queries of such a column would go on with wrong answers. */
static const char *reshape_find_lost_bool(const struct mirror *mirror)
{
    for (size_t i = 0; i < mirror->count; i++) {
        const meshsync_column *old = reshape_find(
            mirror->stored->columns, mirror->stored->columns_count, mirror->columns[i].name);
        if (old != NULL && old->type.kind == MESHSYNC_KIND_BOOL &&
            mirror->columns[i].type.kind == MESHSYNC_KIND_STR) {
            return old->name;
        }
    }
    return NULL;
}

int mirror_plan(struct mirror *mirror, struct cli_context *ctx, const char *name)
{
    const meshsync_table_info *stored = mirror->stored;
    const meshsync_column *key = mirror->shape->key;
    meshsync_error cause = {.message = "the file has another key than its table, or only a key"};
    meshsync_error error = {.status = MESHSYNC_OK};
    if (mirror->columns == NULL) {
        return CLI_EXIT_DONE;
    }
    bool same = stored->key_count == mirror->shape->key_count &&
                (mirror->count > 0 || stored->columns_count == 0);
    for (size_t i = 0; same && i < stored->key_count; i++) {
        same = strcmp(stored->key[i].name, key[i].name) == 0 &&
               memcmp(&stored->key[i].type, &key[i].type, sizeof key[i].type) == 0;
    }
    meshsync_status status =
        same ? reshape_widen(mirror, ctx->space, name, false, &cause) : MESHSYNC_E_TYPE;
    mirror->replaces = status == MESHSYNC_E_TYPE;
    if (!mirror->replaces) {
        return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &cause);
    }
    if (cli_given(&ctx->args, CLI_OPT_OVERWRITE)) {
        return CLI_EXIT_DONE;
    }
    const char *lost = reshape_find_lost_bool(mirror);
    if (lost != NULL) {
        return cli_fail(ctx, MESHSYNC_E_TYPE,
                        "column \"%s\" has booleans, but the file has other words in it; write "
                        "true and false, or pass --overwrite to make it text",
                        lost);
    }
    status = reshape_find_writer(ctx, &error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    }
    return cli_fail(ctx, MESHSYNC_E_CONFLICT,
                    "%.*s; --overwrite replaces the table, which can undo edits that other writers "
                    "have not sent yet",
                    (int)strcspn(cause.message, ";"), cause.message);
}

static bool reshape_was_named(const meshsync_table_info *stored, const char *name)
{
    bool found = false;
    for (size_t i = 0; i < stored->names_count; i++) {
        found = found || strcmp(stored->names[i].name, name) == 0;
    }
    return found;
}

int mirror_reshape(const struct mirror *mirror, struct cli_context *ctx, const char *name)
{
    const meshsync_table_info *stored = mirror->stored;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_table *table = NULL;
    meshsync_status status = reshape_widen(mirror, ctx->space, name, true, &error);
    status = status == MESHSYNC_OK ? meshsync_table_open(ctx->space, name, NULL, &table, &error)
                                   : status;
    for (size_t i = 0; i < mirror->count && status == MESHSYNC_OK; i++) {
        meshsync_column column = mirror->columns[i];
        /* The load adds a column without values, and leaves its type open. */
        if (reshape_find(stored->columns, stored->columns_count, column.name) == NULL &&
            (column.type.kind != 0 || reshape_was_named(stored, column.name))) {
            if (column.type.kind != 0 && stored->columns_count > 0 && stored->by_column == 0 &&
                reshape_find_writer(ctx, &error) == MESHSYNC_OK) {
                cli_warn(ctx,
                         "filling column '%s' rewrites rows; if another writer has deleted one "
                         "and not sent that yet, the row returns and must be deleted again",
                         column.name);
            }
            column.type.kind = column.type.kind != 0 ? column.type.kind : MESHSYNC_KIND_STR;
            status = meshsync_table_add_column(table, &column, mirror->lineage, NULL, &error);
        }
    }
    for (size_t i = 0;
         mirror->columns != NULL && i < stored->columns_count && status == MESHSYNC_OK; i++) {
        const char *column = stored->columns[i].name;
        if (reshape_find(mirror->columns, mirror->count, column) == NULL &&
            reshape_find(stored->columns, i, column) == NULL &&
            (status = meshsync_table_drop_column(table, column, mirror->lineage, NULL, &error)) ==
                MESHSYNC_OK) {
            declare_warn_of_drop(ctx, column);
        }
    }
    meshsync_table_close(table);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}
