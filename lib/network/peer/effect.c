/* SPDX-License-Identifier: Apache-2.0 */
/* The effect list of the mesh state machine. The bytes and strings of effects are allocated from
 * blocks that are reused between steps. */
#include "peer/effect.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/machine.h"
#include "peer/space_table.h"
#include "peer/timers.h"

enum { EFFECT_BLOCK_BYTES = 64 << 10, EFFECT_KEPT_BYTES_MAX = 1 << 20 };

struct msy_mesh_block {
    struct msy_mesh_block *next;
    size_t cap;
    size_t used;
};

static uint8_t *block_data(struct msy_mesh_block *block)
{
    return (uint8_t *)(block + 1);
}

void msy_mesh_effects_init(struct msy_mesh_effects *effects, struct msy_alloc *alloc)
{
    memset(effects, 0, sizeof *effects);
    effects->alloc = alloc;
}

static void effects_free_buffers(struct msy_mesh_effects *effects)
{
    for (uint32_t i = 0; i < effects->count; i++) {
        msy_buf_fini(&effects->items[i].buffer);
    }
}

void msy_mesh_effects_reset(struct msy_mesh_effects *effects)
{
    effects_free_buffers(effects);
    size_t kept_bytes = 0;
    struct msy_mesh_block **at = &effects->blocks;
    while (*at != NULL) {
        struct msy_mesh_block *block = *at;
        kept_bytes += block->cap;
        if (kept_bytes > EFFECT_KEPT_BYTES_MAX) {
            *at = block->next;
            kept_bytes -= block->cap;
            msy_free(effects->alloc, block, sizeof *block + block->cap);
            continue;
        }
        block->used = 0;
        at = &block->next;
    }
    effects->count = 0;
}

void msy_mesh_effects_fini(struct msy_mesh_effects *effects)
{
    effects_free_buffers(effects);
    while (effects->blocks != NULL) {
        struct msy_mesh_block *block = effects->blocks;
        effects->blocks = block->next;
        msy_free(effects->alloc, block, sizeof *block + block->cap);
    }
    msy_free(effects->alloc, effects->items, effects->cap * sizeof *effects->items);
    effects->items = NULL;
    effects->count = 0;
    effects->cap = 0;
}

struct msy_mesh_effect *msy_effect_add(struct msy_mesh *mesh, enum msy_mesh_effect_type type)
{
    struct msy_mesh_effects *effects = mesh->effects;
    if (!msy_array_grow(effects->alloc, &effects->items, &effects->cap, effects->count + 1,
                        sizeof *effects->items)) {
        msy_mesh_fail(mesh, MESHSYNC_E_NO_MEMORY);
        return NULL;
    }
    struct msy_mesh_effect *effect = &effects->items[effects->count];
    effects->count += 1;
    memset(effect, 0, sizeof *effect);
    effect->type = type;
    return effect;
}

uint8_t *msy_effect_alloc(struct msy_mesh *mesh, size_t n)
{
    struct msy_mesh_effects *effects = mesh->effects;
    struct msy_mesh_block *block = effects->blocks;
    while (block != NULL && block->cap - block->used < n) {
        block = block->next;
    }
    if (block == NULL) {
        size_t cap = n > EFFECT_BLOCK_BYTES ? n : EFFECT_BLOCK_BYTES;
        block = msy_resize(effects->alloc, NULL, 0, sizeof *block + cap);
        if (block == NULL) {
            msy_mesh_fail(mesh, MESHSYNC_E_NO_MEMORY);
            return NULL;
        }
        block->cap = cap;
        block->used = 0;
        block->next = effects->blocks;
        effects->blocks = block;
    }
    uint8_t *bytes = block_data(block) + block->used;
    block->used += n;
    return bytes;
}

const char *msy_effect_text(struct msy_mesh *mesh, const char *text)
{
    size_t n = strlen(text) + 1;
    char *copy = (char *)msy_effect_alloc(mesh, n);
    if (copy != NULL) {
        memcpy(copy, text, n);
    }
    return copy;
}

void msy_effect_alarm(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space,
                      const char *message)
{
    struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_ALARM);
    msy_mesh_log(mesh, MSY_LOG_ERROR, link, space, "%s", message);
    if (effect != NULL) {
        effect->space = space;
        effect->text = msy_effect_text(mesh, message);
    }
}

void msy_mesh_log(struct msy_mesh *mesh, int32_t level, const struct msy_mesh_link *link,
                  uint32_t space, const char *format, ...)
{
    if (!msy_log_enabled(mesh->log, level)) {
        return;
    }
    const struct msy_mesh_space *found = msy_space_find(mesh, space);
    struct msy_log_ids ids = {.space = found != NULL ? found->id : NULL};
    if (link != NULL && link->state == MSY_LINK_LIVE) { /* The peer has proved its identity. */
        ids.peer = link->device;
        ids.session = link->hash;
    }
    va_list args;
    va_start(args, format);
    msy_log_list(mesh->log, level, "mesh", &ids, format, args);
    va_end(args);
}
