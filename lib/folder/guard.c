/* SPDX-License-Identifier: Apache-2.0 */
/* Adds up the deletions that have no successor, and holds them once they exceed a limit. */
#include "folder/guard.h"

#include <stdio.h>

#include "folder/successor.h"
#include "folder/versions.h"

enum {
    GUARD_BYTES_MIN = 16 << 20,  /* A smaller loss fits among the old versions of any peer. */
    GUARD_BYTES_MAX = 1 << 30,   /* A larger one is held in a folder of any size. */
    GUARD_BYTES_SHARE = 10,      /* In between, the limit is this fraction of the folder. */
    GUARD_SMALL_BYTES = 1 << 18, /* Less is worth neither a pause nor a search. */
    GUARD_MINUTES = 10,          /* As for transactions. */
    GUARD_WINDOW_MS = GUARD_MINUTES * 60000,
    GUARD_MEMORY_MS = 3600 * 1000, /* How long a late successor can end a hold. */
    GUARD_PAUSE_MS = 2000,         /* A deletion that has not grown for this long is complete. */
    GUARD_PAUSES_MAX = 30,
    GUARD_TICK_MS = 10,           /* The times of files lag behind the clock by up to one tick. */
    GUARD_SERIES_MAX = 256,       /* Further series displace the smallest. */
    GUARD_SEARCH_ENTRIES = 65536, /* Directory entries to read for one decision. */
    GUARD_BYSTANDERS_MAX = 4      /* Small files that may be deleted beside a held deletion. */
};

enum guard_verdict { GUARD_LOSS, GUARD_REPLACED, GUARD_BYSTANDER, GUARD_HOLD };

struct guard_sum {
    uint64_t files, bytes;
};

struct guard_series {
    uint64_t id, lost_bytes;
    uint64_t decided_ms, previous_ms; /* The Unix times of the last two decisions. */
    struct msy_removed held;
    bool is_directory, has_rotated;

    /* The rest is not stored. */
    struct msy_removed queued;
    uint32_t entry_crc; /* Of the entry that was counted last. */
    enum guard_verdict verdict;
};

struct msy_folder_guard {
    uint64_t minute;
    struct guard_sum lost[GUARD_MINUTES]; /* Committed losses, by minute modulo their number. */
    uint64_t held_ms, held_bytes, escaped, bystanders;
    /* The directories, with a final slash, that contain the latest losses and the latest hold. */
    char trail[MSY_FILE_KEY_PREFIX_BYTES], scope[MSY_FILE_KEY_PREFIX_BYTES];
    uint32_t count;
    struct guard_series series[GUARD_SERIES_MAX];

    /* The rest is not stored. */
    uint64_t stopped_ms; /* The Unix time of the last work before this run, until the first rest. */
    uint64_t rested_ms;  /* The last Unix time at which no deletion awaited a decision. */
    uint64_t pause_ms, pauses, paused_files, review_ms;
    uint64_t replaced_bytes; /* Queued files that the totals of the folder still include. */
    bool is_dirty;
};

/* One decision about all queued deletions. */
struct guard_round {
    struct msy_folder *folder;
    struct msy_folder_guard *guard;
    uint64_t now_ms, queued, checkouts;
    uint64_t began_ms;           /* The Unix time at which the first of the files was missed. */
    struct guard_sum loss;       /* Neither replaced, nor part of an earlier hold. */
    struct guard_sum unfinished; /* Looks like ordinary work, but so does the start of `rm -r`. */
    struct guard_sum small;      /* The share of `loss` that may be bystanders. */
    bool holds, spares_small, has_place;
    char place[MSY_FILE_KEY_PREFIX_BYTES]; /* The directory that contains the losses. */
};

/* ---- Stored state ---- */

static void guard_code_numbers(struct msy_row_codec *codec, uint64_t *const *numbers)
{
    for (; *numbers != NULL; numbers++) {
        **numbers = msy_row_number(codec, **numbers);
    }
}

