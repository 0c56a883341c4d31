/* SPDX-License-Identifier: Apache-2.0 */
/* Appends outgoing messages and state changes to the effects of a SWIM step. */
#include "presence/swim_effects.h"

#include "presence/swim_membership.h"

#include <string.h>

struct msy_swim_send *msy_swim_send(struct msy_swim_run *run, const struct msy_swim_peer *peer,
                                    enum msy_swim_send_type type)
{
    struct msy_swim_effects *effects = run->effects;
    if (effects->sends_count >= MSY_SWIM_SENDS_MAX) {
        return NULL;
    }
    struct msy_swim_send *send = &effects->sends[effects->sends_count++];
    memset(send, 0, sizeof *send);
    send->type = type;
    memcpy(send->device, peer->member->update.device, sizeof send->device);
    return send;
}

/* Returns the member state to report. If this node monitors the device, the local failure detector
 * overrides gossip, unless the device announced that it left. */
static enum msy_swim_state effects_state(const struct msy_swim_member *member)
{
    if (member->peer == NULL || member->update.state == MSY_SWIM_LEFT) {
        return (enum msy_swim_state)member->update.state;
    }
    return member->peer->verdict;
}

void msy_swim_report(struct msy_swim_run *run, struct msy_swim_member *member)
{
    struct msy_swim_effects *effects = run->effects;
    enum msy_swim_state state = effects_state(member);
    if (state == member->reported) {
        return;
    }
    if (member != run->swim->self) {
        if (effects->transitions_count >= MSY_SWIM_TRANSITIONS_MAX) {
            run->swim->unreported = true;
            return;
        }
        struct msy_swim_transition *transition =
            &effects->transitions[effects->transitions_count++];
        memcpy(transition->device, member->update.device, sizeof transition->device);
        transition->state = state;
        transition->returned = state == MSY_SWIM_ALIVE && member->reported >= MSY_SWIM_DEAD;
    }
    member->reported = state;
    member->reported_unix_ms = run->swim->unix_ms;
}
