/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests a faulty member whose range delete claims to have seen changes that are not among its
 * dependencies. The result must be the same whether those changes or the delete arrive first.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sim/faulty_member.h"
#include "wire/msgpack_check.h"

enum { SETTLE_MS = 60000 };

static const meshsync_sim_collection collections[] = {
    {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW}};

static meshsync_sim *begin(void)
{
    meshsync_sim *sim = NULL;
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 7;
    options.nodes_count = 4;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_begin(sim, collections, 1, &error), MESHSYNC_OK);
    for (uint32_t i = 0; i < 4; i++) {
        for (uint32_t k = 0; k < i; k++) {
            meshsync_sim_pair pair = {i, k};
            assert_int_equal(meshsync_sim_cut(sim, pair), MESHSYNC_OK);
        }
    }
    return sim;
}

/* Removes "k" with everything up to `seen`, and names no cause. */
static void forge_clear(struct forge *forge, const struct msy_tip *seen, struct forged *out)
{
    struct msy_buf payload;
    msy_buf_init(&payload, &forge->sim->alloc, FORGE_BYTES_MAX);
    assert_int_equal(msy_mp_put_array(&payload, 1), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_array(&payload, 2), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_bin(&payload, msy_bytes(seen->actor.id, sizeof seen->actor.id)),
                     MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&payload, seen->seq), MESHSYNC_OK);
    forge_op(forge, "reg", MSY_OP_CLEAR, "k", NULL, msy_buf_bytes(&payload));
    forge_finish(forge, out);
    msy_buf_fini(&payload);
}

static meshsync_status look(meshsync_sim *sim, uint32_t node)
{
    meshsync_bytes part = msy_key_name("k");
    meshsync_path path = {&part, 1};
    meshsync_entry entry;
    return meshsync_sim_get(sim, node, "reg", &path, &entry);
}

static void test_clear_of_what_was_not_built_on(void **state)
{
    static struct forge forge;
    static struct forged value;
    static struct forged clear;
    const struct forged *one = &value;
    const struct forged *two = &clear;
    const meshsync_value text = {.type = MESHSYNC_VALUE_STRING, .bytes = msy_key_name("doomed")};
    meshsync_error error = {0};
    (void)state;
    meshsync_sim *sim = begin();
    assert_int_equal(meshsync_sim_put(sim, 2, "reg", "k", &text), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_run_for(sim, 20), MESHSYNC_OK);
    forge_last_local(sim, 2, &value);
    forge_init(&forge, sim, 3);
    forge_clear(&forge, &value.tip, &clear);

    struct forge_answer answer = forge_deliver(sim, 0, &two, 1);
    assert_int_equal(answer.pending, 1);
    assert_int_equal(answer.missing, 0);
    assert_int_equal(forge_deliver(sim, 0, &one, 1).accepted, 1);
    assert_int_equal(forge_deliver(sim, 1, &one, 1).accepted, 1);
    assert_int_equal(look(sim, 1), MESHSYNC_OK);
    assert_int_equal(forge_deliver(sim, 1, &two, 1).accepted, 1);
    assert_int_equal(look(sim, 0), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(look(sim, 1), MESHSYNC_E_NOT_FOUND);

    if (meshsync_sim_settle(sim, SETTLE_MS, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
    for (uint32_t i = 0; i < 4; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        assert_int_equal(look(sim, i), MESHSYNC_E_NOT_FOUND);
        assert_int_equal(meshsync_sim_verify(sim, i, &report, &error), MESHSYNC_OK);
    }
    forge_fini(&forge);
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_clear_of_what_was_not_built_on)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
