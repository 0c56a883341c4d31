/* SPDX-License-Identifier: Apache-2.0 */
/* A deletion may span several transactions. It ends at a new file or a pause. */
#include "folder/generations.h"

enum {
    GENERATIONS_PAUSE_MS = 10000,
    GENERATIONS_LARGE_PAUSE_MS = 90000, /* The guard collects a large deletion for a minute. */
    GENERATIONS_HELD_PAUSE_MS = 600000  /* It adds up the deletions of this time. */
};

#define GENERATIONS_LIFE "l"   /* The key follows. */
#define GENERATIONS_MOMENT "m" /* The be64 time follows. */

struct generations_life {
    uint64_t born_ms, deleted_ms;
};

struct generations_moment {
    uint64_t ms, added, deleted;
    uint64_t oldest_ms;   /* The earliest birth among the deleted files. */
    uint64_t replacing;   /* New files that came with the deletion. */
    uint64_t youngest_ms; /* The latest known birth among the deleted files. */
};

/* Reads a row into `value` if it exists, and returns the row's key. */
static meshsync_bytes generations_get(struct msy_rows *rows, const char *kind, meshsync_bytes name,
                                      void *value, size_t size)
{
    uint8_t *key = msy_rows_take(rows, 1 + name.len);
    meshsync_bytes found;
    if (key == NULL) {
        return name;
    }
    key[0] = (uint8_t)kind[0];
    memcpy(key + 1, name.data, name.len);
    if (msy_rows_get(rows, MSY_ROW_PUT, msy_bytes(key, 1 + name.len), &found)) {
        memcpy(value, found.data, size);
    }
    return msy_bytes(key, 1 + name.len);
}

/* Adds to the counts of a moment, and returns them. */
static struct generations_moment generations_add(struct msy_rows *rows,
                                                 struct generations_moment more)
{
    struct generations_moment sum = {more.ms, .oldest_ms = UINT64_MAX};
    uint8_t time[8];
    msy_put_be64(time, more.ms);
    const meshsync_bytes key =
        generations_get(rows, GENERATIONS_MOMENT, msy_bytes(time, sizeof time), &sum, sizeof sum);
    sum.added += more.added;
    sum.deleted += more.deleted;
    sum.replacing += more.replacing;
    sum.youngest_ms = more.youngest_ms > sum.youngest_ms ? more.youngest_ms : sum.youngest_ms;
    msy_folder_due(&sum.oldest_ms, more.deleted > 0 ? more.oldest_ms : UINT64_MAX);
    msy_rows_put(rows, MSY_ROW_PUT, key, msy_bytes(&sum, sizeof sum));
    return sum;
}

void msy_generations_note(struct msy_folder *folder, meshsync_bytes key, uint64_t ms, bool deletes)
{
    struct msy_rows *rows = &folder->rows;
    struct generations_life life = {0, 0};
    key = generations_get(rows, GENERATIONS_LIFE, key, &life, sizeof life);
    if (deletes || life.born_ms == 0 || life.deleted_ms != 0) {
        /* A key of unknown age, such as a directory, shows no rotation. */
        (void)generations_add(rows,
                              (struct generations_moment){ms, !deletes, deletes,
                                                          life.born_ms != 0 ? life.born_ms : ms, 0,
                                                          deletes ? life.born_ms : 0});
        life = (struct generations_life){deletes ? life.born_ms : ms, deletes ? ms : 0};
        msy_rows_put(rows, MSY_ROW_PUT, key, msy_bytes(&life, sizeof life));
    }
}

void msy_generations_note_compacted(struct msy_folder *folder, meshsync_bytes key,
                                    const struct msy_folder_copy *copy, uint64_t slot)
{
    struct msy_rows *rows = &folder->rows;
    struct generations_life life = {0, 0};
    key = generations_get(rows, GENERATIONS_LIFE, key, &life, sizeof life);
    if (life.born_ms != 0) {
        return;
    }
    life.deleted_ms = life.deleted_ms != 0 ? life.deleted_ms : slot >> MSY_FOLDER_SLOT_SHIFT;
    life.born_ms = life.deleted_ms;
    if (!S_ISDIR(copy->stamp.mode)) {
        life.born_ms = (uint64_t)copy->stamp.mtime_ns / 1000000;
        (void)generations_add(rows, (struct generations_moment){life.born_ms, .added = 1});
    }
    (void)generations_add(
        rows, (struct generations_moment){life.deleted_ms, 0, 1, life.born_ms, 0,
                                          S_ISDIR(copy->stamp.mode) ? 0 : life.born_ms});
    msy_rows_put(rows, MSY_ROW_PUT, key, msy_bytes(&life, sizeof life));
}

