/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers LINKS with the cheapest path of cached patches, with a patch that it builds, or with a
 * path from another peer, whose patches this node then forwards.
 *
 * A hub asks with one hop less, and a job shares only an inquiry with exactly those hops. No cycle
 * of nodes can therefore wait for itself.
 */
#include "transfer/patches.h"

enum {
    LINKS_VERSIONS_MAX = 256,  /* That the search for a path visits. */
    LINKS_INQUIRIES_MAX = 256, /* On behalf of peers. */
    LINKS_STEP_JOBS = 64,
    /* One patch is usually smaller than a path of several. Building it is worth the time only if
     * the path has more than this share of the target's size. */
    LINKS_CHEAP_ONE_IN = 16,
    LINKS_MOVING_US = 500000,
    LINKS_FUTILE_US = 600 * XFER_SECOND_US /* A patch that saves nothing is not built again. */
};

/* Answers. */

static void links_answer(struct xfer_job *job, const struct xfer_path *path)
{
    struct xfer_peer *peer = job->peer;
    struct msy_buf *roots = &peer->space->transfer->spans;
    msy_buf_reset(roots);
    const size_t start = msy_buf_begin(roots);
    for (uint32_t i = 0; i < path->count; i++) {
        msy_root_encode(&path->links[i].patch, roots);
        msy_root_encode(&path->links[i].target, roots);
    }
    /* Paths take no credit, so a peer that does not read them must not get more. */
    if (msy_buf_end(roots, start) != MESHSYNC_OK ||
        peer->queued_bytes >= MSY_CONTENT_QUEUE_BYTES_MAX / 2) {
        msy_xfer_job_end(job, MSY_HAVE_NOTHING);
        return;
    }
    const struct msy_have_record have = {.number = job->get.number,
                                         .state = MSY_HAVE_PATH,
                                         .value = (uint8_t)path->count,
                                         .path = msy_buf_bytes(roots)};
    msy_have_record_encode(&have, msy_xfer_record(peer, MSY_CONTENT_HAVE));
    msy_xfer_job_free(job);
}

/* ALL tells the peer that asking again would not help. */
static void links_refuse(struct xfer_job *job)
{
    struct msy_cstore_info info;
    const bool is_complete =
        msy_xfer_is_used(job->peer->space, &job->get.root, &info) && info.is_complete;
    msy_xfer_job_end(job, is_complete ? MSY_HAVE_ALL : MSY_HAVE_NOTHING);
}

static void links_report_progress(const struct xfer_queue *jobs, uint64_t moved_us)
{
    XFER_EACH (xfer_job, job, jobs, in_peer) {
        if (moved_us > job->peer->served_us + LINKS_MOVING_US) {
            job->peer->served_us = moved_us;
            msy_xfer_have(job->peer, 0, MSY_HAVE_MOVING, 0);
        }
    }
}

/* The cheapest path, by Dijkstra's algorithm from the target backwards. */

struct links_version {
    struct msy_cstore_link link; /* From this version, which is its base, towards the target. */
    uint64_t bytes;
    uint32_t next, depth;
    bool is_done;
};

static void links_relax(struct msy_buf *found, const struct links_version *version)
{
    struct links_version *versions = (void *)found->data;
    const size_t count = found->len / sizeof *versions;
    for (size_t i = 0; i < count; i++) {
        if (msy_root_same(&versions[i].link.base, &version->link.base)) {
            versions[i] = version->bytes < versions[i].bytes ? *version : versions[i];
            return;
        }
    }
    if (count < LINKS_VERSIONS_MAX) {
        (void)msy_buf_append(found, version, sizeof *version); /* Omitting one loses a path. */
    }
}

static void links_expand(struct xfer_space *space, struct msy_buf *found, uint32_t index)
{
    const struct links_version from = ((const struct links_version *)(void *)found->data)[index];
    struct links_version version = {.next = index, .depth = from.depth + 1};
    for (uint32_t i = 0;
         i < LINKS_VERSIONS_MAX && from.depth < MSY_CONTENT_PATH_MAX &&
         msy_cstore_link_next(space->store, &from.link.base, &version.link) == MESHSYNC_OK;
         i++) {
        struct msy_cstore_info info;
        version.bytes = from.bytes + version.link.patch.size;
        if (version.link.is_verified && msy_xfer_is_used(space, &version.link.base, &info) &&
            msy_cstore_info(space->store, &version.link.patch, &info) == MESHSYNC_OK &&
            info.is_local) {
            links_relax(found, &version);
        }
    }
}

