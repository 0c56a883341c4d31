/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets lab replicas sign, compact, erase, and exchange changes and signed snapshots. The events
 * follow the protocol's order, but no mesh is involved. The oracle is the lab's model, which
 * discards nothing.
 */
#ifndef TESTS_LAWS_COMPACTION_H
#define TESTS_LAWS_COMPACTION_H

#include "laws/lab.h"

/* Counts of what the schedules did, to show that they are not empty. */
struct compaction_reached {
    uint64_t discarded, trimmed, adopted, resumed, rejected, joins, restores;
    uint64_t erasures, redacted_taken, repairs, kept_reads;
};
extern struct compaction_reached compaction_reached;
void compaction_report(const struct lab *lab);

/* Opens a lab whose replicas may install snapshots, and fails the test on an unexpected alarm. */
void compaction_open(struct lab *lab, const char *program);
/* Starts and ends a schedule. */
void compaction_begin(struct lab *lab, uint64_t seed, uint32_t replicas_count);
void compaction_end(struct lab *lab);

/* Compacts a random part of the log. It signs or requests a snapshot first. */
void compaction_run_some(struct lab *lab, uint32_t at);
void compaction_run_all(struct lab *lab, uint32_t at);
/* Runs up to `steps` short steps of background work. */
void compaction_work(struct lab *lab, uint32_t at, uint32_t steps);
/* Gives `to` the changes and snapshots of `from`. With `faults_percent`, the link breaks, rows are
 * altered, and work is left unfinished. Returns true if `to` gained anything. */
bool compaction_pull(struct lab *lab, uint32_t to, uint32_t from, uint32_t faults_percent);
/* Syncs neighbours in a random line until nothing moves. Returns false if that never happens. */
bool compaction_heal(struct lab *lab);

void compaction_back_up(struct lab *lab, uint32_t at);
/* Restarts a replica from the last backup of the replica `of`, or from its initial store. */
void compaction_restore(struct lab *lab, uint32_t at, uint32_t of);

/* Commits some random ops. Without `deletes`, they only write registers. */
void compaction_commit(struct lab *lab, uint32_t at, bool deletes);
/* Gives a random collection a retention policy, and thus a watermark of its own. */
void compaction_set_policy(struct lab *lab, uint32_t at);
/* Erases a random key or field. */
void compaction_erase(struct lab *lab, uint32_t at);
/* Lets a replica do all that it can for its erasures. Returns true if none waits. */
bool compaction_finish_erasures(struct lab *lab, uint32_t at);

/* Gets the changes that a replica's certificates seal. Returns the number of certificates. */
uint32_t compaction_sealed(struct lab *lab, uint32_t at, struct model_set *sealed);
/* Returns NULL, or what is wrong with the redacted values of a replica. If `done`, every erased
 * value must be redacted. `erased`, if given, gets a flag for each op of the model. */
const char *compaction_check_redaction(struct lab *lab, uint32_t at, bool done, uint8_t *erased);
/* True if a replica shows the state that follows from its changes, without its excluded ones. */
bool compaction_state_is_right(struct lab *lab, uint32_t at);
/* True if a replay of what is left of a replica's log gives its state. */
bool compaction_verifies(struct lab *lab, uint32_t at);
/* Lets healed replicas seal and compact everything. Returns NULL, or what one of them keeps
 * needlessly. */
const char *compaction_check_residue(struct lab *lab);

#endif
