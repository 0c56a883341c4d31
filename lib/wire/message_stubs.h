/* SPDX-License-Identifier: Apache-2.0 */
/* The messages about forgotten changes (docs/internals/protocol.md, section 18): their names, and
 * the roll call, which says what lives. As in wire/message.h, decoders check the whole message,
 * allocate nothing, and return pointers into it. */
#ifndef MSY_WIRE_MESSAGE_STUBS_H
#define MSY_WIRE_MESSAGE_STUBS_H

#include "wire/message.h"

enum {
    /* Actor, number of the first, hash of the change before it, and how many follow. */
    MSY_NAMES_RUN_BYTES = 60,
    MSY_NAMES_HASH_BYTES = 32,
    MSY_NAMES_MAX = 2048,     /* In one NAMES: as many bytes as a good CHANGES has. */
    MSY_LIVING_ASK_MAX = 1024 /* Longest question of a roll call, bytes. */
};

/* Names of changes that follow each other in the chain of an actor. Without any it says that the
 * sender's last change of the actor has the number first. */
struct msy_names_run {
    struct msy_actor actor;
    uint64_t first;        /* Number of the first change. */
    const uint8_t *before; /* Hash of the change before it; zeros when first is 1. Without
                              names: be64 stamp, zeros. */
    const uint8_t *hashes; /* One after the other; NULL when count is 0. */
    uint32_t count;
};

/*
 * Encoding. If a function fails, out is unchanged.
 */
/* Begins a NAMES message without runs. msy_message_put_run() begins a run of one actor in it, and
 * msy_message_put_name() adds a hash to the last run; both correct the lengths. */
meshsync_status msy_message_begin_names(struct msy_buf *out, uint32_t channel);
meshsync_status msy_message_put_run(struct msy_buf *out, size_t start,
                                    const struct msy_actor *actor, uint64_t first,
                                    const uint8_t before[MSY_NAMES_HASH_BYTES]);
meshsync_status msy_message_put_name(struct msy_buf *out, size_t start, size_t run,
                                     const uint8_t hash[MSY_NAMES_HASH_BYTES]);
/* ROLL and LIVING: a question or an answer. */
meshsync_status msy_message_put_living(struct msy_buf *out, enum msy_message_type type,
                                       uint64_t channel, meshsync_bytes bytes);

/*
 * Decoding: each function reads the content of a message. False when it is malformed.
 */
/* *list points to the runs. There is at least one. */
bool msy_message_get_names(meshsync_bytes content, uint32_t *channel, meshsync_bytes *list);
bool msy_names_next(struct msy_cursor *list, struct msy_names_run *run);
bool msy_message_get_living(meshsync_bytes content, uint64_t *channel, meshsync_bytes *bytes);

#endif
