/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the features of Hugging Face data sets. They give meaning to single columns, such as the
 * names of classes, but lie in the metadata of the whole schema. */
#include "table/form.h"
#include "table/json_reader.h"

static const char features_key[] = "huggingface";

/* A member of a JSON object. All zero if it is absent. */
struct features_member {
    struct msy_json_span name, value;
};

static struct features_member features_get(struct msy_json_span object, const char *name)
{
    struct features_member member;
    uint8_t decoded[1024];
    const bool is_object = object.len > 0 && object.at[0] == '{';
    while (is_object && msy_json_next(&object, &member.name, &member.value)) {
        meshsync_bytes text = msy_bytes(member.name.at, member.name.len);
        if ((text.len <= sizeof decoded || !msy_json_has_escapes(text)) &&
            msy_json_unescape(text, decoded, &text) && msy_bytes_equal(text, msy_key_name(name))) {
            return member;
        }
    }
    return (struct features_member){.name.len = 0};
}

/* Returns the object of features, or an empty span. *entry is the value that holds it, if any. */
static struct msy_json_span features_find(const char *metadata, meshsync_bytes *entry)
{
    const struct msy_json_span none = {NULL, 0};
    uint32_t count = 0;
    meshsync_bytes json;
    *entry = msy_bytes(NULL, 0);
    if (metadata != NULL) {
        memcpy(&count, metadata, sizeof count);
        metadata += sizeof count;
    }
    while (count-- > 0) {
        const bool found =
            msy_bytes_equal(msy_form_metadata_next(&metadata), msy_key_name(features_key));
        const meshsync_bytes value = msy_form_metadata_next(&metadata);
        *entry = found ? value : *entry;
    }
    if (entry->data == NULL || !msy_json_check(*entry, &json)) {
        return none;
    }
    const struct msy_json_span all =
        features_get(features_get(msy_json_span_of(json), "info").value, "features").value;
    return all.len > 0 && all.at[0] == '{' ? all : none;
}

bool msy_form_has_features(const char *metadata)
{
    meshsync_bytes entry;
    return features_find(metadata, &entry).len > 0;
}

/* Moves past the next list of class names in a feature, and returns it or nothing. */
static meshsync_bytes features_next_names(struct msy_json_span *rest)
{
    static const char start[] = "\"names\": [";
    const char *from = memmem(rest->at, rest->len, start, sizeof start - 1);
    const char *end = rest->at + rest->len;
    const char *to = from != NULL ? memmem(from, (size_t)(end - from), "\"]", 2) : NULL;
    if (to == NULL) {
        return msy_bytes(NULL, 0);
    }
    *rest = (struct msy_json_span){to, (size_t)(end - to)};
    return msy_bytes(from, (size_t)(to - from));
}

/* Compares the class names of `given` with those of `own`, and returns 0 if they agree. The other
 * members of a feature differ between the versions of that library. */
static int features_compare(struct msy_json_span own, struct msy_json_span given)
{
    int found = 0;
    while (own.len > 0 && given.len > 0) {
        const meshsync_bytes a = features_next_names(&own), b = features_next_names(&given);
        if (a.len == 0 || b.len == 0) {
            break;
        }
        const size_t common = (a.len < b.len ? a.len : b.len) + 1; /* With the closing quote. */
        found |= memcmp(a.data, b.data, common) != 0 ? MSY_CLASSES_OTHER
                 : a.len < b.len                     ? MSY_CLASSES_MORE
                 : a.len > b.len                     ? MSY_CLASSES_FEWER
                                                     : 0;
    }
    return found;
}

int msy_form_compare_classes(const struct msy_form *form, const char *column, const char *metadata,
                             const char *input)
{
    meshsync_bytes entry;
    const struct msy_json_span given = features_get(features_find(metadata, &entry), input).value;
    return features_compare(features_get(features_find(form->metadata, &entry), column).value,
                            given);
}

/* Inserts bytes into the form's metadata, and adds to the length or count at `counter`. */
static meshsync_status features_insert(struct msy_form *form, size_t at, meshsync_bytes bytes,
                                       size_t counter, size_t added)
{
    struct msy_buf *out = &form->extended;
    uint32_t number = 0;
    if (out->len == 0) {
        (void)(form->metadata != NULL
                   ? msy_buf_append(out, form->metadata,
                                    msy_arrow_metadata_bytes(form->metadata, SIZE_MAX))
                   : msy_buf_append(out, &number, sizeof number));
    }
    const size_t len = out->len;
    if (len == 0 || msy_buf_append(out, bytes.data, bytes.len) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memmove(out->data + at + bytes.len, out->data + at, len - at);
    memcpy(out->data + at, bytes.data, bytes.len);
    memcpy(&number, out->data + counter, sizeof number);
    number += (uint32_t)added;
    memcpy(out->data + counter, &number, sizeof number);
    form->metadata = (const char *)out->data;
    return MESHSYNC_OK;
}

meshsync_status msy_form_merge_feature(struct msy_form *form, const char *metadata,
                                       const char *column, bool grew)
{
    static const char blank[] = "\x0b\0\0\0huggingface\x18\0\0\0{\"info\":{\"features\":{}}}";
    meshsync_bytes entry;
    const struct features_member given = features_get(features_find(metadata, &entry), column);
    if (given.name.len == 0) {
        return MESHSYNC_OK;
    }
    struct msy_json_span all = features_find(form->metadata, &entry);
    meshsync_status status = MESHSYNC_OK;
    if (entry.data == NULL) {
        status = features_insert(form, sizeof(uint32_t), msy_bytes(blank, sizeof blank - 1), 0, 1);
        all = features_find(form->metadata, &entry);
    }
    const struct features_member own = features_get(all, column);
    const int classes = features_compare(own.value, given.value);
    const uint32_t place = msy_name_index_find(&form->index, msy_key_name(column));
    if (classes == MSY_CLASSES_OTHER && place != MSY_NAME_ABSENT) {
        form->columns[place].mislabelled = true;
    }
    if ((own.name.len > 0 && classes != MSY_CLASSES_MORE && !(grew && classes == 0)) ||
        all.len == 0) {
        return status;
    }
    const size_t at = (size_t)(all.at - form->metadata) + all.len - 1;
    const size_t counter = (size_t)((const char *)entry.data - form->metadata) - sizeof(uint32_t);
    if (own.name.len > 0) { /* JSON allows spaces in the place of the former value. */
        const size_t old = (size_t)(own.value.at - form->metadata);
        status =
            features_insert(form, old + own.value.len, msy_bytes(given.value.at, given.value.len),
                            counter, given.value.len);
        if (status == MESHSYNC_OK) {
            memset(form->extended.data + old, ' ', own.value.len);
        }
        return status;
    }
    const size_t len = (size_t)(given.value.at - given.name.at) + given.value.len;
    const bool follows = msy_json_count(msy_bytes(all.at, all.len)) > 0;
    status = features_insert(form, at, msy_bytes(given.name.at, len), counter, len);
    return status == MESHSYNC_OK && follows
               ? features_insert(form, at, msy_key_name(","), counter, 1)
               : status;
}
