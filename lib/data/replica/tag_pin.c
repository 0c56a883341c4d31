/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the table of pinned tags in step with the tag records, and schedules the work on it. */
#include "replica/tag_pin.h"

#include "base/error.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/step_limit.h"
#include "replica/tag_job.h"

enum { PIN_ERASURE_UNITS = 16 };    /* Units of work in one slice of an erasure. */
enum { PIN_UNIT_TAGS = 16 };        /* Tags, aliases and excluded changes in one unit of a pass. */
enum { PIN_UNIT_CHANGES = 256 };    /* Changes or epochs that one unit reads: about 1 ms. */
enum { PIN_DOUBLINGS_MAX = 23 };    /* Keeps the size of a unit within 32 bits. */
enum { PIN_FINGERPRINT_NOTED = 2 }; /* Differs from all computed fingerprints, which are odd. */

static meshsync_status pin_basis(struct msy_replica *replica, const struct msy_space_state *space,
                                 struct msy_tag_basis *basis)
{
    struct msy_invalidation marked = {.at = 0};
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status = msy_history_invalidation(replica->txn, space->number, &marked);
    status = status == MESHSYNC_OK ? msy_watermark_read(replica->txn, space->number, &watermark)
                                   : status;
    *basis = (struct msy_tag_basis){.space = space->number,
                                    .version = space->row.version,
                                    .permissions = space->perms_generation,
                                    .invalidation = marked.at,
                                    .watermark = watermark.lsn,
                                    .past = watermark.past,
                                    .forked = msy_store_forked(replica->txn)};
    return status;
}

/* Gives a search the budget of one unit, and starts it again if its progress may be wrong. */
static meshsync_status pin_search_enter(struct msy_replica *replica,
                                        const struct msy_space_state *space,
                                        struct msy_tag_search *search)
{
    struct msy_tag_basis basis;
    const meshsync_status status = pin_basis(replica, space, &basis);
    /* Any change may have been a further fork, which renames chains. */
    const bool renamed = basis.forked != 0 && search->changes != space->changes;
    const bool moved = memcmp(&basis, &search->basis, sizeof basis) != 0;
    if (moved || renamed) {
        msy_buf_reset(&search->at.epochs);
    }
    if (moved || (renamed && search->at.stage < MSY_SEARCH_EXCLUDED)) {
        search->at.stage = MSY_SEARCH_EPOCHS;
        search->restarts += search->paused && search->restarts < PIN_DOUBLINGS_MAX ? 1 : 0;
    }
    search->basis = basis;
    search->changes = space->changes;
    search->at.lsn_last = replica->lsn_last;
    search->at.left = (uint64_t)PIN_UNIT_CHANGES << search->restarts;
    return status;
}

/* ---- Reviewing the tags ---- */

struct pin_review {
    struct msy_tag_job *job;
    struct msy_space_state *space;
    struct msy_tag_review *pass;
    struct msy_cut_search *search;
    struct msy_tag_basis basis;
    uint64_t excluded_lsn; /* Of the first excluded change, or UINT64_MAX. */
    bool changed;
};

/* Fills *known for the current tag. Returns true if the cache shows that its history is safe. */
static bool pin_recall(const struct pin_review *at, const uint8_t *id, struct msy_tag_known *known)
{
    *known = (struct msy_tag_known){.lsn = at->pass->tag.lsn, .basis = at->basis};
    known->basis.watermark = 0;
    known->basis.past = 0;
    memcpy(known->id, id, sizeof known->id);
    msy_tag_known_get(at->job, known);
    return known->from != 0 && known->from >= at->basis.watermark &&
           known->from >= at->basis.past && known->from >= at->pass->end &&
           known->from <= at->excluded_lsn;
}

