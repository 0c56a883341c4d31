/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that the state after a fork does not depend on delivery order. Compromised members sign
 * second and third changes with used sequence numbers: at the start, within branches, after long
 * branches and with their own dependencies. Honest nodes build on whichever changes they have.
 *
 * Every replica that receives all changes, with duplicates and restarts, must have the same version
 * vector, heads and content. The vector must match docs/internals/format.md, section 9, computed
 * here from the log alone. Replaying the log must give the same state, a mesh must converge by
 * itself, and past states must stay readable. MESHSYNC_FORKS_SEEDS sets the number of runs, and
 * MESHSYNC_SEED the first seed.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "laws/read_state.h"
#include "log/history.h"
#include "replica/common.h"
#include "replica/rebuild_leaves.h"
#include "sim/faulty_member.h"
#include "state/cut.h"
#include "tries.h"
#include "wire/msgpack_check.h"

enum {
    SEEDS_DEFAULT = 12,
    SEED_BASE = 6000,
    HONEST = 3,
    KEYS = 2,  /* Nodes HONEST and on, whose keys are abused. */
    FRESH = 2, /* Nodes behind them, who get all at the end. */
    NODES = HONEST + KEYS + FRESH,
    STEPS = 120,
    ALL_MAX = 800,
    PASSES_MAX = 200,
    SETTLE_MS = 200000,
    QUIET_MS = 120000,
    NAME_BYTES = 16
};

static const meshsync_sim_collection collections[] = {
    {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW},
    {"mv", MESHSYNC_REGISTER, MESHSYNC_VIEW_MV},
    {"set", MESHSYNC_SET, MESHSYNC_VIEW_LWW},
    {"map", MESHSYNC_MAP, MESHSYNC_VIEW_LWW},
    {"counter", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW}};

/* A change out of a log, and what is known of it without any index. */
struct item {
    struct forged change;
    struct msy_tip before; /* In its chain, or at the end of the epoch before; seq 0: none. */
};

static struct {
    meshsync_sim *sim;
    uint64_t seed;
    struct forge forge[KEYS];
    uint8_t tags[KEYS][MSY_CHANGE_TAG_BYTES];
    struct forged made[KEYS][ALL_MAX];
    uint32_t made_count[KEYS];
    uint64_t first_count; /* Changes by which the space was made: they count always. */
    bool lies_allowed;
    uint64_t forks, changes, branches, clears, lies, restarts, passes, longest_ms;
} run;

static struct item items[ALL_MAX];
static uint32_t items_count;

static void must(meshsync_status status, const char *what)
{
    if (status != MESHSYNC_OK) {
        fail_msg("seed %" PRIu64 ": %s: %s", run.seed, what, meshsync_status_name(status));
    }
}

static uint32_t draw(uint64_t bound)
{
    return (uint32_t)meshsync_sim_draw(run.sim, bound);
}

/* --- writing --------------------------------------------------------------------------------- */

static void name(char out[NAME_BYTES], const char *what)
{
    (void)snprintf(out, NAME_BYTES, "%s %u", what, (unsigned)draw(3));
}

static void honest(uint32_t node)
{
    char first[NAME_BYTES];
    char second[NAME_BYTES];
    meshsync_bytes parts[2];
    meshsync_sim_txn *txn = NULL;
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = (int64_t)draw(100)};
    name(first, "k");
    name(second, "e");
    parts[0] = meshsync_bytes_of(first);
    parts[1] = meshsync_bytes_of(second);
    const meshsync_path one = {parts, 1};
    const meshsync_path two = {parts, 2};
    must(meshsync_sim_txn_begin(run.sim, node, &txn), "begin");
    switch (draw(9)) {
    case 0: must(meshsync_sim_txn_put(txn, "reg", &one, &value, NULL), "put"); break;
    case 1: must(meshsync_sim_txn_put(txn, "mv", &one, &value, NULL), "put"); break;
    case 2: must(meshsync_sim_txn_set_add(txn, "set", &two), "add"); break;
    case 3: must(meshsync_sim_txn_put(txn, "map", &two, &value, NULL), "put"); break;
    case 4: must(meshsync_sim_txn_add(txn, "counter", &one, 3), "incr"); break;
    case 5: must(meshsync_sim_txn_delete(txn, "counter", &one, NULL), "reset"); break;
    case 6: must(meshsync_sim_txn_delete(txn, "reg", &one, NULL), "delete"); break;
    default: /* All below, with what forked actors put there. */
        must(meshsync_sim_txn_delete(txn, draw(2) == 0 ? "set" : "map", &one, NULL), "clear");
        run.clears += 1;
        break;
    }
    must(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, NULL, NULL), "commit");
    must(meshsync_sim_run_for(run.sim, 20), "run");
}

