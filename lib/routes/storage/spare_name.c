/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which objects have spares, and names and finds those. */
#include <stdio.h>

#include "bucket/bucket.h"
#include "storage/spare.h"

enum { SPARE_SPACE_VERSION = 4 }; /* Release 0.5 cannot read it, and so leaves no spare behind. */

bool msy_spare_key_id(const char *name, uint8_t id[MSY_STORAGE_KEY_ID_BYTES])
{
    return strlen(name) == MSY_KEY_OBJECT_NAME_BYTES - 1 && strncmp(name, "keys/", 5) == 0 &&
           msy_name_unhex(name + 5, id, MSY_STORAGE_KEY_ID_BYTES);
}

static bool spare_is_key(const char *name)
{
    uint8_t id[MSY_STORAGE_KEY_ID_BYTES];
    return msy_spare_key_id(name, id);
}

static bool spare_is_log(const char *name)
{
    struct msy_log_name parsed;
    return msy_log_name_read(name, &parsed);
}

bool msy_spare_may_exist(const char *name)
{
    return spare_is_key(name) || spare_is_log(name);
}

const char *msy_spare_name(const char *name, char spare[MSY_SPARE_NAME_BYTES])
{
    const int folder = (int)strcspn(name, "/");
    (void)snprintf(spare, MSY_SPARE_NAME_BYTES, MSY_SPARES "%.*s-%s", folder, name,
                   name + folder + 1);
    return spare;
}

bool msy_spare_original(const char *spare, char name[MSY_LOG_NAME_BYTES])
{
    const size_t start = strlen(MSY_SPARES), len = strlen(spare);
    if (strncmp(spare, MSY_SPARES, start) != 0 || len - start >= MSY_LOG_NAME_BYTES) {
        return false;
    }
    memcpy(name, spare + start, len - start + 1);
    char *hyphen = strchr(name, '-');
    if (hyphen != NULL) {
        *hyphen = '/';
    }
    return hyphen != NULL && msy_spare_may_exist(name);
}

bool msy_spares_are_kept(const struct msy_storage *storage)
{
    return storage->state->view.version >= SPARE_SPACE_VERSION;
}

/* The members of other spaces each hold the whole state, and write far more envelopes. */
bool msy_spare_is_kept(const struct msy_storage *storage, const char *name)
{
    return msy_spares_are_kept(storage) &&
           (spare_is_key(name) || (spare_is_log(name) && msy_storage_is_pushed(storage)));
}

static meshsync_status spare_note_size(void *size, const char *name, uint64_t bytes)
{
    (void)name;
    *(uint64_t *)size = bytes <= MSY_LOG_PART_BYTES ? bytes : 0;
    return MESHSYNC_OK;
}

meshsync_status msy_spare_size(struct msy_storage *storage, const char *name, uint64_t *bytes,
                               meshsync_error *error)
{
    char spare[MSY_SPARE_NAME_BYTES];
    *bytes = 0;
    return msy_bucket_list_marked(&storage->backend, msy_spare_name(name, spare), spare_note_size,
                                  bytes, error);
}
