/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a tag reads as it did at its author: after compaction, across a swap, and at a node
 * that had to fetch it. Also tests what pinned tags cost, and that wrong rows are refused. */
#include "leaf/path_writers_build.h"
#include "replica/tag_job.h"
#include "tag_kit.h"

enum { TAGS_MAX = 40, SEEDS = 8, STEPS = 90 };

/* The founder compacts at any time. The member writes and tags on its own, and then installs. */
static void run_history(uint64_t seed, int32_t version)
{
    static struct kit nodes[3];
    struct expected tags[TAGS_MAX];
    struct msy_ticket ticket;
    struct msy_prng prng;
    uint32_t count = 0;
    msy_prng_init(&prng, seed);
    found_space(&nodes[0], version, &ticket);
    add_member(&nodes[1], 2, &nodes[0], &ticket);
    for (uint32_t step = 0; step <= STEPS; step++) {
        struct kit *kit = &nodes[msy_prng_below(&prng, 2)];
        const uint64_t what = step == STEPS ? 0 : msy_prng_below(&prng, 20);
        if (what < 2) {
            send_changes(&nodes[0], &nodes[1], 0);
            finish_work(&nodes[0], NULL);
            catch_up(&nodes[1], &nodes[0]);
            (void)fetch_tags(&nodes[0], &nodes[1], tags, count);
            (void)fetch_tags(&nodes[1], &nodes[0], tags, count);
        } else if (what < 4) {
            compact(&nodes[0]);
        } else if (what < 6 && count < TAGS_MAX) {
            create_tag(kit, count, &tags[count]);
            count += 1;
        } else {
            write_something(kit, &prng);
        }
    }
    compact(&nodes[0]);
    kit_open(&nodes[2], 3, NULL);
    join_space(&nodes[2], &ticket);
    catch_up(&nodes[2], &nodes[0]);
    (void)fetch_tags(&nodes[2], &nodes[0], tags, count);
    for (uint32_t i = 0; i < count; i++) {
        OK(check_tag(&nodes[0], &tags[i]));
        delete_tag(&nodes[0], &tags[i]);
        finish_work(&nodes[0], NULL);
    }
    compact(&nodes[0]);
    assert_int_equal(archive_bytes(&nodes[0]), 0);
    for (int i = 0; i < 3; i++) {
        assert_verifies(&nodes[i]);
        kit_close(&nodes[i]);
    }
}

static void test_random_histories(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        for (int32_t version = 1; version <= 3; version++) {
            run_history(seed, version);
        }
    }
}

static void test_cost_follows_the_difference(void **state)
{
    enum { KEYS = 1000, VALUE_BYTES = 200, TAGS = 20, CHANGED = 5, ITEM_BYTES = VALUE_BYTES + 200 };
    static struct kit founder;
    static struct kit newcomer;
    struct expected tags[TAGS];
    struct msy_ticket ticket;
    (void)state;
    found_space(&founder, 3, &ticket);
    put_keys(&founder, 0, KEYS, VALUE_BYTES);
    for (uint32_t i = 0; i < TAGS; i++) {
        create_tag(&founder, i, &tags[i]);
        put_keys(&founder, i * CHANGED, CHANGED, VALUE_BYTES);
    }
    assert_int_equal(archive_bytes(&founder), 0);
    compact(&founder);
    const size_t pinned = archive_bytes(&founder);
    assert_in_range(pinned, TAGS * CHANGED * VALUE_BYTES, TAGS * CHANGED * ITEM_BYTES);
    for (uint32_t i = 0; i < 50; i++) {
        put_keys(&founder, i % 2 == 0 ? 0 : KEYS + i % 7, 1, VALUE_BYTES);
    }
    compact(&founder);
    assert_in_range(archive_bytes(&founder), pinned, pinned + ITEM_BYTES);

    kit_open(&newcomer, 2, NULL);
    join_space(&newcomer, &ticket);
    catch_up(&newcomer, &founder);
    assert_in_range(fetch_tags(&newcomer, &founder, tags, TAGS), TAGS * CHANGED * VALUE_BYTES,
                    TAGS * (CHANGED + 1) * ITEM_BYTES);
    assert_in_range(archive_bytes(&newcomer), pinned / 2, pinned + TAGS * ITEM_BYTES);
    kit_close(&newcomer);
    kit_close(&founder);
}

