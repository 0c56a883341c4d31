/* SPDX-License-Identifier: Apache-2.0 */
/* The cryptography of AWS Signature Version 4, for both the S3 client and meshnode's server. */
#ifndef DRIVERS_S3_SIGNATURE_H
#define DRIVERS_S3_SIGNATURE_H

#include <sodium.h>
#include <string.h>

#define S3_ALGORITHM "AWS4-HMAC-SHA256"
enum { S3_DIGEST_BYTES = crypto_hash_sha256_BYTES, S3_SIGNATURE_BYTES = 2 * S3_DIGEST_BYTES + 1 };

/* Signs the hash of a canonical request. `key` is "AWS4" followed by the secret, and `scope` is
 * "DATE/REGION/SERVICE/aws4_request". */
static inline void s3_signature(const char *key, const char *time, const char *scope,
                                const uint8_t hash[S3_DIGEST_BYTES], char out[S3_SIGNATURE_BYTES])
{
    crypto_auth_hmacsha256_state state;
    uint8_t digest[S3_DIGEST_BYTES];
    (void)crypto_auth_hmacsha256_init(&state, (const uint8_t *)key, strlen(key));
    for (const char *part = scope; *part != '\0'; part += *part == '/') {
        const size_t len = strcspn(part, "/");
        (void)crypto_auth_hmacsha256_update(&state, (const uint8_t *)part, len);
        (void)crypto_auth_hmacsha256_final(&state, digest);
        (void)crypto_auth_hmacsha256_init(&state, digest, sizeof digest);
        part += len;
    }
    (void)sodium_bin2hex(out, S3_SIGNATURE_BYTES, hash, S3_DIGEST_BYTES);
    const char *const parts[] = {S3_ALGORITHM, "\n", time, "\n", scope, "\n", out};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        (void)crypto_auth_hmacsha256_update(&state, (const uint8_t *)parts[i], strlen(parts[i]));
    }
    (void)crypto_auth_hmacsha256_final(&state, digest);
    (void)sodium_bin2hex(out, S3_SIGNATURE_BYTES, digest, sizeof digest);
}

#endif
