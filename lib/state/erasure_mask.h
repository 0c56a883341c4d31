/* SPDX-License-Identifier: Apache-2.0 */
/* Hides erased values from reads of earlier versions while they still await their redaction. */
#ifndef MSY_STATE_ERASURE_MASK_H
#define MSY_STATE_ERASURE_MASK_H

#include "state/rewind.h"

/* Sets rewind->mask if the space has unfinished erasures. msy_rewind_fini() frees it. */
meshsync_status msy_erasure_mask_open(struct msy_rewind *rewind);
void msy_erasure_mask_free(struct msy_erasure_mask *mask);
/* Removes the erased values from a rewound leaf. `key` is its key in the STATE table. */
meshsync_status msy_erasure_mask_apply(struct msy_erasure_mask *mask, meshsync_bytes key,
                                       struct msy_leaf *leaf);

#endif
