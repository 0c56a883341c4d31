/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a stopped node to the format of a release. A rollback first surveys the node, and
 * changes it only if every later feature has a way back and the disks have enough free space. */
#ifndef MSY_NODE_MIGRATION_H
#define MSY_NODE_MIGRATION_H

#include <sys/types.h>

#include "log/log.h"

enum msy_migration_step { MSY_MIGRATION_SURVEY, MSY_MIGRATION_ROLL_BACK, MSY_MIGRATION_UPGRADE };
/* On further file systems, each demand for space is checked alone. */
enum { MSY_MIGRATION_DISKS_MAX = 8 };

struct msy_migration {
    struct msy_alloc *alloc;
    const char *folder;
    const uint8_t *key; /* NULL for a plain node. */
    enum msy_release release;
    bool is_rollback; /* The node will run with that earlier release. */
    meshsync_error *error;

    /* Set by msy_migration_run(). */
    struct msy_store *store;
    int folder_fd;
    enum msy_migration_step step;
    uint32_t found; /* A bit for each feature to convert. */
    struct msy_migration_disk {
        dev_t device;
        uint64_t bytes, spare_bytes;
    } disks[MSY_MIGRATION_DISKS_MAX];
};

meshsync_status msy_migration_parse(const char *text, enum msy_release *release, bool *is_rollback,
                                    meshsync_error *error);
meshsync_status msy_migration_run(struct msy_migration *migration);

/* A survey reports a feature that `place` uses. Fails unless the feature can be converted. */
meshsync_status msy_migration_found(struct msy_migration *migration,
                                    enum msy_format_feature feature, const char *place);
/* A survey adds a demand for space on the file system of `path`, where `spare_bytes` must stay
 * free. Fails if the sum does not fit. */
meshsync_status msy_migration_reserve(struct msy_migration *migration, const char *path,
                                      uint64_t bytes, uint64_t spare_bytes);

/* lib/contents/files takes the current step for the contents and the synced folders. */
extern meshsync_status (*const msy_migration_of_files)(struct msy_migration *migration);
/* lib/routes/courier surveys the spaces that have a relay. */
extern meshsync_status (*const msy_migration_of_relays)(struct msy_migration *migration);

#endif
