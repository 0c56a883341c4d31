/* SPDX-License-Identifier: Apache-2.0 */
/* Scans the state, each tag where it differs from the one before, and the excluded changes. */
#include "files/all_references.h"

#include "api/feed.h"
#include "base/interrupt.h"
#include "files/excluded_uses.h"

struct all_references {
    meshsync_space *space;
    struct msy_store_txn *txn;
    uint32_t number; /* Of the space in `txn`. */
    msy_root_visit_fn visit;
    void *user;
    meshsync_error *error;
    struct msy_reference_difference scan;
};

static meshsync_status all_visit_entry(void *user, struct msy_view *view,
                                       const struct msy_cstore_place *place,
                                       const meshsync_entry *entry)
{
    const struct all_references *all = user;
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    (void)place;
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        status = all->visit(all->user, &reference.root);
    }
    return msy_files_ended(status);
}

static meshsync_status all_visit_op(void *user, const struct msy_cstore_place *place,
                                    const struct msy_content_root *root)
{
    const struct all_references *all = user;
    (void)place;
    return all->visit(all->user, root);
}

static meshsync_status all_scan(struct all_references *all, meshsync_snapshot *snapshot)
{
    const uint32_t mark = msy_store_mark(snapshot->txn);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_interrupt_poll(all->error)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, mark);
        status = msy_references_scan_difference(&all->scan, &snapshot->view, all_visit_entry, all);
    }
    return msy_files_ended(status);
}

static meshsync_status all_scan_tag(struct all_references *all, const struct msy_tag *tag)
{
    meshsync_snapshot *snapshot = NULL;
    struct msy_tag before;
    /* With excluded changes, two tags can differ in more than the changes between them. */
    const bool has_neighbour =
        !msy_store_has_excluded(all->txn) &&
        msy_tag_scope_before(all->txn, all->number, tag, &before) == MESHSYNC_OK;
    meshsync_status status = msy_references_compare(&all->scan, all->txn, all->number, tag,
                                                    has_neighbour ? &before : NULL);
    if (status == MESHSYNC_OK) {
        status = tag->dormant ? msy_references_open_tag(all->space, all->txn, tag, &snapshot)
                              : msy_references_open(all->space, tag->name, &snapshot);
    }
    if (status == MESHSYNC_OK) {
        status = all_scan(all, snapshot);
        msy_snapshot_free(snapshot);
    } else if (msy_references_unreadable(status)) {
        /* Nobody can delete a dormant tag, so one that is lost must not block forever. */
        status = tag->dormant
                     ? MESHSYNC_OK
                     : msy_fail(all->error, MESHSYNC_E_BUSY,
                                "this node cannot read the tag \"%s\", so it cannot tell which "
                                "files are still needed; let its creator sync and try "
                                "again, or delete the tag",
                                tag->name);
    }
    return status;
}

static meshsync_status all_scan_history(struct all_references *all)
{
    struct msy_tag tag = {.lsn = 0};
    uint8_t id[MSY_TAG_ID_BYTES];
    uint32_t work = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_tag_next_version(all->txn, all->number, &tag, id)) == MESHSYNC_OK) {
        status = all_scan_tag(all, &tag);
    }
    status = status == MESHSYNC_E_END && msy_store_has_excluded(all->txn) ? MESHSYNC_OK : status;
    for (uint64_t lsn = 1;
         status == MESHSYNC_OK &&
         (status = msy_tag_excluded_from(all->txn, all->number, &lsn)) == MESHSYNC_OK;
         lsn++) {
        status = msy_excluded_visit_change(all->space, all->txn, lsn, all_visit_op, all, &work);
    }
    return msy_files_ended(status);
}

meshsync_status msy_references_visit_all(meshsync_space *space, msy_root_visit_fn visit, void *user,
                                         meshsync_error *error)
{
    struct all_references *all = msy_new(&space->node->alloc, sizeof *all);
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status =
        all != NULL ? msy_references_open(space, NULL, &snapshot) : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        all->space = space;
        all->txn = snapshot->txn;
        all->number = snapshot->view.space;
        all->visit = visit;
        all->user = user;
        all->error = error;
        msy_paths_init(&all->scan.paths, &space->node->alloc);
        msy_paths_reset(&all->scan.paths, true);
        status = all_scan(all, snapshot);
        status = status == MESHSYNC_OK ? all_scan_history(all) : status;
        msy_paths_fini(&all->scan.paths);
        msy_snapshot_free(snapshot);
    }
    msy_free(&space->node->alloc, all, sizeof *all);
    return status;
}

static meshsync_status all_read_feed(const struct all_references *all, struct msy_feed_reader *feed,
                                     bool *has_gaps)
{
    const uint32_t mark = msy_store_mark(all->txn);
    struct msy_reference reference;
    meshsync_event event;
    uint64_t moves = 0;
    meshsync_status status = msy_watermarks_progress(all->txn, feed->space, &moves);
    *has_gaps = moves > 0;
    while (status == MESHSYNC_OK && (status = msy_interrupt_poll(all->error)) == MESHSYNC_OK) {
        msy_store_release(all->txn, mark);
        status = msy_feed_read(feed, all->txn, &event, NULL);
        *has_gaps |= status == MESHSYNC_OK && event.type == MESHSYNC_EVENT_OVERFLOW;
        if (status == MESHSYNC_OK && event.type == MESHSYNC_EVENT_PUT &&
            msy_references_decode(&event.value, &reference)) {
            status = all->visit(all->user, &reference.root);
        }
    }
    return msy_files_ended(status);
}

meshsync_status msy_references_visit_past(meshsync_space *space, msy_root_visit_fn visit,
                                          void *user, bool *has_gaps, meshsync_error *error)
{
    static const meshsync_feed_options from_start = {.size = sizeof from_start};
    struct {
        struct all_references all;
        struct msy_feed_reader feed;
    } *own = msy_new(&space->node->alloc, sizeof *own);
    meshsync_status status =
        own != NULL ? msy_feed_start(&own->feed, space, &from_start, error) : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        own->all.visit = visit;
        own->all.user = user;
        own->all.error = error;
        if ((status = msy_node_begin_read(space->node, &own->all.txn, error)) == MESHSYNC_OK) {
            status = all_read_feed(&own->all, &own->feed, has_gaps);
            msy_node_end_read(own->all.txn);
        }
        msy_feed_fini(&own->feed);
    }
    msy_free(&space->node->alloc, own, sizeof *own);
    return status;
}
