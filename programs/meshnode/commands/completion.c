/* SPDX-License-Identifier: Apache-2.0 */
/* The 'completion' command. Each shell's script passes the words typed so far back to this command,
 * which answers from the command table. All shells therefore complete alike, and a saved script
 * stays correct after an upgrade. */
#include <stdio.h>
#include <string.h>

#include "commands.h"

/* The answer is ":files", ":dirs", or one line "CANDIDATE<tab>DESCRIPTION" per candidate. The last
 * word that a script passes is the one being completed. */
static const struct {
    const char *shell;
    const char *script;
} completion_scripts[] = {
    {"bash", "# bash completion for meshnode\n"
             "_meshnode() {\n"
             "    local line words=() i\n"
             "    # bash splits words at '=' and ':', so join them again.\n"
             "    for ((i = 1; i <= COMP_CWORD; i++)); do\n"
             "        if ((i > 1)) && [[ ${COMP_WORDS[i]} =~ ^[=:]+$ ||\n"
             "            ${COMP_WORDS[i - 1]} =~ ^[=:]+$ ]]; then\n"
             "            words[-1]+=${COMP_WORDS[i]}\n"
             "        else\n"
             "            words+=(\"${COMP_WORDS[i]}\")\n"
             "        fi\n"
             "    done\n"
             "    COMPREPLY=()\n"
             "    while IFS=$'\\t' read -r line _; do\n"
             "        case $line in\n"
             "        :files) compopt -o default ;;\n"
             "        :dirs) compopt -o dirnames ;;\n"
             "        \"$2\"*) COMPREPLY+=(\"$line\") ;;\n"
             "        esac\n"
             "    done < <(\"${1/#\\~/$HOME}\" completion bash -- \"${words[@]}\" 2>/dev/null)\n"
             "}\n"
             "complete -F _meshnode meshnode\n"},
    {"zsh", "#compdef meshnode\n"
            "_meshnode() {\n"
            "    local -a lines\n"
            "    lines=(${(f)\"$(${~words[1]} completion zsh -- \\\n"
            "        \"${(@Q)words[2,CURRENT]}\" 2>/dev/null)\"})\n"
            "    compset -P 1 '--*='\n"
            "    case $lines[1] in\n"
            "    :files) _files ;;\n"
            "    :dirs) _files -/ ;;\n"
            "    *)\n"
            "        lines=(${${lines/$'\\t'/:}%:})\n"
            "        _describe meshnode lines\n"
            "        ;;\n"
            "    esac\n"
            "}\n"
            "if [[ $funcstack[1] == _meshnode ]]; then\n"
            "    _meshnode \"$@\"\n"
            "else\n"
            "    compdef _meshnode meshnode\n"
            "fi\n"},
    {"fish", "# fish completion for meshnode\n"
             "function __meshnode_complete\n"
             "    set -l words (commandline -opc)\n"
             "    set -l current (commandline -ct)\n"
             "    set -l program (string replace -r '^~' $HOME -- $words[1])\n"
             "    set -e words[1]\n"
             "    set -l option (string match -r -- '^--[^=]*=' \"$current\")\n"
             "    set -l value (string replace -r -- '^--[^=]*=' '' \"$current\")\n"
             "    set -l lines ($program completion fish -- $words \"$current\" 2>/dev/null)\n"
             "    switch \"$lines[1]\"\n"
             "        case :files\n"
             "            set lines (__fish_complete_path \"$value\")\n"
             "        case :dirs\n"
             "            set lines (__fish_complete_directories \"$value\")\n"
             "    end\n"
             "    string join -- \\n \"$option\"$lines\n"
             "end\n"
             "complete -c meshnode -f -a '(__meshnode_complete)'\n"},
};

/* The values of options whose placeholder does not list them. */
static const char *const completion_choices[CLI_OPT_COUNT] = {
    [CLI_OPT_LOG_LEVEL] = "error|warn|info|debug",
    [CLI_OPT_EXCHANGE] = "all|own|none",
    [CLI_OPT_METERED] = "off|critical|notes",
    [CLI_OPT_TYPE] = "register|counter|set|map",
    [CLI_OPT_FORMAT_IN] = "jsonl|json|csv",
    [CLI_OPT_FORMAT_OUT] = "jsonl|json|csv",
    [CLI_OPT_VIEW] = "lww|mv|max|min",
    [CLI_OPT_PRIORITY] = "critical|normal|bulk",
    [CLI_OPT_QUOTE] = "double|none",
    [CLI_OPT_DUPLICATES] = "error|first|last",
    [CLI_OPT_DATE_ORDER] = "dmy|mdy",
    [CLI_OPT_ROLE] = "reader|writer|pusher|member",
    [CLI_OPT_LINKS] = "inside|all",
    [CLI_OPT_COST] = "default|low|minimal",
    [CLI_OPT_ACK] = "queued|durable",
};

/* Stands for the command until one is typed. It takes only the global options. */
static const struct cli_command completion_no_command = {.name = "", .arguments = ""};

/* Completes a placeholder such as FILE or "off|critical|notes". */
static void completion_value(struct io *io, const char *placeholder)
{
    if (strcmp(placeholder, "FILE") == 0 || strcmp(placeholder, "BUNDLE") == 0 ||
        strcmp(placeholder, "PATH") == 0) {
        io_text(io, ":files\n");
    } else if (strcmp(placeholder, "DIR") == 0 || strcmp(placeholder, "DIRECTORY") == 0) {
        io_text(io, ":dirs\n");
    } else if (strchr(placeholder, '|') != NULL) {
        for (const char *at = placeholder; *at != '\0'; at += strspn(at, "|")) {
            const size_t len = strcspn(at, "|");
            io_printf(io, "%.*s\t\n", (int)len, at);
            at += len;
        }
    }
}

