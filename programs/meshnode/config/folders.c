/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the configured folders. Like 'folder add', a section changes only the options that it
 * names, so it cannot publish what a command has excluded. Removing a section removes nothing. */
#include "config/folders.h"

#include <string.h>

#include "base/byte_size.h"

struct settings_folder {
    struct settings_folder *next;
    const struct config_entry *header;
    const char *space, *collection, *path;
    meshsync_folder_options options;
    char *ignore_end;
};

void folder_section_open(struct settings *settings, const struct config_entry *header)
{
    struct config_file *file = &settings->file;
    size_t bytes = 1;
    for (const struct config_entry *at = header + 1;
         at < file->entries + file->entries_count && !at->header; at++) {
        bytes += strlen(at->value) + 1;
    }
    struct settings_folder *folder = config_alloc(file, sizeof *folder);
    char *ignore = config_alloc(file, bytes);
    if (folder != NULL && ignore != NULL) {
        ignore[0] = '\0';
        *folder = (struct settings_folder){
            .next = settings->folders,
            .header = header,
            .collection = header->value,
            .options = {.size = sizeof folder->options, .ignore = ignore, .work_dir = ""},
            .ignore_end = ignore};
        settings->folders = folder;
    }
}

/* Other keys take lists. A list that was read as one pattern would exclude nothing. */
static bool folders_has_separator(const char *pattern)
{
    for (const char *at = pattern; (at = strpbrk(at, ", \t")) != NULL; at++) {
        if (at == pattern || at[-1] != '[') {
            return true;
        }
    }
    return false;
}

bool folder_section_set(struct settings *settings, const struct config_entry *entry)
{
    struct settings_folder *folder = settings->folders;
    meshsync_folder_options *options = &folder->options;
    const char *key = entry->key;
    if (strcmp(key, "space") == 0) {
        folder->space = entry->value;
    } else if (strcmp(key, "collection") == 0) {
        folder->collection = entry->value;
    } else if (strcmp(key, "path") == 0) {
        folder->path = config_path(&settings->file, entry->value);
    } else if (strcmp(key, "work_dir") == 0) {
        options->work_dir = config_path(&settings->file, entry->value);
    } else if (strcmp(key, "ignore") == 0) {
        if (folders_has_separator(entry->value)) {
            config_problem(&settings->file, entry->line,
                           "ignore takes one pattern; repeat the key, or write a comma or space "
                           "in a name as [,] or [ ]");
        }
        folder->ignore_end = stpcpy(stpcpy(folder->ignore_end, entry->value), "\n");
    } else if (strcmp(key, "links") == 0) {
        options->all_links = strcmp(entry->value, "all") == 0;
        options->reset |= MESHSYNC_FOLDER_RESET_ALL_LINKS;
        if (!options->all_links && strcmp(entry->value, "inside") != 0) {
            config_problem(&settings->file, entry->line, "links takes inside or all");
        }
    } else if (strcmp(key, "modes") == 0) {
        options->all_modes = settings_boolean(settings, entry);
        options->reset |= MESHSYNC_FOLDER_RESET_ALL_MODES;
    } else if (strcmp(key, "receive_only") == 0) {
        options->receive_only = settings_boolean(settings, entry);
        options->reset |= MESHSYNC_FOLDER_RESET_RECEIVE_ONLY;
    } else if (strcmp(key, "no_guard") == 0) {
        options->no_guard = settings_boolean(settings, entry);
        options->reset |= MESHSYNC_FOLDER_RESET_NO_GUARD;
    } else if (strcmp(key, "guard_bytes") == 0) {
        options->guard_bytes = UINT64_MAX;
        if (!parse_is_unlimited(entry->value) &&
            (!msy_byte_size_parse(entry->value, &options->guard_bytes) ||
             options->guard_bytes == 0)) {
            config_problem(&settings->file, entry->line,
                           "guard_bytes takes a positive size such as 5GB, or none");
        }
    } else if (strcmp(key, "reset") == 0) {
        options->reset |= settings_boolean(settings, entry) ? MESHSYNC_FOLDER_RESET_EVERYTHING : 0;
    } else {
        return false;
    }
    return true;
}

/* Finds the section of a list that has the same space and collection. */
static const struct settings_folder *folders_find(const struct settings_folder *list,
                                                  const struct settings_folder *wanted)
{
    while (list != NULL && (list->space == NULL || strcmp(list->space, wanted->space) != 0 ||
                            strcmp(list->collection, wanted->collection) != 0)) {
        list = list->next;
    }
    return list;
}

void folder_sections_finish(struct settings *settings)
{
    for (const struct settings_folder *at = settings->folders; at != NULL; at = at->next) {
        const struct settings_folder *earlier = NULL;
        if (at->space == NULL || at->path == NULL) {
            config_problem(&settings->file, at->header->line, "a folder needs a space and a path");
        } else if ((earlier = folders_find(at->next, at)) != NULL) {
            config_problem(&settings->file, at->header->line,
                           "the folder on line %u has the same collection; keep one",
                           earlier->header->line);
        }
    }
}

static bool folders_same_options(const meshsync_folder_options *a, const meshsync_folder_options *b)
{
    return strcmp(a->ignore, b->ignore) == 0 && strcmp(a->work_dir, b->work_dir) == 0 &&
           a->all_links == b->all_links && a->all_modes == b->all_modes &&
           a->receive_only == b->receive_only && a->no_guard == b->no_guard &&
           a->guard_bytes == b->guard_bytes && a->reset == b->reset;
}

bool folder_sections_differ(const struct settings *now, const struct settings *next)
{
    for (const struct settings_folder *at = next->folders; at != NULL; at = at->next) {
        const struct settings_folder *old = folders_find(now->folders, at);
        if (old == NULL || strcmp(old->path, at->path) != 0 ||
            !folders_same_options(&old->options, &at->options)) {
            return true;
        }
    }
    return false;
}

static meshsync_status folders_add(meshsync_node *node, const struct settings_folder *folder,
                                   meshsync_error *error)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space *space = NULL;
    meshsync_status status = meshsync_space_find(node, folder->space, &space, error);
    status = status == MESHSYNC_OK ? meshsync_space_get_info(space, &info, error) : status;
    if (status == MESHSYNC_E_NOT_FOUND || info.left != 0) {
        daemon_log(MESHSYNC_LOG_WARN, "config",
                   "[folder %s] is not synced, because this node is not in the space '%s'; create "
                   "or join it, and run 'meshnode reload'",
                   folder->header->value, folder->space);
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? meshsync_folder_add(space, folder->collection, folder->path,
                                                       &folder->options, error)
                                 : status;
}

meshsync_status folder_sections_apply(struct daemon *daemon, const struct settings *settings,
                                      meshsync_error *error)
{
    for (const struct settings_folder *at = settings->folders; at != NULL; at = at->next) {
        meshsync_error inner = {.status = MESHSYNC_OK};
        const meshsync_status status = folders_add(daemon->node, at, &inner);
        if (status != MESHSYNC_OK) {
            return daemon_fail(error, status, "[folder %s]: %s", at->header->value, inner.message);
        }
    }
    for (const struct settings_folder *at = daemon->settings->folders; at != NULL; at = at->next) {
        if (folders_find(settings->folders, at) == NULL) {
            daemon_log(MESHSYNC_LOG_WARN, "config",
                       "[folder %s] is gone, but only 'meshnode folder remove' stops a folder",
                       at->header->value);
        }
    }
    return MESHSYNC_OK;
}

const struct daemon_service folders_service = {.reload = folder_sections_apply};
