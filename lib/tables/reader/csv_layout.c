/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects the header and the separator of a CSV file. The header must contain the required column
 * names, and its number of fields must match the next record. Records above the header are called
 * titles and are skipped. The user must choose the header if the titles could form a table, or if a
 * later line could also be the header.
 *
 * CSV libraries expect the header on the first line, but reports and spreadsheets have titles.
 */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "reader/records.h"

enum {
    LAYOUT_NEAR_ROWS = 8,    /* Within this many records after the header, even weak signs of a
                                second header are taken into account. */
    LAYOUT_SURE_ROWS = 40,   /* Number of records after which the search for a better header
                                stops. */
    LAYOUT_TABLE_ROWS = 1000 /* This many consecutive records with the same number of fields are
                                assumed to be a table. */
};

/* Properties of one CSV record that are used to detect the header. */
struct layout_record {
    const uint8_t *text; /* Raw text without the line ending; points into the buffer. */
    size_t len;
    uint64_t line;
    uint64_t above;   /* Number of preceding records. */
    size_t count;     /* Number of fields. */
    size_t filled;    /* Number of non-blank fields. */
    size_t used;      /* Number of fields up to the last non-blank one. */
    uint64_t numbers; /* Bit i % 64 is set if field i is a number, date or time. */
    uint64_t hash;    /* Case-insensitive hash of the non-blank fields. Valid only if the `names`
                         flag is true. */
    int key;          /* Position of the first required column. */
    bool names;       /* True if the record contains all required column names. */
    bool exact;       /* True if the first required column name appears with exactly the requested
                         letter case. */
    bool too_wide;    /* True if the record has more than CSV_FIELDS_MAX fields. */
    bool spaced;      /* True if a space follows every separator, as in prose. */
    bool comment;     /* True if the record looks like a comment. */
    bool excluded;    /* True if the record starts with a --comment prefix. */
    bool gap;         /* True if a blank line directly precedes the record. */
};

/* State of one scan of the buffered input, which tries one candidate separator. */
struct layout_scan {
    const struct csv_wanted *wanted;
    struct byte_reader in;
    struct csv_reader csv;
    bool whole;          /* True if the buffer holds all of the remaining input. */
    size_t single_until; /* Before this offset, each line is parsed as a separate record. This keeps
                            the scan's running time linear. */
    uint64_t records;
};

/* How well a candidate header matches the record below it. */
enum layout_rank { RANK_NONE, RANK_MISFIT, RANK_POSSIBLE, RANK_FITS };

/* The result of scanning the input with one candidate separator. */
struct layout_trial {
    char separator;
    struct layout_record header;
    enum layout_rank rank;
    uint64_t below;   /* Number of non-comment records seen below the header. */
    bool settled;     /* True if reading more input would not change the choice of
                                   header. */
    bool pinned;      /* True if the user chose the header. */
    const char *mark; /* Of the first line above the header that looks like a comment, or NULL. */
    uint64_t excluded_line;     /* Line number of a record that --comment skips although it contains
                                   the required column names, or 0. */
    struct layout_record table; /* First record of the largest group of consecutive records with
                                   equal field counts. */
    uint64_t table_rows, table_end_line;
    uint64_t table_size; /* Total number of separators in the group of records that begins with the
                            `table` record. */
};

int csv_column(const struct text *names, size_t count, const char *name)
{
    for (int exact = 1; exact >= 0; exact--) {
        for (size_t i = 0; i < count; i++) {
            const char *text = names[i].data != NULL ? names[i].data : "";
            if (exact == 1 ? strcmp(text, name) == 0 : cell_is(text, names[i].len, name)) {
                return (int)i;
            }
        }
    }
    return -1;
}

const char *csv_comment_mark(const char *text, size_t len)
{
    static const char *const marks[] = {"#", "//", "%", "--", "!"};
    while (len > 0 && text[0] == ' ') {
        text++;
        len--;
    }
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        if (len >= strlen(marks[i]) && memcmp(text, marks[i], strlen(marks[i])) == 0) {
            return marks[i];
        }
    }
    return NULL;
}

