/* SPDX-License-Identifier: Apache-2.0 */
/* The service with which a started node confirms its shares to clones. By default, it compares a
 * share with its source only on request. All handles are public ones. */
#ifndef MSY_SHARER_WATCH_H
#define MSY_SHARER_WATCH_H

#include "sharer/source.h"

/* A program that also maintains the shares. Its functions run on the thread of a share. */
struct msy_sharer_host {
    /* Precedes each notice of a folder. With `finishes`, an interrupted share has been scanned. */
    void (*folder_checked)(void *user, meshsync_space *space, const char *directory, bool finishes);
    void (*file_missing)(void *user, meshsync_space *space);
    void *user;
};

/* With a host, the node watches its shares continuously. With NULL, it ends the watching, which a
 * program that leaves at once should do before the start. */
void msy_sharer_set_host(meshsync_node *node, const struct msy_sharer_host *host);
/* Makes the service look for new shares. */
void msy_sharer_search(meshsync_node *node);
/* True if this node writes the notice of the space. */
bool msy_sharer_is_needed(meshsync_space *space);
/* The notice of a folder with problems. It names no path, because a file may be held for being
 * private. */
#define MSY_SHARER_PROBLEMS                                                                        \
    "some files are still open or cannot be synced; 'meshnode folder status' lists them there"

#endif
