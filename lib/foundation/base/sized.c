/* SPDX-License-Identifier: Apache-2.0 */
/* Copies structs that begin with their size to and from the application. */
#include "base/sized.h"

#include <string.h>

#include "base/error.h"

static size_t check_size_of(const void *given)
{
    size_t size = 0;
    memcpy(&size, given, sizeof size);
    return size;
}

meshsync_status msy_check_read_sized(const void *given, void *full, size_t full_size,
                                     const char *what, meshsync_error *error)
{
    const uint8_t *bytes = (const uint8_t *)given;
    size_t size = check_size_of(given);
    if (size < sizeof size) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s: size is %zu, set it to the struct's sizeof",
                        what, size);
    }
    for (size_t i = full_size; i < size; i++) {
        if (bytes[i] != 0) {
            return msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                            "%s: byte %zu is set, but this release knows only %zu", what, i,
                            full_size);
        }
    }
    size_t common = size < full_size ? size : full_size;
    memcpy((uint8_t *)full + sizeof size, bytes + sizeof size, common - sizeof size);
    return MESHSYNC_OK;
}

meshsync_status msy_check_write_sized(void *given, const void *full, size_t full_size,
                                      const char *what, meshsync_error *error)
{
    uint8_t *bytes = (uint8_t *)given;
    size_t size = check_size_of(given);
    if (size < sizeof size) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s: size is %zu, set it to the struct's sizeof",
                        what, size);
    }
    size_t common = size < full_size ? size : full_size;
    memcpy(bytes + sizeof size, (const uint8_t *)full + sizeof size, common - sizeof size);
    if (size > full_size) {
        memset(bytes + full_size, 0, size - full_size);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_check_result(const void *given, const char *what, meshsync_error *error)
{
    size_t size = given == NULL ? sizeof size : check_size_of(given);
    return size >= sizeof size
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "%s: size is %zu, set it to the struct's sizeof", what, size);
}
