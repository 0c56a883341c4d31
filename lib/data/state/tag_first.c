/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds where a tag differs from the current state. The archive needs a row for each counter, even
 * an unchanged one. A counter is in an already pinned tag, or has an op outside that tag. Such an
 * op is in the log, or in a sum of a signed snapshot.
 */
#include "state/tag_first.h"

#include "state/state.h"

/* Beyond one op for each current value and this many more, comparing all paths is faster. */
enum { FIRST_SPARE_OPS = 256 };

/* Gets the base of staged rows if it is HELD, or else the newest HELD tag, or E_NOT_FOUND. */
static meshsync_status first_find_held(const struct msy_tag_source *source,
                                       struct msy_pinned_tag *held)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    meshsync_bytes table;
    const meshsync_status status = msy_tag_table_get(log->txn, log->space, &table);
    *held = (struct msy_pinned_tag){.state = MSY_PIN_FREE};
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag one = msy_tag_table_at(table, i);
        if (one.state == MSY_PIN_HELD && source->pinned && source->number == i) {
            *held = one;
            break;
        }
        *held = one.state == MSY_PIN_HELD && !msy_pin_is_older(&one, held) ? one : *held;
    }
    return status == MESHSYNC_OK && held->state != MSY_PIN_HELD ? MESHSYNC_E_NOT_FOUND : status;
}

/* Lowers *first to the LSN of the first stored change outside a tag. */
static meshsync_status first_lower(const struct msy_pathlog *log, const struct msy_tag *tag,
                                   uint64_t *first)
{
    uint64_t lsn = 0;
    const meshsync_status status =
        msy_cut_first_beyond(log->txn, log->alloc, log->space, &tag->tips, &lsn);
    *first = lsn < *first ? lsn : *first;
    return status;
}

static meshsync_status first_select(struct msy_tag_paths *paths,
                                    const struct msy_tag_source *source, const struct msy_tag *tag,
                                    const struct msy_pinned_tag *entry)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    uint8_t digest[MESHSYNC_DIGEST_BYTES] = {0};
    struct msy_tag other = {.lsn = 0};
    struct msy_pinned_tag held;
    uint64_t first = entry != NULL ? entry->bound + 1 : UINT64_MAX;
    uint64_t last = 0;
    uint64_t ops = FIRST_SPARE_OPS;
    meshsync_status status = first_find_held(source, &held);
    status = status == MESHSYNC_OK ? msy_tag_by_id(log->txn, log->space, held.id, &other) : status;
    if (status != MESHSYNC_OK || !msy_bytes_equal(tag->excluded, other.excluded) ||
        (msy_store_has_excluded(log->txn) && !(tag->lists_excluded && other.lists_excluded))) {
        return status;
    }
    status = first_lower(log, &other, &first);
    status = status == MESHSYNC_OK && source->staged ? first_lower(log, tag, &first) : status;
    status = status == MESHSYNC_OK ? msy_history_last_lsn(log->txn, &last) : status;
    if (status == MESHSYNC_OK) {
        status = msy_collections_digest(log->txn, log->space, digest, &ops);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t from = source->staged ? last + 1 : source->cut->from;
    msy_paths_reset(paths, false);
    paths->ranges[0] = (struct msy_paths_range){log->space, first, from - 1, false};
    paths->ranges[1] = (struct msy_paths_range){log->space, from, last, true};
    paths->work_max = ops < paths->work_max ? ops : paths->work_max;
    paths->anchor = held;
    msy_paths_add_rows(paths, log->space, MSY_NAME_ROW_TAG_ITEM, held.number, MSY_NO_TAG);
    if (entry != NULL) {
        msy_paths_add_rows(paths, log->space, MSY_NAME_ROW_TAG_ITEM, entry->number, MSY_NO_TAG);
    }
    if (source->staged) {
        msy_paths_add_rows(paths, log->space, MSY_NAME_ROW_TAG_STAGED, 0, MSY_NO_TAG);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_paths_since_pin(struct msy_tag_paths *paths,
                                    const struct msy_tag_source *source, const struct msy_tag *tag,
                                    const struct msy_pinned_tag *entry)
{
    /* An access decision can make any path differ. For staged rows, the digest reveals that. */
    const bool can = source->staged ? source->pinned
                                    : source->cut != NULL && source->cut->proven == 0 &&
                                          source->rewind.flipped_count == 0;
    msy_paths_reset(paths, true);
    const meshsync_status status = can ? first_select(paths, source, tag, entry) : MESHSYNC_OK;
    /* The comparison of all paths reports any damage that matters to the tag. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_STORE_CORRUPT
               ? MESHSYNC_OK
               : status;
}
