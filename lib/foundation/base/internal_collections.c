/* SPDX-License-Identifier: Apache-2.0 */
/* The table of internal collections. Most records count by their author, and an undo or an import
 * would write them again with the authority of this device. */
#include "base/internal_collections.h"

#include <meshsync/validator.h>
#include <meshsync/watch.h>

#include "base/buf.h"

static const struct msy_collection_traits internal_collections[] = {
    {MSY_CONNECTOR_RECORDS, false, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_IF_EMPTY,
     "reset a position with 'meshnode connector resync'"},
    {MSY_SOURCE_CLAIMS, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER,
     "change it with 'meshnode connector'"},
    {MESHSYNC_RULES_COLLECTION, true, MSY_UNDOABLE_BY_NAME, MSY_IMPORTABLE_NEVER,
     "change it by setting rules"},
    /* An undo of a branch's data updates these records: see select_branch_record(). */
    {MSY_BRANCHES, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER, "change it by merging a branch"},
    {MSY_ROLLOUTS, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER,
     "change it by running a roll-out"},
    {MSY_FED_TASKS, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER, "change it by running a task"},
    {MSY_FED_LEDGER, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER,
     "change it by setting a budget"},
    {MSY_PUBLICATIONS, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER,
     "change it by publishing a table"},
    {MESHSYNC_SURVEY_COLLECTION, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER,
     "renew it with 'meshnode survey'"},
    {MSY_VERSIONS_COLLECTION, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER,
     "change it by pushing the path"},
    /* Earlier versions of a table refer to these records too. */
    {MSY_CATEGORIES, true, MSY_UNDOABLE_NEVER, MSY_IMPORTABLE_NEVER,
     "change it by loading a table"},
    /* These describe the user's data, and must be reverted and copied with it. */
    {MSY_OLD_SCHEMAS_TABLE, false, MSY_UNDOABLE_ALWAYS, MSY_IMPORTABLE_ALWAYS, NULL},
    {MSY_SHARE_MANIFEST, false, MSY_UNDOABLE_ALWAYS, MSY_IMPORTABLE_ALWAYS, NULL},
};

const struct msy_collection_traits *msy_collection_traits(meshsync_bytes name)
{
    static const struct msy_collection_traits ordinary = {.name = NULL};
    const size_t prefix_len = strlen(MSY_RESERVED_PREFIX);
    if (name.len < prefix_len || memcmp(name.data, MSY_RESERVED_PREFIX, prefix_len) != 0) {
        return &ordinary;
    }
    for (size_t i = 0; i < sizeof internal_collections / sizeof internal_collections[0]; i++) {
        if (msy_bytes_equal(name, msy_key_name(internal_collections[i].name))) {
            return &internal_collections[i];
        }
    }
    return &ordinary;
}
