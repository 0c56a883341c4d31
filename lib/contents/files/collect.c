/* SPDX-License-Identifier: Apache-2.0 */
/* Reviews contents: the noted ones at once, and all of them in an hourly pass. */
#include "files/collect.h"

#include "content_store/cold_index.h"
#include "content_store/deleted.h"
#include "content_store/links.h"
#include "files/collect_retention.h"
#include "files/files.h"
#include "files/follower.h"
#include "files/policy.h"
#include "files/tag_scan.h"

enum {
    COLLECT_PASS_MS = 3600 * 1000,
    COLLECT_FIRST_PASS_MS = 10 * 1000, /* Spares short commands the pass. */
    COLLECT_TRIM_MS = 60 * 1000,       /* Other programs may fill the disk meanwhile. */
    COLLECT_SETTLE_MS = 5000,          /* How long an add to a full store waits for reviews. */
    COLLECT_SPLIT_MS = 500,            /* Until a content that was in use is tried again. */
    COLLECT_PAUSE_MS = 10,             /* Between the slices of a pass. */
    COLLECT_VERIFIED_MS = 3600 * 1000, /* A peer that needs more copies asks again and again. */
    COLLECT_SLICE_BYTES = 16 << 20     /* More than this is copied on a thread of its own. */
};

struct msy_collector {
    struct msy_files_space *own;
    uint64_t pass_at_ms, trim_at_ms;
    struct msy_content_root passed, noted; /* Positions among all contents, and the noted ones. */
    uint64_t secured_bytes;                /* Read for hand-overs since the last step. */
    bool has_warned;
    bool is_patching;  /* The store has work left that need not wait. */
    uint32_t policies; /* A checksum of the history policies. */

    bool is_copying;
    pthread_t thread;
    struct msy_content_root copied;
    meshsync_status copy_status;
    atomic_bool has_copied, is_closing;
};

struct collect_slice {
    struct msy_files_space *own;
    struct msy_store_txn *txn;
    uint64_t flags;
    msy_collect_destroy_fn destroy; /* Set only in a clean. */
    bool is_paused; /* The state or a tag is incomplete, so a replaced content may be needed. */
    bool has_stage;
    enum msy_catch_up_stage stage;
    uint64_t count, copied_bytes, removed_count, removed_bytes;
};