static int order_tips(const void *a, const void *b)
{
    return msy_actor_compare(&((const struct msy_tip *)a)->actor,
                             &((const struct msy_tip *)b)->actor);
}

/* Takes away by number what members wrote, whatever the change builds on. */
static void forged_clear(struct forge *forge, const char *first)
{
    struct msy_tip tips[KEYS];
    struct msy_buf payload;
    uint32_t count = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        if (run.made_count[key] > 0 && draw(4) != 0) {
            tips[count] = run.made[key][draw(run.made_count[key])].tip;
            count += 1;
        }
    }
    if (count > 1) {
        qsort(tips, count, sizeof *tips, order_tips);
    }
    msy_buf_init(&payload, &run.sim->alloc, 1024);
    must(msy_mp_put_array(&payload, count), "clear");
    for (uint32_t i = 0; i < count; i++) {
        must(msy_mp_put_array(&payload, 2), "clear");
        must(msy_mp_put_bin(&payload, msy_bytes(tips[i].actor.id, sizeof tips[i].actor.id)),
             "clear");
        must(msy_mp_put_uint(&payload, tips[i].seq), "clear");
    }
    forge_op(forge, draw(2) == 0 ? "set" : "map", MSY_OP_CLEAR, first, NULL,
             msy_buf_bytes(&payload));
    msy_buf_fini(&payload);
    run.lies += 1;
}

static void forged_op(struct forge *forge)
{
    char first[NAME_BYTES];
    char second[NAME_BYTES];
    const uint8_t nil = 0xc0;
    const uint8_t five = 5;
    name(first, "k");
    name(second, "e");
    switch (draw(6)) {
    case 0: forge_put(forge, "reg", first, second); break;
    case 1: forge_put(forge, "mv", first, second); break;
    case 2: forge_op(forge, "set", MSY_OP_MEMBER, first, second, msy_bytes(&nil, 1)); break;
    case 3: forge_op(forge, "map", MSY_OP_VALUE, first, second, msy_bytes(&five, 1)); break;
    case 4: forge_op(forge, "counter", MSY_OP_ADD, first, NULL, msy_bytes(&five, 1)); break;
    default:
        if (run.lies_allowed) {
            forged_clear(forge, first);
        } else {
            forge_put(forge, "reg", first, second);
        }
        break;
    }
}

/* The next change of a key, after its last, or after any, or as another first. */
static void fork_some(uint32_t key)
{
    struct forge *forge = &run.forge[key];
    static struct forged cause;
    uint32_t count = run.made_count[key];
    uint32_t where = draw(10);
    if (count >= ALL_MAX) {
        return;
    }
    if (count == 0 || where == 0) {
        forge_fork(forge, NULL);
        memcpy(forge->header.tag, run.tags[key], sizeof run.tags[key]);
    } else if (where < 4) {
        forge_fork(forge, &run.made[key][draw(count)]);
    }
    run.forks += where < 4 ? 1 : 0;
    if (draw(3) == 0) {
        forge_last_local(run.sim, draw(HONEST), &cause);
        forge_cause(forge, &cause.tip);
    }
    forged_op(forge);
    forge_finish(forge, &run.made[key][count]);
    run.made_count[key] += 1;
}

/* A chain's changes up to this one, as a faulty member would show them. */
static void show(uint32_t node, uint32_t key, uint32_t last)
{
    for (uint32_t i = 0; i <= last; i++) {
        const struct forged *one = &run.made[key][i];
        if (i == last || draw(4) != 0) {
            struct forge_answer answer = forge_deliver(run.sim, node, &one, 1);
            must(answer.status, "a forged change");
        }
    }
}

/* --- logs ------------------------------------------------------------------------------------- */

