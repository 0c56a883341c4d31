/* SPDX-License-Identifier: Apache-2.0 */
/* A real relay stores, orders, limits and protects what its clients send. */
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "relay/partial.h"
#include "relay/server.h"
#include "unit/relay/mailbox_kit.h"

#define SAME assert_int_equal

static meshsync_error error;
static struct post *post;
static struct msy_mailbox *admin, *member, *guest;
static const struct msy_mailbox_position start;

static int set_up(void **state)
{
    (void)state;
    post = post_open(64 * POST_MIB);
    admin = post_client(post, 0);
    member = post_client(post, 1);
    guest = post_client(post, 2);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    post_close(post);
    return 0;
}

static uint64_t role_of(struct msy_mailbox *client)
{
    API_OK(msy_mailbox_refresh(client, &error));
    return msy_mailbox_state(client)->role;
}

/* Leaves the client with a wait that the relay has no reason to answer. */
static void park(struct msy_mailbox *client, const struct msy_mailbox_position *at)
{
    (void)role_of(client);
    (void)msy_mailbox_wait(client, at, 0, NULL);
    SAME(msy_mailbox_wait(client, at, 0, NULL), MESHSYNC_E_TIMEOUT);
}

/* Executes a request from any device, address and time. */
static meshsync_status execute(struct msy_relay_call call)
{
    struct msy_relay *relay = atomic_load(&api_own(post->node)->relay);
    call.storage = &relay->storage;
    call.data = &relay->data;
    call.request.id = post->ticket.at.id;
    msy_relay_enter(relay);
    msy_relay_serve(&call);
    API_OK(msy_relay_leave(relay, &error));
    return call.reply.status;
}

static void test_envelopes_of_any_size(void **state)
{
    const size_t sizes[] = {1, 65536, 65537, POST_MIB, POST_MIB + 1, 7 * POST_MIB};
    struct msy_mailbox_position at = start;
    uint64_t sum = 0;
    (void)state;
    for (size_t i = 0; i < 6; i++) {
        SAME(post_put(member, sizes[i], 0), MESHSYNC_OK);
        SAME(post_read(admin, &at), sizes[i]);
    }
    SAME(post_put(member, 0, 0), MESHSYNC_E_INVALID);
    for (size_t size = 60000; size < 60020; sum += size++) { /* More than one page. */
        SAME(post_put(member, size, 0), MESHSYNC_OK);
    }
    SAME(post_read(admin, &at), sum);

    struct msy_mailbox_page page;
    struct msy_mailbox_item item = {.size = 0};
    API_OK(msy_mailbox_read(member, start, &page, &error));
    while (item.size < POST_MIB) {
        assert_true(msy_mailbox_page_next(&page, &item));
    }
    API_FAILS(MESHSYNC_E_CONFLICT, msy_mailbox_drop(admin, at.seq + 2, &error));
    API_OK(msy_mailbox_drop(admin, at.seq + 1, &error));
    API_FAILS(MESHSYNC_E_FORGOTTEN, msy_mailbox_read_range(member, &item, 0, &sum, 1, &error));
    API_OK(msy_mailbox_read(member, item.at, &page, &error));
    assert_true(page.skipped && !page.reset);
    SAME(post_read(admin, &at) + post_info(post).stored_bytes + post_file_bytes(post), 0);
}

/* Pauses an upload, lets the administrator connect much later, and returns what remains of it. */
static uint64_t pause_upload(uint64_t id, meshsync_bytes bytes, uint64_t drop_before)
{
    const struct msy_mailbox_device list[] = {post_entry(post, 0, MSY_MAILBOX_ADMIN),
                                              post_entry(post, 1, MSY_MAILBOX_LISTED)};
    struct msy_buf uploads;
    uint64_t arriving = 0;
    msy_mailbox_put_begin(member, 0);
    msy_mailbox_put_seek(member, id, 0);
    API_OK(msy_mailbox_put_write(member, bytes, &error));
    API_OK(msy_mailbox_put_pause(member, &error));
    API_OK(msy_mailbox_drop(admin, drop_before, &error));
    API_OK(execute((struct msy_relay_call){
        .request = {.op = MSY_ALLOW_REPLACE, .data = msy_bytes(list, sizeof list)},
        .device = list[0].key,
        .unix_ms = UINT64_MAX / 2}));
    msy_buf_init(&uploads, &post->alloc, POST_MIB);
    SAME(msy_mailbox_uploads(guest, &uploads, &arriving, &error), MESHSYNC_E_REFUSED);
    API_OK(msy_mailbox_uploads(member, &uploads, &arriving, &error));
    const struct msy_mailbox_upload *upload = (const void *)uploads.data;
    const uint64_t size = uploads.len > 0 && upload->id == id ? upload->size : 0;
    msy_buf_fini(&uploads);
    return size;
}

