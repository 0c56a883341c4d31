/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the search for keys in a file and in a tar archive. It must end, and find a key only in
 * bytes that have the magic of one. */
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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    FILE *file = tmpfile();
    if (file == NULL || fwrite(data, 1, size, file) != size || fflush(file) != 0 ||
        (msy_secrets_has_key(fileno(file)) && !has_text(data, size, "MSYKEY") &&
         !has_text(data, size, MSY_BACKUP_MAGIC) && !has_text(data, size, "msr1-")) ||
        fclose(file) != 0) {
        abort();
    }
    return 0;
}
