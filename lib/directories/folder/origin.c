/* SPDX-License-Identifier: Apache-2.0 */
/* A rename arrives as a deletion and a new file. A source is a file whose bytes leave its path. Its
 * heirs are the arriving files with all or some of those bytes, or else those that arrive with its
 * deletion. An equal file name only adds heirs, so no name can lift a restriction. */
#include "folder/origin.h"

#include <fcntl.h>

#include "base/dynamic_array.h"
#include "folder/versions.h"
#include "fs/fs.h"

enum {
    ORIGIN_DEPARTED_MS = 600000, /* The new file of a rename may have to be downloaded first. */
    ORIGIN_FEW_FILES = 16,
    ORIGIN_WAITING_ROWS = 16384, /* Of each queue or index. */
    ORIGIN_SAMPLED_FILES = 256,
    ORIGIN_SAMPLE_BYTES = 12,
    ORIGIN_HEAD_BYTES = 16384, /* Of a new file. A source is sampled in a quarter of that. */
    ORIGIN_HASH_BITS = 19,
    ORIGIN_BUCKETS = 4096
};

enum origin_fate {
    ORIGIN_REPLACED, /* Its key has other bytes after this batch. */
    ORIGIN_DEPARTED, /* An earlier batch has removed it. */
    ORIGIN_WAITING,  /* It is still on the disk, but the collection lacks it. */
    ORIGIN_REMOVED
};

struct origin_source {
    const char *local;
    struct msy_folder_content content;
    enum origin_fate fate;
    enum msy_origin_evidence heir; /* The best one so far. */
    uint32_t restriction;          /* Its own, and that of its directories. */
    uint32_t name;                 /* A hash. */
    uint32_t next;                 /* In its bucket, counted from 1. */
    uint32_t samples[MSY_FOLDER_SAMPLES];
};

struct origin_search {
    struct msy_folder_batch *batch;
    struct msy_folder *folder;
    struct msy_origin *origins;
    msy_origin_restriction_fn *restriction;
    struct origin_source *sources;
    uint32_t count, cap;
    const char *sibling; /* The last path whose directories were read, */
    uint32_t inherited;  /* and their restriction. */
    bool has_restricted;
    uint32_t buckets[ORIGIN_BUCKETS];
    uint8_t head[ORIGIN_HEAD_BYTES];
    uint8_t hashes[1 << (ORIGIN_HASH_BITS - 3)]; /* One bit for each sample that `head` has. */
};

/* ---- Names and bytes ---- */

static bool origin_are_siblings(const char *a, const char *b)
{
    const size_t len = (size_t)(msy_file_name(a) - a);
    return strncmp(a, b, len) == 0 && strchr(b + len, '/') == NULL;
}

static uint32_t origin_name(const char *local)
{
    return msy_crc32c(0, msy_file_name(local), strlen(msy_file_name(local)));
}

