/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes checkpoint records, which determine the stable changes. A change is stable if no
 * grant or revocation can exclude it any more. */
#include "state/compact_stability.h"

#include "access/record_history.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "state/cut.h"
#include "wire/msgpack_check.h"

enum { CHECKPOINT_VERSION = 1, CHECKPOINT_ELEMENTS = 2 };

meshsync_status msy_checkpoint_allowed(struct msy_store_txn *txn, uint32_t space, bool *known,
                                       bool *allowed)
{
    struct msy_access_terms terms = {.version = 0};
    meshsync_status status = msy_access_terms(txn, space, &terms);
    *known = terms.version != 0;
    *allowed = terms.version < 2 || terms.terms.compactable;
    return status;
}

/* ---- Checkpoint records ---- */

bool msy_checkpoint_is(meshsync_bytes path)
{
    return msy_control_is(path, "checkpoint") || msy_control_is(path, "seen");
}

static meshsync_status checkpoint_write(const struct msy_checkpoints *in, uint64_t last,
                                        const uint8_t *own, uint64_t flags, struct msy_buf *array)
{
    bool unreconciled = false;
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, CHECKPOINT_ELEMENTS + 1);
    (void)msy_mp_put_uint(array, CHECKPOINT_VERSION);
    meshsync_status status = msy_buf_end(array, start);
    if (status == MESHSYNC_OK) {
        status = own != NULL ? msy_cut_write_device(in->txn, in->space, own, array)
                             : msy_cut_write(in->txn, in->space, last, array);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_unreconciled(in->txn, in->space, &unreconciled);
    }
    return status == MESHSYNC_OK
               ? msy_mp_put_uint(array, flags | MSY_CHECKPOINT_SIGNS |
                                            (unreconciled ? MSY_CHECKPOINT_UNRECONCILED : 0U))
               : status;
}

meshsync_status msy_checkpoint_write(const struct msy_checkpoints *in, uint64_t last,
                                     struct msy_buf *array)
{
    return checkpoint_write(in, last, NULL, 0, array);
}

meshsync_status msy_checkpoint_write_departure(const struct msy_checkpoints *in, uint64_t last,
                                               const uint8_t *own, struct msy_buf *array)
{
    return checkpoint_write(in, last, own, MSY_SEEN_DEPARTS, array);
}

bool msy_checkpoint_read(meshsync_bytes array, struct msy_decision_list *tips)
{
    struct msy_cursor cursor;
    uint64_t version = 0;
    uint32_t count = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= CHECKPOINT_ELEMENTS &&
           msy_mp_uint(&cursor, &version) && version == CHECKPOINT_VERSION &&
           msy_cut_parse_tips(&cursor, tips);
}

/* Reads the leaf at the control path (word, device). The leaf is empty if the path was never
 * written. */
