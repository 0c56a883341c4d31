/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the segment at the start of a part file, from which a lost index is rebuilt. The input
 * lists edits of a valid segment, each a position and a mask. The checksum stays valid. */
#include "content_store/pieces.h"
#include "content_store/split.h"
#include "fuzz/kit.h"

enum { PART_PIECE_BYTES = 1000, PART_PIECES = 3, PART_BYTES = PART_PIECES * PART_PIECE_BYTES };
#define PART_FILE (MSY_CS_PART | 16)

/* The content is one chunk in several pieces. */
static struct msy_content_root part_write(struct msy_cstore *store, const uint8_t *bytes,
                                          struct kit_input input)
{
    static struct msy_cs_segment segment;
    const struct msy_cs_piece head = msy_cs_segment_head(PART_FILE);
    struct msy_cs_piece piece = head;
    struct msy_content_root root = {.size = PART_BYTES};
    memset(&segment, 0, sizeof segment);
    msy_chunks_hash(&(meshsync_bytes){bytes, PART_BYTES}, 1, &root.id);
    memcpy(segment.tail, root.id, sizeof root.id);
    msy_cs_root_encode(&root, segment.root);
    msy_put_be64(segment.file, PART_FILE);
    segment.tail_count = PART_PIECES;
    for (size_t i = 0; i < PART_PIECES; i++) {
        piece = (struct msy_cs_piece){
            {(uint8_t)i}, PART_FILE, msy_cs_piece_end(&piece), PART_PIECE_BYTES, 1};
        msy_cs_segment_append(&segment, &piece);
        kit_must(msy_cs_piece_write(store, &piece, bytes + i * PART_PIECE_BYTES) == 0);
    }
    while (input.at != input.end) {
        const size_t at = kit_u16(&input) % sizeof segment;
        ((uint8_t *)&segment)[at] ^= kit_u8(&input);
    }
    msy_put_be32(segment.crc, msy_cs_segment_crc(&segment));
    kit_must(msy_cs_piece_write(store, &head, &segment) == 0);
    return root;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t bytes[PART_BYTES], found[PART_BYTES];
    struct msy_cstore_options options = {.alloc = &kit_node()->alloc, .bytes_max = 1 << 30};
    struct msy_cstore *store = NULL;
    struct msy_cstore_reader *reader = NULL;
    size_t got = 0;
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)(i % 251);
    }
    kit_must(msy_cstore_disk_new(options.alloc, &options.disk) == MESHSYNC_OK &&
             msy_cstore_open(&options, &store, NULL) == MESHSYNC_OK);
    const struct msy_content_root root =
        part_write(store, bytes, (struct kit_input){data, size > 0 ? data + size : data});
    /* One bad file must not fail the rebuild. */
    kit_must(msy_cs_adopt_part(store, PART_FILE) == MESHSYNC_OK);
    kit_must(msy_cs_recover_splits(store, true) == MESHSYNC_OK);
    kit_must(msy_cstore_sync(store, NULL) == MESHSYNC_OK);
    kit_must(msy_cstore_reader_new(store, &root, &reader) == MESHSYNC_OK);
    const meshsync_status status = msy_cstore_read(reader, 0, found, sizeof found, &got);
    kit_must(status == MESHSYNC_OK ? got == sizeof bytes && memcmp(found, bytes, got) == 0
                                   : size > 0);
    msy_cstore_reader_free(reader);
    msy_cstore_close(store);
    msy_cstore_disk_free(options.disk);
    return 0;
}
