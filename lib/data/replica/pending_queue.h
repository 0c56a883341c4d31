/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The queue of received changes that cannot be applied yet. A change waits here if it is
 * future-dated, or if it lacks a dependency, a valid signature or proof of its author's membership.
 *
 * The changes are kept in memory, with a total limit and a limit per actor. Version vectors do not
 * include queued changes. A change that is dropped, or lost in a restart, is therefore fetched
 * again.
 */
#ifndef MSY_REPLICA_PENDING_QUEUE_H
#define MSY_REPLICA_PENDING_QUEUE_H

#include "base/buf.h"
#include "clock/dot.h"

/* Maximum total size of the received changes that cannot be applied yet, in bytes. */
#define MSY_PENDING_BYTES_MAX (32u << 20)
/* Maximum size of one actor's received changes that cannot be applied yet, in bytes. */
#define MSY_PENDING_ACTOR_BYTES_MAX (8u << 20)

enum msy_pending_reason {
    MSY_PENDING_DEPENDENCY = 0, /* A dependency is missing; see `wants` and `wants_seq`. */
    MSY_PENDING_PROOF = 1,      /* The signature is invalid; a later change may authenticate it. */
    MSY_PENDING_MEMBER = 2,     /* The author is not a member yet. */
    MSY_PENDING_TIME = 3        /* The change is future-dated; see `until_ms`. */
};

struct msy_pending_item {
    struct msy_pending_item *next; /* Next item in the same bucket or list. */
    enum msy_pending_reason reason;
    uint32_t space;
    struct msy_tip tip;     /* Identifies the waiting change. */
    uint8_t prev[32];       /* Hash of the preceding change in the chain. */
    struct msy_actor wants; /* For MSY_PENDING_DEPENDENCY: the actor of the missing change. */
    uint64_t wants_seq;
    uint64_t until_ms;
    bool proven; /* True if a signature on this change or on a successor has been verified. */
    size_t len;
    uint8_t bytes[];
};

enum { MSY_PENDING_BUCKETS = 1024 };

struct msy_pending {
    struct msy_alloc *alloc;
    /* Items that await a dependency or a valid signature, hashed by the awaited change. */
    struct msy_pending_item *buckets[MSY_PENDING_BUCKETS];
    struct msy_pending_item *waiting; /* Items that await their author's admission, or are
                                         future-dated. */
    struct msy_pending_item *ready;   /* Items to retry, oldest first. */
    struct msy_pending_item **ready_end;
    uint64_t bytes;
    uint64_t count;
    uint64_t held;                             /* Number of future-dated items. */
    uint64_t dropped;                          /* Number of changes dropped because of the
                                                  limits. */
    uint64_t actor_bytes[MSY_PENDING_BUCKETS]; /* Bytes queued per actor. Actors with the same hash
                                                  share a count. */
    uint8_t key[16];
};

void msy_pending_init(struct msy_pending *pending, struct msy_alloc *alloc, const uint8_t key[16]);
void msy_pending_fini(struct msy_pending *pending);
/* Copies a change into the queue. If that would exceed a limit, drops the change, counts it in
 * `dropped`, and still returns OK. */
meshsync_status msy_pending_add(struct msy_pending *pending, const struct msy_pending_item *entry,
                                meshsync_bytes change);
/* Returns true if the change `tip` is already waiting. */
bool msy_pending_has(const struct msy_pending *pending, uint32_t space, const struct msy_tip *tip);
/* Moves the changes that were waiting for change `seq` of `actor` to the ready list. */
void msy_pending_accepted(struct msy_pending *pending, uint32_t space,
                          const struct msy_actor *actor, uint64_t seq);
/* If the change `tip` is waiting for a valid signature, moves it to the ready list and returns
 * true. Call when a verified change names `tip` as its predecessor, because that authenticates
 * `tip`. */
bool msy_pending_proven(struct msy_pending *pending, uint32_t space, const struct msy_tip *tip);
/* Returns the waiting change that follows `tip` in its chain, or NULL if there is none. The item is
 * borrowed until the next call. */
const struct msy_pending_item *msy_pending_successor(const struct msy_pending *pending,
                                                     uint32_t space, const struct msy_tip *tip);
/* Schedules a retry of the changes in `space` whose authors were not yet members. Call when the
 * space's control records change. */
void msy_pending_members(struct msy_pending *pending, uint32_t space);
/* Schedules a retry of the future-dated changes that can be applied at `now_ms`. */
void msy_pending_time(struct msy_pending *pending, uint64_t now_ms);
/* Discards the waiting changes of a space. */
void msy_pending_drop_space(struct msy_pending *pending, uint32_t space);
/* Gives the waiting changes of the copy `from` to the copy `to`, and schedules a retry of all of
 * them. */
void msy_pending_move_space(struct msy_pending *pending, uint32_t from, uint32_t to);
/* Removes and returns the next ready item, or NULL if there is none. The caller frees the item. */
struct msy_pending_item *msy_pending_take(struct msy_pending *pending);
void msy_pending_free(struct msy_pending *pending, struct msy_pending_item *item);

#endif
