/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests syncing with compacted peers. New nodes receive stubs and learn the live set from a peer.
 * The nodes must converge, no deleted value may reappear, and peers of older releases must not be
 * disrupted.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "unit/mesh/rig.h"

static struct rig rig;

enum { SETTLE_MS = 60000, KEYS = 20 };

/* Writes over keys of a node again and again, and deletes one, so that much of it can go. */
static void write_much(uint32_t node, const char *name, uint32_t rounds)
{
    char key[32];
    for (uint32_t i = 0; i < rounds; i++) {
        for (uint32_t k = 0; k < KEYS; k++) {
            (void)snprintf(key, sizeof key, "%s %u", name, k);
            rig_put(&rig, node, key, i % 2 == 0 ? "one" : "two");
        }
    }
}

static void open_nodes(uint32_t count)
{
    rig_open(&rig, count);
    rig_found(&rig);
}

static void join(uint32_t node, uint32_t to)
{
    rig_join(&rig, node);
    rig_dial(&rig, node, to);
}

static void check_equal(uint32_t a, uint32_t b)
{
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, a, b));
    assert_false(rig_owes(&rig, a));
    assert_false(rig_owes(&rig, b));
    rig_run(&rig, 10000); /* They compare digests. */
    assert_int_equal(rig.nodes[a].alarms, 0);
    assert_int_equal(rig.nodes[b].alarms, 0);
    assert_int_equal(rig.nodes[a].went + rig.nodes[b].went, 0);
}

static void a_newcomer_gets_names(void **state)
{
    (void)state;
    open_nodes(2);
    write_much(0, "key", 5);
    rig_put(&rig, 0, "gone", "soon");
    rig_delete(&rig, 0, "gone");
    rig_put(&rig, 0, "stays", "for ever");
    rig_forget(&rig, 0);
    uint64_t names = rig_names(&rig, 0);
    assert_true(names >= 4 * KEYS - 2);
    join(1, 0);
    check_equal(0, 1);
    assert_int_equal(rig_names(&rig, 1), names);
    assert_int_equal(rig.nodes[1].synced, 1);
    assert_true(rig_lives(&rig, 1, "stays"));
    assert_false(rig_lives(&rig, 1, "gone"));
    rig_put(&rig, 0, "stays", "and changes");
    rig_put(&rig, 1, "new", "here");
    check_equal(0, 1);
    rig_close(&rig);
}

/* Nodes 0 and 1 hold the same; node 2 has heard of a1, but not of what deleted it. Node 1 has
 * forgotten both. */
