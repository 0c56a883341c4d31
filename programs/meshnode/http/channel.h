/* SPDX-License-Identifier: Apache-2.0 */
/* Passes bytes from one thread to another. It has no buffer: the writer waits until its bytes have
 * been read, so a stalled reader costs no memory. */
#ifndef MESHNODE_HTTP_CHANNEL_H
#define MESHNODE_HTTP_CHANNEL_H

#include <pthread.h>

#include "cli.h"

enum channel_state { CHANNEL_OPEN, CHANNEL_ENDED, CHANNEL_FAILED };

struct channel {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    meshsync_bytes offered;
    enum channel_state state;
    bool used;
};

#define CHANNEL_INITIALIZER                                                                        \
    {                                                                                              \
        .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER                     \
    }

/* Returns false if the channel was closed before all bytes were read. */
bool channel_write(struct channel *channel, const void *data, size_t len);
/* Returns the number of bytes, 0 if the channel has ended, or -1 if it has failed. */
ssize_t channel_read(struct channel *channel, void *data, size_t len);
/* Waits for the first read or write. Returns false if the channel was closed without one. */
bool channel_await_use(struct channel *channel);
/* Either side may close the channel. Only the first call has an effect. */
void channel_close(struct channel *channel, enum channel_state state);

#endif
