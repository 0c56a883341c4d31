/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the local format features, and stores which format a node writes. */
#include "log/format_features.h"

#include "base/error.h"
#include "log/schema.h"
#include "log/store_version.h"

#define FEATURE_PERMANENT(text, release, bit)                                                      \
    {                                                                                              \
        text, release, MSY_FORMAT_KEPT_0_3, "restore a backup of that release", .need = (bit)      \
    }

static const struct msy_format_row feature_rows[MSY_FORMAT_FEATURES] = {
    [MSY_USES_STUBS] = FEATURE_PERMANENT("compacted history", MSY_RELEASE_0_2, MSY_NEED_COMPACTED),
    [MSY_USES_EXCLUDED_CHANGES] =
        FEATURE_PERMANENT("excluded changes", MSY_RELEASE_0_2, MSY_NEED_EXCLUDED),
    [MSY_USES_TRIMMED_CHANGES] =
        FEATURE_PERMANENT("trimmed changes", MSY_RELEASE_0_2, MSY_NEED_TRIMMED),
    [MSY_USES_WATERMARKS] =
        FEATURE_PERMANENT("watermarks of collections", MSY_RELEASE_0_2, MSY_NEED_WATERMARKS),
    [MSY_USES_COUNTER_TOTALS] =
        FEATURE_PERMANENT("counter totals", MSY_RELEASE_0_2, MSY_NEED_TOTALS),
    [MSY_USES_SNAPSHOTS] =
        FEATURE_PERMANENT("signed snapshots", MSY_RELEASE_0_3, MSY_NEED_SNAPSHOTS),
    [MSY_USES_LABELS] = FEATURE_PERMANENT("required labels", MSY_RELEASE_0_3, MSY_NEED_LABELS),
    [MSY_USES_ENCRYPTION] =
        FEATURE_PERMANENT("encryption at rest", MSY_RELEASE_0_3, MSY_META_NEEDS_ENCRYPTED),

    [MSY_USES_BULK_ROWS] = {"bulk rows", MSY_RELEASE_0_4, MSY_FORMAT_CURRENT,
                            .need = MSY_NEED_BULK_ROWS, .backup_version = 6},
    [MSY_USES_SHARED_PIECES] = {"shared pieces", MSY_RELEASE_0_4, MSY_FORMAT_CURRENT,
                                .remedy = NULL},
    /* Follows from shared pieces. Release 0.3 would drop these versions from its list. */
    [MSY_USES_SHED_FILES] = {"old versions outside .meshsync/old", MSY_RELEASE_0_4,
                             MSY_FORMAT_CURRENT, .remedy = NULL},
    [MSY_USES_COLD_TIER] = {"a cold tier", MSY_RELEASE_0_4, MSY_FORMAT_INHERITED,
                            .remedy = "empty the tier as docs/guides/cold-tier.md describes, and "
                                      "run 'meshnode init --cold-tier off'"},
    /* Remains after a cold tier was given up. */
    [MSY_USES_COLD_INDEX] = {"the index of a cold tier", MSY_RELEASE_0_4, MSY_FORMAT_INHERITED,
                             .remedy = NULL},
    /* Release 0.3 would neither update nor encrypt it. */
    [MSY_USES_ROSTER] = {"a relay's roster", MSY_RELEASE_0_4, MSY_FORMAT_KEPT_0_3, .remedy = NULL},
    /* Release 0.3 would publish the files that these two keep private. */
    [MSY_USES_HELD_FILES] =
        {"keeping a held file private", MSY_RELEASE_0_4, MSY_FORMAT_KEPT_0_3,
         .remedy = "ignore, delete or approve the held files, and run 'meshnode folder sync'"},
    [MSY_USES_STORED_PATTERNS] =
        {"a linked, conflicting or changing .meshignore", MSY_RELEASE_0_4, MSY_FORMAT_KEPT_0_3,
         .remedy = "put all patterns into one regular file, and run 'meshnode folder sync'"},
    /* Release 0.3 would look for staged files in the wrong place. */
    [MSY_USES_FOLDER_JOURNAL] = {"resuming a folder's interrupted update", MSY_RELEASE_0_4,
                                 MSY_FORMAT_KEPT_0_3, .remedy = "run 'meshnode folder sync'"},
    [MSY_USES_LINK_TARGETS] = {"erasing from a checkout of symbolic links", MSY_RELEASE_0_4,
                               MSY_FORMAT_KEPT_0_3,
                               .remedy = "remove it with 'meshnode content unpin SPACE NAME'"},
    /* Earlier releases would pause the folder. */
    [MSY_USES_MARKER_FILE] = {"a working directory outside a folder", MSY_RELEASE_0_5,
                              MSY_FORMAT_INHERITED, .remedy = NULL},
    /* Earlier releases would not erase these two. */
    [MSY_USES_PARTIAL_MESSAGES] = {"partly received messages", MSY_RELEASE_0_5, MSY_FORMAT_KEPT_0_3,
                                   .remedy = NULL},
    [MSY_USES_COPIED_LINKS] =
        {"sharing the targets of links", MSY_RELEASE_0_5, MSY_FORMAT_KEPT_0_3,
         .remedy =
             "replace the links with copies, and run 'meshnode folder add' with --links inside"},
    [MSY_USES_PARTIAL_ENVELOPES] = {"partly transferred envelopes", MSY_RELEASE_0_5,
                                    MSY_FORMAT_KEPT_0_3, .remedy = NULL},
    /* An administrator of an earlier release would drop them from the mailbox, unread. */
    [MSY_USES_COMPRESSED_ENVELOPES] =
        {"compressed envelopes", MSY_RELEASE_0_5, MSY_FORMAT_KEPT_0_3,
         .remedy = "run 'meshnode migrate' while the space's relay is reachable, or remove the "
                   "relay and sync"},
    /* Earlier releases would neither sync with it nor erase from it. MSY_NEED_STORAGE keeps them
     * out, but is not listed here, because it outlasts the storage until a rollback. */
    [MSY_USES_STORAGE] =
        {"syncing through a storage", MSY_RELEASE_0_5, MSY_FORMAT_KEPT_0_3,
         .remedy =
             "fetch the files that you need, and run 'meshnode storage remove' or leave the space"},
};

