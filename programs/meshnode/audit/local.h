/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the state that meshnode keeps in local spaces (docs/internals/storage.md). */
#ifndef MESHNODE_AUDIT_LOCAL_H
#define MESHNODE_AUDIT_LOCAL_H

#include "cli.h"

/* Returns E_NOT_FOUND if the node has no such local space. */
meshsync_status local_find(meshsync_node *node, const char *name, meshsync_space **space);
/* Gets a local space with a register collection, and creates whichever is missing. */
meshsync_status local_ensure(meshsync_node *node, const char *name, const char *collection,
                             meshsync_space **space, meshsync_error *error);
/* Erases and counts each damaged local space with a warning, since no peer can repair it. */
meshsync_status local_repair(struct cli_context *ctx, meshsync_node *node, uint32_t *count,
                             meshsync_error *error);

uint64_t local_now_us(void); /* Unix time. */
/* Stored numbers are big-endian. */
uint64_t local_get_u64(const uint8_t *bytes);
void local_put_u64(uint8_t *bytes, uint64_t number);

#endif
