/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread of one connector, which runs attempts until it is stopped.
 *
 *   waiting -> standby -> starting -> running <-> rejecting
 *
 * An attempt may skip a state. It ends in `retrying`, which the back-off ends, or in `failed`,
 * which only an operator ends.
 */
#ifndef MESHNODE_CONNECT_SUPERVISOR_H
#define MESHNODE_CONNECT_SUPERVISOR_H

#include "connect/child.h"
#include "connect/letters.h"
#include "connect/service.h"
#include "values/values.h"

enum supervisor_request {
    SUPERVISOR_STOP = 1,
    SUPERVISOR_RESTART = 2,
    SUPERVISOR_RETRY = 4,
    SUPERVISOR_CHECK_SPACE = 8,
    SUPERVISOR_DISCARDED = 16 /* The operator has dealt with the run of rejections. */
};
enum supervisor_outcome { OUTCOME_NONE, OUTCOME_AGAIN, OUTCOME_RETRY, OUTCOME_FAIL };

struct supervisor {
    struct connector connector;
    const struct settings *held; /* Owns connector.settings. */
    pthread_t thread;
    bool started;
    int wake_fd;
    atomic_uint requests; /* Mask of enum supervisor_request. */

    pthread_mutex_t lock; /* Guards this group, and is never held during I/O. */
    struct connector_status status;
    uint64_t behind_ms, trouble_ms; /* When the backlog and the failures began, in Unix time. */
    struct connector_obstacle obstacle, skip; /* `skip` is for the next restart. */

    pthread_mutex_t store_lock; /* Orders the thread's and the commands' changes to stored state. */
    uint64_t resyncs;           /* Requests so far. */
    _Atomic uint64_t letters_count, letters_bytes;

    /* Only the connector's thread uses the rest. */
    struct child child;
    struct letters_batch batch;
    enum supervisor_outcome outcome;
    char reason[CONNECTOR_ERROR_BYTES];
    bool unready; /* The driver has sent {"ready":false}. */
    uint64_t resyncs_seen;
    uint64_t backoff_ms;
    uint64_t rejections;                     /* In a row. */
    uint64_t ready_ms, checked_ms, quiet_ms; /* On the clock of monotonic_ms(), or 0. */
    struct {
        struct letters list;
        size_t next;
        char space_id[2 * MESHSYNC_SPACE_ID_BYTES + 1]; /* The turn that `next` awaits, or "". */
        json_t *json;
        struct owned_bytes key;
        struct dead_letter letter;
    } retry;
};

/* Returns NULL if resources run out. Keeps a hold on `all`. */
struct supervisor *supervisor_new(struct daemon *daemon, const struct settings *all,
                                  const struct connector_settings *settings);
/* If no thread can be started, the connector is shown as failed. */
void supervisor_start(struct supervisor *own);
/* Stops the thread, and waits for it. */
void supervisor_free(struct supervisor *own);

/* Any thread may call these. */
void supervisor_request(struct supervisor *own, enum supervisor_request request);
void supervisor_status(struct supervisor *own, struct connector_status *status);
meshsync_status supervisor_store_resync(struct supervisor *own, meshsync_error *error);
/* Fails if nothing that can be skipped holds the connector up. */
meshsync_status supervisor_skip(struct supervisor *own, meshsync_error *error);
/* Returns the connector's space, or NULL with the reason why it cannot be used. */
meshsync_space *supervisor_space(const struct connector *connector, meshsync_space_info *info,
                                 meshsync_error *error);
void supervisor_count_letters(struct supervisor *own);

/* For the connector's thread. `error` replaces the shown error, unless it is NULL. */
void supervisor_show(struct supervisor *own, enum connector_state state, const char *error);
/* Binds the connector to the space. Fails if a space that this device has joined took the name of
 * the connector's earlier space, until the operator asks for a resync. */
meshsync_status supervisor_bind_space(struct supervisor *own, const meshsync_space_info *info,
                                      meshsync_error *error);
/* Returns false, with the reason, while the space's history is too incomplete for the connector. */
bool supervisor_has_caught_up(struct connector *connector, meshsync_error *error);
bool supervisor_load_resync(struct supervisor *own);
void supervisor_drop_retries(struct supervisor *own);

#endif
