/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes (redacts) erased values from the log, a small amount of work at a time.
 *
 * The values of a key are found by following the key's history, so the cost depends on the length
 * of that history. Below the compaction watermark, key histories are incomplete, so that part of
 * the log is scanned instead. One scan serves all erasures in progress.
 */
#include "replica/erasure.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/access_update.h"
#include "replica/apply.h"
#include "replica/catch_up.h"
#include "replica/common.h"
#include "replica/compact.h"
#include "replica/compact_checkpoint.h"
#include "replica/compact_trim.h"
#include "replica/erasure_copies.h"
#include "replica/install_erase.h"
#include "replica/snapshot_seal.h"
#include "replica/tag_pin.h"

enum {
    ERASURE_SLICE_WORK = 8192, /* Work per slice, in the units of struct msy_trim; about 10 ms. */
    ERASURE_TRACE_OPS = 8,     /* Indexing this many ops of a change is one unit of work. */
    ERASURE_VISITED = 1024,    /* Changes that are remembered as redacted. */
    ERASURE_ASK_MS = 3000,     /* Minimum wait before a member requests a checkpoint. */
    ERASURE_ASK_SPREAD_MS = 15000,
    ERASURE_KEYS_ENOUGH = 65536 /* Further erasures wait once this many keys are in progress. */
};

/* A key to erase, and the op that erases it. The op is normally a CLEAR. It is a plain delete if it
 * erases a copy that an undo restored (replica/erasure_copies.h). */
struct erasure_key {
    meshsync_bytes collection, path; /* Stored in the arena. */
    uint64_t lsn;
    uint32_t index;
};

struct msy_erasure {
    struct msy_replica *replica;
    struct msy_space_state *space; /* Valid for the current slice of work. */
    uint32_t number;               /* Number of the space. */
    uint64_t *lsns;                /* LSNs of the unfinished erasures, newest first. */
    uint32_t lsns_count, lsns_cap;
    uint32_t first; /* Index in `lsns` of the first erasure that is in progress. */
    struct msy_arena arena;
    struct erasure_key *keys; /* Sorted. */
    uint32_t keys_count, keys_cap;
    uint32_t traced; /* Number of keys whose history has been processed. */
    bool tracing;
    struct msy_keylog trace;
    struct msy_pathlog indexed; /* Keeps the changes of one key's history for the next keys. */
    uint64_t visited[ERASURE_VISITED]; /* LSNs. One visit of a change serves all keys. */
    uint64_t found;                    /* LSN of the next change to redact, or 0 if none. */
    uint64_t scanned;                  /* Next LSN to scan before the watermark. */
    uint64_t until;                    /* The scan of the log must reach at least this LSN. */
    uint32_t work;                     /* Valid for the current slice of work. */
    const struct erasure_key *read; /* The key whose erasing op is loaded in `change` and `vector`,
                                       or NULL. */
    bool scrubs;                    /* True once the current copy is done. */
    bool tags_done;                 /* True once its pinned tags are done too. */
    struct msy_scrub scrub;
    struct msy_change change;
    struct msy_vector vector;
};

void msy_erasure_drop(struct msy_replica *replica)
{
    struct msy_erasure *job = replica->erasure;
    if (job == NULL) {
        return;
    }
    if (job->tracing) {
        msy_keylog_fini(&job->trace);
    }
    msy_pathlog_fini(&job->indexed);
    msy_vector_fini(&job->vector);
    msy_change_fini(&job->change);
    msy_arena_fini(&job->arena);
    msy_free(replica->alloc, job->keys, job->keys_cap * sizeof *job->keys);
    msy_free(replica->alloc, job->lsns, job->lsns_cap * sizeof *job->lsns);
    msy_free(replica->alloc, job, sizeof *job);
    replica->erasure = NULL;
}

/* ---- Finding unfinished erasures ---- */

/* Lists the unfinished erasures, newest first. Erasures are carried out in log order, so the search
 * normally stops at the newest finished erasure. If the store has excluded changes, the search
 * continues, because an older erasure may have been skipped. */
