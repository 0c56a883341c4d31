/* SPDX-License-Identifier: Apache-2.0 */
/* Parses large JSON one level at a time, because a tree takes up to 80 times the memory of its
 * text. The results equal those of parsing it whole, so that all releases agree on a value. */
#ifndef MSY_ML_RULES_LARGE_JSON_H
#define MSY_ML_RULES_LARGE_JSON_H

#include <jansson.h>
#include <meshsync/meshsync.h>

#include "base/json_scan.h"

enum { MSY_LARGE_JSON_BYTES_MIN = 64 << 10 };

/* Text that has yet to be parsed. In a tree, a string that is not UTF-8 holds this struct. */
struct msy_unparsed {
    struct msy_json_span text;
    size_t flags; /* Jansson's. */
    size_t count; /* The items of an array that msy_large_json_parse() has returned. */
};

/* Returns E_REFUSED if Jansson would refuse a valid container. Adds the flags that it needs. */
meshsync_status msy_large_json_check(struct msy_unparsed *value);
/* Parses checked text, which the result borrows. A large array stays unparsed, as do the containers
 * in a large object. Returns NULL if out of memory. */
json_t *msy_large_json_parse(struct msy_unparsed value);
/* Returns false, and leaves *value alone, for any ordinary node. */
bool msy_large_json_unparsed(const json_t *json, struct msy_unparsed *value);

#endif
