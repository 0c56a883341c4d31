/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Samples replication latency from the change feed. Reading every event would slow a busy node, so
 * the thread works in windows. In each, it follows a few spaces from their current end, for a
 * limited number of events.
 *
 * A change that was written while its author and this node were apart is not counted. Its age
 * measures the outage, and would make every catch-up look like slow replication.
 */
#include "metrics/latency.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "cli.h"

enum {
    WINDOW_MS = 500,
    WINDOW_SPACES_MAX = 4,    /* Every commit wakes every open queue. More spaces take turns. */
    WINDOW_READS_MAX = 64,    /* For each space. A lone event takes two reads. */
    LATENCY_AUTHORS_MAX = 256 /* The members whose state changed most recently. */
};

struct series {
    struct series *next;
    meshsync_space *space;
    uint64_t since_ms; /* When the space was first followed. */
    struct histogram histogram;
};

struct author {
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    uint64_t since_ms; /* When it became reachable, or UINT64_MAX while it is not. */
};

struct latency {
    meshsync_node *node;
    pthread_t thread;
    int stop_fd;
    uint32_t next_space;
    pthread_mutex_t lock;  /* Guards the members below. */
    struct series *series; /* Only the thread changes these, so it reads them without the lock. */
    struct author authors[LATENCY_AUTHORS_MAX];
    size_t next_author;
};

struct follower {
    struct series *series;
    meshsync_queue *queue;
    uint64_t lsn;
    unsigned reads;
};

double latency_seconds_since(uint64_t unix_ms)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const double seconds = (double)now.tv_sec - (double)unix_ms / 1e3 + (double)now.tv_nsec / 1e9;
    return seconds > 0 ? seconds : 0;
}

static struct author *latency_author(struct latency *latency, const uint8_t *id)
{
    for (size_t i = 0; i < LATENCY_AUTHORS_MAX && i < latency->next_author; i++) {
        if (memcmp(latency->authors[i].id, id, MESHSYNC_NODE_ID_BYTES) == 0) {
            return &latency->authors[i];
        }
    }
    return NULL;
}

void latency_note_member(struct latency *latency, const meshsync_event *event)
{
    const meshsync_bytes state = event->value.bytes;
    const bool alive = state.len == strlen("alive") && memcmp(state.data, "alive", state.len) == 0;
    (void)pthread_mutex_lock(&latency->lock);
    struct author *author = latency_author(latency, event->device);
    if (author == NULL) {
        author = &latency->authors[latency->next_author++ % LATENCY_AUTHORS_MAX];
        memcpy(author->id, event->device, sizeof author->id);
    }
    author->since_ms = alive ? event->hlc >> 16 : UINT64_MAX;
    (void)pthread_mutex_unlock(&latency->lock);
}

static struct series *latency_find(const struct latency *latency, const meshsync_space *space)
{
    struct series *series = latency->series;
    while (series != NULL && series->space != space) {
        series = series->next;
    }
    return series;
}

struct histogram latency_of(struct latency *latency, const meshsync_space *space)
{
    (void)pthread_mutex_lock(&latency->lock);
    const struct series *series = latency_find(latency, space);
    const struct histogram copy = series != NULL ? series->histogram : (struct histogram){.sum = 0};
    (void)pthread_mutex_unlock(&latency->lock);
    return copy;
}

/* Finds or adds the series of a space. It may take over that of an erased space. */
static struct series *latency_series(struct latency *latency, meshsync_space *space)
{
    struct series *series = latency_find(latency, space);
    if (series != NULL) {
        return series;
    }
    series = latency->series;
    while (series != NULL && meshsync_space_wait_synced(series->space, 0, NULL) == MESHSYNC_OK) {
        series = series->next;
    }
    const bool is_new = series == NULL;
    series = is_new ? calloc(1, sizeof *series) : series;
    if (series != NULL) {
        (void)pthread_mutex_lock(&latency->lock);
        *series = (struct series){.next = is_new ? latency->series : series->next,
                                  .space = space,
                                  .since_ms = (uint64_t)(latency_seconds_since(0) * 1e3)};
        latency->series = is_new ? series : latency->series;
        (void)pthread_mutex_unlock(&latency->lock);
    }
    return series;
}

