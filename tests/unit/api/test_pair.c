/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that two nodes in one process connect by a ticket and replicate each other's commits. */
#include "unit/api/api_kit.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "node/node.h"

struct pair {
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
};

/* The first node founds, listens and invites; the second joins. */
static void pair_open(struct pair *pair)
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    for (int i = 0; i < 2; i++) {
        api_folder(pair->folders[i]);
        pair->nodes[i] = api_open(pair->folders[i]);
        API_OK(meshsync_node_start(pair->nodes[i], &error));
    }
    pair->spaces[0] = api_space(pair->nodes[0]);
    API_OK(meshsync_node_listen(pair->nodes[0], "127.0.0.1:0", pair->address, &error));
    API_OK(meshsync_space_invite(pair->spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(pair->nodes[1], ticket, NULL, &pair->spaces[1], &error));
}

static void pair_close(struct pair *pair)
{
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(pair->nodes[i]), MESHSYNC_OK);
        api_remove(pair->folders[i]);
    }
}

static meshsync_token pair_put(meshsync_space *space, const char *key, const char *value)
{
    meshsync_error error = {0};
    meshsync_token token;
    meshsync_value text = meshsync_value_string(value);
    API_OK(meshsync_put(space, "r", meshsync_bytes_of(key), &text, &token, &error));
    return token;
}

static void pair_same(struct pair *pair)
{
    meshsync_error error = {0};
    meshsync_digest digests[2];
    for (int i = 0; i < 2; i++) {
        meshsync_token token;
        API_OK(meshsync_space_version(pair->spaces[i], &token, &error));
        API_OK(meshsync_wait(pair->spaces[1 - i], &token, 0, API_WAIT_MS, &error));
    }
    for (int i = 0; i < 2; i++) {
        memset(&digests[i], 0, sizeof digests[i]);
        digests[i].size = sizeof digests[i];
        API_OK(meshsync_space_digest(pair->spaces[i], &digests[i], &error));
    }
    assert_int_equal(digests[0].changes, digests[1].changes);
    assert_memory_equal(digests[0].digest, digests[1].digest, MESHSYNC_DIGEST_BYTES);
}

static void test_both_ways(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    char text[64];
    (void)state;
    pair_open(&pair);
    meshsync_token token = pair_put(pair.spaces[0], "from", "zero");
    API_OK(meshsync_wait(pair.spaces[1], &token, 0, API_WAIT_MS, &error));
    api_get(pair.spaces[1], "from", text);
    assert_string_equal(text, "zero");
    token = pair_put(pair.spaces[1], "back", "one");
    API_OK(meshsync_wait(pair.spaces[0], &token, 0, API_WAIT_MS, &error));
    api_get(pair.spaces[0], "back", text);
    assert_string_equal(text, "one");
    pair_same(&pair);
    meshsync_space_info info = {.size = sizeof info};
    API_OK(meshsync_space_get_info(pair.spaces[0], &info, &error));
    assert_int_equal(info.members, 2);
    assert_int_equal(info.joined, 1);
    assert_string_equal(info.name, "s");
    pair_close(&pair);
}

static void test_many(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    char key[32];
    char text[64];
    (void)state;
    pair_open(&pair);
    pair_same(&pair); /* The second has the collections then. */
    for (int i = 0; i < 40; i++) {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(pair.spaces[i % 2], &txn, &error));
        for (int k = 0; k < 50; k++) {
            (void)snprintf(key, sizeof key, "%d-%d", i, k);
            api_put_in(txn, key, "v");
        }
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
    pair_same(&pair);
    api_get(pair.spaces[1], "38-49", text);
    assert_string_equal(text, "v");
    pair_close(&pair);
}

static void commit_said(void *user, meshsync_status status, const meshsync_token *token,
                        const meshsync_error *error)
{
    uv_sem_t *said = user;
    assert_int_equal(status, MESHSYNC_OK);
    assert_null(error);
    assert_true(token->len > 0);
    uv_sem_post(said);
}

