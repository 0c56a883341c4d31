/* SPDX-License-Identifier: Apache-2.0 */
/* Stages the images of signed snapshots, and deletes those that cannot be installed. */
#ifndef MSY_REPLICA_INSTALL_STAGE_H
#define MSY_REPLICA_INSTALL_STAGE_H

#include "replica/machine.h"

/* Handles an IMAGE event. */
meshsync_status msy_install_stage(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event);
/* Deletes staged images that have waited too long or are no longer needed. Call on each tick. */
meshsync_status msy_install_tick(struct msy_replica *replica);

enum { MSY_STAGED_KEY_BYTES = 5 + MSY_CERT_TIP_BYTES };
meshsync_bytes msy_staged_key(uint8_t key[MSY_STAGED_KEY_BYTES], uint32_t area,
                              const struct msy_tip *tip);
/* Lets the images that wait for an erasure be tried again. */
meshsync_status msy_staged_wake(struct msy_replica *replica, uint32_t space);
/* Deletes a staged image, and sets its state to NONE. */
meshsync_status msy_staged_drop(struct msy_replica *replica, uint32_t space,
                                struct msy_staging *staging);
/* Deletes an image that is not valid, and raises an alarm. Sets *result to REFUSED, or to RESUME if
 * several peers sent it. */
meshsync_status msy_staged_refuse(struct msy_replica *replica, const struct msy_space_state *space,
                                  struct msy_staging *staging, const char *reason,
                                  enum msy_staged_result *result);
/* Deletes an image that cannot be installed now, and raises an alarm. The cause is a lack of
 * `missing_bytes`, or damage if that is 0. Sets *delay_ms to the time until the next attempt. */
meshsync_status msy_staged_postpone(struct msy_replica *replica,
                                    const struct msy_space_state *space,
                                    struct msy_staging *staging, uint64_t missing_bytes,
                                    uint64_t *delay_ms);
/* Emits a STAGED effect. */
meshsync_status msy_staged_report(struct msy_replica *replica, uint32_t space,
                                  const struct msy_staging *staging, enum msy_staged_result result,
                                  uint64_t delay_ms);
/* Returns how many bytes are missing for writing `bytes` without the reserve, or 0. */
uint64_t msy_staged_missing(struct msy_replica *replica, uint64_t bytes);
/* Records whether a dropped image was valid, so that a bundle can stage it again at once. */
meshsync_status msy_staged_note_interrupted(struct msy_replica *replica, uint32_t space,
                                            const struct msy_staging *staging, bool interrupted);

#endif
