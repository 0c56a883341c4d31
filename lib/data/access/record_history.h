/* SPDX-License-Identifier: Apache-2.0 */
/* Queries on the history of access records in a version 2 space. The results are used to build a
 * new access decision (a grant or revocation). They supply the decision's cutoff and the details
 * that it copies from earlier decisions. */
#ifndef MSY_ACCESS_RECORD_HISTORY_H
#define MSY_ACCESS_RECORD_HISTORY_H

#include "access/dependent_members.h"
#include "access/key_lineage.h"
#include "access/permissions_input.h"
#include "access/permissions_snapshot.h"
#include "access/record_encoding.h"
#include "leaf/commit_request.h"
#include "log/log.h"
#include "wire/change.h"

struct msy_query {
    uint32_t decisions_count; /* Number of decisions ever written about the device, by any
                                 author. */
    bool own;                 /* True if the device and its inviter belong to the same user. */
    bool has_invite;          /* True if the device has proved that it holds the ticket for
                                 `invite`. */
    uint8_t invite[32];
    uint64_t joined_ms;   /* When the device joined, by its own clock. */
    struct msy_tip *from; /* The cutoff from msy_query_cutoff(). Owned. */
    uint32_t from_count, from_cap;
    struct msy_alloc *alloc;
};

void msy_query_init(struct msy_query *query, struct msy_alloc *alloc);
void msy_query_fini(struct msy_query *query);
/* Resets the query and fills it from the records about a device. */
meshsync_status msy_query_read(struct msy_query *query, struct msy_store_txn *txn, uint32_t space,
                               const uint8_t device[32]);
/*
 * Computes the cutoff of the next decision about a device. The decision will not affect the
 * device's changes up to the cutoff. Normally the cutoff covers all of the device's changes that
 * this node has.
 *
 * If the device is already revoked, the cutoff covers only the changes that it made as a member.
 * Its later changes thus become authorized if it is reinstated, and stay excluded if it is revoked
 * again. Whether the device is revoked is read from `perms`, not from the records, because any
 * device can write a record. If `perms` is NULL, the cutoff covers all changes.
 */
meshsync_status msy_query_cutoff(struct msy_query *query, struct msy_store_txn *txn, uint32_t space,
                                 struct msy_perms *perms, const uint8_t device[32]);
/* Adds a decision about `device` to a request. Call msy_query_read() first, to supply the
 * invitation. If msy_query_cutoff() was not called, the decision applies to all changes of the
 * device. */
meshsync_status msy_query_put(struct msy_query *query, const uint8_t device[32],
                              struct msy_decision decision, struct msy_request *request);

/* Makes the builder's next op supersede every access decision about a device that this node has.
 * Decisions that are already superseded are included. The op then has the same effect on every
 * node, even on a node that lacks some of the decisions. */
meshsync_status msy_query_supersede(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t device[32], struct msy_change_builder *builder);
/* A decision about a device, which may since have been superseded. */
struct msy_query_past {
    uint8_t author[32];
    uint64_t lsn;
    uint64_t at_ms; /* Time by the author's clock. */
    bool revokes;
    bool signer;
    uint32_t actions;
    uint32_t level; /* Administrator level granted, or 255 for none. */
};
/* Gets the last access decision about a device before `lsn`, or the latest decision if `lsn` is 0.
 * Returns E_NOT_FOUND if there is none. */
meshsync_status msy_query_before(struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], uint64_t lsn,
                                 struct msy_query_past *past);
/* The recorded state of an invitation. */
struct msy_query_invite {
    uint8_t author[32];  /* The issuer. */
    uint64_t made_ms;    /* Time of issue, by the issuer's clock. */
    uint64_t expires_ms; /* Expiry time, or 0 for none. */
    uint64_t uses;       /* Maximum number of devices, or 0 for no limit. */
    uint32_t actions;    /* Bitmask of enum msy_action. */
    bool own;            /* True if the invitation is for other devices of the issuer's user. */
    bool withdrawn;      /* Only msy_query_invite_with() knows of a withdrawal by another device. */
    uint64_t lsn;        /* LSN of the invitation's first record. */
};
/* Reads an invitation. Returns E_NOT_FOUND if this node does not have it. */
meshsync_status msy_query_invite(struct msy_store_txn *txn, uint32_t space, const uint8_t key[32],
                                 struct msy_query_invite *invite);
/* How a device joined, regardless of later decisions about it. Fields that are unknown are zero. */
struct msy_query_origin {
    uint8_t inviter[32]; /* Issuer of the device's ticket. */
    uint64_t invited_ms; /* Time of issue, by the issuer's clock. */
    uint64_t joined_ms;  /* Time of joining, by the device's own clock. */
};
meshsync_status msy_query_origin(struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], struct msy_query_origin *origin);
/* Gets the LSN of a device's first member record, or 0 if it has none. */
meshsync_status msy_query_first_seen(struct msy_store_txn *txn, uint32_t space,
                                     const uint8_t device[32], uint64_t *lsn);
/* Replaces `key` with the next public key that has a record of the given type, such as "invite" or
 * "access". Start with all zeros. Returns E_END after the last key. */
meshsync_status msy_query_next(struct msy_store_txn *txn, uint32_t space, const char *type,
                               uint8_t key[32]);

/* These take records from a permission snapshot, which is far cheaper than reading the log. */

/* Returns one of the decisions ever written about a device, in no order, or NULL past the end. */
const struct msy_records_entry *msy_query_decision(const struct msy_perms *perms,
                                                   const uint8_t device[32], uint32_t index);
/* Like msy_query_invite(). `perms` is the snapshot of `txn`, or NULL. */
meshsync_status msy_query_invite_with(const struct msy_perms *perms, struct msy_store_txn *txn,
                                      uint32_t space, const uint8_t key[32],
                                      struct msy_query_invite *invite);
/* Like msy_query_next() for invitations, but skips those that have plainly ended. */
meshsync_status msy_query_next_usable(const struct msy_perms *perms, uint64_t now_ms,
                                      uint8_t key[32]);
/* Like msy_query_read(), with the same `perms`. */
meshsync_status msy_query_read_with(struct msy_query *query, const struct msy_perms *perms,
                                    struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t device[32]);

#endif
