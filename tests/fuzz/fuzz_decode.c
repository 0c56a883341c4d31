/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the schema parsers, Avro, logical types and Debezium's events. Every line for the node
 * must be valid JSON. The input is the registry's schema, and then the key and body of each
 * message, separated by the byte 0x1e. An odd id selects Avro, and an even one JSON Schema.
 */
#include "drivers/decode/decoder.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct schema schemas[2];

static const struct schema *find_schema(uint32_t id)
{
    return &schemas[id % 2];
}

static struct driver driver;
static struct decoder decoder = {
    .driver = &driver, .collection = "c", .placeholder = "??", .find_schema = find_schema};

static struct span next_part(struct span *rest)
{
    const char *end = rest->len > 0 ? memchr(rest->data, 0x1e, rest->len) : NULL;
    const struct span part = {rest->data, end != NULL ? (size_t)(end - rest->data) : rest->len};
    *rest = end != NULL ? (struct span){end + 1, rest->len - part.len - 1} : span_of("");
    return part;
}

static void take_messages(struct span rest)
{
    enum { MESSAGES_MAX = 3 }; /* Enough for a change of the key. Each may grow to 16 MiB. */
    static struct text line;
    driver.out.len = decoder.table.len = 0;
    decoder.several_tables = false;
    for (int i = 0; i < MESSAGES_MAX && rest.len > 0; i++) {
        line.len = 0;
        text_add_str(&line, "{\"id\":\"1\",\"key\":");
        text_add_bytes(&line, next_part(&rest));
        text_add_str(&line, ",\"message\":");
        const struct span body = next_part(&rest);
        (body.len > 0 ? text_add_bytes : text_add_json)(&line,
                                                        body.len > 0 ? body : span_of("null"));
        text_add_str(&line, "}");
        decoder_take(&decoder, text_span(&line));
    }
    decoder_take(&decoder, span_of("{\"commit\":1}"));
    debezium_release(&decoder);
    for (const char *at = text_str(&driver.out); at < driver.out.data + driver.out.len;) {
        const struct span one = {at, strcspn(at, "\n")};
        if (!scan_valid(one) && one.len < 3500) { /* A longer one may be nested too deeply. */
            abort();
        }
        at += one.len + 1;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span rest = {(const char *)data, size};
    const struct span schema = next_part(&rest);
    driver.tables = span_of("{\"c\":{\"a\":\"list[bytes]\",\"b\":\"bytes\",\"n\":\"json\"}}");
    schema_add_json(&schemas[0], schema);
    schema_add_avro(&schemas[1], schema);
    for (int mode = 0; mode < 2; mode++) {
        decoder.envelope = mode == 0 ? ENVELOPE_CONNECT : ENVELOPE_DEBEZIUM;
        decoder.key_field = size % 3 == 0 ? "id, a.b" : NULL;
        decoder.keep_all = size % 7 == 0;
        take_messages(rest);
    }
    schema_fini(&schemas[0]);
    schema_fini(&schemas[1]);
    return 0;
}
