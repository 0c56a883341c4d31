/* SPDX-License-Identifier: Apache-2.0 */
/* Framing, encoding and decoding of session messages (docs/internals/protocol.md). Decoders treat
 * their input as untrusted and validate the whole message before returning. They allocate nothing,
 * and their results point into the input. */
#ifndef MSY_WIRE_MESSAGE_H
#define MSY_WIRE_MESSAGE_H

#include "base/buf.h"
#include "base/limits.h"
#include "clock/dot.h"
#include "wire/certificate.h"

enum msy_message_type {
    /* Type 1 is reserved. */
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
    /* Release 0.2 used 43 to 45, with feature bit 17. */
    MSY_MESSAGE_GET_IMAGE = 46,
    MSY_MESSAGE_IMAGE = 47,
    MSY_MESSAGE_FRAGMENT = 48,
    MSY_MESSAGE_RESUME = 49,
    MSY_MESSAGE_CLAIM = 53,
    MSY_MESSAGE_UPLINK = 54,
    MSY_MESSAGE_SNAPSHOT = 128,
    MSY_MESSAGE_TAG = 129,
    MSY_MESSAGE_SUCCESSION = 130,
    MSY_MESSAGE_INCOMPLETE = 131,
    MSY_MESSAGE_MOVING = 132
};

/* Feature bits that a node announces in the handshake. A session may use the features that both
 * sides announce. Names in capitals are the message types that a feature adds. */
enum msy_feature {
    /* The bits that every node announces since release 0.5 (docs/internals/protocol.md, section 3).
     * A peer that lacks one is refused. Release 0.5 still tests each, so all must be announced. */
    MSY_FEATURES_REQUIRED = 0x016DF791,

    MSY_FEATURE_CELLS = 1 << 28, /* Spaces of version 4. */
    MSY_FEATURE_LINKS = 1 << 29, /* The LINKS request of the content protocol. */

    /* The `compression` option and the limit on compression streams switch these off. */
    MSY_FEATURE_PACKED = 1 << 1,  /* PACKED. */
    MSY_FEATURE_FRAMES = 1 << 25, /* PACKED without a lasting stream. */

    /* A node that runs with a read key switches these off. */
    MSY_FEATURE_NEAR = 1 << 2,    /* NEAR and LEAN. */
    MSY_FEATURE_MEMBERS = 1 << 3, /* MEMBERS, SIGHT and TALLY. */
    MSY_FEATURE_SINCE = 1 << 5,   /* SINCE, an ASK for it, and WANT entries without a hash. */
    MSY_FEATURE_SITE = 1 << 27,   /* CLAIM and UPLINK. */

    /* These describe the sender's situation. */
    MSY_FEATURE_ALONE = 1 << 11,   /* It has no other session at the time of the handshake. */
    MSY_FEATURE_MAILBOX = 1 << 20, /* A responder serves mailboxes; an initiator wants one. */
    MSY_FEATURE_MANY = 1 << 23     /* It has many spaces, and wants to list only shared ones. */
};

/* The reply that an ASK message requests: a full version vector (VECTOR) or a delta (SINCE). */
enum msy_ask_level { MSY_ASK_LEVEL_VECTOR = 0, MSY_ASK_LEVEL_SINCE = 1 };

/* A receiver skips an unknown message type if it is at least this number. An unknown type below
 * this number is an error. */
enum { MSY_MESSAGE_TYPE_OPTIONAL = 128 };

enum {
    MSY_MESSAGE_HEAD_BYTES = 5, /* u8 type, be32 content length. */
    MSY_BLIND_BYTES = 16,       /* Length of a blinded space id: a hash of the id that only members
                                   can recognize. */
    MSY_CLOCK_BYTES = 16,       /* Length of a version vector digest. */
    MSY_DEVICE_BYTES = 32,
    MSY_INSTANCE_BYTES = 16,
    MSY_INSTANCE_SHORT_BYTES = 8,  /* Bytes of the instance id that the short handshake payload
                                      carries; the rest is zero. */
    MSY_CHANGES_HEAD_BYTES = 5,    /* u8 flags, be32 channel. */
    MSY_MESSAGE_TIPS_MAX = 8192,   /* Maximum number of (actor, seq, hash) entries per message. */
    MSY_MESSAGE_ENTRIES_MAX = 256, /* Maximum number of entries per ADDRESSES message. */
    MSY_MESSAGE_TEXT_MAX = 128     /* Maximum length of the text in a BYE, in bytes. */
};

