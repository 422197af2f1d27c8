/* edits_test.c - when two lines of a crontab have a common lock, and so do not depend on the file
 * that both of them lock. */
#include "cli/crontab/edits.h"

#include "check.h"

#define RUN      "@daily vlock run "
#define SEVEN    "-l1 -l2 -l3 -l4 -l5 -l6 -l7 "
#define THE_FILE 7

static struct crontab_edits job(const char *line, bool is_converted) {
    struct crontab_edits edits = {.is_converted = is_converted, .lock_files = {THE_FILE}};

    crontab_edits_find_locks(line, &edits);
    return edits;
}

/* Returns in how many of their two orders the jobs depend on a file. */
static int dependences(struct crontab_edits a, struct crontab_edits b) {
    return crontab_edits_depend_on_same_file(&a, &b) + crontab_edits_depend_on_same_file(&b, &a);
}

static void test_common_locks(void) {
    static const struct {
        const char *first, *second;
        bool have_common_lock;
    } rows[] = {{RUN "-l disk a -c x", RUN "-l disk b -c y", true},
                {RUN "-ldisk a -c x", RUN "--lock='disk' b -c y", true},
                {RUN "-l tape -l disk a -c x", RUN "-l net --lock \"disk\" b -c y", true},
                {RUN "-l disk a -c x", RUN "-q 'disk' -- y", true},
                {RUN "-l disk a -c x", RUN "disk; y", true},
                {RUN SEVEN "-l8 -l9 -l10 -l11 a -c x", RUN "-l8 b -c y", true},
                {RUN SEVEN "-l8 -l9 -l10 -l11 a -c x", RUN "b -c y", false},
                {RUN "-q a -c x", RUN "-q b -c x", false},
                {RUN "-l disk a -c x", RUN "-l disc b -c x", false},
                {RUN "-l disk a -c x", RUN "b -- ls -l disk", false},
                {RUN "-l disk a -c x", RUN "b -c y -l disk", false},
                {RUN "-l disk a -c x", RUN "b y; ls -l disk", false},
                {RUN "-l disk a -c x", RUN "b y # -l disk", false},
                {RUN "-l disk a -c x", RUN "disk b -c y", false},
                {RUN "-l disk a -c x", "@daily ls -l disk", false},
                {RUN "-l disk a -c x", "@daily y # vlock run -l disk b", false}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(dependences(job(rows[i].first, true), job(rows[i].second, false)) ==
                  (rows[i].have_common_lock ? 0 : 2),
              "the lines of row %zu have %s common lock", i + 1,
              rows[i].have_common_lock ? "a" : "no");
}

static void test_files(void) {
    struct crontab_edits a = job(RUN "a -c x", true), b = job(RUN "b -c y", true);

    check(dependences(job("@daily x", false), job("@daily y", false)) == 0,
          "a file is enough for two jobs that stay on their host");
    b.lock_files[0] = THE_FILE + 1;
    check(dependences(a, b) == 0, "jobs with different files do not depend on one");
    b.lock_files[1] = THE_FILE;
    check(dependences(a, b) == 2, "the second file of a job counts too");
}

static int dependences_of_converted(const char *first, const char *second) {
    struct crontab_edits a, b;

    if (!crontab_edits_read(first, false, &a) || !crontab_edits_read(second, false, &b))
        return -1;
    a.lock_files[0] = b.lock_files[0] = THE_FILE;
    return dependences(a, b);
}

int main(void) {
    test_common_locks();
    test_files();
    check(dependences_of_converted(RUN "--once @daily a -c x", RUN "--once @daily b -c y") == 2,
          "lines that were converted earlier depend on their file");
    check(dependences_of_converted(RUN "--once @daily a -c x", RUN "--once @daily a -c y") == 0,
          "unless they have the same NAME");
    return check_done();
}