/* Returns the size of the path, or UINT64_MAX if none is smaller than the target. */
static uint64_t links_find_path(struct xfer_space *space, const struct msy_get_record *get,
                                struct xfer_path *path)
{
    struct msy_buf *found = &space->transfer->matches;
    msy_buf_reset(found);
    links_relax(found, &(struct links_version){.link.base = get->root});
    path->count = 0;
    for (;;) {
        struct links_version *versions = (void *)found->data;
        struct links_version *best = NULL;
        for (size_t i = 0; i < found->len / sizeof *versions; i++) {
            if (!versions[i].is_done && (best == NULL || versions[i].bytes < best->bytes)) {
                best = &versions[i];
            }
        }
        if (best == NULL || best->bytes >= get->root.size) {
            return UINT64_MAX;
        }
        if (msy_root_same(&best->link.base, &get->base)) {
            for (const struct links_version *at = best; at->depth > 0; at = &versions[at->next]) {
                path->links[path->count++] = at->link;
            }
            return best->bytes;
        }
        best->is_done = true;
        links_expand(space, found, (uint32_t)(best - versions));
    }
}

/* Building. */

static struct xfer_failure *links_failure(struct xfer_space *space,
                                          const struct msy_get_record *get, uint64_t *key)
{
    const uint64_t salt = space->transfer->salt;
    *key =
        ((msy_get_be64(get->root.id) + space->number) * salt + msy_get_be64(get->base.id)) * salt;
    return &space->transfer->failures[(*key >> 48) % XFER_BUCKETS];
}

static bool links_can_build(struct xfer_space *space, const struct xfer_job *job)
{
    struct msy_cstore_info info;
    uint64_t key = 0;
    const struct xfer_failure *failure = links_failure(space, &job->get, &key);
    return !job->has_built && xfer_can_patch(space->transfer, &job->get.root) &&
           (failure->key != key || failure->until_us <= space->transfer->now_us) &&
           msy_xfer_is_used(space, &job->get.root, &info) && info.is_local &&
           msy_xfer_is_used(space, &job->get.base, &info) && info.is_local;
}

static void links_end_build(struct xfer_space *space, struct xfer_builder *builder,
                            meshsync_status status)
{
    if (status == MESHSYNC_E_UNSUPPORTED) {
        uint64_t key = 0;
        struct xfer_failure *failure = links_failure(space, &builder->get, &key);
        *failure = (struct xfer_failure){key, space->transfer->now_us + LINKS_FUTILE_US};
    }
    XFER_EACH (xfer_job, job, &builder->jobs, in_peer) {
        if (xfer_asks_same(&job->get, &builder->get)) {
            job->has_built = true;
            msy_xfer_append(&space->asked_links, &job->in_peer, job);
        }
    }
    msy_cstore_link_job_free(builder->work);
    builder->work = NULL;
}

/* A build continues while any job waits for it. */
static void links_build(struct xfer_space *space, struct xfer_builder *builder)
{
    const struct xfer_job *job = msy_xfer_first(&builder->jobs);
    while (builder->work != NULL && job != NULL && !xfer_asks_same(&job->get, &builder->get)) {
        job = msy_xfer_next(&job->in_peer);
    }
    if (job == NULL && builder->work == NULL) {
        return;
    }
    meshsync_status status = MESHSYNC_E_CANCELLED;
    if (builder->work == NULL) {
        builder->get = job->get;
        status = msy_cstore_link_build_new(space->store, &job->get.root, &job->get.base, 1,
                                           &builder->work);
    } else if (job != NULL) {
        status = msy_cstore_link_step(builder->work, NULL);
        links_report_progress(&builder->jobs, space->transfer->now_us);
    }
    if (status != MESHSYNC_OK) {
        links_end_build(space, builder, status);
    }
    space->transfer->due_us = space->transfer->now_us;
}

/* Asking on behalf of peers. */

static bool links_may_forward(struct xfer_space *space, const struct msy_content_root *target)
{
    const struct msy_transfer_port *port = &space->transfer->port;
    return space->transfer->budget_bytes > 0 &&
           port->policy(port->user, space->number, target, MSY_TRANSFER_MAY_FORWARD);
}

