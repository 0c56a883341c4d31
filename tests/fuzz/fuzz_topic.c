/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the mapping of keys to NATS subjects and MQTT topics. Any key must become a valid topic
 * from which it can be read again, and any topic must have a key. */
#include <stdlib.h>
#include <string.h>

#include "drivers/common/topic.h"
#include "reader/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void take(enum topic_syntax syntax, const char *filter, struct span input)
{
    struct text topic = {0};
    struct text buffer = {0};
    text_add(&topic, filter, 2);
    topic_add(&topic, syntax, input, true);
    const char *name = text_str(&topic);
    must(utf8_valid(name, topic.len) && strcspn(name, "\r\n\t") == topic.len);
    must(strpbrk(name, topic_wildcards(syntax)) == NULL);
    must(syntax != TOPIC_NATS ||
         (strchr(name, ' ') == NULL && strstr(name, "..") == NULL && name[topic.len - 1] != '.'));
    struct span key = topic_key(&buffer, syntax, filter, name);
    must(key.len == input.len && memcmp(key.data, input.data, key.len) == 0);

    topic.len = 0;
    text_add(&topic, input.data, input.len);
    must(topic_key(&buffer, syntax, filter, text_str(&topic)).len <= input.len);
    text_fini(&topic);
    text_fini(&buffer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct span input = {size > 0 ? (const char *)data : "", size};
    take(TOPIC_NATS, "p.>", input);
    take(TOPIC_MQTT, "p/#", input);
    return 0;
}
