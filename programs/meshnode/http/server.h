/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP API as a service of the running node. See docs/reference/http.md. */
#ifndef MESHNODE_HTTP_SERVER_H
#define MESHNODE_HTTP_SERVER_H

#include "daemon/daemon.h"

enum { HTTP_URL_BYTES = 80 };

extern const struct daemon_service http_service;

/* Gets the API's URL, such as "http://127.0.0.1:8080". Returns false if the API is off. */
bool http_server_url(char url[HTTP_URL_BYTES]);

/* Returns true if the command serves a request, whose sender would overlook a warning. */
bool http_is_request(const struct cli_context *ctx);
/* Returns true for a request whose token has the read role. */
bool http_may_only_read(const struct cli_context *ctx);
/* Returns false for a request whose token is limited to another space. */
bool http_may_use_space(const struct cli_context *ctx, const char *name);
static inline bool http_may_use_all_spaces(const struct cli_context *ctx)
{
    return http_may_use_space(ctx, ""); /* No token is limited to this name. */
}
/* Returns true for a request whose sender looks for the "error" beside each value. */
bool http_accepts_unreadable(const struct cli_context *ctx);
/* Returns true for a request with If-Match or If-None-Match. */
bool http_has_condition(const struct cli_context *ctx);
/* Evaluates them for the current entry, or NULL if there is none. Returns an exit code. */
int http_check_condition(struct cli_context *ctx, const meshsync_entry *entry);
/* If the request has an Idempotency-Key, adds to the lineage a note by which a retry finds the
 * commit. `ops` is the count that the reply will report. Returns an exit code. */
int http_mark_commit(struct cli_context *ctx, meshsync_txn *txn, uint64_t ops);
/* Returns the key or set element at which the requested page starts, or else `otherwise`. */
meshsync_bytes http_page_start(const struct cli_context *ctx, meshsync_bytes otherwise);
/* Returns false if a page is requested, and the key in this part of the path is not on it. */
bool http_page_takes(struct cli_context *ctx, meshsync_bytes path, uint32_t part);

#endif
