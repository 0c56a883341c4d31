/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a block with the base at the current shift, one probe at a time. Where they stop
 * agreeing, an anchor gives a new shift, which then extends backwards as far as it fits better. */
#include "patch/align.h"

enum {
    ALIGN_PROBE_BYTES = 512,
    /* Floats that have changed keep their high byte, which is a quarter of a 32-bit word. */
    ALIGN_EQUAL_MIN = ALIGN_PROBE_BYTES / 5,
    ALIGN_WINDOW_BYTES = 64 << 10, /* The base is read in such parts, since the shift may change. */
    ALIGN_JUMPS_MAX = 64,          /* In one block. zstd finds whatever moves more often. */
    /* A codec describes a shorter identical run in fewer bytes than two more segments take. */
    ALIGN_COPY_BYTES_MIN = 4096,
    ALIGN_TILE_BYTES = ALIGN_COPY_BYTES_MIN / 2,
    /* Copies have multiples of this length, so that the words of the rest stay aligned. */
    ALIGN_WORD_BYTES = 8
};
_Static_assert(2 * (MSY_PATCH_BLOCK_BYTES / ALIGN_COPY_BYTES_MIN) + 3 * (ALIGN_JUMPS_MAX + 1) <=
                   MSY_PATCH_SEGMENTS_MAX,
               "a block has room for its copies, and for the ends of each stretch");

/* A part of a block, by offsets within it. */
struct align_part {
    size_t first, end;
};

struct align_pass {
    struct msy_aligner *aligner;
    struct msy_patch_block *block;
    meshsync_bytes target;
    size_t stretch; /* Where the current shift began to apply. */
    size_t loaded;  /* The source is filled up to here. */
};

