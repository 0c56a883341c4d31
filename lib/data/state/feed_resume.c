/* SPDX-License-Identifier: Apache-2.0 */
/* Implements state/feed_resume.h. Every log is in causal order, so the consumer has seen the causes
 * of its last change. It may lack concurrent changes, and the rest of that change itself. */
#include "state/feed_resume.h"

#include "log/log.h"
#include "state/resolve_version.h"
#include "state/version_name.h"
#include "wire/change.h"

struct resume_walk {
    struct msy_version_state state;
    struct msy_tip seen;
    struct msy_vector causes; /* Includes `seen`. */
    struct msy_watermark watermark;
    uint64_t swap_lsn;
    uint64_t first;   /* The earliest change to deliver. */
    uint64_t covered; /* All changes before this LSN are causes, even discarded ones. */
    uint64_t covered_hlc;
    uint64_t excluded_lsn; /* The last excluded change. The other node may have delivered it. */
};

static meshsync_status resume_visit(struct resume_walk *walk, uint64_t lsn,
                                    const struct msy_record *record,
                                    const struct msy_change_header *header)
{
    const struct msy_version_state *state = &walk->state;
    const struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    bool forked = false;
    bool cause = false;
    bool authorized = true;
    if (walk->covered != 0 && header->hlc <= walk->covered_hlc) {
        return MESHSYNC_OK;
    }
    walk->first = walk->covered != 0 ? lsn : walk->first;
    walk->covered = 0;
    meshsync_status status = msy_history_has_forked(state->txn, state->space, &tip.actor, &forked);
    if (status == MESHSYNC_OK && !forked) { /* A sequence number does not identify a branch. */
        status = msy_history_covers(state->txn, state->space, &walk->causes, &tip.actor, tip.seq,
                                    &cause);
    }
    if (status == MESHSYNC_OK &&
        (!cause || (msy_actor_equal(&tip.actor, &walk->seen.actor) && tip.seq == walk->seen.seq))) {
        walk->first = lsn;
    }
    status = status == MESHSYNC_OK
                 ? msy_history_authorized(state->txn, state->space, lsn, &authorized)
                 : status;
    walk->excluded_lsn = !authorized && walk->excluded_lsn == 0 ? lsn : walk->excluded_lsn;
    if (status != MESHSYNC_OK || !cause) {
        return status;
    }
    status = msy_vector_raise(&walk->causes, header->has_predecessor ? &header->predecessor : &tip);
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(&walk->causes, &header->heads[i]);
    }
    /* A change of this node depends on the whole log before it, except for later timestamps. */
    if ((record->flags & MSY_RECORD_LOCAL) != 0 && lsn > walk->swap_lsn &&
        header->heads_count < MSY_CHANGE_HEADS_MAX && header->hlc >= walk->watermark.hlc) {
        walk->covered = lsn;
        walk->covered_hlc = header->hlc;
    }
    return status;
}

