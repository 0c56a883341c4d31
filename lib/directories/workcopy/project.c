/* SPDX-License-Identifier: Apache-2.0 */
/* Searches a project for pins and records, to recognize paths that have moved or are nested. */
#include "workcopy/project.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "files/ignore.h"
#include "folder/names.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "node/git_ignore.h"
#include "workcopy/pin.h"

/* A project may hold a huge directory without a pin, and no search is worth minutes. */
enum { PROJECT_DEPTH_MAX = 16, PROJECT_ENTRIES_MAX = 500000 };
enum { PROJECT_PINS_BYTES_MAX = 16 * PATH_MAX }; /* One pin is enough for an answer. */

struct project_walk {
    msy_wc_visit_fn visit;
    void *user;
    bool wants_records; /* The search is for records, and not for pins. */
    uint32_t depth, entries;
    char path[PATH_MAX], pin[PATH_MAX];
};

struct project_search {
    const struct msy_wc_place *own;
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    char collection[MSY_WC_COLLECTION_BYTES];
    uint64_t inode;       /* Of the moved path. */
    uint32_t rank, count; /* Of its likeliest records. */
    uint32_t state_crc;
    char found[PATH_MAX];
    struct msy_wc_place place;
    struct msy_wc_record record, own_record;
    struct msy_wc_pin pin;
};

/* Returns the type of the entry whose name consists of the three parts, or 0 if there is none. */
static mode_t project_type(int dir_fd, const char *prefix, const char *name, const char *suffix)
{
    char path[2 * NAME_MAX];
    struct stat found;
    return snprintf(path, sizeof path, "%s%s%s", prefix, name, suffix) < (int)sizeof path &&
                   fstatat(dir_fd, path, &found, AT_SYMLINK_NOFOLLOW) == 0
               ? found.st_mode & S_IFMT
               : 0;
}

static bool project_has_record(int dir_fd, const char *name)
{
    return project_type(dir_fd, MSY_WC_WORK_NAME "/", name, "/record") != 0;
}

static void project_report(struct project_walk *walk, const char *name, const char *suffix)
{
    if (snprintf(walk->pin, PATH_MAX, "%s/%s%s", walk->path, name, suffix) < PATH_MAX) {
        walk->visit(walk->user, walk->pin);
    }
}

static int project_visit_record(void *walk, int dir_fd, const char *name)
{
    (void)dir_fd;
    project_report(walk, name, MSY_WC_PIN_SUFFIX);
    return 0;
}

/* Directories that cannot be read hold none of this user's paths. */
static int project_visit(void *user, int dir_fd, const char *name)
{
    struct project_walk *walk = user;
    const size_t len = strlen(walk->path);
    const char *dot = strrchr(name, '.');
    if (strcmp(name, MSY_WC_WORK_NAME) == 0) {
        (void)(walk->wants_records && msy_fs_each(dir_fd, name, project_visit_record, walk) == 0);
    } else if (!walk->wants_records && dot != NULL && strcmp(dot, MSY_WC_PIN_SUFFIX) == 0) {
        project_report(walk, name, "");
    } else if (walk->depth < PROJECT_DEPTH_MAX && len + NAME_MAX + 2 < PATH_MAX &&
               strcmp(name, ".git") != 0 && project_type(dir_fd, "", name, "") == S_IFDIR &&
               project_type(dir_fd, "", name, "/.git") == 0 &&
               project_type(dir_fd, "", name, MSY_WC_PIN_SUFFIX) == 0 &&
               !project_has_record(dir_fd, name)) {
        (void)snprintf(walk->path + len, PATH_MAX - len, "/%s", name);
        walk->depth++;
        (void)msy_fs_each(dir_fd, name, project_visit, walk);
        walk->depth--;
        walk->path[len] = '\0';
    }
    return ++walk->entries < PROJECT_ENTRIES_MAX ? 0 : E2BIG;
}

static void project_walk(struct msy_alloc *alloc, const char *directory, bool wants_records,
                         msy_wc_visit_fn visit, void *user)
{
    struct project_walk *walk = msy_new(alloc, sizeof *walk);
    char *below = NULL;
    if (walk == NULL) {
        return;
    }
    walk->visit = visit;
    walk->user = user;
    walk->wants_records = wants_records;
    (void)snprintf(walk->path, PATH_MAX, "%s", directory);
    const int git_fd = msy_git_find(walk->path, &below);
    msy_fs_close(git_fd);
    if (git_fd >= 0 && below != walk->path) {
        *below = '\0';
    } else {
        walk->depth = PROJECT_DEPTH_MAX;
    }
    (void)msy_fs_each(AT_FDCWD, walk->path, project_visit, walk);
    msy_free(alloc, walk, sizeof *walk);
}

