/* SPDX-License-Identifier: Apache-2.0 */
/* The header of a bundle file, and the framing of its messages
 * (docs/internals/bundle-format.md). */
#ifndef MSY_ARCHIVE_BUNDLE_FILE_H
#define MSY_ARCHIVE_BUNDLE_FILE_H

#include "archive/bundle.h"
#include "files/sealed_file.h"
#include "wire/change.h"

enum {
    BUNDLE_VERSION = 1,
    BUNDLE_VERSION_IMAGES = 2,   /* Written only if the bundle has an image. */
    BUNDLE_VERSION_ENVELOPE = 3, /* It encrypts a bundle of another version. */
    BUNDLE_VERSION_TAIL = 4,     /* Contents follow the checksum. */
    BUNDLE_VERSION_COMPRESSED = 5,
    BUNDLE_VERSION_COMPRESSED_TAIL = 6,
    BUNDLE_MESSAGE_MISSING = 144,
    BUNDLE_MESSAGE_CLAIM = 145,
    BUNDLE_MESSAGE_HELD = 146,
    BUNDLE_HEADER_BYTES = 128,
    BUNDLE_MAGIC_BYTES = 16,
    /* Offsets of the header's fields. All other bytes are zero. */
    BUNDLE_AT_VERSION = 16,
    BUNDLE_AT_HAS_FILES = 20,
    BUNDLE_AT_SPACE = 24,
    BUNDLE_AT_MAKER = 40,
    BUNDLE_AT_LENGTH = 72,
    BUNDLE_AT_CHANGES = 80,
    BUNDLE_AT_CREATED = 88,
    BUNDLE_AT_GAP = 96,
    BUNDLE_AT_BASE_GAP = 104,
    BUNDLE_CHANNEL = 0 /* Messages need a channel number; bundles do not use it. */
};

#define BUNDLE_MAGIC "meshsync bundle"

/* A bundle being read or written. */
struct msy_bundle {
    struct msy_file file;
    struct msy_file_cipher cipher;
    uint8_t header[BUNDLE_HEADER_BYTES];
    meshsync_bundle_info info;
    uint32_t version;
    int level;                 /* When writing, the zstd level, or 0 for no compression. */
    uint64_t at;               /* Current offset in the file. */
    uint64_t end;              /* Offset after the last message. */
    struct msy_buf buf;        /* When writing, the messages not yet written to the file. When
                                  reading, the last message read. */
    struct msy_vector vector;  /* The version vector of the bundle's creator, extended by
                                  bundle_expand(). */
    struct msy_change *change; /* Scratch space for checking a change before it is written.
                                  Owned. */
    struct msy_buf hashes;     /* Scratch space for the op hashes of the change being checked. */
    struct msy_buf wanted;     /* The tags that the file requests or has (bundle_tags.c). */
    struct msy_alloc *alloc;
    const struct msy_bundle_job *job; /* NULL for a base. */
    struct msy_ticket *origin; /* When adopting, receives what the genesis record says. Owned. */
    meshsync_error *error;
    /* If set, these replace the file. `read` reads at the offset `at`. */
    meshsync_status (*write)(struct msy_bundle *bundle, meshsync_bytes bytes);
    meshsync_status (*read)(struct msy_bundle *bundle, uint8_t *out, size_t len);
    void *user;
    bool has_snapshots; /* Set when a SNAPSHOT message is read. */
};

void msy_bundle_init(struct msy_bundle *bundle, struct msy_alloc *alloc, meshsync_error *error);
void msy_bundle_fini(struct msy_bundle *bundle);
/* Opens a bundle for reading, and checks its header and checksum. */
meshsync_status msy_bundle_open(struct msy_bundle *bundle, const meshsync_node *node,
                                const char *path);
/* Reads the next message into bundle->buf. Returns E_END after the last message. */
meshsync_status msy_bundle_next(struct msy_bundle *bundle, uint8_t *type, meshsync_bytes *content);
/* Writes bundle->buf at the current offset, and empties it. */
meshsync_status msy_bundle_flush(struct msy_bundle *bundle);
/* Reports that the last message read is malformed. Returns E_PROTOCOL. */
meshsync_status msy_bundle_malformed(const struct msy_bundle *bundle);

#endif
