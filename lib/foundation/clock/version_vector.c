/* SPDX-License-Identifier: Apache-2.0 */
/* Implements version vectors as arrays sorted by actor. */
#include "clock/version_vector.h"

#include <string.h>

#include "base/dynamic_array.h"

void msy_vector_init(struct msy_vector *vector, struct msy_alloc *alloc)
{
    memset(vector, 0, sizeof *vector);
    vector->alloc = alloc;
}

void msy_vector_fini(struct msy_vector *vector)
{
    msy_free(vector->alloc, vector->tips, vector->cap * sizeof *vector->tips);
    vector->tips = NULL;
    vector->count = 0;
    vector->cap = 0;
}

void msy_vector_reset(struct msy_vector *vector)
{
    vector->count = 0;
}

static int vector_order(const void *tip, const void *actor)
{
    const struct msy_actor *a = &((const struct msy_tip *)tip)->actor, *b = actor;
    /* Ids are hashes, so the first byte usually decides. */
    return a->id[0] != b->id[0] ? a->id[0] - b->id[0] : msy_actor_compare(a, b);
}

static bool vector_find(const struct msy_vector *vector, const struct msy_actor *actor,
                        uint32_t *at)
{
    if (vector->count > 0 && vector_order(&vector->tips[vector->count - 1], actor) < 0) {
        *at = vector->count; /* Vectors are mostly built in ascending order. */
        return false;
    }
    return msy_array_find(vector->tips, vector->count, sizeof *vector->tips, actor, vector_order,
                          at);
}

const struct msy_tip *msy_vector_get(const struct msy_vector *vector, const struct msy_actor *actor)
{
    uint32_t at = 0;
    return vector_find(vector, actor, &at) ? &vector->tips[at] : NULL;
}

static meshsync_status vector_grow(struct msy_vector *vector, uint32_t count)
{
    if (!msy_array_grow(vector->alloc, &vector->tips, &vector->cap, count, sizeof *vector->tips)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_vector_raise(struct msy_vector *vector, const struct msy_tip *tip)
{
    uint32_t at = 0;
    if (vector_find(vector, &tip->actor, &at)) {
        if (tip->seq > vector->tips[at].seq) {
            vector->tips[at] = *tip;
        }
        return MESHSYNC_OK;
    }
    meshsync_status status = vector_grow(vector, vector->count + 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_array_open_gap(vector->tips, vector->count, at, sizeof *vector->tips);
    vector->tips[at] = *tip;
    vector->count += 1;
    return MESHSYNC_OK;
}

void msy_vector_drop(struct msy_vector *vector, const struct msy_actor *actor)
{
    uint32_t at = 0;
    if (vector_find(vector, actor, &at)) {
        msy_array_close_gap(vector->tips, vector->count, at, sizeof *vector->tips);
        vector->count -= 1;
    }
}

meshsync_status msy_vector_copy(struct msy_vector *to, const struct msy_vector *from)
{
    meshsync_status status = vector_grow(to, from->count);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (from->count > 0) {
        memcpy(to->tips, from->tips, from->count * sizeof *to->tips);
    }
    to->count = from->count;
    return MESHSYNC_OK;
}
