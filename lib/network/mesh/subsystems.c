/* SPDX-License-Identifier: Apache-2.0 */
/* The list of subsystems of the mesh state machine, and the dispatch of events, messages and timers
 * to them. */
#include "mesh/subsystems.h"

#include "presence/presence.h"
#include "sync/sync.h"

/* The subsystems, in the order in which each step runs them. They are opened in reverse order,
 * because a subsystem may depend on later ones. */
static const struct msy_subsystem *const subsystems[] = {
    &msy_mesh_subsystem,
    &msy_sync_subsystem,
    &msy_presence_subsystem,
};

enum { SUBSYSTEMS_COUNT = sizeof subsystems / sizeof *subsystems };

meshsync_status msy_subsystems_open(struct msy_mesh *mesh, const struct msy_mesh_options *options)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = SUBSYSTEMS_COUNT; i > 0 && status == MESHSYNC_OK; i--) {
        status = subsystems[i - 1]->open(mesh, options);
    }
    return status;
}

void msy_subsystems_end(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < SUBSYSTEMS_COUNT; i++) {
        subsystems[i]->end(mesh);
    }
}

msy_on_event msy_subsystems_event(enum msy_mesh_event_type type)
{
    msy_on_event found = NULL;
    for (uint32_t i = 0; i < SUBSYSTEMS_COUNT && found == NULL && (uint32_t)type < MSY_EVENT_TYPES;
         i++) {
        found = subsystems[i]->event[type];
    }
    return found;
}

msy_on_message msy_subsystems_message(uint8_t type)
{
    msy_on_message found = NULL;
    for (uint32_t i = 0; i < SUBSYSTEMS_COUNT && found == NULL && type < MSY_MESSAGE_TYPES; i++) {
        found = subsystems[i]->message[type];
    }
    return found;
}

void msy_subsystems_due(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < SUBSYSTEMS_COUNT; i++) {
        subsystems[i]->due(mesh);
    }
}

uint64_t msy_subsystems_next_ms(const struct msy_mesh *mesh)
{
    uint64_t next_ms = MSY_NEVER;
    for (uint32_t i = 0; i < SUBSYSTEMS_COUNT; i++) {
        next_ms = msy_min_u64(next_ms, subsystems[i]->next_ms(mesh));
    }
    return next_ms;
}
