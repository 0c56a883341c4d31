/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a text input to UTF-8 with iconv, from the encoding that its byte order mark or the user
 * names. An encoding is never guessed. */
#include "reader/encoding.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/utf8.h"

/* Maximum length of a character in any encoding, including shift sequences. */
enum { SOURCE_CHARACTER_BYTES_MAX = 8 };
/* Bounds the header of a file without separators. A line of a table has ASCII before that. */
enum { SOURCE_HEADER_BYTES_MAX = 1024 };

/* Byte order marks. If one mark is a prefix of another, the longer one must be listed first. */
static const struct {
    uint8_t bytes[4];
    size_t len;
    const char *encoding; /* NULL for UTF-8. */
} source_marks[] = {
    {{0xef, 0xbb, 0xbf}, 3, NULL},       {{0xff, 0xfe, 0, 0}, 4, "UTF-32LE"},
    {{0, 0, 0xfe, 0xff}, 4, "UTF-32BE"}, {{0xff, 0xfe}, 2, "UTF-16LE"},
    {{0xfe, 0xff}, 2, "UTF-16BE"},
};

/* Signatures of binary formats that users may mistake for CSV or JSON. */
static const struct {
    uint8_t bytes[4];
    size_t len;
    const char *message;
} source_binary_formats[] = {
    {{'P', 'K', 3, 4},
     4,
     "the input is a ZIP archive, such as an .xlsx or .ods file: save the "
     "table as CSV, or unpack the archive"},
    {{0xd0, 0xcf, 0x11, 0xe0}, 4, "the input is an old Excel file: save the table as CSV"},
    {{0x1f, 0x8b}, 2, "the input is compressed with gzip: unpack it with 'gunzip -c'"},
    {{0x28, 0xb5, 0x2f, 0xfd}, 4, "the input is compressed with zstd: unpack it with 'zstd -dc'"},
};

void source_init(struct source *source, struct reader_input input, const char *encoding)
{
    *source = (struct source){.input = input, .encoding = encoding};
}

void source_fini(struct source *source)
{
    if (source->converts) {
        (void)iconv_close(source->converter);
        source->converts = false;
    }
    free(source->raw);
    source->raw = NULL;
}

/* Opens an iconv converter. Encoding names with a slash are rejected, because a suffix such as
 * "//IGNORE" would change the conversion. */
static bool source_open(const char *encoding, iconv_t *converter)
{
    if (encoding[0] == '\0' || strchr(encoding, '/') != NULL) {
        return false;
    }
    *converter = iconv_open("UTF-8", encoding);
    return *converter != (iconv_t)-1;
}

bool source_supports(const char *encoding)
{
    iconv_t converter;
    if (!source_open(encoding, &converter)) {
        return false;
    }
    (void)iconv_close(converter);
    return true;
}

static void source_fill(struct source *source)
{
    size_t left = source->raw_len - source->raw_at;
    memmove(source->raw, source->raw + source->raw_at, left);
    ssize_t n = source->input.read(source->input.self, source->raw + left, SOURCE_RAW_BYTES - left);
    source->raw_at = 0;
    source->raw_len = left + (n > 0 ? (size_t)n : 0);
    source->ended = n <= 0;
    if (n < 0) {
        (void)snprintf(source->problem, sizeof source->problem, "the input could not be read");
    }
}

/* Reads the first bytes and determines the encoding. */
static void source_begin(struct source *source)
{
    source->begun = true;
    source->raw = malloc(SOURCE_RAW_BYTES);
    if (source->raw == NULL) {
        (void)snprintf(source->problem, sizeof source->problem, "out of memory");
        return;
    }
    while (source->raw_len < sizeof source_marks[0].bytes && !source->ended) {
        source_fill(source);
    }
    for (size_t i = 0; i < sizeof source_binary_formats / sizeof source_binary_formats[0]; i++) {
        if (source->raw_len >= source_binary_formats[i].len &&
            memcmp(source->raw, source_binary_formats[i].bytes, source_binary_formats[i].len) ==
                0) {
            (void)snprintf(source->problem, sizeof source->problem, "%s",
                           source_binary_formats[i].message);
            return;
        }
    }
    for (size_t i = 0; i < sizeof source_marks / sizeof source_marks[0]; i++) {
        if (source->raw_len >= source_marks[i].len &&
            memcmp(source->raw, source_marks[i].bytes, source_marks[i].len) == 0) {
            source->raw_at = source_marks[i].len;
            source->encoding = source_marks[i].encoding;
            source->marked = true;
            break;
        }
    }
    if (source->encoding != NULL) {
        source->converts = source_open(source->encoding, &source->converter);
        if (!source->converts) {
            (void)snprintf(
                source->problem, sizeof source->problem,
                "this system does not support the encoding %.32s: convert the file to UTF-8",
                source->encoding);
        }
    }
}

