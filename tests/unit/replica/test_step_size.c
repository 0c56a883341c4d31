/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that compacting and installing work on a large change in small steps. The work is counted
 * in hashed bytes and store operations instead of time. */
#include "install_pair.h"
#include "replica/compact_step.h"
#include "wire/discarded_dot.h"

enum { OPS = 5000, VALUE_BYTES = 300, STEP_HASHED_MAX = 256 << 10 };

static uint64_t hashed_bytes;

static void counting_hash(uint8_t *out, size_t len, const meshsync_bytes *parts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        hashed_bytes += parts[i].len;
    }
    msy_hash(out, len, parts, count);
}

/* Runs the shortest possible step. For COMPACT, returns 0 once no work remains. */
static uint32_t small_step(struct kit *kit, enum msy_replica_event_type type, uint32_t space)
{
    struct units units = {{units_enough}, 1};
    struct msy_replica_event event = {
        .type = type, .space = space, .lsn = UINT64_MAX, .ask_bytes = 1, .limiter = &units.limiter};
    struct msy_replica_effect done = {.space = 0};
    kit->machine->hasher.hash = counting_hash;
    kit->machine->hasher.hash_four = NULL;
    hashed_bytes = 0;
    if (type == MSY_REPLICA_COMPACT) {
        done = kit_step(kit, &event);
    } else {
        done.status = try_event(kit, &event, NULL);
    }
    OK(done.status);
    assert_in_range(hashed_bytes, 0, STEP_HASHED_MAX);
    return done.space;
}

static size_t stored_bytes(struct kit *kit, uint64_t lsn)
{
    struct msy_record record;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    OK(msy_history_record(txn, lsn, &record));
    msy_store_abort(txn);
    return record.change.len;
}

/* Returns the LSN of a large change, of which a quarter is live. */
static uint64_t write_sparse(struct kit *kit)
{
    put_keys(kit, 0, OPS, VALUE_BYTES);
    const uint64_t lsn = kit->machine->lsn_last;
    put_keys(kit, OPS / 8, OPS * 3 / 4, 1);
    return lsn;
}

static void write_counters(struct kit *kit, enum msy_intent_type type)
{
    static const uint8_t one[] = {1};
    struct msy_request request;
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 0; i < OPS; i++) {
        add_intent(&request, type, "counts", i, 0, msy_bytes(one, type == MSY_INTENT_ADD ? 1 : 0));
    }
    commit_request(kit, &request);
}

static void test_a_trim_takes_small_steps_between_commits_and_restarts(void **state)
{
    struct kit kit;
    struct msy_ticket ticket;
    uint32_t slices = 0;
    (void)state;
    found_space(&kit, 3, &ticket);
    const uint64_t lsn = write_sparse(&kit);
    for (uint32_t i = 0; small_step(&kit, MSY_REPLICA_COMPACT, kit.space) != 0; i++) {
        assert_true(i < 20000);
        if (kit.machine->compaction != NULL && kit.machine->compaction->trim != NULL) {
            slices += 1;
            if (slices == 30) {
                kit_reopen(&kit);
            } else if (slices % 25 == 0 && slices < 200) {
                put_keys(&kit, slices / 25, 1, VALUE_BYTES);
            }
        }
    }
    assert_true(slices > 50);
    assert_in_range(stored_bytes(&kit, lsn), 1, OPS * VALUE_BYTES / 3);
    assert_verifies(&kit);
    kit_close(&kit);
}

