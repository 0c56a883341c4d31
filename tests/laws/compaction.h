/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets lab replicas compact, erase and exchange what remains: full and trimmed changes, stubs and
 * live sets. Messages follow the protocol's order, but no mesh is involved. Each protocol rule can
 * be disabled to check that it is needed.
 */
#ifndef TESTS_LAWS_COMPACTION_H
#define TESTS_LAWS_COMPACTION_H

#include "laws/lab.h"

enum forget_rule {
    FORGET_ROLL_CALL = 1, /* Names are settled by asking which values live. */
    FORGET_DEBTS = 2,     /* Who sends names tells what it was told with them. */
    FORGET_TIPS = 4,      /* Who sends names tells its own last changes. */
    FORGET_VOUCH = 8,     /* Who owes for an actor does not settle it for others. */
    FORGET_NOTES = 16,    /* What the roll call found dead is noted. */
    FORGET_PARTIAL = 32   /* Who takes a change without some of its ops owes as for a name. */
};

struct forget_reached {
    uint64_t names_made, names_taken, dead, calls, settled, refused, waits, repairs;
    uint64_t trimmed, partial_taken, erasures, blank_taken, kept_reads;
};
extern struct forget_reached forget_reached;
extern uint32_t forget_left_out;               /* Rules. */
extern const struct msy_store *forget_damaged; /* One that may refuse roll calls; NULL: none. */

/* A replica looks at some more of its changes, and forgets those that are spent. */
void forget_some(struct lab *lab, uint32_t at);
/* It looks at all that it may. */
void forget_everything(struct lab *lab, uint32_t at);
/* Gives `to` what it lacks and `from` has, in the order of its log, and breaks off now and then.
 * Returns how much was new. */
uint32_t forget_pull(struct lab *lab, uint32_t to, uint32_t from, uint32_t breaks_percent);
/* How many actors a replica owes for. */
uint32_t forget_owes(struct lab *lab, uint32_t at);

/* Commits some drawn ops; without `deletes` only puts into registers. */
void forget_commit(struct lab *lab, uint32_t at, bool deletes);
/* Gives a drawn collection a floor of its own, at all who hear of it. */
void forget_divide(struct lab *lab, uint32_t at);
/* Erases a drawn key or field. */
void forget_erase(struct lab *lab, uint32_t at);
/* Lets a replica do all that it can for its erasures. True: none waits. */
bool forget_carry_out(struct lab *lab, uint32_t at);
/* NULL, or what is wrong with the values that are blank at a replica. done: all that its erasures
 * cover must be. Marks these in erased, if given: a byte for each op of the model. */
const char *forget_check_blank(struct lab *lab, uint32_t at, bool done, uint8_t *erased);
/* Does a replica show what follows from the changes that it has, but for its holes? */
bool forget_is_right(struct lab *lab, uint32_t at);
/* Does a replay of what is left of its log give its state? */
bool forget_replays(struct lab *lab, uint32_t at);
/* Everybody gets all, and asks what lives until nothing moves. False: that goes on for ever. */
bool forget_all_meet(struct lab *lab);

#endif
