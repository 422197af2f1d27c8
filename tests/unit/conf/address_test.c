#include "conf/address/address.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "check.h"

static struct address address;
static struct error why;

static bool parses(const char *url) {
    why = (struct error){0};
    address_free_secrets(&address);
    return address_parse(url, &address, &why) == DONE;
}

/* What `url` shows as; "" if it is refused. */
static bool shown_as(const char *url, const char *shown) {
    bool same = parses(url) && strcmp(address.display, shown) == 0;
    char line[80];

    text_printable(line, sizeof line, url);
    return check(same, "'%s' is %s%s%s", line, shown,
                 same ? "" : " not: ", same ? "" : address.display);
}

static bool refused(const char *url, const char *because) {
    struct address nothing;
    char line[80];
    bool well;

    text_printable(line, sizeof line, url);
    memset(&nothing, 0, sizeof nothing);
    well = !parses(url) && why.status == EXIT_CONFIG && strstr(why.text, because) &&
           memcmp(&address, &nothing, sizeof nothing) == 0;
    return check(well, "'%s' is refused: ...%s...%s%s", line, because,
                 well ? "" : " not: ", well ? "" : why.text);
}

static void test_canonical(void) {
    shown_as("redis://:pw@H/", "valkey://h:6379");
    shown_as("valkey://h", "valkey://h:6379");
    shown_as("VALKEY://Host.Example:06380/0", "valkey://host.example:6380");
    shown_as("redis://h/2", "valkey://h:6379/2");
    shown_as("redis://h:65535/2147483647", "valkey://h:65535/2147483647");
    shown_as("rediss://user:secret@h", "valkeys://user@h:6379");
    shown_as("valkeys://us%65r%20x:@h", "valkeys://user%20x@h:6379");
    shown_as(" \t valkey://h \n", "valkey://h:6379");
    shown_as("redis://[::1]", "valkey://[::1]:6379");
    shown_as("redis://u:p@[2001:DB8:0::1]:7/3", "valkey://u@[2001:db8::1]:7/3");
    shown_as("redis://[fe80::1%25eth0]", "valkey://[fe80::1%25eth0]:6379");
    shown_as("redis://[fe80::1%eth0]", "valkey://[fe80::1%25eth0]:6379");
    check(strcmp(address.host, "fe80::1%eth0") == 0, "and the resolver gets '%%eth0'");
    shown_as("unix:///run/valkey.sock", "unix:///run/valkey.sock");
    shown_as("unix:/run//valkey.sock/", "unix:///run/valkey.sock");
    shown_as("valkey+unix:///s?db=2", "unix:///s?db=2");
    shown_as("redis+unix:///s?db=0", "unix:///s");
    shown_as("unix://u:p@/s", "unix://u@/s");
    shown_as("unix:///a%20b@c", "unix:///a%20b@c");
    shown_as("local:", "local:");
    shown_as("local:/srv//locks/", "local:/srv/locks");
    shown_as("local:///srv/locks", "local:/srv/locks");
}

/* What stands alone in front of the '@' may be a password without its ':'. */
static void test_user_alone(void) {
    shown_as("redis://hunter@h", "valkey://h:6379");
    check(address.user_alone && strcmp(address.user, "hunter") == 0 &&
              strcmp(address_display_with_user(&address), "valkey://hunter@h:6379") == 0,
          "and yet it is the user, and a token file keeps it");
    shown_as("unix://hunter@/s?db=1", "unix:///s?db=1");
    check(address_set_user(&address, "a@b", &why) == DONE &&
              strcmp(address.display, "unix://a%40b@/s?db=1") == 0 &&
              strcmp(address_display_with_user(&address), address.display) == 0,
          "a user that replaces it is shown");
    shown_as("redis://hunter:@h", "valkey://hunter@h:6379");
    check(!address.user_alone && strcmp(address_display_with_user(&address), address.display) == 0,
          "with a ':' it is a user for sure");
}

/* What a bad URL's message says is meant; without NUL a guess is not made. */
static void guessed(const char *url, const char *meant) {
    char question[160];

    snprintf(question, sizeof question, "did you mean %s?", meant ? meant : "");
    check(!parses(url) && why.status == EXIT_CONFIG &&
              (meant ? !!strstr(why.text, question) : !strstr(why.text, "did you mean")),
          "'%s': %s%s", url, meant ? question : "no guess", meant ? "" : why.text);
}

