/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a new decision about a device needs to know in a space of version 2: which changes of the
 * device it leaves as they were, and what earlier decisions say that is to stay.
 */
#ifndef MSY_ACCESS_QUERY_H
#define MSY_ACCESS_QUERY_H

#include "access/decision.h"
#include "access/guests.h"
#include "access/permissions.h"
#include "leaf/request.h"
#include "log/log.h"
#include "wire/change.h"

struct msy_ruling {
    uint32_t decisions_count; /* That were ever written, by whomever. */
    bool own;                 /* It came as a device of its inviter's own. */
    bool has_invite;          /* It has proved that it had this invitation, */
    uint8_t invite[32];
    uint64_t joined_ms;   /* at this time by its own clock. */
    struct msy_tip *from; /* Owned; see msy_ruling_from(). */
    uint32_t from_count, from_cap;
    struct msy_alloc *alloc;
};

void msy_ruling_init(struct msy_ruling *ruling, struct msy_alloc *alloc);
void msy_ruling_fini(struct msy_ruling *ruling);
/* Reads it anew. */
meshsync_status msy_ruling_read(struct msy_ruling *ruling, struct msy_store_txn *txn,
                                uint32_t space, const uint8_t device[32]);
/* Lists the last changes that the next decision leaves as they are: all that are here, but for a
 * device that was removed those at which it was still in. So what it wrote meanwhile counts again
 * when it comes back, and does not when it is removed once more. The judge says that, and no
 * record: anybody can write one. judge NULL: all that are here. */
meshsync_status msy_ruling_from(struct msy_ruling *ruling, struct msy_store_txn *txn,
                                uint32_t space, struct msy_judge *judge, const uint8_t device[32]);
/* Adds a decision about the device that was read to a request. The ruling supplies its invitation
 * and `from`. Without msy_ruling_from() the decision applies to all changes of the device. */
meshsync_status msy_ruling_put(struct msy_ruling *ruling, const uint8_t device[32],
                               struct msy_decision decision, struct msy_request *request);

/* Adds to the next op of a change being built that it replaces all decisions about a device that
 * are here, also those that were replaced before: so it does not matter which of them others
 * have. */
meshsync_status msy_ruling_replace(struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t device[32], struct msy_change_builder *builder);
/* A decision about a device, whatever became of it. */
struct msy_ruling_past {
    uint8_t author[32];
    uint64_t lsn;
    uint64_t at_ms; /* By the author's clock. */
    bool out;
    uint32_t actions;
    uint32_t level; /* 255: it makes no administrator. */
};
/* Gets the last one before an LSN; 0: the last of all. E_NOT_FOUND. */
meshsync_status msy_ruling_before(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], uint64_t lsn,
                                  struct msy_ruling_past *past);
/* What is on record about an invitation. */
struct msy_ruling_invite {
    uint8_t author[32];  /* Who made it: only this device can end it earlier. */
    uint64_t made_ms;    /* By its clock. */
    uint64_t expires_ms; /* 0: never. */
    uint64_t uses;       /* 0: any number. */
    uint32_t actions;    /* Sum of enum msy_action. */
    bool own;            /* It is for devices of the author's own. */
    bool withdrawn;
    uint64_t lsn; /* Of the first record. */
};
/* E_NOT_FOUND: it is not here. */
meshsync_status msy_ruling_invite(struct msy_store_txn *txn, uint32_t space, const uint8_t key[32],
                                  struct msy_ruling_invite *invite);
/* How a device came in, whatever was decided about it since. Zeros: not known. */
struct msy_ruling_coming {
    uint8_t inviter[32]; /* Who made its ticket, */
    uint64_t invited_ms; /* and when, by its clock. */
    uint64_t joined_ms;  /* By the device's own clock. */
};
meshsync_status msy_ruling_coming(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], struct msy_ruling_coming *coming);
/* The LSN of the first member record of a device; 0: there is none. */
meshsync_status msy_ruling_first_seen(struct msy_store_txn *txn, uint32_t space,
                                      const uint8_t device[32], uint64_t *lsn);
/* Replaces a key by the next one that has records behind a word, such as "invite" or "access".
 * Begin with zeros. E_END. */
meshsync_status msy_ruling_next(struct msy_store_txn *txn, uint32_t space, const char *word,
                                uint8_t key[32]);

#endif
