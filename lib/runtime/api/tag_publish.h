/* SPDX-License-Identifier: Apache-2.0 */
/* Tags a version, moves an alias to it and writes records about it, all in one change.
 * Also deletes such tags in bulk. */
#ifndef MSY_API_TAG_PUBLISH_H
#define MSY_API_TAG_PUBLISH_H

#include <meshsync/meshsync.h>

/* A value for a key of an existing register. It never expires, and no rule checks it. */
struct msy_tag_annotation {
    const char *collection;
    meshsync_bytes key;
    meshsync_value value;                /* Must not be a content reference. */
    const meshsync_condition *condition; /* Or NULL. A context must come from a read of the key. */
};

struct msy_tag_publication {
    const char *name;
    const char *version;     /* As for meshsync_tag_create(), but not NULL. */
    const char *note;        /* Or NULL. */
    const char *scope;       /* The one collection whose files it keeps, or NULL for all. If
                                `version` is a tag, its scope applies instead. */
    const char *second_name; /* Another tag of the same version, or NULL. */
    const char *alias;       /* Is created or moved to `name`, unless it is NULL. */
    const char *alias_was;   /* Its expected target, "" if it must be new, or NULL for either. */
    const struct msy_tag_annotation *records; /* They follow the version, so the tag lacks them. */
    size_t records_count;
};

/*
 * Writes everything or nothing. `space` is a public handle. Returns E_EXISTS if a name is taken,
 * and E_CONFLICT if the alias is not at `alias_was`. `token`, which may be NULL, receives the
 * version of the change. It is also set if only copying files out of a synced folder fails.
 * The caller answers for the files: no folder is scanned, and no peer is asked for its copies.
 */
meshsync_status msy_tag_publish(meshsync_space *space, const struct msy_tag_publication *what,
                                meshsync_token *token, meshsync_error *error);
/* Deletes many tags, in few changes. It skips absent names, and records written after `seen_lsn`.
 * Returns E_STATE, before deleting any, if an alias that is not listed stands for one of them. */
meshsync_status msy_tags_delete(meshsync_space *space, const char *const *names, size_t count,
                                uint64_t seen_lsn, meshsync_error *error);
/* Checks the form of a name for a new tag or alias. */
meshsync_status msy_tag_check_name(const char *name, meshsync_error *error);
struct msy_store_txn;
/* Fails if deleting these names would leave an alias without its target. */
meshsync_status msy_tags_check_aliases(struct msy_store_txn *txn, uint32_t space,
                                       const char *const *names, size_t count,
                                       meshsync_error *error);

#endif