static void test_guessed(void) {
    guessed("localhost:6379", "valkey://localhost:6379");
    guessed(" h/2 ", "valkey://h/2");
    guessed("http://h:6379", "valkey://h:6379");
    guessed("valky://h", "valkey://h");
    guessed("/run/no/such.sock", "unix:///run/no/such.sock");
    guessed("/usr", "local:/usr");
    guessed("local", "local:");
    guessed("u:hunter", NULL);
    guessed("u:hunter@h", NULL);
    guessed("http://u:hunter@h", NULL);
    guessed("http://h?password=x", NULL);
    guessed("not a url", NULL);
}

static void test_source(void) {
    check(address_parse_from("h:1", "in -u", &address, &why) == FAILED &&
              strstr(why.text, "bad URL 'h:1' in -u: "),
          "the message says where the URL is from");
    check(address_parse_from("u:hunter@h", "in VLOCK_URL", &address, &why) == FAILED &&
              strstr(why.text, "bad URL in VLOCK_URL: "),
          "also where nothing of it can be shown");
    check(address_parse_from(" ", "in VLOCK_URL", &address, &why) == FAILED &&
              strstr(why.text, "URL in VLOCK_URL is empty"),
          "and for one that is empty");
    refused("\"valkey://h\"", "quotes");
    refused("'redis://u:hunter@h'", "quotes");
    refused("valkey://h\"", "quotes");
    check(parses("unix:///s'") && parses("local:/d\""), "a path may end in a quote");
}

static void test_parts(void) {
    check(parses("redis://al%40ice:p%3Aw%2F@h:1/9") && strcmp(address.user, "al@ice") == 0 &&
              strcmp(address.password, "p:w/") == 0 && strcmp(address.host, "h") == 0 &&
              strcmp(address.port, "1") == 0 && address.db == 9 && !address.tls &&
              address.kind == ADDRESS_TCP,
          "user and password are decoded, the rest is in its place");
    check(parses("redis://u:p@ss:w@h/1@") == false && parses("redis://u:p@ss:w@h/1") &&
              strcmp(address.password, "p@ss:w") == 0 && strcmp(address.host, "h") == 0,
          "the last '@' before the path ends the password");
    check(parses("rediss://h") && address.tls && parses("valkeys://h") && address.tls &&
              parses("valkey://h") && !address.tls,
          "TLS is what the scheme says");
    check(parses("unix:///s?db=3") && address.kind == ADDRESS_UNIX && address.db == 3 &&
              strcmp(address.path, "/s") == 0,
          "a socket has a path and a database");
    check(parses("local:/d%20e") && address.kind == ADDRESS_LOCAL &&
              strcmp(address.path, "/d e") == 0,
          "a directory is decoded");
    check(parses("local:") && address.kind == ADDRESS_LOCAL && !*address.path,
          "local: alone names no directory");
    address_wipe(&address);
    check(!*address.display, "address_wipe() leaves nothing");
}

static void test_refused(void) {
    refused("", "empty");
    refused(" \t\n", "empty");
    refused("h:6379", "no scheme");
    refused("http://h", "unknown scheme");
    refused("local", "no scheme");
    refused("redis:h", "write valkey://HOST");
    refused("redis://", "host is missing");
    refused("redis:///2", "host is missing");
    refused("redis://:6379", "host is missing");
    refused("redis://h:", "the port");
    refused("redis://h:0", "the port");
    refused("redis://h:65536", "the port");
    refused("redis://h:+1", "the port");
    refused("redis://h:99999999999999999999", "the port");
    refused("redis://h/x", "the database");
    refused("redis://h/2147483648", "the database");
    refused("redis://h/1/2", "the database");
    refused("redis://h/-1", "the database");
    refused("redis://h/1#f", "'#'");
    refused("redis://::1", "in brackets");
    refused("redis://[::1", "']'");
    refused("redis://[::1]6379", "':' and the port");
    refused("redis://[1.2.3.4]", "no IPv6 address");
    refused("redis://[::1%25]", "zone");
    refused("redis://h%41", "neither a name");
    refused("redis://h\xc3\xbc", "neither a name");
    refused("redis://a b@h", "a space");
    refused("redis://h\x01", "control character");
    refused("redis://h1,h2", "valkey+cluster://HOST,HOST");
    refused("unix://s", "absolute");
    refused("unix:s", "absolute");
    refused("unix:", "absolute");
    refused("unix:///", "path is missing");
    refused("unix:///s?db=", "the database");
    refused("unix:///s?db=1&db=2", "'db' stands twice");
    refused("unix:///s#f", "'#'");
    refused("unix:///a%00b", "broken escape");
    refused("local:dir", "local: takes an absolute directory");
    refused("local://dir", "takes no host");
    refused("local://", "takes no host");
    refused("local:/", "root directory");
    refused("local:////", "root directory");
    refused("local:/d?db=1", "'?'");
    refused("redis://u%zz@h", "broken escape");
    refused("redis://u:%00@h", "broken escape");
}