static void test_an_install_takes_small_steps(void **state)
{
    struct kit founder;
    struct kit node;
    struct msy_ticket ticket;
    struct reports reports = {0};
    struct fail_plan plan = {.armed = true};
    (void)state;
    found_space(&founder, 3, &ticket);
    kit_open(&node, 2, &plan);
    join_space(&node, &ticket);
    send_changes(&node, &founder, 0);
    (void)write_sparse(&founder);
    write_counters(&founder, MSY_INTENT_ADD);
    write_counters(&founder, MSY_INTENT_DELETE);
    put_keys(&node, OPS, OPS, VALUE_BYTES); /* The snapshot does not cover this change. */
    compact(&founder);
    stage_images(&node, &founder, &reports);
    while (msy_replica_has_work(node.machine)) {
        plan.counted = 0;
        (void)small_step(&node, MSY_REPLICA_WORK, 0);
        assert_in_range(plan.counted, 0, OPS / 4);
    }
    send_changes(&founder, &node, 0);
    send_changes(&node, &founder, 0);
    assert_same(&founder, &node);
    assert_verifies(&node);
    kit_close(&node);
    kit_close(&founder);
}

/* A founder, a member, and a node whose store operations are counted. */
struct trio {
    struct kit hub, member, node;
    struct fail_plan plan;
};

static void trio_open(struct trio *trio, int32_t version)
{
    struct msy_ticket ticket;
    trio->plan = (struct fail_plan){.armed = true};
    found_space(&trio->hub, version, &ticket);
    add_member(&trio->member, 3, &trio->hub, &ticket);
    kit_open(&trio->node, 2, &trio->plan);
    join_space(&trio->node, &ticket);
    send_changes(&trio->node, &trio->hub, 0);
    send_changes(&trio->hub, &trio->node, 0);
}

static void trio_install(struct trio *trio)
{
    struct reports reports = {0};
    stage_images(&trio->node, &trio->hub, &reports);
    for (uint32_t i = 0; msy_replica_has_work(trio->node.machine); i++) {
        assert_true(i < INSTALL_STEPS_MAX);
        trio->plan.counted = 0;
        (void)small_step(&trio->node, MSY_REPLICA_WORK, 0);
        assert_in_range(trio->plan.counted, 0, OPS / 2);
        note_effects(&trio->node, &reports);
    }
    assert_int_equal(reports.swaps, 1);
    assert_no_leftovers(&trio->node);
}

static void trio_close(struct trio *trio)
{
    assert_converges(&trio->node, &trio->hub);
    kit_close(&trio->node);
    kit_close(&trio->member);
    kit_close(&trio->hub);
}

/* Writes the fields of a map, or clears it if `count` is 0. */
static void write_map(struct kit *kit, uint32_t count)
{
    static const uint8_t one[] = {1};
    struct msy_request request;
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 1; i <= count; i++) {
        add_intent(&request, MSY_INTENT_PUT, "maps", 0, i, msy_bytes(one, 1));
    }
    if (count == 0) {
        add_intent(&request, MSY_INTENT_CLEAR, "maps", 0, 0, msy_bytes(NULL, 0));
    }
    commit_request(kit, &request);
}

enum exclusion { IN_THE_IMAGE, UNKNOWN_TO_THE_NODE, LIFTED_BY_THE_IMAGE };

static void install_with_exclusion(enum exclusion how, int32_t version)
{
    struct trio trio;
    trio_open(&trio, version);
    struct msy_tip seen = trio.member.machine->spaces[0].own.last;
    put_keys(&trio.hub, 100, OPS, 4);
    write_map(&trio.hub, OPS / 2);
    send_changes(&trio.member, &trio.hub, 0);
    put_keys(&trio.member, 200, OPS, 4);
    write_map(&trio.member, 0);
    if (version == 3) {
        write_counters(&trio.member, MSY_INTENT_ADD);
    }
    decide(&trio.hub, &trio.member, &seen, true);
    send_changes(how == IN_THE_IMAGE ? &trio.hub : &trio.node, &trio.member, 0);
    if (how == LIFTED_BY_THE_IMAGE) {
        send_changes(&trio.node, &trio.hub, 0);
        decide(&trio.hub, &trio.member, &seen, false);
    }
    write_history(&trio.hub);
    compact(&trio.hub);
    const uint64_t without = digest_of(&trio.hub).entries;
    trio_install(&trio);
    assert_true((digest_of(&trio.node).entries != without) == (how == LIFTED_BY_THE_IMAGE));
    assert_converges(&trio.node, &trio.hub);
    decide(&trio.hub, &trio.member, &seen, false); /* The histories must allow a reinstatement. */
    assert_int_not_equal(digest_of(&trio.hub).entries, without);
    trio_close(&trio);
}

