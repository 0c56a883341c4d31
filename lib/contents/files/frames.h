/* SPDX-License-Identifier: Apache-2.0 */
/* Sequences of checksummed frames, which hold settings and contents in files and streams
 * (docs/internals/archive-format.md). These functions need no turn. */
#ifndef MSY_FILES_FRAMES_H
#define MSY_FILES_FRAMES_H

#include "base/buf.h"
#include "files/sealed_file.h"

/* Maximum size of a frame, which bounds the memory of its reader. */
#define MSY_ARCHIVE_FRAME_BYTES_MAX (2u << 20)

enum msy_frame_type {
    MSY_FRAME_BEGIN = 1,
    MSY_FRAME_END = 2,
    MSY_FRAME_SPACE = 3,
    MSY_FRAME_RULES = 4,
    MSY_FRAME_PIN = 5,
    MSY_FRAME_DATA = 6,
    MSY_FRAME_COUNTS = 7,
    MSY_FRAME_FOLDER = 8
};

struct msy_frames {
    struct msy_file file; /* Borrowed. */
    uint64_t at;
    uint32_t crc; /* Of all frames so far, so that none can be dropped or moved. */
    bool has_begun;
    struct msy_buf buf; /* The payload to write next, or the one that was read last. */
    meshsync_error *error;
    const uint8_t *key; /* NULL unless the frames are encrypted. */
    meshsync_bytes purpose;
    uint8_t last_tag[16]; /* Authenticated with the next message, which fixes their order. */
    struct msy_buf sealed;
};

void msy_frames_init(struct msy_frames *frames, const struct msy_file *file, uint64_t at,
                     meshsync_error *error);
/* Encrypts all frames with a store key, unless it is NULL. Both arguments are borrowed. */
void msy_frames_encrypt(struct msy_frames *frames, const uint8_t *key, meshsync_bytes purpose);
void msy_frames_fini(struct msy_frames *frames);
/* Writes frames->buf and empties it. Reports a failure of any append to it. */
meshsync_status msy_frames_put(struct msy_frames *frames, enum msy_frame_type type);
/* Reads a frame into frames->buf. Returns E_END for the END frame. */
meshsync_status msy_frames_next(struct msy_frames *frames, uint8_t *type);
/* Fails unless the file ends here. */
meshsync_status msy_frames_check_end(struct msy_frames *frames);
/* Reports that the last frame is damaged or malformed. Returns E_STORE_CORRUPT. */
meshsync_status msy_frames_damaged(const struct msy_frames *frames);

#endif