static void guard_code(struct msy_row_codec *codec, struct msy_folder_guard *guard)
{
    guard_code_numbers(codec, (uint64_t *[]){&guard->minute, &guard->held_ms, &guard->held_bytes,
                                             &guard->escaped, &guard->bystanders, NULL});
    for (size_t i = 0; i < GUARD_MINUTES; i++) {
        guard_code_numbers(codec,
                           (uint64_t *[]){&guard->lost[i].files, &guard->lost[i].bytes, NULL});
    }
    const char *trail = msy_row_text(codec, guard->trail);
    const char *scope = msy_row_text(codec, guard->scope);
    if (codec->is_decoding) {
        (void)snprintf(guard->trail, sizeof guard->trail, "%s", trail);
        (void)snprintf(guard->scope, sizeof guard->scope, "%s", scope);
    }
    const uint64_t count = msy_row_number(codec, guard->count);
    guard->count = count < GUARD_SERIES_MAX ? (uint32_t)count : GUARD_SERIES_MAX;
    for (uint32_t i = 0; i < guard->count; i++) {
        struct guard_series *series = &guard->series[i];
        struct msy_removed *held = &series->held;
        guard_code_numbers(codec,
                           (uint64_t *[]){&series->id, &series->decided_ms, &series->previous_ms,
                                          &series->lost_bytes, &held->entries, &held->files,
                                          &held->bytes, &held->transient, &held->after_ms, NULL});
        series->is_directory = msy_row_number(codec, series->is_directory) != 0;
        series->has_rotated = msy_row_number(codec, series->has_rotated) != 0;
    }
}

static void guard_store(struct msy_folder *folder)
{
    struct msy_row_codec codec = msy_row_encoder(&folder->rows);
    guard_code(&codec, folder->guard);
    msy_rows_put(&folder->rows, MSY_ROW_GUARD, msy_key_name(""),
                 msy_buf_bytes(&folder->rows.value));
    folder->guard->is_dirty = false;
}

