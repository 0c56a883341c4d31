/* SPDX-License-Identifier: Apache-2.0 */
/* State for NOTE batching, metered links and sync rounds. It is private to the files pace_*.c. */
#ifndef MSY_SYNC_PACE_H
#define MSY_SYNC_PACE_H

#include "peer/peer.h"
#include "sync/pace_metered.h"

enum { MSY_PACE_ROUND_DEVICES_MAX = 256 }; /* Far more than the peers of a metered node. */

struct msy_pace_link {
    struct msy_pace_metered terms;
};

struct msy_pace_space {
    uint64_t fresh_changes; /* Number of changes since we last sent NOTE messages. */
    uint64_t changes_per_s; /* Moving average of the rate of changes. */
    uint64_t pace_ms;       /* Extra batching time for NOTEs. */
};

struct msy_pace {
    struct msy_pace_round round;
    uint64_t round_confirm_bytes; /* Sending more than this in a turn needs a confirmation. */
    bool round_lost;              /* True if a session has timed out during the round. */
    uint64_t
        round_devices[MSY_PACE_ROUND_DEVICES_MAX]; /* Key prefixes of the last counted peers. */
};

#endif
