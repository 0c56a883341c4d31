/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes version records, share manifests, the entries of a version, and saved listings. No
 * accepted name may lead out of a directory. */
#include <stdio.h>
#include <stdlib.h>

#include "secure/crypto.h"
#include "workcopy/manifest.h"
#include "workcopy/versions.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_path(const char *path)
{
    static char whole[PATH_MAX + 2];
    if (snprintf(whole, sizeof whole, "/%s/", path) >= (int)sizeof whole ||
        strstr(whole, "/../") != NULL || strstr(whole, "//") != NULL ||
        strstr(whole, "/.git/") != NULL) {
        abort();
    }
}

static void check_record(meshsync_bytes input, struct msy_buf *out)
{
    static struct msy_wc_version version;
    /* Unknown flags and appended fields are dropped. */
    if (msy_wc_version_decode(input, &version) == MESHSYNC_OK &&
        (msy_wc_version_encode(&version, out) != MESHSYNC_OK || out->len > input.len ||
         memcmp(out->data + 2, input.data + 2, out->len - 2) != 0)) {
        abort();
    }
}

/* The first byte is the length of the key. */
static void check_entry(const uint8_t *data, size_t size)
{
    static char path[PATH_MAX];
    struct msy_wc_entry entry;
    const size_t len = size > 0 ? (size_t)data[0] * 2 + 1 : 0;
    if (len < size) {
        const meshsync_value value = {{data + 1 + len, size - 1 - len},
                                      .type = MESHSYNC_VALUE_CONTENT};
        if (msy_wc_entry_decode(msy_bytes(data + 1, len), &value, path, &entry)) {
            check_path(entry.path);
        }
    }
}

/* The input gets its magic and its checksum here. */
static void check_listing(meshsync_bytes input, struct msy_buf *out)
{
    static struct msy_wc_call call = {.record.dir_fd = -1};
    struct msy_wc_listing listing = {.count = 0};
    struct msy_wc_entry entry;
    call.alloc = out->alloc;
    if (msy_buf_append(out, "MSWL\1", 5) == MESHSYNC_OK &&
        msy_buf_append(out, input.data, input.len) == MESHSYNC_OK &&
        msy_buf_append_be32(out, msy_crc32c(0, out->data, out->len)) == MESHSYNC_OK &&
        msy_wc_listing_parse(&call, msy_buf_bytes(out), &listing) == MESHSYNC_OK) {
        for (uint32_t i = 0; i < listing.count; i++) {
            msy_wc_listing_at(&listing, i, &entry);
            check_path(msy_wc_listing_find(&listing, entry.path, NULL) ? entry.path : "");
        }
    }
    msy_wc_listing_fini(&listing);
    call.alloc = NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_wc_manifest manifest;
    struct msy_alloc alloc;
    struct msy_buf out;
    (void)msy_crypto_init();
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&out, &alloc, 1 << 20);
    check_record(msy_bytes(data, size), &out);
    msy_buf_reset(&out);
    check_listing(msy_bytes(data, size), &out);
    msy_buf_fini(&out);
    check_entry(data, size);
    if (msy_wc_manifest_parse(msy_bytes(data, size), &manifest)) {
        check_path(strchr(manifest.name, '/') == NULL ? manifest.name : "");
    }
    return 0;
}
