/* SPDX-License-Identifier: Apache-2.0 */
/* Executes the requests of one client connection in the owner. */
#ifndef MSY_IPC_REQUESTS_H
#define MSY_IPC_REQUESTS_H

#include "ipc/protocol.h"
#include "node/common.h"

struct msy_share_session {
    struct msy_share_link link; /* Must be the first member. */
    meshsync_node *node;
    const uint8_t *store;       /* The id from msy_share_store_id(). Borrowed. */
    struct msy_events *mailbox; /* Owned. NULL until the client asks for notifications. */
    int folder_fd;              /* The node's folder. Borrowed. */
    bool greeted;               /* True once the handshake has succeeded. */
};

/* The caller must then set the folder, and the link's socket and wait function. */
void msy_share_session_init(struct msy_share_session *session, meshsync_node *node,
                            const uint8_t *store);
void msy_share_session_fini(struct msy_share_session *session);
/* Executes a request and sends its reply. An error means that the connection must be closed. */
meshsync_status msy_share_execute(struct msy_share_session *session,
                                  const struct msy_share_message *request);

#endif
