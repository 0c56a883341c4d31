/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the excluded changes for a new tag, and compares such a list with the current ones. */
#include "state/tag_excluded.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "state/tag_slices.h"

enum { EXCLUDED_SINGLES_BYTES_MAX = 1 << 30 };

struct excluded_scan {
    struct msy_store_txn *txn;
    uint32_t space;
    uint64_t last;
    struct msy_change_header *header; /* Scratch. */
    meshsync_status (*visit)(struct excluded_scan *scan, uint64_t lsn, const struct msy_tip *tip);
    struct msy_buf *out;
    const struct msy_cut *cut;
    struct msy_rewind *rewind; /* May be NULL. */
    uint64_t flipped;          /* As in struct msy_cut. */
    struct msy_flip_position at;
    uint64_t left; /* Changes to visit before a pause. */
};

static meshsync_status excluded_visit(struct excluded_scan *scan, uint64_t lsn)
{
    struct msy_record record;
    scan->left -= 1;
    meshsync_status status = msy_history_record_raw(scan->txn, lsn, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_store_suspect(scan->txn, lsn, msy_control_header(&record, scan->header));
    struct msy_tip tip = {.actor = scan->header->actor, .seq = scan->header->seq};
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    return status == MESHSYNC_OK ? scan->visit(scan, lsn, &tip) : status;
}

/* Visits the changes up to scan->last that are excluded now. */
static meshsync_status excluded_each(struct excluded_scan *scan)
{
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    struct msy_store_each row = {.txn = scan->txn, .table = MSY_TABLE_NAMES};
    row.from = msy_key_excluded(key, scan->space, scan->at.lsn);
    row.prefix = msy_bytes(key, sizeof key - 8);
    while (msy_store_each(&row)) {
        const uint64_t lsn =
            row.key.len == sizeof key ? msy_get_be64(row.key.data + row.prefix.len) : 0;
        row.status = lsn == 0           ? MESHSYNC_E_STORE_CORRUPT
                     : lsn > scan->last ? MESHSYNC_E_END
                     : scan->left == 0  ? MESHSYNC_E_BUSY
                                        : excluded_visit(scan, lsn);
        scan->at.lsn = lsn;
    }
    scan->at.lsn = row.status == MESHSYNC_OK ? UINT64_MAX : scan->at.lsn;
    return row.status;
}

meshsync_status msy_tag_excluded_from(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn)
{
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .from = msy_key_excluded(key, space, *lsn)};
    bool found = false;
    row.prefix = msy_bytes(key, sizeof key - 8);
    while (msy_store_has_excluded(txn) && msy_store_each(&row)) {
        found = row.key.len == sizeof key;
        *lsn = found ? msy_get_be64(row.key.data + row.prefix.len) : *lsn;
        row.status = found ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

static struct msy_cert excluded_cert(meshsync_bytes ranges)
{
    return (struct msy_cert){.excluded = ranges};
}

/* ---- A new tag ---- */

static meshsync_status excluded_add(struct excluded_scan *scan, uint64_t lsn,
                                    const struct msy_tip *tip)
{
    (void)lsn;
    return msy_cert_put_range(scan->out, &(struct msy_cert_range){*tip, tip->seq});
}

static int excluded_range_order(const void *a, const void *b)
{
    return memcmp(a, b, MSY_CERT_RANGE_BYTES);
}

/* Joins consecutive changes into ranges, unless their actor has forked. */
static meshsync_status excluded_join(const struct excluded_scan *scan, struct msy_buf *out)
{
    const struct msy_cert singles = excluded_cert(msy_buf_bytes(scan->out));
    const uint32_t count = msy_cert_ranges_count(&singles);
    meshsync_status status = MESHSYNC_OK;
    if (count > 1) {
        qsort(scan->out->data, count, MSY_CERT_RANGE_BYTES, excluded_range_order);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK;) {
        struct msy_cert_range range = msy_cert_range(&singles, i++);
        bool forked = false;
        status = msy_history_has_forked(scan->txn, scan->space, &range.last.actor, &forked);
        for (; i < count && !forked; i++) {
            const struct msy_tip next = msy_cert_range(&singles, i).last;
            if (!msy_actor_equal(&next.actor, &range.last.actor) ||
                next.seq != range.last.seq + 1) {
                break;
            }
            range.last = next;
        }
        status = status == MESHSYNC_OK ? msy_cert_put_range(out, &range) : status;
    }
    return status == MESHSYNC_OK && out->len > MSY_TAG_EXCLUDED_BYTES_MAX ? MESHSYNC_E_LIMIT
                                                                          : status;
}

meshsync_status msy_tag_excluded_list(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                                      struct msy_buf *out)
{
    struct msy_buf singles;
    struct excluded_scan scan = {.txn = txn,
                                 .space = space,
                                 .last = last,
                                 .visit = excluded_add,
                                 .out = &singles,
                                 .left = UINT64_MAX};
    scan.header = (struct msy_change_header *)msy_new(out->alloc, sizeof *scan.header);
    msy_buf_init(&singles, out->alloc, EXCLUDED_SINGLES_BYTES_MAX);
    msy_buf_reset(out);
    meshsync_status status = scan.header != NULL ? excluded_each(&scan) : MESHSYNC_E_NO_MEMORY;
    status = status == MESHSYNC_OK ? excluded_join(&scan, out) : status;
    msy_buf_fini(&singles);
    msy_free(out->alloc, scan.header, sizeof *scan.header);
    return status;
}

/* ---- An existing tag ---- */

meshsync_status msy_tag_excluded_has(struct msy_store_txn *txn, uint32_t space,
                                     meshsync_bytes ranges, const struct msy_tip *tip, bool *listed)
{
    const struct msy_cert cert = excluded_cert(ranges);
    return msy_pins_cert_excludes(txn, space, &cert, tip, listed);
}

/* Finds the first stored change of a range at or after *seq. Returns E_END if there is none. */
static meshsync_status excluded_next(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_cert_range *range, uint64_t *seq,
                                     uint64_t *lsn)
{
    const struct msy_tip *last = &range->last;
    meshsync_status status =
        *seq == last->seq  ? msy_history_find(txn, space, &last->actor, *seq, last->hash, lsn)
        : *seq < last->seq ? msy_history_stored_from(txn, space, &last->actor, seq, lsn)
                           : MESHSYNC_E_END;
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
                   (status == MESHSYNC_OK && *seq > last->seq)
               ? MESHSYNC_E_END
               : status;
}

meshsync_status msy_tag_excluded_first(struct msy_store_txn *txn, uint32_t space,
                                       meshsync_bytes ranges, uint64_t *lsn)
{
    const struct msy_cert cert = excluded_cert(ranges);
    for (uint32_t i = 0; i < msy_cert_ranges_count(&cert); i++) {
        const struct msy_cert_range range = msy_cert_range(&cert, i);
        uint64_t seq = range.first;
        uint64_t found = 0;
        const meshsync_status status = excluded_next(txn, space, &range, &seq, &found);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            return status;
        }
        *lsn = status == MESHSYNC_OK && found < *lsn ? found : *lsn;
    }
    uint64_t first = 0;
    const meshsync_status status = msy_tag_excluded_from(txn, space, &first);
    *lsn = status == MESHSYNC_OK && first < *lsn ? first : *lsn;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status excluded_flip(struct excluded_scan *scan, uint64_t lsn)
{
    struct msy_rewind *rewind = scan->rewind;
    if (!msy_cut_has(scan->cut, lsn)) {
        return MESHSYNC_OK;
    }
    scan->flipped = lsn < scan->flipped ? lsn : scan->flipped;
    if (rewind == NULL) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(rewind->pathlog.alloc, &rewind->flipped, &rewind->flipped_cap,
                        rewind->flipped_count + 1, sizeof *rewind->flipped)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    rewind->flipped[rewind->flipped_count++] = lsn;
    return MESHSYNC_OK;
}

static meshsync_status excluded_flip_unlisted(struct excluded_scan *scan, uint64_t lsn,
                                              const struct msy_tip *tip)
{
    bool listed = false;
    const meshsync_status status = msy_tag_excluded_has(
        scan->txn, scan->space, msy_buf_bytes(&scan->cut->excluded), tip, &listed);
    return status == MESHSYNC_OK && !listed ? excluded_flip(scan, lsn) : status;
}

static meshsync_status excluded_flip_reinstated(struct excluded_scan *scan,
                                                const struct msy_cert_range *range)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t seq = scan->at.seq != 0 ? scan->at.seq : range->first; status == MESHSYNC_OK;
         seq++) {
        if (scan->left == 0) {
            scan->at.seq = seq;
            return MESHSYNC_E_BUSY;
        }
        scan->left -= 1;
        uint64_t lsn = 0;
        bool authorized = false;
        const uint64_t next = seq;
        status = excluded_next(scan->txn, scan->space, range, &seq, &lsn);
        if (next <= range->last.seq && (status == MESHSYNC_E_END || seq != next)) {
            scan->flipped = 0; /* Only a sealed change is discarded. */
        }
        status = status == MESHSYNC_OK && lsn > scan->last ? MESHSYNC_E_END : status;
        if (status == MESHSYNC_OK) {
            status = msy_history_authorized(scan->txn, scan->space, lsn, &authorized);
        }
        status = status == MESHSYNC_OK && authorized ? excluded_flip(scan, lsn) : status;
    }
    scan->at.range += 1;
    scan->at.seq = 0;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status excluded_flip_all(struct excluded_scan *scan)
{
    const struct msy_cert cert = excluded_cert(msy_buf_bytes(&scan->cut->excluded));
    scan->visit = excluded_flip_unlisted;
    meshsync_status status = msy_store_has_excluded(scan->txn) ? excluded_each(scan) : MESHSYNC_OK;
    while (scan->at.range < msy_cert_ranges_count(&cert) && status == MESHSYNC_OK) {
        const struct msy_cert_range range = msy_cert_range(&cert, scan->at.range);
        status = excluded_flip_reinstated(scan, &range);
    }
    return status;
}

static meshsync_status excluded_compare(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_cut *cut, struct msy_flip_position *position,
                                        uint64_t *left)
{
    struct excluded_scan scan = {.txn = txn,
                                 .space = space,
                                 .cut = cut,
                                 .flipped = cut->flipped,
                                 .at = *position,
                                 .left = *left};
    struct msy_watermark watermark = {.past = 0};
    meshsync_status status =
        cut->lists_excluded ? msy_watermark_read(txn, space, &watermark) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && watermark.past > 0) {
        scan.last = watermark.past - 1;
        scan.header = (struct msy_change_header *)msy_new(cut->gaps.alloc, sizeof *scan.header);
        status = scan.header != NULL ? excluded_flip_all(&scan) : MESHSYNC_E_NO_MEMORY;
        msy_free(cut->gaps.alloc, scan.header, sizeof *scan.header);
    }
    cut->flipped = scan.flipped;
    *position = scan.at;
    *left = scan.left;
    return status;
}

