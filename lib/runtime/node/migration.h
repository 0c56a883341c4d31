/* SPDX-License-Identifier: Apache-2.0 */
/* Shrinks the data that a stopped node has from earlier releases. Both forms of that data are
 * valid, so a migration can stop at any point. */
#ifndef MSY_NODE_MIGRATION_H
#define MSY_NODE_MIGRATION_H

#include "log/log.h"

struct msy_migration {
    struct msy_alloc *alloc;
    const char *folder;
    const uint8_t *key; /* NULL for a plain node. */
    meshsync_error *error;
};

meshsync_status msy_migration_check_release(const char *release, meshsync_error *error);
meshsync_status msy_migration_run(struct msy_migration *migration);

#endif
