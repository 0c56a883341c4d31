/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, starts and closes a node's network. net.h describes the three ways to run its event
 * loop. */
#include "base/error.h"
#include "net/lan_multicast.h"
#include "net/link_socket.h"
#include "net/network.h"
#include "system/pulse.h"
#include "system/thread.h"

/* Number of slots in the cache of verified membership proofs. Each slot takes 32 bytes. The number
 * must be a power of two. */
#define MSY_SIG_CACHE_SLOTS 4096u

/* ---- Dedicated thread ---- */

static void *net_main(void *user)
{
    struct msy_network *net = (struct msy_network *)user;
    atomic_store(&net->self, pthread_self());
    msy_pulse("network"); /* A thread is watched only from its first heartbeat on. */
    (void)uv_run(net->loop, UV_RUN_DEFAULT); /* Returns after the last handle is closed. */
    (void)uv_loop_close(net->loop);
    net->port.ended(net->port.node);
    return NULL;
}

static void net_on_async(uv_async_t *async)
{
    msy_network_due((struct msy_network *)async->data);
}

/* Runs after each poll, once all callbacks have flagged their work. */
static void net_on_check(uv_check_t *check)
{
    struct msy_network *net = (struct msy_network *)check->data;
    if (net->due) {
        msy_network_settle(net);
    }
}

/* ---- Starting ---- */

static meshsync_status net_start_loop(struct msy_network *net, enum msy_net_mode mode,
                                      struct uv_loop_s *loop, meshsync_error *error)
{
    int result = 0;
    net->loop = loop;
    if (mode != MSY_NET_LOOP) {
        net->loop = &net->own_loop;
        result = uv_loop_init(net->loop);
        if (result != 0) {
            return msy_fail(error, MESHSYNC_E_RESOURCE, "loop: %s", uv_strerror(result));
        }
    }
    result = uv_async_init(net->loop, &net->async, net_on_async);
    if (result != 0) {
        if (mode != MSY_NET_LOOP) {
            (void)uv_loop_close(net->loop);
        }
        return msy_fail(error, MESHSYNC_E_RESOURCE, "loop: %s", uv_strerror(result));
    }
    (void)uv_timer_init(net->loop, &net->timer); /* These three calls never fail. */
    (void)uv_check_init(net->loop, &net->check);
    (void)uv_check_start(&net->check, net_on_check);
    net->async.data = net;
    net->timer.data = net;
    net->check.data = net;
    net->handles = 3;
    return MESHSYNC_OK;
}

static void net_nothing_closed(uv_handle_t *handle)
{
    (void)handle;
}

