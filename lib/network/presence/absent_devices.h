/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how much effort the learned addresses of absent devices deserve. Seeds are exempt. */
#ifndef MSY_PRESENCE_ABSENT_DEVICES_H
#define MSY_PRESENCE_ABSENT_DEVICES_H

#include "presence/state.h"

/* Sets the time of contact of an address that was saved before a restart. */
void msy_absent_restore(struct msy_mesh *mesh, struct msy_mesh_address *address);
/* Returns the pause between dials of a silent device, or 0 if the device is not silent. */
uint64_t msy_absent_rest_ms(const struct msy_mesh *mesh, const struct msy_mesh_address *address);
/* True if the device has left all spaces that it shared with this node. False after an error. */
bool msy_absent_has_departed(struct msy_mesh *mesh, const struct msy_mesh_address *address);

#endif
