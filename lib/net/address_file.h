/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The address file, DIR/addresses.txt, which saves addresses for the node's next run. It lists,
 * newest first, peers that the node reached or was invited by and addresses that other devices
 * advertised. It also lists the node's own listeners.
 *
 * A node that has just joined would find no peer without this file, so the file is on disk before a
 * join is acknowledged. Threads that must not block on the disk only update the lists, and the
 * writer thread saves them within a second.
 */
#ifndef MSY_NET_ADDRESS_FILE_H
#define MSY_NET_ADDRESS_FILE_H

#include <pthread.h>
#include <stdbool.h>

#include <meshsync/sync.h>

#include "base/alloc.h"
#include "base/limits.h"
#include "base/log.h"

#define MSY_ADDRFILE_LISTENS_MAX 8u
#define MSY_ADDRFILE_ADVERTISED_MAX 128u

/* Maximum number of addresses saved for the next run: dialled peers, this node's listeners, and
 * addresses that devices advertised. */
#define MSY_ADDRFILE_PEERS_MAX 64u

#define MSY_ADDRFILE_NAME "addresses.txt"

/* A listening address that a device advertised for itself. */
struct msy_advertised_address {
    uint8_t device[32];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
};

struct msy_addrfile {
    const struct msy_log *log; /* Borrowed; may be NULL. */
    char folder[4096];         /* An absolute path, because the host program may change its working
                                  directory. */
    int unreadable;            /* errno if the file could not be read. It is then never
                                  overwritten. */
    pthread_mutex_t file_lock; /* Guards the file and `failed`. Always taken before lock. */
    bool failed;               /* The last save failed; only the first failure in a row is
                                  logged. */
    pthread_mutex_t lock;      /* Guards the members below. */
    bool changed;              /* Data changed after the last save. */
    bool no_peers;
    uint32_t peers_count;
    uint32_t listens_count;
    uint32_t advertised_count;
    uint32_t ports_count;
    uint16_t ports[MSY_ADDRFILE_LISTENS_MAX]; /* Ports on which the last run listened. */
    struct msy_advertised_address advertised[MSY_ADDRFILE_ADVERTISED_MAX];
    char peers[MSY_ADDRFILE_PEERS_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
    char listens[MSY_ADDRFILE_LISTENS_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
};

/* Loads the file, skipping malformed lines. An unreadable file is reported to log. Returns NULL if
 * out of memory. */
struct msy_addrfile *msy_addrfile_new(struct msy_alloc *alloc, const char *folder,
                                      const struct msy_log *log);
/* Saves pending changes durably, blocking on the disk. Logs only the first of consecutive failures.
 * The next call retries. */
meshsync_status msy_addrfile_save(struct msy_addrfile *remember, meshsync_error *error);
/* Writes as many lines of the file as fit into text, which must be `size` zero bytes. Listeners
 * come first, then peers from newest to oldest. */
void msy_addrfile_export(struct msy_addrfile *remember, char *text, size_t size);
/* Saves exported lines in the file of a folder. Modifies text. */
meshsync_status msy_addrfile_import(struct msy_alloc *alloc, const char *folder, char *text,
                                    meshsync_error *error);
/* Counts the addresses of other nodes in the file of a folder. */
meshsync_status msy_addrfile_count(const char *folder, uint32_t *count, meshsync_error *error);
/* Discards all peer addresses and stores none from now on. */
void msy_addrfile_no_peers(struct msy_addrfile *remember);
/* Saves pending changes, then frees the object. */
void msy_addrfile_free(struct msy_addrfile *remember, struct msy_alloc *alloc);
/* Adds a peer or moves it to the front. A mere change of order does not cause the file to be
 * rewritten. */
void msy_addrfile_add_peer(struct msy_addrfile *remember, const char *text);
void msy_addrfile_remove_peer(struct msy_addrfile *remember, const char *text);
/* Adds a listening address of this node. If `first` is set, it replaces all earlier ones. */
void msy_addrfile_add_listen(struct msy_addrfile *remember, const char *text, bool first);
/* Replaces all addresses of this node's listeners. */
void msy_addrfile_set_listens(struct msy_addrfile *remember,
                              char (*texts)[MESHSYNC_ADDRESS_BYTES_MAX], uint32_t count);
/* These functions add and remove an address that a device advertised for itself. */
void msy_addrfile_add_advertised(struct msy_addrfile *remember, const uint8_t device[32],
                                 const char *text);
void msy_addrfile_remove_advertised(struct msy_addrfile *remember, const char *text);
/* Gets the advertised address at index. Returns false after the last. */
bool msy_addrfile_advertised_at(struct msy_addrfile *remember, uint32_t index,
                                struct msy_advertised_address *told);
/* Returns the port at index among those on which the last run listened, or 0 after the last. */
uint16_t msy_addrfile_port_at(const struct msy_addrfile *remember, uint32_t index);
/* These functions get the peer or listening address at index, and return false after the last. text
 * must hold MESHSYNC_ADDRESS_BYTES_MAX bytes. */
bool msy_addrfile_peer_at(struct msy_addrfile *remember, uint32_t index, char *text);
bool msy_addrfile_listen_at(struct msy_addrfile *remember, uint32_t index, char *text);

#endif
