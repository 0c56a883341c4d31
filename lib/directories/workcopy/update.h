/* SPDX-License-Identifier: Apache-2.0 */
/* The change of a working copy to one version: it is planned, checked, staged and installed. In its
 * listings, a single file has the path "", so that it can replace a directory like any other. */
#ifndef MSY_WORKCOPY_UPDATE_H
#define MSY_WORKCOPY_UPDATE_H

#include "files/user_cache.h"
#include "workcopy/manifest.h"
#include "workcopy/merge.h"
#include "workcopy/report.h"
#include "workcopy/scan.h"

#define MSY_WC_NONE UINT32_MAX
#define MSY_WC_STAGED "staged"
/* The name of a file while it is copied into a path on another file system. */
#define MSY_WC_COPY_NAME MSY_WC_WORK_NAME ".tmp"
enum { MSY_WC_STAGED_NAME_BYTES = 34 };

/* The removal of the unedited files of a path that has lost its pin. The base stays. */
struct msy_wc_removal {
    struct msy_wc_listing tracked; /* The paths of Git's own files, which stay. */
    bool forces;                   /* The edited files go too. */
    uint64_t kept;                 /* Result: the number of edited files that stay. */
};

struct msy_wc_goal {
    struct msy_wc_removal *removal; /* Unless NULL, only `manifest` and `only` count besides. */
    const struct msy_wc_manifest *manifest;
    const struct msy_wc_heads *heads;
    struct msy_wc_summarized *summarized; /* Unless NULL, the target. The update takes its files. */
    const char *name, *only;
    const uint8_t *hash; /* The listing hash that the pin requires, or NULL. */
    /* These two say which local changes a merge keeps. */
    bool joins;   /* Keeps the base's changes even if `name` is its ancestor. */
    bool carries; /* Keeps only the unpushed changes. In Git, that needs no flag. */
    /* Unless NULL, the target is the merge of its sides, of which `name` is ours. */
    const struct msy_wc_conflict *conflict;
    bool is_last; /* True for the last update of a pull, which writes the pin. */
};

meshsync_status msy_wc_update(struct msy_wc_call *call, const struct msy_wc_goal *goal);

/* The change of one path. Either index may be MSY_WC_NONE. */
struct msy_wc_step {
    uint32_t local;  /* In scan.files. */
    uint32_t wanted; /* In `target`, or in `base`. */
    bool is_from_base;
    bool needs_copy; /* The local file may go only if some version has its bytes. */
    bool is_done;    /* The wanted file is already in place. */
    uint8_t levels;  /* Of the local file's hash tree, which a scan may not know. */
};

/* The local sources of files besides the node's store and the path itself. */
struct msy_wc_reuse {
    struct msy_ucache cache;
    uint64_t erasures;
    bool is_on;           /* Files may be added. */
    bool uses_store;      /* They go into the store's cache, because the node is encrypted. */
    bool keeps_downloads; /* The working copy is a job's, so it may not outlast the pull. */
    bool has_opened, has_listed;
    int failure;                  /* The first errno value for which a file was not added, or 0. */
    int open_failure;             /* The one for which no file can be. */
    struct msy_wc_listing others; /* Files of other working copies: an id in hex, and a path. */
};

struct msy_wc_update {
    struct msy_wc_call *call;
    const struct msy_wc_manifest *manifest;
    struct msy_wc_summarized *summarized;
    const char *only; /* The new selection. */
    struct msy_wc_version version, other;
    struct msy_wc_cache cache;
    struct timespec scanned; /* The file system's time before the scan. */
    struct msy_wc_scan scan;
    struct msy_wc_listing target, base, ancestor;
    struct msy_wc_listing erased; /* The files of `base` that have been erased since. */
    struct msy_wc_listing named;  /* If `target` is a single file, that file under its name. */
    struct msy_wc_removal *removal;
    struct msy_wc_listing deleted; /* See MSY_WC_DELETED_NAME. */
    bool was_removed;              /* That file exists. */
    bool merges, forces, lacks_erased;
    bool carries;      /* A merge keeps only the edits since the base, as a checkout does. */
    bool is_unpushed;  /* `target` is the merge of a conflict, which no version has. */
    bool resumes;      /* An earlier pull was interrupted. */
    bool is_disturbed; /* See msy_wc_visits_check(). */
    bool has_ancestor; /* A merge compares with `ancestor` instead of `base`. */
    bool is_base_kept; /* There is no base, or the node still has its tag. */
    bool stores_base;  /* This node is a keeper, so it should have the base's bytes. */
    bool follows_root; /* The path is a link that a push has trusted. */

