#!/usr/bin/env bats
# vlock builds without a warning, and works, with each OpenSSL, on 32 bits, with musl, and with a packager's flags.
# bats file_tags=once,cpu

load ../lib/helpers

export BATS_TEST_TIMEOUT=3600 # most tests compile all of vlock

# builds OPTION...: ./build/vlock, without optimising, which saves time.
builds() {
    cmake -S "$TESTS/.." -B build -DCMAKE_BUILD_TYPE=None -DCMAKE_RULE_MESSAGES=OFF -DVLOCK_WERROR=ON "$@"
    cmake --build build -j 2 --target vlock
}

@test "off Linux, CMake says so in one sentence" {
    observe cmake -S "$TESTS/.." -B build -DCMAKE_SYSTEM_NAME=FreeBSD
    [ "$status" -ne 0 ]
    says 'vlock runs only on Linux'
    [ "$(grep -c 'CMake Error' <<<"$stderr")" = 1 ]
}

# bats test_tags=all
@test "with OpenSSL 1.1.1 and 4 it verifies a server, and says why it refuses one" {
    command -v micromamba >/dev/null || skip 'there is no micromamba here to install them with'
    start_server valkey --tls
    openssl x509 -req -CA "$CERTS/ca.crt" -CAkey "$CERTS/ca.key" -set_serial 1 -in "$CERTS/server.csr" -days 2 -out dots.crt \
        -extfile <(echo 'subjectAltName=DNS:localhost,IP:127.0.0.1,IP:::1,DNS:both.test,DNS:both.test.,DNS:dotted.test.')
    cli config set tls-cert-file "$PWD/dots.crt"
    for version in 1.1.1 4; do
        micromamba create -y -q -p "$PWD/openssl-$version" -c conda-forge "openssl=$version" ||
            skip "not fetched: OpenSSL $version"
        # The same place for both: only the files that include their headers are compiled again.
        ln -sfn "openssl-$version" openssl
        touch openssl/include/openssl/*.h
        builds -DOPENSSL_ROOT_DIR="$PWD/openssl"
        program=(env LD_LIBRARY_PATH="$PWD/openssl/lib" VLOCK_URL="valkeys://localhost:$TLS_PORT" build/vlock)
        observe "${program[@]}" version -v
        [[ $output == *"TLS      OpenSSL $version"* ]]
        observe "${program[@]}" --cacert "$CERTS/ca.crt" run "$K" -- sh -c 'exit 5'
        [ "$status" -eq 5 ]
        for name in elsewhere.test{,.} localhost.. both..test 'both test' dotted.test; do
            observe "${program[@]}" --cacert "$CERTS/ca.crt" --sni "$name" locked "$K"
            [ "$status" -eq 77 ]
            says mismatch 'DNS:localhost, IP:127.0.0.1, IP:::1'
        done
        for name in localhost{,.} both.test{,.} dotted.test.; do
            observe "${program[@]}" --cacert "$CERTS/ca.crt" --sni "$name" locked "$K"
            [ "$status" -eq 1 ]
            observe "${program[@]}" --cacert "$CERTS/client.crt" --sni "$name" locked "$K"
            [ "$status" -eq 77 ]
            says "its CA 'vlock tests CA'"
        done
    done
}

# bats test_tags=all
@test "on 32 bits it keeps the contract, and shares a directory with 64 bits" {
    command -v i686-linux-gnu-gcc >/dev/null || skip 'there is no compiler for 32 bits here'
    [ -e "$TESTS/../build/hiredis/hiredis.h" ] || skip 'there is no source of hiredis here'
    builds -DCMAKE_C_COMPILER=i686-linux-gnu-gcc
    build/vlock version || skip 'this kernel runs no program of 32 bits'
    export VLOCK_URL=local:$PWD/locks
    for pair in "build/vlock:$VLOCK_BIN" "$VLOCK_BIN:build/vlock"; do
        observe "${pair%:*}" run "$K" -- env -u VLOCK_HELD -u VLOCK_TOKEN "${pair#*:}" run -n "$K" -- true
        [ "$status" -eq 75 ]
        "${pair%:*}" acquire -t 100d --token-file f "$K"
        background "${pair#*:}" run "$K" -- printenv VLOCK_FENCE
        until_true 30 sits_waiting $!
        fence=$(sed -n 's/^fence=//p' f)
        "${pair#*:}" release --token-file f "$K"
        ends 0 $!
        [ "$(<out)" -gt "$fence" ]
    done
    start_server valkey --tls
    observe build/vlock -u "valkeys://localhost:$TLS_PORT" --cacert "$CERTS/ca.crt" run "$K" -- true
    [ "$status" -eq 0 ]
    VLOCK_BIN=$PWD/build/vlock again "$TESTS/lock/contract.bats"
}

@test "no source needs the headers of the kernel, which do not come with musl" {
    not grep -rnE '# *include *<(linux|asm)/' "$TESTS/../src"
}

# bats test_tags=all
@test "with musl and no other headers than OpenSSL's, it supervises a command" {
    command -v musl-gcc >/dev/null || skip 'there is no musl here'
    [ -e "$TESTS/../build/hiredis/hiredis.h" ] || skip 'there is no source of hiredis here'
    mkdir -p include/openssl
    cp /usr/include/{,"$(gcc -dumpmachine)"/}openssl/*.h include/openssl
    PKG_CONFIG_LIBDIR=$PWD builds -DCMAKE_C_COMPILER=musl-gcc -DOPENSSL_INCLUDE_DIR="$PWD/include"
    VLOCK_BIN=$PWD/build/vlock again "$TESTS/run/supervise-tree.bats"
}

# bats test_tags=all
@test "with glibc 2.31 and the headers of Debian 11, it supervises a command and keeps a lock alive" {
    [ -e "$TESTS/../build/hiredis/hiredis.h" ] || skip 'there is no source of hiredis here'
    grep -qx ID=debian /etc/os-release || skip 'the libraries are fetched on Debian only'
    root=$(mktemp -d) # not below the test's own directory: a test runs the program as another user
    # shellcheck disable=SC2016 # of the shell inside
    sh -euc '. "$0"; private_apt deb bullseye main; unpack_packages libc6 libc6-dev linux-libc-dev libssl-dev libssl1.1
        cp -aT "$scratch/unpacked" "$1"' "$TESTS/../packaging/lib.sh" "$root" || skip 'not fetched: the libraries of Debian 11'
    chmod 755 "$root"
    find "$root" -lname '/*' | while read -r link; do ln -sfn "$root$(readlink "$link")" "$link"; done
    libraries=$root/lib/$(gcc -dumpmachine)
    more=$root/usr/lib/$(gcc -dumpmachine)
    builds -DCMAKE_SYSROOT="$root" \
        "-DCMAKE_EXE_LINKER_FLAGS=-B$more -L$more -Wl,-rpath,$libraries:$more,--dynamic-linker,$libraries/ld-2.31.so"
    build/vlock version -v | grep -x 'libc  *glibc 2.31'
    VLOCK_BIN=$PWD/build/vlock again "$TESTS/run/supervise-tree.bats"
    # The keeper must close the pipe without close_range(2), or cat would not end.
    export VLOCK_URL=local:$PWD/locks
    observe sh -c "build/vlock acquire --keep-alive $$ --token-file token job 7>&1 | cat"
    [ "$status" -eq 0 ]
    gives 0 release --token-file token job
    await_keepers
    rm -r "$root"
}

@test "with VLOCK_SHARED_HIREDIS and no shared hiredis, CMake fails instead of taking a copy" {
    observe env PKG_CONFIG_LIBDIR="$PWD" cmake -S "$TESTS/.." -B build -DVLOCK_SHARED_HIREDIS=ON
    [ "$status" -ne 0 ]
    says 'VLOCK_SHARED_HIREDIS is on'
}

# bats test_tags=all
@test "with VLOCK_SHARED_HIREDIS and a packager's flags it links libhiredis.so, although there is an archive and a source" {
    [ -e "$TESTS/../build/hiredis/hiredis.h" ] || skip 'there is no source of hiredis here'
    cp -RL "$TESTS/../build/hiredis" hiredis
    make -C hiredis -j 2 OPTIMIZATION=-O0 LIBRARY_PATH=lib PREFIX="$PWD/system" install
    ls system/lib/libhiredis.{a,so}
    export PKG_CONFIG_PATH=$PWD/system/lib/pkgconfig
    CFLAGS=-g LDFLAGS=-Wl,--build-id=0x1234abcd SOURCE_DATE_EPOCH=86400 builds -DVLOCK_SHARED_HIREDIS=ON \
        -DVLOCK_COMMIT=abcdef -DCMAKE_INSTALL_PREFIX=/usr -DCMAKE_INSTALL_BINDIR=tools
    not cmake --build build --target vlock-static
    DESTDIR=$PWD/stage cmake --install build >/dev/null
    readelf -dnSW stage/usr/tools/vlock >elf
    grep 'NEEDED.*libhiredis\.so' elf
    grep -F .debug_info elf
    grep 'Build ID: 1234abcd' elf
    start_server valkey
    program=(env LD_LIBRARY_PATH="$PWD/system/lib" stage/usr/tools/vlock)
    observe "${program[@]}" -u "valkey://127.0.0.1:$PORT" run "$K" -- sh -c 'exit 5'
    [ "$status" -eq 5 ]
    "${program[@]}" version -v | grep 'source  *abcdef, 1970-01-02'

    # Without the option, the same directory goes back to the source, and then to the archive.
    cmake -B build -S "$TESTS/.." -DVLOCK_SHARED_HIREDIS=OFF | grep 'hiredis .*built from'
    cmake -B build -S "$TESTS/.." -DVLOCK_HIREDIS_SOURCE="$PWD/none" | grep 'hiredis .*/libhiredis\.a$'
}