static void what_was_deleted_stays_so(void **state)
{
    (void)state;
    open_nodes(3);
    join(1, 0);
    rig_put(&rig, 0, "a1", "lives");
    rig_put(&rig, 0, "a2", "lives");
    assert_true(rig_settle(&rig, SETTLE_MS));
    join(2, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_lives(&rig, 2, "a1"));
    rig_break(&rig, 2, 0, true);
    rig_delete(&rig, 0, "a1");
    write_much(0, "later", 3);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_forget(&rig, 1);
    assert_true(rig_names(&rig, 1) > 0);
    assert_false(rig_lives(&rig, 1, "a1"));
    rig_put(&rig, 2, "mine", "from afar"); /* What the others lack is not taken for dead. */
    rig_dial(&rig, 2, 1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_false(rig_lives(&rig, 2, "a1"));
    assert_true(rig_lives(&rig, 2, "a2"));
    assert_true(rig_lives(&rig, 0, "mine"));
    assert_true(rig_same(&rig, 1, 2));
    assert_false(rig_owes(&rig, 2));
    assert_int_equal(rig.nodes[1].alarms + rig.nodes[2].alarms, 0);
    rig_close(&rig);
}

/* Both sides of a partition write over what both had, and forget; then they meet. */
static void two_sides_that_forgot_meet(void **state)
{
    (void)state;
    open_nodes(4);
    join(1, 0);
    join(2, 0);
    join(3, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_dial(&rig, 3, 2);
    write_much(0, "left", 2);
    write_much(2, "right", 2);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 0, 2, true);
    rig_break(&rig, 1, 2, true);
    rig_break(&rig, 0, 3, true);
    rig_break(&rig, 1, 3, true);
    write_much(0, "left", 3);
    write_much(2, "right", 3);
    rig_delete(&rig, 0, "right 1");
    rig_delete(&rig, 2, "left 1");
    rig_delete(&rig, 0, "left 2");
    rig_delete(&rig, 2, "right 2");
    rig_put(&rig, 0, "end", "of the left");
    rig_put(&rig, 2, "end", "of the right");
    assert_true(rig_settle(&rig, SETTLE_MS));
    for (uint32_t i = 0; i < 4; i++) {
        rig_forget(&rig, i);
        assert_true(rig_names(&rig, i) > 0);
    }
    rig_heal(&rig, 0, 2);
    rig_heal(&rig, 1, 2);
    rig_heal(&rig, 0, 3);
    rig_heal(&rig, 1, 3);
    rig_run(&rig, 30000);
    assert_true(rig_settle(&rig, SETTLE_MS));
    for (uint32_t i = 0; i < 4; i++) {
        assert_true(rig_same(&rig, 0, i));
        assert_false(rig_owes(&rig, i));
        assert_false(rig_lives(&rig, i, "left 2"));
        assert_false(rig_lives(&rig, i, "right 2"));
        assert_int_equal(rig.nodes[i].alarms, 0);
    }
    rig_close(&rig);
}

/* The links of a newcomer break again and again, and each time it goes on with the other peer. */
static void links_that_break_do_no_harm(void **state)
{
    (void)state;
    open_nodes(3);
    join(1, 0);
    write_much(0, "key", 10);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_delete(&rig, 0, "key 3");
    write_much(1, "other", 3);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_forget(&rig, 0);
    write_much(1, "other", 3);
    rig_delete(&rig, 1, "key 4");
    write_much(1, "more", 2);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_forget(&rig, 1);
    join(2, 0);
    rig_dial(&rig, 2, 1);
    for (uint32_t i = 0; i < 40; i++) {
        rig_break(&rig, 2, i % 2, true);
        rig_run(&rig, 3 + i % 7);
        rig_heal(&rig, 2, i % 2);
        rig_run(&rig, i * 20);
    }
    rig_run(&rig, 30000);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 2));
    assert_true(rig_same(&rig, 1, 2));
    assert_false(rig_owes(&rig, 2));
    assert_false(rig_lives(&rig, 2, "key 3"));
    assert_false(rig_lives(&rig, 2, "key 4"));
    rig_close(&rig);
}

/* The session with a newcomer ends after each millisecond once: within each of its messages. */
static void a_session_may_end_at_any_moment(void **state)
{
    bool over = false;
    uint32_t ms = 0;
    (void)state;
    for (; !over; ms++) {
        assert_true(ms < 1000);
        open_nodes(3);
        join(1, 0);
        write_much(0, "key", 3);
        assert_true(rig_settle(&rig, SETTLE_MS));
        rig_delete(&rig, 0, "key 3");
        write_much(1, "other", 2);
        assert_true(rig_settle(&rig, SETTLE_MS));
        rig_forget(&rig, 0);
        rig_forget(&rig, 1);
        join(2, 0);
        rig_run(&rig, ms);
        over = rig.nodes[2].synced > 0;
        rig_break(&rig, 2, 0, true);
        rig_put(&rig, 0, "later", "than the break");
        rig_dial(&rig, 2, 1); /* This one goes on. */
        rig_run(&rig, 3000);
        rig.nodes[1].went = 0;
        rig.nodes[2].went = 0;
        check_equal(1, 2);
        assert_false(rig_lives(&rig, 2, "key 3"));
        rig_close(&rig);
    }
    assert_true(ms > 10);
}

/* What a peer writes while it is asked what lives is not taken for dead. */
static void a_roll_call_bears_new_writes(void **state)
{
    (void)state;
    char key[32];
    open_nodes(2);
    write_much(0, "key", 5);
    rig_forget(&rig, 0);
    join(1, 0);
    for (uint32_t i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof key, "new %u", i);
        rig_put(&rig, 0, key, "at 0");
        rig_run(&rig, 1);
        if (i % 3 == 0 && rig.nodes[1].space != 0 && rig.nodes[1].synced > 0) {
            (void)snprintf(key, sizeof key, "too %u", i);
            rig_put(&rig, 1, key, "at 1");
        }
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 1));
    for (uint32_t i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof key, "new %u", i);
        assert_true(rig_lives(&rig, 1, key));
    }
    assert_false(rig_owes(&rig, 1));
    rig_close(&rig);
}