static uint32_t count_values(struct kit *kit, const struct expected *tag)
{
    static struct msy_view view;
    static struct msy_rewind rewind;
    const meshsync_scan_options options = {.size = sizeof options};
    struct msy_scanner scanner;
    struct msy_cut cut;
    meshsync_entry entry;
    uint32_t copy = 0;
    uint32_t count = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    msy_cut_init(&cut, &kit->alloc);
    OK(msy_tag_find_cut(txn, copy, tag->name, &cut, NULL));
    OK(msy_view_init(&view, &kit->alloc, txn, NULL, copy, NULL));
    OK(msy_rewind_init(&rewind, &kit->alloc, txn, copy));
    OK(msy_cut_open(&cut, &rewind));
    view.rewind = &rewind;
    view.cut = &cut;
    OK(msy_scanner_open(&scanner, &view, msy_key_name("values"), &options, NULL));
    while (msy_scanner_next(&scanner, &entry, NULL) == MESHSYNC_OK) {
        count += 1;
    }
    msy_scanner_close(&scanner);
    msy_rewind_fini(&rewind);
    msy_view_fini(&view);
    msy_cut_fini(&cut);
    msy_store_abort(txn);
    return count;
}

/* The space is too large for the erasure to finish in the batch of the swap, and no tick comes. */
static void test_no_install_shows_an_erased_value(void **state)
{
    enum { KEYS = 40000, COMMIT_KEYS = 200 };
    static struct kit founder;
    static struct kit lagging;
    static struct kit newcomer;
    struct reports reports = {0};
    struct expected tag;
    struct msy_ticket ticket;
    (void)state;
    found_space(&founder, 3, &ticket);
    put_keys(&founder, 0, 4, 50);
    create_tag(&founder, 0, &tag);
    add_member(&lagging, 2, &founder, &ticket);
    put_keys(&founder, 0, 4, 50);
    for (uint32_t key = 4; key < KEYS; key += COMMIT_KEYS) {
        put_keys(&founder, key, COMMIT_KEYS, 1);
    }
    erase_key(&founder, 1);
    compact(&founder);
    assert_int_equal(count_values(&founder, &tag), 3);
    assert_int_equal(count_values(&lagging, &tag), 4);

    kit_open(&newcomer, 3, NULL);
    join_space(&newcomer, &ticket);
    install(&newcomer, &founder, &reports);
    fetch_tag(&newcomer, &lagging, &tag, &(struct transfer){.base = MSY_BASE_NONE});
    assert_int_equal(count_values(&newcomer, &tag), 3);

    stage_images(&lagging, &founder, &reports);
    while (reports.swaps == 1) {
        OK(try_work(&lagging, 64, &reports));
    }
    assert_int_equal(count_values(&lagging, &tag), 3);
    kit_close(&newcomer);
    kit_close(&lagging);
    kit_close(&founder);
}

static void test_an_erasure_at_any_step_of_archiving_from_a_large_change(void **state)
{
    enum { KEYS = 200, VALUE_BYTES = 3000, STEPS_MAX = 6 };
    static struct kit kit;
    (void)state;
    uint32_t loading = 0;
    for (uint32_t erase_at = 1; erase_at <= STEPS_MAX; erase_at++) {
        struct expected tag;
        struct msy_ticket ticket;
        found_space(&kit, 3, &ticket);
        put_keys(&kit, 0, KEYS, VALUE_BYTES);
        create_tag(&kit, 0, &tag);
        put_keys(&kit, 0, 1, 1);
        compact(&kit);
        put_keys(&kit, 0, KEYS, 1);
        for (uint32_t steps = 0; steps < erase_at;) {
            struct units units = {{units_enough}, 1};
            struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                              .space = kit.space,
                                              .lsn = UINT64_MAX,
                                              .ask_bytes = 1,
                                              .limiter = &units.limiter};
            assert_int_not_equal(kit_step(&kit, &event).space, 0);
            steps += kit.machine->tagging->loader.check.lsn != 0 ? 1 : 0;
        }
        loading += kit.machine->tagging->loader.parsed ? 0 : 1;
        erase_key(&kit, KEYS / 2);
        compact(&kit);
        assert_int_equal(count_values(&kit, &tag), KEYS - 1);
        assert_verifies(&kit);
        kit_close(&kit);
    }
    assert_in_range(loading, 3, STEPS_MAX - 1);
}

