/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the excluded changes that somebody could miss from the others. */
#ifndef MSY_API_ACCESS_EXCLUDED_H
#define MSY_API_ACCESS_EXCLUDED_H

#include "node/node.h"

/* Clears *has_data for a change with only control records, such as acknowledgements, which nodes
 * write by themselves. `change` is initialized scratch space. */
meshsync_status msy_excluded_has_data(struct msy_store_txn *txn, uint64_t lsn,
                                      struct msy_change *change, bool *has_data);

#endif
