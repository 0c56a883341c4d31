/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The permission rules of a version 2 space. They compute each device's permissions as a pure
 * function of a set of control records, whatever order the records arrived in.
 * access/permissions_snapshot.h builds the input from the log.
 *
 * The rules are specified in docs/internals/format.md, section 7, under "Spaces of version 2". An
 * access decision (a grant or revocation) is effective only against a device that its author
 * outranks. Level 0 outranks all other levels. One pass in order of rank therefore finds all
 * effective decisions.
 *
 * Each decision has a cutoff (`from`), and does not affect the device's changes up to that cutoff.
 * The cutoff lists changes instead of a time, so a device cannot evade a decision by backdating a
 * change.
 *
 * If the space requires a label, only the decisions of administrators admit devices, and a decision
 * that lacks the label is a revocation.
 *
 * This release ignores the fields `parts` and `until_ms` of decisions.
 */
#ifndef MSY_ACCESS_RULES_H
#define MSY_ACCESS_RULES_H

#include <stdbool.h>

#include "base/alloc.h"

enum {
    MSY_RULES_NONE = -1,         /* An index that refers to nothing. */
    MSY_RULES_LEVELS = 16,       /* Number of administrator levels. */
    MSY_RULES_LEVEL_OTHERS = 255 /* Level of a device that is not an administrator. */
};

/* A chain is a linear part of a device's history. It may continue an earlier chain, starting after
 * that chain's change number before_seq. */
struct msy_rules_chain {
    uint32_t device;     /* Device index. All references in this file are indexes. */
    int32_t before;      /* Preceding chain of the same device (a smaller index), or
                            MSY_RULES_NONE. */
    uint64_t before_seq; /* Sequence number of the change in `before` that this chain continues
                            from. */
};

/* The position of a change in its device's history. */
struct msy_rules_position {
    uint32_t chain;
    uint64_t seq;
};

enum msy_rules_type {
    MSY_RULES_DECISION = 1,
    MSY_RULES_INVITATION = 2,
    MSY_RULES_MEMBER = 3 /* A member record whose proof was verified. */
};

struct msy_rules_record {
    enum msy_rules_type type;
    struct msy_rules_position
        at;           /* The change that contains the record. It identifies the record's author. */
    uint32_t subject; /* The device that a decision is about, or the invitation's key. */
    uint32_t actions; /* Bitmask of enum msy_action; 0 in a member record. */
    uint32_t level;   /* The level that a decision grants. */
    bool revokes;     /* True if the decision revokes the device. */
    bool labelled;    /* True if the decision grants the label that the space requires. */
    bool signer;      /* True if the decision names the device as a signer. */
    bool own;         /* True if the record admits or invites another device of the author's
                         user. */
    bool limited;     /* True for an invitation with a use limit. A member must admit each
                         device. */
    /* The cutoff: the device's changes up to these positions are exempt from the decision.
     * Borrowed. */
    const struct msy_rules_position *from;
    uint32_t from_count;
    const uint32_t *kills; /* Earlier decisions that this one supersedes. Borrowed. */
    uint32_t kills_count;
    /* True if it also supersedes each decision about its subject that has a lower `order`, other
     * than 0. Listing those would take quadratic space. */
    bool kills_earlier;
    uint64_t order;
    uint64_t time_ms; /* Expiry time of an invitation (0 for none), or timestamp of a member
                         record. */
};

/* Input of the rules. All arrays are borrowed until msy_rules_free(). */
struct msy_rules_input {
    const struct msy_rules_chain *chains;
    uint32_t chains_count;
    const struct msy_rules_record *records;
    uint32_t records_count;
    uint32_t devices_count;
    uint32_t keys_count; /* Number of invitation keys. */
    uint32_t spare;      /* Capacity for this many calls of msy_rules_extend(). */
    uint32_t founder;
    bool needs_label;    /* True if the space requires a label. */
    int32_t recovery;    /* Device index of the recovery key, or MSY_RULES_NONE. */
    const bool *ignored; /* NULL, or one flag per record: true to evaluate the rules without it. */
};

struct msy_rules; /* Opaque; used by one thread. */

/* Evaluates the rules. Returns E_INVALID if an index is out of range, or E_NO_MEMORY. */
meshsync_status msy_rules_new(struct msy_alloc *alloc, const struct msy_rules_input *input,
                              struct msy_rules **rules);
/*
 * Evaluates one more record, the last of `input`, without evaluating the others again. It must be
 * one that can affect a single device at most:
 * - an invitation with a new key,
 * - the member record of a new device, or
 * - a decision about a device that has written only member records.
 * Returns false if all records must be evaluated after all. Then only msy_rules_free() may follow.
 */
bool msy_rules_extend(struct msy_rules *rules, const struct msy_rules_input *input);
/* Accepts NULL. */
void msy_rules_free(struct msy_rules *rules);

struct msy_rules_answer {
    bool member;
    bool signer;      /* True if an administrator has named the device as a signer. */
    uint32_t actions; /* Bitmask of enum msy_action; may be 0 even for a member. */
    uint32_t level;
};

/* Returns a device's permissions at one of its changes. If `at` is NULL, returns the device's
 * current permissions, which reflect every decision regardless of its cutoff. */
struct msy_rules_answer msy_rules_may(struct msy_rules *rules, uint32_t device,
                                      const struct msy_rules_position *at);

/* The records that determine a device's current permissions. Each field is MSY_RULES_NONE if there
 * is no such record. If several decisions apply, the first revocation is reported, or else the
 * first grant. */
struct msy_rules_why {
    int32_t decided;     /* An effective decision about the device. */
    int32_t admitted_by; /* The record that admitted the device, if `decided` is MSY_RULES_NONE. */
    int32_t invitation;  /* The invitation used, if admitted_by is a member record. */
};
struct msy_rules_why msy_rules_why(struct msy_rules *rules, uint32_t device);
/* True if the invitation can admit devices, provided that it has not expired. */
bool msy_rules_admits(const struct msy_rules *rules, uint32_t invitation);
/* Returns the administrator level at which a decision takes effect, which is its author's level.
 * Returns MSY_RULES_LEVELS if the decision has no effect. */
uint32_t msy_rules_effective_level(const struct msy_rules *rules, uint32_t record);
/* Returns the permissions that a device received when it was admitted, ignoring administrators'
 * decisions. */
struct msy_rules_answer msy_rules_joined(const struct msy_rules *rules, uint32_t device);

#endif
