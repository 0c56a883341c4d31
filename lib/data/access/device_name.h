/* SPDX-License-Identifier: Apache-2.0 */
/* The name that a device gives itself in a space, stored in the "name" control record
 * (docs/internals/format.md, section 7). Any device can claim any name, so messages always show the
 * device id too. */
#ifndef MSY_ACCESS_DEVICE_NAME_H
#define MSY_ACCESS_DEVICE_NAME_H

#include "store/store.h"

/* True if a name is short enough, valid UTF-8, and safe to print on a terminal. It may be empty. */
bool msy_device_name_valid(meshsync_bytes name);
/* Parses the record array [1, name]. *name points into the array. Returns false if the record is
 * malformed or the name is invalid. */
bool msy_device_name_read(meshsync_bytes array, meshsync_bytes *name);
/* Gets a device's name as a zero-terminated string. The string is empty if the device has no
 * name. */
meshsync_status msy_device_name(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                                char name[MESHSYNC_NAME_BYTES_MAX + 1]);

enum { MSY_DEVICE_LABEL_BYTES = MESHSYNC_NAME_BYTES_MAX + 20 };
/* Formats a device for a message, as in "8f0c1d2e3a4b5c6d (anna-laptop)". The name is omitted if it
 * cannot be read. Returns `label`. */
const char *msy_device_label(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                             char label[MSY_DEVICE_LABEL_BYTES]);

#endif
