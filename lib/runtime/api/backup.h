/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the restores of a node apart, so that local grants can be tied to the current one. */
#ifndef MSY_API_BACKUP_H
#define MSY_API_BACKUP_H

#include <meshsync/types.h>

/* The random value of MSY_META_RESTORED. Releases before 0.6 wrote a single byte. */
enum { MSY_RESTORE_ID_BYTES = 8 };

/* Gets the id of the store's last restore, or zeros. `handle` is a public handle. */
meshsync_status msy_node_restore_id(meshsync_node *handle, uint8_t id[MSY_RESTORE_ID_BYTES]);

#endif
