/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the lines of a source's driver, which docs/reference/drivers.md specifies. It checks their
 * form. Whether the store accepts a key or a value is decided when the line is applied. */
#ifndef MESHNODE_CONNECT_SOURCE_LINE_H
#define MESHNODE_CONNECT_SOURCE_LINE_H

#include "base/json_scan.h"
#include "reader/json_text.h"

/* The operations come first. */
enum source_kind {
    SOURCE_PUT,
    SOURCE_DEL,
    SOURCE_PATCH,
    SOURCE_INCR,
    SOURCE_ADD,
    SOURCE_REMOVE,
    SOURCE_MSET,
    SOURCE_MDEL,
    SOURCE_CLEAR,
    SOURCE_COMMIT,
    SOURCE_REJECT,
    SOURCE_SNAPSHOT,
    SOURCE_DECLARE,
    SOURCE_RESYNC,
    SOURCE_REFILLS,
    SOURCE_CONSUMES,
    SOURCE_LAG,
    SOURCE_WAITING,
    SOURCE_KINDS
};

enum source_member {
    MEMBER_MAIN, /* "op", or the member that names another kind of line. */
    MEMBER_COLLECTION,
    MEMBER_KEY,
    MEMBER_VALUE,
    MEMBER_TYPE,
    MEMBER_ID,
    MEMBER_IF_REFUSED,
    MEMBER_IF_MISSING,
    MEMBER_FROM,
    MEMBER_FIELD,
    MEMBER_DELTA,
    MEMBER_DUE_MS,
    MEMBER_UPDATE,
    MEMBER_REASON,
    MEMBER_RAW,
    MEMBER_COLUMNS,
    MEMBER_KEEP,
    MEMBER_MORE,
    MEMBER_REPEATABLE,
    MEMBER_PARTIAL,
    MEMBER_ARCHIVE,
    MEMBER_EXISTED,
    SOURCE_MEMBERS
};

struct source_line {
    const char *text; /* Zero-terminated. Set it again if the text moves. */
    size_t len;
    enum source_kind kind;
    bool too_deep;
    struct {
        uint32_t at, len;
    } members[SOURCE_MEMBERS];
};

/* Returns false, with the reason in `problem`, if the line is malformed. */
bool source_line_parse(const char *text, size_t len, struct source_line *line,
                       char problem[JSON_MESSAGE_BYTES]);
/* An absent member is empty. */
struct msy_json_span source_member(const struct source_line *line, enum source_member member);
bool source_has(const struct source_line *line, enum source_member member);
bool source_member_is_true(const struct source_line *line, enum source_member member);
/* Returns true if the member is this string. */
bool source_member_is(const struct source_line *line, enum source_member member, const char *word);
/* Returns the member as a new tree, or NULL if it is absent or has no such form. */
json_t *source_member_json(const struct source_line *line, enum source_member member);

#endif
