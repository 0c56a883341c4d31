/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the decisions of administrators make of the devices of a space: a pure function of a set of
 * control records, in whatever order they came. access/permissions.h makes these from the log.
 *
 * Administrators have levels, of which 0 is the highest. A decision names the last changes of the
 * device that still count, so nobody can write into the time before it. One pass from the top down
 * finds which decisions have force. Nobody decides about equals, or about anybody above:
 *
 *   decided(d, q, L)  the decisions about d that have force from a level l < L, whose `from` does
 *                     not cover q, with level(d, q, l) > l; without those that another one kills
 *   level(d, q, L)    255 if one of these puts d out, else the greatest level that they give. If
 *                     there are none: 1 for the founder, 255 for others. The recovery key: always 0
 *   force             a decision that `a` made in its change p has force from L if level(a, p, L)
 *                     is L and it gives a level > L, for L from 0 to 15
 *   may(d, q)         out, if one of decided(d, q, 16) puts d out, else what all of these allow. If
 *                     there are none: everything for founder and recovery key, for others the union
 *                     of what lets them in, and nothing for whom nothing lets in
 *
 * Two things let a device in: a decision without force that gives no level and cuts nothing off, by
 * somebody who may invite or who says that it is a device of its own; and a member record under an
 * invitation whose author may do the same, there and now. "Now" is not asked where there are
 * decisions about the device, all of which leave the record as it was. Neither gives more than its
 * author has.
 *
 * This version looks at no parts, labels or times of decisions.
 */
#ifndef MSY_ACCESS_RULES_H
#define MSY_ACCESS_RULES_H

#include <stdbool.h>

#include "base/alloc.h"

enum {
    MSY_FOLD_NONE = -1,         /* No chain; no recovery key. */
    MSY_FOLD_LEVELS = 16,       /* Levels of administrators. */
    MSY_FOLD_LEVEL_OTHERS = 255 /* Of a device that administers nothing. */
};

/* A part of a device's history without branches. Its first change follows before_seq of an earlier
 * chain, or nothing. */
struct msy_fold_chain {
    uint32_t device;     /* Index, as everywhere here. */
    int32_t before;      /* A smaller index than its own, of the same device; or MSY_FOLD_NONE. */
    uint64_t before_seq; /* The last change of `before` that belongs to this history. */
};

/* A change of the device that owns the chain. */
struct msy_fold_place {
    uint32_t chain;
    uint64_t seq;
};

enum msy_fold_type {
    MSY_FOLD_DECISION = 1,
    MSY_FOLD_INVITATION = 2,
    MSY_FOLD_MEMBER = 3 /* Its proof is right. */
};

struct msy_fold_record {
    enum msy_fold_type type;
    struct msy_fold_place at; /* The change that has the record; its device is the author. */
    uint32_t subject;         /* The device decided about, or the invitation's key. */
    uint32_t actions;         /* Sum of enum msy_action; none of a member record. */
    uint32_t level;           /* That the decision gives. */
    bool out;                 /* The device may do nothing. */
    bool own;                 /* It is a device of the author's own, or for such. */
    bool counted;             /* An invitation for a number of devices: each needs a decision. */
    /* Last changes of the device that the decision leaves as they were; lent. */
    const struct msy_fold_place *from;
    uint32_t from_count;
    const uint32_t *kills; /* Earlier decisions that this one replaces; lent. */
    uint32_t kills_count;
    uint64_t time_ms; /* When the invitation ends, 0: never; or the stamp of the member record. */
};

/* All of it is lent until the fold is freed. */
struct msy_fold_input {
    const struct msy_fold_chain *chains;
    uint32_t chains_count;
    const struct msy_fold_record *records;
    uint32_t records_count;
    uint32_t devices_count;
    uint32_t keys_count; /* Of invitations. */
    uint32_t founder;
    int32_t recovery;    /* The recovery key as a device, or MSY_FOLD_NONE. */
    const bool *ignored; /* NULL, or for each record: evaluate the rules without it. */
};

struct msy_fold; /* Opaque; used by one thread. */

/* E_INVALID: an index is out of range. E_NO_MEMORY. */
meshsync_status msy_fold_new(struct msy_alloc *alloc, const struct msy_fold_input *input,
                             struct msy_fold **fold);
/* NULL allowed. */
void msy_fold_free(struct msy_fold *fold);

struct msy_fold_answer {
    bool member;
    uint32_t actions; /* Sum of enum msy_action; a member may have none. */
    uint32_t level;
};

/* What a device may do at one of its changes; at NULL: now, which no decision leaves as it was. */
struct msy_fold_answer msy_fold_may(struct msy_fold *fold, uint32_t device,
                                    const struct msy_fold_place *at);

/* Records from which the answer for now follows, or MSY_FOLD_NONE. Of several the first counts, but
 * one that puts the device out before all others. */
struct msy_fold_why {
    int32_t decided; /* A decision with force. */
    int32_t let_in;  /* Without one: a decision of a member, or the device's member record, */
    int32_t under;   /* and the invitation of that. */
};
struct msy_fold_why msy_fold_why(struct msy_fold *fold, uint32_t device);
/* May somebody come in by this invitation, if its time is not over? */
bool msy_fold_opens(const struct msy_fold *fold, uint32_t invitation);
/* The level from which a decision has force; MSY_FOLD_LEVELS: it has none. */
uint32_t msy_fold_force(const struct msy_fold *fold, uint32_t record);
/* What lets a device in, whatever administrators decided about it. */
struct msy_fold_answer msy_fold_joined(const struct msy_fold *fold, uint32_t device);

#endif
