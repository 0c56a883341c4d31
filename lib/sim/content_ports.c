/* SPDX-License-Identifier: Apache-2.0 */
/* The disks of a simulated node for contents, and the queue between its mesh and its content
 * worker. A node without contents schedules no event. */
#include "content_store/content_store.h"
#include "sim/cluster.h"

enum { CONTENT_STEP_US_MAX = 200 };

void msy_sim_disks_free(struct msy_sim_disks *disks)
{
    while (disks->count > 0) {
        msy_cstore_disk_free(disks->items[--disks->count]);
    }
}

meshsync_status msy_sim_disks_copy(struct msy_sim_disks *to, const struct msy_sim_disks *from,
                                   bool with_files)
{
    meshsync_status status = MESHSYNC_OK;
    msy_sim_disks_free(to);
    memcpy(to->spaces, from->spaces, sizeof to->spaces);
    while (to->count < from->count &&
           (status = msy_cstore_disk_clone(from->items[to->count], with_files,
                                           &to->items[to->count])) == MESHSYNC_OK) {
        to->count += 1;
    }
    return status;
}

void msy_sim_disks_freeze(const struct msy_sim_disks *disks, bool is_frozen)
{
    for (uint32_t i = 0; i < disks->count; i++) {
        msy_cstore_disk_freeze(disks->items[i], is_frozen);
    }
}

struct msy_cstore_disk *msy_sim_content_disk(void *user, const uint8_t *space_id, bool create)
{
    struct msy_sim_node *node = user;
    struct msy_sim_disks *disks = &node->content.disks;
    for (uint32_t i = 0; i < disks->count; i++) {
        if (memcmp(disks->spaces[i], space_id, MESHSYNC_SPACE_ID_BYTES) == 0) {
            return disks->items[i];
        }
    }
    if (!create || disks->count == MESHSYNC_SIM_SPACES_MAX ||
        msy_cstore_disk_new(&node->sim->alloc, &disks->items[disks->count]) != MESHSYNC_OK) {
        return NULL;
    }
    memcpy(disks->spaces[disks->count], space_id, MESHSYNC_SPACE_ID_BYTES);
    return disks->items[disks->count++];
}

void msy_sim_content_wake_at(struct msy_sim_node *node, uint64_t at_ms)
{
    struct meshsync_sim *sim = node->sim;
    struct msy_sim_event event = {
        .type = MSY_SIM_CONTENT, .node = node->index, .incarnation = node->incarnation};
    if (node->up && at_ms < node->content.due_ms && at_ms < UINT64_MAX / 2000) {
        node->content.is_active = true;
        node->content.due_ms = at_ms;
        event.token = ++node->content.token;
        msy_sim_schedule(sim, &event,
                         (at_ms * 1000 > sim->now_us ? at_ms * 1000 - sim->now_us : 0) +
                             msy_sim_between(sim, 1, CONTENT_STEP_US_MAX));
    }
}

void msy_sim_content_wake(void *user)
{
    msy_sim_content_wake_at(user, 0);
}

meshsync_status msy_sim_content_post(void *user, const struct msy_content_link *link)
{
    struct msy_sim_node *node = user;
    struct msy_buf *queue = &node->content.queue;
    if (link->type == MSY_CONTENT_BUDGET) {
        node->content.budget = *link;
        if (!node->content.is_active) {
            return MESHSYNC_OK;
        }
    }
    const size_t start = msy_buf_begin(queue);
    (void)msy_buf_append(queue, link, sizeof *link);
    (void)msy_buf_append(queue, link->bytes.data, link->bytes.len);
    const meshsync_status status = msy_buf_end(queue, start);
    if (status != MESHSYNC_OK) {
        msy_sim_fail(node->sim, status, "queueing a message for contents");
    }
    msy_sim_content_wake(node);
    return status;
}

void msy_sim_content_start(struct msy_sim_node *node)
{
    static const struct msy_content_link reset = {.type = MSY_CONTENT_RESET};
    struct msy_sim_content *content = &node->content;
    msy_buf_reset(&content->queue);
    content->due_ms = UINT64_MAX;
    content->budget = reset;
    content->was_closed = false;
    if (content->is_active || content->disks.count > 0) {
        (void)msy_sim_content_post(node, &reset); /* A failure ends the simulation. */
    }
}
