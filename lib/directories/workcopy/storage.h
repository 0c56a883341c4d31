/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges the versions of a path with its bucket or directory (docs/internals/versions.md). */
#ifndef MSY_WORKCOPY_STORAGE_H
#define MSY_WORKCOPY_STORAGE_H

#include "workcopy/remote.h"

/* Reads the log once, if the path has a storage and the call is not offline. Peers may replace a
 * storage that fails, so that failure is only kept in call->storage.problem. */
meshsync_status msy_wc_storage_read(struct msy_wc_call *call);
/* Makes that failure the call's. Returns OK if there was none. */
meshsync_status msy_wc_storage_fail(struct msy_wc_call *call);
/* The same, unless a peer has told this node the latest version instead. */
meshsync_status msy_wc_storage_check_latest(struct msy_wc_call *call);
/* Uploads what this node has for the others, such as its membership. A failure is only a note. */
meshsync_status msy_wc_storage_announce(struct msy_wc_call *call);
/* Notes a problem that the call's outcome does not mention, and ends the session. */
void msy_wc_storage_close(struct msy_wc_call *call, meshsync_status outcome);
/* Sets the URL in call->pin to that of the space. */
void msy_wc_storage_pin(struct msy_wc_call *call);

/* Checks options.to against call->place. */
meshsync_status msy_wc_storage_check_target(struct msy_wc_call *call);
/* Makes options.to the storage, if it is given, and settles whether this node keeps versions. */
meshsync_status msy_wc_storage_attach(struct msy_wc_call *call);

/* ---- These need call->storage.packs ---- */

/* Prepares, unless the packs are still those in which an earlier push has found all of `base`. */
meshsync_status msy_wc_storage_begin_push(struct msy_wc_call *call, const char *base);
/* Gets the key for uploads, and learns which contents the storage has. A repeat does nothing. */
meshsync_status msy_wc_storage_prepare(struct msy_wc_call *call);
/* Then uploads the files that have no unretired copy, and makes all uploads durable. */
meshsync_status msy_wc_storage_supply(struct msy_wc_call *call, const struct msy_wc_listing *files);
meshsync_status msy_wc_storage_deliver(struct msy_wc_call *call,
                                       const struct msy_wc_delivery *delivery);
/* Publishes the deleted tags, frees their contents, and adds to report->bytes. */
meshsync_status msy_wc_storage_prune(struct msy_wc_call *call);

#endif
