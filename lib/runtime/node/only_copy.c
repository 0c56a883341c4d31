/* SPDX-License-Identifier: Apache-2.0 */
/* Tries the storage, the peers and the relay of a space in turn, until one has all its data. If
 * none answers, earlier sessions may still prove that nothing would be lost. */
#include "node/only_copy.h"

#include <meshsync/validator.h>
#include <meshsync/watch.h>

#include "base/internal_collections.h"
#include "base/interrupt.h"
#include "node/bundle_receipts.h"
#include "node/node.h"
#include "node/node_status.h"
#include "node/other_members.h"
#include "node/space_info.h"
#include "node/storage_hooks.h"
#include "node/sync_round.h"
#include "system/clock.h"
#include "wire/change.h"
#include "wire/msgpack_check.h"

enum { DELIVER_STALL_MS = 30000 }; /* As in other waits for peers. */

struct delivery {
    meshsync_space *space;
    meshsync_space_info info;
    struct msy_other_members others;
    struct msy_bundle_receipts receipts; /* Zeros unless the data stays here. */
    struct msy_change_header header;
    struct msy_vector heads; /* If not empty, the changes after these need no delivery. */
    meshsync_error cause;    /* Why the last route has failed. */
    bool has_peers;
    bool keeps;       /* The data stays here, so the delivery serves only the other members. */
    bool lacks_files; /* A connected peer wants files that it did not get. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* One with an undelivered change. */
    char folder[MESHSYNC_NAME_BYTES_MAX + 1];     /* The last one that proved to be a folder. */
};

/* Records about the nodes themselves mean nothing once the node has left. */
static bool deliver_is_data(struct delivery *own, meshsync_bytes name)
{
    static const char *const records[] = {"", MSY_SHARE_MANIFEST, MSY_SOURCE_CLAIMS,
                                          MESHSYNC_SURVEY_COLLECTION};
    const size_t len = name.len < MESHSYNC_NAME_BYTES_MAX ? name.len : MESHSYNC_NAME_BYTES_MAX;
    memcpy(own->collection, name.data, len);
    own->collection[len] = '\0';
    for (size_t i = 0; i < sizeof records / sizeof *records; i++) {
        if (strcmp(own->collection, records[i]) == 0) {
            return false;
        }
    }
    if (own->keeps || (strcmp(own->collection, own->folder) != 0 &&
                       !msy_only_copy_hooks.is_folder(own->space, own->collection))) {
        return true;
    }
    memcpy(own->folder, own->collection, sizeof own->folder);
    return false;
}

