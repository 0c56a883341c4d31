/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the dictionaries of a table by reading it without any rows. */
#include "ml/dependents/categories.h"

#include <stdio.h>

#include <meshsync/arrow.h>

#include "base/buf.h"
#include "base/former_categories.h"

static bool categories_exist(const struct ArrowArray *array)
{
    bool exist = array->dictionary != NULL;
    for (int64_t i = 0; i < array->n_children && !exist; i++) {
        exist = categories_exist(array->children[i]);
    }
    return exist;
}

static meshsync_status categories_report_column(struct msy_command *call, meshsync_space *space,
                                                const char *collection, const char *column)
{
    char reason[MSY_REASON_BYTES];
    char shown[48];
    char owner[104] = "a dropped table or an undone load";
    if (column != NULL) {
        msy_text_escape(column, shown, sizeof shown);
        (void)snprintf(owner, sizeof owner, "column \"%s\", and reads renumber unordered ones",
                       shown);
    }
    (void)snprintf(
        reason, sizeof reason,
        "the schema of \"%.48s\" still stores the categories of %.91s; to destroy them, copy the "
        "data to a new space as plain strings, and run "
        "'meshnode space leave --erase' for this one on every node",
        collection, owner);
    msy_command_raw(call, "");
    return msy_command_report(call, (meshsync_dependent){.kind = "category",
                                                         .space = meshsync_space_name(space),
                                                         .collection = collection,
                                                         .reason = reason});
}

meshsync_status msy_categories_report(struct msy_command *call, meshsync_space *space,
                                      const char *collection)
{
    const meshsync_bytes no_keys = {NULL, 0};
    const meshsync_arrow_options options = {.size = sizeof options, .keys = &no_keys, .exact = 1};
    meshsync_table *table = NULL;
    meshsync_snapshot *snapshot = NULL;
    struct ArrowSchema schema = {.release = NULL};
    struct ArrowArray array = {.release = NULL};
    /* The stored names include those of dropped columns. */
    const meshsync_table_options stored = {
        .size = sizeof stored, .missing_ok = 1, .naming = MESHSYNC_NAMING_STORED};
    meshsync_status status = meshsync_table_open(space, collection, &stored, &table, call->error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, call->error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_table_to_arrow(table, snapshot, &options, &schema, &array, call->error);
    }
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
    if (schema.release == NULL) { /* A clash of types must not prevent the erasure. */
        return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
    }
    for (int64_t i = 0; i < array.n_children && status == MESHSYNC_OK; i++) {
        if (categories_exist(array.children[i])) {
            status = categories_report_column(call, space, collection, schema.children[i]->name);
        }
    }
    if (status == MESHSYNC_OK && strcmp(schema.name, MSY_FORMER_CATEGORIES) == 0) {
        status = categories_report_column(call, space, collection, NULL);
    }
    schema.release(&schema);
    array.release(&array);
    return status;
}
