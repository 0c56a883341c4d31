/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The SWIM membership messages (docs/internals/protocol.md, section 15). MEMBERS carries membership
 * updates, SIGHT is an indirect probe, and TALLY is a digest of the member table. As in
 * wire/message.h, decoders validate the whole message, allocate nothing, and return pointers into
 * the input.
 */
#ifndef MSY_WIRE_MESSAGE_SWIM_H
#define MSY_WIRE_MESSAGE_SWIM_H

#include "wire/message.h"

enum {
    MSY_MESSAGE_UPDATES_MAX = 64, /* Maximum number of updates per MEMBERS message. */
    MSY_SWIM_ACCUSERS_MAX = 3,    /* Maximum number of suspecting nodes that an update lists. */
    MSY_SWIM_ACCUSER_BYTES = 8,
    MSY_SIGHT_DEVICE_BYTES = 8,
    MSY_TALLY_BINS = 32,
    MSY_TALLY_BYTES = 4 * MSY_TALLY_BINS
};

/* Within one incarnation, the state with the higher number takes precedence. */
enum msy_swim_state {
    MSY_SWIM_ALIVE = 1,
    MSY_SWIM_SUSPECT = 2,
    MSY_SWIM_DEAD = 3,
    MSY_SWIM_LEFT = 4
};

/* A membership update: the state of one device in one incarnation. */
struct msy_swim_update {
    uint8_t device[MSY_DEVICE_BYTES];
    uint64_t incarnation; /* 1 to MSY_SEQ_MAX. */
    uint32_t age_s;       /* Time since the incarnation began. */
    uint8_t state;        /* enum msy_swim_state */
    uint8_t accusers_count;
    uint8_t accusers[MSY_SWIM_ACCUSERS_MAX][MSY_SWIM_ACCUSER_BYTES]; /* In order of arrival. */
};

struct msy_swim_updates {
    uint32_t grace_s; /* Extra seconds that peers should wait before they suspect the sender. */
    uint32_t count;
    struct msy_cursor at; /* The updates, already validated. */
};

enum msy_sight_kind {
    MSY_SIGHT_ASK = 0,  /* Request: the sender has not heard from the device for `ms`
                           milliseconds. */
    MSY_SIGHT_HEARD = 1 /* Reply: the sender heard from the device `ms` milliseconds ago. */
};

struct msy_sight {
    uint64_t kind;
    uint8_t device[MSY_SIGHT_DEVICE_BYTES]; /* Prefix of the device key. */
    uint64_t ms;
};

struct msy_tally {
    bool reply;
    uint32_t count; /* 1, or MSY_TALLY_BINS. */
    uint32_t bins[MSY_TALLY_BINS];
};

/* Each encoder appends one complete message. On failure, out is unchanged. */
meshsync_status msy_message_put_members(struct msy_buf *out, uint32_t patience_s,
                                        const struct msy_swim_update *updates, uint32_t count);
meshsync_status msy_message_put_sight(struct msy_buf *out, const struct msy_sight *sight);
meshsync_status msy_message_put_tally(struct msy_buf *out, const struct msy_tally *tally);

/* Each decoder reads the content of one message, and returns false if it is malformed. */
bool msy_message_get_members(meshsync_bytes content, struct msy_swim_updates *updates);
bool msy_swim_updates_next(struct msy_swim_updates *updates, struct msy_swim_update *update);
bool msy_message_get_sight(meshsync_bytes content, struct msy_sight *sight);
bool msy_message_get_tally(meshsync_bytes content, struct msy_tally *tally);

#endif