void msy_folder_guard_open(struct msy_folder *folder)
{
    meshsync_bytes value;
    msy_folder_guard_close(folder);
    folder->guard = msy_new(folder->alloc, sizeof *folder->guard);
    if (folder->guard == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    folder->guard->stopped_ms = folder->progress.next_slot >> MSY_FOLDER_SLOT_SHIFT;
    if (msy_rows_get(&folder->rows, MSY_ROW_GUARD, msy_key_name(""), &value)) {
        struct msy_row_codec codec = msy_row_decoder(&folder->rows, value);
        guard_code(&codec, folder->guard);
    }
}

void msy_folder_guard_close(struct msy_folder *folder)
{
    msy_free(folder->alloc, folder->guard, sizeof *folder->guard);
    folder->guard = NULL;
    folder->is_guard_known = false;
}

/* ---- Series ---- */

static meshsync_bytes guard_key(const struct guard_series *series, uint8_t key[8])
{
    msy_put_be64(key, series->id);
    return msy_bytes(key, 8);
}

/* Returns the path of one deleted entry of the series. */
static const char *guard_example(struct msy_folder *folder, const struct guard_series *series)
{
    uint8_t key[8];
    meshsync_bytes value = msy_key_name("");
    (void)msy_rows_get(&folder->rows, MSY_ROW_GUARD, guard_key(series, key), &value);
    return (const char *)value.data;
}

static struct guard_series *guard_find(struct msy_folder_guard *guard, uint64_t id)
{
    for (uint32_t i = guard->count; i-- > 0;) {
        if (guard->series[i].id == id) {
            return &guard->series[i];
        }
    }
    return NULL;
}

static void guard_drop(struct msy_folder *folder, struct guard_series *series)
{
    uint8_t key[8];
    msy_rows_delete(&folder->rows, MSY_ROW_GUARD, guard_key(series, key));
    *series = folder->guard->series[--folder->guard->count];
    folder->guard->is_dirty = true;
}

static uint64_t guard_weight(const struct guard_series *series)
{
    return series->queued.bytes + series->queued.files * GUARD_SMALL_BYTES + series->held.files;
}

static struct guard_series *guard_add(struct msy_folder *folder, const char *entry)
{
    struct msy_folder_guard *guard = folder->guard;
    const uint64_t id = msy_entry_series(entry, strlen(entry));
    struct guard_series *series = guard_find(guard, id);
    uint8_t key[8];
    if (series == NULL && guard->count == GUARD_SERIES_MAX) {
        struct guard_series *least = guard->series;
        for (uint32_t i = 1; i < guard->count; i++) {
            least =
                guard_weight(&guard->series[i]) < guard_weight(least) ? &guard->series[i] : least;
        }
        guard_drop(folder, least);
    }
    if (series == NULL) {
        series = &guard->series[guard->count++];
        *series = (struct guard_series){.id = id};
    }
    if (series->queued.files == 0) {
        msy_rows_put(&folder->rows, MSY_ROW_GUARD, guard_key(series, key), msy_key_name(entry));
        guard->is_dirty = true;
    }
    return series;
}

static bool guard_is_small(uint64_t files, uint64_t bytes)
{
    return files <= MSY_FOLDER_FEW_DELETIONS && bytes < GUARD_SMALL_BYTES;
}

/* Discards old losses, and the holds that the user has resolved. */
static void guard_expire(struct msy_folder *folder, uint64_t now_ms)
{
    struct msy_folder_guard *guard = folder->guard;
    const bool is_resolved = folder->progress.totals.held == 0;
    for (uint64_t i = 1; i <= GUARD_MINUTES && guard->minute + i <= now_ms / 60000; i++) {
        guard->lost[(guard->minute + i) % GUARD_MINUTES] = (struct guard_sum){0, 0};
    }
    guard->minute = now_ms / 60000;
    guard->replaced_bytes = 0;
    if (is_resolved || guard->held_ms + GUARD_WINDOW_MS < now_ms) {
        guard->scope[0] = 0;
        guard->bystanders = 0;
    }
    if (is_resolved) {
        guard->held_bytes = guard->escaped = 0;
    }
    for (uint32_t i = guard->count; i-- > 0;) {
        struct guard_series *series = &guard->series[i];
        series->queued = (struct msy_removed){0};
        series->held = is_resolved ? series->queued : series->held;
        if (series->decided_ms + GUARD_MEMORY_MS < now_ms) {
            guard_drop(folder, series);
        }
    }
}

/* ---- Counting ---- */

static bool guard_is_missing(struct msy_folder *folder, const char *path)
{
    struct msy_disk_stamp stamp;
    return msy_disk_is_absent(msy_folder_stat(folder, path, &stamp));
}

struct guard_file {
    struct msy_folder_record record;
    uint64_t bytes;
    const char *entry; /* The file, or the highest directory that has gone with it. NULL if the
                          deletion loses nothing. */
    bool is_pruned;
};

/* Returns false if the queued row needs no decision. */
static bool guard_read(struct msy_folder *folder, const struct msy_row *row,
                       struct guard_file *file)
{
    const struct msy_folder_record *record = &file->record;
    uint32_t missing = 0;
    bool is_live = false;
    if ((row->value.data[0] & (MSY_QUEUED_MISSING | MSY_QUEUED_APPROVED)) != MSY_QUEUED_MISSING) {
        return false;
    }
    *file = (struct guard_file){.entry = NULL};
    (void)msy_folder_queued(folder, row->key, row->value, &file->record);
    for (uint32_t i = 0; i < record->copies_count && record->note != MESHSYNC_FOLDER_HELD; i++) {
        missing += guard_is_missing(folder, record->copies[i].local);
        is_live |= msy_folder_is_live(folder, record->path, &record->copies[i].content);
        file->bytes += record->copies[i].content.root.size;
    }
    if (is_live && missing == record->copies_count && record->choice != MSY_CHOICE_IGNORED &&
        record->choice != MSY_CHOICE_RELEASE) {
        const char *path = record->path;
        do {
            file->entry = path;
            path = msy_folder_parent(folder, path);
        } while (path[0] != 0 && guard_is_missing(folder, path));
        file->is_pruned = msy_git_has_pruned(folder, file->entry);
        file->entry = file->is_pruned ? NULL : file->entry;
    }
    return missing > 0;
}

static void guard_sum_add(struct guard_sum *sum, uint64_t files, uint64_t bytes)
{
    sum->files += files;
    sum->bytes += bytes;
}

static void guard_count(struct guard_round *round, const struct guard_file *file)
{
    struct guard_series *series = guard_add(round->folder, file->entry);
    struct msy_removed *queued = &series->queued;
    const struct msy_disk_stamp *stamp = &file->record.copies[0].stamp;
    const uint64_t changed_ms = (uint64_t)(stamp->ctime_ns / 1000000);
    const uint32_t crc = msy_crc32c(0, file->entry, strlen(file->entry));
    if (queued->files++ == 0 || crc != series->entry_crc) {
        queued->entries++;
        queued->transient += changed_ms > round->began_ms;
    }
    queued->bytes += file->bytes;
    queued->after_ms = changed_ms > queued->after_ms ? changed_ms : queued->after_ms;
    series->entry_crc = crc;
    series->is_directory = file->entry != file->record.path || S_ISDIR(stamp->mode);
    guard_sum_add(&round->loss, 1, file->bytes);
}

static uint64_t guard_search(struct msy_successor_search *search, const struct guard_series *series,
                             const struct msy_removed *removed)
{
    search->is_directory = series->is_directory;
    search->has_rotated = series->has_rotated;
    return msy_successors_find(search, guard_example(search->folder, series), removed);
}

static bool guard_is_replaced(struct guard_round *round, struct msy_successor_search *search,
                              struct guard_series *series)
{
    struct msy_removed *queued = &series->queued;
    uint64_t from_ms = round->now_ms - GUARD_WINDOW_MS;
    msy_folder_due(&from_ms, round->guard->stopped_ms);
    /* A successor counts once, or each shard of a data set would replace the one before it. In a
     * rotation, the last decision may have seen the successor before the deletion was noticed. */
    const uint64_t counted_ms = series->has_rotated ? series->previous_ms : series->decided_ms;
    from_ms = counted_ms > from_ms + GUARD_TICK_MS ? counted_ms - GUARD_TICK_MS : from_ms;
    queued->after_ms = from_ms > queued->after_ms ? from_ms : queued->after_ms;
    if (search->budget == 0) {
        return false;
    }
    if (msy_git_has_checked_out(search, guard_example(round->folder, series), queued->bytes)) {
        round->checkouts++;
        return true;
    }
    const uint64_t successors = guard_search(search, series, queued);
    series->has_rotated |=
        successors > 0 && (successors <= queued->entries || series->decided_ms > 0);
    if (successors > 0 && !series->has_rotated) {
        guard_sum_add(&round->unfinished, queued->files, queued->bytes);
    }
    return successors > 0;
}

/* False after `rm -r *`, which leaves only hidden entries. */
static bool guard_has_neighbours(struct msy_folder *folder, const char *entry)
{
    DIR *listing = NULL;
    int result = msy_disk_list(&folder->disk, msy_folder_parent(folder, entry), &listing);
    const char *name = result == 0 ? "." : NULL;
    while (name != NULL && name[0] == '.') {
        name = msy_disk_next(listing, &result);
    }
    const bool has_visible = name != NULL;
    if (listing != NULL) {
        (void)closedir(listing);
    }
    return has_visible;
}

static bool guard_is_in_scope(const struct msy_folder_guard *guard, const char *path)
{
    return guard->scope[0] != 0 && strncmp(path, guard->scope, strlen(guard->scope)) == 0;
}

static enum guard_verdict guard_classify(struct guard_round *round,
                                         struct msy_successor_search *search,
                                         struct guard_series *series)
{
    const char *entry = guard_example(round->folder, series);
    if (series->is_directory && strcmp(msy_file_name(entry), ".git") == 0 &&
        !round->folder->no_guard) {
        series->queued.after_ms = UINT64_MAX;
        return GUARD_HOLD;
    }
    if (guard_is_replaced(round, search, series)) {
        return GUARD_REPLACED;
    }
    if (series->held.files > 0 && round->now_ms < series->decided_ms + GUARD_WINDOW_MS) {
        return GUARD_HOLD;
    }
    if (!series->is_directory && series->queued.files <= GUARD_BYSTANDERS_MAX &&
        series->queued.bytes < GUARD_SMALL_BYTES && guard_has_neighbours(round->folder, entry)) {
        return GUARD_BYSTANDER;
    }
    return guard_is_in_scope(round->guard, entry) ? GUARD_HOLD : GUARD_LOSS;
}

static struct guard_sum guard_recent(const struct msy_folder_guard *guard)
{
    struct guard_sum sum = {0, 0};
    for (size_t i = 0; i < GUARD_MINUTES; i++) {
        guard_sum_add(&sum, guard->lost[i].files, guard->lost[i].bytes);
    }
    return sum;
}

/* True if a loss exceeds a limit, together with the committed losses in `earlier`. */
static bool guard_exceeds(struct msy_folder *folder, struct guard_sum loss,
                          struct guard_sum earlier)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_collection_info info = {.size = sizeof info};
    void *space = folder->space->handle;
    if (loss.files == 0 ||
        !msy_rows_check(&folder->rows,
                        meshsync_collection_get_policy(space, folder->collection, &policy, NULL),
                        NULL) ||
        !msy_rows_check(&folder->rows,
                        meshsync_collection_find(space, folder->collection, &info, NULL), NULL)) {
        return false;
    }
    const uint64_t percent = policy.guard_percent > 0 ? policy.guard_percent : 50;
    const uint64_t total = folder->progress.totals.bytes + folder->guard->held_bytes +
                           earlier.bytes - folder->guard->replaced_bytes;
    guard_sum_add(&loss, earlier.files, earlier.bytes);
    return (policy.guard_keys > 0 && loss.files > policy.guard_keys &&
            loss.files * 100 > percent * (info.entries + earlier.files)) ||
           (!folder->no_guard && loss.bytes > GUARD_BYTES_MIN &&
            (loss.bytes > total / GUARD_BYTES_SHARE || loss.bytes > GUARD_BYTES_MAX));
}

