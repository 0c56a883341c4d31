/* SPDX-License-Identifier: Apache-2.0 */
/* Decompresses an input that is in the gzip format, and refuses a Parquet file. Both are known by
 * their first bytes, because a pipe has no name. Any other input passes through. */
#ifndef MESHNODE_IMPORT_EXPORT_UNPACK_H
#define MESHNODE_IMPORT_EXPORT_UNPACK_H

#include "reader/input.h"

#define UNPACK_PARQUET                                                                             \
    "the input is a Parquet file, which meshnode does not read; load it in Python with "           \
    "space.create_table(NAME, PATH, key=COLUMN) or table.load(PATH), or save it as CSV"

struct unpack;

/* Returns NULL if out of memory. */
struct unpack *unpack_new(struct reader_input source);
struct reader_input unpack_input(struct unpack *unpack);
/* Returns why a read has failed, or NULL if none has or if the source itself failed. */
const char *unpack_problem(const struct unpack *unpack);
void unpack_free(struct unpack *unpack);

#endif
