/* SPDX-License-Identifier: Apache-2.0 */
/* The name that a device gives itself in a space: the control record "name"
 * (docs/internals/format.md, section 7). Any device can take any name, so words always show its id
 * as well. */
#ifndef MSY_ACCESS_DEVICE_NAME_H
#define MSY_ACCESS_DEVICE_NAME_H

#include "store/store.h"

/* Is it short enough, UTF-8, and safe to print on a line of a terminal? Empty is good. */
bool msy_device_name_good(meshsync_bytes name);
/* Reads the array of a record, [1, name]; the name points into it. False: it is none, or not
 * good. */
bool msy_device_name_read(meshsync_bytes array, meshsync_bytes *name);
/* Gets the name of a device, zero-terminated; "": it has none. */
meshsync_status msy_device_name(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                                char name[MESHSYNC_NAME_BYTES_MAX + 1]);

enum { MSY_DEVICE_WORDS_BYTES = MESHSYNC_NAME_BYTES_MAX + 20 };
/* A device in a sentence: the beginning of its id, and its name if that can be read, as in
 * "8f0c1d2e3a4b5c6d (anna-laptop)". Returns words. */
const char *msy_device_words(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                             char words[MSY_DEVICE_WORDS_BYTES]);

#endif
