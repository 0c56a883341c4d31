/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compacts the log of a space. The compaction watermark is the log position up to which the space
 * is compacted. It advances one change at a time.
 *
 * When the watermark passes a change, the ops that the change overwrote or deleted are marked as
 * superseded. A change with no live ops is replaced by a stub. A change with few live ops is
 * trimmed, that is, rewritten without its superseded ops. Trimming starts after the watermark has
 * reached the requested position.
 *
 * A collection can have its own watermark, which applies only to the ops of that collection. A
 * change stays intact until all of its ops have been processed.
 */
#include "replica/compact.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/compact_checkpoint.h"
#include "replica/compact_liveness.h"
#include "replica/compact_trim.h"

/* Upper limits on the work of one compaction step. They apply even if the event's limiter allows
 * more. */
enum { COMPACT_OPS_MAX = 65536, COMPACT_RECORDS_MAX = 65536 };
/* Free space that compaction requires per op. In a nearly full store, this limits the number of ops
 * in a step so that the step fits. */
enum { COMPACT_OP_BYTES = 512 };

struct msy_compaction {
    struct msy_alloc *alloc;
    struct msy_liveness *liveness;
    struct msy_change change; /* The change that is being processed. */
    struct msy_buf bytes;     /* Copy of the change's bytes, because a store write invalidates
                                 borrowed bytes. */
    struct msy_buf record;
    struct msy_buf leaves;           /* Length-prefixed keys of the leaves that can be deleted. */
    struct msy_change_header header; /* Scratch header for reading other changes. */
    struct msy_leaf leaf;
};

struct compact_step {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_compaction *own;
    uint32_t collection; /* The collection whose watermark advances. */
    bool divided;        /* True if the space has several watermarks. */
    struct msy_watermark watermark;
    uint64_t end;     /* LSN at which the watermark should stop. */
    uint32_t stubbed; /* Number of changes replaced by stubs. */
    uint32_t trimmed;
    bool trims; /* True if more changes are waiting to be trimmed. */
    uint32_t ops;
};

static void compact_free(struct msy_compaction *forget)
{
    if (forget == NULL) {
        return;
    }
    msy_liveness_free(forget->liveness);
    msy_change_fini(&forget->change);
    msy_buf_fini(&forget->bytes);
    msy_buf_fini(&forget->record);
    msy_buf_fini(&forget->leaves);
    msy_leaf_fini(&forget->leaf);
    msy_free(forget->alloc, forget, sizeof *forget);
}

void msy_compaction_drop(struct msy_replica *replica)
{
    compact_free(replica->compaction);
    replica->compaction = NULL;
}

static meshsync_status compact_new(struct msy_replica *replica)
{
    struct msy_alloc *alloc = replica->alloc;
    struct msy_compaction *made = NULL;
    if (replica->compaction != NULL) {
        return MESHSYNC_OK;
    }
    made = (struct msy_compaction *)msy_new_array(alloc, 1, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->alloc = alloc;
    msy_change_init(&made->change, alloc);
    msy_buf_init(&made->bytes, alloc, MSY_CHANGE_BYTES_MAX);
    msy_buf_init(&made->record, alloc, (size_t)MSY_CHANGE_BYTES_MAX * 2);
    msy_buf_init(&made->leaves, alloc, (size_t)MSY_CHANGE_OPS_MAX * (4 + MSY_KEY_BYTES_MAX));
    msy_leaf_init(&made->leaf, alloc);
    made->liveness = msy_liveness_new(replica);
    if (made->liveness == NULL) {
        compact_free(made);
        return MESHSYNC_E_NO_MEMORY;
    }
    replica->compaction = made;
    return MESHSYNC_OK;
}

/* ---- Per-collection watermarks ---- */

/* Creates a separate watermark for each collection that has a retention policy. The policies are
 * read in every step, so that a new policy protects the history immediately. */
static meshsync_status compact_split(struct compact_step *at)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_policy policy = {.name = ""};
    uint32_t collection = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_policy_next_history(txn, at->space->number, &policy, &collection);
        if (status == MESHSYNC_OK) {
            status = msy_watermarks_split(txn, at->space->number, collection);
        }
    }
    return status == MESHSYNC_E_END
               ? msy_watermarks_has(txn, at->space->number, at->collection, &at->divided)
               : status;
}

