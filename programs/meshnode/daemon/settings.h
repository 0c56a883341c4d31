/* SPDX-License-Identifier: Apache-2.0 */
/* The settings of a running node: its configuration file, overridden by its command line. */
#ifndef MESHNODE_DAEMON_SETTINGS_H
#define MESHNODE_DAEMON_SETTINGS_H

#include <stdatomic.h>

#include "config/config_file.h"

/* The file that the packaged service reads. */
#define SETTINGS_SYSTEM_PATH "/etc/meshnode/meshnode.conf"

struct settings_list {
    const char **items;
    size_t count;
};

/* A file named by a *_file key, which is read when the settings are loaded. Both members are NULL
 * if the key is absent. */
struct settings_file {
    const char *path;
    const char *text; /* UTF-8, without surrounding white space; never empty. */
};

/* The [http] section. */
struct settings_http {
    const char *listen;        /* --http as given, which may be a bare port; NULL means off. */
    struct settings_file cert; /* Either both or neither of cert and key are set. */
    struct settings_file key;
    struct settings_file token;
    const char *token_role; /* The role of that token: "read", "write" or "admin" (default). */
    struct settings_list hosts;
    struct settings_list origins;
    bool plaintext;
    bool audit_reads;
};

/* A [space NAME] section. */
struct settings_space {
    const char *name;
    const char *storage, *storage_label, *storage_location; /* May be NULL. */
    const char *relay_ticket_path, *relay_label;            /* May be NULL. */
    const char *label;       /* The label that the space must require, or NULL. */
    const char *ticket_path; /* May be NULL. The file is read only if the space is absent. */
};

/* Settings never change once they are loaded. A reload replaces them. */
struct settings {
    struct config_file file; /* Owns the strings. Its path is NULL without --config. */
    atomic_uint holders;
    struct cli_args args;           /* The options of 'run' at the start, except for --peer. */
    bool overridden[CLI_OPT_COUNT]; /* Options of the file that the command line replaces. */
    struct settings_list peers;
    int32_t log_level;
    const char *metrics; /* --metrics as given, which may be a bare port; NULL means off. */
    struct settings_http http;
    struct settings_space *spaces;
    size_t spaces_count;
    struct connector_settings *connectors;
    size_t connectors_count;
    struct settings_folder *folders; /* A linked list. */
};

/* Loads the file at `path`, if it is not NULL. `flags` must outlive the result. Check the result
 * with config_report(), and free it with daemon_settings_release(). NULL means out of memory.
 * `now` is the current settings in a reload, and otherwise NULL. */
struct settings *settings_load(const char *path, const struct cli_args *flags,
                               const struct settings *now);
/* The part of settings_load() that interprets the text of the file. */
void settings_parse(struct settings *settings, char *text);

enum { SETTINGS_KEY_BYTES = 32 };
/* Spells an option as a key. Returns out. */
const char *settings_key(enum cli_option option, char out[SETTINGS_KEY_BYTES]);
/* Records a problem if the value is neither yes nor no. */
bool settings_boolean(struct settings *settings, const struct config_entry *entry);
bool settings_list_has(const struct settings_list *list, const char *item);
void settings_list_add(struct settings *settings, struct settings_list *list, const char *item);
/* Returns the path of a *_file key for a message, unless it looks like a pasted secret. */
const char *settings_shown_path(const char *path);

#endif
