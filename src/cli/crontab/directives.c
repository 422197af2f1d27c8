/* directives.c - recognises the `# vlock:` directives in comments. */
#include "cli/crontab/directives.h"

#include <ctype.h>
#include <string.h>

#include "base/nearest.h"
#include "base/text.h"
#include "cli/crontab/job.h"

#define GAPS "#" CRONTAB_BLANKS

/* If `comment` begins with `wanted`, returns the text after it, and otherwise NULL. Ignores case,
 * and skips any bytes of `gaps` in `comment`. */
static const char *skip_fuzzy_prefix(const char *comment, const char *wanted, const char *gaps) {
    for (; *wanted; wanted++) {
        comment += strspn(comment, gaps);
        if (*wanted != '#' && *wanted != ' ' && tolower((unsigned char)*comment++) != *wanted)
            return NULL;
    }
    return comment;
}

/* Returns true if `words`, the text after "vlock:", resembles a known directive. Compares only the
 * letters, up to the first punctuation that could introduce an explanation. */
static bool is_misspelt_directive(const char *words) {
    static const char *const directives[] = {"eachhost", "everyhost", "allhosts", "perhost",
                                             "overlap"};
    char letters[16] = "";
    struct nearest nearest = {.typed = letters};

    for (; !strchr(",.:;(=", *words) && nearest.length < sizeof letters - 1; words++)
        if (isalpha((unsigned char)*words))
            letters[nearest.length++] = (char)tolower((unsigned char)*words);
    for (size_t i = 0; i < sizeof directives / sizeof *directives; i++)
        nearest_try_candidate(&nearest, directives[i]);
    return nearest.best != NULL;
}

unsigned crontab_parse_directive_comment(const char *comment) {
    const char *rest = skip_fuzzy_prefix(comment, CRONTAB_OVERLAP, GAPS);

    if (skip_fuzzy_prefix(comment, CRONTAB_EACH_HOST, GAPS))
        return DIRECTIVE_EACH_HOST;
    if (rest && strchr(CRONTAB_BLANKS ",.:;", *rest))
        return DIRECTIVE_OVERLAP;
    /* A directive that was copied from a web page may contain a no-break space. */
    rest = skip_fuzzy_prefix(comment, "# vlock:", GAPS "\xc2\xa0");
    if (!rest)
        return 0;
    return is_misspelt_directive(rest) ? DIRECTIVE_MISSPELT : DIRECTIVE_UNKNOWN;
}

unsigned crontab_find_directives(const char *line) {
    unsigned directives = 0;

    for (const char *hash = strchr(line, '#'); hash; hash = strchr(hash + 1, '#'))
        directives |= crontab_parse_directive_comment(hash);
    return directives;
}

/* Also recognises a commented-out job whose schedule --once would reject, because such a job is
 * likely to have a directive above it. */
bool crontab_is_commented_out_job(const char *comment) {
    const char *at = comment + strspn(comment, GAPS);
    char when[CRONTAB_LINE_MAX + 1];
    struct schedule schedule;

    if (!crontab_copy_schedule(at, when) ||
        !strpbrk(crontab_skip_schedule(at), "/$abcdefghijklmnopqrstuvwxyz"))
        return false;
    if (*at == '@')
        return text_begins(at, "@reboot") || text_begins(at, "@every") ||
               schedule_parse(when, &schedule, NULL) == DONE;
    for (int field = 0; field <= FIELD_DAY; field++, at = crontab_next_word(at))
        if (*at == '-' || strspn(at, "0123456789*,-/?~LW") != strcspn(at, CRONTAB_BLANKS))
            return false;
    return true;
}
