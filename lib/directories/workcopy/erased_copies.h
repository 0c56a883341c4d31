/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a node where its working copies are, so that an erasure can find their files. */
#ifndef MSY_WORKCOPY_ERASED_COPIES_H
#define MSY_WORKCOPY_ERASED_COPIES_H

#include "archive/working_files.h"
#include "workcopy/call.h"

/* Adds the call's path to the list of its space, and deletes the cached files from before an
 * erasure. A failure leaves that to the next call. */
void msy_wc_remember_path(struct msy_wc_call *call);
/* Lists the files of the space's other working copies, and of the zero-terminated paths `more`. */
meshsync_status msy_wc_other_files(struct msy_wc_call *call, meshsync_bytes more,
                                   msy_working_file_fn visit, void *user);

#endif
