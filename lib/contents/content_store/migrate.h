/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the old versions that an earlier release kept whole share pieces. */
#ifndef MSY_CONTENT_STORE_MIGRATE_H
#define MSY_CONTENT_STORE_MIGRATE_H

#include "content_store/content_store.h"

/* Makes all old versions candidates for splitting. It can be interrupted and repeated. No other
 * thread may use the store. */
meshsync_status msy_cstore_propose_all(struct msy_cstore *store);

#endif
