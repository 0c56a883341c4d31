/* SPDX-License-Identifier: Apache-2.0 */
/* Commits local requests. Requests that were queued together are checked, applied and signed as a
 * single change of this device. */
#include "replica/commit.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/access_check.h"
#include "replica/access_track.h"
#include "replica/apply.h"
#include "replica/clock_skew.h"
#include "replica/combine_commits.h"
#include "replica/common.h"
#include "replica/counter_reset.h"
#include "replica/delete_guard.h"
#include "replica/intent.h"
#include "replica/intent_exact.h"
#include "replica/key_epoch.h"
#include "replica/stale_reads.h"
#include "replica/supersede.h"
#include "replica/ttl_late_policy.h"
#include "store/prefetch.h"
#include "wire/change_ahead.h"
#include "wire/msgpack_check.h"

static uint32_t commit_context_count(meshsync_bytes context)
{
    struct msy_cursor cursor;
    meshsync_bytes head;
    uint32_t count = 0;
    msy_cursor_init(&cursor, context);
    (void)msy_cursor_bytes(&cursor, MSY_CONTEXT_HEAD_BYTES, &head);
    while (msy_cursor_left(&cursor) > 0 && !cursor.failed) {
        uint64_t number = 0;
        (void)msy_cursor_varint(&cursor, &number);
        (void)msy_cursor_varint(&cursor, &number);
        count++;
    }
    return count;
}

/* ---- Checking ---- */

static meshsync_status commit_use_collection(struct msy_commit *at, meshsync_bytes name, bool make)
{
    at->name = name;
    return msy_replica_collection(at->replica, at->space, name, make, &at->collection);
}

/* Returns true if a row replaces all columns of a stored value. A row starts with its layout id. */
static bool commit_row_covers(meshsync_bytes row, meshsync_bytes stored)
{
    enum { ROW_HEAD_BYTES = 10 };
    meshsync_value ours;
    meshsync_value theirs;
    (void)msy_value_decode_timed(row, &ours);
    (void)msy_value_decode_timed(stored, &theirs);
    if (theirs.type != MESHSYNC_VALUE_MSGPACK) {
        return theirs.type != MESHSYNC_VALUE_JSON && theirs.type != MESHSYNC_VALUE_ROW;
    }
    return ours.bytes.len >= ROW_HEAD_BYTES && theirs.bytes.len >= ROW_HEAD_BYTES &&
           memcmp(ours.bytes.data, theirs.bytes.data, ROW_HEAD_BYTES) == 0;
}

static meshsync_status commit_check_unchanged(struct msy_commit *at,
                                              const struct msy_intent *intent,
                                              meshsync_error *error)
{
    struct msy_ws_leaf *kept = NULL;
    if (intent->context.len < MSY_UNCHANGED_BYTES) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the condition is malformed");
    }
    const uint64_t read_lsn = msy_get_be64(intent->context.data);
    const uint8_t rule = intent->context.data[8];
    meshsync_status status = msy_commit_leaf(at, intent->path, &kept);
    if (status != MESHSYNC_OK || rule == MSY_UNCHANGED_ALWAYS || kept->leaf.last_lsn == read_lsn) {
        return status;
    }
    struct msy_space_origin origin;
    status = msy_space_origin(at->replica->txn, at->space->number, &origin);
    bool holds = status == MESHSYNC_OK && rule == MSY_UNCHANGED_LAYOUT;
    for (uint32_t i = 0; i < kept->leaf.entries_count && holds; i++) {
        meshsync_bytes stored;
        /* An LSN from before a swap may be of the old copy, and then says nothing. */
        if (kept->leaf.entries[i].lsn > read_lsn || read_lsn < origin.swap_lsn) {
            status = msy_control_payload(at->replica->txn, &kept->leaf.entries[i], &stored);
            holds = status == MESHSYNC_OK && commit_row_covers(intent->payload, stored);
        }
    }
    return status != MESHSYNC_OK || holds
               ? status
               : msy_fail_because(
                     error, MESHSYNC_E_CONFLICT, MESHSYNC_REASON_ROW_CHANGED,
                     "the row was written while this transaction was open: write it again");
}

