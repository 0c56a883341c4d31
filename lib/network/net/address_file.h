/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The address file, DIR/addresses.txt, which preserves addresses across restarts of the node. It
 * has three lists. The first holds peer addresses that the node reached or found in a ticket. The
 * second holds addresses that other devices advertised. The third holds the node's own listening
 * addresses, and the public ones that lead to them. The first two lists are ordered newest first.
 *
 * The file is written to disk before a join is acknowledged, because a new member could not find
 * any peer without it. Threads that must not block on the disk only update the lists in memory. The
 * writer thread saves the lists within a second.
 */
#ifndef MSY_NET_ADDRESS_FILE_H
#define MSY_NET_ADDRESS_FILE_H

#include <pthread.h>
#include <stdbool.h>

#include <meshsync/sync.h>

#include "base/alloc.h"
#include "base/limits.h"
#include "base/logging.h"
#include "net/address.h"

/* Maximum number of saved addresses of peers that this node dialled. */
#define MSY_ADDRFILE_PEERS_MAX 64u
/* Maximum number of saved addresses on which this node listens. */
#define MSY_ADDRFILE_LISTENS_MAX 8u
/* Maximum number of saved addresses that other devices advertised. */
#define MSY_ADDRFILE_ADVERTISED_MAX 128u

#define MSY_ADDRFILE_NAME "addresses.txt"

/* A listening address that a device advertised for itself. */
struct msy_advertised_address {
    uint8_t device[32];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
};

struct msy_addrfile {
    struct msy_alloc *alloc;
    const uint8_t *key;        /* The store key of an encrypted node, or NULL. Borrowed. */
    const struct msy_log *log; /* Borrowed; may be NULL. */
    char folder[4096];         /* An absolute path, because the host program may change its working
                                  directory. */
    int unreadable;            /* The errno value if the file could not be read, or 0. An unreadable
                                  file is never overwritten. */
    pthread_mutex_t file_lock; /* Guards the file and `failed`. Must be acquired before `lock`. */
    bool failed;               /* True if the last save failed. Only the first of consecutive
                                  failures is logged. */
    pthread_mutex_t lock;      /* Guards the members below. */
    bool changed;              /* True if the lists have changed since the last save. */
    bool no_peers;
    bool publics_current; /* False if the public addresses are those of an earlier run. */
    uint32_t publics_count;
    uint32_t peers_count;
    uint32_t listens_count;
    uint32_t advertised_count;
    uint32_t ports_count;
    uint16_t ports[MSY_ADDRFILE_LISTENS_MAX]; /* Ports on which the node listened before it
                                                 restarted. */
    struct msy_advertised_address advertised[MSY_ADDRFILE_ADVERTISED_MAX];
    char peers[MSY_ADDRFILE_PEERS_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
    char publics[MSY_PUBLIC_ADDRESSES_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
    char listens[MSY_ADDRFILE_LISTENS_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
};

/* Loads the address file, skipping malformed lines. If the file is unreadable, logs a warning.
 * Returns NULL if out of memory. */
struct msy_addrfile *msy_addrfile_new(struct msy_alloc *alloc, const char *folder,
                                      const uint8_t *key, const struct msy_log *log);
/* Writes the address file durably if the lists have changed. Blocks on disk I/O. After a failure,
 * the next call retries. Only the first of consecutive failures is logged. */
meshsync_status msy_addrfile_save(struct msy_addrfile *remember, meshsync_error *error);
/* Stops all saving, because the folder no longer belongs to this node. */
void msy_addrfile_abandon(struct msy_addrfile *saved);
/* Exports the lines of the address file to `text`, a zeroed buffer of `size` bytes. Lines that do
 * not fit are omitted. Listening addresses come first, then peers from newest to oldest. */
void msy_addrfile_export(struct msy_addrfile *remember, char *text, size_t size);
/* Adds the lines that msy_addrfile_export() produced to the address file in `folder`. Modifies
 * `text`. */
meshsync_status msy_addrfile_import(struct msy_alloc *alloc, const char *folder, const uint8_t *key,
                                    char *text, meshsync_error *error);
/* Counts the addresses of other nodes in a folder's address file. */
meshsync_status msy_addrfile_count(const char *folder, const uint8_t *key, uint32_t *count,
                                   meshsync_error *error);
/* Encrypts the address file with `to`, unless it has that key already. `from` may be NULL. */
meshsync_status msy_addrfile_convert(struct msy_alloc *alloc, const char *folder,
                                     const uint8_t *from, const uint8_t *to, meshsync_error *error);
/* Discards all peer addresses and stores none from now on. */
void msy_addrfile_no_peers(struct msy_addrfile *remember);
/* Saves pending changes, then frees the object. */
void msy_addrfile_free(struct msy_addrfile *remember, struct msy_alloc *alloc);
/* Adds a peer address, or moves a known address to the front of the list. Moving an address does
 * not cause the file to be rewritten. */
void msy_addrfile_add_peer(struct msy_addrfile *remember, const char *text);
void msy_addrfile_remove_peer(struct msy_addrfile *remember, const char *text);
/* Adds a listening address of this node. If `first` is true, the earlier listening addresses are
 * discarded. */
void msy_addrfile_add_listen(struct msy_addrfile *remember, const char *text, bool first);
/* Replaces all addresses of this node's listeners. */
void msy_addrfile_set_listens(struct msy_addrfile *remember,
                              char (*texts)[MESHSYNC_ADDRESS_BYTES_MAX], uint32_t count);
/* These functions add and remove an address that a device advertised for itself. */
void msy_addrfile_add_advertised(struct msy_addrfile *remember, const uint8_t device[32],
                                 const char *text);
void msy_addrfile_remove_advertised(struct msy_addrfile *remember, const char *text);
/* Gets the advertised address at `index`. Returns false if `index` is past the end. */
bool msy_addrfile_advertised_at(struct msy_addrfile *remember, uint32_t index,
                                struct msy_advertised_address *told);
/* Returns the port at `index` among those on which the node listened before it restarted. Returns 0
 * if `index` is past the last port. */
uint16_t msy_addrfile_port_at(const struct msy_addrfile *remember, uint32_t index);
/* These functions copy the peer address or listening address at `index` to `text`. They return
 * false if `index` is past the end. `text` must hold MESHSYNC_ADDRESS_BYTES_MAX bytes. */
bool msy_addrfile_peer_at(struct msy_addrfile *remember, uint32_t index, char *text);
bool msy_addrfile_listen_at(struct msy_addrfile *remember, uint32_t index, char *text);
/* Replaces the public addresses with the validated option `advertise`. Without this call, those of
 * the last run apply until the node listens. */
void msy_addrfile_set_publics(struct msy_addrfile *saved, const char *list);
/* Like msy_addrfile_listen_at(), for the public addresses of this run. */
bool msy_addrfile_public_at(struct msy_addrfile *saved, uint32_t index, char *text);
/* The same for the addresses that belong in a ticket: the public ones, then the listeners'. */
bool msy_addrfile_own_at(struct msy_addrfile *saved, uint32_t index, char *text);
/* True if the address is saved only as one that a device advertised. */
bool msy_addrfile_is_learned(struct msy_addrfile *saved, const char *text);

#endif
