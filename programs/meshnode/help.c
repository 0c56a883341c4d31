/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the list of all commands, grouped by subject. */
#include "help.h"

#include <stdio.h>
#include <string.h>

const char help_introduction[] =
    "Keeps data sets, folders and tables in sync between machines. You can share:\n"
    "- a version, which changes only when you say so: 'push PATH', then 'share PATH'\n"
    "- a live folder, which sends every saved file: 'share DIR'\n"
    "- a table, whose rows you can change and query: 'share FILE --key COLUMN'\n"
    "The other machine runs 'clone TICKET'. It syncs through a direct link, a bucket\n"
    "or directory ('push --to URL'), or a relay ('share --relay TICKET').\n";

const char help_exit_codes[] =
    "Exit codes: 0 success; 1 negative result (not found, different, not in sync);\n"
    "2 usage error; 3 node or peer unreachable; 4 storage error; 5 refused.\n";

/* A name that ends with '*' includes its subcommands. Each command appears once, where it is first
 * named, so the last name takes those that were forgotten. */
static const struct {
    const char *title;
    const char *names[15];
} help_groups[] = {
    {"Everyday commands",
     {"share", "clone", "run", "status", "doctor", "import", "export", "put", "get", "scan", "tag",
      "undo"}},
    {"Versions of a data set (also 'status PATH' and 'diff PATH')",
     {"push", "pull", "log", "prune"}},
    {"Spaces and access", {"space*", "access*"}},
    {"Keys, rows and collections",
     {"collection*", "del", "incr", "add", "remove", "members", "mset", "mget", "mdel", "list",
      "text", "txn", "watch", "sql"}},
    {"Folders and files", {"folder*", "content*"}},
    {"History", {"history", "diff", "conflicts", "branch", "merge", "erase"}},
    {"ML workflows",
     {"rules", "quarantine", "profile", "drift", "lineage", "rollout", "task*", "budget"}},
    {"Peers and syncing", {"peers", "peer*", "nodes", "wait", "sync", "meter", "survey", "digest"}},
    {"Buckets and directories", {"storage*"}},
    {"Relays and offline transfer", {"relay*", "bundle*"}},
    {"Connectors", {"connector*"}},
    {"Encryption, tokens and audit", {"encrypt", "key*", "token*", "audit*"}},
    {"Backup and repair", {"backup", "restore", "verify", "repair", "shrink", "migrate"}},
    {"This node", {"*"}},
};
enum { HELP_GROUPS = sizeof help_groups / sizeof help_groups[0] };

static const char *const *help_place(const struct cli_command *command)
{
    for (size_t i = 0; i < HELP_GROUPS; i++) {
        for (const char *const *name = help_groups[i].names; *name != NULL; name++) {
            const size_t len = strcspn(*name, "*");
            if (strncmp(*name, command->name, (*name)[len] == '*' ? len : len + 1) == 0) {
                return name;
            }
        }
    }
    return NULL;
}

const char *help_topic_title(size_t topic)
{
    return topic < HELP_GROUPS ? help_groups[topic].title : NULL;
}

void help_each(struct io *io, size_t topic,
               void (*visit)(struct io *io, const struct cli_command *command))
{
    for (const char *const *name = help_groups[topic].names; *name != NULL; name++) {
        const struct cli_command *command = NULL;
        for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
            if (help_place(command) == name) {
                visit(io, command);
            }
        }
    }
}

static void help_line(struct io *io, const struct cli_command *command)
{
    char name[80];
    (void)snprintf(name, sizeof name, "%s %s", command->name, command->arguments);
    if (strlen(name) > 40) {
        io_printf(io, "  %s\n  %-40s  %s\n", name, "", command->summary);
    } else {
        io_printf(io, "  %-40s  %s\n", name, command->summary);
    }
}

void cli_help_all(struct io *io)
{
    io_text(io, "usage: " HELP_SYNOPSIS "\n");
    io_text(io, help_introduction);
    for (size_t i = 0; i < HELP_GROUPS; i++) {
        io_printf(io, "\n%s:\n", help_groups[i].title);
        help_each(io, i, help_line);
    }
    io_text(io, "\nRun 'meshnode COMMAND --help' for the options of a command.\n");
    io_text(io, help_exit_codes);
}
