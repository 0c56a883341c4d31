/* SPDX-License-Identifier: Apache-2.0 */
/* Erases contents in rounds, each with the phases CHECK, SWEEP, COMPACT and UNMARK in order. A
 * round is recorded only once its bytes are gone, so a crash repeats it. */
#include "files/collect_erasure.h"

#include <meshsync/sync.h>

#include "api/feed.h"
#include "base/path_encoding.h"
#include "content_store/cold_index.h"
#include "content_store/links.h"
#include "files/collect_retention.h"
#include "files/commit_gate.h"
#include "files/follower.h"
#include "files/leases.h"
#include "files/pins.h"
#include "files/policy.h"
#include "files/references.h"
#include "files/survivors.h"
#include "files/tag_scan.h"
#include "files/user_cache.h"
#include "secure/crypto.h"

enum {
    ERASER_POLL_MS = 500,     /* No event tells when the replica finishes an erasure. */
    ERASER_HISTORY_COST = 32, /* Reading a key's history, in reviews of one content. */
    ERASER_REST_MS = 60000,   /* After searching the log in vain. */
    ERASER_HASH_BYTES = 16,
    ERASER_ID_BYTES = MESHSYNC_ACTOR_ID_BYTES + 8
};

enum eraser_phase { ERASER_CHECK, ERASER_SWEEP, ERASER_COMPACT, ERASER_UNMARK };

struct msy_eraser {
    struct eraser_round {
        enum eraser_phase phase;
        /* The actor and sequence number of the newest finished erasure. In a store with excluded
         * changes, be64 the number of finished ones follows. It reveals an older erasure that was
         * reinstated, and has finished out of order. */
        uint8_t id[ERASER_ID_BYTES + 8];
        size_t id_len;
        bool has_fresh_tags, is_deferred;
        struct msy_content_root position;
    } round;
    uint32_t work;
    /* A new index starts at the end of the log, and old uses expire. A version that is fetched from
 * history may thus have no use, by which erasure would find it. */
    struct msy_content_root unused; /* Such a content, or zeros. */
    bool has_more_unused, is_searching;
    uint64_t search_at_ms;
    uint64_t spared_count; /* Those that cannot be judged yet. */
    uint64_t spared_at_ms; /* When to look at the rows of MSY_ROW_SPARED. */
    struct msy_feed_reader feed;
    struct msy_cstore_use use; /* Too large for the stack. */
    struct msy_buf stamp;      /* See files/survivors.h. */
};

