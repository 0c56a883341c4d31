/* SPDX-License-Identifier: Apache-2.0 */
/* Scrubs the data file after erasures (store/scrub.h). A scrub is due while the node's folder has
 * the file `erasures` and lacks the file `scrubbed`, so it survives a crash. */
#ifndef MSY_NODE_ERASURE_SCRUB_H
#define MSY_NODE_ERASURE_SCRUB_H

#include <pthread.h>
#include <stdbool.h>

#include <meshsync/core.h>

#define MSY_ERASURES_FILE "erasures"

struct msy_node_scrub {
    pthread_mutex_t turn;    /* Held during a scrub. Guards the next four members. */
    uint64_t begun, commit;  /* The request whose used pages are scrubbed, and their commit. */
    uint64_t due_ms;         /* When the next scrub may start in the background. */
    meshsync_status failure; /* Of the last one there. */
    pthread_mutex_t lock;    /* Guards the rest, and the file `scrubbed`. */
    uint64_t requested, done;
};

/* Call it before the writer starts. */
void msy_scrub_open(meshsync_node *node);
/* Makes a scrub due, durably. Call it once the store has no row with the values any more. Returns
 * an errno value. */
int msy_scrub_request(meshsync_node *node);
/* Does the scrub that is due, if any. Returns E_BUSY if an older snapshot stays open. */
meshsync_status msy_scrub_finish(meshsync_node *node, meshsync_error *error);
/* The same in the background, without waiting for snapshots. It logs a failure. */
void msy_scrub_try(meshsync_node *node, bool is_closing);

#endif