    struct msy_wc_step *steps; /* In order of path. */
    uint32_t steps_count, steps_cap;
    uint64_t restored, deselected, own; /* Numbers of files, for the notes. */
    struct msy_wc_by_id *by_id;         /* One per local entry, or NULL. */
    struct msy_wc_reuse reuse;
    int staged_fd;
    char scratch[PATH_MAX];
};

/* The two sides of a step. Either pointer may be NULL. */
struct msy_wc_sides {
    const char *path;
    const struct msy_wc_entry *local, *wanted;
    struct msy_wc_entry entries[2];
};

static inline bool msy_wc_has_bytes(const struct msy_wc_entry *entry)
{
    return entry != NULL && entry->kind != MSY_CONTENT_DIRECTORY;
}

/* ---- update_plan.c ---- */

/* Lists the steps. Returns E_CONFLICT if they would lose work. */
meshsync_status msy_wc_plan(struct msy_wc_update *update);
void msy_wc_plan_fini(struct msy_wc_update *update);
void msy_wc_step_get(const struct msy_wc_update *update, uint32_t index,
                     struct msy_wc_sides *sides);
/* Returns the path under which the version has an entry. */
const char *msy_wc_name_of(const struct msy_wc_update *update, const char *path);
/* Finds a local file with an entry's bytes. */
bool msy_wc_find_copy(const struct msy_wc_update *update, const struct msy_wc_entry *entry,
                      struct msy_wc_entry *local);
/* Lists a file in the report, and writes its name for a message. Returns `shown`. */
const char *msy_wc_blame(const struct msy_wc_update *update, const struct msy_wc_entry *entry,
                         meshsync_workcopy_change change, char shown[MSY_WC_SHOWN_BYTES]);

/* ---- update_stage.c ---- */

/* Gives each wanted file and link a durable name in .meshwork/NAME/staged. */
meshsync_status msy_wc_stage(struct msy_wc_update *update);
/* Names the bytes of a link's target, or of a file. */
void msy_wc_fetched_name(const struct msy_wc_entry *entry, char name[MSY_WC_STAGED_NAME_BYTES]);
void msy_wc_staged_name(const struct msy_wc_entry *entry, char name[MSY_WC_STAGED_NAME_BYTES]);

/* ---- update_cache.c. An int result is 0 or an errno value. ---- */

/* Also deletes what erasures have made obsolete. Always call msy_wc_reuse_close(). */
meshsync_status msy_wc_reuse_open(struct msy_wc_update *update);
void msy_wc_reuse_close(struct msy_wc_update *update);
/* Implements `find` of struct msy_bulk_fetch. */
const char *msy_wc_reuse_find(struct msy_wc_update *update, const struct msy_content_root *root,
                              uint64_t *cursor);
/* True if a local file, which is about to be replaced or removed, belongs in the cache. */
bool msy_wc_reuse_wants(const struct msy_wc_update *update, const struct msy_wc_entry *local);
/* Prepares for adding files. The next two functions do so too. */
int msy_wc_reuse_begin(struct msy_wc_update *update);
/* See msy_ucache_copy(). */
int msy_wc_reuse_copy(struct msy_wc_update *update, const struct msy_content_root *root, int file,
                      bool is_spare);
/* Adds a file of the staging directory, and deletes it there in any case. */
int msy_wc_reuse_move(struct msy_wc_update *update, const struct msy_content_root *root,
                      const char *name);
/* Ends a successful update: tells later jobs where its files are, and notes a useless cache. */
void msy_wc_reuse_finish(struct msy_wc_update *update);
/* Makes reuse.failure the call's. */
meshsync_status msy_wc_reuse_fail(struct msy_wc_update *update);

/* ---- update_fetch.c ---- */

/* Brings the selected files of `target` into the cache, in place of planning and installing. */
meshsync_status msy_wc_fetch(struct msy_wc_update *update);

/* ---- update_install.c ---- */

/* Fails if a step would meet an ignored file, a link, a node, or an edit since the scan. */
meshsync_status msy_wc_check_steps(struct msy_wc_update *update);
/* Carries out the steps durably, and checks each file again. */
meshsync_status msy_wc_install(struct msy_wc_update *update);

#endif
