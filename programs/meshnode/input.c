/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a command's whole input into memory, as bytes or as UTF-8 text. */
#include "input.h"

#include <stdlib.h>
#include <string.h>

#include "reader/encoding.h"

int read_input(struct cli_context *ctx, size_t max, uint8_t **data, size_t *len)
{
    size_t cap = 0;
    *data = NULL;
    *len = 0;
    for (;;) {
        if (*len == cap) {
            cap = cap == 0 ? 16384 : cap * 2;
            uint8_t *more = realloc(*data, cap);
            if (more == NULL) {
                return no_memory(ctx);
            }
            *data = more;
        }
        ssize_t n = io_read(&ctx->io, *data + *len, cap - *len);
        if (n < 0) {
            return cli_fail(ctx, MESHSYNC_E_IO, "the input could not be read");
        }
        if (n == 0) {
            return CLI_EXIT_DONE;
        }
        *len += (size_t)n;
        if (*len > max) {
            return cli_fail(ctx, MESHSYNC_E_LIMIT,
                            "the input is larger than the limit of %zu bytes", max);
        }
    }
}

int read_encoding(struct cli_context *ctx, const char **encoding)
{
    *encoding = cli_text(&ctx->args, CLI_OPT_ENCODING);
    return *encoding == NULL || source_supports(*encoding)
               ? CLI_EXIT_DONE
               : cli_usage(
                     ctx,
                     "--encoding: unknown encoding '%s'; 'iconv -l' lists the supported encodings",
                     *encoding);
}

static ssize_t text_of_memory(void *self, void *data, size_t len)
{
    meshsync_bytes *left = self;
    size_t part = len < left->len ? len : left->len;
    if (part > 0) {
        memcpy(data, left->data, part);
        left->data += part;
        left->len -= part;
    }
    return (ssize_t)part;
}

/* Converts bytes to zero-terminated UTF-8 in text, which must be large enough. */
static int text_convert(struct cli_context *ctx, meshsync_bytes bytes, char *text, size_t capacity,
                        size_t *len)
{
    struct source source;
    ssize_t n = 0;
    source_init(&source, (struct reader_input){.read = text_of_memory, .self = &bytes},
                cli_text(&ctx->args, CLI_OPT_ENCODING));
    *len = 0;
    while ((n = source_read(&source, text + *len, capacity - *len)) > 0) {
        *len += (size_t)n;
    }
    text[*len] = '\0';
    int code = n == 0 ? CLI_EXIT_DONE : cli_fail(ctx, MESHSYNC_E_INVALID, "%s", source.problem);
    source_fini(&source);
    return code;
}

int read_text(struct cli_context *ctx, size_t max, char **text, size_t *len)
{
    uint8_t *data = NULL;
    size_t data_len = 0;
    *text = NULL;
    const char *encoding = NULL;
    int code = read_encoding(ctx, &encoding);
    code = code == CLI_EXIT_DONE ? read_input(ctx, max, &data, &data_len) : code;
    if (code == CLI_EXIT_DONE) {
        /* Two bytes of UTF-16 need at most three bytes of UTF-8. One byte of TSCII needs 12. */
        size_t capacity = (encoding != NULL ? 12 * data_len : data_len + data_len / 2) + 16;
        *text = malloc(capacity);
        code = *text != NULL
                   ? text_convert(ctx, (meshsync_bytes){data, data_len}, *text, capacity, len)
                   : no_memory(ctx);
    }
    free(data);
    return code;
}
