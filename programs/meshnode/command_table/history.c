/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that work with versions, and check or derive data. */
#include "command_table/topics.h"
#include "ml/branch.h"
#include "ml/federated.h"
#include "ml/lineage.h"
#include "ml/profile.h"
#include "ml/rollout.h"
#include "ml/rules.h"

static const char erase_details[] =
    "Deletes the keys and removes their values from the history, earlier versions and\n"
    "tags. This cannot be undone. The keys themselves remain in the history. Related\n"
    "branches lose the keys too. DIRECTORY/ erases every file below it. With only\n"
    "SPACE, the command checks whether this node may still hold an erased value, and\n"
    "exits with 1 if so. See docs/guides/erasure.md.\n";

static const char history_details[] =
    "The change that this node applied last comes first. Concurrent changes may\n"
    "therefore appear out of time order, and in a different order on each node.\n";

static const char diff_details[] =
    "A version is a tag, a version token, or a time such as 2026-07-01T12:00Z. The\n"
    "second version defaults to the current one. Exits with 0 if the versions are\n"
    "equal, 1 if they differ, and 2 or more if they could not be compared.\n"
    "'diff PATH [VERSION [VERSION]]' compares the files of a pushed path, by default\n"
    "its base with the working copy. A Git revision names the version that it pins.\n"
    "It takes --only PATTERN, --lines for text files, and the options of 'log'.\n";

static const char tag_details[] =
    "Reads with --at NAME return the same data on every node, regardless of later or\n"
    "concurrent writes. A tag is immutable. With --as, NAME is an alias for another\n"
    "tag, and can be moved later.\n";

static const char undo_details[] =
    "VERSION is the version token of a commit, as shown by 'history'. Later writes\n"
    "are kept. Times have the form 2026-07-01T12:00Z. A large undo is split into\n"
    "several commits; if it is interrupted, run it again.\n";

