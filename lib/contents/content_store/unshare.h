/* SPDX-License-Identifier: Apache-2.0 */
/* Separates the store's files from the hard links to them that release 0.3 handed out. */
#ifndef MSY_CONTENT_STORE_UNSHARE_H
#define MSY_CONTENT_STORE_UNSHARE_H

#include "content_store/index.h"

/* Replaces each plain file that has another name with a reflink or copy. Call it before the store
 * opens any. A file that cannot be copied, as on a full disk, stays linked until the next call. */
void msy_cs_unshare(struct msy_cstore *store);

#endif
