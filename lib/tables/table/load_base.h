/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The fingerprints of a mirror's input, from which the next mirror tells what its input changes. A
 * version of the table cannot serve for that once it holds edits that the input lacks.
 *
 *   base = "MSB1", be64 table, varint hashed, varint names, name..., row..., be32 CRC-32C
 *   name = the stored name of a column, and a zero byte
 *   row  = the 16-byte hash of its key, and a be64 fingerprint for each of the first `hashed` names
 *
 * A base is outdated if later mirrors may have run, as after a restore from a backup. It is then
 * passed after MSY_BASE_OUTDATED, a time, the version at which it was current, and a zero byte. The
 * input may have received the table's changes up to that time, which is in Unix milliseconds. Those
 * bytes are never stored, and precede nothing if the base is given as a version.
 */
#ifndef MSY_TABLE_LOAD_BASE_H
#define MSY_TABLE_LOAD_BASE_H

#include <meshsync/table.h>
#include <meshsync/version.h>

#include "table/cell_type.h"
#include "table/key_set.h"
#include "table/name_index.h"

#define MSY_BASE_OUTDATED "outdated since "
enum { MSY_BASE_TIME_DIGITS = 20 };

/* Start with all zeros, except for what `rows` needs. It borrows the parsed bytes. */
struct msy_base {
    uint64_t table; /* Identifies the space, the table and its generation. */
    struct msy_name_index names;
    uint64_t hashed;
    struct msy_key_set rows;
    const uint8_t *data;
};

/* Returns E_INVALID for damaged bytes, or E_NO_MEMORY. */
meshsync_status msy_base_parse(struct msy_base *base, meshsync_bytes bytes);
/* Frees the base, and leaves it without rows and columns. */
void msy_base_clear(struct msy_base *base);
/* Returns the fingerprints of a row, or NULL if the base lacks it. */
const uint8_t *msy_base_row(const struct msy_base *base, meshsync_bytes key);
/* `row` may be NULL, and `column`, from base->names, may be MSY_NAME_ABSENT. */
uint64_t msy_base_cell(const struct msy_base *base, const uint8_t *row, uint32_t column);
/* A missing cell has the fingerprint 0. Widening a number keeps its fingerprint. */
meshsync_status msy_base_fingerprint(const meshsync_cell *cell, struct msy_buf *scratch,
                                     uint64_t *print);

/* Removes the prefix of an outdated base, and returns its time and version, or NULL. */
const char *msy_base_take_outdated(meshsync_bytes *bytes);
/* Returns true if a device has made a change with the job and the run of this lineage. */
bool msy_base_is_own(const meshsync_history_change *change, const uint8_t *device,
                     const meshsync_lineage *lineage);
/* Gets the former names that an input with this base may still use, with their types. An empty base
 * allows all. `columns` needs an item for each of the names in the handle's last info. */
meshsync_status msy_base_former_columns(meshsync_table *handle, meshsync_bytes base,
                                        meshsync_column *columns, size_t *count);

/* These functions write a base in this order. Only the last reports a failed append. */
void msy_base_begin(struct msy_buf *out, uint64_t table, uint64_t hashed, uint64_t names);
void msy_base_add_name(struct msy_buf *out, const char *name);
void msy_base_add_row(struct msy_buf *out, meshsync_bytes key, const uint64_t *prints,
                      size_t count);
meshsync_status msy_base_end(struct msy_buf *out);

#endif
