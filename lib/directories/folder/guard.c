/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the files and bytes that the user deletes and adds. Changes by peers, renames and edits
 * count as neither. */
#include "folder/guard.h"

#include "folder/stall.h"

enum {
    GUARD_BYTES_MIN = 16 << 20, /* Release 0.4 held no smaller loss, */
    GUARD_BYTES_MAX = 1 << 30,  /* every larger one, */
    GUARD_BYTES_SHARE = 10,     /* and in between, this fraction of the folder. */
    GUARD_MINUTES = 10,
    GUARD_REBUILD_SHARE = 10, /* A new generation may be smaller by this fraction. */
    GUARD_PAUSE_MS = 2000,    /* A deletion that has not grown for this long is complete. */
    GUARD_ANSWER_MS = 30000,  /* Time for a peer to end a hold by showing its release. */
    GUARD_PAUSES_MAX = 30,
    GUARD_PAUSE_BYTES = 1 << 18, /* A few smaller files are not worth a pause. */
    GUARD_TICK_MS = 10,          /* The times of files lag behind the clock by up to one tick. */
    GUARD_REST = 8               /* A count of a hold is followed by this many times its time. */
};

#define GUARD_STATE "net"
#define GUARD_MEMBER "k" /* The key follows. */

struct guard_sum {
    uint64_t files, bytes;
};

struct msy_folder_guard {
    uint64_t minute; /* Stands still during a hold. */
    struct guard_minute {
        struct guard_sum drop; /* How far the folder is below its peak of that minute, */
        uint64_t rise_bytes;   /* and above its lowest point. */
    } minutes[GUARD_MINUTES];
    struct guard_sum peak; /* At the start of the hold, or zero without one. */

    /* The rest is not stored. */
    struct guard_sum fresh, room; /* New files beside undecided deletions, and a bound for that. */
    uint64_t missing;             /* The folder's count when `room` was computed. */
    uint64_t pause_ms, pauses, paused_files, count_ms, waiting, answer_ms;
    bool is_blocking; /* New files wait. */
    bool must_count, must_store, has_released, doubts_peers;
};

/* A key that belongs to a hold: its file has been deleted, or waits, or both. */
struct guard_member {
    const char *path;
    struct guard_sum lost;
    struct msy_disk_stamp stamp; /* Of the waiting file, or zero. */
};

struct guard_count {
    struct guard_sum lost, gained, queued, peak;
    uint64_t held;
    struct msy_content_root largest; /* Of the queued files. */
    bool is_default;                 /* The collection's guard. */
    uint64_t synced_hlc;             /* When the last of the queued files was synced. */
};

static uint64_t guard_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t guard_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static struct guard_sum guard_plus(struct guard_sum a, struct guard_sum b)
{
    return (struct guard_sum){a.files + b.files, a.bytes + b.bytes};
}

/* Stops at zero. */
static struct guard_sum guard_minus(struct guard_sum a, struct guard_sum b)
{
    return (struct guard_sum){a.files - guard_min(a.files, b.files),
                              a.bytes - guard_min(a.bytes, b.bytes)};
}

/* Directories do not count, or those that a deletion leaves empty would make up for it. */
static struct guard_sum guard_size(const struct msy_disk_stamp *stamp)
{
    return S_ISDIR(stamp->mode) ? (struct guard_sum){0, 0} : (struct guard_sum){1, stamp->size};
}

/* ---- Stored state ---- */

static void guard_code_sum(struct msy_row_codec *codec, struct guard_sum *sum)
{
    sum->files = msy_row_number(codec, sum->files);
    sum->bytes = msy_row_number(codec, sum->bytes);
}

static void guard_code(struct msy_row_codec codec, struct msy_folder_guard *guard)
{
    guard->minute = msy_row_number(&codec, guard->minute);
    for (size_t i = 0; i < GUARD_MINUTES; i++) {
        guard_code_sum(&codec, &guard->minutes[i].drop);
        guard->minutes[i].rise_bytes = msy_row_number(&codec, guard->minutes[i].rise_bytes);
    }
    guard_code_sum(&codec, &guard->peak);
}

static void guard_store(struct msy_folder *folder)
{
    struct msy_rows *rows = &folder->rows;
    guard_code(msy_row_encoder(rows), folder->guard);
    msy_rows_put(rows, MSY_ROW_GUARD, msy_key_name(GUARD_STATE), msy_buf_bytes(&rows->value));
    folder->guard->must_store = false;
}

