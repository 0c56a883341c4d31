/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the metrics of a node, its spaces, peers, files and folders. */
#ifndef MESHNODE_METRICS_COLLECT_H
#define MESHNODE_METRICS_COLLECT_H

#include "daemon/daemon.h"
#include "metrics/latency.h"

/* A value that cannot be read is left out and counted in scrape_errors, so that the other metrics
 * of a damaged node remain available. */
void metrics_collect(struct daemon *daemon, struct latency *latency, struct exposition *page);

#endif
