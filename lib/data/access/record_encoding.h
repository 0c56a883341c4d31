/* SPDX-License-Identifier: Apache-2.0 */
/* Encoding of the control records that grant and revoke access: "access" records and version 2
 * "invite" records (docs/internals/format.md, section 7). Version 1 spaces ignore them. A malformed
 * record is treated as absent. */
#ifndef MSY_ACCESS_RECORD_ENCODING_H
#define MSY_ACCESS_RECORD_ENCODING_H

#include "base/buf.h"
#include "clock/dot.h"

/* Maximum number of changes listed in the cutoff (the `from` field) of one access decision. */
#define MSY_DECISION_TIPS_MAX 65536

/* A validated list inside a record. It borrows the record's bytes. */
struct msy_decision_list {
    meshsync_bytes items; /* The encoded items, without the array header. */
    uint32_t count;
};

/* Permissions for part of a collection, which override the record's general permissions. */
struct msy_decision_part {
    meshsync_bytes collection;
    meshsync_bytes path; /* Prefix of the encoded paths. */
    uint32_t actions;
};

struct msy_decision {
    bool revokes;     /* True if the decision revokes the device. */
    bool own;         /* True if the device and the decision's author belong to the same user. */
    bool has_invite;  /* True if the device joined with the invitation whose key is `invite`. */
    bool signer;      /* True if the decision names the device as a signer of snapshots. */
    uint32_t actions; /* Bitmask of enum msy_action; unknown bits are dropped. */
    uint32_t level;   /* Administrator level, 0 to 15, or 255 for other devices. */
    uint8_t invite[32];
    uint64_t until_ms;  /* Expiry time, or 0 for none. */
    uint64_t day_bytes; /* Maximum bytes per day to fetch from the device, or 0 for no limit. */
    struct msy_decision_list from;   /* The cutoff: the device's changes up to those listed here are
                                        exempt from the decision. */
    struct msy_decision_list parts;  /* Items are struct msy_decision_part. */
    struct msy_decision_list labels; /* Items are strings. */
    meshsync_bytes name;             /* Device name, in UTF-8. */
    /* True for the revocation of a stolen device, which voids the snapshots that the device signed.
     * The two fields after it are set only then. */
    bool stolen;
    meshsync_bytes valid;          /* The ids, of 32 bytes each, of snapshots that stay valid. */
    struct msy_decision_list seen; /* The author's version vector. */
};

/* An invitation of version 2. */
struct msy_decision_invite {
    uint64_t expires_ms; /* Expiry time, or 0 for none. */
    uint64_t uses;       /* Maximum number of devices, or 0 for no limit. */
    uint32_t actions;
    bool own;
    struct msy_decision_list parts;
    struct msy_decision_list labels;
};

/* These functions parse a record, and return false if it is malformed. `array` is the content of
 * the record's MSGPACK value. */
bool msy_decision_read(meshsync_bytes array, struct msy_decision *decision);
bool msy_decision_read_invite(meshsync_bytes array, struct msy_decision_invite *invite);
/* Reads the invitation key and the proof from a member record. Returns false if the record is
 * malformed. */
bool msy_access_read_member(meshsync_bytes array, uint8_t invite[32], uint8_t proof[64]);

/* These functions append the encoded record to `array`, or nothing on failure. Each list must be
 * empty or come from a parsed record. The list `from` may also come from msy_decision_tips(). */
meshsync_status msy_decision_write(const struct msy_decision *decision, struct msy_buf *array);
meshsync_status msy_decision_write_invite(const struct msy_decision_invite *invite,
                                          struct msy_buf *array);
/* Sorts `tips`, removes duplicates, and encodes the result into `items`, replacing its content.
 * *from receives the encoded list and points into `items`. Returns E_LIMIT if there are too many
 * tips for one decision. */
meshsync_status msy_decision_tips(struct msy_tip *tips, uint32_t count, struct msy_buf *items,
                                  struct msy_decision_list *from);

#define MSY_READ_KEY_LABEL "read-key"
enum { MSY_DECISION_LABEL_BYTES = 2 + MESHSYNC_NAME_BYTES_MAX };
/* Returns a list, stored in `item`, of one valid label. The list is empty if `label` is "". */
struct msy_decision_list msy_decision_label(const char *label,
                                            uint8_t item[MSY_DECISION_LABEL_BYTES]);

enum { MSY_DECISION_HASH_BYTES = 8 }; /* Length of the hash prefix stored in a tip. */
/* These functions remove the first item from a list, and return false if the list is empty. A tip
 * holds only the first 8 bytes of its hash. */
bool msy_decision_next_tip(struct msy_decision_list *from, struct msy_tip *tip);
bool msy_decision_next_part(struct msy_decision_list *parts, struct msy_decision_part *part);
bool msy_decision_next_label(struct msy_decision_list *labels, meshsync_bytes *label);

#endif
