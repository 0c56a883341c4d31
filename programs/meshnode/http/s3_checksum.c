/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the MD5 of a file when a client needs it, and remembers it. */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "http/gateway.h"
#include "http/md5.h"

enum {
    CHECKSUM_SETS = 1 << 15, /* With four files in each, they take up to 5 MiB. */
    CHECKSUM_WAYS = 4,
    CHECKSUM_PART_BYTES = 768 << 10 /* As for a download. */
};

struct checksum {
    uint8_t id[crypto_generichash_BYTES_MIN];
    uint8_t digest[MD5_BYTES];
    uint64_t bytes; /* Of the file; 0 in a free place. */
};

/* These stay in memory, so that an erased file leaves no fingerprint on the disk. */
static struct checksum checksum_sets[CHECKSUM_SETS][CHECKSUM_WAYS];
static pthread_mutex_t checksum_lock = PTHREAD_MUTEX_INITIALIZER;

/* Returns the file's place, or else that of the file which is cheapest to read again. */
static struct checksum *checksum_place(const struct checksum *file)
{
    struct checksum *set = checksum_sets[(file->id[0] << 8 | file->id[1]) % CHECKSUM_SETS];
    struct checksum *smallest = set;
    for (size_t i = 0; i < CHECKSUM_WAYS; i++) {
        if (memcmp(set[i].id, file->id, sizeof file->id) == 0) {
            return &set[i];
        }
        smallest = set[i].bytes < smallest->bytes ? &set[i] : smallest;
    }
    return smallest;
}

static bool checksum_compute(struct request *request, struct checksum *file)
{
    struct md5 md5;
    uint8_t *part = malloc(CHECKSUM_PART_BYTES);
    bool good = part != NULL || gateway_check(request, MESHSYNC_E_NO_MEMORY);
    md5_init(&md5);
    while (good && md5.bytes < file->bytes) {
        const uint64_t left = file->bytes - md5.bytes;
        size_t len = left < CHECKSUM_PART_BYTES ? (size_t)left : CHECKSUM_PART_BYTES;
        good = download_peek(request, md5.bytes, part, &len);
        md5_add(&md5, part, good ? len : 0);
    }
    md5_finish(&md5, file->digest);
    free(part);
    return good;
}

bool s3_checksum(struct request *request, char text[S3_CHECKSUM_BYTES])
{
    const meshsync_value *value = download_value(request->download);
    struct checksum file = {.bytes = value_length(value)};
    /* A member of one space must learn nothing about a file of another by naming its id. */
    uint8_t scope[MESHSYNC_SPACE_ID_BYTES + 1] = {value->type == MESHSYNC_VALUE_CONTENT};
    const uint8_t *space = meshsync_space_id(request->ctx.space);
    if (space != NULL) {
        memcpy(scope + 1, space, MESHSYNC_SPACE_ID_BYTES);
    }
    (void)crypto_generichash(file.id, sizeof file.id, value->bytes.data, value->bytes.len, scope,
                             sizeof scope);
    (void)pthread_mutex_lock(&checksum_lock);
    const struct checksum found = *checksum_place(&file);
    (void)pthread_mutex_unlock(&checksum_lock);
    if (memcmp(found.id, file.id, sizeof file.id) == 0) {
        file = found;
    } else if (checksum_compute(request, &file)) {
        (void)pthread_mutex_lock(&checksum_lock);
        *checksum_place(&file) = file;
        (void)pthread_mutex_unlock(&checksum_lock);
    } else {
        return false;
    }
    (void)sodium_bin2base64(text, S3_CHECKSUM_BYTES, file.digest, sizeof file.digest,
                            sodium_base64_VARIANT_ORIGINAL);
    return true;
}