static void test_a_paused_upload_rests_until_a_rewrite(void **state)
{
    const meshsync_bytes bytes = post_bytes(200000);
    struct msy_mailbox_position at = start, stored;
    (void)state;
    SAME(pause_upload(7, msy_bytes(bytes.data, 66000), 0), 66000);
    msy_mailbox_put_begin(member, 0);
    msy_mailbox_put_seek(member, 7, 50000); /* The next piece overlaps the stored one. */
    API_OK(msy_mailbox_put_write(member, msy_bytes(bytes.data + 50000, 150000), &error));
    API_OK(msy_mailbox_put_commit(member, &stored, &error));
    SAME(post_read(admin, &at), bytes.len);
    SAME(pause_upload(8, msy_bytes(bytes.data, 66000), stored.seq + 1), 0);
}

static void test_an_upload_resumes(void **state)
{
    const meshsync_bytes all = post_bytes(POST_BYTES_MAX);
    const size_t first = 7 * POST_MIB;
    struct msy_mailbox_position at, again;
    (void)state;
    msy_mailbox_put_begin(member, 0);
    API_OK(msy_mailbox_put_write(member, msy_bytes(all.data, first), &error));
    post_stop(post);
    post_start(post);
    SAME(post_read(admin, NULL), 0);
    API_OK(msy_mailbox_put_write(member, msy_bytes(all.data + first, all.len - first), &error));
    SAME(shutdown(member->dial.stream.fd, SHUT_RDWR), 0);
    API_OK(msy_mailbox_put_commit(member, &at, &error));
    SAME(post_read(admin, NULL), all.len);

    SAME(post_put(member, 5, 0), MESHSYNC_OK);
    member->answered -= 1; /* As if the reply was lost. */
    msy_mailbox_disconnect(member);
    SAME(msy_pipeline_drain(member), MESHSYNC_OK);
    again = member->reply.fields.at;
    SAME(post_read(admin, &at), 5);
    assert_memory_equal(&at, &again, sizeof at);

    const uint64_t before = post_info(post).stored_bytes;
    msy_mailbox_put_begin(member, 0);
    API_OK(msy_mailbox_put_write(member, post_bytes(2 * POST_MIB), &error));
    msy_mailbox_put_abort(member);
    SAME(post_info(post).stored_bytes, before);
}

static void test_a_guest_gets_its_answer(void **state)
{
    const struct msy_mailbox_device device = post_entry(post, 2, 0);
    uint8_t got[MSY_MAILBOX_ANSWER_BYTES];
    const uint8_t *answer = post_bytes(sizeof got).data;
    (void)state;
    API_OK(msy_mailbox_answer(member, device.key, answer, &error));
    park(guest, NULL);
    SAME(guest->state.has_request, 0);
    API_OK(msy_mailbox_join(guest, post_bytes(9), &error));
    park(guest, NULL);
    SAME(msy_pipeline_call(member, MSY_PUT_ANSWER, NULL, post_bytes(9), NULL), MESHSYNC_E_INVALID);
    API_OK(msy_mailbox_answer(member, device.key, answer, &error));
    API_OK(msy_mailbox_wait(guest, NULL, 10000, &error)); /* Before the heartbeat. */
    SAME(guest->state.has_request, MSY_MAILBOX_ANSWERED);
    post_stop(post);
    post_start(post);
    API_OK(msy_mailbox_read_answer(guest, got, &error));
    assert_memory_equal(got, answer, sizeof got);
}