enum msy_changes_flag {
    MSY_CHANGES_STREAM = 1,       /* The message is a reply to a WANT message and uses up
                                     flow-control credit. */
    MSY_CHANGES_DURABLE = 2,      /* The changes are durable at the sender. */
    MSY_CHANGES_INTRODUCTION = 4, /* The message holds only the change by which the sender joined
                                     the space. */
    /* Each change omits its first MSY_CHANGE_PREFIX_BYTES bytes. The receiver reconstructs these
     * bytes from the id of the channel's space. */
    MSY_CHANGES_SHORT = 8,
    /* The changes may have redacted ops. Requires MSY_CHANGES_STREAM. */
    MSY_CHANGES_TRIMMED = 16,
    MSY_CHANGES_IMAGE = 128 /* Marks the content of an IMAGE message, which PACKED may carry. */
};

/* Optional last elements of WANT and END. */
enum {
    MSY_WANT_LACKS_CUT = 1, /* The sender may lack changes that the receiver's snapshots cover. */
    MSY_END_GAP = 1         /* The stream left out changes that its sender cannot send. */
};

/* The content of the encrypted handshake payloads. */
struct msy_greeting {
    uint64_t version_min;
    uint64_t version_max;
    uint64_t features;
    uint8_t device[MSY_DEVICE_BYTES];     /* The short form of this payload carries only the key's
                                             sign bit. */
    uint8_t instance[MSY_INSTANCE_BYTES]; /* Chosen at random at each start, to detect clones. */
    bool brief; /* True for the short form, in which the device key is derived from the Noise static
                   key. */
};

struct msy_open {
    uint64_t channel;
    bool grant;            /* True if the sender accepts the receiver as a member. */
    bool disputes;         /* True if the sender disputes its own revocation. Valid only if `grant`
                              is true. */
    uint8_t reason;        /* An enum meshsync_refusal_reason, or 0. Valid only if `grant` is
                              false. */
    const uint8_t *id;     /* MSY_BLIND_BYTES */
    const uint8_t *invite; /* Public invite key (32 bytes), or NULL. */
    const uint8_t *proof;  /* Join proof (64 bytes). Present if `invite` is not NULL. */
};

/*
 * A message that carries a list of tips. A tip identifies one change of an actor. The meaning of
 * `number` depends on the type:
 *
 * - VECTOR: 1 if another part follows, otherwise 0.
 * - WANT: the request's serial number.
 * - NOTE, MEND: 0.
 * - PART: a size in bytes.
 * - FETCH: a serial number.
 *
 * In PART and FETCH each tip describes a range of one actor's changes. The range ends at seq, and
 * its start is stored as be64 in place of the hash prefix.
 */
struct msy_tips {
    uint64_t channel;
    uint64_t number;
    uint64_t flags; /* The optional last element of a WANT, or 0. */
    uint32_t count;
    struct msy_cursor at; /* The entries, already validated. */
};

struct msy_addresses {
    uint32_t count;
    struct msy_cursor at; /* The entries, already validated. */
};

/* A NEAR message, with which nodes choose their neighbours (HyParView). It includes the address of
 * each device that it mentions. */
struct msy_near_message {
    uint64_t kind; /* enum msy_neighbours_message_type. */
    uint64_t word; /* enum msy_neighbours_word. */
    uint64_t hops;
    struct msy_addresses addresses;
};

/* Reads the type and the content's length from the first MSY_MESSAGE_HEAD_BYTES of a message. */
void msy_message_head(const uint8_t *head, uint8_t *type, uint32_t *len);

/* Each encoder appends one complete message. On failure, out is unchanged. */
meshsync_status msy_message_put_numbers(struct msy_buf *out, enum msy_message_type type,
                                        const uint64_t *numbers, uint32_t count);
/* Encodes a SPACES message. `ids` holds `count` hashed space ids of MSY_BLIND_BYTES each, in
 * strictly ascending order. */
meshsync_status msy_message_put_spaces(struct msy_buf *out, const uint8_t *ids, uint32_t count);
meshsync_status msy_message_put_open(struct msy_buf *out, const struct msy_open *open);
/* Encodes a list of at most MSY_MESSAGE_TIPS_MAX (actor, seq, hash) entries, which must be sorted
 * by actor. */
meshsync_status msy_message_put_tips(struct msy_buf *out, enum msy_message_type type,
                                     uint64_t channel, uint64_t number, const struct msy_tip *tips,
                                     uint32_t count);
/* Adds an element to the last message in `out`, which begins at `start` and has fewer than 15. */
meshsync_status msy_message_add_number(struct msy_buf *out, size_t start, uint64_t number);
/* Encodes a PRUNE or DIGEST message: a channel number followed by `count` values of 32 bytes. */
meshsync_status msy_message_put_hashes(struct msy_buf *out, enum msy_message_type type,
                                       uint64_t channel, const uint8_t (*hashes)[32],
                                       uint32_t count);