static void guard_assess(struct msy_folder *folder, struct guard_round *round)
{
    struct msy_folder_guard *guard = folder->guard;
    struct msy_successor_search search = {.folder = folder};
    *round = (struct guard_round){.folder = folder, .guard = guard, .now_ms = msy_clock_unix_ms()};
    round->began_ms =
        round->now_ms - (folder->missing > 0 ? msy_clock_mono_ms() - folder->first_missing_ms : 0);
    round->began_ms = guard->rested_ms > round->began_ms ? guard->rested_ms : round->began_ms;
    guard_expire(folder, round->now_ms);
    for (struct msy_row row = {.kind = MSY_ROW_REMOVED}; msy_folder_next(folder, &row);) {
        struct guard_file file;
        if (!guard_read(folder, &row, &file)) {
            continue;
        }
        round->queued++;
        if (file.entry != NULL) {
            guard_count(round, &file);
        } else if (file.is_pruned) {
            guard_sum_add(&round->unfinished, 1, file.bytes);
        }
    }
    if (folder->progress.totals.held > 0 || !guard_is_small(round->loss.files, round->loss.bytes)) {
        search.budget = GUARD_SEARCH_ENTRIES + 4 * round->loss.files;
    }
    for (uint32_t i = 0; i < guard->count && msy_folder_yield(folder); i++) {
        struct guard_series *series = &guard->series[i];
        series->verdict =
            series->queued.files > 0 ? guard_classify(round, &search, series) : GUARD_LOSS;
        if (series->verdict == GUARD_BYSTANDER) {
            guard_sum_add(&round->small, series->queued.files, series->queued.bytes);
        } else if (series->verdict != GUARD_LOSS) {
            round->loss.files -= series->queued.files;
            round->loss.bytes -= series->queued.bytes;
            guard->replaced_bytes += series->verdict == GUARD_REPLACED ? series->queued.bytes : 0;
        }
    }
    /* The series that did not fit are smaller than these, and part of the same checkout. */
    if (round->checkouts == GUARD_SERIES_MAX) {
        round->loss = (struct guard_sum){0, 0};
    }
    round->holds = guard_exceeds(folder, round->loss, guard_recent(guard));
    round->spares_small = guard->bystanders + round->small.files <= GUARD_BYSTANDERS_MAX &&
                          (!round->holds || round->small.files < round->loss.files);
}

