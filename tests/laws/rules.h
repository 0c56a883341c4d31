/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes, from a set of changes in a version 2 space, the rights of each device and the
 * authorized changes. It applies access/rules.h to a list of records read from the changes alone.
 * One rule can be disabled to check that the tests detect its absence.
 */
#ifndef TESTS_LAWS_RULES_H
#define TESTS_LAWS_RULES_H

#include "access/rules.h"
#include "laws/lab.h"

enum { RULES_CHANGES_MAX = 1024 };

enum rule {
    ALL_RULES,
    NO_CUTS,   /* A decision leaves nothing as it was. */
    NO_KILLS,  /* And replaces no other. */
    NO_RIGHTS, /* Members may do everything. */
    ALL_COUNT, /* Every change counts. */
    RULES
};

/* Devices are numbered as the replicas of the lab. */
uint32_t rules_device(const struct lab *lab, const uint8_t key[32]);
/* The functions below speak of the last set for which this was called, until rules_end. */
void rules_make(const struct lab *lab, const struct model_set *set, enum rule without);
void rules_end(void);
bool rules_count(uint32_t change);
/* What a device may do now. */
struct msy_rules_answer rules_now(uint32_t device);

#endif
