/* SPDX-License-Identifier: Apache-2.0 */
/* One meshnode-s3 process and the memory that it shares. It serves one request at a time. */
#ifndef MSY_BUCKET_WORKER_H
#define MSY_BUCKET_WORKER_H

#include <limits.h>
#include <sys/types.h>

#include "bucket/bucket.h"
#include "bucket/protocol.h"

enum { BUCKET_INTERRUPT_MS = 100 }; /* How often a waiting call polls the interrupt handler. */

struct worker {
    pid_t pid; /* 0 until a request needs the process. */
    int socket, memory_fd;
    char *memory; /* It outlives a process that crashes. */
    size_t memory_bytes;
    struct bucket_request request;
    struct bucket_reply reply;
    bool pending;         /* The process has the request, and has not replied. */
    uint64_t environment; /* A hash of the variables with which the process started. */
    union {               /* Too large for the stack. */
        char path[PATH_MAX];
        char message[sizeof(struct bucket_reply) + 1];
    } scratch;
};

void msy_bucket_worker_init(struct worker *worker, const struct bucket_url *url);
void msy_bucket_worker_fini(struct worker *worker);
/* Makes `memory` at least this large. It may move. */
meshsync_status msy_bucket_worker_reserve(struct worker *worker, uint64_t bytes,
                                          meshsync_error *error);
/* Starts the request in the background. msy_bucket_worker_finish() reports a failure. */
void msy_bucket_worker_submit(struct worker *worker);
/* Submits the request unless it is pending, and returns the status of its reply. It gives up when
 * cancel_fd becomes readable or the thread is interrupted;
 * -1 means never. The reply's counters are valid in any case. */
meshsync_status msy_bucket_worker_finish(struct worker *worker, int cancel_fd,
                                         meshsync_error *error);
/* Kills the process, which abandons a pending request. Returns its wait status. */
int msy_bucket_worker_stop(struct worker *worker);

#endif