static void test_topologies(void) {
    shown_as("redis+cluster://u:p@B,a:10,a:9,[::1],b:6379/0",
             "valkey+cluster://u@[::1]:6379,a:9,a:10,b:6379");
    check(address.topology == ADDRESS_CLUSTER && address.host_count == 4 &&
              strcmp(address.host, "::1") == 0,
          "each host counts once");
    shown_as("rediss+sentinel://b,a:1/my%2fone/3/", "valkeys+sentinel://a:1,b:26379/my%2Fone/3");
    check(address.tls && address.db == 3 && strcmp(address.service, "my/one") == 0 &&
              address_is_same_store(&address, "valkeys+sentinel://a:1,b/my%2Fone?db=3"),
          "the order of the hosts does not matter");
    check(!address_is_same_server(&address, "valkeys+sentinel://a:1,b/other/3") &&
              !address_is_same_server(&address, "valkeys+sentinel://a:1,c/my%2Fone/3") &&
              !address_is_same_server(&address, "valkeys+sentinel://a:1/my%2Fone/3") &&
              !address_is_same_server(&address, "valkeys://a:1/3"),
          "the service, each host and the scheme do");
    check(parses("valkey+cluster://a,b,c,d,e,f,g,h,i"), "a URL has up to 9 hosts");
    refused("valkey+cluster://a,b,c,d,e,f,g,h,i,j", "9 at most");
    refused("valkey+cluster://a,", "host is missing");
    refused("valkey+cluster://a/1", "only the database 0");
    refused("valkey+cluster://a?db=1", "only the database 0");
    refused("valkey+sentinel://a,b/", "service is missing");
    refused("valkey+sentinel://a/x%0Ay", "control");
}

static void server_is(const char *url, struct endpoint server, const char *shown, unsigned db) {
    static struct address one;

    parses(url);
    address_of_server(&address, &server, TRUST_SERVER, &one);
    check(strcmp(one.display, shown) == 0 && one.db == db && one.tls == address.tls &&
              strcmp(one.host, server.host) == 0 && !*one.password,
          "a server of a store: %s", shown);
}

static void test_servers(void) {
    server_is("rediss://:p@a/2", (struct endpoint){"a", "6379"}, "valkeys://a:6379/2", 2);
    server_is("redis://a", (struct endpoint){"::1", "7"}, "valkey://a:6379 (node [::1]:7)", 0);
    server_is("redis+sentinel://a:1/s/2", (struct endpoint){"a", "1"},
              "valkey+sentinel://a:1/s/2 (Sentinel a:1)", 0);
    server_is("redis+sentinel://a:1/s/2", (struct endpoint){"a", "2"},
              "valkey+sentinel://a:1/s/2 (primary a:2)", 2);
}

static bool sets(enum option option, const char *value) {
    const char *found = address_query_value(&address, option);

    return found && strcmp(found, value) == 0;
}

static void test_query(void) {
    shown_as("redis://h/1/?db=2&&timeout=3&decode_responses=True", "valkey://h:6379/2");
    shown_as("redis://h?username=a%40b&password=p+q@/%2B", "valkey://a%40b@h:6379");
    check(strcmp(address.password, "p q@/+") == 0, "a password is decoded as Python does it");
    shown_as("redis://u:p@h?username=v&password=q", "valkey://u@h:6379");
    check(strcmp(address.password, "p") == 0, "the login before the '@' wins");
    shown_as("redis://hunter@h?username=v", "valkey://h:6379");
    shown_as("unix://@/s?password=p&db=2&username=u", "unix://u@/s?db=2");
    check(parses("rediss://h?ssl_cert_reqs=CERT_NONE&ssl_ca_certs=%2Fa+b&socket_timeout=.5") &&
              sets(OPT_INSECURE, "yes") && sets(OPT_CACERT, "/a b") &&
              sets(OPT_REPLY_TIMEOUT, ".5") && !address_query_value(&address, OPT_CERT),
          "parameters stand for options");
    check(parses("rediss://h?ssl_cert_reqs=optional&ssl_check_hostname=false") &&
              sets(OPT_INSECURE, "no"),
          "only 'none' turns verification off");
    refused("redis://h?ssl_cert_reqs=required", "write valkeys://");
    refused("redis://h?ssl=true", "write valkeys://");
    refused("rediss://h?ssl_cert_reqs=", "--insecure");
    refused("rediss://h?ssl_keyfile=k.pem", "absolute path, or use --key");
    refused("rediss://h?ssl_ca_path=/d", "--cacert");
    refused("rediss://h?ssl_validate_ocsp=1", "unknown parameter 'ssl_validate_ocsp'");
    refused("redis://h?socket_timeout=0", "--reply-timeout");
    refused("redis://h?port=1", "after the host");
    refused("redis://h?db", "unknown parameter");
}