/* Fails if a context was read before a snapshot was installed. Its LSNs then name no values. */
static meshsync_status commit_check_copy(const struct msy_commit *at, meshsync_bytes context,
                                         meshsync_error *error)
{
    struct msy_space_origin origin;
    struct msy_cursor cursor;
    meshsync_bytes head;
    uint64_t lsn = 0;
    uint64_t index = 0;
    meshsync_status status = msy_space_origin(at->replica->txn, at->space->number, &origin);
    msy_cursor_init(&cursor, context);
    (void)msy_cursor_bytes(&cursor, MSY_CONTEXT_HEAD_BYTES, &head);
    while (status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0 &&
           msy_cursor_varint(&cursor, &lsn) && msy_cursor_varint(&cursor, &index)) {
        struct msy_record record = {.space = at->space->number};
        status = lsn < origin.swap_lsn ? msy_history_record_head(at->replica->txn, lsn, &record)
                                       : MESHSYNC_OK;
        if (status == MESHSYNC_E_NOT_FOUND ||
            (status == MESHSYNC_OK && record.space != at->space->number)) {
            return msy_fail(error, MESHSYNC_E_CONFLICT,
                            "this node has installed a snapshot since the value was read: read it "
                            "again");
        }
    }
    return status;
}

static meshsync_status commit_check_condition(struct msy_commit *at,
                                              const struct msy_intent *intent,
                                              meshsync_error *error)
{
    struct msy_ws_leaf *kept = NULL;
    if (intent->type == MSY_INTENT_EXACT) {
        return msy_exact_check(at, intent, error);
    }
    if (intent->condition == MESHSYNC_IF_ANY) {
        return MESHSYNC_OK;
    }
    if (intent->condition == MSY_IF_UNCHANGED) {
        return commit_check_unchanged(at, intent, error);
    }
    if (intent->condition != MESHSYNC_IF_ABSENT &&
        (intent->context.len < MSY_CONTEXT_HEAD_BYTES || intent->context.data[0] != 1 ||
         memcmp(intent->context.data + 1, at->replica->store_id, MSY_CONTEXT_STORE_BYTES) != 0)) {
        return msy_fail_because(
            error, MESHSYNC_E_INVALID, MESHSYNC_REASON_FOREIGN_CONTEXT,
            "the context is malformed or from another store: read the value again on this node");
    }
    if (intent->condition == MESHSYNC_WITH_CONTEXT) {
        return commit_check_copy(at, intent->context, error);
    }
    meshsync_status status = msy_commit_leaf(at, intent->path, &kept);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_leaf *leaf = &kept->leaf; /* Expired values are filtered out below. */
    status = msy_leaf_unexpired(at->replica->txn, msy_bytes(kept->key, kept->key_len), &leaf,
                                at->replica->now_ms, &at->replica->scratch_leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (intent->condition == MESHSYNC_IF_ABSENT) {
        return msy_leaf_empty(leaf)
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_CONFLICT, "the key or field already exists");
    }
    bool same = commit_context_count(intent->context) == leaf->entries_count;
    for (uint32_t i = 0; i < leaf->entries_count && same; i++) {
        same = msy_context_has(intent->context, leaf->entries[i].lsn, leaf->entries[i].index);
    }
    return same ? MESHSYNC_OK
                : msy_fail(error, MESHSYNC_E_CONFLICT,
                           "the value has changed since it was read: read it again and retry");
}

/* Refuses a request for too many collections, which would fail the whole batch once applied. An
 * intent that may write no op does not count, such as the delete of an absent key. */
static meshsync_status commit_check_names(struct msy_commit *at, const struct msy_request *request,
                                          meshsync_error *error)
{
    struct msy_group_names names;
    struct msy_intent intent;
    meshsync_status status = MESHSYNC_OK;
    names.count = 0;
    for (size_t position = 0;
         status == MESHSYNC_OK && msy_request_next(request, &position, &intent);) {
        struct msy_ws_leaf *kept = NULL;
        bool writes = true;
        if (intent.type == MSY_INTENT_DELETE || intent.type == MSY_INTENT_SET_REMOVE) {
            status = commit_use_collection(at, intent.collection, false);
            status = status == MESHSYNC_OK ? msy_commit_leaf(at, intent.path, &kept) : status;
            writes = status == MESHSYNC_OK && !msy_leaf_empty(&kept->leaf);
        }
        if (writes && !msy_group_names_add(&names, intent.collection)) {
            return msy_fail(error, MESHSYNC_E_LIMIT,
                            "a transaction can change at most %d collections: split it",
                            MSY_CHANGE_COLLECTIONS_MAX);
        }
    }
    return status;
}

