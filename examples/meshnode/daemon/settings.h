/* SPDX-License-Identifier: Apache-2.0 */
/* The settings of a running node: its configuration file, overridden by its command line. */
#ifndef MESHNODE_DAEMON_SETTINGS_H
#define MESHNODE_DAEMON_SETTINGS_H

#include "cli.h"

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
    const char *ticket_path; /* May be NULL. The file is read only if the space is absent. */
};

/* Settings never change once they are loaded. A reload replaces them. */
struct settings {
    const char *path;     /* The configuration file, or NULL. */
    struct cli_args args; /* The options of 'run', from the command line and from [node]. */
    const char *metrics;  /* --metrics as given, which may be a bare port; NULL means off. */
    struct settings_http http;
    struct settings_space *spaces;
    size_t spaces_count;
};

#endif
