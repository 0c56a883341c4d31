/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the size of the rows that no compaction removes. Declared in state/snapshot_limit.h. */
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "leaf/folded.h"
#include "state/snapshot_limit.h"
#include "state/state.h"

/* Typical sizes of what is not read. A change may hold live data too, which must not be counted. */
enum {
    PERMANENT_CHECKSUM_BYTES = 4,
    PERMANENT_FLOOR_BYTES = 33,   /* The row that tells how much of an epoch was discarded. */
    PERMANENT_INDEX_BYTES = 48,   /* A change's row in the index by actor. */
    PERMANENT_CHANGE_BYTES = 400, /* The header, signature, index row and pin of a change. */
    PERMANENT_RANGE_BYTES = 30    /* One actor in a counter's reset. */
};

struct permanent {
    struct msy_pins pins;
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    uint64_t *lsns; /* The changes that stay for some of their ops, with repetitions. */
    uint32_t lsns_count, lsns_cap;
    uint64_t bytes;
};

static meshsync_status permanent_op(struct permanent *at, uint64_t lsn, size_t bytes)
{
    if (!msy_array_grow(&at->alloc, &at->lsns, &at->lsns_cap, at->lsns_count + 1,
                        sizeof *at->lsns)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->lsns[at->lsns_count++] = lsn;
    at->bytes += bytes;
    return MESHSYNC_OK;
}

/* ---- The image ---- */

/* Adds the leaf of a counter and its resets, which outlast its deletion. */
static meshsync_status permanent_counter(struct permanent *at, const struct msy_image_sum *sum)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    uint32_t number = 0;
    meshsync_bytes value = {NULL, 0};
    meshsync_status status =
        msy_control_number(at->pins.txn, at->pins.space, sum->collection, &number);
    const meshsync_bytes key = msy_key_state(bytes, at->pins.space, number, sum->path);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(at->pins.txn, MSY_TABLE_STATE, key, &value);
    }
    status = status == MESHSYNC_OK ? msy_leaf_read(&at->leaf, key, value) : status;
    if (status != MESHSYNC_OK || !msy_leaf_is_folded(&at->leaf)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const struct msy_folded *folded = at->leaf.folded;
    at->bytes += key.len + value.len;
    for (uint32_t i = 0; i < folded->resets_count && status == MESHSYNC_OK; i++) {
        status =
            permanent_op(at, folded->resets[i].lsn,
                         sum->path.len + (size_t)PERMANENT_RANGE_BYTES * at->leaf.resets_count);
    }
    return status;
}

static meshsync_status permanent_change(struct permanent *at, const struct msy_tip *tip)
{
    struct msy_record record;
    uint64_t lsn = 0;
    meshsync_status status =
        msy_history_find(at->pins.txn, at->pins.space, &tip->actor, tip->seq, tip->hash, &lsn);
    status = status == MESHSYNC_OK ? msy_history_record_head(at->pins.txn, lsn, &record) : status;
    at->bytes += status == MESHSYNC_OK ? record.all.len + PERMANENT_INDEX_BYTES : 0;
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

static meshsync_status permanent_image(struct permanent *at)
{
    uint8_t prefix[MSY_PIN_PREFIX_BYTES];
    uint8_t counter[MSY_IMAGE_KEY_BYTES_MAX] = {0}; /* The last SUM key, without its actor. */
    struct msy_store_each each = {.txn = at->pins.txn,
                                  .table = MSY_TABLE_NAMES,
                                  .prefix = msy_bytes(prefix, sizeof prefix),
                                  .releases = true};
    msy_put_be32(prefix, at->pins.space);
    prefix[4] = MSY_NAME_ROW_PIN;
    msy_put_be32(prefix + 5, at->pins.slot);
    while (msy_store_each(&each)) {
        const meshsync_bytes key = {each.key.data + sizeof prefix, each.key.len - sizeof prefix};
        struct msy_image_row row;
        if (msy_image_row_parse(key, each.value, &row) != MESHSYNC_OK) {
            each.status = MESHSYNC_E_STORE_CORRUPT;
        } else if (row.type == MSY_IMAGE_CHANGE) {
            if ((row.change.flags & (MSY_IMAGE_PERMANENT | MSY_IMAGE_EXCLUDED)) == 0) {
                continue;
            }
            each.status = permanent_change(at, &row.change.tip);
        } else if (row.type != MSY_IMAGE_SUM) {
            at->bytes += PERMANENT_FLOOR_BYTES;
        } else if (memcmp(counter, key.data, key.len - MESHSYNC_ACTOR_ID_BYTES) != 0) {
            memcpy(counter, key.data, key.len - MESHSYNC_ACTOR_ID_BYTES);
            each.status = permanent_counter(at, &row.sum);
        }
        at->bytes += each.key.len + each.value.len + PERMANENT_CHECKSUM_BYTES;
    }
    return each.status;
}

/* ---- The latest records of collections, which outlast a drop ---- */

static meshsync_status permanent_record(struct permanent *at, meshsync_bytes key,
                                        meshsync_bytes value)
{
    const meshsync_bytes control = {NULL, 0};
    const meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES,
                                 key.len - MSY_STATE_PREFIX_BYTES};
    if (!msy_image_op_is_permanent(control, path, msy_bytes(NULL, 0)) &&
        !msy_image_op_is_definition(control, path) && !msy_control_is(path, "policy")) {
        return MESHSYNC_OK;
    }
    at->bytes += key.len + value.len;
    meshsync_status status = msy_leaf_read(&at->leaf, key, value);
    for (uint32_t i = 0; i < at->leaf.entries_count && status == MESHSYNC_OK; i++) {
        meshsync_bytes payload;
        status = msy_control_payload(at->pins.txn, &at->leaf.entries[i], &payload);
        if (status == MESHSYNC_OK && !msy_image_op_is_permanent(control, path, payload)) {
            status = permanent_op(at, at->leaf.entries[i].lsn, path.len + payload.len);
        }
    }
    return status;
}

