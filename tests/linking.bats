#!/usr/bin/env bats
# The program works with a packager's own flags for the linker.
# bats file_tags=once,all

BATS_TEST_TIMEOUT=3600 # it builds all of vlock

# With the first flag musl's start file may crash. The second leaves no section for cmake/hot.ld.in to follow.
@test "vlock runs however its relocations are stored" {
    cd "$BATS_TEST_TMPDIR"
    # -O0 saves time: this is about the linker.
    for flag in pack-relative-relocs nocombreloc; do
        cmake -S "$BATS_TEST_DIRNAME/.." -B build -DCMAKE_C_FLAGS_RELEASE=-O0 "-DCMAKE_EXE_LINKER_FLAGS=-Wl,-z,$flag"
        cmake --build build -j 2
        build/vlock -u "local:$PWD/locks" run x -- true
    done
}
