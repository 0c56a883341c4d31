/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a node where its working copies are, so that an erasure can find their files. */
#ifndef MSY_WORKCOPY_ERASED_COPIES_H
#define MSY_WORKCOPY_ERASED_COPIES_H

#include "workcopy/call.h"

/* Adds the call's path to the list of its space. A failure leaves that to the next call. */
void msy_wc_remember_path(struct msy_wc_call *call);

#endif
