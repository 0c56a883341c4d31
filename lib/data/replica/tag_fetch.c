/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Receives a tag that this node cannot compute. A peer's rows are staged, and reach the archive
 * only once the tag that they describe matches its digest.
 *
 *     IDLE ---> RECEIVING ---> CHECKING ---> DROPPING ---> IDLE
 *                   +---------------------------^
 */
#include "base/error.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/tag_job.h"

/* Staged rows take about this many times their encoded size, with their copies in the archive. */
enum { FETCH_SPACE_FACTOR = 4, FETCH_MARGIN_BYTES = 256 << 10 };

static meshsync_status fetch_move(struct msy_tag_job *job, struct msy_space_state *space,
                                  struct msy_tag_fetch *fetch, enum msy_tag_fetch_phase phase)
{
    fetch->phase = phase;
    if (phase >= MSY_TAG_FETCH_CHECKING) {
        space->tags.has_work = true;
        msy_background_request(job->replica, MSY_JOB_TAGS);
    }
    job->fetched.space = job->fetched.space == space->number ? 0 : job->fetched.space;
    job->claims.space = job->claims.space == space->number ? 0 : job->claims.space;
    job->replica->worked = true;
    space->tags.announce = true;
    return msy_tag_fetch_put(job->replica->txn, space->number, fetch);
}

