/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A registry of the file descriptors that a forked child must close; see meshsync_process_forked().
 *
 * A child inherits its parent's descriptors. A file lock is held, and a connection stays open,
 * until the last process has closed its copy. Descriptors of locks and sockets are therefore
 * registered here. The registry uses no mutex, because a process may fork while another thread is
 * running this code.
 */
#ifndef MSY_BASE_CLOSE_ON_FORK_H
#define MSY_BASE_CLOSE_ON_FORK_H

/* Registers an open descriptor, which must later be closed with msy_inherit_close(). -1 is
 * ignored. */
void msy_inherit_register(int fd);
void msy_inherit_close(int fd);
/* In a forked child, closes the descriptors that the parent had registered. Otherwise does
 * nothing. */
void msy_inherit_drop_all(void);

#endif
