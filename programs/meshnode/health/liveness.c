/* SPDX-License-Identifier: Apache-2.0 */
/* Watches the heartbeats of the node's threads. The monitor takes no lock of the node and touches
 * no file, so it cannot get stuck with them. */
#include "health/liveness.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "daemon/systemd_notify.h"
#include "output_queue.h"
#include "system/pulse.h"

enum {
    LIVE_TICK_MS = 1000,
    LIVE_LIMIT_S = 60,    /* For a step during which the process does nothing. */
    LIVE_LIMIT_S_MIN = 4, /* Two heartbeats of an idle network thread. */
    LIVE_LIMIT_S_MAX = 86400 * 365,
    /* Factors of that limit. An endless loop looks like work, so both are finite. */
    LIVE_WORKING = 60, /* The thread computes, or the disk transfers data. */
    LIVE_WAITING = 5,  /* It may wait for a thread that computes, or for the drivers of a reload. */
    /* The least activity that counts as work, for each millisecond. */
    LIVE_THREAD_US = 10,
    LIVE_PROCESS_US = 80,
    LIVE_DISK_BYTES = 128
};

struct heartbeat {
    _Atomic(const char *) role;
    atomic_bool is_fresh;
    bool is_listed;
    clockid_t clock;
    struct heartbeat *next; /* live.lock guards this and the following members. */
    int64_t cpu_us;
    double silent_ms; /* Divided by the factors above. */
};

struct live_usage {
    int64_t cpu_us, disk_bytes;
};

static const char live_main_role[] = "main";
static _Thread_local struct heartbeat live_own;
static struct {
    pthread_mutex_t lock;
    pthread_key_t key;
    struct heartbeat *threads;
    _Atomic(const char *) stuck; /* The role of a stuck thread, or NULL. */
    atomic_bool needs_restart;
    pthread_t monitor;
    int stop_fd, tick_ms;
    uint64_t limit_s, checked_ms;
    bool has_watchdog;
} live = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void live_on_thread_end(void *heartbeat)
{
    (void)pthread_mutex_lock(&live.lock);
    struct heartbeat **link = &live.threads;
    while (*link != heartbeat) {
        link = &(*link)->next;
    }
    *link = (*link)->next;
    (void)pthread_mutex_unlock(&live.lock);
}

static void live_on_pulse(const char *role)
{
    struct heartbeat *own = &live_own;
    atomic_store_explicit(&own->role, role, memory_order_relaxed);
    atomic_store_explicit(&own->is_fresh, true, memory_order_relaxed);
    if (!own->is_listed && pthread_getcpuclockid(pthread_self(), &own->clock) == 0 &&
        pthread_setspecific(live.key, own) == 0) {
        own->is_listed = true;
        (void)pthread_mutex_lock(&live.lock);
        own->next = live.threads;
        live.threads = own;
        (void)pthread_mutex_unlock(&live.lock);
    }
}

bool liveness_prepare(void)
{
    if (!msy_pulse_is_observed() && pthread_key_create(&live.key, live_on_thread_end) == 0) {
        msy_pulse_observe(live_on_pulse);
    }
    return msy_pulse_is_observed();
}

static int64_t live_cpu_us(clockid_t clock)
{
    struct timespec used = {0};
    (void)clock_gettime(clock, &used);
    return (int64_t)used.tv_sec * 1000000 + used.tv_nsec / 1000;
}

static struct live_usage live_usage(void)
{
    struct rusage used = {0};
    (void)getrusage(RUSAGE_SELF, &used);
    return (struct live_usage){live_cpu_us(CLOCK_PROCESS_CPUTIME_ID),
                               ((int64_t)used.ru_inblock + used.ru_oublock) * 512};
}

/* Counts ticks instead of time, so that a process that was suspended does not seem stuck. */
static const char *live_find_stuck(struct live_usage *before)
{
    const struct live_usage now = live_usage();
    const int64_t ms = live.tick_ms;
    const bool transfers = now.disk_bytes - before->disk_bytes >= ms * LIVE_DISK_BYTES;
    const bool computes = now.cpu_us - before->cpu_us >= ms * LIVE_PROCESS_US;
    const char *stuck = NULL;
    *before = now;
    (void)pthread_mutex_lock(&live.lock);
    for (struct heartbeat *at = live.threads; at != NULL; at = at->next) {
        const char *role = at->role;
        const int64_t cpu_us = live_cpu_us(at->clock);
        const int factor = transfers || cpu_us - at->cpu_us >= ms * LIVE_THREAD_US ? LIVE_WORKING
                           : computes || role == live_main_role                    ? LIVE_WAITING
                                                                                   : 1;
        const bool is_well = atomic_exchange(&at->is_fresh, false) || role == NULL;
        at->cpu_us = cpu_us;
        at->silent_ms = is_well ? 0 : at->silent_ms + (double)ms / factor;
        stuck = at->silent_ms >= (double)live.limit_s * 1000 ? role : stuck;
    }
    (void)pthread_mutex_unlock(&live.lock);
    return stuck;
}