static void test_an_install_excludes_in_small_steps(void **state)
{
    (void)state;
    install_with_exclusion(IN_THE_IMAGE, 3);
    install_with_exclusion(UNKNOWN_TO_THE_NODE, 2);
    install_with_exclusion(UNKNOWN_TO_THE_NODE, 3);
}

static void test_an_install_reinstates_in_small_steps(void **state)
{
    (void)state;
    install_with_exclusion(LIFTED_BY_THE_IMAGE, 3);
}

static void test_an_install_evaluates_many_changes_in_small_steps(void **state)
{
    struct trio trio;
    (void)state;
    trio_open(&trio, 3);
    for (uint32_t i = 0; i < 1000; i++) {
        put_keys(&trio.member, 100 + i, 1, 4);
        if (i % 300 == 0) {
            kit_reopen(&trio.member);
        }
        if (i == 500) {
            send_changes(&trio.hub, &trio.member, 0);
            decide(&trio.hub, &trio.member, &trio.member.machine->spaces[0].own.last, true);
        }
    }
    send_changes(&trio.node, &trio.member, 0);
    write_history(&trio.hub);
    compact(&trio.hub);
    trio_install(&trio);
    assert_int_equal(digest_of(&trio.node).entries, digest_of(&trio.hub).entries);
    trio_close(&trio);
}

/* An image comes with all changes up to the last erasure. */
static void test_a_staged_change_outside_the_cut_is_applied_in_small_steps(void **state)
{
    struct trio trio;
    struct msy_request request;
    (void)state;
    trio_open(&trio, 3);
    write_history(&trio.hub);
    compact(&trio.hub);
    put_keys(&trio.hub, 100, OPS, VALUE_BYTES);
    msy_request_init(&request, &trio.hub.alloc);
    add_intent(&request, MSY_INTENT_CLEAR, "values", 99, 0, msy_bytes(NULL, 0));
    OK(msy_erased_add(&request));
    commit_request(&trio.hub, &request);
    trio_install(&trio);
    assert_true(digest_of(&trio.node).entries > OPS);
    trio_close(&trio);
}

/* The node's clock is behind, so the staged changes wait. If `catches_up` is not set, they wait
 * until after the swap. */
static void install_with_waiting_change(bool catches_up)
{
    enum { AHEAD_MS = 1000000000 };
    struct trio trio;
    struct msy_request request;
    struct reports reports = {0};
    trio_open(&trio, 3);
    write_history(&trio.hub);
    compact(&trio.hub);
    trio.hub.now_ms += AHEAD_MS;
    put_keys(&trio.hub, 100, OPS, VALUE_BYTES);
    put_keys(&trio.hub, 100 + OPS, OPS, VALUE_BYTES);
    msy_request_init(&request, &trio.hub.alloc);
    add_intent(&request, MSY_INTENT_CLEAR, "values", 99, 0, msy_bytes(NULL, 0));
    OK(msy_erased_add(&request));
    commit_request(&trio.hub, &request);
    trio.hub.now_ms -= AHEAD_MS;
    stage_images(&trio.node, &trio.hub, &reports);
    trio.hub.now_ms += AHEAD_MS;
    for (uint32_t i = 0; reports.swaps == 0; i++) {
        assert_true(i < INSTALL_STEPS_MAX);
        trio.plan.counted = 0;
        if (catches_up && trio.node.machine->pending.held > 0) {
            tick(&trio.node, AHEAD_MS, &reports);
        }
        (void)small_step(&trio.node, MSY_REPLICA_WORK, 0);
        assert_in_range(trio.plan.counted, 0, OPS / 2);
        note_effects(&trio.node, &reports);
    }
    assert_int_equal(digest_of(&trio.node).entries > OPS, catches_up);
    tick(&trio.node, catches_up ? 0 : AHEAD_MS, &reports);
    finish_work(&trio.node, &reports);
    trio_close(&trio);
}