static uint64_t generations_pause_ms(uint64_t deleted)
{
    return deleted > MSY_FOLDER_FEW_DELETIONS ? GENERATIONS_LARGE_PAUSE_MS : GENERATIONS_PAUSE_MS;
}

/* Returns the time at which the last deletion began, and counts the replacing files. */
static uint64_t generations_survey(struct msy_folder *folder, bool is_held)
{
    struct generations_moment at, last = {.ms = 0};
    uint64_t began_ms = 0, added_ms = 0, added = 0, newest = 0;
    uint64_t outlived_ms = 0; /* The last deletion before the newest files. */
    for (struct msy_row row = {.kind = MSY_ROW_PUT, .prefix = msy_key_name(GENERATIONS_MOMENT)};
         msy_folder_next(folder, &row);) {
        memcpy(&at, row.value.data, sizeof at);
        if (at.added > 0) {
            added = at.added + (at.ms - added_ms <= GENERATIONS_PAUSE_MS ? added : 0);
            added_ms = at.ms;
            newest = at.added;
            outlived_ms = last.ms;
        }
        if (at.deleted == 0) {
            if (at.ms - last.ms <= generations_pause_ms(last.deleted)) {
                (void)generations_add(&folder->rows,
                                      (struct generations_moment){last.ms, .replacing = at.added});
            }
            continue;
        }
        /* A rotation deletes only older files, which have outlived a generation themselves: without
         * that, it looks like the start of a deletion of young files. It is closer to the new ones
         * than to this deletion or, if a round has postponed it, about as large as they are. */
        const uint64_t pause_ms = at.ms - last.ms;
        const bool was_rotation =
            last.oldest_ms <= outlived_ms && added_ms > last.youngest_ms &&
            (last.ms - added_ms < pause_ms ||
             (last.replacing <= last.deleted && last.deleted <= 2 * last.replacing));
        if (added_ms > last.ms || was_rotation ||
            pause_ms > (is_held ? GENERATIONS_HELD_PAUSE_MS : generations_pause_ms(last.deleted))) {
            began_ms = at.ms;
        }
        if (added_ms > at.oldest_ms && at.ms - added_ms <= generations_pause_ms(at.deleted)) {
            at = generations_add(&folder->rows,
                                 (struct generations_moment){at.ms, .replacing = added});
        }
        /* Once the newest files are deleted themselves, they replace nothing. */
        if (at.oldest_ms == added_ms && at.added == 0 && at.deleted >= newest) {
            added_ms = 0;
        }
        last = at;
        added = 0;
    }
    return began_ms;
}

void msy_generations_drop_earlier(struct msy_folder *folder, uint64_t held_ms, bool has_files)
{
    struct msy_rows *rows = &folder->rows;
    if (held_ms != 0) {
        (void)generations_add(rows, (struct generations_moment){held_ms, .deleted = 1});
    }
    const uint64_t began_ms = generations_survey(folder, held_ms != 0);
    for (struct msy_row row = {.kind = MSY_ROW_RESTORE}; msy_folder_next(folder, &row);) {
        struct generations_life life = {0, 0};
        (void)generations_get(rows, GENERATIONS_LIFE, row.key, &life, sizeof life);
        if (life.deleted_ms == 0 || life.deleted_ms >= began_ms) {
            continue;
        }
        const struct generations_moment at =
            generations_add(rows, (struct generations_moment){.ms = life.deleted_ms});
        if (held_ms != 0 || !has_files || 2 * at.replacing >= at.deleted) {
            msy_rows_delete(rows, row.kind, row.key);
        }
    }
}
