/* SPDX-License-Identifier: Apache-2.0 */
/* A node that has lost commits of a source cannot know whether an offline member has them. It reads
 * their messages again, and subtracts the lost increments if they arrive after all. */
#ifndef MESHNODE_CONNECT_RECORD_REPEATS_H
#define MESHNODE_CONNECT_RECORD_REPEATS_H

#include "connect/failover.h"

enum { RECORD_MARK_UNKNOWN = 1, RECORD_MARK_CORRECTION = 2 };

/* Returns the mark of an increment whose transaction ends at this position. */
uint64_t record_mark(const char *position, size_t len);
/* Returns the link of the next commit. `mark` is 0 if that has no increments. */
struct record_count record_count_next(struct record_count last, uint64_t mark);
/* Resolves and reports the overlap of a source with itself. Returns E_END if nothing was
 * subtracted, in which case the caller must still write the view's value. */
meshsync_status record_cancel_repeats(struct failover *own);
/* The same for lost commits whose record is under another key of this device. */
meshsync_status record_cancel_late(struct failover *own, const struct record_view *late);
/* Raises the alarm about lost commits, and notes that in `own`. */
void record_report_lost(struct failover *own, const struct record_value *kept,
                        const struct record_value *lost, bool exact);
/* Notes in the view's value where the source goes on after a loss of history. */
void record_note_resumed(struct failover *own);

#endif
