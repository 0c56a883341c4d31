/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the files of collections page by page, in byte order of their paths and through symbolic
 * links. The cost of a page does not depend on the files outside it. */
#ifndef MESHNODE_FILES_LISTING_H
#define MESHNODE_FILES_LISTING_H

#include "commands/read_snapshot.h"

enum {
    LISTING_ID_BYTES = 2 * MESHSYNC_CONTENT_ID_BYTES + 1,
    LISTING_NAME_BYTES = MESHSYNC_FILE_PATH_BYTES_MAX + 512 /* With room for a root. */
};

struct listed {
    uint64_t bytes, hlc;
    bool is_prefix; /* It stands for all names that start with it, and has no other members. */
    char id[LISTING_ID_BYTES];
    const char *target; /* Until it is on a page: the directory to which a link leads, or NULL. */
    char name[];
};

struct listed_array {
    struct listed **at;
    size_t count, capacity, bytes;
};

/* Set the first five members, and zero the rest. Each text fits LISTING_NAME_BYTES. */
struct file_listing {
    const char *prefix;
    const char *after;
    const char *delimiter; /* UTF-8. A name that has it after the prefix is cut there. May be "". */
    size_t count_max;
    uint64_t hlc; /* The time of all files, or 0 for that of each one's write. */

    struct listed_array page;
    bool has_more;
    uint32_t links;
    char from[LISTING_NAME_BYTES + 1]; /* No smaller name is wanted any more. */
};

/* Returns true if the page could still take a name that starts with `root`. */
bool listing_wants(struct file_listing *listing, const char *root);
/* Adds an item under this name, if the page takes it. Give the names in order. */
meshsync_status listing_offer(struct file_listing *listing, const struct listed *item,
                              const char *name);
/* Adds a directory, whose name ends with a slash, if the delimiter cuts that name. */
meshsync_status listing_add_directory(struct file_listing *listing, const char *name);
/* Adds the files of a collection, with `root` before each path. Give the roots in order. */
meshsync_status listing_add_files(struct file_listing *listing, struct reading *reading,
                                  const char *collection, const char *root);
/* Adds an item with only a name, or returns false if out of memory. */
bool listed_append(struct listed_array *array, const char *name);
void listed_sort(struct listed_array *array);
void listed_fini(struct listed_array *array);

/* Returns E_NOT_FOUND unless the collection has a key that could be a path. */
meshsync_status listing_probe(struct reading *reading, const char *collection);
/* Returns true for a file, bytes or text. */
bool listing_is_file(const meshsync_entry *entry);
/* Gets the content id of a file, or the hash of a plain value, in hexadecimal. */
void listing_file_id(const meshsync_value *value, char id[LISTING_ID_BYTES]);

#endif
