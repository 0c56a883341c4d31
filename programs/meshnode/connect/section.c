/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the settings that the engine owns, and collects the others for the driver. */
#include "connect/section.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/internal_collections.h"
#include "connect/letters.h"

#define SECTION_WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum {
    SECTION_LIST_BYTES_MAX = 16 << 10, /* Each item of a driver's list copies the earlier ones. */
    SECTION_RETRY_MIN_MS = 1000,
    SECTION_RETRY_MAX_MS = 5 * 60 * 1000,
    SECTION_STALL_MS = 15 * 60 * 1000 /* Longer than the drivers' own default timeouts. */
};

const char *connector_role_name(enum connector_role role)
{
    return role == CONNECTOR_SOURCE ? "source" : "sink";
}

static void section_hash(struct connector_settings *own, const void *data, size_t len)
{
    uint8_t before[sizeof own->digest];
    memcpy(before, own->digest, sizeof before);
    (void)crypto_generichash(own->digest, sizeof before, data, len, before, sizeof before);
}

static bool section_is_word(const char *text)
{
    return text[0] != '\0' && text[strspn(text, SECTION_WORD)] == '\0';
}

/* Returns an absolute path, because a driver runs in another directory than the node. */
static const char *section_path(struct config_file *file, const struct config_entry *entry,
                                const char *given)
{
    char here[PATH_MAX];
    const char *path = config_path(file, given);
    if (path != NULL && path[0] != '/') {
        if (getcwd(here, sizeof here) == NULL) {
            config_problem(file, entry->line, "cannot resolve a relative path: %s",
                           strerror(errno));
            return "";
        }
        path = config_format(file, "%s/%s", here, path);
    }
    return path != NULL ? path : "";
}

void connector_section_open(struct settings *settings, const struct config_entry *header)
{
    struct config_file *file = &settings->file;
    if (settings->connectors == NULL) {
        settings->connectors = config_alloc(file, CONNECTORS_MAX * sizeof *settings->connectors);
    }
    if (settings->connectors == NULL) {
        return;
    }
    if (settings->connectors_count == CONNECTORS_MAX) {
        config_problem(file, header->line, "a node has at most %d connectors; move some to another",
                       CONNECTORS_MAX);
        settings->connectors_count--;
    }
    if (!section_is_word(header->value) || !isalnum((unsigned char)header->value[0]) ||
        strlen(header->value) > MESHSYNC_NAME_BYTES_MAX) {
        config_problem(file, header->line,
                       "invalid connector name: use up to %d ASCII letters, digits or the "
                       "characters ._-, and start with a letter or digit",
                       MESHSYNC_NAME_BYTES_MAX);
    }
    size_t keys = 1;
    while (header + keys < file->entries + file->entries_count && !header[keys].header) {
        keys++;
    }
    const bool sink = strcmp(header->key, "sink") == 0;
    settings->connectors[settings->connectors_count++] = (struct connector_settings){
        .role = sink ? CONNECTOR_SINK : CONNECTOR_SOURCE,
        .name = header->value,
        .label = config_format(file, "%s/%s", header->key, header->value),
        .directory = section_path(file, header, "."),
        .stall_ms = sink ? SECTION_STALL_MS : 0,
        .passed = config_alloc(file, keys * sizeof *header),
        .line = header->line};
}

/* Hashes a *_file, which may be binary, so that a reload notices a rotated secret. */
static const char *section_file(struct config_file *file, struct connector_settings *own,
                                const struct config_entry *entry)
{
    const char *path = section_path(file, entry, entry->value);
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct stat about;
    uint8_t block[4096];
    ssize_t n = 0;
    const char *reason = fd < 0 || fstat(fd, &about) != 0   ? strerror(errno)
                         : !S_ISREG(about.st_mode)          ? "it is not a regular file"
                         : about.st_size > CONFIG_BYTES_MAX ? "it is larger than 1 MiB"
                                                            : NULL;
    while (reason == NULL && (n = read(fd, block, sizeof block)) > 0) {
        section_hash(own, block, (size_t)n);
    }
    if (reason != NULL || n < 0) {
        /* The value is not shown: a pasted password or URL looks like any other path. */
        config_problem(file, entry->line,
                       "cannot read %.64s: %s; give the path of a file, absolute or relative to "
                       "the configuration",
                       entry->key, reason != NULL ? reason : strerror(errno));
    }
    explicit_bzero(block, sizeof block);
    if (fd >= 0) {
        (void)close(fd);
    }
    return path;
}

