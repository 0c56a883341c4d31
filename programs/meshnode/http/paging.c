/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the lines of a list into one page of JSON. A page token names the first item of its page
 * rather than an offset, so that concurrent writes cannot make a client skip items. */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "http/request.h"
#include "http/server.h"

enum { PAGING_BYTES_MAX = 4 << 20 /* A client holds a whole page in memory. */ };

static enum MHD_Result paging_accept(void *user, enum MHD_ValueKind kind, const char *name,
                                     const char *value)
{
    unsigned *accepted = user;
    (void)kind;
    *accepted |= strcasecmp(name, "Accept") == 0 ? http_accepted(value) : 0;
    return MHD_YES;
}

/* Returns true if the command can start at a key. */
static bool paging_seeks(const struct request *request)
{
    return request->ctx.command->handler == cmd_scan ||
           request->ctx.command->handler == cmd_members;
}

static bool paging_is_full(const struct request *request)
{
    return request->lines >= request->page.size || request->out.len >= PAGING_BYTES_MAX;
}

static void paging_drop_option(struct cli_args *args, enum cli_option option)
{
    int kept = 0;
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option != option) {
            args->given[kept++] = args->given[i];
        }
    }
    args->given_count = kept;
}

static bool paging_read_token(struct request *request)
{
    struct paging *page = &request->page;
    const bool seeks = paging_seeks(request);
    uint8_t *bytes = NULL;
    size_t len = 0;
    const bool valid = page->token[0] == (seeks ? 'k' : 'i') &&
                       base64_parse(page->token + 1, strlen(page->token + 1), &bytes, &len) &&
                       (seeks || len == sizeof page->last);
    if (valid) { /* The decoded bytes are shorter than their text. */
        memcpy(page->token, len > 0 ? bytes : page->last, len);
        page->start = (meshsync_bytes){(const uint8_t *)page->token, len};
    }
    free(bytes);
    page->skipping = !seeks;
    return valid || request_refuse(request, 400, "page takes the 'next' of this list's last page");
}

bool paging_begin(struct request *request)
{
    struct paging *page = &request->page;
    unsigned accepted = 0;
    (void)mhd.get_connection_values(request->connection, MHD_HEADER_KIND, paging_accept, &accepted);
    const bool wants_pages = accepted == HTTP_ACCEPTS_JSON;
    if (page->token == NULL && page->size_text == NULL && !wants_pages) {
        return true;
    }
    const char *const sizes[] = {page->size_text, cli_text(&request->ctx.args, CLI_OPT_LIMIT)};
    page->size = sizes[0] == NULL && sizes[1] == NULL ? HTTP_PAGE_ITEMS : HTTP_SCAN_ROWS_MAX;
    for (size_t i = 0; i < 2; i++) {
        uint64_t size = page->size;
        if (sizes[i] != NULL && (!parse_u64(sizes[i], HTTP_SCAN_ROWS_MAX, &size) || size == 0)) {
            return request_refuse(request, 400, "%s takes 1 to %d; use page to read further pages",
                                  i == 0 ? "page_size" : "limit", HTTP_SCAN_ROWS_MAX);
        }
        page->size = size < page->size ? size : page->size;
    }
    paging_drop_option(&request->ctx.args, CLI_OPT_LIMIT);
    return page->token == NULL || page->token[0] == '\0' || paging_read_token(request);
}

static void paging_hash_part(void *state, const void *data, size_t len)
{
    (void)crypto_generichash_update(state, data, len);
}

