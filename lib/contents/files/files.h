/* SPDX-License-Identifier: Apache-2.0 */
/* The module header of lib/contents/files, which joins the replica, the content store and the
 * transfer of contents. Nodes and spaces are objects here, not handles. Any thread may call these
 * functions. */
#ifndef MSY_FILES_FILES_H
#define MSY_FILES_FILES_H

#include <meshsync/content.h>

#include "wire/value_content.h"

struct msy_share_message;

struct msy_cstore;
struct msy_tag_risks;

/* The subdirectory of a node that has folders. */
#define MSY_FILES_FOLDERS "folders"
/* The prefix of the content store's rows with the settings of folders, which backups include. */
#define MSY_FILES_FOLDER_ROWS "s"

/* How lib/contents/files calls lib/directories/folder, in the owning process only. */
struct msy_folder_hooks {
    /* The node is opening. The public API is usable. */
    meshsync_status (*open)(meshsync_node *node, meshsync_error *error);
    /* The node is closing, and its blocking calls have returned. Join threads and free memory. */
    void (*close)(meshsync_node *node);
    /* The space was erased. Its content store is deleted when this returns. */
    void (*leave)(meshsync_space *space);
    /* The next two run on the worker, and must neither block nor call this module. */
    void (*completed)(meshsync_space *space, const struct msy_content_root *root);
    void (*rules_changed)(meshsync_space *space);
    /* Answers a peer's question about a folder, under the same conditions. */
    bool (*answer)(meshsync_space *space, const uint8_t *id);
    /* Removes the files of erased values, and waits for that. */
    meshsync_status (*erase)(meshsync_space *space, meshsync_error *error);
    /* Removes the old files of the space's folders, and adds them to the report. */
    meshsync_status (*clean)(meshsync_space *space, meshsync_content_report *report,
                             meshsync_error *error);
    /* True if a folder cannot be synced completely. Runs on the worker, like `completed`. */
    bool (*is_blocked)(meshsync_space *space);
    /* Scans the space's folders, and commits their changes. `risks` is NULL except for a tag. */
    meshsync_status (*commit)(meshsync_space *space, struct msy_tag_risks *risks,
                              meshsync_error *error);
    /* Returns E_INVALID if a synced folder of the space contains the storage at the resolved path.
     * A client may call this too. */
    meshsync_status (*check_storage)(meshsync_space *space, const char *path,
                                     meshsync_error *error);
    /* True if the collection is synced with a directory. A client may call this too. */
    bool (*has)(meshsync_space *space, const char *collection);
    /* True if the collection has a folder that is syncing, so that a file which is missing or
     * differs there is a change that awaits its commit. Unless `may_hold` is set, it must also
     * hold no deletions. A client may call this too. */
    bool (*is_working)(meshsync_space *space, meshsync_bytes collection, bool may_hold);
    /* True if the collection has a folder whose directory is missing. A client may call this. */
    bool (*is_unmounted)(meshsync_space *space, meshsync_bytes collection);
    /* If the space has a folder at the resolved path, copies that folder's own ignore patterns to
     * `text`, which has MSY_IGNORE_BYTES_MAX + 1 bytes. A client may call this too. */
    meshsync_status (*patterns)(meshsync_space *space, const char *directory, char *text,
                                meshsync_error *error);
    /* Executes a client's MSY_SHARE_FILES request from MSY_FILES_FIRST_FOLDER_OP on. */
    meshsync_status (*request)(meshsync_space *space, const struct msy_share_message *message,
                               int fd, struct msy_buf *reply, meshsync_error *error);
};
enum { MSY_FILES_FIRST_FOLDER_OP = 256 };
extern const struct msy_folder_hooks msy_folder_hooks; /* Defined by lib/directories/folder. */

/* What devices ask about each other's directories (docs/internals/folders.md). These numbers are
 * sent. Only the last question names a change, so a device of release 0.5 denies the others, and is
 * not waited for. */
enum msy_folder_question {
    MSY_QUESTION_HAS_FOLDER = 1,
    MSY_QUESTION_IS_WORKING = 2,
    MSY_QUESTION_HAS_INSTALLED = 3
};

/* Offsets in the id of a query for a change. The question is 0 in a plain one. */
enum { MSY_QUESTION_SEQ_AT = MESHSYNC_ACTOR_ID_BYTES, MSY_QUESTION_AT = MSY_QUESTION_SEQ_AT + 8 };

/* Writes the end of an id: the question, and seven bytes of the hash of the collection's name. */
void msy_folder_question_encode(enum msy_folder_question question, const char *collection,
                                uint8_t *id);

/* Gets the content store of a space, which is valid until the `close` or `leave` hook returns. If
 * there is none, `create` makes it and starts the worker; otherwise the result is E_NOT_FOUND. */
meshsync_status msy_files_store(meshsync_space *space, bool create, struct msy_cstore **store,
                                meshsync_error *error);
/* Applies the rules to a key, which is not encoded as a path. */
meshsync_want msy_files_rule(meshsync_space *space, const char *collection, meshsync_bytes key,
                             uint64_t size);
/* Sets the compiled patterns of the keys that a folder ignores (files/ignored.h). */
meshsync_status msy_files_ignore(meshsync_space *space, const char *collection,
                                 meshsync_bytes patterns);
/* Fetches a content in the background whatever the rules say, as after losing its only copy. */
meshsync_status msy_files_request(meshsync_space *space, const struct msy_content_root *root);
/* Reports a content that the caller has completed in the store, so that waits for it end. */
void msy_files_gained(meshsync_space *space, const struct msy_content_root *root);
/* Call this after msy_cstore_mark(), which may leave work for the worker. */
void msy_files_marked(meshsync_space *space);
/* Names a file in the warning of a tag, unless `risks` is NULL. */
void msy_tag_risks_add(struct msy_tag_risks *risks, const char *collection, const char *path,
                       const char *reason);
/* Commits the space's folders and its shared file, and adds the files whose latest version that
 * has missed. Overwrites `risks`, except for is_for_archive. */
meshsync_status msy_files_capture(meshsync_space *space, struct msy_tag_risks *risks,
                                  meshsync_error *error);
/* Makes the worker look at the fetch queue, which the content store extends without telling it. */
void msy_files_check_queue(meshsync_node *node);
/* Returns the absolute path of "content" in the directory of the node. */
const char *msy_files_directory(const meshsync_node *node);

/* Does a bounded amount of the worker's work, and returns the monotonic time at which more is due.
 * A simulated node has no worker thread, so the simulator calls this. */
uint64_t msy_files_step(meshsync_node *node, uint64_t now_ms);

#endif