static void test_staged_changes_take_small_steps_after_one_had_to_wait(void **state)
{
    (void)state;
    install_with_waiting_change(true);
    install_with_waiting_change(false);
}

static void test_a_tick_leaves_the_old_copy_to_small_steps(void **state)
{
    struct trio trio;
    struct reports reports = {0};
    (void)state;
    trio_open(&trio, 3);
    put_keys(&trio.node, 100, OPS, 4);
    write_history(&trio.hub);
    compact(&trio.hub);
    stage_images(&trio.node, &trio.hub, &reports);
    while (reports.swaps == 0) {
        OK(try_work(&trio.node, 1, &reports));
    }
    assert_int_not_equal(trio.node.machine->sweep.space, 0);
    trio.plan.counted = 0;
    tick(&trio.node, 1, NULL);
    assert_in_range(trio.plan.counted, 0, OPS / 4);
    finish_work(&trio.node, NULL);
    assert_no_leftovers(&trio.node);
    trio_close(&trio);
}

static void test_signing_lists_excluded_changes_in_small_steps(void **state)
{
    enum { CHANGES = 1500 };
    struct fail_plan plan = {.armed = true};
    struct msy_ticket ticket;
    struct msy_slot slot;
    struct kit hub;
    struct kit member;
    (void)state;
    kit_open(&hub, 1, &plan);
    const struct msy_terms terms = {.totals = true, .compactable = true, .version3 = true};
    struct msy_replica_event create = {
        .type = MSY_REPLICA_CREATE, .bytes = msy_key_name("s"), .version = 3, .terms = &terms};
    OK(kit_step(&hub, &create).status);
    kit_ticket(&hub, &ticket);
    OK(kit_schema(&hub, "values", MESHSYNC_REGISTER, 0).status);
    add_member(&member, 3, &hub, &ticket);
    decide(&hub, &member, &member.machine->spaces[0].own.last, true);
    for (uint32_t i = 0; i < CHANGES; i++) {
        put_keys(&member, i, 1, 4);
    }
    send_changes(&hub, &member, 0);
    put_keys(&hub, 0, 1, 4);
    for (uint32_t i = 0, more = 1; more != 0; i++) {
        if (i == 5) { /* The list is incomplete. */
            kit_reopen(&hub);
        }
        plan.counted = 0;
        more = small_step(&hub, MSY_REPLICA_COMPACT, hub.space);
        assert_in_range(plan.counted, 0, CHANGES);
    }
    struct msy_pins pins = {.slot = 0};
    pins.txn = begin_read(&hub, &pins.space);
    OK(msy_pins_next_slot(&pins, &slot));
    assert_true(msy_slot_seals(&slot));
    assert_int_equal(msy_cert_ranges_count(&slot.cert), 1);
    const struct msy_cert_range range = msy_cert_range(&slot.cert, 0);
    assert_int_equal(range.last.seq - range.first + 1, CHANGES);
    msy_store_abort(pins.txn);
    assert_verifies(&hub);
    kit_close(&member);
    kit_close(&hub);
}

