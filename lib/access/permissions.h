/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who may do what in a space of version 2, at each change and now: the fold (access/rules.h) over
 * the control records that the log has at one moment. Its answers never change, and it holds no
 * transaction.
 */
#ifndef MSY_ACCESS_PERMISSIONS_H
#define MSY_ACCESS_PERMISSIONS_H

#include "access/access.h"
#include "access/rules.h"

struct msy_judge; /* Opaque; used by one thread. */

/* Reads the records of a space. E_STORE_CORRUPT: one of them is damaged. earlier: NULL, or another
 * judge of this space in this store, whose proofs of members need no second check. */
meshsync_status msy_judge_new(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                              struct msy_verified *verified, const struct msy_judge *earlier,
                              struct msy_judge **judge);
/* NULL allowed. */
void msy_judge_free(struct msy_judge *judge);

/* Did the space begin with version 1? */
bool msy_judge_upgraded(const struct msy_judge *judge);
/* May a device with all actions change policies, as in version 1? */
bool msy_judge_lenient(const struct msy_judge *judge);
/* What a device may do now. */
struct msy_fold_answer msy_judge_now(const struct msy_judge *judge, const uint8_t device[32]);
/* And why; access->why is MSY_ACCESS_STRANGER when no record that counts says anything. */
void msy_judge_why(struct msy_judge *judge, const uint8_t device[32], struct msy_access *access);
/* Is the answer the same at all changes of the device? */
bool msy_judge_steady(const struct msy_judge *judge, const uint8_t device[32]);
/* What a device may do at one of its changes, named by its chain. */
struct msy_fold_answer msy_judge_at(struct msy_judge *judge, const uint8_t device[32],
                                    const struct msy_actor *chain, uint64_t seq);
/* The last change of a chain before seq behind which the answer may be another; 0: none is. */
uint64_t msy_judge_cut(const struct msy_judge *judge, const uint8_t device[32],
                       const struct msy_actor *chain, uint64_t seq);
/* Do both say the same of all changes of a device? */
bool msy_judge_same(const struct msy_judge *a, const struct msy_judge *b, const uint8_t device[32]);
/* The devices that records speak of, in ascending order; NULL: there are no more. */
const uint8_t *msy_judge_device(const struct msy_judge *judge, uint32_t index);
/* Would a device come in by an invitation that had not expired at at_ms? */
bool msy_judge_opens(const struct msy_judge *judge, const uint8_t device[32],
                     const uint8_t invite[32], uint64_t at_ms);
/* Counts the devices of which a decision says that they came by an invitation. */
uint64_t msy_judge_used(const struct msy_judge *judge, const uint8_t invite[32]);

struct msy_judge_overuse {
    const uint8_t *opener; /* Device that let this one in; lent by the judge. */
    uint64_t uses, used;   /* Of the invitation. */
};
/* Did a device come by an invitation that has let in more devices than it says? False once an
 * administrator has decided about the device again. */
bool msy_judge_overuse(const struct msy_judge *judge, const uint8_t device[32],
                       struct msy_judge_overuse *over);

/* For access/guests.c; the structures are in access/permissions_data.h. NULL: no record mentions
 * the device or invitation. *index: that of the device, or else of the next one. */
const struct judge_device *msy_judge_find(const struct msy_judge *judge, const uint8_t device[32],
                                          uint32_t *index);
struct judge_ticket *msy_judge_ticket(const struct msy_judge *judge, const uint8_t key[32]);

#endif
