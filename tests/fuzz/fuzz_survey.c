/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the parser of survey answers. An accepted answer must be valid for the encoder, and its
 * commands must have no control characters and nothing unquoted that a shell would interpret.
 */
#include <stdlib.h>
#include <string.h>

#include "doctor/answer.h"
#include "escape.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void check_command(const char *text)
{
    bool quoted = false;
    must(text[0] != '\0' && escape_span(text, strlen(text)) == strlen(text));
    for (; *text != '\0'; text++) {
        if (*text == '\'') {
            quoted = !quoted;
        } else if (!quoted && *text == '\\') {
            must(*++text != '\0');
        } else if (!quoted && strncmp(text, "$'\\", 3) != 0) {
            must(strchr("$`\";&|<>(){}[]*?!~#", *text) == NULL);
        }
    }
    must(!quoted);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t node[MESHSYNC_NODE_ID_BYTES] = {1};
    const struct finding_origin origin = {.dir = "/", .space = "s"};
    uint64_t request = 0;
    json_t *answer = answer_decode((meshsync_bytes){data, size}, node, "s", &request);
    const json_t *findings = json_object_get(answer, "findings");
    for (size_t i = 0; i < json_array_size(findings); i++) {
        check_command(json_text_at(json_array_get(findings, i), "next"));
    }
    char *text = answer_encode(answer, &origin, request);
    must((text != NULL) == (answer != NULL));
    free(text);
    json_decref(answer);
    return 0;
}
