/* SPDX-License-Identifier: Apache-2.0 */
/* What a step of swim.c puts out: messages, and what changed in what is shown of a device. */
#ifndef MSY_PRESENCE_SWIM_EFFECTS_H
#define MSY_PRESENCE_SWIM_EFFECTS_H

#include "presence/swim.h"

/* One step's inputs and outputs. */
struct msy_swim_run {
    struct msy_swim *swim;
    struct msy_swim_effects *effects;
};

/* NULL: no room in this step. */
struct msy_swim_send *msy_swim_send(struct msy_swim_run *run, const struct msy_swim_peer *peer,
                                    enum msy_swim_send_type type);
/* What is shown of it may have changed. */
void msy_swim_show(struct msy_swim_run *run, struct msy_swim_member *member);

#endif
