/* SPDX-License-Identifier: Apache-2.0 */
/* Compares what a name means to Git with what it means to the path's own tags and ids. */
#include "workcopy/git_name.h"

#include <stdio.h>

#include "node/git_run.h"
#include "workcopy/report.h"

struct naming {
    struct msy_wc_call *call;
    const char *name;
    char shown[MSY_WC_SHOWN_BYTES];
    struct msy_wc_pin pin, other;
    struct msy_wc_version own;
};

/* An id is never taken for a revision, so a job that names one needs no `git`. */
static bool naming_applies(const struct msy_wc_call *call, const char *name)
{
    return call->place.is_in_git && name[0] != '\0' && !msy_wc_is_id(msy_key_name(name));
}

/* Returns E_NOT_FOUND unless the revision has the pin. `pin` may be NULL. */
static meshsync_status naming_read(const struct msy_wc_call *call, const char *revision,
                                   struct msy_wc_pin *pin, meshsync_error *error)
{
    struct msy_buf text;
    msy_buf_init(&text, call->alloc, MSY_WC_PIN_BYTES_MAX + 1);
    meshsync_status status =
        msy_git_read_file(call->place.parent, revision, call->place.pin_name, &text, error);
    if (status == MESHSYNC_OK && pin != NULL) {
        status = msy_wc_pin_parse(msy_buf_bytes(&text), call->shown, pin, error);
    }
    msy_buf_fini(&text);
    return status;
}

bool msy_wc_name_is_git(const struct msy_wc_call *call, const char *name)
{
    meshsync_error ignored;
    return naming_applies(call, name) && naming_read(call, name, NULL, &ignored) == MESHSYNC_OK;
}

static bool naming_is_same(const struct msy_wc_ref *a, const struct msy_wc_ref *b)
{
    return memcmp(a->hash, b->hash, sizeof a->hash) == 0;
}

/* Git itself would prefer a tag to a branch of the same name. */
static meshsync_status naming_check_pin(struct naming *naming)
{
    struct msy_wc_call *call = naming->call;
    if (memcmp(naming->pin.space, meshsync_space_id(call->space), sizeof naming->pin.space) != 0 ||
        strcmp(naming->pin.collection, call->collection) != 0) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "in the Git revision \"%s\", '%s.mesh' pins another data set; check that "
                        "revision out, and pull",
                        naming->shown, call->shown);
    }
    (void)snprintf(call->scratch, sizeof call->scratch, "refs/heads/%s", naming->name);
    if (naming_read(call, call->scratch, &naming->other, call->error) == MESHSYNC_OK &&
        !naming_is_same(&naming->other.version, &naming->pin.version)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "\"%s\" is a Git tag and a Git branch, which pin different versions of %s; "
                        "put tags/ or heads/ before it",
                        naming->shown, call->shown);
    }
    if (msy_wc_version_get(call, naming->pin.version.name, &naming->own) == MESHSYNC_OK &&
        !naming_is_same(&naming->own.ref, &naming->pin.version)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "in the Git revision \"%s\", the hash in '%s.mesh' is not that of version "
                        "%s; name another version",
                        naming->shown, call->shown, naming->own.ref.name);
    }
    return MESHSYNC_OK;
}

/* "main" is how one asks for a version that the branch main does not pin yet. It therefore keeps
 * its meaning as long as it is merely ahead of that branch. */
static bool naming_is_ahead(struct naming *naming)
{
    const char *pinned = naming->pin.version.name;
    char ancestor[MSY_WC_ID_BYTES];
    return strcmp(naming->name, MSY_WC_MAIN) == 0 &&
           msy_wc_ancestor(naming->call, &pinned, 1, naming->own.ref.name, ancestor) ==
               MESHSYNC_OK &&
           strcmp(ancestor, pinned) == 0;
}

