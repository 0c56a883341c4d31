/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that each effect of one state machine that concerns the other is translated into the right
 * event, and that no other effect is.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "couple/couple.h"

/* 0: the mesh machine is not told. */
static int told(enum msy_replica_effect_type type, const struct msy_replica_event *cause)
{
    const struct msy_replica_effect effect = {
        .type = type, .space = 3, .status = MESHSYNC_E_PROTOCOL, .accepted = 2, .lsn_last = 9};
    struct msy_mesh_event event;
    if (!msy_couple_to_mesh(&effect, cause, 77, &event)) {
        return 0;
    }
    assert_int_equal(event.space, 3);
    assert_int_equal(event.lsn_last, 9);
    if (event.type == MSY_MESH_RECEIVED) {
        assert_int_equal(event.id, 77);
        assert_int_equal(event.status, MESHSYNC_E_PROTOCOL);
        assert_int_equal(event.accepted_count, 2);
    }
    if (event.type == MSY_MESH_VERIFIED) {
        assert_ptr_equal(event.bytes.data, cause->bytes.data);
    }
    return (int)event.type;
}

static void the_mesh_is_told_what_was_written_and_what_is_missing(void **state)
{
    const struct msy_replica_event changes = {.type = MSY_REPLICA_CHANGES,
                                              .bytes = {(const uint8_t *)"abc", 3}};
    (void)state;
    assert_int_equal(told(MSY_REPLICA_COMMITTED, NULL), MSY_MESH_COMMITTED);
    assert_int_equal(told(MSY_REPLICA_SPACES, NULL), MSY_MESH_SPACES);
    assert_int_equal(told(MSY_REPLICA_MISSING, NULL), MSY_MESH_MISSING);
    assert_int_equal(told(MSY_REPLICA_HELD, NULL), MSY_MESH_LATER);
    assert_int_equal(told(MSY_REPLICA_RECEIVED, &changes), MSY_MESH_RECEIVED);
    assert_int_equal(told(MSY_REPLICA_VERIFIED, &changes), MSY_MESH_VERIFIED);
}

static void the_mesh_is_not_told_what_is_for_others(void **state)
{
    (void)state;
    assert_int_equal(told(MSY_REPLICA_RECEIVED, NULL), 0); /* No session waits for it. */
    assert_int_equal(told(MSY_REPLICA_VERIFIED, NULL), 0);
    assert_int_equal(told(MSY_REPLICA_DONE, NULL), 0);
    assert_int_equal(told(MSY_REPLICA_QUEUED, NULL), 0);
    assert_int_equal(told(MSY_REPLICA_ALARM, NULL), 0);
    assert_int_equal(told(MSY_REPLICA_AHEAD, NULL), 0);
}

static void the_replica_gets_changes_and_notes(void **state)
{
    (void)state;
    for (int type = MSY_MESH_DIAL; type <= MSY_MESH_MEMBER; type++) {
        const struct msy_mesh_effect effect = {.type = (enum msy_mesh_effect_type)type,
                                               .space = 4,
                                               .bytes = {(const uint8_t *)"ab", 2},
                                               .early = true};
        struct msy_replica_event event;
        bool mine = type == MSY_MESH_SUBMIT || type == MSY_MESH_REMEMBER;
        assert_int_equal(msy_couple_to_replica(&effect, &event), mine);
        if (mine) {
            assert_int_equal(event.type,
                             type == MSY_MESH_SUBMIT ? MSY_REPLICA_CHANGES : MSY_REPLICA_SAVE_PEER);
            assert_int_equal(event.early, type == MSY_MESH_SUBMIT);
            assert_int_equal(event.space, 4);
            assert_int_equal(event.bytes.len, 2);
        }
    }
}

static void the_application_is_told_of_peers(void **state)
{
    const struct msy_mesh_effect gone = {
        .type = MSY_MESH_PEER, .status = MESHSYNC_E_UNREACHABLE, .device = {5}};
    const struct msy_mesh_effect synced = {.type = MSY_MESH_SYNCED, .space = 4};
    const struct msy_mesh_effect send = {.type = MSY_MESH_SEND};
    struct msy_couple_notice notice;
    (void)state;
    assert_true(msy_couple_notice(&gone, &notice));
    assert_int_equal(notice.type, MESHSYNC_EVENT_PEER_DOWN);
    assert_int_equal(notice.device[0], 5);
    assert_string_equal(notice.message, meshsync_strerror(MESHSYNC_E_UNREACHABLE));
    assert_true(msy_couple_notice(&synced, &notice));
    assert_int_equal(notice.type, MESHSYNC_EVENT_SYNCED);
    assert_int_equal(notice.space, 4);
    assert_false(msy_couple_notice(&send, &notice));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_mesh_is_told_what_was_written_and_what_is_missing),
        cmocka_unit_test(the_mesh_is_not_told_what_is_for_others),
        cmocka_unit_test(the_replica_gets_changes_and_notes),
        cmocka_unit_test(the_application_is_told_of_peers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
