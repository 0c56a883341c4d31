/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a pointer from naming a checkpoint that is not here. */
#include "folder/pointer.h"

#include <stdlib.h>

#include <meshsync/version.h>

enum {
    POINTER_BYTES_MAX = 4096,
    POINTER_ROWS = 4096,   /* Records to read for one version, in the search for its target. */
    POINTER_VERSIONS = 256 /* Earlier versions to try. */
};

struct pointer_search {
    struct msy_folder *folder;
    const char *path;
    uint32_t rows;
    uint32_t found; /* The hash of the first key that is here. */
    bool is_awaited, is_here;
};

bool msy_pointer_is_likely(const char *path, uint64_t size)
{
    static const char *const words[] = {"latest",  "last",   "best",
                                        "current", "newest", "checkpoint"};
    for (size_t i = 0; i < sizeof words / sizeof *words && size <= POINTER_BYTES_MAX; i++) {
        if (strcasestr(msy_file_name(path), words[i]) != NULL) {
            return true;
        }
    }
    return false;
}

/* True if the first component of `name` contains the number. */
static bool pointer_has_number(const char *name, const char *number)
{
    for (char *end = NULL; *(name += strcspn(name, "/0123456789")) > '/'; name = end) {
        if (strtoull(name, &end, 10) == strtoull(number, NULL, 10)) {
            return true;
        }
    }
    return false;
}

/* Looks at the keys that are `prefix`, lie below it, or add an extension to it. With a number, it
 * looks at those that have the number after the prefix. */
static void pointer_look(struct pointer_search *search, const char *prefix, const char *number)
{
    static const enum msy_row_kind kinds[] = {MSY_ROW_GATE, MSY_ROW_CHANGED, MSY_ROW_RECORD};
    struct msy_rows *rows = &search->folder->rows;
    for (size_t i = 0; i < 3 && strlen(prefix) < MSY_FILE_KEY_PREFIX_BYTES; i++) {
        struct msy_row row = {.kind = kinds[i], .prefix = msy_key_name(prefix)};
        while (!search->is_awaited && (i == 0 || !search->is_here) &&
               search->rows++ < POINTER_ROWS && msy_rows_next(rows, &row)) {
            const char *rest = (const char *)row.bytes + row.prefix.len;
            struct msy_folder_record record;
            if ((number != NULL ? !pointer_has_number(rest, number)
                                : strchr("/.", *rest) == NULL) ||
                strcmp((const char *)row.bytes, search->path) == 0) {
                continue;
            }
            msy_folder_record_get(rows, row.key, &record);
            const bool is_new = record.copies_count == 0 && record.note != MESHSYNC_FOLDER_ABSENT &&
                                msy_folder_is_live(search->folder, record.path, NULL);
            search->is_awaited = is_new && row.kind == MSY_ROW_GATE;
            search->found = search->is_here ? search->found : msy_crc32c(0, row.bytes, row.key.len);
            search->is_here |=
                is_new || record.copies_count > 0 || record.note == MESHSYNC_FOLDER_ABSENT;
        }
    }
}

/* The writer may have used an absolute path, so each tail of a word is tried. */
static void pointer_look_up(struct pointer_search *search, const char *parent, const char *word)
{
    while (strncmp(word, "../", 3) == 0) {
        parent = msy_folder_parent(search->folder, parent);
        word += 3;
    }
    while (*(word += strspn(word, "/")) != 0 && search->rows < POINTER_ROWS) {
        pointer_look(search, msy_rows_join(&search->folder->rows, parent, word), NULL);
        word += strcspn(word, "/");
    }
}

static struct pointer_search pointer_search(struct msy_folder *folder, const char *path,
                                            const struct msy_folder_version *version)
{
    const struct msy_content_root *root = &version->content.root;
    const bool is_link = version->content.kind == MSY_CONTENT_SYMLINK;
    const char *separators = is_link ? "" : " \t\r\n\"',:";
    const char *parent = msy_folder_parent(folder, path);
    struct pointer_search search = {.folder = folder, .path = path};
    char *text =
        root->size <= POINTER_BYTES_MAX ? msy_rows_take(&folder->rows, root->size + 1) : NULL;
    char *rest = NULL;
    if (text == NULL ||
        (version->data == NULL &&
         msy_cstore_read_raw(folder->contents, root, 0, text, root->size) != MESHSYNC_OK)) {
        return search;
    }
    if (version->data != NULL) {
        memcpy(text, version->data, root->size);
    }
    text[root->size] = 0;
    const bool is_number =
        strspn(text, "0123456789\r\n") == root->size && msy_pointer_is_likely(path, root->size);
    for (char *word = strtok_r(text, separators, &rest); word != NULL && search.rows < POINTER_ROWS;
         word = strtok_r(NULL, separators, &rest)) {
        char *last = word + strlen(word) - 1;
        *last = *last == '/' ? '\0' : *last;
        if (is_number) {
            pointer_look(&search, msy_rows_join(&folder->rows, parent, ""), word);
        } else {
            pointer_look_up(&search, parent, word);
        }
    }
    return search;
}

