/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a node that hosts mailboxes: its storage, its sessions and their thread. */
#ifndef MSY_RELAY_SERVER_H
#define MSY_RELAY_SERVER_H

#include <limits.h>
#include <poll.h>

#include "node/common.h"
#include "relay/serve.h"

/* Maximum number of mailbox sessions of a relay. Another one displaces the least recently active
 * session of the network address that has the most. */
#define MSY_RELAY_SESSIONS_MAX 4096u
/* The same limit for sessions of devices that are on no allow list, which displace only each
 * other. It leaves room for all members of a space to connect at once. */
#define MSY_RELAY_GUESTS_MAX 320u

struct msy_relay_session;

struct msy_relay {
    meshsync_node *node;
    char path[PATH_MAX]; /* Absolute. */
    uint8_t source_key[16];
    int event_fd;
    _Atomic bool stops;
    _Atomic(enum msy_health) loss; /* Set once the mailboxes were deleted or replaced. */
    _Atomic bool failing;          /* From a disk error until a probe finds none. */
    _Atomic(struct msy_relay_session *) arrivals; /* From the network thread. */
    _Atomic uint32_t arrivals_count;
    bool has_thread; /* It starts with the first session. */
    pthread_t thread;
    struct pollfd *fds; /* The thread's own: the event, then one for each session. */
    uint32_t fds_cap;

    pthread_mutex_t turn; /* Held while waiting for `lock`, so that nobody is starved. */
    pthread_mutex_t lock; /* Guards the members below. */
    struct msy_relay_storage storage;
    struct msy_relay_session *sessions;
    struct msy_buf data;
    bool in_round, purges;
    uint64_t logged_ms;
    uint64_t probe_ms; /* When the next probe is due. */
};

/* Gets the node's relay. Unless `create` is set, returns E_NOT_FOUND if it hosts nothing. */
meshsync_status msy_relay_of(meshsync_node *node, bool create, struct msy_relay **relay,
                             meshsync_error *error);
/* Enclose a round of another thread. msy_relay_leave() returns any failure of the round. */
void msy_relay_enter(struct msy_relay *relay);
meshsync_status msy_relay_leave(struct msy_relay *relay, meshsync_error *error);
/* See relay/rebuild.h. Sessions wait meanwhile. */
meshsync_status msy_relay_repair(struct msy_relay *relay, bool *rebuilt, meshsync_error *error);
uint32_t msy_relay_sessions(const struct msy_relay *relay, const uint8_t *id);

#endif
