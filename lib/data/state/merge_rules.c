/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves concurrent siblings to the single value that a read returns. */
#include "state/merge_rules.h"

#include <stdlib.h>
#include <string.h>

#include "base/callback_wrappers.h"
#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/excluded_rows.h"
#include "state/rules_filter.h"
#include "wire/value.h"

/* Scratch space for a merge function's output, in addition to the total size of the siblings. */
enum { MERGE_EXTRA_BYTES = 4096 };

/* ---- Siblings ---- */

static meshsync_status merge_reserve(struct msy_view *view, uint32_t count)
{
    if (!msy_array_grow(view->alloc, &view->order, &view->order_cap, count, sizeof *view->order)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return MESHSYNC_OK;
}

/* Reads the header of the change at an LSN. The log's index is used to confirm that the record
 * belongs to this LSN. Verifying the checksum instead would require reading the whole change. */
static meshsync_status merge_header(struct msy_view *view, uint64_t lsn, uint64_t *hash_prefix)
{
    struct msy_record record;
    uint64_t indexed = 0;
    meshsync_status status = msy_history_record_head(view->txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_store_suspect(view->txn, lsn, msy_control_header(&record, &view->header));
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_find(view->txn, view->space, &view->header.actor, view->header.seq,
                                  record.hash, &indexed);
    }
    if (status == MESHSYNC_OK && indexed != lsn) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    *hash_prefix = status == MESHSYNC_OK ? msy_get_be64(record.hash) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

uint32_t msy_merge_kind(const struct msy_leaf *leaf, int32_t type)
{
    static const uint32_t precedence[] = {MSY_OP_VALUE, MSY_OP_ADD, MSY_OP_MEMBER, MSY_OP_MARKER};
    if (leaf->entries_count == 0 && !leaf->has_counter) {
        return MSY_OP_ERASE;
    }
    /* In a counter collection, read the counter's sum, even if another program also wrote a plain
     * value to the path. */
    size_t first = type == MESHSYNC_COUNTER ? 1 : 0;
    for (size_t n = 0; n < sizeof precedence / sizeof precedence[0]; n++) {
        size_t k = first == 1 && n < 2 ? 1 - n : n;
        if (precedence[k] == MSY_OP_ADD && leaf->has_counter) {
            struct msy_leaf counter = *leaf;
            counter.entries_count = 0;
            if (!msy_leaf_empty(&counter)) {
                return MSY_OP_ADD;
            }
        }
        for (uint32_t i = 0; i < leaf->entries_count; i++) {
            if (leaf->entries[i].kind == precedence[k]) {
                return precedence[k];
            }
        }
    }
    return leaf->entries_count > 0 ? leaf->entries[0].kind : MSY_OP_ERASE;
}

static int merge_order(const void *a, const void *b)
{
    return msy_sibling_compare((const struct msy_sibling_order *)a,
                               (const struct msy_sibling_order *)b);
}

/* Sorts siblings by (HLC, actor, seq, index). Uncommitted writes have no timestamp yet and sort
 * last. */
meshsync_status msy_merge_sort(struct msy_view *view, uint32_t kind)
{
    uint32_t count = 0;
    meshsync_status status = merge_reserve(view, view->leaf.entries_count);
    for (uint32_t i = 0; i < view->leaf.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &view->leaf.entries[i];
        struct msy_sibling_order *order = &view->order[count];
        if (entry->kind != kind) {
            continue;
        }
        memset(order, 0, sizeof *order);
        order->index = entry->index;
        order->entry = i;
        order->hlc = UINT64_MAX;
        if (entry->lsn == 0) { /* Only a pinned tag has it. */
            status = msy_control_order(view->txn, entry, order);
        } else if (entry->lsn != UINT64_MAX) {
            status = merge_header(view, entry->lsn, &order->hash_prefix);
            order->hlc = view->header.hlc;
            order->actor = view->header.actor;
            order->seq = view->header.seq;
        }
        count++;
    }
    if (status == MESHSYNC_OK && count > 1) {
        qsort(view->order, count, sizeof *view->order, merge_order);
    }
    view->siblings_count = count;
    view->ordered = status == MESHSYNC_OK;
    return status;
}

static meshsync_status merge_value(const struct msy_view *view, uint32_t entry,
                                   meshsync_value *value, uint64_t *due_ms)
{
    meshsync_bytes payload;
    meshsync_status status = msy_control_payload(view->txn, &view->leaf.entries[entry], &payload);
    if (status == MESHSYNC_OK) {
        *due_ms = msy_value_decode_timed(payload, value);
    }
    return status;
}

static meshsync_status merge_extreme(struct msy_view *view, bool greatest, meshsync_value *value)
{
    meshsync_status status = merge_value(view, view->order[0].entry, value, &view->expiry_ms);
    for (uint32_t i = 1; i < view->siblings_count && status == MESHSYNC_OK; i++) {
        meshsync_value other;
        uint64_t due_ms = 0;
        status = merge_value(view, view->order[i].entry, &other, &due_ms);
        if (status == MESHSYNC_OK) {
            int order = msy_value_compare(&other, value);
            if (greatest ? order >= 0 : order <= 0) {
                *value = other; /* The later of two equal values wins. */
                view->expiry_ms = due_ms;
            }
        }
    }
    return status;
}

/* Gets the device that an actor belongs to, from the actor's first change if that is stored. */
static meshsync_status merge_device(struct msy_view *view, const struct msy_actor *actor,
                                    uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    uint64_t first_lsn = 0;
    uint64_t ignored = 0;
    meshsync_status status = msy_history_find(view->txn, view->space, actor, 1, NULL, &first_lsn);
    if (status == MESHSYNC_E_FORGOTTEN) {
        struct msy_epoch epoch;
        status = msy_history_epoch(view->txn, view->space, actor, &epoch);
        memcpy(device, epoch.device, sizeof epoch.device);
        return status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = merge_header(view, first_lsn, &ignored);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (view->header.seq != 1 || !msy_actor_equal(&view->header.actor, actor)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(device, view->header.device, sizeof view->header.device);
    return MESHSYNC_OK;
}

meshsync_status msy_merge_sibling(struct msy_view *view, uint32_t index, meshsync_sibling *sibling)
{
    const struct msy_sibling_order *order = &view->order[index];
    const struct msy_leaf_entry *entry = &view->leaf.entries[order->entry];
    memset(sibling, 0, sizeof *sibling);
    uint64_t due_ms = 0;
    meshsync_status status = merge_value(view, order->entry, &sibling->value, &due_ms);
    sibling->hlc = order->hlc;
    sibling->seq = order->seq;
    sibling->lsn = entry->lsn;
    memcpy(sibling->actor, order->actor.id, sizeof sibling->actor);
    if (status != MESHSYNC_OK || entry->lsn == UINT64_MAX) {
        return status;
    }
    status = merge_device(view, &order->actor, sibling->device);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Calls the application's merge function. If the function is missing or fails, the result is the
 * last writer's value. */
static meshsync_status merge_custom(struct msy_view *view, meshsync_value *value)
{
    void *user = NULL;
    meshsync_merge_fn merge = NULL;
    size_t bytes = MERGE_EXTRA_BYTES;
    meshsync_merge_out out;
    if (view->merge.find != NULL) {
        merge = view->merge.find(view->merge.user, view->schema.merge_name,
                                 view->schema.merge_version, &user);
    }
    meshsync_status status =
        merge_value(view, view->order[view->siblings_count - 1].entry, value, &view->expiry_ms);
    if (status != MESHSYNC_OK || merge == NULL) {
        value->reserved = MESHSYNC_MERGE_MISSING;
        return status;
    }
    meshsync_sibling *siblings =
        (meshsync_sibling *)msy_new_array(view->alloc, view->siblings_count, sizeof *siblings);
    if (siblings == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < view->siblings_count && status == MESHSYNC_OK; i++) {
        status = msy_merge_sibling(view, i, &siblings[i]);
        bytes += siblings[i].value.bytes.len;
    }
    msy_buf_reset(&view->scratch);
    if (status == MESHSYNC_OK) {
        status = msy_buf_reserve(&view->scratch, bytes);
    }
    if (status == MESHSYNC_OK) {
        memset(&out, 0, sizeof out);
        out.scratch = view->scratch.data;
        out.scratch_len = bytes;
        if (msy_call_merge(merge, user, siblings, view->siblings_count, &out) == 0) {
            *value = out.value;
            value->reserved = 0;
        }
    }
    msy_free(view->alloc, siblings, view->siblings_count * sizeof *siblings);
    return status;
}

meshsync_status msy_merge_prefer(struct msy_view *view)
{
    const meshsync_bytes path =
        msy_bytes(view->key + MSY_STATE_PREFIX_BYTES, view->key_len - MSY_STATE_PREFIX_BYTES);
    const uint32_t count = view->siblings_count;
    meshsync_sibling pair[2]; /* The next sibling, and one of the best so far. */
    uint32_t kept = 1;
    /* An uncommitted write, which sorts last, has no author yet. */
    if (!view->filters || view->unfiltered || view->checker == NULL ||
        view->order[count - 1].hlc == UINT64_MAX) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_merge_sibling(view, 0, &pair[1]);
    for (uint32_t i = 1; i < count && status == MESHSYNC_OK; i++) {
        int32_t order = -1;
        status = msy_merge_sibling(view, i, &pair[0]);
        if (status == MESHSYNC_OK) {
            status = view->rules->compare(view->checker, view, path, pair, &order);
        }
        if (order > 0) {
            pair[1] = pair[0];
            kept = 0;
        }
        if (order >= 0) {
            view->order[kept++] = view->order[i];
        }
    }
    view->siblings_count = kept;
    return status;
}

static meshsync_status merge_by_view(struct msy_view *view, meshsync_value *value)
{
    switch (view->siblings_count > 1 ? view->schema.view : MESHSYNC_VIEW_LWW) {
    case MESHSYNC_VIEW_MAX:
    case MESHSYNC_VIEW_MIN:
        return merge_extreme(view, view->schema.view == MESHSYNC_VIEW_MAX, value);
    case MESHSYNC_VIEW_CUSTOM: return merge_custom(view, value);
    default: /* LWW, MV, and views from later releases. */
        return merge_value(view, view->order[view->siblings_count - 1].entry, value,
                           &view->expiry_ms);
    }
}

/* ---- Rows ---- */

meshsync_status msy_space_has_stamps(struct msy_store_txn *txn, uint32_t space, bool *has)
{
    struct msy_space_row_descriptor row;
    const meshsync_status status = msy_access_row(txn, space, &row);
    *has = status == MESHSYNC_OK && row.version >= MSY_SPACE_VERSION_CELLS;
    msy_wipe(&row, sizeof row);
    return status;
}

meshsync_status msy_merge_find_stamps(const struct msy_view *view, uint32_t *found)
{
    meshsync_status status = MESHSYNC_OK;
    *found = 0;
    for (uint32_t i = 0; i < view->leaf.entries_count && status == MESHSYNC_OK; i++) {
        meshsync_bytes payload;
        meshsync_value value;
        if (view->leaf.entries[i].kind == MSY_OP_VALUE &&
            (status = msy_control_payload(view->txn, &view->leaf.entries[i], &payload)) ==
                MESHSYNC_OK) {
            (void)msy_value_decode_timed(payload, &value);
            *found |= (msy_value_stamps(payload, &value).len > 0 ? MSY_LEAF_STAMPED : 0u) |
                      (msy_value_hides_cells(payload, &value) ? MSY_LEAF_HIDES_CELLS : 0u);
        }
    }
    return status;
}

meshsync_status msy_merge_rows_are_equal(const struct msy_view *view, bool *equal)
{
    meshsync_bytes first = {NULL, 0};
    meshsync_value value;
    meshsync_status status = MESHSYNC_OK;
    *equal = view->merge.rows != NULL;
    for (uint32_t i = 0; i < view->leaf.entries_count && *equal; i++) {
        meshsync_bytes payload = {NULL, 0};
        *equal = view->leaf.entries[i].kind == MSY_OP_VALUE &&
                 (status = msy_control_payload(view->txn, &view->leaf.entries[i], &payload)) ==
                     MESHSYNC_OK &&
                 (i == 0 || msy_bytes_equal(payload, first));
        first = payload;
    }
    if (*equal) {
        (void)msy_value_decode_timed(first, &value);
        *equal = !msy_value_hides_cells(first, &value) && view->merge.rows->is_row(&value);
    }
    return *equal ? msy_space_has_stamps(view->txn, view->space, equal) : status;
}

meshsync_status msy_merge_cell_sibling(struct msy_view *view, uint32_t index,
                                       meshsync_sibling *sibling)
{
    struct msy_actor actor;
    meshsync_status status = view->merge.rows->sibling(view, index, sibling);
    if (status != MESHSYNC_OK || sibling->seq == 0) {
        return status;
    }
    memcpy(actor.id, sibling->actor, sizeof actor.id);
    status = merge_device(view, &actor, sibling->device);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* A stamp may name any actor. */
}

/* Replaces the last writer's row with the merge of the preferred siblings. That row stays, and all
 * siblings are listed, if they are not rows or if their merge breaks the rules. It cannot stay if
 * it may have cells of excluded changes. */
static meshsync_status merge_cells(struct msy_view *view, uint32_t all, meshsync_value *value)
{
    meshsync_sibling merged = {.value = *value};
    uint64_t expiry_ms = view->expiry_ms;
    uint32_t count = 0;
    meshsync_status status = view->merge.rows->merge(view, &merged.value, &expiry_ms, &count);
    const bool made = view->siblings_count > 1 || view->reverted;
    if (status == MESHSYNC_OK && made && view->filters && !view->unfiltered &&
        view->checker != NULL) {
        const meshsync_bytes path =
            msy_bytes(view->key + MSY_STATE_PREFIX_BYTES, view->key_len - MSY_STATE_PREFIX_BYTES);
        status = view->rules->check(view->checker, view, path, &merged, NULL);
    }
    if (status == MESHSYNC_OK) {
        *value = merged.value;
        view->expiry_ms = expiry_ms;
        view->merged = made;
        view->cell_siblings = view->siblings_count == all ? count : 0;
    }
    if (view->reverted) {
        view->hid = view->hid || status == MESHSYNC_E_REFUSED;
        return status == MESHSYNC_E_REFUSED ? MESHSYNC_E_NOT_FOUND : status;
    }
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : status;
}

meshsync_status msy_merge_choose(struct msy_view *view, uint32_t kind, meshsync_value *value)
{
    uint32_t count = 0;
    uint32_t only = 0;
    for (uint32_t i = 0; i < view->leaf.entries_count; i++) {
        if (view->leaf.entries[i].kind == kind) {
            only = i;
            count++;
        }
    }
    view->siblings_count = count;
    uint32_t stamps = 0;
    meshsync_status status = kind == MSY_OP_VALUE && view->merge.rows != NULL
                                 ? msy_merge_find_stamps(view, &stamps)
                                 : MESHSYNC_OK;
    bool by_cell = count == 1 ? (stamps & MSY_LEAF_HIDES_CELLS) != 0
                              : stamps != 0 && view->schema.view == MESHSYNC_VIEW_LWW;
    if (status == MESHSYNC_OK && count == 1 && stamps == MSY_LEAF_STAMPED &&
        msy_view_may_exclude(view)) {
        meshsync_bytes payload;
        status = msy_control_payload(view->txn, &view->leaf.entries[only], &payload);
        status = status == MESHSYNC_OK ? view->merge.rows->has_excluded(view, payload, &by_cell)
                                       : status;
    }
    if (status == MESHSYNC_OK && count == 1 && !by_cell) {
        /* A single value needs no ordering, so the log is not read. */
        return merge_value(view, only, value, &view->expiry_ms);
    }
    status = status == MESHSYNC_OK ? msy_merge_sort(view, kind) : status;
    status = status == MESHSYNC_OK && kind == MSY_OP_VALUE ? msy_merge_prefer(view) : status;
    status = status == MESHSYNC_OK ? merge_by_view(view, value) : status;
    status = status == MESHSYNC_OK && by_cell ? merge_cells(view, count, value) : status;
    view->ordered = view->ordered && view->siblings_count == count;
    view->siblings_count = count;
    return status;
}