/* Opens queues for the spaces whose turn it is. After a failure, a space just misses its turn. */
static void window_open(struct latency *latency, struct follower *followers)
{
    const meshsync_feed_options options = {
        .size = sizeof options, .from_now = 1, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_space *space = NULL;
    if (meshsync_space_at(latency->node, latency->next_space, &space) != MESHSYNC_OK) {
        latency->next_space = 0;
    }
    for (size_t i = 0; i < WINDOW_SPACES_MAX; i++) {
        struct follower *follower = &followers[i];
        *follower = (struct follower){.queue = NULL};
        if (meshsync_space_at(latency->node, latency->next_space++, &space) == MESHSYNC_OK &&
            meshsync_space_wait_synced(space, 0, NULL) == MESHSYNC_OK) {
            follower->series = latency_series(latency, space);
        }
        if (follower->series != NULL &&
            meshsync_queue_open(latency->node, space, &options, &follower->queue, NULL) !=
                MESHSYNC_OK) {
            follower->queue = NULL;
        }
    }
}

/* Takes the pending events. Returns false if the space is finished for this window. */
static bool window_read(struct latency *latency, struct follower *follower)
{
    meshsync_event event = {.size = sizeof event};
    while (follower->reads++ < WINDOW_READS_MAX) {
        const meshsync_status status = meshsync_queue_next(follower->queue, 0, &event, NULL);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_TIMEOUT;
        }
        if (event.type > MESHSYNC_EVENT_OTHER || event.local != 0 || event.lsn == follower->lsn) {
            continue;
        }
        const uint64_t written_ms = event.hlc >> 16;
        follower->lsn = event.lsn;
        (void)pthread_mutex_lock(&latency->lock);
        const struct author *author = latency_author(latency, event.device);
        if (written_ms >= follower->series->since_ms &&
            (author == NULL || written_ms >= author->since_ms)) {
            histogram_observe(&follower->series->histogram, latency_seconds_since(written_ms));
        }
        (void)pthread_mutex_unlock(&latency->lock);
    }
    return false;
}

/* Returns false if the thread must stop. */
static bool window_run(struct latency *latency)
{
    struct follower followers[WINDOW_SPACES_MAX];
    struct pollfd polled[WINDOW_SPACES_MAX + 1] = {{.fd = latency->stop_fd, .events = POLLIN}};
    window_open(latency, followers);
    uint64_t now_ms = monotonic_ms();
    for (const uint64_t end_ms = now_ms + WINDOW_MS; now_ms < end_ms && polled[0].revents == 0;
         now_ms = monotonic_ms()) {
        for (size_t i = 0; i < WINDOW_SPACES_MAX; i++) {
            struct follower *follower = &followers[i];
            if (follower->queue != NULL && polled[i + 1].revents != 0 &&
                !window_read(latency, follower)) {
                meshsync_queue_close(follower->queue);
                follower->queue = NULL;
            }
            polled[i + 1] = (struct pollfd){
                .fd = follower->queue != NULL ? meshsync_queue_fd(follower->queue) : -1,
                .events = POLLIN};
        }
        (void)poll(polled, WINDOW_SPACES_MAX + 1, (int)(end_ms - now_ms));
    }
    for (size_t i = 0; i < WINDOW_SPACES_MAX; i++) {
        meshsync_queue_close(followers[i].queue);
    }
    return polled[0].revents == 0;
}

static void *latency_main(void *user)
{
    while (window_run(user)) {
    }
    return NULL;
}

struct latency *latency_open(meshsync_node *node)
{
    struct latency *latency = malloc(sizeof *latency);
    if (latency == NULL) {
        return NULL;
    }
    *latency = (struct latency){
        .node = node, .stop_fd = eventfd(0, EFD_CLOEXEC), .lock = PTHREAD_MUTEX_INITIALIZER};
    if (latency->stop_fd >= 0) {
        if (pthread_create(&latency->thread, NULL, latency_main, latency) == 0) {
            return latency;
        }
        (void)close(latency->stop_fd);
    }
    free(latency);
    return NULL;
}

void latency_close(struct latency *latency)
{
    if (latency == NULL) {
        return;
    }
    (void)eventfd_write(latency->stop_fd, 1);
    (void)pthread_join(latency->thread, NULL);
    (void)close(latency->stop_fd);
    while (latency->series != NULL) {
        struct series *series = latency->series;
        latency->series = series->next;
        free(series);
    }
    (void)pthread_mutex_destroy(&latency->lock);
    free(latency);
}