static bool pointer_rewind(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    const char *path = entry->record.path;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    bool is_found = false;
    meshsync_status status =
        meshsync_history_open(folder->space->handle, folder->collection,
                              &(meshsync_path){&entry->record.key, 1}, &history, NULL);
    for (int i = 0; i < POINTER_VERSIONS && !is_found && status == MESHSYNC_OK &&
                    (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK;
         i++) {
        struct msy_folder_version version;
        meshsync_bytes data;
        if (change.excluded || change.ops_count == 0 || change.ops[0].type != MESHSYNC_EVENT_PUT ||
            !msy_folder_decode(folder, &change.ops[0].value, change.hlc, &version, &data)) {
            continue;
        }
        version.data = data.data != NULL ? msy_rows_text(&folder->rows, data) : NULL;
        version.local = entry->facts.versions[0].local;
        const struct pointer_search search = pointer_search(folder, path, &version);
        is_found = search.is_here && !search.is_awaited &&
                   (version.content.kind != MSY_CONTENT_SYMLINK ||
                    (version.data != NULL && strlen(version.data) == data.len &&
                     (folder->all_links || msy_file_link_is_inside(path, version.data))));
        entry->facts.versions[0] = is_found ? version : entry->facts.versions[0];
    }
    meshsync_history_close(history);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    return is_found;
}

bool msy_pointer_withhold(struct msy_folder *folder, struct msy_folder_entry *entry, int32_t index)
{
    struct msy_folder_version *version = &entry->facts.versions[index];
    const bool is_likely = msy_pointer_is_likely(entry->record.path, version->content.root.size);
    if (!is_likely && version->content.kind != MSY_CONTENT_SYMLINK) {
        return false;
    }
    /* The writer may have deleted a target before its node could commit it. */
    const struct pointer_search search = pointer_search(folder, entry->record.path, version);
    const bool is_rewound = (search.is_awaited || (is_likely && !search.is_here)) &&
                            entry->facts.versions_count == 1 && pointer_rewind(folder, entry);
    version->is_available = is_rewound || !search.is_awaited;
    return is_rewound || search.is_awaited;
}

static void pointer_add_target(struct msy_folder *folder, const char *path,
                               struct msy_pointer_targets *targets)
{
    struct msy_folder_record record;
    const struct msy_folder_copy *copy = msy_folder_record_at(&folder->rows, path, &record);
    char *text = msy_rows_take(&folder->rows, POINTER_BYTES_MAX);
    size_t len = 0;
    if (copy == NULL || text == NULL || copy->content.root.size > POINTER_BYTES_MAX ||
        !msy_folder_is_live(folder, path, NULL) ||
        msy_folder_is_live(folder, path, &copy->content) ||
        (copy->content.kind == MSY_CONTENT_SYMLINK ? msy_disk_read_link : msy_disk_read)(
            &folder->disk, path, text, POINTER_BYTES_MAX, &len) != 0) {
        return;
    }
    const struct msy_folder_version shown = {.content = {{.size = len}, copy->content.kind},
                                             .data = text};
    const struct pointer_search search = pointer_search(folder, path, &shown);
    if (search.is_here && targets->count < sizeof targets->hashes / sizeof *targets->hashes) {
        targets->hashes[targets->count++] = search.found;
    }
}

void msy_pointer_find_targets(struct msy_folder *folder, struct msy_pointer_targets *targets)
{
    static const enum msy_row_kind kinds[] = {MSY_ROW_PENDING, MSY_ROW_CHANGED};
    for (size_t i = 0; i < 2; i++) {
        for (struct msy_row row = {.kind = kinds[i]}; msy_folder_next(folder, &row);) {
            if (msy_pointer_is_likely((const char *)row.bytes, 0)) {
                pointer_add_target(folder, (const char *)row.bytes, targets);
            }
        }
    }
}

bool msy_pointer_is_target(const struct msy_pointer_targets *targets, meshsync_bytes key)
{
    const uint32_t hash = msy_crc32c(0, key.data, key.len);
    bool is_target = false;
    for (uint32_t i = 0; i < targets->count; i++) {
        is_target |= targets->hashes[i] == hash;
    }
    return is_target;
}
