/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies one change and applies it to a hidden copy. This is where images are joined: an op is
 * dead if a snapshot covers its change and does not list it. A dead op adds nothing to the state,
 * and gets a dead mark, so that replaying the log gives the same result.
 */
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/ttl_origin.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/counter_reset.h"
#include "replica/install_job.h"
#include "replica/rebuild_leaves.h"
#include "replica/receive_authenticate.h"

/* Each slice of resets indexes its change again, so it is larger than a slice of ops. */
enum { APPLY_SLICE_RESETS = 512 };
/* Leaves that the CLEAR ops of one slice visit: about half a millisecond. */
enum { APPLY_SLICE_LEAVES = 500 };

/* What the images say about a change. */
struct apply_join {
    bool pinned;
    bool staged; /* A staged image covers it. */
    bool covered;
    bool sealed;
    bool whole;
    uint32_t lister; /* A staged image that pins it, or UINT32_MAX. */
};

static meshsync_status apply_invalid(struct msy_install_job *job, uint32_t image,
                                     const char *reason)
{
    return image < job->staged_count ? msy_install_problem(job, MSY_INSTALL_INVALID, image, reason)
                                     : MESHSYNC_E_STORE_CORRUPT;
}

static bool apply_is_dead(const struct msy_install_change *change, uint32_t index)
{
    return msy_image_live(msy_buf_bytes(&change->dead), index);
}

static void apply_set_dead(struct msy_install_change *change, uint32_t index, bool dead)
{
    uint8_t *byte = &change->dead.data[index / 8];
    *byte = (uint8_t)(dead ? *byte | 1U << (index % 8) : *byte & ~(1U << (index % 8)));
}

/* Returns true for a reset that must be applied even if it is dead. An image that excludes its
 * change still lists the resets that it supersedes. */
static bool apply_kills_resets(const struct msy_install_job *job, const struct msy_op *op)
{
    return !job->change.optional && job->copy.row.version >= 3 && op->kills_count > 0 &&
           msy_ranges_listed(op->kind, op->payload);
}

/* ---- The join ---- */

static int apply_tip_order(const void *a, const void *b)
{
    return memcmp(a, b, MSY_CERT_TIP_BYTES);
}

static bool apply_is_tip(const struct msy_cert *cert, const struct msy_tip *tip)
{
    uint8_t packed[MSY_CERT_TIP_BYTES];
    uint32_t at = 0;
    msy_tip_pack(packed, tip);
    return msy_array_find(cert->tips.data, msy_cert_tips_count(cert), sizeof packed, packed,
                          apply_tip_order, &at);
}

/* Returns true if the loaded change has everything that a pin needs. */
static bool apply_has_pinned(const struct msy_install_change *change,
                             const struct msy_image_change *pin)
{
    const struct msy_change *parsed = &change->parsed;
    bool has = memcmp(pin->tip.hash, change->tip.hash, sizeof pin->tip.hash) == 0;
    for (uint32_t i = 0; has && (i < parsed->ops_count || i / 8 < pin->live.len); i++) {
        const struct msy_op *op = &parsed->ops[i < parsed->ops_count ? i : 0];
        const bool needed = msy_image_live(pin->live, i);
        has = i >= parsed->ops_count
                  ? !needed
                  : op->form != MSY_OP_DROPPED ||
                        !(needed || (pin->flags & MSY_IMAGE_WHOLE) != 0 ||
                          msy_image_op_is_permanent(parsed->collections[op->collection], op->path,
                                                    op->payload));
    }
    return has;
}

static meshsync_status apply_join_image(struct msy_install_job *job, uint32_t image,
                                        struct apply_join *join)
{
    struct msy_install_change *change = &job->change;
    const struct msy_pins pins = msy_install_pins(job, image);
    struct msy_image_change pin;
    bool covers = false;
    meshsync_status status = msy_pins_get_change(&pins, &change->tip, &pin);
    const bool pinned = status == MESHSYNC_OK;
    if (pinned && !apply_has_pinned(change, &pin)) {
        return apply_invalid(job, image, "a change lacks an op that it lists");
    }
    join->pinned = join->pinned || pinned;
    join->whole = join->whole || (pin.flags & MSY_IMAGE_WHOLE) != 0;
    join->lister = pinned && image < job->staged_count ? image : join->lister;
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    if (status != MESHSYNC_OK || job->images[image].kind != MSY_SLOT_SNAPSHOT) {
        return status;
    }
    covers = pinned;
    status = pinned ? MESHSYNC_OK : msy_pins_covers(&pins, &change->tip, &covers);
    if (status != MESHSYNC_OK || !covers) {
        return status;
    }
    join->covered = true;
    join->staged = join->staged || image < job->staged_count;
    join->sealed = join->sealed || (pin.flags & MSY_IMAGE_EXCLUDED) == 0;
    change->inner = change->inner || !apply_is_tip(&job->images[image].cert, &change->tip);
    for (size_t i = 0; i < (change->parsed.ops_count + 7) / 8; i++) {
        change->dead.data[i] |= (uint8_t) ~(i < pin.live.len ? pin.live.data[i] : 0);
    }
    return MESHSYNC_OK;
}

