/* SPDX-License-Identifier: Apache-2.0 */
/* Checks comparisons of values that have no fixed type. SQLite compares any mix, and sorts all
 * numbers before all text. Each such place in a query records the forms of its values, and the
 * query fails at its end if they do not fit together. */
#include <stdlib.h>
#include <string.h>

#include "sql/sql.h"

static unsigned meetings_form(const char *text)
{
    const size_t len = strspn(text, "0123456789+-.eE ");
    char *end = NULL;
    if (len >= 10 && text[4] == '-' && text[7] == '-') {
        return SQL_SAW_WORDS | (text[10] == 'T'   ? SQL_SAW_TIME_T
                                : text[10] == ' ' ? SQL_SAW_TIME_SPACE
                                                  : 0);
    }
    if (text[len] != '\0') {
        return strcmp(text, SQL_NAN) == 0 ? 0
               : strcmp(text, "true") == 0 || strcmp(text, "false") == 0
                   ? SQL_SAW_WORDS | SQL_SAW_TRUTH
               : *text == '[' || *text == '{' ? SQL_SAW_WORDS | SQL_SAW_BRACKET
                                              : SQL_SAW_WORDS;
    }
    (void)strtod(text, &end);
    return end != text && end[strspn(end, " ")] == '\0' ? SQL_SAW_DIGITS : SQL_SAW_WORDS;
}

static size_t meetings_places(const char *number)
{
    const char *point = strchr(number, '.');
    const char *exponent = strpbrk(number, "eE");
    size_t places = point != NULL ? strspn(point + 1, "0123456789") : 0;
    while (places > 0 && point[places] == '0') {
        places--;
    }
    const long shift = exponent != NULL ? strtol(exponent + 1, NULL, 10) : 0;
    return shift < (long)places ? places - (size_t)shift : 0;
}

void sql_see(struct sql_seen *seen, const struct sql_value *value)
{
    const char *text = (const char *)value->bytes.data;
    if (value->type != SQLITE_TEXT) {
        seen->forms |= value->type == SQLITE_NULL   ? 0
                       : value->type == SQLITE_BLOB ? SQL_SAW_BYTES
                       : value->truth               ? SQL_SAW_NUMBER | SQL_SAW_BOOL
                                                    : SQL_SAW_NUMBER | SQL_SAW_NOT_BOOL;
        return;
    }
    const unsigned form = meetings_form(text);
    if (form == SQL_SAW_DIGITS) {
        const size_t digits = strcspn(text, ".");
        if (strpbrk(text, "-eE") != NULL || ((seen->forms & form) != 0 && digits != seen->digits)) {
            seen->forms |= SQL_SAW_UNEVEN;
        }
        seen->digits = digits;
        const size_t places = meetings_places(text);
        seen->places = places > seen->places ? places : seen->places;
    }
    seen->forms |=
        value->json && (form & SQL_SAW_BRACKET) != 0 ? SQL_SAW_WORDS | SQL_SAW_JSON : form;
}

struct sql_meeting *sql_meeting_at(const struct sql_query *query, int index)
{
    return (struct sql_meeting *)(void *)query->meetings.data + index;
}

static bool meetings_meet(const unsigned forms[2], unsigned one, unsigned other)
{
    return ((forms[0] & one) != 0 && (forms[1] & other) != 0) ||
           ((forms[1] & one) != 0 && (forms[0] & other) != 0);
}

/* Returns NULL if the values fit together. */
static const char *meetings_problem(const struct sql_meeting *meeting)
{
    const unsigned text = SQL_SAW_DIGITS | SQL_SAW_WORDS;
    const bool ordered = meeting->ordered;
    unsigned forms[2];
    if (meeting->fixed) {
        return meeting->columns[0]->seen.places > meeting->scale
                   ? "compares text with a number that has fewer places, and databases disagree "
                     "whether to round it; CAST it AS REAL"
                   : NULL;
    }
    for (int i = 0; i < 2; i++) {
        const struct sql_column *column = meeting->columns[i];
        forms[i] =
            meeting->sides[ordered ? 0 : i].forms | (column != NULL ? column->seen.forms : 0);
    }
    if (meetings_meet(forms, SQL_SAW_NUMBER, ordered ? text : SQL_SAW_DIGITS | SQL_SAW_TRUTH)) {
        return "compares text with a number; CAST one to the other's type";
    }
    if (meetings_meet(forms, SQL_SAW_BYTES, SQL_SAW_NUMBER | text) &&
        (ordered || forms[0] == SQL_SAW_BYTES || forms[1] == SQL_SAW_BYTES) &&
        (ordered || (forms[0] & forms[1]) == 0)) {
        return "compares bytes with another type; CAST one to the other's type";
    }
    if (meetings_meet(forms, SQL_SAW_TIME_T, SQL_SAW_TIME_SPACE)) {
        return "compares times of two formats as text; CAST them AS TIMESTAMPTZ";
    }
    return ordered && (forms[0] & SQL_SAW_UNEVEN) != 0
               ? "orders numbers as text, so '10' comes before '9'; CAST them AS REAL, or AS TEXT "
                 "to keep this order"
               : NULL;
}

bool sql_check_meetings(struct sql_query *query)
{
    for (int i = 0; (size_t)i < query->meetings.len / sizeof(struct sql_meeting); i++) {
        const struct sql_meeting *meeting = sql_meeting_at(query, i);
        const char *problem = meetings_problem(meeting);
        if (problem != NULL) {
            return meeting->named == NULL
                       ? sql_fail(query, MESHSYNC_E_TYPE, "the query %s", problem)
                       : sql_fail(query, MESHSYNC_E_TYPE, "column \"%.100s\": the query %s",
                                  meeting->named->label, problem);
        }
    }
    return !(query->far_times && query->orders_times) ||
           sql_fail(query, MESHSYNC_E_TYPE,
                    "cannot order computed times outside the years 0 to 9999; add COLLATE time");
}
