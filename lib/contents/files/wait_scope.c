/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the uses of a missing content in the version for which a caller waits. */
#include "files/wait_scope.h"

#include <meshsync/sync.h>

#include "files/policy.h"
#include "files/references.h"

meshsync_status msy_wait_scope_find(meshsync_space *space, const meshsync_token *token,
                                    struct msy_wait_scope *scope)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    struct msy_store_txn *txn = NULL;
    struct msy_cut cut;
    meshsync_status status = msy_node_begin_read(space->node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t copy = msy_space_in(txn, space->number);
    scope->copy = copy;
    status = msy_history_last_lsn(txn, &scope->lsn);
    if (token != NULL) { /* The current state stands in for a version that was compacted. */
        meshsync_token_format(token, text);
        msy_cut_init(&cut, &space->node->alloc);
        if (msy_resolve_version(txn, copy, text, &cut, NULL) == MESHSYNC_OK) {
            scope->lsn = cut.last;
        }
        msy_cut_fini(&cut);
    }
    msy_node_end_read(txn);
    return status;
}

/* Returns false if the version cannot be read, or an access decision has changed it. */
static bool scope_rewind(meshsync_snapshot *snapshot, const struct msy_wait_scope *scope)
{
    const struct msy_view *view = &snapshot->view;
    struct msy_invalidation invalidation;
    struct msy_cut cut;
    msy_cut_init(&cut, &snapshot->space->node->alloc);
    msy_cut_until(&cut, scope->lsn);
    const bool is_readable =
        view->space == scope->copy &&
        msy_history_invalidation(view->txn, view->space, &invalidation) == MESHSYNC_OK &&
        invalidation.at <= scope->lsn && msy_snapshot_rewind(snapshot, &cut, NULL) == MESHSYNC_OK;
    msy_cut_fini(&cut);
    snapshot->view.now_ms = 0; /* Expired values count, as in the index. */
    return is_readable;
}

/* `only`, unless it is NULL, is the one content that counts. */
static bool scope_needs_place(struct msy_files_space *own, struct msy_view *view,
                              const struct msy_cstore_place *place,
                              const struct msy_content_root *only, bool is_local)
{
    struct msy_reference reference;
    struct msy_cstore_info info;
    meshsync_entry entry;
    uint32_t index = 0;
    meshsync_status status = msy_view_get(view, place->collection, place->path, &entry, NULL);
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, &entry, &index, &reference)) == MESHSYNC_OK) {
        if (only != NULL && msy_root_compare(only, &reference.root) != 0) {
            continue;
        }
        if (!is_local || msy_cstore_info(own->store, &reference.root, &info) != MESHSYNC_OK ||
            !info.is_complete || info.is_queued) {
            return true;
        }
    }
    return status != MESHSYNC_E_END && status != MESHSYNC_E_NOT_FOUND;
}

/* True if a view has a file that the wait needs at one of the content's places. A view that is NULL
 * stands for a version that cannot be read. */
static bool scope_needs_in(struct msy_files_space *own, meshsync_bytes collection,
                           struct msy_view *view, const struct msy_content_root *root,
                           bool is_local)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    const bool is_whole = collection.len == 0;
    meshsync_status status = MESHSYNC_OK;
    bool is_needed = false;
    for (uint32_t i = 0; !is_needed && i < MSY_FILES_SLICE_ITEMS &&
                         (status = msy_cstore_use_next(own->store, root, &use)) == MESHSYNC_OK;
         i++) {
        /* A wait for the copies of one folder is not about the files that it ignores. */
        if (!is_whole && !is_local && msy_policy_rule(own, &use.place, root->size).is_ignored) {
            continue;
        }
        /* Nor is it about the files that other tags have at the same paths. */
        const struct msy_content_root *only =
            !is_whole && !is_local && use.replaced_ms != 0 ? root : NULL;
        is_needed = (is_whole || msy_bytes_equal(use.place.collection, collection)) &&
                    (view == NULL || scope_needs_place(own, view, &use.place, only, is_local));
    }
    return status != MESHSYNC_E_END;
}

