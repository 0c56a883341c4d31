/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the normalization of secrets. Normalizing a second time must change nothing. */
#include <stdlib.h>
#include <string.h>

#include <meshsync/secret.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t once[MESHSYNC_SECRET_BYTES_MAX];
    static uint8_t twice[MESHSYNC_SECRET_BYTES_MAX];
    if (size > 0) {
        memcpy(once, data, size < sizeof once ? size : sizeof once);
    }
    if (meshsync_secret_normalize(once, &size, NULL) == MESHSYNC_OK) {
        size_t len = size;
        memcpy(twice, once, len);
        if (meshsync_secret_normalize(twice, &len, NULL) != MESHSYNC_OK || len != size ||
            memcmp(once, twice, len) != 0) {
            abort();
        }
    }
    return 0;
}
