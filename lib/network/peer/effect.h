/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the list of effects that a step of the mesh state machine returns to its host. */
#ifndef MSY_PEER_EFFECT_H
#define MSY_PEER_EFFECT_H

#include "peer/events.h"

struct msy_mesh_link;

void msy_mesh_effects_init(struct msy_mesh_effects *effects, struct msy_alloc *alloc);
/* Empties the list and invalidates the bytes and strings of its effects. Some memory is kept for
 * reuse. */
void msy_mesh_effects_reset(struct msy_mesh_effects *effects);
void msy_mesh_effects_fini(struct msy_mesh_effects *effects);
/* Appends a zeroed effect of the given type. If out of memory, fails the step and returns NULL. */
struct msy_mesh_effect *msy_effect_add(struct msy_mesh *mesh, enum msy_mesh_effect_type type);
/* Allocates n bytes that the effect list owns. If out of memory, fails the step and returns
 * NULL. */
uint8_t *msy_effect_alloc(struct msy_mesh *mesh, size_t n);
/* Returns a copy of text that the effect list owns, or NULL if out of memory. */
const char *msy_effect_text(struct msy_mesh *mesh, const char *text);
void msy_effect_alarm(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space,
                      const char *message);

/* Logs with the ids of the link, which may be NULL, and of the space, which may be 0. */
void msy_mesh_log(struct msy_mesh *mesh, int32_t level, const struct msy_mesh_link *link,
                  uint32_t space, const char *format, ...) __attribute__((format(printf, 5, 6)));

#endif