meshsync_status msy_tag_excluded_compare(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_cut *cut)
{
    struct msy_flip_position position = {0};
    uint64_t left = UINT64_MAX;
    cut->flipped = UINT64_MAX;
    return excluded_compare(txn, space, cut, &position, &left);
}

meshsync_status msy_tag_excluded_compare_some(struct msy_cut_search *search,
                                              struct msy_store_txn *txn, uint32_t space)
{
    return excluded_compare(txn, space, &search->cut, &search->flips, &search->left);
}

meshsync_status msy_tag_excluded_flips_some(const struct msy_cut *cut, struct msy_rewind *rewind,
                                            struct msy_flip_position *position, uint64_t *left)
{
    struct excluded_scan scan = {.txn = rewind->pathlog.txn,
                                 .space = rewind->pathlog.space,
                                 .last = cut->last,
                                 .header = rewind->scratch,
                                 .cut = cut,
                                 .rewind = rewind,
                                 .at = *position,
                                 .left = *left};
    const meshsync_status status = excluded_flip_all(&scan);
    *position = scan.at;
    *left = scan.left;
    if (status == MESHSYNC_OK && rewind->flipped_count > 1) {
        qsort(rewind->flipped, rewind->flipped_count, sizeof *rewind->flipped,
              msy_rewind_lsn_order);
    }
    return status;
}

meshsync_status msy_tag_excluded_flips(const struct msy_cut *cut, struct msy_rewind *rewind)
{
    struct msy_flip_position position = {0};
    uint64_t left = UINT64_MAX;
    rewind->flipped_count = 0;
    return msy_tag_excluded_flips_some(cut, rewind, &position, &left);
}
