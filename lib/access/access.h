/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who may do what in a space, and why: a function of its control records (docs/internals/format.md,
 * section 7). In spaces of version 1 the functions here judge that, in spaces of version 2
 * access/permissions.h.
 *
 * An answer holds for one state of the control records. The replica machine keeps answers until it
 * applies another control record (replica/common.h), and the mesh machine those for its tallies
 * until it is told of one (presence/presence.c). Threads that read ask in their own transaction.
 */
#ifndef MSY_ACCESS_ACCESS_H
#define MSY_ACCESS_ACCESS_H

#include "access/terms.h"
#include "log/log.h"
#include "secure/verified.h"

/* What a device may do. The numbers are those of control records. */
enum msy_action {
    MSY_ACTION_READ = 1,
    MSY_ACTION_WRITE = 2,
    MSY_ACTION_DELETE = 4,
    MSY_ACTION_TAG = 8,
    MSY_ACTION_INVITE = 16,
    MSY_ACTIONS_ALL = 31
};

/* Why. Of several member records the one with the greatest of these counts. */
enum msy_access_why {
    MSY_ACCESS_STRANGER = 0,  /* There is no member record of the device. */
    MSY_ACCESS_UNINVITED = 1, /* There is one, but its invitation is not here. */
    MSY_ACCESS_LATE = 2,      /* The invitation had expired when the device joined. */
    MSY_ACCESS_UNPROVEN = 3,  /* Another key than that of the invitation signed the proof. */
    MSY_ACCESS_INVITED = 4,   /* The device joined under a valid invitation. */
    MSY_ACCESS_FOUNDER = 5,
    /* Only in spaces of version 2: */
    MSY_ACCESS_RECOVERY = 6, /* It is the recovery key. */
    MSY_ACCESS_DECIDED = 7,  /* An administrator decided so. */
    MSY_ACCESS_REMOVED = 8,  /* An administrator put it out. */
    MSY_ACCESS_LET_IN = 9,   /* A member let it in. */
    MSY_ACCESS_CLOSED = 10   /* Its invitation was valid, but has not admitted it. */
};

struct msy_access {
    bool member;
    uint32_t actions; /* Sum of enum msy_action; 0 if it is no member. */
    uint32_t level;   /* Of an administrator: 0 to 15; 255: it is none. */
    enum msy_access_why why;
    uint64_t decision_lsn; /* LSN of the decision that says so; 0: none does. */
    uint64_t member_lsn;   /* LSN of the member record; 0: there is none, or none is needed. */
    uint64_t invite_lsn;   /* LSN of the invitation's record; 0: it is not here. */
};

/* Says what a device may do. The same records give the same answer at every node. verified: a cache
 * of valid proofs, here and below; may be NULL. */
meshsync_status msy_access_may(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                               struct msy_verified *verified, struct msy_access *access);
/* The same by a judge that is at hand (access/permissions.h); NULL: one is made if the space needs
 * it. */
struct msy_judge;
meshsync_status msy_access_may_by(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], struct msy_verified *verified,
                                  struct msy_judge *judge, struct msy_access *access);
/* Is what a device signs taken into the log? In version 1 of members. In version 2 also of others
 * that were let in or decided about at any time: whether their changes count is another question,
 * and this answer never goes back to no. */
meshsync_status msy_access_admits(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], struct msy_verified *verified,
                                  bool *admits);
/* Judges a claim that is no record yet: its proof must be right, and its invitation on record and
 * not expired at claim->at_ms. In version 2 this is enough to be admitted, but not to be let in. */
meshsync_status msy_access_may_join(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_join_claim *claim,
                                    struct msy_verified *verified, bool *may);
/* The space as its table has it; it may hold a secret. */
meshsync_status msy_access_row(struct msy_store_txn *txn, uint32_t space,
                               struct msy_space_row_descriptor *row);
/* Replaces a device by the next one: the founder after zeros, then all others with a member record,
 * valid or not, in ascending order. In version 2 also those with a decision, and the recovery key.
 * E_END. */
meshsync_status msy_access_next(struct msy_store_txn *txn, uint32_t space, uint8_t device[32]);
/* Gets the LSN of the record by which the space was founded; 0: it is not here. */
meshsync_status msy_access_genesis(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);
/* What the record says by which the space was founded, whatever became of it. */
struct msy_access_terms {
    uint32_t version; /* 1, or 2: with terms; 0: the record is not here. */
    struct msy_terms terms;
};
meshsync_status msy_access_terms(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_access_terms *found);
/* Did the founder raise a space without terms to version 2, whatever became of that record? */
meshsync_status msy_access_upgraded(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t founder[32], bool *upgraded);
/* Do digests have the totals of counters? The terms say so, or the founder's upgrade. Only those
 * changes are looked at of which has() says yes; NULL: all. */
typedef bool (*msy_access_has_fn)(const void *user, uint64_t lsn);
meshsync_status msy_access_totals(struct msy_store_txn *txn, uint32_t space, msy_access_has_fn has,
                                  const void *user, bool *totals);
/* Gets the device that wrote the change at an LSN, and when by its own clock. */
meshsync_status msy_access_author(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  uint8_t device[32], uint64_t *at_ms);
/* Reads the invitation and the proof from a member record. False: it is none. */
bool msy_access_read_member(meshsync_bytes array, uint8_t invite[32], uint8_t proof[64]);

#endif
