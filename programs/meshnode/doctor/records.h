/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the request and the answers in MESHSYNC_SURVEY_COLLECTION. */
#ifndef MESHNODE_DOCTOR_RECORDS_H
#define MESHNODE_DOCTOR_RECORDS_H

#include "doctor/answer.h"

/* What is stored under a node's key. */
struct record {
    json_t *answer;   /* Owned. NULL unless the node itself wrote a valid answer. */
    uint64_t request; /* The request that it answers, or 0. */
    bool present;
    uint8_t author[MESHSYNC_NODE_ID_BYTES];
};

/* Gets the HLC timestamp of the latest request, which identifies it, or 0 if there is none. */
meshsync_status record_read_request(meshsync_space *space, uint64_t *request,
                                    meshsync_error *error);
meshsync_status record_write_request(meshsync_space *space, meshsync_token *version,
                                     meshsync_error *error);
meshsync_status record_read_answer(meshsync_space *space, const uint8_t *node,
                                   struct record *record, meshsync_error *error);
meshsync_status record_write_answer(meshsync_space *space, const uint8_t *node, const char *text,
                                    meshsync_error *error);

#endif