static void completion_argument(struct io *io, const struct cli_command *command, int index)
{
    char placeholder[64];
    const char *at = command->arguments;
    for (; index > 0 && strchr(at, ' ') != NULL; index--) {
        at = strchr(at, ' ') + 1;
    }
    if (index == 0 || strstr(at, "...") != NULL) {
        at += strspn(at, "[");
        (void)snprintf(placeholder, sizeof placeholder, "%.*s", (int)strcspn(at, " []."), at);
        completion_value(io, placeholder);
    }
}

/* Returns true if no earlier command starts with the same word. */
static bool completion_is_first(size_t index, size_t len)
{
    const char *name = cli_command_at(index)->name;
    for (size_t i = 0; i < index; i++) {
        const char *other = cli_command_at(i)->name;
        if (strcspn(other, " ") == len && strncmp(other, name, len) == 0) {
            return false;
        }
    }
    return true;
}

/* Lists the first words of all commands, or the subcommands of `group` unless it is NULL. */
static void completion_commands(struct io *io, const char *group)
{
    const struct cli_command *command = NULL;
    for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
        const size_t len = strcspn(command->name, " ");
        char more[CLI_MESSAGE_BYTES_MAX];
        char word[32];
        (void)snprintf(word, sizeof word, "%.*s", (int)len, command->name);
        if (group == NULL && completion_is_first(i, len)) {
            cli_subcommands(word, more);
            io_printf(io, "%s\t%s\n", word, more[0] != '\0' ? more : command->summary);
        } else if (group != NULL && command->name[len] == ' ' && strcmp(word, group) == 0) {
            io_printf(io, "%s\t%s\n", command->name + len + 1, command->summary);
        }
    }
}

static void completion_options(struct io *io, const struct cli_command *command)
{
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        if (cli_accepts(command, (enum cli_option)i)) {
            const struct cli_option_info info = cli_option_describe(command, (enum cli_option)i);
            io_printf(io, "--%s\t%s\n", info.name, info.help);
        }
    }
}

/* Returns the placeholder or the choices for the value of the option in `word`, or NULL if it takes
 * no value. */
static const char *completion_placeholder(const struct cli_command *command, const char *word)
{
    const size_t len = strcspn(word, "=");
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        const struct cli_option_info info = cli_option_describe(command, (enum cli_option)i);
        const bool named = word[1] == '-' ? len == strlen(info.name) + 2 &&
                                                strncmp(word + 2, info.name, len - 2) == 0
                                          : len == 2 && word[1] == info.letter;
        if (named && cli_accepts(command, (enum cli_option)i)) {
            if (i == CLI_OPT_ROLE && command->handler == cmd_token_create) {
                return "read|write|admin";
            }
            return completion_choices[i] != NULL ? completion_choices[i] : info.argument;
        }
    }
    return NULL;
}

static void completion_answer(struct io *io, int argc, char **argv)
{
    const struct cli_command *command = &completion_no_command;
    const char *current = argv[argc - 1];
    const char *awaited = NULL; /* The placeholder of an option whose value comes next. */
    bool options_ended = false;
    int count = 0; /* Words that are not options. They are moved to the front of argv. */
    int used = 0;
    for (int i = 0; i < argc - 1; i++) {
        if (awaited != NULL) {
            awaited = NULL;
        } else if (!options_ended && argv[i][0] == '-' && argv[i][1] != '\0') {
            options_ended = strcmp(argv[i], "--") == 0;
            awaited =
                strchr(argv[i], '=') == NULL ? completion_placeholder(command, argv[i]) : NULL;
        } else if (count > 0 || strcmp(argv[i], "help") != 0) {
            argv[count++] = argv[i];
            command = cli_find(count, argv, &used);
            command = command != NULL ? command : &completion_no_command;
        }
    }
    if (awaited != NULL) {
        completion_value(io, awaited);
    } else if (!options_ended && current[0] == '-' && strchr(current, '=') != NULL) {
        awaited = completion_placeholder(command, current);
        completion_value(io, awaited != NULL ? awaited : "");
    } else if (!options_ended && current[0] == '-') {
        completion_options(io, command);
    } else {
        completion_argument(io, command, count - used);
        if (count < 2) {
            completion_commands(io, count == 1 ? argv[0] : NULL);
        }
    }
}

int cmd_completion(struct cli_context *ctx, int argc, char **argv)
{
    for (size_t i = 0; i < sizeof completion_scripts / sizeof completion_scripts[0]; i++) {
        if (strcmp(argv[0], completion_scripts[i].shell) != 0) {
            continue;
        }
        if (ctx->json) {
            return cli_usage(ctx, "--json does not apply to a shell script; omit it");
        }
        if (argc == 1) {
            io_text(&ctx->io, completion_scripts[i].script);
        } else {
            completion_answer(&ctx->io, argc - 1, argv + 1);
        }
        return CLI_EXIT_DONE;
    }
    return cli_usage(ctx, "unknown shell '%.64s'; use bash, zsh or fish", argv[0]);
}