meshsync_status msy_eraser_open(struct msy_files_space *own)
{
    own->eraser = msy_new(own->alloc, sizeof *own->eraser);
    if (own->eraser != NULL) {
        msy_buf_init(&own->eraser->stamp, own->alloc, SIZE_MAX / 2);
    }
    return own->eraser != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

void msy_eraser_close(struct msy_files_space *own)
{
    if (own->eraser != NULL && own->eraser->is_searching) {
        msy_feed_fini(&own->eraser->feed);
    }
    if (own->eraser != NULL) {
        msy_buf_fini(&own->eraser->stamp);
    }
    msy_free(own->alloc, own->eraser, sizeof *own->eraser);
}

bool msy_eraser_is_idle(const struct msy_files_space *own)
{
    return own->eraser->round.phase == ERASER_CHECK && own->erasure_at_ms != 0 &&
           !own->eraser->is_searching && own->eraser->spared_at_ms != 0;
}

bool msy_eraser_is_sparing(const struct msy_files_space *own, const struct msy_cstore_cold *cold)
{
    /* A content without a known reference may have been under any key. */
    return own->eraser->spared_count > 0 || (cold->erasing_purge > 0 && cold->found_count > 0);
}

void msy_eraser_hurry(struct msy_files_space *own)
{
    own->eraser->spared_at_ms = 0;
}

/* ---- Finding the uses of old versions ---- */

static bool eraser_lacks_use(struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    return msy_cstore_info(own->store, root, &info) == MESHSYNC_OK && !info.is_used &&
           info.present_bytes > 0;
}

void msy_eraser_note(struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_eraser *eraser = own->eraser;
    if (msy_root_compare(root, &eraser->unused) != 0 && eraser_lacks_use(own, root)) {
        eraser->has_more_unused = eraser->unused.size != 0;
        eraser->unused = *root;
        own->due_ms = 0;
    }
}

meshsync_status msy_eraser_repeat(struct msy_files_space *own)
{
    own->eraser->has_more_unused = true;
    own->eraser->unused.size = MSY_CONTENT_BYTES_MAX; /* Stands for any content. */
    own->erasure_at_ms = 0;
    return msy_files_row_delete(own, MSY_ROW_ERASURE, msy_bytes(NULL, 0));
}

static meshsync_status eraser_read_log(struct msy_files_space *own)
{
    struct msy_store_txn *txn = NULL;
    struct msy_reference reference;
    meshsync_event event;
    meshsync_status status = msy_node_begin_read(own->files->node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t mark = msy_store_mark(txn);
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK; i++) {
        msy_store_release(txn, mark);
        status = msy_feed_read(&own->eraser->feed, txn, &event, NULL);
        if (status == MESHSYNC_OK && event.type == MESHSYNC_EVENT_PUT &&
            msy_references_decode(&event.value, &reference)) {
            const struct msy_cstore_place place = {msy_key_name(event.collection), event.key};
            struct msy_cstore_info info;
            status = msy_cstore_info(own->store, &reference.root, &info);
            /* An added content gets its use from the follower, once it is committed. */
            status = status == MESHSYNC_OK && info.added_ms == 0
                         ? msy_cstore_use_add(own->store, &place, &reference.root)
                         : status;
        }
    }
    msy_node_end_read(txn);
    return status;
}

/* Records every reference of the log, so that one search serves all old versions. */
static meshsync_status eraser_search_log(struct msy_files_space *own)
{
    static const meshsync_feed_options from_start = {.size = sizeof from_start};
    struct msy_eraser *eraser = own->eraser;
    meshsync_status status = MESHSYNC_OK;
    if (!eraser->is_searching) {
        /* The follower may just have been behind. */
        status = eraser->has_more_unused || eraser_lacks_use(own, &eraser->unused)
                     ? msy_feed_start(&eraser->feed, own->space, &from_start, NULL)
                     : MESHSYNC_E_END;
        eraser->is_searching = status == MESHSYNC_OK;
        eraser->feed.shows_erased = true;
    }
    if (eraser->is_searching && (status = eraser_read_log(own)) != MESHSYNC_OK) {
        msy_feed_fini(&eraser->feed);
        eraser->is_searching = false;
    }
    if (status == MESHSYNC_E_END) {
        eraser->search_at_ms =
            eraser_lacks_use(own, &eraser->unused) ? own->files->now_ms + ERASER_REST_MS : 0;
        eraser->unused.size = 0;
        eraser->has_more_unused = false;
    }
    return msy_files_ended(status);
}

/* ---- Marking the erased places ---- */

static meshsync_bytes eraser_key(meshsync_bytes collection, meshsync_bytes path,
                                 uint8_t key[ERASER_HASH_BYTES])
{
    const meshsync_bytes parts[] = {collection, msy_bytes("", 1), path};
    msy_hash(key, ERASER_HASH_BYTES, parts, 3);
    return msy_bytes(key, ERASER_HASH_BYTES);
}

/* Removes the checkouts of the erased places, and marks the places if the erasure is final. */
static meshsync_status eraser_mark(struct msy_files_space *own, struct msy_erased *erased,
                                   bool is_final)
{
    const struct msy_pathlog_change *change = erased->change;
    meshsync_status status = msy_node_check_path(own->files->node, NULL); /* For the checkouts. */
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes collection = change->collections[change->ops[i].collection];
        struct msy_pathlog_decoded op;
        uint8_t key[ERASER_HASH_BYTES];
        msy_pathlog_read(change, &change->ops[i], &op);
        status = msy_survivors_stamp(erased, &op, &own->eraser->stamp);
        status = status == MESHSYNC_OK && is_final
                     ? msy_files_row_put(own, MSY_ROW_ERASED, eraser_key(collection, op.path, key),
                                         msy_buf_bytes(&own->eraser->stamp))
                     : status;
        status =
            status == MESHSYNC_OK ? msy_content_pins_erase_path(own, collection, op.path) : status;
    }
    return status;
}

