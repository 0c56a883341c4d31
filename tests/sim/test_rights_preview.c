/* SPDX-License-Identifier: Apache-2.0 */
/* Unapplied access records prove a right to redact only if they are authentic and effective, and
 * even such a sender's redactions await their erasure. */
#include "unit/api/api_kit.h"

#include <meshsync/sim.h>

#include "access/rights_preview.h"
#include "courier/view.h"

enum { FOUNDER, RECEIVER, SENDER, ADMIN, NODES };

static meshsync_error error;
static meshsync_sim *sim;
static meshsync_node *nodes[NODES];
static meshsync_space *spaces[NODES];
static uint8_t ids[NODES][32];
static struct msy_buf list;
static size_t last; /* The offset of the last change in `list`. */

static meshsync_space *own_space(uint32_t at)
{
    meshsync_space *space = NULL;
    API_OK(msy_spaces_at(api_own(nodes[at]), 0, &space, &error));
    return space;
}

/* Fills `list` with a node's log up to the LSN `end`. Returns the last LSN. */
static uint64_t read_log(uint32_t at, uint64_t end)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint64_t found = 0;
    msy_buf_reset(&list);
    API_OK(msy_node_begin_read(api_own(nodes[at]), &txn, &error));
    for (uint64_t lsn = 1; lsn <= end && msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK;
         lsn++) {
        found = lsn;
        last = list.len;
        API_OK(msy_buf_append_be32(&list, (uint32_t)record.change.len));
        API_OK(msy_buf_append(&list, record.change.data, record.change.len));
    }
    msy_node_end_read(txn);
    return found;
}

static void deliver(uint32_t to)
{
    API_OK(msy_relay_submit(own_space(to), MSY_REPLICA_CHANGES, msy_buf_bytes(&list), &error));
}

static void carry(uint32_t from, uint32_t to)
{
    (void)read_log(from, UINT64_MAX);
    deliver(to);
}

static bool list_proves(void)
{
    struct msy_store_txn *txn = NULL;
    struct msy_perms_cache cache;
    struct msy_buf evidence;
    bool may = false;
    const uint32_t number = own_space(RECEIVER)->number;
    msy_perms_cache_init(&cache, list.alloc, NULL);
    msy_buf_init(&evidence, list.alloc, UINT32_MAX);
    API_OK(msy_preview_collect(&evidence, msy_buf_bytes(&list)));
    API_OK(msy_node_begin_read(api_own(nodes[RECEIVER]), &txn, &error));
    API_OK(
        msy_preview_may_delete(&cache, txn, number, msy_buf_bytes(&evidence), ids[SENDER], &may));
    msy_node_end_read(txn);
    msy_buf_fini(&evidence);
    msy_perms_cache_fini(&cache);
    return may;
}

static bool log_proves(uint32_t at)
{
    (void)read_log(at, UINT64_MAX);
    return list_proves();
}

static void promote(uint32_t by, uint32_t at, uint32_t level)
{
    const meshsync_grant grant = {
        .size = sizeof grant, .device = ids[at], .rights = 31, .level = level};
    API_OK(meshsync_access_grant(spaces[by], &grant, &error));
}

static void revoke_device(uint32_t at)
{
    API_OK(meshsync_access_revoke(spaces[FOUNDER], ids[at], MESHSYNC_REVOKE_DEVICE, &error));
}

static int begin(void **state)
{
    (void)state;
    const meshsync_invite wish = {.size = sizeof wish, .rights = MESHSYNC_ROLE_READER};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 1;
    options.nodes_count = NODES;
    API_OK(meshsync_sim_new(&options, &sim, &error));
    for (uint32_t i = 0; i < NODES; i++) {
        API_OK(meshsync_sim_node(sim, i, &nodes[i], &error));
        API_OK(meshsync_sim_node_id(sim, i, ids[i]));
    }
    msy_buf_init(&list, &api_own(nodes[FOUNDER])->alloc, UINT32_MAX);
    spaces[FOUNDER] = api_space(nodes[FOUNDER]);
    API_OK(meshsync_invite_create(spaces[FOUNDER], &wish, ticket, &error));
    for (uint32_t i = 1; i < NODES; i++) {
        API_OK(meshsync_space_join(nodes[i], ticket, NULL, &spaces[i], &error));
        carry(i, FOUNDER);
    }
    carry(FOUNDER, RECEIVER);
    return 0;
}

static int end(void **state)
{
    (void)state;
    msy_buf_fini(&list);
    meshsync_sim_free(sim);
    return 0;
}

static void only_an_intact_grant_counts(void **state)
{
    (void)state;
    assert_false(log_proves(FOUNDER));
    promote(FOUNDER, SENDER, 2);
    assert_true(log_proves(FOUNDER));
    list.len -= last;
    memmove(list.data, list.data + last, list.len);
    assert_true(list_proves());
    for (size_t i = 0; i < list.len; i++) {
        list.data[i] ^= 1;
        assert_false(list_proves());
        list.data[i] ^= 1;
    }
}

static void a_revoked_sender_needs_a_later_grant(void **state)
{
    (void)state;
    promote(FOUNDER, ADMIN, 2);
    promote(FOUNDER, SENDER, 4);
    carry(FOUNDER, ADMIN);
    revoke_device(SENDER);
    assert_false(log_proves(FOUNDER));
    carry(FOUNDER, RECEIVER);
    assert_false(log_proves(ADMIN)); /* The earlier grant. */
    promote(ADMIN, SENDER, 3);
    assert_false(log_proves(ADMIN)); /* A concurrent one. */
    promote(FOUNDER, SENDER, 3);
    assert_true(log_proves(FOUNDER));
}

static void a_revoked_administrator_grants_nothing(void **state)
{
    (void)state;
    promote(FOUNDER, ADMIN, 2);
    carry(FOUNDER, ADMIN);
    promote(ADMIN, SENDER, 3);
    assert_true(log_proves(ADMIN));
    revoke_device(ADMIN);
    carry(FOUNDER, RECEIVER);
    assert_false(log_proves(ADMIN));
}

static bool has_caught_up(uint32_t at)
{
    meshsync_catch_up state = {.size = sizeof state};
    API_OK(meshsync_space_catch_up_get(spaces[at], &state, &error));
    return state.caught_up != 0;
}

/* Like a founder, a simulated node has never had a gap. */
static void a_transfer_that_ends_before_the_erasure_is_reported(void **state)
{
    (void)state;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "secret", NULL);
    const meshsync_erasure erasure = {sizeof erasure, "r", &path, 1, NULL, 0};
    api_put(spaces[FOUNDER], "secret", "v");
    const uint64_t written = read_log(FOUNDER, UINT64_MAX);
    API_OK(meshsync_erase(spaces[FOUNDER], &erasure, NULL, &error));
    (void)read_log(FOUNDER, written);
    deliver(RECEIVER);
    assert_false(has_caught_up(RECEIVER));
    carry(FOUNDER, RECEIVER);
    assert_true(has_caught_up(RECEIVER));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_an_intact_grant_counts, begin, end),
        cmocka_unit_test_setup_teardown(a_revoked_sender_needs_a_later_grant, begin, end),
        cmocka_unit_test_setup_teardown(a_revoked_administrator_grants_nothing, begin, end),
        cmocka_unit_test_setup_teardown(a_transfer_that_ends_before_the_erasure_is_reported, begin,
                                        end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
