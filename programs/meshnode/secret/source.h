/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a secret from a file, a command or the terminal into guarded memory. */
#ifndef MESHNODE_SECRET_SOURCE_H
#define MESHNODE_SECRET_SOURCE_H

#include <meshsync/secret.h>
#include <stdbool.h>

struct secret {
    size_t len;
    uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX + 8]; /* The excess detects a longer input. */
};

/* Each returns a normalized secret, or NULL with MESHSYNC_E_SECRET and the cause in *error. */
struct secret *secret_from_file(const char *path, meshsync_error *error);
struct secret *secret_from_command(const char *command, meshsync_error *error);
/* Asks twice for a new secret. The status is MESHSYNC_E_NOT_FOUND if there is no terminal. */
struct secret *secret_from_terminal(const char *dir, bool is_new, meshsync_error *error);
/* Returns uninitialized memory, or NULL. */
struct secret *secret_new(void);
void secret_free(struct secret *secret);

#endif