/* Removes checkouts once for each unfinished erasure. Their pins keep the contents, because a
 * revocation may still cancel the erasure. */
static meshsync_status eraser_hide(struct msy_files_space *own, struct msy_store_txn *txn)
{
    const meshsync_bytes name = msy_key_name("arrived");
    struct msy_erased erased = {.done = false};
    uint8_t newest[8];
    meshsync_status status = msy_files_row_get(own, MSY_ROW_ERASURE, name);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const uint64_t handled =
        status == MESHSYNC_OK && own->row.len == sizeof newest ? msy_get_be64(own->row.data) : 0;
    status = msy_erased_init(&erased, own->alloc, txn, msy_space_in(txn, own->space->number));
    msy_put_be64(newest, erased.next);
    while (status == MESHSYNC_OK && erased.next != handled &&
           (status = msy_erased_next(&erased)) == MESHSYNC_OK && !erased.done) {
        status = erased.change->authorized ? eraser_mark(own, &erased, false) : status;
    }
    msy_erased_fini(&erased);
    status = msy_files_ended(status);
    return status == MESHSYNC_OK && msy_get_be64(newest) != handled
               ? msy_files_row_put(own, MSY_ROW_ERASURE, name, msy_bytes(newest, sizeof newest))
               : status;
}

struct eraser_walk {
    uint8_t recorded[ERASER_ID_BYTES + 8]; /* The id of the last round, padded with zeros. */
    struct eraser_round round;
    uint64_t finished; /* Erasures that the replica has finished. */
    uint64_t handled;  /* Those of them up to the recorded one. */
    bool has_unfinished;
};

/* Marks the places of the finished erasures after the recorded one. */
static meshsync_status eraser_walk(struct msy_files_space *own, struct msy_store_txn *txn,
                                   struct eraser_walk *walk)
{
    struct msy_erased erased = {.done = false};
    meshsync_status status =
        msy_erased_init(&erased, own->alloc, txn, msy_space_in(txn, own->space->number));
    while (status == MESHSYNC_OK && (walk->handled == 0 || msy_store_has_excluded(txn)) &&
           (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        uint8_t id[ERASER_ID_BYTES];
        memcpy(id, erased.change->actor.id, MESHSYNC_ACTOR_ID_BYTES);
        msy_put_be64(id + MESHSYNC_ACTOR_ID_BYTES, erased.change->seq);
        walk->finished += erased.done;
        walk->handled +=
            walk->handled > 0 ? erased.done : memcmp(id, walk->recorded, sizeof id) == 0;
        if (walk->handled == 0 && walk->round.phase == ERASER_CHECK && erased.done) {
            walk->round.phase = ERASER_SWEEP;
            memcpy(walk->round.id, id, sizeof id);
        }
        if (!erased.change->authorized) {
            continue;
        }
        if (!erased.done && (walk->finished == 0 || msy_store_has_excluded(txn))) {
            walk->has_unfinished = true;
        } else if (walk->handled == 0) {
            status = eraser_mark(own, &erased, true);
        }
    }
    msy_erased_fini(&erased);
    return msy_files_ended(status);
}

/* Starts a round if the replica has finished erasures since the last one. Compaction and snapshots
 * keep erasures whole, so the log names every erased place. */
static meshsync_status eraser_find(struct msy_files_space *own, struct msy_store_txn *txn)
{
    struct eraser_walk walk = {.round = {.phase = ERASER_CHECK, .id_len = ERASER_ID_BYTES}};
    meshsync_status status = msy_files_row_get(own, MSY_ROW_ERASURE, msy_bytes(NULL, 0));
    if (status == MESHSYNC_E_NOT_FOUND) { /* The row must exist, so that its deletion is noticed. */
        msy_buf_reset(&own->row);
        status = msy_files_row_put(own, MSY_ROW_ERASURE, msy_bytes(NULL, 0), msy_bytes(NULL, 0));
    }
    if (status == MESHSYNC_OK && own->row.len > 0) {
        memcpy(walk.recorded, own->row.data, msy_files_min(own->row.len, sizeof walk.recorded));
    }
    status = status == MESHSYNC_OK ? eraser_walk(own, txn, &walk) : status;
    status = status == MESHSYNC_OK && walk.has_unfinished ? eraser_hide(own, txn) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_store_has_excluded(txn)) {
        if (walk.handled > 0 && walk.handled != msy_get_be64(walk.recorded + ERASER_ID_BYTES)) {
            own->erasure_at_ms = 0;
            return msy_files_row_delete(own, MSY_ROW_ERASURE, msy_bytes(NULL, 0));
        }
        msy_put_be64(walk.round.id + ERASER_ID_BYTES, walk.finished);
        walk.round.id_len = sizeof walk.round.id;
    }
    own->eraser->round = walk.round;
    own->erasure_at_ms = walk.has_unfinished ? own->files->now_ms + ERASER_POLL_MS : UINT64_MAX;
    if (walk.round.phase == ERASER_SWEEP) {
        msy_follower_committed(own); /* The index must be at least as new as the erasure. */
    }
    return MESHSYNC_OK;
}