static void written_as(const char *url, bool with_password, const char *expected) {
    char *anew = parses(url) ? address_format_url(&address, with_password) : NULL;

    check(anew && strcmp(anew, expected) == 0, "for another vlock: %s", expected);
    free(anew);
}

static void test_written_anew(void) {
    written_as("redis+cluster://:p%2F@b,a", true, "valkey+cluster://:p%2F@a:6379,b:6379");
    written_as("redis://u@h?password=p&socket_timeout=1&protocol=3", true,
               "valkey://u:p@h:6379?socket_timeout=1");
    written_as("unix:///a@b?password=p&db=1&socket_timeout=1", true,
               "unix://:p@/a@b?db=1&socket_timeout=1");
    written_as("redis://h?password=p&username=u", false, "valkey://u@h:6379");
}

/* A URL of `count` letters between `before` and `after`. */
static const char *long_url(const char *before, size_t count, const char *after) {
    static char url[20000];

    snprintf(url, sizeof url, "%s%*s%s", before, (int)count, "", after);
    memset(url + strlen(before), 'a', count);
    return url;
}

static void test_long(void) {
    check(parses(long_url("redis://", 255, "")), "a host has up to 255 bytes");
    refused(long_url("redis://", 256, ""), "too long");
    check(parses(long_url("redis://u:", 16384, "@h")) && strlen(address.password) == 16384 &&
              parses(long_url("redis://h?password=+", 16383, "")) &&
              strlen(address.password) == 16384,
          "a password has up to 16384 bytes");
    refused(long_url("redis://u:", 16385, "@h"), "too long");
    refused(long_url("redis://h?password=", 16384, "+"), "too long");
    refused(long_url("rediss://h?ssl_ca_certs=/", 1024, ""), "too long");
    check(parses(long_url("redis://", 255, "@h")), "a user has up to 255 bytes");
    refused(long_url("redis://", 256, "@h"), "too long");
    check(parses(long_url("unix:///", 106, "")), "a socket's path has up to 107 bytes");
    refused(long_url("unix:///", 107, ""), "longer");
    check(parses(long_url("local:/", 4094, "")), "a directory has up to 4095 bytes");
    refused(long_url("local:/", 4095, ""), "too long");
}

static void test_password_is_not_shown(void) {
    static const char *const urls[] = {"redis://u:hunter@h:x",
                                       "redis://:hunter@h/x",
                                       "redis://u:hunter/a@h",
                                       "redis://:hunter@",
                                       "redis://u:hunter@h?a",
                                       "redis://u:hunter@h#a",
                                       "redis://u:hunter@h redis:h",
                                       "redis://u:hunter %@h",
                                       "redis://u:hunter%@h",
                                       "redis://u:hunter",
                                       "redis://:hunter",
                                       "redis://u:hunter%40h",
                                       "hunter%40h",
                                       "http://hunter%40h",
                                       "redis://h?password=hunter&db=x",
                                       "redis://h?password=a&hunter=b",
                                       "redis://h?password=a#hunter",
                                       "redis://h?password=hunter%",
                                       "redis://h?hunter",
                                       "redis://u:1?hunter=a@h",
                                       "rediss://h?ssl_password=hunter",
                                       "unix:///s?password=hunter&x",
                                       "unix://u:hunter@h/s",
                                       "u:hunter@h",
                                       "u:hunter",
                                       "http://u:hunter@h",
                                       "local://u:hunter@h/d",
                                       "valkey+cluster://:hunter@",
                                       "redis://u:hunter\n@h",
                                       "redis://u:hunter@[::1",
                                       "redis://u@:hunter",
                                       "redis://u:@hunter%",
                                       "redis:u:hunter@h",
                                       "redis://h/0?auth=hunter",
                                       "redis://h/0#hunter",
                                       "redis://u:?hunter@h",
                                       "redis://u:#hunter@h",
                                       "local:hunter@h",
                                       "\"redis://u:hunter@h\"",
                                       "'redis://u:hunter'",
                                       "tcp://u:hunter@h",
                                       "/u:hunter@h"};

    for (size_t i = 0; i < sizeof urls / sizeof *urls; i++) {
        bool kept = !parses(urls[i]) && !strstr(why.text, "hunter");

        check(kept, "the message for '%.12s...' shows no password", urls[i]);
    }
    check(parses("redis://u:hunter@h") && !strstr(address.display, "hunter"),
          "nor does what is shown of a good one");
    check(!parses("redis://h:x") && strstr(why.text, "redis://h"),
          "a URL that can hold no password is shown");
}

