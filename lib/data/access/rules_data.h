/* SPDX-License-Identifier: Apache-2.0 */
/* Internal structures of the permission rules, shared by rules.c, rules_revocation.c and
 * rules_invitation.c. */
#ifndef MSY_ACCESS_RULES_DATA_H
#define MSY_ACCESS_RULES_DATA_H

#include "access/rules.h"

enum { RULES_NOT_EFFECTIVE = MSY_RULES_LEVELS };

/* Evaluation state of a record. Lists are linked by record index and end with MSY_RULES_NONE. */
struct rules_record {
    uint32_t
        effective_level; /* Administrator level of the decision's author, or RULES_NOT_EFFECTIVE. */
    uint32_t superseded; /* Number of the last evaluation (msy_rules.looks) that found the decision
                            superseded. */
    int32_t next_about;  /* Next effective decision about the same device. */
    int32_t next_by;     /* Next record by the same author. */
    int32_t next_under;  /* Next invitation or member record with the same invitation key. */
    bool applies;        /* True if the change being evaluated is not exempt from the decision. */
    bool barred;         /* True if the device was already revoked when it wrote this member
                            record. */
    bool seen;           /* True if this member record precedes all decisions about its device. */
    bool admits;         /* True if the author of this invitation may invite. */
};

struct rules_device {
    int32_t about;   /* First effective decision about the device. */
    uint32_t forces; /* Bit n is set if the device has an effective decision from a level n
                        author. */
    int32_t by;      /* First record that the device wrote. */
    int32_t next;    /* Next device in the work queue. */
    bool queued;
    bool admitted;
    uint32_t actions;    /* Union of the permissions from all records that admit the device. */
    int32_t admitted_by; /* The first record that admitted the device. */
    int32_t under;       /* The invitation used, if admitted_by is a member record. */
};

struct msy_rules {
    struct msy_alloc *alloc; /* Borrowed. */
    struct msy_rules_input input;
    struct rules_record *records; /* This and the arrays below are owned. */
    struct rules_device *devices;
    int32_t *under; /* For each invitation key, the first record in its list. */
    uint32_t records_cap, devices_cap, under_cap;
    uint32_t looks;
    int32_t queue; /* Head of the queue of devices whose records must be evaluated again. */
};

/* The combined result of the decisions about a device. */
struct rules_view {
    bool decided;
    bool revoked;
    bool signer;
    uint32_t actions;
    uint32_t level;
    uint32_t levels; /* Bit n is set if the decisions by level n administrators were applied. */
};

static inline uint32_t rules_author(const struct msy_rules *rules,
                                    const struct msy_rules_record *record)
{
    return rules->input.chains[record->at.chain].device;
}

static inline bool rules_revokes(const struct msy_rules *rules,
                                 const struct msy_rules_record *decision)
{
    return decision->revokes || (rules->input.needs_label && !decision->labelled);
}

static inline bool rules_ignores(const struct msy_rules *rules, uint32_t record)
{
    return rules->input.ignored != NULL && rules->input.ignored[record];
}

/* True if a decision applies to the change being evaluated and its author's administrator level is
 * in the bitmask `levels`. */
static inline bool rules_applies(const struct rules_record *state, uint32_t levels)
{
    return state->applies && (levels >> state->effective_level & 1) != 0;
}

#endif
