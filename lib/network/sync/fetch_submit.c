/* SPDX-License-Identifier: Apache-2.0 */
/* Emits SUBMIT effects, and keeps the table of batches that the replica has not yet answered. */
#include "sync/fetch_submit.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/peer.h"

bool msy_submit_is_full(const struct msy_mesh *mesh)
{
    return mesh->fetch->submits_count >= MSY_SUBMITS_MAX ||
           mesh->now_ms < mesh->fetch->full_until_ms;
}

static const char *const loads[] = {"changes", "certificates", "batches of rows"};

meshsync_status msy_submit_load(struct msy_mesh *mesh, uint32_t link, struct msy_mesh_space *space,
                                const struct msy_submit *about, meshsync_bytes list)
{
    if (!msy_array_grow(mesh->alloc, &mesh->fetch->submits, &mesh->fetch->submits_cap,
                        mesh->fetch->submits_count + 1, sizeof *mesh->fetch->submits)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    uint8_t *copy = msy_effect_alloc(mesh, list.len);
    struct msy_mesh_effect *effect = copy != NULL ? msy_effect_add(mesh, MSY_MESH_SUBMIT) : NULL;
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(copy, list.data, list.len);
    mesh->fetch->submit_next += 1;
    effect->link = link;
    effect->space = space->number;
    effect->id = mesh->fetch->submit_next;
    effect->early = about->early;
    effect->load = about->load;
    effect->bytes = (meshsync_bytes){copy, list.len};
    struct msy_submit *submit = &mesh->fetch->submits[mesh->fetch->submits_count];
    mesh->fetch->submits_count += 1;
    *submit = *about;
    submit->id = mesh->fetch->submit_next;
    submit->link = link;
    submit->space = space->number;
    msy_mesh_log(mesh, MSY_LOG_DEBUG, msy_mesh_link_find(mesh, link), space->number,
                 "link %u: %u %s %s in space %u", link, about->count, loads[about->load],
                 submit->stream ? "fetched" : "pushed", space->number);
    space->fetch->in_flight_count += 1;
    return MESHSYNC_OK;
}

meshsync_status msy_submit_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                               struct msy_channel *channel, struct msy_mesh_space *space,
                               const struct msy_submit *submit, meshsync_bytes list)
{
    struct msy_submit about = *submit;
    about.bytes = list.len;
    meshsync_status status = msy_submit_load(mesh, link->number, space, &about, list);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (submit->stream) {
        channel->fetch->in_flight += 1;
    } else {
        link->fetch->push_in_flight_bytes += list.len;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_submit_late(struct msy_mesh *mesh, uint32_t link, struct msy_mesh_space *space,
                                meshsync_bytes list)
{
    const struct msy_submit part = {.bytes = 0}; /* The credit was already returned. */
    return msy_submit_load(mesh, link, space, &part, list);
}

static int submit_order(const void *item, const void *key)
{
    const struct msy_submit *submit = item;
    const uint64_t *id = key;
    return submit->id < *id ? -1 : submit->id > *id;
}

bool msy_submit_take(struct msy_mesh *mesh, uint64_t id, struct msy_submit *out)
{
    struct msy_fetch *fetch = mesh->fetch;
    uint32_t at = 0;
    if (!msy_array_find(fetch->submits, fetch->submits_count, sizeof *fetch->submits, &id,
                        submit_order, &at)) {
        return false;
    }
    *out = fetch->submits[at];
    msy_array_close_gap(fetch->submits, fetch->submits_count, at, sizeof *fetch->submits);
    fetch->submits_count -= 1;
    return true;
}

bool msy_submit_is_idle(const struct msy_channel *channel)
{
    return channel->fetch->in_flight == 0;
}
