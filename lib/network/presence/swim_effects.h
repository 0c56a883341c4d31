/* SPDX-License-Identifier: Apache-2.0 */
/* The outputs of a SWIM step: messages to send, and changes of a device's reported state. */
#ifndef MSY_PRESENCE_SWIM_EFFECTS_H
#define MSY_PRESENCE_SWIM_EFFECTS_H

#include "presence/swim_membership.h"

/* The state and the output effects of one SWIM step. */
struct msy_swim_run {
    struct msy_swim *swim;
    struct msy_swim_effects *effects;
};

/* Adds an outgoing message for `peer` to the step's effects. Returns NULL if the list of messages
 * is full. */
struct msy_swim_send *msy_swim_send(struct msy_swim_run *run, const struct msy_swim_peer *peer,
                                    enum msy_swim_send_type type);
/* Recomputes a member's reported state, and emits an effect if the state changed. */
void msy_swim_report(struct msy_swim_run *run, struct msy_swim_member *member);

#endif
