/* SPDX-License-Identifier: Apache-2.0 */
/* The messages of a session (docs/internals/protocol.md): framing, encoding, and decoding of
 * foreign bytes. A decoder checks the whole message before it returns. It allocates nothing; its
 * results point into the bytes. */
#ifndef MSY_WIRE_MESSAGE_H
#define MSY_WIRE_MESSAGE_H

#include "base/buf.h"
#include "base/limits.h"
#include "clock/dot.h"

enum msy_message_type {
    MSY_MESSAGE_HELLO = 1,
    MSY_MESSAGE_SPACES = 2,
    MSY_MESSAGE_OPEN = 3,
    MSY_MESSAGE_SHUT = 4,
    MSY_MESSAGE_VECTOR = 5,
    MSY_MESSAGE_NOTE = 6,
    MSY_MESSAGE_WANT = 7,
    MSY_MESSAGE_CHANGES = 8,
    MSY_MESSAGE_CREDIT = 9,
    MSY_MESSAGE_END = 10,
    MSY_MESSAGE_PRUNE = 11,
    MSY_MESSAGE_DIGEST = 12,
    MSY_MESSAGE_ADDRESSES = 13,
    MSY_MESSAGE_PING = 14,
    MSY_MESSAGE_PONG = 15,
    MSY_MESSAGE_BYE = 16,
    MSY_MESSAGE_CLOCK = 17,
    MSY_MESSAGE_ASK = 18,
    MSY_MESSAGE_PACKED = 19,
    MSY_MESSAGE_NEAR = 20,
    MSY_MESSAGE_LEAN = 22,
    MSY_MESSAGE_MEMBERS = 23,
    MSY_MESSAGE_SIGHT = 24,
    MSY_MESSAGE_TALLY = 25,
    MSY_MESSAGE_SINCE = 26,
    MSY_MESSAGE_SEEK = 29,
    MSY_MESSAGE_SKETCH = 30,
    MSY_MESSAGE_SWAP = 31,
    MSY_MESSAGE_MEND = 37,
    MSY_MESSAGE_MENDED = 38,
    MSY_MESSAGE_TERMS = 39,
    MSY_MESSAGE_SHARE = 40,
    MSY_MESSAGE_PART = 41,
    MSY_MESSAGE_FETCH = 42,
    MSY_MESSAGE_NAMES = 43,
    MSY_MESSAGE_ROLL = 44,
    MSY_MESSAGE_LIVING = 45
};

/* Feature bits of a greeting. A session may use the features that both sides have. */
enum msy_feature {
    MSY_FEATURE_CLOCK = 1,      /* CLOCK and ASK. */
    MSY_FEATURE_PACKED = 2,     /* PACKED. */
    MSY_FEATURE_NEAR = 4,       /* NEAR and LEAN. */
    MSY_FEATURE_MEMBERS = 8,    /* MEMBERS, SIGHT and TALLY. */
    MSY_FEATURE_SKETCH = 16,    /* SEEK, SKETCH and SWAP. */
    MSY_FEATURE_SINCE = 32,     /* SINCE, ASK for it, and wanted tips without a hash. */
    MSY_FEATURE_MEND = 128,     /* MEND and MENDED. */
    MSY_FEATURE_TERMS = 256,    /* TERMS. */
    MSY_FEATURE_EARLY = 512,    /* CHANGES that their sender does not hold durably yet. */
    MSY_FEATURE_BRIEF = 1024,   /* No HELLO. */
    MSY_FEATURE_ALONE = 2048,   /* The sender has no other session. Valid for this greeting only. */
    MSY_FEATURE_SHARE = 4096,   /* SHARE, PART and FETCH. */
    MSY_FEATURE_SHORT = 8192,   /* Short greetings, and pushes that do not name their space. */
    MSY_FEATURE_SECOND = 16384, /* Spaces of version 2. */
    MSY_FEATURE_TOTALS = 65536, /* Also those whose digests have the totals of counters. */
    MSY_FEATURE_NAMES = 131072, /* NAMES, ROLL and LIVING: changes may be forgotten. */
    MSY_FEATURE_TRIMMED = 262144, /* Trimmed changes. */
    MSY_FEATURE_REASONS = 4194304 /* OPEN gives the reason for a refusal, and is kept current. */
};

/* What an ASK can request. */
enum msy_clock_rung { MSY_CLOCK_RUNG_VECTOR = 0, MSY_CLOCK_RUNG_SINCE = 1 };

