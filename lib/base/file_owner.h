/* SPDX-License-Identifier: Apache-2.0 */
/* Preserves the ownership of a node's files when root runs a command in another user's folder. */
#ifndef MSY_BASE_FILE_OWNER_H
#define MSY_BASE_FILE_OWNER_H

/* Gives a file that root created in another user's folder to that user, who could not open it
 * otherwise. Call this after creating a file. The file is opened only with O_PATH, because closing
 * an ordinary descriptor would release this process's locks on the file. */
void msy_owner_match_folder(int folder_fd, const char *name);

#endif