static meshsync_status erasure_list(struct msy_erasure *job, struct msy_erased *erased)
{
    meshsync_status status = msy_erased_next(erased);
    for (; status == MESHSYNC_OK && (!erased->done || msy_store_has_excluded(erased->pathlog.txn));
         status = msy_erased_next(erased)) {
        if (erased->done || !erased->change->authorized) {
            continue;
        }
        if (!msy_array_grow(job->replica->alloc, &job->lsns, &job->lsns_cap, job->lsns_count + 1,
                            sizeof *job->lsns)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        job->lsns[job->lsns_count++] = erased->change->lsn;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static int erasure_order(const void *a, const void *b)
{
    const struct erasure_key *left = (const struct erasure_key *)a;
    const struct erasure_key *right = (const struct erasure_key *)b;
    int order = msy_bytes_compare(left->collection, right->collection);
    order = order != 0 ? order : msy_bytes_compare(left->path, right->path);
    order = order != 0 ? order : (left->lsn > right->lsn) - (left->lsn < right->lsn);
    return order != 0 ? order : (left->index > right->index) - (left->index < right->index);
}

static meshsync_status erasure_add_keys(struct msy_erasure *job, struct msy_pathlog *back,
                                        uint64_t lsn)
{
    struct msy_pathlog_change *found = NULL;
    struct msy_pathlog_decoded said = {.kind = MSY_OP_ERASE};
    meshsync_status status = msy_pathlog_change(back, lsn, &found);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < found->ops_count && said.kind != MSY_OP_CLEAR;
         i++) {
        msy_pathlog_read(found, &found->ops[i], &said);
    }
    const uint32_t kind = said.kind == MSY_OP_CLEAR ? MSY_OP_CLEAR : MSY_OP_ERASE;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < found->ops_count; i++) {
        const meshsync_bytes name = found->collections[found->ops[i].collection];
        msy_pathlog_read(found, &found->ops[i], &said);
        if (said.kind != kind || name.len == 0) {
            continue;
        }
        uint8_t *bytes = (uint8_t *)msy_arena_take(&job->arena, name.len + said.path.len);
        if (bytes == NULL || !msy_array_grow(job->replica->alloc, &job->keys, &job->keys_cap,
                                             job->keys_count + 1, sizeof *job->keys)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        memcpy(bytes, name.data, name.len);
        memcpy(bytes + name.len, said.path.data, said.path.len);
        job->keys[job->keys_count++] =
            (struct erasure_key){.collection = {bytes, name.len},
                                 .path = {bytes + name.len, said.path.len},
                                 .lsn = lsn,
                                 .index = found->ops[i].index};
    }
    return status;
}

/* Finds the unfinished erasures, and collects the keys to erase, oldest erasure first. Only
 * erasures that all administrators have acknowledged are included. */
static meshsync_status erasure_plan(struct msy_erasure *job, struct msy_erased *erased)
{
    meshsync_status status = erasure_list(job, erased);
    job->first = job->lsns_count;
    job->replica->erasures_moved = true;
    if (status != MESHSYNC_OK) {
        return status;
    }
    job->space->erasure_lsn = job->lsns_count > 0 ? job->lsns[0] : 0;
    uint64_t end = job->space->erasure_lsn + 1;
    if (job->lsns_count > 0) {
        status = msy_checkpoint_limit(job->replica, job->space, 0, &end);
    }
    while (status == MESHSYNC_OK && job->first > 0 && job->keys_count < ERASURE_KEYS_ENOUGH) {
        const uint64_t lsn = job->lsns[job->first - 1];
        bool stable = lsn < end;
        status =
            stable ? status : msy_checkpoint_is_implied(job->replica, job->space, lsn, &stable);
        if (!stable) {
            break;
        }
        job->first -= 1;
        status = erasure_add_keys(job, &erased->pathlog, job->lsns[job->first]);
    }
    if (job->keys_count > 1) {
        qsort(job->keys, job->keys_count, sizeof *job->keys, erasure_order);
    }
    return status;
}

static meshsync_status erasure_new(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_erasure *job = (struct msy_erasure *)msy_new(replica->alloc, sizeof *job);
    if (job == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    job->replica = replica;
    job->space = space;
    job->number = space->number;
    msy_arena_init(&job->arena, replica->alloc);
    msy_pathlog_init(&job->indexed, replica->alloc, NULL, space->number);
    msy_vector_init(&job->vector, replica->alloc);
    msy_change_init(&job->change, replica->alloc);
    replica->erasure = job;
    return MESHSYNC_OK;
}

/* Starts an erasure job. Leaves replica->erasure NULL if there is nothing to do now. */
static meshsync_status erasure_begin(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_erased erased;
    bool allowed = false;
    meshsync_status status = msy_erased_init(&erased, replica->alloc, replica->txn, space->number);
    space->erasure_lsn = erased.next; /* erasure_plan() corrects this value. */
    if (status != MESHSYNC_OK) {
        space->erasure_controls = 0; /* Retry in the next batch. */
    }
    if (status == MESHSYNC_OK && erased.next != 0) {
        status = msy_trim_allowed(replica, space, &allowed);
    }
    if (status == MESHSYNC_E_PROTOCOL) {
        space->erasure_lsn = 0;
        status = MESHSYNC_OK;
    } else if (status == MESHSYNC_OK && allowed) {
        status = erasure_new(replica, space);
    }
    struct msy_erasure *job = replica->erasure;
    if (job != NULL) {
        status = erasure_plan(job, &erased);
    }
    if (job != NULL && (status != MESHSYNC_OK || job->first == job->lsns_count)) {
        msy_erasure_drop(replica);
    }
    msy_erased_fini(&erased);
    return status;
}

/* ---- Choosing the values to redact ---- */

static bool erasure_references(const struct msy_change *change, const struct msy_op *erase,
                               const struct msy_trim_op *op)
{
    bool found = false;
    for (uint32_t i = 0; i < erase->kills_count && !found; i++) {
        const struct msy_kill *kill = &change->kills[erase->kills_first + i];
        const struct msy_ref *ref = kill->ref > 0 ? &change->refs[kill->ref - 1] : NULL;
        found = ref != NULL && kill->index == op->index &&
                ref->hash_prefix == msy_get_be64(op->hash) && ref->seq == op->change->header.seq &&
                msy_actor_equal(&ref->actor, &op->change->header.actor) &&
                erase->path.len == op->op->path.len;
    }
    return found;
}

/* Sets *covers if the erasure of `key` supersedes the op. */
static meshsync_status erasure_covers(struct msy_erasure *job, const struct erasure_key *key,
                                      const struct msy_trim_op *op, bool *covers)
{
    struct msy_replica *replica = job->replica;
    struct msy_record record;
    struct msy_tip tip = {.actor = op->change->header.actor, .seq = op->change->header.seq};
    struct msy_clear past = {.txn = replica->txn,
                             .space = job->number,
                             .header = &job->change.header,
                             .lsn = key->lsn,
                             .scratch = &replica->scratch_header};
    meshsync_status status = MESHSYNC_OK;
    memcpy(tip.hash, op->hash, sizeof tip.hash);
    if (job->read == NULL || job->read->lsn != key->lsn) {
        status = msy_history_record(replica->txn, key->lsn, &record);
        if (status == MESHSYNC_OK) {
            status = msy_change_parse(&job->change, record.change, NULL);
        }
    }
    if (status == MESHSYNC_OK && job->read != key &&
        job->change.ops[key->index].kind == MSY_OP_CLEAR) {
        status = msy_clear_read_vector(job->change.ops[key->index].payload, &job->vector);
    }
    job->read = status == MESHSYNC_OK ? key : NULL;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (job->change.ops[key->index].kind == MSY_OP_ERASE) {
        *covers = erasure_references(&job->change, &job->change.ops[key->index], op);
        return MESHSYNC_OK;
    }
    msy_clear_init(&past, replica->alloc);
    status = msy_clear_covers(&past, &job->vector, &tip, op->lsn, covers);
    msy_clear_fini(&past);
    return status;
}

/* Decides whether to redact an op. An op is redacted if an erasure of its path, or of an ancestor
 * path, superseded it. */
static meshsync_status erasure_choose(const struct msy_trim_op *op, enum msy_op_form *form)
{
    struct msy_erasure *job = (struct msy_erasure *)op->user;
    const meshsync_bytes path = op->op->path;
    struct erasure_key sought = {.collection = op->change->collections[op->op->collection],
                                 .path = {path.data, 0},
                                 .lsn = op->lsn,
                                 .index = UINT32_MAX};
    meshsync_status status = MESHSYNC_OK;
    bool covers = false;
    while (op->op->kind == MSY_OP_VALUE && sought.path.len < path.len) {
        uint32_t at = 0;
        sought.path.len += msy_path_first_bytes(
            msy_bytes(path.data + sought.path.len, path.len - sought.path.len));
        (void)msy_array_find(job->keys, job->keys_count, sizeof sought, &sought, erasure_order,
                             &at);
        for (; at < job->keys_count && !covers && status == MESHSYNC_OK &&
               msy_bytes_equal(job->keys[at].path, sought.path) &&
               msy_bytes_equal(job->keys[at].collection, sought.collection);
             at++) {
            status = erasure_covers(job, &job->keys[at], op, &covers);
        }
    }
    *form = covers ? MSY_OP_REDACTED : MSY_OP_INTACT;
    return status;
}

static meshsync_status erasure_visit(struct msy_erasure *job, uint64_t lsn)
{
    struct msy_record record;
    struct msy_trim trim = {.lsn = lsn, .choose = erasure_choose, .user = job};
    meshsync_status status = msy_history_record_raw(job->replica->txn, lsn, &record);
    if (job->read != NULL && job->change.ops[job->read->index].kind == MSY_OP_CLEAR) {
        job->read = NULL; /* The last rewrite may have moved the vectors of its change. */
    }
    const bool stored = status == MESHSYNC_OK;
    if (stored && record.space == job->number && !msy_record_is_stub(&record)) {
        status = msy_trim(job->replica, job->space, &trim);
    }
    job->work += 1 + trim.work;
    job->replica->erased += trim.ops;
    job->scrub.redacted = job->scrub.redacted || trim.ops > 0;
    /* Compaction may have discarded the change since it was found. */
    return status == MESHSYNC_E_NOT_FOUND && !stored ? MESHSYNC_OK : status;
}

/* ---- Finding the values ---- */

static bool erasure_has_value(const meshsync_history_change *change)
{
    bool has = false;
    for (size_t i = 0; i < change->ops_count && !has; i++) {
        has = change->ops[i].type == MESHSYNC_EVENT_PUT;
    }
    return has;
}

/* Moves to the previous change in the history of the key being erased. */
static meshsync_status erasure_trace(struct msy_erasure *job, uint64_t past)
{
    const struct erasure_key *key = &job->keys[job->traced];
    const struct msy_keylog_query of = {job->replica->txn, job->number, key->collection, key->path};
    meshsync_history_change change = {.lsn = 0};
    meshsync_status status = MESHSYNC_OK;
    if (!job->tracing) {
        job->tracing = true;
        status = msy_keylog_init(&job->trace, job->replica->alloc, &of, NULL);
    }
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_LIMIT) {
        /* The key's history is unavailable, so scan the log. */
        job->until = key->lsn > job->until ? key->lsn : job->until;
        status = MESHSYNC_E_END;
    }
    if (status == MESHSYNC_OK) {
        struct msy_pathlog *log = &job->trace.pathlog;
        log->copy = NULL;
        log->bytes_read = 0;
        msy_pathlog_swap(log, &job->indexed);
        status = msy_keylog_next(&job->trace, of.txn, &change, NULL);
        msy_pathlog_swap(log, &job->indexed);
        job->work += 1 + (log->bytes_read > 0 ? 1 + log->parsed->ops_count / ERASURE_TRACE_OPS : 0);
    }
    if (status == MESHSYNC_OK && change.lsn >= past) {
        uint64_t *visited = &job->visited[change.lsn % ERASURE_VISITED];
        if (*visited != change.lsn && erasure_has_value(&change)) {
            job->found = *visited = change.lsn;
        }
    } else if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        msy_keylog_fini(&job->trace);
        job->tracing = false;
        job->traced += 1;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Finds the next change below the compaction watermark, skipping stubs. Returns E_END if there is
 * none. */
static meshsync_status erasure_scan(struct msy_erasure *job, uint64_t past)
{
    uint8_t key[8];
    const uint64_t last = job->lsns[job->first];
    const uint64_t until = past > job->until ? past : job->until;
    struct msy_store_each row = {
        .txn = job->replica->txn, .table = MSY_TABLE_LOG, .from = msy_key_log(key, job->scanned)};
    while (msy_store_each(&row)) {
        const uint64_t lsn = row.key.len == sizeof key ? msy_get_be64(row.key.data) : 0;
        job->found = lsn < until && lsn < last ? lsn : 0;
        row.status = lsn != 0 ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
    }
    job->scanned = job->found != 0 ? job->found + 1 : job->scanned;
    return row.status == MESHSYNC_OK && job->found == 0 ? MESHSYNC_E_END : row.status;
}

/* Redacts values until the work limit for one call is reached. Returns E_END once all values are
 * redacted. */
static meshsync_status erasure_advance(struct msy_erasure *job)
{
    struct msy_watermark watermark;
    meshsync_status status = msy_watermark_read(job->replica->txn, job->number, &watermark);
    while (status == MESHSYNC_OK && job->work < ERASURE_SLICE_WORK) {
        if (job->found != 0) {
            status = erasure_visit(job, job->found);
            job->found = status == MESHSYNC_OK ? 0 : job->found;
        } else if (job->traced < job->keys_count) {
            status = erasure_trace(job, watermark.past);
        } else if (!job->scrubs) {
            status = erasure_scan(job, watermark.past);
            job->scrubs = status == MESHSYNC_E_END;
            status = job->scrubs ? MESHSYNC_OK : status;
        } else {
            job->scrub.choose = erasure_choose;
            job->scrub.user = job;
            job->read = NULL;
            status = msy_install_scrub(job->replica, job->space, &job->scrub);
            job->work += job->scrub.work;
        }
    }
    return status;
}

/* Flags the erasures as done, oldest first. */
static meshsync_status erasure_finish(struct msy_erasure *job)
{
    meshsync_status status = msy_erased_note_order(job->replica->txn, job->replica->alloc,
                                                   job->number, job->lsns[job->lsns_count - 1]);
    job->replica->compacted = true;
    job->replica->erasures_moved = true;
    for (uint32_t i = job->lsns_count; i > job->first && status == MESHSYNC_OK; i--) {
        status = msy_apply_flags(job->replica, job->lsns[i - 1], MSY_RECORD_ERASED, 0);
    }
    job->space->erasure_controls = 0; /* Force a new search for unfinished erasures. */
    /* An incomplete message cannot be searched for the values. */
    return status == MESHSYNC_OK ? msy_partial_clear(job->replica->txn, job->number) : status;
}

/* Does a limited amount of erasure work in one space. Returns E_BUSY or E_STORE_CORRUPT if the
 * erasure cannot continue now. */
static meshsync_status erasure_slice(struct msy_replica *replica, struct msy_space_state *space)
{
    if (replica->erasure != NULL && replica->erasure->number != space->number) {
        const struct msy_space_state *other = msy_replica_space(replica, replica->erasure->number);
        if (other != NULL && !other->erased) {
            return MESHSYNC_OK;
        }
        msy_erasure_drop(replica);
    }
    meshsync_status status = msy_writeset_flush_leaves(&replica->set);
    if (status == MESHSYNC_OK && replica->erasure == NULL) {
        space->erasure_controls = space->controls;
        status = erasure_begin(replica, space);
    }
    struct msy_erasure *job = replica->erasure;
    if (status != MESHSYNC_OK || job == NULL) {
        return status;
    }
    if (msy_store_flagged_space(replica->store) == space->number) {
        return MESHSYNC_E_STORE_CORRUPT; /* Wait for the repair, because redaction would move ops
                                            whose offsets the repair uses. */
    }
    msy_compaction_drop(replica);
    msy_store_use_reserve(replica->txn);
    job->space = space;
    job->work = 0;
    job->read = NULL;
    status = msy_tags_before_erasure(replica, space, job->lsns[job->first]);
    status = status == MESHSYNC_E_END ? erasure_advance(job) : status;
    if (status == MESHSYNC_E_END) {
        status = msy_tags_after_erasure(replica, space, job->lsns[job->first]);
    } else if (status == MESHSYNC_OK && job->scrubs && !job->tags_done) {
        /* Tags are readable, so they do not wait until a replaced copy has been deleted. */
        status = msy_tags_after_erasure(replica, space, job->lsns[job->first]);
        job->tags_done = status == MESHSYNC_E_END;
        status = job->tags_done ? MESHSYNC_OK : status;
    }
    const bool done = status == MESHSYNC_E_END;
    status = done ? erasure_finish(job) : status;
    if (done || status == MESHSYNC_E_STORE_CORRUPT) {
        msy_erasure_drop(replica);
    }
    return status;
}

/* ---- Scheduling ---- */

meshsync_status msy_erasure_pass(struct msy_replica *replica, bool ticks)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        status = msy_replica_prove_redacted(replica, space);
        status = status == MESHSYNC_OK ? msy_erasure_copies(replica, space) : status;
        const bool changed = space->erasure_controls != space->controls && replica->erasure == NULL;
        const bool held = space->erasure_hold_ms - replica->now_ms <= MSY_COPIES_HOLD_MS;
        if (status == MESHSYNC_OK && !space->erased && !held &&
            (changed || (ticks && space->erasure_lsn != 0))) {
            status = erasure_slice(replica, space);
        }
        /* If the store is full or damaged, a later tick resumes the erasure. */
        const bool repairs =
            space->erasure_lsn != 0 || msy_store_flagged_space(replica->store) == space->number;
        if (status == MESHSYNC_E_BUSY || (status == MESHSYNC_E_STORE_CORRUPT && repairs)) {
            status = MESHSYNC_OK;
        }
    }
    return status;
}

/*
 * Requests the checkpoint that an erasure needs before its values can be redacted. An ordinary
 * member may also have to request a checkpoint, because an administrator's checkpoint does not
 * cover the member's concurrent writes. One checkpoint serves all members, so each member waits for
 * a different time to avoid duplicate requests.
 */
static meshsync_status erasure_ask(struct msy_replica *replica, struct msy_space_state *space,
                                   bool waits)
{
    const uint8_t *self = msy_identity_public(replica->identity);
    const uint64_t delay_ms = ERASURE_ASK_MS + msy_get_be32(self) % ERASURE_ASK_SPREAD_MS;
    struct msy_access own;
    uint64_t end = space->erasure_lsn + 1;
    if (space->erasure_lsn == 0 || space->row.version < 2 || space->erased || space->row.left) {
        space->erasure_since_ms = 0;
        return MESHSYNC_OK;
    }
    if (space->erasure_since_ms == 0 || space->erasure_since_ms > replica->now_ms) {
        space->erasure_since_ms = replica->now_ms;
    }
    waits = waits && replica->now_ms - space->erasure_since_ms < delay_ms;
    meshsync_status status = msy_authz_now(replica, space, self, &own);
    if (status == MESHSYNC_OK && (own.level < MSY_RULES_LEVELS || !waits)) {
        status = msy_checkpoint_limit(replica, space, 1, &end);
    }
    return status == MESHSYNC_E_BUSY || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

meshsync_status msy_erasure_request_checkpoint(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        status = erasure_ask(replica, &replica->spaces[i], true);
    }
    return status;
}

meshsync_status msy_erasure_event(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event)
{
    meshsync_error error = {0};
    const uint64_t last = replica->lsn_last;
    const bool settled =
        space->unevaluated_count == 0 && !space->perms_stale && space->perms_next == NULL;
    meshsync_status status = MESHSYNC_OK;
    bool signs = false;
    if (settled) {
        /* If another space has an erasure in progress, finish that erasure first. */
        struct msy_space_state *first =
            replica->erasure != NULL ? msy_replica_space(replica, replica->erasure->number) : NULL;
        status = erasure_slice(replica, first != NULL && !first->erased ? first : space);
        if (status == MESHSYNC_OK) {
            status = msy_seal_for_erasure(replica, space, event->limiter, &signs);
        }
        status = status == MESHSYNC_OK && !signs ? erasure_ask(replica, space, false) : status;
    }
    if (status == MESHSYNC_E_BUSY) {
        (void)msy_fail(&error, MESHSYNC_E_STORE_FULL,
                       "the values are deleted, but erasing them needs space: compact or raise the "
                       "store's size limit to resume");
    } else if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(&error, status,
                       "the values are deleted, but the store is damaged: a running node erases "
                       "them after the repair");
    } else if (status != MESHSYNC_OK) {
        return status;
    }
    const bool more = !settled || signs || replica->lsn_last != last || replica->erasure != NULL ||
                      space->erasure_controls != space->controls;
    status = msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, more ? space->number : 0,
                                NULL, &error);
    if (status == MESHSYNC_OK) {
        struct msy_replica_effect *effect = &replica->effects->items[replica->effects->count - 1];
        effect->accepted = replica->erased;
        effect->pending = space->erasure_lsn != 0 ? 1 : 0;
    }
    return status;
}

/* ---- Repaired records ---- */

/*
 * Decides whether to redact an op of a repaired record: every superseded value is redacted. The
 * damaged record no longer shows which values were redacted, but every redacted value is also
 * marked as superseded. Redacting additional superseded values is harmless, because no read returns
 * them.
 */
static meshsync_status erasure_choose_superseded(const struct msy_trim_op *op,
                                                 enum msy_op_form *form)
{
    *form = op->dead && op->op->kind == MSY_OP_VALUE ? MSY_OP_REDACTED : MSY_OP_INTACT;
    return MESHSYNC_OK;
}

meshsync_status msy_erasure_reapply(struct msy_replica *replica, struct msy_space_state *space,
                                    uint64_t lsn)
{
    struct msy_trim trim = {.lsn = lsn, .choose = erasure_choose_superseded};
    uint64_t erased = 0;
    meshsync_status status =
        msy_erased_newest(replica->txn, replica->alloc, space->number, &erased);
    if (status == MESHSYNC_OK && erased > lsn) {
        status = msy_trim(replica, space, &trim);
    }
    return status == MESHSYNC_E_BUSY ? MESHSYNC_E_STORE_FULL : status;
}