static void guard_code_member(struct msy_row_codec codec, struct guard_member *member)
{
    struct msy_disk_stamp *stamp = &member->stamp;
    member->path = msy_row_text(&codec, member->path);
    guard_code_sum(&codec, &member->lost);
    stamp->inode = msy_row_number(&codec, stamp->inode);
    stamp->ctime_ns = (int64_t)msy_row_number(&codec, (uint64_t)stamp->ctime_ns);
    stamp->mode = (uint32_t)msy_row_number(&codec, stamp->mode);
}

static meshsync_bytes guard_key(struct msy_rows *rows, const char *path)
{
    struct msy_file_key key;
    return msy_key_name(msy_rows_join(
        rows, GUARD_MEMBER, msy_rows_text(rows, msy_file_key_of(msy_key_name(path), &key))));
}

static bool guard_get(struct msy_rows *rows, const char *path, struct guard_member *member)
{
    meshsync_bytes value;
    const bool exists = msy_rows_get(rows, MSY_ROW_GUARD, guard_key(rows, path), &value);
    *member = (struct guard_member){.path = path};
    if (exists) {
        guard_code_member(msy_row_decoder(rows, value), member);
    }
    return exists;
}

static void guard_put(struct msy_rows *rows, struct guard_member member)
{
    guard_code_member(msy_row_encoder(rows), &member);
    msy_rows_put(rows, MSY_ROW_GUARD, guard_key(rows, member.path), msy_buf_bytes(&rows->value));
}

/* Iterates over the members. `row` starts with only its kind. */
static bool guard_next(struct msy_folder *folder, struct msy_row *row, struct guard_member *member,
                       struct msy_folder_record *record)
{
    row->prefix = msy_key_name(GUARD_MEMBER);
    if (!msy_folder_next(folder, row)) {
        return false;
    }
    *member = (struct guard_member){.path = ""};
    guard_code_member(msy_row_decoder(&folder->rows, row->value), member);
    (void)msy_folder_record_at(&folder->rows, member->path, record);
    return true;
}

