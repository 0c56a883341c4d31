/* SPDX-License-Identifier: Apache-2.0 */
/* Stores a receipt for each request with an Idempotency-Key, in the local space "_requests". */
#ifndef MESHNODE_HTTP_RECEIPTS_H
#define MESHNODE_HTTP_RECEIPTS_H

#include "values/values.h"

/* Both members derive from the token's secret and the client's key. The store has neither, so it
 * reveals nothing about a request whose data was erased. */
struct receipt_name {
    uint8_t id[16];
    uint8_t cipher_key[32];
};

/* Gets a receipt, which the caller releases, and the time of its creation. Returns E_NOT_FOUND if
 * there is none. */
meshsync_status receipt_read(meshsync_node *node, const struct receipt_name *name, json_t **receipt,
                             uint64_t *created_ms, meshsync_error *error);
/* Makes room for a new receipt. Returns E_BUSY if too many are too young to be deleted. */
meshsync_status receipt_reserve(meshsync_node *node, meshsync_error *error);
/* Stores a receipt durably, or deletes it if `receipt` is NULL. */
meshsync_status receipt_write(meshsync_node *node, const struct receipt_name *name,
                              const json_t *receipt, uint64_t created_ms, meshsync_error *error);

#endif
