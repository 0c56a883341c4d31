/* SPDX-License-Identifier: Apache-2.0 */
/* Finds meshnode-s3 and the other programs that are installed with meshnode. */
#ifndef MSY_BUCKET_PROGRAM_H
#define MSY_BUCKET_PROGRAM_H

#include <limits.h>
#include <stdbool.h>

/* Looks for meshnode-NAME beside the shared object that holds this code, beside the running
 * program, and in PATH. An absolute name is the path. */
bool msy_program_locate(const char *name, char path[PATH_MAX]);
/* Looks for any program in the absolute directories of PATH. */
bool msy_program_search(const char *file, char path[PATH_MAX]);

#endif
