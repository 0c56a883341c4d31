/* SPDX-License-Identifier: Apache-2.0 */
/* Scans tags for references. A round goes through the phases CHECK, SCAN and SWEEP, in order. */
#include "files/tag_scan.h"

#include "files/collect.h"
#include "files/follower.h"
#include "files/policy.h"
#include "files/references.h"
#include "files/worker.h"

/* When to look again at a tag that is being fetched, and at one that is unreadable otherwise. */
enum { TAG_SCAN_BUSY_MS = 200, TAG_SCAN_RETRY_MS = 10000 };
/* A draft is abandoned after this time without a request or a copy. Peers get less. */
enum { TAG_SCAN_DRAFT_MS = 15 * 60 * 1000 };
enum { TAG_SCAN_GENERATION_BYTES = 8 };
/* With more new tags than this, a round looks at all tags. */
enum { TAG_SCAN_NEW_MAX = 64 };
enum { TAG_SCAN_KEY_BYTES = MSY_TAG_ID_BYTES + MESHSYNC_NAME_BYTES_MAX + 1 };
/* While another tag relies on a tag that is not scanned yet, its row is one byte: `is_repeat`. */
enum { TAG_SCAN_OWED_BYTES = 1 };

/* Under this key, MSY_ROW_GENERATION has a stamp, and then the names of the tags that were still to
 * be scanned, each with a zero. An earlier release that has done any work outdates the stamp. */
#define TAG_SCAN_PENDING msy_key_name("pending")
enum { TAG_SCAN_STAMP_BYTES = TAG_SCAN_GENERATION_BYTES + 1 + MESHSYNC_CURSOR_BYTES_MAX };
enum { TAG_SCAN_PENDING_BYTES = 512 }; /* With more names, the opening looks at all tags. */

/* Under this key, it has the be64 number of deletions that no round has checked. */
#define TAG_SCAN_DELETED msy_key_name("deleted")

/* This row exists while a draft has made marks that no tag may need. */
#define TAG_SCAN_DRAFT msy_key_name("draft")

enum tag_scan_phase { TAG_SCAN_IDLE, TAG_SCAN_CHECK, TAG_SCAN_SCAN, TAG_SCAN_SWEEP };

