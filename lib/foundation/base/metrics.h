/* SPDX-License-Identifier: Apache-2.0 */
/* Macros that generate code from the table of statistics, MESHSYNC_STATS_MAP. Each state machine
 * has one struct member per statistic, and meshsync_node_stats() reports their sum. To add a
 * statistic, add a row to the table and write the code that updates the member. */
#ifndef MSY_BASE_METRICS_H
#define MSY_BASE_METRICS_H

#include <meshsync/node.h>

#define MSY_STATS_MEMBER(name, kind, words) uint64_t name;

/* Adds the counters of *one to *sum. The gauges of *sum are left unchanged. */
#define MSY_STATS_ADD(name, kind, words) MSY_STATS_ADD_##kind(name)
#define MSY_STATS_ADD_TOTAL(name) sum->name += one->name;
#define MSY_STATS_ADD_NOW(name)

#endif
