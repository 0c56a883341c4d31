/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests encoding and parsing the "access" and "invite" records of version 2. A record with any
 * invalid element must be rejected, and the encoder must produce exactly the bytes that the parser
 * reads.
 */
#include "access/record_encoding.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "access/membership.h"
#include "base/limits.h"

/* Elements as msgpack, each a text of bytes. */
struct element {
    const char *bytes;
    size_t len;
};
#define ELEMENT(text)                                                                              \
    {                                                                                              \
        text, sizeof(text) - 1                                                                     \
    }
#define ID                                                                                         \
    "\xc4\x10"                                                                                     \
    "aaaaaaaaaaaaaaaa"
#define TIP(seq, prefix) "\x93" ID seq "\xc4\x08" prefix "hhhhhhh"

static const struct element decision[] = {
    ELEMENT("\x01"),                                   /* Version. */
    ELEMENT("\xcc\xff"),                               /* Actions, known or not. */
    ELEMENT("\x03"),                                   /* Level. */
    ELEMENT("\x92" TIP("\x05", "a") TIP("\x05", "b")), /* from */
    ELEMENT("\x91\x93\xa6"
            "orders"
            "\xc4\x02"
            "eu"
            "\x03"), /* Parts. */
    ELEMENT("\x07"), /* until */
    ELEMENT("\x92\xa1"
            "x"
            "\xa1"
            "y"),    /* Labels. */
    ELEMENT("\x09"), /* Bytes of a day. */
    ELEMENT("\xc4\x20"
            "iiiiiiiiiiiiiiiiiiiiiiiiiiiiiiii"), /* Invitation. */
    ELEMENT("\x01"),                             /* Own. */
    ELEMENT("\xa5"
            "phone"), /* Name. */
};
static const struct element invite[] = {
    ELEMENT("\x02"), ELEMENT("\x07"), ELEMENT("\x01"), ELEMENT("\x03"),
    ELEMENT("\x90"), ELEMENT("\x90"), ELEMENT("\x01"),
};
enum { DECISION = sizeof decision / sizeof decision[0], INVITE = sizeof invite / sizeof invite[0] };

/* The array of these elements, with `other` in place of number `at`. */
static meshsync_bytes array_of(const struct element *elements, int count, int at,
                               struct element other)
{
    static uint8_t bytes[1024];
    size_t len = 1;
    bytes[0] = (uint8_t)(0x90 + count);
    for (int i = 0; i < count; i++) {
        struct element element = i == at ? other : elements[i];
        memcpy(bytes + len, element.bytes, element.len);
        len += element.len;
    }
    return (meshsync_bytes){bytes, len};
}

static void test_a_decision(void **state)
{
    const struct element none = {NULL, 0};
    struct msy_decision read;
    struct msy_decision_part part;
    struct msy_tip tip;
    meshsync_bytes label;
    (void)state;
    assert_true(msy_decision_read(array_of(decision, DECISION, -1, none), &read));
    assert_int_equal(read.actions, MSY_ACTIONS_ALL);
    assert_int_equal(read.level, 3);
    assert_true(!read.revokes && read.own && read.has_invite && read.invite[31] == 'i');
    assert_int_equal(read.until_ms, 7);
    assert_int_equal(read.day_bytes, 9);
    assert_memory_equal(read.name.data, "phone", read.name.len);
    for (int i = 0; i < 2; i++) {
        assert_true(msy_decision_next_tip(&read.from, &tip));
        assert_int_equal(tip.seq, 5);
        assert_int_equal(tip.hash[0], 'a' + i);
        assert_true(msy_decision_next_label(&read.labels, &label));
        assert_int_equal(label.data[0], 'x' + i);
    }
    assert_false(msy_decision_next_tip(&read.from, &tip));
    assert_false(msy_decision_next_label(&read.labels, &label));
    assert_true(msy_decision_next_part(&read.parts, &part));
    assert_memory_equal(part.collection.data, "orders", part.collection.len);
    assert_memory_equal(part.path.data, "eu", part.path.len);
    assert_int_equal(part.actions, MSY_ACTION_READ | MSY_ACTION_WRITE);
    assert_false(msy_decision_next_part(&read.parts, &part));
    const struct element out = ELEMENT("\xc0");
    assert_true(msy_decision_read(array_of(decision, DECISION, 1, out), &read));
    assert_true(read.revokes && read.actions == 0);
    assert_true(msy_decision_read(array_of(decision, DECISION, 8, out), &read));
    assert_false(read.has_invite);
}

static void test_an_invitation(void **state)
{
    const struct element none = {NULL, 0};
    const struct element later = ELEMENT("\x03");
    struct msy_decision_invite read;
    (void)state;
    assert_true(msy_decision_read_invite(array_of(invite, INVITE, -1, none), &read));
    assert_true(read.expires_ms == 7 && read.uses == 1 && read.actions == 3 && read.own);
    assert_false(msy_decision_read_invite(array_of(invite, INVITE, 0, later), &read));
    assert_false(msy_decision_read_invite(array_of(invite, INVITE - 1, -1, none), &read));
}

