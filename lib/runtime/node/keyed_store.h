/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a node's keys and its store together, so that they match even if another process changes
 * either meanwhile. */
#ifndef MSY_NODE_KEYED_STORE_H
#define MSY_NODE_KEYED_STORE_H

#include "base/logging.h"
#include "secure/keyring.h"
#include "store/store.h"

struct msy_keyed_store {
    struct msy_alloc *alloc;
    const meshsync_options *options;
    const struct msy_log *log; /* NULL without a node. */
    enum msy_key_use use;
    bool may_create;
    bool salvages;
    /* The results. The caller frees them, also after a failure. */
    struct msy_keyring *ring; /* Empty if a reader needs no key. */
    struct msy_store *store;
    const uint8_t *key;    /* The store's key within the keyring, or NULL. */
    uint8_t found_flags;   /* Those of the key file as it was read. */
    meshsync_error unread; /* Why the key file could not be read, if so. */
};

/* Asks for any secret before it touches a file. A writer also completes or undoes an interrupted
 * conversion. If there is a store already, this reopens it. */
meshsync_status msy_keyed_store_open(struct msy_keyed_store *at, meshsync_error *error);
void msy_keyed_store_close(struct msy_keyed_store *at);
/* Reads the key file for a writer. If other users have access to it, as after Kubernetes has
 * mounted the volume, makes it private, and warns through `log` or else the options' callback. */
meshsync_status msy_keyed_read(struct msy_keyring *ring, const meshsync_options *options,
                               const struct msy_log *log, meshsync_error *error);
/* The first step of opening: fills an existing keyring. */
meshsync_status msy_keyed_load(struct msy_keyed_store *at, meshsync_error *error);
/* Says why the store has refused the key. */
meshsync_status msy_keyed_explain(const struct msy_keyed_store *at, meshsync_error *error);
/* Returns E_STATE if the options demand more protection than these flags give. */
meshsync_status msy_keyed_check_demands(const meshsync_options *options, uint8_t flags,
                                        meshsync_error *error);
/* Saves a keyring whose changes the next open would make again, so a full disk is no error. */
meshsync_status msy_keyed_try_save(struct msy_keyring *ring, const char *folder,
                                   meshsync_error *error);

#endif
