/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, writes and prunes the notes of a text. */
#include "ml/text/notes.h"

#include <meshsync/rules.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

enum {
    NOTES_OWN_WRITES_MAX = 128,
    NOTES_WRITES_MAX = 1024,
    NOTES_NOTE_BYTES_MAX = 1 << 19,
    NOTES_ENTRIES_MAX = 1 << 17, /* Above this, each write deletes the oldest note. */
    NOTES_LINE_TOKENS_MAX = 256, /* Longer lines are not copied. */
    NOTES_WRITE_BYTES = 2 * MESHSYNC_PATH_BYTES_MAX, /* Bounds a write without its value. */
    /* A name is the mark, a kind, a time, a device and a nonce. */
    NOTES_MARK = 0xff,
    NOTES_EDIT = 'e',
    NOTES_LINE = 'l',
    NOTES_ID_BYTES = 5,
    NOTES_NONCE_BYTES = 3,
    NOTES_TICK_BYTES = 2 * NOTES_ID_BYTES,
    NOTES_NAME_BYTES = 2 + NOTES_TICK_BYTES + NOTES_NONCE_BYTES,
    NOTES_STATE_BITS = 3,
    NOTES_STATE = 7,
    NOTES_LONG = 0x80 /* Marks a length of two bytes. */
};

void msy_notes_fini(struct msy_notes *notes)
{
    free(notes->at);
    free(notes->entries);
    msy_items_fini(&notes->memory);
}

static uint64_t notes_id(const uint8_t *bytes)
{
    uint64_t id = 0;
    for (int i = 0; i < NOTES_ID_BYTES; i++) {
        id = id << 8 | bytes[i];
    }
    return id;
}

bool msy_note_includes(const struct msy_note *later, const struct msy_note *earlier)
{
    for (size_t at = 0; at + NOTES_TICK_BYTES <= later->clock.len; at += NOTES_TICK_BYTES) {
        if (notes_id(later->clock.data + at + NOTES_ID_BYTES) == earlier->device) {
            return earlier->time <= notes_id(later->clock.data + at) || later == earlier;
        }
    }
    return later == earlier || (later->device == earlier->device && earlier->time < later->time);
}

/* ---- Reading ---- */

static bool notes_take_length(meshsync_bytes *in, size_t *len)
{
    const size_t width = in->len > 0 && in->data[0] >= NOTES_LONG ? 2 : 1;
    if (in->len < width) {
        return false;
    }
    *len = width == 1 ? in->data[0] : (size_t)(in->data[0] - NOTES_LONG) << 8 | in->data[1];
    *in = msy_bytes(in->data + width, in->len - width);
    return true;
}

static bool notes_take(meshsync_bytes *in, meshsync_bytes *bytes)
{
    if (!notes_take_length(in, &bytes->len) || bytes->len > in->len) {
        return false;
    }
    bytes->data = in->data;
    *in = msy_bytes(in->data + bytes->len, in->len - bytes->len);
    return true;
}

/* `position` holds that of the previous entry. */
static bool notes_take_entry(meshsync_bytes *in, struct msy_position *position,
                             struct msy_note_entry *entry)
{
    size_t shared = 0;
    size_t states = 0;
    meshsync_bytes rest;
    if (!notes_take_length(in, &shared) || shared > position->len || !notes_take(in, &rest) ||
        shared + rest.len > MESHSYNC_PATH_BYTES_MAX) {
        return false;
    }
    memcpy(position->bytes + shared, rest.data, rest.len);
    position->len = shared + rest.len;
    entry->position = msy_position_bytes(position);
    const bool valid =
        entry->note->name.data[1] == NOTES_EDIT
            ? notes_take_length(in, &states)
            : notes_take(in, &entry->body) && entry->body.len > 0 && msy_utf8_valid(entry->body);
    entry->was = states >> NOTES_STATE_BITS & NOTES_STATE;
    entry->now = states & NOTES_STATE;
    return valid && entry->was != MSY_TOKEN_CONFLICT && entry->now != MSY_TOKEN_CONFLICT &&
           msy_position_valid(entry->position, MSY_POSITION_TEXT);
}

static meshsync_status notes_refuse(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_TYPE,
                    "the record of this text's edits is malformed: delete the map fields of this "
                    "key that start with the byte 0xff");
}