/* A receiver skips unknown types from here on. Unknown lower types are an error. */
enum { MSY_MESSAGE_TYPE_OPTIONAL = 128 };

enum {
    MSY_MESSAGE_HEAD_BYTES = 5, /* u8 type, be32 length of what follows. */
    MSY_BLIND_BYTES = 16,       /* A space's blinded id. */
    MSY_TIP_PREFIX_BYTES = 8,   /* Bytes of a change hash in messages. */
    MSY_CLOCK_BYTES = 16,       /* Digest of a vector in a session. */
    MSY_DEVICE_BYTES = 32,
    MSY_INSTANCE_BYTES = 16,
    MSY_INSTANCE_SHORT_BYTES = 8,  /* Bytes of the instance in a short greeting; the rest is
                                      zeros. */
    MSY_CHANGES_HEAD_BYTES = 5,    /* u8 flags, be32 channel. */
    MSY_MESSAGE_TIPS_MAX = 8192,   /* In one message. */
    MSY_MESSAGE_ENTRIES_MAX = 256, /* In one ADDRESSES. */
    MSY_MESSAGE_WORDS_MAX = 128    /* In one BYE, bytes. */
};

enum msy_changes_flag {
    MSY_CHANGES_STREAM = 1,       /* Answers a WANT, and counts against its credit. */
    MSY_CHANGES_DURABLE = 2,      /* The sender holds the changes durably. */
    MSY_CHANGES_INTRODUCTION = 4, /* The one change by which the sender joined. */
    MSY_CHANGES_SHORT = 8, /* Changes without their first MSY_CHANGE_START_BYTES, which follow from
                             the channel. */
    MSY_CHANGES_TRIMMED = 16 /* The changes may be trimmed. Only in a stream. */
};

/* The content of the encrypted handshake payloads. */
struct msy_greeting {
    uint64_t version_min;
    uint64_t version_max;
    uint64_t features;
    uint8_t device[MSY_DEVICE_BYTES];     /* A short greeting has only the highest bit, the sign. */
    uint8_t instance[MSY_INSTANCE_BYTES]; /* Random for each run, to tell a clone from this node. */
    bool brief; /* Short greeting: the rest of the device key follows from the key that Noise
                   proves. */
};

struct msy_open {
    uint64_t channel;
    bool grant;            /* The sender accepts the receiver as a member. */
    bool objects;          /* With that: it holds the removal that it was shown, and is in. */
    uint8_t reason;        /* Without a grant: enum meshsync_refusal_reason; 0: none is given. */
    const uint8_t *id;     /* MSY_BLIND_BYTES */
    const uint8_t *invite; /* Public key 32, or NULL. */
    const uint8_t *proof;  /* 64, with invite. */
};

/* number means: VECTOR: 1 when another part follows, else 0. WANT: its serial number. NOTE, MEND:
 * 0. PART, FETCH: bytes and serial number. In PART and FETCH each tip names a range of an actor's
 * changes: up to seq, from the number that stands, as be64, in the place of the hash prefix. */
struct msy_tips {
    uint64_t channel;
    uint64_t number;
    uint32_t count;
    struct msy_cursor at; /* Already checked. */
};

struct msy_addresses {
    uint32_t count;
    struct msy_cursor at; /* Already checked. */
};

/* NEAR: a message about neighbours, with the addresses of the devices that it names. */
struct msy_neighbours_words {
    uint64_t kind; /* enum msy_neighbours_message_type. */
    uint64_t word; /* enum msy_neighbours_word. */
    uint64_t hops;
    struct msy_addresses addresses;
};

/* Reads the type and the content's length from the first MSY_MESSAGE_HEAD_BYTES of a message. */
void msy_message_head(const uint8_t *head, uint8_t *type, uint32_t *len);

/*
 * Encoding: each function appends one whole message. If it fails, out is unchanged.
 */
meshsync_status msy_message_put_numbers(struct msy_buf *out, enum msy_message_type type,
                                        const uint64_t *numbers, uint32_t count);
/* ids: count times MSY_BLIND_BYTES, strictly ascending. */
meshsync_status msy_message_put_spaces(struct msy_buf *out, const uint8_t *ids, uint32_t count);
meshsync_status msy_message_put_open(struct msy_buf *out, const struct msy_open *open);
/* tips ascend by actor, at most MSY_MESSAGE_TIPS_MAX. */
meshsync_status msy_message_put_tips(struct msy_buf *out, enum msy_message_type type,
                                     uint64_t channel, uint64_t number, const struct msy_tip *tips,
                                     uint32_t count);