/* ---- Sweeping ---- */

/* Finds out whether a use is at or below an erased place, and when the last one was replaced.
 * Sets the stamp to that of the erasure, if the use was replaced. */
static meshsync_status eraser_is_marked(struct msy_files_space *own,
                                        const struct msy_content_root *root, bool *is_marked,
                                        uint64_t *replaced_ms)
{
    struct msy_cstore_use *use = memset(&own->eraser->use, 0, sizeof *use);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_use_next(own->store, root, use)) == MESHSYNC_OK) {
        const meshsync_bytes path = use->place.path;
        *replaced_ms = use->replaced_ms > *replaced_ms ? use->replaced_ms : *replaced_ms;
        for (size_t len = 0, part = 1; len < path.len && part > 0 && status == MESHSYNC_OK;) {
            uint8_t key[ERASER_HASH_BYTES];
            part = msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
            len += part;
            status = msy_files_row_get(
                own, MSY_ROW_ERASED,
                eraser_key(use->place.collection, msy_bytes(path.data, len), key));
            *is_marked = *is_marked || status == MESHSYNC_OK;
            if (status == MESHSYNC_OK && own->eraser->stamp.len == 0 && use->replaced_ms != 0) {
                status = msy_buf_append(&own->eraser->stamp, own->row.data, own->row.len);
            }
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        }
    }
    return msy_files_ended(status);
}

/* Returns E_EXISTS if history or a tag still references the content, and E_BUSY if the tags must be
 * scanned first. */
static meshsync_status eraser_search(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_content_root *root)
{
    struct eraser_round *round = &own->eraser->round;
    struct msy_cstore_use *use = memset(&own->eraser->use, 0, sizeof *use);
    meshsync_status status = MESHSYNC_OK;
    bool is_tagged = false;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_use_next(own->store, root, use)) == MESHSYNC_OK) {
        own->eraser->work += ERASER_HISTORY_COST;
        status = msy_survivors_search(own->space, txn, use, msy_bytes(NULL, 0));
    }
    status = status == MESHSYNC_E_END ? msy_policy_is_tagged(own, root, &is_tagged) : status;
    if (status != MESHSYNC_OK || !is_tagged) {
        return status;
    }
    if (msy_tag_scan_is_waiting(own) || round->has_fresh_tags) {
        round->is_deferred = round->is_deferred || msy_tag_scan_is_waiting(own);
        return MESHSYNC_E_EXISTS;
    }
    status = msy_tag_scan_repeat(own);
    round->has_fresh_tags = status == MESHSYNC_OK;
    return status == MESHSYNC_OK ? MESHSYNC_E_BUSY : status;
}