/* Hashes the members that tell an item from the others of its list. */
static void paging_identify(const json_t *line, uint8_t id[HTTP_ID_BYTES])
{
    static const char *const names[] = {"id",      "name",   "role",    "address", "collection",
                                        "key",     "field",  "version", "device",  "hlc",
                                        "time_ms", "before", "after"};
    crypto_generichash_state state;
    (void)crypto_generichash_init(&state, NULL, 0, HTTP_ID_BYTES);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        /* The version of a text with conflicts changes with every commit. */
        const bool varies =
            strcmp(names[i], "version") == 0 && json_object_get(line, "alternatives") != NULL;
        const json_t *member = varies ? NULL : json_object_get(line, names[i]);
        json_write(member != NULL ? member : json_null(), JSON_ONE_LINE, paging_hash_part, &state);
    }
    if (json_object_get(line, "path") != NULL) { /* The tokens of other lists survive an update. */
        json_write(json_object_get(line, "path"), JSON_ONE_LINE, paging_hash_part, &state);
    }
    (void)crypto_generichash_final(&state, id, HTTP_ID_BYTES);
}

meshsync_bytes http_page_start(const struct cli_context *ctx, meshsync_bytes otherwise)
{
    const struct request *request = http_is_request(ctx) ? ctx->io.self : NULL;
    return request != NULL && request->page.start.data != NULL ? request->page.start : otherwise;
}

/* The token holds the stored key, because the text of a typed key can also mean a range. */
bool http_page_takes(struct cli_context *ctx, meshsync_bytes path, uint32_t part)
{
    struct request *request = http_is_request(ctx) ? ctx->io.self : NULL;
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    if (request == NULL || request->page.size == 0) {
        return true;
    }
    struct paging *page = &request->page;
    const bool valid = meshsync_entry_part(path, part, key, &len) == MESHSYNC_OK;
    if (!valid || paging_is_full(request)) {
        page->next = valid && page->next == NULL ? base64_text(key, len) : page->next;
        ctx->io.broken = ctx->io.broken || page->next == NULL;
        return false;
    }
    /* A scan takes the empty key for no bound, so a reverse scan cannot start there. */
    return len == 0 || page->start.data == NULL || page->start.len > 0 ||
           !cli_given(&ctx->args, CLI_OPT_REVERSE);
}

/* Like http_page_takes(), for a list that is read from its beginning. */
static bool paging_takes_line(struct request *request, const json_t *line)
{
    struct paging *page = &request->page;
    uint8_t id[HTTP_ID_BYTES];
    paging_identify(line, id);
    page->skipping = page->skipping && memcmp(id, page->start.data, sizeof id) != 0;
    if (page->skipping || page->next != NULL) {
        return false;
    }
    /* Items that look alike stay on one page, because a token names the first of them. */
    if (paging_is_full(request) && memcmp(id, page->last, sizeof id) != 0) {
        page->next = base64_text(id, sizeof id);
        request->ctx.io.broken = request->ctx.io.broken || page->next == NULL;
        return false;
    }
    memcpy(page->last, id, sizeof id);
    return true;
}

void paging_add(struct request *request, json_t *line)
{
    struct io *io = &request->ctx.io;
    if (!paging_seeks(request) && !paging_takes_line(request, line)) {
        return;
    }
    unreadable_note(request, line);
    io_text(io, request->lines++ == 0 ? "{\"items\":[" : ",");
    json_print(io, line);
}

void paging_end(struct request *request)
{
    const struct paging *page = &request->page;
    struct io *io = &request->ctx.io;
    if (page->next != NULL && !request->interrupted && !io->broken &&
        request->ctx.status == MESHSYNC_E_CANCELLED) {
        request_clear_error(request); /* The full page has stopped the command. */
    }
    if (request->code != CLI_EXIT_DONE) {
        return;
    }
    if (page->skipping) {
        (void)request_refuse(request, 410,
                             "the first item of this page has left the list; start again without "
                             "page");
        return;
    }
    io_text(io, request->lines == 0 ? "{\"items\":[]" : "]");
    if (page->next != NULL) {
        io_text(io, paging_seeks(request) ? ",\"next\":\"k" : ",\"next\":\"i");
        io_text(io, page->next);
        io_text(io, "\"");
    }
    io_text(io, "}\n");
}