void msy_wc_project_each(struct msy_alloc *alloc, const char *directory, msy_wc_visit_fn visit,
                         void *user)
{
    project_walk(alloc, directory, true, visit, user);
}

static bool project_read_pin(const struct msy_wc_place *place, struct msy_wc_pin *pin)
{
    const meshsync_status status = msy_wc_pin_read(place, pin, NULL);
    return status == MESHSYNC_OK || status == MESHSYNC_E_CONFLICT;
}

/* ---- Moved paths ---- */

/* True for an idle record of the same data, whose path and pin are both gone. */
static bool project_open_orphan(struct project_search *search, const char *pin)
{
    struct msy_wc_place *place = &search->place;
    return msy_wc_place_open(place, search->own->alloc, pin, NULL) == MESHSYNC_OK &&
           project_type(place->parent_fd, "", place->name, "") == 0 &&
           project_type(place->parent_fd, "", place->pin_name, "") == 0 &&
           msy_wc_record_open(&search->record, place, false, NULL) == MESHSYNC_OK &&
           search->record.exists && search->record.lock_fd >= 0 &&
           MSY_WC_SAME_DATA(&search->record.state, search);
}

static void project_close(struct project_search *search)
{
    msy_wc_record_close(&search->own_record);
    msy_wc_record_close(&search->record);
    msy_wc_place_close(&search->place);
}

/* Deleted copies leave records too. A push has noted the inode, and records with the same base and
 * selection count as one. */
static void project_count_orphan(void *user, const char *pin)
{
    struct project_search *search = user;
    if (project_open_orphan(search, pin)) {
        const struct msy_wc_state *state = &search->record.state;
        const uint32_t rank = msy_get_be64(state->link) == search->inode ? 2 : 1;
        const uint32_t crc = msy_crc32c(msy_crc32c(0, &state->base, sizeof state->base),
                                        state->only, strlen(state->only));
        if (rank > search->rank) {
            (void)snprintf(search->found, PATH_MAX, "%s", pin);
            search->rank = rank;
            search->state_crc = crc;
            search->count = 1;
        }
        search->count += rank == search->rank && crc != search->state_crc;
    }
    project_close(search);
}

static void project_adopt(struct project_search *search)
{
    const struct msy_wc_place *own = search->own;
    char from[NAME_MAX + sizeof MSY_WC_WORK_NAME "/"], to[sizeof from];
    if (project_open_orphan(search, search->found) &&
        msy_wc_record_open(&search->own_record, own, true, NULL) == MESHSYNC_OK &&
        !search->own_record.exists) {
        (void)snprintf(from, sizeof from, MSY_WC_WORK_NAME "/%s", search->place.name);
        (void)snprintf(to, sizeof to, MSY_WC_WORK_NAME "/%s", own->name);
        (void)(msy_fs_remove_tree(own->parent_fd, to) == 0 &&
               renameat(search->place.parent_fd, from, own->parent_fd, to) == 0);
    }
    project_close(search);
}

void msy_wc_follow_move(const struct msy_wc_place *place)
{
    struct stat path;
    if (project_has_record(place->parent_fd, place->name) ||
        fstatat(place->parent_fd, place->name, &path, 0) != 0) {
        return;
    }
    struct project_search *search = msy_new(place->alloc, sizeof *search);
    if (search != NULL && project_read_pin(place, &search->pin)) {
        search->own = place;
        search->inode = path.st_ino;
        MSY_WC_COPY_DATA(search, &search->pin);
        project_walk(place->alloc, place->parent, true, project_count_orphan, search);
        if (search->count > 0) {
            msy_git_hide_path(place->parent, place->name, false);
        }
        if (search->count == 1) {
            project_adopt(search);
        }
    }
    msy_free(place->alloc, search, sizeof *search);
}