static meshsync_status live_explain(const char *role, meshsync_error *error)
{
    return daemon_fail(error, MESHSYNC_E_STATE,
                       "the %s thread is stuck: check the disks, and restart the node", role);
}

static void *live_monitor(void *user)
{
    struct pollfd stop = {.fd = live.stop_fd, .events = POLLIN};
    struct live_usage usage = live_usage();
    uint64_t reported = 0;
    while (poll(&stop, 1, live.tick_ms) <= 0) {
        const char *stuck = live_find_stuck(&usage);
        if (atomic_exchange(&live.stuck, stuck) != stuck) {
            meshsync_error error = {.message = "no thread is stuck any more"};
            if (stuck != NULL) {
                (void)live_explain(stuck, &error);
            }
            daemon_log(stuck != NULL ? MESHSYNC_LOG_ERROR : MESHSYNC_LOG_WARN, "node", "%s",
                       error.message);
        }
        if (live.has_watchdog && stuck == NULL && !live.needs_restart) {
            (void)notify_send("WATCHDOG=1");
        }
        const uint64_t dropped = output_queue_dropped();
        if (dropped > reported && output_queue_flows()) {
            daemon_log(MESHSYNC_LOG_WARN, "node",
                       "dropped %" PRIu64 " line%s while the output was blocked or failing",
                       dropped - reported, plural_s(dropped - reported));
            reported = dropped;
        }
    }
    return user;
}

void liveness_beat(meshsync_node *node)
{
    msy_pulse(live_main_role);
    if (live.has_watchdog && monotonic_ms() >= live.checked_ms + LIVE_TICK_MS) {
        live.checked_ms = monotonic_ms();
        live.needs_restart = meshsync_node_check(node, NULL) == MESHSYNC_E_STATE;
    }
}

meshsync_status liveness_check(meshsync_node *node, meshsync_error *error)
{
    const char *stuck = live.stuck;
    return stuck != NULL ? live_explain(stuck, error) : meshsync_node_check(node, error);
}

bool liveness_is_stuck(void)
{
    return live.stuck != NULL;
}

/* Returns 0 if the variable is set to anything but a number. */
static uint64_t live_variable(const char *name, uint64_t if_unset)
{
    const char *text = getenv(name);
    return text == NULL                               ? if_unset
           : text[strspn(text, "0123456789")] == '\0' ? strtoull(text, NULL, 10)
                                                      : 0;
}

static meshsync_status live_start(struct daemon *daemon, const struct settings *settings,
                                  meshsync_error *error)
{
    (void)daemon;
    (void)settings;
    const uint64_t pid = (uint64_t)getpid();
    const uint64_t feed_ms = live_variable("WATCHDOG_USEC", 0) / 4000;
    live.has_watchdog = feed_ms > 0 && live_variable("WATCHDOG_PID", pid) == pid;
    live.tick_ms = live.has_watchdog && feed_ms < LIVE_TICK_MS ? (int)feed_ms : LIVE_TICK_MS;
    live.limit_s = live_variable("MESHNODE_STUCK_SECONDS", LIVE_LIMIT_S);
    if (live.limit_s < LIVE_LIMIT_S_MIN || live.limit_s > LIVE_LIMIT_S_MAX) {
        return daemon_fail(error, MESHSYNC_E_INVALID,
                           "MESHNODE_STUCK_SECONDS takes a number from %d to %d", LIVE_LIMIT_S_MIN,
                           LIVE_LIMIT_S_MAX);
    }
    live.stop_fd = eventfd(0, EFD_CLOEXEC);
    const int failure =
        live.stop_fd < 0 ? errno : pthread_create(&live.monitor, NULL, live_monitor, NULL);
    if (failure != 0 && live.stop_fd >= 0) {
        (void)close(live.stop_fd);
    }
    return failure == 0 ? MESHSYNC_OK
                        : daemon_fail(error, MESHSYNC_E_RESOURCE,
                                      "cannot watch the node's threads: %s", strerror(failure));
}

static void live_stop(struct daemon *daemon)
{
    (void)daemon;
    (void)eventfd_write(live.stop_fd, 1);
    (void)pthread_join(live.monitor, NULL);
    (void)close(live.stop_fd);
}

const struct daemon_service liveness_service = {.start = live_start, .stop = live_stop};
