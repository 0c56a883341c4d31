/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out which contents a peer keeps, for a thread that must not wait for peers. */
#ifndef MSY_FILES_HOLDERS_POLL_H
#define MSY_FILES_HOLDERS_POLL_H

#include "files/files.h"

enum { MSY_HOLDERS_POLL_MAX = 128 };
struct msy_holders_poll {
    uint32_t count;
    struct msy_content_root roots[MSY_HOLDERS_POLL_MAX];
    bool is_kept[MSY_HOLDERS_POLL_MAX];
};
/* Sets `is_kept` from the answers to the asker's earlier calls, and asks again without waiting.
 * Call this without the turn. A failure only leaves the contents unconfirmed. */
void msy_holders_poll(meshsync_space *space, uint32_t asker, struct msy_holders_poll *poll);
/* Waits for the peers' answers, and sets `is_kept` if one has the content, even in its cache. If
 * the space has a relay, it is asked for the last byte of each other content. */
meshsync_status msy_holders_locate(meshsync_space *space, struct msy_holders_poll *poll,
                                   bool *has_relay);

#endif