/* Sets *owns if the current watermark is responsible for the ops of `collection`. */
static meshsync_status compact_owns(const struct compact_step *at, uint32_t collection, bool *owns)
{
    bool has = false;
    meshsync_status status =
        at->divided && at->collection == MSY_WATERMARKS_SHARED
            ? msy_watermarks_has(at->replica->txn, at->space->number, collection, &has)
            : MESHSYNC_OK;
    *owns = at->collection == MSY_WATERMARKS_SHARED ? !has : collection == at->collection;
    return status;
}

/* Sets *passed if the change `target` is below the watermark of every other collection that it
 * writes to. */
static meshsync_status compact_passed(const struct compact_step *at,
                                      const struct msy_liveness_entry *target, bool *passed)
{
    meshsync_status status = MESHSYNC_OK;
    *passed = true;
    for (uint32_t i = 0;
         at->divided && i < target->collections_count && *passed && status == MESHSYNC_OK; i++) {
        const uint32_t collection = msy_liveness_collection(target, i);
        struct msy_watermark watermark = {.lsn = 0};
        status = compact_owns(at, collection, passed);
        if (status == MESHSYNC_OK && !*passed) {
            status =
                msy_watermarks_read(at->replica->txn, at->space->number, collection, &watermark);
            *passed = target->lsn < watermark.lsn;
        }
    }
    return status;
}

/* ---- Changes that must be kept ---- */

