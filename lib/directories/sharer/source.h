/* SPDX-License-Identifier: Apache-2.0 */
/* The records about a share's source, the folder or file from which it is filled. The sharer
 * publishes a notice, which is empty while the two are known to agree. All handles are public ones.
 * See docs/internals/shares.md. */
#ifndef MSY_SHARER_SOURCE_H
#define MSY_SHARER_SOURCE_H

#include <stdbool.h>

#include <meshsync/content.h>
#include <meshsync/folder.h>

#include "base/share_copy.h"
#include "files/shared_file.h"

#define MSY_SOURCE_CONFIRMATION_KEY "confirmation"

enum {
    MSY_SOURCE_NOTICE_BYTES = 1024,
    MSY_SOURCE_HEARTBEAT_MS = 3000,
    MSY_SOURCE_SILENCE_MS = 20000, /* Then a connected sharer is taken not to watch its source. */
    MSY_SOURCE_DEVICE_BYTES = 17   /* The start of an id in hex, which names a request. */
};

/* A share's data. Everything is borrowed. */
struct msy_source {
    meshsync_space *space;
    const char *collection;
    const char *name; /* The key of a single file. */
    meshsync_error *error;
};

/* True if `id` starts an id that the space's founder has now, or had before a key rotation. */
bool msy_source_is_sharer(meshsync_space *space, const uint8_t *id, size_t len);
/* Returns false, with an empty notice, if the sharer publishes none. */
bool msy_source_notice_read(meshsync_space *space, char notice[MSY_SOURCE_NOTICE_BYTES]);
/* Commits only if the notice differs. */
meshsync_status msy_source_notice_write(meshsync_space *space, const char *notice,
                                        meshsync_error *error);
/* Publishes the notice that the source is being read, which changes with each heartbeat. */
void msy_source_say_busy(meshsync_space *space);
bool msy_source_is_busy(const char *notice);
/* False for a problem at a socket, a device or a path that is gone. */
bool msy_source_problem_has_data(const char *directory, const meshsync_folder_item *item);

/* Reads up to `size` bytes from the local space "_shares". A missing key leaves `out` unchanged. */
meshsync_status msy_source_local_read(meshsync_node *node, const char *collection,
                                      meshsync_bytes key, void *out, size_t size,
                                      meshsync_error *error);
meshsync_status msy_source_local_write(meshsync_node *node, const char *collection,
                                       meshsync_bytes key, meshsync_bytes value,
                                       meshsync_error *error);

/* Reads through `chunk`. Returns false and sets errno on failure. */
bool msy_source_hash(int fd, uint8_t *chunk, size_t size, uint8_t hash[32]);
/* Stamps and hashes file->path. Returns false if it is unreadable. */
bool msy_source_describe(const struct msy_source *source, struct msy_shared_file *file);
/* Records that the share agrees with the file as it was described. */
meshsync_status msy_source_remember(const struct msy_source *source,
                                    const struct msy_shared_file *file);
/* Records the source or a clone for later erasures. Without `marks`, only the path changes. */
meshsync_status msy_source_note_copy(const struct msy_source *source, const char *path,
                                     bool is_source, const struct msy_share_marks *marks);
/* Stores the bytes of a described file as the only key of the share. */
meshsync_status msy_source_store(const struct msy_source *source,
                                 const struct msy_shared_file *file,
                                 const meshsync_content_options *options);

/* The start of the local record that 'meshnode clone' keeps under the hash of its file's path. */
#define MSY_CLONE_RECORD_COLLECTION "clone"
struct msy_clone_record {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    uint8_t file[32], other[32]; /* The file has one of these hashes, unless it was edited. */
};

#endif
