/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP listeners, which serve each connection on its own thread. In a build with HTTP=0, opening
 * one fails. */
#ifndef MESHNODE_HTTP_LISTENER_H
#define MESHNODE_HTTP_LISTENER_H

#include "cli.h"

struct http_listener;

/* The response to a GET or HEAD request. */
struct http_page {
    unsigned status;
    const char *type; /* A static media type. */
    char *body;       /* The listener frees it. NULL means that memory ran out. */
    size_t len;
};
/* Fills in the page. `accept` is the Accept header, or "". Several threads call this at once. */
typedef void (*http_page_fn)(void *user, const char *path, const char *accept,
                             struct http_page *page);

/* Checks an address: PORT for loopback, localhost:PORT, IPV4:PORT or [IPV6]:PORT. */
bool http_address_check(const char *address, bool *loopback, char message[CLI_MESSAGE_BYTES_MAX]);
/* Serves pages without authentication. Returns NULL and sets message on failure. */
struct http_listener *http_listen_pages(const char *address, http_page_fn serve, void *user,
                                        char message[CLI_MESSAGE_BYTES_MAX]);
/* Returns "HOST:PORT", with the port that was bound. */
const char *http_listener_address(const struct http_listener *listener);
/* Waits for the handlers that are running. NULL is a no-op. */
void http_listener_close(struct http_listener *listener);

#endif
