/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Addresses that a node keeps for its next start, in DIR/addresses.txt, newest first: peers that it
 * reached or that invited it, addresses on which other devices listen, and its own listeners. A
 * node that has just joined would find no peer without this file, so the file is on disk before a
 * join is acknowledged. Threads that must not wait for a disk only note a change; the writer thread
 * saves it within a second.
 */
#ifndef MSY_NET_REMEMBER_H
#define MSY_NET_REMEMBER_H

#include <pthread.h>
#include <stdbool.h>

#include <meshsync/sync.h>

#include "base/alloc.h"
#include "base/log.h"
#include "net/bounds.h"

#define MSY_REMEMBER_NAME "addresses.txt"

/* An address on which a device says that it listens. */
struct msy_told {
    uint8_t device[32];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
};

struct msy_remember {
    const struct msy_log *log; /* Borrowed; NULL: none. */
    char folder[4096];         /* An absolute path, because the host program may change its working
                                  directory. */
    int unreadable;            /* The errno if the file cannot be read. The file then stays
                                  unchanged. */
    pthread_mutex_t file_lock; /* Guards the file and `failed`. Always taken before lock. */
    bool failed;               /* The last save failed; only the first failure in a row is
                                  logged. */
    pthread_mutex_t lock;      /* Guards the rest. */
    bool changed;              /* Data changed after the last save. */
    bool no_peers;
    uint32_t peers_count;
    uint32_t listens_count;
    uint32_t told_count;
    uint32_t ports_count;
    uint16_t ports[MSY_REMEMBER_LISTENS_MAX]; /* Ports on which the last run listened. */
    struct msy_told told[MSY_REMEMBER_TOLD_MAX];
    char peers[MSY_REMEMBER_PEERS_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
    char listens[MSY_REMEMBER_LISTENS_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
};

/* Reads the file and skips malformed lines. NULL: no memory. A file that cannot be read is reported
 * to log. */
struct msy_remember *msy_remember_new(struct msy_alloc *alloc, const char *folder,
                                      const struct msy_log *log);
/* Writes changes durably. Blocks on the disk. Logs the first failure in a row; the next call tries
 * again. */
meshsync_status msy_remember_save(struct msy_remember *remember, meshsync_error *error);
/* Writes as many lines of the file as fit into text, which has size zeros: listeners, then peers,
 * the newest first. */
void msy_remember_export(struct msy_remember *remember, char *text, size_t size);
/* Saves exported lines in the file of a folder. Modifies text. */
meshsync_status msy_remember_import(struct msy_alloc *alloc, const char *folder, char *text,
                                    meshsync_error *error);
/* Counts the addresses of other nodes in the file of a folder. */
meshsync_status msy_remember_count(const char *folder, uint32_t *count, meshsync_error *error);
/* Forgets all peers, and keeps none from now on. */
void msy_remember_no_peers(struct msy_remember *remember);
/* Saves changes, then frees remember. */
void msy_remember_free(struct msy_remember *remember, struct msy_alloc *alloc);
/* Puts a peer first. The file changes only if this changes which peers are kept. */
void msy_remember_peer(struct msy_remember *remember, const char *text);
void msy_remember_forget(struct msy_remember *remember, const char *text);
/* Adds an address of this node's listeners. first: forgets the older ones. */
void msy_remember_listen(struct msy_remember *remember, const char *text, bool first);
/* Replaces all addresses of this node's listeners. */
void msy_remember_listens(struct msy_remember *remember, char (*texts)[MESHSYNC_ADDRESS_BYTES_MAX],
                          uint32_t count);
/* msy_remember_told() adds an address on which a device says that it listens; msy_remember_untold()
 * removes it. */
void msy_remember_told(struct msy_remember *remember, const uint8_t device[32], const char *text);
void msy_remember_untold(struct msy_remember *remember, const char *text);
/* Gets such an address by its index. False after the last. */
bool msy_remember_told_at(struct msy_remember *remember, uint32_t index, struct msy_told *told);
/* Gets a port on which the last run listened, by its index. 0 after the last. */
uint16_t msy_remember_port_at(const struct msy_remember *remember, uint32_t index);
/* Gets a peer by its index. False after the last. text has MESHSYNC_ADDRESS_BYTES_MAX bytes. */
bool msy_remember_peer_at(struct msy_remember *remember, uint32_t index, char *text);
bool msy_remember_listen_at(struct msy_remember *remember, uint32_t index, char *text);

#endif
