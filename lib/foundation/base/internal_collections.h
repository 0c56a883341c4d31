/* SPDX-License-Identifier: Apache-2.0 */
/* The collections in which meshsync keeps its own records, and how general operations treat each.
 * See "Internal collections" in docs/guides/concepts.md. */
#ifndef MSY_BASE_INTERNAL_COLLECTIONS_H
#define MSY_BASE_INTERNAL_COLLECTIONS_H

#include <meshsync/types.h>

#include <stdbool.h>
#include <string.h>

#define MSY_RESERVED_PREFIX "meshsync."
/* The public headers name the collections of the rules and of the survey. */
#define MSY_BRANCHES "meshsync.branches"
#define MSY_CATEGORIES "meshsync.categories"
#define MSY_CONNECTOR_RECORDS "meshsync.connectors"
#define MSY_FED_LEDGER "meshsync.budgets"
#define MSY_FED_TASKS "meshsync.tasks"
#define MSY_OLD_SCHEMAS_TABLE "meshsync.schemas" /* The columns of the tables of release 0.2. */
#define MSY_PUBLICATIONS "meshsync.publications"
#define MSY_ROLLOUTS "meshsync.rollouts"
#define MSY_SHARE_MANIFEST "meshsync.share"
#define MSY_SOURCE_CLAIMS "meshsync.sources"
#define MSY_VERSIONS_COLLECTION "meshsync.versions"

enum msy_undoable { MSY_UNDOABLE_ALWAYS, MSY_UNDOABLE_BY_NAME, MSY_UNDOABLE_NEVER };
/* A program that copies a space exports and imports every listed collection. IF_EMPTY lets it do
 * so, without replacing a record. Loads and HTTP requests need ALWAYS. */
enum msy_importable { MSY_IMPORTABLE_ALWAYS, MSY_IMPORTABLE_IF_EMPTY, MSY_IMPORTABLE_NEVER };

struct msy_collection_traits {
    const char *name;
    bool hidden; /* Lists, diffs and feeds omit it unless the caller names it. */
    enum msy_undoable undoable;
    enum msy_importable importable;
    const char *remedy; /* Ends the message of a refusal. */
};

/* Never returns NULL. A user's collection has no name and no restriction. Early releases did not
 * reserve the prefix, so that includes unknown names that have it. */
const struct msy_collection_traits *msy_collection_traits(meshsync_bytes name);

/* Rules, branches, lineage and connectors skip the whole prefix, which also covers the records of
 * later releases. */
static inline bool msy_collection_is_reserved(const char *name)
{
    return strncmp(name, MSY_RESERVED_PREFIX, strlen(MSY_RESERVED_PREFIX)) == 0;
}

#endif
