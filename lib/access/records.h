/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads from the log all records that say who may do what in a space of version 2, also those that
 * were written over or deleted since.
 */
#ifndef MSY_ACCESS_RECORDS_H
#define MSY_ACCESS_RECORDS_H

#include "access/rules.h"
#include "log/log.h"
#include "secure/verified.h"
#include "wire/change.h"

/* One op: the change that has it, and its place there. */
struct msy_gather_dot {
    struct msy_ref ref;
    uint32_t index;
};

struct msy_gather_record {
    struct msy_gather_dot dot;
    enum msy_fold_type type;
    bool out;
    bool own;
    bool compared; /* access/guests.c has compared this member record with its ticket's
                     withdrawal, */
    bool late;     /* and it is not among the withdrawal's causes. */
    uint32_t actions;
    uint32_t level;
    uint8_t author[32];
    uint8_t subject[32]; /* The device decided about, or the invitation's key. */
    uint8_t invite[32];  /* By which the device came that is decided about; zeros: none. */
    uint64_t uses;       /* Devices that an invitation lets in; 0: any number. */
    uint64_t lsn;
    uint64_t time_ms;    /* As in struct msy_fold_record. */
    uint64_t open_ms;    /* The earliest end that the author of an invitation has named; 0: none. */
    uint32_t from_first; /* Into tips. */
    uint32_t from_count;
    uint32_t kills_first; /* Into kills. */
    uint32_t kills_count;
};

struct msy_gather {
    struct msy_alloc *alloc;
    struct msy_gather_record *records; /* Ascending by dot. Owned, as all below. */
    uint32_t records_count, records_cap;
    struct msy_tip *tips; /* With 8 bytes of their hashes. */
    uint32_t tips_count, tips_cap;
    struct msy_gather_dot *kills;
    uint32_t kills_count, kills_cap;
    uint64_t lsn;         /* The last change that wrote one of the paths, */
    uint32_t paths_count; /* and how many these are. */
};

struct msy_gather_from {
    struct msy_store_txn *txn;
    uint32_t space;
    const uint8_t *id; /* Of the space. */
    struct msy_verified *verified;
    const struct msy_gather *earlier; /* Of the same space in this store, or NULL. What it has is
                                         not read again. */
};

int msy_gather_order(const struct msy_gather_dot *a, const struct msy_gather_dot *b);
/* Finds the index of a record by its op. */
bool msy_gather_find(const struct msy_gather *gather, const struct msy_gather_dot *dot,
                     uint32_t *index);
void msy_gather_init(struct msy_gather *gather, struct msy_alloc *alloc);
void msy_gather_fini(struct msy_gather *gather);
/* Once for each object. E_STORE_CORRUPT: a record is damaged. */
meshsync_status msy_gather_all(struct msy_gather *gather, const struct msy_gather_from *from);

#endif