/* Returns true for the second word. */
static bool section_choice(struct config_file *file, const struct config_entry *entry,
                           const char *first, const char *second)
{
    const bool chosen = strcasecmp(entry->value, second) == 0;
    if (!chosen && strcasecmp(entry->value, first) != 0) {
        config_problem(file, entry->line, "%s takes %s or %s, not '%.64s'", entry->key, first,
                       second, entry->value);
    }
    return chosen;
}

static uint64_t section_number(struct config_file *file, const struct config_entry *entry,
                               unsigned least)
{
    uint64_t number = 0;
    if (!parse_u64(entry->value, UINT32_MAX, &number) || number < least) {
        config_problem(file, entry->line, "%s takes a whole number from %u to %u, not '%.64s'",
                       entry->key, least, UINT32_MAX, entry->value);
    }
    return number;
}

static uint64_t section_span(struct config_file *file, const struct config_entry *entry)
{
    uint64_t ms = 0;
    if (meshsync_duration_parse(entry->value, 0, &ms, NULL) != MESHSYNC_OK || ms == 0 ||
        ms > UINT64_C(7) * 24 * 3600 * 1000) {
        config_problem(file, entry->line,
                       "%s takes a duration from 1ms to 7d, such as 30s or 5min, not '%.64s'",
                       entry->key, entry->value);
    }
    return ms;
}

static const char *section_name(struct config_file *file, const struct config_entry *entry)
{
    if (strlen(entry->value) > MESHSYNC_NAME_BYTES_MAX) {
        config_problem(file, entry->line, "%s: a name has at most %d bytes", entry->key,
                       MESHSYNC_NAME_BYTES_MAX);
    }
    return entry->value;
}

static void section_node(struct settings *settings, struct connector_settings *own,
                         const struct config_entry *entry)
{
    const size_t len = strlen(entry->value);
    char *id = config_alloc(&settings->file, len + 1);
    for (size_t i = 0; id != NULL && i < len; i++) {
        id[i] = (char)tolower((unsigned char)entry->value[i]);
    }
    if (len < 8 || len > (size_t)2 * MESHSYNC_NODE_ID_BYTES ||
        strspn(entry->value, "0123456789abcdefABCDEF") != len) {
        config_problem(
            &settings->file, entry->line,
            "'%.80s' is not a node id; give at least the first 8 digits that 'meshnode id' prints",
            entry->value);
    } else if (own->nodes.count == CONNECTOR_NODES_MAX) {
        config_problem(&settings->file, entry->line, "nodes takes at most %d ids",
                       CONNECTOR_NODES_MAX);
    } else {
        settings_list_add(settings, &own->nodes, id);
    }
}

static bool section_set_sink(struct settings *settings, struct connector_settings *own,
                             const struct config_entry *entry)
{
    struct config_file *file = &settings->file;
    if (strcmp(entry->key, "start") == 0) {
        own->start_now = section_choice(file, entry, "snapshot", "now");
        own->start_given = true;
    } else if (strcmp(entry->key, "collections") == 0) {
        settings_list_add(settings, &own->collections, section_name(file, entry));
        if (msy_collection_is_reserved(entry->value)) {
            config_problem(file, entry->line,
                           "a sink never sends meshsync's own collections; remove '%.64s'",
                           entry->value);
        }
    } else if (strcmp(entry->key, "tags") == 0) {
        settings_list_add(settings, &own->tags, entry->value);
    } else if (strcmp(entry->key, "bridge") == 0) {
        own->bridge = settings_boolean(settings, entry);
    } else if (strcmp(entry->key, "space_label") == 0) {
        own->space_label = entry->value;
    } else if (strcmp(entry->key, "prefix") == 0) {
        own->prefix = entry->value;
    } else if (strcmp(entry->key, "stall_timeout") == 0) {
        own->stall_ms = section_span(file, entry);
    } else if (strcmp(entry->key, "events") == 0) {
        const uint32_t kind = strcasecmp(entry->value, "alarm") == 0    ? CONNECTOR_ALARM
                              : strcasecmp(entry->value, "member") == 0 ? CONNECTOR_MEMBER
                              : strcasecmp(entry->value, "guard") == 0  ? CONNECTOR_GUARD
                                                                        : 0;
        own->events |= kind;
        if (kind == 0) {
            config_problem(file, entry->line,
                           "events takes alarm, member and guard, not '%.64s'; 'collections' and "
                           "'tags' select changes",
                           entry->value);
        }
    } else {
        return false;
    }
    return true;
}

