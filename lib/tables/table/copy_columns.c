/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_table_copy_columns(), which lists one table's layouts in another. */
#include "table/form.h"
#include "table/handle.h"
#include "table/records_write.h"

/* Adds the records of a layout that the target lacks. */
static meshsync_status copy_layout(meshsync_txn *txn, const struct msy_catalog *target,
                                   const struct msy_cached_layout *from, meshsync_error *error)
{
    const struct msy_cached_layout *own = msy_layout_cache_find(&target->layouts, from->layout->id);
    const bool listed = own != NULL && own->listed == target->builds;
    struct msy_listing listing = {target->generation, from->rank, txn->space->node->id};
    meshsync_status status = MESHSYNC_OK;
    if (from->rank < MSY_RANK_TEXT ? !listed || own->rank >= MSY_RANK_TEXT
                                   : from->rank == MSY_RANK_UNDONE && !listed) {
        /* New columns follow those that the target has. */
        listing.rank = from->rank > target->recorded_count ? from->rank : target->recorded_count;
        status = msy_records_add_layout(txn, target->name, from->layout, listing, error);
    }
    if (status == MESHSYNC_OK && from->text && !(listed && own->text)) {
        listing.rank = MSY_RANK_TEXT;
        status = msy_records_add_layout(txn, target->name, from->layout, listing, error);
    }
    /* The two marks share a path, and a confirmed type must not become tentative again. */
    const bool marked = listed && (own->retyped || (own->untyped && !from->retyped));
    if (status == MESHSYNC_OK && (from->retyped || from->untyped) && !marked) {
        listing.rank = from->retyped ? MSY_RANK_RETYPED : MSY_RANK_UNTYPED;
        status = msy_records_add_layout(txn, target->name, from->layout, listing, error);
    }
    return status;
}

/* Fails if one label would stand for two classes. */
static meshsync_status copy_check_classes(const struct msy_catalog *from,
                                          const struct msy_catalog *target, meshsync_error *error)
{
    struct msy_form *ours = NULL, *theirs = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (msy_form_read(from, from->alloc, &ours) != MESHSYNC_OK ||
        msy_form_read(target, from->alloc, &theirs) != MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    for (uint32_t i = 0; ours != NULL && theirs != NULL && status == MESHSYNC_OK && i < ours->count;
         i++) {
        const char *name = ours->columns[i].name;
        char shown[48];
        if (msy_names_current(from, name) != NULL && msy_names_current(target, name) != NULL &&
            msy_form_compare_classes(theirs, name, ours->metadata, name) == MSY_CLASSES_OTHER) {
            msy_text_escape(name, shown, sizeof shown);
            status = msy_fail(error, MESHSYNC_E_TYPE,
                              "column \"%s\" has other class names in \"%s\" than in \"%s\": "
                              "renumber its labels, and load the rows instead",
                              shown, from->name, target->name);
        }
    }
    msy_form_free(ours);
    msy_form_free(theirs);
    return status;
}

static meshsync_status copy_commit(const struct msy_catalog *from, meshsync_table *target,
                                   meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_table_learn(target, error);
    if (status == MESHSYNC_OK && !target->catalog.exists) {
        return msy_fail_because(error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_NO_TABLE,
                                "there is no collection \"%s\"", target->name);
    }
    status =
        status == MESHSYNC_OK ? msy_table_check_type(target, target->catalog.type, error) : status;
    status = status == MESHSYNC_OK ? copy_check_classes(from, &target->catalog, error) : status;
    status = status == MESHSYNC_OK ? msy_node_may_write(target->space->node, error) : status;
    status = status == MESHSYNC_OK ? msy_txn_begin(target->space, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < from->layouts.count && status == MESHSYNC_OK; i++) {
        if (from->layouts.items[i]->listed == from->builds) {
            status = copy_layout(txn, &target->catalog, from->layouts.items[i], error);
        }
    }
    for (uint32_t i = 0; i < from->alterations.count && status == MESHSYNC_OK; i++) {
        const struct msy_alteration *record = &from->alterations.items[i];
        const bool deletes =
            record->kind == MSY_ALTER_DROP && record->active &&
            msy_name_index_find(&target->catalog.index, record->subject) != MSY_NAME_ABSENT;
        if (!msy_alterations_has(&target->catalog.alterations, record->id)) {
            status = msy_records_copy_alteration(txn, target->name, *record,
                                                 target->catalog.generation, deletes, error);
        }
    }
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    return meshsync_txn_commit((meshsync_txn *)txn->handle, NULL, NULL, error);
}

meshsync_status meshsync_table_copy_columns(meshsync_table *table, meshsync_snapshot *snapshot,
                                            const char *target, meshsync_error *error)
{
    meshsync_table_info info = {.size = sizeof info};
    meshsync_status status = meshsync_table_get_info(table, snapshot, &info, error);
    status = status == MESHSYNC_OK ? msy_check_name(target, "target", error) : status;
    status = status == MESHSYNC_OK ? msy_table_acquire(table, &table, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_node *node = table->space->node;
    status = msy_check_enter(node, error);
    if (status != MESHSYNC_OK) {
        return msy_table_release(table, status);
    }
    meshsync_table *other = msy_table_new(table->space, msy_key_name(target));
    if (other != NULL) {
        status = copy_commit(&table->catalog, other, error);
        msy_table_free(other);
    } else {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    status = msy_table_release(table, status);
    msy_progress_leave(&node->progress);
    return status;
}