static void test_altered_rows_are_refused(void **state)
{
    static struct kit founder;
    static struct kit newcomer;
    struct expected tag;
    struct msy_ticket ticket;
    (void)state;
    found_space(&founder, 3, &ticket);
    put_keys(&founder, 0, 4, 50);
    create_tag(&founder, 0, &tag);
    put_keys(&founder, 2, 2, 50);
    compact(&founder);
    kit_open(&newcomer, 2, NULL);
    join_space(&newcomer, &ticket);
    catch_up(&newcomer, &founder);
    fetch_tag(&newcomer, &founder, &tag, &(struct transfer){.alters = true});
    assert_int_equal(check_tag(&newcomer, &tag), MESHSYNC_E_BUSY);
    assert_int_equal(entry_of(&newcomer, &tag).failures, 1);

    /* The values that the newcomer overwrites meanwhile are not lost to the tag. */
    put_keys(&newcomer, 0, 1, 50);
    fetch_tag(&newcomer, &founder, &tag, &(struct transfer){.base = MSY_BASE_NONE});
    OK(check_tag(&newcomer, &tag));
    kit_close(&newcomer);
    kit_close(&founder);
}

/* Runs the shortest possible steps until no work remains. Returns the most operations of one. */
static uint64_t costliest_step(struct kit *kit, struct fail_plan *plan, bool compacts)
{
    struct units units = {{units_enough}, 0};
    struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                      .space = kit->space,
                                      .lsn = UINT64_MAX,
                                      .ask_bytes = 1,
                                      .limiter = &units.limiter};
    uint64_t most = 0;
    while (compacts || msy_replica_has_work(kit->machine)) {
        plan->counted = 0;
        if (compacts) {
            compacts = kit_step(kit, &event).space != 0;
        } else {
            OK(try_work(kit, 1, NULL));
        }
        most = plan->counted > most ? plan->counted : most;
    }
    return most;
}

static void test_no_step_is_quadratic_in_tags_and_epochs(void **state)
{
    enum { TAGS = 200, OPERATIONS_PER_TAG = 100 };
    static struct kit founder;
    static struct kit lagging;
    struct fail_plan plan = {.armed = true, .reads = true};
    struct reports reports = {0};
    struct expected first;
    struct expected last;
    struct msy_ticket ticket;
    (void)state;
    kit_open(&founder, 1, &plan);
    founder.space = kit_create(&founder, msy_key_name("s")).space;
    kit_ticket(&founder, &ticket);
    for (size_t i = 0; i < 3; i++) {
        OK(kit_schema(&founder, collections[i], MESHSYNC_REGISTER, 0).status);
    }
    kit_open(&lagging, 2, &plan);
    join_space(&lagging, &ticket);
    for (uint32_t i = 0; i < TAGS; i++) {
        put_keys(&founder, 0, 1, 8);
        create_tag(&founder, i, i == 0 ? &first : &last);
        kit_reopen(&founder);
        if (i == TAGS / 2) {
            send_changes(&lagging, &founder, 0);
        }
    }
    assert_in_range(costliest_step(&founder, &plan, true), 1, TAGS * OPERATIONS_PER_TAG);
    OK(check_tag(&founder, &first));
    OK(check_tag(&founder, &last));
    stage_images(&lagging, &founder, &reports);
    assert_in_range(costliest_step(&lagging, &plan, false), 1, TAGS * OPERATIONS_PER_TAG);
    OK(check_tag(&lagging, &first));
    kit_close(&lagging);
    kit_close(&founder);
}

