/* SPDX-License-Identifier: Apache-2.0 */
/* Sets up and tears down a lab and its schedules. The functions are declared in laws/lab.h. */
#include "laws/lab.h"

#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/history.h"
#include "wire/msgpack_check.h"

enum {
    LAB_START_MS = 1700000000, /* Thousands of ms: see lab_begin. */
    LAB_BUF_MAX = 16 << 20,
    LAB_VERIFIED_SLOTS = 4096
};

static void lab_make_collections(struct lab *lab, struct lab_replica *founder)
{
    struct msy_buf record;
    msy_buf_init(&record, &lab->alloc, LAB_BUF_MAX);
    for (uint32_t i = 0; i < LAB_COLLECTIONS; i++) {
        msy_buf_reset(&record);
        lab_must(lab, msy_mp_put_array(&record, 6), "pack");
        lab_must(lab, msy_mp_put_uint(&record, 1), "pack");
        lab_must(lab, msy_mp_put_uint(&record, (uint64_t)lab_table[i].type), "pack");
        lab_must(lab, msy_mp_put_uint(&record, (uint64_t)lab_table[i].view), "pack");
        lab_must(lab, msy_mp_put_str(&record, msy_bytes("", 0)), "pack");
        lab_must(lab, msy_mp_put_uint(&record, 0), "pack");
        lab_must(lab, msy_mp_put_uint(&record, 0), "pack");
        lab_control_put(lab, founder, "schema", msy_key_name(lab_table[i].name), &record);
    }
    msy_buf_fini(&record);
}

static void lab_make_ticket(struct lab *lab, struct lab_replica *founder, struct msy_ticket *ticket)
{
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    struct msy_buf record;
    uint32_t space = 0;
    memset(ticket, 0, sizeof *ticket);
    lab_must(lab, msy_store_begin(founder->store, MSY_TXN_READ, &txn), "begin");
    lab_must(lab, msy_history_next_space(txn, &space, &row), "the space");
    msy_store_abort(txn);
    assert_int_equal(space, founder->space);
    ticket->version = row.version;
    memcpy(ticket->space, row.id, sizeof ticket->space);
    memcpy(ticket->founder, row.founder, sizeof ticket->founder);
    memcpy(ticket->nonce, row.nonce, sizeof ticket->nonce);
    memcpy(ticket->discovery, row.discovery, sizeof ticket->discovery);
    msy_prng_fill(&lab->prng, ticket->invite_seed, sizeof ticket->invite_seed);
    (void)snprintf(ticket->name, sizeof ticket->name, "lab");
    msy_sign_public(invite, ticket->invite_seed);
    msy_buf_init(&record, &lab->alloc, LAB_BUF_MAX);
    lab_must(lab, msy_mp_put_array(&record, 4), "pack");
    lab_must(lab, msy_mp_put_uint(&record, 1), "pack");
    lab_must(lab, msy_mp_put_uint(&record, 0), "pack");
    lab_must(lab, msy_mp_put_uint(&record, 0), "pack");
    lab_must(lab, msy_mp_put_uint(&record, 0), "pack");
    lab_control_put(lab, founder, "invite", msy_bytes(invite, sizeof invite), &record);
    msy_buf_fini(&record);
}

static void lab_join(struct lab *lab, struct lab_replica *replica, const struct msy_ticket *ticket)
{
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .id = 1, .ticket = ticket};
    struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    lab_step(lab, replica, &event, 1, NULL, NULL);
    const struct msy_replica_effect *done = lab_answer(lab, 1, MSY_REPLICA_DONE);
    lab_must(lab, done->status, "join");
    replica->space = done->space;
    lab_step(lab, replica, &tick, 1, NULL, NULL);
}

static void lab_exchange_all(struct lab *lab)
{
    uint32_t *changes = lab->scratch;
    struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < LAB_REPLICAS_MAX; i++) {
            uint32_t count = lab_missing(lab, i, changes);
            if (count > 0) {
                lab_deliver(lab, i, changes, count, LAB_TOGETHER);
            }
            lab->now_ms += 1000;
            lab_step(lab, &lab->replicas[i], &tick, 1, NULL, NULL);
        }
    }
}

static void lab_base_found(struct lab *lab)
{
    struct lab_replica *founder = &lab->replicas[0];
    struct msy_replica_event create = {
        .type = MSY_REPLICA_CREATE, .id = 1, .version = lab->version, .bytes = msy_key_name("lab")};
    create.terms = &(const struct msy_terms){
        .compactable = true, .totals = true, .version3 = lab->version == 3};
    struct msy_ticket ticket;
    lab_step(lab, founder, &create, 1, NULL, NULL);
    lab_must(lab, lab_answer(lab, 1, MSY_REPLICA_DONE)->status, "create");
    founder->space = lab_answer(lab, 1, MSY_REPLICA_DONE)->space;
    lab_make_collections(lab, founder);
    lab_make_ticket(lab, founder, &ticket);
    for (uint32_t i = 1; i < LAB_REPLICAS_MAX; i++) {
        lab_join(lab, &lab->replicas[i], &ticket);
    }
    lab_exchange_all(lab);
    for (uint32_t i = 0; i < LAB_REPLICAS_MAX; i++) {
        assert_int_equal(model_set_count(&lab->replicas[i].accepted), lab->model.count);
    }
}

