/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the Accept header and the labels of metrics. No text may end a label or add a line. */
#include <stdlib.h>
#include <string.h>

#include "metrics/exposition.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    must(text != NULL);
    const bool openmetrics = exposition_prefers_openmetrics(text);
    struct exposition *page = exposition_new(openmetrics);
    size_t len = 0;
    must(page != NULL);
    exposition_label(page, (struct labels){.name = "space", .value = text});
    exposition_count(page, "changes_total", 1, "help");
    char *body = exposition_finish(page, &len);
    must(body != NULL && strlen(body) == len);
    const char *at = body + strcspn(body, "\"") + 1;
    for (const char *wanted = text; *wanted != '\0'; wanted++, at++) {
        must(*at != '"' && *at != '\n');
        const bool escaped = *at == '\\';
        at += escaped ? 1 : 0;
        must((escaped && *at == 'n' ? '\n' : *at) == *wanted);
    }
    must(strcmp(at, openmetrics ? "\"} 1\n# EOF\n" : "\"} 1\n") == 0);
    free(body);
    free(text);
    return 0;
}
