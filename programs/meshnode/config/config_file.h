/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an INI file into a list of entries, and collects the problems that are found in it. */
#ifndef MESHNODE_CONFIG_CONFIG_FILE_H
#define MESHNODE_CONFIG_CONFIG_FILE_H

#include "cli.h"

enum {
    CONFIG_BYTES_MAX = 1024 * 1024, /* Size of a configuration file, or of a file that it names. */
    CONFIG_ENTRIES_MAX = 4096,      /* Sections, settings and list items in one file. */
    CONFIG_PROBLEMS_MAX = 20        /* Problems that are reported for one file. */
};

/* A section header, a setting, or one item of a list. */
struct config_entry {
    /* In lower case and with '_' for '-', up to its first dot. For a header, the kind. */
    const char *key;
    const char *value; /* Never empty, except as the name of a section that has none. */
    unsigned line;
    bool header;
};

/* Zero-initialize this, and set `path`. It owns every string that the functions below return. */
struct config_file {
    const char *path;
    struct config_entry *entries;
    size_t entries_count;
    struct config_problem {
        unsigned line;
        const char *message;
    } problems[CONFIG_PROBLEMS_MAX];
    size_t problems_count;
    bool no_memory;
    bool stream; /* True for a pipe or standard input, which cannot be read again. */
    struct config_block *blocks;
};

/* Parses text, which it modifies and the entries refer to. `is_list` says whether a key takes
 * several values in that kind of section. */
void config_parse(struct config_file *file, char *text,
                  bool (*is_list)(const char *section, const char *key));
/* Wipes and frees all memory of the file. */
void config_fini(struct config_file *file);

/* These return NULL, and make the file invalid, if memory runs out. */
void *config_alloc(struct config_file *file, size_t bytes);
char *config_format(struct config_file *file, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Expands "~", and resolves a relative path against the directory of the file. */
const char *config_path(struct config_file *file, const char *path);

/* Reads a text file as UTF-8. Returns NULL and sets *reason on failure. Unless `stream` is
 * NULL, also accepts a pipe or "-", and then sets *stream. */
char *config_read(struct config_file *file, const char *path, bool *stream, const char **reason);
/* Removes the white space around text, in place. */
char *config_trim(char *text);

/* Records a problem. `line` is 0 if it concerns no single line. */
void config_problem(struct config_file *file, unsigned line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool config_is_valid(const struct config_file *file);
/* Prints the problems, if there are any, as the command's error. Returns an exit code. */
int config_report(struct config_file *file, struct cli_context *ctx);

#endif