const struct msy_format_row *msy_format_row(enum msy_format_feature feature)
{
    return &feature_rows[feature];
}

/* Release 0.4 introduced the row for bulk rows alone, and its migrations still write it. */
meshsync_status msy_format_get(struct msy_store_txn *txn, enum msy_format *format)
{
    meshsync_bytes flag;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_BULK), &flag);
    *format = MSY_FORMAT_INHERITED;
    if (status == MESHSYNC_OK) {
        *format = flag.len == 1 && flag.data[0] == 1 ? MSY_FORMAT_CURRENT : MSY_FORMAT_KEPT_0_3;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_format_set(struct msy_store_txn *txn, enum msy_format format)
{
    const uint8_t flag = format == MSY_FORMAT_CURRENT;
    return format == MSY_FORMAT_INHERITED
               ? MESHSYNC_OK
               : msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_BULK),
                               msy_bytes(&flag, 1), MSY_PUT_ANY);
}

meshsync_status msy_format_permit(struct msy_store_txn *txn, enum msy_format_feature feature,
                                  bool is_in_use, meshsync_error *error)
{
    const struct msy_format_row *row = &feature_rows[feature];
    enum msy_format format;
    const meshsync_status status = msy_format_get(txn, &format);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot read the store's format record");
    }
    if (format <= row->written_from || (format == MSY_FORMAT_INHERITED && is_in_use)) {
        return MESHSYNC_OK;
    }
    return msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                    "the node keeps the format of release 0.3, which does not support %s: stop "
                    "the node, and run 'meshnode migrate 0.%d'",
                    row->name, (int)row->since);
}

meshsync_status msy_format_of_backup(struct msy_store_txn *txn, uint32_t *version)
{
    const meshsync_status status = msy_log_format(txn, version);
    for (size_t i = 0; i < MSY_FORMAT_FEATURES; i++) {
        const struct msy_format_row *row = &feature_rows[i];
        if (row->backup_version > *version && msy_log_has_need(txn, (enum msy_need)row->need)) {
            *version = row->backup_version;
        }
    }
    return status;
}

uint32_t msy_format_of_backup_max(void)
{
    uint32_t version = MSY_SCHEMA_VERSION_MAX;
    for (size_t i = 0; i < MSY_FORMAT_FEATURES; i++) {
        version =
            feature_rows[i].backup_version > version ? feature_rows[i].backup_version : version;
    }
    return version;
}