/* Supersedes an op at the key "k100" without having its change, as a faulty author may. */
static void kill_early(struct kit *kit, const struct msy_tip *tip, uint32_t index)
{
    const struct msy_ref ref = {
        .actor = tip->actor, .seq = tip->seq, .hash_prefix = msy_get_be64(tip->hash)};
    const uint64_t numbers[] = {MSY_OP_ERASE, kit->machine->lsn_last, 0, index};
    uint8_t path[16];
    struct msy_intent intent = {
        .type = MSY_INTENT_EXACT, .collection = msy_key_name("values"), .path = {path, 0}};
    struct msy_request request;
    struct msy_buf context;
    msy_buf_init(&context, &kit->alloc, 256);
    for (size_t i = 0; i < 4; i++) {
        OK(msy_buf_append_varint(&context, numbers[i]));
    }
    msy_discarded_dot_write(&context, &ref);
    intent.context = msy_buf_bytes(&context);
    intent.payload = msy_key_name("\xc0"); /* nil */
    assert_true(msy_path_append(path, &intent.path.len, sizeof path, msy_key_name("k100")));
    msy_request_init(&request, &kit->alloc);
    OK(msy_request_add(&request, &intent));
    commit_request(kit, &request);
    msy_buf_fini(&context);
}

/* The first and the last op of a change write one key, and the last is superseded early. */
static void install_with_deferred_kill(uint32_t cleared_fields)
{
    enum { LAST = 300 };
    static const uint8_t one[] = {1};
    struct trio trio;
    struct kit faulty;
    struct msy_request request;
    trio_open(&trio, 3);
    kit_clone(&faulty, &trio.hub);
    msy_request_init(&request, &trio.member.alloc);
    for (uint32_t i = 0; i <= LAST; i++) {
        add_intent(&request, MSY_INTENT_PUT, "values", 100 + i % LAST, 0, msy_bytes(one, 1));
    }
    commit_request(&trio.member, &request);
    kill_early(&faulty, &trio.member.machine->spaces[0].own.last, LAST);
    send_changes(&trio.node, &faulty, 0);
    assert_int_equal(trio.node.machine->kills_count, 1);
    send_changes(&trio.node, &trio.member, 0);
    write_map(&trio.node, cleared_fields);
    write_map(&trio.node, 0);
    write_history(&trio.hub);
    compact(&trio.hub);
    trio_install(&trio);
    kit_close(&faulty);
    trio_close(&trio);
}

static void test_a_deferred_kill_reaches_an_op_in_a_later_slice(void **state)
{
    (void)state;
    install_with_deferred_kill(1);
}

static void test_a_clear_takes_small_steps_despite_a_deferred_kill(void **state)
{
    (void)state;
    install_with_deferred_kill(OPS);
}

static void test_a_large_change_with_an_altered_value_is_refused(void **state)
{
    struct kit founder;
    struct kit node;
    struct msy_ticket ticket;
    struct download load;
    struct reports reports = {0};
    (void)state;
    found_space(&founder, 3, &ticket);
    add_member(&node, 2, &founder, &ticket);
    put_keys(&founder, 0, OPS, VALUE_BYTES);
    compact(&founder);
    assert_true(download_open(&load, &founder, 0));
    do {
        download_read(&load, &node, 4096);
        uint8_t *key = memmem(load.rows.data, load.rows.len, "k4990", 5);
        if (key != NULL) {
            key[VALUE_BYTES / 2] ^= 1;
        }
        OK(download_submit(&load, &node, &reports));
    } while (reports.staged == MSY_STAGED_MORE);
    finish_work(&node, &reports);
    assert_int_equal(reports.swaps, 0);
    assert_non_null(strstr(reports.alarm, "do not match its hash"));
    download_close(&load);
    kit_close(&node);
    kit_close(&founder);
}

static void test_two_compactions_that_take_turns_both_end(void **state)
{
    struct kit kit;
    struct msy_ticket ticket;
    (void)state;
    found_space(&kit, 1, &ticket);
    uint32_t first = kit.space;
    (void)write_sparse(&kit);
    kit.space = kit_create(&kit, msy_key_name("other")).space;
    uint32_t second = kit.space;
    OK(kit_schema(&kit, "values", MESHSYNC_REGISTER, 0).status);
    (void)write_sparse(&kit);
    for (uint32_t i = 0; first != 0 || second != 0; i++) {
        assert_true(i < 5000);
        first = first != 0 ? small_step(&kit, MSY_REPLICA_COMPACT, first) : 0;
        second = second != 0 ? small_step(&kit, MSY_REPLICA_COMPACT, second) : 0;
    }
    assert_verifies(&kit);
    kit_close(&kit);
}

