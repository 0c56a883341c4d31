/* SPDX-License-Identifier: Apache-2.0 */
/* The asking side of a survey, which 'survey' and 'doctor --mesh' share. */
#ifndef MESHNODE_DOCTOR_SURVEY_H
#define MESHNODE_DOCTOR_SURVEY_H

#include "doctor/probe.h"

/* How long to wait for answers. */
struct patience {
    uint64_t begin_ms;
    uint64_t known_ms;   /* For a node that has answered before. */
    uint64_t unknown_ms; /* For any other node, which may be unable to answer. */
};

struct inquiry {
    uint64_t request;                                 /* The request that was sent, or 0. */
    char not_asked[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /* Why none was sent, or "". */
};

/* Reads --timeout. Returns an exit code. */
int survey_patience(struct cli_context *ctx, struct patience *patience);
void survey_ask(struct probe *probe, struct inquiry *inquiry);
void survey_wait(struct probe *probe, const struct inquiry *inquiry,
                 const struct patience *patience);
/* Returns the output of 'survey --json'. Failures go to the probe's report. */
json_t *survey_result(struct probe *probe, const struct inquiry *inquiry);

#endif