/* Reports that the next byte is invalid in the current encoding. */
static ssize_t source_refuse(struct source *source)
{
    const char *encoding = source->converts ? source->encoding : "UTF-8";
    char message[SOURCE_MESSAGE_BYTES];
    (void)snprintf(message, sizeof message, "the byte 0x%02X is not valid %.32s%s",
                   source->raw[source->raw_at], encoding,
                   source->marked
                       ? ", which the byte order mark names: the file is damaged or mixes encodings"
                       : ": give the file's encoding with " OPTION(
                             "encoding NAME") ", such as 'windows-1252' for Western Europe");
    (void)spell_options(message, source->input.spelling, source->problem, sizeof source->problem);
    return -1;
}

/* UTF-16 and UTF-32 without a mark can pass for UTF-8 or a code page, but each of their ASCII
 * characters then has a zero byte beside it. Values may contain zero bytes, so only the header is
 * checked: the text up to the first line end after a separator. An earlier line end may be half of
 * a Chinese character. Returns len, or -1 after a zero byte. */
static ssize_t source_check_header(struct source *source, const char *text, ssize_t len)
{
    static const char message[] =
        "the text has zero bytes, like UTF-16 without a byte order mark: save it as UTF-8, or give "
        "its encoding with " OPTION("encoding NAME") ", such as 'UTF-16LE'";
    for (ssize_t i = 0; i < len && source->header_len < SOURCE_HEADER_BYTES_MAX; i++) {
        if (text[i] == '\0') {
            (void)spell_options(message, source->input.spelling, source->problem,
                                sizeof source->problem);
            return -1;
        }
        const bool ends = source->has_separator && (text[i] == '\n' || text[i] == '\r');
        source->has_separator = source->has_separator || strchr(",;\t|", text[i]) != NULL;
        source->header_len = ends ? SOURCE_HEADER_BYTES_MAX : source->header_len + 1;
    }
    return len;
}

/* source_copy() and source_convert() return 0 if no complete, valid character is buffered. */
static ssize_t source_copy(struct source *source, void *data, size_t len)
{
    size_t left = source->raw_len - source->raw_at;
    size_t good = msy_utf8_prefix(source->raw + source->raw_at, left < len ? left : len);
    memcpy(data, source->raw + source->raw_at, good);
    source->raw_at += good;
    return (ssize_t)good;
}

static ssize_t source_convert(struct source *source, void *data, size_t len)
{
    char *from = (char *)source->raw + source->raw_at;
    size_t from_left = source->raw_len - source->raw_at;
    char *to = data;
    size_t to_left = len;
    /* The result is ignored, because the caller can tell from the remaining input why iconv
     * stopped. */
    (void)iconv(source->converter, &from, &from_left, &to, &to_left);
    source->raw_at = source->raw_len - from_left;
    return (ssize_t)(len - to_left);
}

ssize_t source_read(struct source *source, void *data, size_t len)
{
    if (!source->begun) {
        source_begin(source);
    }
    while (source->problem[0] == '\0') {
        ssize_t n =
            source->converts ? source_convert(source, data, len) : source_copy(source, data, len);
        if (n > 0) {
            return source->marked ? n : source_check_header(source, data, n);
        }
        size_t left = source->raw_len - source->raw_at;
        if (left >= SOURCE_CHARACTER_BYTES_MAX || (left > 0 && source->ended)) {
            return source_refuse(source);
        }
        if (source->ended) {
            return 0;
        }
        source_fill(source);
    }
    return -1;
}
