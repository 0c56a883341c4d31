/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes mailboxes behind the session's encryption. The first byte selects a ticket, requests to a
 * relay, requests among arbitrary stored rows, or a relay's replies to a client. */
#include <sys/socket.h>
#include <unistd.h>

#include "fuzz/kit.h"
#include "relay/pipeline.h"
#include "relay/serve.h"

static const uint8_t zeros[70000];

static void fuzz_ticket(meshsync_bytes input)
{
    struct msy_mailbox_ticket ticket;
    char text[1024] = "";
    char again[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    uint8_t raw[512];
    const size_t len = msy_relay_min(input.len, sizeof raw - 4);
    memcpy(text, input.data, len);
    (void)msy_mailbox_ticket_parse(text, &ticket, NULL);
    msy_put_be32(raw, msy_crc32c(0, input.data, len));
    memcpy(raw + 4, input.data, len);
    memcpy(text, "msm1", 5);
    (void)msy_base64url_encode(text + 4, raw, len + 4);
    if (msy_mailbox_ticket_parse(text, &ticket, NULL) == MESHSYNC_OK) {
        msy_mailbox_ticket_format(&ticket, again);
        kit_must(strcmp(text, again) == 0);
    }
}

static uint64_t count_rows(struct msy_relay_storage *storage, enum msy_relay_kind kind,
                           uint64_t *bytes)
{
    struct msy_relay_key key = msy_relay_key(kind, zeros, NULL, 0);
    struct msy_relay_row row;
    uint64_t count = 0;
    for (*bytes = 0; msy_relay_next(storage, &key, &row); count++) {
        *bytes += row.size;
    }
    return count;
}

static void check_accounts(struct msy_relay_storage *storage)
{
    struct msy_relay_box box;
    uint64_t bytes;
    kit_must(msy_relay_box_get(storage, zeros, &box) && box.administrators > 0);
    kit_must(count_rows(storage, MSY_RELAY_DEVICE, &bytes) == box.devices);
    kit_must(count_rows(storage, MSY_RELAY_JOIN, &bytes) == box.joins);
    kit_must(count_rows(storage, MSY_RELAY_ITEM, &bytes) == box.envelopes + box.joins);
    kit_must(count_rows(storage, MSY_RELAY_BLOB, &bytes) == box.blobs && bytes <= box.blob_bytes);
    (void)count_rows(storage, MSY_RELAY_UPLOAD, &bytes);
    kit_must(bytes == box.upload_bytes && msy_relay_box_bytes(&box) <= box.quota_bytes / 4 * 9);
}

static void fuzz_request(struct msy_relay_call *call, struct kit_input *input, bool damages)
{
    const uint8_t choice = kit_u8(input);
    const uint8_t device[32] = {choice & 3};
    const meshsync_bytes bytes = kit_take(input, kit_u16(input));
    struct msy_mailbox_page page;
    if (damages && choice >= 128) {
        const meshsync_bytes rest = kit_take(input, kit_u8(input) % 40);
        const uint8_t kind = (uint8_t) "MDUIJBFX"[choice & 7];
        const struct msy_relay_key key =
            msy_relay_key(kind, kind == 'F' ? NULL : zeros, rest.data, rest.len);
        call->storage->has_writes = true;
        (void)msy_store_put(call->storage->txn, MSY_RELAY_TABLE, msy_bytes(key.bytes, key.len),
                            bytes, MSY_PUT_ANY);
    } else if (msy_mailbox_request_get(bytes, &call->request)) {
        call->request.id = zeros;
        call->request.data =
            (choice & 4) != 0 ? msy_bytes(zeros, sizeof zeros) : call->request.data;
        call->unix_ms += (choice & 8) != 0 ? 2 * MSY_MAILBOX_UPLOAD_IDLE_MS : 0;
        call->device = device;
        msy_relay_serve(call);
        call->device = NULL;
        kit_must(damages || call->request.op != MSY_READ_ITEMS || call->reply.status != 0 ||
                 msy_mailbox_page_get(&call->reply, call->request.fields.at.seq, &page));
    }
}

static void fuzz_relay(struct msy_alloc *alloc, struct kit_input *input, bool damages)
{
    const struct msy_relay_box box = {.quota_bytes = 200000, .devices = 1, .administrators = 1};
    struct msy_relay_key key = msy_relay_key(MSY_RELAY_DEVICE, zeros, zeros, 32);
    struct msy_relay_storage storage;
    struct msy_prng prng;
    struct msy_buf data;
    struct msy_relay_call call = {.storage = &storage, .data = &data};
    msy_prng_init(&prng, 1);
    msy_buf_init(&data, alloc, MSY_MAILBOX_MESSAGE_BYTES_MAX);
    msy_relay_storage_init(&storage, alloc, NULL, msy_prng_entropy(&prng));
    kit_must(msy_cstore_disk_new(alloc, &storage.disk.memory) == MESHSYNC_OK);
    storage.index = msy_cs_disk_index(storage.disk.memory);
    msy_relay_begin(&storage, MSY_TXN_WRITE);
    msy_relay_box_put(&storage, zeros, &box);
    msy_relay_put(&storage, &key, &(struct msy_relay_row){.value = MSY_MAILBOX_ADMIN});
    for (int i = 0; i < 64 && input->at < input->end; i++) {
        fuzz_request(&call, input, damages);
        if (!damages) {
            check_accounts(&storage);
        }
        kit_must(msy_relay_commit(&storage) == MESHSYNC_OK || damages);
        msy_relay_begin(&storage, MSY_TXN_WRITE);
    }
    key = msy_relay_key(MSY_RELAY_DELETED, zeros, NULL, 0);
    msy_relay_put(&storage, &key, &(struct msy_relay_row){0});
    (void)msy_relay_purge(&storage);
    kit_must(msy_relay_commit(&storage) == MESHSYNC_OK || damages);
    msy_buf_reset(&data);
    kit_must(damages || (msy_cs_disk_list(&storage.disk, &data) == 0 && data.len == 0));
    (void)msy_relay_storage_recover(&storage, MSY_TXN_WRITE);
    msy_cstore_disk_free(storage.disk.memory);
    msy_relay_storage_fini(&storage);
    msy_buf_fini(&data);
}

static meshsync_status on_blob(void *user, size_t index, meshsync_bytes bytes)
{
    ((uint8_t *)user)[index] = (uint8_t)msy_crc32c(0, bytes.data, bytes.len);
    return MESHSYNC_OK;
}

static void fuzz_call(struct msy_mailbox *client, uint8_t choice, struct msy_mailbox_page *page)
{
    struct msy_mailbox_item item;
    uint8_t three[3];
    switch (choice % 6) {
    case 0: (void)msy_mailbox_wait(client, &page->end, 0, NULL); break;
    case 1: (void)msy_mailbox_blobs_have(client, zeros, 3, three, NULL); break;
    case 2:
        (void)msy_mailbox_blobs_get(client, zeros, 3, on_blob, three, NULL);
        if (msy_mailbox_blobs_ask(client, zeros, 3, choice, NULL) == MESHSYNC_OK) {
            (void)msy_mailbox_blobs_take(client, 0, on_blob, three, NULL);
        }
        break;
    case 3: (void)msy_mailbox_blobs_list(client, zeros, &client->blobs, NULL); break;
    case 4:
        msy_mailbox_put_begin(client, 0);
        (void)msy_mailbox_put_commit(client, &page->end, NULL);
        break;
    default:
        (void)msy_mailbox_read(client, page->end, page, NULL);
        while (msy_mailbox_page_next(page, &item)) {
            (void)msy_mailbox_read_range(client, &item, item.size - 3, three, 3, NULL);
        }
    }
}

static void fuzz_client(struct msy_alloc *alloc, struct kit_input *input)
{
    const struct msy_mailbox_address nowhere = {.address = ""}; /* It cannot connect again. */
    const meshsync_bytes calls = kit_take(input, 6);
    const meshsync_bytes replies = kit_take(input, MSY_MAILBOX_PIECE_BYTES_MAX);
    struct msy_mailbox_page page = {.more = false};
    struct msy_mailbox *client = NULL;
    int fds[2];
    kit_must(msy_mailbox_new(alloc, NULL, &nowhere, &client, NULL) == MESHSYNC_OK);
    kit_must(socketpair(AF_UNIX, SOCK_STREAM, 0, fds) == 0 && shutdown(fds[1], SHUT_WR) == 0);
    client->dial.stream.fd = fds[0];
    client->dial.stream.sending.has_key = true;
    kit_must(msy_buf_append(&client->dial.stream.plain.buf, replies.data, replies.len) == 0);
    for (size_t i = 0; i < calls.len; i++) {
        fuzz_call(client, calls.data[i], &page);
    }
    msy_mailbox_free(client);
    (void)close(fds[1]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    if (size < 2 || msy_crypto_init() != MESHSYNC_OK) {
        return 0;
    }
    struct kit_input input = {data + 1, data + size};
    msy_alloc_init(&alloc, NULL, NULL, 64 << 20);
    if (data[0] % 4 == 0) {
        fuzz_ticket(kit_take(&input, size));
    } else if (data[0] % 4 == 3) {
        fuzz_client(&alloc, &input);
    } else {
        fuzz_relay(&alloc, &input, data[0] % 4 == 2);
    }
    kit_must(alloc.bytes_used == 0);
    return 0;
}