/* Adds what the stubs of the current copy have superseded. They are an unsigned snapshot. */
static meshsync_status apply_join_stubs(struct msy_install_job *job)
{
    struct msy_install_change *change = &job->change;
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_record record;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, job->old, &change->tip.actor, change->tip.seq,
                                              change->tip.hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record_raw(txn, lsn, &record);
    }
    for (uint32_t first = 0; status == MESHSYNC_OK && first < change->parsed.ops_count;
         first += MSY_DEAD_PART_OPS) {
        uint8_t bits[MSY_DEAD_PART_BYTES];
        memset(bits, 0xff, sizeof bits);
        if (!msy_record_is_stub(&record)) {
            status = msy_history_dead_part(txn, job->old, lsn, first / MSY_DEAD_PART_OPS, bits);
        }
        for (size_t i = 0; i < sizeof bits; i++) {
            change->dead.data[first / 8 + i] |= bits[i];
        }
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

static meshsync_status apply_join(struct msy_install_job *job, struct apply_join *join)
{
    struct msy_install_change *change = &job->change;
    const size_t bytes = (size_t)(change->parsed.ops_count + MSY_DEAD_PART_OPS - 1) /
                         MSY_DEAD_PART_OPS * MSY_DEAD_PART_BYTES;
    *join = (struct apply_join){.lister = UINT32_MAX};
    change->inner = false;
    msy_buf_reset(&change->dead);
    meshsync_status status = msy_buf_reserve(&change->dead, bytes);
    if (status == MESHSYNC_OK) {
        memset(change->dead.data, 0, bytes);
        change->dead.len = bytes;
    }
    for (uint32_t i = 0; i < job->images_count && status == MESHSYNC_OK && job->problem == 0; i++) {
        status = apply_join_image(job, i, join);
    }
    change->optional = join->staged && !join->pinned;
    return status == MESHSYNC_OK && job->legacy ? apply_join_stubs(job) : status;
}

/* A live op that was redacted takes part as a value without content, until a change supersedes it.
 * The swap waits for that. */
static meshsync_status apply_note_redacted(struct msy_install_job *job, uint32_t index)
{
    struct msy_change *parsed = &job->change.parsed;
    const struct msy_install_task task = {MSY_QUEUE_REDACTED, index, job->change.tip};
    struct msy_collection_state *collection = NULL;
    struct msy_op *op = &parsed->ops[index];
    uint8_t key[MSY_KEY_BYTES_MAX];
    op->kind = MSY_OP_VALUE;
    job->redacted = true;
    const meshsync_status status = msy_replica_collection(
        job->replica, &job->copy, parsed->collections[op->collection], true, &collection);
    return status == MESHSYNC_OK
               ? msy_task_put(job, &task,
                              msy_key_state(key, job->copy.number, collection->number, op->path))
               : status;
}

/* Decides how each op is applied. On entry, change->dead has the ops that an image does not list.
 * On return, it has the ops that get a dead mark. */
static meshsync_status apply_choose_ops(struct msy_install_job *job, const struct apply_join *join)
{
    struct msy_install_change *change = &job->change;
    /* The image has already left out what a sealed CLEAR op removes. */
    const bool cleared = join->sealed && !join->whole;
    /* See install_sums.c. An unsealed increment of a staged image is applied, because it is
     * excluded before the sums are joined. Any other covered increment comes after them. */
    const bool summed =
        (join->sealed || (join->covered && !join->staged)) && job->copy.row.version >= 3;
    const bool trusted = !change->optional || change->old_lsn != 0;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->dead.len * 8 && status == MESHSYNC_OK; i++) {
        bool dead = i < change->parsed.ops_count && apply_is_dead(change, i);
        struct msy_op *op = &change->parsed.ops[i < change->parsed.ops_count ? i : 0];
        if (i >= change->parsed.ops_count ||
            (op->form == MSY_OP_INTACT && op->kind == MSY_OP_ERASE)) {
            dead = false;
        } else if (op->form != MSY_OP_INTACT) {
            const bool live = op->form == MSY_OP_REDACTED && join->covered && !dead;
            status = live ? apply_note_redacted(job, i) : MESHSYNC_OK;
            dead = true;
        } else if (op->kind == MSY_OP_CLEAR) {
            dead = cleared;
            op->kind = cleared && trusted ? MSY_OP_ERASE : op->kind;
        } else if ((dead && !apply_kills_resets(job, op)) || (op->kind == MSY_OP_ADD && summed)) {
            op->kind = MSY_OP_ERASE;
        }
        apply_set_dead(change, i, dead);
    }
    return status;
}

