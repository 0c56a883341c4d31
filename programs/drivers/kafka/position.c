/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the position of a Kafka source. */
#include "drivers/kafka/position.h"

#include <inttypes.h>

static bool position_number(struct span *rest, int64_t *number)
{
    struct span value;
    return scan_next(rest, NULL, &value) && scan_int(value, number);
}

static bool position_partition(struct span *rest, struct kafka_partition *one)
{
    return position_number(rest, &one->next) && position_number(rest, &one->last) &&
           position_number(rest, &one->checksum) && one->last >= -1 && one->last < one->next;
}

static bool position_anchor(struct span rest, struct kafka_position *position)
{
    struct kafka_partition at = {.next = 0};
    int64_t partition = 0;
    int64_t stamp = 0;
    if (rest.data != NULL &&
        (!position_number(&rest, &partition) || partition < 0 || partition >= position->count ||
         !position_partition(&rest, &at) || !position_number(&rest, &stamp) || stamp < 0)) {
        return false;
    }
    position->anchor = (struct kafka_anchor){(int)partition, stamp, at};
    return true;
}

bool kafka_position_read(struct span json, const char *topic, struct kafka_position *position)
{
    const struct span name = scan_member(json, "topic");
    if (name.len < 2 || !span_is((struct span){name.data + 1, name.len - 2}, topic)) {
        return false;
    }
    struct span item;
    position->count = 0;
    if (!scan_int(scan_member(json, "current_ms"), &position->current_ms) ||
        position->current_ms < 0) {
        position->current_ms = 0;
    }
    for (struct span rest = scan_member(json, "partitions"); scan_next(&rest, NULL, &item);) {
        struct kafka_partition one;
        if (position->count == KAFKA_PARTITIONS_MAX || !position_partition(&item, &one)) {
            return false;
        }
        position->partitions[position->count++] = one;
    }
    return position->count > 0 && position_anchor(scan_member(json, "anchor"), position);
}

void kafka_position_write(const struct kafka_position *position, const char *topic,
                          struct text *out)
{
    text_printf(out, "{\"topic\":\"%s\",\"partitions\":[[", topic);
    for (int i = 0; i < position->count; i++) {
        text_add_int(out, position->partitions[i].next);
        text_add_str(out, ",");
        text_add_int(out, position->partitions[i].last);
        text_add_str(out, ",");
        text_add_int(out, position->partitions[i].checksum);
        text_add_str(out, i + 1 < position->count ? "],[" : "]]");
    }
    const struct kafka_anchor *anchor = &position->anchor;
    if (anchor->at.next > 0) {
        text_printf(out, ",\"anchor\":[%d,%" PRId64 ",%" PRId64 ",%" PRId64 ",%" PRId64 "]",
                    anchor->partition, anchor->at.next, anchor->at.last, anchor->at.checksum,
                    anchor->stamp);
    }
    if (position->current_ms > 0) {
        text_add_str(out, ",\"current_ms\":");
        text_add_int(out, position->current_ms);
    }
    text_add_str(out, "}");
}
