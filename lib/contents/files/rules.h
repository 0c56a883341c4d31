/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and applies a node's rules. A rule is the varints bytes_min, bytes_max, want and until,
 * and then the collection and the pattern, each after a length byte. These functions keep no
 * state. */
#ifndef MSY_FILES_RULES_H
#define MSY_FILES_RULES_H

#include <meshsync/content.h>

#include "base/buf.h"

enum { MSY_RULES_BYTES_MAX = MESHSYNC_CONTENT_RULES_MAX * 384 };

/* A decoded rule, which points into the encoding. */
struct msy_rule {
    uint64_t bytes_min, bytes_max;
    meshsync_want want;
    uint32_t until;
    bool is_ignored; /* See files/ignored.h. Not encoded. */
    meshsync_bytes collection, pattern;
};

/* Validates a rule of the application, and appends it. */
meshsync_status msy_rules_append(const meshsync_content_rule *rule, struct msy_buf *rules,
                                 meshsync_error *error);
bool msy_rules_valid(meshsync_bytes rules);
/* Returns false past the last rule. */
bool msy_rules_at(meshsync_bytes rules, uint64_t index, meshsync_content_rule *rule);
/* Returns the first rule that matches, or the default. `key` is not encoded as a path. */
struct msy_rule msy_rules_match(meshsync_bytes rules, meshsync_bytes collection, meshsync_bytes key,
                                uint64_t size);
bool msy_rules_want_all(meshsync_bytes rules);
/* False if a tag alone is no reason to fetch or copy a content. */
bool msy_rules_want_tagged(meshsync_bytes rules);

#endif
