/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the status codes and constants that are compiled into applications, one per line. */
#include <stdio.h>

#include <meshsync/meshsync.h>

#define PRINT_STATUS(name, number, words) (void)printf("%s %d\n", #name, name);

int main(void)
{
    MESHSYNC_STATUS_MAP(PRINT_STATUS)
    PRINT_STATUS(MESHSYNC_E_PROCESS_FORKED, -8, "")
    return 0;
}