bool msy_folder_guard_would_hold(struct msy_folder *folder)
{
    struct guard_round round = {.holds = false};
    if (msy_folder_ok(folder)) {
        guard_assess(folder, &round);
    }
    return round.holds;
}

/* ---- Deciding ---- */

/* Shortens a directory until it contains the path. */
static void guard_widen(char *directory, const char *path)
{
    size_t len = 0;
    for (size_t i = 0; directory[i] != 0 && directory[i] == path[i]; i++) {
        len = path[i] == '/' ? i + 1 : len;
    }
    directory[len] = 0;
}

/* Returns true if the file is held, and otherwise notes what it loses. */
static bool guard_holds_file(struct guard_round *round, const struct guard_file *file)
{
    struct msy_folder_guard *guard = round->guard;
    struct guard_series *series =
        guard_find(guard, msy_entry_series(file->entry, strlen(file->entry)));
    const enum guard_verdict verdict = series != NULL ? series->verdict : GUARD_LOSS;
    const char *path = file->record.path;
    const bool holds = round->holds || verdict == GUARD_HOLD || guard_is_in_scope(guard, path);
    if (verdict == GUARD_REPLACED || (holds && verdict == GUARD_BYSTANDER && round->spares_small)) {
        guard->bystanders += verdict == GUARD_BYSTANDER;
        return false;
    }
    if (holds == round->holds && verdict != GUARD_HOLD) {
        if (!round->has_place) {
            (void)snprintf(round->place, sizeof round->place, "%s", path);
        }
        round->has_place = true;
        guard_widen(round->place, path);
    }
    if (holds) {
        guard->held_ms = round->now_ms;
        guard->held_bytes += file->bytes;
    } else {
        guard_sum_add(&guard->lost[guard->minute % GUARD_MINUTES], 1, file->bytes);
    }
    if (series != NULL && !holds) {
        series->lost_bytes += file->bytes;
    }
    return holds;
}

