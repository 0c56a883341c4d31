/* SPDX-License-Identifier: Apache-2.0 */
/* A durable map from text keys to bytes, for what connectors keep on this node alone. Its disk use
 * follows the live data. Any thread may call these functions. */
#ifndef MESHNODE_CONNECT_STATE_H
#define MESHNODE_CONNECT_STATE_H

#include <jansson.h>

#include "cli.h"

enum { STATE_KEY_BYTES = 256 };

/* Must not call the functions of this header. Any status but MESHSYNC_OK ends the scan. */
typedef meshsync_status (*state_visitor)(void *user, const char *key, meshsync_bytes value);

/* Sets *text to a copy that the caller frees, or to NULL if the key is absent. */
meshsync_status state_get(meshsync_node *node, const char *key, char **text, meshsync_error *error);
meshsync_status state_scan(meshsync_node *node, const char *prefix, state_visitor visit, void *user,
                           meshsync_error *error);
/* NULL deletes the key. */
meshsync_status state_put(meshsync_node *node, const char *key, const char *text,
                          meshsync_error *error);
/* Stores the strings of an object in one commit. A null deletes its key. */
meshsync_status state_put_all(meshsync_node *node, json_t *entries, meshsync_error *error);
/* Deletes the entries for which `keeps` returns MESHSYNC_E_NOT_FOUND, and all history. */
meshsync_status state_purge(meshsync_node *node, state_visitor keeps, void *user,
                            meshsync_error *error);

#endif