/* Returns E_EXISTS for a change that has data, and whose author is not among the other members. */
static meshsync_status deliver_check_change(struct delivery *own, struct msy_store_txn *txn,
                                            const struct msy_record *record)
{
    meshsync_bytes header, body, name;
    const uint8_t *signature = NULL, *device = NULL;
    struct msy_cursor names;
    struct msy_epoch epoch;
    uint32_t count = 0;
    if (msy_change_parse_header(record->change, &own->header, &header, &signature, &body) !=
            MESHSYNC_OK ||
        !msy_change_collections(body, &names, &count)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const meshsync_status status =
        msy_history_epoch(txn, record->space, &own->header.actor, &epoch);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    for (size_t i = 0; (device = msy_other_members_at(&own->others, i)) != NULL; i++) {
        if (memcmp(device, epoch.device, sizeof epoch.device) == 0) {
            return MESHSYNC_OK;
        }
    }
    while (count-- > 0 && msy_mp_str(&names, &name)) {
        if (deliver_is_data(own, name)) {
            return MESHSYNC_E_EXISTS;
        }
    }
    return MESHSYNC_OK;
}

/* Returns E_EXISTS if the log has data that no other member is known to have. */
static meshsync_status deliver_search_log(struct delivery *own, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    meshsync_status status = msy_node_begin_long_read(own->space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, own->space->number);
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = own->others.held_lsn + 1;
         status == MESHSYNC_OK && (status = msy_interrupt_poll(error)) == MESHSYNC_OK &&
         (status = msy_history_peek_from(txn, &lsn, &record)) == MESHSYNC_OK;
         lsn++) {
        if (record.space == number && !msy_record_is_stub(&record) &&
            (lsn > own->receipts.changes_lsn || (record.flags & MSY_RECORD_LOCAL) == 0)) {
            status = deliver_check_change(own, txn, &record);
        }
        msy_store_release(txn, mark);
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* An acknowledgement outlives its session, and so may come from a device that has since left. */
static bool deliver_is_acknowledged(const struct delivery *own)
{
    struct msy_wait wait = {.tips = own->heads.tips, .count = own->heads.count, .k = 1};
    if (msy_wait_for(own->space, &wait, NULL) != MESHSYNC_OK) {
        return false;
    }
    for (size_t i = 0; (wait.peer = msy_other_members_at(&own->others, i)) != NULL; i++) {
        if (msy_wait_for(own->space, &wait, NULL) == MESHSYNC_OK) {
            return true;
        }
    }
    return false;
}

/* Sends the changes. A metered node needs a round for that, which also carries the files. */
static meshsync_status deliver_send(struct delivery *own, meshsync_error *error)
{
    meshsync_space *space = own->space;
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_sync_report report = {.size = sizeof report};
    own->has_peers = msy_node_may_wait(space->node, true, NULL) == MESHSYNC_OK &&
                     msy_sync_round_await_peer(space) &&
                     msy_node_space_peer_at(space->node, space->number, 0, &peer) == MESHSYNC_OK;
    if (!own->has_peers) {
        return MESHSYNC_OK;
    }
    const meshsync_status synced =
        peer.metered != 0
            ? msy_sync_round_run(space->node, 0, MESHSYNC_WHILE_MOVING + DELIVER_STALL_MS, &report,
                                 NULL)
            : MESHSYNC_OK;
    struct msy_wait wait = {.k = 1,
                            .deadline_ms = msy_clock_mono_ms() + DELIVER_STALL_MS,
                            .stall_ms = DELIVER_STALL_MS};
    meshsync_status status =
        synced != MESHSYNC_E_CANCELLED ? msy_wait_for(space, &wait, &own->cause) : synced;
    if (status == MESHSYNC_OK && own->keeps) { /* Nothing else waits for the files of folders. */
        wait.files = MSY_WAIT_WANTED_FILES;
        wait.deadline_ms = msy_clock_mono_ms() + DELIVER_STALL_MS;
        status = msy_wait_for(space, &wait, &own->cause);
        own->lacks_files = status != MESHSYNC_OK;
    }
    if (status == MESHSYNC_E_CANCELLED) {
        return msy_fail(error, status, "the delivery was interrupted");
    }
    msy_buf_fini(&own->others.devices); /* The peer may have brought news of the members. */
    return msy_other_members_get(space, &own->others, error);
}

static meshsync_status deliver_read_receipts(struct delivery *own, meshsync_error *error)
{
    meshsync_node *node = own->space->node;
    struct msy_store_txn *txn = NULL;
    const meshsync_status status =
        own->keeps ? msy_node_begin_read(node, &txn, error) : MESHSYNC_OK;
    if (own->keeps && status == MESHSYNC_OK) {
        own->receipts =
            msy_bundle_receipts_get(node, txn, msy_space_in(txn, own->space->number), &own->others);
        msy_node_end_read(txn);
    }
    return status;
}

/* Returns E_EXISTS unless the other members are known to have all changes and files. */
static meshsync_status deliver_check(struct delivery *own, meshsync_error *error)
{
    meshsync_status status = deliver_read_receipts(own, error);
    if (status == MESHSYNC_OK && !deliver_is_acknowledged(own)) {
        status = deliver_search_log(own, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    own->collection[0] = '\0';
    if (own->lacks_files) {
        return MESHSYNC_E_EXISTS;
    }
    const struct msy_kept_files_query query = {
        own->has_peers, !own->others.exist || own->others.has_former, own->keeps && !own->has_peers,
        own->receipts.files_lsn};
    meshsync_error why = {.status = MESHSYNC_OK};
    status = msy_only_copy_hooks.await_files(own->space, query, &why);
    return status == MESHSYNC_OK          ? status
           : status == MESHSYNC_E_TIMEOUT ? MESHSYNC_E_EXISTS
                                          : msy_fail_from(error, status, &why, "%s", why.message);
}

/* True if asking a peer costs neither a wait for it nor metered bytes. */
static bool deliver_is_connected(const struct delivery *own)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    return own->info.joined != 0 &&
           msy_node_space_peer_at(own->space->node, own->space->number, 0, &peer) == MESHSYNC_OK &&
           peer.metered == 0;
}

static meshsync_status deliver_to_peers(struct delivery *own, meshsync_error *error)
{
    meshsync_status status =
        own->keeps && !deliver_is_connected(own) ? deliver_check(own, error) : MESHSYNC_E_EXISTS;
    if (status != MESHSYNC_E_EXISTS) {
        return status;
    }
    status = own->info.left == 0 && (own->others.exist || own->info.joined == 0)
                 ? deliver_send(own, error)
                 : MESHSYNC_OK;
    return status == MESHSYNC_OK ? deliver_check(own, error) : status;
}

/* A mailbox is no copy without a recipient. */
static bool deliver_to_relay(struct delivery *own)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    return own->others.exist && own->info.left == 0 &&
           msy_courier_hooks.describe(own->space, &relay) == MESHSYNC_OK &&
           msy_courier_hooks.wait(own->space, MESHSYNC_WHILE_MOVING + DELIVER_STALL_MS,
                                  &own->cause) == MESHSYNC_OK;
}

static meshsync_status deliver_refuse(const struct delivery *own, meshsync_error *error)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    const bool is_removed =
        msy_wait_refusal(own->space->node, own->space->number, &refusal) == MESHSYNC_OK &&
        refusal.reason == MESHSYNC_REFUSAL_REMOVED;
    const char *remedy =
        own->info.left != 0 && !own->others.exist
            ? "the space has no other member; back the node up"
        : own->info.left != 0 ? "join the space again and sync"
        : is_removed ? "this device was removed and cannot sync; ask an administrator for access"
        : own->cause.status != MESHSYNC_OK ? own->cause.message
        : !own->others.exist && own->info.joined != 0
            ? "the space has no other member; let another device join it"
        : own->has_peers ? "no connected node keeps them; sync with one that does"
                         : "sync with another member first";
    return msy_fail_because(error, MESHSYNC_E_STATE, MESHSYNC_REASON_ONLY_COPY,
                            "this node may have the only copy of %s%.40s%s, so %s: %s",
                            own->collection[0] != '\0' ? "changes to \"" : "files", own->collection,
                            own->collection[0] != '\0' ? "\"" : "",
                            own->keeps ? "it has not left" : "nothing was erased", remedy);
}

/* Finds out whether this device has lost the right to deliver anything, or never had it. */
static meshsync_status deliver_is_barred(meshsync_space *space, bool *is_barred,
                                         meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_refusal refusal = {.size = sizeof refusal};
    struct msy_store_txn *txn = NULL;
    struct msy_access access = {.member = false};
    meshsync_status status = msy_wait_refusal(node, space->number, &refusal);
    status = status == MESHSYNC_OK ? msy_node_begin_read(node, &txn, NULL) : status;
    if (status == MESHSYNC_OK) {
        status = msy_spaces_may(node, txn, msy_space_in(txn, space->number), node->id, &access);
        msy_node_end_read(txn);
    }
    /* From this reason on, a refusal lasts until the device joins with a new ticket. */
    *is_barred =
        refusal.reason >= MESHSYNC_REFUSAL_TICKET_USED_UP ||
        (access.member && (access.actions & ~(uint32_t)(MSY_ACTION_READ | MSY_ACTION_INVITE)) == 0);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "reading the rights in \"%s\": %s",
                                            space->name, meshsync_strerror(status));
}