static void layout_scan_init(struct layout_scan *scan, const struct byte_reader *in,
                             const struct csv_wanted *wanted, char separator)
{
    *scan = (struct layout_scan){.wanted = wanted, .in = byte_ahead(in), .whole = in->ended};
    csv_reader_init(&scan->csv, &scan->in, separator);
    scan->csv.literal = wanted->literal;
}

/* Returns true if the field has a digit and no letters, like a number, date or time. */
static bool layout_is_number(const struct text *field)
{
    bool digit = false;
    for (size_t i = 0; i < field->len; i++) {
        const uint8_t byte = (uint8_t)field->data[i];
        if (byte >= 0x80 || isalpha(byte) != 0) {
            return false;
        }
        digit = digit || isdigit(byte) != 0;
    }
    return digit;
}

/* Returns an FNV-1a hash of the record, ignoring case and quoting. The hash is used to recognize a
 * repeated header. */
static uint64_t layout_hash(const struct csv_reader *csv)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < csv->fields_count; i++) {
        const char *text = csv->fields[i].data != NULL ? csv->fields[i].data : "";
        const size_t len = cell_trim(&text, csv->fields[i].len);
        for (size_t k = 0; len > 0 && k <= len; k++) {
            const int byte = k < len ? tolower((uint8_t)text[k]) : 0;
            hash = (hash ^ (uint64_t)byte) * UINT64_C(0x100000001b3);
        }
    }
    return hash;
}

static void layout_measure(const struct layout_scan *scan, struct layout_record *record)
{
    const struct csv_reader *csv = &scan->csv;
    const char *const *names = scan->wanted->names;
    record->count = csv->fields_count;
    record->spaced = csv->fields_count > 1;
    for (size_t i = 0; i < csv->fields_count; i++) {
        const struct text *field = &csv->fields[i];
        if (field->len > 0 && !cell_is(field->data, field->len, "")) {
            record->filled++;
            record->used = i + 1;
            record->numbers |= layout_is_number(field) ? UINT64_C(1) << (i % 64) : 0;
        }
        record->spaced = record->spaced && (i == 0 || (field->len > 0 && field->data[0] == ' '));
    }
    record->key = csv_column(csv->fields, csv->fields_count, names[0]);
    record->names = record->key >= 0 &&
                    (names[1] == NULL || csv_column(csv->fields, csv->fields_count, names[1]) >= 0);
    if (record->names) {
        const char *key = csv->fields[record->key].data;
        record->exact = key != NULL && strstr(key, names[0]) != NULL;
        record->hash = layout_hash(csv);
    }
}

/* Reads the next record. A comment or malformed record is treated as a single line, so that a stray
 * quote in it cannot hide the header. Returns false if the buffer ends within the record. */
static bool layout_read(struct layout_scan *scan, struct layout_record *record)
{
    struct byte_reader *in = &scan->in;
    const size_t at = in->at;
    const size_t len = in->len;
    const char *problem = NULL;
    *record =
        (struct layout_record){.text = in->chunk + at, .line = in->line, .above = scan->records};
    record->comment = csv_comment_mark((const char *)record->text, len - at) != NULL;
    record->excluded =
        csv_at_comment(&(struct csv_reader){.in = in, .comments = scan->wanted->comments});
    byte_skip_line(in);
    const size_t line_end = in->at;
    in->len = at < scan->single_until || record->excluded ? line_end : len;
    in->at = at;
    in->line = record->line;
    in->last = 0;
    const int got = csv_reader_next(&scan->csv, &problem);
    in->len = len;
    if (in->at == len && !scan->whole) {
        return false;
    }
    layout_measure(scan, record);
    record->too_wide = problem == csv_too_wide;
    if (got < 0 || (record->comment && !record->names)) {
        scan->single_until = in->at > scan->single_until ? in->at : scan->single_until;
        in->at = line_end;
        in->line = record->line + 1;
    }
    record->len = in->at - at;
    while (record->len > 0 &&
           (record->text[record->len - 1] == '\n' || record->text[record->len - 1] == '\r')) {
        record->len--;
    }
    scan->records += record->excluded ? 0 : 1;
    return true;
}

