/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which collections a source may change, and which of them are paused. The records
 * replicate; docs/internals/connectors.md describes them. A function that returns false has set
 * *error. */
#ifndef MESHNODE_CONNECT_CLAIMS_H
#define MESHNODE_CONNECT_CLAIMS_H

#include "base/internal_collections.h"
#include "connect/connector.h"
#include "transfer/rows.h"

#define CLAIMS_COLLECTION MSY_SOURCE_CLAIMS
/* How the message of a refusal begins. The collection's name follows in quotes. */
#define CLAIMS_REFUSAL "the source is not the owner of "

enum claims_use {
    CLAIMS_DELETE, /* Of single keys, which creates no collection. */
    CLAIMS_WRITE,
    CLAIMS_REPLACE /* A snapshot, or the deletion of all keys. */
};

/* Set the first two members, and the rest to zero. */
struct claims {
    const struct connector *connector;
    struct row_error *error;
    bool dry;     /* Nothing is stored. */
    bool refills; /* The driver has said that a resync restores all of its collections. */
    json_t *record;
    json_t *paused;          /* Part of `record`: maps collections to the reasons. */
    json_t *admitted;        /* Maps collections to the definition with which they were admitted. */
    struct hash_set changes; /* Twice the LSN, plus 1 if this source made the change. */
};

/* A source that `has_run` without a record comes from an earlier release, and keeps what it
 * wrote. */
bool claims_load(struct claims *claims, bool has_run);
bool claims_save(struct claims *claims);
/* Reads a key of CLAIMS_COLLECTION. Sets *json to NULL if it is absent or damaged. */
bool claims_get(struct claims *claims, const char *key, json_t **json);
void claims_fini(struct claims *claims);

/* Fails with MESHSYNC_E_REFUSED if the collection is someone else's. Claims one that does not
 * exist. */
bool claims_admit(struct claims *claims, const char *name, enum claims_use use);
/* Whether another node has created an admitted collection too, so that each key needs a check. */
bool claims_is_contested(const struct claims *claims, const char *name);
bool claims_admit_key(struct claims *claims, const char *name, meshsync_bytes key);

#endif
