/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How the rows of MESHSYNC_STATS_MAP are counted. Each machine has a member for each of them, and
 * meshsync_node_stats() shows the sum of the machines: a new one is a row there, and the line
 * that counts.
 */
#ifndef MSY_BASE_METRICS_H
#define MSY_BASE_METRICS_H

#include <meshsync/node.h>

#define MSY_STATS_MEMBER(name, kind, words) uint64_t name;

/* Adds what *one counted to *sum; of current values *sum keeps its own. */
#define MSY_STATS_ADD(name, kind, words) MSY_STATS_ADD_##kind(name)
#define MSY_STATS_ADD_TOTAL(name) sum->name += one->name;
#define MSY_STATS_ADD_NOW(name)

#endif
