/* SPDX-License-Identifier: Apache-2.0 */
/* Collects from the log all access records of a version 2 space, including records that were later
 * overwritten or deleted. */
#ifndef MSY_ACCESS_PERMISSIONS_INPUT_H
#define MSY_ACCESS_PERMISSIONS_INPUT_H

#include "access/rules.h"
#include "log/log.h"
#include "secure/signature_cache.h"
#include "wire/change.h"

/* Identifies an op by its change and its index in that change. */
struct msy_records_dot {
    struct msy_ref ref;
    uint32_t index;
};

struct msy_records_entry {
    struct msy_records_dot dot;
    enum msy_rules_type type;
    bool revokes;
    bool own;
    bool signer;
    bool stolen;
    bool labelled; /* True if the decision lists the label that the space requires. */
    bool read_key; /* True if the decision creates a read key. */
    bool compared; /* True once the `late` field has been computed (access/dependent_members.c). */
    bool late;     /* True if this join is concurrent with its ticket's withdrawal, or later. */
    bool retries;  /* True if this member record supersedes one, because a ticket was refused. */
    bool had_cutoff;    /* True if the cutoff of this unapplied decision was left out. */
    bool kills_earlier; /* As in struct msy_rules_record. */
    uint8_t stated;     /* The rights that a member record's ticket states, or 0. */
    uint32_t actions;
    uint32_t level;
    uint8_t author[32];
    uint8_t subject[32]; /* The device that a decision is about, or the invitation's key. */
    uint8_t invite[32];  /* For a decision: key of the invitation that the device used, or zeros. */
    uint64_t uses;       /* Use limit of an invitation, or 0 for no limit. */
    uint64_t lsn;        /* 0 if the change is not applied yet. */
    uint64_t time_ms;    /* As in struct msy_rules_record. */
    uint64_t open_ms;    /* Earliest expiry time that the issuer has set for the invitation, or
                            0. */
    uint32_t from_first; /* Index in `tips` where the list of changes in the decision's cutoff
                            starts. */
    uint32_t from_count;
    /* For a stolen device, `tips` holds the author's version vector from this index on. The ids of
     * the snapshots that stay valid follow, each as the hash of a tip. */
    uint32_t seen_first, seen_count, valid_count;
    uint32_t kills_first; /* Index in `kills` of the first op that the record supersedes. */
    uint32_t kills_count;
};

struct msy_records {
    struct msy_alloc *alloc;
    struct msy_records_entry *records; /* By `dot`, unless appended. All arrays are owned. */
    uint32_t records_count, records_cap;
    struct msy_tip *tips; /* Only the first 8 bytes of each hash are set. */
    uint32_t tips_count, tips_cap;
    struct msy_records_dot *kills;
    uint32_t kills_count, kills_cap;
    char label[MESHSYNC_NAME_BYTES_MAX + 1]; /* The label that the space requires, or "". */
    uint64_t lsn;       /* LSN of the last change that wrote one of these records. */
    uint64_t paths_sum; /* Sum of the last LSN of each control path that holds these records. */
    /* Estimated microseconds spent reading records from the log, and the part of them for records
     * that access/permissions_index.h has stored since. */
    uint64_t cost, saved_cost;
};

struct msy_records_source {
    struct msy_store_txn *txn;
    uint32_t space;
    const uint8_t *id; /* The space id. */
    const char *label; /* The label that the space requires, or "". */
    struct msy_sig_cache *verified;
    const struct msy_records *earlier; /* Records collected earlier from the same space and store,
                                          or NULL. They are not read again. */
};

int msy_records_order(const struct msy_records_dot *a, const struct msy_records_dot *b);
/* Finds the index of the record that was written by the op `dot`. */
bool msy_records_find(const struct msy_records *list, const struct msy_records_dot *dot,
                      uint32_t *index);
void msy_records_init(struct msy_records *list, struct msy_alloc *alloc);
void msy_records_fini(struct msy_records *list);
/* Collects all records. Call it once per list. Returns E_STORE_CORRUPT if a record is corrupt. */
meshsync_status msy_records_collect(struct msy_records *list,
                                    const struct msy_records_source *from);

/* Appends the records of the change at `lsn`, without their `open_ms`. Returns E_NOT_FOUND if an op
 * at one of their paths is not a valid record. After a failure, truncate the list. */
meshsync_status msy_records_append(struct msy_records *list, const struct msy_records_source *from,
                                   uint64_t lsn);
/* Removes the appended records. `before` is a shallow copy of the list without them. */
void msy_records_truncate(struct msy_records *list, const struct msy_records *before);

/* True if op `index` writes one of these records. `key` receives the key in its path. */
bool msy_records_classify(const struct msy_change *change, uint32_t index,
                          enum msy_rules_type *type, uint8_t key[32]);
/* Appends the records of an authentic change, unsorted and without their cutoffs. */
meshsync_status msy_records_add_unapplied(struct msy_records *list,
                                          const struct msy_records_source *from,
                                          const struct msy_change *change,
                                          const uint8_t author[32]);
/* Adds those of the unapplied records that a collected list lacks. */
meshsync_status msy_records_merge(struct msy_records *list, const struct msy_records *unapplied);

#endif