static meshsync_status resume_walk_back(struct resume_walk *walk, struct msy_change_header *header)
{
    struct msy_store_txn *txn = walk->state.txn;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_last_lsn(txn, &lsn);
    const uint32_t mark = msy_store_mark(txn);
    walk->first = lsn + 1;
    for (; status == MESHSYNC_OK && lsn > 0; lsn--) {
        struct msy_record record;
        meshsync_bytes head;
        meshsync_bytes body;
        const uint8_t *signature = NULL;
        msy_store_release(txn, mark);
        status = msy_history_record_until(txn, &lsn, &record);
        if (status == MESHSYNC_OK && record.space == walk->state.space) {
            status = msy_change_parse_header(record.change, header, &head, &signature, &body) ==
                             MESHSYNC_OK
                         ? resume_visit(walk, lsn, &record, header)
                         : MESHSYNC_E_STORE_CORRUPT;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Checks whether the last compacted change of a device, if it has one, precedes `seen`. */
static meshsync_status resume_device_is_whole(const struct resume_walk *walk,
                                              struct msy_actor chain, bool *whole)
{
    const struct msy_version_state *state = &walk->state;
    struct msy_epoch epoch = {.has_predecessor = true, .predecessor.actor = chain};
    meshsync_status status = MESHSYNC_OK;
    uint64_t floor = 0;
    while (status == MESHSYNC_OK && floor == 0 && epoch.has_predecessor) {
        chain = epoch.predecessor.actor;
        status = msy_history_floor(state->txn, state->space, &chain, &floor);
        if (status == MESHSYNC_OK && floor == 0) {
            status = msy_history_epoch(state->txn, state->space, &chain, &epoch);
        }
    }
    *whole = status == MESHSYNC_OK && floor == 0;
    if (status == MESHSYNC_OK && floor != 0 &&
        !(msy_actor_equal(&chain, &walk->seen.actor) && floor >= walk->seen.seq)) {
        status = msy_history_covers(state->txn, state->space, &walk->causes, &chain, floor, whole);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Checks whether compaction has dropped only ops that the consumer has seen. */
static meshsync_status resume_is_whole(const struct resume_walk *walk, bool *whole)
{
    const struct msy_version_state *state = &walk->state;
    struct msy_vector tips;
    *whole = true;
    if (walk->covered >= walk->watermark.past && walk->covered >= walk->swap_lsn) {
        return MESHSYNC_OK;
    }
    msy_vector_init(&tips, state->alloc);
    meshsync_status status = msy_history_vector(state->txn, state->space, &tips);
    for (uint32_t i = 0; status == MESHSYNC_OK && *whole && i < tips.count; i++) {
        status = resume_device_is_whole(walk, tips.tips[i].actor, whole);
    }
    msy_vector_fini(&tips);
    return status;
}

bool msy_feed_resume_read(const meshsync_cursor *cursor, struct msy_tip *seen)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    meshsync_token token = {.len = cursor->len};
    uint32_t count = 0;
    memcpy(token.bytes, cursor->bytes, cursor->len);
    if (cursor->len >= MSY_CURSOR_BYTES || msy_token_read(&token, tips, &count) != MESHSYNC_OK ||
        count != 1) {
        return false;
    }
    *seen = tips[0];
    return true;
}

bool msy_feed_resume_parse(const char *version, meshsync_cursor *cursor)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    meshsync_token token;
    uint32_t count = 0;
    uint32_t best = 0;
    if (!msy_resolve_read_token(version, tips, &count) || count == 0) {
        return false;
    }
    for (uint32_t i = 1; i < count; i++) { /* Only one fits. The others are delivered again. */
        best = tips[i].seq > tips[best].seq ? i : best;
    }
    if (msy_token_make(&tips[best], 1, &token) != MESHSYNC_OK || token.len >= MSY_CURSOR_BYTES) {
        return false;
    }
    cursor->len = token.len;
    memcpy(cursor->bytes, token.bytes, token.len);
    return true;
}

meshsync_status msy_feed_resume(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                const struct msy_tip *seen)
{
    struct resume_walk walk = {.state = {txn, feed->alloc, feed->space}, .seen = *seen};
    struct msy_space_origin origin = {.swap_lsn = 0};
    struct msy_invalidation marked = {.at = 0};
    bool whole = false;
    msy_vector_init(&walk.causes, feed->alloc);
    meshsync_status status = msy_space_origin(txn, feed->space, &origin);
    walk.swap_lsn = origin.swap_lsn;
    status = status == MESHSYNC_OK ? msy_watermark_read(txn, feed->space, &walk.watermark) : status;
    status = status == MESHSYNC_OK ? msy_vector_raise(&walk.causes, seen) : status;
    status = status == MESHSYNC_OK ? resume_walk_back(&walk, &feed->change->header) : status;
    status = status == MESHSYNC_OK ? resume_is_whole(&walk, &whole) : status;
    status = status == MESHSYNC_OK ? msy_history_invalidation(txn, feed->space, &marked) : status;
    msy_vector_fini(&walk.causes);
    feed->next_lsn = walk.first;
    feed->was_empty = false;
    feed->marked_at = marked.at;
    feed->outdated = !whole || walk.excluded_lsn >= walk.first || marked.at >= walk.first;
    return status;
}