/* Runs all checks of a request before its first effect, so that the request is atomic. Conditions
 * are evaluated against the state before the request. E_NO_MEMORY and store damage fail the whole
 * batch. */
static meshsync_status commit_check(struct msy_commit *at, const struct msy_request *request,
                                    meshsync_error *error)
{
    struct msy_intent intent;
    size_t position = 0;
    uint32_t lowest = UINT32_MAX; /* The range of the collections' numbers bounds their count. */
    uint32_t highest = 0;
    const uint32_t mark = msy_store_mark(at->replica->txn);
    while (msy_request_next(request, &position, &intent)) {
        msy_store_release(at->replica->txn, mark);
        bool control = intent.collection.len == 0;
        meshsync_status status = commit_use_collection(at, intent.collection, control);
        if (status == MESHSYNC_E_NOT_FOUND ||
            (status == MESHSYNC_OK && !control && at->collection->type == 0)) {
            return msy_fail_because(error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_NO_TABLE,
                                    "there is no collection \"%.*s\"", (int)intent.collection.len,
                                    (const char *)intent.collection.data);
        }
        if (status == MESHSYNC_OK) {
            lowest = at->collection->number < lowest ? at->collection->number : lowest;
            highest = at->collection->number > highest ? at->collection->number : highest;
            status = msy_permit_check(at, &intent, error);
        }
        if (status == MESHSYNC_OK) {
            status = commit_check_condition(at, &intent, error);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (!control && intent.type == MSY_INTENT_PUT && intent.condition == MESHSYNC_IF_ANY) {
            /* These checks depend on neither the path nor the value of a plain put. */
            msy_request_skip_alike(request, &position, &intent);
        }
    }
    return highest - lowest >= MSY_CHANGE_COLLECTIONS_MAX ? commit_check_names(at, request, error)
                                                          : MESHSYNC_OK;
}

/* ---- Building the change ---- */

/* Raises the version of the change being built to the version that a control record needs. */
static void commit_raise_version(struct msy_change_header *header, const struct msy_intent *intent,
                                 uint32_t space_version)
{
    meshsync_bytes array;
    uint32_t version = msy_control_needs_v2(intent->path, intent->payload) ? 2 : 0;
    if (msy_control_is(intent->path, "upgrade") && msy_control_array(intent->payload, &array)) {
        version = msy_control_upgrade_version(array);
    }
    if (space_version >= MSY_SPACE_VERSION_CELLS && msy_control_is(intent->path, "genesis")) {
        version = space_version; /* Release 0.5 ignores the flag in the terms, as in a bundle. */
    }
    header->version = version > header->version ? version : header->version;
}

/* Reads the next few intents of one collection, and returns their number. */
static size_t commit_read_run(const struct msy_request *request, size_t *position,
                              struct msy_intent *intents, meshsync_bytes *paths)
{
    size_t count = 0;
    for (size_t next = *position;
         count < MSY_STORE_PREFETCH_KEYS_MAX && msy_request_next(request, &next, &intents[count]) &&
         msy_bytes_equal(intents[count].collection, intents[0].collection);
         count++) {
        paths[count] = intents[count].path;
        *position = next;
    }
    return count;
}

static meshsync_status commit_apply_intent(struct msy_commit *at, const struct msy_intent *intent)
{
    const uint32_t first_op = at->replica->builder.ops_count;
    meshsync_status status = msy_commit_intent(at, intent);
    status = status == MESHSYNC_OK ? msy_late_ttl_note(at, intent, first_op) : status;
    if (intent->collection.len == 0 &&
        (at->space->row.version >= 2 || msy_control_is(intent->path, "upgrade"))) {
        commit_raise_version(&at->replica->header, intent, at->space->row.version);
        msy_track_control(at->space, intent->path, at->lsn);
    }
    at->space->control_dirty = at->space->control_dirty || intent->collection.len == 0;
    return status;
}

static meshsync_status commit_apply_request(struct msy_commit *at,
                                            const struct msy_request *request)
{
    struct msy_intent intents[MSY_STORE_PREFETCH_KEYS_MAX];
    meshsync_bytes paths[MSY_STORE_PREFETCH_KEYS_MAX];
    size_t position = 0;
    size_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->replica->txn);
    while (status == MESHSYNC_OK &&
           (count = commit_read_run(request, &position, intents, paths)) > 0) {
        status = commit_use_collection(at, intents[0].collection, true);
        if (status == MESHSYNC_OK) {
            msy_writeset_prefetch(&at->replica->set, at->space->number, at->collection->number,
                                  paths, count);
        }
        for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            msy_store_release(at->replica->txn, mark);
            status = commit_apply_intent(at, &intents[i]);
        }
    }
    return status;
}