/* An unfinished erasure hides a file at every tag, but leaves it tagged. Peers that have finished
 * the erasure no longer have the file, so only what a tag still shows is needed. */
static bool scope_tag_needs(struct msy_files_space *own, const struct msy_content_root *root,
                            bool is_local)
{
    struct msy_store_txn *txn = NULL;
    struct msy_tag tag = {.name = ""};
    char after[sizeof tag.name] = "";
    bool is_tagged = false;
    meshsync_status status = msy_policy_is_tagged(own, root, &is_tagged);
    if (status != MESHSYNC_OK || !is_tagged || own->erasure_at_ms == UINT64_MAX) {
        return status != MESHSYNC_OK || is_tagged;
    }
    for (bool is_needed = false; status == MESHSYNC_OK && !is_needed;) {
        meshsync_snapshot *snapshot = NULL;
        if ((status = msy_node_begin_read(own->files->node, &txn, NULL)) == MESHSYNC_OK) {
            status =
                msy_tag_next(txn, msy_space_in(txn, own->space->number), msy_key_name(after), &tag);
            msy_node_end_read(txn);
        }
        memcpy(after, tag.name, sizeof after);
        if (status == MESHSYNC_OK && tag.of[0] == '\0' &&
            (status = msy_references_open(own->space, tag.name, &snapshot)) == MESHSYNC_OK) {
            is_needed = scope_needs_in(own, msy_bytes(NULL, 0), &snapshot->view, root, is_local);
            msy_snapshot_free(snapshot);
        }
    }
    return status != MESHSYNC_E_END;
}

bool msy_wait_scope_needs(struct msy_files_space *own, const struct msy_wait_scope *scope,
                          const struct msy_content_root *root, bool is_local)
{
    struct msy_cstore_info info;
    meshsync_snapshot *snapshot = NULL;
    if ((scope->collection.len == 0 &&
         (msy_cstore_info(own->store, root, &info) != MESHSYNC_OK || info.is_pinned ||
          !info.is_used || scope_tag_needs(own, root, is_local))) ||
        msy_references_open(own->space, NULL, &snapshot) != MESHSYNC_OK) {
        return true;
    }
    const bool is_needed =
        scope_needs_in(own, scope->collection,
                       scope_rewind(snapshot, scope) ? &snapshot->view : NULL, root, is_local);
    msy_snapshot_free(snapshot);
    return is_needed;
}

/* Gets the entry after `position` in any of the queues. */
static meshsync_status scope_next(struct msy_cstore *store, uint64_t position,
                                  struct msy_cstore_queued *first)
{
    meshsync_status status = MESHSYNC_OK;
    *first = (struct msy_cstore_queued){.position = UINT64_MAX};
    for (uint32_t i = 0; i < 2 * MSY_CSTORE_PRIORITIES && status == MESHSYNC_OK; i++) {
        struct msy_cstore_queued queued = {.position = position};
        status = msy_cstore_queue_next(store, (uint8_t)(i / 2), i % 2 == 1, &queued);
        if (status == MESHSYNC_OK && queued.position < first->position) {
            *first = queued;
        }
        status = msy_files_ended(status);
    }
    return status == MESHSYNC_OK && first->position == UINT64_MAX ? MESHSYNC_E_END : status;
}

/* An entry that moves gets a later position, so none is missed. */
meshsync_status msy_wait_scope_advance(struct msy_files_space *own,
                                       const struct msy_wait_scope *scope, uint64_t *position)
{
    struct msy_cstore_queued queued;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS &&
                         (status = scope_next(own->store, *position, &queued)) == MESHSYNC_OK;
         i++) {
        if (msy_wait_scope_needs(own, scope, &queued.root, true)) {
            *position = queued.position - 1;
            return MESHSYNC_E_BUSY;
        }
        *position = queued.position;
    }
    return status;
}
