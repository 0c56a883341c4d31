/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a peer without a required feature is refused and named, whichever side dials, and that
 * it syncs once it is upgraded. tests/compat/older_peers.py does the same with real releases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "presence/outdated_peers.h"
#include "unit/mesh/rig.h"

static struct rig rig;

static uint32_t outdated_at(uint32_t node)
{
    struct msy_outdated outdated;
    msy_mesh_outdated(rig.nodes[node].mesh, rig.nodes[node].space, &outdated);
    return outdated.count;
}

/* Node 1 is a member, and restarts without the feature bits. */
static void open_with_old(uint64_t lacks)
{
    rig_open(&rig, 2);
    rig_found(&rig);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, 5000));
    rig.nodes[1].lacks = lacks;
    rig_restart(&rig, 1);
    rig_restart(&rig, 0);
    rig_put(&rig, 0, "new", "value");
    rig_put(&rig, 1, "old", "value");
}

static void exactly_the_required_features_are_needed(void **state)
{
    /* The bits that every node of release 0.5 announces, and tests in its peers. */
    static const uint32_t required[] = {0, 4, 7, 8, 9, 10, 12, 13, 14, 15, 16, 18, 19, 21, 22, 24};
    uint64_t mask = 0;
    (void)state;
    for (size_t i = 0; i < sizeof required / sizeof *required; i++) {
        mask |= UINT64_C(1) << required[i];
    }
    for (uint32_t bit = 0; bit < 32; bit++) {
        const bool refused = (mask >> bit & 1) != 0;
        open_with_old(UINT64_C(1) << bit);
        rig_dial(&rig, 1, 0);
        rig_run(&rig, 2000);
        assert_int_equal(outdated_at(0), refused);
        assert_int_equal(rig_lives(&rig, 0, "old"), !refused);
        assert_int_equal(rig_lives(&rig, 1, "new"), !refused);
        rig_close(&rig);
    }
}

static void an_old_peer_is_named_until_it_is_upgraded(void **state)
{
    (void)state;
    for (uint32_t dialler = 0; dialler < 2; dialler++) {
        meshsync_peer_info info = {.size = sizeof info};
        open_with_old(MSY_FEATURES_REQUIRED);
        const uint32_t came = rig.nodes[0].came;
        const uint32_t dialled = rig.nodes[dialler].dialled;
        rig_dial(&rig, dialler, 1 - dialler);
        rig_run(&rig, 60000); /* The rig's longest backoff is between 1 s and 2 s. */
        assert_in_range(rig.nodes[dialler].dialled - dialled, 30, 62);
        assert_int_equal(rig.nodes[0].came, came);
        assert_int_equal(rig.nodes[1].went_status, MESHSYNC_E_UNSUPPORTED);
        assert_int_equal(outdated_at(0), 1);
        assert_int_equal(msy_mesh_peer_at(rig.nodes[0].mesh, 0, &info), MESHSYNC_OK);
        assert_memory_equal(info.id, msy_identity_public(rig.nodes[1].identity), sizeof info.id);
        assert_int_equal(info.last_error, MESHSYNC_E_UNSUPPORTED);
        assert_int_equal(info.last_error_reason, MESHSYNC_REASON_PEER_TOO_OLD);
        assert_int_equal(info.outbound, dialler == 0);
        assert_string_equal(info.last_error_text, MSY_OUTDATED_MESSAGE);
        assert_int_equal(msy_mesh_peer_at(rig.nodes[0].mesh, 1, &info), MESHSYNC_E_END);
        rig.nodes[1].lacks = 0;
        rig_restart(&rig, 1);
        rig_dial(&rig, 1, 0);
        assert_true(rig_settle(&rig, 5000));
        assert_true(rig_same(&rig, 0, 1) && rig_lives(&rig, 0, "old"));
        assert_int_equal(outdated_at(0), 0);
        rig_close(&rig);
    }
}

static void an_old_stranger_is_no_member_and_is_dropped_in_time(void **state)
{
    meshsync_peer_info info = {.size = sizeof info};
    (void)state;
    rig_open(&rig, 2);
    rig_found(&rig);
    rig.nodes[1].lacks = MSY_FEATURES_REQUIRED;
    rig_restart(&rig, 1);
    rig_dial(&rig, 1, 0);
    rig_run(&rig, 2000);
    rig_restart(&rig, 1); /* It no longer knows the address. */
    rig_run(&rig, 1000);
    assert_int_equal(outdated_at(0), 0);
    assert_int_equal(msy_mesh_peer_at(rig.nodes[0].mesh, 0, &info), MESHSYNC_OK);
    rig_run(&rig, MSY_OUTDATED_KEPT_MS);
    assert_int_equal(msy_mesh_peer_at(rig.nodes[0].mesh, 0, &info), MESHSYNC_E_END);
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exactly_the_required_features_are_needed),
        cmocka_unit_test(an_old_peer_is_named_until_it_is_upgraded),
        cmocka_unit_test(an_old_stranger_is_no_member_and_is_dropped_in_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
