/* SPDX-License-Identifier: Apache-2.0 */
/* The step of a migration for the content store of a stopped node's space. */
#ifndef MSY_FILES_MIGRATE_H
#define MSY_FILES_MIGRATE_H

#include "node/migration.h"

/* Implements msy_files_hooks.migrate. */
meshsync_status msy_files_migrate(const struct msy_migration *migration, const uint8_t *space_id);

#endif
