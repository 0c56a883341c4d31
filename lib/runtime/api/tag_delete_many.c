/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes many tags in few changes. */
#include "api/tag_publish.h"

#include <string.h>

#include "api/check_arguments.h"

enum { UNTAG_CHANGE_TAGS = 1024 }; /* Keeps a commit to a few milliseconds. */

struct untag_change {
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

static meshsync_status untag_all(meshsync_space *space, const char *const *names, size_t count,
                                 struct untag_change *change, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = msy_tags_check_aliases(txn, msy_space_in(txn, space->number), names, count, error);
        msy_node_end_read(txn);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const size_t at = i % UNTAG_CHANGE_TAGS;
        change->intents[at] = (struct msy_intent){
            .type = MSY_INTENT_DELETE,
            .path = {change->paths[at], msy_tag_path(change->paths[at], msy_key_name(names[i]))}};
        if (at + 1 == UNTAG_CHANGE_TAGS || i + 1 == count) {
            status = msy_admin_write_from(space, change->intents, at + 1, 0, NULL, error);
        }
    }
    return status;
}

meshsync_status msy_tags_delete(meshsync_space *space, const char *const *names, size_t count,
                                meshsync_error *error)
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
    status = change != NULL ? untag_all(space, names, count, change, error)
                            : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    msy_free(&space->node->alloc, change, sizeof *change);
    msy_progress_leave(&space->node->progress);
    return status;
}