meshsync_status msy_collect_open(struct msy_files_space *own)
{
    own->collector = msy_new(own->alloc, sizeof *own->collector);
    if (own->collector == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    own->collector->own = own;
    own->collector->pass_at_ms = own->files->now_ms + COLLECT_FIRST_PASS_MS;
    own->collector->trim_at_ms = own->collector->pass_at_ms;
    own->review_due = true;
    own->policies_due = true;
    const meshsync_status status = msy_files_row_get(own, MSY_ROW_POLICIES, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK && own->row.len == 4) {
        own->collector->policies = msy_get_be32(own->row.data);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

void msy_collect_close(struct msy_files_space *own)
{
    if (own->collector != NULL && own->collector->is_copying) {
        atomic_store(&own->collector->is_closing, true);
        (void)pthread_join(own->collector->thread, NULL);
    }
    msy_free(own->alloc, own->collector, sizeof *own->collector);
}

/* ---- Copying users' files into the store ---- */

static meshsync_status collect_copy_progress(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    struct msy_collector *collector = user;
    (void)done_bytes;
    (void)total_bytes;
    return atomic_load(&collector->is_closing) ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

static void *collect_copy_main(void *user)
{
    struct msy_collector *collector = user;
    const struct msy_cstore_progress progress = {.report = collect_copy_progress,
                                                 .user = collector};
    collector->copy_status =
        msy_cstore_copy_in(collector->own->store, &collector->copied, &progress, NULL);
    atomic_store(&collector->has_copied, true);
    msy_files_wake_space(collector->own);
    return NULL;
}

/* A copy that failed is tried again by the next pass, and must not hold up this one. */
static void collect_report_copy(struct msy_files_space *own, meshsync_status status)
{
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        return;
    }
    own->copy_failure = status;
    if (!own->collector->has_warned) {
        meshsync_error error;
        (void)msy_fail(&error, status,
                       "cannot keep a copy of a tagged or retained file, so editing it "
                       "in its folder loses that version here: %s",
                       meshsync_strerror(status));
        msy_files_notice(own->files->node, own->space->number, status, error.message);
        own->collector->has_warned = true;
    }
}

static meshsync_status collect_finish_copy(struct msy_files_space *own)
{
    struct msy_collector *collector = own->collector;
    uint8_t key[MSY_ROOT_BYTES];
    if (!atomic_exchange(&collector->has_copied, false)) {
        return MESHSYNC_OK;
    }
    (void)pthread_join(collector->thread, NULL);
    collector->is_copying = false;
    own->review_due = true;
    own->files->has_news = true;
    collect_report_copy(own, collector->copy_status);
    return collector->copy_status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_files_row_delete(own, MSY_ROW_REVIEW, msy_root_write(&collector->copied, key));
}

/* Returns E_BUSY if the copy is not finished yet. */
static meshsync_status collect_copy(struct collect_slice *slice,
                                    const struct msy_content_root *root)
{
    struct msy_files_space *own = slice->own;
    struct msy_collector *collector = own->collector;
    if (root->size > COLLECT_SLICE_BYTES && own->files->node->simulation == NULL) {
        if (!collector->is_copying) {
            collector->copied = *root;
            collector->is_copying =
                msy_thread_start(&collector->thread, "meshsync-copy", false, collect_copy_main,
                                 collector, NULL) == MESHSYNC_OK;
        }
        return collector->is_copying ? MESHSYNC_E_BUSY : MESHSYNC_E_RESOURCE;
    }
    slice->copied_bytes += root->size;
    collect_report_copy(own, msy_cstore_copy_in(own->store, root, NULL, NULL));
    return MESHSYNC_OK;
}

bool msy_collect_secure(struct msy_files_space *own, const struct msy_cstore_info *info)
{
    const struct msy_content_root *root = &info->root;
    if (info->is_stored && (info->flags & MSY_CSTORE_VERIFIED) != 0 &&
        (info->flags & MSY_CSTORE_OWN_COPY) != 0 &&
        msy_retention_now(own) - info->touched_ms < COLLECT_VERIFIED_MS) {
        uint8_t last; /* The file may have been deleted or truncated since. */
        return msy_cstore_read_raw(own->store, root, root->size - 1, &last, 1) == MESHSYNC_OK;
    }
    if (msy_cstore_set_flags(own->store, root, MSY_CSTORE_OWN_COPY | MSY_CSTORE_VERIFY,
                             MSY_CSTORE_VERIFIED) != MESHSYNC_OK) {
        return false;
    }
    if (own->collector->secured_bytes + root->size <= COLLECT_SLICE_BYTES) {
        own->collector->secured_bytes += root->size;
        return msy_cstore_copy_in(own->store, root, NULL, NULL) == MESHSYNC_OK;
    }
    (void)msy_policy_list_review(own, root); /* Otherwise the next pass finds it. */
    return false;
}

/* Returns E_NOT_FOUND unless only one collection uses the content, and it has a folder here. */
static meshsync_status collect_find_folder(struct msy_files_space *own,
                                           const struct msy_content_root *root)
{
    uint8_t bytes[MESHSYNC_NAME_BYTES_MAX];
    struct msy_cstore_use use = {.replaced_ms = 0};
    meshsync_bytes name = {bytes, 0};
    meshsync_status status;
    while ((status = msy_cstore_use_next(own->store, root, &use)) == MESHSYNC_OK) {
        if (use.place.collection.len > MESHSYNC_NAME_BYTES_MAX ||
            (name.len > 0 && !msy_bytes_equal(name, use.place.collection))) {
            return MESHSYNC_E_NOT_FOUND;
        }
        name.len = use.place.collection.len;
        memcpy(bytes, use.place.collection.data, name.len);
    }
    return status == MESHSYNC_E_END ? msy_files_find_folder(own, name) : status;
}

/* True if the store's bytes have taken the place of a file in .meshsync/old. */
static bool collect_is_old_version(const struct msy_cstore_info *info)
{
    return info->is_old && info->disk_bytes > 0 && (info->is_split || !info->has_copies);
}

meshsync_status msy_collect_untagged(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    enum msy_retention retention = MSY_RETAIN_COPY;
    bool is_unreconciled = false;
    meshsync_status status = collect_find_folder(own, root);
    status = status == MESHSYNC_OK ? msy_cstore_check_copies(own->store, root) : status;
    status = status == MESHSYNC_OK ? msy_cstore_info(own->store, root, &info) : status;
    if (status == MESHSYNC_OK) {
        status =
            msy_history_unreconciled(txn, msy_space_in(txn, own->space->number), &is_unreconciled);
    }
    /* A verified copy was promised to a peer. */
    if (status != MESHSYNC_OK || is_unreconciled ||
        (info.flags & (MSY_CSTORE_VERIFY | MSY_CSTORE_VERIFIED)) != 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    own->collector->pass_at_ms =
        msy_files_min(own->collector->pass_at_ms, own->files->now_ms); /* Compacts the packs. */
    if (info.is_live) {
        status = msy_cstore_set_flags(own->store, root, 0, MSY_CSTORE_OWN_COPY);
        return status == MESHSYNC_OK && info.has_copies
                   ? msy_cstore_drop_duplicate(own->store, root)
                   : status;
    }
    status = msy_retention_decide(own, txn, &info, MESHSYNC_CONTENT_DROP_REPLACED, &retention);
    return status == MESHSYNC_OK && retention == MSY_RETAIN_NOT && !collect_is_old_version(&info)
               ? msy_cstore_remove(own->store, root)
               : status;
}

/* ---- Reviewing ---- */

/* A member behind a hub or a relay may never report, and must not delay an erasure forever. Only a
 * clean removes a content that was found. */
static bool collect_may_remove_cold(struct collect_slice *slice, const struct msy_cstore_info *info)
{
    struct msy_cstore_totals totals;
    if (!slice->has_stage) {
        slice->stage = msy_retention_catch_up(slice->own);
        slice->has_stage = true;
    }
    return slice->stage == MSY_STAGE_HEARD_ALL ||
           (slice->stage == MSY_STAGE_HEARD_SOME && info->is_found &&
            msy_cstore_totals(slice->own->store, &totals) == MESHSYNC_OK &&
            totals.cold.erasing_purge > 0 &&
            msy_retention_has_upload_version(slice->own, &info->root));
}

static meshsync_status collect_remove(struct collect_slice *slice,
                                      const struct msy_cstore_info *before)
{
    struct msy_files_space *own = slice->own;
    struct msy_cstore_info info;
    bool is_tagged = false;
    if (before->has_extents && !collect_may_remove_cold(slice, before)) {
        return MESHSYNC_OK;
    }
    /* A rebuilt index has taken it for an added file, which backups and cold tiers would copy. */
    if (before->is_patch && before->is_needed) {
        return msy_cstore_set_flags(own->store, &before->root, 0, MSY_CSTORE_KEEP);
    }
    /* A recovered content delays erasures, so a folder that has only read it must not keep it. */
    const bool must_destroy = before->is_found && before->is_tentative && !before->is_held;
    meshsync_status status = must_destroy && slice->destroy != NULL
                                 ? slice->destroy(own, &before->root, UINT64_MAX)
                                 : msy_cstore_remove(own->store, &before->root);
    status = status == MESHSYNC_OK ? msy_cstore_info(own->store, &before->root, &info) : status;
    if (status != MESHSYNC_OK || info.disk_bytes > 0 || info.has_extents) {
        return status;
    }
    if (before->disk_bytes > 0 || before->has_extents) { /* Its uses expire at a later review. */
        slice->removed_count++;
        slice->removed_bytes += before->present_bytes;
        return MESHSYNC_OK;
    }
    if (info.is_live || info.is_held || info.has_copies || info.is_complete || info.is_needed) {
        return MESHSYNC_OK;
    }
    status = msy_policy_is_tagged(own, &info.root, &is_tagged);
    return status == MESHSYNC_OK && !is_tagged ? msy_retention_drop_uses(own, &info.root) : status;
}

/* Reads the first absent chunks, so that the store reinstates those that it dropped after a
 * temporary read error. Returns true if the content has gained any. */
static bool collect_salvage(struct collect_slice *slice, const struct msy_content_root *root)
{
    struct msy_cstore *store = slice->own->store;
    struct msy_cstore_reader *reader = NULL;
    bool has_gained = false;
    meshsync_status status = msy_cstore_reader_new(store, root, &reader);
    while (status == MESHSYNC_OK && slice->copied_bytes < COLLECT_SLICE_BYTES) {
        msy_cstore_reader_await(reader, NULL);
        struct msy_cstore_range range = {0, 0};
        uint8_t byte;
        size_t got = 0;
        const uint64_t gap =
            msy_cstore_present(store, root, 0, &range) == MESHSYNC_OK && range.first == 0
                ? range.end
                : 0;
        status = gap < root->size ? msy_cstore_read(reader, gap, &byte, 1, &got) : MESHSYNC_E_END;
        slice->copied_bytes += got * MSY_CHUNK_BYTES_MAX;
        has_gained = has_gained || got > 0;
    }
    msy_cstore_reader_free(reader);
    return has_gained;
}

/* Returns E_BUSY if the content must be reviewed again. */
static meshsync_status collect_review(struct collect_slice *slice,
                                      const struct msy_cstore_info *info)
{
    struct msy_cstore *store = slice->own->store;
    enum msy_retention retention;
    meshsync_status status =
        msy_retention_decide(slice->own, slice->txn, info, slice->flags, &retention);
    slice->count++;
    if (retention == MSY_RETAIN_NOT && collect_is_old_version(info)) {
        retention = MSY_RETAIN_IF_ROOM;
    }
    if (!info->is_complete && info->touched_ms != 0 && collect_salvage(slice, &info->root)) {
        msy_transfer_gained(slice->own->files->transfer, slice->own->space->number);
        slice->own->review_due = true;
        return MESHSYNC_E_BUSY;
    }
    if (status == MESHSYNC_OK && info->has_copies &&
        (!info->is_complete || retention == MSY_RETAIN_NOT)) {
        status = msy_cstore_check_copies(store, &info->root);
    }
    if (status == MESHSYNC_OK && info->is_cold && info->disk_bytes > 0 &&
        (slice->flags & MESHSYNC_CONTENT_DROP_CACHE) != 0) {
        status = msy_cstore_cold_evict(store, &info->root);
    }
    if (status != MESHSYNC_OK || retention == MSY_RETAIN_ANYWHERE) {
        return status;
    }
    if (retention == MSY_RETAIN_COPY && !info->is_complete && !info->is_queued) {
        return msy_policy_apply(slice->own, &info->root); /* Fetches it again if it is tagged. */
    }
    if (retention == MSY_RETAIN_COPY) {
        if ((info->flags & MSY_CSTORE_EXPENDABLE) != 0) {
            status = msy_cstore_set_flags(store, &info->root, 0, MSY_CSTORE_EXPENDABLE);
        }
        return status == MESHSYNC_OK && (info->is_stored ? (info->flags & MSY_CSTORE_VERIFY) != 0
                                                         : info->has_copies && !info->is_secured)
                   ? collect_copy(slice, &info->root)
                   : status;
    }
    if (slice->is_paused && (info->flags & MSY_CSTORE_KEEP) != 0) {
        return MESHSYNC_E_BUSY;
    }
    return retention == MSY_RETAIN_IF_ROOM ? msy_cstore_demote(store, &info->root)
                                           : collect_remove(slice, info);
}

/* A base that was due for removal has had to stay for its dependant, and need not wait for the next
 * pass once that has gone. */
static meshsync_status collect_review_lineage(struct collect_slice *slice,
                                              const struct msy_cstore_info *newest)
{
    struct msy_cstore *store = slice->own->store;
    struct msy_cstore_info info = *newest;
    struct msy_cstore_link link;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i <= MSY_PATCH_CHAIN_MAX && status == MESHSYNC_OK; i++) {
        const uint64_t removed_count = slice->removed_count;
        const bool has_base =
            info.is_split && msy_cstore_own_link(store, &info.root, &link) == MESHSYNC_OK;
        status = collect_review(slice, &info);
        if (status != MESHSYNC_OK || !has_base || slice->removed_count == removed_count) {
            return status == MESHSYNC_E_BUSY && i > 0 ? MESHSYNC_OK : status;
        }
        status = msy_cstore_info(store, &link.base, &info);
    }
    return status;
}

static meshsync_status collect_begin(struct collect_slice *slice)
{
    struct msy_files_space *own = slice->own;
    meshsync_status status = msy_node_begin_read(own->files->node, &slice->txn, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_history_unreconciled(slice->txn, msy_space_in(slice->txn, own->space->number),
                                          &slice->is_paused);
    }
    slice->is_paused = slice->is_paused || msy_tag_scan_is_waiting(own);
    return status;
}

static void collect_end(const struct collect_slice *slice)
{
    if (slice->txn != NULL) {
        msy_node_end_read(slice->txn);
    }
}

static bool collect_has_time(const struct collect_slice *slice)
{
    return slice->count < MSY_FILES_SLICE_ITEMS && slice->copied_bytes < COLLECT_SLICE_BYTES;
}

/* Reviews the contents after `position`, and then compacts. Returns E_END when both are done. */
static meshsync_status collect_pass(struct collect_slice *slice, struct msy_content_root *position,
                                    bool compacts_all)
{
    struct msy_cstore_info info = {.root = *position};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && collect_has_time(slice) &&
           (status = msy_cstore_next(slice->own->store, &info)) == MESHSYNC_OK) {
        *position = info.root;
        status = collect_review_lineage(slice, &info);
        status = status == MESHSYNC_E_BUSY ? msy_policy_list_review(slice->own, position) : status;
    }
    return status == MESHSYNC_E_END ? msy_cstore_compact(slice->own->store, compacts_all) : status;
}

static meshsync_status collect_noted(struct collect_slice *slice)
{
    struct msy_files_space *own = slice->own;
    struct msy_content_root *root = &own->collector->noted;
    meshsync_status status = MESHSYNC_OK;
    own->review_due = own->review_due && root->size != 0;
    while (status == MESHSYNC_OK && collect_has_time(slice) &&
           (status = msy_files_root_next(own, MSY_ROW_REVIEW, root)) == MESHSYNC_OK) {
        struct msy_cstore_info info;
        uint8_t key[MSY_ROOT_BYTES];
        status = msy_cstore_info(own->store, root, &info);
        status = status == MESHSYNC_OK ? collect_review_lineage(slice, &info) : status;
        status = status == MESHSYNC_OK
                     ? msy_files_row_delete(own, MSY_ROW_REVIEW, msy_root_write(root, key))
                     : status;
        status = status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_E_END) {
        memset(root, 0, sizeof *root);
    }
    own->files->has_news = true;
    return msy_files_ended(status);
}

/* Starts a pass if the retention periods have changed, before eviction can act on the old ones. */
static meshsync_status collect_check_policies(const struct collect_slice *slice)
{
    struct msy_files_space *own = slice->own;
    struct msy_collector *collector = own->collector;
    struct msy_policy policy = {.history_ms = own->files->node->options.history_ms};
    meshsync_status status = MESHSYNC_OK;
    uint32_t sum = 0;
    uint32_t collection;
    uint8_t bytes[8];
    while (status == MESHSYNC_OK) {
        msy_put_be64(bytes, policy.history_ms);
        sum = msy_crc32c(msy_crc32c(sum, policy.name, strlen(policy.name)), bytes, sizeof bytes);
        status = msy_policy_next_history(slice->txn, msy_space_in(slice->txn, own->space->number),
                                         &policy, &collection);
    }
    own->policies_due = status != MESHSYNC_E_END;
    if (status == MESHSYNC_E_END && sum != collector->policies) {
        collector->policies = sum;
        collector->pass_at_ms = 0;
        memset(&collector->passed, 0, sizeof collector->passed);
    }
    return msy_files_ended(status);
}

static meshsync_status collect_work(struct collect_slice *slice)
{
    struct msy_files_space *own = slice->own;
    struct msy_collector *collector = own->collector;
    uint8_t policies[4];
    meshsync_status status = own->policies_due ? collect_check_policies(slice) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? collect_noted(slice) : status;
    if (status != MESHSYNC_OK || own->files->now_ms < collector->pass_at_ms) {
        return status;
    }
    status = collect_pass(slice, &collector->passed, false);
    collector->pass_at_ms =
        own->files->now_ms + (status == MESHSYNC_E_END ? COLLECT_PASS_MS : COLLECT_PAUSE_MS);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    memset(&collector->passed, 0, sizeof collector->passed);
    collector->has_warned = false;
    msy_tag_scan_settle(own);
    msy_put_be32(policies, collector->policies);
    return msy_files_row_put(own, MSY_ROW_POLICIES, msy_bytes(NULL, 0),
                             msy_bytes(policies, sizeof policies));
}

static uint64_t collect_due_ms(const struct msy_files_space *own)
{
    const struct msy_collector *collector = own->collector;
    return own->review_due || own->policies_due || collector->noted.size != 0
               ? 0
               : collector->pass_at_ms;
}

bool msy_collect_is_idle(const struct msy_files_space *own)
{
    return own->outcomes[MSY_FILES_COLLECT].status != MESHSYNC_OK ||
           (collect_due_ms(own) != 0 && !own->collector->is_copying);
}

static meshsync_status collect_split(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_content_root finished;
    meshsync_status status = msy_cstore_patch_step(own->store, &finished);
    if (own->collector->is_patching && status != MESHSYNC_OK) {
        own->files->has_news = true;
    }
    own->collector->is_patching = status == MESHSYNC_OK;
    status = status == MESHSYNC_E_END ? msy_cstore_split(own->store, &finished) : status;
    if (finished.size > 0 && msy_folder_hooks.completed != NULL) {
        msy_folder_hooks.completed(own->space, &finished);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_BUSY) {
        return msy_files_ended(status);
    }
    *due_ms =
        status == MESHSYNC_OK ? 0 : msy_files_min(*due_ms, own->files->now_ms + COLLECT_SPLIT_MS);
    return MESHSYNC_OK;
}

/* Lists the deleted files whose minimum stay has ended, so that they can be evicted. */
static meshsync_status collect_end_stays(struct msy_files_space *own, uint64_t *due_ms)
{
    meshsync_status status = MESHSYNC_OK;
    uint64_t wait_ms = 0;
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK && wait_ms == 0; i++) {
        struct msy_content_root root;
        status = msy_cstore_deletion_take(own->store, &root, &wait_ms);
        status = status == MESHSYNC_OK && wait_ms == 0 ? msy_policy_note(own, &root) : status;
    }
    *due_ms = msy_files_min(*due_ms, own->files->now_ms + wait_ms);
    return status;
}

void msy_files_marked(meshsync_space *space)
{
    msy_files_wake(space->node->files);
}

meshsync_status msy_collect_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_collector *collector = own->collector;
    meshsync_status status = collect_finish_copy(own);
    collector->secured_bytes = 0;
    if (status != MESHSYNC_OK || !msy_follower_is_idle(own)) {
        return status;
    }
    if (own->files->now_ms >= collector->trim_at_ms) {
        /* Whole seconds let the spaces of a hub share their steps. */
        collector->trim_at_ms = own->files->now_ms / 1000 * 1000 + COLLECT_TRIM_MS;
        own->review_due = true; /* Those that a pause has left. */
        status = msy_cstore_trim(own->store);
        status = status == MESHSYNC_E_STORE_FULL ? MESHSYNC_OK : status; /* The rest must stay. */
    }
    status = status == MESHSYNC_OK ? collect_end_stays(own, due_ms) : status;
    if (status == MESHSYNC_OK && own->files->now_ms >= collect_due_ms(own)) {
        struct collect_slice slice = {.own = own};
        status = collect_begin(&slice);
        status = status == MESHSYNC_OK ? collect_work(&slice) : status;
        collect_end(&slice);
    }
    *due_ms = msy_files_min(*due_ms, msy_files_min(collect_due_ms(own), collector->trim_at_ms));
    return status == MESHSYNC_OK ? collect_split(own, due_ms) : status;
}

