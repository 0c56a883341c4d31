/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the table of pinned tags in step with the tag records, and schedules the work on it. */
#include "replica/tag_pin.h"

#include <stdlib.h>

#include "base/error.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/tag_job.h"

enum { PIN_ERASURE_UNITS = 16 }; /* Units of work in one slice of an erasure. */

/* Gets a number, never 0, that changes when the tags or the history that they need change. */
static meshsync_status pin_fingerprint(struct msy_store_txn *txn, uint32_t space, uint64_t *out)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    struct msy_invalidation marked = {.at = 0};
    struct msy_watermark watermark = {.lsn = 0};
    uint32_t control = 0;
    meshsync_status status = msy_history_invalidation(txn, space, &marked);
    status = status == MESHSYNC_OK ? msy_watermark_read(txn, space, &watermark) : status;
    if (status == MESHSYNC_OK) {
        status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    }
    *out = marked.at + (watermark.past > watermark.lsn + 1 ? watermark.past : 0);
    row.prefix = msy_key_state(prefix, space, control,
                               msy_bytes(path, msy_tag_path(path, msy_bytes(NULL, 0))));
    while (status == MESHSYNC_OK && msy_store_each(&row)) { /* A leaf starts with its checksum. */
        *out = *out * 0x100000001b3U + (row.value.len >= 4 ? msy_get_be32(row.value.data) : 0);
    }
    *out = *out << 1 | 1;
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? row.status : status;
}

/* Makes a tag WANTED, and has the peers asked again. */
static meshsync_status pin_want(struct msy_tag_job *job, uint32_t space,
                                struct msy_pinned_tag *entry)
{
    struct msy_tag_fetch fetch;
    const meshsync_status status = msy_tag_fetch_get(job->replica->txn, space, &fetch);
    entry->state = MSY_PIN_WANTED;
    fetch.wants += 1;
    return status == MESHSYNC_OK ? msy_tag_fetch_put(job->replica->txn, space, &fetch) : status;
}

/* ---- Reviewing the tags ---- */

struct pin_review {
    struct msy_tag_job *job;
    struct msy_space_state *space;
    uint64_t end; /* Tags that need the history before this LSN are pinned. */
    struct msy_tag tag;
    struct msy_cut cut;
    bool changed;
};

/* Decides the state of a tag that has no entry. It stays FREE while its history is safe. */
static meshsync_status pin_classify(struct pin_review *at, struct msy_pinned_tag *entry)
{
    struct msy_store_txn *txn = at->job->replica->txn;
    struct msy_tags_state *tags = &at->space->tags;
    const uint32_t space = at->space->number;
    const bool fits = entry->number < MSY_PINNED_TAGS_MAX;
    meshsync_status status = msy_tag_log_cut(txn, space, &at->tag, &at->cut);
    uint64_t from = at->cut.from;
    if (status == MESHSYNC_E_FORGOTTEN && fits && !at->tag.dormant) {
        entry->bound = at->tag.lsn;
        return pin_want(at->job, space, entry);
    }
    if (status == MESHSYNC_OK && at->tag.lists_excluded) {
        status = msy_tag_excluded_first(txn, space, at->tag.excluded, &from);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                : status;
    }
    status = msy_cut_in_log(&at->cut, txn, space, MSY_WATERMARKS_HIGHEST);
    entry->bound = status == MESHSYNC_OK ? at->cut.last : at->tag.lsn;
    if (status == MESHSYNC_E_FORGOTTEN) {
        entry->state = fits ? MSY_PIN_PROVING : MSY_PIN_FREE;
        return MESHSYNC_OK;
    }
    entry->state = fits && from < at->end ? MSY_PIN_COMPUTING : MSY_PIN_FREE;
    if (entry->state == MSY_PIN_FREE && from < tags->needed_lsn) {
        tags->needed_lsn = from;
    }
    return status;
}

