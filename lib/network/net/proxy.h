/* SPDX-License-Identifier: Apache-2.0 */
/* A node's HTTP proxy: its URL, the addresses that use it, and the text of a CONNECT exchange. */
#ifndef MSY_NET_PROXY_H
#define MSY_NET_PROXY_H

#include <meshsync/options.h>

#include "base/alloc.h"
#include "net/address.h"

/* Maximum length of a proxy's "user:password", in bytes. Some proxies take a signed token. */
#define MSY_PROXY_CREDENTIALS_BYTES_MAX 2048
/* Maximum size of the head of a proxy's reply, in bytes. Every request is smaller. */
#define MSY_PROXY_HEAD_BYTES_MAX 16384

/* Immutable, so any thread may read it. */
struct msy_proxy {
    size_t size;
    bool is_fallback;
    const char *unusable; /* Why the URL of a fallback cannot be used, or NULL. */
    struct msy_address address;
    char text[MESHSYNC_ADDRESS_BYTES_MAX];                   /* "host:port" */
    char basic[MSY_PROXY_CREDENTIALS_BYTES_MAX / 3 * 4 + 8]; /* The credentials in base64, or "". */
    char exempt[];                                           /* The option no_proxy. */
};

enum msy_proxy_use { MSY_PROXY_NEVER, MSY_PROXY_SECOND, MSY_PROXY_ONLY };

/* Validates the option `proxy`, which may be NULL. The message does not quote it. */
meshsync_status msy_proxy_check(const char *url, meshsync_error *error);
/* Sets *proxy to NULL if the options name none. Fails only with E_NO_MEMORY. */
meshsync_status msy_proxy_new(struct msy_alloc *alloc, const meshsync_options *options,
                              struct msy_proxy **proxy);
void msy_proxy_free(struct msy_alloc *alloc, struct msy_proxy *proxy);
/* `proxy` may be NULL. */
enum msy_proxy_use msy_proxy_use_for(const struct msy_proxy *proxy, const struct msy_address *to);
/* Writes the request for an address that uses the proxy, and returns its length. */
size_t msy_proxy_request(const struct msy_proxy *proxy, const struct msy_address *to,
                         char out[MSY_PROXY_HEAD_BYTES_MAX]);
/* Call this after each byte of a reply. Returns the status code at the end of the head, 0 before
 * it, and -1 if the bytes are not HTTP. */
int msy_proxy_reply(const char *head, size_t len);

#endif
