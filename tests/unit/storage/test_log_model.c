/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that overlapping visits and compactions, which fail at any request, lose no confirmed
 * write, and that changed, missing and replayed objects give an error or an older consistent state.
 * The oracle replays a journal of the writes. MESHSYNC_SEED and MESHSYNC_STORAGE_SEEDS select the
 * schedules. Keys and names stay random. */
#include "unit/storage/log_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/entropy.h"
#include "tries.h"

enum { WRITERS = 3, NEWCOMER = 3, VICTIM = 4, KEYS = 3, STEPS = 90 };

static struct {
    struct msy_prng prng;
    struct {
        int key;
        int causes[WRITERS];
    } journal[WRITERS][STEPS + 1]; /* Write n stores the value n. */
    int written[WRITERS], confirmed[WRITERS];
    int seen[NEWCOMER + 1][WRITERS];
    bool is_busy[NEWCOMER + 1];
    bool is_damaged;  /* An object was changed or removed since the last repair. */
    bool only_merges; /* No visit asks for a compaction. */
    int overlaps_left;
} model;
static int failed_visits, refused_visits, overlaps;

static int draw(size_t bound)
{
    return (int)msy_prng_below(&model.prng, bound);
}

/* Asserts that the state is the replay of a causally closed part of the journal. */
static void observe(int member)
{
    int *seen = model.seen[member];
    for (int writer = 0; writer < WRITERS; writer++) {
        int found[KEYS], replayed[KEYS] = {0}, last = 0;
        for (int key = 0; key < KEYS; key++) {
            char text[64];
            api_get(team.at[member].space, (char[]){(char)('a' + writer), (char)('0' + key), 0},
                    text);
            found[key] = (int)strtol(text, NULL, 10);
            last = found[key] > last ? found[key] : last;
        }
        assert_in_range(last, seen[writer], model.written[writer]);
        for (int n = 1; n <= last; n++) {
            replayed[model.journal[writer][n].key] = n;
        }
        assert_memory_equal(found, replayed, sizeof found);
        seen[writer] = last;
    }
    for (int i = 0; i < WRITERS * WRITERS; i++) {
        assert_true(seen[i % WRITERS] >=
                    model.journal[i / WRITERS][seen[i / WRITERS]].causes[i % WRITERS]);
    }
}

static void write_one(int writer)
{
    const int n = ++model.written[writer], key = draw(KEYS);
    char value[16];
    model.journal[writer][n].key = key;
    memcpy(model.journal[writer][n].causes, model.seen[writer], sizeof model.seen[writer]);
    (void)snprintf(value, sizeof value, "%d", n);
    api_put(team.at[writer].space, (char[]){(char)('a' + writer), (char)('0' + key), 0}, value);
}

static void visit(int member, uint64_t flags, bool is_cut)
{
    meshsync_error error;
    int before[WRITERS];
    memcpy(before, model.confirmed, sizeof before);
    team.at[member].requests_left = is_cut ? draw(20) : -1;
    team.at[member].loses_reply = draw(2) == 0;
    model.is_busy[member] = true;
    const meshsync_status status = team_sync(member, flags, &error);
    model.is_busy[member] = false;
    team.at[member].requests_left = -1;
    if (is_cut && status == MESHSYNC_E_UNREACHABLE) {
        failed_visits++;
    } else if (model.is_damaged &&
               (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_REFUSED)) {
        refused_visits++;
    } else {
        API_OK(status);
    }
    if (member == NEWCOMER && status != MESHSYNC_OK) { /* It may lack even the collection. */
        assert_int_not_equal(meshsync_space_wait_synced(team.at[member].space, 0, &error),
                             MESHSYNC_OK);
        return;
    }
    observe(member);
    for (int i = 0; i < WRITERS && status == MESHSYNC_OK && !model.is_damaged; i++) {
        assert_in_range(model.seen[member][i], before[i], STEPS);
    }
    if (status == MESHSYNC_OK && member < WRITERS) {
        model.confirmed[member] = model.written[member];
    }
}

static void visit_at_random(int member)
{
    const uint64_t flags = draw(3) == 0 && !model.only_merges ? MESHSYNC_STORAGE_COMPACT : 0;
    visit(member, flags, draw(3) == 0);
}

static void overlap(void)
{
    const int member = draw((size_t)5 * WRITERS);
    if (member < WRITERS && !model.is_busy[member] && model.overlaps_left-- > 0) {
        overlaps++;
        if (model.only_merges && model.written[member] < STEPS / 2) {
            write_one(member);
        }
        visit_at_random(member);
    }
}

static void check_newcomer(void)
{
    team_join(NEWCOMER, team.ticket);
    memset(model.seen[NEWCOMER], 0, sizeof model.seen[NEWCOMER]);
    visit(NEWCOMER, MESHSYNC_STORAGE_RECEIVE, false);
}

