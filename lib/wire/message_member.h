/* SPDX-License-Identifier: Apache-2.0 */
/* The messages about which nodes are alive (docs/internals/protocol.md, section 15). As in
 * wire/message.h, decoders check the whole message, allocate nothing, and return pointers into
 * it. */
#ifndef MSY_WIRE_MESSAGE_MEMBER_H
#define MSY_WIRE_MESSAGE_MEMBER_H

#include "wire/message.h"

enum {
    MSY_WORDS_MAX = 64,        /* In one MEMBERS. */
    MSY_WORD_ACCUSERS_MAX = 3, /* More accusers have no effect: section 15. */
    MSY_WORD_ACCUSER_BYTES = 8,
    MSY_SIGHT_DEVICE_BYTES = 8,
    MSY_TALLY_BINS = 32,
    MSY_TALLY_BYTES = 4 * MSY_TALLY_BINS
};

/* Of two states of one incarnation the one further down this list wins. */
enum msy_word_state {
    MSY_WORD_ALIVE = 1,
    MSY_WORD_SUSPECT = 2,
    MSY_WORD_DEAD = 3,
    MSY_WORD_LEFT = 4
};

/* A statement about one device. */
struct msy_word {
    uint8_t device[MSY_DEVICE_BYTES];
    uint64_t incarnation; /* 1 to MSY_SEQ_MAX. */
    uint32_t age_s;       /* Time since the incarnation began. */
    uint8_t state;        /* enum msy_word_state */
    uint8_t accusers_count;
    uint8_t accusers[MSY_WORD_ACCUSERS_MAX][MSY_WORD_ACCUSER_BYTES]; /* In order of arrival. */
};

struct msy_words {
    uint32_t patience_s; /* Extra time that the sender may be silent. */
    uint32_t count;
    struct msy_cursor at; /* Already checked. */
};

enum msy_sight_kind {
    MSY_SIGHT_ASK = 0,  /* Asks: do you hear the device? I have not for ms. */
    MSY_SIGHT_HEARD = 1 /* Answers: I heard the device ms ago. */
};

struct msy_sight {
    uint64_t kind;
    uint8_t device[MSY_SIGHT_DEVICE_BYTES]; /* The first bytes of its key. */
    uint64_t ms;
};

struct msy_tally {
    bool reply;
    uint32_t count; /* 1, or MSY_TALLY_BINS. */
    uint32_t bins[MSY_TALLY_BINS];
};

/* Encoding: each function appends one whole message. If it fails, out is unchanged. */
meshsync_status msy_message_put_words(struct msy_buf *out, uint32_t patience_s,
                                      const struct msy_word *words, uint32_t count);
meshsync_status msy_message_put_sight(struct msy_buf *out, const struct msy_sight *sight);
meshsync_status msy_message_put_tally(struct msy_buf *out, const struct msy_tally *tally);

/* Decoding: each function reads the content of a message. False when it is malformed. */
bool msy_message_get_words(meshsync_bytes content, struct msy_words *words);
bool msy_words_next(struct msy_words *words, struct msy_word *word);
bool msy_message_get_sight(meshsync_bytes content, struct msy_sight *sight);
bool msy_message_get_tally(meshsync_bytes content, struct msy_tally *tally);

#endif
