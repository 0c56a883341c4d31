/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Seeded random histories of two to five replicas. Writes are concurrent or sequential, and
 * deliveries are reordered, duplicated, withheld or interrupted by restarts.
 */
#ifndef TESTS_LAWS_SCHEDULE_H
#define TESTS_LAWS_SCHEDULE_H

#include "laws/lab.h"

/* Where schedules run; opened and closed by the program. */
extern struct lab schedule_lab;
/* Ops of a schedule; 50 unless changed. */
extern uint32_t schedule_ops_min;
/* Ops of a request at most; LAB_OPS_MAX unless changed. */
extern uint32_t schedule_request_ops;
/* How many of the actions mark changes that do not count, in percent; 0 unless changed. */
extern uint32_t schedule_excludes;
/* What else happens now and then; NULL unless changed. */
extern void (*schedule_also)(void);

/* A schedule, whose replicas stay as it left them until lab_end. */
void schedule_play(uint64_t seed);
/* One more batch of writes at a replica. */
void schedule_commit(uint32_t replica);
/* One schedule from beginning to end, with all its checks. */
void schedule_run(uint64_t seed);

#endif