/* Decides the state of a tag that has no entry. It stays FREE while its history is safe. */
static meshsync_status pin_classify(struct pin_review *at, struct msy_pinned_tag *entry)
{
    struct msy_store_txn *txn = at->job->replica->txn;
    struct msy_tag_review *pass = at->pass;
    const uint32_t space = at->space->number;
    const bool fits = entry->number < MSY_PINNED_TAGS_MAX;
    struct msy_tag_known known;
    if (pin_recall(at, entry->id, &known)) {
        pass->needed_lsn = known.from < pass->needed_lsn ? known.from : pass->needed_lsn;
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_tag_log_cut_some(at->search, txn, space, &pass->tag);
    uint64_t from = at->search->cut.from;
    if (status == MESHSYNC_E_FORGOTTEN && fits && !pass->tag.dormant) {
        entry->bound = pass->tag.lsn;
        return msy_tag_want(at->job, space, entry);
    }
    if (status == MESHSYNC_OK && pass->tag.lists_excluded) {
        status = msy_tag_excluded_first(txn, space, pass->tag.excluded, &from);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                : status;
    }
    status = msy_cut_in_log(&at->search->cut, txn, space, MSY_WATERMARKS_HIGHEST);
    /* Compaction discards erased values ahead of the watermark. A tag that came after their
     * erasure needs their hashes, or no peer could check it. After a compaction or an install, a
     * rewind also restores erased values that a discarded change had superseded. */
    bool is_late = false;
    if (status == MESHSYNC_OK && pass->tag.lists_excluded && from < pass->tag.lsn) {
        status = msy_erased_within(txn, at->job->replica->alloc, space, at->search->cut.from,
                                   pass->tag.lsn, &is_late);
    }
    status = is_late && at->basis.past > 0 ? MESHSYNC_E_FORGOTTEN : status;
    entry->bound = status == MESHSYNC_OK ? at->search->cut.last : pass->tag.lsn;
    if (status == MESHSYNC_E_FORGOTTEN) {
        entry->state = fits ? MSY_PIN_PROVING : MSY_PIN_FREE;
        return MESHSYNC_OK;
    }
    entry->state = fits && (from < pass->end || is_late) ? MSY_PIN_COMPUTING : MSY_PIN_FREE;
    if (entry->state == MSY_PIN_FREE && from < pass->needed_lsn) {
        pass->needed_lsn = from;
    }
    known.from = from;
    return status == MESHSYNC_OK && entry->state == MSY_PIN_FREE
               ? msy_tag_known_put(at->job, &known)
               : status;
}

/* Gets the entry of the current tag, and adds one if the tag needs it. */
static meshsync_status pin_review_tag(struct pin_review *at, const uint8_t *id,
                                      struct msy_pinned_tag *entry)
{
    *entry = msy_tag_table_find(msy_buf_bytes(&at->job->table), id);
    if (entry->state != MSY_PIN_FREE || at->pass->tag.clash) {
        return MESHSYNC_OK;
    }
    entry->serial = at->job->replica->lsn_last;
    const meshsync_status status = pin_classify(at, entry);
    if (status != MESHSYNC_OK || entry->state == MSY_PIN_FREE) {
        return status;
    }
    at->changed = true;
    return msy_tag_table_set(&at->job->table, entry);
}

static meshsync_status pin_review_named(struct pin_review *at, const char *name)
{
    struct msy_tag *tag = &at->pass->tag;
    struct msy_pinned_tag entry;
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status =
        msy_tag_find(at->job->replica->txn, at->space->number, msy_key_name(name), tag);
    if (status == MESHSYNC_OK && tag->clash) { /* Another tag may have lost the name. */
        at->space->tags.fingerprint = 0;
    } else if (status == MESHSYNC_OK && tag->of[0] == '\0') {
        msy_tag_id(tag, id);
        status = pin_review_tag(at, id, &entry);
    }
    at->space->tags.has_work = at->space->tags.has_work || at->changed;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Reviews only the tags that this batch has written. Returns E_END after the last. */
static meshsync_status pin_review_noted(struct pin_review *at)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->job->notes_count && status == MESHSYNC_OK; i++) {
        const struct msy_tag_note *note = &at->job->notes[i];
        status = note->space == at->space->number ? pin_review_named(at, note->name) : status;
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

/* Takes up the stored table, which each batch has kept in step with the records. Only a tag above
 * the watermark can have lost history without getting an entry. Returns E_END at the end. */
static meshsync_status pin_review_stored(struct pin_review *at)
{
    struct msy_tags_state *tags = &at->space->tags;
    const meshsync_bytes table = msy_buf_bytes(&at->job->table);
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const enum msy_pin_state state = msy_tag_table_at(table, i).state;
        tags->has_work = tags->has_work || (state != MSY_PIN_FREE && state != MSY_PIN_HELD);
    }
    if (table.len == 0) { /* The store may be from a release that pinned no tags. */
        tags->fingerprint = 0;
    }
    meshsync_status status = table.len > 0 && tags->history != 0 ? MESHSYNC_OK : MESHSYNC_E_END;
    while (status == MESHSYNC_OK) {
        status = msy_tag_next_since(at->job->replica, at->space->number, at->basis.watermark, name);
        status = status == MESHSYNC_OK ? pin_review_named(at, name) : status;
    }
    return status;
}

/* Reviews the next `count` tags. Returns E_END once the pass is complete, and E_BUSY if the
 * search for a cut has paused. */
static meshsync_status pin_review_tags(struct pin_review *at, uint64_t count)
{
    struct msy_tag_review *pass = at->pass;
    struct msy_tag_job *job = at->job;
    struct msy_replica *replica = job->replica;
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    for (; count > 0 && status == MESHSYNC_OK; count--) {
        const struct msy_tag before = pass->tag;
        status = msy_tag_step(replica->txn, at->space->number, &pass->tag, id);
        if (status != MESHSYNC_OK) {
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            continue;
        }
        struct msy_pinned_tag entry;
        status = pin_review_tag(at, id, &entry);
        pass->tag = status == MESHSYNC_E_BUSY ? before : pass->tag;
        if (status != MESHSYNC_OK) {
            return status;
        }
        /* A dormant tag keeps the data that is here, but is fetched only once it is reinstated. */
        if (entry.state != MSY_PIN_FREE &&
            !(pass->tag.dormant && msy_pin_is_fetched(entry.state))) {
            msy_tag_set_add(&pass->used, entry.number);
        }
    }
    const meshsync_bytes table = msy_buf_bytes(&job->table);
    for (uint32_t i = 0; i < msy_tag_table_count(table) && status == MESHSYNC_E_END; i++) {
        struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        if (entry.state > MSY_PIN_RELEASING && !msy_tag_set_has(&pass->used, i)) {
            entry.state = MSY_PIN_RELEASING;
            at->changed = true;
            (void)msy_tag_table_set(&job->table, &entry); /* Replacing an entry cannot fail. */
        }
        at->space->tags.has_work = at->space->tags.has_work || entry.state == MSY_PIN_RELEASING ||
                                   entry.state == MSY_PIN_PROVING ||
                                   msy_pin_is_fetched(entry.state);
    }
    return status;
}

static void pin_review_begin(struct msy_tag_review *pass, struct msy_space_state *space,
                             uint64_t end)
{
    *pass = (struct msy_tag_review){.space = space->number, .end = end, .needed_lsn = UINT64_MAX};
    space->tags.deleted = 0;
    space->tags.needed_lsn = 0; /* No history may go until the pass is complete. */
}

/* Advances job->review by one unit, or runs any other pass to its end. */
static meshsync_status pin_review_run(struct msy_tag_job *job, struct msy_space_state *space,
                                      struct msy_tag_review *pass, bool *changed)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct pin_review at = {.job = job, .space = space, .pass = pass, .excluded_lsn = UINT64_MAX};
    const bool sliced = pass == &job->review;
    struct msy_cut_search whole;
    msy_cut_search_init(&whole, job->replica->alloc);
    whole.lsn_last = job->replica->lsn_last;
    at.search = sliced ? &job->search.at : &whole;
    meshsync_status status = msy_tag_table_copy(txn, space->number, &job->table);
    status = status == MESHSYNC_OK ? pin_basis(job->replica, space, &at.basis) : status;
    if (status == MESHSYNC_OK && space->row.version >= 3) {
        status = msy_tag_excluded_first(txn, space->number, msy_bytes(NULL, 0), &at.excluded_lsn);
    }
    if (status == MESHSYNC_OK && sliced) {
        status = pin_search_enter(job->replica, space, &job->search);
    }
    if (status == MESHSYNC_OK) {
        status = pass->scope == MSY_REVIEW_NOTED ? pin_review_noted(&at)
                 : pass->scope == MSY_REVIEW_STORED
                     ? pin_review_stored(&at)
                     : pin_review_tags(&at, sliced ? PIN_UNIT_TAGS : UINT64_MAX);
    }
    msy_cut_search_fini(&whole);
    job->search.paused = sliced ? status == MESHSYNC_E_BUSY : job->search.paused;
    status = status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    if (status == MESHSYNC_E_END) {
        space->tags.needed_lsn = pass->needed_lsn;
        pass->space = 0;
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && at.changed) {
        msy_store_use_reserve(txn);
        status = msy_tag_job_put_table(job, space);
        *changed = true;
    }
    if (status != MESHSYNC_OK) {
        space->tags.fingerprint = 0;
        pass->space = 0;
    }
    return status;
}

