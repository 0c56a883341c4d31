/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies the log of a space: its hashes, signatures, hash chains, dependencies and indexes. Then
 * compares the stored state with a replay of the log. */
#include "verify/verify.h"

#include "base/error.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/cache_facts.h"
#include "verify/compacted.h"
#include "verify/compare.h"
#include "verify/holes.h"
#include "verify/pinned.h"

struct verify_log {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    uint32_t space;
    uint8_t space_id[MESHSYNC_SPACE_ID_BYTES];
    meshsync_verify_report *report;
    enum msy_verify_mode mode;
    const struct msy_log_index *log_index; /* Borrowed; may be NULL. */
    struct msy_verify_watch *watch;        /* Borrowed; may be NULL. */
    struct msy_sig_cache *verified;        /* Borrowed; may be NULL. */
    bool skip_signatures;                  /* True to skip signature checks. */
    struct msy_change *change;
    struct msy_buf hashes;
    struct msy_buf message;
    struct msy_vector tips;
    struct msy_vector heads;
    struct msy_vector maybe; /* Changes that may or may not be heads, because a compacted change may
                                have depended on them. */
    struct msy_holes holes;
};

/* Converts errors for missing or corrupt data to MESHSYNC_OK, so that verification can report the
 * damage and continue. Any other error aborts verification. */
static meshsync_status verify_finding(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_STORE_CORRUPT
               ? MESHSYNC_OK
               : status;
}

static meshsync_status verify_signature(struct verify_log *at, meshsync_bytes header_bytes,
                                        const uint8_t *signature, const uint8_t device[32],
                                        bool *good)
{
    if (at->skip_signatures) {
        *good = true;
        return MESHSYNC_OK;
    }
    msy_buf_reset(&at->message);
    at->report->signatures += 1;
    meshsync_status status = msy_change_signed_bytes(header_bytes, &at->message);
    *good = status == MESHSYNC_OK &&
            msy_verify_cached(at->verified, signature, msy_buf_bytes(&at->message), device);
    return status;
}

/* Checks a change whose own signature does not verify. The change is still authentic if a later
 * change in its hash chain has a valid signature. Compaction keeps the later changes that are
 * needed for this proof. */
