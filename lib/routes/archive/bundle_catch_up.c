/* SPDX-License-Identifier: Apache-2.0 */
/* Dates bundles, and decides what an applied one proves. */
#include "archive/bundle_catch_up.h"

#include "access/suspended_ticket.h"
#include "base/path_encoding.h"
#include "node/bundle_receipts.h"
#include "node/catch_up.h"
#include "wire/message.h"

meshsync_status msy_bundle_date(struct msy_bundle *bundle, const meshsync_space *space,
                                struct msy_store_txn *txn, const struct msy_bundle *base)
{
    struct msy_history_gap gap;
    const meshsync_status status = msy_gap_read(txn, space->id, &gap);
    msy_put_be64(bundle->header + BUNDLE_AT_CREATED, msy_node_unix_ms(space->node));
    memcpy(bundle->header + BUNDLE_AT_BASE_GAP, base->header + BUNDLE_AT_GAP, sizeof gap.since_ms);
    if (msy_gap_is_open(&gap)) {
        memcpy(bundle->header + BUNDLE_AT_GAP, gap.since_ms, sizeof gap.since_ms);
    }
    return status;
}

/* Sets `ticket` if the change has a member record of the bundle's creator. */
static void bundle_read_ticket(const struct msy_bundle *bundle, const struct msy_change *change,
                               uint8_t ticket[32])
{
    uint8_t path[64 + 32], key[32], proof[64];
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("member"));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(bundle->info.maker, 32));
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        meshsync_bytes array;
        if (op->kind == MSY_OP_VALUE && change->collections[op->collection].len == 0 &&
            msy_bytes_equal(op->path, msy_bytes(path, len)) &&
            msy_control_array(op->payload, &array) && msy_access_read_member(array, key, proof)) {
            memcpy(ticket, key, sizeof key);
        }
    }
}

/* Finds the ticket with which the bundle's creator joined last. The replica rejects malformed
 * changes later. */
static meshsync_status bundle_find_ticket(struct msy_bundle *bundle, uint8_t ticket[32])
{
    meshsync_bytes content = {NULL, 0}, list, bytes;
    meshsync_status status = MESHSYNC_OK;
    uint32_t channel = 0, flags = 0;
    uint8_t type = 0;
    struct msy_change *change = msy_new(bundle->alloc, sizeof *change);
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, bundle->alloc);
    bundle->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK) {
        struct msy_cursor cursor;
        if (type != MSY_MESSAGE_CHANGES ||
            !msy_message_get_changes(content, &channel, &flags, &list)) {
            continue;
        }
        msy_cursor_init(&cursor, list);
        while (status == MESHSYNC_OK && msy_changes_next(&cursor, &bytes)) {
            status = msy_change_parse(change, bytes, NULL);
            if (status == MESHSYNC_OK) {
                bundle_read_ticket(bundle, change, ticket);
            }
            status = status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
        }
    }
    msy_change_fini(change);
    msy_free(bundle->alloc, change, sizeof *change);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_bundle_check_newcomer(struct msy_bundle *bundle, const meshsync_space *space)
{
    struct msy_store_txn *txn = NULL;
    struct msy_perms_cache perms;
    struct msy_history_gap gap;
    struct msy_access creator = {.member = true};
    uint8_t ticket[32] = {0};
    bool suspended = false;
    /* A creator without a gap was admitted by another member, and may be the only source. */
    if (msy_get_be64(bundle->header + BUNDLE_AT_GAP) == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_node_begin_read(space->node, &txn, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number);
    msy_perms_cache_init(&perms, bundle->alloc, NULL);
    status = msy_gap_read(txn, space->id, &gap);
    if (status == MESHSYNC_OK && msy_gap_is_open(&gap) && msy_gap_is_loss(&gap)) {
        status = msy_perms_cache_may(&perms, txn, number, bundle->info.maker, &creator);
    }
    if (status == MESHSYNC_OK && !creator.member) {
        status = bundle_find_ticket(bundle, ticket);
        status = status == MESHSYNC_OK
                     ? msy_ticket_suspended(&perms, txn, number, ticket, &suspended)
                     : status;
    }
    msy_perms_cache_fini(&perms);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT) { /* It may be the repair. */
        return msy_fail(bundle->error, status, "cannot check the bundle's creator: %s",
                        meshsync_strerror(status));
    }
    return suspended ? msy_fail(bundle->error, MESHSYNC_E_REFUSED,
                                "the bundle's creator joins with a ticket that may have been "
                                "withdrawn, and this node has not caught up: sync with a member "
                                "and apply the bundle again, or give its creator a new ticket")
                     : MESHSYNC_OK;
}

