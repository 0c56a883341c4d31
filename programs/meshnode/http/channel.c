/* SPDX-License-Identifier: Apache-2.0 */
/* An unbuffered channel between two threads. */
#include "http/channel.h"

#include <string.h>

bool channel_write(struct channel *channel, const void *data, size_t len)
{
    (void)pthread_mutex_lock(&channel->lock);
    channel->offered = (meshsync_bytes){data, len};
    channel->used = true;
    /* A reader that was woken under the lock would have to sleep again. */
    (void)pthread_mutex_unlock(&channel->lock);
    (void)pthread_cond_signal(&channel->changed);
    (void)pthread_mutex_lock(&channel->lock);
    while (channel->offered.len > 0 && channel->state == CHANNEL_OPEN) {
        (void)pthread_cond_wait(&channel->changed, &channel->lock);
    }
    const bool taken = channel->offered.len == 0;
    channel->offered.len = 0;
    (void)pthread_mutex_unlock(&channel->lock);
    return taken;
}

ssize_t channel_read(struct channel *channel, void *data, size_t len)
{
    (void)pthread_mutex_lock(&channel->lock);
    if (!channel->used) {
        channel->used = true;
        (void)pthread_cond_signal(&channel->changed);
    }
    while (channel->offered.len == 0 && channel->state == CHANNEL_OPEN) {
        (void)pthread_cond_wait(&channel->changed, &channel->lock);
    }
    const size_t part = len < channel->offered.len ? len : channel->offered.len;
    const bool failed = channel->state == CHANNEL_FAILED;
    if (part > 0) {
        memcpy(data, channel->offered.data, part);
        channel->offered.data += part;
        channel->offered.len -= part;
    }
    (void)pthread_mutex_unlock(&channel->lock);
    (void)pthread_cond_signal(&channel->changed);
    return failed ? -1 : (ssize_t)part;
}

bool channel_await_use(struct channel *channel)
{
    (void)pthread_mutex_lock(&channel->lock);
    while (!channel->used && channel->state == CHANNEL_OPEN) {
        (void)pthread_cond_wait(&channel->changed, &channel->lock);
    }
    const bool used = channel->used;
    (void)pthread_mutex_unlock(&channel->lock);
    return used;
}

void channel_close(struct channel *channel, enum channel_state state)
{
    (void)pthread_mutex_lock(&channel->lock);
    channel->state = channel->state == CHANNEL_OPEN ? state : channel->state;
    (void)pthread_cond_signal(&channel->changed);
    (void)pthread_mutex_unlock(&channel->lock);
}
