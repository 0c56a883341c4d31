/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the reader of certificates' expiry times, with the input as DER and as PEM. */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "health/certificate.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_all(const char *pem)
{
    const char *end = pem + strlen(pem);
    for (int64_t expires_s = 0; certificate_next(&pem, &expires_s);) {
        if (pem > end) {
            abort();
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char begin[] = "-----BEGIN CERTIFICATE-----";
    const size_t capacity = 2 * size + 8;
    char *pem = size > 0 ? calloc(1, sizeof begin + capacity) : NULL;
    if (pem != NULL) {
        char *body = stpcpy(pem, begin);
        memcpy(body, data, size);
        read_all(pem);
        (void)sodium_bin2base64(body, capacity, data, size, sodium_base64_VARIANT_ORIGINAL);
        read_all(pem);
    }
    free(pem);
    return 0;
}