static meshsync_status pin_review_tags(struct pin_review *at)
{
    struct msy_tag_job *job = at->job;
    struct msy_replica *replica = job->replica;
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status;
    job->set.len = 0;
    while ((status = msy_tag_next_version(replica->txn, at->space->number, &at->tag, id)) ==
           MESHSYNC_OK) {
        struct msy_pinned_tag entry = msy_tag_table_find(msy_buf_bytes(&job->table), id);
        if (entry.state == MSY_PIN_FREE && !at->tag.clash) {
            entry.serial = replica->lsn_last;
            status = pin_classify(at, &entry);
            if (status == MESHSYNC_OK && entry.state != MSY_PIN_FREE) {
                at->changed = true;
                status = msy_tag_table_set(&job->table, &entry);
            }
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        /* A dormant tag keeps the data that is here, but is fetched only once it is reinstated. */
        if (entry.state != MSY_PIN_FREE && !(at->tag.dormant && msy_pin_is_fetched(entry.state))) {
            msy_tag_set_add(&job->set, entry.number);
        }
    }
    const meshsync_bytes table = msy_buf_bytes(&job->table);
    for (uint32_t i = 0; i < msy_tag_table_count(table) && status == MESHSYNC_E_END; i++) {
        struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        if (entry.state > MSY_PIN_RELEASING && !msy_tag_set_has(&job->set, i)) {
            entry.state = MSY_PIN_RELEASING;
            at->changed = true;
            (void)msy_tag_table_set(&job->table, &entry); /* Replacing an entry cannot fail. */
        }
        at->space->tags.has_work = at->space->tags.has_work || entry.state == MSY_PIN_RELEASING ||
                                   entry.state == MSY_PIN_PROVING ||
                                   msy_pin_is_fetched(entry.state);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Updates the table if the tags have changed, or if one needs the history before LSN `end`. Sets
 * *changed if it did. */
static meshsync_status pin_review(struct msy_tag_job *job, struct msy_space_state *space,
                                  uint64_t end, bool *changed)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_tags_state *tags = &space->tags;
    struct pin_review at = {.job = job, .space = space, .end = end};
    uint64_t fingerprint = tags->fingerprint;
    meshsync_status status = tags->controls != space->controls || fingerprint == 0
                                 ? pin_fingerprint(txn, space->number, &fingerprint)
                                 : MESHSYNC_OK;
    *changed = false;
    tags->controls = space->controls;
    if (status == MESHSYNC_OK && fingerprint == tags->fingerprint && tags->needed_lsn >= end) {
        return MESHSYNC_OK;
    }
    tags->needed_lsn = UINT64_MAX;
    msy_cut_init(&at.cut, job->replica->alloc);
    msy_buf_reset(&job->scratch);
    at.cut.epochs = &job->scratch;
    status = status == MESHSYNC_OK ? msy_tag_table_copy(txn, space->number, &job->table) : status;
    status = status == MESHSYNC_OK ? pin_review_tags(&at) : status;
    msy_cut_fini(&at.cut);
    if (status == MESHSYNC_OK && at.changed) {
        msy_store_use_reserve(txn);
        status = msy_tag_job_put_table(job, space);
    }
    tags->fingerprint = status == MESHSYNC_OK ? fingerprint : 0;
    *changed = at.changed;
    return status;
}

/* Damage must not fail the batch. The tags are reviewed again after its repair. */
static meshsync_status pin_tolerate(const struct msy_replica *replica,
                                    const struct msy_space_state *space, meshsync_status status)
{
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                  "a record of space %u is damaged: its tags are not pinned yet", space->first);
    return MESHSYNC_OK;
}

meshsync_status msy_tags_pass(struct msy_replica *replica, bool ticks)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        struct msy_tags_state *tags = &space->tags;
        struct msy_tag_job *job = NULL;
        bool changed = false;
        if (space->erased) {
            continue;
        }
        /* Without compaction, no tag is pinned or has lost its history. */
        if ((tags->controls != space->controls || (ticks && tags->fingerprint == 0)) &&
            msy_store_has_compacted(replica->txn)) {
            status = msy_tag_job(replica, &job);
            status = status == MESHSYNC_OK ? pin_review(job, space, 0, &changed) : status;
            status = pin_tolerate(replica, space, status);
        }
        if (tags->has_work) {
            msy_background_request(replica, MSY_JOB_TAGS);
        }
        if (status == MESHSYNC_OK && tags->announce) {
            struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_SNAPSHOTS);
            if (effect == NULL) {
                return MESHSYNC_E_NO_MEMORY;
            }
            effect->space = space->first;
            tags->announce = false;
        }
    }
    return status;
}

/* ---- Pinning from this node's own data ---- */