enum { MANY_TAGS = 400 };

/* Writes tagged versions. `lagging` gets the first half of them. */
static void write_many_tags(struct kit *founder, struct kit *lagging, struct fail_plan *plan,
                            struct expected *tags)
{
    struct msy_ticket ticket;
    kit_open(founder, 1, plan);
    founder->space = kit_create(founder, msy_key_name("s")).space;
    kit_ticket(founder, &ticket);
    for (size_t i = 0; i < 3; i++) {
        OK(kit_schema(founder, collections[i], MESHSYNC_REGISTER, 0).status);
    }
    kit_open(lagging, 2, plan);
    join_space(lagging, &ticket);
    for (uint32_t i = 0; i < MANY_TAGS; i++) {
        if (i % 10 == 0) { /* Each tag rewinds the key, so keep its history short. */
            put_keys(founder, 0, 1, 8);
        }
        create_tag(founder, 2000 + i, &tags[i]);
        if (i + 1 == MANY_TAGS / 2) {
            send_changes(lagging, founder, 0);
        }
    }
    put_keys(founder, 0, 1, 8);
}

static void test_many_tags_are_reviewed_in_small_steps(void **state)
{
    enum { OPERATIONS_MAX = 6 * MANY_TAGS }; /* A review takes over 25 for each tag. */
    static struct kit founder;
    static struct kit lagging;
    static struct expected tags[MANY_TAGS];
    struct fail_plan plan = {.armed = true};
    struct reports reports = {0};
    (void)state;
    write_many_tags(&founder, &lagging, &plan, tags);
    assert_in_range(costliest_step(&founder, &plan, true), 1, OPERATIONS_MAX);
    stage_images(&lagging, &founder, &reports);
    while (reports.swaps == 0) {
        plan.counted = 0;
        OK(try_work(&lagging, 1, &reports));
        assert_in_range(plan.counted, 1, OPERATIONS_MAX);
    }
    for (uint32_t i = 0; i < MANY_TAGS; i++) { /* Waits rely on the table from the swap on. */
        assert_int_equal(entry_of(&lagging, &tags[i]).state,
                         i < MANY_TAGS / 2 ? MSY_PIN_HELD : MSY_PIN_WANTED);
    }
    assert_in_range(costliest_step(&lagging, &plan, false), 1, OPERATIONS_MAX);
    for (uint32_t i = 0; i < MANY_TAGS; i++) {
        OK(check_tag(&founder, &tags[i]));
        OK(check_tag(&lagging, &tags[i / 2]));
    }
    kit_close(&lagging);
    kit_close(&founder);
}

static void test_a_new_tag_does_not_search_the_other_cuts(void **state)
{
    enum { TAGS = 100 };
    static struct kit hub;
    static struct kit node;
    static struct expected tags[TAGS];
    struct fail_plan plan = {.armed = true};
    struct msy_ticket ticket;
    struct expected late;
    (void)state;
    kit_open(&hub, 1, &plan);
    hub.space = kit_create(&hub, msy_key_name("s")).space;
    kit_ticket(&hub, &ticket);
    for (size_t i = 0; i < 3; i++) {
        OK(kit_schema(&hub, collections[i], MESHSYNC_REGISTER, 0).status);
    }
    add_member(&node, 2, &hub, &ticket);
    create_tag(&node, TAGS, &late);
    write_history(&hub);
    compact(&hub);
    for (uint32_t i = 0; i < TAGS; i++) {
        put_keys(&hub, 0, 1, 8);
        plan.counted = 0;
        create_tag(&hub, i, &tags[i]);
    }
    assert_in_range(plan.counted, 1, TAGS - 1);
    send_changes(&hub, &node, 0); /* Waits rely on the table from this batch on. */
    assert_int_equal(entry_of(&hub, &late).state, MSY_PIN_WANTED);
    assert_int_equal(entry_of(&hub, &tags[0]).state, MSY_PIN_FREE);
    write_history(&hub);
    compact(&hub);
    for (uint32_t i = 0; i < TAGS; i++) {
        assert_int_equal(entry_of(&hub, &tags[i]).state, MSY_PIN_HELD);
        OK(check_tag(&hub, &tags[i]));
    }
    kit_close(&node);
    kit_close(&hub);
}

