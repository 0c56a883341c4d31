/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the readers of encrypted regions and frames with files that were written, damaged, cut
 * short, and given authentic messages of any content. Each step of the input has 7 bytes. */
#include <sys/mman.h>

#include "content_store/region.h"
#include "files/frames.h"
#include "fuzz/kit.h"
#include "secure/aead.h"
#include "secure/crypto.h"

enum { STEPS_MAX = 16, BLOCK_BYTES = 32768, LENGTH_BYTES = 4 + MSY_AEAD_EXTRA_BYTES };
static const uint8_t key[MSY_AEAD_KEY_BYTES] = {1};
static uint8_t pattern[1 << 16], found[1 << 16];

static void forge_length(const struct msy_cs_region *region, bool is_back, uint32_t len)
{
    const uint64_t end =
        msy_cs_region_bytes(key, region->size < BLOCK_BYTES ? region->size : BLOCK_BYTES);
    const uint8_t context[33] = {is_back};
    uint8_t plain[4];
    uint8_t sealed[LENGTH_BYTES];
    msy_put_be32(plain, len);
    msy_aead_seal(sealed, msy_bytes(plain, sizeof plain), msy_bytes(context, sizeof context), key);
    (void)msy_cs_file_write(region->file, is_back ? end - sizeof sealed : 0,
                            msy_bytes(sealed, sizeof sealed));
}

static void step_region(const struct msy_cs_region *region, struct kit_input *input)
{
    const uint8_t op = kit_u8(input) % 6;
    const uint32_t at = kit_u16(input) % (uint32_t)region->size;
    const uint32_t number = kit_u16(input);
    const size_t len = number < region->size - at ? number : region->size - at;
    const meshsync_bytes noise = kit_take(input, 2);
    if (op == 0) { /* Writing repairs any damage. */
        kit_must(msy_cs_region_write(region, at, msy_bytes(pattern + at, len)) == 0);
        kit_must(msy_cs_region_read(region, at, found, len) == 0);
        kit_must(memcmp(found, pattern + at, len) == 0);
    } else if (op == 1) {
        (void)msy_cs_region_read(region, at, found + sizeof found - len, len);
    } else if (op == 2) {
        (void)msy_cs_file_write(region->file, number, noise);
    } else if (op == 3) {
        (void)msy_cs_file_resize(region->file, number);
    } else {
        forge_length(region, op == 5, number << at % 17);
    }
}

/* Seals the input as a chain of messages, each after a byte with its length, and reads frames. */
static void read_frames(const struct msy_cs_region *region, struct kit_input *input)
{
    const struct msy_file file = {.fd = region->file->fd, .label = "", .alloc = region->alloc};
    uint8_t derived[MSY_AEAD_KEY_BYTES];
    uint8_t tag[MSY_AEAD_TAG_BYTES] = {0};
    struct msy_frames frames;
    uint8_t type;
    msy_derive_key(derived, key, "meshsync frames", msy_bytes("p", 1));
    for (uint64_t at = 0; input->at < input->end && at < BLOCK_BYTES;) {
        const meshsync_bytes plain = kit_take(input, kit_u8(input));
        msy_aead_seal(found, plain, msy_bytes(tag, sizeof tag), derived);
        memcpy(tag, found + MSY_AEAD_NONCE_BYTES + plain.len, sizeof tag);
        (void)msy_cs_file_write(region->file, at,
                                msy_bytes(found, plain.len + MSY_AEAD_EXTRA_BYTES));
        at += plain.len + MSY_AEAD_EXTRA_BYTES;
    }
    msy_frames_init(&frames, &file, 0, NULL);
    msy_frames_encrypt(&frames, key, msy_bytes("p", 1));
    while (msy_frames_next(&frames, &type) == MESHSYNC_OK) {
    }
    msy_frames_fini(&frames);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, data + size};
    struct msy_alloc alloc;
    struct msy_cs_file file = {.fd = memfd_create("fuzz", MFD_CLOEXEC)};
    const struct msy_cs_region region = {
        .file = &file, .size = kit_u16(&input), .key = key, .alloc = &alloc};
    kit_must(file.fd >= 0 && msy_crypto_init() == MESHSYNC_OK);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_stream(pattern, sizeof pattern, key, key);
    if (region.size == 0) {
        read_frames(&region, &input);
    }
    for (int i = 0; region.size > 0 && i < STEPS_MAX && input.at < input.end; i++) {
        step_region(&region, &input);
    }
    msy_cs_file_close(&file);
    kit_must(alloc.bytes_used == 0);
    return 0;
}