/* Undoes net_start_loop() when the thread could not start. Only for the node's own loop. */
static void net_stop_loop(struct msy_network *net)
{
    uv_close((uv_handle_t *)&net->timer, net_nothing_closed);
    uv_close((uv_handle_t *)&net->check, net_nothing_closed);
    uv_close((uv_handle_t *)&net->async, net_nothing_closed);
    (void)uv_run(net->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(net->loop);
    net->handles = 0;
}

/* Dials the saved peer addresses, so that a restarted node finds its mesh. */
static void net_dial_saved(struct msy_network *net)
{
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    for (uint32_t i = 0; msy_addrfile_peer_at(net->port.addrfile, i, text); i++) {
        meshsync_error error;
        (void)msy_network_dial(net, text, &error); /* Ignore errors, because other addresses may
                                                      work. */
    }
}

/* Starts the event loop, and in mode MSY_NET_THREAD also its thread. On failure, releases the loop
 * and the thread. */
static meshsync_status net_start_running(struct msy_network *net, enum msy_net_mode mode,
                                         struct uv_loop_s *loop, meshsync_error *error)
{
    meshsync_status status = net_start_loop(net, mode, loop, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    net->mode = mode;
    msy_network_set_open(net, true, true);
    if (mode != MSY_NET_THREAD) {
        atomic_store(&net->self, pthread_self());
        return MESHSYNC_OK;
    }
    status = msy_thread_start(&net->thread, "meshsync-net", false, net_main, net, error);
    if (status != MESHSYNC_OK) {
        msy_network_set_open(net, false, false);
        net->mode = MSY_NET_NONE;
        net_stop_loop(net);
    }
    return status;
}

/* Discards the inbox entries that were queued for a loop that failed to start. */
static void net_drop_posts(struct msy_network *net)
{
    struct msy_post *post = msy_posts_take(net);
    while (post != NULL) {
        struct msy_post *next = post->next;
        msy_lan_drop(net->port.alloc, post->lan);
        msy_post_free(net, post);
        post = next;
    }
}

meshsync_status msy_network_start(struct msy_network *net, enum msy_net_mode mode,
                                  struct uv_loop_s *loop, meshsync_error *error)
{
    net_dial_saved(net);
    net->link_next = 2;
    net->turn_at_ms = UINT64_MAX;
    net->read_buffer = (uint8_t *)msy_new(net->port.alloc, MSY_LINK_READ_BYTES);
    if (net->read_buffer == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "network: out of memory");
    }
    net->verified = msy_sig_cache_new(net->port.alloc, MSY_SIG_CACHE_SLOTS);
    msy_perms_cache_init(&net->perms_cache, net->port.alloc, net->verified);
    /* Open the inbox before creating the mesh state machine, so that no commit event is missed. */
    msy_network_set_open(net, true, false);
    meshsync_status status = msy_network_open_mesh(net, error);
    if (status == MESHSYNC_OK) {
        status = net_start_running(net, mode, loop, error);
    }
    if (status != MESHSYNC_OK) {
        msy_network_set_open(net, false, false);
        net_drop_posts(net);
        (void)msy_network_close_mesh(net);
        msy_free(net->port.alloc, net->read_buffer, MSY_LINK_READ_BYTES);
        net->read_buffer = NULL;
        msy_perms_cache_fini(&net->perms_cache);
        msy_sig_cache_free(net->verified);
        net->verified = NULL;
        return status;
    }
    atomic_store(&net->started, true);
    msy_network_wake(net);
    if (mode == MSY_NET_EXTERNAL) {
        msy_network_process(net); /* Run the loop once, because libuv polls new handles only after
                                     it has run. */
    }
    return MESHSYNC_OK;
}

meshsync_status msy_network_new(const struct msy_net_port *port, struct msy_network **out)
{
    struct msy_network *net = (struct msy_network *)msy_new(port->alloc, sizeof *net);
    if (net == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (pthread_mutex_init(&net->lock, NULL) != 0) {
        msy_free(port->alloc, net, sizeof *net);
        return MESHSYNC_E_RESOURCE;
    }
    if (pthread_mutex_init(&net->mesh_lock, NULL) != 0) {
        (void)pthread_mutex_destroy(&net->lock);
        msy_free(port->alloc, net, sizeof *net);
        return MESHSYNC_E_RESOURCE;
    }
    net->port = *port;
    atomic_store(&net->metered, port->options->metered);
    msy_mesh_effects_init(&net->effects, port->alloc);
    if (msy_proxy_new(port->alloc, port->options, &net->proxy) != MESHSYNC_OK) {
        msy_network_free(net);
        return MESHSYNC_E_NO_MEMORY;
    }
    *out = net;
    return MESHSYNC_OK;
}

void msy_network_free(struct msy_network *net)
{
    if (net == NULL) {
        return;
    }
    struct msy_alloc *alloc = net->port.alloc;
    msy_mesh_effects_fini(&net->effects);
    msy_free(alloc, net->read_buffer, MSY_LINK_READ_BYTES);
    msy_perms_cache_fini(&net->perms_cache);
    msy_sig_cache_free(net->verified);
    msy_proxy_free(alloc, net->proxy);
    msy_free(alloc, net->dials, net->dials_cap * sizeof net->dials[0]);
    (void)pthread_mutex_destroy(&net->mesh_lock);
    (void)pthread_mutex_destroy(&net->lock);
    msy_free(alloc, net, sizeof *net);
}

void msy_network_close(struct msy_network *net)
{
    msy_network_ask_close(net);
    if (net->mode == MSY_NET_THREAD) {
        (void)pthread_join(net->thread, NULL);
    }
    while (net->mode != MSY_NET_THREAD && net->phase != MSY_NET_ENDED) {
        (void)uv_run(net->loop, UV_RUN_ONCE); /* The calling thread owns the loop. */
    }
    if (net->mode == MSY_NET_EXTERNAL) {
        (void)uv_loop_close(net->loop);
    }
}

void msy_network_close_async(struct msy_network *net)
{
    if (net->mode == MSY_NET_THREAD) {
        (void)pthread_detach(net->thread);
    }
    msy_network_ask_close(net);
}

const struct msy_proxy *msy_network_proxy(const struct msy_network *net)
{
    return net->proxy;
}

bool msy_network_started(const struct msy_network *net)
{
    return atomic_load(&net->started);
}

enum msy_net_mode msy_network_mode(const struct msy_network *net)
{
    return net->mode;
}

bool msy_network_on_loop_thread(const struct msy_network *net)
{
    return pthread_equal(pthread_self(), atomic_load(&net->self));
}

/* ---- Loop stepped by the caller ---- */

int msy_network_fd(const struct msy_network *net)
{
    return net->mode == MSY_NET_EXTERNAL ? uv_backend_fd(net->loop) : -1;
}

int msy_network_timeout_ms(const struct msy_network *net)
{
    if (net->mode != MSY_NET_EXTERNAL) {
        return -1;
    }
    uv_update_time(net->loop);
    return uv_backend_timeout(net->loop);
}

void msy_network_process(struct msy_network *net)
{
    for (int round = 0; round < MSY_SETTLE_ROUNDS_MAX; round++) {
        net->armed = false;
        (void)uv_run(net->loop, UV_RUN_NOWAIT);
        if (net->phase == MSY_NET_ENDED) {
            (void)uv_loop_close(net->loop);
            net->port.ended(net->port.node);
            return;
        }
        if (!net->armed) {
            return;
        }
    }
    msy_network_wake(net);
}