static void test_what_is_no_decision(void **state)
{
    static const struct {
        int at;
        struct element element;
    } wrong[] = {
        {0, ELEMENT("\x02")},                                   /* Of a later version. */
        {1, ELEMENT("\xff")},                                   /* Negative. */
        {2, ELEMENT("\x10")},                                   /* No level. */
        {2, ELEMENT("\xcd\x01\x00")},                           /* 256 */
        {3, ELEMENT("\x92" TIP("\x05", "b") TIP("\x05", "a"))}, /* Descending, */
        {3, ELEMENT("\x92" TIP("\x05", "a") TIP("\x05", "a"))}, /* twice, */
        {3, ELEMENT("\x91" TIP("\x00", "a"))},                  /* of no change. */
        {3, ELEMENT("\x91\x92" ID "\x05")},                     /* Too short. */
        {3, ELEMENT("\xdd\xff\xff\xff\xff")},                   /* Far too many. */
        {4, ELEMENT("\x91\x93\xa0\xc4\x00\x03")},               /* Of no collection. */
        {6, ELEMENT("\x91\xa0")},                               /* A label without a name. */
        {6, ELEMENT("\xdc\x00\x11"
                    "\xa1x\xa1x\xa1x\xa1x\xa1x\xa1x\xa1x\xa1x\xa1x\xa1x\xa1x"
                    "\xa1x\xa1x\xa1x\xa1x\xa1x\xa1x")}, /* 17 of them. */
        {8, ELEMENT("\xc4\x01"
                    "i")},    /* No key. */
        {9, ELEMENT("\x02")}, /* Neither yes nor no. */
        {10, ELEMENT("\xc4\x01"
                     "n")}, /* Bytes, no text. */
    };
    const struct element none = {NULL, 0};
    struct msy_decision read;
    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        if (msy_decision_read(array_of(decision, DECISION, wrong[i].at, wrong[i].element), &read)) {
            fail_msg("element %d of case %d was taken", wrong[i].at, (int)i);
        }
    }
    assert_false(msy_decision_read(array_of(decision, DECISION - 1, -1, none), &read));
}

/* Reads a record and writes it again. */
static void assert_written_again(meshsync_bytes array, bool invitation)
{
    struct msy_alloc alloc;
    struct msy_buf again;
    struct msy_decision decided;
    struct msy_decision_invite invited;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&again, &alloc, 1024);
    if (invitation) {
        assert_true(msy_decision_read_invite(array, &invited));
        assert_int_equal(msy_decision_write_invite(&invited, &again), MESHSYNC_OK);
    } else {
        assert_true(msy_decision_read(array, &decided));
        assert_int_equal(msy_decision_write(&decided, &again), MESHSYNC_OK);
    }
    assert_int_equal(again.len, array.len);
    assert_memory_equal(again.data, array.data, array.len);
    msy_buf_fini(&again);
}

static void test_writing(void **state)
{
    const struct element none = {NULL, 0};
    const struct element known = ELEMENT("\x1f"); /* Actions of later versions are not kept. */
    const struct element out = ELEMENT("\xc0");
    (void)state;
    assert_written_again(array_of(decision, DECISION, 1, known), false);
    assert_written_again(array_of(decision, DECISION, 1, out), false);
    assert_written_again(array_of(invite, INVITE, -1, none), true);
}

/* Tips come in any order and more than once, and two fork lines have changes of one number. */
static void test_the_tips_of_a_cut(void **state)
{
    struct msy_tip tips[] = {{.seq = 9}, {.seq = 5}, {.seq = 5}, {.seq = 7}, {.seq = 9}};
    static const int order[] = {1, 2, 0, 3};
    struct msy_tip sorted[5];
    struct msy_alloc alloc;
    struct msy_buf items;
    struct msy_buf array;
    struct msy_tip tip;
    struct msy_decision read;
    struct msy_decision cut = {.revokes = true, .level = 255};
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&items, &alloc, 4096);
    msy_buf_init(&array, &alloc, 4096);
    tips[2].hash[7] = 1;
    tips[3].actor.id[15] = 1;
    memcpy(sorted, tips, sizeof sorted);
    assert_int_equal(msy_decision_tips(sorted, 5, &items, &cut.from), MESHSYNC_OK);
    assert_int_equal(msy_decision_write(&cut, &array), MESHSYNC_OK);
    assert_true(msy_decision_read(msy_buf_bytes(&array), &read));
    for (int i = 0; i < 4; i++) {
        assert_true(msy_decision_next_tip(&read.from, &tip));
        assert_memory_equal(&tip, &tips[order[i]], sizeof tip);
    }
    assert_false(msy_decision_next_tip(&read.from, &tip));
    assert_int_equal(msy_decision_tips(sorted, MSY_DECISION_TIPS_MAX + 1, &items, &cut.from),
                     MESHSYNC_E_LIMIT);
    assert_int_equal(cut.from.count, 0);
    msy_buf_fini(&array);
    msy_buf_fini(&items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_decision),          cmocka_unit_test(test_an_invitation),
        cmocka_unit_test(test_what_is_no_decision), cmocka_unit_test(test_writing),
        cmocka_unit_test(test_the_tips_of_a_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
