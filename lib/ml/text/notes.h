/* SPDX-License-Identifier: Apache-2.0 */
/* The fields beside a text that record its recent edits. Release 0.3 does not read them.
 * docs/internals/text-format.md specifies them. */
#ifndef MSY_ML_TEXT_NOTES_H
#define MSY_ML_TEXT_NOTES_H

#include "ml/text/edit.h"

/* The state of a token is what precedes it, and whether it is part of a conflict. */
enum { MSY_TOKEN_ABSENT, MSY_TOKEN_INLINE, MSY_TOKEN_LF, MSY_TOKEN_CRLF };
enum { MSY_TOKEN_LEAD = 3, MSY_TOKEN_CONFLICT = 4 };

enum { MSY_NOTES_OWN_MAX = 128 };    /* A writer keeps this many notes. */
enum { MSY_NOTE_LONG = 0x80 };       /* Marks a number of two bytes. */
enum { MSY_NOTE_NUMBERS = 1 << 15 }; /* The numbers in a note are below this. */

struct msy_stored_text;

/* The record of one write. The words that it removed are in a field of their own, which an erasure
 * can destroy without changing the merge. */
struct msy_note {
    meshsync_bytes name, clock, entries;
    uint64_t device, time;
    bool head;     /* True if no other write had seen this one. */
    bool needed;   /* True if it tells the sides of an open conflict apart. */
    bool recalled; /* True once its removed words have been looked for. */
    uint8_t sides; /* For the use of the merge. */
};

struct msy_note_entry {
    meshsync_bytes position;
    struct msy_note *note;
    uint8_t was, now;
};

/* A span's words depend on its left or right neighbour, or replace others. */
enum { MSY_SPAN_LEFT = 1, MSY_SPAN_RIGHT = 2, MSY_SPAN_REPLACES = 4 };

/* The kept fields around new words. A position is empty at the start or end of the text. */
struct msy_note_span {
    meshsync_bytes left, right;
    const struct msy_note *note;
    uint8_t flags;
};

/* Initialize with zeros. */
struct msy_notes {
    struct msy_note *at; /* By time. */
    size_t count, capacity, heads;
    size_t fields;                  /* After the last write, modulo MSY_NOTE_NUMBERS. */
    bool conflicts;                 /* True if a head has marked a conflict. */
    struct msy_note_entry *entries; /* By position, and then by note. */
    size_t entries_count, entries_capacity;
    struct msy_note_span *spans;
    size_t spans_count, spans_capacity;
    struct msy_items memory;
};

meshsync_status msy_notes_read(struct msy_notes *notes, const struct msy_sequence *sequence);
/* Reads a position. `position` holds the previous one. Returns false if the bytes are malformed. */
bool msy_notes_take_position(meshsync_bytes *in, struct msy_position *position);
/* Returns true if a release before 0.6 wrote all notes. */
bool msy_notes_are_old(const struct msy_notes *notes);
/* Fills `entries` and `spans`. */
meshsync_status msy_notes_expand(struct msy_notes *notes, meshsync_error *error);
/* Returns true if the writer of `later` had seen `earlier`, or they are the same. */
bool msy_note_includes(const struct msy_note *later, const struct msy_note *earlier);
/* Sets the `body` of the tokens that a note's edit removed, if it has a record of them. */
meshsync_status msy_note_recall(const struct msy_note *note, const struct msy_sequence *sequence,
                                struct msy_stored_text *text);
/* Records an edit of `text` that has been written, as far as the transaction has room. */
meshsync_status msy_notes_write(const struct msy_stored_text *text, struct msy_edit *edit);
void msy_notes_fini(struct msy_notes *notes);

#endif