static void guard_note_series(struct guard_round *round, struct guard_series *series)
{
    const enum guard_verdict verdict = series->verdict;
    struct msy_removed *held = &series->held;
    series->previous_ms = series->decided_ms;
    series->decided_ms = round->now_ms;
    if (verdict == GUARD_HOLD || (round->holds && verdict != GUARD_REPLACED &&
                                  (verdict == GUARD_LOSS || !round->spares_small))) {
        held->entries += series->queued.entries;
        held->transient += series->queued.transient;
        held->files += series->queued.files;
        held->bytes += series->queued.bytes;
        held->after_ms = series->queued.after_ms;
    }
}

/* Follows a deletion from one directory to the next. After a hold, its remainder is recognized by
 * its place, so the count can start again for unrelated deletions. */
static void guard_note_place(struct guard_round *round, bool has_earlier, bool is_sudden)
{
    struct msy_folder_guard *guard = round->guard;
    guard_widen(guard->trail, round->place);
    if (guard->trail[0] == 0 || !has_earlier || is_sudden) {
        memcpy(guard->trail, round->place, sizeof guard->trail);
    }
    if (round->holds) {
        memcpy(guard->scope, guard->trail, sizeof guard->scope);
        memset(guard->lost, 0, sizeof guard->lost);
        guard->escaped += has_earlier;
    }
}