static meshsync_status checkpoint_leaf(const struct msy_checkpoints *in, const char *word,
                                       const uint8_t device[32], struct msy_leaf *leaf)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(word)); /* Both parts always fit. */
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    msy_leaf_reset(leaf);
    meshsync_status status = msy_control_leaf(in->txn, in->space, msy_bytes(path, len), leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Sets *until to the first LSN that a checkpoint record does not cover. Sets it to 0 if the entry
 * is invalid or was not written by `device`. */
static meshsync_status checkpoint_entry(const struct msy_checkpoints *in,
                                        const struct msy_leaf_entry *entry,
                                        const uint8_t device[32], uint64_t *until)
{
    struct msy_decision_list tips;
    meshsync_bytes payload;
    meshsync_bytes array;
    uint8_t author[32];
    uint64_t at_ms = 0;
    *until = 0;
    meshsync_status status = msy_control_payload(in->txn, entry, &payload);
    if (status == MESHSYNC_OK) {
        status = msy_access_author(in->txn, in->space, entry->lsn, author, &at_ms);
    }
    if (status != MESHSYNC_OK || entry->kind != MSY_CONTROL_KIND_VALUE ||
        memcmp(author, device, sizeof author) != 0 || !msy_control_array(payload, &array) ||
        !msy_checkpoint_read(array, &tips)) {
        return status;
    }
    return msy_cut_first_beyond(in->txn, in->alloc, in->space, &tips, until);
}

/* Sets *until to the first LSN that the device's "checkpoint" or "seen" record does not cover. If
 * clones of the device wrote concurrent records, the lowest such LSN is used. */
static meshsync_status checkpoint_record(const struct msy_checkpoints *in, const char *word,
                                         const uint8_t device[32], uint64_t *until)
{
    struct msy_leaf leaf;
    *until = 0;
    msy_leaf_init(&leaf, in->alloc);
    meshsync_status status = checkpoint_leaf(in, word, device, &leaf);
    for (uint32_t i = 0; i < leaf.entries_count && status == MESHSYNC_OK; i++) {
        uint64_t entry_until = 0;
        status = checkpoint_entry(in, &leaf.entries[i], device, &entry_until);
        *until = entry_until != 0 && (*until == 0 || entry_until < *until) ? entry_until : *until;
    }
    msy_leaf_fini(&leaf);
    return status;
}

meshsync_status msy_checkpoint_acked(const struct msy_checkpoints *in, const uint8_t device[32],
                                     uint64_t *until)
{
    uint64_t seen = 0;
    meshsync_status status = checkpoint_record(in, "checkpoint", device, until);
    if (status == MESHSYNC_OK) {
        status = checkpoint_record(in, "seen", device, &seen);
    }
    *until = seen > *until ? seen : *until;
    return status;
}

/* Reads the flags of a record: [1, tips, flags]. Release 0.2 wrote no flags. */
static uint64_t checkpoint_read_flags(meshsync_bytes payload)
{
    struct msy_cursor cursor;
    meshsync_bytes part;
    uint32_t count = 0;
    uint64_t flags = 0;
    if (!msy_control_array(payload, &part)) {
        return 0;
    }
    msy_cursor_init(&cursor, part);
    return msy_mp_array(&cursor, &count) && count > CHECKPOINT_ELEMENTS &&
                   msy_mp_raw(&cursor, &part) && msy_mp_raw(&cursor, &part) &&
                   msy_mp_uint(&cursor, &flags)
               ? flags
               : 0;
}

meshsync_status msy_checkpoint_flags(const struct msy_checkpoints *in, const uint8_t device[32],
                                     uint64_t *flags)
{
    static const char *const words[] = {"checkpoint", "seen"};
    struct msy_leaf leaf;
    uint64_t newest = 0;
    meshsync_status status = MESHSYNC_OK;
    *flags = 0;
    msy_leaf_init(&leaf, in->alloc);
    for (uint32_t i = 0; i < sizeof words / sizeof *words && status == MESHSYNC_OK; i++) {
        status = checkpoint_leaf(in, words[i], device, &leaf);
        const struct msy_leaf_entry *entry =
            leaf.entries_count > 0 ? &leaf.entries[leaf.entries_count - 1] : NULL;
        meshsync_bytes payload;
        if (status == MESHSYNC_OK && entry != NULL && entry->lsn > newest) {
            newest = entry->lsn;
            status = msy_control_payload(in->txn, entry, &payload);
            *flags = status == MESHSYNC_OK ? checkpoint_read_flags(payload) : 0;
        }
    }
    msy_leaf_fini(&leaf);
    return status;
}

/* ---- Stability ---- */

/*
 * Sets *until to 0 if the log has an access decision (a grant or revocation) at or after *until.
 * Such a decision is not final: an administrator who has not seen it can still revoke its author.
 * Revoking the author could exclude changes that the decision had authorized. It could also
 * reinstate an administrator who has acknowledged nothing. Decisions about a device that joined at
 * or after *until are ignored.
 */
static meshsync_status checkpoint_limit_by_decisions(const struct msy_checkpoints *in,
                                                     uint64_t *until)
{
    struct msy_leaf leaf;
    uint8_t device[32] = {0};
    meshsync_status status = MESHSYNC_OK;
    msy_leaf_init(&leaf, in->alloc);
    while (status == MESHSYNC_OK && *until != 0) {
        status = msy_query_next(in->txn, in->space, "access", device);
        if (status == MESHSYNC_OK) {
            status = checkpoint_leaf(in, "access", device, &leaf);
        }
        if (status == MESHSYNC_OK && leaf.last_lsn >= *until) {
            uint64_t joined = 0;
            status = msy_query_first_seen(in->txn, in->space, device, &joined);
            *until = joined >= *until ? *until : 0;
        }
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_checkpoint_last(const struct msy_checkpoints *in, uint64_t *lsn,
                                    uint64_t *until)
{
    struct msy_leaf leaf;
    uint8_t device[32] = {0};
    uint8_t last[32] = {0};
    *lsn = 0;
    msy_leaf_init(&leaf, in->alloc);
    meshsync_status status = msy_query_next(in->txn, in->space, "checkpoint", device);
    while (status == MESHSYNC_OK) {
        status = checkpoint_leaf(in, "checkpoint", device, &leaf);
        if (leaf.entries_count > 0 && leaf.entries[leaf.entries_count - 1].lsn > *lsn) {
            *lsn = leaf.entries[leaf.entries_count - 1].lsn;
            memcpy(last, device, sizeof last);
        }
        if (status == MESHSYNC_OK) {
            status = msy_query_next(in->txn, in->space, "checkpoint", device);
        }
    }
    msy_leaf_fini(&leaf);
    if (status != MESHSYNC_E_END || until == NULL) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    status = checkpoint_record(in, "checkpoint", last, until);
    return status == MESHSYNC_OK ? checkpoint_limit_by_decisions(in, until) : status;
}

/* Finds the administrator who has acknowledged the least. Skips the recovery key (level 0), which
 * is not a node and never acknowledges anything. */
meshsync_status msy_checkpoint_stable(const struct msy_checkpoints *in,
                                      const struct msy_perms *perms, const uint8_t *except,
                                      struct msy_stable *stable)
{
    const uint8_t *device = NULL;
    meshsync_status status = MESHSYNC_OK;
    *stable = (struct msy_stable){.until = UINT64_MAX};
    for (uint32_t i = 0; status == MESHSYNC_OK && (device = msy_perms_device(perms, i)) != NULL;
         i++) {
        const uint32_t level = msy_perms_now(perms, device).level;
        uint64_t until = UINT64_MAX;
        if (level > 0 && level < MSY_RULES_LEVELS &&
            (except == NULL || memcmp(device, except, sizeof stable->device) != 0)) {
            status = msy_checkpoint_acked(in, device, &until);
        }
        if (until < stable->until) {
            stable->until = until;
            memcpy(stable->device, device, sizeof stable->device);
        }
    }
    return status == MESHSYNC_OK && stable->until != UINT64_MAX
               ? checkpoint_limit_by_decisions(in, &stable->until)
               : status;
}

/* ---- When a checkpoint is worthwhile ---- */

meshsync_status msy_checkpoint_weigh(const struct msy_checkpoints *in, uint64_t until,
                                     uint64_t bytes, uint64_t *lsn)
{
    uint64_t sum = 0;
    for (*lsn = *lsn > 0 ? *lsn : 1; *lsn < until; *lsn += 1) {
        struct msy_record record;
        meshsync_status status = msy_history_record_from(in->txn, lsn, &record);
        if (status != MESHSYNC_OK || *lsn >= until) {
            *lsn = 0;
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        if (record.space == in->space && !msy_record_is_stub(&record) &&
            msy_change_is_worth_sealing(record.change)) {
            sum += record.change.len;
            if (sum >= bytes) {
                return MESHSYNC_OK;
            }
        }
    }
    *lsn = 0;
    return MESHSYNC_OK;
}
