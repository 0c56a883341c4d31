/* SPDX-License-Identifier: Apache-2.0 */
/* A file that appears under its name only once it is complete. Where the file system allows it,
 * the unfinished file has no name, so not even a killed process leaves one behind. */
#ifndef MESHNODE_FILES_OUTPUT_FILE_H
#define MESHNODE_FILES_OUTPUT_FILE_H

#include <stdbool.h>

struct output_file {
    char *path;      /* Owned, or NULL if no file was begun. */
    char *temporary; /* Owned. */
    bool named;      /* True while `temporary` exists. */
};

/* Returns a descriptor that the caller closes, or -1 with errno set. */
int output_file_begin(struct output_file *file, const char *path);
/* Ends the file at the descriptor's position and publishes it. Returns false and sets errno on
 * failure. */
bool output_file_finish(struct output_file *file, int fd);
/* Releases the struct, and deletes an unfinished file. */
void output_file_fini(struct output_file *file);

#endif
