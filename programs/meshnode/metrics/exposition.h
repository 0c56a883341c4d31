/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a page in the Prometheus text format or in OpenMetrics. Samples may be added in any order.
 * Names are given without the prefix "meshsync_". */
#ifndef MESHNODE_METRICS_EXPOSITION_H
#define MESHNODE_METRICS_EXPOSITION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { HISTOGRAM_BUCKETS = 16 };

struct histogram {
    uint64_t counts[HISTOGRAM_BUCKETS]; /* Not cumulative. */
    double sum;
};

/* Up to two labels. Unused ones are NULL. A value may be any UTF-8 text. */
struct labels {
    const char *name, *value;
    const char *name2, *value2;
};

struct exposition;

void histogram_observe(struct histogram *histogram, double seconds);

/* Returns true if an Accept header prefers OpenMetrics to the Prometheus text format. */
bool exposition_prefers_openmetrics(const char *accept);
/* Returns NULL if out of memory. */
struct exposition *exposition_new(bool openmetrics);
/* Sets the labels of the following samples. The strings are borrowed. */
void exposition_label(struct exposition *page, struct labels labels);
/* Each adds a sample. It is a counter if its name ends in "_total", and otherwise a gauge. */
void exposition_real(struct exposition *page, const char *name, double value, const char *help);
void exposition_count(struct exposition *page, const char *name, uint64_t value, const char *help);
void exposition_histogram(struct exposition *page, const char *name,
                          const struct histogram *histogram, const char *help);
/* Frees the page and returns its text, which the caller frees. Returns NULL if memory ran out. */
char *exposition_finish(struct exposition *page, size_t *len);

#endif