static void test_acknowledged_by_a_peer(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    meshsync_commit_options one = {.size = sizeof one, .ack = 1, .timeout_ms = API_WAIT_MS};
    meshsync_commit_options two = {.size = sizeof two, .ack = 2, .timeout_ms = 50};
    meshsync_token token;
    meshsync_txn *txn = NULL;
    uv_sem_t said;
    char text[64];
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_txn_begin(pair.spaces[0], &txn, &error));
    api_put_in(txn, "one", "held");
    API_OK(meshsync_txn_commit(txn, &one, &token, &error));
    api_get(pair.spaces[1], "one", text);
    assert_string_equal(text, "held");
    API_OK(meshsync_wait(pair.spaces[0], &token, 1, API_WAIT_MS, &error));
    API_OK(meshsync_wait(pair.spaces[0], NULL, 1, API_WAIT_MS, &error));

    API_OK(meshsync_txn_begin(pair.spaces[0], &txn, &error));
    api_put_in(txn, "two", "asked too much");
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_txn_commit(txn, &two, &token, &error));
    assert_true(token.len > 0); /* It is durable here, and its token good. */
    API_OK(meshsync_wait(pair.spaces[1], &token, 0, API_WAIT_MS, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait(pair.spaces[0], &token, 2, 10, &error));

    assert_int_equal(uv_sem_init(&said, 0), 0);
    for (int i = 0; i < 100; i++) {
        API_OK(meshsync_txn_begin(pair.spaces[0], &txn, &error));
        api_put_in(txn, "async", "held");
        API_OK(meshsync_txn_commit_async(txn, &one, commit_said, &said, &error));
    }
    for (int i = 0; i < 100; i++) {
        uv_sem_wait(&said);
    }
    uv_sem_destroy(&said);
    pair_close(&pair);
}

static void test_peers_are_shown(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    meshsync_queue *queue = NULL;
    meshsync_peer_info info = {.size = sizeof info};
    meshsync_event event;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_wait(pair.spaces[0], NULL, 1, API_WAIT_MS, &error));
    API_OK(meshsync_queue_open(pair.nodes[1], NULL, NULL, &queue, &error));
    API_OK(meshsync_node_id(pair.nodes[0], id));
    API_OK(meshsync_peer_at(pair.nodes[1], 0, &info));
    assert_memory_equal(info.id, id, sizeof id);
    assert_string_equal(info.address, pair.address);
    assert_int_equal(info.outbound, 1);
    assert_true(info.state >= MESHSYNC_PEER_SYNCING);
    meshsync_stats stats = {.size = sizeof stats};
    API_OK(meshsync_node_stats(pair.nodes[1], &stats));
    assert_int_equal(stats.sessions, 1);
    assert_true(stats.bytes_in > 0 && stats.bytes_out > 0 && stats.changes_in > 0);
    uint64_t changes = stats.changes_local + stats.changes_in;
    API_OK(meshsync_node_stats(pair.nodes[1], &stats));
    assert_true(changes <= stats.lsn); /* Each is counted by one machine only. */

    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_peer_remove(pair.nodes[1], "127.0.0.1:1", &error));
    API_OK(meshsync_peer_remove(pair.nodes[1], pair.address, &error));
    do {
        API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    } while (event.type != MESHSYNC_EVENT_PEER_DOWN);
    assert_memory_equal(event.device, id, sizeof id);
    meshsync_queue_close(queue);
    pair_close(&pair);
}

/* Whoever reads a lag of 0 after a commit may switch this node off. */
static void test_no_lag_is_no_guess(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    meshsync_token token;
    const meshsync_value value = meshsync_value_string("value");
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_wait(pair.spaces[0], NULL, 1, API_WAIT_MS, &error));
    for (int i = 0; i < 50; i++) {
        meshsync_peer_info info = {.size = sizeof info};
        API_OK(meshsync_put(pair.spaces[0], "r", meshsync_bytes_of("lag"), &value, &token, &error));
        API_OK(meshsync_peer_at(pair.nodes[0], 0, &info));
        if (info.lag_changes == 0) {
            API_OK(meshsync_wait(pair.spaces[1], &token, 0, 0, &error));
        }
        API_OK(meshsync_wait(pair.spaces[0], &token, 1, API_WAIT_MS, &error));
    }
    pair_close(&pair);
}