/* ---- Verifying ---- */

static meshsync_status apply_signed(struct msy_install_job *job, bool *good)
{
    struct msy_replica *replica = job->replica;
    const struct msy_change *parsed = &job->change.parsed;
    struct msy_actor actor = parsed->header.actor;
    uint8_t device[32];
    meshsync_status status = MESHSYNC_OK;
    if (parsed->header.seq == 1) {
        msy_change_actor_id(&replica->hasher, &parsed->header, &actor);
        memcpy(device, parsed->header.device, sizeof device);
    } else {
        status = msy_replica_device(replica, job->copy.number, &actor, device);
    }
    msy_buf_reset(&job->row);
    if (status == MESHSYNC_OK) {
        status = msy_change_signed_bytes(parsed->header_bytes, &job->row);
    }
    *good =
        status == MESHSYNC_OK && msy_actor_equal(&actor, &parsed->header.actor) &&
        msy_verify_cached(replica->verified, parsed->signature, msy_buf_bytes(&job->row), device);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Clears *has unless the copy stores the change or covers it. */
static meshsync_status apply_has(struct msy_install_job *job, const struct msy_tip *tip, bool *has)
{
    uint64_t lsn = 0;
    const meshsync_status status = msy_history_find(job->replica->txn, job->copy.number,
                                                    &tip->actor, tip->seq, tip->hash, &lsn);
    *has = *has && status != MESHSYNC_E_NOT_FOUND;
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

static meshsync_status apply_has_causes(struct msy_install_job *job, bool *has)
{
    const struct msy_change_header *header = &job->change.parsed.header;
    struct msy_tip before = {.actor = header->actor, .seq = header->seq - 1};
    meshsync_status status = MESHSYNC_OK;
    memcpy(before.hash, header->prev, sizeof before.hash);
    *has = true;
    if (header->seq > 1 || header->has_predecessor) {
        status = apply_has(job, header->seq > 1 ? &before : &header->predecessor, has);
    }
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = apply_has(job, &header->heads[i], has);
    }
    return status;
}

/* Returns true if an op would change the state or the permissions even though it is not live. An
 * image pins every change that has such an op. */
static bool apply_needs_pin(const struct msy_change *parsed, bool folds)
{
    bool needs = false;
    for (uint32_t i = 0; i < parsed->ops_count && !needs; i++) {
        const struct msy_op *op = &parsed->ops[i];
        needs =
            (!folds && (op->kind == MSY_OP_ADD || op->kind == MSY_OP_RESET)) ||
            (op->form != MSY_OP_DROPPED &&
             msy_image_op_is_permanent(parsed->collections[op->collection], op->path, op->payload));
    }
    return needs;
}

/* Checks a change whose hashing returned `hashed`. Clears *wanted if the copy must
 * do without it. */
static meshsync_status apply_verify(struct msy_install_job *job, const struct apply_join *join,
                                    meshsync_status hashed, bool *wanted)
{
    struct msy_install_change *change = &job->change;
    bool good = true;
    *wanted = !change->optional ||
              (!job->lean && !apply_needs_pin(&change->parsed, job->copy.row.version >= 3));
    meshsync_status status = *wanted ? hashed : MESHSYNC_OK;
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        return apply_invalid(job, change->source, "the ops of a change do not match its hash");
    }
    if (status == MESHSYNC_OK && *wanted && change->old_lsn == 0) {
        status = apply_signed(job, &good);
    }
    if (status == MESHSYNC_OK && !good) {
        const struct msy_install_task task = {MSY_QUEUE_UNSIGNED, 0, change->tip};
        *wanted = !change->optional;
        status = *wanted ? msy_task_put(job, &task, msy_bytes(NULL, 0)) : MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK || !*wanted) {
        return status;
    }
    status = apply_has_causes(job, wanted);
    if (status != MESHSYNC_OK || *wanted || change->optional) {
        return status;
    }
    /* Either the change or one of its causes is on another branch of a fork below a cut. */
    if (!job->lean) {
        return msy_install_problem(job, MSY_INSTALL_LEAN, 0, NULL);
    }
    job->lost = true;
    return join->pinned ? apply_invalid(job, join->lister < job->staged_count ? join->lister : 0,
                                        "it lacks a cause of one of its changes")
                        : MESHSYNC_OK;
}