/* Fills in the op hashes and payload offsets of the new leaf entries. These values were unknown
 * while the change was being built. Also adds the new dots to the digests. */
static meshsync_status commit_complete_entries(struct msy_commit *at,
                                               const struct msy_change *change)
{
    struct msy_replica *replica = at->replica;
    bool bulk = false;
    meshsync_status status = msy_bulk_begin(replica->txn, change, 0, change->ops_count, &bulk);
    for (uint32_t i = 0; i < replica->added_count && status == MESHSYNC_OK; i++) {
        const struct msy_added *added = &replica->added[i];
        const uint8_t *op_hash =
            replica->hashes.data + (size_t)added->index * MSY_CHANGE_HASH_BYTES;
        if (added->counter && at->space->row.totals) {
            continue; /* The write set adds the counter's totals to the digest. */
        }
        if (!added->counter) {
            int64_t found = msy_leaf_find(&added->leaf->leaf, at->lsn, added->index);
            if (found < 0) {
                continue; /* A later op of the same change superseded this op. */
            }
            struct msy_leaf_entry *entry = &added->leaf->leaf.entries[found];
            memcpy(entry->op_hash, op_hash, sizeof entry->op_hash);
            const meshsync_bytes payload = change->ops[added->index].payload;
            if (msy_stays_in_log(change, payload, bulk)) {
                msy_entry_refer(entry, change->bytes, payload);
            }
            msy_writeset_mark(&replica->set, added->leaf);
        }
        const struct msy_dot dot = {
            .actor = change->header.actor, .seq = change->header.seq, .index = added->index};
        status =
            msy_apply_digest(replica, at->space->number, added->collection, &dot, op_hash, true);
    }
    return status;
}

static void commit_sign(void *user, meshsync_bytes message,
                        uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES])
{
    const struct msy_replica *replica = user;
    msy_identity_sign(replica->identity, message, signature);
    msy_sig_cache_note(replica->verified, signature, message,
                       msy_identity_public(replica->identity));
}

/* Lists the heads as the change's dependencies, except for this device's own head. The caller must
 * already have reduced the number of heads to the format's limit. Heads with a later timestamp than
 * the new change are omitted, because peers have not applied them yet. */
static meshsync_status commit_heads(struct msy_replica *replica, struct msy_space_state *space,
                                    struct msy_change_header *header)
{
    const bool looks = space->ahead_hlc > header->hlc;
    const uint8_t *before = header->seq > 1           ? header->prev
                            : header->has_predecessor ? header->predecessor.hash
                                                      : NULL;
    uint64_t ahead_hlc = 0;
    meshsync_status status = MESHSYNC_OK;
    header->heads_count = 0;
    for (uint32_t i = 0; i < space->heads.count && status == MESHSYNC_OK; i++) {
        struct msy_tip head = space->heads.tips[i];
        bool own = before != NULL && memcmp(head.hash, before, sizeof head.hash) == 0;
        uint32_t at = header->heads_count;
        uint64_t stamp = 0;
        if (looks && !own) {
            status = msy_skew_timestamp(replica, space->number, &head, &stamp);
        }
        ahead_hlc = stamp > header->hlc && stamp > ahead_hlc ? stamp : ahead_hlc;
        if (own || stamp > header->hlc || at >= MSY_CHANGE_HEADS_MAX || status != MESHSYNC_OK) {
            continue;
        }
        status = msy_history_actor(replica->txn, space->number, &head.actor, &head.actor);
        while (at > 0 && msy_head_compare(&header->heads[at - 1], &head) > 0) {
            header->heads[at] = header->heads[at - 1];
            at--;
        }
        header->heads[at] = head;
        header->heads_count += 1;
    }
    space->ahead_hlc = looks ? ahead_hlc : space->ahead_hlc;
    return status;
}