static meshsync_status eraser_destroy(struct msy_files_space *own,
                                      const struct msy_content_root *root, uint64_t replaced_ms)
{
    uint8_t key[MSY_ROOT_BYTES];
    msy_leases_erased(own, root);
    meshsync_status status = msy_content_pins_erase(own, root);
    status = status == MESHSYNC_OK ? msy_cstore_erase(own->store, root, replaced_ms) : status;
    status = status == MESHSYNC_OK
                 ? msy_files_row_delete(own, MSY_ROW_SURVIVOR, msy_root_write(root, key))
                 : status;
    status = status == MESHSYNC_OK
                 ? msy_files_row_delete(own, MSY_ROW_EXCLUDED, msy_root_write(root, key))
                 : status;
    return status == MESHSYNC_OK ? msy_retention_drop_uses(own, root) : status;
}

meshsync_status msy_eraser_destroy(struct msy_files_space *own, const struct msy_content_root *root,
                                   uint64_t replaced_ms)
{
    (void)pthread_mutex_lock(&own->files->gate);
    meshsync_status status = msy_commit_gate_bar(own, root);
    status = status == MESHSYNC_OK ? eraser_destroy(own, root, replaced_ms) : status;
    (void)pthread_mutex_unlock(&own->files->gate);
    return status;
}

/* A content that was found in the cold tier may have been written after the erasure of its place,
 * in a change that has not arrived. The same bytes may also have been put elsewhere since.
 * Returns E_EXISTS until this node has caught up, and has the version that it had at the upload.
 * The first proves nothing about members that joined after its backup. */
static meshsync_status eraser_judge_found(struct msy_files_space *own,
                                          const struct msy_content_root *root)
{
    uint8_t bytes[MSY_ROOT_BYTES];
    meshsync_token version;
    const meshsync_bytes key = msy_root_write(root, bytes);
    meshsync_status status = msy_cstore_cold_version(own->store, root, &version);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_files_row_get(own, MSY_ROW_SPARED, key);
    if (status == MESHSYNC_OK && own->row.len > 0) {
        return status;
    }
    own->eraser->spared_at_ms = 0;
    status = status == MESHSYNC_E_NOT_FOUND
                 ? msy_files_row_put(own, MSY_ROW_SPARED, key, msy_bytes(NULL, 0))
                 : status;
    return status == MESHSYNC_OK ? MESHSYNC_E_EXISTS : status;
}

static bool eraser_can_judge(const struct msy_files_space *own, const struct msy_content_root *root,
                             enum msy_catch_up_stage stage, bool is_forced)
{
    if (stage == MSY_STAGE_HEARD_ALL) {
        return is_forced || msy_retention_has_upload_version(own, root);
    }
    return stage == MSY_STAGE_HEARD_SOME && is_forced &&
           msy_retention_has_upload_version(own, root);
}