/* However short a session was: the next one begins with what is new, over a restart too. */
static void test_what_both_had_is_written_down(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    meshsync_token token;
    struct msy_store_stats stats;
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_wait(pair.spaces[1], NULL, 1, API_WAIT_MS, &error));
    pair_same(&pair);
    API_OK(meshsync_space_version(pair.spaces[1], &token, &error));
    API_OK(meshsync_wait(pair.spaces[1], &token, 1, API_WAIT_MS, &error));
    /* That the peer has the newest change is known before that it has all. */
    meshsync_peer_info info = {.size = sizeof info, .lag_changes = 1};
    for (int i = 0; i < API_WAIT_MS && info.lag_changes != 0; i++) {
        API_OK(meshsync_peer_at(pair.nodes[1], 0, &info));
        (void)usleep(1000);
    }
    assert_int_equal(info.lag_changes, 0);
    assert_int_equal(meshsync_node_close(pair.nodes[1]), MESHSYNC_OK);
    pair.nodes[1] = api_open(pair.folders[1]);
    assert_int_equal(msy_store_get_stats(api_own(pair.nodes[1])->store, &stats), MESHSYNC_OK);
    assert_int_equal(stats.entries[MSY_TABLE_PEERS], 1);
    pair_close(&pair);
}

/* What node 1 knows of the node with that id; E_END: nothing. */
static meshsync_status member_of(const struct pair *pair, const uint8_t id[MESHSYNC_NODE_ID_BYTES],
                                 meshsync_member_info *info)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        *info = (meshsync_member_info){.size = sizeof *info};
        status = meshsync_member_at(pair->nodes[1], i, info);
        if (status == MESHSYNC_OK && memcmp(info->id, id, MESHSYNC_NODE_ID_BYTES) == 0) {
            break;
        }
    }
    return status;
}

/* Who joins waits once, and then finds the collections. */
static void test_the_first_data_can_be_waited_for(void **state)
{
    meshsync_error error = {0};
    char folders[2][API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    (void)state;
    for (int i = 0; i < 2; i++) {
        api_folder(folders[i]);
        nodes[i] = api_open(folders[i]);
    }
    spaces[0] = api_space(nodes[0]);
    API_OK(meshsync_space_wait_synced(spaces[0], 0, &error)); /* It was created here. */
    API_OK(meshsync_node_start(nodes[0], &error));
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
    API_FAILS(MESHSYNC_E_UNREACHABLE, meshsync_space_wait_synced(spaces[1], 0, &error));
    API_OK(meshsync_node_start(nodes[1], &error));
    API_OK(meshsync_space_wait_synced(spaces[1], API_WAIT_MS, &error));
    api_put(spaces[1], "k", "v");
    API_OK(meshsync_node_close(nodes[0]));
    API_OK(meshsync_node_close(nodes[1]));
    nodes[1] = api_open(folders[1]); /* And never again, also without a network. */
    API_OK(meshsync_space_find(nodes[1], "s", &spaces[1], &error));
    API_OK(meshsync_space_wait_synced(spaces[1], 0, &error));
    API_OK(meshsync_node_close(nodes[1]));
    api_remove(folders[0]);
    api_remove(folders[1]);
}

static void expect_reached(meshsync_queue *queue, uint64_t number, meshsync_status status)
{
    meshsync_error error = {0};
    meshsync_event event = {.type = 0};
    while (event.type != MESHSYNC_EVENT_REACHED) { /* Others tell of peers. */
        API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    }
    assert_int_equal(event.lsn, number);
    assert_int_equal(event.value.integer, status);
    assert_int_equal(event.value.bytes.len > 0, status != MESHSYNC_OK);
}

/* A loop can wait for versions, too: until they come, and until peers have them. */
static void test_versions_are_reached(void **state)
{
    enum { COMES = 1, HELD = 2, LATE = 3, NEVER = 4 };
    struct pair pair;
    meshsync_error error = {0};
    meshsync_queue *queues[2];
    meshsync_token token;
    const meshsync_value value = meshsync_value_int(1);
    (void)state;
    pair_open(&pair);
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_queue_open(pair.nodes[i], NULL, NULL, &queues[i], &error));
    }
    API_OK(meshsync_space_wait_synced(pair.spaces[1], API_WAIT_MS, &error));
    for (int i = 0; i < 20; i++) {
        API_OK(meshsync_put(pair.spaces[0], "r", meshsync_bytes_of("k"), &value, &token, &error));
        API_OK(
            meshsync_wait_queued(pair.spaces[1], &token, 0, API_WAIT_MS, queues[1], COMES, &error));
        API_OK(meshsync_wait_queued(pair.spaces[0], NULL, 1, API_WAIT_MS, queues[0], HELD, &error));
        expect_reached(queues[1], COMES, MESHSYNC_OK);
        expect_reached(queues[0], HELD, MESHSYNC_OK);
    }
    API_OK(meshsync_wait_queued(pair.spaces[0], &token, 5, 1, queues[0], LATE, &error));
    expect_reached(queues[0], LATE, MESHSYNC_E_TIMEOUT);
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_wait_queued(pair.spaces[0], &token, 5, 1, queues[1], NEVER, &error));
    token.bytes[0] = 99;
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_wait_queued(pair.spaces[0], &token, 5, 1, queues[0], NEVER, &error));
    /* What still waits ends with its queue, or with the node. */
    for (int i = 0; i < 2; i++) {
        API_OK(
            meshsync_wait_queued(pair.spaces[i], NULL, 5, API_WAIT_MS, queues[i], NEVER, &error));
    }
    meshsync_queue_close(queues[0]);
    pair_close(&pair);
}

