/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticates unapplied access records, and runs the permission rules with them. */
#include "access/rights_preview.h"

#include <stdlib.h>

#include "access/permissions_input.h"
#include "base/dynamic_array.h"
#include "secure/crypto.h"
#include "wire/message.h"

/* Maximum size of the evidence. It holds about 10,000 records, or 80,000 epochs. */
#define MSY_PREVIEW_BYTES_MAX (4u << 20)

/* The evidence is a sequence of these. Each is followed by a change, unless `len` is 0. */
struct preview_item {
    struct msy_actor actor;
    uint8_t device[32]; /* Set only without a change. The actor's id authenticates it. */
    uint32_t len;
};

struct preview {
    struct msy_change change;
    struct msy_buf epochs; /* The items without a change, sorted. */
    struct msy_buf scratch;
    struct msy_records records;
    struct msy_records_source from;
};

static meshsync_status preview_append(struct msy_buf *evidence, const struct preview_item *item,
                                      const uint8_t *change)
{
    if (evidence->len + sizeof *item + item->len > MSY_PREVIEW_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    const size_t start = msy_buf_begin(evidence);
    (void)msy_buf_append(evidence, item, sizeof *item);
    (void)msy_buf_append(evidence, change, item->len);
    return msy_buf_end(evidence, start);
}

static meshsync_status preview_keep(struct msy_buf *evidence, const struct msy_change *change)
{
    struct preview_item item = {.len = 0};
    meshsync_status status = MESHSYNC_OK;
    if (change->header.seq == 1) {
        msy_change_actor_id(&msy_hasher_default, &change->header, &item.actor);
        memcpy(item.device, change->header.device, sizeof item.device);
        status = preview_append(evidence, &item, change->bytes.data);
    }
    item = (struct preview_item){.actor = change->header.actor, .len = (uint32_t)change->bytes.len};
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        enum msy_rules_type type;
        uint8_t key[32];
        if (msy_records_classify(change, i, &type, key)) {
            return preview_append(evidence, &item, change->bytes.data);
        }
    }
    return status;
}

meshsync_status msy_preview_collect(struct msy_buf *evidence, meshsync_bytes list)
{
    struct msy_change *change = msy_new(evidence->alloc, sizeof *change);
    struct msy_cursor cursor;
    meshsync_bytes bytes;
    meshsync_status status = MESHSYNC_OK;
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, evidence->alloc);
    msy_cursor_init(&cursor, list);
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &bytes)) {
        const meshsync_status parsed = msy_change_parse(change, bytes, NULL);
        if (parsed == MESHSYNC_OK) {
            status = preview_keep(evidence, change);
        } else if (parsed == MESHSYNC_E_NO_MEMORY) {
            status = parsed;
        }
    }
    msy_change_fini(change);
    msy_free(evidence->alloc, change, sizeof *change);
    return status;
}

static int preview_order(const void *a, const void *b)
{
    return msy_actor_compare(&((const struct preview_item *)a)->actor,
                             &((const struct preview_item *)b)->actor);
}