/* Reads the next non-blank record. Returns false at the end of the buffer. */
static bool layout_next(struct layout_scan *scan, struct layout_record *record)
{
    for (bool gap = false; byte_peek(&scan->in) != BYTES_END; gap = true) {
        if (byte_peek(&scan->in) == '\n' || byte_peek(&scan->in) == '\r') {
            byte_skip_line(&scan->in);
        } else if (!layout_read(scan, record)) {
            return false;
        } else if (record->filled > 0) {
            record->gap = gap;
            return true;
        }
    }
    return false;
}

/* Returns true if `row` could be a data row under `header`. The row may have one column that the
 * header does not name. */
static bool layout_fits(const struct layout_record *header, const struct layout_record *row)
{
    return row->count >= header->count && row->used <= header->count &&
           row->filled <= header->filled + 1;
}

/* If the text of record `first` ends with the text of record `next`, ignoring spaces, returns the
 * length of the extra prefix. Otherwise returns -1. */
static ptrdiff_t layout_prefix(const struct layout_record *first, const struct layout_record *next)
{
    size_t at = first->len;
    for (size_t i = next->len; i > 0; i--) {
        while (at > 0 && first->text[at - 1] == ' ') {
            at--;
        }
        if (next->text[i - 1] != ' ' && (at == 0 || first->text[--at] != next->text[i - 1])) {
            return -1;
        }
    }
    return (ptrdiff_t)at;
}

/* Returns true if `record` looks like a sentence: it has a space after every separator, while the
 * `other` record does not. */
static bool layout_is_prose(const struct layout_record *record, const struct layout_record *other)
{
    return (record->comment && record->len > 1 && record->text[1] == ' ') ||
           (record->spaced && !other->spaced);
}

/* Both records contain the required column names. Returns true if the record `first` is certainly a
 * title line rather than the header. */
static bool layout_supersedes(const struct layout_record *first, const struct layout_record *next)
{
    const ptrdiff_t prefix = layout_prefix(first, next);
    if (prefix == 0) {
        return false; /* The header is repeated. */
    }
    const bool quotes_header = first->comment && prefix > 0 &&
                               isalnum(first->text[prefix - 1]) == 0 &&
                               next->filled >= first->filled;
    const bool wider = next->used > first->count || next->filled > first->filled + 1;
    const bool remark = layout_is_prose(first, next) && next->numbers == 0 &&
                        (next->key != first->key || next->count < first->count);
    return quotes_header || wider || remark;
}

static void layout_consider(struct layout_trial *trial, const struct layout_record *record,
                            bool pinned)
{
    const struct layout_record *header = &trial->header;
    if (record->names &&
        (trial->rank == RANK_NONE || (!trial->pinned && layout_supersedes(header, record)))) {
        trial->header = *record;
        trial->pinned = pinned && record->above == 0;
        trial->rank = RANK_POSSIBLE;
        trial->below = 0;
        return;
    }
    if (trial->rank == RANK_NONE) {
        trial->mark = trial->mark != NULL
                          ? trial->mark
                          : csv_comment_mark((const char *)record->text, record->len);
        return;
    }
    const bool fits = layout_fits(header, record);
    if (record->comment && (header->comment || !fits)) {
        return;
    }
    if (trial->below++ == 0) {
        trial->rank = !fits ? RANK_MISFIT : header->filled > 1 ? RANK_FITS : RANK_POSSIBLE;
    }
    /* One matching row does not confirm the header if the header has only one column or the row
     * looks like prose. In those cases, read more rows before deciding. */
    trial->settled =
        fits && ((header->filled > 1 && !record->spaced) || trial->below >= LAYOUT_SURE_ROWS);
}

