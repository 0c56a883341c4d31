/* SPDX-License-Identifier: Apache-2.0 */
/* Formats metrics. Both formats require the samples of a family to be adjacent, so each family has
 * its own buffer until the page is complete. */
#include "metrics/exposition.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* The program defines about 70 families. */
enum { FAMILIES_MAX = 160, FAMILY_NAME_BYTES = 64 };

struct family {
    char name[FAMILY_NAME_BYTES];
    FILE *out;
    char *text;
    size_t len;
};

struct exposition {
    bool openmetrics;
    bool failed;
    struct labels labels;
    size_t count;
    struct family families[FAMILIES_MAX];
};

/* The labels have the canonical form of OpenMetrics, so both formats give the same series. */
#define BOUND(seconds)                                                                             \
    {                                                                                              \
        seconds, #seconds                                                                          \
    }
static const struct {
    double seconds;
    const char *label;
} bounds[HISTOGRAM_BUCKETS] = {BOUND(0.00025), BOUND(0.001), BOUND(0.0025), BOUND(0.005),
                               BOUND(0.01),    BOUND(0.025), BOUND(0.05),   BOUND(0.1),
                               BOUND(0.25),    BOUND(1.0),   BOUND(2.5),    BOUND(5.0),
                               BOUND(15.0),    BOUND(60.0),  BOUND(600.0),  {0, "+Inf"}};

void histogram_observe(struct histogram *histogram, double seconds)
{
    size_t bucket = 0;
    while (bucket < HISTOGRAM_BUCKETS - 1 && seconds > bounds[bucket].seconds) {
        bucket++;
    }
    histogram->counts[bucket] += 1;
    histogram->sum += seconds;
}

/* Returns the highest weight that an Accept header gives to a media type, or 0. */
static double accept_weight(const char *accept, const char *type)
{
    double best = 0;
    while (*accept != '\0') {
        accept += strspn(accept, ", \t");
        const size_t len = strcspn(accept, ",; \t");
        const bool matches = len == strlen(type) && strncasecmp(accept, type, len) == 0;
        double weight = 1;
        for (accept += strcspn(accept, ",;"); *accept == ';'; accept += strcspn(accept, ",;")) {
            accept += strspn(accept, "; \t");
            weight = strncasecmp(accept, "q=", 2) == 0 ? strtod(accept + 2, NULL) : weight;
        }
        best = matches && weight > best ? weight : best;
    }
    return best;
}

bool exposition_prefers_openmetrics(const char *accept)
{
    const double weight = accept_weight(accept, "application/openmetrics-text");
    return weight > 0 && weight >= accept_weight(accept, "text/plain");
}

struct exposition *exposition_new(bool openmetrics)
{
    struct exposition *page = calloc(1, sizeof *page);
    if (page != NULL) {
        page->openmetrics = openmetrics;
    }
    return page;
}

void exposition_label(struct exposition *page, struct labels labels)
{
    page->labels = labels;
}

/* A memory stream does not remember that it failed to grow, so every write is checked. */
static void page_wrote(struct exposition *page, int result)
{
    page->failed = page->failed || result < 0;
}

/* Finds or starts a family. Returns NULL on failure. */
static struct family *page_family(struct exposition *page, const char *name, const char *type,
                                  const char *help)
{
    for (size_t i = 0; i < page->count; i++) {
        if (strcmp(page->families[i].name, name) == 0) {
            return &page->families[i];
        }
    }
    struct family *family = &page->families[page->count];
    size_t len = strlen(name);
    FILE *out = page->count < FAMILIES_MAX && len < FAMILY_NAME_BYTES
                    ? open_memstream(&family->text, &family->len)
                    : NULL;
    if (out == NULL) {
        page->failed = true;
        return NULL;
    }
    page->count += 1;
    family->out = out;
    memcpy(family->name, name, len + 1);
    const char *suffix = strrchr(name, '_');
    if (suffix != NULL && strcmp(suffix, "_total") == 0) {
        type = "counter";
        len -= page->openmetrics ? strlen(suffix) : 0;
    }
    page_wrote(page, fprintf(out, "# HELP meshsync_%.*s %s\n# TYPE meshsync_%.*s %s\n", (int)len,
                             name, help, (int)len, name, type));
    return family;
}

static void page_sample(struct exposition *page, const struct family *family, const char *suffix,
                        const char *bound, double value)
{
    const char *const labels[][2] = {{page->labels.name, page->labels.value},
                                     {page->labels.name2, page->labels.value2},
                                     {"le", bound}};
    char separator = '{';
    if (family == NULL) {
        return;
    }
    FILE *out = family->out;
    page_wrote(page, fprintf(out, "meshsync_%s%s", family->name, suffix));
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        if (labels[i][1] == NULL) {
            continue;
        }
        page_wrote(page, fprintf(out, "%c%s=\"", separator, labels[i][0]));
        for (const char *at = labels[i][1]; *at != '\0'; at++) {
            if (*at == '\n' || *at == '"' || *at == '\\') {
                page_wrote(page, fputc('\\', out));
            }
            page_wrote(page, fputc(*at == '\n' ? 'n' : *at, out));
        }
        page_wrote(page, fputc('"', out));
        separator = ',';
    }
    page_wrote(page, fputs(separator == ',' ? "} " : " ", out));
    if (isnan(value) || value > DBL_MAX) {
        page_wrote(page, fputs(isnan(value) ? "NaN\n" : "+Inf\n", out));
    } else {
        page_wrote(page, fprintf(out, "%.15g\n", value));
    }
}

void exposition_real(struct exposition *page, const char *name, double value, const char *help)
{
    page_sample(page, page_family(page, name, "gauge", help), "", NULL, value);
}

void exposition_count(struct exposition *page, const char *name, uint64_t value, const char *help)
{
    exposition_real(page, name, (double)value, help);
}

void exposition_histogram(struct exposition *page, const char *name,
                          const struct histogram *histogram, const char *help)
{
    const struct family *family = page_family(page, name, "histogram", help);
    uint64_t count = 0;
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        count += histogram->counts[i];
        page_sample(page, family, "_bucket", bounds[i].label, (double)count);
    }
    page_sample(page, family, "_count", NULL, (double)count);
    page_sample(page, family, "_sum", NULL, histogram->sum);
}

char *exposition_finish(struct exposition *page, size_t *len)
{
    const char *trailer = page->openmetrics ? "# EOF\n" : "";
    *len = strlen(trailer);
    for (size_t i = 0; i < page->count; i++) {
        page_wrote(page, fclose(page->families[i].out));
        page->failed = page->failed || page->families[i].text == NULL;
        *len += page->families[i].len;
    }
    char *text = page->failed ? NULL : malloc(*len + 1);
    size_t at = 0;
    for (size_t i = 0; i < page->count; i++) {
        if (text != NULL) {
            memcpy(text + at, page->families[i].text, page->families[i].len);
        }
        at += page->families[i].len;
        free(page->families[i].text);
    }
    if (text != NULL) {
        memcpy(text + at, trailer, strlen(trailer) + 1);
    }
    free(page);
    return text;
}