/* Finds the first entry that is PROVING, or COMPUTING if `computing` is set. E_END if none is. */
static meshsync_status pin_find_unfinished(struct msy_store_txn *txn, uint32_t space,
                                           bool computing, struct msy_pinned_tag *entry)
{
    meshsync_bytes table;
    const meshsync_status status = msy_tag_table_get(txn, space, &table);
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        *entry = msy_tag_table_at(table, i);
        if (entry->state == MSY_PIN_PROVING || (computing && entry->state == MSY_PIN_COMPUTING)) {
            return MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

/* Makes a source read the task's tag in the copy `from`. Returns E_FORGOTTEN if it cannot. */
static meshsync_status pin_choose(struct msy_tag_task *task, uint32_t from,
                                  struct msy_tag_source *source)
{
    struct msy_store_txn *txn = source->rewind.pathlog.txn;
    struct msy_pinned_tag held;
    meshsync_status status = msy_tag_table_lookup(txn, from, task->entry.id, &held);
    if (status != MESHSYNC_OK || held.state == MSY_PIN_HELD) {
        msy_source_use_pin(source, &held);
        return status;
    }
    status = task->cut.tagged ? msy_tag_excluded_compare(txn, from, &task->cut)
                              : msy_tag_log_cut(txn, from, &task->tag, &task->cut);
    status = status == MESHSYNC_OK ? msy_cut_in_log(&task->cut, txn, from, MSY_WATERMARKS_HIGHEST)
                                   : status;
    if (status == MESHSYNC_E_FORGOTTEN && task->cut.tagged) { /* Only the digest can tell. */
        task->checked = false;
        memset(&task->position, 0, sizeof task->position);
        memset(&task->sum, 0, sizeof task->sum);
        status = msy_cut_trust(&task->cut, txn, from);
    }
    return status == MESHSYNC_OK ? msy_source_use_history(source, &task->cut) : status;
}

/* Continues pinning the first unfinished tag of `space` from the copy `from`. */
static meshsync_status pin_some(struct msy_tag_job *job, struct msy_tag_task *task, uint32_t from,
                                struct msy_space_state *space, bool computing)
{
    struct msy_replica *replica = job->replica;
    struct msy_tag_source *source = NULL;
    struct msy_pinned_tag entry;
    meshsync_status status = pin_find_unfinished(replica->txn, space->number, computing, &entry);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_tag_task_enter(job, task, from, space, &entry);
    if (status == MESHSYNC_OK) {
        status = msy_source_open(replica->alloc, replica->txn, from, &source);
    }
    status = status == MESHSYNC_OK ? pin_choose(task, from, source) : status;
    if (status == MESHSYNC_OK) {
        status = msy_tag_task_unit(job, task, space, source);
    } else {
        msy_source_close(source);
    }
    if (status == MESHSYNC_E_END) {
        entry.state = MSY_PIN_HELD;
        status = MESHSYNC_OK;
    } else if (status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_PROTOCOL ||
               status == MESHSYNC_E_NOT_FOUND ||
               (status == MESHSYNC_E_STORE_CORRUPT && space->hidden)) {
        status = pin_want(job, space->number, &entry);
    } else {
        return status;
    }
    task->space = 0;
    return status == MESHSYNC_OK ? msy_tag_job_put_entry(job, space, &entry) : status;
}

static bool pin_enough(const struct msy_replica_event *event)
{
    return event->limiter != NULL && event->limiter->enough(event->limiter);
}

meshsync_status msy_tags_work(struct msy_replica *replica, const struct msy_replica_event *event,
                              bool *more)
{
    struct msy_space_state *space = NULL;
    struct msy_tag_job *job = NULL;
    *more = false; /* msy_tags_pass() requests the job again. */
    for (uint32_t i = 0; i < replica->spaces_count && space == NULL; i++) {
        space = replica->spaces[i].tags.has_work && !replica->spaces[i].erased ? &replica->spaces[i]
                                                                               : NULL;
    }
    meshsync_status status = space != NULL ? msy_tag_job(replica, &job) : MESHSYNC_OK;
    msy_store_use_reserve(replica->txn);
    while (status == MESHSYNC_OK && space != NULL) {
        status = msy_tag_release_some(job, space);
        if (status == MESHSYNC_E_END) {
            status = pin_some(job, &job->own, space->number, space, space->tags.erasure_waits);
        }
        if (status == MESHSYNC_E_END) {
            space->tags.erasure_waits = false;
            status = msy_tag_fetch_some(job, space, false);
        }
        if (status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT) {
            space->tags.has_work = false;
            /* After damage, the next tick looks again. */
            space->tags.fingerprint = status == MESHSYNC_E_END ? space->tags.fingerprint : 0;
            return status == MESHSYNC_E_END ? MESHSYNC_OK : pin_tolerate(replica, space, status);
        }
        space = pin_enough(event) ? NULL : space;
    }
    return status;
}

/* Stores rows that another thread has computed from this node's history. */
static meshsync_status pin_own_page(struct msy_tag_job *job, struct msy_space_state *space,
                                    const struct msy_tag_page *page)
{
    struct msy_pinned_tag entry;
    meshsync_status status =
        msy_tag_table_lookup(job->replica->txn, space->number, page->tag, &entry);
    if (status != MESHSYNC_OK || entry.state != MSY_PIN_COMPUTING || entry.serial != page->serial) {
        return status;
    }
    msy_store_use_reserve(job->replica->txn);
    status = msy_tag_import(job, space, MSY_NAME_ROW_TAG_ITEM, entry.number, page->rows);
    entry.state = MSY_PIN_HELD;
    return status == MESHSYNC_OK && page->type == MSY_PAGE_LAST
               ? msy_tag_job_put_entry(job, space, &entry)
               : status;
}

meshsync_status msy_tags_event(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event)
{
    struct msy_tag_job *job = NULL;
    struct msy_tag_page page;
    meshsync_error error = {0};
    if (!msy_tag_page_parse(event->bytes, &page)) {
        return MESHSYNC_E_INVALID;
    }
    const bool own = page.base == MSY_BASE_OWN;
    meshsync_status status = space != NULL ? msy_tag_job(replica, &job) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && space != NULL) {
        status = own ? pin_own_page(job, space, &page) : msy_tag_fetch_page(job, space, &page);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(&error, status, "a pinned tag is damaged: verify the space");
        status = MESHSYNC_OK;
    }
    return status == MESHSYNC_OK && (own || page.serial == MSY_PAGE_SERIAL_ANSWERED)
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL, &error)
               : status;
}

