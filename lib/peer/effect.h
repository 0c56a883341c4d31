/* SPDX-License-Identifier: Apache-2.0 */
/* The list of effects, and the memory that their bytes are in. */
#ifndef MSY_PEER_EFFECT_H
#define MSY_PEER_EFFECT_H

#include "peer/events.h"

void msy_mesh_effects_init(struct msy_mesh_effects *effects, struct msy_alloc *alloc);
/* Takes back what the effects own and empties the list; some memory is kept for the next steps. */
void msy_mesh_effects_reset(struct msy_mesh_effects *effects);
void msy_mesh_effects_fini(struct msy_mesh_effects *effects);
/* A new effect of this step, zeroed but for its type; NULL when memory ran out (noted). */
struct msy_mesh_effect *msy_effect_add(struct msy_mesh *mesh, enum msy_mesh_effect_type type);
/* Room for n bytes that the effects own; NULL when memory ran out (noted). */
uint8_t *msy_effect_room(struct msy_mesh *mesh, size_t n);
/* A copy owned by the effects, or NULL. */
const char *msy_effect_text(struct msy_mesh *mesh, const char *text);
void msy_effect_alarm(struct msy_mesh *mesh, uint32_t space, const char *words);

#endif
