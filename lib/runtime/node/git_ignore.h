/* SPDX-License-Identifier: Apache-2.0 */
/* Hides a node's files from Git, and no others: its folder may also hold the user's files. */
#ifndef MSY_NODE_GIT_IGNORE_H
#define MSY_NODE_GIT_IGNORE_H

#include <stdbool.h>

#define MSY_GIT_MARKER_TEXT "added the marker .meshsync to Git's info/exclude"
#define MSY_GIT_IGNORE_NAME ".gitignore"

/* Appends any missing patterns to the .gitignore of a node's folder, and to that of a
 * content_path in a repository. A failure changes nothing and is not reported, because a node must
 * open on a full or read-only disk. */
void msy_git_hide(const char *folder);
/* The same, but only for root and the folder's owner: another user's reader must leave no files. */
void msy_git_hide_own(const char *folder);
/* Adds a synced folder's marker file to info/exclude. Returns true if that changed the file. */
bool msy_git_hide_marker(const char *directory);
/* Opens the Git directory of a work tree with O_PATH. Returns -1 and sets errno on failure. */
int msy_git_open(int top_fd);
/* The same for the work tree around an absolute path. Sets *below to the rest of that path. */
int msy_git_find(char *path, char **below);
/* True if an absolute path is in a repository. The path is modified only during the call. */
bool msy_git_is_around(char *path);
/* In these two, `directory` is absolute and has no links. False if Git cannot tell. */
bool msy_git_tracks_path(const char *directory, const char *name);
/* Hides a path that has versions: in info/exclude unless a branch tracks it, and in that case or if
 * `is_new`, in a .gitignore to commit. */
void msy_git_hide_path(const char *directory, const char *name, bool is_new);
/* Takes such a path out of info/exclude again. */
void msy_git_show_path(const char *directory, const char *name);
/* Adds an existing file that holds a key, or a storage, to info/exclude. Follows links. */
void msy_git_hide_secret(const char *file);

#endif
