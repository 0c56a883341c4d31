/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Links are stream sockets that libuv polls. They use send() with MSG_NOSIGNAL instead of libuv
 * streams. A libuv stream calls write(), which could raise SIGPIPE in the host program.
 *
 *    dialled: RESOLVING --> CONNECTING --> UP --> LINGERING --> destroyed
 *    accepted:                             UP
 *
 * A link that fails in any state is destroyed. The mesh state machine is notified, unless it closed
 * the link itself. While a tunnel through a proxy may still succeed, a dialled link returns to
 * RESOLVING instead.
 */
#ifndef MSY_NET_LINK_SOCKET_H
#define MSY_NET_LINK_SOCKET_H

#include "net/address.h"
#include <netdb.h>

#include "net/link_monitor.h"
#include "net/link_pacing.h"
#include "net/network.h"
#include "net/tunnel.h"

/* Maximum number of open links, dialled and accepted together. Further incoming connections are
 * closed immediately. */
#define MSY_LINKS_MAX (2 * MSY_SESSIONS_MAX)
/* Maximum number of unsent bytes on a link. A link that exceeds this limit is closed. Normally the
 * mesh state machine stops sending long before the limit is reached. */
#define MSY_LINK_OUT_BYTES_MAX (256u << 20)
/* Maximum size of one read from a socket, in bytes. */
#define MSY_LINK_READ_BYTES (64u << 10)
/* Maximum number of reads from one link per loop iteration, so that no link starves the others. */
#define MSY_LINK_READS_MAX 4
/* Timeout for the DNS lookup before connecting, in ms. The timeout is long because the system
 * resolver waits 5 s for each name server. */
#define MSY_LINK_DNS_MS_MAX 30000
/* Timeouts for connecting a link, in ms; see msy_link_connect_ms(). */
#define MSY_LINK_CONNECT_MS_MIN 5000
#define MSY_LINK_CONNECT_MS_MAX 15000
/* Pause between direct attempts while a proxy has not answered, in ms. */
#define MSY_LINK_REDIAL_MS 1000
/* Timeout for closing a link gracefully, in ms. */
#define MSY_LINK_LINGER_MS_MAX 1000

enum { MSY_LINK_TARGETS_MAX = 8 };

enum msy_link_state {
    MSY_LINK_RESOLVING = 0,
    MSY_LINK_CONNECTING = 1,
    MSY_LINK_UP = 2,
    MSY_LINK_LINGERING = 3 /* Flushed and shut down for writing; waiting for the peer to close. */
};

struct msy_link {
    struct msy_link *next, **link; /* Position in the list net->links. */
    struct msy_link *bucket_next;
    struct msy_link *dirty_next;
    struct msy_network *net;
    uint32_t number;
    enum msy_link_state state;
    bool is_dirty;
    bool accepted;
    bool reported_up; /* True if LINK_UP was reported to the mesh state machine. */
    bool closing;     /* True if the mesh state machine closed the link. Pending output is still
                         sent. */
    bool failed;      /* True if the link has failed and must be destroyed; `status` holds the
                         reason. */
    bool destroyed;   /* True if the link is destroyed and only its libuv handle remains. */
    meshsync_status status;
    int fd;     /* -1 if there is no socket. */
    int events; /* The events that libuv polls for. */
    bool poll_open;
    bool resolving; /* True while the host name is being looked up. */
    bool retry;     /* True if the next address must be tried after libuv releases the poll
                       handle. */
    uint32_t reads; /* Reads left for this link in the current loop iteration. */
    uv_poll_t poll;
    uint32_t refs; /* References from the libuv handle and from running functions. */
    struct msy_pacing pacing;
    struct msy_link_monitor monitor;
    struct msy_buf out;
    size_t out_sent;      /* Number of leading bytes of `out` that have been sent. */
    uint64_t sent_since;  /* Bytes sent since the last LINK_DRAINED event. */
    uint64_t connect_ms;  /* The timeout for each target. */
    uint64_t deadline_ms; /* 0 if there is no deadline. */
    struct sockaddr_storage targets[MSY_LINK_TARGETS_MAX]; /* Addresses to try. */
    socklen_t targets_len[MSY_LINK_TARGETS_MAX];
    uint32_t targets_count, target_next;
    char text[MESHSYNC_ADDRESS_BYTES_MAX]; /* The dialled or remote address. */
    char message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    int32_t reason;            /* The enum meshsync_reason of the failure. */
    struct msy_tunnel *tunnel; /* The attempt through a proxy (owned), or NULL. */
    bool is_tunnelled;         /* True if the socket leads to a proxy. */
    bool tunnel_alone;         /* True if a direct attempt has failed, or none is made. */
};

/* Short and long attempts alternate. A short one reports a failure soon. A long one gets through
 * the queue of a slow link that another transfer has filled. */
static inline uint64_t msy_link_connect_ms(uint64_t failures)
{
    return failures % 2 == 0 ? MSY_LINK_CONNECT_MS_MIN : MSY_LINK_CONNECT_MS_MAX;
}

/* Returns the link with this number, or NULL. */
struct msy_link *msy_link_find(struct msy_network *net, uint32_t number);
/* Creates a link and starts connecting. Connection failures are reported later as events. Returns
 * false if out of memory. */
bool msy_link_dial(struct msy_network *net, uint32_t number, const char *text, uint64_t failures);
/* Passes the result of a DNS lookup to the links that are waiting for that host name. `result` is
 * the return value of getaddrinfo(). */
void msy_link_resolved(struct msy_network *net, const char *text, int result,
                       const struct addrinfo *found);
void msy_link_send(struct msy_link *link, meshsync_bytes bytes);
void msy_link_close(struct msy_link *link);
/* Acts on what the kernel knows about the busy links. */
void msy_link_check_health(struct msy_network *net, uint64_t now_ms);
/* Ends a link silently, and returns its open socket. */
int msy_link_take_socket(struct msy_link *link);
/* Reads once and passes the data to the mesh state machine. Returns false if there is nothing more
 * to read in this loop iteration. */
bool msy_link_read(struct msy_link *link);
/* Reports the link's events to the mesh state machine, flushes its output, and destroys the link if
 * it has ended. */
void msy_link_settle(struct msy_link *link);
void msy_link_destroy_all(struct msy_network *net);
void msy_link_mark(struct msy_link *link);
/* Steps tunnels and fails overdue links. Returns the next deadline, or UINT64_MAX. */
uint64_t msy_link_deadlines(struct msy_network *net, uint64_t now_ms);
/* Pauses or resumes reading on all links. */
void msy_link_pause(struct msy_network *net, bool paused);
/* Keeps the kernel's queue of unsent bytes short, so that a change does not wait behind files. */
void msy_link_limit_unsent(struct msy_link *link);
/* Keeps the queue in the network short too, for the next second. */
void msy_link_pace(struct msy_link *link);
/* Creates a link for an accepted socket, and takes ownership of the socket. */
void msy_link_accept(struct msy_network *net, int fd, const struct sockaddr_storage *from,
                     socklen_t from_len);

#endif
