/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the first screen of help, and the lists of commands by topic. */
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
    "2 usage error; 3 node or peer unreachable; 4 storage error; 5 refused;\n"
    "6 a backup or bundle is usable, but incomplete.\n";

/* With the rest of help_screen(), these must fit 24 lines of 80 columns. */
static const char *const help_everyday[] = {"push",   "pull", "share", "clone",  "import",
                                            "export", "sql",  "run",   "status", "doctor"};

/* A name that ends with '*' includes its subcommands. Each command appears once, where it is first
 * named, so the last name takes those that were forgotten. */
static const struct {
    const char *topic; /* Differs from the first word of every command. */
    const char *title;
    const char *names[20];
} help_groups[] = {
    {"sharing",
     "Sharing, and versions of a data set",
     {"share", "clone", "project*", "push", "pull", "log", "ls", "cat", "prune", "git*"}},
    {"files", "Folders and files", {"folder*", "content*"}},
    {"data",
     "Keys, rows and collections",
     {"collection*", "import", "export", "sql", "put", "get", "scan", "del", "incr", "add",
      "remove", "members", "mset", "mget", "mdel", "list", "text", "txn", "watch"}},
    {"changes",
     "History",
     {"tag", "undo", "history", "diff", "conflicts", "branch", "merge", "erase"}},
    {"spaces", "Spaces and access", {"space*", "access*"}},
    {"ml",
     "ML workflows",
     {"rules", "quarantine", "profile", "drift", "lineage", "rollout", "task*", "budget"}},
    {"network",
     "Peers and syncing",
     {"peers", "peer*", "nodes", "wait", "sync", "meter", "survey", "digest"}},
    {"buckets", "Buckets and directories", {"storage*"}},
    {"relays", "Relays and offline transfer", {"relay*", "bundle*"}},
    {"connectors", "Connectors", {"connector*"}},
    {"security", "Encryption, tokens and audit", {"encrypt", "key*", "token*", "audit*"}},
    {"recovery",
     "Backup and repair",
     {"backup", "restore", "verify", "repair", "shrink", "migrate"}},
    {"node", "This node", {"run", "status", "doctor", "*"}},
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

void help_screen(struct io *io)
{
    io_text(io, "usage: " HELP_SYNOPSIS "\n");
    io_text(io, help_introduction);
    io_text(io, "\n");
    for (size_t i = 0; i < sizeof help_everyday / sizeof help_everyday[0]; i++) {
        const struct cli_command *command = NULL;
        for (size_t k = 0; (command = cli_command_at(k)) != NULL; k++) {
            if (strcmp(command->name, help_everyday[i]) == 0) {
                io_printf(io, "  %-7s %s\n", command->name, command->summary);
            }
        }
    }
    io_text(io, "\nTopics:");
    for (size_t i = 0; i < HELP_GROUPS; i++) {
        io_text(io, i == 0 ? " " : i == (HELP_GROUPS + 1) / 2 ? ",\n        " : ", ");
        io_text(io, help_groups[i].topic);
    }
    io_text(io, "\n'meshnode help TOPIC' lists its commands, and 'meshnode help --all' every one.\n"
                "'meshnode help COMMAND' shows the arguments and options of a command.\n");
}

bool help_topic(struct io *io, const char *topic)
{
    for (size_t i = 0; i < HELP_GROUPS; i++) {
        if (strcmp(help_groups[i].topic, topic) == 0) {
            io_printf(io, "%s:\n", help_groups[i].title);
            help_each(io, i, help_line);
            return true;
        }
    }
    return false;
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
