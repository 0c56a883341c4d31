/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a bundle close a gap in its reader's history (docs/internals/catching-up.md). */
#ifndef MSY_ARCHIVE_BUNDLE_CATCH_UP_H
#define MSY_ARCHIVE_BUNDLE_CATCH_UP_H

#include "archive/bundle_file.h"

/* Puts the time, the creator's open gap and that of the base's creator in the header. */
meshsync_status msy_bundle_date(struct msy_bundle *bundle, const meshsync_space *space,
                                struct msy_store_txn *txn, const struct msy_bundle *base);
/* Returns E_REFUSED for the bundle of a newcomer whose ticket is suspended. */
meshsync_status msy_bundle_check_newcomer(struct msy_bundle *bundle, const meshsync_space *space);
/* Reports whether this node now has all that the creator of an applied bundle had. */
meshsync_status msy_bundle_report(struct msy_bundle *bundle, meshsync_space *space);

#endif
