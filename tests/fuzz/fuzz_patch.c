/* SPDX-License-Identifier: Apache-2.0 */
/* The first byte of an input selects its role: a patch, a block of differences, or edits from which
 * a patch is written and applied. */
#include "base/entropy.h"
#include "fuzz/kit.h"
#include "patch/coder.h"
#include "unit/patch/patch_kit.h"

enum { BASE_BYTES = 32 << 10, TARGET_BYTES_MAX = 1 << 20 };

static struct msy_alloc alloc;
static struct msy_buf target, encoded, decoded;
static struct msy_coder *coder;
static uint8_t base[BASE_BYTES];

static void read_patch(meshsync_bytes input)
{
    struct msy_patch_footer footer;
    if (patch_kit_apply(&alloc, msy_bytes(base, sizeof base), input, &decoded) == MESHSYNC_OK) {
        const uint8_t *last = input.data + input.len - MSY_PATCH_FOOTER_BYTES;
        const struct msy_content_root root = patch_kit_root(msy_buf_bytes(&decoded));
        kit_must(msy_patch_footer_decode(msy_bytes(last, MSY_PATCH_FOOTER_BYTES), &footer, NULL) ==
                 MESHSYNC_OK);
        kit_must(memcmp(root.id, footer.target.id, sizeof root.id) == 0);
    }
}

/* Both ways to a word's rank must accept the same inputs, with the same result. */
static void read_differences(struct kit_input input)
{
    static uint8_t results[2][BASE_BYTES];
    const size_t len = kit_u16(&input) % BASE_BYTES + 1, start = BASE_BYTES - len;
    const meshsync_bytes block = kit_take(&input, SIZE_MAX);
    bool is_valid[2];
    for (size_t way = 0; way < 2; way++) {
        coder->differences.uses_vectors = way == 1 && msy_differences_have_vectors();
        memcpy(results[way] + start, base, len);
        is_valid[way] =
            msy_differences_decode(&coder->differences, block, results[way] + start, len);
    }
    kit_must(is_valid[0] == is_valid[1]);
    kit_must(!is_valid[0] || memcmp(results[0] + start, results[1] + start, len) == 0);
}

static void write_patch(struct kit_input input)
{
    msy_buf_reset(&target);
    while (input.at < input.end && target.len < TARGET_BYTES_MAX / 4) {
        const size_t first = kit_u16(&input) % BASE_BYTES;
        const size_t len = kit_u16(&input) % (BASE_BYTES - first), step = kit_u8(&input);
        const meshsync_bytes added = kit_take(&input, kit_u8(&input));
        kit_must(msy_buf_append(&target, base + first, len) == MESHSYNC_OK);
        for (size_t at = 0; step > 0 && at < len; at += step) {
            target.data[target.len - len + at]++;
        }
        kit_must(msy_buf_append(&target, added.data, added.len) == MESHSYNC_OK);
    }
    if (target.len < MSY_PATCH_TARGET_BYTES_MIN) {
        return;
    }
    meshsync_bytes old = {base, sizeof base}, new = msy_buf_bytes(&target);
    const struct msy_patch_chain from = {.plain = patch_kit_source(&old)};
    const struct msy_patch_chain to = {.plain = patch_kit_source(&new)};
    const struct msy_patch_job job = {.target_root = patch_kit_root(new),
                                      .base_root = patch_kit_root(old),
                                      .target = &to,
                                      .base = &from};
    kit_must(patch_kit_write(&alloc, &job, &encoded) == MESHSYNC_OK);
    kit_must(patch_kit_apply(&alloc, old, msy_buf_bytes(&encoded), &decoded) == MESHSYNC_OK);
    kit_must(msy_bytes_equal(msy_buf_bytes(&decoded), new));
}

static void set_up(void)
{
    struct msy_prng prng;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&target, &alloc, TARGET_BYTES_MAX);
    msy_buf_init(&encoded, &alloc, SIZE_MAX);
    msy_buf_init(&decoded, &alloc, TARGET_BYTES_MAX);
    coder = msy_coder_new(&alloc, false);
    kit_must(coder != NULL);
    msy_prng_init(&prng, 1);
    for (size_t at = 0; at < BASE_BYTES; at++) { /* It resembles 16-bit floats. */
        base[at] = (uint8_t)(msy_prng_next(&prng) & (at % 2 == 0 ? 0xff : 0x83));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, data + size};
    if (coder == NULL) {
        set_up();
    }
    switch (kit_u8(&input) % 3) {
    case 0: read_patch(kit_take(&input, SIZE_MAX)); break;
    case 1: read_differences(input); break;
    default: write_patch(input); break;
    }
    return 0;
}