/* Checks a staged change outside the images like any change from a peer. */
static meshsync_status apply_verify_late(struct msy_install_job *job, meshsync_status hashed,
                                         bool *wanted)
{
    struct msy_replica *replica = job->replica;
    struct msy_change *saved = &job->change.hashing.some;
    const uint32_t effects = replica->effects->count;
    bool waits = false;
    if (hashed != MESHSYNC_OK) {
        replica->stats.changes_rejected += 1;
        return hashed == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : hashed;
    }
    *saved = replica->change;
    replica->change = job->change.parsed;
    const meshsync_status status =
        msy_receive_admit(replica, &job->copy, job->change.proven, wanted, &waits);
    job->change.parsed = replica->change;
    replica->change = *saved;
    replica->effects->count = effects; /* Nobody waits for an answer. */
    replica->stats.changes_in += *wanted ? 1 : 0;
    replica->stats.ops_in += *wanted ? job->change.parsed.ops_count : 0;
    job->pending = job->pending || waits;
    return status;
}

/* ---- Excluded changes ---- */

/* Predicts whether an unsealed change is authorized. The ACCESS phase has the last word. */
static meshsync_status apply_predict(struct msy_install_job *job, bool *authorized)
{
    const struct msy_install_change *change = &job->change;
    const struct msy_install_task task = {MSY_QUEUE_VERDICT, 0, change->tip};
    meshsync_bytes value;
    const meshsync_status status =
        msy_install_has_verdicts(job) ? msy_task_get(job, &task, &value) : MESHSYNC_E_NOT_FOUND;
    if (status != MESHSYNC_E_NOT_FOUND) {
        *authorized = status == MESHSYNC_OK && value.len == 1 && value.data[0] == 1;
        return status;
    }
    *authorized = job->phase == MSY_INSTALL_LATE;
    return change->old_lsn != 0
               ? msy_history_authorized(job->replica->txn, job->old, change->old_lsn, authorized)
               : MESHSYNC_OK;
}

/* Decides whether an excluded change can do without msy_exclude(), which takes one step. It cannot
 * if it has control records, some of which stay in effect, or counter ops that are not folded. Nor
 * can it if it may be the change that supersedes a redacted op. */
static meshsync_status apply_choose_inert(struct msy_install_job *job)
{
    struct msy_install_change *change = &job->change;
    const struct msy_change *parsed = &change->parsed;
    const bool folded = job->copy.row.version >= 3 && job->copy.row.totals;
    change->inert = change->excluded && job->copy.row.version >= 2 && !job->redacted;
    const meshsync_status status =
        change->inert ? msy_buf_reserve(&change->omitted, parsed->ops_count) : MESHSYNC_OK;
    for (uint32_t i = 0; i < parsed->ops_count && change->inert && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &parsed->ops[i];
        change->omitted.data[i] = op->kind == MSY_OP_ADD ? 1 : 0;
        change->inert = parsed->collections[op->collection].len > 0 &&
                        (folded || (op->kind != MSY_OP_ADD && op->kind != MSY_OP_RESET));
    }
    return status;
}

/* ---- Applying ---- */

