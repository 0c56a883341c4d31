/* SPDX-License-Identifier: Apache-2.0 */
/* Writes CSV fields, and parses the options that set their style. */
#include "import_export/csv_write.h"

#include <string.h>

int csv_style_read(struct cli_context *ctx, struct cell_style *style)
{
    const char *separator = cli_text(&ctx->args, CLI_OPT_SEPARATOR);
    const char *decimal = cli_text(&ctx->args, CLI_OPT_DECIMAL);
    if (separator != NULL) {
        bool tab = strcmp(separator, "tab") == 0 || strcmp(separator, "\\t") == 0;
        if (!tab && (strlen(separator) != 1 || strchr("\"\r\n", separator[0]) != NULL)) {
            return cli_usage(ctx, "--separator takes one character, or 'tab', not '%s'", separator);
        }
        style->separator = tab ? '\t' : separator[0];
    }
    if (decimal != NULL) {
        if (strcmp(decimal, ".") != 0 && strcmp(decimal, ",") != 0) {
            return cli_usage(ctx, "--decimal takes '.' or ',', not '%s'", decimal);
        }
        style->decimal = decimal[0];
    }
    return CLI_EXIT_DONE;
}

void csv_write_quoted(struct io *io, const char *data, size_t len)
{
    size_t from = 0;
    io_text(io, "\"");
    for (size_t i = 0; i < len; i++) {
        if (data[i] == '"') {
            io_out(io, data + from, i + 1 - from);
            from = i; /* Write the quote twice. */
        }
    }
    io_out(io, data + from, len - from);
    io_text(io, "\"");
}

bool csv_needs_quotes(const char *data, size_t len, char separator)
{
    bool quoted = len == 0 || cell_is(data, len, "") || data[0] == ' ' || data[len - 1] == ' ';
    for (size_t i = 0; i < len && !quoted; i++) {
        quoted = data[i] == separator || data[i] == '"' || data[i] == '\n' || data[i] == '\r';
    }
    return quoted;
}

void csv_write_field(struct io *io, const char *data, size_t len, char separator)
{
    if (csv_needs_quotes(data, len, separator)) {
        csv_write_quoted(io, data, len);
    } else {
        io_out(io, data, len);
    }
}
