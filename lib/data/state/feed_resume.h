/* SPDX-License-Identifier: Apache-2.0 */
/* Finds where a feed resumes for a consumer that last saw an event of some change, on any node. */
#ifndef MSY_STATE_FEED_RESUME_H
#define MSY_STATE_FEED_RESUME_H

#include "state/state.h"

/* A cursor that is shorter than MSY_CURSOR_BYTES holds the version token of one change. These
 * functions make such a cursor from a version's text, and read it. They refuse other input. */
bool msy_feed_resume_parse(const char *version, meshsync_cursor *cursor);
bool msy_feed_resume_read(const meshsync_cursor *cursor, struct msy_tip *seen);

/* Moves a new feed to the first change that is not known to be a cause of `seen`, which this node
 * may lack. Sets feed->outdated if the log cannot supply all that the consumer may have missed. */
meshsync_status msy_feed_resume(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                const struct msy_tip *seen);

#endif