static void section_pass(struct config_file *file, struct connector_settings *own,
                         const struct config_entry *entry)
{
    const char *suffix = strrchr(entry->key, '_');
    for (size_t i = 0; i < own->passed_count; i++) {
        if (strcmp(own->passed[i].key, entry->key) == 0) { /* The next item of a list. */
            const char *before = own->passed[i].value;
            if (strlen(before) > SECTION_LIST_BYTES_MAX) {
                config_problem(file, entry->line, "%s has more than 16 KiB; list fewer items",
                               entry->key);
                return;
            }
            const char *list = config_format(file, "%s, %s", before, entry->value);
            own->passed[i].value = list != NULL ? list : before;
            return;
        }
    }
    struct config_entry *passed = &own->passed[own->passed_count++];
    *passed = *entry;
    if (!section_is_word(entry->key)) {
        config_problem(file, entry->line,
                       "a key has only ASCII letters, digits and the characters ._-");
    } else if (suffix != NULL && strcmp(suffix, "_file") == 0) {
        passed->value = section_file(file, own, entry);
    }
}

bool connector_section_set(struct settings *settings, const struct config_entry *entry)
{
    struct config_file *file = &settings->file;
    struct connector_settings *own = &settings->connectors[settings->connectors_count - 1];
    const bool source = own->role == CONNECTOR_SOURCE;
    const char *key = entry->key;
    section_hash(own, key, strlen(key));
    section_hash(own, entry->value, strlen(entry->value));
    if (strcmp(key, "driver") == 0) {
        own->driver = strchr(entry->value, '/') != NULL ? section_path(file, entry, entry->value)
                                                        : entry->value;
    } else if (strcmp(key, "space") == 0) {
        own->space = section_name(file, entry);
    } else if (strcmp(key, "nodes") == 0) {
        section_node(settings, own, entry);
    } else if (strcmp(key, "max_rejections") == 0) {
        own->rejections_max = section_number(file, entry, 0);
    } else if (strcmp(key, "retry_min") == 0) {
        own->retry_min_ms = section_span(file, entry);
    } else if (strcmp(key, "retry_max") == 0) {
        own->retry_max_ms = section_span(file, entry);
    } else if (source && strcmp(key, "batch") == 0) {
        own->batch = section_number(file, entry, 1);
    } else if (source && strcmp(key, "owns") == 0) {
        settings_list_add(settings, &own->owns, section_name(file, entry));
    } else if (source && strcmp(key, "oversize") == 0) {
        own->oversize_fails = section_choice(file, entry, "split", "fail");
    } else if (source || !section_set_sink(settings, own, entry)) {
        if (strcmp(key, "collections") == 0 && strcmp(entry->value, "*") != 0) {
            settings_list_add(settings, &own->owns, entry->value);
        }
        section_pass(file, own, entry);
    }
    return true;
}

const struct connector_settings *connector_section_twin(const struct settings *settings,
                                                        const struct connector_settings *sink)
{
    for (size_t i = 0; sink->role == CONNECTOR_SINK && i < settings->connectors_count; i++) {
        const struct connector_settings *source = &settings->connectors[i];
        if (source->role == CONNECTOR_SOURCE && strcmp(source->name, sink->name) == 0 &&
            source->space != NULL && sink->space != NULL &&
            strcmp(source->space, sink->space) == 0) {
            return source;
        }
    }
    return NULL;
}

/* Two systems under one name are usually meant as a pipeline, which would carry nothing. A path
 * says nothing about the system. */