/* PRUNE and DIGEST: channel and count times 32 bytes. */
meshsync_status msy_message_put_hashes(struct msy_buf *out, enum msy_message_type type,
                                       uint64_t channel, const uint8_t (*hashes)[32],
                                       uint32_t count);
meshsync_status msy_message_put_clock(struct msy_buf *out, uint64_t channel,
                                      const uint8_t digest[MSY_CLOCK_BYTES]);
/*
 * Begins a message whose content is an array of parts, and returns where it starts. The parts are
 * appended without checks; msy_message_finish() completes the message, or takes it back after a
 * failure.
 */
size_t msy_message_begin(struct msy_buf *out, enum msy_message_type type, uint32_t parts);
meshsync_status msy_message_finish(struct msy_buf *out, size_t start);
/* Begins an ADDRESSES message of count entries at the end of out. Then msy_message_put_address adds
 * each entry, and msy_message_end completes the message. */
meshsync_status msy_message_begin_addresses(struct msy_buf *out, uint32_t count);
meshsync_status msy_message_put_address(struct msy_buf *out, const uint8_t device[MSY_DEVICE_BYTES],
                                        const char *text);
/* The same for a NEAR message of words->addresses.count entries. */
meshsync_status msy_message_begin_near(struct msy_buf *out,
                                       const struct msy_neighbours_words *words);
/* Sets the length of the message that begins at start and ends at the end of out. */
void msy_message_end(struct msy_buf *out, size_t start);
meshsync_status msy_message_put_bye(struct msy_buf *out, meshsync_status reason, const char *words);
/* Begins a PACKED message. Without content it ends the compressed stream. */
meshsync_status msy_message_begin_packed(struct msy_buf *out, uint32_t channel);
/* Begins a CHANGES message without changes. msy_message_put_change adds a change and corrects the
 * length. */
meshsync_status msy_message_begin_changes(struct msy_buf *out, uint32_t channel, uint32_t flags);
/* The same for a MENDED message, which has one change or none. */
meshsync_status msy_message_begin_mended(struct msy_buf *out, uint32_t channel);
meshsync_status msy_message_put_change(struct msy_buf *out, size_t start, meshsync_bytes change);
/* Appends a greeting without a message head, as the payload of a handshake message. */
meshsync_status msy_greeting_put(struct msy_buf *out, const struct msy_greeting *greeting);

/*
 * Decoding: each function reads the content of a message. False when it is malformed.
 */
bool msy_message_get_numbers(meshsync_bytes content, uint64_t *numbers, uint32_t count);
/* *ids points to count times MSY_BLIND_BYTES, strictly ascending. */
bool msy_message_get_spaces(meshsync_bytes content, const uint8_t **ids, uint32_t *count);
bool msy_message_get_open(meshsync_bytes content, struct msy_open *open);
bool msy_message_get_tips(meshsync_bytes content, struct msy_tips *tips);
/* Reads the next of count tips. The hash after its prefix is zero. */
bool msy_tips_next(struct msy_tips *tips, struct msy_tip *tip);
bool msy_message_get_hashes(meshsync_bytes content, uint64_t *channel, uint8_t (*hashes)[32],
                            uint32_t count);
bool msy_message_get_clock(meshsync_bytes content, uint64_t *channel,
                           uint8_t digest[MSY_CLOCK_BYTES]);
bool msy_message_get_addresses(meshsync_bytes content, struct msy_addresses *addresses);
bool msy_addresses_next(struct msy_addresses *addresses, const uint8_t **device,
                        meshsync_bytes *text);
bool msy_message_get_near(meshsync_bytes content, struct msy_neighbours_words *words);
bool msy_message_get_bye(meshsync_bytes content, meshsync_status *reason, meshsync_bytes *words);
/* *list points to the changes, each after its be32 length. There is at least one, and all are
 * framed correctly. */
bool msy_message_get_changes(meshsync_bytes content, uint32_t *channel, uint32_t *flags,
                             meshsync_bytes *list);
/* MENDED: *change is empty when the sender does not have the change. */
bool msy_message_get_mended(meshsync_bytes content, uint32_t *channel, meshsync_bytes *change);
bool msy_changes_next(struct msy_cursor *list, meshsync_bytes *change);
bool msy_greeting_get(meshsync_bytes payload, struct msy_greeting *greeting);

#endif
