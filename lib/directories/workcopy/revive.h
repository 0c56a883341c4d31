/* SPDX-License-Identifier: Apache-2.0 */
/* Restores the pruned versions that a tag or an alias names. Release 0.5 gives a name without
 * writing the version's own tag again, so a prune that has not seen the name deletes that tag. */
#ifndef MSY_WORKCOPY_REVIVE_H
#define MSY_WORKCOPY_REVIVE_H

#include "workcopy/call.h"

/* Writes those versions' tags again, if this device may. It makes no request. An alias whose
 * version has been compacted stays as it is. */
meshsync_status msy_wc_revive(struct msy_wc_call *call);

#endif
