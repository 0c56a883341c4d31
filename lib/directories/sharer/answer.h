/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the requests of clones, and answers them with a confirmation. */
#ifndef MSY_SHARER_ANSWER_H
#define MSY_SHARER_ANSWER_H

#include <meshsync/watch.h>

#include "sharer/source.h"

enum {
    MSY_ANSWER_REQUESTS_MAX = 128, /* Further devices ask again. */
    MSY_ANSWER_BYTES_MAX = 8192    /* Holds that many requests and a notice. */
};

/* It starts as zeros. */
struct msy_answer_writer {
    meshsync_feed *feed;
    struct {
        char device[MSY_SOURCE_DEVICE_BYTES];
        uint64_t hlc; /* Of the device's latest request. */
    } requests[MSY_ANSWER_REQUESTS_MAX];
    size_t count;
    uint64_t asked_ms; /* When the last request arrived. */
    uint64_t began_ms; /* The Unix time of the last msy_answer_begin(). */
    bool is_due;
    char text[MSY_ANSWER_BYTES_MAX];
};

/* Collects the requests that the next comparison answers. Any request sets `is_due`. */
void msy_answer_begin(struct msy_answer_writer *writer, meshsync_space *space);
/* Commits a confirmation if one is due. `problem` may be "", and must need no escaping in JSON.
 * With `fails`, it makes clones fail. */
void msy_answer_write(struct msy_answer_writer *writer, meshsync_space *space, const char *problem,
                      bool fails);

#endif
