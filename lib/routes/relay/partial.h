/* SPDX-License-Identifier: Apache-2.0 */
/* The calls of a mailbox client for parts of envelopes: uploads that continue in a later session,
 * and reads of exact ranges, also of an unfinished upload. Relays before release 0.5 answer
 * E_UNSUPPORTED. */
#ifndef MSY_RELAY_PARTIAL_H
#define MSY_RELAY_PARTIAL_H

#include "relay/mailbox.h"

/* A reader stops waiting for an upload that has not grown for this long, and looks again later. */
#define MSY_MAILBOX_FOLLOW_MS_MAX 20000u

/* An unfinished upload, in the order of its numbers on the wire. */
struct msy_mailbox_upload {
    uint64_t handle; /* It can be read at the position {0, handle}. */
    uint64_t id;     /* 0 for that of another device. */
    uint64_t size, idle_ms;
};
/* Replaces the content of `list` with the mailbox's struct msy_mailbox_upload. *arriving changes
 * while another device's piece arrives, and is 0 if none does. */
meshsync_status msy_mailbox_uploads(struct msy_mailbox *client, struct msy_buf *list,
                                    uint64_t *arriving, meshsync_error *error);

/* Call after msy_mailbox_put_begin(), to write the upload `id` from an offset on. */
void msy_mailbox_put_seek(struct msy_mailbox *client, uint64_t id, uint64_t offset);
/* Leaves the upload unfinished at the relay, which may lack up to 64 KiB of what was written. */
meshsync_status msy_mailbox_put_pause(struct msy_mailbox *client, meshsync_error *error);

struct msy_mailbox_part {
    struct msy_mailbox_position at;
    uint64_t size; /* What the relay is known to have. */
    uint64_t from, until;
    /* Gets the bytes in order. Any status but OK ends the read. It must not call the client. */
    meshsync_status (*take)(void *user, meshsync_bytes bytes);
    void *user;
};
/* Reads up to `until` or the end of the envelope, and waits for an upload to grow. Returns
 * E_TIMEOUT if it has stalled, and E_FORGOTTEN if it is gone. */
meshsync_status msy_mailbox_read_part(struct msy_mailbox *client, struct msy_mailbox_part part,
                                      meshsync_error *error);

#endif
