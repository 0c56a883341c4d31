/* SPDX-License-Identifier: Apache-2.0 */
/* Measures how long changes from other nodes take to become visible on this one. */
#ifndef MESHNODE_METRICS_LATENCY_H
#define MESHNODE_METRICS_LATENCY_H

#include <meshsync/meshsync.h>

#include "metrics/exposition.h"

struct latency;

/* Starts the sampling thread. Returns NULL if memory, descriptors or threads ran out. */
struct latency *latency_open(meshsync_node *node);
/* NULL is a no-op. */
void latency_close(struct latency *latency);
/* Takes a MESHSYNC_EVENT_MEMBER. */
void latency_note_member(struct latency *latency, const meshsync_event *event);
struct histogram latency_of(struct latency *latency, const meshsync_space *space);
/* Returns the time since a Unix time, or 0 if it lies in the future. */
double latency_seconds_since(uint64_t unix_ms);

#endif
