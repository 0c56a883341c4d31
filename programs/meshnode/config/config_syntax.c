/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax of a configuration file. inih recognizes the settings, but the lines are supplied and
 * the values read here. On its own, inih cuts lines at 200 bytes and section names at 49, skips
 * empty sections, appends an indented setting to the previous value, and knows no quotes. */
#include <ctype.h>
#include <ini.h>
#include <stdio.h>
#include <string.h>

#include "config/config_file.h"
#include "escape.h"

#define BLANKS " \t\r\n\f\v"
#define NO_BREAK_SPACE "\xC2\xA0" /* Found in text that was copied from a web page. */

struct syntax {
    struct config_file *file;
    bool (*is_list)(const char *section, const char *key);
    const char *section;
    char *rest;      /* The lines that have not been read. */
    char *pending;   /* The whole line that inih is parsing, until it reports a setting. */
    const char *key; /* The last key of this section, or NULL. */
    size_t key_indent;
    unsigned line;
    unsigned empty_line; /* Of a list that has no item yet, or 0. */
};

static char *syntax_skip_blanks(char *text)
{
    text += strspn(text, BLANKS);
    while (strncmp(text, NO_BREAK_SPACE, 2) == 0) {
        text += 2 + strspn(text + 2, BLANKS);
    }
    return text;
}

char *config_trim(char *text)
{
    text = syntax_skip_blanks(text);
    char *end = text;
    for (char *at = text; *at != '\0'; at = syntax_skip_blanks(end)) {
        end = at + 1;
    }
    *end = '\0';
    return text;
}

/* Returns true at the end of a line or the start of a comment. */
static bool syntax_ends(const char *text)
{
    return text[0] == '\0' || text[0] == '#' || text[0] == ';';
}

static const char *syntax_key(char *text)
{
    /* What follows a dot belongs to another system, as in kafka.client.id. */
    for (char *at = text; *at != '\0' && *at != '.'; at++) {
        *at = (char)(*at == '-' ? '_' : tolower((unsigned char)*at));
    }
    return config_trim(text);
}

static void syntax_add(struct syntax *syntax, const char *key, const char *value, bool header)
{
    struct config_file *file = syntax->file;
    syntax->empty_line = 0;
    if (value[escape_span(value, strlen(value))] != '\0') {
        config_problem(
            file, syntax->line,
            "the value has a control character or is not UTF-8; retype it, and save as UTF-8");
    }
    if (file->entries_count < CONFIG_ENTRIES_MAX) {
        file->entries[file->entries_count++] =
            (struct config_entry){key, value, syntax->line, header};
    } else if (syntax->rest != NULL) {
        config_problem(file, syntax->line, "the file has more than %d settings",
                       CONFIG_ENTRIES_MAX);
        syntax->rest = NULL;
    }
}

/* Reads a value that is quoted, or that ends at a comment or at one of `stops`. Advances *at past
 * it and the blanks that follow. Returns NULL after a problem. */
static char *syntax_value(struct syntax *syntax, char **at, const char *stops)
{
    char *from = syntax_skip_blanks(*at);
    char *end = from;
    if (*from == '"' || *from == '\'') {
        end = strchr(from + 1, *from);
        if (end == NULL) {
            config_problem(syntax->file, syntax->line, "the closing quote is missing");
            return NULL;
        }
        from++;
        *at = syntax_skip_blanks(end + 1);
    } else if (strncmp(from, "\xE2\x80", 2) == 0 && ((unsigned char)from[2] & 0xF8) == 0x98) {
        config_problem(syntax->file, syntax->line, "replace the typographic quotes with \"");
        return NULL;
    } else {
        for (*at = from; **at != '\0' && strchr(stops, **at) == NULL;) {
            end = *at + 1;
            *at = syntax_skip_blanks(end);
            if (*at > end && (syntax_ends(*at) || strchr(stops, ' ') != NULL)) {
                break;
            }
        }
    }
    char *value = config_alloc(syntax->file, (size_t)(end - from) + 1);
    return value != NULL ? memcpy(value, from, (size_t)(end - from)) : NULL;
}

static bool syntax_is_list(const struct syntax *syntax)
{
    return syntax->is_list(syntax->section, syntax->key);
}

static void syntax_list(struct syntax *syntax, char *at)
{
    while (syntax->rest != NULL && !syntax_ends(at)) {
        char *items = syntax_value(syntax, &at, ", ");
        if (items == NULL) {
            return;
        }
        while (items != NULL) { /* The quotes may enclose the whole list. */
            const char *item = config_trim(strsep(&items, ","));
            if (item[0] != '\0' && strcmp(item, "\\") != 0) {
                syntax_add(syntax, syntax->key, item, false);
            }
        }
        at = syntax_skip_blanks(at + strspn(at, ","));
    }
}