/* Reviews the tags if they have changed. A wait must not succeed before a tag that has to be
 * fetched is WANTED, so the review is left to later steps only if there can be no such tag. */
static meshsync_status pin_notice(struct msy_tag_job *job, struct msy_space_state *space,
                                  bool *changed)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_tags_state *tags = &space->tags;
    struct msy_tag_review whole;
    const uint64_t history = tags->history;
    const bool is_noted =
        tags->fingerprint != 0 && tags->controls != 0 &&
        tags->controls + tags->noted == space->controls && job->offer.space != space->number &&
        job->review.space != space->number &&
        (tags->deleted == 0 || tags->noted == 0 || msy_tag_release_can_wait(txn, space));
    const bool opens = !tags->was_noticed && space->controls == 1 && !job->replica->repaired;
    uint64_t records = 0;
    bool intact = false;
    if (tags->controls == space->controls && tags->fingerprint != 0) {
        return MESHSYNC_OK;
    }
    tags->noted = 0;
    meshsync_status status = msy_tag_history_mark(txn, space->number, &tags->history);
    tags->was_noticed = true;
    if (status == MESHSYNC_OK && (opens || (is_noted && history == tags->history))) {
        whole = (struct msy_tag_review){.needed_lsn = tags->needed_lsn,
                                        .scope = opens ? MSY_REVIEW_STORED : MSY_REVIEW_NOTED};
        tags->controls = space->controls;
        if (opens || job->notes_count > 0) {
            tags->fingerprint = PIN_FINGERPRINT_NOTED;
            status = pin_review_run(job, space, &whole, changed);
        }
        if (status != MESHSYNC_OK || tags->fingerprint != 0) {
            return status;
        }
    }
    const uint64_t before = tags->fingerprint;
    status = status == MESHSYNC_OK ? msy_tag_records_mark(txn, space->number, &records) : status;
    tags->fingerprint = (records * 0x100000001b3U + tags->history) << 1 | 1;
    if (status == MESHSYNC_OK && tags->fingerprint != before) {
        status = msy_tag_history_is_intact(txn, space->number, &intact);
    }
    tags->controls = space->controls;
    tags->fingerprint = status == MESHSYNC_OK ? tags->fingerprint : 0;
    if (status != MESHSYNC_OK || tags->fingerprint == before) {
        return status;
    }
    const bool interrupts = job->review.space == space->number;
    const bool offered = job->offer.space == space->number && job->offer.records == records;
    job->offer.space = job->offer.space == space->number ? 0 : job->offer.space;
    job->review.space = interrupts ? 0 : job->review.space;
    tags->has_work = tags->has_work || offered;
    /* Starting the interrupted pass again in slices might never end. */
    pin_review_begin(&whole, space, interrupts ? job->review.end : 0);
    return interrupts || (!offered && !intact) ? pin_review_run(job, space, &whole, changed)
                                               : MESHSYNC_OK;
}

