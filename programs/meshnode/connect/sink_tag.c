/* SPDX-License-Identifier: Apache-2.0 */
/* Selects and describes the tags and aliases that a sink reports. */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "connect/sink.h"

enum { TAG_ALIASES_MAX = 8 }; /* The longest chain that the library reads. */

bool sink_key_is_tag(const struct sink_key *key)
{
    return strcmp(key->collection, SINK_TAGS) == 0;
}

bool sink_tag_wanted(const struct sink *sink, meshsync_bytes name, struct sink_key *key)
{
    const struct settings_list *patterns = &sink->settings->tags;
    char text[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    if (name.len == 0 || name.len >= sizeof text || !sink_key_set(key, SINK_TAGS, name)) {
        return false;
    }
    memcpy(text, name.data, name.len);
    bool wanted = false;
    for (size_t i = 0; !wanted && i < patterns->count; i++) {
        wanted = fnmatch(patterns->items[i], text, 0) == 0;
    }
    return wanted && strlen(text) == name.len;
}

bool sink_tag_changed(const struct sink *sink, const meshsync_event *event, struct sink_key *key)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    return meshsync_entry_part(event->key, 0, part, &len) == MESHSYNC_OK && len == 3 &&
           memcmp(part, "tag", len) == 0 &&
           meshsync_entry_part(event->key, 1, part, &len) == MESHSYNC_OK &&
           sink_tag_wanted(sink, (meshsync_bytes){part, len}, key);
}

meshsync_status sink_tag_next(struct sink *sink, const struct sink_key *key, size_t len,
                              meshsync_tag *tag)
{
    char after[sizeof tag->name];
    (void)snprintf(after, sizeof after, "%.*s", (int)len, (const char *)key->bytes);
    tag->size = sizeof *tag;
    return meshsync_tag_next(sink->connector->space, after, tag, &sink->values.reading.error);
}

/* Returns MESHSYNC_E_END if there is no such tag. The search starts just before its name. */
static meshsync_status tag_find(struct sink *sink, const struct sink_key *key, meshsync_tag *tag)
{
    struct sink_key at = *key;
    size_t stem = 0; /* It must be a valid name itself. */
    while (stem + 1 < key->len && key->bytes[stem] > ' ' && key->bytes[stem] <= '~') {
        stem++;
    }
    meshsync_status status = sink_tag_next(sink, key, stem, tag);
    while (status == MESHSYNC_OK && strncmp(tag->name, (const char *)key->bytes, key->len) <= 0) {
        (void)sink_key_set(&at, SINK_TAGS, meshsync_bytes_of(tag->name));
        if (sink_key_equal(&at, key)) {
            return MESHSYNC_OK;
        }
        status = sink_tag_next(sink, &at, at.len, tag);
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

meshsync_status sink_tag_describe(struct sink *sink, const struct sink_key *key)
{
    struct json_buffer *line = &sink->line;
    struct sink_key next;
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = tag_find(sink, key, &tag);
    for (int i = 0;
         status == MESHSYNC_OK && tag.clash == 0 && tag.of[0] != '\0' && i < TAG_ALIASES_MAX; i++) {
        (void)sink_key_set(&next, SINK_TAGS, meshsync_bytes_of(tag.of));
        status = tag_find(sink, &next, &tag);
    }
    json_buffer_text(line, "\"target\":");
    if (status == MESHSYNC_OK && tag.clash == 0 && tag.of[0] == '\0') {
        sink_add_bytes(line, meshsync_bytes_of(tag.name));
        json_buffer_text(line, ",\"note\":");
        sink_add_bytes(line, meshsync_bytes_of(tag.note));
    } else {
        json_buffer_text(line, "null");
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
