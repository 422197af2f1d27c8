/* config_test.c - configuration files with any content. What must hold:
 *
 *   - a file that is refused is told with its name, and with 78;
 *   - of one that is accepted, each value is good, and none is there twice. */
#include "conf/files/config.h"

#include <string.h>

#include "base/text.h"

static const char *wrong;

static char path[] = "/etc/test.conf";

static void look_at(const struct config_entry *entry) {
    const struct setting setting = {.value = entry->value, .level = LEVEL_FILE};

    if (entry->option == OPTIONS)
        return;
    if (!(option_rows[entry->option].commands & IN_CONFIG))
        wrong = "a key that is none";
    if ((text_has_control(entry->value) && entry->option != OPT_NOTE) ||
        (!*entry->value && entry->option != OPT_PREFIX))
        wrong = "a value that is none";
    if (settings_validate_value(entry->option, &setting, NULL) != DONE)
        wrong = "a value that is bad";
    for (const struct config_entry *other = entry->next; other; other = other->next)
        if (other->option == entry->option && !other->profile == !entry->profile &&
            (!other->profile || strcmp(other->profile, entry->profile) == 0))
            wrong = "a key twice";
}

static void take(const char *text, size_t length) {
    struct config config = {.files = {path}};
    const struct stat status = {.st_mode = 0600};
    struct error why = {.status = EXIT_DONE};
    enum outcome outcome = config_parse(&config, 0, &status, text, length, &why);

    if (outcome != DONE && (!text_begins(why.text, path) || why.status != EXIT_CONFIG))
        wrong = "a refusal without its file";
    for (const struct config_entry *entry = config.entries; outcome == DONE && entry;
         entry = entry->next)
        look_at(entry);
    config.files[0] = NULL;
    config_free(&config);
}

#include "corpus.h"
