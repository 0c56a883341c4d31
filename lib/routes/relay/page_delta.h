/* SPDX-License-Identifier: Apache-2.0 */
/* Omits from each item of a page a range that equals the previous item's. Consecutive envelopes of
 * a sender have the same list of recipients, which is most of a small one. */
#ifndef MSY_RELAY_PAGE_DELTA_H
#define MSY_RELAY_PAGE_DELTA_H

#include "relay/protocol.h"

/* Returns the items with deltas in the empty buffer `out`, or unchanged if memory is short. */
meshsync_bytes msy_page_delta_pack(meshsync_bytes items, struct msy_buf *out);
/* Appends the items in full. Returns E_PROTOCOL if they are malformed or exceed out->max. */
meshsync_status msy_page_delta_expand(meshsync_bytes items, struct msy_buf *out);

#endif