struct asked {
    meshsync_space *space;
    const uint8_t *peer;
    uv_sem_t done;
};

/* Called on the thread of the network, where only the answer at once is allowed. */
static void asked_in_callback(void *user, meshsync_status status, const meshsync_token *token,
                              const meshsync_error *failure)
{
    struct asked *asked = user;
    meshsync_error error = {0};
    assert_int_equal(status, MESHSYNC_OK);
    assert_null(failure);
    API_OK(meshsync_wait_peer(asked->space, token, asked->peer, 0, &error));
    API_OK(meshsync_wait(asked->space, token, 1, 0, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait(asked->space, token, 2, 0, &error));
    API_FAILS(MESHSYNC_E_IN_CALLBACK,
              meshsync_wait_peer(asked->space, token, asked->peer, 10, &error));
    uv_sem_post(&asked->done);
}

static void test_a_wait_follows_a_key_rotation(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    uint8_t old[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    pair_open(&pair);
    pair_same(&pair);
    API_OK(meshsync_node_id(pair.nodes[1], old));
    API_OK(meshsync_node_close(pair.nodes[1]));
    const meshsync_options options = api_options(pair.folders[1]);
    API_OK(meshsync_key_rotate(&options, MESHSYNC_ROTATE_IF_SAFE, &error));
    pair.nodes[1] = api_open(pair.folders[1]);
    API_OK(meshsync_node_start(pair.nodes[1], &error));
    API_OK(meshsync_peer_add(pair.nodes[1], pair.address, &error));
    const meshsync_token token = pair_put(pair.spaces[0], "k", "v");
    API_OK(meshsync_wait_peer(pair.spaces[0], &token, old, API_WAIT_MS, &error));
    pair_close(&pair);
}

/* One particular peer: in a call, as an event, and at once. */
static void test_one_peer_is_asked(void **state)
{
    enum { HELD = 1, OTHER = 2, NEVER = 3 };
    struct pair pair;
    meshsync_error error = {0};
    meshsync_queue *queue = NULL;
    meshsync_txn *txn = NULL;
    meshsync_commit_options one = {.size = sizeof one, .ack = 1, .timeout_ms = API_WAIT_MS};
    uint8_t ids[2][MESHSYNC_NODE_ID_BYTES];
    uint8_t other[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_node_id(pair.nodes[0], ids[0]));
    API_OK(meshsync_node_id(pair.nodes[1], ids[1]));
    memcpy(other, ids[1], sizeof other);
    other[31] ^= 1;
    API_OK(meshsync_queue_open(pair.nodes[0], NULL, NULL, &queue, &error));
    meshsync_token token = pair_put(pair.spaces[0], "k", "v");
    API_OK(meshsync_wait_peer_queued(pair.spaces[0], &token, ids[1], API_WAIT_MS, queue, HELD,
                                     &error));
    expect_reached(queue, HELD, MESHSYNC_OK);
    API_OK(meshsync_wait_peer(pair.spaces[0], &token, ids[1], 0, &error));
    API_OK(meshsync_wait_peer(pair.spaces[0], &token, ids[0], 0, &error)); /* It is here, too. */
    /* Somebody has it, and the one that is asked about does not. */
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait_peer(pair.spaces[0], &token, other, 0, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait_peer(pair.spaces[0], &token, other, 10, &error));
    API_OK(meshsync_wait_peer_queued(pair.spaces[0], &token, other, 1, queue, OTHER, &error));
    expect_reached(queue, OTHER, MESHSYNC_E_TIMEOUT);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_wait_peer(pair.spaces[0], &token, NULL, 0, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_wait_peer_queued(pair.spaces[0], &token, NULL, 0, queue, NEVER, &error));

    struct asked asked = {.space = pair.spaces[0], .peer = ids[1]};
    assert_int_equal(uv_sem_init(&asked.done, 0), 0);
    API_OK(meshsync_txn_begin(pair.spaces[0], &txn, &error));
    api_put_in(txn, "k", "w");
    API_OK(meshsync_txn_commit_async(txn, &one, asked_in_callback, &asked, &error));
    uv_sem_wait(&asked.done);
    uv_sem_destroy(&asked.done);

    /* What a peer said stays true while it is away. */
    API_OK(meshsync_node_close(pair.nodes[1]));
    pair.nodes[1] = NULL;
    API_OK(meshsync_wait_peer(pair.spaces[0], &token, ids[1], API_WAIT_MS, &error));
    token = pair_put(pair.spaces[0], "k", "alone");
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait_peer(pair.spaces[0], &token, ids[1], 0, &error));
    pair_close(&pair);
}

static void test_members_are_shown(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    meshsync_queue *queue = NULL;
    meshsync_member_info info;
    meshsync_event event;
    uint8_t ids[2][MESHSYNC_NODE_ID_BYTES];
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_queue_open(pair.nodes[1], NULL, NULL, &queue, &error));
    API_OK(meshsync_node_id(pair.nodes[0], ids[0]));
    API_OK(meshsync_node_id(pair.nodes[1], ids[1]));
    API_OK(meshsync_wait(pair.spaces[0], NULL, 1, API_WAIT_MS, &error));
    API_OK(member_of(&pair, ids[1], &info));
    assert_int_equal(info.self, 1);
    while (member_of(&pair, ids[0], &info) == MESHSYNC_E_END) {
        /* It was let in, and is met in a moment. */
        meshsync_status status = meshsync_queue_next(queue, 10, &event, &error);
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_TIMEOUT);
    }
    assert_int_equal(info.state, MESHSYNC_MEMBER_ALIVE);
    assert_int_equal(info.in_session, 1);
    assert_string_equal(info.addresses, pair.address);
    API_OK(meshsync_node_close(pair.nodes[0]));
    pair.nodes[0] = NULL;
    do {
        API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    } while (event.type != MESHSYNC_EVENT_MEMBER ||
             strncmp((const char *)event.value.bytes.data, "left", event.value.bytes.len) != 0);
    assert_memory_equal(event.device, ids[0], sizeof ids[0]);
    API_OK(member_of(&pair, ids[0], &info));
    assert_int_equal(info.state, MESHSYNC_MEMBER_LEFT);
    assert_string_equal(info.reason, "it announced its shutdown");
    meshsync_queue_close(queue);
    pair_close(&pair);
}