static void test_roles(void **state)
{
    const struct msy_mailbox_device list[] = {post_entry(post, 2, MSY_MAILBOX_ADMIN),
                                              post_entry(post, 0, MSY_MAILBOX_LISTED)};
    (void)state;
    SAME(post_put(member, 10, 0), MESHSYNC_OK);
    for (uint32_t i = 0; i < 6 * 5; i++) {
        const uint32_t op = (MSY_MAILBOX_PUT + i / 5) << 8 | i % 5;
        const meshsync_status status = msy_pipeline_call(guest, op, NULL, post_bytes(64), NULL);
        assert_true(op == MSY_PUT_JOIN || op == MSY_LIST_STATE || op == MSY_READ_WAIT
                        ? status == MESHSYNC_OK
                        : status == MESHSYNC_E_REFUSED || status == MESHSYNC_E_UNSUPPORTED);
        SAME(guest->reply.data.len + guest->state.last + guest->state.envelope_bytes, 0);
    }
    SAME(post_put(guest, 2 * POST_MIB, 0), MESHSYNC_E_REFUSED);
    SAME(post_put(member, 10, 2), MESHSYNC_E_REFUSED);
    API_FAILS(MESHSYNC_E_REFUSED, msy_mailbox_drop(member, 2, &error));
    API_FAILS(MESHSYNC_E_REFUSED, msy_mailbox_blobs_drop(member, post_name(1), 1, 9, 0, &error));
    API_FAILS(MESHSYNC_E_REFUSED, msy_mailbox_allow(member, list, 2, true, &error));
    SAME(role_of(guest), MSY_MAILBOX_GUEST);
    API_OK(msy_mailbox_allow(member, list, 2, false, &error));
    SAME(post_put(guest, 20000, 0), MESHSYNC_OK); /* It did not know of its new role. */
    SAME(role_of(guest), MSY_MAILBOX_LISTED);
    SAME(role_of(admin), MSY_MAILBOX_ADMIN);
    API_FAILS(MESHSYNC_E_INVALID, msy_mailbox_allow(admin, list + 1, 1, true, &error));
    API_OK(msy_mailbox_allow(admin, list, 2, true, &error));
    SAME(post_put(member, 10, 0), MESHSYNC_E_REFUSED);
    SAME(role_of(guest), MSY_MAILBOX_ADMIN);
    SAME(role_of(admin), MSY_MAILBOX_LISTED);

    static struct msy_mailbox_device many[MSY_MAILBOX_DEVICES_MAX];
    for (uint32_t i = 0; i < MSY_MAILBOX_DEVICES_MAX; i++) {
        msy_put_be32(many[i].key, i);
        many[i].role = MSY_MAILBOX_LISTED;
    }
    API_OK(msy_mailbox_allow(admin, many + 2, MSY_MAILBOX_DEVICES_MAX - 2, false, &error));
    API_FAILS(MESHSYNC_E_LIMIT, msy_mailbox_allow(admin, many, 1, false, &error));
    API_OK(msy_mailbox_allow(guest, list, 1, true, &error));
    SAME(post_info(post).devices, 1);
}

static void test_bars(void **state)
{
    struct msy_mailbox_device list[] = {post_entry(post, 1, MSY_MAILBOX_ADMIN),
                                        post_entry(post, 2, MSY_MAILBOX_GUEST),
                                        post_entry(post, 0, MSY_MAILBOX_ADMIN)};
    (void)state;
    for (int demotes = 0; demotes < 2; demotes++) {
        list[1].role = MSY_MAILBOX_GUEST;
        API_FAILS(MESHSYNC_E_INVALID, msy_mailbox_allow(admin, list, 3, false, &error));
        API_OK(msy_mailbox_allow(admin, list, 3, true, &error));
        list[1].role = MSY_MAILBOX_LISTED;
        API_OK(msy_mailbox_allow(member, list, 3, false, &error));
        API_OK(msy_mailbox_allow(member, list, 3, true, &error));
        SAME(role_of(guest), MSY_MAILBOX_GUEST);
        API_OK(msy_mailbox_allow(demotes ? member : admin, list, demotes ? 2 : 3, true, &error));
        SAME(role_of(guest), MSY_MAILBOX_LISTED);
    }
}

