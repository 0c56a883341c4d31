/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the nodes of a site fetch changes and images once over the uplink that they share
 * (docs/internals/protocol.md, section 7). A site is recognized by its round-trip times. */
#ifndef MSY_SYNC_FETCH_SITE_H
#define MSY_SYNC_FETCH_SITE_H

#include "peer/peer.h"

/* Interval at which claims and deferred requests are reconsidered. */
#define MSY_SITE_CHECK_MS 250u
/* Longest wait for a peer that delivers nothing. The largest change needs this at 56 kbit/s. */
#define MSY_SITE_WAIT_MS_MAX 600000u

struct msy_claim;
struct msy_want;

/* Records a round-trip time of the session. */
void msy_site_sample(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t rtt_ms);
/* Call this when a peer has advertised or pushed changes. */
void msy_site_heard(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                    struct msy_mesh_link *link, struct msy_channel *channel);
/* Returns true if `local` leads to this node's site, and `link` leaves the site. */
bool msy_site_is_nearer(const struct msy_mesh_link *local, const struct msy_mesh_link *link);
/* Returns true if either end of the channel has said that it shares the link with its site. */
bool msy_site_is_shared(const struct msy_channel *channel);
/* Returns true if the peer announces a change only because the link is shared. */
bool msy_site_withholds(const struct msy_channel *channel);

/* Returns the local peer that has most changes of the wanted actor beyond ours, and replaces *link
 * by its link. Returns NULL if there is none, or if *link is local. `tries` counts the
 * failed requests for the actor. */
struct msy_channel *msy_site_source(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                    const struct msy_want *want, uint32_t tries,
                                    struct msy_mesh_link **link);
/* Returns the time from which `link` may be asked for `tip`. Claims the tip, unless a local peer
 * has done so. Call it again at that time. */
uint64_t msy_site_ask_ms(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_mesh_link *link, const struct msy_tip *tip,
                         struct msy_claim *claim);
/* Returns the tip that stands for an image in claims. */
struct msy_tip msy_site_image_tip(const uint8_t *id);
/* Renews and withdraws this node's claims, and stops the transfers that a local peer has won. */
void msy_site_due(struct msy_mesh *mesh, struct msy_mesh_space *space);

meshsync_status msy_site_on_claim(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);
meshsync_status msy_site_on_uplink(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);

#endif
