/* SPDX-License-Identifier: Apache-2.0 */
/* Lists and deletes directories. The functions return 0 or an errno value. */
#ifndef MSY_FS_TREE_H
#define MSY_FS_TREE_H

typedef int (*msy_fs_entry_fn)(void *user, int dir_fd, const char *name);
/* Visits all entries, and returns the first failure. A missing directory has no entries. */
int msy_fs_each(int dir_fd, const char *path, msy_fs_entry_fn visit, void *user);
/* Deletes a file or a directory tree, if it exists. Follows no link. */
int msy_fs_remove_tree(int dir_fd, const char *name);
/* Durably deletes a tree under the name `trash`, so that readers never see a part of it. */
int msy_fs_discard_tree(int dir_fd, const char *name, const char *trash);

#endif
