/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which collections a source may change, and which of them are paused. The records
 * replicate; docs/internals/connectors.md describes them. A function that returns false has set
 * *error. */
#ifndef MESHNODE_CONNECT_CLAIMS_H
#define MESHNODE_CONNECT_CLAIMS_H

#include "base/internal_collections.h"
#include "connect/connector.h"
#include "import_export/rows.h"

#define CLAIMS_COLLECTION MSY_SOURCE_CLAIMS

/* The reasons of a refusal, beyond those of the library. These numbers are stored. */
enum {
    CLAIMS_FOREIGN = 256, /* The source does not own the collection. */
    CLAIMS_DROPPED        /* The collection needs a snapshot first. */
};

enum claims_use {
    CLAIMS_DELETE, /* Of single keys, which creates no collection. */
    CLAIMS_WRITE,
    CLAIMS_REPLACE /* A snapshot, or the deletion of all keys. */
};

/* What an operation does to the value that its key has. */
enum claims_effect {
    CLAIMS_ADDS,   /* Nothing. */
    CLAIMS_MERGES, /* It sets some fields. */
    CLAIMS_OVERWRITES,
    CLAIMS_REMOVES
};

/* Whose values a source must leave alone in an admitted collection. */
struct claims_limits {
    bool sources; /* Those of other sources. */
    bool others;  /* Those of all other writers. */
    bool guests;  /* The reason is that the collection has guests, and not that it is contested. */
};

/* Set the first two members, and the rest to zero. */
struct claims {
    const struct connector *connector;
    struct row_error *error;
    char refused[MESHSYNC_NAME_BYTES_MAX + 1]; /* The collection of the last refusal. */
    bool dry;                                  /* Nothing is stored. */
    bool refills; /* The driver has said that a resync restores all of its collections. */
    json_t *record;
    json_t *paused;          /* Part of `record`: maps collections to the reasons. */
    json_t *admitted;        /* Maps collections to the definition with which they were admitted. */
    json_t *joined;          /* Has the collections in which this source is a guest. */
    struct hash_set changes; /* Four times the LSN, plus the kind of the change's writer. */
};

/* A source that `has_run` without a record comes from an earlier release, and keeps what it
 * wrote. */
bool claims_load(struct claims *claims, bool has_run);
bool claims_save(struct claims *claims);
/* Reads a key of CLAIMS_COLLECTION. Sets *json to NULL if it is absent or damaged. */
bool claims_get(struct claims *claims, const char *key, json_t **json);
void claims_fini(struct claims *claims);

/* Fails with MESHSYNC_E_REFUSED if the collection is someone else's, and the source cannot be its
 * guest. Claims one that does not exist. */
bool claims_admit(struct claims *claims, const char *name, enum claims_use use);
/* Adds a collection to `owned`: as true if the source has claimed or filled it, and as false if
 * it was only given or shares it. */
bool claims_list_owned(struct claims *claims, const meshsync_collection_info *info, json_t *owned);
/* Call this in each transaction, because a guest may arrive at any time. */
bool claims_get_limits(struct claims *claims, const char *name, struct claims_limits *limits);
bool claims_admit_key(struct claims *claims, const char *name, meshsync_bytes key,
                      struct claims_limits limits, enum claims_effect effect);

#endif
