/* SPDX-License-Identifier: Apache-2.0 */
/* Learns from this node's last tag which changes have lineage records, without reading them all. */
#include "state/kept_lineage.h"

#include "leaf/control.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

/* A longer search would cost more than reading the records. */
enum { RECENT_CHANGES_MAX = 1024, RECENT_BYTES_MAX = 1 << 20 };

/* Returns true if a change writes a lineage record. If it also creates a tag, sets *tips. */
static bool recent_has_record(const struct msy_change *change, struct msy_decision_list *tips,
                              bool *has_tips)
{
    uint8_t prefix[MESHSYNC_PATH_BYTES_MAX];
    const size_t tag_len = msy_tag_path(prefix, msy_bytes(NULL, 0));
    const size_t len = msy_kept_path(prefix, msy_bytes(NULL, 0));
    bool has = false;
    *has_tips = false;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        struct msy_cursor cursor;
        meshsync_bytes array;
        uint32_t count = 0;
        uint64_t format = 0;
        if (change->collections[op->collection].len > 0 || op->path.len <= tag_len ||
            memcmp(op->path.data, prefix, tag_len) != 0) {
            continue;
        }
        if (op->path.len > len && memcmp(op->path.data, prefix, len) == 0) {
            has = true;
        } else if (!*has_tips && op->kind == MSY_OP_VALUE &&
                   msy_control_array(op->payload, &array)) {
            msy_cursor_init(&cursor, array);
            *has_tips = msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &format) &&
                        format == 1 && msy_cut_parse_tips(&cursor, tips);
        }
    }
    return has;
}

/* Returns true if the records were last changed by a tag of this node, and gets its tips. */
static bool recent_find(const struct msy_kept *kept, struct msy_change *change,
                        struct msy_decision_list *tips)
{
    struct msy_invalidation marked;
    uint64_t lsn = 0;
    size_t bytes = 0;
    if (msy_history_last_lsn(kept->txn, &lsn) != MESHSYNC_OK ||
        msy_history_invalidation(kept->txn, kept->space, &marked) != MESHSYNC_OK) {
        return false;
    }
    for (uint32_t i = 0; i < RECENT_CHANGES_MAX && lsn > marked.at; i++, lsn--) {
        struct msy_record record;
        bool has_tips = false;
        if (msy_history_record_raw(kept->txn, lsn, &record) != MESHSYNC_OK) {
            return false;
        }
        bytes += record.all.len;
        if (bytes > RECENT_BYTES_MAX || !msy_record_full(&record) ||
            !msy_record_checksum_ok(&record, lsn) ||
            msy_change_parse(change, record.change, NULL) != MESHSYNC_OK) {
            return false;
        }
        if (record.space == kept->space && recent_has_record(change, tips, &has_tips)) {
            return has_tips && (record.flags & MSY_RECORD_LOCAL) != 0;
        }
    }
    return false;
}

meshsync_status msy_kept_cover_last_tag(struct msy_kept *kept)
{
    struct msy_alloc *alloc = kept->runs.alloc;
    struct msy_change *change = msy_new(alloc, sizeof *change);
    struct msy_decision_list tips = {0};
    struct msy_tip tip;
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, alloc);
    const bool found = recent_find(kept, change, &tips);
    meshsync_status status = MESHSYNC_OK;
    while (found && status == MESHSYNC_OK && msy_decision_next_tip(&tips, &tip)) {
        const struct msy_kept_span span = {.after.actor = tip.actor, .last = tip.seq};
        status = msy_buf_append(&kept->spans, &span, sizeof span);
        status = status == MESHSYNC_OK ? msy_vector_raise(&kept->described, &tip) : status;
    }
    msy_change_fini(change);
    msy_free(alloc, change, sizeof *change);
    return status == MESHSYNC_OK && found ? MESHSYNC_E_END : status;
}
