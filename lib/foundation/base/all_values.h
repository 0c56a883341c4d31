/* SPDX-License-Identifier: Apache-2.0 */
/* The view MESHSYNC_VIEW_MV chooses none of a key's siblings. A reader that has room for only one
 * value, and cannot report the others, fails on such a key. */
#ifndef MSY_BASE_ALL_VALUES_H
#define MSY_BASE_ALL_VALUES_H

#include "base/error.h"

/* `key` describes the key in printable text. */
static inline meshsync_status msy_fail_all_values(const char *collection, const char *key,
                                                  meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                    "key \"%.48s\" of \"%s\" has concurrent values, and merge=\"all\" (view mv) "
                    "chooses none: write the key, or choose another merge rule",
                    key, collection);
}

#endif
