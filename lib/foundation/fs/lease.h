/* SPDX-License-Identifier: Apache-2.0 */
/* Shows a directory's writer to processes that cannot see its locks, because gVisor keeps locks
 * within the sandbox. A lease is an empty file whose modification time the writer keeps renewing.
 * The functions return 0 or an errno value. */
#ifndef MSY_FS_LEASE_H
#define MSY_FS_LEASE_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define MSY_FS_LEASE_NAME "writer.lease"

/* All zeros is a lease that is not held. */
struct msy_fs_lease {
    _Atomic uint32_t is_held;
    int dir_fd, fd;
    pthread_t thread;
};

/* Waits until any lease is released, expires or is renewed. Returns true if it was renewed. */
bool msy_fs_lease_is_live(int dir_fd);
/* Returns EAGAIN if there is a live lease. Creates one only on a volume of gVisor. */
int msy_fs_lease_acquire(struct msy_fs_lease *lease, int dir_fd);
/* True if another writer has taken over, for example while the sandbox was paused. */
bool msy_fs_lease_is_lost(const struct msy_fs_lease *lease);
/* True on a volume of gVisor that has no lease, not even an expired one. */
bool msy_fs_lease_is_missing(int dir_fd);
/* With `leaves_file`, an expired lease shows that the last writer was in a sandbox. */
void msy_fs_lease_release(struct msy_fs_lease *lease, bool leaves_file);

#endif