static meshsync_status notes_add(struct msy_notes *notes, const meshsync_entry *entry,
                                 meshsync_error *error)
{
    struct msy_note note = {.name = entry->key, .entries = entry->value.bytes};
    size_t conflicts = 0;
    if (entry->kind != 0 || entry->value.type != MESHSYNC_VALUE_BYTES ||
        note.name.len != NOTES_NAME_BYTES) {
        return notes_refuse(error);
    }
    if (msy_items_copy(&notes->memory, &note.name, error) != MESHSYNC_OK ||
        msy_items_copy(&notes->memory, &note.entries, error) != MESHSYNC_OK ||
        msy_ml_reserve(&notes->at, &notes->capacity, notes->count + 1, sizeof note, error) !=
            MESHSYNC_OK) {
        return msy_ml_no_memory(error);
    }
    note.time = notes_id(note.name.data + 2);
    note.device = notes_id(note.name.data + 2 + NOTES_ID_BYTES);
    if (note.name.data[1] == NOTES_EDIT) {
        if (!notes_take_length(&note.entries, &conflicts) ||
            !notes_take(&note.entries, &note.clock)) {
            return notes_refuse(error);
        }
        notes->conflicts = conflicts != 0;
        notes->writes++;
    }
    notes->at[notes->count++] = note;
    return MESHSYNC_OK;
}

