/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync/encryption.h. Options must be complete and validated. */
#ifndef MSY_NODE_PROTECTION_H
#define MSY_NODE_PROTECTION_H

#include <meshsync/encryption.h>
#include <meshsync/salvage.h>

#include "node/migration.h"

/* `folder_fd` is the open folder, or -1. */
meshsync_status msy_protection_inspect(int folder_fd, const char *folder, meshsync_key_info *info,
                                       meshsync_error *error);
meshsync_status msy_protection_export(const meshsync_node *node, uint8_t *key,
                                      meshsync_error *error);

/* A call on the node in options->path. */
struct msy_protection_call {
    meshsync_options options;
    struct msy_alloc *alloc;
    uint64_t freed_bytes;
    uint32_t peers_count;
    meshsync_journal_damage damage;
    meshsync_error error;
};
meshsync_status msy_protection_set(struct msy_protection_call *call);
meshsync_status msy_protection_remove(struct msy_protection_call *call);
meshsync_status msy_protection_encrypt(struct msy_protection_call *call);
meshsync_status msy_protection_shrink(struct msy_protection_call *call);
meshsync_status msy_protection_migrate(struct msy_protection_call *call);
meshsync_status msy_protection_count_peers(struct msy_protection_call *call);

#endif
