/* map_test.c - which FROM=TO pair of --map-address applies to an address, and which values are
 * invalid. */
#include "conf/address/map.h"

#include <stdio.h>
#include <string.h>

#include "check.h"

static void check_mapping(const char *map, const char *host, const char *expected,
                          const char *title) {
    struct endpoint server = {.port = "6379"};
    char mapped[ENDPOINT_TEXT_BYTES] = "";
    int length;

    snprintf(server.host, sizeof server.host, "%s", host);
    if (map_address(map, &server))
        address_format_endpoint(&server, mapped);
    check(!map_find_bad_pair(map, &length) && strcmp(mapped, expected) == 0, "%s", title);
}

int main(void) {
    static const char *const invalid_maps[] = {"",      ",",       "a",       "a=",    "=b",
                                               "a=b=c", "a:0=b",   "a=b:1e3", "a:=b",  "a = b",
                                               "::1=b", "a=[::1",  "a=b/1",   "a=b c", "a=b # c",
                                               "*=b",   "a=b;c=d", "a=u@b"};
    int length;

    check_mapping("a:6379=b:1", "a", "b:1", "host and port are replaced");
    check_mapping("a=b", "a", "b:6379", "a TO without a port keeps the announced one");
    check_mapping("a:1=b", "a", "", "another port is another address");
    check_mapping("ab=c,b=c", "a", "", "a part of a name is another host");
    check_mapping("a:6379=b a=c", "a", "b:6379", "a FROM with a port wins");
    check_mapping("a=b,\ta=c:2 ", "a", "c:2", "of equally specific pairs, the last one wins");
    check_mapping("a=b b=c", "a", "b:6379", "a TO is not mapped again");
    check_mapping("Db.Test=b", "DB.test", "b:6379", "the case of a name does not count");
    check_mapping("[fd00:0::1]:6379=[::1]:7", "fd00::1", "[::1]:7",
                  "different spellings of an IPv6 address match");
    for (size_t i = 0; i < sizeof invalid_maps / sizeof *invalid_maps; i++)
        check(map_find_bad_pair(invalid_maps[i], &length) != NULL, "'%s' is no map",
              invalid_maps[i]);
    return check_done();
}
