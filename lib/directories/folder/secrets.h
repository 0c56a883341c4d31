/* SPDX-License-Identifier: Apache-2.0 */
/* The rules by which folders and pushes recognize what they must not publish unasked. */
#ifndef MSY_FOLDER_SECRETS_H
#define MSY_FOLDER_SECRETS_H

#include "base/buf.h"
#include "base/error.h"

/* Returns E_REFUSED if an open file contains a key file or backup whose key has no secret, or a
 * recovery key, or expands too far to tell (see unpack.h). *problem then continues a sentence
 * about the file. The other errors are E_NO_MEMORY and those of `tick`. */
meshsync_status msy_secrets_check_file(struct msy_alloc *alloc, int file,
                                       meshsync_status (*tick)(void *user), void *user,
                                       const char **problem);
/* How much that check reads of a file of this size, unless the file is an archive. */
uint64_t msy_secrets_bytes_read(uint64_t size);
/* True if the bytes begin like a key file, protected or not. */
bool msy_secrets_is_key_file(meshsync_bytes start);
/* Returns E_REFUSED if a directory is the top of a Git work tree, or a home directory, unless it
 * has a .meshignore. That sets *is_decided, and also covers the directories below. The message
 * shows `path`, which is "" for the published directory itself. */
meshsync_status msy_secrets_check_directory(struct msy_alloc *alloc, int dir_fd, const char *name,
                                            const char *path, bool *is_decided,
                                            meshsync_error *error);
/* The same for a directory and all below it that the patterns in `ignore` do not exclude. */
meshsync_status msy_secrets_check_tree(struct msy_alloc *alloc, const char *directory,
                                       const char *ignore, bool follows_links,
                                       meshsync_error *error);

#endif
