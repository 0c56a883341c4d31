/* SPDX-License-Identifier: Apache-2.0 */
/* Derives an Arrow field from the example in the metadata of an input column of JSON text. A load
 * takes new members from it, as it does from the field of a typed input. */
#include "table/json_reader.h"
#include "table/load.h"
#include "table/type_members.h"

struct example_parser {
    struct msy_arena *arena;
    uint32_t fields;
    meshsync_status status;
};

/* Returns NULL after a failure. */
static struct ArrowSchema *example_node(struct example_parser *parser, const char *format,
                                        const char *name, size_t count)
{
    if (parser->status == MESHSYNC_OK && count > MSY_ARROW_FIELDS_MAX - parser->fields) {
        parser->status = MESHSYNC_E_LIMIT;
    }
    if (parser->status != MESHSYNC_OK) {
        return NULL;
    }
    struct ArrowSchema *node = msy_arena_take(parser->arena, sizeof *node + count * sizeof(void *));
    if (node == NULL) {
        parser->status = MESHSYNC_E_NO_MEMORY;
        return NULL;
    }
    parser->fields += (uint32_t)count;
    *node = (struct ArrowSchema){.format = format,
                                 .name = name,
                                 .flags = ARROW_FLAG_NULLABLE,
                                 .n_children = (int64_t)count,
                                 .children = (struct ArrowSchema **)(void *)(node + 1)};
    return node;
}

static const char *example_format(struct msy_json_span json)
{
    switch (json.at[0]) {
    case 'n': return "n";
    case 't':
    case 'f': return "b";
    case '"': return "u";
    case '[': return "+l";
    case '{': return "+s";
    default: return memchr(json.at, '.', json.len) != NULL ? "g" : "l";
    }
}

/* `type` is that of the column's part, or all zeros. It tells maps from structs. The caller has
 * limited the depth of the JSON. */
static struct ArrowSchema *example_schema(struct example_parser *parser, const char *name,
                                          struct msy_json_span json, meshsync_type type)
{
    const bool object = json.at[0] == '{';
    const struct msy_members *members = type.lists == 0 ? msy_members_of(&type) : NULL;
    const meshsync_type none = {0};
    struct msy_json_span quoted, value = {"null", 4};
    if (json.at[0] == '[' || (object && members != NULL && type.kind == MESHSYNC_KIND_MAP)) {
        struct ArrowSchema *node = example_node(parser, object ? "+m" : "+l", name, 1);
        struct ArrowSchema *entries = object ? example_node(parser, "+s", "entries", 2) : node;
        struct msy_json_span first;
        value = msy_json_next(&json, object ? &quoted : NULL, &first) ? first : value;
        if (node != NULL && entries != NULL && object) {
            node->children[0] = entries;
            entries->children[0] = example_node(parser, "u", "key", 0);
            entries->children[1] = example_schema(parser, "value", value, members->items[1].type);
        } else if (node != NULL && !object) {
            const bool list = type.lists > 0;
            type.lists = (uint8_t)(type.lists - list);
            node->children[0] = example_schema(parser, "item", value, list ? type : none);
        }
        return node;
    }
    struct ArrowSchema *node =
        example_node(parser, example_format(json), name,
                     object ? msy_json_count(msy_bytes(json.at, json.len)) : 0);
    for (size_t i = 0; node != NULL && object && msy_json_next(&json, &quoted, &value); i++) {
        char *text = msy_arena_take(parser->arena, quoted.len);
        size_t len = 0;
        if (text == NULL || !msy_json_decode(quoted, text, &len)) {
            parser->status = text == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_E_INVALID;
            break;
        }
        text[len] = '\0';
        const meshsync_type *known = members != NULL ? msy_member_type(members, text) : NULL;
        node->children[i] = example_schema(parser, text, value, known != NULL ? *known : none);
    }
    return node;
}

meshsync_status msy_load_example(struct msy_load *load, uint32_t i,
                                 const struct msy_arrow_field **field)
{
    struct example_parser parser = {.arena = &load->plan};
    struct msy_arrow_field root;
    *field = &load->input.children[load->sources[i].input];
    struct msy_json_span json =
        msy_json_span_of(msy_arrow_metadata_value((*field)->schema->metadata, "meshsync.example"));
    if (json.len == 0 || (*field)->own.kind != MESHSYNC_KIND_JSON || (*field)->own.lists > 0 ||
        !msy_json_valid(&json, MSY_ARROW_EXACT_DEPTH_MAX)) {
        return MESHSYNC_OK;
    }
    struct ArrowSchema *schema = example_node(&parser, "+s", "", 1);
    if (schema != NULL) {
        schema->children[0] = example_schema(&parser, (*field)->name, json, load->columns[i].type);
    }
    const meshsync_status status = parser.status == MESHSYNC_OK
                                       ? msy_arrow_parse(schema, &load->plan, &root, NULL)
                                       : parser.status;
    *field = status == MESHSYNC_OK ? root.children : *field;
    /* Without an example, the conversion refuses the new members. */
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}
