/* SPDX-License-Identifier: Apache-2.0 */
/* What a node remembers about its cold tier: the URL, and whether a backup can read the objects. */
#ifndef MESHNODE_TIER_LOCATION_H
#define MESHNODE_TIER_LOCATION_H

#include "cli.h"

enum { COLD_URL_BYTES = 4096 }; /* Holds an escaped prefix of S3's maximum length, and settings. */

/* Reads the URL from the node's folder. It is "" if the node has no tier, or after a failure. */
meshsync_status cold_location_read(const char *dir, char url[COLD_URL_BYTES],
                                   meshsync_error *error);
/* Returns false only if the node certainly has no tier. */
bool cold_location_exists(const char *dir);
/* Sets the URL, or removes it if `url` is "". The process must own the node. */
meshsync_status cold_location_write(meshsync_node *node, const char *dir, const char *url,
                                    meshsync_error *error);

/* Gets the URL that the store was last used with, or "". Unlike the folder's, it is part of a
 * backup. It is never attached by itself, because the original node may still use the objects. */
meshsync_status cold_location_recall(meshsync_node *node, char url[COLD_URL_BYTES],
                                     meshsync_error *error);

/* True if the last backup has the node's current key, and also the space, unless that is NULL. */
bool backup_is_recorded(meshsync_node *node, const char *dir, const uint8_t *space);
void backup_record_remove(const char *dir);

#endif
