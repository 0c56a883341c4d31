/* SPDX-License-Identifier: Apache-2.0 */
/* An anchor is a position whose preceding bytes have a rare hash. It also records some of the bytes
 * that follow, so that a search rejects false matches without reading the base. */
#include "patch/anchors.h"

enum {
    ANCHOR_KEY_SPAN = 64, /* The key holds four bits of 16 bytes, from every fourth one. */
    ANCHOR_RARITY_BITS = 5,
    ANCHOR_SAMPLES = 16,
    ANCHOR_SAMPLES_EQUAL_MIN = 12,
    ANCHOR_SAMPLE_STEP = 12,
    ANCHOR_SAMPLE_SPAN = ANCHOR_SAMPLES * ANCHOR_SAMPLE_STEP,
    ANCHOR_SPACING_MIN = 1024,
    ANCHOR_SLOT_BITS_MAX = 19
};

struct msy_anchor {
    uint64_t key;
    uint64_t offset; /* 0 in an empty slot. */
    uint8_t samples[ANCHOR_SAMPLES];
};

meshsync_status msy_anchors_init(struct msy_anchors *anchors, struct msy_alloc *alloc,
                                 uint64_t base_size)
{
    *anchors = (struct msy_anchors){.alloc = alloc, .slot_bits = 1, .spacing = ANCHOR_SPACING_MIN};
    while (base_size / anchors->spacing > UINT64_C(1) << (anchors->slot_bits - 1)) {
        if (anchors->slot_bits < ANCHOR_SLOT_BITS_MAX) {
            anchors->slot_bits++;
        } else {
            anchors->spacing *= 2;
        }
    }
    anchors->slots = msy_new(alloc, sizeof *anchors->slots << anchors->slot_bits);
    return anchors->slots == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
}

void msy_anchors_fini(struct msy_anchors *anchors)
{
    if (anchors->slots != NULL) {
        msy_free(anchors->alloc, anchors->slots, sizeof *anchors->slots << anchors->slot_bits);
    }
}

/* Returns NULL unless the key is one of the rare ones. */
static inline struct msy_anchor *anchors_slot(const struct msy_anchors *anchors, uint64_t key)
{
    const uint64_t hash = (key ^ key >> 31) * UINT64_C(0x9e3779b97f4a7c15);
    if (hash >> (64 - ANCHOR_RARITY_BITS) != 1) {
        return NULL;
    }
    return &anchors->slots[hash << ANCHOR_RARITY_BITS >> (64 - anchors->slot_bits)];
}

/* Returns the key of the position four bytes before `at`. */
static uint64_t anchors_key_before(const uint8_t *at)
{
    uint64_t key = 0;
    for (const uint8_t *byte = at - ANCHOR_KEY_SPAN; byte < at; byte += 4) {
        key = (key << 4) + *byte;
    }
    return key;
}

static void anchors_add_one(struct msy_anchors *anchors, uint64_t offset, meshsync_bytes bytes,
                            size_t start)
{
    size_t at = start + ANCHOR_KEY_SPAN + 3;
    const size_t end = start + ANCHOR_SPACING_MIN;
    if (at + ANCHOR_SAMPLE_SPAN >= bytes.len) {
        return;
    }
    for (uint64_t key = anchors_key_before(bytes.data + at);
         at < end && at + ANCHOR_SAMPLE_SPAN < bytes.len; at += 4) {
        key = (key << 4) + bytes.data[at];
        struct msy_anchor *slot = anchors_slot(anchors, key);
        if (slot != NULL && slot->offset == 0) {
            slot->key = key;
            slot->offset = offset + at;
            for (size_t i = 0; i < ANCHOR_SAMPLES; i++) {
                slot->samples[i] = bytes.data[at + (i + 1) * ANCHOR_SAMPLE_STEP];
            }
            return;
        }
    }
}

void msy_anchors_add(struct msy_anchors *anchors, uint64_t offset, meshsync_bytes bytes)
{
    for (uint64_t at = (0 - offset) % anchors->spacing; at < bytes.len; at += anchors->spacing) {
        anchors_add_one(anchors, offset, bytes, (size_t)at);
    }
}

static bool anchors_confirm(const struct msy_anchor *slot, const uint8_t *at)
{
    size_t equal = 0;
    for (size_t i = 0; i < ANCHOR_SAMPLES; i++) {
        equal += slot->samples[i] == at[(i + 1) * ANCHOR_SAMPLE_STEP];
    }
    return equal >= ANCHOR_SAMPLES_EQUAL_MIN;
}

bool msy_anchors_find(const struct msy_anchors *anchors, meshsync_bytes bytes, size_t *at,
                      size_t end, uint64_t *base_offset)
{
    const size_t first = *at < ANCHOR_KEY_SPAN ? ANCHOR_KEY_SPAN : *at;
    if (first + ANCHOR_SAMPLE_SPAN >= bytes.len) {
        return false;
    }
    end = end < bytes.len - ANCHOR_SAMPLE_SPAN ? end : bytes.len - ANCHOR_SAMPLE_SPAN;
    bool is_found = false;
    /* Data may have moved by any distance, so each of the four alignments gets a pass. */
    for (size_t start = first; start < first + 4; start++) {
        uint64_t key = anchors_key_before(bytes.data + start);
        for (size_t i = start; i < end; i += 4) {
            key = (key << 4) + bytes.data[i];
            const struct msy_anchor *slot = anchors_slot(anchors, key);
            if (slot != NULL && slot->key == key && anchors_confirm(slot, bytes.data + i)) {
                *at = end = i;
                *base_offset = slot->offset;
                is_found = true;
            }
        }
    }
    return is_found;
}