static void section_check_twin(struct settings *settings, const struct connector_settings *sink)
{
    const struct connector_settings *source = connector_section_twin(settings, sink);
    if (source != NULL && !sink->bridge && source->driver != NULL && sink->driver != NULL &&
        strcmp(source->driver, sink->driver) != 0 &&
        (source->driver[0] != '/' || sink->driver[0] != '/')) {
        config_problem(&settings->file, sink->line,
                       "[sink %.64s] would skip all that the source of the same name writes; "
                       "rename the sink, or confirm this with bridge = yes",
                       sink->name);
    }
}

/* A source is given the collection that its driver's settings name, and those of its bridge. */
static void section_give(struct settings *settings, struct connector_settings *source)
{
    const char *named =
        source->driver != NULL && strcmp(source->driver, "schedule") == 0 ? "ticks" : NULL;
    for (size_t i = 0; i < source->passed_count; i++) {
        named = strcmp(source->passed[i].key, "collection") == 0 ? source->passed[i].value : named;
    }
    if (named != NULL && strcmp(named, "*") != 0) {
        settings_list_add(settings, &source->owns, named);
    }
    for (size_t i = 0; i < settings->connectors_count; i++) {
        if (connector_section_twin(settings, &settings->connectors[i]) == source) {
            source->twin = &settings->connectors[i];
            /* A reload must restart the source if its collections change. */
            section_hash(source, "*", 1);
            for (size_t k = 0; k < source->twin->collections.count; k++) {
                const char *name = source->twin->collections.items[k];
                section_hash(source, name, strlen(name));
            }
        }
    }
}

/* Beside `space`, the key `spaces` stays a setting of a custom driver, as in release 0.4. */
static void section_take_spaces(struct config_file *file, struct connector_settings *own)
{
    for (size_t i = 0; own->role == CONNECTOR_SINK && own->space == NULL && i < own->passed_count;
         i++) {
        if (strcmp(own->passed[i].key, "spaces") == 0) {
            own->space = section_name(file, &own->passed[i]);
            own->many_spaces = true;
            own->passed[i] = own->passed[--own->passed_count];
        }
    }
    if (own->many_spaces && (own->nodes.count > 0 || own->events != 0)) {
        config_problem(file, own->line,
                       "%s needs a single space; remove it, or replace spaces with space",
                       own->nodes.count > 0 ? "nodes" : "events");
    }
}

void connector_sections_finish(struct settings *settings)
{
    for (size_t i = 0; i < settings->connectors_count; i++) {
        struct connector_settings *own = &settings->connectors[i];
        section_take_spaces(&settings->file, own);
        const char *missing = own->driver == NULL ? "driver" : "space";
        if (own->driver == NULL || own->space == NULL) {
            config_problem(&settings->file, own->line, "[%s %.64s] has no %s; add %s = NAME",
                           connector_role_name(own->role), own->name, missing, missing);
        } else if (!own->start_given) { /* A new trigger must not fire for all existing data. */
            own->start_now =
                strcmp(own->driver, "exec") == 0 || strcmp(own->driver, "webhook") == 0;
        }
        own->all_collections = own->collections.count + own->tags.count == 0 ||
                               settings_list_has(&own->collections, "*");
        own->collections.count = own->all_collections ? 0 : own->collections.count;
        section_check_twin(settings, own);
        if (own->role == CONNECTOR_SOURCE) {
            section_give(settings, own);
        }
        if (own->retry_max_ms == 0) {
            own->retry_max_ms =
                own->retry_min_ms > SECTION_RETRY_MAX_MS ? own->retry_min_ms : SECTION_RETRY_MAX_MS;
        }
        if (own->retry_min_ms == 0) {
            own->retry_min_ms =
                own->retry_max_ms < SECTION_RETRY_MIN_MS ? own->retry_max_ms : SECTION_RETRY_MIN_MS;
        }
        if (own->retry_min_ms > own->retry_max_ms) {
            config_problem(&settings->file, own->line, "retry_min exceeds retry_max; swap them");
        }
    }
}

bool connector_sections_have(const struct settings *settings,
                             const struct connector_settings *wanted)
{
    for (size_t i = 0; settings != NULL && i < settings->connectors_count; i++) {
        const struct connector_settings *own = &settings->connectors[i];
        if (strcmp(own->label, wanted->label) == 0) {
            return memcmp(own->digest, wanted->digest, sizeof own->digest) == 0;
        }
    }
    return false;
}
