/* SPDX-License-Identifier: Apache-2.0 */
/* Module header of lib/network/peer: the links, channels, spaces, timers and message output that
 * all subsystems of the mesh state machine use. */
#ifndef MSY_PEER_PEER_H
#define MSY_PEER_PEER_H

#include "peer/channel.h"
#include "peer/effect.h"
#include "peer/events.h"
#include "peer/limits.h"
#include "peer/link_table.h"
#include "peer/machine.h"
#include "peer/pruned_set.h"
#include "peer/send_buffer.h"
#include "peer/space_table.h"
#include "peer/subsystem.h"
#include "peer/timers.h"

#endif