static struct layout_trial layout_try(const struct byte_reader *in, const struct csv_wanted *wanted,
                                      char separator)
{
    struct layout_trial trial = {.separator = separator};
    struct layout_record record;
    struct layout_record run = {.count = 0};
    struct layout_scan scan;
    uint64_t rows = 0; /* Number of non-comment records in the current group of records with equal
                          field counts. */
    layout_scan_init(&scan, in, wanted, separator);
    while (!trial.settled && layout_next(&scan, &record)) {
        if (record.excluded) {
            const bool chosen = wanted->pinned && trial.excluded_line == in->line;
            trial.excluded_line = record.names && !chosen ? record.line : trial.excluded_line;
            continue;
        }
        /* Of several comments, only the last can be a header. */
        if (record.count != run.count ||
            (rows == 0 && (record.comment || run.spaced != record.spaced))) {
            run = record;
            rows = 0;
        }
        rows += record.comment ? 0 : 1;
        const uint64_t size = rows * (run.count - 1);
        if (trial.table.line == 0 || size > trial.table_size ||
            (size == trial.table_size && rows > trial.table_rows)) {
            trial.table = run;
            trial.table_rows = rows;
            trial.table_size = size;
            trial.table_end_line = record.line;
        }
        layout_consider(&trial, &record, wanted->pinned);
    }
    csv_reader_fini(&scan.csv);
    return trial;
}

/* Checks whether the detected header could be a data row under an earlier header. Returns the first
 * record that could be this earlier header. If there is none, the result's `line` field is 0. Lines
 * set apart by a blank line count as titles, not headers. */
static struct layout_record layout_earlier_header(const struct byte_reader *in,
                                                  const struct csv_wanted *wanted,
                                                  const struct layout_trial *trial)
{
    const struct layout_record *header = &trial->header;
    struct layout_record rival = {.line = 0};
    struct layout_record record;
    struct layout_scan scan;
    bool apart = header->gap;
    layout_scan_init(&scan, in, wanted, trial->separator);
    while (layout_next(&scan, &record) && record.line < header->line) {
        const bool title = record.comment || record.excluded || record.filled < 2 ||
                           (record.spaced && !header->spaced);
        if (!title && layout_fits(&record, header) && record.used >= header->used) {
            apart = apart && (rival.line == 0 || !record.gap);
            rival = rival.line == 0 ? record : rival;
        }
    }
    csv_reader_fini(&scan.csv);
    rival.line = apart ? 0 : rival.line;
    return rival;
}

/* Returns true if the record looks like a header. A header has text where the following rows have
 * numbers, or comes after a blank line. */
static bool layout_heads_rows(const struct layout_scan *at, const struct layout_record *record,
                              bool first)
{
    struct layout_scan scan;
    struct layout_record row;
    uint64_t numbers = record->numbers == 0 ? UINT64_MAX : 0;
    bool apart = record->gap && (first || record->numbers == 0);
    int rows = 0;
    layout_scan_init(&scan, &at->in, at->wanted, at->csv.separator);
    scan.whole = at->whole;
    while (rows < LAYOUT_NEAR_ROWS && layout_next(&scan, &row)) {
        apart = apart && (rows > 0 || !row.gap); /* A blank line before the record means nothing if
                                                    blank lines also separate the rows. */
        numbers &= row.numbers;
        rows++;
    }
    csv_reader_fini(&scan.csv);
    return apart || (rows > 1 && numbers != 0);
}

/* Both records contain the required column names. Returns true if the record `first` is more likely
 * than the record `next` to be a title line. */
static bool layout_is_title(const struct layout_record *first, const struct layout_record *next)
{
    const bool label = first->filled == 2 && first->key > 0 && next->key != first->key;
    return label || first->numbers != 0 || (next->exact && !first->exact) ||
           next->count < first->count || layout_is_prose(first, next);
}