meshsync_status msy_notes_read(struct msy_notes *notes, const struct msy_sequence *sequence)
{
    static const uint8_t from[] = {NOTES_MARK, NOTES_EDIT};
    static const uint8_t until[] = {NOTES_MARK, NOTES_LINE + 1};
    const meshsync_scan_options options = {.size = sizeof options,
                                           .below = {&sequence->key, 1},
                                           .from = {from, sizeof from},
                                           .until = {until, sizeof until}};
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_scan_open(sequence->snapshot, sequence->collection, &options,
                                                &scan, sequence->error);
    while (status == MESHSYNC_OK) {
        meshsync_entry entry;
        size_t count = 0;
        meshsync_snapshot_release(sequence->snapshot);
        status = meshsync_scan_take(scan, &entry, 1, &count, sequence->error);
        if (status == MESHSYNC_OK && count > 0) {
            status = notes_add(notes, &entry, sequence->error);
        }
    }
    meshsync_scan_close(scan);
    for (size_t i = 0; i < notes->writes; i++) {
        size_t later = notes->writes - 1;
        while (!msy_note_includes(&notes->at[later], &notes->at[i])) {
            later--;
        }
        notes->at[i].head = later == i;
        notes->heads += later == i;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static int notes_order(const void *left, const void *right)
{
    const struct msy_note_entry *a = left;
    const struct msy_note_entry *b = right;
    const int order = msy_bytes_compare(a->position, b->position);
    return order != 0           ? order
           : a->note != b->note ? (a->note > b->note) - (a->note < b->note)
           : a->now != b->now   ? a->now - b->now
           : a->was != b->was   ? a->was - b->was
                                : msy_bytes_compare(a->body, b->body);
}

meshsync_status msy_notes_expand(struct msy_notes *notes, meshsync_error *error)
{
    for (size_t i = 0; i < notes->count; i++) {
        struct msy_position position = {0};
        for (meshsync_bytes in = notes->at[i].entries; in.len > 0;) {
            struct msy_note_entry entry = {.note = &notes->at[i]};
            if (!notes_take_entry(&in, &position, &entry)) {
                return notes_refuse(error);
            }
            if (msy_items_copy(&notes->memory, &entry.position, error) != MESHSYNC_OK ||
                msy_ml_reserve(&notes->entries, &notes->entries_capacity, notes->entries_count + 1,
                               sizeof entry, error) != MESHSYNC_OK) {
                return msy_ml_no_memory(error);
            }
            notes->entries[notes->entries_count++] = entry;
        }
    }
    if (notes->entries_count > 0) {
        qsort(notes->entries, notes->entries_count, sizeof *notes->entries, notes_order);
    }
    return MESHSYNC_OK;
}

/* ---- Writing ---- */

struct notes_writer {
    struct msy_edit *edit;
    struct msy_note own;
    uint32_t nonce;
    bool refused;
    uint64_t writes, writes_bytes; /* Of the transaction. */
    meshsync_bytes previous;
    uint8_t *bytes;
    size_t len; /* May exceed the capacity, and the bytes are then incomplete. */
};

static void notes_set(uint8_t *out, uint64_t number, int bytes)
{
    for (; bytes-- > 0; number >>= 8) {
        out[bytes] = (uint8_t)number;
    }
}

static void notes_put_number(struct notes_writer *out, uint64_t number, int bytes)
{
    if (out->len + (size_t)bytes <= NOTES_NOTE_BYTES_MAX) {
        notes_set(out->bytes + out->len, number, bytes);
    }
    out->len += (size_t)bytes;
}

static void notes_put_length(struct notes_writer *out, size_t len)
{
    notes_put_number(out, len | NOTES_LONG << 8, len < NOTES_LONG ? 1 : 2);
}

static void notes_put(struct notes_writer *out, meshsync_bytes bytes)
{
    notes_put_length(out, bytes.len);
    for (size_t i = 0; i < bytes.len; i++) {
        notes_put_number(out, bytes.data[i], 1);
    }
}

static void notes_put_position(struct notes_writer *out, meshsync_bytes position)
{
    size_t shared = 0;
    while (shared < position.len && shared < out->previous.len &&
           position.data[shared] == out->previous.data[shared]) {
        shared++;
    }
    notes_put_length(out, shared);
    notes_put(out, msy_bytes(position.data + shared, position.len - shared));
    out->previous = position;
}

static bool notes_fits(const struct notes_writer *out)
{
    return out->len <= NOTES_NOTE_BYTES_MAX && out->writes + 1 < MESHSYNC_TXN_OPS_MAX &&
           out->writes_bytes + out->len + NOTES_WRITE_BYTES <= MESHSYNC_TXN_BYTES_MAX;
}

static meshsync_status notes_store(struct notes_writer *out, uint8_t kind)
{
    const struct msy_sequence *sequence = &out->edit->sequence;
    uint8_t name[NOTES_NAME_BYTES] = {NOTES_MARK, kind};
    const meshsync_bytes parts[] = {sequence->key, {name, sizeof name}};
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {out->bytes, out->len}};
    const meshsync_condition absent = {.kind = MESHSYNC_IF_ABSENT};
    const bool stores = out->len > 0 && !out->refused && notes_fits(out);
    out->len = out->previous.len = 0;
    if (!stores) {
        return MESHSYNC_OK;
    }
    notes_set(name + 2, out->own.time, NOTES_ID_BYTES);
    notes_set(name + 2 + NOTES_ID_BYTES, out->own.device, NOTES_ID_BYTES);
    notes_set(name + 2 + NOTES_TICK_BYTES, out->nonce++, NOTES_NONCE_BYTES);
    out->writes++;
    out->writes_bytes += value.bytes.len + NOTES_WRITE_BYTES;
    return meshsync_txn_put(out->edit->txn, sequence->collection, &(meshsync_path){parts, 2},
                            &value, &absent, sequence->error);
}

/* Lists the last write of each other device. */
static void notes_put_clock(struct notes_writer *out, const struct msy_notes *notes)
{
    uint8_t clock[NOTES_WRITES_MAX * NOTES_TICK_BYTES];
    struct msy_note own = out->own;
    own.clock.data = clock;
    for (size_t i = notes->writes; i-- > 0 && own.clock.len < sizeof clock;) {
        const struct msy_note *note = &notes->at[i];
        if (!msy_note_includes(&own, note)) {
            notes_set(clock + own.clock.len, note->time, NOTES_ID_BYTES);
            notes_set(clock + own.clock.len + NOTES_ID_BYTES, note->device, NOTES_ID_BYTES);
            own.clock.len += NOTES_TICK_BYTES;
        }
    }
    notes_put(out, own.clock);
}

static meshsync_status notes_record(struct notes_writer *out, const struct msy_notes *notes)
{
    const struct msy_items *items = &out->edit->items;
    notes_put_length(out, 0);
    notes_put_clock(out, notes);
    const size_t header = out->len;
    for (size_t i = 0; i < items->count; i++) {
        const struct msy_item *item = &items->at[i];
        const bool moves =
            (item->change & MSY_ITEM_ADD) != 0 && item->target.data != item->position.data;
        const bool conflict = (item->now & MSY_TOKEN_CONFLICT) != 0;
        out->bytes[0] |= conflict;
        if (item->position.len > 0 &&
            (item->change != MSY_ITEM_KEEP || item->was != item->now || conflict)) {
            notes_put_position(out, item->position);
            notes_put_length(out, (size_t)item->was << NOTES_STATE_BITS | (moves ? 0u : item->now));
        }
        if (moves) {
            notes_put_position(out, item->target);
            notes_put_length(out, item->now);
        }
    }
    out->len = notes_fits(out) ? out->len : header;
    return notes_store(out, NOTES_EDIT);
}

/* Copies the old words of each line that changes, in case another device removes the line. */
static meshsync_status notes_copy_lines(struct notes_writer *out)
{
    const struct msy_items *items = &out->edit->items;
    meshsync_status status = MESHSYNC_OK;
    for (size_t start = 0, end = 0; start < items->count && status == MESHSYNC_OK; start = end) {
        /* A word that newly starts a line has lost the words before it. */
        bool needed = (items->at[start].was & MSY_TOKEN_LEAD) == MSY_TOKEN_INLINE && start > 0;
        bool removed_line = false;
        do {
            const struct msy_item *item = &items->at[end++];
            const bool removed = item->now == MSY_TOKEN_ABSENT;
            removed_line =
                removed && (removed_line || (item->was & MSY_TOKEN_LEAD) >= MSY_TOKEN_LF);
            needed |= removed
                          ? item->was != MSY_TOKEN_ABSENT && !removed_line
                          : item->position.len == 0 || (item->copy != NULL && item->copy->obsolete);
        } while (end < items->count && (items->at[end].now & MSY_TOKEN_LEAD) < MSY_TOKEN_LF);
        needed &= end - start <= NOTES_LINE_TOKENS_MAX && end - start < items->count;
        for (const struct msy_item *item = &items->at[start]; needed && item < items->at + end;
             item++) {
            if (item->body.len > 0 && (item->copy == NULL || item->copy->obsolete)) {
                notes_put_position(out, item->position);
                notes_put(out, item->body);
            }
        }
        status = notes_store(out, NOTES_LINE);
    }
    return status;
}

static meshsync_status notes_prune(struct notes_writer *out, struct msy_notes *notes)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = notes->writes, own = 0; i-- > 0;) {
        struct msy_note *note = &notes->at[i];
        note->obsolete = (note->device == out->own.device && ++own >= NOTES_OWN_WRITES_MAX) ||
                         notes->writes - i >= NOTES_WRITES_MAX ||
                         (i == 0 && notes->entries_count > NOTES_ENTRIES_MAX);
    }
    for (size_t i = 0; i < notes->count && status == MESHSYNC_OK && notes_fits(out); i++) {
        if (notes->at[i].obsolete || out->refused) {
            out->writes++;
            out->writes_bytes += NOTES_WRITE_BYTES;
            status = msy_edit_delete(out->edit, notes->at[i].name, false);
        }
    }
    return status;
}

