/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the search for keys in a file and in nested archives. It must end, free its memory, and
 * find a key only in bytes that have the magic of one or of a compressed file. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "folder/secrets.h"
#include "node/backup_copy.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool has_text(const uint8_t *data, size_t size, const char *text)
{
    for (size_t i = 0; i + strlen(text) <= size; i++) {
        if (memcmp(data + i, text, strlen(text)) == 0) {
            return true;
        }
    }
    return false;
}

/* Ends a bomb after some megabytes. */
static meshsync_status tick(void *user)
{
    int *ticks = user;
    return ++*ticks < 4 ? MESHSYNC_OK : MESHSYNC_E_CANCELLED;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const magics[] = {"MSYKEY",   MSY_BACKUP_MAGIC, "msr1-", "PK\3\4",
                                         "\x1f\x8b", "\xb5\x2f\xfd",   "7zXZ",  "BZh",
                                         "7z\xbc"};
    struct msy_alloc alloc;
    const char *problem = NULL;
    int ticks = 0;
    bool has_magic = false;
    for (size_t i = 0; i < sizeof magics / sizeof *magics; i++) {
        has_magic = has_magic || has_text(data, size, magics[i]);
    }
    msy_alloc_init(&alloc, NULL, NULL, 32 << 20);
    FILE *file = tmpfile();
    if (file == NULL || fwrite(data, 1, size, file) != size || fflush(file) != 0 ||
        (msy_secrets_check_file(&alloc, fileno(file), tick, &ticks, &problem) ==
             MESHSYNC_E_REFUSED &&
         !has_magic && strstr(problem, "holds") != NULL) ||
        alloc.bytes_used != 0 || fclose(file) != 0) {
        abort();
    }
    return 0;
}
