/* SPDX-License-Identifier: Apache-2.0 */
/* Quotes commands for a shell. Keys that a terminal or an argument cannot carry are in hex. */
#include "ml/dependents/command.h"

#include <meshsync/table.h>

#include "base/utf8.h"

enum { COMMAND_WORD_BYTES = 2 * MESHSYNC_PATH_BYTES_MAX + 1 };

meshsync_status msy_command_init(struct msy_command *command,
                                 const meshsync_dependents_options *options, meshsync_error *error)
{
    *command = (struct msy_command){.options.size = sizeof command->options, .error = error};
    meshsync_status status = msy_ml_given(options, "options", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(options, &command->options, sizeof command->options,
                                      "options", error);
    }
    return status == MESHSYNC_OK && command->options.found == NULL
               ? msy_ml_given(NULL, "options.found", error)
               : status;
}

meshsync_status msy_dependents_columns(meshsync_space *space, const char *name,
                                       meshsync_table **table, meshsync_table_info *info,
                                       meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = meshsync_table_open(space, name, &options, table, error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_table_get_info(*table, snapshot, info, error) : status;
    meshsync_snapshot_close(snapshot);
    return status;
}

void msy_command_raw(struct msy_command *command, const char *text)
{
    const size_t len = strlen(text);
    if (command->status == MESHSYNC_OK) {
        command->status = msy_ml_reserve(&command->text, &command->capacity, command->len + len + 1,
                                         1, command->error);
    }
    if (command->status == MESHSYNC_OK) {
        memcpy(command->text + command->len, text, len + 1);
        command->len += len;
    }
}

void msy_command_option(struct msy_command *command, const char *flag, const char *value)
{
    static const char safe[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./";
    const char *quote = value[0] != '\0' && value[strspn(value, safe)] == '\0' ? "" : "'";
    msy_command_raw(command, " ");
    msy_command_raw(command, flag);
    msy_command_raw(command, quote);
    for (; *value != '\0'; value++) {
        const char one[] = {*value, '\0'};
        msy_command_raw(command, *value == '\'' ? "'\"'\"'" : one);
    }
    msy_command_raw(command, quote);
}

void msy_command_verb(struct msy_command *command, const char *verb)
{
    msy_command_raw(command, "meshnode");
    if (command->options.folder != NULL) {
        msy_command_option(command, "-d ", command->options.folder);
    }
    msy_command_raw(command, " ");
    msy_command_raw(command, verb);
}

void msy_command_arguments(struct msy_command *command, const char *space, const char *collection,
                           const char *last)
{
    const char *const words[] = {space, collection, last};
    bool has_ended_options = false;
    for (size_t i = 0; i < 3 && words[i] != NULL; i++) {
        const bool ends = !has_ended_options && words[i][0] == '-';
        msy_command_option(command, ends ? "-- " : "", words[i]);
        has_ended_options = has_ended_options || ends;
    }
}

/* False for bytes that output would escape: controls, backslashes and marks of direction. */
static bool command_is_text(meshsync_bytes bytes)
{
    bool is_text = msy_utf8_prefix(bytes.data, bytes.len) == bytes.len;
    for (size_t i = 0; i < bytes.len && is_text; i++) {
        const uint8_t *at = bytes.data + i;
        is_text = at[0] >= ' ' && at[0] != 0x7f && at[0] != '\\' && at[0] != 0xef &&
                  !(at[0] == 0xc2 && at[1] <= 0xad) && !(at[0] == 0xd8 && at[1] == 0x9c) &&
                  !(at[0] == 0xe2 && at[1] <= 0x81);
    }
    return is_text;
}

/* Gets the argument that meshnode reads as this key. Returns false if there is no simple one. */
static bool command_key(meshsync_space *space, const meshsync_dependent *copy, char *word)
{
    const meshsync_bytes key = copy->path.parts[0];
    meshsync_table_info info = {.size = sizeof info};
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    meshsync_table *table = NULL;
    size_t count = 0, len = COMMAND_WORD_BYTES - 1;
    bool has = msy_dependents_columns(space, copy->collection, &table, &info, NULL) == MESHSYNC_OK;
    if (has && info.key_count > 0) {
        has = meshsync_table_key_read(table, key, cells, &count, NULL) == MESHSYNC_OK &&
              count == 1 && meshsync_cell_text(cells, word, &len, NULL) == MESHSYNC_OK;
    } else if (has) {
        len = key.len;
        memcpy(word, key.data, len);
    }
    meshsync_table_close(table);
    word[has ? len : 0] = '\0';
    return has && command_is_text(msy_bytes(word, len));
}

void msy_command_erase(struct msy_command *command, meshsync_space *space,
                       const meshsync_dependent *copy, bool is_unseen)
{
    const meshsync_bytes *parts = copy->path.parts;
    char key[COMMAND_WORD_BYTES], field[COMMAND_WORD_BYTES];
    size_t len = 0;
    bool is_text = command_key(space, copy, key);
    for (size_t i = 1; i < copy->path.parts_count && is_text; i++) {
        is_text = parts[i].len > 0 && command_is_text(parts[i]) &&
                  memchr(parts[i].data, '.', parts[i].len) == NULL;
        memcpy(field + len, parts[i].data, parts[i].len);
        len += parts[i].len;
        field[len++] = '.';
    }
    msy_command_verb(command, is_text ? "erase" : "erase --hex");
    msy_command_raw(command, is_unseen ? " --if-present" : "");
    if (!is_text) {
        len = 0;
        for (size_t i = 0; i < copy->path.parts_count; i++) {
            meshsync_hex_format(parts[i].data, parts[i].len, key + len);
            len += 2 * parts[i].len;
            key[len++] = i + 1 < copy->path.parts_count ? '.' : '\0';
        }
    } else if (len > 0) {
        field[len - 1] = '\0';
        msy_command_option(command, "--field=", field);
    }
    msy_command_arguments(command, copy->space, copy->collection, key);
}

meshsync_status msy_command_report(struct msy_command *command, meshsync_dependent dependent)
{
    dependent.command = command->text;
    command->len = 0;
    return command->status != MESHSYNC_OK ||
                   command->options.found(command->options.user, &dependent) == 0
               ? command->status
               : msy_fail(command->error, MESHSYNC_E_CANCELLED, "the callback cancelled the list");
}
