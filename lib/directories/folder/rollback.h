/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares the folders of a stopped node for release 0.3. */
#ifndef MSY_FOLDER_ROLLBACK_H
#define MSY_FOLDER_ROLLBACK_H

#include "node/migration.h"

/* Surveys the folders, or puts their old versions back into .meshsync/old. */
meshsync_status msy_folders_roll_back(struct msy_migration *migration);

#endif
