/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a temporary node from a read key or a write key. The node does not listen. */
#ifndef MSY_WORKCOPY_KEY_NODE_H
#define MSY_WORKCOPY_KEY_NODE_H

#include <stdbool.h>

#include <meshsync/node.h>

#define MSY_KEY_SEPARATORS " \t\r\n,"

enum { MSY_WC_MOVES_MAX = 4 }; /* The storages that one call follows from one to the next. */

struct msy_key_request {
    const char *keys;                /* Read keys, separated by white space or commas. */
    const uint8_t *space_id;         /* Selects the key. NULL requires exactly one key. */
    const char *path;                /* Names the path in messages. */
    const char *parent;              /* The directory for the node, or NULL for $TMPDIR. */
    const meshsync_options *options; /* The log and network settings to use, or NULL. */
    const char *storage;             /* The user's URL of the storage, or NULL. */
    const char
        *pinned_storage;      /* That of the pin, which is the last resort. May be NULL or empty. */
    const char *const *peers; /* Addresses to dial besides those in the key. */
    size_t peers_count;
    uint64_t timeout_ms; /* The time without progress after which the first sync fails. */
    meshsync_status (*tick)(void *user); /* Called during that wait, which an error ends. */
    /* Unless NULL, it is tried before each storage's log, and returns E_END if that is needed. Its
     * success ends the opening, with a node that has no changes. `url` may be NULL. */
    meshsync_status (*shortcut)(void *user, const char *url, meshsync_error *error);
    void *user;
    bool writes; /* For a push, which ignores read keys. */
};

struct msy_key_node {
    meshsync_node *node; /* Public handles. */
    meshsync_space *space;
    struct msy_key_folder *folder;
    bool has_peers; /* The key or the request has an address or a relay. */
    bool is_started, has_read_storage, took_shortcut;
    meshsync_error storage_problem;
    bool writes;          /* As in the request. The following are for key_push.h. */
    uint64_t erased_hlc;  /* The path's last erasure when the push began, or 0. */
    uint32_t erased_keys; /* The number of its erased files at that time. */
};

/* Returns `given`, or else $MESHNODE_KEY, or NULL if that is unset or blank. */
const char *msy_key_text(const char *given);
/* True if `keys`, which may be NULL, has a write key for the space, or for NULL any write key. */
bool msy_key_may_write(const char *keys, const uint8_t *space_id);
/* Opens the node, and syncs it with the storage or a peer. Returns E_NOT_FOUND if no key is for
 * the space, and E_REFUSED if the key is revoked. Also deletes the nodes of killed processes. */
meshsync_status msy_key_node_open(const struct msy_key_request *request, struct msy_key_node *out,
                                  meshsync_error *error);
/* Returns E_REFUSED if the key has been revoked since. Call this while waiting for files. Returns
 * OK for a zeroed struct. */
meshsync_status msy_key_node_check(const struct msy_key_node *opened, meshsync_error *error);
/* Closes the node and deletes its folder. Accepts a zeroed struct. */
void msy_key_node_close(struct msy_key_node *opened);

#endif