/* A newcomer that only knows another newcomer gets all as well. */
static void names_are_handed_on(void **state)
{
    (void)state;
    open_nodes(3);
    write_much(0, "key", 5);
    rig_delete(&rig, 0, "key 1");
    write_much(0, "key 2", 2);
    rig_forget(&rig, 0);
    join(1, 0);
    rig_break(&rig, 2, 0, true);
    join(2, 1);
    rig_run(&rig, 60000);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 2));
    assert_false(rig_owes(&rig, 1));
    assert_false(rig_owes(&rig, 2));
    rig_close(&rig);
}

/* --- what it costs ---------------------------------------------------------------------------- */

static uint64_t bytes_between(uint32_t a, uint32_t b)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < rig.links_count; i++) {
        const struct rig_link *link = &rig.links[i];
        bool between = (link->node[0] == a && link->node[1] == b) ||
                       (link->node[0] == b && link->node[1] == a);
        bytes += between ? link->bytes : 0;
    }
    return bytes;
}

/* What a newcomer costs after so many rounds of writing by two nodes. */
static uint64_t cost_of_joining(uint32_t rounds, uint64_t *names)
{
    open_nodes(3);
    join(1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    for (uint32_t i = 0; i < rounds; i++) {
        write_much(0, "left", 1);
        write_much(1, "right", 1);
        rig_run(&rig, 20);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_forget(&rig, 0);
    *names = rig_names(&rig, 0);
    join(2, 0);
    check_equal(0, 2);
    uint64_t bytes = bytes_between(0, 2);
    rig_close(&rig);
    return bytes;
}

static void joining_costs_what_lives_and_names(void **state)
{
    uint64_t none = 0;
    uint64_t names = 0;
    (void)state;
    uint64_t lives = cost_of_joining(1, &none);
    uint64_t bytes = cost_of_joining(250, &names);
    print_message("joining: %llu bytes, and %llu for %llu names\n", (unsigned long long)lives,
                  (unsigned long long)(bytes - lives), (unsigned long long)(names - none));
    assert_true(names >= 2 * 248 * KEYS);
    assert_true(bytes - lives <= 40 * names);
}

/* --- earlier versions ------------------------------------------------------------------------- */

static uint32_t warnings;

static void hear(void *user, int32_t level, const char *part, const char *text)
{
    const char *expected = user;
    (void)level;
    (void)part;
    warnings += strstr(text, expected) != NULL ? 1 : 0;
}

/* Nodes that begin from now on tell us when they log this. */
static void listen_for(char *text)
{
    rig.log = (struct msy_log){hear, text, MSY_LOG_WARN};
    warnings = 0;
}

static void an_earlier_version_asks_others(void **state)
{
    char expected[] = "the peer cannot catch up in space 1 from here";
    (void)state;
    open_nodes(3);
    listen_for(expected);
    rig_restart(&rig, 0);
    join(1, 0);
    write_much(0, "key", 20);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_forget(&rig, 0);
    assert_true(rig_names(&rig, 0) > 0);
    rig.nodes[2].lacks = MSY_FEATURE_SNAPSHOTS;
    rig_restart(&rig, 2);
    rig_break(&rig, 2, 1, true);
    join(2, 0);
    rig_run(&rig, 120000);
    assert_int_equal(rig.nodes[2].went, 0); /* Nobody is accused, */
    assert_int_equal(rig.nodes[2].alarms, 0);
    assert_int_equal(rig.nodes[2].synced, 0);
    assert_int_equal(rig_names(&rig, 2), 0);
    assert_true(warnings > 0 && warnings < 5); /* but it is said why it stays behind, */
    uint64_t before = bytes_between(0, 2);
    rig_run(&rig, 600000); /* and nobody asks in a hurry. */
    assert_true(bytes_between(0, 2) - before < 200000);
    rig_heal(&rig, 2, 1);
    rig_dial(&rig, 2, 1); /* This one has all changes whole. */
    rig_run(&rig, 60000);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 1, 2));
    assert_int_equal(rig_names(&rig, 2), 0);
    rig_put(&rig, 0, "still", "pushed");
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_lives(&rig, 2, "still"));
    rig_close(&rig);
}

