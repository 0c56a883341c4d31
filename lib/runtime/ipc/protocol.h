/* SPDX-License-Identifier: Apache-2.0 */
/* The messages that a client process and the owner of a folder exchange over the commit socket, and
 * the socket I/O that both sides use (docs/internals/sharing.md). */
#ifndef MSY_IPC_PROTOCOL_H
#define MSY_IPC_PROTOCOL_H

#include "ipc/socket.h"
#include "node/work_item.h"

/* Maximum size of a message. The largest is one full transaction, or one change of a bundle. */
#define MSY_SHARE_MESSAGE_BYTES_MAX (32u << 20)
/* Both sides must have the same number. Some replies are C structs, so extending one changes the
 * protocol, and needs a new number. */
#define MSY_SHARE_VERSION 0x10006u

enum msy_share_op {
    MSY_SHARE_HELLO = 1,
    MSY_SHARE_BATCH = 2,
    MSY_SHARE_CREATE = 3,
    MSY_SHARE_JOIN = 4,
    MSY_SHARE_LEAVE = 5,
    MSY_SHARE_WAIT = 6,
    MSY_SHARE_WAIT_SYNCED = 7,
    MSY_SHARE_OWNER = 8,
    MSY_SHARE_STATS = 9,
    MSY_SHARE_PEER_AT = 10,
    MSY_SHARE_REFUSAL_AT = 11,
    MSY_SHARE_MEMBER_AT = 12,
    MSY_SHARE_LISTEN_AT = 13,
    MSY_SHARE_DIAL = 14,
    MSY_SHARE_METER = 15,
    MSY_SHARE_ROUND = 16,
    MSY_SHARE_BACKUP = 17,
    MSY_SHARE_NOTICE = 18,
    MSY_SHARE_COMPACT = 19,
    MSY_SHARE_FILES = 20,
    MSY_SHARE_SPACE_PEER_AT = 21,
    MSY_SHARE_CAUGHT_UP = 23,
    MSY_SHARE_SPACE_RELAY = 24,
    MSY_SHARE_OUTLOOK = 25,
    MSY_SHARE_CHECK = 30
};

/* A request or a reply. The meaning of the arguments depends on the operation. */
struct msy_share_message {
    int32_t code; /* A request's enum msy_share_op, or a reply's status. */
    uint32_t space;
    uint64_t a, b;       /* In the reply to a failed request, b is the enum meshsync_reason. */
    meshsync_bytes text; /* In a reply, the error message. */
    meshsync_bytes data;
};

/* The bits of `b` in a WAIT request that follow the agreement and the number of peers. */
enum { MSY_SHARE_WAIT_HASTY_AT = 33, MSY_SHARE_WAIT_FILES_AT = 34 };

/* The code of the last message of an owner that closes or has no room for the connection. It tells
 * the client that its request, if it sent one, was not executed. */
enum { MSY_SHARE_GOODBYE = 1 };

/* Identifies the store, including its file, because a copy of a folder has the same store id. */
enum { MSY_SHARE_STORE_BYTES = 16 + 8 };
meshsync_status msy_share_store_id(meshsync_node *node, int folder_fd,
                                   uint8_t id[MSY_SHARE_STORE_BYTES], meshsync_error *error);

/* One end of a connection. */
struct msy_share_link {
    int fd;             /* A non-blocking socket, or -1. */
    int passed_fd;      /* A descriptor that arrived with the last message, or -1. Owned. */
    struct msy_buf in;  /* Holds the last message received. */
    struct msy_buf out; /* Holds the message being sent. */
    /* Blocks until the socket may be ready for the poll() events. An error ends the transfer. */
    meshsync_status (*wait)(struct msy_share_link *link, short events);
};

void msy_share_link_init(struct msy_share_link *link, struct msy_alloc *alloc,
                         meshsync_status (*wait)(struct msy_share_link *link, short events));
/* Closes the descriptors and frees the buffers. The link can then be connected again. */
void msy_share_link_close(struct msy_share_link *link);
/* Sends a message, with the descriptor `fd` unless that is -1. After a failure, the other side has
 * not received the whole message. Returns E_UNREACHABLE if that side has closed the connection. */
meshsync_status msy_share_send(struct msy_share_link *link, const struct msy_share_message *message,
                               int fd);
/* Receives a message, which is valid until the next call. Returns E_UNREACHABLE at the end of the
 * connection, and E_PROTOCOL for a malformed message. */
meshsync_status msy_share_receive(struct msy_share_link *link, struct msy_share_message *message);

/* The data of a BATCH request is a sequence of events, and that of its reply has one answer for
 * each event. */
meshsync_status msy_share_put_event(struct msy_buf *out, const struct msy_replica_event *event);
/* Reads an event into a new work item, without validating its intents. Returns E_PROTOCOL if the
 * encoding is malformed, or if a client may not send this type of event. */
meshsync_status msy_share_get_event(struct msy_cursor *in, struct msy_work *work);
meshsync_status msy_share_put_answer(struct msy_buf *out, const struct msy_answer *answer);
bool msy_share_get_answer(struct msy_cursor *in, struct msy_replica_effect *effect);
/* Copies bytes to a zero-terminated string. Returns false if they do not fit or contain a zero. */
bool msy_share_text(meshsync_bytes bytes, char *out, size_t size);

#endif
