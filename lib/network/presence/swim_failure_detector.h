/* SPDX-License-Identifier: Apache-2.0 */
/* The SWIM failure detector, which monitors session peers and this node's own health. Only
 * swim_membership.c uses it. */
#ifndef MSY_PRESENCE_SWIM_FAILURE_DETECTOR_H
#define MSY_PRESENCE_SWIM_FAILURE_DETECTOR_H

#include "presence/swim_effects.h"

meshsync_status msy_swim_met(struct msy_swim_run *run, const struct msy_swim_event *event);
void msy_swim_heard(struct msy_swim_run *run, struct msy_swim_peer *peer, uint64_t heard_ms);
/* Stops monitoring a peer and frees `peer`. */
void msy_swim_unwatch(struct msy_swim_run *run, struct msy_swim_peer *peer);
/* Handles a SIGHT message (an indirect probe or its reply). `from` is the sender, and `peer` is the
 * device that the message is about. */
void msy_swim_on_sight(struct msy_swim_run *run, const struct msy_swim_peer *from,
                       struct msy_swim_peer *peer, const struct msy_sight *sight);
/* Updates the failure detector's state for a member after a gossiped update about that member was
 * applied. The update's incarnation began `age_ms` ago. */
void msy_swim_watch_on_update(struct msy_swim_run *run, struct msy_swim_member *member,
                              uint64_t age_ms);
/* True if `peer` has a session and was heard from recently. False if `peer` is NULL. */
bool msy_swim_hears(const struct msy_swim *swim, const struct msy_swim_peer *peer);
/* Runs failure detection. Each silent peer is first probed, then suspected, and finally declared
 * dead. */
void msy_swim_watch(struct msy_swim_run *run);
uint64_t msy_swim_watch_at(const struct msy_swim *swim, const struct msy_swim_peer *peer);
/* Detects whether this node has stalled. Updates the local health score and the grace period that
 * this node requests from its peers. */
void msy_swim_check_stall(struct msy_swim *swim);
void msy_swim_degrade_health(struct msy_swim *swim);

#endif
