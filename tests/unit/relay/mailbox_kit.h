/* SPDX-License-Identifier: Apache-2.0 */
/* A real relay with the mailbox "m", and clients of it. */
#ifndef TESTS_UNIT_RELAY_MAILBOX_KIT_H
#define TESTS_UNIT_RELAY_MAILBOX_KIT_H

#include "relay/pipeline.h"
#include "unit/api/api_kit.h"

enum { POST_DEVICES = 600, POST_MIB = 1 << 20, POST_BYTES_MAX = 8 * POST_MIB };

struct post {
    char root[API_PATH_BYTES_MAX], folder[API_PATH_BYTES_MAX];
    struct msy_alloc alloc;
    meshsync_node *node;
    struct msy_mailbox_ticket ticket;
    struct msy_identity *identities[POST_DEVICES];
    struct msy_mailbox *clients[POST_DEVICES];
};

/* Device 0 administers the mailbox, device 1 is listed, and the others are guests. */
struct post *post_open(uint64_t quota_bytes);
void post_close(struct post *post);
/* Starts the relay in post->folder, at the same address each time. */
void post_start(struct post *post);
void post_stop(struct post *post);
struct msy_mailbox *post_client(struct post *post, uint32_t device);
struct msy_mailbox_device post_entry(struct post *post, uint32_t device, uint8_t role);
meshsync_mailbox_info post_info(struct post *post);
/* Returns the disk space of the relay's data files. */
uint64_t post_file_bytes(struct post *post);

/* The bytes of an envelope or blob follow from its size, and so does a blob's name. */
meshsync_bytes post_bytes(size_t size);
const uint8_t *post_name(size_t size);
meshsync_status post_put(struct msy_mailbox *client, size_t size, uint64_t replace_before);
meshsync_status post_put_blob(struct msy_mailbox *client, size_t size);
/* These check the bytes that they read. post_read() returns the sum of the envelopes' sizes. */
uint64_t post_read(struct msy_mailbox *client, struct msy_mailbox_position *at);
bool post_get_blob(struct msy_mailbox *client, size_t size);

#endif