static void test_long_when_encoded(void) {
    char url[ADDRESS_URL_BYTES + 1] = "local:/";

    while (strlen(url) < ADDRESS_URL_BYTES - 1)
        strcat(url, strlen(url) < ADDRESS_URL_BYTES / 2 ? "%20" : "x");
    check(parses(url) && strcmp(address.display, url) == 0, "the longest URL is shown whole");
    check(!parses(strcat(url, "x")), "one byte more is refused, not cut");
}

static void test_quorum(void) {
    char *url;

    shown_as("redis://c unix:///s\n\trediss://u:p@B/2",
             "valkeys://u@b:6379/2 valkey://c:6379 unix:///s");
    shown_as("redis://h:10 redis://h:9 redis://h:100", "valkey://h:9 valkey://h:10 valkey://h:100");
    shown_as("redis://z:1@a redis://y@b redis://x:3@c",
             "valkey://z@a:6379 valkey://b:6379 valkey://x@c:6379");
    check(address.kind == ADDRESS_QUORUM && address.member_count == 3 && !*address.password &&
              strcmp(address.members[2].password, "3") == 0,
          "each member has its own password");
    check(address_is_same_store(&address, "redis://c redis://a/0 valkey://u:p@b:6379"),
          "the order does not count");
    check(!address_is_same_store(&address, "redis://a redis://b redis://c/1"), "a database does");
    check(!address_is_same_store(&address, "redis://a redis://b redis://d"),
          "and so does each host");
    check(!address_is_same_store(&address, "redis://a"), "a member is not the quorum");
    url = address_format_url(&address, true);
    check(strcmp(url, "valkey://z:1@a:6379 valkey://y@b:6379 valkey://x:3@c:6379") == 0,
          "written anew, it has the logins");
    free(url);
    shown_as("unix:///a,unix:///b,unix:///c", "unix:///a,unix:/b,unix:/c");
    refused("redis://a redis://b", "2 URLs are given: name 3, 5 or 7");
    refused("unix:/1 unix:/2 unix:/3 unix:/4 unix:/5 unix:/6 unix:/7 unix:/8 unix:/9", "9 URLs");
    refused("redis://a redis://b rediss://u:p@A:6379/3", "names a server a second time");
    refused("unix:///s redis://b unix:/s/?db=1", "names a server a second time");
    refused("redis://a local: redis://c", "URL 2 is local:");
    refused("redis://a redis://b redis+cluster://c", "URL 3 is that of a cluster");
    refused("redis+sentinel://a/s redis://b redis://c",
            "URL 1 is that of a cluster or of Sentinels");
    refused("unix:///a, unix:///b, unix:///c", "put only spaces between the URLs");
    refused("redis://:p@a,redis://:p@b;redis://c", "put only spaces between the URLs");
    shown_as("redis://:p,redis:@a?client_name=x,redis://b", "valkey://a:6379");
    refused("redis://a redis://b:0 redis://c", "'redis://b:0' (number 2): the port");
    refused("redis://a b:6379 c:6379", "for a quorum, begin each URL with its scheme");
    refused("redis://:p@a redis://:p@b rdis://:p@c",
            "for a quorum, begin each URL with its scheme");
    refused("redis://a redis://b redis://c # three", "followed by a comment");
}

int main(void) {
    test_canonical();
    test_user_alone();
    test_guessed();
    test_source();
    test_parts();
    test_refused();
    test_topologies();
    test_servers();
    test_query();
    test_quorum();
    test_written_anew();
    test_long();
    test_long_when_encoded();
    test_password_is_not_shown();
    return check_done();
}