/* Does one unit of giving an entry to each tag that needs the history before LSN `end`. Sets
 * *changed if the table has changed. Returns E_END if no work remains. */
static meshsync_status pin_review(struct msy_tag_job *job, struct msy_space_state *space,
                                  uint64_t end, bool *changed)
{
    struct msy_tag_review *pass = &job->review;
    meshsync_status status = pin_notice(job, space, changed);
    if (status != MESHSYNC_OK || (space->tags.needed_lsn >= end && space->tags.needed_lsn != 0)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    struct msy_space_state *owner =
        pass->space != 0 ? msy_replica_space(job->replica, pass->space) : NULL;
    if (owner == NULL || owner->erased) {
        pin_review_begin(pass, space, end);
        job->search.basis.space = 0;
        job->search.restarts = 0;
        job->search.paused = false;
    } else if (owner != space) { /* Spaces that take turns must not undo each other's progress. */
        status = pin_notice(job, owner, changed);
        if (status == MESHSYNC_OK && pass->space != 0) {
            status = pin_review_run(job, owner, pass, changed);
        }
        pass->space = status == MESHSYNC_OK ? pass->space : 0;
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                  : status; /* The owner tries again. */
    }
    status = pin_review_run(job, space, pass, changed);
    return status == MESHSYNC_OK && pass->space == 0 && pass->end >= end ? MESHSYNC_E_END : status;
}

/* Damage must not fail the batch. The tags are reviewed again after its repair. */
static meshsync_status pin_tolerate(struct msy_replica *replica,
                                    const struct msy_space_state *space, meshsync_status status)
{
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    msy_replica_log(replica, MSY_LOG_WARN, space->number,
                    "a record of space %u is damaged: its tags are not pinned yet", space->first);
    return MESHSYNC_OK;
}

void msy_tags_note(struct msy_replica *replica, struct msy_space_state *space,
                   const struct msy_change *change)
{
    struct msy_tag_job *job = replica->tagging;
    bool is_noted = job != NULL;
    for (uint32_t i = 0; i < change->ops_count && is_noted; i++) {
        const struct msy_op *op = &change->ops[i];
        struct msy_tag_note note = {.space = space->number};
        is_noted = op->form != MSY_OP_DROPPED;
        if (is_noted && change->collections[op->collection].len == 0 &&
            msy_control_is(op->path, "tag")) {
            const bool is_named = msy_tag_name_in(op->path, note.name);
            is_noted =
                (op->kind == MSY_OP_VALUE || is_named) && job->notes_count < MSY_TAG_NOTES_MAX;
            if (is_noted && is_named) {
                job->notes[job->notes_count++] = note;
            }
            if (is_noted && op->kind != MSY_OP_VALUE) { /* The next compaction reviews all tags. */
                space->tags.deleted += 1;
                space->tags.needed_lsn = 0;
            }
        }
    }
    space->tags.noted += is_noted ? 1 : 0;
}

meshsync_status msy_tags_pass(struct msy_replica *replica, bool ticks)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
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
            status = status == MESHSYNC_OK ? pin_notice(job, space, &changed) : status;
            status = pin_tolerate(replica, space, status);
        }
        tags->noted = 0;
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
    if (replica->tagging != NULL) {
        replica->tagging->notes_count = 0;
    }
    return status;
}