static void test_a_restart_finds_its_mesh(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_wait(pair.spaces[0], NULL, 1, API_WAIT_MS, &error));
    API_OK(meshsync_node_close(pair.nodes[1]));
    meshsync_token token = pair_put(pair.spaces[0], "meanwhile", "written");
    pair.nodes[1] = api_open(pair.folders[1]);
    API_OK(meshsync_space_find(pair.nodes[1], "s", &pair.spaces[1], &error));
    API_OK(meshsync_node_start(pair.nodes[1], &error)); /* Nobody told it an address. */
    API_OK(meshsync_wait(pair.spaces[1], &token, 0, API_WAIT_MS, &error));
    pair_same(&pair);
    pair_close(&pair);
}

static void test_a_socket_of_the_file_system(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    char bound[MESHSYNC_ADDRESS_BYTES_MAX];
    (void)state;
    pair_open(&pair);
    (void)snprintf(address, sizeof address, "unix:%.200s/socket", pair.folders[0]);
    API_OK(meshsync_wait(pair.spaces[0], NULL, 1, API_WAIT_MS, &error));
    API_OK(meshsync_peer_remove(pair.nodes[1], pair.address, &error));
    API_OK(meshsync_node_listen(pair.nodes[0], address, bound, &error));
    assert_string_equal(bound, address);
    API_OK(meshsync_peer_add(pair.nodes[1], address, &error));
    meshsync_token token = pair_put(pair.spaces[0], "by", "file");
    API_OK(meshsync_wait(pair.spaces[1], &token, 0, API_WAIT_MS, &error));
    pair_close(&pair);
}

