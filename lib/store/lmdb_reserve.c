/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reserves room on disk for the data file. Other programs also fill the disk, and even removing
 * data needs room, because a tree writes each changed page to a new place. So room is reserved
 * after the last page, and only changes that remove data may use up all of it.
 */
#include <errno.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "store/disk.h"
#include "store/lmdb_store.h"

/* Room kept for removals. On a small disk or in a small store only a 16th of its size. */
enum { ROOM_KEPT_BYTES = 1 << 20, ROOM_KEPT_SHARE = 16 };
/* If a commit fails with less free room than this, the full disk was the reason. */
enum { ROOM_COMMIT_BYTES = 64 << 20 };

struct room {
    int fd;
    uint64_t free_bytes; /* Free bytes of the disk for all users. */
    uint64_t kept_bytes;
    uint64_t end; /* End of the data file's pages. */
};

static bool room_look(const struct msy_lmdb_store *store, struct room *room)
{
    MDB_envinfo info;
    struct statvfs disk;
    if (mdb_env_get_fd(store->env, &room->fd) != MDB_SUCCESS ||
        mdb_env_info(store->env, &info) != MDB_SUCCESS || fstatvfs(room->fd, &disk) != 0) {
        return false;
    }
    uint64_t disk_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    uint64_t share =
        (disk_bytes < store->bytes_max ? disk_bytes : store->bytes_max) / ROOM_KEPT_SHARE;
    room->free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    room->kept_bytes = share < ROOM_KEPT_BYTES ? share : ROOM_KEPT_BYTES;
    room->end = ((uint64_t)info.me_last_pgno + 1) * store->page_bytes;
    return share > 0; /* Some file systems do not report this. */
}

/* Reserves room up to an offset. False: the disk is too full. A partly successful reservation would
 * keep its part, so the free room is checked before. btrfs is not checked: it reserves all or
 * nothing, and finds recently freed room only when it must. */
static bool room_set_aside(struct msy_lmdb_store *store, const struct room *room, uint64_t to)
{
    uint64_t from = store->aside_end > room->end ? store->aside_end : room->end;
    if (to <= from) {
        return true;
    }
    bool asks = to - from <= room->free_bytes || msy_disk_copies(room->fd);
    int result = asks ? msy_disk_reserve(room->fd, from, to - from) : ENOSPC;
    if (msy_disk_is_full(result)) {
        return false;
    }
    store->aside_end = to; /* Also if the file system cannot reserve room. */
    return true;
}

uint64_t msy_lmdb_disk_room(struct msy_lmdb_store *store, uint64_t used, uint64_t need,
                            bool removes)
{
    struct room room;
    if (!room_look(store, &room)) {
        return UINT64_MAX;
    }
    /* Reserve more than needed, so that not every commit must do this. */
    if (!room_set_aside(store, &room, used + need + 2 * room.kept_bytes)) {
        (void)room_set_aside(store, &room, used + need + room.kept_bytes); /* Checked below. */
    }
    uint64_t end = store->aside_end > room.end ? store->aside_end : room.end;
    uint64_t kept = removes ? 0 : room.kept_bytes;
    return end > used + kept ? end - used - kept : 0;
}

uint64_t msy_lmdb_disk_left(const struct msy_lmdb_store *store, uint64_t used, bool removes)
{
    struct room room;
    if (!room_look(store, &room)) {
        return UINT64_MAX;
    }
    uint64_t end = store->aside_end > room.end ? store->aside_end : room.end;
    uint64_t left = room.free_bytes + end;
    uint64_t kept = removes ? room.kept_bytes / 2 : room.kept_bytes;
    return left > used + kept ? left - used - kept : 0;
}

int msy_lmdb_disk_why(struct msy_lmdb_store *store, int result)
{
    struct room room;
    store->aside_end = 0; /* The remaining room is reserved again later. */
    return result == EIO && room_look(store, &room) && room.free_bytes < ROOM_COMMIT_BYTES ? ENOSPC
                                                                                           : result;
}