/* Gets a number that differs after a change has superseded anything. */
static meshsync_status apply_weight(struct msy_install_job *job, uint64_t *weight)
{
    struct msy_replica *replica = job->replica;
    const struct msy_change *parsed = &job->change.parsed;
    meshsync_status status = MESHSYNC_OK;
    *weight = 0;
    for (uint32_t i = 0; i < parsed->collections_count && status == MESHSYNC_OK; i++) {
        struct msy_collection_state *collection = NULL;
        struct msy_ws_digest *digest = NULL;
        status =
            msy_replica_collection(replica, &job->copy, parsed->collections[i], true, &collection);
        if (status == MESHSYNC_OK) {
            status =
                msy_writeset_digest(&replica->set, job->copy.number, collection->number, &digest);
        }
        *weight += status == MESHSYNC_OK ? digest->entries : 0;
    }
    *weight -= replica->kills_count;
    return status;
}

static meshsync_status apply_prepare(struct msy_install_job *job)
{
    struct msy_install_change *change = &job->change;
    struct apply_join join;
    bool wanted = false;
    bool authorized = false;
    const meshsync_status hashed = msy_change_hash_slice(&job->replica->hasher, &change->parsed,
                                                         &change->hashing, &change->hashes);
    if (hashed == MESHSYNC_E_BUSY) {
        return MESHSYNC_OK;
    }
    change->stage = MSY_APPLY_IDLE;
    meshsync_status status = apply_join(job, &join);
    if (status == MESHSYNC_OK && job->problem == 0) {
        status = job->phase == MSY_INSTALL_LATE ? apply_verify_late(job, hashed, &wanted)
                                                : apply_verify(job, &join, hashed, &wanted);
    }
    if (status != MESHSYNC_OK || job->problem != 0 || !wanted) {
        return status;
    }
    status = join.sealed ? MESHSYNC_OK : apply_predict(job, &authorized);
    change->excluded = !join.sealed && !authorized;
    status = status == MESHSYNC_OK ? apply_choose_inert(job) : status;
    change->next = 0;
    change->lsn = 0;
    change->stage = MSY_APPLY_OPS;
    msy_buf_reset(&change->previous);
    return status == MESHSYNC_OK ? apply_choose_ops(job, &join) : status;
}

static meshsync_status apply_slice(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_change *change = &job->change;
    const uint32_t left = change->parsed.ops_count - change->next;
    uint64_t before = 0;
    uint64_t after = 0;
    if (change->lsn == 0) { /* Commits between the slices get later LSNs. */
        change->lsn = ++replica->lsn_last;
    }
    struct msy_clear_pause *pause = &change->pause;
    pause->leaves.left = APPLY_SLICE_LEAVES;
    const uint32_t unsaved = (uint32_t)(change->previous.len / sizeof *replica->previous);
    const struct msy_op_range range = {
        change->lsn,
        change->next,
        change->next + (left < MSY_INSTALL_SLICE_OPS ? left : MSY_INSTALL_SLICE_OPS),
        pause,
        (const uint64_t *)(const void *)change->previous.data,
        change->inert};
    meshsync_status status = change->optional ? apply_weight(job, &before) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = msy_apply_ops(replica, &job->copy, &change->parsed, change->hashes.data,
                               change->tip.hash, range);
    }
    if (status == MESHSYNC_OK && change->optional) {
        status = apply_weight(job, &after);
    }
    const bool paused = msy_range_is_paused(&pause->leaves);
    const uint32_t begun = paused ? pause->op + 1 : range.end;
    if (status == MESHSYNC_OK && begun > unsaved) {
        status = msy_buf_append(&change->previous, replica->previous + unsaved,
                                (begun - unsaved) * sizeof *replica->previous);
    }
    /* Write the leaves now: they borrow from the change, and the limiter must see their cost. */
    if (status == MESHSYNC_OK) {
        status = msy_writeset_flush_leaves(&replica->set);
        msy_writeset_drop_leaves(&replica->set);
    }
    change->next = paused ? pause->op : range.end;
    change->stage = change->next == change->parsed.ops_count ? MSY_APPLY_RECORD : MSY_APPLY_OPS;
    return status == MESHSYNC_OK && before != after
               ? msy_install_problem(job, MSY_INSTALL_LEAN, 0, NULL)
               : status;
}

/* Takes a change out of the version vector and the heads. Its successor may have been discarded,
 * and would then never do so. `before` is the entry that the change replaced; seq is 0 if none. */
