/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the lines of a source's driver. The scanner must agree with the tree parser, and an
 * operation must be either written or refused. */
#include <stdlib.h>
#include <string.h>

#include "connect/source_write.h"
#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"

static void compare_parsers(const char *text, size_t len)
{
    struct json_syntax_error problem;
    struct msy_json_span span = {text, len};
    json_t *json = json_read(text, len, &problem);
    const bool valid = msy_json_valid(&span, MSY_JSON_DEPTH_MAX);
    /* The tree parser skips a byte order mark, and refuses some names and lone surrogates. */
    kit_must(valid || json == NULL || text[0] == '\xef');
    kit_must(!valid || json != NULL || strstr(problem.message, "twice") != NULL ||
             strstr(text, "\\u") != NULL);
    char *decoded = valid && span.at[0] == '"' ? malloc(span.len) : NULL;
    if (decoded != NULL) {
        kit_must(msy_json_decode(span, decoded, &len) == (json != NULL));
        kit_must(json == NULL || (len == json_string_length(json) &&
                                  memcmp(decoded, json_string_value(json), len) == 0));
    }
    free(decoded);
    json_decref(json);
}

static void apply(struct source_writer *writer, meshsync_txn *txn, const struct source_line *line)
{
    /* Other names would create collections without end. */
    static const char *const names[] = {"register", "counter", "set", "map", "table"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (source_member_is(line, MEMBER_COLLECTION, names[i]) &&
            !(source_locate(writer, line) &&
              (line->kind == SOURCE_CLEAR ? source_clear(writer, txn, &(bool){false})
                                          : source_write(writer, txn, line)))) {
            kit_must(writer->no_base || source_is_refusal(&writer->error));
            kit_must(source_delete(writer, txn) || source_is_full(&writer->error));
        }
    }
}

static void declare(struct source_writer *writer, const char *name, const char *text)
{
    struct source_line line;
    char problem[JSON_MESSAGE_BYTES];
    kit_must(source_line_parse(text, strlen(text), &line, problem) &&
             source_declare(writer, name, &line));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static bool declared;
    struct source_writer writer = {.space = place_get()->space};
    const struct connector_settings settings = {.label = "source/in",
                                                .owns = {(const char *[]){"*"}, 1}};
    const struct connector connector = {.settings = &settings, .space = writer.space};
    meshsync_txn *txn = NULL;
    writer.claims = (struct claims){.connector = &connector, .error = &writer.error, .dry = true};
    kit_must(claims_load(&writer.claims, false));
    if (!declared) {
        declared = true;
        declare(&writer, "register", "{\"declare\":\"\"}");
        declare(&writer, "counter", "{\"declare\":\"\",\"type\":\"counter\"}");
        declare(&writer, "set", "{\"declare\":\"\",\"type\":\"set\"}");
        declare(&writer, "map", "{\"declare\":\"\",\"type\":\"map\"}");
        declare(&writer, "table",
                "{\"declare\":\"\",\"key\":[{\"name\":\"id\",\"type\":\"i8\"}],\"columns\":"
                "[{\"name\":\"a\",\"type\":\"i4\"},{\"name\":\"b\",\"type\":\"str\"}]}");
    }
    kit_must(meshsync_txn_begin(writer.space, &txn, NULL) == MESHSYNC_OK);
    for (size_t at = 0, len = 0; at < size; at += len + 1) {
        const uint8_t *end = memchr(data + at, '\n', size - at);
        struct source_line line;
        char problem[JSON_MESSAGE_BYTES];
        len = end != NULL ? (size_t)(end - data) - at : size - at;
        char *text = calloc(1, len + 1);
        if (text != NULL) {
            memcpy(text, data + at, len);
            compare_parsers(text, len);
            if (source_line_parse(text, len, &line, problem)) {
                apply(&writer, txn, &line);
            }
        }
        free(text);
    }
    meshsync_txn_abort(txn);
    source_writer_fini(&writer);
    return 0;
}