static void read_item(struct item *item, const struct msy_record *record)
{
    static struct msy_change_header header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    must(msy_change_parse_header(record->change, &header, &header_bytes, &signature, &body),
         "header");
    assert_true(record->change.len <= sizeof item->change.bytes);
    memcpy(item->change.bytes, record->change.data, record->change.len);
    item->change.len = record->change.len;
    item->change.tip.actor = header.actor;
    item->change.tip.seq = header.seq;
    memcpy(item->change.tip.hash, record->hash, sizeof item->change.tip.hash);
    item->before = header.predecessor;
    if (header.seq > 1) {
        item->before.actor = header.actor;
        item->before.seq = header.seq - 1;
        memcpy(item->before.hash, header.prev, sizeof header.prev);
    }
}

/* All changes of a node into items, in the order of its log. */
static void read_log(uint32_t node)
{
    const struct msy_sim_node *at = msy_sim_node(run.sim, node);
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint64_t lsn = 1;
    items_count = 0;
    must(msy_store_begin(at->store, MSY_TXN_READ, &txn), "begin");
    while (msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK) {
        if (record.space == at->space) {
            assert_true(items_count < ALL_MAX);
            read_item(&items[items_count], &record);
            items_count += 1;
        }
        lsn += 1;
    }
    msy_store_abort(txn);
}

static uint64_t changes_at(uint32_t node)
{
    meshsync_digest digest = {.size = sizeof digest};
    must(meshsync_sim_digest(run.sim, node, &digest), "digest");
    return digest.changes;
}

/* One node tells another all that it has. */
static void pass(uint32_t from, uint32_t to)
{
    read_log(from);
    for (uint32_t i = 0; i < items_count; i++) {
        const struct forged *one = &items[i].change;
        must(forge_deliver(run.sim, to, &one, 1).status, "a passed change");
    }
}

/* Round by round until nobody gets anything new: what waited at one may come free late. */
static void pass_all_round(void)
{
    uint32_t rounds = 0;
    for (bool news = true; news; rounds++) {
        assert_true(rounds < PASSES_MAX);
        news = false;
        for (uint32_t from = 0; from < HONEST; from++) {
            const uint32_t to = (from + 1) % HONEST;
            const uint64_t before = changes_at(to);
            pass(from, to);
            news = news || changes_at(to) != before;
        }
    }
}

/* All of items in an order that is drawn, again and again until nothing waits any more: what waits
 * is forgotten by a restart. */
static void give_shuffled(uint32_t node)
{
    static uint32_t order[ALL_MAX];
    meshsync_error error = {0};
    uint32_t passes = 0;
    while (changes_at(node) < items_count) {
        assert_true(passes++ < PASSES_MAX);
        for (uint32_t i = 0; i < items_count; i++) {
            uint32_t at = draw(i + 1);
            order[i] = order[at];
            order[at] = i;
        }
        for (uint32_t i = 0; i < items_count; i++) {
            const struct forged *one = &items[order[i]].change;
            must(forge_deliver(run.sim, node, &one, 1).status, "a change out of order");
            if (draw(items_count * 2) == 0) {
                must(meshsync_sim_crash(run.sim, node, MESHSYNC_SIM_POWER), "crash");
                must(meshsync_sim_restart(run.sim, node, &error), "restart");
                run.restarts += 1;
            }
        }
    }
    run.passes += passes;
}

/* --- what must come out ----------------------------------------------------------------------- */

static bool same_change(const struct msy_tip *a, const struct msy_tip *b)
{
    return memcmp(a->hash, b->hash, sizeof a->hash) == 0;
}

/* The change before in its actor's chain, or NULL for a first one. */
static const struct item *parent_of(const struct item *item)
{
    for (uint32_t i = 0; i < items_count && item->change.tip.seq > 1; i++) {
        if (same_change(&items[i].change.tip, &item->before)) {
            return &items[i];
        }
    }
    return NULL;
}

static bool has_sibling(const struct item *item)
{
    for (uint32_t i = 0; i < items_count; i++) {
        const struct item *other = &items[i];
        if (other != item && other->change.tip.seq == item->change.tip.seq &&
            msy_actor_equal(&other->change.tip.actor, &item->change.tip.actor) &&
            (item->change.tip.seq == 1 || same_change(&other->before, &item->before))) {
            return true;
        }
    }
    return false;
}

/* By definition: the branch of the nearest change back from here that has a sibling. */
static struct msy_actor chain_of(const struct item *item)
{
    static const struct msy_hasher hasher = {.hash = msy_hash, .stream = msy_stream};
    struct msy_actor chain = item->change.tip.actor;
    while (item != NULL && !has_sibling(item)) {
        item = parent_of(item);
    }
    if (item != NULL) {
        msy_change_fork_line_id(&hasher, &item->change.tip, &chain);
    }
    return chain;
}