/* ---- Pinning from this node's own data ---- */

/* Finds the newest entry that is PROVING, or COMPUTING if `computing` is set. E_END if none is.
 * The task's own comes first, so that a stream of new tags cannot keep it from finishing. */
static meshsync_status pin_find_unfinished(struct msy_store_txn *txn, uint32_t space,
                                           const struct msy_tag_task *task, bool computing,
                                           struct msy_pinned_tag *entry)
{
    meshsync_bytes table;
    const meshsync_status status = msy_tag_table_get(txn, space, &table);
    *entry = (struct msy_pinned_tag){.state = MSY_PIN_FREE};
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag one = msy_tag_table_at(table, i);
        if (one.state != MSY_PIN_PROVING && (!computing || one.state != MSY_PIN_COMPUTING)) {
            continue;
        }
        if (task->space == space && task->entry.number == i && task->entry.serial == one.serial) {
            *entry = one;
            break;
        }
        *entry = msy_pin_is_older(&one, entry) ? *entry : one;
    }
    return status == MESHSYNC_OK && entry->state == MSY_PIN_FREE ? MESHSYNC_E_END : status;
}

/* Finds the task's cut in the copy `from`. Closes task->source if it cannot go on. */
static meshsync_status pin_find_cut(struct msy_replica *replica, struct msy_tag_task *task,
                                    uint32_t from)
{
    struct msy_store_txn *txn = replica->txn;
    struct msy_cut_search *search = &task->search.at;
    meshsync_status status =
        pin_search_enter(replica, msy_replica_space(replica, from), &task->search);
    if (status == MESHSYNC_OK && search->stage != MSY_SEARCH_DONE) {
        msy_tag_task_close(task);
        status = msy_tag_log_cut_some(search, txn, from, &task->tag);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    search->cut.proven = task->proven;
    status = msy_cut_in_log(&search->cut, txn, from, MSY_WATERMARKS_HIGHEST);
    if (status != MESHSYNC_E_FORGOTTEN) {
        return status;
    }
    msy_tag_task_close(task);
    task->checked = false; /* Only the digest can tell. */
    task->repeats = false;
    if (task->planned) {
        msy_tag_task_widen(task);
    }
    status = msy_cut_trust(&search->cut, txn, from);
    task->proven = search->cut.proven;
    return status == MESHSYNC_OK ? msy_cut_in_log(&search->cut, txn, from, MSY_WATERMARKS_HIGHEST)
                                 : status;
}

/* Makes task->source read the task's tag in the copy `from`. Returns E_BUSY if that takes more
 * units, and E_FORGOTTEN if it cannot. */
static meshsync_status pin_choose(struct msy_replica *replica, struct msy_tag_task *task,
                                  uint32_t from)
{
    struct msy_pinned_tag held;
    meshsync_status status = msy_tag_table_lookup(replica->txn, from, task->entry.id, &held);
    const bool pinned = status == MESHSYNC_OK && held.state == MSY_PIN_HELD;
    if (task->source != NULL && (pinned || task->source->pinned)) {
        msy_tag_task_close(task);
    }
    status = status == MESHSYNC_OK && !pinned ? pin_find_cut(replica, task, from) : status;
    if (status == MESHSYNC_OK && task->source == NULL) {
        status = msy_source_open(replica->alloc, replica->txn, from, &task->source);
    }
    if (status == MESHSYNC_OK) {
        status = msy_source_resume(task->source, replica->txn, (uint32_t)task->search.at.left,
                                   task->repeats);
    }
    if (status == MESHSYNC_OK && pinned) {
        msy_source_use_pin(task->source, &held);
    } else if (status == MESHSYNC_OK) {
        status = msy_source_use_history_some(task->source, &task->search.at.cut);
    }
    if (status == MESHSYNC_E_BUSY && task->source != NULL) {
        msy_source_suspend(task->source);
    }
    return status;
}

/* Continues pinning the newest unfinished tag of `space` from the copy `from`. */
static meshsync_status pin_some(struct msy_tag_job *job, struct msy_tag_task *task, uint32_t from,
                                struct msy_space_state *space, bool computing)
{
    struct msy_replica *replica = job->replica;
    struct msy_pinned_tag entry;
    meshsync_status status =
        pin_find_unfinished(replica->txn, space->number, task, computing, &entry);
    if (status == MESHSYNC_E_END && task->space == 0 && task->neighbour.space == space->number) {
        msy_tag_task_widen(task);
        msy_pathlog_reset(&job->indexed);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_tag_task_enter(job, task, from, space, &entry);
    status = status == MESHSYNC_OK ? pin_choose(replica, task, from) : status;
    status = status == MESHSYNC_OK ? msy_tag_task_unit(job, task, space, task->source) : status;
    task->search.paused = status == MESHSYNC_E_BUSY || task->repeats;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_BUSY) {
        return MESHSYNC_OK;
    }
    msy_tag_task_close(task);
    if (status == MESHSYNC_E_END) {
        entry.state = MSY_PIN_HELD;
        status = MESHSYNC_OK;
    } else if (status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_PROTOCOL ||
               status == MESHSYNC_E_NOT_FOUND ||
               (status == MESHSYNC_E_STORE_CORRUPT && space->hidden)) {
        /* No peer serves a dormant tag. Its reinstatement causes another review. */
        const bool is_dormant =
            status != MESHSYNC_E_NOT_FOUND && task->tag.dormant && !space->hidden;
        entry.state = MSY_PIN_RELEASING;
        space->tags.has_work = space->tags.has_work || is_dormant;
        status = is_dormant ? MESHSYNC_OK : msy_tag_want(job, space->number, &entry);
    } else {
        return status;
    }
    task->space = 0;
    return status == MESHSYNC_OK ? msy_tag_job_put_entry(job, space, &entry) : status;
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
        bool changed = false;
        status = space->tags.needed_lsn == 0 ? pin_review(job, space, 0, &changed) : MESHSYNC_E_END;
        status = status == MESHSYNC_E_END ? msy_tag_release_some(job, space) : status;
        if (status == MESHSYNC_E_END) {
            status = pin_some(job, &job->own, space->number, space, space->tags.erasure_waits);
        }
        if (status == MESHSYNC_E_END) {
            space->tags.erasure_waits = false;
            status = msy_tag_fetch_some(job, space, false);
        }
        if (status == MESHSYNC_E_END && job->erasing.space == space->number) {
            status = msy_tag_scrub_some(job, &job->erasing);
        }
        if (status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT) {
            space->tags.has_work = false;
            /* After damage, the next tick looks again. */
            space->tags.fingerprint = status == MESHSYNC_E_END ? space->tags.fingerprint : 0;
            return status == MESHSYNC_E_END ? MESHSYNC_OK : pin_tolerate(replica, space, status);
        }
        space = msy_step_enough(event->limiter, replica->txn) ? NULL : space;
    }
    return status;
}