static void damage(void)
{
    struct shelf_object *object = draw(2) == 0 ? shelf_last("log/") : NULL;
    object = object != NULL ? object : &team.objects[1 + draw(team.count - 1)];
    const struct shelf_object *other = &team.objects[draw(team.count)];
    while (!object->is_present && object < &team.objects[team.count - 1]) {
        object++;
    }
    model.is_damaged = true;
    const int kind = draw(4);
    if (kind == 0) {
        object->is_present = false;
        return;
    }
    if (kind == 1) {
        object->len = 1 + (size_t)draw(object->len);
    } else if (kind == 2 || other == object) {
        object->data[draw(object->len)] ^= 4;
    } else {
        free(object->data);
        object->data = memcpy(malloc(other->len), other->data, other->len);
        object->len = other->len;
    }
    object->is_changed = true;
}

/* Afterwards, every write counts as confirmed. */
static void repair(void)
{
    model.overlaps_left = 0;
    for (int i = 0; i < 2 * WRITERS && model.is_damaged; i++) {
        visit(i % WRITERS, MESHSYNC_STORAGE_REPAIR, false);
    }
    model.is_damaged = false;
    for (int i = 0; i < WRITERS; i++) {
        visit(i, 0, false);
    }
}

static void administer(void)
{
    const meshsync_compact_options all = {.size = sizeof all};
    const meshsync_grant grant = {
        .size = sizeof grant, .device = team.at[VICTIM].id, .rights = MESHSYNC_ROLE_READER};
    meshsync_space *space = team.at[0].space;
    meshsync_error error;
    model.is_busy[0] = true;
    if (draw(2) == 0) {
        API_OK(meshsync_space_compact(space, &all, NULL, &error));
    } else { /* This replaces the key. */
        API_OK(meshsync_access_grant(space, &grant, &error));
        team.at[0].requests_left = draw(24);
        API_OK(meshsync_access_revoke(
            space, grant.device,
            (meshsync_revoke)(MESHSYNC_REVOKE_OFFLINE | MESHSYNC_REVOKE_KEEP_TICKETS), &error));
        team.at[0].requests_left = -1;
    }
    model.is_busy[0] = false;
}

static void step(bool is_hostile)
{
    const int member = draw(WRITERS), kind = draw(is_hostile ? 48 : 42);
    model.overlaps_left = 3;
    if (kind < 16) {
        write_one(member);
    } else if (kind < 27) {
        visit_at_random(member);
    } else if (kind < 37) { /* Look before another member can make up for a loss. */
        visit(member, MESHSYNC_STORAGE_COMPACT, draw(2) == 0);
        model.overlaps_left = draw(2);
        check_newcomer();
    } else if (kind < 39) {
        administer();
    } else if (kind < 40) {
        team_open(member);
    } else if (kind < 42) { /* A replay must do no harm at all. */
        struct shelf_object *object = &team.objects[draw(team.count)];
        object->is_present = true;
        model.is_damaged = model.is_damaged || object->is_changed;
    } else if (kind < 47) {
        damage();
        check_newcomer();
    } else {
        repair();
    }
}

static void confirmed_writes_survive(void **state)
{
    const uint64_t first = number_of("MESHSYNC_SEED", 1);
    uint64_t count = number_of("MESHSYNC_STORAGE_SEEDS", 4);
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        print_message("seed %llu\n", (unsigned long long)(first + i));
        memset(&model, 0, sizeof model);
        msy_prng_init(&model.prng, first + i);
        (void)team_setup(state);
        team_open(VICTIM);
        for (int member = 1; member < WRITERS; member++) {
            team_join(member, team.ticket);
            visit(member, 0, false);
        }
        team.meanwhile = overlap;
        for (int n = 0; n < STEPS; n++) {
            step((first + i) % 2 == 0);
        }
        check_newcomer();
        repair();
        check_newcomer();
        assert_memory_equal(model.seen[NEWCOMER], model.written, sizeof model.written);
        (void)team_teardown(state);
    }
    print_message("%d visits were cut, %d overlapped, and %d reported damage\n", failed_visits,
                  overlaps, refused_visits);
}

/* The first envelope outweighs all later ones, which are therefore merged and not compacted. */
static void merges_keep_the_log_short_and_whole(void **state)
{
    static char ballast[100000];
    memset(&model, 0, sizeof model);
    msy_prng_init(&model.prng, number_of("MESHSYNC_SEED", 1));
    model.only_merges = true;
    (void)team_setup(state);
    for (size_t i = 0; i + 1 < sizeof ballast; i++) {
        ballast[i] = (char)('0' + draw(64));
    }
    api_put(team.at[0].space, "ballast", ballast);
    visit(0, MESHSYNC_STORAGE_COMPACT, false);
    const struct shelf_object *first = shelf_last("log/");
    for (int member = 1; member < WRITERS; member++) {
        team_join(member, team.ticket);
        visit(member, 0, false);
    }
    team.meanwhile = overlap;
    for (int n = 0; n < STEPS / 2; n++) {
        model.overlaps_left = 3;
        write_one(n % WRITERS);
        visit_at_random(n % WRITERS);
        model.overlaps_left = draw(2);
        check_newcomer();
    }
    repair();
    check_newcomer();
    assert_memory_equal(model.seen[NEWCOMER], model.written, sizeof model.written);
    assert_true(first->is_present);
    assert_in_range(shelf_count("log/"), 2, 7);
    (void)team_teardown(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(confirmed_writes_survive),
                                       cmocka_unit_test(merges_keep_the_log_short_and_whole)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