/* The names of the new tags sort before those that the passes have reached. */
static void test_tags_may_change_during_a_review(void **state)
{
    static struct kit founder;
    static struct kit lagging;
    static struct expected tags[MANY_TAGS];
    struct expected added;
    struct reports reports = {0};
    struct units units = {{units_enough}, 0};
    (void)state;
    write_many_tags(&founder, &lagging, NULL, tags);
    struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                      .space = founder.space,
                                      .lsn = UINT64_MAX,
                                      .ask_bytes = 1,
                                      .limiter = &units.limiter};
    while (entry_of(&founder, &tags[50]).state == MSY_PIN_FREE) {
        assert_int_not_equal(kit_step(&founder, &event).space, 0);
    }
    assert_int_equal(entry_of(&founder, &tags[MANY_TAGS - 1]).state, MSY_PIN_FREE);
    delete_tag(&founder, &tags[0]);
    create_tag(&founder, 1000, &added);
    put_keys(&founder, 0, 1, 8);
    compact(&founder);
    OK(check_tag(&founder, &added));
    stage_images(&lagging, &founder, &reports);
    while (lagging.machine->tagging == NULL || lagging.machine->tagging->offer.ids.len == 0) {
        assert_int_equal(reports.swaps, 0);
        OK(try_work(&lagging, 1, &reports));
    }
    create_tag(&lagging, 1001, &added);
    put_keys(&lagging, 0, 1, 8);
    finish_work(&lagging, &reports);
    assert_int_equal(reports.swaps, 1);
    OK(check_tag(&lagging, &added));
    for (uint32_t i = 2; i < MANY_TAGS; i++) {
        OK(check_tag(&founder, &tags[i]));
        OK(check_tag(&lagging, &tags[i / 2]));
    }
    kit_close(&lagging);
    kit_close(&founder);
}

/* Overwrites a value, replaces a map with two of three fields, and increments a counter. */
static void write_reading(struct kit *kit, uint32_t number)
{
    const uint8_t value[] = {(uint8_t)(1 + number % 101)};
    struct msy_request request;
    msy_request_init(&request, &kit->alloc);
    add_intent(&request, MSY_INTENT_PUT, "values", 500, 0, msy_bytes(value, 1));
    add_intent(&request, MSY_INTENT_CLEAR, "maps", 500, 0, msy_bytes(NULL, 0));
    add_intent(&request, MSY_INTENT_PUT, "maps", 500, 1 + number % 3, msy_bytes(value, 1));
    add_intent(&request, MSY_INTENT_PUT, "maps", 500, 1 + (number + 1) % 3, msy_bytes(value, 1));
    add_intent(&request, MSY_INTENT_ADD, "counts", 500, 0, msy_bytes(value, 1));
    commit_request(kit, &request);
}

enum backlog { WRITES, EPOCHS, GAPS, EXCLUSIONS };