void msy_collect_settle(struct msy_files_space *own)
{
    msy_files_take_turn(own->files);
    const uint64_t deadline_ms = own->files->now_ms + COLLECT_SETTLE_MS;
    meshsync_status status =
        own->is_attached ? msy_follower_catch_up(own, deadline_ms) : MESHSYNC_E_CANCELLED;
    while (status == MESHSYNC_OK && collect_due_ms(own) == 0) {
        status = msy_files_await(own, deadline_ms);
    }
    msy_files_end_turn(own->files);
}

meshsync_status msy_collect_await_patches(struct msy_files_space *own, uint64_t deadline_ms)
{
    const struct msy_files_outcome *last = &own->outcomes[MSY_FILES_COLLECT];
    meshsync_status status = msy_follower_await(own, deadline_ms);
    own->collector->is_patching = true; /* Until the next step knows better. */
    msy_files_wake_space(own);
    while (status == MESHSYNC_OK && own->collector->is_patching && last->status == MESHSYNC_OK) {
        status = msy_files_await(own, deadline_ms);
    }
    return status;
}

meshsync_status msy_collect_clean(struct msy_files_space *own, uint64_t flags,
                                  msy_collect_destroy_fn destroy, struct msy_files_state *state)
{
    struct collect_slice slice = {.own = own, .flags = flags, .destroy = destroy};
    own->copy_failure = state->position.size == 0 ? MESHSYNC_OK : own->copy_failure;
    meshsync_status status = collect_begin(&slice);
    status = status == MESHSYNC_OK ? collect_pass(&slice, &state->position, true) : status;
    collect_end(&slice);
    state->done_count = slice.removed_count;
    state->done_bytes = slice.removed_bytes;
    state->is_done = status == MESHSYNC_E_END;
    return msy_files_ended(status);
}
