/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the changes that are excluded at a lab replica. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "laws/lab.h"
#include "log/history.h"
#include "replica/common.h"
#include "replica/rebuild_leaves.h"

/* What must be marked at a replica so that just these changes do not count; ascending by LSN. */
static uint32_t lab_marks(const struct lab *lab, const struct lab_replica *replica,
                          const struct model_set *holes, struct msy_exclusion *marks)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint32_t count = 0;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        int32_t index = model_find_hash(&lab->model, record.hash);
        assert_true(index >= 0);
        const bool hole = model_set_has(holes, (uint32_t)index);
        /* Now and then one that is marked so already. */
        if (hole != model_set_has(&replica->holes, (uint32_t)index) || lsn % 16 == 0) {
            marks[count++] = (struct msy_exclusion){.lsn = lsn, .authorized = !hole};
        }
    }
    msy_store_abort(txn);
    return count;
}

struct lab_marked {
    const struct msy_exclusion *marks;
    uint32_t count;
};

/* As a step of the machine would do it. */
static meshsync_status lab_mark(const struct lab_replica *replica, const void *user)
{
    const struct lab_marked *marked = user;
    struct msy_replica *machine = replica->machine;
    meshsync_status status = msy_store_begin(replica->store, MSY_TXN_WRITE, &machine->txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_writeset_begin(&machine->set, machine->txn);
    status = msy_exclude(machine, msy_replica_space(machine, replica->space), marked->marks,
                         marked->count);
    if (status == MESHSYNC_OK) {
        status = msy_writeset_flush(&machine->set);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_commit(machine->txn);
    } else {
        msy_store_abort(machine->txn);
    }
    machine->txn = NULL;
    return status;
}

void lab_exclude(struct lab *lab, uint32_t at, const struct model_set *holes)
{
    static struct msy_exclusion marks[MODEL_CHANGES_MAX];
    struct lab_replica *replica = &lab->replicas[at];
    const struct lab_marked marked = {marks, lab_marks(lab, replica, holes, marks)};
    meshsync_status status = MESHSYNC_OK;
    if (lab_hurt(lab, at, lab_mark, &marked, &status)) {
        status = lab_mark(replica, &marked);
    }
    if (status != MESHSYNC_OK) {
        lab_fail(lab, "%u changes could not be marked: %s", marked.count,
                 meshsync_status_name(status));
    }
    lab_note(lab, "%u changes marked at %u", marked.count, at);
    for (uint32_t i = 0; i < MODEL_SET_WORDS; i++) {
        replica->holes.words[i] = holes->words[i] & replica->accepted.words[i];
    }
    for (uint32_t i = 0; i < LAB_CONTEXTS_MAX; i++) { /* They name what lived then. */
        lab->contexts[i].replica =
            lab->contexts[i].replica == at ? LAB_REPLICAS_MAX : lab->contexts[i].replica;
    }
}

bool lab_was_told(const struct lab *lab, meshsync_status status)
{
    const struct msy_replica_effect *effects = lab->effects.items;
    bool told = false;
    for (uint32_t i = 0; i < lab->effects.count; i++) {
        told = told || (effects[i].type == MSY_REPLICA_DONE &&
                        effects[i].status == MESHSYNC_E_STORE_CORRUPT);
    }
    return told && status == MESHSYNC_OK && lab->plan->status == MESHSYNC_E_STORE_CORRUPT;
}

bool lab_passed_names(const struct lab *lab, const struct lab_replica *replica,
                      meshsync_status status)
{
    struct fail_plan *plan = lab->plan;
    struct msy_store_txn *txn = NULL;
    if (plan == NULL || !plan->fired || plan->status != MESHSYNC_E_STORE_CORRUPT ||
        status != MESHSYNC_OK) {
        return false;
    }
    plan->armed = false;
    plan->left = 0;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    const bool forgot = msy_store_has_compacted(txn);
    msy_store_abort(txn);
    return forgot;
}
