/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the ticket decoder. It must stay within its buffers and accept only text that the encoder
 * would produce. The first input byte selects whether the rest is raw text, or content that is
 * given a valid checksum and id to reach the later checks. Each input is also read as a local
 * version token and as a read key, which users paste like tickets.
 */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "secure/ticket_format.h"
#include "state/version_name.h"

enum {
    PREFIX_BYTES = 4,
    CHECK_BYTES = 4,
    CONTENT_BYTES_MAX = 3000,
    SPACE_AT = 1,
    FOUNDER_AT = 17,
    NONCE_AT = 49,
    IDS_END = 65
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(int good)
{
    if (!good) {
        abort();
    }
}

static void take(const char *text, size_t len, bool is_key)
{
    static const struct msy_ticket zeros;
    struct msy_ticket ticket;
    char again[MSY_TICKET_TEXT_BYTES_MAX];
    meshsync_error error;
    memset(&error, 0, sizeof error);
    meshsync_status status =
        (is_key ? msy_read_key_decode : msy_ticket_decode)(text, len, &ticket, &error);
    if (status == MESHSYNC_OK) {
        must(msy_ticket_encode(&ticket, again, &error) == MESHSYNC_OK);
        must(ticket.is_read_key == is_key);
        must(is_key || (text[3] == '3') ==
                           (ticket.has_mailbox || ticket.storage[0] != 0 || ticket.label[0] != 0));
        must(strlen(again) == len && memcmp(again, text, len) == 0);
        return;
    }
    must(status == MESHSYNC_E_INVALID || status == MESHSYNC_E_UNSUPPORTED);
    must(error.status == status && error.message[0] != 0);
    must(memcmp(&ticket, &zeros, sizeof ticket) == 0);
}

static void take_content(const uint8_t *data, size_t size, bool is_key)
{
    const char *words = is_key ? "meshsync read key 1" : "meshsync ticket 1";
    uint8_t bytes[CONTENT_BYTES_MAX + CHECK_BYTES];
    uint8_t check[16];
    char text[2 * CONTENT_BYTES_MAX] = "mst1";
    size_t len = size < CONTENT_BYTES_MAX ? size : CONTENT_BYTES_MAX;
    memcpy(bytes, data, len);
    if (len >= IDS_END) {
        msy_space_id(bytes + SPACE_AT, bytes + FOUNDER_AT, bytes + NONCE_AT);
    }
    const meshsync_bytes parts[] = {{(const uint8_t *)words, strlen(words)}, {bytes, len}};
    msy_hash(check, sizeof check, parts, 2);
    memcpy(bytes + len, check, CHECK_BYTES);
    size_t n = msy_base64url_encode(text + PREFIX_BYTES, bytes, len + CHECK_BYTES);
    text[2] = is_key ? 'k' : 't';
    for (text[3] = '1'; text[3] <= '3'; text[3]++) {
        take(text, PREFIX_BYTES + n, is_key);
    }
}

static void take_version(const uint8_t *data, size_t size)
{
    meshsync_token token = {.len = (uint32_t)size}; /* It may claim more bytes than it has. */
    struct msy_local_token local;
    memcpy(token.bytes, data, size < sizeof token.bytes ? size : sizeof token.bytes);
    const bool is_local = msy_local_token_read(&token, &local);
    must(is_local == msy_local_token_read(&token, NULL));
    if (is_local) {
        must(size <= sizeof token.bytes && local.last.seq > 0 && local.cover.len < size);
        must(memcmp(local.cover.bytes, data + size - local.cover.len, local.cover.len) == 0);
        must(!msy_local_token_read(&local.cover, NULL));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || msy_crypto_init() != MESHSYNC_OK) {
        return 0;
    }
    take_version(data, size);
    if (data[0] % 2 == 0) {
        char *text = malloc(size); /* Of its own size, so that reading behind it is seen. */
        if (text != NULL) {
            memcpy(text, data + 1, size - 1);
            take(text, size - 1, false);
            take(text, size - 1, true);
            free(text);
        }
    } else {
        take_content(data + 1, size - 1, false);
        take_content(data + 1, size - 1, true);
    }
    return 0;
}