static meshsync_status verify_successors(struct verify_log *at, struct msy_tip tip,
                                         const uint8_t device[32], bool *good)
{
    struct msy_change_header *header = &at->change->header;
    struct msy_actor path;
    meshsync_status status = msy_history_path(at->txn, at->space, &tip, &path);
    *good = false;
    while (status == MESHSYNC_OK && !*good) {
        uint64_t lsn = 0;
        struct msy_record record;
        meshsync_bytes header_bytes;
        meshsync_bytes body;
        const uint8_t *signature = NULL;
        status = msy_history_indexed(at->txn, at->space, &path, tip.seq + 1, NULL, &lsn);
        if (status == MESHSYNC_OK) {
            status = msy_history_record(at->txn, lsn, &record);
        }
        if (status != MESHSYNC_OK ||
            msy_change_parse_header(record.change, header, &header_bytes, &signature, &body) !=
                MESHSYNC_OK ||
            memcmp(header->prev, tip.hash, sizeof header->prev) != 0) {
            break;
        }
        status = verify_signature(at, header_bytes, signature, device, good);
        tip.seq += 1;
        memcpy(tip.hash, record.hash, sizeof tip.hash);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Sets *good to true if the change `cause` was discarded, or is in the log with the expected hash,
 * at an LSN below before_lsn. An installed snapshot is in timestamp order, which may differ. */
static meshsync_status verify_cause(struct verify_log *at, const struct msy_tip *cause,
                                    size_t hash_len, uint64_t before_lsn, bool *good)
{
    uint64_t lsn = 0;
    struct msy_record record;
    meshsync_status status =
        msy_history_find(at->txn, at->space, &cause->actor, cause->seq, cause->hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(at->txn, lsn, &record);
        if (status == MESHSYNC_E_NOT_FOUND && at->holes.until > 0) {
            status = MESHSYNC_E_FORGOTTEN; /* msy_holes_check_index() reports the lost record. */
        }
    }
    *good = status == MESHSYNC_E_FORGOTTEN ||
            (status == MESHSYNC_OK && (lsn < before_lsn || lsn < at->holes.until) &&
             memcmp(record.hash, cause->hash, hash_len) == 0);
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

static meshsync_status verify_causes(struct verify_log *at, uint64_t lsn, bool *good)
{
    const struct msy_change_header *header = &at->change->header;
    struct msy_tip before = header->predecessor;
    meshsync_status status = MESHSYNC_OK;
    *good = true;
    if (header->seq > 1) {
        before.actor = header->actor;
        before.seq = header->seq - 1;
        memcpy(before.hash, header->prev, sizeof before.hash);
    }
    if (header->seq > 1 || header->has_predecessor) {
        status = verify_cause(at, &before, MSY_CHANGE_HASH_BYTES, lsn, good);
    }
    for (uint32_t i = 0; i < header->heads_count && *good && status == MESHSYNC_OK; i++) {
        status = verify_cause(at, &header->heads[i], MSY_HEAD_HASH_BYTES, lsn, good);
    }
    return status;
}

/* Returns the key of a change in the expected version vector and heads. The key is a prefix of the
 * change's hash, so verification need not trust the stored ids of fork branches. */
static struct msy_actor verify_set_key(const uint8_t hash[MSY_HEAD_HASH_BYTES])
{
    struct msy_actor mark;
    memcpy(mark.id, hash, sizeof mark.id);
    return mark;
}

static void verify_builds_on(struct verify_log *at, const uint8_t hash[MSY_HEAD_HASH_BYTES])
{
    const struct msy_actor mark = verify_set_key(hash);
    msy_vector_drop(&at->heads, &mark);
    msy_vector_drop(&at->maybe, &mark);
}

/* Adds a change to the expected version vector and heads. `before` is the hash of the change's
 * predecessor, or NULL. */
static meshsync_status verify_add_tip(struct verify_log *at, uint64_t lsn,
                                      const struct msy_tip *tip, const uint8_t *before)
{
    struct msy_tip marked = *tip;
    if (before != NULL) {
        const struct msy_actor mark = verify_set_key(before);
        msy_vector_drop(&at->tips, &mark);
        verify_builds_on(at, before);
    }
    marked.actor = verify_set_key(tip->hash);
    /* A discarded change may have continued this change or depended on it. */
    const bool old = lsn < at->holes.until;
    bool continued = false;
    meshsync_status status = old ? msy_holes_continued(&at->holes, tip, &continued) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || continued) {
        return verify_finding(status);
    }
    status = msy_vector_raise(&at->tips, &marked);
    return status == MESHSYNC_OK ? msy_vector_raise(old ? &at->maybe : &at->heads, &marked)
                                 : status;
}

/* Updates the expected version vector and heads, which are derived from the changes alone. */
static meshsync_status verify_update_tips(struct verify_log *at, uint64_t lsn,
                                          const struct msy_tip *tip)
{
    const struct msy_change_header *header = &at->change->header;
    const uint8_t *before = header->seq > 1           ? header->prev
                            : header->has_predecessor ? header->predecessor.hash
                                                      : NULL;
    for (uint32_t i = 0; i < header->heads_count; i++) {
        verify_builds_on(at, header->heads[i].hash);
    }
    return verify_add_tip(at, lsn, tip, before);
}

/* If the store has forks, checks that a change is assigned to the correct branch. The change must
 * either continue its predecessor's branch or start a new one. No other change on its branch may
 * have the same sequence number. */
static meshsync_status verify_chain(struct verify_log *at, const struct msy_tip *tip, uint64_t lsn,
                                    bool *good)
{
    const struct msy_change_header *header = &at->change->header;
    struct msy_tip named = *tip;
    struct msy_tip before = {.actor = tip->actor, .seq = tip->seq - 1};
    struct msy_fork_line fork_line;
    struct msy_actor expected = tip->actor;
    uint64_t found = 0;
    if (!msy_store_forked(at->txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_resolve_tip(at->txn, at->space, &named);
    if (status == MESHSYNC_OK) {
        status = msy_history_find(at->txn, at->space, &named.actor, tip->seq, NULL, &found);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_fork_line(at->txn, at->space, &named.actor, &fork_line);
    }
    if (status == MESHSYNC_OK && fork_line.seq == tip->seq) {
        msy_change_fork_line_id(&msy_hasher_default, tip, &expected);
    } else if ((status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) && tip->seq > 1) {
        memcpy(before.hash, header->prev, sizeof before.hash);
        status = msy_history_resolve_tip(at->txn, at->space, &before);
        expected = before.actor;
    }
    *good = *good && found == lsn && msy_actor_equal(&expected, &named.actor);
    return verify_finding(status);
}

static meshsync_status verify_authentic(struct verify_log *at, const struct msy_tip *tip,
                                        bool *good)
{
    struct msy_epoch epoch;
    struct msy_actor actor;
    meshsync_status status = msy_history_epoch(at->txn, at->space, &tip->actor, &epoch);
    if (status != MESHSYNC_OK) {
        *good = false;
        return verify_finding(status);
    }
    if (at->change->header.seq == 1) {
        msy_change_actor_id(&msy_hasher_default, &at->change->header, &actor);
        if (!msy_actor_equal(&actor, &tip->actor)) {
            *good = false;
            return MESHSYNC_OK;
        }
    }
    status =
        verify_signature(at, at->change->header_bytes, at->change->signature, epoch.device, good);
    return status != MESHSYNC_OK || *good ? status
                                          : verify_successors(at, *tip, epoch.device, good);
}

/* Sets *same to true if the parsed change belongs to the space, and its hash and Merkle root are
 * correct. `tip` receives the change's actor, seq and hash. */
static meshsync_status verify_content(struct verify_log *at, const struct msy_record *record,
                                      struct msy_tip *tip, bool *same)
{
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    const struct msy_change *change = at->change;
    memset(tip, 0, sizeof *tip);
    tip->actor = change->header.actor;
    tip->seq = change->header.seq;
    msy_change_hash(&msy_hasher_default, change->header_bytes, change->signature, tip->hash);
    msy_buf_reset(&at->hashes);
    meshsync_status status =
        msy_buf_reserve(&at->hashes, (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_change_op_hashes(&msy_hasher_default, change, at->hashes.data, root);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *same = memcmp(tip->hash, record->hash, sizeof tip->hash) == 0 &&
            memcmp(root, change->header.root, sizeof root) == 0 &&
            memcmp(at->space_id, change->header.space, sizeof at->space_id) == 0;
    return MESHSYNC_OK;
}

static meshsync_status verify_record(struct verify_log *at, uint64_t lsn,
                                     const struct msy_record *record, bool *good)
{
    struct msy_tip tip;
    uint64_t indexed = 0;
    bool same = false;
    *good = false;
    meshsync_status status = msy_change_parse(at->change, record->change, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
    }
    status = verify_content(at, record, &tip, &same);
    if (status != MESHSYNC_OK || !same) {
        return status;
    }
    at->report->ops += at->change->ops_count;
    status = verify_causes(at, lsn, good);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (*good) {
        status = verify_chain(at, &tip, lsn, good);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    status = verify_update_tips(at, lsn, &tip);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_find(at->txn, at->space, &tip.actor, tip.seq, tip.hash, &indexed);
    at->report->damaged_indexes += status != MESHSYNC_OK || indexed != lsn ? 1 : 0;
    status = verify_finding(status);
    /* Check signatures last, because doing so may overwrite the parsed header. */
    return status == MESHSYNC_OK && *good ? verify_authentic(at, &tip, good) : status;
}

static bool verify_has(const struct msy_vector *marked, const struct msy_tip *tip)
{
    const struct msy_actor mark = verify_set_key(tip->hash);
    const struct msy_tip *other = msy_vector_get(marked, &mark);
    return other != NULL && other->seq == tip->seq &&
           memcmp(other->hash, tip->hash, sizeof other->hash) == 0;
}

/* Compares a stored version vector or set of heads with the expected one, given by `follows`. Each
 * difference, including an entry with a wrong id, counts as a damaged index entry. `maybe` lists
 * entries that are allowed but not required, or is NULL. */
static meshsync_status verify_vector_differs(struct verify_log *at, const struct msy_vector *stored,
                                             const struct msy_vector *follows,
                                             const struct msy_vector *maybe)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t missing = follows->count;
    uint32_t wrong = 0;
    for (uint32_t i = 0; i < stored->count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &stored->tips[i];
        uint64_t lsn = 0;
        status = msy_history_indexed(at->txn, at->space, &tip->actor, tip->seq, tip->hash, &lsn);
        if (status == MESHSYNC_OK && verify_has(follows, tip)) {
            missing -= 1;
        } else if (status != MESHSYNC_OK || maybe == NULL || !verify_has(maybe, tip)) {
            wrong += 1;
        }
        status = verify_finding(status);
    }
    at->report->damaged_indexes += missing > wrong ? missing : wrong;
    return status;
}

/* ---- Compacted changes (stubs) ---- */

/* Gets the hash of the same actor's change just before the compacted change `tip`. That earlier
 * change must be in the log, or else discarded, which yields a hash of zeros. */
static meshsync_status verify_before(struct verify_log *at, uint64_t lsn, const struct msy_tip *tip,
                                     uint8_t hash[MSY_CHANGE_HASH_BYTES], bool *good)
{
    struct msy_tip named = *tip;
    struct msy_fork_line fork_line;
    struct msy_record record;
    struct msy_actor path;
    uint64_t before = 0;
    *good = false;
    meshsync_status status = msy_history_path(at->txn, at->space, tip, &path);
    if (status == MESHSYNC_OK) {
        status = msy_history_resolve_tip(at->txn, at->space, &named);
    }
    if (status != MESHSYNC_OK) {
        return verify_finding(status);
    }
    status = msy_history_fork_line(at->txn, at->space, &named.actor, &fork_line);
    if (status == MESHSYNC_OK && fork_line.seq == tip->seq) {
        memcpy(hash, fork_line.before, sizeof fork_line.before);
        *good = true;
        return MESHSYNC_OK;
    }
    status = msy_history_indexed(at->txn, at->space, &path, tip->seq - 1, NULL, &before);
    if (status == MESHSYNC_E_NOT_FOUND) {
        memset(hash, 0, MSY_CHANGE_HASH_BYTES);
        return msy_history_below_floor(at->txn, at->space, &path, tip->seq - 1, good);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_record(at->txn, before, &record);
    }
    if (status == MESHSYNC_OK) {
        memcpy(hash, record.hash, MSY_CHANGE_HASH_BYTES);
        *good = before < lsn;
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? status : verify_finding(status);
}

/* Verifies that a compacted change has a predecessor and a correct index entry. The change's other
 * dependencies cannot be checked, because compaction has discarded them. */
static meshsync_status verify_stub(struct verify_log *at, uint64_t lsn,
                                   const struct msy_record *record, bool *good)
{
    uint8_t before[MSY_CHANGE_HASH_BYTES];
    struct msy_epoch epoch;
    struct msy_tip tip;
    uint64_t indexed = 0;
    *good = false;
    msy_record_stub_tip(record, &tip);
    if (tip.seq < 2 || tip.seq > MSY_SEQ_MAX) { /* An actor's first change is never a stub. */
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_history_find(at->txn, at->space, &tip.actor, tip.seq, tip.hash, &indexed);
    at->report->damaged_indexes += status != MESHSYNC_OK || indexed != lsn ? 1 : 0;
    if (status == MESHSYNC_OK) {
        status = verify_before(at, lsn, &tip, before, good);
    }
    if (status == MESHSYNC_OK && *good) {
        status = msy_history_epoch(at->txn, at->space, &tip.actor, &epoch);
    }
    if (status != MESHSYNC_OK || !*good) {
        *good = false;
        return status == MESHSYNC_E_STORE_CORRUPT ? status : verify_finding(status);
    }
    for (uint32_t i = 0; i < at->heads.count && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(&at->maybe, &at->heads.tips[i]);
    }
    msy_vector_reset(&at->heads);
    return status == MESHSYNC_OK ? verify_add_tip(at, lsn, &tip, before) : status;
}

/* Checks that the log contains the change recorded as this device's last, because the device's next
 * epoch will reference it. Later changes may exist too: a node restored from a backup receives its
 * own newer changes from peers. */
static meshsync_status verify_own(struct verify_log *at)
{
    uint8_t key[5];
    meshsync_bytes value;
    struct msy_tip own;
    bool good = false;
    meshsync_status status = msy_store_get(
        at->txn, MSY_TABLE_SPACES, msy_key_space(key, at->space, MSY_SPACE_ROW_OWN), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len == 64) {
        memcpy(own.actor.id, value.data, sizeof own.actor.id);
        own.seq = msy_get_be64(value.data + 16);
        memcpy(own.hash, value.data + 24, sizeof own.hash);
        status = verify_cause(at, &own, MSY_CHANGE_HASH_BYTES, UINT64_MAX, &good);
    }
    at->report->damaged_indexes += good ? 0 : 1;
    return verify_finding(status);
}

/* Compares the stored version vector and heads with the expected ones. stored is scratch space. */
static meshsync_status verify_vectors(struct verify_log *at, struct msy_vector *stored)
{
    meshsync_status status = msy_history_tips(at->txn, MSY_TABLE_CLOCK, at->space, stored);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = verify_vector_differs(at, stored, &at->tips, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_tips(at->txn, MSY_TABLE_HEADS, at->space, stored);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return verify_vector_differs(at, stored, &at->heads, &at->maybe);
}

static meshsync_status verify_tables(struct verify_log *at)
{
    struct msy_vector stored;
    uint8_t key[5];
    meshsync_bytes value;
    msy_vector_init(&stored, at->alloc);
    meshsync_status status = verify_vectors(at, &stored);
    msy_vector_fini(&stored);
    at->report->damaged_indexes += status == MESHSYNC_E_STORE_CORRUPT ? 1 : 0;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    status = msy_store_get(at->txn, MSY_TABLE_SPACES,
                           msy_key_space(key, at->space, MSY_SPACE_ROW_CHANGES), &value);
    if (status != MESHSYNC_OK && verify_finding(status) != MESHSYNC_OK) {
        return status;
    }
    /* The row with the change count may be absent if the space has no changes. It includes the
     * discarded changes. */
    uint64_t counted = status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data) : 0;
    const bool discards = at->holes.until > 0;
    at->report->damaged_indexes +=
        counted < at->report->changes || (!discards && counted != at->report->changes) ? 1 : 0;
    status = discards ? msy_holes_check_index(&at->holes, at->report) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? verify_own(at) : status;
}

static void verify_damaged(struct verify_log *at, uint64_t lsn)
{
    meshsync_verify_report *report = at->report;
    report->damaged_changes += 1;
    report->first_damaged_lsn = report->first_damaged_lsn == 0 ? lsn : report->first_damaged_lsn;
}

static meshsync_status verify_log(struct verify_log *at)
{
    uint64_t lsn = msy_log_index_from(at->log_index, at->space, 1);
    uint64_t last = 0;
    /* Bound the loop by the last LSN: if log pages are damaged, every read fails and none returns
     * E_END. */
    meshsync_status status = msy_history_last_lsn(at->txn, &last);
    const uint32_t mark = msy_store_mark(at->txn);
    while (status == MESHSYNC_OK && lsn <= last) {
        msy_store_release(at->txn, mark);
        struct msy_record record;
        bool good = false;
        status = msy_history_record_from(at->txn, &lsn, &record);
        if (status == MESHSYNC_E_STORE_CORRUPT) {
            verify_damaged(at, lsn);
            status = MESHSYNC_OK;
        } else if (status == MESHSYNC_OK && record.space == at->space) {
            at->report->changes += 1;
            status = msy_record_is_stub(&record) ? verify_stub(at, lsn, &record, &good)
                                                 : verify_record(at, lsn, &record, &good);
            if (status == MESHSYNC_E_STORE_CORRUPT) {
                /* An earlier change that this one builds on is damaged, and was already counted. */
                good = at->report->damaged_changes + at->report->damaged_indexes > 0;
                status = MESHSYNC_OK;
            }
            if (status == MESHSYNC_OK && !good) {
                verify_damaged(at, lsn);
            }
        }
        if (status == MESHSYNC_OK) {
            status = msy_verify_progress(at->watch, 0, MSY_VERIFY_LOG_PERMILLE, lsn, last);
        }
        lsn = msy_log_index_from(at->log_index, at->space, lsn + 1);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? verify_tables(at) : status;
}

static meshsync_status verify_run(struct verify_log *at, struct msy_store_txn *txn, uint32_t space,
                                  meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    uint32_t number = space - 1;
    uint64_t bad_marks = 0;
    at->change = (struct msy_change *)msy_new(at->alloc, sizeof *at->change);
    if (at->change == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for verification");
    }
    msy_change_init(at->change, at->alloc);
    meshsync_status status = msy_history_next_space(txn, &number, &row);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return msy_fail(error, status, "the list of spaces cannot be read");
    }
    if (status == MESHSYNC_E_END || number != space) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no such space");
    }
    memcpy(at->space_id, row.id, sizeof at->space_id);
    status = msy_holes_init(&at->holes, at->alloc, txn, space, &at->report->damaged_indexes);
    if (status == MESHSYNC_OK) {
        status = verify_log(at);
    }
    if (status == MESHSYNC_OK) {
        status = msy_compacted_check(txn, space, at->change, &bad_marks);
    }
    at->report->damaged_indexes += bad_marks;
    /* Repair the state only if the log is intact. */
    enum msy_verify_mode mode = at->report->damaged_changes + at->report->damaged_indexes == 0
                                    ? at->mode
                                    : MSY_VERIFY_CHECK;
    const struct msy_verify_job job = {.alloc = at->alloc,
                                       .txn = txn,
                                       .space = space,
                                       .mode = mode,
                                       .log_index = at->log_index,
                                       .watch = at->watch,
                                       .report = at->report};
    if (status == MESHSYNC_OK && bad_marks == 0) { /* Replay the log only if the bitmaps of
                                                      superseded ops are intact. */
        status = msy_verify_state(&job);
        /* If a damaged change stopped the replay, ignore the error, because the report already
         * counts that change. */
        status = at->report->damaged_changes > 0 ? verify_finding(status) : status;
    }
    /* Reads and writes need no pins, so their damage must not keep a store from opening. */
    if (status == MESHSYNC_OK && at->mode != MSY_VERIFY_REPAIR) {
        status = msy_pinned_check(at->txn, at->space, at->change, &at->report->damaged_indexes);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "verification did not finish");
    }
    uint64_t damaged =
        at->report->damaged_changes + at->report->damaged_leaves + at->report->damaged_indexes;
    return damaged == 0 ? MESHSYNC_OK
                        : msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                                   "found damage: changes %llu, values %llu, index entries %llu; "
                                   "repair the store or restore a backup",
                                   (unsigned long long)at->report->damaged_changes,
                                   (unsigned long long)at->report->damaged_leaves,
                                   (unsigned long long)at->report->damaged_indexes);
}

static meshsync_status verify_space(struct verify_log *at, meshsync_error *error)
{
    size_t size = at->report->size;
    memset(at->report, 0, sizeof *at->report);
    at->report->size = size;
    msy_buf_init(&at->hashes, at->alloc, (size_t)MSY_CHANGE_OPS_MAX * MSY_CHANGE_HASH_BYTES);
    msy_buf_init(&at->message, at->alloc, 32768);
    msy_vector_init(&at->tips, at->alloc);
    msy_vector_init(&at->heads, at->alloc);
    msy_vector_init(&at->maybe, at->alloc);
    const bool accepted = msy_store_accept_damage(at->txn, true);
    meshsync_status status = verify_run(at, at->txn, at->space, error);
    (void)msy_store_accept_damage(at->txn, accepted);
    if (at->change != NULL) {
        msy_change_fini(at->change);
        msy_free(at->alloc, at->change, sizeof *at->change);
    }
    msy_buf_fini(&at->hashes);
    msy_buf_fini(&at->message);
    msy_vector_fini(&at->tips);
    msy_vector_fini(&at->heads);
    msy_vector_fini(&at->maybe);
    msy_holes_fini(&at->holes);
    return status;
}

meshsync_status msy_verify_space(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                 meshsync_verify_report *report, meshsync_error *error)
{
    return msy_verify_space_once(alloc, txn, space, NULL, report, error);
}

meshsync_status msy_verify_watched(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t space, struct msy_verify_watch *watch,
                                   meshsync_verify_report *report, meshsync_error *error)
{
    struct verify_log at = {
        .alloc = alloc, .txn = txn, .space = space, .report = report, .watch = watch};
    return verify_space(&at, error);
}

meshsync_status msy_verify_space_once(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                      uint32_t space, struct msy_sig_cache *verified,
                                      meshsync_verify_report *report, meshsync_error *error)
{
    struct verify_log at = {
        .alloc = alloc, .txn = txn, .space = space, .report = report, .verified = verified};
    return verify_space(&at, error);
}

static meshsync_status verify_all(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                  const struct msy_log_index *trail, uint64_t *repaired,
                                  meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    uint32_t number = 0;
    meshsync_status status = msy_history_next_space(txn, &number, &row);
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK) {
        msy_store_release(txn, mark);
        meshsync_verify_report report = {.size = sizeof report};
        struct verify_log at = {.alloc = alloc,
                                .txn = txn,
                                .space = number,
                                .report = &report,
                                .mode = MSY_VERIFY_REPAIR,
                                .log_index = trail,
                                .skip_signatures = true};
        status = verify_space(&at, error);
        /* Damage in a local space must not keep the replicated data from opening. */
        if (status == MESHSYNC_E_STORE_CORRUPT &&
            (row.local || report.damaged_changes + report.damaged_indexes == 0)) {
            *repaired += report.damaged_leaves;
            status = MESHSYNC_OK;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = msy_history_next_space(txn, &number, &row);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK
                                    : msy_fail(error, status, "the list of spaces cannot be read");
}

meshsync_status msy_verify_opening(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint64_t *repaired, meshsync_error *error)
{
    struct msy_log_index trail = {.count = 0};
    *repaired = 0;
    meshsync_status status = msy_log_index_read(&trail, alloc, txn);
    status = status == MESHSYNC_OK ? verify_all(alloc, txn, &trail, repaired, error)
                                   : msy_fail(error, status, "the log cannot be read");
    if (status == MESHSYNC_OK && *repaired > 0 &&
        (status = msy_cache_note_repair(txn)) != MESHSYNC_OK) {
        (void)msy_fail(error, status, "the repair cannot be recorded");
    }
    msy_log_index_fini(&trail, alloc);
    return status;
}