/* A node carries a tag over an install while it goes on writing. */
static void pin_after(enum backlog backlog, int32_t version)
{
    enum { CHANGES = 2000, OPERATIONS_MAX = 2500 };
    static struct kit hub;
    static struct kit node;
    static struct kit member;
    struct fail_plan plan = {.armed = true};
    struct reports reports = {0};
    struct msy_ticket ticket;
    struct expected tag;
    found_space(&hub, version, &ticket);
    add_member(&member, 3, &hub, &ticket);
    kit_open(&node, 2, &plan);
    join_space(&node, &ticket);
    send_changes(&node, &hub, 0);
    send_changes(&hub, &node, 0);
    decide(&hub, &member, &member.machine->spaces[0].own.last, true);
    for (uint32_t i = 0; i < CHANGES && backlog >= GAPS; i++) {
        put_keys(backlog == GAPS ? &node : &member, 500 + i, 1, 4);
    }
    send_changes(&hub, &member, 0);
    for (uint32_t i = 0; i < 5; i++) {
        write_reading(&hub, i);
    }
    write_tag(&hub, 1, version == 3, &tag);
    send_changes(&node, &hub, 0);
    for (uint32_t i = 0; i < CHANGES && backlog == WRITES; i++) {
        write_reading(&node, i);
    }
    for (uint32_t i = 0; i < CHANGES / 2 && backlog == EPOCHS; i++) {
        kit_reopen(&node);
        put_keys(&node, 500 + i, 1, 4);
    }
    write_history(&hub);
    compact(&hub);
    stage_images(&node, &hub, &reports);
    for (uint32_t i = 0; reports.swaps == 0; i++) {
        const struct msy_tag_job *job = node.machine->tagging;
        assert_true(i < INSTALL_STEPS_MAX);
        if (job != NULL && job->carried.space != 0 && i % 16 == 0) {
            write_reading(&node, i);
        }
        plan.counted = 0;
        OK(try_work(&node, 1, &reports));
        assert_in_range(plan.counted, 0, OPERATIONS_MAX);
    }
    assert_int_equal(entry_of(&node, &tag).state, MSY_PIN_HELD);
    OK(check_tag(&node, &tag));
    OK(check_tag(&hub, &tag));
    kit_close(&member);
    kit_close(&node);
    kit_close(&hub);
}

static void test_a_long_history_is_rewound_in_small_steps(void **state)
{
    (void)state;
    pin_after(WRITES, 3);
    pin_after(WRITES, 2);
}

static void test_many_epochs_are_searched_in_small_steps(void **state)
{
    (void)state;
    pin_after(EPOCHS, 3);
}

static void test_many_concurrent_changes_are_marked_in_small_steps(void **state)
{
    (void)state;
    pin_after(GAPS, 3);
}

static void test_many_excluded_changes_are_compared_in_small_steps(void **state)
{
    (void)state;
    pin_after(EXCLUSIONS, 3);
}

/* Checks that building the index of compacted history in slices gives the same index. */
static void check_sliced_index(struct kit *kit, uint32_t ops_min)
{
    struct msy_writers whole;
    struct msy_writers sliced;
    struct msy_writers_build build = {0};
    struct msy_writers_query of = {.collection = msy_key_name("maps"), .path = msy_key_name("k")};
    uint64_t lsn = 0;
    of.txn = begin_read(kit, &of.space);
    msy_writers_init(&whole, &kit->alloc);
    msy_writers_init(&sliced, &kit->alloc);
    msy_writers_defer(&sliced);
    OK(msy_writers_before(&whole, &of, 1, &lsn));
    assert_int_equal(msy_writers_before(&sliced, &of, 1, &lsn), MESHSYNC_E_BUSY);
    while (msy_writers_pending(&sliced)) {
        const uint64_t work = sliced.ops_count + build.sifted;
        build.left = 3;
        const meshsync_status status = msy_writers_build_some(&sliced, of.txn, of.space, &build);
        assert_int_equal(status, msy_writers_pending(&sliced) ? MESHSYNC_E_BUSY : MESHSYNC_OK);
        assert_in_range(sliced.ops_count + build.sifted - work, 0, 50);
    }
    assert_true(whole.ops_count >= ops_min);
    assert_int_equal(sliced.ops_count, whole.ops_count);
    assert_memory_equal(sliced.ops, whole.ops, whole.ops_count * sizeof *whole.ops);
    msy_writers_fini(&sliced);
    msy_writers_fini(&whole);
    msy_store_abort(of.txn);
}

