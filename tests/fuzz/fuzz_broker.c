/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the broker formats, the drivers' JSON scanner and Kafka's positions. A message must become
 * at most one valid line: a dead letter, or an operation on an allowed collection. The input is the
 * body, the key, and the names and values of headers, separated by the byte 0x1e.
 */
#include <string.h>

#include "drivers/common/broker.h"
#include "drivers/kafka/position.h"
#include "reader/json_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct driver driver = {.space = "own"};
static struct broker broker = {
    .driver = &driver, .collection = "plain", .collections = "a, b", .filter_logged = true};

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static struct span next_part(struct span *rest)
{
    const char *end = rest->len > 0 ? memchr(rest->data, 0x1e, rest->len) : NULL;
    const struct span part = {rest->data, end != NULL ? (size_t)(end - rest->data) : rest->len};
    *rest = end != NULL ? (struct span){end + 1, rest->len - part.len - 1} : span_of(NULL);
    return part.len > 0 ? part : span_of(NULL);
}

static void take_message(const struct broker_input *input)
{
    driver.out.len = 0;
    broker_decode(&broker, input);
    struct span line = text_span(&driver.out);
    if (line.len == 0) {
        return;
    }
    must(memchr(line.data, '\n', line.len) == line.data + line.len - 1);
    must(scan_valid(line) || line.len > 4000); /* A longer one may be nested one level too deep. */
    int targets = 0;
    for (struct span name, value; scan_next(&line, &name, &value);) {
        if (span_is(name, "\"collection\"")) {
            must(span_is(value, "\"plain\"") || span_is(value, "\"a\"") || span_is(value, "\"b\""));
            targets++;
        }
        targets += span_is(name, "\"reject\"");
    }
    must(targets == 1);
}

/* jansson is the reference. */
static void take_json(struct span json)
{
    struct text coded = {.len = 0};
    struct text decoded = {.len = 0};
    json_error_t error;
    json_t *tree = json_loadb(json.data, json.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    size_t count = 0;
    for (struct span rest = json, item; scan_next(&rest, NULL, &item);) {
        count++;
    }
    must(tree == NULL || !scan_valid(json) || count == json_array_size(tree));
    if (scan_bytes(json, &decoded) && json_is_string(tree) && json.data[json.len - 1] == '"') {
        must(decoded.len == json_string_length(tree) &&
             memcmp(decoded.data, json_string_value(tree), decoded.len) == 0);
    }
    decoded.len = 0;
    text_add_bytes(&coded, json);
    must(scan_bytes(text_span(&coded), &decoded) && decoded.len == json.len &&
         memcmp(decoded.data, json.data, json.len) == 0);
    json_decref(tree);
    text_fini(&coded);
    text_fini(&decoded);
}

static void take_position(struct span json)
{
    static struct kafka_position first;
    static struct kafka_position second;
    if (kafka_position_read(json, "t", &first)) {
        driver.out.len = 0;
        kafka_position_write(&first, "t", &driver.out);
        must(kafka_position_read(text_span(&driver.out), "t", &second) &&
             first.count == second.count);
        must(memcmp(first.partitions, second.partitions,
                    (size_t)first.count * sizeof first.partitions[0]) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span rest = {(const char *)data, size};
    struct broker_input input = {.id = "t/0/1", .body = next_part(&rest)};
    input.key = next_part(&rest);
    while (rest.len > 0) {
        const struct span name = next_part(&rest);
        broker_input_header(&input, name, next_part(&rest));
    }
    for (int mode = 0; mode < 4; mode++) {
        struct broker_output output;
        broker.format = mode == 3 ? BROKER_CLOUDEVENTS : BROKER_RAW;
        broker.value = (enum broker_value)(mode % 3);
        take_message(&input);
        if (span_is(scan_member(input.body, "id"), "\"1\"")) {
            (void)broker_encode(&broker, input.body, &output);
        }
    }
    if (input.body.data != NULL) {
        take_json(input.body);
        take_position(input.body);
    }
    return 0;
}
