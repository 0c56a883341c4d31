/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes network file systems. */
#ifndef MSY_FS_REMOTE_H
#define MSY_FS_REMOTE_H

/* Returns the name of the folder's file system if it is remote, otherwise NULL. */
const char *msy_fs_remote(const char *folder);

#endif
