/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes a recovery key as Base32 text with a checksum, and parses that text. */
#include "secure/recovery_key.h"

#include <string.h>

#include "base/error.h"

enum {
    RECOVERY_CHECK_BYTES = 3,
    RECOVERY_BYTES = MSY_SIGN_SEED_BYTES + RECOVERY_CHECK_BYTES,
    RECOVERY_GROUP = 4,
    RECOVERY_BITS = 5, /* Bits per character. */
    RECOVERY_CHARS = RECOVERY_BYTES * 8 / RECOVERY_BITS
};

static const char recovery_prefix[] = "msr1";
/* The alphabet omits i, l, o and u. The parser reads i and l as 1, and o as 0. */
static const char recovery_alphabet[] = "0123456789abcdefghjkmnpqrstvwxyz";
_Static_assert(RECOVERY_BYTES * 8 % RECOVERY_BITS == 0, "no bits are left over");
_Static_assert(MSY_RECOVERY_TEXT_BYTES ==
                   sizeof recovery_prefix + RECOVERY_CHARS / RECOVERY_GROUP * (RECOVERY_GROUP + 1),
               "the prefix, and a dash before each group");

static void recovery_checksum(const uint8_t seed[MSY_SIGN_SEED_BYTES],
                              uint8_t check[RECOVERY_CHECK_BYTES])
{
    static const char label[] = "meshsync recovery 1";
    const meshsync_bytes parts[] = {{(const uint8_t *)label, sizeof label - 1},
                                    {seed, MSY_SIGN_SEED_BYTES}};
    uint8_t hash[16];
    msy_hash(hash, sizeof hash, parts, 2);
    memcpy(check, hash, RECOVERY_CHECK_BYTES);
    msy_wipe(hash, sizeof hash);
}

void msy_recovery_write(const uint8_t seed[MSY_SIGN_SEED_BYTES], char text[MSY_RECOVERY_TEXT_BYTES])
{
    uint8_t bytes[RECOVERY_BYTES];
    char *out = text + sizeof recovery_prefix - 1;
    memcpy(text, recovery_prefix, sizeof recovery_prefix - 1);
    memcpy(bytes, seed, MSY_SIGN_SEED_BYTES);
    recovery_checksum(seed, bytes + MSY_SIGN_SEED_BYTES);
    for (size_t i = 0; i < RECOVERY_CHARS; i++) {
        unsigned number = 0;
        for (size_t bit = i * RECOVERY_BITS; bit < (i + 1) * RECOVERY_BITS; bit++) {
            number = number << 1 | (bytes[bit / 8] >> (7 - bit % 8) & 1u);
        }
        if (i % RECOVERY_GROUP == 0) {
            *out++ = '-';
        }
        *out++ = recovery_alphabet[number];
    }
    *out = '\0';
    msy_wipe(bytes, sizeof bytes);
}

/* Returns the canonical form of a typed character, or 0 for a separator. */
static char recovery_normalize(char c)
{
    c = c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
    switch (c) {
    case ' ':
    case '\t':
    case '\r':
    case '\n':
    case '-': return '\0';
    case 'i':
    case 'l': return '1';
    case 'o': return '0';
    default: return c;
    }
}

/* Decodes text into bytes. Returns NULL on success, or a description of the error. */
static const char *recovery_parse(const char *text, uint8_t bytes[RECOVERY_BYTES])
{
    size_t count = 0; /* Characters read, excluding separators. */
    for (const char *at = text; *at != '\0'; at++) {
        const char c = recovery_normalize(*at);
        if (c == '\0') {
            continue;
        }
        if (count < sizeof recovery_prefix - 1) {
            if (c != recovery_prefix[count]) {
                return "it does not begin with \"msr1\"";
            }
            count += 1;
            continue;
        }
        const char *found = strchr(recovery_alphabet, c);
        const size_t first = (count - (sizeof recovery_prefix - 1)) * RECOVERY_BITS;
        if (found == NULL || first >= (size_t)RECOVERY_BYTES * 8) {
            return found == NULL ? "it contains an invalid character" : "it is too long";
        }
        const unsigned number = (unsigned)(found - recovery_alphabet);
        for (size_t i = 0; i < RECOVERY_BITS; i++) {
            const unsigned bit = number >> (RECOVERY_BITS - 1 - i) & 1u;
            bytes[(first + i) / 8] |= (uint8_t)(bit << (7 - (first + i) % 8));
        }
        count += 1;
    }
    return count == sizeof recovery_prefix - 1 + RECOVERY_CHARS ? NULL : "it is too short";
}

meshsync_status msy_recovery_read(const char *text, uint8_t seed[MSY_SIGN_SEED_BYTES],
                                  meshsync_error *error)
{
    uint8_t bytes[RECOVERY_BYTES] = {0};
    uint8_t check[RECOVERY_CHECK_BYTES];
    memset(seed, 0, MSY_SIGN_SEED_BYTES);
    const char *problem = recovery_parse(text, bytes);
    if (problem == NULL) {
        recovery_checksum(bytes, check);
        problem = msy_secret_equal(check, bytes + MSY_SIGN_SEED_BYTES, sizeof check)
                      ? NULL
                      : "a character is wrong; check it for typos";
    }
    if (problem == NULL) {
        memcpy(seed, bytes, MSY_SIGN_SEED_BYTES);
    }
    msy_wipe(bytes, sizeof bytes);
    return problem == NULL
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "invalid recovery key: %s", problem);
}