meshsync_status msy_eraser_review_spared(struct msy_files_space *own, bool is_forced)
{
    struct msy_content_root root = {.size = 0};
    meshsync_status status = MESHSYNC_OK;
    uint64_t waiting = 0;
    bool repeats = false;
    const enum msy_catch_up_stage stage = msy_retention_catch_up(own);
    while (status == MESHSYNC_OK &&
           (status = msy_files_root_next(own, MSY_ROW_SPARED, &root)) == MESHSYNC_OK) {
        const bool was_ready = own->row.len > 0;
        meshsync_token version;
        uint8_t bytes[MSY_ROOT_BYTES];
        const meshsync_bytes key = msy_root_write(&root, bytes);
        if ((status = msy_cstore_cold_version(own->store, &root, &version)) != MESHSYNC_OK) {
            repeats = repeats || !was_ready;
            status = status == MESHSYNC_E_NOT_FOUND ? msy_files_row_delete(own, MSY_ROW_SPARED, key)
                                                    : status;
        } else if (!was_ready && eraser_can_judge(own, &root, stage, is_forced)) {
            repeats = true;
            status = msy_files_row_put(own, MSY_ROW_SPARED, key, msy_bytes("\1", 1));
        } else {
            waiting += !was_ready;
        }
    }
    own->eraser->spared_count = waiting;
    own->eraser->spared_at_ms =
        waiting > 0 ? own->files->now_ms + ERASER_POLL_MS + waiting : UINT64_MAX;
    return status == MESHSYNC_E_END && repeats ? msy_eraser_repeat(own) : msy_files_ended(status);
}

static meshsync_status eraser_review(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_cstore_info *info);

/* Gives the dependants of a base files of their own, which must not hold up commits at the gate.
 * Those that are erased too go first, so that they are not copied in vain. */
/* NOLINTNEXTLINE(misc-no-recursion): a lineage has at most 30 links. */
static meshsync_status eraser_free_base(struct msy_files_space *own, struct msy_store_txn *txn,
                                        const struct msy_content_root *root)
{
    struct msy_cstore_link link = {.is_verified = false};
    struct msy_cstore_info info;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_dependant_next(own->store, root, &link)) == MESHSYNC_OK) {
        status = msy_cstore_info(own->store, &link.target, &info);
        status = status == MESHSYNC_OK && !info.is_live ? eraser_review(own, txn, &info) : status;
    }
    return status == MESHSYNC_E_END ? msy_cstore_free_dependants(own->store, root) : status;
}

/* NOLINTNEXTLINE(misc-no-recursion): see eraser_free_base(). */
static meshsync_status eraser_review_unused(struct msy_files_space *own, struct msy_store_txn *txn,
                                            const struct msy_cstore_info *info)
{
    if ((info->disk_bytes == 0 && !info->has_extents && !info->is_needed) || info->is_found) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        info->is_needed && !info->is_patch ? eraser_free_base(own, txn, &info->root) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_cstore_remove(own->store, &info->root) : status;
}

/* NOLINTNEXTLINE(misc-no-recursion): see eraser_free_base(). */
static meshsync_status eraser_review(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_cstore_info *info)
{
    const struct msy_content_root *root = &info->root;
    /* A folder also adds stale files, so its adds protect nothing. It repeats a lost add. */
    uint64_t replaced_ms = info->is_tentative ? UINT64_MAX : 0;
    bool is_marked = false;
    if (!info->is_used) { /* Its reference may have been erased before it was indexed. */
        return eraser_review_unused(own, txn, info);
    }
    msy_buf_reset(&own->eraser->stamp);
    meshsync_status status = eraser_is_marked(own, root, &is_marked, &replaced_ms);
    /* Compaction also takes references from the history, so their absence alone proves nothing. */
    if (status != MESHSYNC_OK || !is_marked) {
        return status;
    }
    if (info->has_extents && (status = eraser_judge_found(own, root)) != MESHSYNC_OK) {
        return status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
    }
    status = info->is_live ? MESHSYNC_E_EXISTS : eraser_search(own, txn, root);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_EXISTS ? msy_survivors_note(own, txn, root, &own->eraser->use,
                                                                msy_buf_bytes(&own->eraser->stamp))
                                           : status;
    }
    status = info->is_needed ? eraser_free_base(own, txn, root) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_eraser_destroy(own, root, replaced_ms) : status;
}

static meshsync_status eraser_sweep(struct msy_files_space *own, struct msy_store_txn *txn)
{
    struct msy_eraser *eraser = own->eraser;
    struct msy_cstore_info info = {.root = eraser->round.position};
    for (eraser->work = 0; eraser->work < MSY_FILES_SLICE_ITEMS; eraser->work++) {
        meshsync_status status = msy_cstore_next(own->store, &info);
        status = status == MESHSYNC_OK && (!info.is_live || info.was_replaced)
                     ? eraser_review(own, txn, &info)
                     : status;
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
        }
        eraser->round.position = info.root;
    }
    return MESHSYNC_OK;
}

