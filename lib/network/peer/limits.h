/* SPDX-License-Identifier: Apache-2.0 */
/* Limits and timeouts that several modules of the mesh state machine share. A constant that only
 * one subsystem uses is defined beside its code. */
#ifndef MSY_PEER_LIMITS_H
#define MSY_PEER_LIMITS_H

#include "base/limits.h"

/* Target size of a CHANGES message. It is small enough that other traffic can be interleaved. */
#define MSY_CHANGES_BYTES_TARGET 65536u
/* Size of the send backlog at which a session is closed. The limit protects against a peer that
 * sends requests but does not read the replies. */
#define MSY_SESSION_OUT_BYTES_HARD (MSY_SESSION_OUT_BYTES_MAX + MSY_MESSAGE_BYTES_MAX)
/* Delay between a change to a space and the next access check of the peers that we refused. */
#define MSY_RECHECK_MS 50u
/* A session is closed when nothing has been received for this many heartbeat intervals. */
#define MSY_SILENT_KEEPALIVES 4u
/* A peer's clock is requested again when the last reading is this old. */
#define MSY_PEER_TIME_ASK_MS 10000u
/* Streaming continues only while the send backlog of the session is below this size. */
#define MSY_SERVE_OUT_BYTES_LOW (256u << 10)
/* Heartbeat interval on a metered link. Heartbeats keep NAT mappings alive. */
#define MSY_METERED_HEARTBEAT_MS 60000u
/* Maximum number of listening addresses that this node advertises for itself. */
#define MSY_LISTENING_MAX 8u
/* Lists of spaces are padded to a power of two of at least this size. */
#define MSY_SPACES_LIST_MIN 8u

#endif