/* Searches below the detected header for another record that contains the required column names.
 * Usually such a record is just a data row. Returns true if the record stored in *other may be the
 * real header. */
static bool layout_contested(const struct byte_reader *in, const struct csv_wanted *wanted,
                             const struct layout_trial *trial, struct layout_record *other)
{
    const struct layout_record *header = &trial->header;
    struct layout_record record;
    struct layout_scan scan;
    size_t used = header->used; /* Largest number of fields in any record so far, not counting
                                   trailing blank fields. */
    bool contested = false;
    *other = (struct layout_record){.line = 0};
    layout_scan_init(&scan, in, wanted, trial->separator);
    while (!trial->pinned && !contested && layout_next(&scan, &record)) {
        if (record.line <= header->line || record.excluded) {
            continue;
        }
        const uint64_t below = record.above - header->above;
        const bool repeated = record.hash == header->hash && header->filled > 1;
        if (record.names && !repeated) {
            const bool text = record.numbers == 0 && record.filled == record.used;
            const bool near = text && below <= LAYOUT_NEAR_ROWS;
            const bool in_place = record.exact && record.key == header->key;
            contested = record.used > used ||
                        (near && (in_place || layout_is_title(header, &record))) ||
                        (below <= LAYOUT_SURE_ROWS && record.filled >= header->filled &&
                         layout_heads_rows(&scan, &record, below == 1));
            *other = contested ? record : *other;
        }
        used = record.used > used ? record.used : used;
    }
    csv_reader_fini(&scan.csv);
    return contested;
}

/* Lists the fields of a record for a message. */
static void layout_columns(struct csv_layout *layout, const struct byte_reader *in,
                           const struct layout_record *record, char separator)
{
    struct byte_reader text = byte_ahead(in);
    struct csv_reader csv;
    const char *problem = NULL;
    if (record->line == 0) {
        return;
    }
    text.at = (size_t)(record->text - text.chunk);
    text.len = text.at + record->len;
    csv_reader_init(&csv, &text, separator);
    (void)csv_reader_next(&csv, &problem); /* After an error, list the fields read so far. */
    for (size_t i = 0; i < csv.fields_count; i++) {
        const char *name = csv.fields[i].data != NULL ? csv.fields[i].data : "";
        size_t len = cell_trim(&name, csv.fields[i].len);
        if (len > 0) {
            cell_list(layout->columns, sizeof layout->columns, name, len);
        }
    }
    csv_reader_fini(&csv);
}

/* Returns the separator declared by a first line such as "sep=;", a spreadsheet convention, or 0 if
 * there is none. */
static char layout_declared_separator(const struct byte_reader *ahead)
{
    const char *text = (const char *)ahead->chunk;
    bool quoted = ahead->len > 0 && text[0] == '"';
    size_t at = quoted ? 1 : 0;
    if (ahead->len < at + 6 || memcmp(text + at, "sep=", 4) != 0) {
        return '\0';
    }
    char after = text[at + 5];
    return after == '\n' || after == '\r' || (quoted && after == '"') ? text[at + 4] : '\0';
}

/* Scans the input once with each candidate separator. Sets *best to the result with the best
 * header, and *widest to the result with the largest table. */
