/* SPDX-License-Identifier: Apache-2.0 */
/* Queries on the history of access records in a version 2 space. They supply the inputs of a new
 * decision about a device: its cutoff, and the facts that it carries over from earlier
 * decisions. */
#ifndef MSY_ACCESS_QUERY_H
#define MSY_ACCESS_QUERY_H

#include "access/decision.h"
#include "access/guests.h"
#include "access/permissions.h"
#include "leaf/request.h"
#include "log/log.h"
#include "wire/change.h"

struct msy_query {
    uint32_t decisions_count; /* Number of decisions ever written about the device, by any
                                 author. */
    bool own;                 /* The device joined as one of its inviter's own devices. */
    bool has_invite;          /* The device has proved that it held `invite`. */
    uint8_t invite[32];
    uint64_t joined_ms;   /* When the device joined, by its own clock. */
    struct msy_tip *from; /* Owned; see msy_query_cutoff(). */
    uint32_t from_count, from_cap;
    struct msy_alloc *alloc;
};

void msy_query_init(struct msy_query *query, struct msy_alloc *alloc);
void msy_query_fini(struct msy_query *query);
/* Resets the query and fills it from the records about a device. */
meshsync_status msy_query_read(struct msy_query *query, struct msy_store_txn *txn, uint32_t space,
                               const uint8_t device[32]);
/*
 * Computes the cutoff of the next decision: the device's last changes that the decision will not
 * affect. Normally it covers all of the device's changes on this node.
 *
 * For a revoked device, the cutoff covers only the changes made while it was a member. Its later
 * changes thus become authorized if it is reinstated, and stay excluded if it is revoked again.
 * Revocation is read from the permission snapshot, because anyone can write a record. If `perms` is
 * NULL, the cutoff covers all changes.
 */
meshsync_status msy_query_cutoff(struct msy_query *query, struct msy_store_txn *txn, uint32_t space,
                                 struct msy_perms *perms, const uint8_t device[32]);
/* Adds to a request a decision about the device that the query read. The query supplies the
 * invitation and the cutoff. Without msy_query_cutoff(), the decision applies to all changes of the
 * device. */
meshsync_status msy_query_put(struct msy_query *query, const uint8_t device[32],
                              struct msy_decision decision, struct msy_request *request);

/* Makes the builder's next op supersede every decision about a device on this node, including
 * decisions that are already superseded. The result then does not depend on which of them other
 * nodes have. */
meshsync_status msy_query_supersede(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t device[32], struct msy_change_builder *builder);
/* A decision about a device, which may since have been superseded. */
struct msy_query_past {
    uint8_t author[32];
    uint64_t lsn;
    uint64_t at_ms; /* Time by the author's clock. */
    bool revokes;
    uint32_t actions;
    uint32_t level; /* Administrator level granted, or 255 for none. */
};
/* Gets the last decision before an LSN, or the latest decision if lsn is 0. Returns E_NOT_FOUND if
 * there is none. */
meshsync_status msy_query_before(struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], uint64_t lsn,
                                 struct msy_query_past *past);
/* The recorded state of an invitation. */
struct msy_query_invite {
    uint8_t author[32];  /* The issuer. Only this device can withdraw the invitation. */
    uint64_t made_ms;    /* Time of issue, by the issuer's clock. */
    uint64_t expires_ms; /* Expiry time, or 0 for none. */
    uint64_t uses;       /* Maximum number of devices, or 0 for no limit. */
    uint32_t actions;    /* Bitmask of enum msy_action. */
    bool own;            /* The invitation is for the issuer's own devices. */
    bool withdrawn;
    uint64_t lsn; /* LSN of the invitation's first record. */
};
/* Reads an invitation. Returns E_NOT_FOUND if this node does not have it. */
meshsync_status msy_query_invite(struct msy_store_txn *txn, uint32_t space, const uint8_t key[32],
                                 struct msy_query_invite *invite);
/* How a device joined, regardless of later decisions about it. Unknown members are zero. */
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
/* Replaces `key` with the next key that has records of a type, such as "invite" or "access". Start
 * with all zeros. Returns E_END after the last one. */
meshsync_status msy_query_next(struct msy_store_txn *txn, uint32_t space, const char *type,
                               uint8_t key[32]);

#endif
