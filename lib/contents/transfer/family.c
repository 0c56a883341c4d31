/* SPDX-License-Identifier: Apache-2.0 */
/* Lets contents with similar names take turns, so that each can be the base of the next. */
#include "transfer/machine.h"

enum {
    /* After this many turns, one more member may run at a time. The round trips of a long series
     * thus grow only with the logarithm of its length. */
    FAMILY_WIDEN_TURNS = 8,
    FAMILY_PATIENCE_US = 10 * XFER_SECOND_US /* A member that stores nothing then loses its turn. */
};

static void family_join(struct xfer_fetch *fetch, unsigned lane)
{
    struct xfer_space *space = fetch->space;
    const struct msy_transfer_port *port = &space->transfer->port;
    struct xfer_family *unused = NULL;
    const uint32_t id = port->family(port->user, space->number, &fetch->root);
    for (size_t i = 0; id != 0 && i < XFER_FAMILIES && fetch->family == NULL; i++) {
        struct xfer_family *family = &space->families[i];
        if (family->members == 0) {
            unused = family;
        } else if (family->id == id && family->lane == lane) {
            family->members++;
            fetch->family = family;
        }
    }
    if (fetch->family == NULL && unused != NULL) {
        *unused = (struct xfer_family){.id = id, .lane = lane, .members = 1};
        fetch->family = unused;
    }
}

bool msy_xfer_family_admit(struct xfer_fetch *fetch, unsigned lane)
{
    if (fetch->family != NULL && fetch->family->lane != lane) {
        msy_xfer_family_leave(fetch);
    }
    if (fetch->family == NULL && lane / 2 != MSY_TRANSFER_WAITED) {
        family_join(fetch, lane);
    }
    struct xfer_family *family = fetch->family;
    if (family == NULL) {
        return true;
    }
    if (!fetch->has_base && !family->is_unrelated &&
        family->running > family->turns / FAMILY_WIDEN_TURNS) {
        return false;
    }
    family->running++;
    fetch->has_turn = true;
    fetch->is_successor = family->has_complete;
    fetch->turn_us = fetch->space->transfer->now_us;
    return true;
}

void msy_xfer_family_review(struct xfer_fetch *fetch)
{
    struct xfer_space *space = fetch->space;
    struct xfer_family *family = fetch->family;
    if (!fetch->has_turn) {
        return;
    }
    if (fetch->turn_bytes != fetch->stored_bytes) {
        fetch->turn_bytes = fetch->stored_bytes;
        fetch->turn_us = space->transfer->now_us;
    }
    if (fetch->is_complete) {
        family->has_complete = true;
        family->is_unrelated =
            fetch->is_successor && fetch->received_bytes > 0 &&
            (!fetch->was_helped || fetch->received_bytes > fetch->root.size / 10 * 9);
        if (family->members > family->running) { /* The owner learns of a base after the sync. */
            space->sync_us = space->transfer->now_us;
        }
    } else if (space->transfer->now_us - fetch->turn_us > FAMILY_PATIENCE_US) {
        msy_xfer_family_leave(fetch);
    }
}

void msy_xfer_family_leave(struct xfer_fetch *fetch)
{
    struct xfer_family *family = fetch->family;
    if (family == NULL) {
        return;
    }
    family->members--;
    if (fetch->has_turn) {
        family->running--;
        family->turns++;
        fetch->space->has_free_turn[family->lane] = true;
        fetch->space->transfer->due_us = fetch->space->transfer->now_us;
    }
    fetch->family = NULL;
    fetch->has_turn = false;
}