static void project_match_pin(void *user, const char *pin)
{
    struct project_search *search = user;
    if (msy_wc_place_open(&search->place, search->own->alloc, pin, NULL) == MESHSYNC_OK &&
        project_read_pin(&search->place, &search->pin) && MSY_WC_SAME_DATA(&search->pin, search)) {
        (void)msy_wc_show(pin, search->found);
    }
    project_close(search);
}

meshsync_status msy_wc_refuse_moved(const struct msy_wc_place *place, const struct msy_wc_pin *data,
                                    meshsync_error *error)
{
    struct project_search *search = msy_new(place->alloc, sizeof *search);
    if (search == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    search->own = place;
    MSY_WC_COPY_DATA(search, data);
    project_walk(place->alloc, place->parent, false, project_match_pin, search);
    const meshsync_status status =
        search->found[0] == '\0'
            ? MESHSYNC_OK
            : msy_fail(error, MESHSYNC_E_STATE,
                       "the pin of '%s' is now '%.64s'; move the files there too, or if they are "
                       "other data, delete their record in .meshwork",
                       place->shown, search->found);
    msy_free(place->alloc, search, sizeof *search);
    return status;
}

/* ---- Nested paths ---- */

bool msy_wc_find_outer(const struct msy_wc_place *place, char shown[MSY_WC_SHOWN_BYTES])
{
    struct project_search *search = msy_new(place->alloc, sizeof *search);
    size_t len = search != NULL ? strlen(place->parent) : 0;
    bool is_part = false;
    for (; len > 1 && !is_part; len--) {
        if (place->path[len] != '/') {
            continue;
        }
        (void)snprintf(search->found, PATH_MAX, "%.*s", (int)len, place->path);
        if (msy_wc_place_open(&search->place, place->alloc, search->found, NULL) == MESHSYNC_OK &&
            project_read_pin(&search->place, &search->pin)) {
            struct msy_buf text, patterns;
            msy_buf_init(&text, place->alloc, MSY_IGNORE_BYTES_MAX);
            msy_buf_init(&patterns, place->alloc, MSY_IGNORE_SETS_BYTES_MAX);
            (void)snprintf(search->found + len, PATH_MAX - len, "/" MSY_FOLDER_IGNORE_FILE);
            (void)(msy_wc_read_file(AT_FDCWD, search->found, &text) == 0 &&
                   msy_ignore_parse(msy_buf_bytes(&text), &patterns) == MESHSYNC_OK);
            msy_buf_fini(&text);
            is_part =
                !msy_ignore_match(msy_buf_bytes(&patterns), msy_key_name(place->path + len + 1),
                                  project_type(place->parent_fd, "", place->name, "") == S_IFDIR);
            msy_buf_fini(&patterns);
            (void)msy_wc_show(search->place.name, shown);
        }
        project_close(search);
    }
    msy_free(place->alloc, search, sizeof *search);
    return is_part;
}

meshsync_status msy_wc_refuse_part(const struct msy_wc_place *place, const char *verb,
                                   meshsync_error *error)
{
    char outer[MSY_WC_SHOWN_BYTES];
    return project_type(place->parent_fd, "", place->pin_name, "") == 0 &&
                   msy_wc_find_outer(place, outer)
               ? msy_fail(error, MESHSYNC_E_INVALID,
                          "'%s' is a part of the pushed path '%s'; %s that path, and select files "
                          "with `only`",
                          place->shown, outer, verb)
               : MESHSYNC_OK;
}

meshsync_status msy_wc_refuse_parent(const struct msy_wc_place *place, meshsync_error *error)
{
    char shown[MSY_WC_SHOWN_BYTES] = "";
    struct msy_buf pins;
    msy_buf_init(&pins, place->alloc, PROJECT_PINS_BYTES_MAX);
    if (place->is_in_git && project_type(place->parent_fd, "", place->pin_name, "") == 0 &&
        project_type(place->parent_fd, "", place->name, "") == S_IFDIR &&
        project_type(place->parent_fd, "", place->name, "/.git") == 0) {
        (void)msy_wc_pin_find_all(place->path, &pins, NULL); /* The scan reports its failures. */
    }
    if (pins.len > 0) {
        (void)msy_wc_show((const char *)pins.data + strlen(place->path) + 1, shown);
    }
    msy_buf_fini(&pins);
    return shown[0] == '\0'
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "a pin for '%s' would hide the pin '%s' in it from Git; push the paths "
                          "inside, or first delete their pins",
                          place->shown, shown);
}
