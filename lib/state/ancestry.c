/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the log backwards, and passes the sides of each change on to its dependencies. */
#include "state/ancestry.h"

#include "log/log.h"
#include "wire/change.h"

struct ancestry {
    struct msy_store_txn *txn;
    uint32_t space;
    uint64_t from;
    uint32_t *sides; /* For each LSN, starting at `from`. */
};

static meshsync_status ancestry_pass(struct ancestry *walk, uint64_t lsn, const struct msy_tip *to)
{
    uint64_t at = 0;
    const meshsync_status status =
        msy_history_find(walk->txn, walk->space, &to->actor, to->seq, to->hash, &at);
    if (status == MESHSYNC_OK && at >= walk->from && at < lsn) {
        walk->sides[at - walk->from] |= walk->sides[lsn - walk->from];
    }
    return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

static meshsync_status ancestry_visit(struct ancestry *walk, uint64_t lsn)
{
    struct msy_record record;
    struct msy_change_header header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    meshsync_status status = msy_history_record_head(walk->txn, lsn, &record);
    if (status != MESHSYNC_OK || record.space != walk->space) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    if (msy_record_is_stub(&record)) {
        return MESHSYNC_E_FORGOTTEN;
    }
    if (msy_change_parse_header(record.change, &header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return msy_store_suspect(walk->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    if (header.seq > 1) {
        struct msy_tip previous = {.actor = header.actor, .seq = header.seq - 1};
        memcpy(previous.hash, header.prev, sizeof header.prev);
        status = ancestry_pass(walk, lsn, &previous);
    } else if (header.has_predecessor) {
        status = ancestry_pass(walk, lsn, &header.predecessor);
    }
    for (uint32_t i = 0; i < header.heads_count && status == MESHSYNC_OK; i++) {
        status = ancestry_pass(walk, lsn, &header.heads[i]);
    }
    return status;
}

/* Removes the changes from the cut that some side lacks. */
static meshsync_status ancestry_walk(struct ancestry *walk, uint32_t all, struct msy_cut *cut)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(walk->txn);
    for (uint64_t lsn = cut->last; lsn >= walk->from && status == MESHSYNC_OK; lsn--) {
        const uint32_t sides = walk->sides[lsn - walk->from];
        msy_store_release(walk->txn, mark);
        status = sides != 0 ? ancestry_visit(walk, lsn) : MESHSYNC_OK;
        cut->from = sides != all ? lsn : cut->from;
    }
    for (uint64_t lsn = cut->from; lsn <= cut->last && status == MESHSYNC_OK;) {
        unsigned gaps = 0;
        for (unsigned bit = 0; bit < 8 && lsn <= cut->last; bit++, lsn++) {
            gaps |= walk->sides[lsn - walk->from] != all ? 1u << bit : 0;
        }
        status = msy_buf_append_u8(&cut->gaps, (uint8_t)gaps);
    }
    return status;
}

meshsync_status msy_ancestry_find(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                                  meshsync_ancestor *changes, size_t count)
{
    struct ancestry walk = {.txn = txn, .space = space, .from = changes[count - 1].lsn};
    struct msy_watermark watermark;
    uint32_t all = 0;
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    if (status != MESHSYNC_OK || watermark.past > changes[0].lsn) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    msy_cut_until(cut, changes[0].lsn);
    walk.from = watermark.past > walk.from ? watermark.past : walk.from;
    const size_t bytes = (size_t)(cut->last - walk.from + 1) * sizeof *walk.sides;
    walk.sides = (uint32_t *)msy_new(cut->gaps.alloc, bytes);
    if (walk.sides == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (size_t i = 0; i < count && changes[i].lsn >= walk.from; i++) {
        walk.sides[changes[i].lsn - walk.from] = changes[i].sides;
    }
    for (size_t i = 0; i < count; i++) {
        all |= changes[i].sides;
    }
    status = ancestry_walk(&walk, all, cut);
    for (size_t i = 0; i < count; i++) {
        changes[i].included = msy_cut_has(cut, changes[i].lsn) ? 1 : 0;
    }
    msy_free(cut->gaps.alloc, walk.sides, bytes);
    return status;
}
