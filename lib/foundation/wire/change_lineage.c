/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a commit's metadata between meshsync_lineage and the canonical msgpack map in a change
 * header. */
#include "wire/change_lineage.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "wire/msgpack_check.h"

static const char *const lineage_inputs = "in";

static meshsync_bytes lineage_bytes(const char *text)
{
    return (meshsync_bytes){(const uint8_t *)text, strlen(text)};
}

/* ---- Writing ---- */

/* Validates one string. Uses strnlen() because the caller's string may be arbitrarily long. */
static meshsync_status lineage_check(const char *text, const char *what, meshsync_error *error)
{
    if (text == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "lineage: %s is NULL", what);
    }
    size_t len = strnlen(text, MESHSYNC_LINEAGE_BYTES_MAX + 1u);
    if (len > MESHSYNC_LINEAGE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "lineage: %s exceeds %d bytes; shorten it", what,
                        MESHSYNC_LINEAGE_BYTES_MAX);
    }
    return msy_utf8_valid(msy_bytes((const uint8_t *)text, len))
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "lineage: %s is not UTF-8", what);
}

static meshsync_status lineage_check_note(const meshsync_lineage *lineage, size_t at,
                                          meshsync_error *error)
{
    static const char *const reserved[] = {"in", "job", "run", "why"};
    const meshsync_note *note = &lineage->notes[at];
    meshsync_status status = lineage_check(note->name, "the name of a note", error);
    if (status == MESHSYNC_OK) {
        status = lineage_check(note->text, "the text of a note", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (size_t i = 0; i < sizeof reserved / sizeof reserved[0]; i++) {
        if (strcmp(note->name, reserved[i]) == 0) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "lineage: a note cannot be named \"%s\": set that member", reserved[i]);
        }
    }
    for (size_t i = 0; i < at; i++) {
        if (strcmp(note->name, lineage->notes[i].name) == 0) {
            return msy_fail(error, MESHSYNC_E_INVALID, "lineage: two notes are named \"%.64s\"",
                            note->name);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status lineage_check_all(const meshsync_lineage *lineage, meshsync_error *error)
{
    const char *const texts[] = {lineage->why, lineage->job, lineage->run};
    static const char *const names[] = {"why", "job", "run"};
    meshsync_status status = MESHSYNC_OK;
    /* Reject impossible counts early: each entry takes at least one byte. This also bounds the
     * loops below. */
    if (lineage->inputs_count > MESHSYNC_LINEAGE_BYTES_MAX ||
        lineage->notes_count > MESHSYNC_LINEAGE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "lineage: %zu inputs and %zu notes do not fit in %d bytes",
                        lineage->inputs_count, lineage->notes_count, MESHSYNC_LINEAGE_BYTES_MAX);
    }
    if ((lineage->inputs_count > 0 && lineage->inputs == NULL) ||
        (lineage->notes_count > 0 && lineage->notes == NULL)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "lineage: a count is set, but its array is NULL");
    }
    for (size_t i = 0; i < 3 && status == MESHSYNC_OK; i++) {
        status = texts[i] == NULL ? MESHSYNC_OK : lineage_check(texts[i], names[i], error);
    }
    for (size_t i = 0; i < lineage->inputs_count && status == MESHSYNC_OK; i++) {
        status = lineage_check(lineage->inputs[i], "an input", error);
        if (status == MESHSYNC_OK && lineage->inputs[i][0] == '\0') {
            status = msy_fail(error, MESHSYNC_E_INVALID, "lineage: input %zu is empty", i);
        }
    }
    for (size_t i = 0; i < lineage->notes_count && status == MESHSYNC_OK; i++) {
        status = lineage_check_note(lineage, i, error);
    }
    return status;
}

/* One entry of the metadata map. `text` is NULL for the entry that lists the inputs. */
struct lineage_pair {
    const char *name;
    const char *text;
};

static void lineage_smaller(struct lineage_pair *best, const char *after, const char *name,
                            const char *text)
{
    if ((after == NULL || strcmp(name, after) > 0) &&
        (best->name == NULL || strcmp(name, best->name) < 0)) {
        *best = (struct lineage_pair){name, text};
    }
}

/* Returns the entry with the smallest name greater than `after`. Entries are visited in this order
 * because the keys of a canonical map must be sorted. */
static struct lineage_pair lineage_next(const meshsync_lineage *lineage, const char *after)
{
    const struct lineage_pair texts[] = {
        {"job", lineage->job}, {"run", lineage->run}, {"why", lineage->why}};
    struct lineage_pair best = {NULL, NULL};
    if (lineage->inputs_count > 0) {
        lineage_smaller(&best, after, lineage_inputs, NULL);
    }
    for (size_t i = 0; i < 3; i++) {
        if (texts[i].text != NULL && texts[i].text[0] != '\0') {
            lineage_smaller(&best, after, texts[i].name, texts[i].text);
        }
    }
    for (size_t i = 0; i < lineage->notes_count; i++) {
        lineage_smaller(&best, after, lineage->notes[i].name, lineage->notes[i].text);
    }
    return best;
}

static meshsync_status lineage_put(const meshsync_lineage *lineage, const struct lineage_pair *pair,
                                   struct msy_buf *out)
{
    meshsync_status status = msy_mp_put_str(out, lineage_bytes(pair->name));
    if (status != MESHSYNC_OK || pair->text != NULL) {
        return status == MESHSYNC_OK ? msy_mp_put_str(out, lineage_bytes(pair->text)) : status;
    }
    status = msy_mp_put_array(out, (uint32_t)lineage->inputs_count);
    for (size_t i = 0; i < lineage->inputs_count && status == MESHSYNC_OK; i++) {
        status = msy_mp_put_str(out, lineage_bytes(lineage->inputs[i]));
    }
    return status;
}

meshsync_status msy_lineage_write(const meshsync_lineage *lineage, struct msy_buf *out,
                                  meshsync_error *error)
{
    uint32_t count = 0;
    msy_buf_reset(out);
    meshsync_status status = lineage_check_all(lineage, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct lineage_pair pair = lineage_next(lineage, NULL);
    for (; pair.name != NULL; pair = lineage_next(lineage, pair.name)) {
        count++;
    }
    if (count == 0) {
        return MESHSYNC_OK;
    }
    status = msy_mp_put_map(out, count);
    pair = lineage_next(lineage, NULL);
    for (; pair.name != NULL && status == MESHSYNC_OK; pair = lineage_next(lineage, pair.name)) {
        status = lineage_put(lineage, &pair, out);
    }
    if (status == MESHSYNC_E_LIMIT ||
        (status == MESHSYNC_OK && out->len > MSY_CHANGE_META_BYTES_MAX)) {
        msy_buf_reset(out);
        return msy_fail(
            error, MESHSYNC_E_LIMIT,
            "lineage exceeds %d bytes in total; shorten the strings or list fewer inputs",
            MESHSYNC_LINEAGE_BYTES_MAX);
    }
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "lineage: out of memory");
}

/* ---- Reading ---- */

void msy_lineage_init(struct msy_lineage_storage *storage, struct msy_alloc *alloc)
{
    memset(storage, 0, sizeof *storage);
    storage->alloc = alloc;
    msy_buf_init(&storage->text, alloc, 2 * MSY_CHANGE_META_BYTES_MAX);
}

void msy_lineage_fini(struct msy_lineage_storage *storage)
{
    msy_buf_fini(&storage->text);
    msy_free(storage->alloc, storage->inputs, storage->inputs_cap * sizeof *storage->inputs);
    msy_free(storage->alloc, storage->notes, storage->notes_cap * sizeof *storage->notes);
    storage->inputs = NULL;
    storage->notes = NULL;
    storage->inputs_cap = 0;
    storage->notes_cap = 0;
}

/* Stores a NUL-terminated copy of `text`. The buffer has room for the NUL, because it is as large
 * as the encoded map, where each string has a header. */
static const char *lineage_copy(struct msy_lineage_storage *storage, meshsync_bytes text)
{
    uint8_t *at = storage->text.data + storage->text.len;
    memcpy(at, text.data, text.len);
    at[text.len] = 0;
    storage->text.len += text.len + 1;
    return (const char *)at;
}

static meshsync_status lineage_read_inputs(struct msy_lineage_storage *storage,
                                           struct msy_cursor *value, meshsync_lineage *lineage)
{
    uint32_t count = 0;
    meshsync_bytes text;
    if (!msy_mp_array(value, &count)) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(storage->alloc, &storage->inputs, &storage->inputs_cap, count + 1,
                        sizeof *storage->inputs)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    while (lineage->inputs_count < count && msy_mp_str(value, &text)) {
        storage->inputs[lineage->inputs_count] = lineage_copy(storage, text);
        lineage->inputs_count += 1;
    }
    lineage->inputs = storage->inputs;
    return MESHSYNC_OK;
}

static meshsync_status lineage_read_pair(struct msy_lineage_storage *storage, meshsync_bytes name,
                                         meshsync_bytes raw, meshsync_lineage *lineage)
{
    const char **const texts[] = {&lineage->why, &lineage->job, &lineage->run};
    static const char *const names[] = {"why", "job", "run"};
    struct msy_cursor value;
    meshsync_bytes text;
    msy_cursor_init(&value, raw);
    if (msy_bytes_equal(name, lineage_bytes(lineage_inputs))) {
        return lineage_read_inputs(storage, &value, lineage);
    }
    if (!msy_mp_str(&value, &text)) {
        return MESHSYNC_OK;
    }
    for (size_t i = 0; i < 3; i++) {
        if (msy_bytes_equal(name, lineage_bytes(names[i]))) {
            *texts[i] = lineage_copy(storage, text);
            return MESHSYNC_OK;
        }
    }
    storage->notes[lineage->notes_count].name = lineage_copy(storage, name);
    storage->notes[lineage->notes_count].text = lineage_copy(storage, text);
    lineage->notes_count += 1;
    lineage->notes = storage->notes;
    return MESHSYNC_OK;
}

meshsync_status msy_lineage_read(struct msy_lineage_storage *storage, meshsync_bytes meta,
                                 meshsync_lineage *lineage)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    meshsync_bytes name;
    meshsync_bytes raw;
    *lineage = (meshsync_lineage){.size = lineage->size};
    msy_cursor_init(&cursor, meta);
    if (meta.len == 0 || !msy_mp_read(&cursor, &head) || head.type != MSY_MP_MAP) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(&storage->text);
    meshsync_status status = msy_buf_reserve(&storage->text, meta.len);
    if (status == MESHSYNC_OK &&
        !msy_array_grow(storage->alloc, &storage->notes, &storage->notes_cap,
                        (uint32_t)head.number + 1, sizeof *storage->notes)) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    for (uint64_t i = 0; i < head.number && status == MESHSYNC_OK; i++) {
        if (!msy_mp_str(&cursor, &name) || !msy_mp_raw(&cursor, &raw)) {
            break;
        }
        status = lineage_read_pair(storage, name, raw, lineage);
    }
    return status;
}
