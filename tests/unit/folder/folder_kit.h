/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the tests of synced folders: sites with a node and a directory, what their users do,
 * and a shim that changes how the file system behaves. */
#ifndef FOLDER_KIT_H
#define FOLDER_KIT_H

#include "unit/api/api_kit.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/folder.h>

/* Each site syncs the collection "f" of the space "s". Its device is named after it. */
enum { A, B, C, SITES };
extern struct site {
    char home[API_PATH_BYTES_MAX], directory[API_PATH_BYTES_MAX];
    meshsync_node *node; /* NULL while it is closed. */
    meshsync_space *space;
    int fd; /* Of the directory. */
} sites[SITES];
extern char kit_root[API_PATH_BYTES_MAX];

extern struct shim {
    _Atomic bool is_basic; /* No openat2(), and no flags for renaming. */
    _Atomic bool folds;    /* Site B ignores the case of names. Needs `is_basic`. */
    _Atomic bool lacks_ctime, lacks_watches;
    /* The process is killed, or the disk is full, when one of these counts down to 0. */
    _Atomic int kill_at, fail_at;
    /* Called before and after each rename of a user's path. */
    void (*_Atomic on_rename)(bool is_after);
} shim;

/* Creates connected sites, with folders. */
void kit_begin(int count);
int kit_end(void **state);
/* Opens a node without starting it. */
void site_open(int site);
/* Opens and starts a node as necessary, and connects it to the other open ones. */
void site_connect(int site);
void site_close(int site);
void site_add(int site, meshsync_folder_options options);
void site_sync(int site);
meshsync_folder_info site_info(int site);
uint64_t site_changes(int site);
/* Waits until the open nodes have each other's changes. */
void kit_exchange(void);
/* Syncs the open sites until none has more to do. */
void kit_settle(void);
/* Returns the `detail` of the last item of this kind, or "" if there is none. */
const char *site_item(int site, uint32_t kind);

/* A file holds its text, repeated on separate lines up to `size` bytes. */
void user_write_sized(int site, const char *path, const char *text, size_t size);
void user_write(int site, const char *path, const char *text);
void user_rename(int site, const char *from, const char *to);
void user_remove(int site, const char *path);
/* Returns the file's text, after checking that it is whole, or "" if there is no such file. */
const char *user_read(int site, const char *path);
bool user_sees(int site, const char *path);
/* Returns sorted lines of the form "path=text", "path->target" or "path/", without .meshsync. */
const char *user_tree(int site);

#endif