/* Chooses a random tag for a new epoch, and makes sure that no stored epoch has the same id. A
 * clone of this machine may already have used the tag. Reusing the tag would create a fork, which
 * only the other nodes would detect. */
static meshsync_status commit_choose_tag(struct msy_replica *replica, uint32_t space)
{
    struct msy_change_header *header = &replica->header;
    replica->entropy.fill(replica->entropy.user, header->tag, sizeof header->tag);
    for (;;) { /* Each iteration skips one stored epoch, so the loop ends. */
        struct msy_actor actor;
        bool taken = false;
        msy_change_actor_id(&replica->hasher, header, &actor);
        meshsync_status status = msy_history_has(replica->txn, space, &actor, 1, &taken);
        if (status != MESHSYNC_OK || !taken) {
            return status;
        }
        msy_put_be64(header->tag, msy_get_be64(header->tag) + 1);
    }
}

/* Fills in the actor and sequence number of the header. The change either continues the current
 * epoch or starts a new epoch. */
static meshsync_status commit_identify(struct msy_replica *replica,
                                       const struct msy_space_state *space)
{
    struct msy_change_header *header = &replica->header;
    memset(header, 0, sizeof *header);
    memcpy(header->space, space->row.id, sizeof header->space);
    if (space->has_epoch) {
        header->actor = space->own.last.actor;
        header->seq = space->own.last.seq + 1;
        memcpy(header->prev, space->own.last.hash, sizeof header->prev);
        return MESHSYNC_OK;
    }
    header->seq = 1;
    memcpy(header->device, msy_identity_public(replica->identity), sizeof header->device);
    header->ordinal = space->own.ordinal + MSY_EPOCH_ORDINAL_STEP;
    header->has_predecessor = space->has_own;
    header->predecessor = space->own.last;
    const meshsync_status status =
        space->has_own ? MESHSYNC_OK : msy_key_epoch_continue(replica, space, header);
    return status == MESHSYNC_OK ? commit_choose_tag(replica, space->number) : status;
}

/* Notes the change of a local space at `lsn`, so that the statistics can leave it out. */
static meshsync_status commit_note_local(struct msy_replica *replica, uint64_t lsn)
{
    uint8_t value[16];
    uint64_t before = lsn - 1;
    const meshsync_status status = msy_history_skip_local(replica->txn, &before);
    replica->local_changes += 1;
    msy_put_be64(value, lsn);
    msy_put_be64(value + 8, before);
    return status == MESHSYNC_OK
               ? msy_store_put(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_LOCAL_LSN),
                               msy_bytes(value, sizeof value), MSY_PUT_ANY)
               : status;
}

