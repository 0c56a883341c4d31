/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the obsolete changes of a store with stubs, for tests. */
#include "laws/naive_compaction.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "state/state.h"
#include "wire/change.h"

struct spent_work {
    const struct spent_job *job;
    struct msy_store_txn *txn;
    struct msy_vector tips, heads;
    struct msy_change change; /* At lsn. */
    struct msy_tip name;
    uint64_t lsn;
    uint32_t flags;
    struct msy_change victim;
    struct msy_leaf leaf;
};

static bool spent_chance(const struct spent_work *at, uint32_t percent)
{
    return msy_prng_below(at->job->prng, 100) < percent;
}

static meshsync_bytes spent_key(const struct spent_work *at, const struct msy_op *op,
                                uint8_t key[MSY_KEY_BYTES_MAX])
{
    uint32_t number = 0;
    assert_int_equal(msy_control_number(at->txn, at->job->space,
                                        at->change.collections[op->collection], &number),
                     MESHSYNC_OK);
    return msy_key_state(key, at->job->space, number, op->path);
}

static void spent_load(struct spent_work *at, meshsync_bytes key)
{
    meshsync_bytes value;
    meshsync_status status = msy_store_get(at->txn, MSY_TABLE_STATE, key, &value);
    msy_leaf_reset(&at->leaf);
    if (status != MESHSYNC_E_NOT_FOUND) {
        assert_int_equal(status, MESHSYNC_OK);
        assert_int_equal(msy_leaf_read(&at->leaf, key, value), MESHSYNC_OK);
    }
}

/* The change that a kill names; 0: it is not here. */
static uint64_t spent_victim(const struct spent_work *at, const struct msy_kill *kill)
{
    uint8_t prefix[8];
    uint64_t lsn = 0;
    if (kill->ref == 0) {
        return at->lsn;
    }
    const struct msy_ref *ref = &at->change.refs[kill->ref - 1];
    msy_put_be64(prefix, ref->hash_prefix);
    meshsync_status status =
        msy_history_find(at->txn, at->job->space, &ref->actor, ref->seq, prefix, &lsn);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    return status == MESHSYNC_OK ? lsn : 0;
}

/* Does nothing of an op live, and nothing need it? */
static bool spent_op(struct spent_work *at, uint32_t index)
{
    const struct msy_op *op = &at->change.ops[index];
    uint8_t key[MSY_KEY_BYTES_MAX];
    if (at->change.collections[op->collection].len == 0 || op->kind == MSY_OP_ADD ||
        op->kind == MSY_OP_RESET || op->kind == MSY_OP_CLEAR) {
        return false;
    }
    spent_load(at, spent_key(at, op, key));
    if (at->leaf.has_counter || msy_leaf_find(&at->leaf, at->lsn, index) >= 0) {
        return false;
    }
    for (uint32_t k = 0; k < op->kills_count; k++) {
        if (spent_victim(at, &at->change.kills[op->kills_first + k]) == 0) {
            return false;
        }
    }
    return true;
}

static bool spent_is(struct spent_work *at)
{
    const struct msy_tip *tip = msy_vector_get(&at->tips, &at->name.actor);
    const struct msy_tip *head = msy_vector_get(&at->heads, &at->name.actor);
    bool spent = at->name.seq > 1 && (tip == NULL || tip->seq != at->name.seq) &&
                 (head == NULL || head->seq != at->name.seq) && !msy_store_forked(at->txn);
    for (uint32_t i = 0; i < at->change.ops_count && spent; i++) {
        spent = spent_op(at, i);
    }
    return spent;
}

/* Notes what the change had killed at those that stay whole. */
static void spent_note(struct spent_work *at)
{
    for (uint32_t i = 0; i < at->change.ops_count; i++) {
        const struct msy_op *op = &at->change.ops[i];
        for (uint32_t k = 0; k < op->kills_count; k++) {
            const struct msy_kill *kill = &at->change.kills[op->kills_first + k];
            const uint64_t lsn = spent_victim(at, kill);
            struct msy_record record;
            if (lsn == 0 || lsn == at->lsn) {
                continue;
            }
            assert_int_equal(msy_history_record(at->txn, lsn, &record), MESHSYNC_OK);
            if (msy_record_is_stub(&record)) {
                continue;
            }
            assert_int_equal(msy_change_parse(&at->victim, record.change, NULL), MESHSYNC_OK);
            const struct msy_op *other = &at->victim.ops[kill->index];
            if (kill->index < at->victim.ops_count && msy_bytes_equal(other->path, op->path) &&
                msy_bytes_equal(at->victim.collections[other->collection],
                                at->change.collections[op->collection])) {
                assert_int_equal(msy_watermark_mark_dead(at->txn, at->job->space, lsn, kill->index),
                                 MESHSYNC_OK);
            }
        }
    }
}