static const char *origin_keep(struct origin_search *search, const char *local)
{
    char *copy = msy_arena_take(&search->batch->arena, strlen(local) + 1);
    if (copy == NULL) {
        (void)msy_rows_check(&search->folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return "";
    }
    return memcpy(copy, local, strlen(local) + 1);
}

/* Reads the start of a file, and returns the number of offsets at which a sample fits. */
static size_t origin_read(struct origin_search *search, const char *path, size_t len)
{
    int fd = -1;
    size_t got = 0;
    const bool is_read = msy_disk_open(&search->folder->disk, path, O_RDONLY, &fd) == 0 &&
                         msy_fs_read_at(fd, search->head, len, 0, &got) == 0;
    msy_fs_close(fd);
    return is_read && got >= ORIGIN_SAMPLE_BYTES ? got - ORIGIN_SAMPLE_BYTES + 1 : 0;
}

/* Zeros give 0, which stands for no sample. */
static uint32_t origin_hash(const uint8_t *sample)
{
    const uint64_t odd = 0x9e3779b97f4a7c15;
    return (uint32_t)((msy_get_be64(sample) * odd + msy_get_be32(sample + 8)) * odd >>
                      (64 - ORIGIN_HASH_BITS));
}

static void origin_sample(struct origin_search *search, struct origin_source *source)
{
    const size_t offsets = origin_read(search, source->local, ORIGIN_HEAD_BYTES / 4);
    for (size_t i = 0; i < MSY_FOLDER_SAMPLES && offsets > 0; i++) {
        source->samples[i] = origin_hash(search->head + i * offsets / MSY_FOLDER_SAMPLES);
    }
}

/* ---- Sources ---- */

static uint32_t origin_restriction(struct origin_search *search, const char *local, bool is_removed)
{
    struct msy_folder *folder = search->folder;
    if (!origin_are_siblings(search->sibling, local)) {
        search->sibling = origin_keep(search, local);
        search->inherited = 0;
        for (const char *path = local; (path = msy_folder_parent(folder, path))[0] != 0;) {
            search->inherited += search->restriction(folder, path, is_removed);
        }
    }
    return search->inherited + search->restriction(folder, local, is_removed);
}

static uint32_t *origin_bucket(struct origin_search *search, const struct msy_folder_content *of)
{
    return &search->buckets[msy_get_be32(of->root.id) % ORIGIN_BUCKETS];
}

static void origin_add(struct origin_search *search, struct origin_source source)
{
    if (!msy_array_grow(search->folder->alloc, &search->sources, &search->cap, search->count + 1,
                        sizeof source)) {
        (void)msy_rows_check(&search->folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    uint32_t *bucket = origin_bucket(search, &source.content);
    source.next = *bucket;
    search->sources[search->count++] = source;
    search->has_restricted |= source.restriction != 0;
    *bucket = search->count;
}

static void origin_add_departed(struct origin_search *search)
{
    for (size_t i = 0; i < MSY_FOLDER_DEPARTED; i++) {
        const struct msy_folder_departed *gone = &search->folder->departed[i];
        if (gone->until_ms > msy_clock_mono_ms()) {
            struct origin_source source = {origin_keep(search, gone->local), gone->content,
                                           ORIGIN_DEPARTED, .restriction = gone->restriction};
            memcpy(source.samples, gone->samples, sizeof source.samples);
            origin_add(search, source);
        }
    }
}

static void origin_add_batch(struct origin_search *search)
{
    for (uint32_t i = 0; i < search->batch->count && msy_folder_yield(search->folder); i++) {
        const struct msy_folder_action *action = &search->batch->actions[i];
        struct origin_source source = {action->previous.local, action->previous.content,
                                       .fate = action->is_late ? ORIGIN_REMOVED : ORIGIN_REPLACED};
        if (msy_action_is_commit(action) || !action->has_previous) {
            continue;
        }
        if (action->type == MSY_DO_REMOVE || action->copy.content.kind != MSY_CONTENT_FILE) {
            source.restriction = origin_restriction(search, source.local, true);
        }
        if (!action->is_release) {
            origin_add(search, source);
        }
    }
}

/* The disk decides here, because a restored node has no records. */
static void origin_add_waiting(struct origin_search *search, enum msy_row_kind kind)
{
    struct msy_folder *folder = search->folder;
    struct msy_row row = {.kind = kind};
    for (int i = 0; i < ORIGIN_WAITING_ROWS && msy_folder_next(folder, &row); i++) {
        struct msy_folder_record record;
        struct msy_disk_stamp stamp;
        if (msy_folder_is_live(folder, (const char *)row.bytes, NULL)) {
            continue;
        }
        msy_folder_record_get(&folder->rows, row.key, &record);
        const bool is_stale = record.hold != MSY_HOLD_NONE && record.hold < MSY_HOLD_APPROVED;
        if ((record.copies_count == 0 && !is_stale && folder->progress.merge_ms == 0) ||
            !msy_folder_record_has_path(&record) ||
            msy_disk_stat(&folder->disk, record.path, &stamp) != 0 || !S_ISREG(stamp.mode)) {
            continue;
        }
        struct origin_source source = {
            .content = record.copies_count > 0 ? record.copies[0].content : record.held.content,
            .fate = is_stale && folder->progress.merge_ms != 0 ? ORIGIN_REMOVED : ORIGIN_WAITING,
            .restriction = origin_restriction(search, record.path, false)};
        if (source.restriction != 0) {
            source.local = origin_keep(search, record.path);
            source.content.root.size = stamp.size;
            origin_add(search, source);
        }
    }
    msy_folder_close_snapshot(folder);
}

/* Keeps the restricted files whose heirs may come in a later batch: of many, one per directory. */
static void origin_note_departed(struct origin_search *search)
{
    struct msy_folder_departed *gone = search->folder->departed;
    for (uint32_t i = 0, noted = 0; i < search->count && noted < MSY_FOLDER_DEPARTED; i++) {
        struct origin_source *source = &search->sources[i];
        const bool repeats = noted > 0 && search->count - i > MSY_FOLDER_DEPARTED - noted &&
                             origin_are_siblings(gone->local, source->local);
        if (source->fate == ORIGIN_REMOVED && !repeats &&
            strlen(source->local) < sizeof gone->local) {
            memmove(gone + 1, gone, (MSY_FOLDER_DEPARTED - 1) * sizeof *gone);
            *gone =
                (struct msy_folder_departed){msy_clock_mono_ms() + ORIGIN_DEPARTED_MS,
                                             source->content, .restriction = source->restriction};
            memcpy(gone->samples, source->samples, sizeof gone->samples);
            memcpy(gone->local, source->local, strlen(source->local));
            noted++;
        }
    }
}

/* ---- Heirs ---- */

/* Makes action `index` an heir of the source. Equal bytes need only the best source. */
static void origin_link(struct origin_search *search, uint32_t index, struct origin_source *source,
                        enum msy_origin_evidence evidence)
{
    struct msy_origin *origin = &search->origins[index];
    const char *local = search->batch->actions[index].copy.local;
    const size_t a = strlen(local), b = strlen(source->local);
    size_t end = 0;
    uint32_t at = 0;
    while (end < a && end < b && local[a - end - 1] == source->local[b - end - 1]) {
        end++;
    }
    if (end == a && end == b) {
        return;
    }
    if (evidence > source->heir && search->batch->actions[index].problem == NULL) {
        source->heir = evidence;
    }
    while (evidence < MSY_ORIGIN_COPIED && at < origin->count &&
           origin->restrictions[at] != source->restriction) {
        at++;
    }
    if (at == MSY_ORIGIN_PATHS) {
        origin->has_more = true;
        return;
    }
    const bool is_new = at == origin->count;
    origin->count += is_new;
    if (evidence > origin->evidence || (evidence == origin->evidence && end > origin->common_end)) {
        origin->paths[at] = origin->paths[0];
        origin->restrictions[at] = origin->restrictions[0];
        origin->evidence = evidence;
        origin->common_end = end;
        at = 0;
    } else if (!is_new) {
        return;
    }
    origin->paths[at] = source->local;
    origin->restrictions[at] = source->restriction;
}

/* Hints find the queued removals of a content, however long the queue is. */
static void origin_match_hints(struct origin_search *search, uint32_t index)
{
    struct msy_rows *rows = &search->folder->rows;
    struct msy_origin *origin = &search->origins[index];
    uint8_t prefix[MSY_FOLDER_HINT_BYTES];
    struct msy_row hint = {.kind = MSY_ROW_HINT};
    hint.prefix = msy_folder_hint(&search->batch->actions[index].copy.content, prefix);
    for (int i = 0; i < ORIGIN_FEW_FILES && msy_rows_next(rows, &hint); i++) {
        struct msy_folder_record record;
        msy_folder_record_get(
            rows, msy_bytes(hint.bytes + sizeof prefix, hint.key.len - sizeof prefix), &record);
        if (record.copies_count > 0) {
            struct origin_source source = {.local = record.copies[0].local};
            origin_link(search, index, &source, MSY_ORIGIN_RENAMED);
            if (origin->paths[0] == source.local) {
                origin->paths[0] = origin_keep(search, source.local);
            }
        }
    }
}

static bool origin_is_unexplained(const struct origin_search *search, uint32_t index)
{
    const struct msy_folder_action *action = &search->batch->actions[index];
    return action->type == MSY_DO_INSTALL && action->copy.content.kind == MSY_CONTENT_FILE &&
           search->origins[index].evidence < MSY_ORIGIN_COPIED;
}

/* Returns the number of new files that stay unexplained. */
static uint32_t origin_match_equal(struct origin_search *search)
{
    const bool has_hints = msy_rows_any(&search->folder->rows, MSY_ROW_HINT);
    uint32_t unexplained = 0;
    for (uint32_t i = 0; i < search->batch->count && msy_folder_yield(search->folder); i++) {
        const struct msy_folder_action *action = &search->batch->actions[i];
        const struct msy_folder_content *content = &action->copy.content;
        if (action->type != MSY_DO_INSTALL) {
            continue;
        }
        uint32_t left = search->has_restricted ? UINT32_MAX : ORIGIN_SAMPLED_FILES;
        for (uint32_t at = *origin_bucket(search, content); at != 0 && left > 0; left--) {
            struct origin_source *source = &search->sources[at - 1];
            const bool is_renamed = source->fate >= ORIGIN_WAITING && !action->has_previous;
            if (msy_folder_content_equal(content, &source->content) &&
                (is_renamed || content->root.size > 0)) {
                origin_link(search, i, source, is_renamed ? MSY_ORIGIN_RENAMED : MSY_ORIGIN_COPIED);
            }
            at = source->next;
        }
        if (action->from[0] != 0) {
            search->origins[i] =
                (struct msy_origin){{action->from}, .count = 1, .evidence = MSY_ORIGIN_RENAMED};
        } else if (has_hints && !action->has_previous) {
            origin_match_hints(search, i);
        }
        unexplained += !action->has_previous && origin_is_unexplained(search, i);
    }
    return unexplained;
}

/* Keeps only the restricted sources that have no heir yet, which makes the buckets invalid. */
static void origin_select(struct origin_search *search, bool has_new_files)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < search->count && msy_folder_yield(search->folder); i++) {
        struct origin_source source = search->sources[i];
        if (source.fate == ORIGIN_REPLACED && has_new_files) {
            source.restriction = origin_restriction(search, source.local, false);
        }
        if (source.restriction != 0 && source.heir == MSY_ORIGIN_NONE &&
            source.content.kind != MSY_CONTENT_SYMLINK) {
            if (source.fate != ORIGIN_DEPARTED && kept < ORIGIN_SAMPLED_FILES) {
                origin_sample(search, &source);
            }
            source.name = origin_name(source.local);
            search->sources[kept++] = source;
        }
    }
    search->count = kept;
}

static void origin_match_similar(struct origin_search *search, uint32_t index)
{
    const struct msy_folder_action *action = &search->batch->actions[index];
    const char *local = action->copy.local;
    const uint32_t name = origin_name(local);
    const size_t offsets =
        origin_read(search, msy_batch_slot(search->batch, action), ORIGIN_HEAD_BYTES);
    memset(search->hashes, 0, sizeof search->hashes);
    for (size_t at = 0; at < offsets; at++) {
        const uint32_t hash = origin_hash(search->head + at);
        search->hashes[hash / 8] |= (uint8_t)((hash != 0 ? 1u : 0u) << hash % 8);
    }
    for (uint32_t i = 0; i < search->count; i++) {
        struct origin_source *source = &search->sources[i];
        int shared = 0;
        for (int k = 0; k < MSY_FOLDER_SAMPLES && i < ORIGIN_SAMPLED_FILES; k++) {
            shared += search->hashes[source->samples[k] / 8] >> source->samples[k] % 8 & 1;
        }
        const bool shares_name = source->fate != ORIGIN_REPLACED && source->name == name;
        const bool shares_bytes = shared >= MSY_FOLDER_SAMPLES / 2;
        if (!action->has_previous && (shares_name || shares_bytes)) {
            const enum msy_origin_evidence heir = source->heir;
            origin_link(search, index, source, MSY_ORIGIN_LIKELY);
            source->heir = shares_bytes ? source->heir : heir;
        } else if (source->fate == ORIGIN_REMOVED &&
                   (action->has_previous ? shares_bytes : shared >= MSY_FOLDER_SAMPLES / 4)) {
            origin_link(search, index, source, MSY_ORIGIN_POSSIBLE);
        }
    }
}

/* One deletion must not hide a whole data set, so among many files the place and size count too. */
static void origin_match_rest(struct origin_search *search, uint32_t index, bool is_one_of_few)
{
    const struct msy_folder_copy *copy = &search->batch->actions[index].copy;
    for (uint32_t i = 0; i < search->count; i++) {
        struct origin_source *source = &search->sources[i];
        const uint64_t a = source->content.root.size, b = copy->content.root.size;
        if (source->fate >= ORIGIN_WAITING && source->heir < MSY_ORIGIN_LIKELY &&
            source->content.kind == MSY_CONTENT_FILE &&
            ((is_one_of_few && source->fate == ORIGIN_REMOVED && a > 0) ||
             (a / 2 <= b && b / 2 <= a && origin_are_siblings(source->local, copy->local)))) {
            origin_link(search, index, source, MSY_ORIGIN_POSSIBLE);
        }
    }
}

void msy_origin_find(struct msy_folder_batch *batch, msy_origin_restriction_fn *restriction,
                     struct msy_origin *origins)
{
    struct msy_folder *folder = batch->folder;
    struct origin_search *search = msy_new(folder->alloc, sizeof *search);
    if (search == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    search->batch = batch;
    search->folder = folder;
    search->origins = origins;
    search->restriction = restriction;
    search->sibling = "";
    origin_add_departed(search);
    origin_add_batch(search);
    uint32_t unexplained = origin_match_equal(search);
    if (unexplained > 0) {
        const uint32_t count = search->count;
        origin_add_waiting(search, MSY_ROW_REMOVED);
        origin_add_waiting(search, MSY_ROW_PROBLEM);
        origin_add_waiting(search, MSY_ROW_LATER);
        if (folder->has_waiting_deletions) {
            origin_add_waiting(search, MSY_ROW_PENDING);
        }
        if (folder->progress.merge_ms != 0) {
            origin_add_waiting(search, MSY_ROW_CHANGED);
        }
        unexplained = search->count > count ? origin_match_equal(search) : unexplained;
    }
    origin_select(search, unexplained > 0);
    for (uint32_t i = 0; search->count > 0 && i < batch->count && msy_folder_yield(folder); i++) {
        if (origin_is_unexplained(search, i)) {
            origin_match_similar(search, i);
        }
    }
    for (uint32_t i = 0; search->count > 0 && i < batch->count && msy_folder_yield(folder); i++) {
        if (origin_is_unexplained(search, i) && !batch->actions[i].has_previous) {
            origin_match_rest(search, i, unexplained <= ORIGIN_FEW_FILES);
        }
    }
    origin_note_departed(search);
    msy_free(folder->alloc, search->sources, search->cap * sizeof *search->sources);
    msy_free(folder->alloc, search, sizeof *search);
}