static meshsync_status fetch_alarm(struct msy_tag_job *job, const struct msy_space_state *space,
                                   const meshsync_error *error)
{
    struct msy_replica_effect *effect = msy_replica_effect(job->replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space->first;
    effect->error = *error;
    return MESHSYNC_OK;
}

meshsync_status msy_tag_want(struct msy_tag_job *job, uint32_t space, struct msy_pinned_tag *entry)
{
    struct msy_tag_fetch fetch;
    const meshsync_status status = msy_tag_fetch_get(job->replica->txn, space, &fetch);
    entry->state = MSY_PIN_WANTED;
    fetch.wants += 1;
    return status == MESHSYNC_OK ? msy_tag_fetch_put(job->replica->txn, space, &fetch) : status;
}

/* ---- Pages ---- */

/* Notes that no connected peer has any of the wanted tags. */
static meshsync_status fetch_mark_missing(struct msy_tag_job *job, struct msy_space_state *space)
{
    meshsync_status status = msy_tag_table_copy(job->replica->txn, space->number, &job->table);
    const meshsync_bytes table = msy_buf_bytes(&job->table);
    for (uint32_t i = 0; i < msy_tag_table_count(table) && status == MESHSYNC_OK; i++) {
        struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        entry.state = entry.state == MSY_PIN_WANTED ? MSY_PIN_MISSING : entry.state;
        status = msy_tag_table_set(&job->table, &entry);
    }
    return status == MESHSYNC_OK ? msy_tag_job_put_table(job, space) : status;
}

static bool fetch_rows_valid(meshsync_bytes rows)
{
    struct msy_cursor cursor;
    struct msy_tag_row row;
    bool valid = true;
    msy_cursor_init(&cursor, rows);
    while (valid && msy_cursor_left(&cursor) > 0) {
        valid = msy_tag_row_read(&cursor, &row);
    }
    return valid;
}

/* Gets the LSN of the last stored change up to `tip` in its device's history, or 0. */
static meshsync_status fetch_tip_lsn(struct msy_store_txn *txn, uint32_t space, struct msy_tip tip,
                                     uint64_t *lsn)
{
    meshsync_status status = msy_history_resolve_tip(txn, space, &tip);
    *lsn = 0;
    while (status == MESHSYNC_OK &&
           (status = msy_history_stored_until(txn, space, &tip.actor, &tip.seq, lsn)) ==
               MESHSYNC_E_END) {
        struct msy_epoch epoch = {.has_predecessor = false};
        status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        status = status == MESHSYNC_OK && !epoch.has_predecessor ? MESHSYNC_E_NOT_FOUND : status;
        tip = epoch.predecessor;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* A tag does not depend on the future-dated changes in its cut, so a snapshot can store them after
 * it. The base of a difference must have their ops all the same. */
static meshsync_status fetch_cover_cut(struct msy_tag_job *job, struct msy_space_state *space,
                                       struct msy_pinned_tag *entry)
{
    struct msy_store_txn *txn = job->replica->txn;
    const uint64_t before = entry->bound;
    struct msy_tag tag;
    struct msy_tip tip;
    meshsync_status status = msy_tag_by_id(txn, space->number, entry->id, &tag);
    while (status == MESHSYNC_OK && msy_decision_next_tip(&tag.tips, &tip)) {
        uint64_t lsn = 0;
        status = fetch_tip_lsn(txn, space->number, tip, &lsn);
        entry->bound = lsn > entry->bound ? lsn : entry->bound;
    }
    if (status == MESHSYNC_OK && entry->bound != before) {
        status = msy_tag_job_put_entry(job, space, entry);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Stages the rows of a page if it continues the download, and updates *fetch. */
static meshsync_status fetch_stage(struct msy_tag_job *job, struct msy_space_state *space,
                                   const struct msy_tag_page *page, struct msy_tag_fetch *fetch)
{
    const uint64_t needed = FETCH_SPACE_FACTOR * (uint64_t)page->rows.len + FETCH_MARGIN_BYTES;
    if (fetch->phase == MSY_TAG_FETCH_IDLE && page->after.len == 0) {
        *fetch = (struct msy_tag_fetch){.phase = MSY_TAG_FETCH_RECEIVING,
                                        .wants = fetch->wants,
                                        .pages = fetch->pages,
                                        .base = page->base};
        memcpy(fetch->tag, page->tag, sizeof fetch->tag);
        memcpy(fetch->base_tag, page->base_tag, sizeof fetch->base_tag);
    }
    if (fetch->phase != MSY_TAG_FETCH_RECEIVING) {
        return MESHSYNC_OK;
    }
    if (memcmp(fetch->tag, page->tag, sizeof fetch->tag) != 0 || fetch->base != page->base ||
        memcmp(fetch->base_tag, page->base_tag, sizeof fetch->base_tag) != 0 ||
        !fetch_rows_valid(page->rows)) {
        fetch->phase = MSY_TAG_FETCH_DROPPING;
        return MESHSYNC_OK;
    }
    if (msy_store_free_bytes(job->replica->txn) < needed) {
        meshsync_error error;
        fetch->phase = MSY_TAG_FETCH_DROPPING;
        (void)msy_fail(&error, MESHSYNC_E_STORE_FULL,
                       "cannot store the data of a tag: free disk space, raise the store's size "
                       "limit or delete the tag");
        return fetch_alarm(job, space, &error);
    }
    if (!msy_bytes_equal(page->after, msy_bytes(fetch->position, fetch->position_len))) {
        return MESHSYNC_OK;
    }
    fetch->position_len = page->next.len;
    if (page->next.len > 0) {
        memcpy(fetch->position, page->next.data, page->next.len);
    }
    fetch->phase = page->type == MSY_PAGE_LAST ? MSY_TAG_FETCH_CHECKING : fetch->phase;
    job->set.len = 0;
    msy_tag_set_add(&job->set, 0);
    return msy_tag_import(job, space, MSY_NAME_ROW_TAG_STAGED, 0, page->rows);
}

meshsync_status msy_tag_fetch_page(struct msy_tag_job *job, struct msy_space_state *space,
                                   const struct msy_tag_page *page)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_tag_fetch fetch;
    struct msy_pinned_tag entry;
    meshsync_status status = msy_tag_fetch_get(txn, space->number, &fetch);
    if (status == MESHSYNC_OK) {
        status = msy_tag_table_lookup(txn, space->number, page->tag, &entry);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    fetch.pages += 1;
    if (page->type == MSY_PAGE_UNAVAILABLE && page->serial == fetch.wants) {
        status = fetch_mark_missing(job, space);
    } else if ((page->type == MSY_PAGE_MORE || page->type == MSY_PAGE_LAST) &&
               msy_pin_is_fetched(entry.state) && job->erasing.space != space->number) {
        if (fetch.phase == MSY_TAG_FETCH_IDLE && page->base == MSY_BASE_NOW) {
            status = fetch_cover_cut(job, space, &entry);
        }
        status = status == MESHSYNC_OK ? fetch_stage(job, space, page, &fetch) : status;
        if (status == MESHSYNC_OK && entry.state == MSY_PIN_MISSING && entry.failures == 0) {
            entry.state = MSY_PIN_WANTED;
            status = msy_tag_job_put_entry(job, space, &entry);
        }
    }
    return status == MESHSYNC_OK ? fetch_move(job, space, &fetch, fetch.phase) : status;
}

/* ---- Checking ---- */

/* Opens the tag that the staged rows describe. Fails if its base is missing. */
static meshsync_status fetch_open(struct msy_tag_job *job, const struct msy_tag_fetch *fetch,
                                  struct msy_tag_source **source)
{
    struct msy_replica *replica = job->replica;
    /* The tag's own entry has preserved the current ops since the tag became wanted. */
    struct msy_pinned_tag base = job->fetched.entry;
    meshsync_status status =
        msy_source_open(replica->alloc, replica->txn, job->fetched.space, source);
    if (status == MESHSYNC_OK && fetch->base == MSY_BASE_TAG) {
        status = msy_tag_table_lookup(replica->txn, job->fetched.space, fetch->base_tag, &base);
        /* Count the failure until the requests no longer permit a difference. */
        if (status == MESHSYNC_OK && base.state != MSY_PIN_HELD) {
            status = job->fetched.entry.failures < MSY_TAG_DIFFERENCES_MAX ? MESHSYNC_E_PROTOCOL
                                                                           : MESHSYNC_E_NOT_FOUND;
        }
    }
    if (status != MESHSYNC_OK) {
        msy_source_close(*source);
        return status;
    }
    (*source)->staged = true;
    if (fetch->base != MSY_BASE_NONE) {
        msy_source_use_pin(*source, &base);
    }
    return MESHSYNC_OK;
}

static meshsync_status fetch_check(struct msy_tag_job *job, struct msy_space_state *space,
                                   const struct msy_tag_fetch *fetch, struct msy_pinned_tag *entry)
{
    struct msy_tag_source *source = NULL;
    meshsync_status status =
        job->claims.space == space->number
            ? MESHSYNC_OK
            : msy_tag_scrub_begin(job, &job->claims, space->number, MSY_NAME_ROW_TAG_STAGED,
                                  msy_tag_stable_lsn(space));
    status = status == MESHSYNC_OK ? msy_tag_scrub_some(job, &job->claims) : status;
    if (status != MESHSYNC_E_END) {
        return status;
    }
    status = msy_tag_task_enter(job, &job->fetched, space->number, space, entry);
    /* A difference from the current state needs the tag's own entry unchanged, as its base. */
    job->fetched.leads = fetch->base == MSY_BASE_TAG;
    status = status == MESHSYNC_OK ? fetch_open(job, fetch, &source) : status;
    status = status == MESHSYNC_OK ? msy_tag_task_unit(job, &job->fetched, space, source) : status;
    if (status != MESHSYNC_E_END && status != MESHSYNC_E_PROTOCOL) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    const bool good = status == MESHSYNC_E_END;
    /* A difference can be wrong without anybody's fault, if the peer lacked local changes. */
    const bool alarms = !good && entry->failures == MSY_TAG_DIFFERENCES_MAX;
    entry->state = good ? MSY_PIN_HELD : entry->state;
    entry->failures = (uint8_t)(entry->failures + (good || entry->failures == UINT8_MAX ? 0 : 1));
    status = msy_tag_job_put_entry(job, space, entry);
    if (status == MESHSYNC_OK && alarms) {
        meshsync_error error;
        (void)msy_fail(&error, MESHSYNC_E_CONFLICT,
                       "a peer's data for the tag \"%s\" of \"%s\" does not match the tag's "
                       "digest: read it on the node that created it, or delete it",
                       job->fetched.tag.name, space->row.name);
        status = fetch_alarm(job, space, &error);
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

static meshsync_status fetch_drop(struct msy_tag_job *job, uint32_t space)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_archive_key key;
    uint8_t number[4];
    meshsync_bytes value;
    meshsync_status status = MESHSYNC_OK;
    msy_put_be32(number, space);
    msy_archive_below(&key, MSY_NAME_ROW_TAG_STAGED, msy_bytes(number, sizeof number));
    job->replica->worked = true;
    size_t bytes = 0;
    for (uint32_t i = 0;
         i < MSY_TAG_UNIT_PATHS && bytes < MSY_TAG_UNIT_BYTES && status == MESHSYNC_OK; i++) {
        status = msy_archive_next(txn, &key, 5, &value);
        if (status == MESHSYNC_OK) {
            bytes += value.len;
            status = msy_store_del(txn, MSY_TABLE_NAMES, msy_bytes(key.bytes, key.len));
        }
    }
    return status;
}

meshsync_status msy_tag_fetch_some(struct msy_tag_job *job, struct msy_space_state *space,
                                   bool abandon)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_tag_fetch fetch;
    struct msy_pinned_tag entry;
    meshsync_status status = msy_tag_fetch_get(txn, space->number, &fetch);
    if (status != MESHSYNC_OK || fetch.phase == MSY_TAG_FETCH_IDLE) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    if (fetch.phase == MSY_TAG_FETCH_DROPPING) {
        status = fetch_drop(job, space->number);
        return status == MESHSYNC_E_END ? fetch_move(job, space, &fetch, MSY_TAG_FETCH_IDLE)
                                        : status;
    }
    status = msy_tag_table_lookup(txn, space->number, fetch.tag, &entry);
    if (status == MESHSYNC_OK && (abandon || !msy_pin_is_fetched(entry.state))) {
        status = MESHSYNC_E_END;
    } else if (status == MESHSYNC_OK && fetch.phase == MSY_TAG_FETCH_RECEIVING) {
        return MESHSYNC_E_END;
    } else if (status == MESHSYNC_OK) {
        status = fetch_check(job, space, &fetch, &entry);
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT
               ? fetch_move(job, space, &fetch, MSY_TAG_FETCH_DROPPING)
               : status;
}