static bool is_tip(const struct item *item)
{
    for (uint32_t i = 0; i < items_count; i++) {
        if (items[i].before.seq > 0 && same_change(&items[i].before, &item->change.tip)) {
            return false;
        }
    }
    return true;
}

/* The vector of the node whose log is in items. */
static void check_vector(const struct msy_vector *vector)
{
    uint32_t tips = 0;
    for (uint32_t i = 0; i < items_count; i++) {
        if (!is_tip(&items[i])) {
            continue;
        }
        const struct msy_actor chain = chain_of(&items[i]);
        const struct msy_tip *tip = msy_vector_get(vector, &chain);
        tips += 1;
        if (tip == NULL || tip->seq != items[i].change.tip.seq ||
            !same_change(tip, &items[i].change.tip)) {
            fail_msg("seed %" PRIu64 ": a tip is not under its name", run.seed);
        }
    }
    assert_int_equal(vector->count, tips);
}

struct seen {
    struct msy_vector vector;
    struct msy_vector heads;
    meshsync_digest digest;
};

static void see(uint32_t node, struct seen *seen)
{
    const struct msy_sim_node *at = msy_sim_node(run.sim, node);
    struct msy_store_txn *txn = NULL;
    msy_vector_init(&seen->vector, &run.sim->alloc);
    msy_vector_init(&seen->heads, &run.sim->alloc);
    memset(&seen->digest, 0, sizeof seen->digest);
    seen->digest.size = sizeof seen->digest;
    must(msy_store_begin(at->store, MSY_TXN_READ, &txn), "begin");
    must(msy_history_vector(txn, at->space, &seen->vector), "vector");
    must(msy_history_heads(txn, at->space, &seen->heads), "heads");
    msy_store_abort(txn);
    must(meshsync_sim_digest(run.sim, node, &seen->digest), "digest");
}

static void unsee(struct seen *seen)
{
    msy_vector_fini(&seen->vector);
    msy_vector_fini(&seen->heads);
}

static void tell(const char *what, const struct msy_vector *vector)
{
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct msy_tip *tip = &vector->tips[i];
        print_message("%s: chain %02x%02x, number %" PRIu64 ", hash %02x%02x\n", what,
                      tip->actor.id[0], tip->actor.id[1], tip->seq, tip->hash[0], tip->hash[1]);
    }
}

static void expect_same(const char *what, const struct msy_vector *a, const struct msy_vector *b)
{
    if (a->count != b->count || memcmp(a->tips, b->tips, a->count * sizeof *a->tips) != 0) {
        tell(what, a);
        tell("expected", b);
        fail_msg("seed %" PRIu64 ": other %s", run.seed, what);
    }
}

static void check_node(uint32_t node, const struct seen *first)
{
    struct seen seen;
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    see(node, &seen);
    expect_same("tips", &seen.vector, &first->vector);
    expect_same("heads", &seen.heads, &first->heads);
    assert_int_equal(seen.digest.changes, first->digest.changes);
    assert_memory_equal(seen.digest.digest, first->digest.digest, sizeof seen.digest.digest);
    if (meshsync_sim_verify(run.sim, node, &report, &error) != MESHSYNC_OK) {
        fail_msg("seed %" PRIu64 ": node %u: %s", run.seed, node, error.message);
    }
    unsee(&seen);
}

/* --- moments ---------------------------------------------------------------------------------- */

enum { MOMENTS = 12, MOMENT_STEPS = 10, MOMENT_BYTES_MAX = 1 << 20 };
static const struct model_collection shown_collections[] = {
    {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW},
    {"mv", MESHSYNC_REGISTER, MESHSYNC_VIEW_MV},
    {"set", MESHSYNC_SET, MESHSYNC_VIEW_LWW},
    {"map", MESHSYNC_MAP, MESHSYNC_VIEW_LWW},
    {"counter", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW}};
static struct moment {
    uint32_t node;
    uint64_t lsn;        /* Last one then. */
    struct msy_buf tips; /* Of a tag made then. */
    struct msy_buf shown;
} moments[MOMENTS];
static uint32_t moments_count;