/* ---- Compaction, erasure and installing ---- */

meshsync_status msy_tags_before_compaction(struct msy_replica *replica,
                                           struct msy_space_state *space,
                                           const struct msy_replica_event *event, uint64_t *end,
                                           bool *later)
{
    struct msy_tag_job *job = NULL;
    meshsync_status status = msy_tag_job(replica, &job);
    struct msy_watermark watermark = {.lsn = 0};
    status = status == MESHSYNC_OK ? msy_watermark_read(replica->txn, space->number, &watermark)
                                   : status;
    if (status == MESHSYNC_OK) { /* The sweep also discards history before the watermark. */
        status = pin_review(job, space, *end > watermark.lsn ? *end : watermark.lsn, later);
    }
    *end = space->tags.needed_lsn < *end ? space->tags.needed_lsn : *end;
    /* A step that has added entries ends here, so that the caller can compute them instead. */
    while (status == MESHSYNC_OK && !*later) {
        status = msy_tag_complete_some(job, space->number);
        status = status == MESHSYNC_E_END ? msy_tag_release_some(job, space) : status;
        if (status == MESHSYNC_E_END) {
            status = pin_some(job, &job->own, space->number, space, true);
        }
        *later = status == MESHSYNC_OK && pin_enough(event);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Only a tag that was pinned before the redaction knows exactly which of its values are erased. */
meshsync_status msy_tags_before_erasure(struct msy_replica *replica, struct msy_space_state *space,
                                        uint64_t lsn)
{
    struct msy_tag_job *job = NULL;
    bool changed = false;
    meshsync_status status = msy_tag_job(replica, &job);
    status = status == MESHSYNC_OK ? pin_review(job, space, lsn + 1, &changed) : status;
    for (uint32_t i = 0; i < PIN_ERASURE_UNITS && status == MESHSYNC_OK; i++) {
        status = pin_some(job, &job->own, space->number, space, true);
    }
    space->tags.erasure_waits = status == MESHSYNC_OK;
    space->tags.has_work = space->tags.has_work || status == MESHSYNC_OK;
    return status;
}

meshsync_status msy_tags_after_erasure(struct msy_replica *replica, struct msy_space_state *space,
                                       uint64_t lsn)
{
    struct msy_tag_job *job = NULL;
    meshsync_bytes table = {NULL, 0};
    meshsync_status status = msy_tag_job(replica, &job);
    status =
        status == MESHSYNC_OK ? msy_tag_table_get(replica->txn, space->number, &table) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_tag_scrub *scrub = &job->erasing;
    if (table.len > 0 && (scrub->space != space->number || scrub->until != lsn)) {
        status = msy_tag_scrub_begin(job, scrub, space->number, MSY_NAME_ROW_TAG_ITEM, lsn);
    }
    for (uint32_t i = 0; i < PIN_ERASURE_UNITS && status == MESHSYNC_OK; i++) {
        status = msy_tag_fetch_some(job, space, true); /* Staged rows may have the values too. */
        if (status == MESHSYNC_E_END && table.len > 0) {
            status = msy_tag_scrub_some(job, scrub);
        }
    }
    scrub->space = status == MESHSYNC_OK ? scrub->space : 0;
    return status;
}

static int pin_id_order(const void *a, const void *b)
{
    return memcmp(a, b, MSY_TAG_ID_BYTES);
}

/* Gets the sorted ids of all tags of a copy. */
static meshsync_status pin_list_ids(struct msy_store_txn *txn, uint32_t space, struct msy_buf *ids)
{
    struct msy_tag tag = {.name = ""};
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(ids);
    while (status == MESHSYNC_OK &&
           (status = msy_tag_next_version(txn, space, &tag, id)) == MESHSYNC_OK) {
        status = msy_buf_append(ids, id, sizeof id);
    }
    if (ids->len > 0) {
        qsort(ids->data, ids->len / sizeof id, sizeof id, pin_id_order);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Gives each tag of a hidden copy an entry, if the copy `old` has that tag too. */
static meshsync_status pin_offer(struct msy_tag_job *job, uint32_t old,
                                 struct msy_space_state *copy)
{
    struct msy_replica *replica = job->replica;
    struct msy_tag tag = {.name = ""};
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status = msy_tag_table_copy(replica->txn, copy->number, &job->table);
    struct msy_buf *ids = &job->scratch;
    status = status == MESHSYNC_OK ? pin_list_ids(replica->txn, old, ids) : status;
    while (status == MESHSYNC_OK &&
           (status = msy_tag_next_version(replica->txn, copy->number, &tag, id)) == MESHSYNC_OK) {
        struct msy_pinned_tag entry = msy_tag_table_find(msy_buf_bytes(&job->table), id);
        const bool shared = ids->len > 0 && bsearch(id, ids->data, ids->len / sizeof id, sizeof id,
                                                    pin_id_order) != NULL;
        if (shared && entry.state == MSY_PIN_FREE && entry.number < MSY_PINNED_TAGS_MAX) {
            entry.state = MSY_PIN_COMPUTING;
            entry.bound = tag.lsn;
            entry.serial = replica->lsn_last;
            status = msy_tag_table_set(&job->table, &entry);
        }
    }
    return status == MESHSYNC_E_END ? msy_tag_job_put_table(job, copy) : status;
}

meshsync_status msy_tags_carry_over(struct msy_replica *replica, uint32_t old,
                                    struct msy_space_state *copy)
{
    struct msy_tag_job *job = NULL;
    uint64_t fingerprint = 0;
    meshsync_status status = msy_tag_job(replica, &job);
    status = status == MESHSYNC_OK ? pin_some(job, &job->carried, old, copy, true) : status;
    /* The copy may have erasures that `old` lacks. They must apply before a reader sees it. */
    if (status == MESHSYNC_OK) {
        return msy_tag_scrub_begin(job, &job->carrying, copy->number, MSY_NAME_ROW_TAG_ITEM,
                                   msy_tag_stable_lsn(copy));
    }
    if (status == MESHSYNC_E_END && job->carrying.space == copy->number) {
        status = msy_tag_scrub_some(job, &job->carrying);
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    status = pin_fingerprint(replica->txn, copy->number, &fingerprint);
    if (status != MESHSYNC_OK ||
        (job->carried_space == copy->number && job->carried_fingerprint == fingerprint)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    job->carried_space = copy->number;
    job->carried_fingerprint = fingerprint;
    return pin_offer(job, old, copy);
}

void msy_tags_close(struct msy_replica *replica)
{
    struct msy_tag_job *job = replica->tagging;
    if (job == NULL) {
        return;
    }
    struct msy_buf *bufs[] = {&job->table, &job->rows, &job->item, &job->scratch, &job->change};
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        msy_buf_fini(bufs[i]);
    }
    msy_cut_fini(&job->own.cut);
    msy_cut_fini(&job->carried.cut);
    msy_cut_fini(&job->fetched.cut);
    msy_pathlog_fini(&job->pathlog);
    msy_change_fini(&job->parsed);
    msy_vector_fini(&job->vector);
    msy_free(replica->alloc, job, sizeof *job);
    replica->tagging = NULL;
}
