/* SPDX-License-Identifier: Apache-2.0 */
/* The commit socket. It has an abstract address, so that the folder holds only regular files and
 * can be copied. To serve other network namespaces, it is a file in the folder instead. The address
 * file in the folder names the socket, and a client proves that it may write to the folder by
 * passing a writable descriptor of that file. */
#ifndef MSY_IPC_SOCKET_H
#define MSY_IPC_SOCKET_H

#include <stdbool.h>

#include "base/entropy.h"

#define MSY_SHARE_ADDRESS_FILE "commit.address"
#define MSY_SHARE_SOCKET_FILE "commit.sock"

/* These two return a socket, or -1 with errno set. Close descriptors with msy_inherit_close(). */
int msy_share_listen(int folder_fd, bool as_file, const struct msy_entropy *entropy);
/* On success, *proof_fd is the descriptor to pass with HELLO. */
int msy_share_connect(int folder_fd, int *proof_fd);
/* Deletes the address file and the socket file, if they exist. */
bool msy_share_unlink(int folder_fd);
/* Returns true if a descriptor from a client is the folder's address file, open for writing. */
bool msy_share_proves_access(int folder_fd, int proof_fd);

#endif