/* All that a node shows, without what came after an LSN. */
static void show_node(uint32_t node, const struct msy_cut *cut, struct msy_buf *out)
{
    static struct show reader;
    const struct msy_sim_node *at = msy_sim_node(run.sim, node);
    struct msy_rewind without;
    if (!show_open(&reader, &run.sim->alloc, at->store, at->space, shown_collections,
                   sizeof shown_collections / sizeof *shown_collections)) {
        fail_msg("seed %" PRIu64 ": %s", run.seed, reader.words);
    }
    must(msy_rewind_init(&without, &run.sim->alloc, reader.txn, at->space), "without");
    msy_cut_apply(cut, &without);
    reader.view.rewind = &without;
    reader.view.cut = cut;
    if (!show_all(&reader, out)) {
        fail_msg("seed %" PRIu64 ": %s", run.seed, reader.words);
    }
    msy_rewind_fini(&without);
    show_close(&reader);
}

static void show_all_of(uint32_t node, struct msy_buf *out)
{
    struct msy_cut cut;
    msy_cut_init(&cut, &run.sim->alloc);
    msy_cut_until(&cut, UINT64_MAX - 1);
    show_node(node, &cut, out);
    msy_cut_fini(&cut);
}

static void remember(uint32_t node)
{
    struct msy_cut cut;
    struct moment *moment = &moments[moments_count];
    const struct msy_sim_node *at = msy_sim_node(run.sim, node);
    struct msy_store_txn *txn = NULL;
    if (moments_count == MOMENTS) {
        return;
    }
    must(msy_store_begin(at->store, MSY_TXN_READ, &txn), "begin");
    must(msy_history_last_lsn(txn, &moment->lsn), "last LSN");
    msy_buf_init(&moment->tips, &run.sim->alloc, MOMENT_BYTES_MAX);
    must(msy_cut_write(txn, at->space, moment->lsn, &moment->tips), "tips");
    msy_store_abort(txn);
    moment->node = node;
    msy_buf_init(&moment->shown, &run.sim->alloc, MOMENT_BYTES_MAX);
    msy_cut_init(&cut, &run.sim->alloc);
    msy_cut_until(&cut, moment->lsn);
    show_node(node, &cut, &moment->shown); /* Nothing is left out yet. */
    msy_cut_fini(&cut);
    moments_count += 1;
}

/* What a node shows of a cut, against what another one had. */
static void check_moment(const struct moment *moment, uint32_t node, const struct msy_cut *cut)
{
    struct msy_buf shown;
    msy_buf_init(&shown, &run.sim->alloc, MOMENT_BYTES_MAX);
    show_node(node, cut, &shown);
    if (!msy_bytes_equal(msy_buf_bytes(&shown), msy_buf_bytes(&moment->shown))) {
        char words[1600];
        model_explain(msy_buf_bytes(&moment->shown), msy_buf_bytes(&shown), words, sizeof words);
        fail_msg("seed %" PRIu64 ": node %u at %" PRIu64 " of %u: %s", run.seed, node, moment->lsn,
                 moment->node, words);
    }
    msy_buf_fini(&shown);
}

/* The tag reads the same at a node that knows more forks by now. */
static void check_tag(const struct moment *moment, uint32_t node)
{
    const struct msy_sim_node *at = msy_sim_node(run.sim, node);
    struct msy_store_txn *txn = NULL;
    struct msy_decision_list tips;
    struct msy_cursor cursor;
    struct msy_cut cut;
    uint64_t missing = 0;
    msy_cut_init(&cut, &run.sim->alloc);
    msy_cursor_init(&cursor, msy_buf_bytes(&moment->tips));
    assert_true(msy_cut_parse_tips(&cursor, &tips));
    must(msy_store_begin(at->store, MSY_TXN_READ, &txn), "begin");
    must(msy_cut_find(&cut, txn, at->space, &tips, &missing), "a tag");
    msy_store_abort(txn);
    assert_int_equal(missing, 0);
    check_moment(moment, node, &cut);
    msy_cut_fini(&cut);
}

/* What a removal by number had taken away is seen by the forks that are known now, so that only the
 * present is the same everywhere when there are lies. */