void lab_open(struct lab *lab, const char *program)
{
    struct fail_memory *memory = lab->memory;
    const int32_t version = lab->version;
    memset(lab, 0, sizeof *lab);
    lab->version = version;
    /* Replicas come and go by the thousand: their memory need not go back to the system. */
#ifdef M_MMAP_THRESHOLD
    (void)mallopt(M_MMAP_THRESHOLD, LAB_BUF_MAX);
    (void)mallopt(M_TRIM_THRESHOLD, LAB_BUF_MAX);
#endif
    lab->program = program;
    lab->loud = getenv("MESHSYNC_VERBOSE") != NULL;
    msy_alloc_init(&lab->alloc, memory != NULL ? fail_memory_realloc : NULL, memory, 0);
    lab_must(lab, msy_crypto_init(), "libsodium");
    msy_prng_init(&lab->prng, 1);
    msy_replica_effects_init(&lab->effects, &lab->alloc);
    msy_buf_init(&lab->bytes, &lab->alloc, LAB_BUF_MAX);
    msy_buf_init(&lab->ours, &lab->alloc, LAB_BUF_MAX);
    msy_buf_init(&lab->theirs, &lab->alloc, LAB_BUF_MAX);
    msy_buf_init(&lab->value, &lab->alloc, LAB_BUF_MAX);
    for (uint32_t i = 0; i < LAB_REQUESTS_MAX; i++) {
        msy_request_init(&lab->requests[i], &lab->alloc);
    }
    lab->now_ms = (uint64_t)LAB_START_MS * 1000;
    for (uint32_t i = 0; i < LAB_REPLICAS_MAX; i++) {
        struct lab_replica *replica = &lab->replicas[i];
        struct msy_identity *identity = NULL;
        uint8_t seed[MSY_SIGN_SEED_BYTES];
        msy_prng_init(&replica->prng, 100 + i);
        msy_prng_fill(&replica->prng, seed, sizeof seed);
        lab_must(lab, msy_identity_new(seed, &identity, NULL), "identity");
        replica->identity = identity;
        if (i == 0) {
            model_init(&lab->model, msy_identity_public(identity));
        }
        lab_must(lab, msy_store_open_memory(&lab->alloc, &replica->store, NULL), "store");
        lab_machine_open(lab, replica);
    }
    lab_base_found(lab);
    for (uint32_t i = 0; i < LAB_REPLICAS_MAX; i++) {
        msy_replica_close(lab->replicas[i].machine);
        lab->replicas[i].machine = NULL;
        lab->base[i] = lab->replicas[i];
    }
    lab->base_count = lab->model.count;
    lab->memory = memory; /* Nothing has failed so far. */
    memset(&lab->reached, 0, sizeof lab->reached);
}

void lab_remember_signatures(struct lab *lab)
{
    lab->verified = msy_sig_cache_new(&lab->alloc, LAB_VERIFIED_SLOTS);
    assert_non_null(lab->verified);
}

void lab_close(struct lab *lab)
{
    msy_sig_cache_free(lab->verified);
    for (uint32_t i = 0; i < LAB_REPLICAS_MAX; i++) {
        struct msy_identity *identity = NULL;
        msy_store_close(lab->base[i].store);
        memcpy(&identity, &lab->base[i].identity, sizeof identity);
        msy_identity_free(identity);
    }
    for (uint32_t i = 0; i < LAB_REQUESTS_MAX; i++) {
        msy_request_fini(&lab->requests[i]);
    }
    msy_buf_fini(&lab->bytes);
    msy_buf_fini(&lab->ours);
    msy_buf_fini(&lab->theirs);
    msy_buf_fini(&lab->value);
    msy_replica_effects_fini(&lab->effects);
    model_lives_fini(&lab->lives);
    model_fini(&lab->model);
}

void lab_begin(struct lab *lab, uint64_t seed, uint32_t replicas_count)
{
    model_truncate(&lab->model, lab->base_count);
    lab->seed = seed;
    lab->count = replicas_count;
    lab->contexts_count = 0;
    lab->payloads_made = 0;
    lab->memory_counted = 0;
    lab->now_ms = ((uint64_t)LAB_START_MS + 86400) * 1000;
    msy_prng_init(&lab->prng, seed);
    msy_prng_init(&lab->fail_prng, ~seed);
    for (uint32_t i = 0; i < replicas_count; i++) {
        struct lab_replica *replica = &lab->replicas[i];
        *replica = lab->base[i];
        lab_must(lab, msy_store_memory_clone(lab->base[i].store, &replica->store), "clone");
        if (lab->plan != NULL) {
            replica->store = fail_store_open(replica->store, lab->plan);
        }
        msy_prng_init(&replica->prng, seed * 16 + i);
        replica->skew_ms = (int64_t)msy_prng_below(&lab->prng, 20000) - 10000;
        lab_machine_open(lab, replica);
    }
}

void lab_end(struct lab *lab)
{
    for (uint32_t i = 0; i < lab->count; i++) {
        msy_replica_close(lab->replicas[i].machine);
        msy_store_close(lab->replicas[i].store);
    }
    lab->count = 0;
}