static const struct cli_command history_rows[] = {
    {"conflicts", "SPACE", "List the keys and fields that have concurrent values", NULL,
     CLI_OPTIONS(CLI_OPT_AT), CLI_PRINTS, 1, 1, cmd_conflicts},
    {"rules", "SPACE COLLECTION [FILE]", "Set or show the rules for a collection's values",
     rules_details, CLI_OPTIONS(CLI_OPT_FORCE_RULES, CLI_OPT_ENCODING, CLI_OPT_AT),
     CLI_WRITES | CLI_STDIN, 2, 3, cmd_rules},
    {"quarantine", "SPACE COLLECTION", "List the values that the rules hide", quarantine_details,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_LIMIT), CLI_PRINTS, 2, 2, cmd_quarantine},
    {"history", "SPACE COLLECTION KEY [FIELD[.FIELD...]]",
     "Show who changed a key, when, how and why", history_details, CLI_OPTIONS(CLI_OPT_LIMIT),
     CLI_PRINTS, 3, 4, cmd_history},
    {"diff", "SPACE VERSION [VERSION]", "Show the differences between two versions", diff_details,
     CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_PREFIX), CLI_LONG_RUNNING, 2, 3, cmd_diff},
    {"lineage", "SPACE COLLECTION", "Show a collection's sources, or what was made from it",
     lineage_details,
     CLI_OPTIONS(CLI_OPT_UPSTREAM, CLI_OPT_AT, CLI_OPT_DOWNSTREAM, CLI_OPT_SINCE_VERSION),
     CLI_PRINTS, 2, 2, cmd_lineage},
    {"tag", "SPACE [NAME]", "Tag the current version for all nodes, or list the tags", tag_details,
     CLI_OPTIONS(CLI_OPT_ALIAS_OF, CLI_OPT_NOTE, CLI_OPT_AT, CLI_OPT_DELETE, CLI_OPT_CHECK,
                 CLI_OPT_TAG_ANYWAY, CLI_OPT_COLLECTION),
     CLI_WRITES, 1, 2, cmd_tag},
    {"branch", "SPACE [[COLLECTION] NAME]",
     "Copy a collection for a later merge, or list the branches", branch_details,
     CLI_OPTIONS(CLI_OPT_FROM_VERSION, CLI_OPT_DELETE, CLI_OPT_MASS), CLI_WRITES | CLI_LONG_RUNNING,
     1, 3, cmd_branch},
    {"merge", "SPACE BRANCH", "Apply a branch's changes to the collection that it was copied from",
     merge_details,
     CLI_OPTIONS(CLI_OPT_PREFER, CLI_OPT_DRY_RUN, CLI_OPT_MASS, CLI_OPT_WHY, CLI_OPT_CONFLICTS),
     CLI_WRITES | CLI_LONG_RUNNING, 2, 2, cmd_merge},
    {"rollout", "SPACE ALIAS [TAG]", "Give a new tag to some devices, or show how they fare",
     rollout_details,
     CLI_OPTIONS(CLI_OPT_PERCENT, CLI_OPT_DEVICES, CLI_OPT_MAX_FAILURES, CLI_OPT_ABORT,
                 CLI_OPT_BEGIN, CLI_OPT_HEALTHY, CLI_OPT_FAILED, CLI_OPT_WHY, CLI_OPT_WORKER),
     CLI_WRITES, 2, 3, cmd_rollout},
    {"task create", "SPACE FILE", "Publish a federated task, and print its id", task_create_details,
     0, CLI_WRITES | CLI_STDIN, 2, 2, cmd_task_create},
    {"task aggregate", "SPACE ID", "Do an aggregator's work until a task is finished", NULL,
     CLI_OPTIONS(CLI_OPT_ONCE, CLI_OPT_TIMEOUT), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 2, 2,
     cmd_task_aggregate},
    {"task submit", "SPACE ID FILE", "Submit this device's masked input to a round",
     task_submit_details,
     CLI_OPTIONS(CLI_OPT_ROUND, CLI_OPT_WEIGHT, CLI_OPT_PRIVACY_BUDGET, CLI_OPT_TIMEOUT),
     CLI_WRITES | CLI_CONTENTS | CLI_STDIN | CLI_LONG_RUNNING, 3, 3, cmd_task_submit},
    {"task result", "SPACE ID ROUND", "Wait for a round, and print its mean as .npy or text", NULL,
     CLI_OPTIONS(CLI_OPT_TIMEOUT), CLI_PRINTS | CLI_CONTENTS | CLI_LONG_RUNNING, 3, 3,
     cmd_task_result},
    {"task ledger", "SPACE", "List what each device has spent of its privacy budgets", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_task_ledger},
    {"task", "SPACE [ID]", "List the federated tasks, or show one for review", NULL, 0, CLI_PRINTS,
     1, 2, cmd_task},
    {"budget", "NAME", "Show or set a privacy budget of this device", budget_details,
     CLI_OPTIONS(CLI_OPT_EPSILON, CLI_OPT_DELTA, CLI_OPT_SPENT), CLI_WRITES, 1, 1, cmd_budget},
    {"profile", "SOURCE [COLLECTION]", "Show or publish the statistics of a table's columns",
     profile_details, CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_ONLY_COLUMNS, CLI_OPT_PUBLISH),
     CLI_WRITES | CLI_LONG_RUNNING, 1, 2, cmd_profile},
    {"drift", "SOURCE SOURCE", "Compare the distributions of two tables, versions or profiles",
     drift_details,
     CLI_OPTIONS(CLI_OPT_ONLY_COLUMNS, CLI_OPT_THRESHOLD, CLI_OPT_EMBEDDINGS, CLI_OPT_JUDGE_ALL),
     CLI_PRINTS | CLI_LONG_RUNNING, 2, 2, cmd_drift},
    {"undo", "SPACE [VERSION]", "Undo a commit, a device's writes, or all writes since a version",
     undo_details,
     CLI_OPTIONS(CLI_OPT_BY, CLI_OPT_SINCE_TIME, CLI_OPT_UNTIL, CLI_OPT_TO, CLI_OPT_COLLECTION,
                 CLI_OPT_PREFIX, CLI_OPT_DRY_RUN, CLI_OPT_WHY, CLI_OPT_MASS, CLI_OPT_LOAD),
     CLI_WRITES | CLI_LONG_RUNNING, 1, 2, cmd_undo},
    {"erase", "SPACE [COLLECTION KEY...]",
     "Permanently erase all current and past values of keys on all nodes", erase_details,
     CLI_OPTIONS(CLI_OPT_FIELD, CLI_OPT_HEX, CLI_OPT_WHY, CLI_OPT_IF_PRESENT, CLI_OPT_ONLY_HERE,
                 CLI_OPT_DISMISS),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_erase},
    {"wait", "SPACE...", "Wait until a version has reached this node or K peers", NULL,
     CLI_OPTIONS(CLI_OPT_VERSION, CLI_OPT_PEERS, CLI_OPT_AGREED, CLI_OPT_RELAY, CLI_OPT_STORED,
                 CLI_OPT_CONTENT, CLI_OPT_NO_CONTENT, CLI_OPT_VERBOSE, CLI_OPT_TIMEOUT),
     CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_wait},
    {"digest", "SPACE", "Print a digest for comparing the data of two nodes", NULL, 0, CLI_PRINTS,
     1, 1, cmd_digest},
    {"verify", "SPACE", "Check the stored state against the log, and check all signatures", NULL, 0,
     CLI_LONG_RUNNING, 1, 1, cmd_verify},
};
const struct cli_topic cli_history_commands = CLI_TOPIC(history_rows);