static meshsync_status apply_unlist(struct msy_install_job *job, const struct msy_tip *before)
{
    struct msy_store_txn *txn = job->replica->txn;
    const struct msy_tip *tip = &job->change.tip;
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    uint8_t value[MSY_TIP_VALUE_BYTES];
    struct msy_actor path = tip->actor;
    const meshsync_status status =
        msy_store_forked(txn) ? msy_history_path(txn, job->copy.number, tip, &path) : MESHSYNC_OK;
    const struct msy_tip *head = msy_vector_get(&job->copy.heads, &path);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (head != NULL && head->seq == tip->seq) {
        msy_vector_drop(&job->copy.heads, &path);
    }
    if (before->seq <= tip->seq || !msy_actor_equal(&path, &tip->actor)) {
        return msy_store_del(txn, MSY_TABLE_CLOCK, msy_key_clock(key, job->copy.number, &path));
    }
    msy_tip_value(value, before); /* The author's timestamps went backwards. */
    return msy_store_put(txn, MSY_TABLE_CLOCK, msy_key_clock(key, job->copy.number, &path),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

static meshsync_status apply_listed(struct msy_install_job *job, struct msy_tip *tip)
{
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    meshsync_bytes value;
    const meshsync_status status =
        msy_store_get(job->replica->txn, MSY_TABLE_CLOCK,
                      msy_key_clock(key, job->copy.number, &tip->actor), &value);
    tip->seq = 0;
    if (status == MESHSYNC_OK && value.len == MSY_TIP_VALUE_BYTES) {
        tip->seq = msy_get_be64(value.data);
        memcpy(tip->hash, value.data + 8, sizeof tip->hash);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Writes the log record, and updates the indexes and the number of changes. */
static meshsync_status apply_record(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_change *change = &job->change;
    struct msy_tip before = change->tip;
    uint64_t twin = 0;
    uint64_t counted = 0;
    meshsync_status status = msy_history_indexed(replica->txn, job->copy.number, &change->tip.actor,
                                                 change->tip.seq, NULL, &twin);
    const bool forks = status == MESHSYNC_OK;
    if (forks || status == MESHSYNC_E_NOT_FOUND) {
        status = job->phase == MSY_INSTALL_LATE
                     ? MESHSYNC_OK
                     : msy_install_epoch_end(job, job->images_count, &change->tip.actor, &counted);
    }
    if (status == MESHSYNC_OK && forks && !job->lean && change->tip.seq <= counted) {
        return msy_install_problem(job, MSY_INSTALL_LEAN, 0, NULL); /* No image has this fork. */
    }
    if (status == MESHSYNC_OK && change->inner) {
        status = apply_listed(job, &before);
    }
    if (status == MESHSYNC_OK) {
        status = msy_apply_reserve(replica, change->parsed.ops_count);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(replica->previous, change->previous.data, change->previous.len);
    /* In the new log, a local change may follow changes that it never saw. */
    const bool local = !forks && (change->old_flags & MSY_RECORD_LOCAL) != 0;
    status = msy_apply_record_at(replica, &job->copy, &change->parsed, change->tip.hash,
                                 local ? MSY_RECORD_LOCAL | MSY_RECORD_EXACT : 0, change->lsn);
    if (status == MESHSYNC_OK && local) {
        status = msy_origin_spans_copy(replica->txn, job->old, change->old_lsn, job->copy.number,
                                       change->lsn);
    }
    job->copy.changes -= change->tip.seq <= counted && !forks ? 1 : 0;
    if (job->pending && job->copy.control_dirty) {
        msy_pending_members(&replica->pending, job->copy.number);
    }
    job->copy.control_dirty = false;
    job->applied_bytes += change->bytes.len;
    return status == MESHSYNC_OK && change->inner ? apply_unlist(job, &before) : status;
}

static meshsync_status apply_store(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_change *change = &job->change;
    struct msy_space_state *copy = &job->copy;
    change->stage = MSY_APPLY_RESETS;
    change->next = 0;
    meshsync_status status = apply_record(job);
    if (status != MESHSYNC_OK || job->problem != 0) {
        return status;
    }
    for (uint32_t part = 0; part < change->dead.len / MSY_DEAD_PART_BYTES && status == MESHSYNC_OK;
         part++) {
        status = msy_watermark_mark_part(replica->txn, copy->number, change->lsn, part,
                                         change->dead.data + (size_t)part * MSY_DEAD_PART_BYTES);
    }
    if (status == MESHSYNC_OK && change->inert) {
        status = msy_log_need(replica->txn, MSY_NEED_EXCLUDED);
        status = status == MESHSYNC_OK
                     ? msy_excluded_mark(replica->txn, copy->number, change->lsn, false)
                     : status;
        status = status == MESHSYNC_OK ? msy_excluded_keep_rows(replica->txn, replica->alloc,
                                                                copy->number, change->lsn)
                                       : status;
    }
    if (status == MESHSYNC_OK && change->parsed.form == MSY_FORM_PARTIAL) {
        status = msy_history_raise_floor(replica->txn, copy->number, &change->tip.actor,
                                         change->tip.seq);
    }
    return status;
}

/* Removes a dead reset that was applied only for what it supersedes, or omits an increment of an
 * inert change. */
static meshsync_status apply_drop_counter_op(struct msy_install_job *job, uint32_t index)
{
    const struct msy_install_change *change = &job->change;
    struct msy_op *op = &change->parsed.ops[index];
    struct msy_collection_state *collection = NULL;
    struct msy_ws_leaf *leaf = NULL;
    if (change->inert ? change->omitted.data[index] == 0
                      : !apply_is_dead(change, index) || !apply_kills_resets(job, op)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_replica_collection(
        job->replica, &job->copy, change->parsed.collections[op->collection], false, &collection);
    if (status == MESHSYNC_OK) {
        status = msy_writeset_leaf(&job->replica->set, job->copy.number, collection->number,
                                   op->path, &leaf);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_writeset_mark(&job->replica->set, leaf);
    if (change->inert) {
        const struct msy_folded_omitted add = {
            .lsn = change->lsn,
            .hash_prefix = msy_get_be64(change->tip.hash),
            .sum = {change->tip.actor, change->tip.seq, msy_totals_of_op(op->payload)}};
        op->kind = MSY_OP_RESET; /* Has the counter recomputed. */
        return msy_folded_omit(&leaf->leaf, &add);
    }
    return msy_folded_set_reset(&leaf->leaf, change->lsn, index, false);
}

/* Recomputes the counters that the next ops reset. That needs the log record. */
static meshsync_status apply_resets(struct msy_install_job *job)
{
    struct msy_install_change *change = &job->change;
    struct msy_change *some = &change->hashing.some;
    const uint32_t first = change->next;
    uint32_t resets = 0;
    while (change->next < change->parsed.ops_count && resets < APPLY_SLICE_RESETS) {
        const meshsync_status dropped = apply_drop_counter_op(job, change->next);
        if (dropped != MESHSYNC_OK) {
            return dropped;
        }
        resets += change->parsed.ops[change->next++].kind == MSY_OP_RESET ? 1 : 0;
    }
    if (resets == 0) {
        return MESHSYNC_OK;
    }
    *some = change->parsed;
    some->ops += first;
    some->ops_count = change->next - first;
    const meshsync_status status = msy_reset_recompute(job->replica, &job->copy, some, false);
    return status == MESHSYNC_OK ? msy_writeset_flush_leaves(&job->replica->set) : status;
}

static meshsync_status apply_finish(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_change *change = &job->change;
    struct msy_space_state *copy = &job->copy;
    const struct msy_exclusion mark = {.lsn = change->lsn};
    meshsync_status status = change->stage == MSY_APPLY_RECORD ? apply_store(job) : MESHSYNC_OK;
    status = status == MESHSYNC_OK && job->problem == 0 ? apply_resets(job) : status;
    if (status != MESHSYNC_OK || change->next < change->parsed.ops_count) {
        return status;
    }
    change->stage = MSY_APPLY_IDLE;
    if (change->excluded && !change->inert && copy->row.version >= 2) {
        status = msy_exclude(replica, copy, &mark, 1);
    }
    if (status != MESHSYNC_OK ||
        (copy->perms == NULL && (job->phase != MSY_INSTALL_LATE || copy->row.version < 2))) {
        return status; /* Until the ACCESS phase, which evaluates all changes. */
    }
    if (!msy_array_grow(replica->alloc, &copy->unevaluated, &copy->unevaluated_cap,
                        copy->unevaluated_count + 1, sizeof *copy->unevaluated)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    copy->unevaluated[copy->unevaluated_count++] = change->lsn;
    return MESHSYNC_OK;
}

meshsync_status msy_install_apply(struct msy_install_job *job)
{
    if (job->change.stage == MSY_APPLY_LOADED) {
        return apply_prepare(job);
    }
    return job->change.stage == MSY_APPLY_OPS ? apply_slice(job) : apply_finish(job);
}
