/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up each change of a bundle in the log, if that has any excluded changes. */
#include "archive/bundle_excluded.h"

#include "api/access_excluded.h"
#include "node/revoked_device.h"
#include "wire/message.h"

struct excluded_search {
    struct msy_bundle *bundle;
    struct msy_store_txn *txn;
    uint32_t space;
    uint64_t mark, refused;
    bool is_maker_revoked;
    struct msy_change change;
};

meshsync_status msy_bundle_mark_log(const struct msy_bundle *bundle, const meshsync_space *space,
                                    uint64_t *mark)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, bundle->error);
    if (status == MESHSYNC_OK) {
        status = msy_history_last_lsn(txn, mark);
        msy_node_end_read(txn);
    }
    return status;
}

/* Returns E_END unless the log has the change, and it is excluded. */
static meshsync_status excluded_find(struct excluded_search *search, meshsync_bytes change,
                                     uint64_t *lsn)
{
    struct msy_change_header header;
    meshsync_bytes header_bytes, body;
    const uint8_t *signature = NULL;
    if (msy_change_parse_header(change, &header, &header_bytes, &signature, &body) != MESHSYNC_OK) {
        return MESHSYNC_E_END;
    }
    meshsync_status status =
        msy_history_find(search->txn, search->space, &header.actor, header.seq, NULL, lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_E_END
                                                                                : status;
    }
    uint64_t next = *lsn;
    status = msy_tag_excluded_from(search->txn, search->space, &next);
    return status == MESHSYNC_OK && next != *lsn ? MESHSYNC_E_END : status;
}

static meshsync_status excluded_count_one(struct excluded_search *search, uint64_t lsn)
{
    meshsync_bundle_info *info = &search->bundle->info;
    const bool is_new = lsn > search->mark && info->accepted > 0;
    uint8_t author[MESHSYNC_NODE_ID_BYTES];
    uint64_t at_ms = 0;
    bool is_refused = false;
    info->excluded += 1;
    info->accepted -= is_new ? 1 : 0;
    info->duplicate -= !is_new && info->duplicate > 0 ? 1 : 0;
    meshsync_status status = msy_access_author(search->txn, search->space, lsn, author, &at_ms);
    /* Members pass on excluded changes as part of the log, also their own earlier ones. */
    if (status == MESHSYNC_OK && (is_new || search->is_maker_revoked) &&
        memcmp(author, info->maker, sizeof author) == 0) {
        status = msy_excluded_has_data(search->txn, lsn, &search->change, &is_refused);
    }
    search->refused += is_refused ? 1 : 0;
    return status;
}

static meshsync_status excluded_count_list(struct excluded_search *search, meshsync_bytes list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(search->txn);
    msy_cursor_init(&cursor, list);
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &change)) {
        uint64_t lsn = 0;
        status = excluded_find(search, change, &lsn);
        status = status == MESHSYNC_OK      ? excluded_count_one(search, lsn)
                 : status == MESHSYNC_E_END ? MESHSYNC_OK
                                            : status;
        msy_store_release(search->txn, mark);
    }
    return status;
}

static meshsync_status excluded_count_all(struct excluded_search *search, meshsync_node *node,
                                          uint8_t key[32])
{
    struct msy_bundle *bundle = search->bundle;
    meshsync_bytes content = {NULL, 0}, list;
    uint32_t channel = 0, flags = 0;
    uint8_t type = 0;
    meshsync_status status = msy_device_is_revoked(
        node, search->txn, search->space, bundle->info.maker, key, &search->is_maker_revoked);
    bundle->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK) {
        if (type == MSY_MESSAGE_CHANGES &&
            msy_message_get_changes(content, &channel, &flags, &list)) {
            status = excluded_count_list(search, list);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_bundle_count_excluded(struct msy_bundle *bundle, const meshsync_space *space,
                                          uint64_t mark, uint64_t *refused, uint8_t key[32])
{
    struct excluded_search *search = msy_new(bundle->alloc, sizeof *search);
    if (search == NULL) {
        return msy_fail(bundle->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    search->bundle = bundle;
    search->mark = mark;
    msy_change_init(&search->change, bundle->alloc);
    meshsync_status status = msy_node_begin_read(space->node, &search->txn, NULL);
    if (status == MESHSYNC_OK) {
        search->space = msy_space_in(search->txn, space->number);
        status = msy_store_has_excluded(search->txn) ? excluded_count_all(search, space->node, key)
                                                     : MESHSYNC_OK;
        msy_node_end_read(search->txn);
    }
    *refused = search->refused;
    msy_change_fini(&search->change);
    msy_free(bundle->alloc, search, sizeof *search);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(bundle->error, status, "cannot compare the bundle with the log: %s",
                          meshsync_strerror(status));
}
