/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which contents the store keeps as patches. See msy_cstore_patch_step(). */
#ifndef MSY_CONTENT_STORE_PATCHER_H
#define MSY_CONTENT_STORE_PATCHER_H

#include "content_store/index.h"

/* Discards the unfinished work. Runs outside an operation. */
void msy_cs_patcher_close(struct msy_cstore *store);

#endif
