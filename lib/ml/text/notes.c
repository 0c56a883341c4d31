/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, writes and prunes the notes of a text. */
#include "ml/text/notes.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "base/text_note.h"
#include "ml/text/tokens.h"

enum {
    NOTES_WRITES_MAX = 1024,
    NOTES_NOTE_BYTES_MAX = 1 << 19,
    NOTES_ENTRIES_MAX = 1 << 17, /* Above this, each write deletes the oldest note. */
    NOTES_WRITE_BYTES = 2 * MESHSYNC_PATH_BYTES_MAX, /* Bounds a write without its value. */
    /* A name is the prefix, a time, a device and a nonce. */
    NOTES_ID_BYTES = 5,
    NOTES_NONCE_BYTES = 3,
    NOTES_NAME_BYTES = MSY_TEXT_NOTE_NAME_BYTES + 1, /* Release 0.6 added a last byte. */
    NOTES_TICK_BYTES = 2 * NOTES_ID_BYTES,
    /* The name of a record of removed words has the time 0, and ends with a part of the note's. */
    NOTES_WORDS_TIME_BYTES = 2,
    NOTES_WORDS_NAME_BYTES = MSY_TEXT_NOTE_NAME_BYTES + NOTES_WORDS_TIME_BYTES,
    NOTES_WORDS_HEADER_BYTES = 3, /* That of an empty note, which is all zeros. */
    NOTES_STATE_BITS = 3,
    NOTES_STATE = 7,
    NOTES_SPAN_START = 64, /* These two take the place of states. The end adds the flags. */
    NOTES_SPAN_END = 72
};

void msy_notes_fini(struct msy_notes *notes)
{
    free(notes->at);
    free(notes->entries);
    free(notes->spans);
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
    const size_t width = in->len > 0 && in->data[0] >= MSY_NOTE_LONG ? 2 : 1;
    if (in->len < width) {
        return false;
    }
    *len = width == 1 ? in->data[0] : (size_t)(in->data[0] - MSY_NOTE_LONG) << 8 | in->data[1];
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

bool msy_notes_take_position(meshsync_bytes *in, struct msy_position *position)
{
    size_t shared = 0;
    meshsync_bytes rest;
    if (!notes_take_length(in, &shared) || shared > position->len || !notes_take(in, &rest) ||
        shared + rest.len > MESHSYNC_PATH_BYTES_MAX) {
        return false;
    }
    memcpy(position->bytes + shared, rest.data, rest.len);
    position->len = shared + rest.len;
    return true;
}

static bool notes_take_entry(meshsync_bytes *in, struct msy_position *position, size_t *states)
{
    return msy_notes_take_position(in, position) && notes_take_length(in, states) &&
           (*states >= NOTES_SPAN_START ||
            (*states >> NOTES_STATE_BITS != MSY_TOKEN_CONFLICT &&
             (*states & NOTES_STATE) != MSY_TOKEN_CONFLICT &&
             msy_position_valid(msy_position_bytes(position), MSY_POSITION_TEXT)));
}

static meshsync_status notes_refuse(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_TYPE,
                    "the record of this text's edits is malformed: undo the commit that "
                    "wrote it, or delete the key");
}

static meshsync_status notes_add(struct msy_notes *notes, const meshsync_entry *entry,
                                 meshsync_error *error)
{
    struct msy_note note = {.name = entry->key, .entries = entry->value.bytes};
    size_t conflicts = 0;
    if (entry->kind != 0 || entry->value.type != MESHSYNC_VALUE_BYTES ||
        !msy_is_text_note(note.name)) {
        return notes_refuse(error);
    }
    if (msy_items_copy(&notes->memory, &note.name, error) != MESHSYNC_OK ||
        msy_items_copy(&notes->memory, &note.entries, error) != MESHSYNC_OK ||
        msy_ml_reserve(&notes->at, &notes->capacity, notes->count + 1, sizeof note, error) !=
            MESHSYNC_OK) {
        return msy_ml_no_memory(error);
    }
    note.time = notes_id(note.name.data + MSY_TEXT_NOTE_PREFIX_BYTES);
    note.device = notes_id(note.name.data + MSY_TEXT_NOTE_PREFIX_BYTES + NOTES_ID_BYTES);
    if (!notes_take_length(&note.entries, &conflicts) ||
        !notes_take_length(&note.entries, &notes->fields) ||
        !notes_take(&note.entries, &note.clock)) {
        return notes_refuse(error);
    }
    notes->conflicts = conflicts != 0;
    notes->at[notes->count++] = note;
    return MESHSYNC_OK;
}

