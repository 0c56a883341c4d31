/* SPDX-License-Identifier: Apache-2.0 */
/* The state of compiling a schema, with the location for messages. */
#ifndef MSY_ML_RULES_KEYWORDS_H
#define MSY_ML_RULES_KEYWORDS_H

#include <stdio.h>
#include <string.h>

#include "ml/rules/schema.h"

enum {
    /* Dialect 1 expands each $ref, so these bound the work for a schema that repeats parts:
     * the total of keywords, list items and pattern bytes, and the nesting of schemas. */
    SCHEMA_PARTS_MAX = 4 * MESHSYNC_RULES_BYTES_MAX,
    SCHEMA_NESTING_MAX = 4 * MESHSYNC_RULES_DEPTH_MAX,
    SCHEMA_SHARED_NESTING_MAX = 128, /* Dialect 2 counts a chain of definitions only once. */
    SCHEMA_RULE_PARTS = 16,          /* What one schema counts for. */
    /* Backtracking steps and memory for one match. The steps take about 10 ms. */
    SCHEMA_MATCH_STEPS_MAX = 1000000,
    SCHEMA_MATCH_KIB_MAX = 256 << 10
};

struct compiler {
    struct msy_ruleset *set;
    enum msy_ruleset_mode mode;
    meshsync_error *error;
    char where[128]; /* The location in the schema, truncated. */
    size_t parts;
    uint32_t depth, nesting, lists;
};

/* Compiles one schema. The set owns *out, also after a failure. */
meshsync_status msy_keywords_compile(struct compiler *at, json_t *json,
                                     struct msy_value_rule **out);

static inline meshsync_status schema_fail(const struct compiler *at, meshsync_status status,
                                          const char *problem)
{
    char where[100];
    msy_text_escape(at->where, where, sizeof where);
    return msy_fail(at->error, status, "rules%s%s: %s", where[0] != '\0' ? " at " : "", where,
                    problem);
}

static inline meshsync_status schema_invalid(const struct compiler *at, const char *problem)
{
    return schema_fail(at, MESHSYNC_E_INVALID, problem);
}

/* Appends a name to the location, and returns the location's previous length. */
static inline size_t schema_enter(struct compiler *at, const char *name)
{
    const size_t len = strlen(at->where);
    (void)snprintf(at->where + len, sizeof at->where - len, "/%s", name);
    return len;
}

/* Ends a part of the schema. A later release may have stored parts that this one does not know. */
static inline meshsync_status schema_leave(struct compiler *at, size_t len, meshsync_status status)
{
    at->where[len] = '\0';
    return at->mode == MSY_RULESET_STORED && status != MESHSYNC_E_NO_MEMORY ? MESHSYNC_OK : status;
}

static inline bool schema_is_for_map(const struct compiler *at)
{
    return at->mode == MSY_RULESET_MAP || at->mode == MSY_RULESET_LEGACY_MAP;
}

#endif
