/* SPDX-License-Identifier: Apache-2.0 */
/* The control records by which administrators decide about devices: "access", and "invite" of
 * version 2 (docs/internals/format.md, section 7). They mean nothing in spaces of version 1.
 * Whatever is not of this form is as if it were not there. */
#ifndef MSY_ACCESS_DECISION_H
#define MSY_ACCESS_DECISION_H

#include "base/buf.h"
#include "clock/dot.h"

/* A list inside a record, whose form was checked; lent like the record. */
struct msy_decision_list {
    meshsync_bytes items; /* One after the other, without the head of their array. */
    uint32_t count;
};

/* Rights in a part of a collection, which take the place of those of the record. */
struct msy_decision_part {
    meshsync_bytes collection;
    meshsync_bytes path; /* Beginning of encoded paths. */
    uint32_t actions;
};

struct msy_decision {
    bool out;         /* The device may do nothing. */
    bool own;         /* It is a device of the author's own. */
    bool has_invite;  /* It used the invitation with the key `invite`. */
    uint32_t actions; /* Sum of enum msy_action; bits of later versions are left out. */
    uint32_t level;   /* 0 to 15, or 255: it administers nothing. */
    uint8_t invite[32];
    uint64_t until_ms;  /* 0: without end. */
    uint64_t day_bytes; /* That others fetch of it in a day; 0: no bound. */
    struct msy_decision_list
        from; /* Tips: the last changes that the decision leaves as they are. */
    struct msy_decision_list parts;  /* msy_decision_part. */
    struct msy_decision_list labels; /* Names. */
    meshsync_bytes name;             /* Of the device; UTF-8. */
};

/* An invitation of version 2. */
struct msy_decision_invite {
    uint64_t expires_ms; /* 0: never. */
    uint64_t uses;       /* 0: any number. */
    uint32_t actions;
    bool own;
    struct msy_decision_list parts;
    struct msy_decision_list labels;
};

/* array: the content of the record's MSGPACK value. */
bool msy_decision_read(meshsync_bytes array, struct msy_decision *decision);
bool msy_decision_read_invite(meshsync_bytes array, struct msy_decision_invite *invite);

/* Append the array of a record, whole or not at all. What is written reads back as it was. The
 * lists are those of a record that was read, or empty; `from` can be that of
 * msy_decision_tips(). */
meshsync_status msy_decision_write(const struct msy_decision *decision, struct msy_buf *array);
meshsync_status msy_decision_write_invite(const struct msy_decision_invite *invite,
                                          struct msy_buf *array);
/* Sorts tips, and makes of them the list `from`, each once. It points into items, which it
 * replaces. E_LIMIT: there are more than a decision may name. */
meshsync_status msy_decision_tips(struct msy_tip *tips, uint32_t count, struct msy_buf *items,
                                  struct msy_decision_list *from);

enum { MSY_DECISION_HASH_BYTES = 8 }; /* Of the hash of a tip. */
/* Take the first item from a list. False: the list is empty. A tip has 8 bytes of its hash. */
bool msy_decision_next_tip(struct msy_decision_list *from, struct msy_tip *tip);
bool msy_decision_next_part(struct msy_decision_list *parts, struct msy_decision_part *part);
bool msy_decision_next_label(struct msy_decision_list *labels, meshsync_bytes *label);

#endif
