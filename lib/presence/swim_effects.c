/* SPDX-License-Identifier: Apache-2.0 */
/* Appends outgoing messages and state changes to the effects of a SWIM step. */
#include "presence/swim_effects.h"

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
    memcpy(send->device, peer->member->word.device, sizeof send->device);
    return send;
}

/* Returns the state to report. For a monitored device the local verdict takes precedence, unless
 * the device announced that it left. */
static enum msy_word_state effects_state(const struct msy_swim_member *member)
{
    if (member->peer == NULL || member->word.state == MSY_WORD_LEFT) {
        return (enum msy_word_state)member->word.state;
    }
    return member->peer->verdict;
}

void msy_swim_show(struct msy_swim_run *run, struct msy_swim_member *member)
{
    struct msy_swim_effects *effects = run->effects;
    enum msy_word_state state = effects_state(member);
    if (state == member->shown) {
        return;
    }
    if (member != run->swim->self) {
        if (effects->turns_count >= MSY_SWIM_TURNS_MAX) {
            run->swim->unshown = true;
            return;
        }
        struct msy_swim_turn *transition = &effects->turns[effects->turns_count++];
        memcpy(transition->device, member->word.device, sizeof transition->device);
        transition->state = state;
        transition->returned = state == MSY_WORD_ALIVE && member->shown >= MSY_WORD_DEAD;
    }
    member->shown = state;
    member->shown_unix_ms = run->swim->unix_ms;
}