/* Returns E_EXISTS if a node that keeps its data may have some that the others still need. */
static meshsync_status deliver_settle_kept(struct delivery *own, meshsync_error *error)
{
    char url[MSY_TICKET_ADDRESS_BYTES_MAX] = "";
    bool is_barred = false;
    meshsync_status status = msy_storage_hooks.url(own->space, url, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!own->others.exist && url[0] != '\0' && !own->others.has_recovery_key) {
        return msy_storage_hooks.evacuate(own->space->handle, error);
    }
    if (url[0] != '\0' ? msy_storage_hooks.has_all(own->space)
                       : !own->others.exist && own->info.joined != 0) {
        return MESHSYNC_OK;
    }
    status = deliver_is_barred(own->space, &is_barred, error);
    return status != MESHSYNC_OK || is_barred ? status : MESHSYNC_E_EXISTS;
}

static meshsync_status deliver_run(struct delivery *own, meshsync_error *error)
{
    meshsync_status status = msy_other_members_get(own->space, &own->others, error);
    status = status == MESHSYNC_OK ? msy_admin_info(own->space, &own->info, error) : status;
    if (status != MESHSYNC_OK ||
        (own->keeps && (status = deliver_settle_kept(own, error)) != MESHSYNC_E_EXISTS)) {
        return status;
    }
    /* Writing may go on after leaving, so a busy writer must not prevent it. */
    struct msy_wait now = {.count = 0};
    status =
        own->keeps ? msy_wait_default_to_heads(own->space, &now, &own->heads, error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A storage is no copy if nobody is left who can open it. */
    if ((own->others.exist || own->others.has_recovery_key) && own->info.left == 0) {
        status = msy_storage_hooks.deliver(own->space, &own->cause);
        if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
            return status;
        }
    }
    status = deliver_to_peers(own, error);
    if (status != MESHSYNC_E_EXISTS) {
        return status;
    }
    return deliver_to_relay(own) ? MESHSYNC_OK : deliver_refuse(own, error);
}

meshsync_status msy_only_copy_deliver(meshsync_space *space, bool keeps, meshsync_error *error)
{
    meshsync_node *node = space->node;
    if (space->local || node->is_read_key || (node->read_only && node->client == NULL)) {
        return MESHSYNC_OK;
    }
    struct delivery *own = msy_new(&node->alloc, sizeof *own);
    if (own == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    own->space = space;
    own->keeps = keeps;
    msy_vector_init(&own->heads, &node->alloc);
    own->info.size = sizeof own->info;
    const meshsync_status status = deliver_run(own, error);
    msy_buf_fini(&own->others.devices);
    msy_vector_fini(&own->heads);
    msy_free(&node->alloc, own, sizeof *own);
    return status;
}
