/* SPDX-License-Identifier: Apache-2.0 */
/* How a node watches the peers that it is in session with, and itself. Of swim.c only. */
#ifndef MSY_PRESENCE_SWIM_WATCH_H
#define MSY_PRESENCE_SWIM_WATCH_H

#include "presence/swim_effects.h"

meshsync_status msy_swim_met(struct msy_swim_run *run, const struct msy_swim_event *event);
void msy_swim_heard(struct msy_swim_run *run, struct msy_swim_peer *peer, uint64_t heard_ms);
/* It is no matter of ours any more; frees it. */
void msy_swim_unwatch(struct msy_swim_run *run, struct msy_swim_peer *peer);
/* from asks or tells of peer. */
void msy_swim_on_sight(struct msy_swim_run *run, const struct msy_swim_peer *from,
                       struct msy_swim_peer *peer, const struct msy_sight *sight);
/* A word about a member was taken, of an incarnation that began age_ms ago. */
void msy_swim_watch_told(struct msy_swim_run *run, struct msy_swim_member *member, uint64_t age_ms);
/* Is it in session, and not silent? NULL: no. */
bool msy_swim_hears(const struct msy_swim *swim, const struct msy_swim_peer *peer);
/* Judges all who are silent. */
void msy_swim_watch(struct msy_swim_run *run);
uint64_t msy_swim_watch_at(const struct msy_swim *swim, const struct msy_swim_peer *peer);
/* Were we late ourselves? */
void msy_swim_judge_self(struct msy_swim *swim);
void msy_swim_ail(struct msy_swim *swim);

#endif
