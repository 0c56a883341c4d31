/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the owner's side of sharing, over a socket pair. If the first byte is even, the rest
 * is a stream of messages. Otherwise it describes one commit, which is encoded correctly so that
 * its validation is reached. No request may fail a batch of the writer or damage the space. The
 * node is never started, so no request can make it contact an address.
 */
#include <sys/socket.h>
#include <unistd.h>

#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"
#include "ipc/requests.h"

enum { INPUT_BYTES_MAX = 4096, INTENTS_MAX = 8, NODE_INPUTS_MAX = 64 };

static struct {
    meshsync_node *node;
    meshsync_space *space;
    uint32_t inputs;
} fuzz;

static const char *const collections[] = {"r", "c", "s", "m"};

/* Requests change the node, so its spaces are verified and replaced now and then. */
static void prepare(void)
{
    meshsync_status status = MESHSYNC_OK;
    meshsync_space *space = NULL;
    meshsync_node *handle = place_get()->node;
    fuzz.node = msy_handle_get(handle, MSY_HANDLE_NODE, &status, NULL);
    if (fuzz.inputs++ % NODE_INPUTS_MAX != 0) {
        return;
    }
    while (meshsync_space_at(handle, 0, &space) == MESHSYNC_OK) {
        meshsync_verify_report report = {.size = sizeof report};
        kit_must(meshsync_space_verify(space, &report, NULL) == MESHSYNC_OK);
        kit_must(meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, NULL) == MESHSYNC_OK);
    }
    kit_must(meshsync_space_create(handle, "s", &space, NULL) == MESHSYNC_OK);
    for (int i = 0; i < 4; i++) {
        kit_must(meshsync_collection_create(space, collections[i],
                                            (meshsync_collection_type)(MESHSYNC_REGISTER + i),
                                            MESHSYNC_VIEW_LWW, NULL, 0, NULL) == MESHSYNC_OK);
    }
    fuzz.space = msy_handle_get(space, MSY_HANDLE_SPACE, &status, NULL);
}

static meshsync_status never_wait(struct msy_share_link *link, short events)
{
    (void)link;
    (void)events;
    return MESHSYNC_E_CANCELLED;
}

static meshsync_bytes take_part(struct kit_input *input)
{
    return kit_take(input, kit_u8(input) % 64);
}

static void send_commit(struct msy_share_link *link, struct kit_input *input)
{
    struct msy_request request;
    struct msy_buf data;
    msy_request_init(&request, &fuzz.node->alloc);
    msy_buf_init(&data, &fuzz.node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    request.meta = take_part(input);
    for (int i = 0; i < INTENTS_MAX && input->at != input->end; i++) {
        const uint8_t choice = kit_u8(input);
        struct msy_intent intent = {.type = (enum msy_intent_type)(kit_u8(input) % 10),
                                    .condition = (enum meshsync_condition_kind)((choice >> 3) % 8),
                                    .exact = (choice & 0x40) != 0};
        intent.collection =
            (choice & 4) != 0 ? take_part(input) : msy_key_name(collections[choice % 4]);
        intent.path = take_part(input);
        intent.payload = take_part(input);
        intent.context = take_part(input);
        request.checks = (choice & 0x80) != 0 ? intent.context : request.checks;
        kit_must(msy_request_add(&request, &intent) == MESHSYNC_OK);
    }
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = fuzz.space->number, .request = &request};
    kit_must(msy_share_put_event(&data, &event) == MESHSYNC_OK);
    const struct msy_share_message message = {
        .code = MSY_SHARE_BATCH, .a = 1, .data = msy_buf_bytes(&data)};
    kit_must(msy_share_send(link, &message, -1) == MESHSYNC_OK);
    msy_buf_fini(&data);
    msy_request_fini(&request);
}

/* Decodes a message as a client decodes the reply to a batch. */
static void read_answers(const struct msy_share_message *message)
{
    struct msy_replica_effect effect = {.id = 0};
    struct msy_cursor in;
    msy_cursor_init(&in, message->data);
    while (msy_share_get_answer(&in, &effect)) {
        kit_must(effect.status <= MESHSYNC_OK);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t store[MSY_SHARE_STORE_BYTES];
    struct kit_input input = {data, data + size};
    struct msy_share_session session;
    struct msy_share_link client;
    struct msy_share_message message;
    int fds[2];
    if (size == 0 || size > INPUT_BYTES_MAX) {
        return 0;
    }
    prepare();
    kit_must(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0);
    msy_share_session_init(&session, fuzz.node, store);
    msy_share_link_init(&client, &fuzz.node->alloc, never_wait);
    session.link.fd = fds[0];
    session.link.wait = never_wait;
    session.greeted = data[0] != 0;
    client.fd = fds[1];
    if (kit_u8(&input) % 2 == 0) {
        kit_must(write(client.fd, data + 1, size - 1) == (ssize_t)size - 1);
    } else {
        send_commit(&client, &input);
    }
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_share_receive(&session.link, &message) == MESHSYNC_OK) {
        read_answers(&message);
        if (message.code == MSY_SHARE_WAIT || message.code == MSY_SHARE_WAIT_SYNCED) {
            message.a = 0; /* The time to wait. */
        }
        status = msy_share_execute(&session, &message);
        kit_must(status != MESHSYNC_OK || msy_share_receive(&client, &message) == MESHSYNC_OK);
        kit_must(fuzz.node->writer.replica != NULL); /* A failed batch closes the state machine. */
    }
    msy_share_session_fini(&session);
    msy_share_link_close(&client);
    return 0;
}
