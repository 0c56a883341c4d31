/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A model of devices that make access decisions about each other. It holds a graph of changes, each
 * with at most one record, and evaluates a set of them with a slow, literal implementation of the
 * rules in access/rules.h. One rule can be disabled to check that the tests detect its absence.
 */
#ifndef TESTS_LAWS_DECISIONS_H
#define TESTS_LAWS_DECISIONS_H

#include "access/membership.h"
#include "access/rules.h"
#include "base/entropy.h"

enum {
    WORLD_CHANGES_MAX = 128,
    WORLD_DEVICES = 8,
    WORLD_KEYS = 16,
    WORLD_NOW = WORLD_CHANGES_MAX, /* In place of a change. */
    WORLD_NONE = -1
};

/* Device 0 founded the space, the last one is the recovery key. */
enum { WORLD_FOUNDER = 0, WORLD_RECOVERY = WORLD_DEVICES - 1 };

struct world_set {
    uint64_t bits[WORLD_CHANGES_MAX / 64];
};
bool set_has(const struct world_set *set, int change);
void set_add(struct world_set *set, int change);
void set_join(struct world_set *set, const struct world_set *other);
bool set_equal(const struct world_set *a, const struct world_set *b);
int set_count(const struct world_set *set);

enum world_type { WORLD_EMPTY, WORLD_DECISION, WORLD_INVITE, WORLD_MEMBER, WORLD_WRITE };

struct world_change {
    int device;
    int prev; /* WORLD_NONE: the first. */
    struct world_set heads;
    struct world_set chain; /* Its device's history up to here. */
    enum world_type type;
    int subject; /* Device, or key of an invitation. */
    uint32_t actions, level;
    bool out, own;
    bool unlabelled;        /* True for a decision that lacks the label. */
    struct world_set from;  /* Of a decision. */
    struct world_set kills; /* Earlier decisions, or writes. */
};

struct world {
    struct world_change changes[WORLD_CHANGES_MAX];
    int count;
    bool needs_label;
};

/* What can be left out of the rules. */
enum world_rule {
    WORLD_ALL_RULES,
    WORLD_EQUALS_DECIDE,     /* Nobody decides about equals. */
    WORLD_FROM_NO_CAUSE,     /* The tips of `from` are causes. */
    WORLD_KILLED_THROUGH,    /* A decision kills by name alone, not what that one had killed. */
    WORLD_OUT_MAY_JOIN,      /* A member record of who was put out lets nobody in. */
    WORLD_CAUSES_ARE_DROPPED /* What an accepted change follows from is accepted. */
};

/* Adds a change; its number. */
int world_add(struct world *world, const struct world_change *change);
/* The changes and all that they follow from. */
struct world_set world_closure(const struct world *world, const struct world_set *of,
                               enum world_rule without);

/* The meaning of a set of changes, by the rules. */
struct oracle {
    const struct world *world;
    enum world_rule without;
    struct world_set set;
    uint32_t force[WORLD_CHANGES_MAX]; /* MSY_RULES_LEVELS: none. */
    bool let_in[WORLD_DEVICES];
    uint32_t joined[WORLD_DEVICES]; /* Actions. */
    /* decided(), once it is known. */
    bool known[WORLD_DEVICES][WORLD_CHANGES_MAX + 1][MSY_RULES_LEVELS + 1];
    struct world_set decided[WORLD_DEVICES][WORLD_CHANGES_MAX + 1][MSY_RULES_LEVELS + 1];
};
void oracle_make(struct oracle *oracle, const struct world *world, const struct world_set *set,
                 enum world_rule without);
/* What a device may do at its change, or at WORLD_NOW. */
struct msy_rules_answer oracle_may(struct oracle *oracle, int device, int at);

/* The same set for the library's fold. */
struct world_fold {
    struct msy_rules_chain chains[WORLD_CHANGES_MAX];
    struct msy_rules_record records[WORLD_CHANGES_MAX];
    struct msy_rules_position places[WORLD_CHANGES_MAX]; /* Of each change. */
    struct msy_rules_position from[WORLD_CHANGES_MAX * 16];
    uint32_t kills[WORLD_CHANGES_MAX * WORLD_CHANGES_MAX / 2];
    struct msy_rules_input input;
    struct msy_rules *fold;
};
/* order: in which the records are given; any must do. */
void world_fold_make(struct world_fold *made, struct msy_alloc *alloc, const struct world *world,
                     const struct world_set *set, struct msy_prng *order);
struct msy_rules_answer world_fold_may(struct world_fold *made, int device, int at);

/* What a replica that holds the set accepts: what stands, and all that it follows from. */
struct world_set world_accepted(struct world_fold *made, const struct world *world,
                                const struct world_set *set, enum world_rule without);
/* The writes that live, of what was accepted. */
struct world_set world_state(struct world_fold *made, const struct world *world,
                             const struct world_set *accepted);

#endif