static void check_moments(bool same)
{
    for (uint32_t i = 0; i < moments_count; i++) {
        struct moment *moment = &moments[i];
        struct msy_cut cut;
        msy_cut_init(&cut, &run.sim->alloc);
        msy_cut_until(&cut, moment->lsn);
        if (same) {
            check_moment(moment, moment->node, &cut);
        }
        msy_cut_fini(&cut);
        for (uint32_t node = 0; node < HONEST && same; node++) {
            check_tag(moment, node);
        }
        msy_buf_fini(&moment->tips);
        msy_buf_fini(&moment->shown);
    }
    moments_count = 0;
}

/* --- changes that do not count ---------------------------------------------------------------- */

/* Marks changes at a node: some by the draw of a salt, none of the first ones. */
static void mark_some(uint32_t node, uint64_t salt)
{
    static struct msy_exclusion marks[ALL_MAX];
    const struct msy_sim_node *at = msy_sim_node(run.sim, node);
    struct msy_replica *machine = at->replica;
    struct msy_record record;
    uint32_t count = 0;
    must(msy_store_begin(at->store, MSY_TXN_WRITE, &machine->txn), "begin");
    for (uint64_t lsn = 1; msy_history_record_from(machine->txn, &lsn, &record) == MESHSYNC_OK;
         lsn++) {
        struct msy_prng prng;
        msy_prng_init(&prng, salt ^ msy_get_be64(record.hash));
        marks[count].lsn = lsn;
        marks[count].authorized = lsn <= run.first_count || msy_prng_below(&prng, 3) != 0;
        count += 1;
    }
    msy_writeset_begin(&machine->set, machine->txn);
    must(msy_exclude(machine, msy_replica_space(machine, at->space), marks, count), "exclude");
    must(msy_writeset_flush(&machine->set), "flush");
    must(msy_store_commit(machine->txn), "commit");
    machine->txn = NULL;
}

/* Whatever was marked in between, where the same changes count all is the same. */
static void check_marks(void)
{
    struct msy_buf first;
    struct msy_buf shown;
    meshsync_digest digests[2] = {{.size = sizeof digests[0]}, {.size = sizeof digests[0]}};
    msy_buf_init(&first, &run.sim->alloc, MOMENT_BYTES_MAX);
    msy_buf_init(&shown, &run.sim->alloc, MOMENT_BYTES_MAX);
    for (uint32_t i = 0; i < NODES; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        meshsync_error error = {0};
        mark_some(i, run.seed + 1 + i);
        mark_some(i, run.seed);
        msy_buf_reset(&shown);
        show_all_of(i, i == 0 ? &first : &shown);
        must(meshsync_sim_digest(run.sim, i, &digests[i == 0 ? 0 : 1]), "digest");
        if (i > 0 && (!msy_bytes_equal(msy_buf_bytes(&first), msy_buf_bytes(&shown)) ||
                      memcmp(digests[0].digest, digests[1].digest, MESHSYNC_DIGEST_BYTES) != 0)) {
            char words[1600];
            model_explain(msy_buf_bytes(&first), msy_buf_bytes(&shown), words, sizeof words);
            fail_msg("seed %" PRIu64 ": the same changes count at node %u: %s", run.seed, i, words);
        }
        must(meshsync_sim_verify(run.sim, i, &report, &error), error.message);
    }
    msy_buf_fini(&first);
    msy_buf_fini(&shown);
}

/* --- a run ------------------------------------------------------------------------------------ */

static void begin(uint64_t seed)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    run.seed = seed;
    run.lies_allowed = seed % 2 == 0;
    options.seed = seed;
    options.nodes_count = NODES;
    must(meshsync_sim_new(&options, &run.sim, &error), "new");
    must(meshsync_sim_begin(run.sim, collections, sizeof collections / sizeof *collections, &error),
         "begin");
    run.first_count = changes_at(0);
    for (uint32_t i = 0; i < NODES; i++) {
        for (uint32_t k = 0; k < i; k++) {
            meshsync_sim_pair pair = {i, k};
            must(meshsync_sim_cut(run.sim, pair), "cut");
        }
    }
    for (uint32_t i = 0; i < HONEST; i++) {
        honest(i);
    }
    for (uint32_t i = 0; i < KEYS; i++) {
        must(meshsync_sim_crash(run.sim, HONEST + i, MESHSYNC_SIM_POWER), "its key is abused");
        forge_init(&run.forge[i], run.sim, HONEST + i);
        memcpy(run.tags[i], run.forge[i].header.tag, sizeof run.tags[i]);
        run.made_count[i] = 0;
    }
}

