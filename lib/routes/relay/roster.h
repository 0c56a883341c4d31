/* SPDX-License-Identifier: Apache-2.0 */
/* The roster is a file with a second copy of the rows that members cannot upload again: each
 * mailbox's name, settings, allow list and predecessors. Only a repair uses its rows. */
#ifndef MSY_RELAY_ROSTER_H
#define MSY_RELAY_ROSTER_H

#include "relay/storage.h"

/* Maximum size of a relay's roster, which has about 60 bytes for each listed device. */
#define MSY_RELAY_ROSTER_BYTES_MAX (256u << 20)

/* `store_key` is NULL unless the node is encrypted. */

/* Brings the file up to date. Call it between rounds. */
meshsync_status msy_roster_save(struct msy_relay_storage *storage, const uint8_t *store_key);
/* Fills the empty buffer `rows`. It stays empty if the file is missing or damaged. */
meshsync_status msy_roster_load(int dir_fd, const uint8_t *store_key, struct msy_buf *rows);
bool msy_roster_next(struct msy_cursor *rows, struct msy_relay_key *key, meshsync_bytes *value);

#endif