static void layout_try_all(const struct byte_reader *in, const struct csv_wanted *wanted,
                           struct layout_trial *best, struct layout_trial *widest)
{
    const struct byte_reader ahead = byte_ahead(in);
    const char one[] = {
        wanted->separator != '\0' ? wanted->separator : layout_declared_separator(&ahead), '\0'};
    const char *separators = one[0] != '\0' ? one : wanted->tabs ? "\t,;|" : ",;\t|";
    *best = layout_try(in, wanted, separators[0]);
    *widest = *best;
    struct layout_trial excluded = *best; /* The scan result, if any, in which the column names
                                             appear only in a --comment line. */
    for (size_t i = 1; separators[i] != '\0'; i++) {
        if (memchr(ahead.chunk, separators[i], ahead.len) == NULL) {
            continue;
        }
        const struct layout_trial trial = layout_try(in, wanted, separators[i]);
        const bool earlier = trial.header.line < best->header.line;
        /* If a header with several columns is already confirmed, keep it even if a later row
         * resembles a header. */
        const bool stands =
            best->settled && best->header.filled > 1 && trial.header.line > best->header.line;
        /* A header with one column contains no separator, so it does not rule out the default
         * separator. */
        const bool better = trial.rank > best->rank || (trial.rank == best->rank && earlier);
        const bool chosen = best->pinned && best->header.count > 1;
        if (!stands && trial.header.count > 1 && (chosen == trial.pinned ? better : trial.pinned)) {
            *best = trial;
        }
        if (trial.rank == RANK_NONE && trial.excluded_line != 0) {
            excluded = trial;
        }
        if (trial.table_size > widest->table_size) {
            *widest = trial;
        }
    }
    /* If a line skipped by --comment contains the column names, that line is probably the header.
     * Prefer it to a row in which the names appear only with a different separator. */
    if (best->rank == RANK_MISFIT && !best->pinned && excluded.rank == RANK_NONE &&
        excluded.excluded_line != 0) {
        *best = excluded;
        *widest = excluded;
    }
}

static struct csv_layout layout_decide(const struct byte_reader *in,
                                       const struct csv_wanted *wanted,
                                       const struct layout_trial *best,
                                       const struct layout_trial *widest)
{
    struct csv_layout layout = {.header = CSV_HEADER_FOUND,
                                .separator = best->separator,
                                .spaced = best->header.spaced,
                                .mark = best->mark,
                                .line = best->header.line,
                                .above = best->header.above};
    if (best->rank == RANK_NONE) {
        layout.header = widest->excluded_line != 0 ? CSV_HEADER_COMMENTED : CSV_HEADER_MISSING;
        layout.line = widest->excluded_line != 0 ? widest->excluded_line : widest->table.line;
        layout.header = widest->table.too_wide ? CSV_HEADER_TOO_WIDE : layout.header;
        layout.separator = widest->separator;
        layout_columns(&layout, in, &widest->table, widest->separator);
        return layout;
    }
    const struct layout_trial *other = best;
    struct layout_record rival = layout_earlier_header(in, wanted, best);
    if (best->rank < RANK_FITS && widest->separator != best->separator &&
        widest->table.line < layout.line && layout.line <= widest->table_end_line) {
        other = widest; /* When split at a different separator, the supposed header is a data
                           row. */
        rival = widest->table;
    }
    if (rival.line != 0) {
        layout.header = CSV_HEADER_AMBIGUOUS;
        layout.other_line = rival.line;
        layout_columns(&layout, in, &rival, other->separator);
        return layout;
    }
    if (layout_contested(in, wanted, best, &rival)) {
        layout.header = CSV_HEADER_CONTESTED;
        layout_columns(&layout, in, &rival, best->separator);
    }
    layout.other_line = rival.line;
    return layout;
}

struct csv_layout csv_layout_find(struct byte_reader *in, const struct csv_wanted *wanted)
{
    struct layout_trial best;
    struct layout_trial widest;
    for (size_t want = BYTES_CHUNK;; want *= 4) {
        if (!byte_buffer(in, want)) {
            return (struct csv_layout){.header = CSV_HEADER_NO_MEMORY};
        }
        layout_try_all(in, wanted, &best, &widest);
        const bool table = widest.table_rows >= LAYOUT_TABLE_ROWS && widest.table.count > 1 &&
                           !widest.table.spaced;
        if (best.settled || table || in->ended || want >= CSV_TITLES_BYTES_MAX) {
            struct csv_layout layout = layout_decide(in, wanted, &best, &widest);
            if (layout.header == CSV_HEADER_MISSING && !table && !in->ended) {
                layout.header = CSV_HEADER_TOO_FAR;
            }
            return layout;
        }
    }
}
