/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file ticket.h
 * @brief Finding the invitation of a ticket.
 */
#ifndef MESHSYNC_TICKET_H
#define MESHSYNC_TICKET_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/**
 * Get the id of a ticket's invitation, for meshsync_invite_withdraw(). The id is not secret.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is not a ticket.
 * @threads Any. Does not block.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_ticket_id(const char *ticket, uint8_t id[MESHSYNC_NODE_ID_BYTES], meshsync_error *error);

MESHSYNC_END_DECLS

#endif
