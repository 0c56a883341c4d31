/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one way from the bytes of an input to text. Whatever people and programs saved comes out as
 * UTF-8 without a byte order mark, or the words say what it is instead.
 */
#ifndef MESHNODE_TRANSFER_ENCODING_H
#define MESHNODE_TRANSFER_ENCODING_H

#include <iconv.h>

#include "io.h"

enum { SOURCE_RAW_BYTES = 16 * 1024, SOURCE_WORDS_BYTES = 192 };

struct source {
    struct io *io;
    const char *encoding; /* What is no UTF-8, or NULL. Lent. */
    iconv_t converter;    /* Only while converts. */
    uint8_t *raw;         /* Bytes as they came; owned. */
    size_t raw_len, raw_at;
    bool begun, ended, converts;
    bool marked;                    /* The text itself shows its encoding. */
    char wrong[SOURCE_WORDS_BYTES]; /* Why nothing more comes; "" while all is well. */
};

/*
 * encoding: of bytes without a mark, by a name that the C library knows; NULL: UTF-8. A byte order
 * mark is believed first.
 */
void source_init(struct source *source, struct io *io, const char *encoding);
void source_fini(struct source *source);
/* Up to len bytes of UTF-8, len being 8 at least; 0: the end; -1: wrong says why. */
ssize_t source_read(struct source *source, void *data, size_t len);
/* Can this C library read an encoding of that name? */
bool source_knows(const char *encoding);

#endif