static meshsync_status permanent_records(struct permanent *at)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint32_t control = 0;
    struct msy_store_each each = {.txn = at->pins.txn, .table = MSY_TABLE_STATE};
    const meshsync_status status =
        msy_control_number(each.txn, at->pins.space, msy_bytes(NULL, 0), &control);
    each.prefix = msy_key_state(prefix, at->pins.space, control, msy_bytes(NULL, 0));
    while (status == MESHSYNC_OK && msy_store_each(&each)) {
        each.status = permanent_record(at, each.key, each.value);
    }
    return status == MESHSYNC_OK ? each.status : status;
}

/* ---- The values that only the tags of revoked devices keep ---- */

static meshsync_status permanent_dormant_tags(struct permanent *at)
{
    struct msy_store_each each = {.txn = at->pins.txn, .table = MSY_TABLE_NAMES};
    struct msy_tag tag = {.name = ""};
    struct msy_tag_set readable = {.len = 0};
    uint8_t id[MSY_TAG_ID_BYTES];
    uint8_t prefix[5] = {[4] = MSY_NAME_ROW_TAG_ITEM};
    meshsync_bytes table;
    meshsync_status status = msy_tag_table_get(each.txn, at->pins.space, &table);
    while (status == MESHSYNC_OK && /* Dormant tags come last. */
           (status = msy_tag_next_version(each.txn, at->pins.space, &tag, id)) == MESHSYNC_OK &&
           !tag.dormant) {
        const struct msy_pinned_tag entry = msy_tag_table_find(table, id);
        if (entry.state != MSY_PIN_FREE) {
            msy_tag_set_add(&readable, entry.number);
        }
    }
    msy_put_be32(prefix, at->pins.space);
    each.prefix = msy_bytes(prefix, sizeof prefix);
    while (status == MESHSYNC_OK && msy_store_each(&each)) {
        struct msy_archive_row row;
        bool shared = false;
        each.status = msy_archive_row_read(each.key, each.value, &row);
        for (uint32_t i = 0; i < readable.len * 8 && each.status == MESHSYNC_OK && !shared; i++) {
            shared = msy_tag_set_has(&readable, i) && msy_archive_row_has(&row, i);
        }
        at->bytes += shared ? 0 : each.key.len + each.value.len;
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? each.status : status;
}

meshsync_status msy_seal_permanent_bytes(struct msy_store_txn *txn, uint32_t space, uint64_t *bytes)
{
    struct msy_pins pins = {txn, space, 0};
    struct permanent at = {.pins = pins};
    struct msy_slot slot;
    uint64_t most = 0;
    meshsync_status status;
    *bytes = 0;
    while ((status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        if (msy_slot_seals(&slot) && slot.cert.image_bytes >= most) {
            most = slot.cert.image_bytes;
            at.pins = pins;
        }
    }
    if (status != MESHSYNC_E_END || at.pins.slot == 0) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    msy_alloc_init(&at.alloc, NULL, NULL, 0);
    msy_leaf_init(&at.leaf, &at.alloc);
    status = permanent_image(&at);
    status = status == MESHSYNC_OK ? permanent_records(&at) : status;
    if (status == MESHSYNC_OK && msy_store_has_excluded(txn)) {
        status = permanent_dormant_tags(&at);
    }
    if (at.lsns_count > 1) {
        qsort(at.lsns, at.lsns_count, sizeof *at.lsns, msy_rewind_lsn_order);
    }
    for (uint32_t i = 0; i < at.lsns_count; i++) {
        at.bytes += i == 0 || at.lsns[i] != at.lsns[i - 1] ? PERMANENT_CHANGE_BYTES : 0;
    }
    *bytes = at.bytes;
    msy_free(&at.alloc, at.lsns, at.lsns_cap * sizeof *at.lsns);
    msy_leaf_fini(&at.leaf);
    return status;
}
