# Dockerfile - an image of the static vlock, with Alpine's shell and CAs. In the top folder of the source:
#
#     docker build -t vlock -f packaging/docker/Dockerfile .
#     docker run --rm -e VLOCK_URL=valkey://locks.example vlock status deploy
#
# To have vlock in an image of your own, with what it is to run, put this line into the Dockerfile of
# that. The program needs no library. For TLS the image needs its package ca-certificates, or --cacert.
# OpenSSL is built in: build this image again when Debian updates OpenSSL.
#
#     COPY --from=vlock /usr/bin/vlock /usr/bin/
#
# Always name a server. A `local:` lock is in the container, where no other container sees it.
#
# Run vlock inside the container, as its command. Around `docker run` it can kill only the client,
# and the container would go on without the lock. `docker stop` sends the image's stop signal, which
# vlock passes on. That is SIGTERM unless the image or its base names another, as php:fpm (SIGQUIT) and
# php:apache (SIGWINCH) do. If your job expects SIGTERM, add this line to the Dockerfile of its image:
#
#     STOPSIGNAL SIGTERM
#
# If vlock is killed, the whole container ends at once, and the lock expires with its TTL.

FROM debian:trixie-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends \
    gcc libc6-dev make cmake pkg-config libssl-dev zlib1g-dev libzstd-dev
WORKDIR /vlock
COPY CMakeLists.txt ./
COPY cmake cmake
COPY packaging packaging
COPY src src
# Debian has no libhiredis.a.
RUN sh packaging/get-source.sh --always
RUN cmake -S . -B build/image -DCMAKE_INSTALL_PREFIX=/usr
RUN cmake --build build/image --target vlock-static -j 4
RUN DESTDIR=$PWD/root cmake --install build/image --component static --strip
RUN cp packaging/copyright root/usr/share/doc/valkey-lock

FROM alpine:3.24
COPY --from=build /vlock/root /
ENTRYPOINT ["vlock"]
