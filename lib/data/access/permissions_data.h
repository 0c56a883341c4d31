/* SPDX-License-Identifier: Apache-2.0 */
/* Internal structures of a permission snapshot. Only files in this directory include it. */
#ifndef MSY_ACCESS_PERMISSIONS_DATA_H
#define MSY_ACCESS_PERMISSIONS_DATA_H

#include "access/dependent_members.h"
#include "access/permissions_input.h"

/* The id of a chain (a linear part of a device's history). The id is kept only if the cutoff of an
 * access decision refers to this chain, or to a continuation of it. */
struct perms_chain {
    struct msy_actor id;
    uint32_t next; /* Index + 1 of the next chain in the hash slot, or 0 at the end. */
};

enum { PERMS_SLOTS = 1024 };

struct perms_device {
    struct msy_rules_answer now;
    uint32_t about_first; /* Start of the decisions about this device in the `about` array. */
    uint32_t about_count;
    uint32_t placeholder; /* The chain that stands for all that no cutoff refers to. */
    bool has_issued;      /* True if the device has written an invitation or a decision. */
    bool steady;     /* True if no access decision about this device exempts earlier changes. */
    bool rejoined;   /* True if the device has several member records. */
    uint8_t sets;    /* Bit s is set if the device is in set s (enum msy_guests_set). */
    uint32_t joined; /* Index + 1 of the device's latest member record, or 0 if it has none. */
};

struct perms_ticket {
    uint64_t uses;    /* Highest use limit in any record of the invitation. */
    uint32_t used;    /* Number of devices that access decisions list as having used the
                           invitation. */
    uint32_t counted; /* Index + 1 of the last device counted in `used`. */
    uint32_t made;    /* Index + 1 of the invitation's first record, or 0. */
    uint32_t records; /* Number of the invitation's records. */
    uint32_t guests;  /* With joined_ms, the results of msy_guests_count(). */
    uint64_t joined_ms;
    uint32_t withdrawn; /* Index + 1 of the record that withdraws the invitation, or 0. */
};

struct perms_capacity {
    uint32_t records, devices, keys, tips, kills;
};

struct msy_perms {
    struct msy_alloc *alloc;
    struct msy_records source;
    uint8_t (*devices)[32]; /* Device ids. This and all arrays below are owned. */
    uint32_t devices_count, devices_cap;
    struct perms_device *answers; /* One per device. */
    uint8_t (*keys)[32];          /* Invitation keys. */
    uint32_t keys_count, keys_cap;
    struct perms_ticket *tickets;       /* One per invitation key. */
    uint32_t *device_order, *key_order; /* Indexes, in ascending order of id or key. */
    uint32_t *about;
    uint32_t about_count;
    struct msy_rules_chain *chains;
    uint32_t chains_count, chains_cap;
    struct perms_chain *named; /* One per chain. That of a placeholder is unused. */
    uint32_t named_cap;
    uint32_t slots[PERMS_SLOTS]; /* Hash table of `named` by id; each slot holds index + 1. */
    struct msy_rules_record *records;
    struct msy_rules_position *from;
    uint32_t *kills;
    uint32_t recovery; /* Device index of the recovery key, or UINT32_MAX if there is none. */
    bool upgraded, lenient;
    struct perms_capacity cap;
    bool dangling;      /* True if a decision refers to something that may still arrive. */
    uint32_t newest;    /* The record with the highest LSN. */
    uint64_t built_lsn; /* Later records were appended, in the order of the log. */
    uint64_t repairs;   /* msy_perms_repairs() when the snapshot was built. */
    struct msy_rules_input input;
    struct msy_rules *rules;
    /* The device sets of access/dependent_members.h are computed on demand and cached here. */
    uint8_t sets_none_late; /* Bit s is set if set s is empty because no join was late. */
    uint8_t sets_known;     /* Bit s is set once set s is computed. */
    uint8_t sets_of[MSY_GUESTS_SETS][32]; /* The device that each set was computed for. */
};

/* Sets `records`, `guests` and `joined_ms` of each ticket. */
void msy_guests_tally(struct msy_perms *perms);

/* Returns the index of the device that wrote a record. */
static inline uint32_t msy_perms_author(const struct msy_perms *perms, uint32_t record)
{
    return perms->chains[perms->records[record].at.chain].device;
}

/* False for the zeros in a decision without an invitation. */
static inline bool msy_perms_names_ticket(const uint8_t key[32])
{
    static const uint8_t none[32];
    return memcmp(key, none, sizeof none) != 0;
}

/* Implements msy_perms_read_key(). `found` may be NULL. */
static inline uint64_t msy_perms_key_grant(const struct msy_perms *perms,
                                           const struct perms_device *found)
{
    /* Later decisions do not matter, because earlier releases do not copy the label. */
    for (uint32_t i = 0; found != NULL && i < found->about_count; i++) {
        const uint32_t number = perms->about[found->about_first + i];
        if (perms->source.records[number].read_key && found->now.level >= MSY_RULES_LEVELS &&
            msy_rules_effective_level(perms->rules, number) < MSY_RULES_LEVELS) {
            return perms->source.records[number].lsn;
        }
    }
    return 0;
}

#endif
