/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a held image for a download or a bundle. It needs only a read transaction. */
#ifndef MSY_STATE_IMAGE_READ_H
#define MSY_STATE_IMAGE_READ_H

#include "log/log.h"

/*
 * Appends the encoded rows that follow *position to `out`, and advances the position. Appends at
 * least one row, which may have up to MSY_IMAGE_ROW_BYTES_MAX bytes, and further rows only while
 * the total stays within `budget_bytes`. At the end, it appends the END row again.
 *
 * Returns E_NOT_FOUND if no held slot has this digest, and E_STORE_CORRUPT if a change is missing
 * or damaged. On failure, `out` and *position are unchanged.
 */
meshsync_status msy_image_read(struct msy_store_txn *txn, uint32_t space,
                               const uint8_t digest[MSY_IMAGE_DIGEST_BYTES],
                               struct msy_image_position *position, size_t budget_bytes,
                               struct msy_buf *out);

#endif