/* Fills in item->device. Returns E_NOT_FOUND if the actor is unknown. */
static meshsync_status preview_author(const struct preview *at, struct preview_item *item)
{
    const struct preview_item *epochs = (const void *)at->epochs.data;
    struct msy_epoch epoch;
    uint32_t index = 0;
    if (msy_array_find(epochs, (uint32_t)(at->epochs.len / sizeof *epochs), sizeof *epochs, item,
                       preview_order, &index)) {
        memcpy(item->device, epochs[index].device, sizeof item->device);
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_history_epoch(at->from.txn, at->from.space, &item->actor, &epoch);
    if (status == MESHSYNC_OK) {
        memcpy(item->device, epoch.device, sizeof item->device);
    }
    return status;
}

/* Adds the records of a change, if its author has signed them for this space. */
static meshsync_status preview_add(struct preview *at, struct preview_item item,
                                   const uint8_t *bytes)
{
    const struct msy_change *change = &at->change;
    struct msy_buf *scratch = &at->scratch;
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    msy_buf_reset(scratch);
    meshsync_status status = msy_change_parse(&at->change, msy_bytes(bytes, item.len), NULL);
    status = status == MESHSYNC_OK ? preview_author(at, &item) : status;
    status =
        status == MESHSYNC_OK ? msy_change_signed_bytes(change->header_bytes, scratch) : status;
    if (status != MESHSYNC_OK ||
        memcmp(change->header.space, at->from.id, sizeof change->header.space) != 0 ||
        !msy_verify_cached(at->from.verified, change->signature, msy_buf_bytes(scratch),
                           item.device)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_buf_reset(scratch);
    status = msy_buf_reserve(scratch, change->ops_count * sizeof root);
    if (status == MESHSYNC_OK) {
        status = msy_change_op_hashes(&msy_hasher_default, change, scratch->data, root);
    }
    return status == MESHSYNC_OK && memcmp(root, change->header.root, sizeof root) == 0
               ? msy_records_add_unapplied(&at->records, &at->from, change, item.device)
               : status;
}

static meshsync_status preview_read(struct preview *at, meshsync_bytes evidence)
{
    struct preview_item item;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < evidence.len && status == MESHSYNC_OK; i += sizeof item + item.len) {
        memcpy(&item, evidence.data + i, sizeof item);
        status = item.len == 0 ? msy_buf_append(&at->epochs, &item, sizeof item) : status;
    }
    if (at->epochs.len > 0) {
        qsort(at->epochs.data, at->epochs.len / sizeof item, sizeof item, preview_order);
    }
    for (size_t i = 0; i < evidence.len && status == MESHSYNC_OK; i += sizeof item + item.len) {
        memcpy(&item, evidence.data + i, sizeof item);
        status = item.len > 0 ? preview_add(at, item, evidence.data + i + sizeof item) : status;
    }
    return status;
}

/* Unapplied decisions have no cutoffs, so one that revokes or demotes another device would also
 * void that device's earlier grants. Omitting it is safe, because the sender could do so too. */
static void preview_omit(struct msy_records *list, const uint8_t device[32], bool demotions)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->records_count; i++) {
        const struct msy_records_entry record = list->records[i];
        const bool may_demote = record.had_cutoff && record.level >= MSY_RULES_LEVELS;
        if (!(record.revokes || (demotions && may_demote)) ||
            memcmp(record.subject, device, sizeof record.subject) == 0) {
            list->records[kept++] = record;
        }
    }
    list->records_count = kept;
}

static meshsync_status preview_decide(struct preview *at, const struct msy_perms *stored,
                                      const uint8_t device[32], bool *may)
{
    meshsync_status status = MESHSYNC_OK;
    for (int pass = 0; pass < 2 && status == MESHSYNC_OK && !*may; pass++) {
        struct msy_perms *perms = NULL;
        preview_omit(&at->records, device, pass == 1);
        status = msy_perms_extend(stored, at->from.txn, at->from.space, &at->records, &perms);
        if (status == MESHSYNC_OK) {
            const struct msy_rules_answer now = msy_perms_now(perms, device);
            *may = now.member && (now.actions & MSY_ACTION_DELETE) != 0;
        }
        msy_perms_free(perms);
    }
    return status;
}

meshsync_status msy_preview_may_delete(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                       uint32_t space, meshsync_bytes evidence,
                                       const uint8_t device[32], bool *may)
{
    struct msy_space_row_descriptor row;
    struct msy_perms *stored = NULL;
    *may = false;
    meshsync_status status = msy_perms_cache_get(cache, txn, space, &stored);
    if (status != MESHSYNC_OK || stored == NULL) {
        return status;
    }
    struct preview *at = msy_new(cache->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(&at->change, cache->alloc);
    msy_buf_init(&at->epochs, cache->alloc, MSY_PREVIEW_BYTES_MAX);
    msy_buf_init(&at->scratch, cache->alloc, UINT32_MAX);
    msy_records_init(&at->records, cache->alloc);
    status = msy_access_row(txn, space, &row);
    at->from = (struct msy_records_source){.txn = txn,
                                           .space = space,
                                           .id = row.id,
                                           .label = msy_perms_label(stored),
                                           .verified = cache->verified};
    status = status == MESHSYNC_OK ? preview_read(at, evidence) : status;
    status = status == MESHSYNC_OK ? preview_decide(at, stored, device, may) : status;
    msy_wipe(&row, sizeof row);
    msy_records_fini(&at->records);
    msy_buf_fini(&at->scratch);
    msy_buf_fini(&at->epochs);
    msy_change_fini(&at->change);
    msy_free(cache->alloc, at, sizeof *at);
    return status;
}
