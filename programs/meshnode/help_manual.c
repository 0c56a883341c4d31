/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the command table, the option table and the samples of JSON output as a reference. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "help.h"
#include "http/routes.h"
#include "values/values.h"

/* Stands for any command that uses a node, and so has only the common options. */
static const struct cli_command manual_any_command = {.name = "", .arguments = ""};

static bool manual_is_common(const struct cli_command *command, enum cli_option option)
{
    return cli_accepts(&manual_any_command, option) &&
           cli_option_help(command, option) == cli_option_table[option].help;
}

static bool manual_is_repeatable(enum cli_option option)
{
    return cli_option_table[option].argument != NULL && !cli_option_is_single(option);
}

/* Dashes and quotes remain ASCII, so that commands can be copied from the page. */
static void man_characters(struct io *io, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        switch (text[i]) {
        case '\\': io_text(io, "\\e"); break;
        case '-': io_text(io, "\\-"); break;
        case '\'': io_text(io, "\\(aq"); break;
        default: io_out(io, text + i, 1); break;
        }
    }
}

static void man_text(struct io *io, const char *text)
{
    man_characters(io, text, strlen(text));
}

/* Lines are filled, except for list items and indented lines. */
static void man_lines(struct io *io, const char *text)
{
    for (const char *at = text; *at != '\0'; at += strspn(at, "\n")) {
        const size_t len = strcspn(at, "\n");
        const bool alone = at[0] == ' ' || at[0] == '-';
        io_text(io, alone ? ".br\n\\&" : "\\&");
        man_characters(io, at, len);
        io_text(io, alone ? "\n.br\n" : "\n");
        at += len;
    }
}

static void man_options(struct io *io, const struct cli_command *command, bool common)
{
    for (enum cli_option i = 0; i < CLI_OPT_COUNT; i++) {
        if (!cli_accepts(command, i) || manual_is_common(command, i) != common) {
            continue;
        }
        const struct cli_option_info option = cli_option_describe(command, i);
        io_text(io, ".TP\n\\fB");
        if (option.letter != 0) {
            io_printf(io, "\\-%c, ", option.letter);
        }
        io_text(io, "\\-\\-");
        man_text(io, option.name);
        io_text(io, "\\fR ");
        man_text(io, option.argument != NULL ? option.argument : "");
        io_text(io, "\n\\&");
        man_text(io, option.help);
        io_text(io, manual_is_repeatable(i) ? "; may be repeated\n" : "\n");
    }
}

static void man_samples(struct io *io, const struct cli_command *command)
{
    char name[40];
    (void)snprintf(name, sizeof name, ",%s,", command->name);
    for (const struct http_shape *shape = http_shapes; shape->name != NULL; shape++) {
        if (strstr(shape->commands, name) != NULL) {
            io_text(io, shape->when != NULL ? ".PP\nJSON output " : ".PP\nJSON output");
            man_text(io, shape->when != NULL ? shape->when : "");
            io_text(io, ":\n.RS 4\n.EX\n");
            man_text(io, shape->sample);
            io_text(io, ".EE\n.RE\n");
        }
    }
}

static void man_command(struct io *io, const struct cli_command *command)
{
    io_text(io, ".SS meshnode ");
    man_text(io, command->name);
    io_text(io, " ");
    man_text(io, command->arguments);
    io_text(io, "\n");
    man_text(io, command->summary);
    io_text(io, ".\n");
    man_lines(io, command->details != NULL ? command->details : "");
    man_options(io, command, false);
    man_samples(io, command);
}

void help_man(struct io *io)
{
    io_text(io, ".TH MESHNODE 1 \"\" \"meshsync " MESHSYNC_VERSION_STRING "\" \"User Commands\"\n"
                ".nr HY 0\n.nh\n.ad l\n.SH NAME\n"
                "meshnode \\- keep data sets, folders and tables in sync between machines\n"
                ".SH SYNOPSIS\n");
    man_lines(io, HELP_SYNOPSIS);
    io_text(io, ".SH DESCRIPTION\n");
    man_lines(io, help_introduction);
    io_text(io, ".SH OPTIONS\nEvery command that uses a node accepts these options.\n");
    man_options(io, &manual_any_command, true);
    man_samples(io, &manual_any_command);
    for (size_t topic = 0; help_topic_title(topic) != NULL; topic++) {
        io_text(io, ".SH ");
        for (const char *at = help_topic_title(topic); *at != '\0'; at++) {
            io_printf(io, "%c", toupper((unsigned char)*at));
        }
        io_text(io, "\n");
        help_each(io, topic, man_command);
    }
    io_text(io, ".SH EXIT STATUS\n");
    man_lines(io, help_exit_codes);
    io_text(io, ".SH SEE ALSO\nThe page docs/reference/cli.md of the manual describes times,\n"
                "durations, sizes, the environment and the meaning of the JSON keys.\n");
}

static json_t *manual_json_options(const struct cli_command *command)
{
    json_t *options = json_array();
    for (enum cli_option i = 0; i < CLI_OPT_COUNT; i++) {
        if (!cli_accepts(command, i)) {
            continue;
        }
        const struct cli_option_info option = cli_option_describe(command, i);
        const char letter[] = {option.letter, '\0'};
        json_t *item = json_pack("{s:s,s:s?,s:s?,s:s,s:b,s:b}", "name", option.name, "letter",
                                 option.letter != 0 ? letter : NULL, "argument", option.argument,
                                 "help", option.help, "repeatable", manual_is_repeatable(i),
                                 "common", manual_is_common(command, i));
        if (json_array_append_new(options, item) != 0) {
            json_decref(options);
            return NULL;
        }
    }
    return options;
}

int help_json(struct cli_context *ctx)
{
    const struct cli_command *command = NULL;
    for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
        json_t *line = json_pack("{s:s,s:s,s:s,s:s?,s:o}", "name", command->name, "arguments",
                                 command->arguments, "summary", command->summary, "details",
                                 command->details, "options", manual_json_options(command));
        if (line == NULL || !json_line(ctx, line)) {
            return no_memory(ctx);
        }
    }
    return CLI_EXIT_DONE;
}
