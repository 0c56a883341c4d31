/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the copies of one node, which have the same keys and objects, notice each other. Each keeps
 * a *marker* in the storage while it runs, and deletes nothing while another has one. */
#ifndef MSY_COLD_PRESENCE_H
#define MSY_COLD_PRESENCE_H

#include <limits.h>

#include "cold/cold.h"

struct msy_cold_presence {
    int lock_fd;    /* The locked file, or -1. */
    uint64_t copy;  /* Stays the same after a restart, and differs in a copy of the folder. */
    uint32_t place; /* A hash of `where`. */
    /* The plaintext of a marker. It ends with the path's zero. */
    struct msy_cold_where {
        uint8_t system[16]; /* Equal for processes that see the same files, or zeros if unknown. */
        char path[PATH_MAX];
    } where;
    /* The copy that was last seen running on this system, and when. The tier's lock guards them. */
    uint64_t rival, rival_ms;
};
/* Close it also after a failure. */
meshsync_status msy_cold_presence_open(struct msy_cold_presence *presence, const char *folder,
                                       meshsync_error *error);
void msy_cold_presence_close(struct msy_cold_presence *presence);

/* These wait for the storage, without the lock. */

/* Renews this node's marker, and sets announce_at_ms. A node that cannot write must still read, so
 * a failure is only retried. */
void msy_cold_announce(struct msy_cold_space *space);
/* Call this before each deletion. Returns E_BUSY if another copy may be running. It asks again only
 * after *until_ms, which starts as 0. */
meshsync_status msy_cold_check_alone(struct msy_cold *cold, const uint8_t *name_key,
                                     uint64_t *until_ms, meshsync_error *error);
meshsync_status msy_cold_remove_markers(struct msy_cold *cold, const uint8_t *name_key,
                                        meshsync_error *error);

#endif