/* A device's writes to a branch are concurrent with its writes to the original. */
static uint64_t notes_writer_id(const struct msy_edit *edit)
{
    const meshsync_bytes name = meshsync_bytes_of(edit->sequence.collection);
    uint8_t digest[crypto_generichash_BYTES_MIN] = {0};
    (void)crypto_generichash(digest, sizeof digest, name.data, name.len, NULL, 0);
    return notes_id(edit->author.tag) ^ notes_id(digest);
}

/* Rules for the words of a text would apply to its notes too, and could refuse the commit. */
static meshsync_status notes_check_rules(const struct msy_sequence *sequence, bool *refused)
{
    static const char *const keywords[] = {"additionalProperties", "patternProperties",
                                           "propertyNames"};
    meshsync_bytes json = {NULL, 0};
    const meshsync_status status =
        meshsync_rules_get(sequence->snapshot, sequence->collection, &json, sequence->error);
    for (size_t i = 0; i < sizeof keywords / sizeof *keywords && status == MESHSYNC_OK; i++) {
        *refused |= memmem(json.data, json.len, keywords[i], strlen(keywords[i])) != NULL;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_notes_write(struct msy_notes *notes, struct msy_edit *edit)
{
    struct msy_sequence after = edit->sequence;
    meshsync_status status = msy_sequence_open(&after);
    struct notes_writer out = {
        .edit = edit,
        .own = {.device = notes_writer_id(edit),
                .time = notes->writes > 0 ? notes->at[notes->writes - 1].time + 1 : 1},
        .nonce = randombytes_random(),
        .writes = after.basis.writes,
        .writes_bytes = after.basis.writes_bytes,
        .bytes = malloc(NOTES_NOTE_BYTES_MAX)};
    if (out.bytes == NULL) {
        return msy_ml_no_memory(after.error);
    }
    status = status == MESHSYNC_OK ? notes_check_rules(&after, &out.refused) : status;
    status = status == MESHSYNC_OK ? notes_record(&out, notes) : status;
    status = status == MESHSYNC_OK ? notes_prune(&out, notes) : status;
    status = status == MESHSYNC_OK ? notes_copy_lines(&out) : status;
    free(out.bytes);
    return status;
}