meshsync_status msy_notes_read(struct msy_notes *notes, const struct msy_sequence *sequence)
{
    static const char first[] = MSY_TEXT_NOTE_PREFIX "\0\0\0\0\1"; /* After the removed words. */
    const meshsync_scan_options options = {.size = sizeof options,
                                           .below = {&sequence->key, 1},
                                           .from = msy_bytes(first, sizeof first - 1),
                                           .prefix = meshsync_bytes_of(MSY_TEXT_NOTE_PREFIX)};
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
    for (size_t i = 0; i < notes->count; i++) {
        size_t later = notes->count - 1;
        while (!msy_note_includes(&notes->at[later], &notes->at[i])) {
            later--;
        }
        notes->at[i].head = later == i;
        notes->heads += later == i;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

bool msy_notes_are_old(const struct msy_notes *notes)
{
    bool old = true;
    for (size_t i = 0; i < notes->count; i++) {
        old &= notes->at[i].name.len < NOTES_NAME_BYTES;
    }
    return old;
}

static int notes_order(const void *left, const void *right)
{
    const struct msy_note_entry *a = left;
    const struct msy_note_entry *b = right;
    const int order = msy_bytes_compare(a->position, b->position);
    return order != 0           ? order
           : a->note != b->note ? (a->note > b->note) - (a->note < b->note)
           : a->now != b->now   ? a->now - b->now
                                : a->was - b->was;
}

static meshsync_status notes_expand_one(struct msy_notes *notes, struct msy_note *note,
                                        meshsync_error *error)
{
    struct msy_position position = {0};
    meshsync_bytes left = {NULL, 0};
    for (meshsync_bytes in = note->entries; in.len > 0;) {
        size_t states = 0;
        if (!notes_take_entry(&in, &position, &states)) {
            return notes_refuse(error);
        }
        meshsync_bytes at = msy_position_bytes(&position);
        if (msy_items_copy(&notes->memory, &at, error) != MESHSYNC_OK ||
            msy_ml_reserve(&notes->entries, &notes->entries_capacity, notes->entries_count + 1,
                           sizeof *notes->entries, error) != MESHSYNC_OK ||
            msy_ml_reserve(&notes->spans, &notes->spans_capacity, notes->spans_count + 1,
                           sizeof *notes->spans, error) != MESHSYNC_OK) {
            return msy_ml_no_memory(error);
        }
        if (states < NOTES_SPAN_START) {
            notes->entries[notes->entries_count++] = (struct msy_note_entry){
                at, note, (uint8_t)(states >> NOTES_STATE_BITS), states & NOTES_STATE};
            continue;
        }
        if (states >= NOTES_SPAN_END) {
            notes->spans[notes->spans_count++] =
                (struct msy_note_span){left, at, note, states & NOTES_STATE};
        }
        left = at;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_notes_expand(struct msy_notes *notes, meshsync_error *error)
{
    for (size_t i = 0; i < notes->count; i++) {
        const meshsync_status status = notes_expand_one(notes, &notes->at[i], error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (notes->entries_count > 0) {
        qsort(notes->entries, notes->entries_count, sizeof *notes->entries, notes_order);
    }
    return MESHSYNC_OK;
}

/* ---- Removed words ---- */

static meshsync_bytes notes_words_name(meshsync_bytes note, uint8_t name[NOTES_WORDS_NAME_BYTES])
{
    const uint8_t *time_end = note.data + MSY_TEXT_NOTE_PREFIX_BYTES + NOTES_ID_BYTES;
    memcpy(name, note.data, MSY_TEXT_NOTE_NAME_BYTES);
    memset(name + MSY_TEXT_NOTE_PREFIX_BYTES, 0, NOTES_ID_BYTES);
    memcpy(name + MSY_TEXT_NOTE_NAME_BYTES, time_end - NOTES_WORDS_TIME_BYTES,
           NOTES_WORDS_TIME_BYTES);
    return msy_bytes(name, NOTES_WORDS_NAME_BYTES);
}

static struct msy_token *notes_find_token(const struct msy_stored_text *text,
                                          meshsync_bytes position)
{
    const size_t above = msy_text_above(text, position);
    return above > 0 && msy_bytes_equal(text->tokens[above - 1].position, position)
               ? &text->tokens[above - 1]
               : NULL;
}

/* Joins the chunks of a record in `out`, which has room for all of it. */
static bool notes_join_chunks(meshsync_bytes in, uint8_t *out, meshsync_bytes *joined)
{
    *joined = msy_bytes(out, 0);
    if (in.len < NOTES_WORDS_HEADER_BYTES) {
        return false;
    }
    in = msy_bytes(in.data + NOTES_WORDS_HEADER_BYTES, in.len - NOTES_WORDS_HEADER_BYTES);
    while (in.len > 0) {
        struct msy_position chunk;
        size_t states = 0;
        chunk.len = 0;
        if (!notes_take_entry(&in, &chunk, &states) || states != NOTES_SPAN_START) {
            return false;
        }
        memcpy(out + joined->len, chunk.bytes, chunk.len);
        joined->len += chunk.len;
    }
    return true;
}

meshsync_status msy_note_recall(const struct msy_note *note, const struct msy_sequence *sequence,
                                struct msy_stored_text *text)
{
    uint8_t name[NOTES_WORDS_NAME_BYTES];
    const meshsync_bytes parts[] = {sequence->key, notes_words_name(note->name, name)};
    struct msy_position position = {0};
    meshsync_entry entry;
    meshsync_bytes in;
    const meshsync_status status =
        meshsync_get(sequence->snapshot, sequence->collection, &(meshsync_path){parts, 2}, &entry,
                     sequence->error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (entry.kind != 0 || entry.value.type != MESHSYNC_VALUE_BYTES) {
        return notes_refuse(sequence->error);
    }
    uint8_t *copy = msy_ml_arena_alloc(&text->fields.arena, entry.value.bytes.len);
    if (copy == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    if (!notes_join_chunks(entry.value.bytes, copy, &in)) {
        return notes_refuse(sequence->error);
    }
    while (in.len > 0) {
        meshsync_bytes body;
        if (!msy_notes_take_position(&in, &position) || !notes_take(&in, &body) || body.len == 0 ||
            !msy_utf8_valid(body) || memchr(body.data, '\n', body.len) != NULL) {
            return notes_refuse(sequence->error);
        }
        struct msy_token *token = notes_find_token(text, msy_position_bytes(&position));
        if (token != NULL && token->body.len == 0) {
            token->body = body;
        }
    }
    return MESHSYNC_OK;
}

/* ---- Writing ---- */

struct notes_writer {
    struct msy_edit *edit;
    struct msy_note own;
    uint8_t name[NOTES_NAME_BYTES];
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
    notes_put_number(out, len | MSY_NOTE_LONG << 8, len < MSY_NOTE_LONG ? 1 : 2);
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
    return out->len <= NOTES_NOTE_BYTES_MAX && out->writes + 2 < MESHSYNC_TXN_OPS_MAX &&
           out->writes_bytes + out->len + 2 * (size_t)NOTES_WRITE_BYTES <= MESHSYNC_TXN_BYTES_MAX;
}

static meshsync_bytes notes_name(struct notes_writer *out)
{
    uint8_t *id = out->name + MSY_TEXT_NOTE_PREFIX_BYTES;
    notes_set(id, out->own.time, NOTES_ID_BYTES);
    notes_set(id + NOTES_ID_BYTES, out->own.device, NOTES_ID_BYTES);
    notes_set(id + NOTES_TICK_BYTES, randombytes_random(), NOTES_NONCE_BYTES);
    out->name[MSY_TEXT_NOTE_NAME_BYTES] = 1;
    return msy_bytes(out->name, sizeof out->name);
}

static meshsync_status notes_store(struct notes_writer *out, meshsync_bytes name)
{
    const struct msy_sequence *sequence = &out->edit->sequence;
    const meshsync_bytes parts[] = {sequence->key, name};
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {out->bytes, out->len}};
    const meshsync_condition absent = {.kind = MESHSYNC_IF_ABSENT};
    const bool stores = notes_fits(out);
    out->len = 0;
    if (!stores) {
        return MESHSYNC_OK;
    }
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
    own.clock = (meshsync_bytes){clock, 0};
    for (size_t i = notes->count; i-- > 0 && own.clock.len < sizeof clock;) {
        const struct msy_note *note = &notes->at[i];
        if (!msy_note_includes(&own, note)) {
            notes_set(clock + own.clock.len, note->time, NOTES_ID_BYTES);
            notes_set(clock + own.clock.len + NOTES_ID_BYTES, note->device, NOTES_ID_BYTES);
            own.clock.len += NOTES_TICK_BYTES;
        }
    }
    notes_put(out, own.clock);
}

static bool notes_is_kept(const struct msy_item *item)
{
    return item->position.len > 0 && item->now != MSY_TOKEN_ABSENT &&
           ((item->change & MSY_ITEM_ADD) == 0 || item->target.data == item->position.data);
}

static void notes_put_spans(struct notes_writer *out)
{
    const struct msy_item *at = out->edit->items.at;
    const size_t count = out->edit->items.count;
    for (size_t start = 0, end = 0; start < count; start = ++end) {
        int lead = MSY_TOKEN_ABSENT;
        size_t flags = 0;
        for (; end < count && !notes_is_kept(&at[end]); end++) {
            lead = lead != MSY_TOKEN_ABSENT ? lead : at[end].now & MSY_TOKEN_LEAD;
            flags |= at[end].was != MSY_TOKEN_ABSENT ? MSY_SPAN_REPLACES : 0;
        }
        /* New words depend on the rest of their line, and new lines on both neighbours. */
        const bool left = start > 0 && lead == MSY_TOKEN_INLINE;
        const bool right = end < count && (at[end].now & MSY_TOKEN_LEAD) == MSY_TOKEN_INLINE;
        flags |= start > 0 && (left || !right) ? MSY_SPAN_LEFT : 0;
        flags |= end < count && (right || !left) ? MSY_SPAN_RIGHT : 0;
        if (lead != MSY_TOKEN_ABSENT && flags != 0) {
            notes_put_position(out, start > 0 ? at[start - 1].position : meshsync_bytes_of(""));
            notes_put_length(out, NOTES_SPAN_START);
            notes_put_position(out, end < count ? at[end].position : meshsync_bytes_of(""));
            notes_put_length(out, NOTES_SPAN_END + flags);
        }
    }
}

static bool notes_moves(const struct msy_item *item)
{
    return (item->change & MSY_ITEM_ADD) != 0 && item->target.data != item->position.data;
}

/* Wraps the bytes in entries that releases 0.4 and 0.5 skip, because they read a record of removed
 * words as a note. */
static meshsync_status notes_split_chunks(struct notes_writer *out)
{
    meshsync_bytes rest = msy_bytes(out->bytes, out->len);
    const meshsync_status status =
        msy_items_copy(&out->edit->items, &rest, out->edit->sequence.error);
    out->len = 0;
    notes_put_number(out, 0, NOTES_WORDS_HEADER_BYTES);
    while (status == MESHSYNC_OK && rest.len > 0) {
        const size_t len = rest.len < MESHSYNC_PATH_BYTES_MAX ? rest.len : MESHSYNC_PATH_BYTES_MAX;
        notes_put_length(out, 0);
        notes_put(out, msy_bytes(rest.data, len));
        notes_put_length(out, NOTES_SPAN_START);
        rest = msy_bytes(rest.data + len, rest.len - len);
    }
    return status;
}

/* A concurrent edit can arrive at any time, and its side of a conflict then needs these words. */
static meshsync_status notes_record_words(struct notes_writer *out,
                                          const struct msy_stored_text *text)
{
    const struct msy_items *items = &out->edit->items;
    uint8_t name[NOTES_WORDS_NAME_BYTES];
    out->previous.len = 0;
    for (size_t i = 0; i < items->count; i++) {
        const struct msy_item *item = &items->at[i];
        const bool removed = item->position.len > 0 && (!item->now || notes_moves(item));
        const struct msy_token *token = removed ? notes_find_token(text, item->position) : NULL;
        if (token != NULL && token->field != NULL) {
            notes_put_position(out, item->position);
            notes_put(out, token->body);
        }
    }
    if (out->len == 0 || !notes_fits(out)) {
        out->len = 0;
        return MESHSYNC_OK;
    }
    const meshsync_status status = notes_split_chunks(out);
    return status == MESHSYNC_OK ? notes_store(out, notes_words_name(out->own.name, name)) : status;
}

static meshsync_status notes_record(struct notes_writer *out, const struct msy_stored_text *text)
{
    const struct msy_items *items = &out->edit->items;
    size_t fields = 0;
    bool grouped = false; /* An entry cannot describe a new field of several tokens. */
    for (size_t i = 0; i < items->count; i++) {
        const struct msy_item *item = &items->at[i];
        fields += item->now != MSY_TOKEN_ABSENT;
        grouped |=
            item->position.len == 0 && msy_token_length(item->value.bytes) < item->value.bytes.len;
    }
    notes_put_length(out, 0);
    notes_put_length(out, fields % MSY_NOTE_NUMBERS);
    notes_put_clock(out, &text->notes);
    const size_t header = out->len;
    for (size_t i = 0; i < items->count; i++) {
        const struct msy_item *item = &items->at[i];
        const bool moves = notes_moves(item);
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
    notes_put_spans(out);
    const bool whole = notes_fits(out) && !grouped;
    out->len = whole ? out->len : header;
    const meshsync_status status = notes_store(out, out->own.name);
    return status == MESHSYNC_OK && whole ? notes_record_words(out, text) : status;
}

/* Deletes a note with its removed words. */
static meshsync_status notes_delete(struct notes_writer *out, const struct msy_note *note)
{
    const struct msy_sequence *sequence = &out->edit->sequence;
    uint8_t name[NOTES_WORDS_NAME_BYTES];
    const meshsync_bytes parts[] = {sequence->key, notes_words_name(note->name, name)};
    meshsync_entry entry;
    meshsync_status status = meshsync_get(sequence->snapshot, sequence->collection,
                                          &(meshsync_path){parts, 2}, &entry, sequence->error);
    const size_t writes = status == MESHSYNC_OK ? 2 : 1;
    out->writes += writes;
    out->writes_bytes += writes * NOTES_WRITE_BYTES;
    status = status == MESHSYNC_OK ? msy_edit_delete(out->edit, parts[1], false) : status;
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? msy_edit_delete(out->edit, note->name, false)
               : status;
}

static meshsync_status notes_prune(struct notes_writer *out, const struct msy_notes *notes)
{
    meshsync_status status = MESHSYNC_OK;
    size_t oldest = 0;
    while (oldest < notes->count && notes->at[oldest].needed) {
        oldest++;
    }
    for (size_t i = notes->count, own = 0; i-- > 0 && status == MESHSYNC_OK && notes_fits(out);) {
        if (notes->at[i].needed) {
            continue;
        }
        if ((notes->at[i].device == out->own.device && ++own >= MSY_NOTES_OWN_MAX) ||
            notes->count - i >= NOTES_WRITES_MAX ||
            (i == oldest && notes->entries_count > NOTES_ENTRIES_MAX)) {
            status = notes_delete(out, &notes->at[i]);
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

meshsync_status msy_notes_write(const struct msy_stored_text *text, struct msy_edit *edit)
{
    const struct msy_notes *notes = &text->notes;
    struct msy_sequence after = edit->sequence;
    meshsync_status status = msy_sequence_open(&after);
    struct notes_writer out = {
        .edit = edit,
        .own = {.device = notes_writer_id(edit),
                .time = notes->count > 0 ? notes->at[notes->count - 1].time + 1 : 1},
        .name = MSY_TEXT_NOTE_PREFIX,
        .writes = after.basis.writes,
        .writes_bytes = after.basis.writes_bytes,
        .bytes = malloc(NOTES_NOTE_BYTES_MAX)};
    if (out.bytes == NULL) {
        return msy_ml_no_memory(after.error);
    }
    out.own.name = notes_name(&out);
    status = status == MESHSYNC_OK ? notes_record(&out, text) : status;
    status = status == MESHSYNC_OK ? notes_prune(&out, notes) : status;
    free(out.bytes);
    return status;
}
