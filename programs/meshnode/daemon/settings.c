/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the settings from the sections of a configuration file. */
#include "daemon/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "config/folders.h"
#include "config/mailboxes.h"
#include "config/node_section.h"
#include "connect/section.h"
#include "connect/service.h"
#include "daemon/services.h"
#include "home_paths.h"

static bool settings_is_list(const char *section, const char *key)
{
    const struct settings_list node = {
        (const char *[]){"listen", "peer", "advertise", "hosts", "origins"}, 5};
    const struct settings_list sink = {
        (const char *[]){"nodes", "collections", "brokers", "events", "tags"}, 5};
    const struct settings_list source = {
        (const char *[]){"nodes", "collections", "brokers", "owns"}, 4};
    return settings_list_has(strcmp(section, "source") == 0 ? &source
                             : strcmp(section, "sink") == 0 ? &sink
                                                            : &node,
                             key);
}

const char *settings_key(enum cli_option option, char out[SETTINGS_KEY_BYTES])
{
    (void)snprintf(out, SETTINGS_KEY_BYTES, "%s", cli_option_name(option));
    for (char *dash = out; (dash = strchr(dash, '-')) != NULL;) {
        *dash = '_';
    }
    return out;
}

bool settings_boolean(struct settings *settings, const struct config_entry *entry)
{
    bool value = false;
    if (!parse_boolean(entry->value, &value)) {
        config_problem(&settings->file, entry->line, "%s takes yes or no, not '%.64s'", entry->key,
                       entry->value);
    }
    return value;
}

bool settings_list_has(const struct settings_list *list, const char *item)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(list->items[i], item) == 0) {
            return true;
        }
    }
    return false;
}

void settings_list_add(struct settings *settings, struct settings_list *list, const char *item)
{
    if (list->items == NULL) {
        const size_t count_max = settings->file.entries_count + CLI_GIVEN_MAX;
        list->items = config_alloc(&settings->file, count_max * sizeof *list->items);
    }
    if (list->items != NULL && item != NULL && !settings_list_has(list, item)) {
        list->items[list->count++] = item;
    }
}

const char *settings_shown_path(const char *path)
{
    enum { SECRET_BYTES_MIN = 32 };
    const char *name = path_file_name(path);
    return strlen(name) >= SECRET_BYTES_MIN && strchr(name, '.') == NULL
               ? "(not shown: it may be the secret instead of a path)"
               : path;
}

static struct settings_file settings_secret(struct config_file *file,
                                            const struct config_entry *entry)
{
    struct settings_file secret = {.path = config_path(file, entry->value)};
    const char *reason = NULL;
    if (secret.path == NULL) {
        return secret;
    }
    char *text = config_read(file, secret.path, NULL, &reason);
    secret.text = text != NULL ? config_trim(text) : "";
    if (secret.text[0] == '\0') {
        config_problem(file, entry->line, "cannot read %s %s: %s", entry->key,
                       settings_shown_path(secret.path), text != NULL ? "it is empty" : reason);
    }
    return secret;
}

static bool settings_set_http(struct settings *settings, const struct config_entry *entry)
{
    struct settings_http *http = &settings->http;
    const char *key = entry->key;
    if (strcmp(key, "listen") == 0) {
        return node_section_set(settings,
                                &(struct config_entry){"http", entry->value, entry->line, false});
    }
    if (strcmp(key, "cert_file") == 0) {
        http->cert = settings_secret(&settings->file, entry);
    } else if (strcmp(key, "key_file") == 0) {
        http->key = settings_secret(&settings->file, entry);
    } else if (strcmp(key, "token_file") == 0) {
        http->token = settings_secret(&settings->file, entry);
    } else if (strcmp(key, "token_role") == 0) {
        const struct settings_list roles = {(const char *[]){"read", "write", "admin"}, 3};
        http->token_role = entry->value;
        if (!settings_list_has(&roles, entry->value)) {
            config_problem(&settings->file, entry->line, "token_role takes read, write or admin");
        }
    } else if (strcmp(key, "hosts") == 0) {
        settings_list_add(settings, &http->hosts, entry->value);
    } else if (strcmp(key, "origins") == 0) {
        settings_list_add(settings, &http->origins, entry->value);
    } else if (strcmp(key, "plaintext") == 0) {
        http->plaintext = settings_boolean(settings, entry);
    } else if (strcmp(key, "audit_reads") == 0) {
        http->audit_reads = settings_boolean(settings, entry);
    } else {
        return false;
    }
    return true;
}