/* Sets *meant unless the path's own meaning of the name applies. */
static meshsync_status naming_choose(struct naming *naming, const char **meant)
{
    struct msy_wc_call *call = naming->call;
    const char *pinned = naming->pin.version.name, *own = naming->own.ref.name;
    struct msy_wc_tag tag;
    const meshsync_status status = msy_wc_version_resolve(call, naming->name, &naming->own);
    if (status == MESHSYNC_E_NOT_FOUND) {
        /* The tag of a live share has no record. */
        if (msy_wc_tag_get(call, naming->name, MSY_WC_TARGET, &tag) != MESHSYNC_OK ||
            strcmp(tag.name, pinned) == 0) {
            *meant = msy_wc_report_text(call, pinned);
            return MESHSYNC_OK;
        }
        own = tag.name;
    } else if (status != MESHSYNC_OK || naming_is_same(&naming->own.ref, &naming->pin.version)) {
        return status == MESHSYNC_E_CONFLICT ? MESHSYNC_OK : status; /* A pull can merge heads. */
    } else if (naming_is_ahead(naming)) {
        msy_wc_note(call, "\"main\" is the latest version; Git's branch is named \"heads/main\"");
        return MESHSYNC_OK;
    }
    return msy_fail(call->error, MESHSYNC_E_INVALID,
                    "\"%s\" means version %.32s of %s, but the Git revision of that name pins "
                    "%.32s; give one of these instead",
                    naming->shown, own, call->shown, pinned);
}

/* Where Git has no answer, as without `git`, the path's own names must go on working. */
static meshsync_status naming_explain(struct naming *naming, meshsync_error *cause)
{
    struct msy_wc_call *call = naming->call;
    struct msy_wc_tag tag;
    struct msy_buf out;
    if (strcmp(naming->name, MSY_WC_MAIN) == 0 ||
        msy_wc_version_resolve(call, naming->name, &naming->own) != MESHSYNC_E_NOT_FOUND ||
        msy_wc_tag_get(call, naming->name, MSY_WC_EXACT, &tag) == MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    if (cause->status == MESHSYNC_E_RESOURCE || cause->status == MESHSYNC_E_IO) {
        msy_wc_note(call, "Git cannot look for \"%s\": %s", naming->shown, cause->message);
        return MESHSYNC_OK;
    }
    if (cause->status != MESHSYNC_E_NOT_FOUND) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "in the Git revision \"%s\", %s",
                        naming->shown, cause->message);
    }
    msy_buf_init(&out, call->alloc, MSY_WC_PIN_BYTES_MAX);
    const bool exists =
        naming->name[0] != '-' &&
        msy_git_ask(call->place.parent, MSY_GIT_ARGS("rev-parse", "-q", "--verify", naming->name),
                    &out, cause) == MESHSYNC_OK;
    msy_buf_fini(&out);
    return !exists ? MESHSYNC_OK
                   : msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                              "the Git revision \"%s\" has no pin '%s.mesh'; name another version",
                              naming->shown, call->shown);
}

meshsync_status msy_wc_name_translate(struct msy_wc_call *call, const char **name)
{
    if (!naming_applies(call, *name)) {
        return MESHSYNC_OK;
    }
    struct naming *naming = msy_new(call->alloc, sizeof *naming);
    meshsync_error cause = {0};
    if (naming == NULL) {
        return msy_wc_no_memory(call);
    }
    naming->call = call;
    naming->name = *name;
    (void)msy_wc_show(*name, naming->shown);
    meshsync_status status = cause.status = naming_read(call, *name, &naming->pin, &cause);
    if (status == MESHSYNC_OK) {
        status = naming_check_pin(naming);
        status = status == MESHSYNC_OK ? naming_choose(naming, name) : status;
    } else if (status != MESHSYNC_E_NO_MEMORY && status != MESHSYNC_E_CANCELLED) {
        status = naming_explain(naming, &cause);
    }
    msy_free(call->alloc, naming, sizeof *naming);
    return status;
}

meshsync_status msy_wc_name_resolve(struct msy_wc_call *call, const char *name,
                                    struct msy_wc_version *version)
{
    const meshsync_status status = msy_wc_name_translate(call, &name);
    return status == MESHSYNC_OK ? msy_wc_version_resolve(call, name, version) : status;
}
