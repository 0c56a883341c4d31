/* SPDX-License-Identifier: Apache-2.0 */
/* The contents of a judge. Only judge.c and guests.c include this. */
#ifndef MSY_ACCESS_PERMISSIONS_DATA_H
#define MSY_ACCESS_PERMISSIONS_DATA_H

#include "access/guests.h"
#include "access/records.h"

/* A chain that some decision's `from` names, or that leads there. */
struct judge_chain {
    struct msy_actor id;
    uint32_t next; /* In its slot: index + 1; 0: the last. */
};

enum { JUDGE_SLOTS = 1024 };

struct judge_device {
    struct msy_fold_answer now;
    uint32_t about_first; /* Decisions about it, in judge->about. */
    uint32_t about_count;
    bool steady;     /* None of them leaves changes as they were. */
    uint8_t sets;    /* Bit s: it is in the set s (enum msy_guests_set). */
    uint32_t joined; /* Its latest member record: index + 1; 0: it has none. */
};

struct judge_ticket {
    uint64_t uses;      /* The most that a record of the invitation says. */
    uint32_t used;      /* Devices with a decision that names the invitation. */
    uint32_t counted;   /* The last of them: index + 1. */
    uint32_t made;      /* Its first record: index + 1; 0: there is none. */
    uint32_t withdrawn; /* The next record by the same author: index + 1; 0: there is none. */
};

struct msy_judge {
    struct msy_alloc *alloc;
    struct msy_gather gather;
    uint8_t (*devices)[32]; /* Ascending; owned, as all below. */
    uint32_t devices_count, devices_cap;
    struct judge_device *answers; /* Of each device. */
    uint8_t (*keys)[32];          /* Of invitations; ascending. */
    uint32_t keys_count, keys_cap;
    struct judge_ticket *tickets; /* Of each key. */
    uint32_t *about;
    uint32_t about_count;
    struct msy_fold_chain *chains;
    uint32_t chains_count, chains_cap;
    struct judge_chain *named; /* As many as were named; behind them one for each device. */
    uint32_t named_count, named_cap;
    uint32_t slots[JUDGE_SLOTS]; /* Of named, by id: index + 1. */
    struct msy_fold_record *records;
    struct msy_fold_place *from;
    uint32_t *kills;
    uint32_t recovery; /* Index of a device; UINT32_MAX: none. */
    bool upgraded, lenient;
    struct msy_fold_input input;
    struct msy_fold *fold;
    /* The sets of access/guests.h are computed on demand and cached: */
    uint8_t sets_known;                   /* Bit s: the set s is computed, */
    uint8_t sets_of[MSY_GUESTS_SETS][32]; /* for this device. */
};

/* The index of the device that wrote a record. */
static inline uint32_t msy_judge_author(const struct msy_judge *judge, uint32_t record)
{
    return judge->chains[judge->records[record].at.chain].device;
}

#endif
