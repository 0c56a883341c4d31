/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The oracle of the snapshot schedules. It keeps every change as its author wrote it, and folds any
 * set of them into a state. It shares only parsers with the library, and ignores running totals.
 * It assumes that no actor forks, that only administrators decide, and that none is revoked.
 */
#ifndef TESTS_SIM_SNAPSHOT_ORACLE_H
#define TESTS_SIM_SNAPSHOT_ORACLE_H

#include "laws/model.h"
#include "wire/certificate.h"

/* "a" has the registers "0" to "3". The map "b" has such fields below the key "k", and "c" has the
 * counters "0" and "1". A cell is one of these paths, numbered in this order. */
enum { FOLD_FIELDS = 4, FOLD_VALUES = 2 * FOLD_FIELDS, FOLD_CELLS = FOLD_VALUES + 2 };
enum { FOLD_WORDS = 8, FOLD_MAX = 64 * FOLD_WORDS }; /* The limit of changes, and of data ops. */

struct fold_set {
    uint64_t words[FOLD_WORDS];
};

/* The value of each counter, and the sum of fold_mix() over the siblings of each field. */
struct fold_state {
    int64_t cells[FOLD_CELLS];
};

static inline int64_t fold_mix(int64_t value)
{
    const uint64_t spread = ((uint64_t)value + 1) * UINT64_C(0x9e3779b97f4a7c15);
    return (int64_t)((spread ^ spread >> 29) * UINT64_C(0xbf58476d1ce4e5b9) >> 16);
}

static inline bool fold_has(const struct fold_set *set, uint32_t index)
{
    return (set->words[index / 64] >> index % 64 & 1) != 0;
}

void fold_put(struct fold_set *set, uint32_t index);
void fold_join(struct fold_set *set, const struct fold_set *other);
bool fold_includes(const struct fold_set *set, const struct fold_set *other);

/* All changes of the schedule, in a causal order. */
extern struct model fold_history;

void fold_reset(void);
/* Adds a new change, whose causes must be known. */
void fold_add(meshsync_bytes change);
uint32_t fold_index(const struct msy_actor *actor, uint64_t seq);
/* Adds a change and the earlier changes of its device that it continues. */
void fold_cover(struct fold_set *set, const struct msy_tip *tip);
bool fold_is_closed(const struct fold_set *changes);
/* Adds the changes that a snapshot seals. */
void fold_seal(struct fold_set *sealed, const struct msy_cert *cert);
bool fold_is_revoked(const struct fold_set *changes, const uint8_t device[32]);
/* True if any known change revokes the device, even if a later one reinstates it. */
bool fold_was_revoked(const uint8_t device[32]);
struct fold_set fold_authorized(const struct fold_set *changes, const struct fold_set *sealed);
/* `live`, unless NULL, gets the changes that have a live value, reset or undo. */
struct fold_state fold_state(const struct fold_set *authorized, struct fold_set *live);

#endif
