/* SPDX-License-Identifier: Apache-2.0 */
/* The input of the file reader, and the spelling of options in its messages. The reader is shared
 * by meshnode and the Python extension, so it depends on neither. */
#ifndef READER_INPUT_H
#define READER_INPUT_H

#include <stddef.h>
#include <sys/types.h>

enum spelling {
    SPELLING_FLAGS,   /* --skip-lines 2 */
    SPELLING_KEYWORDS /* skip_lines=2 */
};

struct reader_input {
    /* Reads up to len bytes. Returns 0 at the end of the input, or -1 on error. */
    ssize_t (*read)(void *self, void *data, size_t len);
    void *self;
    enum spelling spelling;
};

/* Marks an option in a message, as in OPTION("skip-lines 2"), for spell_options(). An argument in
 * capitals is a placeholder. Text from the input must pass through cell_show(), which removes the
 * marks. */
#define OPTION(text) "\001" text "\002"

/* Copies a message to `out`, and writes each marked option in the given spelling. Returns out. */
const char *spell_options(const char *message, enum spelling spelling, char *out, size_t size);

#endif
