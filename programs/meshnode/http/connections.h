/* SPDX-License-Identifier: Apache-2.0 */
/* Shares the connections of a listener among its clients. A client may use whatever is free. When
 * nothing is, the client that holds the most loses a connection. A client is an address together
 * with a token, so the users of a reverse proxy count separately. All functions are thread-safe. */
#ifndef MESHNODE_HTTP_CONNECTIONS_H
#define MESHNODE_HTTP_CONNECTIONS_H

#include <pthread.h>

#include "http/syntax.h"

enum {
    HTTP_CONNECTIONS_MAX = 256, /* With a valid token. Each has a thread. */
    HTTP_STREAMS_MAX = 192,     /* Leaves 64 connections for short requests. */
    HTTP_SURPLUS_MAX = 1024,    /* Further connections, which get only pages and errors. */
    HTTP_CLOSING_MAX = 64,      /* Displaced connections whose threads have yet to end. */
    HTTP_SOCKETS_MAX = HTTP_CONNECTIONS_MAX + HTTP_SURPLUS_MAX + HTTP_CLOSING_MAX
};

struct connection;

/* Initialize `lock` and `limit`, and zero the rest. */
struct connections {
    pthread_mutex_t lock;
    size_t limit, count, admitted, streams, closing;
    uint64_t clock;
    struct connection *all[HTTP_SOCKETS_MAX];
};

/* Adds a socket, which must stay open until it is removed. Returns NULL if out of memory. */
struct connection *connection_add(struct connections *table, int fd, const struct sockaddr *from);
void connection_remove(struct connection *connection);
/* Begins a request with a valid token of this name. Returns false if there is no capacity. */
bool connection_admit(struct connection *connection, const char *token);
/* Counts the admitted request as a stream. Returns false if there is no capacity. */
bool connection_stream(struct connection *connection);
void connection_end_request(struct connection *connection);

#endif