/* This process may be unable to reach a user's cache. meshsync_workcopy_erased_files() tells. */
static meshsync_status eraser_sweep_caches(struct msy_files_space *own)
{
    char name[MSY_FILES_NAME_BYTES];
    struct msy_ucache_sweep sweep = {.space = name};
    msy_files_space_name(NULL, own->space->id, name);
    const meshsync_status status = msy_ucache_count_erasures(own->space, &sweep.erasures);
    msy_ucache_sweep(&sweep, NULL, own->files->node->folder_fd);
    return status;
}

static meshsync_status eraser_unmark(struct msy_files_space *own)
{
    struct msy_eraser *eraser = own->eraser;
    struct msy_files_key key = {.len = 0};
    meshsync_status status = eraser_sweep_caches(own);
    status = status == MESHSYNC_OK ? msy_cstore_purge_request(own->store, true) : status;
    status = status == MESHSYNC_OK ? msy_cstore_sync(own->store, NULL) : status;
    if (status == MESHSYNC_OK && eraser->round.is_deferred) {
        eraser->round.phase = ERASER_CHECK;
        own->erasure_at_ms = 0;
        return MESHSYNC_E_BUSY;
    }
    while (status == MESHSYNC_OK &&
           (status = msy_files_row_next(own, MSY_ROW_ERASED, &key)) == MESHSYNC_OK) {
        status = msy_files_row_delete(own, MSY_ROW_ERASED, msy_bytes(key.bytes, key.len));
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    eraser->round.phase = ERASER_CHECK;
    status = msy_files_row_get(own, MSY_ROW_ERASURE, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK) { /* Otherwise the feed overflowed during this round. */
        status = msy_files_row_put(own, MSY_ROW_ERASURE, msy_bytes(NULL, 0),
                                   msy_bytes(eraser->round.id, eraser->round.id_len));
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status eraser_work(struct msy_files_space *own)
{
    const enum eraser_phase phase = own->eraser->round.phase;
    struct msy_store_txn *txn = NULL;
    if (phase >= ERASER_COMPACT) {
        return phase == ERASER_COMPACT ? msy_cstore_compact(own->store, true) : eraser_unmark(own);
    }
    meshsync_status status = msy_node_begin_read(own->files->node, &txn, NULL);
    if (status == MESHSYNC_OK) {
        status = phase == ERASER_CHECK ? eraser_find(own, txn) : eraser_sweep(own, txn);
        msy_node_end_read(txn);
    }
    return status;
}

meshsync_status msy_eraser_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_eraser *eraser = own->eraser;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_follower_is_idle(own)) {
        return MESHSYNC_OK;
    }
    if (eraser->round.phase == ERASER_CHECK && own->files->now_ms >= eraser->spared_at_ms &&
        (status = msy_eraser_review_spared(own, false)) != MESHSYNC_OK) {
        return status;
    }
    *due_ms = msy_files_min(*due_ms, eraser->spared_at_ms);
    if (eraser->unused.size != 0) {
        if (own->files->now_ms >= eraser->search_at_ms || own->erasure_at_ms == 0) {
            *due_ms = 0;
            return eraser_search_log(own);
        }
        *due_ms = msy_files_min(*due_ms, eraser->search_at_ms);
    }
    if (eraser->round.phase != ERASER_CHECK || own->files->now_ms >= own->erasure_at_ms) {
        status = eraser_work(own);
    }
    if (status == MESHSYNC_E_END) {
        eraser->round.phase = (enum eraser_phase)(eraser->round.phase + 1);
    }
    *due_ms = msy_eraser_is_idle(own) ? msy_files_min(*due_ms, own->erasure_at_ms) : 0;
    return msy_files_ended(status);
}