static void guard_apply(struct guard_round *round)
{
    struct msy_folder *folder = round->folder;
    struct msy_folder_guard *guard = round->guard;
    const struct guard_sum earlier = guard_recent(guard);
    const bool is_sudden =
        round->holds && guard_exceeds(folder, round->loss, (struct guard_sum){0, 0});
    for (uint32_t i = 0; i < guard->count; i++) {
        if (guard->series[i].queued.files > 0) {
            guard_note_series(round, &guard->series[i]);
        }
    }
    if (round->holds) {
        guard_store(folder); /* After a crash in the loop, the other files join the hold. */
    }
    for (struct msy_row row = {.kind = MSY_ROW_REMOVED}; msy_folder_next(folder, &row);) {
        struct guard_file file;
        if (!guard_read(folder, &row, &file)) {
            continue;
        }
        if (file.entry != NULL && round->checkouts < GUARD_SERIES_MAX &&
            guard_holds_file(round, &file)) {
            file.record.note = MESHSYNC_FOLDER_HELD;
            file.record.subject = file.record.copies[0].content.root;
            msy_folder_record_put(&folder->rows, &file.record, &folder->progress.totals);
        } else {
            msy_folder_add_flags(folder, &row, MSY_QUEUED_APPROVED);
        }
    }
    if (round->has_place) {
        guard_note_place(round, earlier.files + earlier.bytes > 0, is_sudden);
    }
    guard_store(folder);
}

/* A slow `rm -r` is decided as a whole, and a job gets time to begin its next checkpoint. */
static bool guard_pauses(const struct guard_round *round)
{
    struct msy_folder_guard *guard = round->guard;
    struct guard_sum sum = round->loss;
    guard_sum_add(&sum, round->unfinished.files, round->unfinished.bytes);
    if (guard_is_small(sum.files, sum.bytes) || sum.files <= guard->paused_files ||
        guard->pauses++ == GUARD_PAUSES_MAX) {
        return false;
    }
    guard->paused_files = sum.files;
    guard->pause_ms = msy_clock_mono_ms() + GUARD_PAUSE_MS;
    return true;
}

bool msy_folder_guard_decide(struct msy_folder *folder)
{
    struct msy_folder_guard *guard = folder->guard;
    struct guard_round round;
    if (!msy_folder_ok(folder) || folder->is_guard_known || !folder->may_delete) {
        return true;
    }
    const bool may_pause =
        !folder->is_erasing && !folder->no_guard && !folder->is_hurried && !folder->awaits_guard;
    if (!may_pause || msy_clock_mono_ms() >= guard->pause_ms) {
        guard_assess(folder, &round);
        if (!may_pause || !guard_pauses(&round)) {
            if (round.queued > 0) {
                guard_apply(&round);
            }
            guard->pause_ms = guard->pauses = guard->paused_files = 0;
            folder->is_guard_known = true;
            return true;
        }
    }
    msy_folder_due(&folder->later_ms, guard->pause_ms);
    return false;
}

/* ---- Later events ---- */

/* Subtracts the smaller number from both. */
static void guard_offset(uint64_t *a, uint64_t *b)
{
    const uint64_t least = *a < *b ? *a : *b;
    *a -= least;
    *b -= least;
}

void msy_folder_guard_credit(struct msy_folder *folder, const struct msy_folder_action *put)
{
    struct msy_folder_guard *guard = folder->guard;
    const struct guard_sum recent = guard_recent(guard);
    uint64_t unused_bytes = put->copy.content.root.size;
    struct guard_sum credit = {1, unused_bytes};
    if (recent.files == 0 && recent.bytes == 0) {
        return;
    }
    for (size_t len = 0; put->path[len] != 0;) {
        len += 1 + strcspn(put->path + len + 1, "/");
        struct guard_series *series = guard_find(guard, msy_entry_series(put->path, len));
        if (series != NULL) {
            credit.files &= !series->has_rotated || series->lost_bytes > 0;
            guard_offset(&series->lost_bytes, &unused_bytes);
        }
    }
    credit.bytes -= unused_bytes;
    guard->is_dirty |= credit.bytes > 0 || (credit.files > 0 && recent.files > 0);
    for (uint64_t i = 1; i <= GUARD_MINUTES; i++) {
        struct guard_sum *lost = &guard->lost[(guard->minute + i) % GUARD_MINUTES];
        guard_offset(&lost->files, &credit.files);
        guard_offset(&lost->bytes, &credit.bytes);
    }
}

/* True if the file went with an entry of the series, whose names begin at `len`. */
static bool guard_is_member(struct msy_folder *folder, const struct guard_series *series,
                            const char *path, size_t len)
{
    if (strlen(path) <= len || msy_entry_series(path, len) != series->id) {
        return false;
    }
    len += strcspn(path + len, "/");
    return guard_is_missing(folder, msy_rows_text(&folder->rows, msy_bytes(path, len)));
}

