/* SPDX-License-Identifier: Apache-2.0 */
/* Maps keys to NATS subjects and MQTT topics, and back, with percent-encoding. */
#include "drivers/common/topic.h"

#include <string.h>

#include "reader/utf8.h"

/* Mosquitto disconnects a client that publishes more than 200 levels, and NATS recommends 16. */
enum { KEY_LEVELS_MAX = 16 };

static const char HEX[] = "0123456789ABCDEF";

const char *topic_wildcards(enum topic_syntax syntax)
{
    return syntax == TOPIC_NATS ? "*>" : "+#";
}

/* Returns the length of the first character, or 0 if its first byte must be encoded. */
static size_t plain_length(enum topic_syntax syntax, const char *at, size_t left)
{
    unsigned char first = (unsigned char)at[0];
    if (first < 0x80) {
        return first >= ' ' && first != 0x7f && first != '%' &&
               strchr(syntax == TOPIC_NATS ? "*> " : "+#", first) == NULL;
    }
    size_t len = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    if (len > left || !utf8_valid(at, len)) {
        return 0;
    }
    uint32_t code = first & (0x7fU >> len);
    for (size_t i = 1; i < len; i++) {
        code = code << 6 | ((unsigned char)at[i] & 0x3fU);
    }
    /* MQTT forbids control characters and Unicode's noncharacters. */
    return code <= 0x9f || (code >= 0xfdd0 && code <= 0xfdef) || (code & 0xfffe) == 0xfffe ? 0
                                                                                           : len;
}

void topic_add(struct text *out, enum topic_syntax syntax, struct span bytes, bool nested)
{
    if (bytes.len == 0) {
        text_add_str(out, "%"); /* NATS has no empty levels. */
    }
    size_t levels = 1;
    size_t level_start = 0;
    for (size_t i = 0; i < bytes.len;) {
        unsigned char byte = (unsigned char)bytes.data[i];
        size_t len = plain_length(syntax, bytes.data + i, bytes.len - i);
        if (byte == syntax) {
            bool empty = i == level_start || i + 1 == bytes.len;
            if (!nested || levels == KEY_LEVELS_MAX || (empty && syntax == TOPIC_NATS)) {
                len = 0;
            } else {
                levels++;
                level_start = i + 1;
            }
        }
        if (len > 0) {
            text_add(out, bytes.data + i, len);
            i += len;
        } else {
            text_add(out, (const char[]){'%', HEX[byte >> 4], HEX[byte & 15]}, 3);
            i++;
        }
    }
}

struct span topic_key(struct text *buffer, enum topic_syntax syntax, const char *filter,
                      const char *topic)
{
    size_t prefix = strcspn(filter, topic_wildcards(syntax));
    /* In MQTT, a/# also matches a and a/, of which nothing would remain. */
    if (strlen(topic) <= prefix) {
        return span_of(topic);
    }
    const char *rest = topic + prefix;
    if (strcmp(rest, "%") == 0) {
        return span_of("");
    }
    if (strchr(rest, '%') == NULL) {
        return span_of(rest);
    }
    buffer->len = 0;
    for (const char *at = rest; *at != '\0'; at++) {
        char byte = *at;
        const char *high = byte == '%' && at[1] != '\0' ? strchr(HEX, at[1]) : NULL;
        const char *low = high != NULL && at[2] != '\0' ? strchr(HEX, at[2]) : NULL;
        if (low != NULL) {
            byte = (char)((high - HEX) * 16 + (low - HEX));
            at += 2;
        }
        text_add(buffer, &byte, 1);
    }
    struct text again = {0};
    topic_add(&again, syntax, text_span(buffer), true);
    bool encoded = span_is(text_span(&again), rest);
    text_fini(&again);
    return encoded ? text_span(buffer) : span_of(rest);
}