/* --- lost nodes ------------------------------------------------------------------------------- */

static char doubt[] = "deleted values may still show here";

/* The node from which a newcomer has the names is lost. One that has all changes whole can tell the
 * newcomer what lives, though it gets names itself with a change that it lacks. */
static void who_has_all_vouches(void **state)
{
    (void)state;
    open_nodes(3);
    join(1, 0);
    write_much(0, "key", 20);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 1, 0, true);
    rig_forget(&rig, 0);
    rig_put(&rig, 0, "last", "words");
    join(2, 0);
    while (rig_names(&rig, 2) == 0) {
        rig_run(&rig, 1);
    }
    rig_break(&rig, 2, 0, true);
    assert_true(rig_owes(&rig, 2));
    assert_true(rig_lives(&rig, 2, "last"));
    rig_dial(&rig, 2, 1);
    rig_run(&rig, 3000);
    assert_true(rig_lives(&rig, 1, "last"));
    assert_true(rig_same(&rig, 1, 2));
    assert_false(rig_owes(&rig, 1));
    assert_false(rig_owes(&rig, 2));
    rig_close(&rig);
}

/* Node 2 has names from node 0, which is lost before it sent its last changes. */
static void lose_changes(bool then_forget)
{
    static const char *const keys[] = {"a", "few", "last",
                                       "words"}; /* More than is sent at once. */
    open_nodes(3);
    join(1, 0);
    write_much(0, "key", 20);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 1, 0, true);
    rig_forget(&rig, 0);
    for (uint32_t i = 0; i < 4; i++) {
        rig_put_large(&rig, 0, keys[i], 2000000);
    }
    if (then_forget) {
        rig_forget(&rig, 0);
    }
    listen_for(doubt);
    rig_restart(&rig, 2);
    join(2, 0);
    while (rig_names(&rig, 2) == 0) {
        rig_run(&rig, 1);
    }
    rig_break(&rig, 2, 0, true);
    rig_dial(&rig, 2, 1);
    rig_run(&rig, 60000);
    assert_false(rig_lives(&rig, 2, "words"));
}

/* What a node wrote since it forgot has killed nothing of what it forgot. Who waited for that would
 * wait for ever. */
static void later_changes_may_be_lost(void **state)
{
    (void)state;
    lose_changes(false);
    assert_false(rig_owes(&rig, 2));
    assert_true(rig_same(&rig, 1, 2));
    assert_int_equal(warnings, 0);
    rig_close(&rig);
}

/* What a lost change from before had deleted nobody can say any more: the newcomer says so, and is
 * of use. */
static void a_lost_change_leaves_doubt(void **state)
{
    (void)state;
    lose_changes(true);
    assert_true(rig_owes(&rig, 2));
    assert_false(rig_owes(&rig, 1));
    assert_true(warnings > 0 && warnings < 4);
    rig_put(&rig, 1, "new", "here");
    rig_put(&rig, 2, "too", "there");
    rig_run(&rig, 1000);
    assert_true(rig_lives(&rig, 2, "new"));
    assert_true(rig_lives(&rig, 1, "too"));
    rig_heal(&rig, 2, 0); /* It was not lost after all. */
    rig_dial(&rig, 2, 0);
    rig_run(&rig, 60000);
    assert_false(rig_owes(&rig, 2));
    assert_true(rig_same(&rig, 0, 2));
    rig_close(&rig);
}

/* A node deletes a value and forgets that. A newcomer has the value, and the name of what deleted
 * it, when the node goes back to a backup from before. Then nobody knows what was deleted: both
 * stay in doubt, say so, and are of use. */