static void settings_open_space(struct settings *settings, const struct config_entry *header)
{
    if (strlen(header->value) > MESHSYNC_NAME_BYTES_MAX) {
        config_problem(&settings->file, header->line, "the name of a space has at most %d bytes",
                       MESHSYNC_NAME_BYTES_MAX);
    }
    settings->spaces[settings->spaces_count++].name = header->value;
}

/* A URL is no path, and the library explains a mistyped one. */
static const char *settings_storage(struct settings *settings, const char *value)
{
    return strstr(value, ":/") != NULL ? value : config_path(&settings->file, value);
}

static bool settings_set_space(struct settings *settings, const struct config_entry *entry)
{
    if (strcmp(entry->key, "storage") == 0) {
        settings->spaces[settings->spaces_count - 1].storage =
            settings_storage(settings, entry->value);
        return true;
    }
    if (strcmp(entry->key, "storage_location") == 0) {
        settings->spaces[settings->spaces_count - 1].storage_location =
            settings_storage(settings, entry->value);
        return true;
    }
    if (strcmp(entry->key, "storage_label") == 0) {
        settings->spaces[settings->spaces_count - 1].storage_label = entry->value;
        return true;
    }
    if (strcmp(entry->key, "relay_ticket_file") == 0) {
        settings->spaces[settings->spaces_count - 1].relay_ticket_path =
            config_path(&settings->file, entry->value);
        return true;
    }
    if (strcmp(entry->key, "relay_label") == 0) {
        settings->spaces[settings->spaces_count - 1].relay_label = entry->value;
        return true;
    }
    if (strcmp(entry->key, "require_label") == 0) {
        settings->spaces[settings->spaces_count - 1].label = entry->value;
        return true;
    }
    if (strcmp(entry->key, "ticket_file") != 0) {
        return false;
    }
    settings->spaces[settings->spaces_count - 1].ticket_path =
        config_path(&settings->file, entry->value);
    return true;
}

/* The kinds of section. */
static const struct settings_section {
    const char *kind;
    /* Starts a section [KIND NAME]. NULL if this kind has no name. */
    void (*open)(struct settings *settings, const struct config_entry *header);
    /* Returns false if the key is unknown. */
    bool (*set)(struct settings *settings, const struct config_entry *entry);
    const char *repeatable[5];
    const char *hint;
} settings_sections[] = {
    {"node",
     NULL,
     node_section_set,
     {"listen", "peer", "advertise"},
     "the keys are the long options in 'meshnode run --help', such as listen and peer"},
    {"http",
     NULL,
     settings_set_http,
     {"hosts", "origins"},
     "the keys are listen, cert_file, key_file, token_file, token_role, plaintext, hosts, origins "
     "and audit_reads"},
    {"space",
     settings_open_space,
     settings_set_space,
     {NULL},
     "the keys are ticket_file, require_label, relay_ticket_file, relay_label, storage, "
     "storage_label and storage_location"},
    {"folder",
     folder_section_open,
     folder_section_set,
     {"ignore"},
     "the keys are space, path, collection, ignore, links, modes, receive_only, guard_bytes, "
     "no_guard, work_dir and reset"},
    {"mailbox", mailbox_section_open, mailbox_section_set, {NULL}, "the only key is quota"},
    {"source",
     connector_section_open,
     connector_section_set,
     {"nodes", "collections", "brokers", "owns"},
     ""},
    {"sink",
     connector_section_open,
     connector_section_set,
     {"nodes", "collections", "brokers", "events", "tags"},
     ""},
};

/* Returns the line of an earlier entry with the same key in the same section, or 0. */
static unsigned settings_earlier_line(const struct config_file *file,
                                      const struct config_entry *header,
                                      const struct config_entry *entry)
{
    bool inside = false;
    for (const struct config_entry *at = file->entries; at < entry; at++) {
        if (at->header) {
            inside = strcmp(at->key, header->key) == 0 && strcmp(at->value, header->value) == 0;
        }
        if (inside && at->header == entry->header && strcmp(at->key, entry->key) == 0) {
            return at->line;
        }
    }
    return 0;
}