/* Two nodes on one loop of the caller's, and nothing but that loop. */
struct looped {
    uv_loop_t loop;
    meshsync_space *spaces[2];
    meshsync_node *nodes[2];
    meshsync_token token;
    int events;
    int closed;
    uv_timer_t patience;
};

static void looped_closed(void *user)
{
    ((struct looped *)user)->closed += 1;
}

static void looped_event(void *user, meshsync_node *node, const meshsync_event *event)
{
    struct looped *looped = user;
    meshsync_error error = {0};
    meshsync_value value = meshsync_value_int(1);
    if (event->type == MESHSYNC_EVENT_END) {
        return;
    }
    looped->events += 1;
    /* What blocks is refused here. */
    API_FAILS(MESHSYNC_E_IN_CALLBACK,
              meshsync_put(looped->spaces[1], "r", meshsync_bytes_of("k"), &value, NULL, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_E_IN_CALLBACK);
    if (event->type == MESHSYNC_EVENT_PUT) {
        for (int i = 0; i < 2; i++) {
            assert_int_equal(meshsync_node_close_async(looped->nodes[i], looped_closed, looped),
                             MESHSYNC_OK);
        }
        uv_close((uv_handle_t *)&looped->patience, NULL);
    }
}

static void looped_lost_patience(uv_timer_t *timer)
{
    (void)timer;
    fail_msg("nothing came");
}

static void test_two_on_a_callers_loop(void **state)
{
    static struct looped looped;
    meshsync_error error = {0};
    char folders[2][API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_watch *watch = NULL;
    (void)state;
    memset(&looped, 0, sizeof looped);
    assert_int_equal(uv_loop_init(&looped.loop), 0);
    assert_int_equal(uv_timer_init(&looped.loop, &looped.patience), 0);
    assert_int_equal(uv_timer_start(&looped.patience, looped_lost_patience, API_WAIT_MS, 0), 0);
    for (int i = 0; i < 2; i++) {
        api_folder(folders[i]);
        looped.nodes[i] = api_open(folders[i]);
        API_OK(meshsync_node_start_on_loop(looped.nodes[i], &looped.loop, &error));
    }
    /* Outside of callbacks the loop's thread may write and wait for the disk, not for peers. */
    looped.spaces[0] = api_space(looped.nodes[0]);
    API_OK(meshsync_node_listen(looped.nodes[0], "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(looped.spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(looped.nodes[1], ticket, "here", &looped.spaces[1], &error));
    API_FAILS(MESHSYNC_E_IN_CALLBACK, meshsync_wait(looped.spaces[0], NULL, 1, 10, &error));
    api_put(looped.spaces[0], "k", "v");
    API_OK(meshsync_watch_start(looped.spaces[1], NULL, looped_event, &looped, &watch, &error));
    assert_int_equal(uv_run(&looped.loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(looped.closed, 2);
    assert_true(looped.events > 0);
    assert_int_equal(uv_loop_close(&looped.loop), 0);
    api_remove(folders[0]);
    api_remove(folders[1]);
}

/* Two nodes that one thread turns by descriptor and time-out, as any foreign loop would. */
static void test_two_on_a_foreign_loop(void **state)
{
    meshsync_error error = {0};
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    char folders[2][API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char text[64] = "";
    (void)state;
    for (int i = 0; i < 2; i++) {
        api_folder(folders[i]);
        nodes[i] = api_open(folders[i]);
        API_OK(meshsync_node_start_external(nodes[i], &error));
    }
    spaces[0] = api_space(nodes[0]);
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
    api_put(spaces[0], "k", "came");
    while (strcmp(text, "came") != 0) {
        struct pollfd polled[2];
        int timeout_ms = API_WAIT_MS;
        for (int i = 0; i < 2; i++) {
            int own_ms = meshsync_node_timeout_ms(nodes[i]);
            polled[i] = (struct pollfd){.fd = meshsync_node_fd(nodes[i]), .events = POLLIN};
            timeout_ms = own_ms >= 0 && own_ms < timeout_ms ? own_ms : timeout_ms;
        }
        /* Should a watcher not be where poll() sees it, the wait would run into the patience. */
        assert_true(poll(polled, 2, timeout_ms) > 0 || timeout_ms < API_WAIT_MS);
        API_OK(meshsync_node_process(nodes[0]));
        API_OK(meshsync_node_process(nodes[1]));
        api_get(spaces[1], "k", text);
    }
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

/* What a failed store transaction does to the network: all sessions end, and begin anew. */
static void test_beginning_anew(void **state)
{
    struct pair pair;
    meshsync_error error = {0};
    (void)state;
    pair_open(&pair);
    API_OK(meshsync_wait(pair.spaces[0], NULL, 1, API_WAIT_MS, &error));
    for (int i = 0; i < 10; i++) {
        meshsync_commit_options held = {.size = sizeof held, .ack = 1, .timeout_ms = API_WAIT_MS};
        meshsync_txn *txn = NULL;
        msy_network_restart(api_own(pair.nodes[i % 2])->network);
        API_OK(meshsync_txn_begin(pair.spaces[i % 2], &txn, &error));
        api_put_in(txn, "k", "v");
        API_OK(meshsync_txn_commit(txn, &held, NULL, &error));
    }
    pair_same(&pair);
    pair_close(&pair);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_ways),
        cmocka_unit_test(test_many),
        cmocka_unit_test(test_acknowledged_by_a_peer),
        cmocka_unit_test(test_peers_are_shown),
        cmocka_unit_test(test_no_lag_is_no_guess),
        cmocka_unit_test(test_what_both_had_is_written_down),
        cmocka_unit_test(test_the_first_data_can_be_waited_for),
        cmocka_unit_test(test_versions_are_reached),
        cmocka_unit_test(test_one_peer_is_asked),
        cmocka_unit_test(test_a_wait_follows_a_key_rotation),
        cmocka_unit_test(test_members_are_shown),
        cmocka_unit_test(test_a_restart_finds_its_mesh),
        cmocka_unit_test(test_a_socket_of_the_file_system),
        cmocka_unit_test(test_two_on_a_callers_loop),
        cmocka_unit_test(test_two_on_a_foreign_loop),
        cmocka_unit_test(test_beginning_anew),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
