/* SPDX-License-Identifier: Apache-2.0 */
/* Access to libmicrohttpd. It is loaded with the first listener, because linking it and GnuTLS
 * would slow the start of every command. */
#ifndef MESHNODE_HTTP_TRANSPORT_H
#define MESHNODE_HTTP_TRANSPORT_H

#include <microhttpd.h>

#include "http/connections.h"
#include "http/listener.h"

enum {
    HTTP_HEADERS_BYTES_MAX = 16 * 1024,
    HTTP_IDLE_S_MAX = 10,
    /* Replaces the idle limit during an authorized request. TCP shows a reader's progress only in
     * large steps, and the source of an upload may pause. */
    HTTP_STALL_S_MAX = 600
};

/* clang-format off */
#define HTTP_FUNCTIONS(X) \
    X(start_daemon) X(quiesce_daemon) X(stop_daemon) X(get_connection_values) \
    X(lookup_connection_value) X(get_connection_info) X(set_connection_option) \
    X(create_response_from_buffer) X(create_response_from_callback) X(add_response_header) \
    X(queue_response) X(destroy_response)
/* clang-format on */
#define HTTP_FUNCTION_MEMBER(name) __typeof__(MHD_##name) *(name);
extern struct http_functions {
    HTTP_FUNCTIONS(HTTP_FUNCTION_MEMBER)
} mhd;

/* A call of the handler: first for the headers, then for each part of the body, then at its end. */
struct http_call {
    struct MHD_Connection *connection;
    const char *method;
    const char *version;
    size_t target_bytes; /* The length of the target as it was sent, or 0 if unknown. */
    meshsync_bytes body;
};

struct http_handler {
    /* Returns the state of a new request, or NULL. The target has not been decoded. */
    void *(*begin)(void *user, const char *target);
    /* Returns false to close the connection. */
    bool (*step)(void *state, const struct http_call *call);
    void (*end)(void *state);
    void *user;
    const char *cert; /* PEM text, or NULL for plain HTTP. Both must outlive the listener. */
    const char *key;
};

/* Like http_listen_pages(). If `previous` is not NULL, the new listener shares its socket. */
struct http_listener *http_listen(const char *address, const struct http_listener *previous,
                                  const struct http_handler *handler,
                                  char message[CLI_MESSAGE_BYTES_MAX]);
/* Checks that the library is installed and, unless they are NULL, accepts the certificate and
 * key. */
bool http_transport_check(const char *cert, const char *key, char message[CLI_MESSAGE_BYTES_MAX]);
/* Returns the listener's entry for the connection of a request. */
struct connection *http_connection_entry(struct MHD_Connection *connection);
/* Gives the client HTTP_STALL_S_MAX from now, until the request ends. */
void http_connection_touch(struct MHD_Connection *connection);

#endif