static bool links_ask_others(struct xfer_space *space, struct xfer_job *job)
{
    if (job->get.hops == 0 || space->peers.count < 2 || !links_may_forward(space, &job->get.root)) {
        return false;
    }
    struct xfer_inquiry *inquiry = msy_xfer_first(&space->inquiries);
    while (inquiry != NULL &&
           (inquiry->get.hops + 1 != job->get.hops || !xfer_asks_same(&inquiry->get, &job->get) ||
            inquiry->jobs.count == 0)) {
        inquiry = msy_xfer_next(&inquiry->in_space);
    }
    if (inquiry == NULL) {
        inquiry = space->inquiries.count < LINKS_INQUIRIES_MAX
                      ? msy_new(space->alloc, sizeof *inquiry)
                      : NULL;
        if (inquiry == NULL) {
            return false;
        }
        *inquiry = (struct xfer_inquiry){.space = space, .get = job->get};
        inquiry->get.hops--;
        msy_xfer_append(&space->inquiries, &inquiry->in_space, inquiry);
    }
    msy_xfer_append(&inquiry->jobs, &job->in_peer, job);
    return true;
}

bool msy_xfer_path_pass_on(struct xfer_inquiry *inquiry, const struct xfer_path *path)
{
    struct xfer_space *space = inquiry->space;
    for (uint32_t i = 0; i < path->count; i++) {
        const struct msy_cstore_link *link = &path->links[i];
        if (link->patch.size >= inquiry->get.root.size ||
            !msy_xfer_may_reveal(space, &link->target, &link->base) ||
            !links_may_forward(space, &link->target)) {
            return false;
        }
    }
    if (!msy_xfer_path_expect(space, path)) {
        return false;
    }
    XFER_EACH (xfer_job, job, &inquiry->jobs, in_peer) {
        links_answer(job, path);
    }
    return true;
}

static void links_end_inquiry(struct xfer_inquiry *inquiry)
{
    XFER_EACH (xfer_job, job, &inquiry->jobs, in_peer) {
        links_refuse(job);
    }
    msy_xfer_inquiry_cancel(inquiry);
    msy_xfer_unlink(&inquiry->in_space);
    msy_free(inquiry->space->alloc, inquiry, sizeof *inquiry);
}

/* Steps. */

static void links_serve_job(struct xfer_space *space, struct xfer_job *job)
{
    const struct msy_get_record *get = &job->get;
    struct xfer_path *path = &space->transfer->path;
    if (msy_root_same(&get->root, &get->base) ||
        !msy_xfer_may_reveal(space, &get->root, &get->base)) {
        links_refuse(job);
        return;
    }
    const uint64_t bytes = links_find_path(space, get, path);
    if (path->count != 1 && bytes > get->root.size / LINKS_CHEAP_ONE_IN &&
        links_can_build(space, job)) {
        msy_xfer_append(&space->builders[xfer_size_class(&get->root)].jobs, &job->in_peer, job);
    } else if (path->count > 0) {
        links_answer(job, path);
    } else if (job->has_built || !links_ask_others(space, job)) {
        links_refuse(job);
    }
}

void msy_xfer_serve_links(struct xfer_space *space)
{
    for (uint32_t i = 0; i < LINKS_STEP_JOBS && space->asked_links.count > 0; i++) {
        links_serve_job(space, msy_xfer_first(&space->asked_links));
    }
    for (unsigned i = 0; i < XFER_SIZE_CLASSES; i++) {
        links_build(space, &space->builders[i]);
    }
    XFER_EACH (xfer_inquiry, inquiry, &space->inquiries, in_space) {
        if (inquiry->jobs.count > 0 && msy_xfer_inquiry_step(inquiry)) {
            links_report_progress(&inquiry->jobs, inquiry->moved_us);
        } else {
            links_end_inquiry(inquiry);
        }
    }
    if (space->asked_links.count > 0) {
        space->transfer->due_us = space->transfer->now_us;
    }
}

void msy_xfer_serve_links_stop(struct xfer_space *space)
{
    XFER_EACH (xfer_inquiry, inquiry, &space->inquiries, in_space) {
        links_end_inquiry(inquiry);
    }
    for (unsigned i = 0; i < XFER_SIZE_CLASSES; i++) {
        msy_cstore_link_job_free(space->builders[i].work);
    }
}
