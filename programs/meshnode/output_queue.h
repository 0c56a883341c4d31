/* SPDX-License-Identifier: Apache-2.0 */
/* Standard output and error of a running node, whose reader must not be able to block it. */
#ifndef MESHNODE_OUTPUT_QUEUE_H
#define MESHNODE_OUTPUT_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Lets a thread write each of the two streams, until the process exits. False means no threads. */
bool output_queue_start(void);
/* Writes to descriptor 1 or 2, directly until the threads run. Returns false and sets errno if the
 * stream is known to fail. */
bool output_queue_write(int fd, const void *data, size_t len);
/* Returns the number of lines that did not fit into a queue, or could not be written. */
uint64_t output_queue_dropped(void);
/* Returns true if standard error has accepted its last line. */
bool output_queue_flows(void);

#endif
