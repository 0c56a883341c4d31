/* SPDX-License-Identifier: Apache-2.0 */
/* Preserves the ownership of a node's files when root runs a command in another user's folder. */
#ifndef MSY_BASE_FILE_OWNER_H
#define MSY_BASE_FILE_OWNER_H

/* Call this after creating a file. If root created the file in another user's folder, this gives
 * the file to the folder's owner, who could not open it otherwise. The file is opened only with
 * O_PATH, because closing an ordinary descriptor would release this process's locks on the file. */
void msy_owner_match_folder(int folder_fd, const char *name);

#endif