struct msy_tag_scan {
    enum tag_scan_phase phase;
    bool has_changed, is_waiting, must_sweep;
    bool is_unsaved;            /* A round has looked at a tag since the last stamp. */
    bool is_repeat;             /* An earlier generation has recorded the uses of this tag. */
    uint64_t deleted, deferred; /* Unchecked deletions, and how many of them are stored. */
    uint64_t retry_at_ms;
    uint64_t draft_until_ms; /* 0 without a draft. */
    uint32_t busy_count;     /* Each tag that is being fetched delays the next round by 1 ms. */
    uint8_t generation[TAG_SCAN_GENERATION_BYTES];
    struct msy_files_key checked;
    char finished[MESHSYNC_NAME_BYTES_MAX + 1]; /* The last tag that this round has passed. */
    bool is_partial;                            /* This round looks only at the new tags. */
    uint32_t new_count;
    char new_names[TAG_SCAN_NEW_MAX][MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t key[TAG_SCAN_KEY_BYTES]; /* Of the tag to which `scan` belongs. */
    struct msy_reference_difference scan;
    struct msy_content_root swept;
};

static size_t tag_scan_stamp(const struct msy_tag_scan *tags, const meshsync_cursor *cursor,
                             uint8_t stamp[TAG_SCAN_STAMP_BYTES])
{
    memcpy(stamp, tags->generation, TAG_SCAN_GENERATION_BYTES);
    stamp[TAG_SCAN_GENERATION_BYTES] = (uint8_t)cursor->len;
    memcpy(stamp + TAG_SCAN_GENERATION_BYTES + 1, cursor->bytes, cursor->len);
    return TAG_SCAN_GENERATION_BYTES + 1 + cursor->len;
}

/* True if new_names has all the work that is left. */
static bool tag_scan_knows_rest(const struct msy_tag_scan *tags)
{
    return !tags->has_changed && !tags->must_sweep && tags->retry_at_ms == UINT64_MAX &&
           (tags->phase == TAG_SCAN_IDLE || tags->is_partial);
}

meshsync_status msy_tag_scan_remember(struct msy_files_space *own, const meshsync_cursor *cursor)
{
    struct msy_tag_scan *tags = own->tags;
    uint8_t value[TAG_SCAN_PENDING_BYTES];
    size_t len = cursor != NULL && tags != NULL && tag_scan_knows_rest(tags) &&
                         tags->deleted == tags->deferred
                     ? tag_scan_stamp(tags, cursor, value)
                     : 0;
    for (uint32_t i = 0; len > 0 && i < tags->new_count; i++) {
        const size_t more = strlen(tags->new_names[i]) + 1;
        len = len + more <= sizeof value ? len + more : 0;
        if (len > 0) {
            memcpy(value + len - more, tags->new_names[i], more);
        }
    }
    if (len == 0) {
        return msy_files_row_delete(own, MSY_ROW_GENERATION, TAG_SCAN_PENDING);
    }
    tags->is_unsaved = false;
    return msy_files_row_put(own, MSY_ROW_GENERATION, TAG_SCAN_PENDING, msy_bytes(value, len));
}

/* Takes the pending tags from own->row. Returns false if the row is outdated. */
static bool tag_scan_resume(struct msy_files_space *own)
{
    struct msy_tag_scan *tags = own->tags;
    uint8_t stamp[TAG_SCAN_STAMP_BYTES];
    size_t at = tag_scan_stamp(tags, msy_follower_position(own), stamp);
    if (own->row.len < at || memcmp(own->row.data, stamp, at) != 0) {
        return false;
    }
    while (at < own->row.len && tags->new_count < TAG_SCAN_NEW_MAX) {
        const size_t len = strnlen((const char *)own->row.data + at, own->row.len - at);
        if (len > MESHSYNC_NAME_BYTES_MAX) {
            return false;
        }
        memcpy(tags->new_names[tags->new_count++], own->row.data + at, len);
        at += len + 1;
    }
    return at == own->row.len;
}

meshsync_status msy_tag_scan_open(struct msy_files_space *own)
{
    struct msy_tag_scan *tags = (struct msy_tag_scan *)msy_new(own->alloc, sizeof *tags);
    if (tags == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    own->tags = tags;
    msy_paths_init(&tags->scan.paths, own->alloc);
    tags->retry_at_ms = UINT64_MAX;
    meshsync_status status = msy_files_row_get(own, MSY_ROW_GENERATION, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK && own->row.len > sizeof tags->generation) {
        memcpy(tags->generation, own->row.data, sizeof tags->generation);
        tags->must_sweep = own->row.data[sizeof tags->generation] != 0;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_files_row_get(own, MSY_ROW_GENERATION, TAG_SCAN_DELETED);
    }
    if (status == MESHSYNC_OK && own->row.len == sizeof tags->deleted) {
        tags->deleted = tags->deferred = msy_get_be64(own->row.data);
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_files_row_get(own, MSY_ROW_GENERATION, TAG_SCAN_PENDING);
    }
    tags->has_changed = status != MESHSYNC_OK || tags->must_sweep || !tag_scan_resume(own);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_files_row_get(own, MSY_ROW_GENERATION, TAG_SCAN_DRAFT);
        tags->draft_until_ms = status == MESHSYNC_OK ? 1 : 0; /* The first step ends it. */
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

void msy_tag_scan_close(struct msy_files_space *own)
{
    if (own->tags != NULL) {
        msy_paths_fini(&own->tags->scan.paths);
    }
    msy_free(own->alloc, own->tags, sizeof *own->tags);
}

static meshsync_status tag_scan_save(struct msy_files_space *own, bool must_sweep)
{
    uint8_t value[TAG_SCAN_GENERATION_BYTES + 1];
    msy_put_be64(value, msy_get_be64(own->tags->generation) + (must_sweep ? 1 : 0));
    value[TAG_SCAN_GENERATION_BYTES] = must_sweep ? 1 : 0;
    const meshsync_status status = msy_files_row_put(own, MSY_ROW_GENERATION, msy_bytes(NULL, 0),
                                                     msy_bytes(value, sizeof value));
    if (status == MESHSYNC_OK) {
        memcpy(own->tags->generation, value, TAG_SCAN_GENERATION_BYTES);
        own->tags->must_sweep = must_sweep;
        memset(own->tags->key, 0, sizeof own->tags->key);
    }
    return status;
}

/* True if the row that was read last belongs to this generation. */
static bool tag_scan_is_fresh(const struct msy_files_space *own)
{
    return msy_bytes_equal(msy_buf_bytes(&own->row),
                           msy_bytes(own->tags->generation, TAG_SCAN_GENERATION_BYTES));
}

static meshsync_status tag_scan_mark(struct msy_files_space *own, enum msy_files_row kind,
                                     meshsync_bytes key)
{
    return msy_files_row_put(own, kind, key,
                             msy_bytes(own->tags->generation, TAG_SCAN_GENERATION_BYTES));
}

/* Starts a new generation if the next known tag no longer exists. Its key is its id and name. */
static meshsync_status tag_scan_check(struct msy_files_space *own, struct msy_store_txn *txn)
{
    struct msy_files_key *key = &own->tags->checked;
    uint8_t id[MSY_TAG_ID_BYTES];
    struct msy_tag tag;
    meshsync_status status = msy_files_row_next(own, MSY_ROW_TAG, key);
    if (status != MESHSYNC_OK || key->len <= sizeof id) {
        return status;
    }
    status = msy_tag_find(txn, msy_space_in(txn, own->space->number),
                          msy_bytes(key->bytes + sizeof id, key->len - sizeof id), &tag);
    if (status == MESHSYNC_OK && !tag.clash) {
        status = msy_tag_scoped_id(txn, msy_space_in(txn, own->space->number), &tag, id);
        status = status == MESHSYNC_OK && memcmp(id, key->bytes, sizeof id) != 0
                     ? MESHSYNC_E_NOT_FOUND
                     : status;
    }
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = tag_scan_save(own, true);
    return status == MESHSYNC_OK
               ? msy_files_row_delete(own, MSY_ROW_TAG, msy_bytes(key->bytes, key->len))
               : status;
}

static meshsync_status tag_scan_visit(void *user, struct msy_view *view,
                                      const struct msy_cstore_place *place,
                                      const meshsync_entry *entry)
{
    struct msy_files_space *own = (struct msy_files_space *)user;
    struct msy_reference reference;
    uint8_t bytes[MSY_ROOT_BYTES];
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        const meshsync_bytes key = msy_root_write(&reference.root, bytes);
        const bool is_marked = msy_files_row_get(own, MSY_ROW_TAGGED, key) == MESHSYNC_OK;
        if (!is_marked || !tag_scan_is_fresh(own)) {
            status = tag_scan_mark(own, MSY_ROW_TAGGED, key);
        }
        if (is_marked && own->tags->is_repeat) {
            continue;
        }
        status =
            status == MESHSYNC_OK ? msy_cstore_use_add(own->store, place, &reference.root) : status;
        status = status == MESHSYNC_OK ? msy_policy_apply_soon(own, &reference.root) : status;
    }
    return msy_files_ended(status);
}

meshsync_status msy_tag_draft_add(struct msy_files_space *own, const struct msy_cstore_info *info)
{
    uint8_t bytes[MSY_ROOT_BYTES];
    own->copy_failure = own->tags->draft_until_ms == 0 ? MESHSYNC_OK : own->copy_failure;
    own->tags->draft_until_ms = msy_node_mono_ms(own->files->node) + TAG_SCAN_DRAFT_MS;
    const uint32_t safe = MSY_CSTORE_KEEP | MSY_CSTORE_OWN_COPY;
    if (!info->is_complete ||
        (info->is_secured && (info->flags & (safe | MSY_CSTORE_EXPENDABLE)) == safe)) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_files_row_put(own, MSY_ROW_GENERATION, TAG_SCAN_DRAFT, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK) {
        status = tag_scan_mark(own, MSY_ROW_TAGGED, msy_root_write(&info->root, bytes));
    }
    return status == MESHSYNC_OK ? msy_policy_apply(own, &info->root) : status;
}

meshsync_status msy_tag_draft_end(struct msy_files_space *own, bool is_written)
{
    struct msy_tag_scan *tags = own->tags;
    tags->draft_until_ms = 0;
    tags->has_changed = tags->has_changed || tags->must_sweep;
    meshsync_status status = msy_files_row_get(own, MSY_ROW_GENERATION, TAG_SCAN_DRAFT);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = is_written ? status : msy_tag_scan_repeat(own);
    return status == MESHSYNC_OK ? msy_files_row_delete(own, MSY_ROW_GENERATION, TAG_SCAN_DRAFT)
                                 : status;
}

meshsync_status msy_kept_tag_get(struct msy_files_space *own, bool rechecks,
                                 struct msy_kept_tag *tag)
{
    struct msy_cstore_totals totals;
    uint64_t losses = 0;
    meshsync_status status = msy_cstore_losses(own->store, &losses);
    memset(tag, 0, sizeof *tag);
    msy_put_be64(tag->losses, losses);
    status = status == MESHSYNC_OK ? msy_cstore_totals(own->store, &totals) : status;
    if (status == MESHSYNC_OK) {
        status = msy_files_row_get(own, MSY_ROW_KEPT_TAG, msy_bytes(NULL, 0));
    }
    /* The losses of a cold tier are not counted. */
    if (status == MESHSYNC_OK && own->row.len == sizeof *tag &&
        msy_get_be64(own->row.data) == losses && totals.cold.state == MSY_CSTORE_COLD_OFF &&
        !(rechecks && msy_cstore_needs_recheck(own->store))) {
        memcpy(tag, own->row.data, sizeof *tag - 1);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Reads the row of a tag, and sets *key, which points into `bytes`. */
static meshsync_status tag_scan_read(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_tag *tag, uint8_t bytes[TAG_SCAN_KEY_BYTES],
                                     meshsync_bytes *key)
{
    const meshsync_status status =
        msy_tag_scoped_id(txn, msy_space_in(txn, own->space->number), tag, bytes);
    memcpy(bytes + MSY_TAG_ID_BYTES, tag->name, sizeof tag->name);
    *key = msy_bytes(bytes, MSY_TAG_ID_BYTES + strlen(tag->name));
    return status == MESHSYNC_OK ? msy_files_row_get(own, MSY_ROW_TAG, *key) : status;
}

/* True if the row that was read last is of a tag that has been scanned in any generation. */
static bool tag_scan_was_scanned(const struct msy_files_space *own)
{
    return own->row.len == TAG_SCAN_OWED_BYTES ? own->row.data[0] != 0 : own->row.len > 0;
}

/* Ensures that a tag is scanned in this generation, or that another generation follows. */
static meshsync_status tag_scan_rely(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_tag *tag)
{
    struct msy_tag_scan *tags = own->tags;
    uint8_t bytes[TAG_SCAN_KEY_BYTES];
    meshsync_bytes key;
    meshsync_status status = tag_scan_read(own, txn, tag, bytes, &key);
    if (status == MESHSYNC_OK ? tag_scan_is_fresh(own) : status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const uint8_t owed = tag_scan_was_scanned(own) ? 1 : 0;
    tags->has_changed =
        tags->has_changed || tags->is_partial || strcmp(tag->name, tags->finished) <= 0;
    status = msy_tag_scan_remember(own, NULL);
    return status == MESHSYNC_OK
               ? msy_files_row_put(own, MSY_ROW_TAG, key, msy_bytes(&owed, TAG_SCAN_OWED_BYTES))
               : status;
}

/* Starts the scan of a tag, without what the tag before it has. */
static meshsync_status tag_scan_begin(struct msy_files_space *own, struct msy_store_txn *txn,
                                      const struct msy_tag *tag)
{
    struct msy_tag_scan *tags = own->tags;
    const uint32_t space = msy_space_in(txn, own->space->number);
    struct msy_record record;
    struct msy_kept_tag kept;
    struct msy_tag before;
    /* Before version 3, an access decision changes what a scanned tag shows. */
    bool is_whole = !tag->lists_excluded && msy_store_has_excluded(txn);
    meshsync_status status = msy_history_record_raw(txn, tag->lsn, &record);
    if (status == MESHSYNC_OK && !is_whole && !tags->is_repeat &&
        (record.flags & MSY_RECORD_LOCAL) != 0 && !msy_change_has_data(record.change)) {
        /* Tagging again must repeat the copies that have failed or were lost. A tag that comes with
         * data is from msy_tag_publish(), whose caller has stored the files. */
        status = msy_kept_tag_get(own, false, &kept);
        is_whole = kept.name[0] == '\0';
    }
    if (status == MESHSYNC_OK) {
        status = is_whole ? MESHSYNC_E_NOT_FOUND : msy_tag_scope_before(txn, space, tag, &before);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND
                   ? msy_references_compare(&tags->scan, txn, space, tag, NULL)
                   : status;
    }
    status = msy_references_compare(&tags->scan, txn, space, tag, &before);
    return status == MESHSYNC_OK && !tags->scan.paths.all ? tag_scan_rely(own, txn, &before)
                                                          : status;
}

/* Scans a slice of a tag. Returns E_END if this round has nothing more to do for the tag. */
static meshsync_status tag_scan_slice(struct msy_files_space *own, struct msy_store_txn *txn,
                                      const struct msy_tag *tag)
{
    struct msy_tag_scan *tags = own->tags;
    meshsync_snapshot *snapshot = NULL;
    uint8_t bytes[TAG_SCAN_KEY_BYTES];
    meshsync_bytes key;
    meshsync_status status = tag_scan_read(own, txn, tag, bytes, &key);
    if (status == MESHSYNC_OK && tag_scan_is_fresh(own)) {
        return MESHSYNC_E_END;
    }
    const bool is_owed = own->row.len == TAG_SCAN_OWED_BYTES;
    tags->is_repeat = tag_scan_was_scanned(own);
    if (status == MESHSYNC_E_NOT_FOUND) { /* So that a deletion during the scan is noticed. */
        own->copy_failure = MESHSYNC_OK;
        status = msy_files_row_put(own, MSY_ROW_TAG, key, msy_bytes(NULL, 0));
    }
    status = status == MESHSYNC_OK ? msy_references_open(own->space, tag->name, &snapshot) : status;
    if (msy_references_unreadable(status)) {
        tags->is_waiting = tags->is_waiting || status == MESHSYNC_E_BUSY;
        tags->busy_count += status == MESHSYNC_E_BUSY ? 1 : 0;
        tags->retry_at_ms =
            own->files->now_ms +
            (tags->is_waiting ? TAG_SCAN_BUSY_MS + tags->busy_count : TAG_SCAN_RETRY_MS);
        status = is_owed ? msy_tag_scan_repeat(own) : MESHSYNC_E_END;
        return status == MESHSYNC_OK ? msy_files_row_put(own, MSY_ROW_TAG, key, msy_bytes(NULL, 0))
                                     : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (memcmp(tags->key, bytes, sizeof bytes) != 0) {
        status = tag_scan_begin(own, txn, tag);
        memcpy(tags->key, bytes, sizeof bytes);
    }
    if (snapshot->rewind != NULL) { /* A revocation may still cancel an unfinished erasure. */
        msy_erasure_mask_free(snapshot->rewind->mask);
        snapshot->rewind->mask = NULL;
    }
    if (status == MESHSYNC_OK) {
        status = msy_references_scan_difference(&tags->scan, &snapshot->view, tag_scan_visit, own);
    }
    if (status != MESHSYNC_OK) {
        memset(tags->key, 0, sizeof tags->key);
        msy_paths_reset(&tags->scan.paths, true);
    }
    msy_snapshot_free(snapshot);
    msy_transfer_gained(own->files->transfer, own->space->number);
    return status == MESHSYNC_E_END ? tag_scan_mark(own, MSY_ROW_TAG, key) : status;
}

static meshsync_status tag_scan_next(struct msy_files_space *own, struct msy_store_txn *txn,
                                     uint32_t *work)
{
    struct msy_tag_scan *tags = own->tags;
    struct msy_tag tag;
    const uint32_t space = msy_space_in(txn, own->space->number);
    meshsync_status status =
        !tags->is_partial     ? msy_tag_next(txn, space, msy_key_name(tags->finished), &tag)
        : tags->new_count > 0 ? msy_tag_find(txn, space, msy_key_name(tags->new_names[0]), &tag)
                              : MESHSYNC_E_END;
    if (tags->is_partial && status == MESHSYNC_OK && tag.clash) {
        tags->has_changed = true;
        return MESHSYNC_E_END;
    }
    if (status != MESHSYNC_OK && !(tags->is_partial && status == MESHSYNC_E_NOT_FOUND)) {
        return status;
    }
    tags->is_unsaved = true;
    status = status == MESHSYNC_OK && tag.of[0] == '\0' ? tag_scan_slice(own, txn, &tag)
                                                        : MESHSYNC_E_END;
    if (status == MESHSYNC_E_END && tags->is_partial) {
        memmove(tags->new_names, tags->new_names + 1, --tags->new_count * sizeof *tags->new_names);
    } else if (status == MESHSYNC_E_END) {
        memcpy(tags->finished, tag.name, sizeof tag.name);
    } else {
        *work = MSY_FILES_SLICE_ITEMS;
    }
    return msy_files_ended(status);
}

static meshsync_status tag_scan_sweep(struct msy_files_space *own, struct msy_store_txn *txn)
{
    struct msy_tag_scan *tags = own->tags;
    uint8_t key[MSY_ROOT_BYTES];
    /* A tag that is not scanned yet may need the same contents. */
    if (!tags->must_sweep || tags->is_waiting || tags->has_changed || tags->new_count > 0 ||
        tags->draft_until_ms != 0) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = msy_files_root_next(own, MSY_ROW_TAGGED, &tags->swept);
    if (status == MESHSYNC_OK && !tag_scan_is_fresh(own)) {
        status = msy_files_row_delete(own, MSY_ROW_TAGGED, msy_root_write(&tags->swept, key));
        status = status == MESHSYNC_OK ? msy_policy_apply(own, &tags->swept) : status;
        status = status == MESHSYNC_OK ? msy_collect_untagged(own, txn, &tags->swept) : status;
    }
    return status == MESHSYNC_E_END ? tag_scan_save(own, false) : status;
}

static meshsync_status tag_scan_advance(struct msy_files_space *own, struct msy_store_txn *txn)
{
    struct msy_tag_scan *tags = own->tags;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t work = 0;
         status == MESHSYNC_OK && tags->phase != TAG_SCAN_IDLE && work < MSY_FILES_SLICE_ITEMS;
         work++) {
        status = tags->phase == TAG_SCAN_CHECK  ? tag_scan_check(own, txn)
                 : tags->phase == TAG_SCAN_SCAN ? tag_scan_next(own, txn, &work)
                                                : tag_scan_sweep(own, txn);
        if (status == MESHSYNC_E_END) {
            tags->phase = tags->phase == TAG_SCAN_SWEEP ? TAG_SCAN_IDLE
                                                        : (enum tag_scan_phase)(tags->phase + 1);
            status = MESHSYNC_OK;
        }
    }
    return status;
}

/* Puts off the round for deleted tags. Returns E_END if it is due. Their marks only keep files
 * longer, but must not cause transfers. */
static meshsync_status tag_scan_defer(struct msy_files_space *own)
{
    struct msy_tag_scan *tags = own->tags;
    struct msy_files_key key = {.len = 0};
    struct msy_cstore_totals totals;
    uint8_t value[sizeof tags->deleted];
    meshsync_status status = msy_cstore_totals(own->store, &totals);
    if (status != MESHSYNC_OK || totals.queued_count > 0 || own->handover_count > 0) {
        return MESHSYNC_E_END;
    }
    if (tags->deleted == tags->deferred) {
        return MESHSYNC_OK;
    }
    /* The tags are counted only when the deletions reach a further power of two. */
    const bool counts = (tags->deleted ^ tags->deferred) > tags->deferred;
    for (uint64_t i = 0; counts && i < msy_tags_to_defer(tags->deleted) && status == MESHSYNC_OK;
         i++) {
        status = msy_files_row_next(own, MSY_ROW_TAG, &key);
    }
    msy_put_be64(value, tags->deleted);
    if (status == MESHSYNC_OK) {
        status = msy_files_row_put(own, MSY_ROW_GENERATION, TAG_SCAN_DELETED,
                                   msy_bytes(value, sizeof value));
    }
    tags->deferred = status == MESHSYNC_OK ? tags->deleted : tags->deferred;
    return status;
}

/* If the round that checks the deletions is interrupted, the next opening must repeat it. */
static meshsync_status tag_scan_take_deleted(struct msy_files_space *own)
{
    meshsync_status status = MESHSYNC_OK;
    if (own->tags->deferred > 0 && (status = msy_tag_scan_remember(own, NULL)) == MESHSYNC_OK) {
        status = msy_files_row_delete(own, MSY_ROW_GENERATION, TAG_SCAN_DELETED);
    }
    if (status == MESHSYNC_OK) {
        own->tags->deleted = own->tags->deferred = 0;
    }
    return status;
}

meshsync_status msy_tag_scan_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_tag_scan *tags = own->tags;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (tags->draft_until_ms > own->files->now_ms && !msy_collect_is_idle(own)) {
        tags->draft_until_ms = own->files->now_ms + TAG_SCAN_DRAFT_MS;
    }
    if (tags->draft_until_ms > own->files->now_ms) {
        *due_ms = msy_files_min(*due_ms, tags->draft_until_ms);
    } else if (tags->draft_until_ms != 0 &&
               (status = msy_tag_draft_end(own, false)) != MESHSYNC_OK) {
        return status;
    }
    if (tags->deleted > 0 && !tags->has_changed) {
        tags->has_changed = tag_scan_defer(own) != MESHSYNC_OK;
    }
    if (tags->phase == TAG_SCAN_IDLE &&
        (tags->has_changed || own->files->now_ms >= tags->retry_at_ms)) {
        if ((status = tag_scan_take_deleted(own)) != MESHSYNC_OK) {
            return status;
        }
        tags->phase = TAG_SCAN_CHECK;
        tags->has_changed = tags->is_waiting = tags->is_partial = false;
        tags->retry_at_ms = UINT64_MAX;
        tags->new_count = tags->busy_count = 0;
        tags->finished[0] = '\0';
        memset(&tags->checked, 0, sizeof tags->checked);
        memset(&tags->swept, 0, sizeof tags->swept);
    } else if (tags->phase == TAG_SCAN_IDLE && tags->new_count > 0) {
        tags->phase = TAG_SCAN_SCAN;
        tags->is_partial = true;
    }
    if (tags->phase != TAG_SCAN_IDLE &&
        (status = msy_node_begin_read(own->files->node, &txn, NULL)) == MESHSYNC_OK) {
        status = tag_scan_advance(own, txn);
        msy_node_end_read(txn);
        tags->has_changed = tags->has_changed || status != MESHSYNC_OK;
        own->files->has_news = true;
    }
    *due_ms = msy_tag_scan_is_idle(own) ? msy_files_min(*due_ms, tags->retry_at_ms) : 0;
    return status;
}

void msy_tag_scan_changed(struct msy_files_space *own)
{
    own->tags->has_changed = true;
}

void msy_tag_scan_settle(struct msy_files_space *own)
{
    if (own->tags->deleted > 0) {
        own->tags->has_changed = true;
        msy_files_wake_space(own);
    }
}

void msy_tag_scan_note(struct msy_files_space *own, const meshsync_event *event)
{
    struct msy_tag_scan *tags = own->tags;
    if (!msy_control_is(event->key, "tag")) { /* It may have made a tag readable. */
        tags->has_changed = tags->has_changed || tags->retry_at_ms != UINT64_MAX ||
                            msy_control_is(event->key, "access");
        return;
    }
    const bool deletes = event->value.type != MESHSYNC_VALUE_MSGPACK;
    /* During a round, another tag may rely on the deleted one, which is not scanned yet. */
    if (tags->new_count == TAG_SCAN_NEW_MAX || (deletes && !tag_scan_knows_rest(tags))) {
        tags->has_changed = true;
    } else if (msy_tag_name_in(event->key, tags->new_names[tags->new_count])) {
        tags->new_count += 1; /* A deletion may leave a concurrent tag of the name. */
        tags->deleted += deletes ? 1 : 0;
    } else {
        tags->has_changed = tags->has_changed || deletes;
    }
}

meshsync_status msy_tag_scan_repeat(struct msy_files_space *own)
{
    own->tags->has_changed = true;
    return tag_scan_save(own, true);
}

bool msy_tag_scan_has_progress(const struct msy_files_space *own)
{
    return own->tags->is_unsaved && msy_tag_scan_is_idle(own) && tag_scan_knows_rest(own->tags);
}

bool msy_tag_scan_is_idle(const struct msy_files_space *own)
{
    return own->tags->phase == TAG_SCAN_IDLE && !own->tags->has_changed &&
           own->tags->new_count == 0;
}

bool msy_tag_scan_is_waiting(const struct msy_files_space *own)
{
    return own->tags->is_waiting;
}