/* The tag has map fields from before a compaction, which are then overwritten or cleared. */
static void pin_compacted_fields(bool clears)
{
    enum { CHANGES = 2000, OPERATIONS_MAX = 2500 };
    static struct kit hub;
    static struct kit node;
    const uint8_t value[] = {77};
    struct fail_plan plan = {.armed = true};
    struct reports reports = {0};
    struct msy_request request;
    struct msy_ticket ticket;
    struct expected tag;
    found_space(&hub, 3, &ticket);
    kit_open(&node, 2, &plan);
    join_space(&node, &ticket);
    write_history(&hub);
    put_keys(&hub, 100, 300, 4);
    for (uint32_t i = 0; i < CHANGES; i++) {
        put_keys(&hub, 1000 + i, 1, 4);
    }
    write_reading(&hub, 0);
    write_reading(&hub, 1);
    write_history(&hub);
    compact(&hub);
    stage_images(&node, &hub, &reports);
    finish_work(&node, &reports);
    check_sliced_index(&node, CHANGES);
    const uint64_t sent = hub.machine->lsn_last;
    write_tag(&hub, 1, true, &tag);
    send_changes(&node, &hub, sent);
    write_history(&hub);
    compact(&hub);
    stage_images(&node, &hub, &reports);
    for (uint32_t i = 0; reports.swaps < 2; i++) {
        const struct msy_tag_job *job = node.machine->tagging;
        assert_true(i < INSTALL_STEPS_MAX);
        if (i == 0 || (job != NULL && job->carried.space != 0 && i % 4 == 0)) {
            msy_request_init(&request, &node.alloc);
            add_intent(&request, clears ? MSY_INTENT_CLEAR : MSY_INTENT_PUT, "maps", 500,
                       clears ? 0 : 2, msy_bytes(value, clears ? 0 : 1));
            commit_request(&node, &request);
        }
        plan.counted = 0;
        OK(try_work(&node, 1, &reports));
        assert_in_range(plan.counted, 0, OPERATIONS_MAX);
    }
    assert_int_equal(entry_of(&node, &tag).state, MSY_PIN_HELD);
    OK(check_tag(&node, &tag));
    kit_close(&node);
    kit_close(&hub);
}

static void test_compacted_history_is_indexed_in_small_steps(void **state)
{
    (void)state;
    pin_compacted_fields(false);
    pin_compacted_fields(true);
}

static void test_large_values_are_released_a_few_at_a_time(void **state)
{
    enum { KEYS = 40, VALUE_BYTES = 4000 };
    static struct kit kit;
    struct expected tag;
    struct msy_ticket ticket;
    (void)state;
    found_space(&kit, 3, &ticket);
    put_keys(&kit, 0, KEYS, VALUE_BYTES);
    create_tag(&kit, 0, &tag);
    put_keys(&kit, 0, KEYS, 1);
    compact(&kit);
    delete_tag(&kit, &tag);
    assert_true(archive_bytes(&kit) > (size_t)KEYS * VALUE_BYTES);
    while (msy_replica_has_work(kit.machine)) {
        const size_t before = archive_bytes(&kit);
        OK(try_work(&kit, 1, NULL));
        assert_in_range(before - archive_bytes(&kit), 0, 8 * VALUE_BYTES);
    }
    assert_int_equal(archive_bytes(&kit), 0);
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_erasure_at_any_step_of_archiving_from_a_large_change),
        cmocka_unit_test(test_altered_rows_are_refused),
        cmocka_unit_test(test_no_install_shows_an_erased_value),
        cmocka_unit_test(test_cost_follows_the_difference),
        cmocka_unit_test(test_many_tags_are_reviewed_in_small_steps),
        cmocka_unit_test(test_a_new_tag_does_not_search_the_other_cuts),
        cmocka_unit_test(test_tags_may_change_during_a_review),
        cmocka_unit_test(test_no_step_is_quadratic_in_tags_and_epochs),
        cmocka_unit_test(test_a_long_history_is_rewound_in_small_steps),
        cmocka_unit_test(test_many_epochs_are_searched_in_small_steps),
        cmocka_unit_test(test_many_concurrent_changes_are_marked_in_small_steps),
        cmocka_unit_test(test_many_excluded_changes_are_compared_in_small_steps),
        cmocka_unit_test(test_compacted_history_is_indexed_in_small_steps),
        cmocka_unit_test(test_large_values_are_released_a_few_at_a_time),
        cmocka_unit_test(test_random_histories)};
    return msy_crypto_init() == MESHSYNC_OK ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