static void test_tickets(void **state)
{
    const meshsync_bytes space = msy_key_name("s");
    char text[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    struct msy_mailbox_ticket ticket = post->ticket;
    (void)state;
    SAME(post_put(admin, 10, 0), MESHSYNC_OK);
    API_OK(msy_mailbox_claim(admin, ticket.secret, space, &error));
    SAME(role_of(member), MSY_MAILBOX_LISTED);
    API_FAILS(MESHSYNC_E_REFUSED, msy_mailbox_claim(member, ticket.secret, space, &error));
    API_OK(meshsync_mailbox_ticket(post->node, "m", NULL, text, &error));
    API_FAILS(MESHSYNC_E_REFUSED, msy_mailbox_claim(guest, ticket.secret, space, &error));
    for (char *at = text; *at != '\0'; at++) {
        const char kept = *at;
        *at = kept == 'A' ? 'B' : 'A';
        API_FAILS(MESHSYNC_E_INVALID, msy_mailbox_ticket_parse(text, &ticket, &error));
        *at = '\0';
        API_FAILS(MESHSYNC_E_INVALID, msy_mailbox_ticket_parse(text, &ticket, &error));
        *at = kept;
    }
    API_OK(msy_mailbox_ticket_parse(text, &ticket, &error));
    API_FAILS(MESHSYNC_E_EXISTS, msy_mailbox_claim(guest, ticket.secret, post_bytes(9), &error));
    API_OK(msy_mailbox_claim(guest, ticket.secret, space, &error));
    SAME(role_of(admin), MSY_MAILBOX_GUEST);
    SAME(post_read(guest, NULL), 10);
}

static void test_mailboxes_are_separate(void **state)
{
    char text[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    char bound[MESHSYNC_ADDRESS_BYTES_MAX];
    char address[64];
    meshsync_peer_info peer = {.size = sizeof peer};
    (void)state;
    SAME(post_put(admin, 70000, 0) | post_put_blob(admin, 9000), MESHSYNC_OK);
    API_OK(meshsync_node_listen(post->node, "127.0.0.1:0", bound, &error));
    (void)snprintf(address, sizeof address, "localhost%s", strchr(bound, ':'));
    API_OK(meshsync_mailbox_create(post->node, "other", POST_MIB, address, text, &error));
    API_OK(msy_mailbox_ticket_parse(text, &post->ticket, &error));
    struct msy_mailbox *other = post_client(post, 3);
    API_OK(msy_mailbox_claim(other, post->ticket.secret, post_bytes(9), &error));
    SAME(post_put(other, 7, 0), MESHSYNC_OK);
    assert_false(post_get_blob(other, 9000));
    memcpy(admin->dial.at.id, post->ticket.at.id, MSY_MAILBOX_ID_BYTES);
    SAME(post_put(admin, 1, 0), MESHSYNC_E_REFUSED);
    SAME(meshsync_peer_at(post->node, 0, &peer), MESHSYNC_E_END);

    park(member, NULL);
    API_OK(meshsync_mailbox_delete(post->node, "m", &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, msy_mailbox_wait(member, NULL, API_WAIT_MS, &error));
    SAME(post_file_bytes(post), 0);
    SAME(post_read(other, NULL), 7);
}

static void test_a_snapshot_replaces_a_full_mailbox(void **state)
{
    (void)state;
    API_OK(meshsync_mailbox_set_quota(post->node, "m", 2 * POST_MIB, &error));
    SAME(post_put(member, 7 * POST_MIB, 0), MESHSYNC_E_STORE_FULL);
    SAME(post_info(post).stored_bytes + post_file_bytes(post), 0);
    SAME(post_put(member, 2080000, 0) | post_put(member, 9, 0), MESHSYNC_OK);
    SAME(post_put(admin, 30000, 0), MESHSYNC_E_STORE_FULL);
    SAME(post_put_blob(admin, 30000), MESHSYNC_E_STORE_FULL);
    SAME(post_put(admin, 3 * POST_MIB, 2), MESHSYNC_E_STORE_FULL);
    SAME(post_put(admin, POST_MIB, 1), MESHSYNC_E_STORE_FULL); /* It would replace nothing. */
    assert_true(post_info(post).full);
    API_OK(msy_mailbox_join(guest, post_bytes(99), &error));
    SAME(post_put(admin, 2100000, 2), MESHSYNC_OK);
    SAME(post_read(member, NULL), 2100009);
    API_OK(meshsync_mailbox_set_quota(post->node, "m", 200000, &error));
    SAME(post_put(admin, 100, 5), MESHSYNC_OK);
    assert_false(post_info(post).full);

    const struct msy_mailbox_device gone = post_entry(post, 1, 0); /* An abandoned upload yields. */
    const struct msy_mailbox_request piece = {.op = MSY_PUT_PIECE, .data = post_bytes(150000)};
    SAME(execute((struct msy_relay_call){.request = piece, .device = gone.key}), MESHSYNC_OK);
    SAME(post_put(admin, 150000, 0), MESHSYNC_OK);
}

static meshsync_status on_blob(void *user, size_t index, meshsync_bytes bytes)
{
    SAME(index, (*(size_t *)user)++);
    assert_true(msy_bytes_equal(bytes, post_bytes(index < 100 ? 999 * index : 9)));
    return MESHSYNC_OK;
}

static void test_blobs(void **state)
{
    enum { COUNT = MSY_MAILBOX_NAMES_MAX + 9, WIDTH = MSY_BLOB_NAME_BYTES };
    static uint8_t present[COUNT];
    const uint8_t *names = post_name(0);
    struct msy_buf listed;
    size_t count = 0;
    (void)state;
    for (size_t i = 1; i < COUNT; i++) {
        API_OK(msy_mailbox_blob_put(member, names + i * WIDTH, post_bytes(i < 100 ? 999 * i : 9),
                                    &error));
    }
    API_OK(msy_mailbox_blobs_flush(member, &error));
    API_OK(msy_mailbox_blobs_have(admin, names, COUNT, present, &error));
    assert_ptr_equal(memrchr(present, 0, COUNT), present);
    API_OK(msy_mailbox_blobs_get(admin, names, COUNT, on_blob, &count, &error));
    SAME(count, COUNT);
    msy_buf_init(&listed, &post->alloc, POST_MIB);
    for (int i = 0; i < 3; i++) {
        API_OK(msy_mailbox_blobs_list(admin, i > 0 ? listed.data + listed.len - WIDTH : NULL,
                                      &listed, &error));
    }
    SAME(listed.len, (COUNT - 1) * WIDTH);
    SAME(post_put_blob(member, POST_MIB) | post_put_blob(member, POST_MIB), MESHSYNC_OK);
    SAME(post_put(member, 1, 0), MESHSYNC_OK);
    API_FAILS(MESHSYNC_E_CONFLICT, msy_mailbox_blobs_drop(admin, names, COUNT, 0, 0, &error));
    const uint64_t version = msy_mailbox_state(admin)->version;
    API_FAILS(MESHSYNC_E_CONFLICT, msy_mailbox_blobs_drop(admin, names, 1, 1, version - 1, &error));
    API_OK(msy_mailbox_blobs_drop(admin, listed.data, COUNT - 1, 1, version, &error));
    msy_buf_fini(&listed);
    assert_true(post_get_blob(admin, POST_MIB));
    SAME(post_info(post).blobs, 1);
    assert_true(post_file_bytes(post) < 3 * POST_MIB / 2);
}

static void test_damaged_files(void **state)
{
    char pattern[API_PATH_BYTES_MAX];
    struct msy_mailbox_page page;
    struct msy_mailbox_item item;
    glob_t found;
    (void)state;
    SAME(post_put(member, 70000, 0) | post_put_blob(member, 9000), MESHSYNC_OK);
    api_join(pattern, post->folder, "mailboxes/*.{bin,pack}");
    SAME(glob(pattern, GLOB_BRACE, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        SAME(truncate(found.gl_pathv[i], 100), 0);
        SAME(truncate(found.gl_pathv[i], 9000), 0);
    }
    globfree(&found);
    assert_false(post_get_blob(admin, 9000));
    SAME(admin->state.blob_drops, 1);
    SAME(post_put_blob(member, 9000), MESHSYNC_OK);
    assert_true(post_get_blob(admin, 9000));
    API_OK(msy_mailbox_read(admin, start, &page, &error));
    assert_true(msy_mailbox_page_next(&page, &item));
    API_FAILS(MESHSYNC_E_STORE_CORRUPT,
              msy_mailbox_read_range(admin, &item, 0, pattern, 1, &error));
}

static void restart_after(const char *command)
{
    char line[2 * API_PATH_BYTES_MAX];
    post_stop(post);
    (void)snprintf(line, sizeof line, "cd '%s' && %s", post->root, command);
    SAME(system(line), 0);
    post_start(post);
}

static void test_a_restored_or_wiped_relay_is_noticed(void **state)
{
    struct msy_mailbox_position old = start, lost = start;
    struct msy_mailbox_page page;
    (void)state;
    SAME(post_put(admin, 1, 0), MESHSYNC_OK);
    API_OK(msy_mailbox_join(guest, post_bytes(9), &error));
    SAME(post_read(member, &old), 1);
    restart_after("cp -a node/mailboxes copy");
    SAME(post_put(admin, 2, 0), MESHSYNC_OK);
    SAME(post_read(member, &lost), 3);
    restart_after("rm -r node/mailboxes && mv copy node/mailboxes");
    for (int i = 0; i < 3; i++) { /* Before, when and after the number is used again. */
        API_OK(msy_mailbox_read(member, lost, &page, &error));
        assert_true(page.reset);
        SAME(post_put(admin, 4, 0), MESHSYNC_OK);
    }
    API_OK(msy_mailbox_join(guest, post_bytes(9), &error)); /* Removes the item at `old`. */
    SAME(post_read(member, &old), 12);
    restart_after("rm -r node/mailboxes");
    API_FAILS(MESHSYNC_E_NOT_FOUND, msy_mailbox_refresh(member, &error));
    restart_after("rm -r node");
    API_FAILS(MESHSYNC_E_AUTH, msy_mailbox_refresh(member, &error));
}

static void open_sample(const char *name)
{
    char text[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    (void)snprintf(text, sizeof text,
                   "rm -r node/mailboxes && tar -xzf \"$OLDPWD/tests/vectors/%s\" -C node", name);
    restart_after(text);
    API_OK(meshsync_mailbox_ticket(post->node, "m", NULL, text, &error));
    API_OK(msy_mailbox_ticket_parse(text, &post->ticket, &error));
    admin->dial.at = member->dial.at = guest->dial.at = post->ticket.at;
}

/* The sample has two administrators, of which the first has barred the guest. */
static void test_a_kept_bar(void **state)
{
    const struct msy_mailbox_device list[] = {post_entry(post, 1, MSY_MAILBOX_ADMIN),
                                              post_entry(post, 2, MSY_MAILBOX_LISTED),
                                              post_entry(post, 0, MSY_MAILBOX_ADMIN)};
    (void)state;
    open_sample("mailboxes-barred-1.tar.gz");
    API_OK(msy_mailbox_allow(member, list, 3, true, &error));
    SAME(role_of(guest), MSY_MAILBOX_GUEST);
    API_OK(msy_mailbox_allow(admin, list, 3, true, &error));
    SAME(role_of(guest), MSY_MAILBOX_LISTED);
}

static void test_the_kept_sample(void **state)
{
    (void)state;
    open_sample("mailboxes-1.tar.gz");
    SAME(post_read(admin, NULL), 65637);
    assert_true(post_get_blob(admin, 9) && post_get_blob(admin, 2000));
    SAME(post_info(post).join_requests, 1);
    API_OK(msy_mailbox_drop(admin, 5, &error));
    SAME(admin->state.envelope_bytes, 0);
}

static void test_waiting(void **state)
{
    const struct msy_mailbox_device entry = post_entry(post, 2, MSY_MAILBOX_LISTED);
    (void)state;
    park(guest, &start);
    API_OK(msy_mailbox_allow(member, &entry, 1, false, &error));
    API_OK(msy_mailbox_wait(guest, &start, API_WAIT_MS, &error));
    SAME(guest->state.role, MSY_MAILBOX_LISTED);
    park(guest, NULL);
    SAME(post_put_blob(member, 9), MESHSYNC_OK);
    API_OK(msy_mailbox_wait(guest, NULL, API_WAIT_MS, &error));
    msy_mailbox_wake(guest);
    API_OK(msy_mailbox_wait(guest, NULL, UINT64_MAX, &error));
    post_stop(post);
    API_FAILS(MESHSYNC_E_UNREACHABLE, msy_mailbox_wait(guest, NULL, API_WAIT_MS, &error));
    post_start(post);
    API_OK(msy_mailbox_wait(guest, NULL, API_WAIT_MS, &error));
    assert_true(guest->state.run != member->state.run);
    msy_mailbox_cancel(guest);
    API_FAILS(MESHSYNC_E_CANCELLED, msy_mailbox_wait(guest, NULL, UINT64_MAX, &error));
    SAME(post_put(guest, 1, 0), MESHSYNC_E_CANCELLED);
}

static void test_256_members_among_strangers(void **state)
{
    enum { MEMBERS = 256 };
    static struct msy_mailbox_device list[MEMBERS];
    (void)state;
    for (uint32_t i = 0; i < MEMBERS; i++) {
        list[i] = post_entry(post, i, MSY_MAILBOX_LISTED);
    }
    API_OK(msy_mailbox_allow(admin, list, MEMBERS, false, &error));
    for (uint32_t i = 0; i < POST_DEVICES; i++) {
        park(post_client(post, i), &start);
    }
    SAME(post_info(post).sessions, MEMBERS + MSY_RELAY_GUESTS_MAX);
    SAME(post_put(admin, 15000, 0), MESHSYNC_OK);
    for (uint32_t i = 1; i < MEMBERS; i++) {
        struct msy_mailbox *client = post->clients[i];
        const uint64_t sent = client->dial.stream.bytes_out;
        API_OK(msy_mailbox_wait(client, &start, API_WAIT_MS, &error));
        SAME(post_read(client, NULL), 15000);
        SAME(client->dial.stream.bytes_out, sent); /* It was pushed. */
    }
}

static void test_strangers_block_nothing(void **state)
{
    struct msy_relay_call flood = {.request = {.op = MSY_PUT_JOIN, .data = post_bytes(9)}};
    (void)state;
    API_FAILS(MESHSYNC_E_INVALID, msy_mailbox_join(guest, post_bytes(4097), &error));
    const struct msy_mailbox_device honest = post_entry(post, 2, 0);
    for (uint32_t i = 0; i < MSY_MAILBOX_JOINS_MAX + 9; i++) {
        flood.device = i < 2 ? honest.key : post_name(i);
        flood.source = i < 2;
        SAME(execute(flood), MESHSYNC_OK);
    }
    SAME(post_info(post).join_requests, MSY_MAILBOX_JOINS_MAX);
    SAME(post_info(post).stored_bytes, 0);
    park(guest, NULL);
    SAME(guest->state.has_request, 1);
    SAME(post_put(admin, 9, 4), MESHSYNC_OK);
    API_OK(msy_mailbox_wait(guest, NULL, API_WAIT_MS, &error));
    SAME(guest->state.has_request, 0);

    const uint8_t large[] = {MSY_MAILBOX_PUT, 0, 0, 0x40, 0};
    SAME(msy_relay_stream_send(&guest->dial.stream, msy_bytes(large, sizeof large)), MESHSYNC_OK);
    SAME(msy_pipeline_take(guest, 0), MESHSYNC_E_UNREACHABLE);
}

static void test_a_stalled_reader_blocks_nobody(void **state)
{
    (void)state;
    SAME(post_put_blob(member, POST_MIB), MESHSYNC_OK);
    SAME(msy_pipeline_send(member, MSY_READ_BLOBS, NULL, msy_bytes(post_name(POST_MIB), 32)), 0);
    const meshsync_bytes again =
        msy_buf_bytes(&msy_pipeline_slot(member, member->answered)->message);
    for (int i = 0; i < 19; i++) { /* The replies exceed what a session may buffer. */
        SAME(msy_relay_stream_send(&member->dial.stream, again), MESHSYNC_OK);
        SAME(role_of(admin), MSY_MAILBOX_ADMIN);
    }
    for (int i = 0; i < 20; i++) {
        SAME(msy_pipeline_take(member, 0), MESHSYNC_OK);
    }
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(test_envelopes_of_any_size),
        CASE(test_an_upload_resumes),
        CASE(test_a_paused_upload_rests_until_a_rewrite),
        CASE(test_a_guest_gets_its_answer),
        CASE(test_roles),
        CASE(test_bars),
        CASE(test_tickets),
        CASE(test_mailboxes_are_separate),
        CASE(test_a_snapshot_replaces_a_full_mailbox),
        CASE(test_blobs),
        CASE(test_damaged_files),
        CASE(test_a_restored_or_wiped_relay_is_noticed),
        CASE(test_a_kept_bar),
        CASE(test_the_kept_sample),
        CASE(test_waiting),
        CASE(test_256_members_among_strangers),
        CASE(test_strangers_block_nothing),
        CASE(test_a_stalled_reader_blocks_nobody),
    };
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
