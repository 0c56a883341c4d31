/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the file that Git LFS leaves in place of data that it has not downloaded. */
#ifndef MSY_WORKCOPY_LFS_POINTER_H
#define MSY_WORKCOPY_LFS_POINTER_H

#include "workcopy/listing.h"

/* Returns E_REFUSED if the entry's open file is a pointer, unless the call approves of that. */
meshsync_status msy_wc_refuse_lfs_pointer(struct msy_wc_call *call, int file,
                                          const struct msy_wc_entry *entry);

#endif
