/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes many tags in few changes. */
#include "api/tag_publish.h"

#include <string.h>

#include "api/check_arguments.h"

enum { UNTAG_CHANGE_TAGS = 1024 };            /* Keeps a commit to a few milliseconds. */
enum { UNTAG_CONTEXTS_BYTES_MAX = 16 << 20 }; /* Allows hundreds of records for each name. */

struct untag_change {
    uint64_t seen_lsn;
    size_t count;
    struct msy_buf contexts;
    struct msy_intent intents[UNTAG_CHANGE_TAGS];
    uint8_t paths[UNTAG_CHANGE_TAGS][MESHSYNC_PATH_BYTES_MAX];
};

static bool untag_lists(const char *const *names, size_t count, const char *name)
{
    while (count > 0 && strcmp(names[count - 1], name) != 0) {
        count--;
    }
    return count > 0;
}

meshsync_status msy_tags_check_aliases(struct msy_store_txn *txn, uint32_t space,
                                       const char *const *names, size_t count,
                                       meshsync_error *error)
{
    struct msy_tag tag;
    char after[sizeof tag.name] = "";
    meshsync_status status;
    const uint32_t mark = msy_store_mark(txn);
    while ((status = msy_tag_next_alias(txn, space, msy_key_name(after), &tag)) == MESHSYNC_OK) {
        if (untag_lists(names, count, tag.of) && !untag_lists(names, count, tag.name)) {
            return msy_fail(error, MESHSYNC_E_STATE,
                            "the alias \"%s\" stands for \"%s\": move it or delete it first",
                            tag.name, tag.of);
        }
        memcpy(after, tag.name, sizeof after);
        msy_store_release(txn, mark);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK
                                    : msy_fail(error, status, "the tags cannot be read");
}

/* Adds the deletion of the records that a name has now, so that a later one survives. */
static meshsync_status untag_add(struct untag_change *change, struct msy_store_txn *txn,
                                 uint32_t space, const char *name)
{
    struct msy_tag tag;
    const size_t at = change->count, before = change->contexts.len;
    meshsync_status status = msy_tag_find(txn, space, msy_key_name(name), &tag);
    if (status != MESHSYNC_OK || tag.lsn > change->seen_lsn) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_tag_context(txn, space, msy_key_name(name), &change->contexts);
    change->intents[change->count++] = (struct msy_intent){
        .type = MSY_INTENT_DELETE,
        .condition = MESHSYNC_WITH_CONTEXT,
        .context.len = change->contexts.len - before,
        .path = {change->paths[at], msy_tag_path(change->paths[at], msy_key_name(name))}};
    return status;
}

static meshsync_status untag_some(meshsync_space *space, const char *const *names, size_t count,
                                  struct untag_change *change, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    change->count = 0;
    msy_buf_reset(&change->contexts);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = untag_add(change, txn, msy_space_in(txn, space->number), names[i]);
    }
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the tags cannot be read");
    }
    for (size_t i = 0, at = 0; i < change->count; at += change->intents[i++].context.len) {
        change->intents[i].context.data = change->contexts.data + at;
    }
    return change->count > 0
               ? msy_admin_write_from(space, change->intents, change->count, 0, NULL, error)
               : MESHSYNC_OK;
}

static meshsync_status untag_all(meshsync_space *space, const char *const *names, size_t count,
                                 struct untag_change *change, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = msy_tags_check_aliases(txn, msy_space_in(txn, space->number), names, count, error);
        msy_node_end_read(txn);
    }
    msy_buf_init(&change->contexts, &space->node->alloc, UNTAG_CONTEXTS_BYTES_MAX);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i += UNTAG_CHANGE_TAGS) {
        const size_t some = count - i < UNTAG_CHANGE_TAGS ? count - i : UNTAG_CHANGE_TAGS;
        status = untag_some(space, names + i, some, change, error);
    }
    msy_buf_fini(&change->contexts);
    return status;
}

meshsync_status msy_tags_delete(meshsync_space *space, const char *const *names, size_t count,
                                uint64_t seen_lsn, meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_check_name(names[i], "tag name", error);
    }
    status = status == MESHSYNC_OK ? msy_check_enter(space->node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct untag_change *change = msy_new(&space->node->alloc, sizeof *change);
    if (change != NULL) {
        change->seen_lsn = seen_lsn;
    }
    status = change != NULL ? untag_all(space, names, count, change, error)
                            : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    msy_free(&space->node->alloc, change, sizeof *change);
    msy_progress_leave(&space->node->progress);
    return status;
}