static meshsync_status commit_finish(struct msy_commit *at, struct msy_tip *tip)
{
    struct msy_replica *replica = at->replica;
    struct msy_space_state *space = at->space;
    struct msy_change_header *header = &replica->header;
    uint8_t secret[MSY_CHANGE_SECRET_BYTES];
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    meshsync_error error;
    const struct msy_change_seal seal = {
        .secret = secret, .hasher = &replica->hasher, .sign = commit_sign, .user = replica};
    const struct msy_built built = {
        .change = &replica->change, .hashes = &replica->hashes, .hash = hash};
    header->hlc = msy_hlc_next(&replica->hlc, replica->now_ms);
    header->flags = at->explicit_txn ? MSY_CHANGE_EXPLICIT : 0;
    header->meta = at->meta;
    replica->entropy.fill(replica->entropy.user, secret, sizeof secret);
    msy_buf_reset(&replica->hashes);
    meshsync_status status = commit_heads(replica, space, header);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_builder_finish(&replica->builder, header, &seal, &built, &error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = commit_complete_entries(at, &replica->change);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_apply_record(replica, space, &replica->change, hash,
                              MSY_RECORD_LOCAL | (at->exact ? MSY_RECORD_EXACT : 0));
    if (status == MESHSYNC_OK) {
        status = msy_reset_recompute(replica, space, &replica->change, true);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    space->own.last.actor = header->actor;
    space->own.last.seq = header->seq;
    memcpy(space->own.last.hash, hash, sizeof hash);
    space->own.ordinal = header->seq == 1 ? header->ordinal : space->own.ordinal;
    space->has_own = true;
    space->has_epoch = true;
    *tip = space->own.last;
    status = msy_track_change(replica, space, msy_identity_public(replica->identity), at->lsn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (space->row.local) {
        return commit_note_local(replica, at->lsn);
    }
    status = msy_late_ttl_finish(at);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_replica_log_change(replica, space, tip, "committing a change");
    replica->stats.changes_local += 1;
    replica->stats.changes_bytes += replica->change.bytes.len;
    replica->stats.ops_local += replica->change.ops_count;
    return MESHSYNC_OK;
}

static meshsync_status commit_begin(struct msy_commit *at, struct msy_replica *replica,
                                    struct msy_space_state *space)
{
    memset(at, 0, sizeof *at);
    at->replica = replica;
    at->space = space;
    at->lsn = replica->lsn_last + 1;
    msy_builder_reset(&replica->builder);
    replica->added_count = 0;
    return commit_identify(replica, space);
}

/* Commits a merge change, whose only purpose is to list heads as dependencies. */
static meshsync_status commit_merge_some(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_commit at;
    struct msy_tip tip;
    uint8_t path[32];
    struct msy_intent intent = {.type = MSY_INTENT_DELETE, .path.data = path};
    (void)msy_path_append(path, &intent.path.len, sizeof path, msy_key_name("merge"));
    meshsync_status status = commit_begin(&at, replica, space);
    status = status == MESHSYNC_OK ? commit_use_collection(&at, intent.collection, true) : status;
    status = status == MESHSYNC_OK ? msy_commit_intent(&at, &intent) : status;
    return status == MESHSYNC_OK ? commit_finish(&at, &tip) : status;
}

/* Commits merge changes until the remaining heads fit in the header of one change. */
static meshsync_status commit_merge_heads(struct msy_replica *replica,
                                          struct msy_space_state *space)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t before = UINT32_MAX; /* Stop when the count no longer falls: future-dated heads cannot
                                     be merged. */
    while (space->heads.count > MSY_CHANGE_HEADS_MAX && space->heads.count < before &&
           status == MESHSYNC_OK) {
        before = space->heads.count;
        status = commit_merge_some(replica, space);
    }
    return status;
}

/* Returns true if `status` fails only the request rather than the whole batch. */
static bool commit_is_refusal(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_CONFLICT ||
           status == MESHSYNC_E_INVALID || status == MESHSYNC_E_TYPE ||
           status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_REFUSED;
}

/* Refuses a tag or a decision if the state at event->lsn, from which it was made, is outdated. */
static meshsync_status commit_check_basis(const struct msy_commit *at,
                                          const struct msy_replica_event *event,
                                          meshsync_error *error)
{
    struct msy_watermark watermark;
    struct msy_intent intent;
    size_t position = 0;
    if (!msy_request_next(event->request, &position, &intent) ||
        !msy_control_is(intent.path, "tag")) {
        return event->lsn < at->space->acked_lsn
                   ? msy_fail(error, MESHSYNC_E_CONFLICT,
                              "a checkpoint was acknowledged in the meantime: try again")
                   : MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_watermark_read(at->replica->txn, at->space->number, &watermark);
    return status == MESHSYNC_OK && event->lsn + 1 < watermark.past
               ? msy_fail(error, MESHSYNC_E_CONFLICT,
                          "the version was compacted in the meantime: try again")
               : status;
}

/* Checks and applies one request. If the request is refused, reports the refusal to the requester.
 * Any other error fails the whole batch. */
static meshsync_status commit_one(struct msy_commit *at, const struct msy_replica_event *event,
                                  const struct msy_group_so_far *group, bool *taken)
{
    meshsync_error error;
    msy_error_clear(&error);
    *taken = false;
    meshsync_status status = event->lsn != 0 ? commit_check_basis(at, event, &error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && event->request->checks.len > 0) {
        status = msy_commit_check_reads(at, event->request, group, &error);
    }
    if (status == MESHSYNC_OK) {
        status = commit_check(at, event->request, &error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_guard_check(at->replica, at->space, event->request, &error);
    }
    if (status != MESHSYNC_OK && commit_is_refusal(status)) {
        error.status = status;
        return msy_replica_answer(at->replica, MSY_REPLICA_DONE, event->id, at->space->number, NULL,
                                  &error);
    }
    if (status == MESHSYNC_OK) {
        status = commit_apply_request(at, event->request);
        *taken = true;
    }
    return status;
}

/* Lets the helper thread hash a large change while it is built. */
static void commit_hash_ahead(struct msy_replica *replica, uint64_t ops, uint64_t bytes)
{
    uint8_t secret[MSY_CHANGE_SECRET_BYTES];
    const struct msy_change_seal seal = {.secret = secret, .hasher = &replica->hasher};
    if (ops >= MSY_AHEAD_OPS_MIN && replica->hasher.helper != NULL) {
        replica->entropy.fill(replica->entropy.user, secret, sizeof secret);
        msy_ahead_begin(&replica->builder, &replica->header, &seal, (uint32_t)ops, bytes);
    }
}

meshsync_status msy_commit_group(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_replica_event *events, uint32_t count)
{
    struct msy_commit at;
    struct msy_tip tip;
    uint64_t ops = 0;
    uint64_t bytes = 0;
    bool taken = false;
    memset(&tip, 0, sizeof tip);
    meshsync_status status = commit_merge_heads(replica, space);
    bool *done = (bool *)msy_arena_take(&replica->set.arena, count * sizeof *done);
    if (done == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (status == MESHSYNC_OK) {
        status = commit_begin(&at, replica, space);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < count; i++) {
        ops += events[i].request->intents_count;
        bytes += events[i].request->bytes.len;
        if (events[i].request->bulk) {
            msy_store_expect_many(replica->txn);
        }
    }
    commit_hash_ahead(replica, ops, bytes);
    msy_supersede_begin(&at, ops, bytes);
    status = msy_permit_begin(&at);
    at.explicit_txn = count == 1 && events[0].request->explicit_txn;
    at.meta = count == 1 ? events[0].request->meta : msy_bytes(NULL, 0);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        uint32_t before = replica->builder.ops_count;
        status = commit_one(&at, &events[i], &(struct msy_group_so_far){events, done, i}, &taken);
        done[i] = !taken;
        if (status == MESHSYNC_OK && taken && replica->builder.ops_count > before) {
            msy_builder_bound(&replica->builder);
        }
    }
    msy_commit_reset_end(&at);
    if (status == MESHSYNC_OK && replica->builder.ops_count > 0) {
        status = commit_finish(&at, &tip);
    }
    msy_ahead_free(&replica->builder);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (done[i]) {
            continue; /* The refusal has already been reported. */
        }
        if (events[i].early != 0) {
            status = msy_replica_answer(replica, MSY_REPLICA_QUEUED, events[i].id, space->number,
                                        &tip, NULL);
        }
        if (status == MESHSYNC_OK) {
            status = msy_replica_answer(replica, MSY_REPLICA_DONE, events[i].id, space->number,
                                        &tip, NULL);
        }
    }
    return status;
}

meshsync_status msy_commit_own(struct msy_replica *replica, struct msy_space_state *space,
                               struct msy_request *request, struct msy_tip *tip)
{
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = space->number, .request = request};
    const uint32_t before = replica->effects->count;
    request->explicit_txn = true;
    meshsync_status status = msy_commit_group(replica, space, &event, 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (replica->effects->count > before) {
        *tip = replica->effects->items[before].tip;
        replica->effects->count = before;
    }
    /* The leaves borrow payloads from the request, so write them before the request is freed. */
    status = msy_writeset_flush_leaves(&replica->set);
    msy_writeset_drop_leaves(&replica->set);
    return status;
}

meshsync_status msy_commit_record(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_own_record *record)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_request request;
    struct msy_buf payload;
    struct msy_tip tip;
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = record->array};
    (void)msy_path_append(path, &len, sizeof path,
                          msy_key_name(record->word)); /* The buffer is large enough for both path
                                                          components. */
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(record->device, 32));
    msy_request_init(&request, replica->alloc);
    msy_buf_init(&payload, replica->alloc, MSY_CHANGE_BYTES_MAX);
    meshsync_status status = msy_value_encode(&value, &payload, NULL);
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .condition =
                                          record->if_absent ? MESHSYNC_IF_ABSENT : MESHSYNC_IF_ANY,
                                      .path = msy_bytes(path, len),
                                      .payload = msy_buf_bytes(&payload)};
    if (status == MESHSYNC_OK) {
        status = msy_request_add(&request, &intent);
    }
    if (status == MESHSYNC_OK) {
        status = msy_commit_own(replica, space, &request, &tip);
    }
    msy_buf_fini(&payload);
    msy_request_fini(&request);
    return status;
}
