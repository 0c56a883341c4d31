/* SPDX-License-Identifier: Apache-2.0 */
/* A node's answer to a survey, and its stored form (docs/internals/survey.md). */
#ifndef MESHNODE_DOCTOR_ANSWER_H
#define MESHNODE_DOCTOR_ANSWER_H

#include "doctor/probe.h"

/* Answers stay in the log until it is compacted, so their lists are short. */
enum {
    ANSWER_ITEMS_MAX = 64, /* Of collections, and of peers. */
    ANSWER_FINDINGS_MAX = 16,
    ANSWER_EVIDENCE_MAX = 8,
    ANSWER_BYTES_MAX = 128 * 1024
};

/* Returns this node's answer, with the findings of the probe's report, in the form that 'survey'
 * prints. Failures go to that report. */
json_t *answer_new(struct probe *probe);
/* Returns the values that 'survey' prints for a node without an answer. */
json_t *answer_blank(void);
/* Returns the stored form of an answer, which the caller frees, or NULL if out of memory. */
char *answer_encode(json_t *answer, const struct finding_origin *origin, uint64_t request);
/* Validates the bytes that `node` stored, and returns a copy of the known members. `space` is this
 * node's name for the space. Returns NULL if the bytes are malformed or memory runs out. */
json_t *answer_decode(meshsync_bytes bytes, const uint8_t *node, const char *space,
                      uint64_t *request);

#endif