/* Stores rows that another thread has computed from this node's history. If it does, sets *stored
 * to the number of the space. */
static meshsync_status pin_own_page(struct msy_tag_job *job, struct msy_space_state *space,
                                    const struct msy_tag_page *page, uint32_t *stored)
{
    struct msy_pinned_tag entry;
    meshsync_status status =
        msy_tag_table_lookup(job->replica->txn, space->number, page->tag, &entry);
    if (status != MESHSYNC_OK || entry.state != MSY_PIN_COMPUTING || entry.serial != page->serial) {
        return status;
    }
    *stored = space->first;
    msy_store_use_reserve(job->replica->txn);
    status = msy_tag_job_choose(job, space, &entry, page->rows.len > 0);
    if (status == MESHSYNC_OK) {
        status = msy_tag_import(job, space, MSY_NAME_ROW_TAG_ITEM, entry.bound, page->rows);
    }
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
    uint32_t stored = 0;
    const bool own = page.base == MSY_BASE_OWN;
    meshsync_status status = space != NULL ? msy_tag_job(replica, &job) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && space != NULL) {
        status =
            own ? pin_own_page(job, space, &page, &stored) : msy_tag_fetch_page(job, space, &page);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(&error, status, "a pinned tag is damaged: verify the space");
        status = MESHSYNC_OK;
    }
    return status == MESHSYNC_OK && (own || page.serial == MSY_PAGE_SERIAL_ANSWERED)
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, stored, NULL, &error)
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
    *later = false;
    while (status == MESHSYNC_OK &&
           !*later) { /* The sweep also discards history before the watermark. */
        status = pin_review(job, space, *end > watermark.lsn ? *end : watermark.lsn, later);
        *later = *later || (status == MESHSYNC_OK && msy_step_enough(event->limiter, replica->txn));
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    *end = space->tags.needed_lsn < *end ? space->tags.needed_lsn : *end;
    /* A step that has added entries ends here, so that the caller can compute them instead. */
    while (status == MESHSYNC_OK && !*later) {
        status = msy_tag_complete_some(job, space->number);
        status = status == MESHSYNC_E_END ? msy_tag_release_some(job, space) : status;
        if (status == MESHSYNC_E_END) {
            status = pin_some(job, &job->own, space->number, space, true);
        }
        *later = status == MESHSYNC_OK && msy_step_enough(event->limiter, replica->txn);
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
    const bool reviewed = status == MESHSYNC_E_END;
    status = reviewed ? MESHSYNC_OK : status;
    for (uint32_t i = 0; reviewed && i < PIN_ERASURE_UNITS && status == MESHSYNC_OK; i++) {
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
    if (scrub->space == space->number) { /* No tag can arrive meanwhile, so do not await ticks. */
        space->tags.has_work = true;
        msy_background_request(replica, MSY_JOB_TAGS);
    }
    return status;
}

meshsync_status msy_tags_carry_over(struct msy_replica *replica, uint32_t old,
                                    struct msy_space_state *copy)
{
    struct msy_tag_job *job = NULL;
    meshsync_status status = msy_tag_job(replica, &job);
    /* All tags get their entries first, so that each can be computed from its neighbour. */
    status = status == MESHSYNC_OK ? msy_tag_offer_some(job, old, copy) : status;
    if (status != MESHSYNC_E_END) {
        return status;
    }
    status = pin_some(job, &job->carried, old, copy, true);
    /* The copy may have erasures that `old` lacks. They must apply before a reader sees it. */
    if (status == MESHSYNC_OK) {
        return msy_tag_scrub_begin(job, &job->carrying, copy->number, MSY_NAME_ROW_TAG_ITEM,
                                   msy_tag_stable_lsn(copy));
    }
    if (status == MESHSYNC_E_END && job->carrying.space == copy->number) {
        status = msy_tag_scrub_some(job, &job->carrying);
    }
    return status;
}

void msy_tags_close(struct msy_replica *replica)
{
    msy_tag_job_free(replica);
}
