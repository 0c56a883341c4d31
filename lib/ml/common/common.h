/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for all subjects of libmeshsync-ml. Of lib/foundation/base, the library links only the
 * stateless files in ML_UTILITIES (mk/build.mk), which exclude struct msy_buf and struct
 * msy_alloc. */
#ifndef MSY_ML_COMMON_COMMON_H
#define MSY_ML_COMMON_COMMON_H

#include <meshsync/meshsync.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/internal_collections.h"
#include "base/sized.h"

static inline meshsync_status msy_ml_no_memory(meshsync_error *error)
{
    (void)msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    return MESHSYNC_E_NO_MEMORY;
}

/* Returns E_INVALID, naming the argument, if a pointer is NULL. */
static inline meshsync_status msy_ml_given(const void *pointer, const char *name,
                                           meshsync_error *error)
{
    if (pointer == NULL) {
        (void)msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL", name);
        return MESHSYNC_E_INVALID;
    }
    return MESHSYNC_OK;
}

/* Returns E_INVALID, naming the argument, if it has a length but no data. */
meshsync_status msy_ml_check_bytes(meshsync_bytes bytes, const char *name, meshsync_error *error);
/* Checks the name of a tag, a collection or a budget. `what` names the argument. */
meshsync_status msy_ml_check_name(const char *name, const char *what, meshsync_error *error);

/* Returns the current name of the column that has or had a name, or NULL if it was dropped. */
const char *msy_ml_current_name(const meshsync_column_name *names, size_t count, const char *name);

/* Memory that is freed all at once. A zeroed struct is empty. */
struct msy_ml_arena {
    struct msy_ml_block *blocks;
};
/* Returns zeroed memory that is aligned to 8 bytes, or NULL if out of memory. */
void *msy_ml_arena_alloc(struct msy_ml_arena *arena, size_t len);
void msy_ml_arena_fini(struct msy_ml_arena *arena);

/* Makes room for `count` items in an array from malloc(). `array` is the address of its pointer.
 * On failure the array is unchanged. */
meshsync_status msy_ml_reserve(void *array, size_t *capacity, size_t count, size_t item_bytes,
                               meshsync_error *error);

#endif
