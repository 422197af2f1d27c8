/* roster_test.c - which processes meet in a roster, and how long its locks and files last. Each
 * roster here has its own open files, so it stands for a process of its own. */
#include "inherit/roster.h"

#include <limits.h>
#include <string.h>

#include "base/localfs.h"
#include "check.h"
#include "lock/token.h"

#define CHOSEN "chosen"
#define ALL    (2 * STEP_ID_LIMIT)

/* The path of a token file with the token CHOSEN. It is also the name of the lock, which no other
 * test uses. */
static char path[PATH_MAX];
static const struct roster_key usual = {.prefix = "", .name = path, .token = CHOSEN, .store = "a"};

static struct roster opened(struct roster roster, struct roster_key key, const char *file) {
    roster_open(&roster, &key, file);
    return roster;
}

static struct roster of_key(struct roster_key key) {
    return opened((struct roster)ROSTER_CLOSED, key, NULL);
}

/* The roster of another user, whose only common file is the token file. */
static struct roster of_other_user(struct roster_key key, const char *file) {
    return opened(roster_on_file(open("/dev/null", O_RDONLY | O_CLOEXEC)), key, file);
}

static unsigned count_open_files(void) {
    unsigned count = 0;

    for (int fd = 0; fd < 256; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

/* Returns true if `other` sees a lock of `one`. Closes both. */
static bool meet(struct roster one, struct roster other) {
    bool is_seen = roster_lock(&one, 7, 1) && roster_is_locked(&other, 7, 1);

    roster_close(&one);
    roster_close(&other);
    return is_seen;
}

static void test_keys(const char *made) {
    const struct {
        const char *sentence;
        struct roster_key other;
        bool meets;
    } rows[] = {
        {"the same store and fence", {"", path, CHOSEN, "a", 5}, true},
        {"a release that does not know the fence", {"", path, CHOSEN, "a", 0}, true},
        {"a release with the fence of another grant", {"", path, CHOSEN, "a", 6}, true},
        {"another URL for the same grant", {"", path, CHOSEN, "b", 5}, true},
        {"the keeper of the grant", {"", path, CHOSEN, NULL, 5}, true},
        {"the keeper of another grant", {"", path, CHOSEN, NULL, 6}, false},
        {"a release in another store", {"", path, CHOSEN, "b", 0}, false},
        {"another token", {"", path, "other", "a", 5}, false},
        {"another prefix", {"p", path, CHOSEN, "a", 5}, false},
        {"another name", {"", "other", CHOSEN, "a", 5}, false},
    };
    const struct roster_key step = {"", path, CHOSEN, "a", 5}, unique = {"", path, made, "a", 5};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(meet(of_key(step), of_key(rows[i].other)) == rows[i].meets &&
                  meet(of_key(rows[i].other), of_key(step)) == rows[i].meets,
              "the step of a chosen token %s %s", rows[i].meets ? "meets" : "does not meet",
              rows[i].sentence);
    check(!meet(of_key(usual), of_key((struct roster_key){"", path, CHOSEN, "b", 0})),
          "two stores stay apart if neither fence is known");
    check(meet(of_key(unique), of_key((struct roster_key){"", path, made, "b", 6})),
          "store and fence do not count for a token that vlock has made");
    check(!meet(of_key(unique), of_key((struct roster_key){"p", path, made, "a", 5})),
          "but the lock does");
}

static void test_bytes(void) {
    struct roster one = of_key(usual), other = of_key(usual);

    check(!roster_is_locked(&other, 0, ALL), "a new roster has no locks");
    check(roster_lock(&one, 10, 3) && roster_is_locked(&other, 10, 1) &&
              roster_is_locked(&other, 12, 1) && !roster_is_locked(&other, 0, 10) &&
              !roster_is_locked(&other, 13, ALL - 13),
          "others see exactly the locked bytes");
    check(!roster_is_locked(&one, 0, ALL), "a roster does not see its own locks");
    check(roster_lock(&other, 10, 1), "two can lock the same byte");
    roster_unlock(&one, 10, 2);
    check(!roster_is_locked(&other, 10, 2) && roster_is_locked(&other, 12, 1),
          "an unlock leaves the other bytes locked");
    roster_open(&one, &usual, NULL);
    check(!roster_is_locked(&one, 12, 1), "a second open keeps the files, and so the locks");
    roster_close(&one);
    check(!roster_is_locked(&other, 0, ALL), "closing ends the locks");
    check(!roster_is_open(&one) && !roster_lock(&one, 0, 1) && !roster_is_locked(&one, 0, ALL),
          "a closed roster locks nothing, and finds nothing");
    roster_close(&other);
}

static void test_token_file(void) {
    struct roster_key stale = usual;
    struct roster roster = opened(roster_on_file(-1), usual, path);

    stale.token = "stale";
    roster_open(&roster, &usual, path);
    check(meet(roster, of_other_user(usual, path)), "the token file reaches another user");
    check(!meet(of_other_user(stale, path), opened(roster_on_file(-1), stale, path)),
          "a file with another token is not used");
    check(meet(opened(roster_on_file(-1), usual, "/missing"), of_key(usual)),
          "a missing token file does no harm");
}

static void test_borrowed(void) {
    struct roster step = of_key(usual), one = opened(roster_borrow(), usual, path), two;
    unsigned files = count_open_files();

    two = opened(roster_borrow(), (struct roster_key){"p", path, CHOSEN, "a", 0}, NULL);
    check(roster_is_open(&two) && count_open_files() == files,
          "a second borrowed roster opens no file");
    check(roster_lock(&one, ROSTER_ENDS, STEP_ID_LIMIT) && roster_is_locked(&step, ROSTER_ENDS, 1),
          "a step sees the request of a borrowed roster");
    files -= one.files[ROSTER_TOKEN_FILE] >= 0;
    roster_close(&one);
    check(!roster_is_locked(&step, 0, ALL), "closing it lets new steps begin");
    check(count_open_files() == files && roster_lock(&two, ROSTER_ENDS, 1),
          "only its token file is closed, so the others still work");
    check(!roster_is_open(&one) && !roster_lock(&one, ROSTER_ENDS, 1),
          "once closed, it cannot use the shared files");
    roster_open(&one, &usual, NULL);
    check(meet(one, step), "it can be opened again");
    roster_close(&two);
}

int main(void) {
    char made[TOKEN_MAX_BYTES + 1];
    struct roster roster;
    unsigned files;
    int fd;

    snprintf(path, sizeof path, "%s/roster.XXXXXX", check_tmpdir());
    fd = mkstemp(path);
    if (fd < 0 || dprintf(fd, CHOSEN "\n") < 0 || token_make(made, 1, "", NULL) != DONE)
        return 2;
    files = count_open_files();
    roster = (struct roster)ROSTER_CLOSED;
    roster.files[ROSTER_TOKEN_FILE] = dup(fd);
    check(roster_is_open(&roster), "a token file alone is enough for a roster");
    roster_close(&roster);
    store_open_private_directories(roster.files);
    if (roster.files[0] < 0 || !localfs_is_local(fd, &(uint32_t){0})) {
        check_skip("processes meet in a roster", "no private directory, or TMPDIR is not local");
    } else {
        roster_close(&roster);
        test_keys(made);
        test_bytes();
        test_token_file();
        check(count_open_files() == files, "closed rosters leave no file open");
        test_borrowed();
    }
    unlink(path);
    return check_done();
}