meshsync_status msy_message_put_clock(struct msy_buf *out, uint64_t channel,
                                      const uint8_t digest[MSY_CLOCK_BYTES]);
/* Begins a message whose content is an array of `parts` elements, and returns its offset in out.
 * The caller appends the elements without checking for errors. msy_message_finish() then completes
 * the message, or removes it if an append failed. */
size_t msy_message_begin(struct msy_buf *out, enum msy_message_type type, uint32_t parts);
meshsync_status msy_message_finish(struct msy_buf *out, size_t start);
/* Begins an ADDRESSES message with `count` entries at the end of `out`. The caller adds each entry
 * with msy_message_put_address(), and then calls msy_message_end(). */
meshsync_status msy_message_begin_addresses(struct msy_buf *out, uint32_t count);
meshsync_status msy_message_put_address(struct msy_buf *out, const uint8_t device[MSY_DEVICE_BYTES],
                                        const char *text);
/* Like msy_message_begin_addresses(), for a NEAR message with near->addresses.count entries. */
meshsync_status msy_message_begin_near(struct msy_buf *out, const struct msy_near_message *near);
/* Fills in the length field of the last message in `out`. `start` is the offset at which that
 * message begins. */
void msy_message_end(struct msy_buf *out, size_t start);
meshsync_status msy_message_put_bye(struct msy_buf *out, meshsync_status reason, const char *text);
/* Begins a PACKED message. An empty PACKED message ends the compressed stream. */
meshsync_status msy_message_begin_packed(struct msy_buf *out, uint32_t channel);
/* Begins an empty CHANGES message. msy_message_put_change() adds a change and updates the
 * length. */
meshsync_status msy_message_begin_changes(struct msy_buf *out, uint32_t channel, uint32_t flags);
/* Begins a MENDED message, to which msy_message_put_change() may add one change. */
meshsync_status msy_message_begin_mended(struct msy_buf *out, uint32_t channel);
meshsync_status msy_message_put_change(struct msy_buf *out, size_t start, meshsync_bytes change);
/* Appends the payload of a handshake message. The payload has no type and length prefix. */
meshsync_status msy_greeting_put(struct msy_buf *out, const struct msy_greeting *greeting);

/* Each decoder reads the content of one message, and returns false if it is malformed. */
bool msy_message_get_numbers(meshsync_bytes content, uint64_t *numbers, uint32_t count);
/* Decodes a SPACES message. *ids receives the hashed space ids, and *count their number. The ids
 * have MSY_BLIND_BYTES each and are in strictly ascending order. */
bool msy_message_get_spaces(meshsync_bytes content, const uint8_t **ids, uint32_t *count);
bool msy_message_get_open(meshsync_bytes content, struct msy_open *open);
bool msy_message_get_tips(meshsync_bytes content, struct msy_tips *tips);
/* Reads the next (actor, seq, hash) entry, or returns false at the end. Messages carry only a
 * prefix of the hash, so the remaining bytes are set to zero. */
bool msy_tips_next(struct msy_tips *tips, struct msy_tip *tip);
bool msy_message_get_hashes(meshsync_bytes content, uint64_t *channel, uint8_t (*hashes)[32],
                            uint32_t count);
bool msy_message_get_clock(meshsync_bytes content, uint64_t *channel,
                           uint8_t digest[MSY_CLOCK_BYTES]);
bool msy_message_get_addresses(meshsync_bytes content, struct msy_addresses *addresses);
bool msy_addresses_next(struct msy_addresses *addresses, const uint8_t **device,
                        meshsync_bytes *text);
bool msy_message_get_near(meshsync_bytes content, struct msy_near_message *near);
bool msy_message_get_bye(meshsync_bytes content, meshsync_status *reason, meshsync_bytes *text);
/* Decodes a CHANGES message. Sets *list to the changes, each preceded by its be32 length. On
 * success there is at least one change, and all changes are framed correctly. */
bool msy_message_get_changes(meshsync_bytes content, uint32_t *channel, uint32_t *flags,
                             meshsync_bytes *list);
/* Decodes MENDED. *change is empty if the sender does not have the requested change. */
bool msy_message_get_mended(meshsync_bytes content, uint32_t *channel, meshsync_bytes *change);
bool msy_changes_next(struct msy_cursor *list, meshsync_bytes *change);
bool msy_greeting_get(meshsync_bytes payload, struct msy_greeting *greeting);

#endif