/* Returns E_NOT_FOUND if the log lacks a change of the creator's version vector. */
static meshsync_status bundle_find_tips(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                        uint32_t space)
{
    meshsync_bytes content = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    struct msy_tips tips;
    struct msy_tip tip;
    uint8_t type = 0;
    bundle->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK &&
           type == MSY_MESSAGE_VECTOR) {
        status = msy_message_get_tips(content, &tips) ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
        while (status == MESHSYNC_OK && msy_tips_next(&tips, &tip)) {
            uint64_t lsn = 0;
            status = msy_history_find(txn, space, &tip.actor, tip.seq, NULL, &lsn);
            status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static uint64_t bundle_last_own(struct msy_store_txn *txn, uint32_t space, struct msy_tips *tips,
                                uint64_t last)
{
    struct msy_record record;
    struct msy_tip tip;
    uint64_t lsn = 0;
    while (msy_tips_next(tips, &tip)) {
        if (msy_history_find(txn, space, &tip.actor, tip.seq, tip.hash, &lsn) == MESHSYNC_OK &&
            lsn > last && msy_history_record_head(txn, lsn, &record) == MESHSYNC_OK &&
            (record.flags & MSY_RECORD_LOCAL) != 0) {
            last = lsn;
        }
    }
    return last;
}

/* Records which of this node's changes the creator had. Only a bundle with contents is certain to
 * list the files that its creator lacks. */
static __attribute__((noinline)) void bundle_note_receipt(struct msy_bundle *bundle,
                                                          meshsync_node *node,
                                                          struct msy_store_txn *txn, uint32_t space)
{
    meshsync_bytes content = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    struct msy_tips tips;
    bool has_files = bundle->file.has_tail;
    uint64_t lsn = 0;
    uint8_t type = 0;
    bundle->at = BUNDLE_HEADER_BYTES;
    while ((status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK &&
           type != MSY_MESSAGE_CHANGES && type != MSY_MESSAGE_SNAPSHOT) {
        has_files = has_files && type != BUNDLE_MESSAGE_MISSING;
        if (type == MSY_MESSAGE_VECTOR && msy_message_get_tips(content, &tips)) {
            lsn = bundle_last_own(txn, space, &tips, lsn);
        }
    }
    if ((status == MESHSYNC_OK || status == MESHSYNC_E_END) && lsn != 0 &&
        memcmp(bundle->info.maker, node->id, sizeof node->id) != 0) {
        msy_bundle_receipts_add(node, txn, lsn, bundle->info.maker, has_files);
    }
}

static meshsync_status bundle_count_absent(meshsync_bytes list, struct msy_store_txn *txn,
                                           uint32_t space, uint64_t *count)
{
    struct msy_change_header header;
    struct msy_cursor cursor;
    meshsync_bytes change, header_bytes, body;
    const uint8_t *signature = NULL;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(txn);
    msy_cursor_init(&cursor, list);
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &change)) {
        bool has = false;
        if (msy_change_parse_header(change, &header, &header_bytes, &signature, &body) ==
            MESHSYNC_OK) {
            status = msy_history_has(txn, space, &header.actor, header.seq, &has);
        }
        *count += has ? 0 : 1;
        msy_store_release(txn, mark);
    }
    return status;
}

/* A change that had to wait may have been released since, so only the log tells which are left.
 * Inlined, this would add a change's header to the large frame of its caller. */
static __attribute__((noinline)) meshsync_status
bundle_recount_pending(struct msy_bundle *bundle, struct msy_store_txn *txn, uint32_t space)
{
    meshsync_bundle_info *info = &bundle->info;
    meshsync_bytes content = {NULL, 0}, list;
    meshsync_status status = MESHSYNC_OK;
    uint32_t channel = 0, flags = 0;
    uint64_t absent = 0;
    uint8_t type = 0;
    if (info->rejected > 0 || info->accepted == info->changes) {
        return MESHSYNC_OK;
    }
    bundle->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK) {
        if (type == MSY_MESSAGE_CHANGES &&
            msy_message_get_changes(content, &channel, &flags, &list)) {
            status = bundle_count_absent(list, txn, space, &absent);
        }
    }
    info->accepted += info->pending > absent ? info->pending - absent : 0;
    info->pending = absent;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_bundle_report(struct msy_bundle *bundle, meshsync_space *space)
{
    const uint8_t *header = bundle->header;
    struct msy_gap_report report = {.route = MESHSYNC_ROUTE_BUNDLE, .source = MSY_SOURCE_UNDATED};
    struct msy_history_gap gap;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_gap_read(txn, space->id, &gap);
    const uint32_t number = msy_space_in(txn, space->number);
    bundle_note_receipt(bundle, space->node, txn, number);
    status = status == MESHSYNC_OK ? bundle_recount_pending(bundle, txn, number) : status;
    status = status == MESHSYNC_OK ? bundle_find_tips(bundle, txn, number) : status;
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return msy_fail(bundle->error, status, "cannot compare the bundle with the log: %s",
                        meshsync_strerror(status));
    }
    const uint64_t since_ms = msy_get_be64(gap.since_ms);
    /* The reply to a request is newer than the gap, whatever its creator's clock says. */
    if (msy_get_be64(header + BUNDLE_AT_CREATED) > since_ms ||
        msy_get_be64(header + BUNDLE_AT_BASE_GAP) == since_ms) {
        report.source =
            msy_get_be64(header + BUNDLE_AT_GAP) != 0 ? MSY_SOURCE_INCOMPLETE : MSY_SOURCE_COMPLETE;
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        report.source = MSY_SOURCE_AHEAD;
    }
    memcpy(report.device, bundle->info.maker, sizeof report.device);
    return msy_catch_up_report(space, &report, bundle->error);
}
