/* SPDX-License-Identifier: Apache-2.0 */
/* The inbox, through which other threads pass events and requests to the event loop. An inbox entry
 * is called a post. */
#include "net/network.h"

/* ---- Inbox entries ---- */

struct msy_post *msy_post_new(struct msy_network *net, const struct msy_mesh_event *event)
{
    size_t text_size = event->text != NULL ? strlen(event->text) + 1 : 0;
    struct msy_buf taken = {0};
    const bool takes = msy_content_take(event->buffer, event->bytes.len, &taken);
    const size_t copied = takes ? 0 : event->bytes.len;
    size_t size = sizeof(struct msy_post) + text_size + copied;
    struct msy_post *post = (struct msy_post *)msy_resize(net->port.alloc, NULL, 0, size);
    if (post == NULL) {
        msy_buf_fini(&taken);
        return NULL;
    }
    *post = (struct msy_post){.event = *event, .listen_fd = -1, .buffer = taken, .size = size};
    post->event.buffer = takes ? &post->buffer : NULL;
    if (text_size > 0) {
        post->event.text = memcpy(post->text, event->text, text_size);
    }
    if (copied > 0) {
        post->event.bytes.data = memcpy(post->text + text_size, event->bytes.data, copied);
    }
    return post;
}

void msy_post_free(struct msy_network *net, struct msy_post *post)
{
    msy_buf_fini(&post->buffer);
    msy_free(net->port.alloc, post, post->size);
}

/* Wakes the event loop. The caller must hold net->lock. */
static void inbox_wake(struct msy_network *net)
{
    if (net->awake) {
        (void)uv_async_send(&net->async);
    }
}

static void inbox_append(struct msy_network *net, struct msy_post *post)
{
    if (net->posts_first == NULL) {
        net->posts_first = post;
    } else {
        net->posts_tail->next = post;
    }
    net->posts_tail = post;
}

void msy_post_append(struct msy_network *net, struct msy_post *post)
{
    inbox_append(net, post);
    inbox_wake(net);
}

/* Merges a commit event into the last inbox entry if their LSN ranges are adjacent. Returns true if
 * the event was merged. The caller must hold net->lock. */
static bool inbox_coalesce(struct msy_network *net, const struct msy_mesh_event *event)
{
    if (event->type != MSY_MESH_COMMITTED || net->posts_first == NULL) {
        return false;
    }
    struct msy_post *last = net->posts_tail;
    if (last->event.type != MSY_MESH_COMMITTED || last->event.lsn_last + 1 != event->lsn_first) {
        return false;
    }
    last->event.lsn_last = event->lsn_last;
    return true;
}

struct msy_post *msy_posts_take(struct msy_network *net)
{
    (void)pthread_mutex_lock(&net->lock);
    struct msy_post *first = net->posts_first;
    net->posts_first = NULL;
    (void)pthread_mutex_unlock(&net->lock);
    return first;
}

static void inbox_post(struct msy_network *net, const struct msy_mesh_event *event, bool wakes)
{
    (void)pthread_mutex_lock(&net->lock);
    if (net->open && !inbox_coalesce(net, event)) {
        struct msy_post *post = msy_post_new(net, event);
        if (post != NULL) {
            inbox_append(net, post);
        } else {
            net->restart = true;
        }
        if (wakes || post == NULL) {
            inbox_wake(net);
        }
    }
    (void)pthread_mutex_unlock(&net->lock);
}

void msy_network_post(struct msy_network *net, const struct msy_mesh_event *event)
{
    inbox_post(net, event, true);
}

void msy_network_queue(struct msy_network *net, const struct msy_mesh_event *event)
{
    inbox_post(net, event, false);
}

void msy_network_content(struct msy_network *net, const struct msy_content_link *content)
{
    const struct msy_mesh_event event = msy_mesh_transfer_event(content);
    msy_network_post(net, &event);
}

void msy_network_wake(struct msy_network *net)
{
    (void)pthread_mutex_lock(&net->lock);
    inbox_wake(net);
    (void)pthread_mutex_unlock(&net->lock);
}

/* Sets one flag and wakes the loop. */
static void inbox_flag(struct msy_network *net, bool *flag)
{
    (void)pthread_mutex_lock(&net->lock);
    *flag = true;
    inbox_wake(net);
    (void)pthread_mutex_unlock(&net->lock);
}

void msy_network_restart(struct msy_network *net)
{
    inbox_flag(net, &net->restart);
}

void msy_network_restart_full(struct msy_network *net)
{
    (void)pthread_mutex_lock(&net->lock);
    net->restart = true;
    net->full = true;
    inbox_wake(net);
    (void)pthread_mutex_unlock(&net->lock);
}

void msy_network_batch_done(struct msy_network *net, bool changed)
{
    (void)pthread_mutex_lock(&net->lock);
    net->committed = net->committed || changed;
    const bool wakes = net->awake && (changed || net->posts_first != NULL);
    /* The woken loop needs the lock at once, so unlock first. That is safe only after a successful
     * start, because the handle then stays open until the writer has ended. */
    const bool started = atomic_load(&net->started);
    if (wakes && !started) {
        inbox_wake(net);
    }
    (void)pthread_mutex_unlock(&net->lock);
    if (wakes && started) {
        (void)uv_async_send(&net->async);
    }
}

void msy_network_ask_close(struct msy_network *net)
{
    inbox_flag(net, &net->close_wanted);
}

void msy_network_set_open(struct msy_network *net, bool open, bool awake)
{
    (void)pthread_mutex_lock(&net->lock);
    net->open = open;
    net->awake = awake;
    (void)pthread_mutex_unlock(&net->lock);
}

/* ---- Accessors for the state that net/listen_dial_requests.c sets ---- */

bool msy_network_listens_at(struct msy_network *net, uint32_t index, struct sockaddr_storage *name)
{
    (void)pthread_mutex_lock(&net->lock);
    bool exists = index < net->listens_count;
    if (exists) {
        *name = net->listens[index];
    }
    (void)pthread_mutex_unlock(&net->lock);
    return exists;
}

struct msy_port_mapper *msy_network_ports(struct msy_network *net)
{
    (void)pthread_mutex_lock(&net->lock);
    struct msy_port_mapper *ports = net->ports;
    (void)pthread_mutex_unlock(&net->lock);
    return ports;
}

bool msy_network_is_seed(struct msy_network *net, const char *text)
{
    char seed[MESHSYNC_ADDRESS_BYTES_MAX];
    for (uint32_t i = 0; msy_network_dial_at(net, i, seed); i++) {
        if (strcmp(seed, text) == 0) {
            return true;
        }
    }
    return false;
}

bool msy_network_dial_at(struct msy_network *net, uint32_t index, char *text)
{
    (void)pthread_mutex_lock(&net->lock);
    bool exists = index < net->dials_count;
    if (exists) {
        memcpy(text, net->dials[index], MESHSYNC_ADDRESS_BYTES_MAX);
    }
    (void)pthread_mutex_unlock(&net->lock);
    return exists;
}