static void test_one_large_dead_value_among_live_ones_is_trimmed(void **state)
{
    static const uint8_t large[3 + 4096] = {0xc5, 0x10};
    struct kit kit;
    struct msy_ticket ticket;
    struct msy_request request;
    (void)state;
    found_space(&kit, 3, &ticket);
    msy_request_init(&request, &kit.alloc);
    for (uint32_t i = 0; i < 4; i++) {
        add_intent(&request, MSY_INTENT_PUT, "values", i, 0,
                   i == 0 ? msy_bytes(large, sizeof large) : msy_bytes(large + 1, 1));
    }
    commit_request(&kit, &request);
    const uint64_t lsn = kit.machine->lsn_last;
    put_keys(&kit, 0, 1, 1);
    compact(&kit);
    assert_in_range(stored_bytes(&kit, lsn), 1, 1024);
    assert_verifies(&kit);
    kit_close(&kit);
}

/* Flips a bit of a record, at a distance from its end. */
static void flip(struct kit *kit, struct msy_store_txn *txn, uint64_t lsn, size_t back)
{
    struct msy_record record;
    struct msy_buf copy;
    uint8_t key[8];
    msy_buf_init(&copy, &kit->alloc, SIZE_MAX / 2);
    OK(msy_history_record_raw(txn, lsn, &record));
    OK(msy_buf_append(&copy, record.all.data, record.all.len));
    copy.data[copy.len - back] ^= 1;
    OK(msy_store_put(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), msy_buf_bytes(&copy), MSY_PUT_ANY));
    msy_buf_fini(&copy);
}

static meshsync_status verify_in_slices(struct msy_store_txn *txn, uint64_t lsn,
                                        struct msy_record_check *check)
{
    struct msy_record record;
    meshsync_status status;
    uint32_t pauses = 0;
    while ((status = msy_history_record_slice(txn, lsn, check, &record)) == MESHSYNC_E_BUSY) {
        pauses += 1;
    }
    assert_int_equal(pauses, record.all.len / MSY_RECORD_SLICE_BYTES);
    return status;
}

static void test_damage_is_found_in_every_slice_of_a_record(void **state)
{
    struct kit kit;
    struct msy_ticket ticket;
    struct msy_store_txn *txn = NULL;
    struct msy_record_check check = {.lsn = 0};
    (void)state;
    found_space(&kit, 3, &ticket);
    const uint64_t lsn = write_sparse(&kit);
    OK(msy_store_begin(kit.machine->store, MSY_TXN_WRITE, &txn));
    OK(verify_in_slices(txn, lsn, &check));
    /* The first flip changes the stored checksum, as rewriting the record would. */
    for (size_t back = 1; back < check.len; back += MSY_RECORD_SLICE_BYTES / 2) {
        flip(&kit, txn, lsn, back);
        assert_int_equal(verify_in_slices(txn, lsn, &check), MESHSYNC_E_STORE_CORRUPT);
        flip(&kit, txn, lsn, back);
    }
    assert_true(msy_store_is_damaged(kit.machine->store, lsn));
    OK(verify_in_slices(txn, lsn, &check));
    msy_store_abort(txn);
    kit_close(&kit);
}

/* Counts the steps of discarding until an op of the change at `lsn` has a dead mark. */
static uint32_t steps_until_marked(struct kit *kit, uint64_t lsn)
{
    uint32_t steps = 0;
    for (uint32_t dead = 0; dead == 0; steps += kit->machine->compaction != NULL ? 1 : 0) {
        uint32_t copy = 0;
        assert_int_not_equal(small_step(kit, MSY_REPLICA_COMPACT, kit->space), 0);
        struct msy_store_txn *txn = begin_read(kit, &copy);
        OK(msy_history_dead_count(txn, copy, lsn, &dead));
        msy_store_abort(txn);
    }
    return steps;
}

