/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the symbolic links in a collection of files. Targets are looked up only in that
 * collection, by the same rules as in the Python package. Errors go to reading->error. */
#ifndef MESHNODE_FILES_LINKS_H
#define MESHNODE_FILES_LINKS_H

#include "commands/read_snapshot.h"

/* Like meshsync_get() for a key, but follows links. Returns MESHSYNC_E_TYPE if the key is a link
 * that leads to no file. */
meshsync_status links_get(struct reading *reading, const char *collection, meshsync_bytes key,
                          meshsync_entry *entry);

struct links_target {
    bool is_directory, has_links;
    bool is_link;         /* The path itself names a link. This is set after E_NOT_FOUND too. */
    uint64_t hlc;         /* The newest write of the entry and of the links on the way. */
    meshsync_entry entry; /* Unless it is a directory. */
    char directory[MESHSYNC_FILE_PATH_BYTES_MAX + 1]; /* Empty, or ends with a slash. */
};
/* Finds the entry or directory to which a path of any length leads, or returns E_NOT_FOUND. */
meshsync_status links_follow(struct reading *reading, const char *collection, const char *path,
                             struct links_target *target);
/* Raises *hlc to the newest write of the entry that the snapshot has read last. */
meshsync_status links_raise_time(struct reading *reading, const meshsync_entry *entry,
                                 uint64_t *hlc);

struct links_selection {
    const char *collection;
    const char *pin; /* Gets the links whose targets are too long for their references. */
    meshsync_status (*add)(void *user, const meshsync_value *value); /* Or NULL. */
    void *user;
    json_t *targets; /* An object that gets the targets, for links_has_target(), or NULL. */
    uint64_t broken; /* Output: the number of links that lead to nothing in the collection. */
};
/* Calls `add` for the content at a key, or for those with a prefix, and for all contents that their
 * links lead to. Returns MESHSYNC_E_NOT_FOUND if the key is neither a file nor a directory. */
meshsync_status links_select(struct reading *reading, struct links_selection *selection,
                             meshsync_bytes key, enum key_use use);
/* True if a path is one of the targets, or is in a directory that is. */
bool links_has_target(const json_t *targets, const char *path);

#endif