/* Approves the held deletions of a series, or all of them. */
static void guard_release(struct msy_folder *folder, const struct guard_series *series)
{
    const char *entry = series != NULL ? guard_example(folder, series) : "";
    const size_t len = (size_t)(msy_file_name(entry) - entry);
    const uint64_t expected = series != NULL ? series->held.files : 0;
    uint64_t count = 0;
    char prefix[MSY_FILE_KEY_PREFIX_BYTES];
    (void)snprintf(prefix, sizeof prefix, "%.*s", (int)len, entry);
    /* The first pass counts. More files than expected include an older hold, which must stay. */
    for (int approves = series == NULL; approves <= 1 && count <= expected; approves++) {
        for (struct msy_row row = {.kind = MSY_ROW_HELD, .prefix = msy_key_name(prefix)};
             msy_folder_next(folder, &row);) {
            struct msy_folder_record record;
            msy_folder_record_get(&folder->rows, row.key, &record);
            const bool is_member =
                series == NULL || guard_is_member(folder, series, record.path, len);
            count += is_member;
            if (is_member && approves) {
                msy_folder_enqueue(folder, MSY_ROW_REMOVED, &record, MSY_QUEUED_APPROVED);
            }
        }
    }
}

/* True if most of the held files were renamed, and the others are within the limits. */
static bool guard_is_remainder(struct msy_folder *folder)
{
    struct guard_sum rest = {0, 0};
    if (folder->held_renames < folder->progress.totals.held) {
        return false;
    }
    folder->held_renames = 0;
    for (struct msy_row row = {.kind = MSY_ROW_HELD}; msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        guard_sum_add(&rest, 1, record.subject.size);
    }
    return rest.bytes <= GUARD_BYTES_MIN &&
           !guard_exceeds(folder, rest, guard_recent(folder->guard));
}

static bool guard_review_holds(struct msy_folder *folder)
{
    struct msy_folder_guard *guard = folder->guard;
    struct msy_successor_search search = {.folder = folder, .budget = GUARD_SEARCH_ENTRIES};
    const uint64_t start_ms = msy_clock_mono_ms();
    bool has_released = false;
    if (guard_is_remainder(folder)) {
        guard_release(folder, NULL);
        return true;
    }
    if (start_ms < guard->review_ms && !folder->awaits_guard) {
        return false;
    }
    for (uint32_t i = 0; i < guard->count && msy_folder_yield(folder); i++) {
        struct guard_series *series = &guard->series[i];
        if (series->held.entries > 0 && !guard_is_small(series->held.files, series->held.bytes) &&
            guard_search(&search, series, &series->held) > 0) {
            guard_release(folder, series);
            guard_offset(&guard->held_bytes, &series->held.bytes);
            series->held = (struct msy_removed){0};
            series->has_rotated = guard->is_dirty = has_released = true;
        }
    }
    /* The searches take at most a hundredth of the time. */
    guard->review_ms = start_ms + MSY_FOLDER_IDLE_MS + 100 * (msy_clock_mono_ms() - start_ms);
    return has_released;
}

bool msy_folder_guard_review(struct msy_folder *folder)
{
    struct msy_folder_guard *guard = folder->guard;
    if (!msy_folder_ok(folder) || (!folder->is_guard_known && folder->may_delete)) {
        return false;
    }
    guard_expire(folder, msy_clock_unix_ms());
    const bool has_held = folder->progress.totals.held > 0 && folder->may_delete;
    const bool has_released = has_held && guard_review_holds(folder);
    folder->held_renames = has_held ? folder->held_renames : 0;
    folder->awaits_guard = false;
    guard->stopped_ms = UINT64_MAX;
    guard->rested_ms = msy_clock_unix_ms();
    if (guard->is_dirty) {
        guard_store(folder);
    }
    return has_released;
}

bool msy_folder_guard_escaped(const struct msy_folder *folder)
{
    return folder->guard != NULL && folder->guard->escaped > 0;
}