void msy_folder_guard_open(struct msy_folder *folder)
{
    struct msy_rows *rows = &folder->rows;
    struct msy_row member = {.kind = MSY_ROW_GUARD, .prefix = msy_key_name(GUARD_MEMBER)};
    meshsync_bytes value;
    msy_folder_guard_close(folder);
    struct msy_folder_guard *guard = folder->guard = msy_new(folder->alloc, sizeof *guard);
    if (guard == NULL) {
        (void)msy_rows_check(rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    /* Release 0.4 has run last. Its holds have no members, so only the user ends them. */
    if (msy_rows_get(rows, MSY_ROW_GUARD, msy_key_name(""), NULL)) {
        msy_folder_clear(folder, MSY_ROW_GUARD);
    }
    if (msy_rows_get(rows, MSY_ROW_GUARD, msy_key_name(GUARD_STATE), &value)) {
        guard_code(msy_row_decoder(rows, value), guard);
    }
    guard->is_blocking = guard->peak.files > 0 || msy_rows_next(rows, &member);
    guard->missing = UINT64_MAX;
}

void msy_folder_guard_close(struct msy_folder *folder)
{
    msy_free(folder->alloc, folder->guard, sizeof *folder->guard);
    folder->guard = NULL;
    folder->is_guard_known = false;
}

/* ---- Counting ---- */

/* Returns the largest drop and rise of the last ten minutes. */
static struct guard_minute guard_recent(struct msy_folder_guard *guard)
{
    const uint64_t now = guard->peak.files > 0 ? guard->minute : msy_clock_unix_ms() / 60000;
    struct guard_minute most = {{0, 0}, 0};
    for (uint64_t i = 1; i <= GUARD_MINUTES && guard->minute + i <= now; i++) {
        guard->minutes[(guard->minute + i) % GUARD_MINUTES] = most;
    }
    guard->minute = now;
    for (size_t i = 0; i < GUARD_MINUTES; i++) {
        most.drop = guard_plus(most.drop, guard_minus(guard->minutes[i].drop, most.drop));
        most.rise_bytes = guard_max(most.rise_bytes, guard->minutes[i].rise_bytes);
    }
    return most;
}

/* Notes one step of the folder's size. `replaced_bytes` of the loss are no drop. */
static void guard_move(struct msy_folder_guard *guard, struct guard_sum lost,
                       struct guard_sum gained, uint64_t replaced_bytes)
{
    const struct guard_sum offset = {gained.files, gained.bytes + replaced_bytes};
    (void)guard_recent(guard);
    for (size_t i = 0; i < GUARD_MINUTES; i++) {
        struct guard_minute *at = &guard->minutes[i];
        at->drop = guard_minus(guard_plus(at->drop, lost), offset);
        at->rise_bytes = guard_max(at->rise_bytes + gained.bytes, lost.bytes) - lost.bytes;
    }
    guard->must_store = true;
}

enum guard_deletion { GUARD_DECIDED, GUARD_HARMLESS, GUARD_LOSS };

static enum guard_deletion guard_read(struct msy_folder *folder, const struct msy_row *row,
                                      struct msy_folder_record *record)
{
    uint32_t missing = 0;
    bool is_live = false;
    if ((row->value.data[0] & (MSY_QUEUED_MISSING | MSY_QUEUED_APPROVED)) != MSY_QUEUED_MISSING) {
        return GUARD_DECIDED;
    }
    (void)msy_folder_queued(folder, row->key, row->value, record);
    for (uint32_t i = 0; i < record->copies_count && record->note != MESHSYNC_FOLDER_HELD; i++) {
        struct msy_disk_stamp stamp;
        missing += msy_disk_is_absent(msy_folder_stat(folder, record->copies[i].local, &stamp));
        is_live |= msy_folder_is_live(folder, record->path, &record->copies[i].content);
    }
    const bool is_lost = is_live && missing == record->copies_count &&
                         record->choice != MSY_CHOICE_IGNORED &&
                         record->choice != MSY_CHOICE_RELEASE;
    return is_lost ? GUARD_LOSS : missing > 0 ? GUARD_HARMLESS : GUARD_DECIDED;
}

static uint64_t guard_commit_hlc(struct msy_folder *folder, struct msy_folder_entry *entry,
                                 const struct msy_folder_record *record)
{
    entry->record = *record;
    msy_folder_read_versions(folder, entry);
    return entry->facts.versions_count > 0 ? entry->facts.versions[0].hlc : 0;
}

/* `entry` is NULL unless `synced_hlc` is needed. */
static void guard_count_queued(struct msy_folder *folder, struct msy_folder_entry *entry,
                               struct guard_count *count)
{
    struct msy_folder_record record;
    struct guard_member member;
    for (struct msy_row row = {.kind = MSY_ROW_REMOVED}; msy_folder_next(folder, &row);) {
        if (guard_read(folder, &row, &record) != GUARD_LOSS ||
            (folder->guard->peak.files > 0 && guard_get(&folder->rows, record.path, &member))) {
            continue;
        }
        const struct msy_disk_stamp *stamp = &record.copies[0].stamp;
        const uint64_t latest = ((uint64_t)stamp->ctime_ns / 1000000 + GUARD_PAUSE_MS) << 16;
        count->queued = guard_plus(count->queued, guard_size(stamp));
        if (stamp->size > count->largest.size) {
            count->largest = record.copies[0].content.root;
        }
        if (entry != NULL && latest > count->synced_hlc) {
            count->synced_hlc = guard_max(
                count->synced_hlc, guard_min(guard_commit_hlc(folder, entry, &record), latest));
        }
    }
    count->lost = guard_plus(count->lost, count->queued);
    count->gained = guard_plus(count->gained, folder->guard->fresh);
}

/* Files that the user has approved or restored still count as lost, so that deciding about a part
 * of a hold does not delete the rest. */
static void guard_count_members(struct msy_folder *folder, struct guard_count *count)
{
    struct msy_folder_guard *guard = folder->guard;
    struct msy_folder_record record;
    struct guard_member member;
    guard->waiting = 0;
    for (struct msy_row row = {.kind = MSY_ROW_GUARD};
         guard_next(folder, &row, &member, &record);) {
        struct msy_disk_stamp stamp;
        const bool waits = member.stamp.mode != 0;
        count->held += record.note == MESHSYNC_FOLDER_HELD;
        count->lost = guard->peak.files > 0 ? guard_plus(count->lost, member.lost) : count->lost;
        if ((waits || (record.note != MESHSYNC_FOLDER_HELD && record.choice != MSY_CHOICE_GET)) &&
            (guard->peak.files > 0 || member.lost.files == 0) &&
            msy_folder_stat(folder, member.path, &stamp) == 0) {
            count->gained = guard_plus(count->gained, guard_size(&stamp));
            guard->waiting += waits && !S_ISDIR(stamp.mode);
        } else if (record.copies_count == 0 && member.lost.files == 0) {
            msy_rows_delete(&folder->rows, row.kind, row.key); /* A temporary file has gone. */
        }
    }
}

static struct guard_sum guard_net(struct msy_folder_guard *guard, const struct guard_count *count)
{
    return guard_minus(guard_plus(guard_recent(guard).drop, count->lost), count->gained);
}

/* Applies the collection's guard, and sets count->peak. */
static bool guard_exceeds_policy(struct msy_folder *folder, struct guard_count *count)
{
    struct msy_folder_guard *guard = folder->guard;
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_collection_info info = {.size = sizeof info};
    void *space = folder->space->handle;
    const char *name = folder->collection;
    if (count->lost.files == 0 ||
        !msy_rows_check(&folder->rows, meshsync_collection_get_policy(space, name, &policy, NULL),
                        NULL) ||
        !msy_rows_check(&folder->rows, meshsync_collection_find(space, name, &info, NULL), NULL)) {
        return false;
    }
    const struct guard_sum now = {info.entries, folder->progress.totals.bytes};
    const struct guard_sum net = guard_net(guard, count);
    const uint64_t percent = policy.guard_percent > 0 ? policy.guard_percent : MSY_GUARD_PERCENT;
    count->is_default = policy.guard_keys == MSY_GUARD_KEYS && percent == MSY_GUARD_PERCENT;
    count->peak = guard->peak.files > 0 ? guard->peak : guard_plus(now, guard_recent(guard).drop);
    return policy.guard_keys > 0 && net.files > policy.guard_keys &&
           net.files * 100 > percent * count->peak.files &&
           (!count->is_default || net.bytes >= count->peak.bytes / 4);
}

/* Returns the limit in bytes, or UINT64_MAX. */
static uint64_t guard_limit(struct msy_folder *folder, const struct guard_count *count)
{
    folder->guard->doubts_peers = false;
    if (count->lost.bytes == 0 || (folder->no_guard && folder->guard_bytes == 0)) {
        return UINT64_MAX;
    }
    if (folder->guard_bytes != 0) {
        return folder->guard_bytes;
    }
    if (!folder->is_from_0_4 && guard_net(folder->guard, count).bytes > GUARD_BYTES_MIN &&
        !msy_stall_peers_retain(folder)) {
        msy_stall_find_keeper(folder, &count->largest);
    }
    folder->guard->doubts_peers = !folder->is_from_0_4 && !msy_stall_peers_retain(folder);
    return folder->is_from_0_4 || folder->guard->doubts_peers
               ? guard_min(guard_max(count->peak.bytes / GUARD_BYTES_SHARE, GUARD_BYTES_MIN),
                           GUARD_BYTES_MAX)
               : UINT64_MAX;
}

/* Returns the folder's recent growth since the queued files were synced. Otherwise a limit in bytes
 * would hold every job that saves a new file before it deletes the previous one. */
static uint64_t guard_replaced_bytes(struct msy_folder *folder, struct msy_folder_entry *entry,
                                     const struct guard_count *count)
{
    const uint64_t most = guard_min(guard_recent(folder->guard).rise_bytes, count->queued.bytes);
    uint64_t bytes = 0;
    for (struct msy_row row = {.kind = MSY_ROW_RECORD};
         bytes < most && msy_folder_next(folder, &row);) {
        struct msy_folder_record record;
        msy_folder_record_get(&folder->rows, row.key, &record);
        if (record.copies_count > 0 &&
            (uint64_t)record.copies[0].stamp.ctime_ns / 1000000 + GUARD_TICK_MS >
                count->synced_hlc >> 16 &&
            guard_commit_hlc(folder, entry, &record) > count->synced_hlc &&
            !msy_rows_get(&folder->rows, MSY_ROW_REMOVED, row.key, NULL)) {
            bytes += record.copies[0].content.root.size;
        }
    }
    return guard_min(bytes, most);
}

/* ---- New files ---- */

/* True during a hold, and before the decision about deletions that alone would cause one. */
static bool guard_blocks(struct msy_folder *folder)
{
    struct msy_folder_guard *guard = folder->guard;
    if (!guard->is_blocking && !folder->is_guard_known && guard->missing != folder->missing) {
        struct guard_count count = {.held = 0};
        guard_count_queued(folder, NULL, &count);
        guard->missing = folder->missing;
        guard->room = count.queued;
        guard->is_blocking = guard_exceeds_policy(folder, &count) ||
                             guard_net(guard, &count).bytes > guard_limit(folder, &count);
    }
    return guard->is_blocking;
}

bool msy_folder_guard_holds_ignore(struct msy_folder *folder)
{
    const bool holds = msy_folder_ok(folder) && folder->may_delete && guard_blocks(folder);
    if (holds) {
        guard_put(&folder->rows, (struct guard_member){MSY_FOLDER_IGNORE_FILE, .lost.files = 1});
    }
    return holds;
}

bool msy_folder_guard_skips(struct msy_folder *folder, const struct msy_row *row)
{
    struct msy_folder_record record;
    struct guard_member member;
    struct msy_disk_stamp stamp;
    if (!folder->guard->is_blocking || !folder->may_delete) {
        return false;
    }
    (void)msy_folder_queued(folder, row->key, row->value, &record);
    folder->guard->must_count |= guard_get(&folder->rows, record.path, &member);
    const bool has_copy = record.copies_count > 0;
    const bool skips = member.stamp.mode != 0 && record.note == 0 && !folder->is_erasing &&
                       msy_folder_stat(folder, record.path, &stamp) == 0 &&
                       stamp.inode == member.stamp.inode &&
                       stamp.ctime_ns == member.stamp.ctime_ns &&
                       has_copy == msy_folder_is_live(folder, record.path,
                                                      has_copy ? &record.copies[0].content : NULL);
    if (skips) {
        msy_rows_delete(&folder->rows, row->kind, row->key);
    }
    return skips;
}

bool msy_folder_guard_renames(struct msy_folder *folder, meshsync_bytes key,
                              const struct msy_folder_copy *file)
{
    struct msy_folder_record record;
    msy_folder_record_get(&folder->rows, key, &record);
    if (record.copies_count == 0 || record.copies[0].stamp.mtime_ns != file->stamp.mtime_ns ||
        !msy_folder_content_equal(&record.copies[0].content, &file->content)) {
        return false;
    }
    msy_rows_delete(&folder->rows, MSY_ROW_GUARD, guard_key(&folder->rows, record.path));
    msy_folder_enqueue(folder, MSY_ROW_REMOVED, &record, 0);
    folder->guard->must_count = true;
    return true;
}

void msy_folder_guard_admit(struct msy_folder_batch *batch, uint32_t flags)
{
    struct msy_folder *folder = batch->folder;
    struct msy_folder_guard *guard = folder->guard;
    const struct msy_folder_action *put = &batch->actions[batch->count - 1];
    struct guard_member member;
    if (!folder->may_delete || ((flags & MSY_QUEUED_APPROVED) != 0 && guard->peak.files == 0)) {
        return; /* The end of a hold has counted an approved file. */
    }
    if (guard_blocks(folder)) {
        /* A file that was deleted and written again is new too, but the edits of others go on. */
        const bool is_member = guard_get(&folder->rows, put->path, &member);
        if (is_member || !put->has_previous || (flags & MSY_QUEUED_MISSING) != 0 ||
            (guard->peak.files == 0 && put->copy.stamp.inode != put->previous.stamp.inode)) {
            member.stamp = put->copy.stamp;
            member.lost = put->has_previous ? guard_size(&put->previous.stamp) : member.lost;
            guard_put(&folder->rows, member);
            guard->must_count = true;
            batch->count--;
        }
    } else if (!put->has_previous) {
        /* The queues serve new files first, which must not raise the peak. */
        const struct guard_sum gained = guard_plus(guard->fresh, guard_size(&put->copy.stamp));
        const struct guard_sum surplus = guard_minus(gained, guard->room);
        guard->fresh = guard_minus(gained, surplus);
        guard_move(guard, (struct guard_sum){0, 0}, surplus, 0);
    }
}

void msy_folder_guard_regain(struct msy_folder *folder, const struct msy_folder_content *content)
{
    if (folder->guard->peak.files == 0 && content->kind != MSY_CONTENT_DIRECTORY) {
        guard_move(folder->guard, (struct guard_sum){0, 0},
                   (struct guard_sum){1, content->root.size}, 0);
    }
}

/* ---- Deciding ---- */

/* Queues the members again. The state comes first, so that this continues after a crash. */
static void guard_release(struct msy_folder *folder)
{
    struct msy_folder_guard *guard = folder->guard;
    struct msy_folder_record record;
    struct guard_member member;
    guard->peak = (struct guard_sum){0, 0};
    guard->is_blocking = false;
    guard->has_released = true;
    guard->waiting = 0;
    guard_store(folder);
    for (struct msy_row row = {.kind = MSY_ROW_GUARD};
         guard_next(folder, &row, &member, &record);) {
        struct msy_disk_stamp stamp;
        msy_rows_delete(&folder->rows, row.kind, row.key);
        if (record.note == MESHSYNC_FOLDER_HELD) {
            record.note = 0;
            msy_folder_record_put(&folder->rows, &record, &folder->progress.totals);
            msy_folder_enqueue(folder, MSY_ROW_REMOVED, &record,
                               MSY_QUEUED_MISSING | MSY_QUEUED_APPROVED);
        } else if (member.stamp.mode != 0 && msy_folder_stat(folder, member.path, &stamp) == 0) {
            const bool is_closed = stamp.ctime_ns == member.stamp.ctime_ns;
            msy_folder_enqueue(folder, MSY_ROW_CHANGED, &record,
                               MSY_QUEUED_APPROVED | (is_closed ? MSY_QUEUED_CLOSED : 0u));
        }
    }
}

static void guard_apply(struct msy_folder *folder, bool holds)
{
    struct msy_folder_record record;
    for (struct msy_row row = {.kind = MSY_ROW_REMOVED}; msy_folder_next(folder, &row);) {
        const enum guard_deletion deletion = guard_read(folder, &row, &record);
        if (deletion == GUARD_LOSS && holds) {
            record.note = MESHSYNC_FOLDER_HELD;
            record.subject = record.copies[0].content.root;
            msy_folder_record_put(&folder->rows, &record, &folder->progress.totals);
            guard_put(&folder->rows, (struct guard_member){
                                         record.path, .lost = guard_size(&record.copies[0].stamp)});
        } else if (deletion != GUARD_DECIDED) {
            msy_folder_add_flags(folder, &row, MSY_QUEUED_APPROVED);
        }
    }
}

/* A slow `rm -r` is decided as a whole. */
static bool guard_pauses(struct msy_folder_guard *guard, struct guard_sum queued, bool has_limit)
{
    if ((queued.files <= MSY_FOLDER_FEW_DELETIONS &&
         (!has_limit || queued.bytes < GUARD_PAUSE_BYTES)) ||
        queued.files <= guard->paused_files || guard->pauses++ == GUARD_PAUSES_MAX) {
        return false;
    }
    guard->paused_files = queued.files;
    guard->pause_ms = msy_clock_mono_ms() + GUARD_PAUSE_MS;
    return true;
}

/* Returns false if the queued deletions are still undecided. */
static bool guard_judge(struct msy_folder *folder, struct msy_folder_entry *entry, bool may_pause)
{
    struct msy_folder_guard *guard = folder->guard;
    const bool was_holding = guard->peak.files > 0;
    struct guard_count count = {.held = 0};
    guard_count_members(folder, &count);
    if (was_holding && count.held == 0) { /* The user has decided, so the count starts again. */
        memset(guard->minutes, 0, sizeof guard->minutes);
        guard_release(folder);
        return false;
    }
    guard_count_queued(folder, entry, &count);
    const bool exceeds = guard_exceeds_policy(folder, &count);
    const uint64_t limit = guard_limit(folder, &count), net = guard_net(guard, &count).bytes;
    if (may_pause && !was_holding && guard_pauses(guard, count.queued, limit != UINT64_MAX)) {
        return false;
    }
    const uint64_t replaced = (exceeds || net > limit) && !was_holding
                                  ? guard_min(guard_replaced_bytes(folder, entry, &count), net)
                                  : 0;
    /* Writing a generation before deleting the previous one loses almost exactly half the peak. */
    const bool is_rebuild = count.is_default && net - replaced < net / GUARD_REBUILD_SHARE;
    /* Packing many files into a few, as `git gc` does, may free up to half of the bytes. */
    const bool is_packing =
        count.is_default && net < count.peak.bytes / 2 && replaced + count.gained.bytes > 0;
    const bool holds = (exceeds && !is_rebuild && !is_packing) || net - replaced > limit;
    if (holds && !was_holding) {
        guard->peak = count.peak;
        guard->answer_ms =
            guard->doubts_peers && !exceeds ? msy_clock_mono_ms() + GUARD_ANSWER_MS : 0;
        guard->is_blocking = true;
        guard_store(folder);
    } else if (!holds && count.lost.files + count.gained.files > 0) {
        guard_move(guard, count.lost, count.gained, replaced);
        guard_store(folder);
    }
    guard_apply(folder, holds);
    if (!holds && guard->is_blocking) {
        guard_release(folder);
    }
    guard->fresh = guard->room = (struct guard_sum){0, 0};
    guard->pause_ms = guard->pauses = guard->paused_files = 0;
    guard->missing = UINT64_MAX;
    guard->must_count = false;
    return true;
}

bool msy_folder_guard_decide(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_guard *guard = folder->guard;
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool may_wait = !folder->is_erasing && !folder->is_hurried && !folder->awaits_guard;
    if (!msy_folder_ok(folder) || !folder->may_delete ||
        (folder->is_guard_known &&
         (!guard->must_count || (may_wait && now_ms < guard->count_ms)))) {
        return true;
    }
    guard->has_released = false;
    if (!may_wait || now_ms >= guard->pause_ms) {
        folder->is_guard_known = guard_judge(folder, entry, may_wait && !folder->no_guard);
        guard->count_ms = now_ms + GUARD_REST * (msy_clock_mono_ms() - now_ms);
    }
    if (!folder->is_guard_known) {
        msy_folder_due(&folder->later_ms, guard->pause_ms);
    }
    /* Released files are committed before the deletions, so the batch starts again. */
    return folder->is_guard_known && !guard->has_released;
}

/* ---- At rest ---- */

static void guard_count_unsent(struct msy_folder *folder)
{
    folder->unsent_deletions = 0;
    for (enum msy_row_kind queue = MSY_ROW_REMOVED; queue <= MSY_ROW_LATER; queue++) {
        for (struct msy_row row = {.kind = queue}; msy_folder_next(folder, &row);) {
            folder->unsent_deletions += (row.value.data[0] & MSY_QUEUED_MISSING) != 0;
        }
    }
}

bool msy_folder_guard_review(struct msy_folder *folder)
{
    struct msy_folder_guard *guard = folder->guard;
    if (!msy_folder_ok(folder)) {
        return false;
    }
    if (guard->has_released) {
        guard->has_released = false;
        return true;
    }
    guard_count_unsent(folder);
    if (folder->may_delete && msy_clock_mono_ms() >= folder->stall.peers_ms) {
        msy_stall_note_peers(folder);
    }
    guard->must_count |=
        guard->peak.files > 0 && guard->doubts_peers && msy_stall_peers_retain(folder);
    if (guard->must_count && folder->may_delete && folder->is_guard_known) {
        msy_folder_due(&folder->later_ms, guard->count_ms);
    }
    folder->awaits_guard &= !folder->is_guard_known && folder->may_delete;
    if (guard->must_store) {
        guard_store(folder);
    }
    return false;
}

uint64_t msy_folder_guard_escaped(const struct msy_folder *folder)
{
    return folder->guard != NULL && folder->guard->peak.files > 0 &&
                   guard_recent(folder->guard).drop.files > 0
               ? guard_min((folder->guard->minute + 1) * 60000, msy_clock_unix_ms())
               : 0;
}

bool msy_folder_guard_awaits_answer(const struct msy_folder *folder)
{
    return folder->guard != NULL && folder->guard->doubts_peers &&
           msy_clock_mono_ms() < folder->guard->answer_ms;
}

void msy_folder_guard_explain(struct msy_folder *folder)
{
    const struct msy_folder_guard *guard = folder->guard;
    if (guard != NULL && folder->may_delete) {
        (void)msy_fail(&folder->reason, MESHSYNC_OK, "deletions%s are held%s: approve or restore%s",
                       guard->waiting > 0 ? " and new files" : "",
                       guard->doubts_peers ? ", and a peer may run a release before 0.5" : "",
                       msy_folder_guard_escaped(folder) != 0
                           ? " the deleted files; restore a directory by name to include those "
                             "deleted shortly before the hold"
                           : " the deleted files");
    }
}
