/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a revoked device under a later key, which is a stranger if the revocation has excluded
 * the rotation. */
#ifndef MSY_ACCESS_REVOKED_KEY_H
#define MSY_ACCESS_REVOKED_KEY_H

#include "access/key_lineage.h"

/* Sets *is_revoked if `device` is revoked, or is no member because an earlier key of it is. In that
 * case, replaces `device` with the revoked key. */
meshsync_status msy_revoked_key_find(const struct msy_key_source *at, uint8_t device[32],
                                     bool *is_revoked);

#endif
