/* SPDX-License-Identifier: Apache-2.0 */
/* The public function that turns the contents of a file into a secret. */
#include <meshsync/secret.h>

#include "api/check_arguments.h"
#include "base/secret_text.h"

meshsync_status meshsync_secret_normalize(uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX], size_t *len,
                                          meshsync_error *error)
{
    meshsync_status status = msy_check_given(bytes, "bytes", error);
    status = status == MESHSYNC_OK ? msy_check_given(len, "len", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (*len <= MESHSYNC_SECRET_BYTES_MAX) {
        *len = msy_secret_normalize(bytes, *len);
    }
    return *len > 0 && *len <= MESHSYNC_SECRET_BYTES_MAX
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_SECRET, "the secret is %s; give 1 to %d bytes",
                          *len == 0 ? "empty" : "too long", MESHSYNC_SECRET_BYTES_MAX);
}