static void syntax_single(struct syntax *syntax, char *at)
{
    const char *value = syntax_ends(at) ? "" : syntax_value(syntax, &at, "");
    if (value != NULL && !syntax_ends(at)) {
        config_problem(syntax->file, syntax->line,
                       "text follows the closing quote; quote the whole value");
    } else if (value != NULL && value[0] == '\0') {
        config_problem(syntax->file, syntax->line,
                       "the value is empty; give one, or remove the line%s",
                       *at != '\0' ? " (quote a value that starts with # or ;)" : "");
    } else if (value != NULL) {
        syntax_add(syntax, syntax->key, value, false);
    }
}

/* A connector's empty list would mean every collection or every node. */
static void syntax_end_list(struct syntax *syntax)
{
    if (syntax->empty_line != 0 &&
        (strcmp(syntax->section, "source") == 0 || strcmp(syntax->section, "sink") == 0)) {
        config_problem(syntax->file, syntax->empty_line,
                       "the list is empty; give an item, or remove the line");
    }
    syntax->empty_line = 0;
}

static int syntax_on_setting(void *user, const char *section, const char *key,
                             const char *cut_value)
{
    struct syntax *syntax = user;
    (void)section;
    (void)cut_value;
    char *separator = strpbrk(syntax->pending + strlen(key), "=:");
    if (separator == NULL) {
        return 1;
    }
    syntax_end_list(syntax);
    *separator = '\0';
    syntax->key = syntax_key(syntax->pending);
    syntax->pending = NULL;
    if (syntax_is_list(syntax)) {
        syntax->empty_line = syntax->line;
        syntax_list(syntax, syntax_skip_blanks(separator + 1));
    } else {
        syntax_single(syntax, syntax_skip_blanks(separator + 1));
    }
    return 1;
}

/* Parses the text that follows a "[". */
static void syntax_header(struct syntax *syntax, char *text)
{
    char *kind = syntax_skip_blanks(text);
    char *kind_end = kind + strcspn(kind, BLANKS "]");
    char *at = kind_end;
    const char *name = syntax_value(syntax, &at, "]");
    if (name != NULL && (*at != ']' || !syntax_ends(syntax_skip_blanks(at + 1)))) {
        config_problem(syntax->file, syntax->line,
                       "expected a section such as [node], alone on its line");
    }
    syntax_end_list(syntax);
    *kind_end = '\0';
    syntax->section = syntax_key(kind);
    syntax_add(syntax, syntax->section, name != NULL ? name : "", true);
    syntax->key = NULL;
}

/* Gives inih the start of the next line that should hold a setting. */
static char *syntax_next_line(char *out, int size, void *user)
{
    struct syntax *syntax = user;
    if (syntax->pending != NULL) { /* The line is not quoted, since it may be a pasted secret. */
        config_problem(syntax->file, syntax->line,
                       "expected KEY = VALUE; only a list can continue on another line");
        syntax->pending = NULL;
    }
    while (syntax->rest != NULL && syntax->rest[0] != '\0') {
        char *line = syntax->rest;
        char *end = line + strcspn(line, "\r\n");
        syntax->rest = end + (end[0] != '\0') + (end[0] == '\r' && end[1] == '\n');
        syntax->line++;
        *end = '\0';
        char *text = config_trim(line);
        const size_t indent = (size_t)(text - line);
        if (syntax_ends(text)) {
            continue;
        }
        const char *bracket = text[0] == '[' ? strchr(text, ']') : NULL;
        if (text[0] == '[' && (bracket == NULL || bracket[1] != ':')) { /* Not [IPV6]:PORT. */
            syntax_header(syntax, text + 1);
        } else if (syntax->key != NULL && indent > syntax->key_indent && syntax_is_list(syntax) &&
                   text[strcspn(text, "=#;")] != '=') {
            syntax_list(syntax, text);
        } else {
            syntax->key_indent = indent;
            syntax->pending = text;
            (void)snprintf(out, (size_t)size, "%.*s\n", size - 3, text);
            return out;
        }
    }
    return NULL;
}

void config_parse(struct config_file *file, char *text,
                  bool (*is_list)(const char *section, const char *key))
{
    struct syntax syntax = {.file = file, .is_list = is_list, .section = ""};
    syntax.rest = text;
    file->entries = config_alloc(file, CONFIG_ENTRIES_MAX * sizeof *file->entries);
    if (file->entries != NULL &&
        ini_parse_stream(syntax_next_line, &syntax, syntax_on_setting, &syntax) < 0) {
        file->no_memory = true;
    }
    syntax_end_list(&syntax);
}
