/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads markers (docs/internals/cold-tier.md). A marker counts until it expires, unless
 * it names a lock file on this system, which tells at once whether its node runs. */
#include "cold/presence.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/callback_wrappers.h"
#include "cold/tier.h"
#include "fs/fs.h"

#define PRESENCE_FILE "cold.lock"
enum {
    PRESENCE_RENEW_S = 5 * 60,
    PRESENCE_VALID_S = 20 * 60, /* Leaves 15 minutes for outages and wrong clocks. */
    PRESENCE_RETRY_S = 15,
    PRESENCE_CHECKED_MS = 10000,
    PRESENCE_RESTART_MS = 60000, /* Refused deletions must not slip through a restart of the hub. */
    PRESENCE_MARKERS_MAX = 1 << 20, /* Those of ten years in which no deletion was allowed. */
    PRESENCE_PREFIX_BYTES = sizeof "keys/" - 1 + 16,
    PRESENCE_DIGITS = 16 + 8 + 12
};

/* The parts of a marker's name. */
struct presence_marker {
    uint64_t copy, place, unix_s;
};
/* The markers of one space. */
struct presence_list {
    struct msy_cold *cold;
    uint8_t key[MSY_AEAD_KEY_BYTES];
    char prefix[PRESENCE_PREFIX_BYTES + 1];
    struct msy_buf markers;
};
/* A marker's body, which is encrypted and decrypted in place. */
struct presence_body {
    uint8_t nonce[MSY_AEAD_NONCE_BYTES];
    struct msy_cold_where where;
    uint8_t tag[MSY_AEAD_TAG_BYTES];
};

/* ---- This node ---- */

static uint64_t presence_hash(const void *data, size_t len, uint8_t hash[MSY_AEAD_KEY_BYTES])
{
    static const uint8_t no_key[MSY_AEAD_KEY_BYTES];
    msy_derive_key(hash, no_key, "meshsync cold presence", msy_bytes(data, len));
    return msy_get_be64(hash);
}

/* Containers share the id of the boot, but not their mounts. */
static void presence_find_system(struct msy_cold_where *where)
{
    struct {
        uint8_t boot[40];
        uint64_t mounts, device, root;
    } facts = {.mounts = 0};
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    struct stat mounts;
    struct stat root;
    size_t len = 0;
    const int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && msy_fs_read(fd, facts.boot, sizeof facts.boot, &len) == 0 && len > 0 &&
        stat("/proc/self/ns/mnt", &mounts) == 0 && stat("/", &root) == 0) {
        facts.mounts = mounts.st_ino;
        facts.device = root.st_dev;
        facts.root = root.st_ino;
        (void)presence_hash(&facts, sizeof facts, hash);
        memcpy(where->system, hash, sizeof where->system);
    }
    msy_fs_close(fd);
}

/* The file is empty, so that a full disk can hold it. */
static uint64_t presence_copy_of(const struct stat *file)
{
    const uint64_t facts[] = {file->st_ino, (uint64_t)file->st_mtim.tv_sec,
                              (uint64_t)file->st_mtim.tv_nsec};
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    return presence_hash(facts, sizeof facts, hash);
}

meshsync_status msy_cold_presence_open(struct msy_cold_presence *presence, const char *folder,
                                       meshsync_error *error)
{
    struct msy_cold_where *where = &presence->where;
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    struct stat file;
    const bool fits =
        snprintf(where->path, sizeof where->path, "%s/" PRESENCE_FILE, folder) < PATH_MAX;
    presence->lock_fd =
        fits ? open(where->path, O_RDWR | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0600) : -1;
    if (presence->lock_fd < 0 || fstat(presence->lock_fd, &file) != 0) {
        return msy_fs_fail(where->path, fits ? errno : ENAMETOOLONG, "cannot set up the cold tier",
                           error);
    }
    if (flock(presence->lock_fd, LOCK_EX | LOCK_NB) == 0) { /* Otherwise only expiry counts. */
        presence_find_system(where);
    }
    presence->copy = presence_copy_of(&file);
    presence->place = (uint32_t)presence_hash(where, sizeof *where, hash);
    return MESHSYNC_OK;
}

void msy_cold_presence_close(struct msy_cold_presence *presence)
{
    if (presence->lock_fd >= 0) {
        (void)flock(presence->lock_fd, LOCK_UN); /* A forked child may have the descriptor. */
        msy_fs_close(presence->lock_fd);
    }
}

/* ---- Markers ---- */

static void presence_name(const struct presence_list *list, const struct presence_marker *marker,
                          char name[MSY_COLD_NAME_BYTES])
{
    (void)snprintf(name, MSY_COLD_NAME_BYTES, "%s%016" PRIx64 "%08" PRIx32 "%012" PRIx64,
                   list->prefix, marker->copy, (uint32_t)marker->place, marker->unix_s);
}

