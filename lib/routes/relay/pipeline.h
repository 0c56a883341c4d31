/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a mailbox client, and its pipeline of requests. */
#ifndef MSY_RELAY_PIPELINE_H
#define MSY_RELAY_PIPELINE_H

#include "relay/dial.h"

/* First pause between attempts to reach a relay. It doubles after each attempt. */
#define MSY_MAILBOX_RETRY_MS_MIN 50u
/* Longest pause between attempts to reach a relay. */
#define MSY_MAILBOX_RETRY_MS_MAX 10000u
/* How long a device tries to resume a transfer of envelopes or files. A relay can restart in it. */
#define MSY_MAILBOX_RESUME_MS_MAX 60000u

/* Smaller messages are no progress, so that routine writes do not prolong a wait that is stuck. */
enum { MSY_PIPELINE_MOVING_BYTES = 4096 };
enum { MSY_PIPELINE_WINDOW = 64 }; /* Unanswered requests. Their bytes have a limit too. */

struct msy_pipeline_request {
    uint32_t op;
    struct msy_mailbox_fields fields;
    struct msy_buf message;
    struct msy_relay_window *window; /* Set if it moves a piece of an envelope, or blobs. */
    uint64_t bytes;                  /* Its share of that window. */
    struct msy_relay_departure departure;
    size_t blobs; /* The number that msy_mailbox_blobs_take() delivers. */
};

struct msy_mailbox {
    struct msy_relay_dial dial;
    struct msy_mailbox_state state;
    struct msy_pipeline_request
        pending[MSY_PIPELINE_WINDOW]; /* A ring of the unanswered requests. */
    uint64_t answered, asked;
    struct msy_mailbox_reply reply; /* The last one. */
    bool is_broken;                 /* True if a request could not be sent on this connection. */
    uint64_t retry_ms, retry_at_ms, connected_ms;
    uint64_t seen_version; /* At the last return from a wait, or UINT64_MAX. */
    struct msy_relay_window up, down;
    uint64_t window_max; /* For both directions. */
    uint64_t rtt_ms;     /* The fastest reply on this connection. */
    uint64_t beat_ms;    /* The interval of heartbeats to ask for. */
    bool is_moving; /* A transfer has advanced since the last wait, so an outage is waited out. */
    bool was_cut;   /* The last connection ended within a reply. */
    msy_mailbox_connect_fn on_connect; /* May be NULL. */
    void *user;

    struct msy_buf page_bytes;
    struct msy_mailbox_page page;
    struct msy_mailbox_position page_after;
    bool has_page; /* True if a wait has fetched a page that was not read yet. */
    struct msy_buf block;
    struct msy_mailbox_fields block_of; /* The item and the offset of `block`. */

    struct msy_buf piece, blobs; /* Not yet sent. */
    struct msy_mailbox_fields upload;
    uint64_t uploaded_seq; /* The last envelope that it has stored, which it need not read. */
    meshsync_status upload_failed, blobs_failed;
    struct {
        uint8_t *present; /* Borrowed until the request is retired, and then NULL. */
        size_t count;
        meshsync_status status;
    } probe;
};

static inline uint64_t msy_relay_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

uint64_t msy_pipeline_random(void);
meshsync_status msy_pipeline_explain(const struct msy_mailbox *client, meshsync_status status,
                                     meshsync_error *error);
struct msy_pipeline_request *msy_pipeline_slot(struct msy_mailbox *client, uint64_t number);
/* Retires the oldest request. The failure of an upload is kept for a later call. */
void msy_pipeline_retire(struct msy_mailbox *client, meshsync_status status);
meshsync_status msy_pipeline_give_up(struct msy_mailbox *client, meshsync_status status);
meshsync_status msy_pipeline_take(struct msy_mailbox *client, uint64_t until_ms);
meshsync_status msy_pipeline_connect(struct msy_mailbox *client);
/* Waits for the reply to the oldest request, and returns a failure of the connection. */
meshsync_status msy_pipeline_receive(struct msy_mailbox *client);
/* Returns the bytes that may still be requested or sent. One request may exceed them. */
uint64_t msy_pipeline_room(const struct msy_mailbox *client, const struct msy_relay_window *window);
/* Returns the size for the next request. */
uint64_t msy_pipeline_piece(const struct msy_mailbox *client,
                            const struct msy_relay_window *window);
/* Counts the newest request, which must have been queued, against a window. */
void msy_pipeline_charge(struct msy_mailbox *client, struct msy_relay_window *window,
                         uint64_t bytes);
/* Queues a request. An upload first waits for room. The last reply stays valid unless it waits. */
meshsync_status msy_pipeline_send(struct msy_mailbox *client, uint32_t op,
                                  const struct msy_mailbox_fields *fields, meshsync_bytes data);
/* Waits for all replies, and returns the status of the last. */
meshsync_status msy_pipeline_drain(struct msy_mailbox *client);
meshsync_status msy_pipeline_call(struct msy_mailbox *client, uint32_t op,
                                  const struct msy_mailbox_fields *fields, meshsync_bytes data,
                                  meshsync_error *error);
/* True if this request is unanswered, and has the given place in the pipeline. */
bool msy_pipeline_is_pending(struct msy_mailbox *client, uint64_t number, uint32_t op,
                             const struct msy_mailbox_fields *fields);

#endif