/* A path without life that only names had written needs no leaf. */
static void spent_drop_leaves(struct spent_work *at)
{
    for (uint32_t i = 0; i < at->change.ops_count; i++) {
        uint8_t bytes[MSY_KEY_BYTES_MAX];
        struct msy_record record;
        const meshsync_bytes key = spent_key(at, &at->change.ops[i], bytes);
        spent_load(at, key);
        if (at->leaf.entries_count == 0 && at->leaf.last_lsn != 0 && spent_chance(at, 50)) {
            assert_int_equal(msy_history_record(at->txn, at->leaf.last_lsn, &record), MESHSYNC_OK);
            if (msy_record_is_stub(&record)) {
                assert_int_equal(msy_store_del(at->txn, MSY_TABLE_STATE, key), MESHSYNC_OK);
            }
        }
    }
}

static bool spent_look(struct spent_work *at, struct msy_buf *copy)
{
    const uint32_t space = at->job->space;
    struct msy_record record;
    assert_int_equal(msy_history_record(at->txn, at->lsn, &record), MESHSYNC_OK);
    if (record.space != space || msy_record_is_stub(&record)) {
        return false;
    }
    msy_buf_reset(copy); /* What the store lends ends with the first note. */
    assert_int_equal(msy_buf_append(copy, record.change.data, record.change.len), MESHSYNC_OK);
    assert_int_equal(msy_change_parse(&at->change, msy_buf_bytes(copy), NULL), MESHSYNC_OK);
    at->name = (struct msy_tip){.actor = at->change.header.actor, .seq = at->change.header.seq};
    memcpy(at->name.hash, record.hash, sizeof at->name.hash);
    at->flags = record.flags;
    const bool spent = spent_is(at) && spent_chance(at, at->job->percent);
    if (spent || spent_chance(at, 50)) { /* Those that stay may note theirs, too. */
        spent_note(at);
    }
    if (spent) {
        assert_int_equal(msy_watermark_restore_stub(at->txn, space, at->lsn, &at->name, at->flags),
                         MESHSYNC_OK);
        spent_drop_leaves(at);
    }
    return spent;
}

uint32_t spent_forget(const struct spent_job *job)
{
    struct spent_work at = {.job = job};
    struct msy_watermark floor;
    struct msy_buf copy;
    uint64_t last = 0;
    uint32_t count = 0;
    msy_change_init(&at.change, job->alloc);
    msy_change_init(&at.victim, job->alloc);
    msy_vector_init(&at.tips, job->alloc);
    msy_vector_init(&at.heads, job->alloc);
    msy_leaf_init(&at.leaf, job->alloc);
    msy_buf_init(&copy, job->alloc, 1 << 24);
    assert_int_equal(msy_store_begin(job->store, MSY_TXN_WRITE, &at.txn), MESHSYNC_OK);
    assert_int_equal(msy_history_tips(at.txn, MSY_TABLE_CLOCK, job->space, &at.tips), MESHSYNC_OK);
    assert_int_equal(msy_history_tips(at.txn, MSY_TABLE_HEADS, job->space, &at.heads), MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(at.txn, &last), MESHSYNC_OK);
    for (at.lsn = 1; at.lsn < job->until && at.lsn <= last; at.lsn++) {
        count += spent_look(&at, &copy) ? 1 : 0;
    }
    assert_int_equal(msy_watermark_read(at.txn, job->space, &floor), MESHSYNC_OK);
    floor.lsn = floor.lsn > at.lsn ? floor.lsn : at.lsn;
    floor.past = floor.past > at.lsn ? floor.past : at.lsn;
    assert_int_equal(msy_watermark_write(at.txn, job->space, &floor), MESHSYNC_OK);
    assert_int_equal(msy_store_commit(at.txn), MESHSYNC_OK);
    msy_buf_fini(&copy);
    msy_leaf_fini(&at.leaf);
    msy_vector_fini(&at.heads);
    msy_vector_fini(&at.tips);
    msy_change_fini(&at.victim);
    msy_change_fini(&at.change);
    return count;
}

void spent_write_over(struct lab *lab, uint32_t replica, struct msy_prng *prng)
{
    static const char *const keys[] = {"a", "b", "c"};
    static struct lab_request request;
    static const enum lab_collection collections[] = {LAB_LWW, LAB_MV, LAB_SET, LAB_MAP};
    for (uint64_t k = msy_prng_below(prng, 12); k > 0; k--) {
        const char *parts[2] = {keys[msy_prng_below(prng, 3)], keys[msy_prng_below(prng, 3)]};
        const bool removes = msy_prng_below(prng, 3) == 0;
        struct lab_op *op = &request.ops[0];
        memset(op, 0, sizeof *op);
        request.ops_count = 1;
        op->collection = collections[msy_prng_below(prng, 4)];
        lab_path(op, parts, op->collection == LAB_SET || op->collection == LAB_MAP ? 2 : 1);
        if (op->collection == LAB_SET) {
            op->type = removes ? MSY_INTENT_SET_REMOVE : MSY_INTENT_SET_ADD;
        } else {
            op->type = removes ? MSY_INTENT_DELETE : MSY_INTENT_PUT;
            lab_payload_int(lab, op, (int64_t)k);
        }
        lab_commit(lab, replica, &request, 1);
    }
}