static uint64_t presence_number(const char *digits, size_t count)
{
    char text[17] = "";
    return strtoull(memcpy(text, digits, count), NULL, 16);
}

static meshsync_status presence_listed(void *user, const char *name, uint64_t bytes)
{
    struct presence_list *list = user;
    char own[MSY_COLD_NAME_BYTES];
    (void)bytes;
    if (strlen(name) != PRESENCE_PREFIX_BYTES + PRESENCE_DIGITS) {
        return MESHSYNC_OK;
    }
    const char *at = name + PRESENCE_PREFIX_BYTES;
    const struct presence_marker marker = {presence_number(at, 16), presence_number(at + 16, 8),
                                           presence_number(at + 24, 12)};
    presence_name(list, &marker, own);
    return strcmp(name, own) == 0 ? msy_buf_append(&list->markers, &marker, sizeof marker)
                                  : MESHSYNC_OK;
}

/* Finish list->markers in any case. */
static meshsync_status presence_list(struct presence_list *list, struct msy_cold *cold,
                                     const uint8_t *name_key, meshsync_error *error)
{
    list->cold = cold;
    msy_derive_key(list->key, name_key, "meshsync cold marker name", msy_bytes(NULL, 0));
    (void)snprintf(list->prefix, sizeof list->prefix, "keys/%016" PRIx64, msy_get_be64(list->key));
    msy_derive_key(list->key, name_key, "meshsync cold marker", msy_bytes(NULL, 0));
    msy_buf_init(&list->markers, cold->alloc,
                 PRESENCE_MARKERS_MAX * sizeof(struct presence_marker));
    return msy_cold_list_names(cold, list->prefix, presence_listed, list, error);
}

/* Returns NULL after the last. */
static const struct presence_marker *presence_at(const struct presence_list *list, size_t index)
{
    const struct presence_marker *markers = (const void *)list->markers.data;
    return index < list->markers.len / sizeof *markers ? &markers[index] : NULL;
}

static meshsync_status presence_remove_expired(const struct presence_list *list, uint64_t now_s,
                                               meshsync_error *error)
{
    const struct presence_marker *marker = NULL;
    char name[MSY_COLD_NAME_BYTES];
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; status == MESHSYNC_OK && (marker = presence_at(list, i)) != NULL; i++) {
        presence_name(list, marker, name);
        status = marker->unix_s + PRESENCE_VALID_S <= now_s
                     ? msy_cold_remove(list->cold, name, error)
                     : status;
    }
    return status;
}

meshsync_status msy_cold_remove_markers(struct msy_cold *cold, const uint8_t *name_key,
                                        meshsync_error *error)
{
    struct presence_list list;
    meshsync_status status = presence_list(&list, cold, name_key, error);
    status = status == MESHSYNC_OK ? presence_remove_expired(&list, UINT64_MAX, error) : status;
    msy_buf_fini(&list.markers);
    return status;
}

