/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a listener's connections by client, and displaces those of the greediest. */
#include "http/connections.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

/* A client must hold this many more than another to be displaced by it, or else clients with
 * similar shares would keep displacing each other. */
enum { CONNECTION_LEAD_MIN = 8 };

/* ANONYMOUS -> BUSY <-> IDLE, and BUSY -> STREAMING -> IDLE. Any state may end in CLOSING. */
enum connection_state {
    CONNECTION_CLOSING,
    CONNECTION_ANONYMOUS,
    CONNECTION_IDLE,
    CONNECTION_STREAMING,
    CONNECTION_BUSY
};

struct connection {
    struct connections *table;
    int fd;
    enum connection_state state;
    uint64_t since;
    struct {
        uint8_t address[sizeof(struct in6_addr)];
        char token[MESHSYNC_NAME_BYTES_MAX + 1];
    } client;
};

static void connection_enter(struct connection *connection, enum connection_state state)
{
    struct connections *table = connection->table;
    table->admitted -= connection->state >= CONNECTION_IDLE ? 1 : 0;
    table->streams -= connection->state == CONNECTION_STREAMING ? 1 : 0;
    table->closing -= connection->state == CONNECTION_CLOSING ? 1 : 0;
    table->admitted += state >= CONNECTION_IDLE ? 1 : 0;
    table->streams += state == CONNECTION_STREAMING ? 1 : 0;
    table->closing += state == CONNECTION_CLOSING ? 1 : 0;
    connection->state = state;
    connection->since = table->clock++;
}

static int connection_compare_clients(const struct connection *a, const struct connection *b)
{
    return memcmp(&a->client, &b->client, sizeof a->client);
}

/* Groups connections by client, with the one whose loss costs least first. */
static int connection_compare(const void *one, const void *other)
{
    const struct connection *a = *(struct connection *const *)one;
    const struct connection *b = *(struct connection *const *)other;
    const int order = connection_compare_clients(a, b);
    return order != 0             ? order
           : a->state != b->state ? (int)a->state - (int)b->state
                                  : (a->since > b->since) - (a->since < b->since);
}

/* Closes a connection of the client that has the most in the states from `low` to `high`. That
 * client must lead the client of `rival`, unless this is NULL. The caller holds the lock. */
static bool connection_displace(struct connections *table, enum connection_state low,
                                enum connection_state high, const struct connection *rival)
{
    struct connection *first = NULL, *chosen = NULL;
    size_t held = 0, most = 0, own = 0;
    qsort((void *)table->all, table->count, sizeof(struct connection *), connection_compare);
    for (size_t i = 0; i < table->count; i++) {
        struct connection *at = table->all[i];
        if (at->state < low || at->state > high) {
            continue;
        }
        if (first == NULL || connection_compare_clients(first, at) != 0) {
            first = at;
            held = 0;
        }
        held++;
        own += rival != NULL && connection_compare_clients(rival, at) == 0 ? 1 : 0;
        if (chosen == NULL || held > most || (held == most && first->since < chosen->since)) {
            chosen = first;
            most = held;
        }
    }
    if (chosen == NULL || (rival != NULL && most < own + CONNECTION_LEAD_MIN)) {
        return false;
    }
    (void)shutdown(chosen->fd, SHUT_RDWR); /* Fails only if the client has already left. */
    connection_enter(chosen, CONNECTION_CLOSING);
    return true;
}

struct connection *connection_add(struct connections *table, int fd, const struct sockaddr *from)
{
    struct connection *connection = malloc(sizeof *connection);
    union http_address address;
    if (connection == NULL) {
        return NULL;
    }
    *connection = (struct connection){.table = table, .fd = fd, .state = CONNECTION_ANONYMOUS};
    if (from->sa_family == AF_INET6) {
        memcpy(&address.v6, from, sizeof address.v6);
        memcpy(connection->client.address, &address.v6.sin6_addr, sizeof address.v6.sin6_addr);
    } else {
        memcpy(&address.v4, from, sizeof address.v4);
        memcpy(connection->client.address, &address.v4.sin_addr, sizeof address.v4.sin_addr);
    }
    (void)pthread_mutex_lock(&table->lock);
    if (table->count - table->closing >= table->limit) {
        (void)connection_displace(table, CONNECTION_ANONYMOUS, CONNECTION_ANONYMOUS, NULL);
    }
    if (table->count < HTTP_SOCKETS_MAX) {
        connection->since = table->clock++;
        table->all[table->count++] = connection;
    } else {
        free(connection);
        connection = NULL;
    }
    const int backlog = (int)table->closing - HTTP_CLOSING_MAX / 2;
    (void)pthread_mutex_unlock(&table->lock);
    if (backlog > 0) { /* Accept no faster than the displaced threads end. */
        (void)poll(NULL, 0, backlog);
    }
    return connection;
}

void connection_remove(struct connection *connection)
{
    struct connections *table = connection->table;
    size_t i = 0;
    (void)pthread_mutex_lock(&table->lock);
    connection_enter(connection, CONNECTION_ANONYMOUS);
    while (table->all[i] != connection) {
        i++;
    }
    table->all[i] = table->all[--table->count];
    (void)pthread_mutex_unlock(&table->lock);
    free(connection);
}

bool connection_admit(struct connection *connection, const char *token)
{
    struct connections *table = connection->table;
    (void)pthread_mutex_lock(&table->lock);
    memset(connection->client.token, 0, sizeof connection->client.token);
    memcpy(connection->client.token, token, strnlen(token, MESHSYNC_NAME_BYTES_MAX));
    const bool good = connection->state >= CONNECTION_IDLE ||
                      (connection->state == CONNECTION_ANONYMOUS &&
                       (table->admitted < HTTP_CONNECTIONS_MAX ||
                        connection_displace(table, CONNECTION_IDLE, CONNECTION_BUSY, connection)));
    if (good) {
        connection_enter(connection, CONNECTION_BUSY);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return good;
}

bool connection_stream(struct connection *connection)
{
    struct connections *table = connection->table;
    (void)pthread_mutex_lock(&table->lock);
    const bool good =
        connection->state == CONNECTION_BUSY &&
        (table->streams < HTTP_STREAMS_MAX ||
         connection_displace(table, CONNECTION_STREAMING, CONNECTION_STREAMING, connection));
    if (good) {
        connection_enter(connection, CONNECTION_STREAMING);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return good;
}

void connection_end_request(struct connection *connection)
{
    (void)pthread_mutex_lock(&connection->table->lock);
    if (connection->state > CONNECTION_IDLE) {
        connection_enter(connection, CONNECTION_IDLE);
    }
    (void)pthread_mutex_unlock(&connection->table->lock);
}
