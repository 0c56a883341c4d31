/* SPDX-License-Identifier: Apache-2.0 */
/* Ranks members by their role, their join or recall, and their latest change. */
#include "access/recipients.h"

#include <stdlib.h>

#include "access/last_change.h"
#include "access/permissions_data.h"
#include "base/path_encoding.h"
#include "leaf/control.h"

/* This many arrivals are required, which leaves most places to the members that write. */
enum { RANK_ARRIVALS = 32 };

enum rank_class { RANK_REQUIRED, RANK_PREFERRED, RANK_PRESENT, RANK_VISITOR, RANK_DEPARTED };

struct rank_entry {
    uint8_t device[32];
    enum rank_class class;
    uint64_t at_ms; /* Orders the entries of one class. */
    uint64_t wrote_ms;
    bool visits; /* A reader that was never recalled, such as a job that vanished unannounced. */
};

meshsync_bytes msy_recall_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], const uint8_t *device)
{
    size_t len = 0; /* All parts fit. Every release lets a reader write below "seen". */
    (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_key_name("seen"));
    (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_key_name("recall"));
    if (device != NULL) {
        (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_bytes(device, 32));
    }
    return msy_bytes(path, len);
}

meshsync_status msy_recall_time(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                const uint8_t device[32], uint64_t *at_ms)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_leaf leaf;
    *at_ms = 0;
    msy_leaf_init(&leaf, alloc);
    meshsync_status status = msy_control_leaf(txn, space, msy_recall_path(path, device), &leaf);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf.entries_count; i++) {
        uint64_t hlc = 0;
        status = msy_control_timestamp(txn, leaf.entries[i].lsn, &hlc);
        *at_ms = hlc >> 16 > *at_ms ? hlc >> 16 : *at_ms;
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_recipients_version(const struct msy_ranking *in, uint64_t *version)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX], prefix[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.txn = in->txn, .table = MSY_TABLE_STATE};
    uint32_t control = 0;
    const meshsync_status status =
        msy_control_number(in->txn, in->space, msy_bytes(NULL, 0), &control);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *version = in->perms->source.paths_sum;
    row.prefix = msy_key_state(prefix, in->space, control, msy_recall_path(path, NULL));
    while (msy_store_each(&row)) {
        *version += msy_crc32c(0, row.value.data, row.value.len);
    }
    return row.status;
}

bool msy_recipient_is_former(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->now.member) {
        return false;
    }
    return found->about_count > 0 || found->rejoined ||
           (found->joined != 0 && !perms->input.needs_label &&
            perms->tickets[perms->records[found->joined - 1].subject].uses == 0);
}

static uint64_t rank_joined_ms(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = perms != NULL ? msy_perms_find(perms, device, &index) : NULL;
    if (found == NULL || found->joined == 0) {
        return 0;
    }
    uint64_t at_ms = perms->records[found->joined - 1].time_ms;
    for (uint32_t i = 0; found->rejoined && i < perms->source.records_count; i++) {
        const struct msy_rules_record *record = &perms->records[i];
        if (record->type == MSY_RULES_MEMBER && msy_perms_author(perms, i) == index &&
            record->time_ms > at_ms) {
            at_ms = record->time_ms;
        }
    }
    return at_ms;
}

static meshsync_status rank_describe(const struct msy_ranking *in,
                                     const struct msy_last_changes *changes,
                                     struct rank_entry *entry)
{
    struct msy_last_change last;
    uint64_t recalled_ms = 0;
    const uint64_t joined_ms = rank_joined_ms(in->perms, entry->device);
    meshsync_status status = msy_last_change_of(changes, entry->device, &last);
    if (status == MESHSYNC_OK) {
        status = msy_recall_time(changes->alloc, in->txn, in->space, entry->device, &recalled_ms);
    }
    entry->at_ms = recalled_ms > joined_ms ? recalled_ms : joined_ms;
    entry->wrote_ms = last.at_ms;
    entry->visits = in->perms != NULL && recalled_ms == 0 &&
                    msy_perms_now(in->perms, entry->device).actions == MSY_ACTION_READ;
    entry->class = last.departed && recalled_ms <= last.at_ms ? RANK_DEPARTED : RANK_PRESENT;
    if (in->perms != NULL && msy_perms_now(in->perms, entry->device).level < MSY_RULES_LEVELS) {
        entry->class = RANK_REQUIRED;
    }
    return status;
}

static int rank_order(const void *a, const void *b)
{
    const struct rank_entry *left = a, *right = b;
    if (left->class != right->class) {
        return left->class < right->class ? -1 : 1;
    }
    if (left->at_ms != right->at_ms) {
        return left->at_ms > right->at_ms ? -1 : 1;
    }
    return memcmp(left->device, right->device, sizeof left->device);
}

/* Returns the number of required entries. */
static size_t rank_sort(const struct msy_ranking *in, struct rank_entry *entries, size_t count)
{
    size_t required = 0, arrivals = 0;
    qsort(entries, count, sizeof *entries, rank_order);
    for (size_t i = 0; i < count; i++) {
        struct rank_entry *entry = &entries[i];
        if (entry->class == RANK_PRESENT && entry->at_ms != 0 && arrivals < RANK_ARRIVALS &&
            required < MSY_RECIPIENTS_REQUIRED_MAX) {
            entry->class = RANK_REQUIRED;
            arrivals += 1;
        } else if (entry->class == RANK_PRESENT && entry->visits) {
            entry->class = RANK_VISITOR;
        }
        required += entry->class == RANK_REQUIRED ? 1 : 0;
        for (size_t k = 0; k < 2 && entry->class != RANK_REQUIRED; k++) {
            if (in->preferred[k] != NULL && memcmp(in->preferred[k], entry->device, 32) == 0) {
                entry->class = RANK_PREFERRED;
            }
        }
        entry->at_ms = entry->wrote_ms > entry->at_ms ? entry->wrote_ms : entry->at_ms;
    }
    qsort(entries, count, sizeof *entries, rank_order);
    return required;
}

meshsync_status msy_recipients_rank(const struct msy_ranking *in, struct msy_buf *devices,
                                    size_t *required)
{
    struct msy_last_changes changes;
    const size_t count = devices->len / 32;
    struct rank_entry *entries = msy_new_array(devices->alloc, count, sizeof *entries);
    if (entries == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_last_changes_init(&changes, devices->alloc, in->txn, in->space);
    const uint32_t mark = msy_store_mark(in->txn);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        memcpy(entries[i].device, devices->data + 32 * i, 32);
        status = rank_describe(in, &changes, &entries[i]);
        msy_store_release(in->txn, mark);
    }
    *required = status == MESHSYNC_OK ? rank_sort(in, entries, count) : 0;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        memcpy(devices->data + 32 * i, entries[i].device, 32);
    }
    msy_last_changes_fini(&changes);
    msy_free(devices->alloc, entries, count * sizeof *entries);
    return status;
}