static meshsync_status presence_put(const struct presence_list *list, uint64_t now_s,
                                    meshsync_error *error)
{
    const struct msy_cold_presence *self = &list->cold->presence;
    const meshsync_bytes plain =
        msy_bytes(&self->where, sizeof self->where.system + strlen(self->where.path) + 1);
    uint8_t *body = msy_new(list->cold->alloc, sizeof(struct presence_body));
    char name[MSY_COLD_NAME_BYTES];
    if (body == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    presence_name(list, &(struct presence_marker){self->copy, self->place, now_s}, name);
    msy_aead_seal(body, plain, msy_key_name(name), list->key);
    const meshsync_status status = msy_call_cold_put(
        &list->cold->tier, name, msy_bytes(body, plain.len + MSY_AEAD_EXTRA_BYTES), error);
    msy_free(list->cold->alloc, body, sizeof(struct presence_body));
    return status;
}

/* Each renewal has a new name, because a bucket may keep all versions of an overwritten object. */
void msy_cold_announce(struct msy_cold_space *space)
{
    const struct msy_cold_presence *self = &space->cold->presence;
    const struct presence_marker *marker = NULL;
    const uint64_t now_s = msy_clock_unix_ms() / 1000;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct presence_list list;
    uint64_t due_s = 0;
    (void)presence_list(&list, space->cold, space->keys->names, &error); /* It only saves a put. */
    for (size_t i = 0; (marker = presence_at(&list, i)) != NULL; i++) {
        if (marker->copy == self->copy && marker->place == self->place && marker->unix_s <= now_s) {
            due_s = msy_cold_max(due_s, marker->unix_s + PRESENCE_RENEW_S);
        }
    }
    if (due_s <= now_s && presence_put(&list, now_s, &error) == MESHSYNC_OK) {
        due_s = now_s + PRESENCE_RENEW_S;
        (void)presence_remove_expired(&list, now_s, &error);
    }
    msy_buf_fini(&list.markers);
    msy_cold_lock(space->cold);
    space->announce_at_ms =
        msy_clock_mono_ms() + 1000 * (due_s > now_s ? due_s - now_s : PRESENCE_RETRY_S);
    msy_cold_unlock(space->cold);
}

/* ---- Other copies ---- */

enum presence_state { PRESENCE_UNKNOWN, PRESENCE_RUNNING, PRESENCE_STOPPED };

static enum presence_state presence_try_lock(const char *path, uint64_t copy)
{
    struct stat file;
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    enum presence_state state = fd < 0 && errno == ENOENT ? PRESENCE_STOPPED : PRESENCE_UNKNOWN;
    if (fd >= 0 && fstat(fd, &file) == 0) {
        state = presence_copy_of(&file) != copy || flock(fd, LOCK_SH | LOCK_NB) == 0
                    ? PRESENCE_STOPPED
                    : PRESENCE_RUNNING;
        (void)flock(fd, LOCK_UN);
    }
    msy_fs_close(fd);
    return state;
}

static enum presence_state presence_inspect(const struct presence_list *list,
                                            const struct presence_marker *marker)
{
    static const uint8_t no_system[sizeof list->cold->presence.where.system];
    const uint8_t *system = list->cold->presence.where.system;
    struct presence_body *body = msy_new(list->cold->alloc, sizeof *body);
    enum presence_state state = PRESENCE_UNKNOWN;
    char name[MSY_COLD_NAME_BYTES];
    size_t len = sizeof *body;
    presence_name(list, marker, name);
    if (body != NULL && memcmp(system, no_system, sizeof no_system) != 0 &&
        msy_call_cold_get(&list->cold->tier, name, 0, body, &len, &(meshsync_error){0}) ==
            MESHSYNC_OK &&
        len <= sizeof *body && len > MSY_AEAD_EXTRA_BYTES + sizeof no_system &&
        msy_aead_open((uint8_t *)&body->where, msy_bytes(body, len), msy_key_name(name),
                      list->key) &&
        memcmp(system, body->where.system, sizeof no_system) == 0 &&
        body->where.path[len - MSY_AEAD_EXTRA_BYTES - sizeof no_system - 1] == '\0') {
        state = presence_try_lock(body->where.path, marker->copy);
    }
    msy_free(list->cold->alloc, body, sizeof *body);
    return state;
}

/* Returns the seconds for which a marker still counts if its node stops now. */
static uint64_t presence_remaining_s(const struct presence_list *list,
                                     const struct presence_marker *marker)
{
    struct msy_cold_presence *self = &list->cold->presence;
    const uint64_t now_s = msy_clock_unix_ms() / 1000;
    const uint64_t now_ms = msy_clock_mono_ms();
    if (marker->copy == self->copy || marker->unix_s + PRESENCE_VALID_S <= now_s) {
        return 0;
    }
    const enum presence_state state = presence_inspect(list, marker);
    if (state == PRESENCE_UNKNOWN) {
        return marker->unix_s + PRESENCE_VALID_S - now_s;
    }
    msy_cold_lock(list->cold);
    if (state == PRESENCE_RUNNING) {
        self->rival = marker->copy;
        self->rival_ms = now_ms;
    }
    const uint64_t until_ms =
        self->rival == marker->copy ? self->rival_ms + PRESENCE_RESTART_MS : 0;
    msy_cold_unlock(list->cold);
    return (msy_cold_max(until_ms, now_ms) - now_ms) / 1000;
}

meshsync_status msy_cold_check_alone(struct msy_cold *cold, const uint8_t *name_key,
                                     uint64_t *until_ms, meshsync_error *error)
{
    const struct presence_marker *marker = NULL;
    const uint64_t now_ms = msy_clock_mono_ms();
    struct presence_list list;
    uint64_t wait_s = 0;
    if (now_ms < *until_ms) {
        return MESHSYNC_OK;
    }
    meshsync_status status = presence_list(&list, cold, name_key, error);
    for (size_t i = 0; status == MESHSYNC_OK && (marker = presence_at(&list, i)) != NULL; i++) {
        wait_s = msy_cold_max(wait_s, presence_remaining_s(&list, marker));
    }
    msy_buf_fini(&list.markers);
    if (wait_s > 0) {
        status = msy_fail(error, MESHSYNC_E_BUSY,
                          "another copy of this node may be running, and needs the objects: stop "
                          "one of the two permanently, and deletions resume within %" PRIu64 " min",
                          (wait_s + 59) / 60);
    }
    *until_ms = status == MESHSYNC_OK ? now_ms + PRESENCE_CHECKED_MS : 0;
    return status;
}
