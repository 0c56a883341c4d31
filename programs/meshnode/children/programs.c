/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares the environment of the programs that meshnode starts. */
#include "children/programs.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

char **program_environment(char *node)
{
    size_t count = 0;
    while (environ[count] != NULL) {
        count++;
    }
    char **copy = calloc(count + 2, sizeof *copy);
    size_t kept = 0;
    if (copy != NULL && node != NULL) {
        copy[kept++] = node;
    }
    for (size_t i = 0; copy != NULL && i < count; i++) {
        if (strncmp(environ[i], "NOTIFY_SOCKET=", strlen("NOTIFY_SOCKET=")) != 0 &&
            strncmp(environ[i], PROGRAM_NODE, strlen(PROGRAM_NODE)) != 0) {
            copy[kept++] = environ[i];
        }
    }
    return copy;
}