static meshsync_status compact_is_tip(const struct compact_step *at, const struct msy_tip *tip,
                                      bool *is)
{
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(at->replica->txn, MSY_TABLE_CLOCK,
                      msy_key_clock(key, at->space->number, &tip->actor), &value);
    *is = status == MESHSYNC_OK && value.len == MSY_TIP_VALUE_BYTES &&
          msy_get_be64(value.data) <= tip->seq;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Sets *forked if the actor has forked. One lookup suffices, because an actor's first fork is
 * always recorded under the actor's own id. */
static meshsync_status compact_forked(const struct compact_step *at, const struct msy_actor *actor,
                                      bool *forked)
{
    uint8_t key[MSY_POINT_KEY_BYTES];
    struct msy_store_each row = {.txn = at->replica->txn, .table = MSY_TABLE_NAMES};
    *forked = false;
    if (!msy_store_forked(at->replica->txn)) {
        return MESHSYNC_OK;
    }
    row.prefix = msy_key_point(key, at->space->number, actor, 0);
    row.prefix.len -= 8;
    while (msy_store_each(&row)) {
        *forked = true;
        row.status = MESHSYNC_E_END;
    }
    return row.status;
}

/*
 * Sets *proven if the change before `next` has a valid signature. That signature may never have
 * been verified, because a later change's signature authenticates all earlier changes of the actor.
 * Once `next` becomes a stub, its signature is gone, so a new node must verify the earlier
 * signature.
 */
static meshsync_status compact_proven(const struct compact_step *at, const struct msy_tip *next,
                                      bool *proven)
{
    struct msy_replica *replica = at->replica;
    struct msy_record record;
    struct msy_change_header *header = &at->own->header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint8_t device[32];
    uint64_t lsn = 0;
    *proven = true;
    meshsync_status status =
        msy_history_find(replica->txn, at->space->number, &next->actor, next->seq - 1, NULL, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(replica->txn, lsn, &record);
    }
    if (status != MESHSYNC_OK || msy_record_is_stub(&record) ||
        (record.flags & MSY_RECORD_LOCAL) != 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (msy_change_parse_header(record.change, header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    status = msy_replica_device(replica, at->space->number, &next->actor, device);
    msy_buf_reset(&at->own->record);
    if (status == MESHSYNC_OK) {
        status = msy_change_signed_bytes(header_bytes, &at->own->record);
    }
    *proven = status == MESHSYNC_OK && msy_verify_cached(replica->verified, signature,
                                                         msy_buf_bytes(&at->own->record), device);
    return status;
}

/* ---- Stubs ---- */

/* Replaces a change that has no live ops with a stub, unless the change must be kept for now. */
static meshsync_status compact_to_stub(struct compact_step *at, struct msy_liveness_entry *target)
{
    struct msy_store_txn *txn = at->replica->txn;
    const uint32_t space = at->space->number;
    const uint64_t lsn = target->lsn;
    struct msy_record record;
    bool stays = false;
    meshsync_status status = msy_history_record_raw(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_control_header(&record, &at->own->header);
    }
    if (status != MESHSYNC_OK || at->own->header.seq == 1) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    struct msy_tip tip = {.actor = at->own->header.actor, .seq = at->own->header.seq};
    const uint32_t flags = record.flags;
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    status = compact_is_tip(at, &tip, &stays);
    if (status == MESHSYNC_OK && stays) {
        return msy_watermark_spare(txn, space, &tip.actor, lsn);
    }
    if (status == MESHSYNC_OK) {
        status = compact_forked(at, &tip.actor, &stays);
    }
    if (status == MESHSYNC_OK && !stays) {
        bool proven = false;
        status = compact_proven(at, &tip, &proven);
        stays = !proven;
    }
    if (status != MESHSYNC_OK || stays) {
        return status;
    }
    status = msy_watermark_put_stub(txn, space, lsn, &tip, flags);
    if (status == MESHSYNC_OK) {
        msy_liveness_evict(at->own->liveness, target);
        at->stubbed += 1;
    }
    return status;
}

/* Replaces a change with a stub if the change has no live ops. If the change has only a few live
 * ops, queues it for trimming. The watermark must have reached the change. */
static meshsync_status compact_reclaim(struct compact_step *at, struct msy_liveness_entry *target)
{
    bool passed = msy_liveness_obsolete(target) || (!target->listed && msy_liveness_sparse(target));
    meshsync_status status = passed ? compact_passed(at, target, &passed) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || !passed) {
        return status;
    }
    status = msy_liveness_obsolete(target) ? compact_to_stub(at, target) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || target->listed || !msy_liveness_sparse(target)) {
        return status;
    }
    target->listed = true;
    return msy_watermark_queue_trim(at->replica->txn, at->space->number, target->lsn);
}

/* Tries again to compact the predecessor of the current change. An actor's last change is kept even
 * if it has no live ops, but the predecessor is no longer the last. */
static meshsync_status compact_predecessor(struct compact_step *at)
{
    const struct msy_change_header *header = &at->own->change.header;
    const struct msy_actor *actor = header->seq > 1 ? &header->actor : &header->predecessor.actor;
    struct msy_liveness_entry *target = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_spared(at->replica->txn, at->space->number, actor, &lsn);
    if (status != MESHSYNC_OK || lsn == 0) {
        return status;
    }
    status = msy_watermark_spare(at->replica->txn, at->space->number, actor, 0);
    if (status == MESHSYNC_OK) {
        status = msy_liveness_get(at->own->liveness, lsn, &target);
    }
    return status == MESHSYNC_OK ? compact_reclaim(at, target) : status;
}

/* ---- Processing one change ---- */

/* Sets *written if an ancestor of `path` was written at or after the watermark. In that case the
 * leaf at `path` must be kept even if it is empty. Its history is needed to find the values that
 * the ancestor's write superseded. */
static meshsync_status compact_written_above(const struct compact_step *at, uint32_t collection,
                                             meshsync_bytes path, bool *written)
{
    struct msy_leaf *leaf = &at->own->leaf;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    size_t len = msy_path_first_bytes(path);
    meshsync_status status = MESHSYNC_OK;
    *written = false;
    while (len < path.len && !*written && status == MESHSYNC_OK) {
        const meshsync_bytes key =
            msy_key_state(bytes, at->space->number, collection, msy_bytes(path.data, len));
        status = msy_store_get(at->replica->txn, MSY_TABLE_STATE, key, &value);
        if (status == MESHSYNC_OK) {
            msy_leaf_reset(leaf);
            status = msy_store_flag_leaf(at->replica->txn, key, msy_leaf_read(leaf, key, value));
            *written = status == MESHSYNC_OK && leaf->last_lsn >= at->watermark.lsn;
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        const size_t part = msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
        len = part == 0 ? path.len : len + part;
    }
    return status;
}

/* Examines the leaf that an op wrote. Sets *kept if the path has a counter, because a counter's
 * history must stay complete. If the leaf is no longer needed, queues it for deletion. The deletion
 * is deferred because processing the rest of the change may fail. */
static meshsync_status compact_leaf(struct compact_step *at, uint32_t collection,
                                    const struct msy_op *op, bool *kept)
{
    struct msy_leaf *leaf = &at->own->leaf;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    const meshsync_bytes key = msy_key_state(bytes, at->space->number, collection, op->path);
    meshsync_status status = msy_store_get(at->replica->txn, MSY_TABLE_STATE, key, &value);
    *kept = false;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_leaf_reset(leaf);
    status = msy_store_flag_leaf(at->replica->txn, key, msy_leaf_read(leaf, key, value));
    if (status != MESHSYNC_OK) {
        return status;
    }
    *kept = leaf->has_counter;
    bool needed = leaf->entries_count > 0 || leaf->has_counter || op->kind == MSY_OP_CLEAR ||
                  leaf->last_lsn != at->watermark.lsn;
    if (!needed) { /* If the leaf is empty and has no later write, check its ancestors. */
        status = compact_written_above(at, collection, op->path, &needed);
    }
    if (status == MESHSYNC_OK && !needed) {
        (void)msy_buf_append_be32(&at->own->leaves, (uint32_t)key.len);
        status = msy_buf_append(&at->own->leaves, key.data, key.len);
    }
    return status;
}

/* Deletes the leaves that compact_leaf() queued. Call last, because a damaged record can interrupt
 * the processing of a change. */
static meshsync_status compact_leaves(struct compact_step *at)
{
    struct msy_cursor cursor;
    uint32_t len = 0;
    meshsync_bytes key;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, msy_buf_bytes(&at->own->leaves));
    while (status == MESHSYNC_OK && msy_cursor_be32(&cursor, &len) &&
           msy_cursor_bytes(&cursor, len, &key)) {
        status = msy_store_del(at->replica->txn, MSY_TABLE_STATE, key);
        /* The leaf may be queued twice, if two ops share a path. */
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status;
}

/* Marks the op that `kill` refers to as superseded. Sets *missing if that op is not stored yet and
 * may still arrive. */
static meshsync_status compact_kill(struct compact_step *at, const struct msy_kill *kill,
                                    struct msy_liveness_op *op, bool *missing)
{
    const struct msy_change *change = &at->own->change;
    struct msy_liveness_entry *target = NULL;
    meshsync_status status = MESHSYNC_OK;
    op->lsn = at->watermark.lsn;
    op->index = kill->index;
    if (kill->ref > 0) {
        const struct msy_ref *ref = &change->refs[kill->ref - 1];
        uint8_t prefix[8];
        msy_put_be64(prefix, ref->hash_prefix);
        status = msy_history_find(at->replica->txn, at->space->number, &ref->actor, ref->seq,
                                  prefix, &op->lsn);
    }
    if (status != MESHSYNC_OK) {
        *missing = *missing || status == MESHSYNC_E_NOT_FOUND;
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_liveness_supersede(at->own->liveness, op, &target);
    return status == MESHSYNC_OK && op->lsn < at->watermark.lsn ? compact_reclaim(at, target)
                                                                : status;
}

/* Marks every op that the current change overwrote or deleted as superseded. Sets *keeps if the
 * current change must not be compacted. */
static meshsync_status compact_ops(struct compact_step *at, bool *keeps)
{
    const struct msy_change *change = &at->own->change;
    struct msy_collection_state *collection = NULL;
    uint32_t asked = UINT32_MAX; /* The collection for which `owns` was last computed. */
    bool owns = true;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        const meshsync_bytes name = change->collections[op->collection];
        bool kept = name.len == 0;
        if (kept || op->form == MSY_OP_DROPPED) {
            continue; /* Control records are never compacted. */
        }
        status = msy_replica_collection(at->replica, at->space, name, false, &collection);
        if (status == MESHSYNC_OK && asked != op->collection) {
            status = compact_owns(at, collection->number, &owns);
            asked = op->collection;
        }
        if (status != MESHSYNC_OK || !owns) {
            continue;
        }
        /* Old rows may need any version of their schema in order to be read. */
        kept = msy_bytes_equal(name, msy_key_name(MSY_OLD_SCHEMAS_TABLE));
        status = kept ? MESHSYNC_OK : compact_leaf(at, collection->number, op, &kept);
        struct msy_liveness_op target = {.collection = collection->number, .path = op->path};
        for (uint32_t k = 0; k < op->kills_count && !kept && status == MESHSYNC_OK; k++) {
            status = compact_kill(at, &change->kills[op->kills_first + k], &target, keeps);
        }
        *keeps = *keeps || kept;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Processes the current change. `was_excluded` is true if the change was excluded when another
 * watermark passed it. */
static meshsync_status compact_pass(struct compact_step *at, bool was_excluded)
{
    struct msy_compaction *own = at->own;
    struct msy_liveness_entry *target = NULL;
    bool counts = true;
    msy_buf_reset(&own->leaves);
    at->ops += own->change.ops_count;
    meshsync_status status =
        msy_history_authorized(at->replica->txn, at->space->number, at->watermark.lsn, &counts);
    /* An excluded change supersedes nothing. The change is kept, because its device may be
     * reinstated. */
    counts = counts && !was_excluded;
    bool keeps = !counts;
    if (status == MESHSYNC_OK && counts) {
        status = compact_ops(at, &keeps);
    }
    if (status == MESHSYNC_OK) {
        status = compact_predecessor(at);
    }
    if (status == MESHSYNC_OK) {
        status = msy_liveness_get(own->liveness, at->watermark.lsn, &target);
    }
    if (status == MESHSYNC_OK && keeps && (!target->stays || !counts)) {
        target->stays = true;
        status = msy_apply_flag(at->replica, at->watermark.lsn,
                                MSY_RECORD_RETAINED | (counts ? 0u : MSY_RECORD_EXCLUDED));
    } else if (status == MESHSYNC_OK) {
        status = compact_reclaim(at, target);
    }
    if (status == MESHSYNC_OK && own->change.header.hlc > at->watermark.hlc) {
        at->watermark.hlc = own->change.header.hlc;
    }
    return status == MESHSYNC_OK ? compact_leaves(at) : status;
}

static meshsync_status compact_change(struct compact_step *at, const struct msy_record *record)
{
    struct msy_compaction *own = at->own;
    const struct msy_change_header *header = &own->change.header;
    msy_buf_reset(&own->bytes);
    meshsync_status status = msy_buf_append(&own->bytes, record->change.data, record->change.len);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse(&own->change, msy_buf_bytes(&own->bytes), NULL);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    status = compact_pass(at, (record->flags & MSY_RECORD_EXCLUDED) != 0);
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    /* A damaged record prevents the watermark from passing this change. However, changes that it
     * superseded may already have become stubs. Record this change as a dependency of the stubs. */
    status = msy_watermark_add_stub_dep(at->replica->txn, at->space->number, &header->actor,
                                        header->seq);
    return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
}

static uint64_t compact_ops_max(const struct compact_step *at)
{
    const uint64_t fit = msy_store_spare(at->replica->txn) / COMPACT_OP_BYTES;
    return fit < COMPACT_OPS_MAX ? fit : COMPACT_OPS_MAX;
}

/* Records the newest erasure as a dependency of this node's stubs (log/compact_progress.h). Any
 * node that receives the stubs also needs the erasure. Call before compacting or trimming any
 * change. */
static meshsync_status compact_note_erasure(const struct compact_step *at)
{
    struct msy_replica *replica = at->replica;
    uint64_t lsn = 0;
    meshsync_status status =
        msy_erased_newest(replica->txn, replica->alloc, at->space->number, &lsn);
    return status == MESHSYNC_OK && lsn >= at->watermark.lsn
               ? msy_watermark_set_erased(replica->txn, at->space->number, lsn)
               : status;
}

/* ---- Trimming ---- */

/* Decides whether trimming drops an op. Superseded ops and deletes are dropped. A delete is no
 * longer needed, because the ops that it removed are already marked as superseded. */
static meshsync_status compact_choose(const struct msy_trim_op *op, enum msy_op_form *form)
{
    *form = op->dead || op->op->kind == MSY_OP_ERASE ? MSY_OP_DROPPED : MSY_OP_INTACT;
    return MESHSYNC_OK;
}

/* Trims the change at `lsn`. The change is left as it is if it is damaged or if the store has no
 * space for the trimmed record. */
static meshsync_status compact_trim(struct compact_step *at, uint64_t lsn)
{
    struct msy_record record;
    struct msy_trim trim = {.lsn = lsn, .choose = compact_choose, .only_smaller = true};
    meshsync_status status = msy_history_record_raw(at->replica->txn, lsn, &record);
    if (status == MESHSYNC_OK && !msy_record_is_stub(&record) &&
        (record.flags & MSY_RECORD_RETAINED) == 0) {
        status = msy_trim(at->replica, at->space, &trim);
    }
    at->trimmed += trim.ops > 0 ? 1 : 0;
    at->ops += trim.work;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT && status != MESHSYNC_E_BUSY) {
        return status;
    }
    const meshsync_status done =
        msy_watermark_dequeue_trim(at->replica->txn, at->space->number, lsn);
    return done == MESHSYNC_OK && status == MESHSYNC_E_STORE_CORRUPT ? status : done;
}

static meshsync_status compact_trim_some(struct compact_step *at, struct msy_replica_limiter *brake,
                                         meshsync_error *error)
{
    uint64_t lsn = 0;
    bool enough = at->ops > 0; /* Do not trim in a step that has advanced the watermark. */
    meshsync_status status = msy_history_next_trim(at->replica->txn, at->space->number, &lsn);
    status = status == MESHSYNC_OK && !enough ? compact_note_erasure(at) : status;
    while (status == MESHSYNC_OK && !enough) {
        at->replica->compacted = true;
        status = compact_trim(at, lsn);
        if (status == MESHSYNC_OK) {
            status = msy_history_next_trim(at->replica->txn, at->space->number, &lsn);
        }
        enough = brake->enough(brake) || at->ops >= compact_ops_max(at);
    }
    at->trims = status == MESHSYNC_OK;
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status, "a damaged change was skipped: compact again");
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

/* ---- The step ---- */

/* Advances the watermark toward `end`. If an error stops the loop early, the progress made so far
 * remains valid. */
static meshsync_status compact_advance(struct compact_step *at, uint64_t end,
                                       struct msy_replica_limiter *brake)
{
    struct msy_record record;
    const uint64_t ops_max = compact_ops_max(at);
    uint32_t records = 0;
    bool enough = false;
    while (at->watermark.lsn < end && !enough) {
        uint64_t lsn = at->watermark.lsn;
        /* Skip the records of other spaces without verifying their contents. */
        meshsync_status status = msy_history_record_raw(at->replica->txn, lsn, &record);
        if (status == MESHSYNC_E_NOT_FOUND ||
            (status == MESHSYNC_OK && record.space == at->space->number)) {
            status = msy_history_record_from(at->replica->txn, &lsn, &record);
        }
        if (status == MESHSYNC_E_END || lsn >= end) {
            at->watermark.lsn = end;
            return MESHSYNC_OK;
        }
        at->watermark.lsn = lsn;
        if (status == MESHSYNC_OK && record.space == at->space->number &&
            !msy_record_is_stub(&record)) {
            status = compact_change(at, &record);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        at->watermark.lsn += 1;
        records += 1;
        enough = brake->enough(brake) || at->ops >= ops_max || records >= COMPACT_RECORDS_MAX;
    }
    return MESHSYNC_OK;
}

static meshsync_status compact_step(struct compact_step *at, const struct msy_replica_event *event,
                                    meshsync_error *error)
{
    struct msy_replica *replica = at->replica;
    const uint64_t end = at->end;
    meshsync_status status =
        msy_watermarks_read(replica->txn, at->space->number, at->collection, &at->watermark);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status,
                       "the compaction watermark cannot be read: move the store aside and join "
                       "again, or restore a backup");
        return MESHSYNC_OK;
    }
    at->watermark.lsn = at->watermark.lsn == 0 ? 1 : at->watermark.lsn;
    if (status != MESHSYNC_OK || at->watermark.lsn >= end) {
        return status;
    }
    status = msy_writeset_flush_leaves(&replica->set);
    if (status == MESHSYNC_OK) {
        msy_writeset_drop_leaves(&replica->set);
        status = compact_split(at);
    }
    if (status == MESHSYNC_OK && at->collection != MSY_WATERMARKS_SHARED && !at->divided) {
        at->end = at->watermark.lsn; /* The collection's retention policy was removed. */
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? compact_note_erasure(at) : status;
    status = status == MESHSYNC_OK ? compact_new(replica) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    at->own = replica->compaction;
    msy_liveness_begin(at->own->liveness, at->space);
    status = compact_advance(at, end, event->limiter);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status,
                       "change %llu of the log cannot be read: compaction stops there",
                       (unsigned long long)at->watermark.lsn);
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_liveness_flush(at->own->liveness);
    }
    if (status == MESHSYNC_OK) {
        at->watermark.past =
            at->watermark.past > at->watermark.lsn ? at->watermark.past : at->watermark.lsn;
        status =
            msy_watermarks_advance(replica->txn, at->space->number, at->collection, &at->watermark);
        replica->compacted = true;
    }
    return status;
}

/* Computes at->end, the LSN at which the watermark should stop. Fills in `error` if the space
 * cannot be compacted. Returns E_BUSY if the LSN cannot be known until the next step. */
static meshsync_status compact_plan(struct compact_step *at, const struct msy_replica_event *event,
                                    meshsync_error *error)
{
    struct msy_replica *replica = at->replica;
    bool known = true;
    bool allowed = true;
    at->end = event->lsn <= replica->lsn_last ? event->lsn : replica->lsn_last + 1;
    meshsync_status status =
        at->space->row.version == 2
            ? msy_checkpoint_allowed(replica->txn, at->space->number, &known, &allowed)
            : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !allowed) {
        (void)msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                       "the space was created to keep all history, so it cannot be compacted");
    } else if (status == MESHSYNC_OK &&
               msy_store_flagged_space(replica->store) == at->space->number) {
        (void)msy_fail(error, MESHSYNC_E_BUSY, "the space is being repaired: try again later");
    } else if (status == MESHSYNC_OK) {
        status = msy_checkpoint_limit(replica, at->space, event->ask_bytes, &at->end);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(
            error, status,
            "a record of the space is damaged: compaction waits until a peer has repaired it");
        return MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_compaction(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event)
{
    struct compact_step at = {.replica = replica, .space = space, .collection = event->collection};
    meshsync_error error = {0};
    meshsync_status status = compact_plan(&at, event, &error);
    const bool later = status == MESHSYNC_E_BUSY;
    if (status == MESHSYNC_OK && error.status == MESHSYNC_OK) {
        status = compact_step(&at, event, &error);
    }
    const bool moved = !later && at.watermark.lsn >= at.end;
    if (moved || error.status != MESHSYNC_OK) { /* Free the liveness cache. */
        msy_compaction_drop(replica);
    }
    if (status == MESHSYNC_OK && moved && error.status == MESHSYNC_OK) {
        status = compact_trim_some(&at, event->limiter, &error);
    }
    if (status != MESHSYNC_OK && !later) {
        return status;
    }
    const bool done = moved && !at.trims;
    status = msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, done ? 0 : space->number,
                                NULL, &error);
    if (status == MESHSYNC_OK) {
        struct msy_replica_effect *effect = &replica->effects->items[replica->effects->count - 1];
        effect->lsn_first = at.watermark.lsn;
        effect->accepted = at.stubbed;
        effect->duplicate = at.trimmed;
        effect->pending = at.ops;
    }
    return status;
}
