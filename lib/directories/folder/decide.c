/* SPDX-License-Identifier: Apache-2.0 */
/* The three-way comparison of a key's files, its last synced state and its siblings. */
#include "folder/decide.h"

bool msy_folder_content_equal(const struct msy_folder_content *a,
                              const struct msy_folder_content *b)
{
    return a->kind == b->kind && a->root.size == b->root.size && a->root.levels == b->root.levels &&
           memcmp(a->root.id, b->root.id, sizeof a->root.id) == 0;
}

int32_t msy_folder_version_find(const struct msy_folder_facts *facts,
                                const struct msy_folder_content *content)
{
    for (int32_t i = 0; i < facts->versions_count; i++) {
        if (msy_folder_content_equal(&facts->versions[i].content, content)) {
            return i;
        }
    }
    return -1;
}

static bool decide_is_on_disk(const struct msy_folder_facts *facts,
                              const struct msy_folder_content *content)
{
    for (int32_t i = 0; i < facts->files_count; i++) {
        if (facts->files[i].is_present && msy_folder_content_equal(&facts->files[i].now, content)) {
            return true;
        }
    }
    return false;
}

static bool decide_mode_differs(const struct msy_folder_facts *facts,
                                const struct msy_folder_file *file, uint32_t mode)
{
    return file->now.kind == MSY_CONTENT_FILE && ((file->mode ^ mode) & facts->mode_mask) != 0;
}

/* `base` is the version that the file had when it was last synced, or -1 if that is not live. */
static enum msy_folder_verdict decide_file(const struct msy_folder_facts *facts,
                                           const struct msy_folder_file *file, int32_t base)
{
    if (!file->is_present) {
        return base < 0 || facts->ignores_deletions || decide_is_on_disk(facts, &file->base)
                   ? MSY_FILE_FORGET
                   : MSY_FILE_DELETE;
    }
    if (file->has_base && msy_folder_content_equal(&file->base, &file->now)) {
        return base >= 0 && decide_mode_differs(facts, file, file->base_mode) &&
                       decide_mode_differs(facts, file, facts->versions[base].mode)
                   ? MSY_FILE_PUT
                   : MSY_FILE_SYNCED;
    }
    return base < 0 && msy_folder_version_find(facts, &file->now) >= 0 ? MSY_FILE_SYNCED
                                                                       : MSY_FILE_PUT;
}

bool msy_folder_decide_local(struct msy_folder_facts *facts)
{
    bool has_put = false;
    bool has_delete = false;
    /* The first file is the one at the key's own path. It is committed last, so that it wins. */
    for (int32_t i = facts->files_count - 1; i >= 0; i--) {
        struct msy_folder_file *file = &facts->files[i];
        const int32_t base = file->has_base ? msy_folder_version_find(facts, &file->base) : -1;
        file->verdict = decide_file(facts, file, base);
        if (file->verdict == MSY_FILE_PUT && has_put) {
            file->verdict = MSY_FILE_DEFER;
        }
        if (file->verdict == MSY_FILE_PUT) {
            const int32_t same = msy_folder_version_find(facts, &file->now);
            if (same >= 0) {
                facts->versions[same].is_superseded = true;
            }
            has_put = true;
        }
        has_delete |= file->verdict == MSY_FILE_DELETE;
        /* A version that the user moved to another of the key's files is still wanted. */
        if ((file->verdict == MSY_FILE_PUT || file->verdict == MSY_FILE_DELETE) && base >= 0 &&
            !decide_is_on_disk(facts, &file->base)) {
            facts->versions[base].is_superseded = true;
        }
    }
    return has_put || has_delete;
}

struct decide_progress {
    bool is_placed[MSY_FOLDER_VERSIONS_MAX]; /* The version is at its path by now. */
    bool is_taken[MSY_FOLDER_KEY_FILES];     /* The file stays, or a version replaces it. */
};

static void decide_add(struct msy_folder_facts *facts, const struct decide_progress *progress,
                       int32_t version, int32_t file)
{
    const int32_t held = file >= 0 ? msy_folder_version_find(facts, &facts->files[file].now) : -1;
    facts->updates[facts->updates_count++] = (struct msy_folder_update){
        version, file, held >= 0 && held != version && !progress->is_placed[held]};
}

static int32_t decide_file_at(const struct msy_folder_facts *facts, const char *local)
{
    for (int32_t i = 0; i < facts->files_count; i++) {
        if (facts->files[i].is_present && strcmp(facts->files[i].local, local) == 0) {
            return i;
        }
    }
    return -1;
}

static bool decide_is_missing(const struct msy_folder_facts *facts, int32_t index)
{
    const struct msy_folder_version *version = &facts->versions[index];
    if (version->local == NULL || version->is_available) {
        return false;
    }
    const int32_t file = decide_file_at(facts, version->local);
    return file < 0 || !msy_folder_content_equal(&facts->files[file].now, &version->content);
}

static void decide_place(struct msy_folder_facts *facts, struct decide_progress *progress,
                         int32_t index)
{
    const struct msy_folder_version *version = &facts->versions[index];
    const int32_t at = decide_file_at(facts, version->local);
    if (at < 0) {
        decide_add(facts, progress, index, -1);
    } else {
        const struct msy_folder_file *file = &facts->files[at];
        if ((file->now.kind == MSY_CONTENT_DIRECTORY) !=
            (version->content.kind == MSY_CONTENT_DIRECTORY)) {
            decide_add(facts, progress, -1, at);
            decide_add(facts, progress, index, -1);
        } else if (!msy_folder_content_equal(&file->now, &version->content) ||
                   decide_mode_differs(facts, file, version->mode)) {
            decide_add(facts, progress, index, at);
        }
        progress->is_taken[at] = true;
    }
    progress->is_placed[index] = true;
}

int32_t msy_folder_decide_updates(struct msy_folder_facts *facts)
{
    struct decide_progress progress = {{false}, {false}};
    /* The user keeps the previous files until the winner can replace them. */
    const bool waits = facts->is_wanted && facts->versions_count > 0 && decide_is_missing(facts, 0);
    int32_t missing = waits ? 0 : -1;
    facts->updates_count = 0;
    /* A loser gets its conflict copy before the winner takes its place. */
    for (int32_t i = facts->versions_count - 1; i >= 0 && facts->is_wanted && !waits; i--) {
        if (decide_is_missing(facts, i)) {
            missing = i;
        } else if (facts->versions[i].local != NULL) {
            decide_place(facts, &progress, i);
        }
    }
    for (int32_t i = 0; i < facts->files_count; i++) {
        const struct msy_folder_file *file = &facts->files[i];
        if (file->is_present && !progress.is_taken[i] && (!waits || file->is_erased)) {
            decide_add(facts, &progress, -1, i);
        }
    }
    return missing;
}
