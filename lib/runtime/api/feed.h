/* SPDX-License-Identifier: Apache-2.0 */
/* The change feed reader that feeds, watches and queues share. */
#ifndef MSY_API_FEED_H
#define MSY_API_FEED_H

#include "node/node.h"

/* Validates options and opens a reader. NULL options select the defaults. */
meshsync_status msy_feed_start(struct msy_feed_reader *reader, meshsync_space *space,
                               const meshsync_feed_options *options, meshsync_error *error);
meshsync_status msy_feed_options(const meshsync_feed_options *given, meshsync_feed_options *full,
                                 meshsync_error *error);
/* Reads the next event. Returns E_END if there is none yet. */
meshsync_status msy_feed_step(struct msy_feed_reader *reader, meshsync_space *space,
                              meshsync_event *event, meshsync_error *error);

#endif
