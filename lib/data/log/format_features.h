/* SPDX-License-Identifier: Apache-2.0 */
/* The table of a node's local format features. Writers ask it what they may use, and a migration
 * what to convert or refuse. A new feature needs a row if an earlier release would refuse it, or
 * would lose or leak data by ignoring it (docs/internals/storage.md#format-features). */
#ifndef MSY_LOG_FORMAT_FEATURES_H
#define MSY_LOG_FORMAT_FEATURES_H

#include "store/store.h"

/* The minor number of a release. */
enum msy_release { MSY_RELEASE_0_2 = 2, MSY_RELEASE_0_3, MSY_RELEASE_0_4, MSY_RELEASE_0_5 };

/* The format that a node writes. */
enum msy_format {
    MSY_FORMAT_CURRENT = 0,
    MSY_FORMAT_INHERITED, /* Release 0.3 or earlier created the node, which was never migrated. */
    MSY_FORMAT_KEPT_0_3,  /* By a migration, or by the option `compat`. */
    MSY_FORMATS
};

enum msy_format_feature {
    MSY_USES_STUBS,
    MSY_USES_EXCLUDED_CHANGES,
    MSY_USES_TRIMMED_CHANGES,
    MSY_USES_WATERMARKS,
    MSY_USES_COUNTER_TOTALS,
    MSY_USES_SNAPSHOTS,
    MSY_USES_LABELS,
    MSY_USES_ENCRYPTION,
    MSY_USES_BULK_ROWS,
    MSY_USES_SHARED_PIECES,
    MSY_USES_SHED_FILES,
    MSY_USES_COLD_TIER,
    MSY_USES_COLD_INDEX,
    MSY_USES_ROSTER,
    MSY_USES_HELD_FILES,
    MSY_USES_STORED_PATTERNS,
    MSY_USES_FOLDER_JOURNAL,
    MSY_USES_LINK_TARGETS,
    MSY_USES_PARTIAL_MESSAGES,
    MSY_USES_COPIED_LINKS,
    MSY_USES_PARTIAL_ENVELOPES,
    MSY_USES_COMPRESSED_ENVELOPES,
    MSY_USES_MARKER_FILE,
    MSY_USES_STORAGE,
    MSY_FORMAT_FEATURES
};

struct msy_format_row {
    const char *name;
    enum msy_release since;
    /* The oldest format that may start to use the feature. Every format writes the records that
     * protect data. */
    enum msy_format written_from;
    /* The way back: NULL if a migration converts the feature, or else what the user must do. */
    const char *remedy;
    uint32_t need;           /* Its enum msy_need, if earlier releases refuse the store. */
    uint32_t backup_version; /* Replaces the store's format in a backup, unless it is 0. */
};
const struct msy_format_row *msy_format_row(enum msy_format_feature feature);

meshsync_status msy_format_get(struct msy_store_txn *txn, enum msy_format *format);
/* Only a new store may be given MSY_FORMAT_INHERITED. */
meshsync_status msy_format_set(struct msy_store_txn *txn, enum msy_format format);
/* Returns E_UNSUPPORTED if the node's format rules the feature out. An inherited node continues a
 * feature that `is_in_use`, because release 0.4 did not ask. */
meshsync_status msy_format_permit(struct msy_store_txn *txn, enum msy_format_feature feature,
                                  bool is_in_use, meshsync_error *error);
/* Gets the format version for the header of a backup. */
meshsync_status msy_format_of_backup(struct msy_store_txn *txn, uint32_t *version);
uint32_t msy_format_of_backup_max(void);

#endif