/* Returns NULL after a problem. */
static const struct settings_section *settings_open(struct settings *settings,
                                                    const struct config_entry *header)
{
    struct config_file *file = &settings->file;
    const bool named = header->value[0] != '\0';
    const unsigned earlier = named ? settings_earlier_line(file, header, header) : 0;
    if (earlier != 0) {
        config_problem(file, header->line, "this section is also on line %u; keep one", earlier);
        return NULL;
    }
    for (size_t i = 0; i < sizeof settings_sections / sizeof settings_sections[0]; i++) {
        const struct settings_section *section = &settings_sections[i];
        if (strcmp(section->kind, header->key) == 0 && named == (section->open != NULL)) {
            if (section->open != NULL) {
                section->open(settings, header);
            }
            return section;
        }
    }
    config_problem(file, header->line,
                   "unknown section [%.32s%s%.64s]; use [node], [http], [space NAME], [source "
                   "NAME], [sink NAME], [folder NAME] or [mailbox NAME]",
                   header->key, named ? " " : "", header->value);
    return NULL;
}

static void settings_set(struct settings *settings, const struct settings_section *section,
                         const struct config_entry *header, const struct config_entry *entry)
{
    struct config_file *file = &settings->file;
    bool repeatable = false;
    for (size_t i = 0; i < 5 && section->repeatable[i] != NULL; i++) {
        repeatable = repeatable || strcmp(section->repeatable[i], entry->key) == 0;
    }
    const unsigned earlier = repeatable ? 0 : settings_earlier_line(file, header, entry);
    if (earlier != 0) {
        config_problem(file, entry->line, "%.24s already has a value on line %u; keep one",
                       entry->key, earlier);
    } else if (!section->set(settings, entry)) {
        config_problem(file, entry->line, "unknown key '%.24s' in [%s]; %s", entry->key,
                       section->kind, section->hint);
    }
}

void settings_parse(struct settings *settings, char *text)
{
    struct config_file *file = &settings->file;
    const struct settings_section *section = NULL;
    const struct config_entry *header = NULL;
    config_parse(file, text, settings_is_list);
    settings->spaces = config_alloc(file, file->entries_count * sizeof *settings->spaces);
    for (size_t i = 0; i < file->entries_count && !file->no_memory; i++) {
        const struct config_entry *entry = &file->entries[i];
        if (entry->header) {
            header = entry;
            section = settings_open(settings, header);
        } else if (section != NULL) {
            settings_set(settings, section, header, entry);
        } else if (i == 0) {
            config_problem(file, entry->line, "this setting is in no section; put [node] above it");
        }
    }
    connector_sections_finish(settings);
    folder_sections_finish(settings);
    if ((settings->http.cert.path == NULL) != (settings->http.key.path == NULL)) {
        config_problem(file, 0, "TLS needs both cert_file and key_file in [http]");
    }
}

struct settings *settings_load(const char *path, const struct cli_args *flags,
                               const struct settings *now)
{
    struct settings *settings = calloc(1, sizeof *settings);
    meshsync_error error = {.status = MESHSYNC_OK};
    struct home_buffer expanded;
    if (settings == NULL) {
        return NULL;
    }
    struct config_file *file = &settings->file;
    atomic_init(&settings->holders, 1);
    settings->http.token_role = "admin";
    file->path = path != NULL ? config_format(file, "%s", home_path(path, &expanded)) : NULL;
    if (file->path != NULL) {
        const char *reason = "it came from a pipe; restart the node instead";
        char *text =
            now != NULL && now->file.stream
                ? NULL
                : config_read(file, file->path, now == NULL ? &file->stream : NULL, &reason);
        if (text != NULL) {
            settings_parse(settings, text);
        } else {
            config_problem(file, 0, "cannot read the configuration: %s", reason);
        }
    }
    node_section_finish(settings, flags);
    if (config_is_valid(file) && services_check(settings, &error) != MESHSYNC_OK) {
        config_problem(file, 0, "%s", error.message);
    }
    if (config_is_valid(file)) {
        connectors_check(settings, now);
    }
    return settings;
}