static void work(uint32_t steps)
{
    for (uint32_t i = 0; i < steps; i++) {
        uint32_t key = draw(KEYS);
        uint32_t node = draw(HONEST);
        switch (draw(8)) {
        case 0:
        case 1:
        case 2: fork_some(key); break;
        case 3:
        case 4:
            if (run.made_count[key] > 0) {
                show(node, key, draw(run.made_count[key]));
            }
            break;
        case 5:
            if (draw(4) == 0) {
                pass(node, (node + 1) % HONEST);
            }
            break;
        default: honest(node); break;
        }
        if (i % MOMENT_STEPS == 0) {
            remember(i / MOMENT_STEPS % HONEST);
        }
    }
}

/* Everybody honest gets all; then two who had nothing get it in other orders. */
static void by_hand(void)
{
    struct seen first;
    for (uint32_t key = 0; key < KEYS; key++) {
        for (uint32_t i = 0; i < run.made_count[key]; i++) {
            show(draw(HONEST), key, i);
        }
    }
    pass_all_round();
    read_log(0);
    for (uint32_t i = 0; i < FRESH; i++) {
        give_shuffled(HONEST + KEYS + i);
    }
    see(0, &first);
    check_vector(&first.vector);
    for (uint32_t i = 0; i < NODES; i++) {
        if (i < HONEST || i >= HONEST + KEYS) {
            check_node(i, &first);
        }
    }
    unsee(&first);
}

/* Each knows of each peer that it holds all, and wants nothing more. */
static bool all_quiet(void)
{
    bool quiet = true;
    for (uint32_t i = 0; i < NODES; i++) {
        quiet = quiet && msy_mesh_quiet(msy_sim_node(run.sim, i)->mesh);
    }
    return quiet;
}

static void check_quiet(void)
{
    for (uint32_t i = 0; i < QUIET_MS / 100 && !all_quiet(); i++) {
        must(meshsync_sim_run_for(run.sim, 100), "run");
    }
    if (!all_quiet()) {
        fail_msg("seed %" PRIu64 ": peers do not know what the others hold", run.seed);
    }
}

/* What was done since finds its way by itself. */
static void by_mesh(void)
{
    struct seen first;
    meshsync_error error = {0};
    const uint64_t begin_us = meshsync_sim_now_us(run.sim);
    if (meshsync_sim_settle(run.sim, SETTLE_MS, &error) != MESHSYNC_OK) {
        fail_msg("seed %" PRIu64 ": %s", run.seed, error.message);
    }
    const uint64_t took_ms = (meshsync_sim_now_us(run.sim) - begin_us) / 1000;
    run.longest_ms = took_ms > run.longest_ms ? took_ms : run.longest_ms;
    see(0, &first);
    read_log(0);
    check_vector(&first.vector);
    for (uint32_t i = 0; i < NODES; i++) {
        check_node(i, &first);
    }
    for (uint32_t i = 0; i < items_count; i++) {
        run.branches += has_sibling(&items[i]) ? 1 : 0;
    }
    run.changes += items_count;
    check_quiet();
    unsee(&first);
}

static void test_any_order_ends_the_same(void **state)
{
    uint64_t count = number_of("MESHSYNC_FORKS_SEEDS", SEEDS_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        begin(base + i);
        work(STEPS);
        by_hand();
        work(STEPS / 2);
        by_mesh();
        check_moments(!run.lies_allowed);
        check_marks();
        for (uint32_t k = 0; k < KEYS; k++) {
            forge_fini(&run.forge[k]);
        }
        meshsync_sim_free(run.sim);
    }
    print_message("%" PRIu64 " histories from seed %" PRIu64 ": %" PRIu64 " changes, %" PRIu64
                  " forks made, %" PRIu64 " siblings accepted, %" PRIu64 " range removals, %" PRIu64
                  " by number alone, %" PRIu64 " passes in disorder, %" PRIu64
                  " restarts; the slowest mesh took %" PRIu64 " ms\n",
                  count, base, run.changes, run.forks, run.branches, run.clears, run.lies,
                  run.passes, run.restarts, run.longest_ms);
    if (count >= SEEDS_DEFAULT) {
        assert_true(run.branches > 100 && run.clears > 0 && run.lies > 0 && run.restarts > 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_any_order_ends_the_same)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