static void who_knew_went_back(void **state)
{
    char expected[] = "deleted values may still show here";
    (void)state;
    open_nodes(2);
    rig_backup(&rig, 0);
    listen_for(expected);
    rig_restart(&rig, 0);
    rig_restart(&rig, 1);
    rig_put(&rig, 0, "gone", "soon"); /* The first change of an epoch is never forgotten. */
    rig_delete(&rig, 0, "gone");
    rig_put(&rig, 0, "stays", "here");
    rig_forget(&rig, 0);
    assert_int_equal(rig_names(&rig, 0), 1);
    join(1, 0);
    while (rig_names(&rig, 1) == 0) {
        rig_run(&rig, 1);
    }
    rig_restore(&rig, 0);
    assert_false(rig_lives(&rig, 0, "stays"));
    rig_dial(&rig, 1, 0);
    rig_run(&rig, 60000);
    for (uint32_t i = 0; i < 2; i++) {
        assert_true(rig_owes(&rig, i));
        assert_true(rig_lives(&rig, i, "gone"));
        assert_true(rig_lives(&rig, i, "stays"));
        assert_int_equal(rig.nodes[i].alarms, 0);
    }
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(rig.nodes[1].synced, 0);
    assert_int_equal(warnings, 2); /* One of each. */
    rig_delete(&rig, 1, "gone");
    rig_put(&rig, 0, "new", "here");
    rig_run(&rig, 1000);
    assert_false(rig_lives(&rig, 0, "gone"));
    assert_true(rig_lives(&rig, 1, "new"));
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* A newcomer heard from a node that a value was written over, and that is lost before it sent what
 * took its place. The value lives at node 1, which can give the newcomer only what it asks for. To
 * erase the space and to join it again is the way out, and what the newcomer wrote stays. */
static void joining_again_ends_doubt(void **state)
{
    char expected[] = "'rig' is in doubt: deleted values may still show here";
    (void)state;
    open_nodes(3);
    join(1, 0);
    rig_put(&rig, 0, "first", "of its epoch");
    rig_put(&rig, 0, "value", "that lives");
    rig_put(&rig, 0, "gone", "soon");
    rig_delete(&rig, 0, "gone");
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 1, 0, true);
    rig_put_large(&rig, 0, "large", 2000000); /* More than is sent at once. */
    rig_put_large(&rig, 0, "too", 2000000);
    rig_put_large(&rig, 0, "as well", 2000000);
    rig_put(&rig, 0, "value", "that is lost");
    rig_put(&rig, 0, "last", "words");
    rig_forget(&rig, 0);
    listen_for(expected);
    rig_restart(&rig, 2);
    join(2, 0);
    while (rig_names(&rig, 2) == 0) {
        rig_run(&rig, 1);
    }
    rig_break(&rig, 2, 0, true);
    rig_dial(&rig, 2, 1);
    rig_put(&rig, 2, "own", "words");
    rig_run(&rig, 60000);
    assert_true(rig_owes(&rig, 2));
    assert_int_equal(rig.nodes[2].synced, 0);
    assert_true(warnings > 0 && warnings < 4);
    assert_true(rig_lives(&rig, 1, "value"));
    assert_false(rig_lives(&rig, 2, "value"));
    assert_true(rig_lives(&rig, 1, "own"));

    rig_erase(&rig, 2);
    rig_run(&rig, 1000);
    rig_join(&rig, 2);
    rig_run(&rig, 10000);
    rig.nodes[2].went = 0;
    rig.nodes[1].went = 0;
    check_equal(1, 2);
    assert_int_equal(rig.nodes[2].synced, 1);
    assert_true(rig_lives(&rig, 2, "value"));
    assert_true(rig_lives(&rig, 2, "own"));
    rig_put(&rig, 2, "own", "and more");
    check_equal(1, 2);
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_newcomer_gets_names),
        cmocka_unit_test(what_was_deleted_stays_so),
        cmocka_unit_test(two_sides_that_forgot_meet),
        cmocka_unit_test(links_that_break_do_no_harm),
        cmocka_unit_test(a_session_may_end_at_any_moment),
        cmocka_unit_test(a_roll_call_bears_new_writes),
        cmocka_unit_test(names_are_handed_on),
        cmocka_unit_test(joining_costs_what_lives_and_names),
        cmocka_unit_test(who_has_all_vouches),
        cmocka_unit_test(later_changes_may_be_lost),
        cmocka_unit_test(a_lost_change_leaves_doubt),
        cmocka_unit_test(who_knew_went_back),
        cmocka_unit_test(joining_again_ends_doubt),
        cmocka_unit_test(an_earlier_version_asks_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
