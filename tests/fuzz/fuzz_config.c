/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the configuration file of meshnode. An input is the text of the file. */
#include <stdlib.h>
#include <string.h>

#include "config/node_section.h"
#include "fuzz/kit.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct settings settings = {.file = {.path = "/dev/null/meshnode.conf"}};
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    kit_must(text != NULL);
    /* Every path then lies below /dev/null, so no *_file key opens a real file. */
    for (char *at = text; at != NULL && (at = strpbrk(at, "/~")) != NULL;) {
        *at = '_';
    }
    settings_parse(&settings, text);
    node_section_finish(&settings, &(struct cli_args){.given_count = 0});
    for (size_t i = 0; i < settings.file.entries_count; i++) {
        const struct config_entry *entry = &settings.file.entries[i];
        kit_must(entry->line > 0 && (entry->header || entry->value[0] != '\0'));
        kit_must(strpbrk(entry->value, "\r\n") == NULL);
    }
    kit_must(!config_is_valid(&settings.file) || settings.log_level != 0);
    config_fini(&settings.file);
    free(text);
    return 0;
}
