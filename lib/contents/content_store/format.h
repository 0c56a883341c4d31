/* SPDX-License-Identifier: Apache-2.0 */
/* The file "format", which versions the index and the data files together. These functions return
 * 0 or an errno value. */
#ifndef MSY_CONTENT_STORE_FORMAT_H
#define MSY_CONTENT_STORE_FORMAT_H

#include "content_store/index.h"

/* Checks the file, or writes it if a crash or a new store left it incomplete. Sets
 * store->has_cold_format and has_patch_format. Returns EPROTO for an unknown format, and ENOKEY if
 * only one of the store and the node is encrypted. */
int msy_cs_format_open(struct msy_cstore *store);
/* Durably records that the store has a cold tier. */
int msy_cs_format_mark_cold(struct msy_cstore *store);
/* Durably records that the store has links, which release 0.5 would break. */
int msy_cs_format_mark_patches(struct msy_cstore *store);

#endif
