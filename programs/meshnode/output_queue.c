/* SPDX-License-Identifier: Apache-2.0 */
/* Queues the output of a running node. A caller waits briefly for its line, so that a working log
 * stays in step with the node, and is complete after a crash. */
#include "output_queue.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "io.h"

enum {
    OUTLET_BYTES_MAX = 1 << 20,   /* Several thousand lines. */
    OUTLET_WAIT_US_MAX = 500000,  /* After this wait, nobody waits until the queue is empty. */
    OUTLET_WAIT_SHARE = 50,       /* A slow reader costs at most this fraction of the time. */
    OUTLET_DRAIN_US_MAX = 2000000 /* The wait for the reader at the exit. */
};

struct outlet_text {
    struct outlet_text *next;
    size_t len;
    char bytes[];
};

static struct outlet {
    int fd;
    pthread_t thread;
    pthread_cond_t changed;
    struct outlet_text *first, *last;
    size_t bytes;
    uint64_t queued, finished;
    int64_t repaid_us; /* The time at which the waits so far are within their share. */
    int failure;       /* The errno of the last write, or 0. */
    bool running, stopping, stalled, is_file;
} outlets[2] = {{.fd = STDOUT_FILENO}, {.fd = STDERR_FILENO}};
static pthread_mutex_t outlets_lock = PTHREAD_MUTEX_INITIALIZER;
static _Atomic uint64_t outlets_dropped;

static int64_t outlet_now_us(void)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void outlet_drop(const char *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (bytes[i] == '\n') {
            outlets_dropped++;
        }
    }
}

/* Returns 0 or an errno. */
static int outlet_send(int fd, const struct outlet_text *text)
{
    for (size_t at = 0; at < text->len;) {
        const ssize_t wrote = write(fd, text->bytes + at, text->len - at);
        const int failure = wrote < 0 ? errno : EIO;
        if (wrote > 0) {
            at += (size_t)wrote;
        } else if (failure == EAGAIN) { /* The parent may have made the stream non-blocking. */
            (void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        } else if (failure != EINTR) {
            outlet_drop(text->bytes + at, text->len - at);
            return failure;
        }
    }
    return 0;
}

static void *outlet_main(void *user)
{
    struct outlet *outlet = user;
    (void)pthread_mutex_lock(&outlets_lock);
    while (!outlet->stopping) {
        struct outlet_text *text = outlet->first;
        if (text == NULL) {
            outlet->stalled = false;
            (void)pthread_cond_wait(&outlet->changed, &outlets_lock);
            continue;
        }
        (void)pthread_mutex_unlock(&outlets_lock);
        const int failure = outlet_send(outlet->fd, text);
        (void)pthread_mutex_lock(&outlets_lock);
        outlet->failure = failure;
        outlet->first = text->next;
        outlet->bytes -= sizeof *text + text->len;
        outlet->finished++;
        free(text);
        (void)pthread_cond_broadcast(&outlet->changed);
    }
    (void)pthread_mutex_unlock(&outlets_lock);
    return NULL;
}

/* Returns true if all that is queued now was written in time. The lock must be held. */
static bool outlet_wait(struct outlet *outlet, int64_t end_us)
{
    const struct timespec end = {(time_t)(end_us / 1000000), (long)(end_us % 1000000 * 1000)};
    const uint64_t wanted = outlet->queued;
    while (outlet->finished < wanted &&
           pthread_cond_timedwait(&outlet->changed, &outlets_lock, &end) == 0) {
    }
    return outlet->finished >= wanted;
}

static void outlet_keep_in_step(struct outlet *outlet)
{
    const int64_t now_us = outlet_now_us();
    if (outlet->is_file || outlet->repaid_us < now_us) { /* A file has no reader to be slow. */
        outlet->repaid_us = now_us;
    }
    const int64_t wait_us = OUTLET_WAIT_US_MAX - (outlet->repaid_us - now_us) / OUTLET_WAIT_SHARE;
    if (!outlet->stalled && wait_us > 0) {
        outlet->stalled = !outlet_wait(outlet, now_us + wait_us);
        const int64_t waited_us = outlet_now_us() - now_us;
        outlet->repaid_us += (waited_us < wait_us ? waited_us : wait_us) * OUTLET_WAIT_SHARE;
    }
}

bool output_queue_write(int fd, const void *data, size_t len)
{
    struct outlet *outlet = &outlets[fd == STDERR_FILENO];
    const size_t size = sizeof(struct outlet_text) + len;
    if (!outlet->running) {
        return io_write_all(fd, data, len);
    }
    (void)pthread_mutex_lock(&outlets_lock);
    struct outlet_text *text = outlet->bytes + size <= OUTLET_BYTES_MAX ? malloc(size) : NULL;
    if (text == NULL) {
        outlet_drop(data, len);
    } else {
        text->next = NULL;
        text->len = len;
        memcpy(text->bytes, data, len);
        *(outlet->first != NULL ? &outlet->last->next : &outlet->first) = text;
        outlet->last = text;
        outlet->bytes += size;
        outlet->queued++;
        (void)pthread_cond_broadcast(&outlet->changed);
        outlet_keep_in_step(outlet);
    }
    const int failure = outlet->failure;
    (void)pthread_mutex_unlock(&outlets_lock);
    errno = failure;
    return failure == 0;
}

static void outlets_stop(void)
{
    const int64_t end_us = outlet_now_us() + OUTLET_DRAIN_US_MAX;
    for (struct outlet *outlet = outlets; outlet < outlets + 2 && outlet->running; outlet++) {
        (void)pthread_mutex_lock(&outlets_lock);
        const bool is_empty = outlet_wait(outlet, end_us) && outlet->first == NULL;
        outlet->stopping = true;
        (void)pthread_cond_broadcast(&outlet->changed);
        (void)pthread_mutex_unlock(&outlets_lock);
        (void)(is_empty ? pthread_join(outlet->thread, NULL) : pthread_detach(outlet->thread));
    }
}

bool output_queue_start(void)
{
    pthread_condattr_t monotonic;
    sigset_t all, before;
    if (outlets[0].running || pthread_condattr_init(&monotonic) != 0) {
        return outlets[1].running;
    }
    bool good =
        pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC) == 0 && atexit(outlets_stop) == 0;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    for (struct outlet *outlet = outlets; good && outlet < outlets + 2; outlet++) {
        struct stat about;
        outlet->is_file = fstat(outlet->fd, &about) == 0 && S_ISREG(about.st_mode);
        good = pthread_cond_init(&outlet->changed, &monotonic) == 0 &&
               pthread_create(&outlet->thread, NULL, outlet_main, outlet) == 0;
        outlet->running = good;
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_condattr_destroy(&monotonic);
    return good;
}

uint64_t output_queue_dropped(void)
{
    return outlets_dropped;
}

bool output_queue_flows(void)
{
    (void)pthread_mutex_lock(&outlets_lock);
    const bool flows = outlets[1].first == NULL && outlets[1].failure == 0;
    (void)pthread_mutex_unlock(&outlets_lock);
    return flows;
}
