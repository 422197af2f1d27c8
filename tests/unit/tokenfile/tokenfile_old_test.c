/* tokenfile_old_test.c - when an acquire replaces an old token file, and which files are trusted.
 */
#include "tokenfile_test.h"

#define FILE_OF(lines) "version=1\n" lines "\n"
#define OURS           FILE_OF("name=n\ntoken=old\nstore=valkey://a:6379")

enum mode { PLAIN, KEEPS, SHARES };

/* The file appears while the acquire of the lock n with the token t waits. */
static const struct old_file {
    const char *sentence, *text;
    enum mode mode;
    enum outcome outcome;
} old_files[] = {
    {"an old token of the lock is replaced", OURS, PLAIN, DONE},
    {"also with another spelling of the store", FILE_OF("name=n\ntoken=old\nstore=valkey://a"),
     PLAIN, DONE},
    {"the file of another store stays", FILE_OF("name=n\ntoken=old\nstore=valkey://b"), PLAIN,
     FAILED},
    {"a file that must keep its token is replaced if it is empty", "", KEEPS, DONE},
    {"an old token of the lock in it is an error", OURS, KEEPS, FAILED},
    {"so is a text that is no token file", "some\ntext\n", KEEPS, FAILED},
    {"the token of another lock stays there without an error", FILE_OF("name=m\ntoken=old"), KEEPS,
     HELD},
    {"so does a bare token", "old\n", KEEPS, HELD},
    {"for a share, the store must be asked about an old token", OURS, SHARES, PENDING},
    {"also about a bare one", "old\n", SHARES, PENDING},
    {"but not about our own", FILE_OF("name=n\ntoken=t"), SHARES, DONE},
    {"nor about an empty file", "", SHARES, DONE},
    {"nor about the token of another lock", FILE_OF("name=m\ntoken=old"), SHARES, FAILED},
};

static void test_old_file(struct play *play, const struct old_file *row) {
    struct tokenfile content = play_content("n", "t");

    stpcpy(content.store, "valkey://a:6379");
    tokenfile_prepare("f", &content, &play->tempfile, &play->why);
    play->tempfile.keeps_existing_token = row->mode == KEEPS;
    play->tempfile.shares = row->mode == SHARES;
    play_write("f", row->text, strlen(row->text));
    check(tokenfile_publish(&play->tempfile, 1, &play->why) == row->outcome &&
              (row->outcome == DONE ? play_holds(play, "f", "t") : play_file_is("f", row->text)) &&
              (row->outcome != FAILED || play->why.status == EXIT_DATA),
          "%s", row->sentence);
    tokenfile_discard(&play->tempfile);
    unlink("f");
}

static void test_trust(struct play *play, mode_t mode, bool is_trusted) {
    struct tokenfile peeked = {.bare = false}, parsed = {.bare = false};

    play_write("f", OURS, strlen(OURS));
    check(chmod("f", mode) == 0 && play_open(play, "f", 0) == DONE &&
              tokenfile_peek("f", NULL, &peeked) &&
              tokenfile_parse_from_fd(play->hold.fd, "f", OURS, sizeof OURS - 1, &parsed, NULL) ==
                  DONE &&
              !play->found.untrusted == is_trusted && !peeked.untrusted == is_trusted &&
              !parsed.untrusted == is_trusted,
          "a file with mode %o is %s, however it is read", (unsigned)mode,
          is_trusted ? "trusted" : "not trusted");
    tokenfile_remove(&play->hold, NULL);
}

int main(void) {
    static struct play play;

    play_begin(&play);
    for (size_t i = 0; i < sizeof old_files / sizeof *old_files; i++)
        test_old_file(&play, &old_files[i]);
    test_trust(&play, 0644, true);
    test_trust(&play, 0620, false);
    test_trust(&play, 0602, false);
    play_end(&play);
    return check_done();
}
