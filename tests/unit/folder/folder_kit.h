/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the tests of synced folders: hosts with a node and a directory, what their users do,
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

/* Each host syncs the collection "f" of the space "s". Its device is named after it. */
enum { A, B, C, HOSTS };
extern struct host {
    char home[API_PATH_BYTES_MAX], directory[API_PATH_BYTES_MAX];
    meshsync_node *node; /* NULL while it is closed. */
    meshsync_space *space;
    uint64_t content_bytes_max;
    int fd; /* Of the directory. */
} hosts[HOSTS];
extern char hosts_root[API_PATH_BYTES_MAX];

extern struct shim {
    _Atomic bool is_basic; /* No openat2(), and no flags for renaming. */
    _Atomic bool folds;    /* Host B ignores the case of names. Needs `is_basic`. */
    _Atomic bool lacks_ctime, lacks_watches;
    _Atomic bool fails_flush;  /* The next syncfs() fails, and clears it. */
    _Atomic int free_bytes;    /* What the folder threads see of the disk, unless it is 0. */
    _Atomic int minutes_ahead; /* Of the wall clock of the folder threads. */
    _Atomic int64_t fixed_ms;  /* The time at which that clock stands still, unless it is 0. */
    /* The process is killed, or the disk is full, when one of these counts down to 0. */
    _Atomic int kill_at, fail_at;
    /* Called before and after each rename of a user's path. */
    void (*_Atomic on_rename)(bool is_after);
    /* Called before a folder thread gets the status of a file. */
    void (*_Atomic on_stat)(void);
    /* Called for each sync by a folder thread. `fd` is -1 for the whole file system. */
    void (*_Atomic on_sync)(int fd);
} shim;

/* Creates connected hosts, with folders. */
void hosts_begin(int count);
int hosts_end(void **state);
/* Opens a node without starting it. */
void host_open(int host);
/* Opens and starts a node as necessary, and connects it to the other open ones. */
void host_connect(int host);
void host_close(int host);
void host_add(int host, meshsync_folder_options options);
void host_sync(int host);
meshsync_folder_info host_info(int host);
uint64_t host_changes(int host);
/* Waits until the open nodes have each other's changes. */
void hosts_exchange(void);
/* Syncs the open hosts until none has more to do. */
void hosts_settle(void);
/* Returns the `detail` of the last item of this kind, or "" if there is none. */
const char *host_item(int host, uint32_t kind);

/* A file holds its text, repeated on separate lines up to `size` bytes. */
void user_write_sized(int host, const char *path, const char *text, size_t size);
void user_write(int host, const char *path, const char *text);
void user_rename(int host, const char *from, const char *to);
void user_remove(int host, const char *path);
/* Returns the file's text, after checking that it is whole, or "" if there is no such file. */
const char *user_read(int host, const char *path);
bool user_sees(int host, const char *path);
/* Returns sorted lines of the form "path=text", "path->target" or "path/", without .meshsync. */
const char *user_tree(int host);

#endif