static size_t align_min(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Gets the bytes of a part that a shift maps into the base. */
static struct align_part align_clip(const struct align_pass *pass, uint64_t shift,
                                    struct align_part part)
{
    const int64_t origin = (int64_t)(pass->block->range.first + shift);
    const int64_t low = -origin, high = (int64_t)pass->aligner->base_size - origin;
    const int64_t first = low > (int64_t)part.first ? low : (int64_t)part.first;
    const int64_t end = high < (int64_t)part.end ? high : (int64_t)part.end;
    return first < end ? (struct align_part){(size_t)first, (size_t)end}
                       : (struct align_part){part.end, part.end};
}

static meshsync_status align_load(const struct align_pass *pass, uint64_t shift,
                                  struct align_part part, uint8_t *buffer)
{
    const struct align_part inside = align_clip(pass, shift, part);
    memset(buffer + part.first, 0, inside.first - part.first);
    memset(buffer + inside.end, 0, part.end - inside.end);
    if (inside.first == inside.end) {
        return MESHSYNC_OK;
    }
    return msy_patch_read(pass->aligner->base, pass->block->range.first + shift + inside.first,
                          buffer + inside.first, inside.end - inside.first, NULL);
}

static void align_add(const struct align_pass *pass, size_t first, size_t end,
                      enum msy_segment_kind kind)
{
    const uint64_t base_offset = pass->block->range.first + pass->aligner->shift + first;
    msy_block_add(pass->block, (struct msy_segment){base_offset, (uint32_t)(end - first), kind});
}

/* Adds the segments of the current stretch, which ends at `end`. */
static void align_close(struct align_pass *pass, size_t end)
{
    const uint8_t *target = pass->target.data, *source = pass->aligner->source;
    const struct align_part inside =
        align_clip(pass, pass->aligner->shift, (struct align_part){pass->stretch, end});
    size_t done = inside.first;
    align_add(pass, pass->stretch, inside.first, MSY_SEGMENT_NEW);
    for (size_t at = done; at + ALIGN_TILE_BYTES <= inside.end;) {
        struct align_part same = {at, at};
        while (same.end + ALIGN_TILE_BYTES <= inside.end &&
               memcmp(target + same.end, source + same.end, ALIGN_TILE_BYTES) == 0) {
            same.end += ALIGN_TILE_BYTES;
        }
        if (same.end == at) {
            at += ALIGN_TILE_BYTES;
            continue;
        }
        while (same.first > done && target[same.first - 1] == source[same.first - 1]) {
            same.first--;
        }
        while (same.end < inside.end && target[same.end] == source[same.end]) {
            same.end++;
        }
        at = same.end;
        same.end -= (same.end - same.first) % ALIGN_WORD_BYTES;
        if (same.end - same.first >= ALIGN_COPY_BYTES_MIN) {
            align_add(pass, done, same.first, MSY_SEGMENT_CHANGED);
            align_add(pass, same.first, same.end, MSY_SEGMENT_COPIED);
            done = same.end;
        }
    }
    align_add(pass, done, inside.end, MSY_SEGMENT_CHANGED);
    align_add(pass, inside.end, end, MSY_SEGMENT_NEW);
    pass->stretch = end;
}

/* Changes to a shift that fits at the end of `lost`, from the point where that gains most. */
static meshsync_status align_jump(struct align_pass *pass, struct align_part lost, uint64_t shift)
{
    struct msy_aligner *aligner = pass->aligner;
    const uint8_t *target = pass->target.data;
    const meshsync_status status = align_load(pass, shift, lost, aligner->spare);
    if (status != MESHSYNC_OK) {
        return status;
    }
    size_t cut = lost.end;
    int64_t gain = 0, best = 0;
    for (size_t at = lost.end; at-- > lost.first;) {
        gain += (target[at] == aligner->spare[at]) - (target[at] == aligner->source[at]);
        if (gain >= best) {
            best = gain;
            cut = at;
        }
    }
    align_close(pass, cut);
    memcpy(aligner->source + cut, aligner->spare + cut, lost.end - cut);
    aligner->shift = shift;
    pass->loaded = lost.end;
    return MESHSYNC_OK;
}

static bool align_agrees(const uint8_t *target, const uint8_t *source)
{
    uint16_t equal = 0;
    for (size_t i = 0; i < ALIGN_PROBE_BYTES; i++) {
        equal = (uint16_t)(equal + (target[i] == source[i]));
    }
    return equal > ALIGN_EQUAL_MIN;
}

static meshsync_status align_load_until(struct align_pass *pass, size_t needed)
{
    if (needed <= pass->loaded) {
        return MESHSYNC_OK;
    }
    const struct align_part window = {
        pass->loaded, align_min(pass->target.len, pass->loaded + ALIGN_WINDOW_BYTES)};
    pass->loaded = window.end;
    return align_load(pass, pass->aligner->shift, window, pass->aligner->source);
}

meshsync_status msy_align_block(struct msy_aligner *aligner, const uint8_t *target,
                                struct msy_patch_block *block)
{
    const size_t len = (size_t)(block->range.end - block->range.first);
    struct align_pass pass = {.aligner = aligner, .block = block, .target = {target, len}};
    size_t agreed = 0; /* The start of the last probe that agreed, in which a change may begin. */
    uint32_t jumps = 0;
    for (size_t at = 0; at < len;) {
        const size_t probe = at;
        uint64_t base_offset = 0;
        at = align_min(len, probe + ALIGN_PROBE_BYTES);
        meshsync_status status = align_load_until(&pass, at);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (at - probe < ALIGN_PROBE_BYTES ||
            align_agrees(target + probe, aligner->source + probe)) {
            agreed = probe;
            continue;
        }
        aligner->was_lost = true;
        size_t found = probe;
        if (aligner->anchors == NULL || jumps == ALIGN_JUMPS_MAX ||
            !msy_anchors_find(aligner->anchors, pass.target, &found, at, &base_offset)) {
            continue;
        }
        const uint64_t shift = base_offset - (block->range.first + found);
        if (shift == aligner->shift) {
            continue;
        }
        status = align_jump(&pass, (struct align_part){agreed, found + 1}, shift);
        if (status != MESHSYNC_OK) {
            return status;
        }
        at = agreed = found + 1;
        jumps++;
    }
    align_close(&pass, len);
    return MESHSYNC_OK;
}

void msy_align_matches(const struct msy_patch_match *matches, size_t count,
                       struct msy_patch_block *block)
{
    uint64_t done = block->range.first;
    size_t low = 0, high = count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (matches[middle].offset + matches[middle].len > done) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    for (size_t i = low; i < count && matches[i].offset < block->range.end; i++) {
        const struct msy_patch_match *match = &matches[i];
        const uint64_t first = match->offset > done ? match->offset : done;
        const uint64_t limit = match->offset + match->len;
        const uint64_t end = limit < block->range.end ? limit : block->range.end;
        if (match->len < ALIGN_COPY_BYTES_MIN) {
            continue;
        }
        msy_block_add(block, (struct msy_segment){0, (uint32_t)(first - done), MSY_SEGMENT_NEW});
        msy_block_add(block, (struct msy_segment){match->base_offset + (first - match->offset),
                                                  (uint32_t)(end - first), MSY_SEGMENT_COPIED});
        done = end;
    }
    msy_block_add(block,
                  (struct msy_segment){0, (uint32_t)(block->range.end - done), MSY_SEGMENT_NEW});
}
