/* SPDX-License-Identifier: Apache-2.0 */
/* Converts values, keys and field paths between the library's types and the JSON forms described in
 * docs/reference/cli.md. */
#ifndef MESHNODE_VALUES_VALUES_H
#define MESHNODE_VALUES_VALUES_H

#include <jansson.h>

#include "cli.h"
#include "reader/json_text.h"
#include "reader/utf8.h"

/* 2^53, the limit up to which every JSON parser represents integers exactly. */
#define VALUES_EXACT_MAX 9007199254740992

enum { VALUES_TYPE_NAME_MAX = 8 };

/* ---- base64url without padding ---- */
/* Returns a string that the caller frees, or NULL if out of memory. */
char *base64_text(const void *data, size_t len);
/* Returns false if the text is invalid or memory runs out. The caller frees *data, which has space
 * for one extra byte. */
bool base64_parse(const char *text, size_t text_len, uint8_t **data, size_t *len);

/* The json_of functions return a new reference, or NULL if out of memory. */
json_t *json_of_bytes(meshsync_bytes bytes); /* A string if valid UTF-8, otherwise {"b64":...}. */
json_t *json_b64_object(meshsync_bytes bytes);
/* Commands keep the form of timestamps that earlier releases printed. */
enum msgpack_times { TIMES_AS_EXT, TIMES_AS_TEXT };
/* Decodes MessagePack, using {"b64":...} for binary data and {"ext":...,"b64":...} for extensions.
 * Also returns NULL if the value has no JSON form. */
json_t *json_of_msgpack(meshsync_bytes bytes, enum msgpack_times times);
json_t *json_of_b64(const void *data, size_t len); /* A plain base64url string. */
json_t *json_of_hex(const uint8_t *data, size_t len);
json_t *json_of_u64(uint64_t number); /* A string if the number exceeds 2^53. */
json_t *json_of_i64(int64_t number);
json_t *json_of_hlc(uint64_t hlc); /* Always a string. */
json_t *json_of_token(const meshsync_token *token);
/* Sets *type to the name of the value's type, or to NULL if the JSON implies the type. */
json_t *json_of_value(const meshsync_value *value, const char **type);
/* json_of_array() returns an object {"array","dtype","shape"}, and json_of_row() returns
 * {"row","version"}. */
json_t *json_of_array(const meshsync_value *value);
json_t *json_of_row(const meshsync_value *value);
/* Returns {"content","size"} and, if `writable`, the "reference" that 'import' needs. */
json_t *json_of_reference(const meshsync_value *value, bool writable);
/* Adds "value" to object, and "type" if needed. Returns false if out of memory. */
bool json_set_value(json_t *object, const meshsync_value *value);
/* Returns the parts of an encoded path from index `first` onward, as a possibly empty array. */
json_t *json_of_parts(meshsync_bytes key, uint32_t first);
json_t *json_of_part(meshsync_bytes key, uint32_t index); /* NULL if the part does not exist. */
/* Prints JSON without a line ending. */
void json_print(struct io *io, const json_t *json);
/* Prints line and releases the reference. Returns false if line is NULL. */
bool json_line(struct cli_context *ctx, json_t *line);
/* Adds a member and takes the reference to it. Returns false on failure, or if member is NULL. */
bool json_put(json_t *object, const char *name, json_t *member);

/* A value together with its storage. */
struct owned_value {
    meshsync_value value;
    void *memory; /* Owned, or NULL. */
};
void owned_value_fini(struct owned_value *owned);
/* Returns false if out of memory. */
bool owned_value_copy(struct owned_value *owned, const meshsync_value *value);
/* Returns the length of a value's bytes, or of the content that it references. */
uint64_t value_length(const meshsync_value *value);
const char *content_kind_name(int32_t kind);

/* A byte string together with its storage. */
struct owned_bytes {
    meshsync_bytes bytes;
    uint8_t *memory; /* Owned, or NULL. */
};
void owned_bytes_fini(struct owned_bytes *owned);

/* The one message of these conversions that means E_LIMIT. */
extern const char value_too_large[];
/* Conversions from JSON. Each returns NULL on success, or an error message. Release *out in either
 * case. */
const char *value_from_json(const json_t *json, const char *type, struct owned_value *out);
const char *value_of_array(const json_t *json, struct owned_value *out);
const char *value_of_row(const json_t *json, struct owned_value *out);
const char *value_of_reference(const json_t *json, struct owned_value *out);
const char *bytes_from_json(const json_t *json, struct owned_bytes *out);

/* Returns a STRING value if text is valid UTF-8, or a BYTES value otherwise. The value borrows
 * text. */
meshsync_value value_from_text(const char *text, size_t len);
/* Parses JSON text and converts it like value_from_json(). *problem receives the details of a
 * syntax error. `type` is a type name, or NULL. */
const char *value_from_json_text(const char *text, size_t len, const char *type,
                                 struct owned_value *out, struct json_syntax_error *problem);
const char *value_type_name(int32_t type);
/* Returns -1 if the name is unknown. */
int32_t value_type_by_name(const char *name);

/* A path: a key followed by nested field names. */
struct field_path {
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    size_t count;
    void *memory[MESHSYNC_PATH_PARTS_MAX]; /* Owned, or NULL. */
};
void field_path_init(struct field_path *path, meshsync_bytes key);
void field_path_fini(struct field_path *path);
/* Appends the field names in a dotted text, such as "a.b", to the path. Returns an error message,
 * or NULL on success. */
const char *field_path_add_dotted(struct field_path *path, const char *text, size_t len);
/* Appends the fields in a JSON array, or a single field. Returns an error message, or NULL on
 * success. */
const char *field_path_add_json(struct field_path *path, const json_t *fields);
meshsync_path field_path_get(const struct field_path *path);
/* Formats the parts of an encoded path from index `first` onward as dotted text. The caller
 * releases the result, whose memory is NULL if allocation failed. */
struct owned_bytes field_dotted(meshsync_bytes key, uint32_t first);

#endif
