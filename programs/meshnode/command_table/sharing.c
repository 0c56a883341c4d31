/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that share, push and pull paths. */
#include "command_table/topics.h"
#include "versions/versions.h"

static const struct cli_command sharing_rows[] = {
    {"share", "[PATH]", "Share a folder, file or table, and print the command that clones it",
     "PATH is a folder or a file, which --key makes a table. The command starts a node\n"
     "that listens on all interfaces, and keeps running. If the node already runs, it\n"
     "serves the data instead. Repeat the command for a new ticket or an edited file.\n"
     "If PATH was pushed, only its pushed versions are shared. If they are in a storage\n"
     "('push --to'), the command only prints the ticket. No PATH shares the project.\n",
     CLI_OPTIONS(CLI_OPT_KEY, CLI_OPT_WRITE, CLI_OPT_READ_KEY, CLI_OPT_WRITE_KEY,
                 CLI_OPT_REVOKE_KEY, CLI_OPT_WORK_DIR, CLI_OPT_EXPIRES, CLI_OPT_RELAY_TICKET,
                 CLI_OPT_OVERWRITE, CLI_OPT_PREFER_FILE, CLI_OPT_MASS, CLI_OPT_COPY_LINKS,
                 CLI_OPT_HTTP, CLI_OPT_VERBOSE, NETWORK_OPTIONS, TABLE_FILE_OPTIONS,
                 CREATE_OPTIONS),
     CLI_LOCAL | CLI_WRITES | CLI_CREATES, 0, 1, cmd_share},
    {"clone", "TICKET [PATH]", "Copy a shared folder, file or table to this machine",
     "TICKET is from 'meshnode share'; '-' reads it from standard input. PATH is a new\n"
     "or empty folder, a new file, or an earlier copy; the default is the share's name.\n"
     "The command succeeds once the copy is complete. Repeat it to resume or to update.\n"
     "In the checkout of a project, omit PATH: the command pulls all its pins.\n",
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_ONLY, CLI_OPT_NO_FILES, CLI_OPT_ALLOW_ERASED, CLI_OPT_STORAGE,
                 CLI_OPT_FOLLOW, CLI_OPT_LINKS, CLI_OPT_CURRENT, CLI_OPT_WORK_DIR,
                 CLI_OPT_CLONE_ANYWAY, CLI_OPT_PREFER_FILE, CLI_OPT_MASS, CLI_OPT_ALL_ROWS,
                 FETCH_OPTIONS, NETWORK_OPTIONS, CREATE_OPTIONS),
     CLI_LOCAL | CLI_WRITES | CLI_CREATES | CLI_STDIN, 1, 2, cmd_clone},
    {"project create", "[DIR]", "Make one team for all paths that this Git repository pushes",
     "Commit .meshproject. One ticket from 'share', and one key, then open all paths,\n"
     "except those first pushed with their own --to. Repeat it to change the storage.\n",
     CLI_OPTIONS(CLI_OPT_TO_STORAGE, CLI_OPT_TIMEOUT, CLI_OPT_VERBOSE, CREATE_OPTIONS),
     CLI_LOCAL | CLI_WRITES | CLI_CREATES, 0, 1, cmd_project_create},
    {"push", "[PATH...]", "Record a version of a folder or file, and pin it in PATH.mesh",
     VERSIONS_PUSH_DETAILS,
     CLI_OPTIONS(CLI_OPT_TO_STORAGE, CLI_OPT_TAG, CLI_OPT_MESSAGE, CLI_OPT_ONLY, CLI_OPT_FORCE,
                 CLI_OPT_DETACH, CLI_OPT_COPY_LINKS, CLI_OPT_APPROVE, CLI_OPT_REPLACE_UNPULLED,
                 VERSIONS_NETWORK_OPTIONS, CREATE_OPTIONS),
     CLI_LOCAL | CLI_WRITES | CLI_CREATES | CLI_ANY_ARGS, 0, 1, cmd_push},
    {"pull", "[PATH...]", "Get the version that PATH.mesh pins", VERSIONS_PULL_DETAILS,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_ONLY, CLI_OPT_NO_FILES, CLI_OPT_FORCE, CLI_OPT_MERGE,
                 CLI_OPT_ALLOW_ERASED, CLI_OPT_FETCH, VERSIONS_NETWORK_OPTIONS),
     CLI_LOCAL | CLI_ANY_ARGS, 0, 1, cmd_pull},
    {"log", "PATH", "List the versions of a pushed path, newest first", NULL,
     CLI_OPTIONS(VERSIONS_NETWORK_OPTIONS), CLI_LOCAL | CLI_PRINTS, 1, 1, cmd_log},
    {"ls", "PATH", "List a pushed path, or a folder in it, without pulling it", NULL,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_RECURSIVE, VERSIONS_NETWORK_OPTIONS), CLI_LOCAL | CLI_PRINTS,
     1, 1, cmd_ls},
    {"cat", "PATH", "Print a file of a pushed path without pulling it", NULL,
     CLI_OPTIONS(CLI_OPT_AT, VERSIONS_NETWORK_OPTIONS), CLI_LOCAL | CLI_PRINTS, 1, 1, cmd_cat},
    {"prune", "PATH", "Delete the old versions of a pushed path, for everybody",
     VERSIONS_PRUNE_DETAILS,
     CLI_OPTIONS(CLI_OPT_KEEP_COUNT, CLI_OPT_GRACE, CLI_OPT_YES, CLI_OPT_DRY_RUN,
                 VERSIONS_NETWORK_OPTIONS),
     CLI_LOCAL | CLI_WRITES, 1, 1, cmd_prune},
    {"git install", "", "Make the data follow Git in this repository",
     "Adds hooks that pull when Git changes a pin, and that stop a 'git push' of pins\n"
     "that nobody else could pull. Git then also merges and compares pins by file.\n",
     0, CLI_LOCAL, 0, 0, cmd_git_install},
    {"git uninstall", "", "Undo 'git install'", NULL, 0, CLI_LOCAL, 0, 0, cmd_git_uninstall},
    {"git hook", "NAME [ARGUMENT...]", "Do the work of a hook or driver; only Git runs this", NULL,
     0, CLI_LOCAL | CLI_ANY_ARGS, 1, 1, cmd_git_hook},
};
const struct cli_topic cli_sharing_commands = CLI_TOPIC(sharing_rows);
