/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for all subjects of libmeshsync-ml. Of lib/base, the library links only the stateless
 * files in ML_UTILITIES (mk/build.mk), which exclude struct msy_buf and struct msy_alloc. */
#ifndef MSY_ML_COMMON_COMMON_H
#define MSY_ML_COMMON_COMMON_H

#include <meshsync/meshsync.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/sized.h"

static inline meshsync_status msy_ml_no_memory(meshsync_error *error)
{
    (void)msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    return MESHSYNC_E_NO_MEMORY;
}

/* Makes room for `count` items in an array from malloc(). `array` is the address of its pointer.
 * On failure the array is unchanged. */
meshsync_status msy_ml_reserve(void *array, size_t *capacity, size_t count, size_t item_bytes,
                               meshsync_error *error);

#endif
