/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Links: sockets that libuv polls. Links use send() with MSG_NOSIGNAL. The streams of
 * libuv use write(), which could raise SIGPIPE in a host program that runs the loop.
 *
 *    dialled: RESOLVING --> CONNECTING --> UP --> LINGERING --> destroyed
 *    accepted:                             UP
 *
 * A link that fails in any state is destroyed. The mesh machine is told, unless it closed the link
 * itself.
 */
#ifndef MSY_NET_LINK_H
#define MSY_NET_LINK_H

#include "net/address.h"
#include <netdb.h>

#include "net/network.h"

enum { MSY_LINK_TARGETS_MAX = 8 };

enum msy_link_state {
    MSY_LINK_RESOLVING = 0,
    MSY_LINK_CONNECTING = 1,
    MSY_LINK_UP = 2,
    MSY_LINK_LINGERING = 3 /* All is sent and our side is shut down; waits for the other side to
                              close. */
};

struct msy_link {
    struct msy_link *next, **link; /* In links. */
    struct msy_link *bucket_next;
    struct msy_link *dirty_next;
    struct msy_network *net;
    uint32_t number;
    enum msy_link_state state;
    bool is_dirty;
    bool accepted;
    bool told_up;   /* The machine knows the link. */
    bool closing;   /* The machine closed the link: send the rest, then end. */
    bool failed;    /* The link must be destroyed; status and words say why. */
    bool destroyed; /* Only the handles of libuv are left. */
    meshsync_status status;
    int fd;     /* -1: none. */
    int events; /* The events that libuv polls for. */
    bool poll_open;
    bool resolving; /* The host name is being looked up. */
    bool retry;     /* Try the next target once libuv has released the poll handle. */
    uint32_t reads; /* How many more reads this turn of the loop has for the link. */
    uv_poll_t poll;
    uint32_t refs; /* Users of this memory: libuv's handle, and running functions. */
    struct msy_buf out;
    size_t out_sent;      /* Bytes at the front of out that were sent. */
    uint64_t sent_since;  /* Bytes sent since the last report to the machine. */
    uint64_t deadline_ms; /* 0: none. */
    struct sockaddr_storage targets[MSY_LINK_TARGETS_MAX]; /* Addresses to try. */
    socklen_t targets_len[MSY_LINK_TARGETS_MAX];
    uint32_t targets_count, target_next;
    char text[MESHSYNC_ADDRESS_BYTES_MAX]; /* The dialled address, or that of the other side. */
    char words[128];
};

/* Finds a link by its number. NULL: there is none. */
struct msy_link *msy_link_find(struct msy_network *net, uint32_t number);
/* Makes a link and begins to connect. The machine hears of failures later. False: no memory. */
bool msy_link_dial(struct msy_network *net, uint32_t number, const char *text);
/* Passes the addresses of a host name, or the error of getaddrinfo, to the links that wait for
 * them. */
void msy_link_named(struct msy_network *net, const char *text, int result,
                    const struct addrinfo *found);
void msy_link_send(struct msy_link *link, meshsync_bytes bytes);
void msy_link_close(struct msy_link *link);
/* Reads once and passes the bytes to the machine. False: there is nothing more to read in this turn
 * of the loop. */
bool msy_link_read(struct msy_link *link);
/* Reports the link's events to the machine, sends waiting bytes, and destroys the link if it has
 * ended. */
void msy_link_settle(struct msy_link *link);
void msy_link_destroy_all(struct msy_network *net);
void msy_link_mark(struct msy_link *link);
/* Handles links whose deadline has come. Returns the next deadline, or UINT64_MAX. */
uint64_t msy_link_deadlines(struct msy_network *net, uint64_t now_ms);
/* Stops or continues reading all links. */
void msy_link_pause(struct msy_network *net, bool paused);
/* Takes a socket that a listener accepted. */
void msy_link_accept(struct msy_network *net, int fd, const struct sockaddr_storage *from,
                     socklen_t from_len);

#endif