static void test_a_superseded_large_change_is_read_in_several_steps(void **state)
{
    struct kit kit;
    struct msy_ticket ticket;
    (void)state;
    found_space(&kit, 3, &ticket);
    put_keys(&kit, 0, OPS, VALUE_BYTES);
    const uint64_t lsn = kit.machine->lsn_last;
    compact(&kit);
    put_keys(&kit, OPS - 1, 1, 1);
    assert_true(steps_until_marked(&kit, lsn) > 2 * (OPS * VALUE_BYTES / MSY_SLICE_BYTES));
    compact(&kit);
    assert_verifies(&kit);
    kit_close(&kit);
}

/* Looks up a change in a new transaction. Returns the number of bytes that had to be indexed. */
static uint64_t index_again(struct kit *kit, struct msy_pathlog *kept, uint64_t lsn, uint32_t ops)
{
    struct msy_pathlog log;
    struct msy_pathlog_change *change = NULL;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    msy_pathlog_init(&log, &kit->alloc, txn, copy);
    msy_pathlog_swap(kept, &log);
    OK(msy_pathlog_change(&log, lsn, &change));
    assert_int_equal(change->ops_count, ops);
    assert_true(msy_bytes_equal(change->collections[0], msy_key_name("values")));
    msy_pathlog_swap(kept, &log);
    msy_pathlog_fini(&log);
    msy_store_abort(txn);
    return log.bytes_read;
}

static void test_an_index_is_kept_until_its_change_is_rewritten(void **state)
{
    struct kit kit;
    struct msy_ticket ticket;
    struct msy_pathlog kept;
    struct msy_store_txn *txn = NULL;
    (void)state;
    found_space(&kit, 3, &ticket);
    msy_pathlog_init(&kept, &kit.alloc, NULL, 0);
    const uint64_t lsn = write_sparse(&kit);
    assert_int_not_equal(index_again(&kit, &kept, lsn, OPS), 0);
    OK(msy_store_begin(kit.machine->store, MSY_TXN_WRITE, &txn));
    flip(&kit, txn, lsn, 1); /* Two flips only move the record. */
    flip(&kit, txn, lsn, 1);
    OK(msy_store_commit(txn));
    assert_int_equal(index_again(&kit, &kept, lsn, OPS), 0);
    compact(&kit);
    assert_int_not_equal(index_again(&kit, &kept, lsn, OPS / 4), 0);
    msy_pathlog_fini(&kept);
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_trim_takes_small_steps_between_commits_and_restarts),
        cmocka_unit_test(test_an_install_takes_small_steps),
        cmocka_unit_test(test_an_index_is_kept_until_its_change_is_rewritten),
        cmocka_unit_test(test_a_superseded_large_change_is_read_in_several_steps),
        cmocka_unit_test(test_damage_is_found_in_every_slice_of_a_record),
        cmocka_unit_test(test_an_install_excludes_in_small_steps),
        cmocka_unit_test(test_an_install_reinstates_in_small_steps),
        cmocka_unit_test(test_an_install_evaluates_many_changes_in_small_steps),
        cmocka_unit_test(test_a_staged_change_outside_the_cut_is_applied_in_small_steps),
        cmocka_unit_test(test_staged_changes_take_small_steps_after_one_had_to_wait),
        cmocka_unit_test(test_a_tick_leaves_the_old_copy_to_small_steps),
        cmocka_unit_test(test_signing_lists_excluded_changes_in_small_steps),
        cmocka_unit_test(test_a_deferred_kill_reaches_an_op_in_a_later_slice),
        cmocka_unit_test(test_a_clear_takes_small_steps_despite_a_deferred_kill),
        cmocka_unit_test(test_a_large_change_with_an_altered_value_is_refused),
        cmocka_unit_test(test_two_compactions_that_take_turns_both_end),
        cmocka_unit_test(test_one_large_dead_value_among_live_ones_is_trimmed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
