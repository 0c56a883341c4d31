/* SPDX-License-Identifier: Apache-2.0 */
/* Links with which a browser repeats one download without a header, and so can stream it to disk.
 * A link is the request's target and the hash of its token, sealed with a key of this process. */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "http/request.h"

/* Long enough to resume a download. The link stays in the browser's list of downloads. */
enum { DOWNLOAD_LINK_MS = 10 * 60 * 1000 };

struct sealed_link {
    uint8_t nonce[crypto_secretbox_NONCEBYTES];
    uint8_t mac[crypto_secretbox_MACBYTES];
    uint64_t until_ms; /* The encrypted part starts here. */
    uint8_t token_hash[TOKEN_HASH_BYTES];
    char target[];
};
enum { SEALED_FROM = offsetof(struct sealed_link, until_ms) };

static uint8_t sealed_key[crypto_secretbox_KEYBYTES];
static pthread_once_t sealed_once = PTHREAD_ONCE_INIT;

static void sealed_key_init(void)
{
    crypto_secretbox_keygen(sealed_key);
}

char *download_link_create(const struct request *request)
{
    const size_t len = sizeof(struct sealed_link) + strlen(request->sent) + 1;
    struct sealed_link *link = malloc(len);
    if (link == NULL) {
        return NULL;
    }
    uint8_t *inner = (uint8_t *)link + SEALED_FROM;
    (void)pthread_once(&sealed_once, sealed_key_init);
    randombytes_buf(link->nonce, sizeof link->nonce);
    link->until_ms = monotonic_ms() + DOWNLOAD_LINK_MS;
    memcpy(link->token_hash, request->token_hash, sizeof link->token_hash);
    memcpy(link->target, request->sent, len - sizeof *link);
    (void)crypto_secretbox_detached(inner, link->mac, inner, len - SEALED_FROM, link->nonce,
                                    sealed_key);
    char *text = base64_text(link, len);
    free(link);
    return text;
}

bool download_link_open(struct request *request, const char *text)
{
    uint8_t *bytes = NULL;
    size_t len = 0;
    (void)pthread_once(&sealed_once, sealed_key_init);
    bool good = base64_parse(text, strlen(text), &bytes, &len) && len > sizeof(struct sealed_link);
    const struct sealed_link *link = (const void *)bytes;
    good = good &&
           crypto_secretbox_open_detached(bytes + SEALED_FROM, bytes + SEALED_FROM, link->mac,
                                          len - SEALED_FROM, link->nonce, sealed_key) == 0 &&
           monotonic_ms() < link->until_ms;
    if (good) {
        memcpy(request->token_hash, link->token_hash, sizeof link->token_hash);
        memcpy(request->text, link->target, len - sizeof *link); /* It is shorter than its link. */
    }
    free(bytes);
    return good || request_refuse(request, 401, "the link has expired; start the download again");
}
